//! Repeats a failed case, and applies the rules to it for as long as its symptom stays.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use run::RunError;
use run::shrink::PlanShrinker;
use runner::seeds::SeedJob;

use crate::case::{Case, DrawnFault};
use crate::minimize::FailureGroup;
use crate::minimize::known::excuse_known;
use crate::minimize::rules::RULES;
use crate::running::TrialRunner;
use crate::space::BasePlan;
use crate::trial::{Outcome, Trial};

/// Removing a fault changes the rest of the run, so each rule is tried with this many seeds.
const SEEDS_PER_RULE: u64 = 2;

/// Returns a group with the smallest trial that has the symptom.
pub(super) fn shrink(
    first: &Trial,
    symptom: &str,
    runner: &TrialRunner<'_>,
    deadline: Instant,
    on_progress: &mut dyn FnMut(&Case),
) -> Result<FailureGroup, RunError> {
    let group = |smallest, repeats| FailureGroup {
        symptom: symptom.into(),
        trials: Vec::new(),
        smallest,
        repeats,
        passes_now: false,
    };
    let has_passed = AtomicBool::new(false);
    let try_case = |case: &Case, job: &SeedJob<'_>| {
        let mut trial = runner.run_with_control(case.clone(), job.worker, &|| job.is_obsolete())?;
        trial.iter_mut().for_each(|trial| excuse_known(trial, &runner.plan.known_failures));
        if let Some(mut passed) = trial.take_if(|trial| trial.symptoms().all(|it| it != symptom)) {
            let has_same_faults = passed.case.fault_classes().is_superset(&case.fault_classes());
            has_passed.store(passed.outcome == Outcome::Passed && has_same_faults, Ordering::Relaxed);
            runner.remove_run(&mut passed);
        }
        Ok(trial)
    };
    let shrinker = PlanShrinker::new(&try_case, runner.cores.len(), deadline, runner.stop);
    if shrinker.is_over() {
        return Ok(group(first.clone(), None));
    }
    on_progress(&first.case);
    if let Some(alone) = with_only_its_operations(first, symptom) {
        // Only in virtual time is the whole run sure to repeat.
        for case in [&alone].into_iter().chain(runner.plan.is_traced.then_some(&first.case)) {
            if let Some(repeated) = shrinker.first_failing(std::slice::from_ref(case), &mut |_, _| {})? {
                return Ok(group(repeated, Some(true)));
            }
        }
        let repeats = (!shrinker.is_over()).then_some(false);
        return Ok(FailureGroup {
            passes_now: repeats.is_some() && has_passed.load(Ordering::Relaxed),
            ..group(first.clone(), repeats)
        });
    }
    let Some(repeated) = shrinker.first_failing(std::slice::from_ref(&first.case), &mut |_, _| {})? else {
        let repeats = if runner.stop.is_set() { None } else { Some(false) };
        return Ok(FailureGroup { passes_now: has_passed.load(Ordering::Relaxed), ..group(first.clone(), repeats) });
    };
    // Each smaller trial's run folder replaces the previous one. The folder of `first` stays,
    // because other groups may refer to it.
    let mut kept = repeated.clone();
    let mut on_result = |_: &Case, failed: Option<&Trial>| {
        let Some(smaller) = failed else { return };
        runner.remove_run(&mut std::mem::replace(&mut kept, smaller.clone()));
        on_progress(&smaller.case);
    };
    // With another seed, a hold in a test would hit other calls.
    let seeds = if runner.plan.varies_only_tests() { 1 } else { SEEDS_PER_RULE };
    let rules = (0..seeds)
        .flat_map(|attempt| RULES.map(|rule| move |best: &Trial| candidates(rule(&best.case), attempt, runner.plan)));
    Ok(group(shrinker.shrink(repeated, rules, &mut on_result)?, Some(true)))
}

/// The case with only the API operations that have shown the symptom, if it names any.
fn with_only_its_operations(trial: &Trial, symptom: &str) -> Option<Case> {
    /// Each has other timings. The run skips those after its finding.
    const TRIES: usize = 5;
    if !trial.case.names_operations() {
        return None;
    }
    let tries = vec![trial.api_finding(symptom)?.operations.clone(); TRIES];
    let mut case = trial.case.clone();
    if case.pairs().is_empty() {
        case.set_broken_operations(&tries.concat());
    } else {
        case.set_pairs(&tries);
    }
    Some(case)
}

/// The cases that are valid plans, each with a load that ends soon after its last fault.
fn candidates(mut cases: Vec<Case>, seed_offset: u64, plan: &BasePlan) -> Vec<Case> {
    for case in &mut cases {
        (case.seed, case.records_functions) = (case.seed.wrapping_add(seed_offset), false);
        if let Some(end_ms) = case.faults.iter().map(DrawnFault::end_ms).max() {
            let recover_ms = case.recover_ms().unwrap_or(plan.recover_ms);
            let load_ms = (end_ms + recover_ms).next_multiple_of(1000).min(case.load_ms().unwrap_or(plan.load_ms));
            case.set_load_ms(load_ms);
        }
    }
    cases.retain(|case| plan.render(case).is_ok());
    cases
}
