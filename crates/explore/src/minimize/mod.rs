//! Groups the failed runs by symptom and cause, and shrinks one case of each group.
//!
//! A symptom is not specific: most bugs break linearizability. So the simplest case with the
//! symptom is shrunk, and the other runs are tested for their `membership` in its group. Those
//! that do not join may show another bug, and the simplest of them is shrunk next.

pub(crate) mod known;
mod membership;
mod passes;
mod rules;
mod shrink;

use std::collections::BTreeSet;
use std::time::Instant;

use run::RunError;
use runner::seeds::{self, SeedJob};

use crate::case::{Case, DrawnFault};
use crate::minimize::known::excuse_known;
use crate::minimize::membership::{Membership, RunCase};
use crate::minimize::shrink::shrink;
use crate::running::CaseRunner;
use crate::search_run::{Outcome, SearchRun};

/// After so many runs in a row that have shrunk to nothing new, the others of their symptom are left.
const MAX_FRUITLESS_SHRINKS: usize = 3;

/// Failed runs that probably show one bug.
pub(crate) struct FailureGroup {
    pub symptom: String,
    /// The numbers of its runs.
    pub runs: Vec<u64>,
    /// Those of further runs with its symptom, which are not known to belong to any group.
    pub untested_runs: Vec<u64>,
    /// The smallest run that shows it.
    pub smallest: SearchRun,
    /// The run whose faults stand for it, once it is minimised.
    cause: Option<SearchRun>,
    /// Whether that run has failed again when it was repeated; `None` if time ran out before.
    pub repeats: Option<bool>,
    /// Whether it has passed instead, although all its faults had their effect.
    pub passes_now: bool,
}

impl FailureGroup {
    /// A group whose run has not been repeated yet.
    pub(crate) fn new(symptom: &str, smallest: SearchRun) -> FailureGroup {
        FailureGroup {
            symptom: symptom.into(),
            runs: vec![smallest.number],
            untested_runs: Vec::new(),
            smallest,
            cause: None,
            repeats: None,
            passes_now: false,
        }
    }

    /// Removes the run folder of the previous one. That of the search's own run stays, because other
    /// groups may refer to it.
    fn replace_smallest(&mut self, smaller: SearchRun, runner: &CaseRunner<'_>) {
        if self.repeats == Some(true) {
            runner.remove_run(&mut self.smallest);
        }
        self.smallest = smaller;
        self.repeats = Some(true);
        self.passes_now = false;
    }
}

/// How far the minimising of one failure has come.
#[derive(Clone, Default)]
pub(crate) struct ShrinkProgress {
    pub symptom: String,
    /// Which of the symptoms it is, from 1.
    pub number: usize,
    pub symptoms: usize,
    pub runs: usize,
    pub faults_at_first: usize,
    pub faults: usize,
}

pub(crate) struct Minimizer<'a> {
    pub runner: &'a CaseRunner<'a>,
    /// The runs with lower numbers are from before `--resume`, and may have met another program.
    pub first_new_run: u64,
    /// The end of all minimising. A run that is still going on then is cancelled.
    pub deadline: Instant,
    /// Whether the user wants no more than the first failure, so that no run is searched for a second.
    pub wants_one_failure: bool,
    pub on_progress: &'a (dyn Fn(&ShrinkProgress) + Sync),
}

impl Minimizer<'_> {
    /// Groups the failures. Shrinking ends at the deadline, and each symptom gets its share of the time.
    pub(crate) fn group(&self, runs: &[SearchRun]) -> Result<Vec<FailureGroup>, RunError> {
        let symptoms: BTreeSet<&String> = runs.iter().flat_map(SearchRun::symptoms).collect();
        let mut progress = ShrinkProgress { symptoms: symptoms.len(), ..ShrinkProgress::default() };
        let mut groups = Vec::new();
        for symptom in symptoms {
            let deadline = split_deadline(self.deadline, progress.symptoms - progress.number);
            progress.number += 1;
            progress.symptom.clone_from(symptom);
            groups.extend(self.group_symptom(simplest_first(runs, symptom), deadline, &progress)?);
        }
        Ok(groups)
    }

    fn group_symptom(
        &self,
        mut ungrouped: Vec<SearchRun>,
        deadline: Instant,
        progress: &ShrinkProgress,
    ) -> Result<Vec<FailureGroup>, RunError> {
        // Without time to repeat one, only a run whose folder was kept gives a full report.
        if self.is_over(deadline) {
            ungrouped.sort_by_key(|run| run.folder_name.is_none());
        }
        let mut groups: Vec<FailureGroup> = Vec::new();
        let mut fruitless = 0;
        while !ungrouped.is_empty() && fruitless < MAX_FRUITLESS_SHRINKS {
            if !groups.is_empty() && self.is_over(deadline) {
                break;
            }
            let first = ungrouped.remove(0);
            let share = split_deadline(deadline, if ungrouped.is_empty() { 1 } else { 2 });
            let keeps_settings = groups.iter().any(|group| group.cause.is_some());
            let mut group = self.shrink(&first, share, keeps_settings, progress.clone())?;
            let is_all = self.wants_one_failure && ungrouped.is_empty() && groups.is_empty();
            if group.repeats == Some(true) && !is_all {
                let run_case = |case| self.run(case, 0, deadline);
                let cause = membership::cause_of(&group.smallest, &group.symptom, &run_case)?;
                self.add_members(&mut group, &cause, &mut ungrouped, deadline)?;
                ungrouped.extend(self.second_failure(first, &group, &cause, &run_case)?);
                group.cause = Some(cause);
            }
            let count = groups.len();
            self.add_group(&mut groups, group, deadline)?;
            fruitless = if groups.len() > count { 0 } else { fruitless + 1 };
        }
        if let Some(group) = groups.iter_mut().min_by_key(|group| group.passes_now) {
            group.untested_runs = ungrouped.iter().map(|run| run.number).collect();
        }
        Ok(groups)
    }

    /// What is left to examine of the run that has shrunk to a group, if it may show another bug too.
    fn second_failure(
        &self,
        first: SearchRun,
        group: &FailureGroup,
        cause: &SearchRun,
        run_case: RunCase<'_>,
    ) -> Result<Option<SearchRun>, RunError> {
        if self.wants_one_failure {
            return Ok(None);
        }
        if let Membership::FailsWithout(rest) = membership::test_without(&first, cause, &group.symptom, run_case)? {
            return Ok(Some(*rest));
        }
        Ok(membership::may_have_slipped(&first, &group.smallest, &group.symptom, run_case)?.then_some(first))
    }

    /// Moves the runs that join a group out of `ungrouped`. One that also fails without its faults
    /// stays, without them.
    fn add_members(
        &self,
        group: &mut FailureGroup,
        cause: &SearchRun,
        ungrouped: &mut Vec<SearchRun>,
        deadline: Instant,
    ) -> Result<(), RunError> {
        let Some(last) = (ungrouped.len() as u64).checked_sub(1) else { return Ok(()) };
        let test = |job: &SeedJob<'_>| {
            let run_case = |case| self.run(case, job.worker, deadline);
            Some(membership::test(&ungrouped[job.seed as usize], cause, &group.symptom, &run_case))
        };
        let mut results = Vec::new();
        seeds::search(0..=last, self.runner.cores.len(), &test, &Result::is_err, &mut |result| results.push(result));
        for (run, result) in std::mem::take(ungrouped).into_iter().zip(results) {
            match result? {
                Membership::Joins => group.runs.push(run.number),
                Membership::FailsWithout(rest) => ungrouped.push(*rest),
                Membership::Differs | Membership::Untested => ungrouped.push(run),
            }
        }
        Ok(())
    }

    /// Merges a group with those of the same cause. Groups that were not minimised are one entry, because
    /// their faults say nothing about their causes.
    fn add_group(
        &self,
        groups: &mut Vec<FailureGroup>,
        mut new: FailureGroup,
        deadline: Instant,
    ) -> Result<(), RunError> {
        let joins = |one: &FailureGroup, other: &FailureGroup| match (&one.cause, &other.cause) {
            (Some(_), Some(cause)) => {
                let run = |case| self.run(case, 0, deadline);
                let membership = membership::test(&one.smallest, cause, &one.symptom, &run)?;
                // A minimised run needs all its faults.
                let is_same = one.smallest.has_faults_like(cause) && cause.has_faults_like(&one.smallest);
                Ok::<_, RunError>(matches!(membership, Membership::Joins) || is_same)
            }
            (own, others) => Ok(own.is_none() && others.is_none() && one.passes_now == other.passes_now),
        };
        for old in groups.iter_mut() {
            if joins(&new, old)? {
                old.runs.append(&mut new.runs);
                return Ok(());
            }
        }
        for mut old in std::mem::take(groups) {
            if joins(&old, &new)? { new.runs.append(&mut old.runs) } else { groups.push(old) }
        }
        groups.push(new);
        Ok(())
    }

    /// Runs a case, and keeps no folder. `None` if the time is up.
    fn run(&self, case: Case, worker: usize, deadline: Instant) -> Result<Option<SearchRun>, RunError> {
        if self.is_over(deadline) {
            return Ok(None);
        }
        // Some faults cannot do without the others, or come at every time.
        if let Err(errors) = self.runner.plan.render(&case) {
            return Ok(Some(SearchRun::new(case, Outcome::Error(errors.to_string()))));
        }
        let mut run = self.runner.run_with_control(case, worker, &|| self.is_over(self.deadline))?;
        if let Some(run) = &mut run {
            excuse_known(run, &self.runner.plan.known_failures);
            self.runner.remove_run(run);
        }
        Ok(run)
    }

    fn shrink(
        &self,
        first: &SearchRun,
        deadline: Instant,
        keeps_settings: bool,
        mut progress: ShrinkProgress,
    ) -> Result<FailureGroup, RunError> {
        let symptom = progress.symptom.clone();
        if self.is_over(deadline) {
            return Ok(FailureGroup::new(&symptom, first.clone()));
        }
        progress.faults_at_first = first.case.effective_faults().count();
        progress.faults = progress.faults_at_first;
        (self.on_progress)(&progress);
        shrink(self, first, &symptom, deadline, keeps_settings, &mut |smallest| {
            progress.runs += 1;
            progress.faults = smallest.case.effective_faults().count();
            (self.on_progress)(&progress);
        })
    }

    fn is_over(&self, deadline: Instant) -> bool {
        Instant::now() >= deadline || self.runner.stop.is_set()
    }

    /// Whether a repetition would only give the run folder that is already there. A test command may
    /// depend on the files of its project.
    fn is_sure_to_repeat(&self, run: &SearchRun) -> bool {
        let plan = self.runner.plan;
        plan.testbed.is_traced
            && !plan.testbed.is_for_command
            && run.number >= self.first_new_run
            && run.folder_name.is_some()
    }
}

/// The runs with a symptom.
fn simplest_first(runs: &[SearchRun], symptom: &str) -> Vec<SearchRun> {
    let mut failed = Vec::from_iter(runs.iter().filter(|run| run.fails_with(symptom)).cloned());
    failed.sort_by_key(|run| (run.case.fault_classes().len(), run.case.effective_faults().count()));
    // A fault at a call names the place of the bug.
    failed.sort_by_key(|run| !run.case.effective_faults().all(DrawnFault::is_at_call));
    failed
}

/// The end of the first of `parts` equal parts of the time until a deadline.
fn split_deadline(deadline: Instant, parts: usize) -> Instant {
    let now = Instant::now();
    now + deadline.saturating_duration_since(now) / parts as u32
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// A run with one kill, like `after unlink log`, after these calls.
    fn killed(call: &str, following: &str) -> SearchRun {
        let words = Vec::from_iter(call.split(' '));
        let point = json!({ "before": words[0] == "before", "event": words[1], "matching": format!("^{}$", words[2]), "following": following });
        let kill =
            json!({ "at_ms": 0, "lasts_ms": 1, "kind": "kill", "options": {}, "trigger": [point, 1], "began_ms": 0 });
        let run = json!({
            "number": 1, "case": { "seed": 1, "settings": {}, "faults": [kill] }, "outcome": { "failed": ["loss"] },
            "seconds": 1, "points": [], "assertions": [], "hits": [point],
        });
        serde_json::from_value(run).unwrap()
    }

    #[test]
    fn kills_between_the_same_two_calls_are_one_bug() {
        let cause = killed("after unlink log", "fsync new");
        let passes = |case| Ok(Some(SearchRun::new(case, Outcome::Passed)));
        let joins = |run| matches!(membership::test(&run, &cause, "loss", &passes), Ok(Membership::Joins));
        assert!(joins(killed("before rename snapshot", "fsync new, unlink log")));
        assert!(!joins(killed("after truncate data", "start")));
    }
}
