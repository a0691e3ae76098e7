//! Makes one failed run smaller, and finds out whether its failure comes again.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use experiments::shrink::PlanShrinker;
use run::RunError;
use runner::seeds::SeedJob;

use crate::case::Case;
use crate::minimize::known::excuse_known;
use crate::minimize::passes::ShrinkPasses;
use crate::minimize::{FailureGroup, Minimizer};
use crate::search_run::{Outcome, SearchRun};

/// Returns a group with the smallest run that has the symptom. `on_run` gets the smallest so far.
/// With `keeps_settings` only its faults change: other settings might turn it into a bug that is known already.
pub(super) fn shrink(
    minimizer: &Minimizer<'_>,
    first: &SearchRun,
    symptom: &str,
    deadline: Instant,
    keeps_settings: bool,
    on_run: &mut dyn FnMut(&SearchRun),
) -> Result<FailureGroup, RunError> {
    let runner = minimizer.runner;
    let end = minimizer.deadline;
    let is_out_of_time = || Instant::now() >= end;
    let has_passed = AtomicBool::new(false);
    let try_case = |case: &Case, job: &SeedJob<'_>| {
        if keeps_settings && !case.names_operations() && !case.has_settings_of(&first.case) {
            return Ok(None);
        }
        let mut run = runner.run_with_control(case.clone(), job.worker, &|| job.is_obsolete() || is_out_of_time())?;
        run.iter_mut().for_each(|run| excuse_known(run, &runner.plan.known_failures));
        if let Some(mut passed) = run.take_if(|run| !run.fails_with(symptom)) {
            let has_same_faults = passed.case.fault_classes().is_superset(&case.fault_classes());
            has_passed.store(passed.outcome == Outcome::Passed && has_same_faults, Ordering::Relaxed);
            runner.remove_run(&mut passed);
        }
        Ok(run)
    };
    let shrinker = PlanShrinker::new(&try_case, runner.cores.len(), deadline, runner.stop);
    let mut group = FailureGroup::new(symptom, first.clone());
    let mut report = |case: &Case, failed: Option<&SearchRun>| {
        if let Some(smaller) = failed {
            group.replace_smallest(smaller.clone(), runner);
        } else if is_out_of_time() {
            // The run was cancelled, so it has not passed.
            return;
        } else if group.repeats.is_none() && (*case == first.case || !runner.plan.testbed.is_traced) {
            group.repeats = Some(false);
            group.passes_now = has_passed.load(Ordering::Relaxed);
        }
        on_run(&group.smallest);
    };
    run_candidates(minimizer, &shrinker, first, symptom, &mut report)?;
    Ok(group)
}

fn run_candidates(
    minimizer: &Minimizer<'_>,
    shrinker: &PlanShrinker<'_, Case, SearchRun>,
    first: &SearchRun,
    symptom: &str,
    report: &mut dyn FnMut(&Case, Option<&SearchRun>),
) -> Result<(), RunError> {
    let plan = minimizer.runner.plan;
    let unchanged = std::slice::from_ref(&first.case);
    if plan.api.has_recording && first.api_finding(symptom).is_some() {
        // Its run has only these steps, and has itself repeated an earlier trial.
        if minimizer.is_sure_to_repeat(first) {
            report(&first.case, Some(first));
        } else {
            shrinker.first_failing(unchanged, report)?;
        }
    } else if let Some(alone) = with_only_its_operations(first, symptom) {
        // Only in virtual time is the whole run sure to repeat.
        if shrinker.first_failing(&[alone], report)?.is_none() && plan.testbed.is_traced {
            shrinker.first_failing(unchanged, report)?;
        }
    } else if minimizer.is_sure_to_repeat(first) {
        // The whole run costs most, and a smaller one that fails shows as well that the failure comes again.
        if !ShrinkPasses::new(shrinker, plan, first.clone(), report).run()? {
            shrinker.first_failing(unchanged, report)?;
        }
    } else if let Some(repeated) = shrinker.first_failing(unchanged, report)? {
        ShrinkPasses::new(shrinker, plan, repeated, report).run()?;
    }
    Ok(())
}

/// The case with only the API operations that have shown the symptom, if it names any.
fn with_only_its_operations(run: &SearchRun, symptom: &str) -> Option<Case> {
    /// Each has other timings. The run skips those after its finding.
    const TRIES: usize = 5;
    if !run.case.names_operations() {
        return None;
    }
    let tries = vec![run.api_finding(symptom)?.operations.clone(); TRIES];
    let mut case = run.case.clone();
    if case.pairs().is_empty() {
        case.set_broken_operations(&tries.concat());
    } else {
        case.set_pairs(&tries);
    }
    Some(case)
}
