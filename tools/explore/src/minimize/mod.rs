//! Groups the failed trials by symptom and cause, and shrinks one case of each group.
//!
//! A symptom is not specific: most bugs break linearizability. So the simplest case with the
//! symptom is shrunk, and the other trials are tested for their `membership` in its group. Those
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
use crate::running::TrialRunner;
use crate::trial::{Outcome, Trial};

/// After so many trials in a row that have shrunk to nothing new, the others of their symptom are left.
const MAX_FRUITLESS_SHRINKS: usize = 3;

/// Failed trials that probably show one bug.
pub(crate) struct FailureGroup {
    pub symptom: String,
    /// The numbers of its trials.
    pub trials: Vec<u64>,
    /// Those of further trials with its symptom, which are not known to belong to any group.
    pub untested_trials: Vec<u64>,
    /// The smallest run that shows it.
    pub smallest: Trial,
    /// The run whose faults stand for it, once it is minimised.
    cause: Option<Trial>,
    /// Whether that run has failed again when it was repeated; `None` if time ran out before.
    pub repeats: Option<bool>,
    /// Whether it has passed instead, although all its faults had their effect.
    pub passes_now: bool,
}

impl FailureGroup {
    /// A group whose trial has not been repeated yet.
    pub(crate) fn new(symptom: &str, smallest: Trial) -> FailureGroup {
        FailureGroup {
            symptom: symptom.into(),
            trials: vec![smallest.number],
            untested_trials: Vec::new(),
            smallest,
            cause: None,
            repeats: None,
            passes_now: false,
        }
    }

    /// Removes the run folder of the previous one. That of the search's own trial stays, because other
    /// groups may refer to it.
    fn replace_smallest(&mut self, smaller: Trial, runner: &TrialRunner<'_>) {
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
    pub runner: &'a TrialRunner<'a>,
    /// The trials with lower numbers are from before `--resume`, and may have met another program.
    pub first_new_trial: u64,
    /// The end of all minimising. A run that is still going on then is cancelled.
    pub deadline: Instant,
    /// Whether the user wants no more than the first failure, so that no run is searched for a second.
    pub wants_one_failure: bool,
    pub on_progress: &'a (dyn Fn(&ShrinkProgress) + Sync),
}

impl Minimizer<'_> {
    /// Groups the failures. Shrinking ends at the deadline, and each symptom gets its share of the time.
    pub(crate) fn group(&self, trials: &[Trial]) -> Result<Vec<FailureGroup>, RunError> {
        let symptoms: BTreeSet<&String> = trials.iter().flat_map(Trial::symptoms).collect();
        let mut progress = ShrinkProgress { symptoms: symptoms.len(), ..ShrinkProgress::default() };
        let mut groups = Vec::new();
        for symptom in symptoms {
            let deadline = split_deadline(self.deadline, progress.symptoms - progress.number);
            progress.number += 1;
            progress.symptom.clone_from(symptom);
            groups.extend(self.group_symptom(simplest_first(trials, symptom), deadline, &progress)?);
        }
        Ok(groups)
    }

    fn group_symptom(
        &self,
        mut ungrouped: Vec<Trial>,
        deadline: Instant,
        progress: &ShrinkProgress,
    ) -> Result<Vec<FailureGroup>, RunError> {
        // Without time to repeat one, only a run whose folder was kept gives a full report.
        if self.is_over(deadline) {
            ungrouped.sort_by_key(|trial| trial.run.is_none());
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
                let run = |case| self.run(case, 0, deadline);
                let cause = membership::cause_of(&group.smallest, &group.symptom, &run)?;
                self.add_members(&mut group, &cause, &mut ungrouped, deadline)?;
                ungrouped.extend(self.second_failure(first, &group, &cause, &run)?);
                group.cause = Some(cause);
            }
            let count = groups.len();
            self.add_group(&mut groups, group, deadline)?;
            fruitless = if groups.len() > count { 0 } else { fruitless + 1 };
        }
        if let Some(group) = groups.iter_mut().min_by_key(|group| group.passes_now) {
            group.untested_trials = ungrouped.iter().map(|trial| trial.number).collect();
        }
        Ok(groups)
    }

    /// What is left to examine of the trial that has shrunk to a group, if it may show another bug too.
    fn second_failure(
        &self,
        first: Trial,
        group: &FailureGroup,
        cause: &Trial,
        run: RunCase<'_>,
    ) -> Result<Option<Trial>, RunError> {
        if self.wants_one_failure {
            return Ok(None);
        }
        if let Membership::FailsWithout(rest) = membership::test_without(&first, cause, &group.symptom, run)? {
            return Ok(Some(*rest));
        }
        Ok(membership::may_have_slipped(&first, &group.smallest, &group.symptom, run)?.then_some(first))
    }

    /// Moves the trials that join a group out of `ungrouped`. One that also fails without its faults
    /// stays, without them.
    fn add_members(
        &self,
        group: &mut FailureGroup,
        cause: &Trial,
        ungrouped: &mut Vec<Trial>,
        deadline: Instant,
    ) -> Result<(), RunError> {
        let Some(last) = (ungrouped.len() as u64).checked_sub(1) else { return Ok(()) };
        let test = |job: &SeedJob<'_>| {
            let run = |case| self.run(case, job.worker, deadline);
            Some(membership::test(&ungrouped[job.seed as usize], cause, &group.symptom, &run))
        };
        let mut results = Vec::new();
        seeds::search(0..=last, self.runner.cores.len(), &test, &Result::is_err, &mut |result| results.push(result));
        for (trial, result) in std::mem::take(ungrouped).into_iter().zip(results) {
            match result? {
                Membership::Joins => group.trials.push(trial.number),
                Membership::FailsWithout(rest) => ungrouped.push(*rest),
                Membership::Differs | Membership::Untested => ungrouped.push(trial),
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
                old.trials.append(&mut new.trials);
                return Ok(());
            }
        }
        for mut old in std::mem::take(groups) {
            if joins(&old, &new)? { new.trials.append(&mut old.trials) } else { groups.push(old) }
        }
        groups.push(new);
        Ok(())
    }

    /// Runs a case, and keeps no folder. `None` if the time is up.
    fn run(&self, case: Case, worker: usize, deadline: Instant) -> Result<Option<Trial>, RunError> {
        if self.is_over(deadline) {
            return Ok(None);
        }
        // Some faults cannot do without the others, or come at every time.
        if let Err(errors) = self.runner.plan.render(&case) {
            return Ok(Some(Trial::new(case, Outcome::Error(errors.to_string()))));
        }
        let mut trial = self.runner.run_with_control(case, worker, &|| self.is_over(self.deadline))?;
        if let Some(trial) = &mut trial {
            excuse_known(trial, &self.runner.plan.known_failures);
            self.runner.remove_run(trial);
        }
        Ok(trial)
    }

    fn shrink(
        &self,
        first: &Trial,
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
    fn is_sure_to_repeat(&self, trial: &Trial) -> bool {
        let plan = self.runner.plan;
        plan.is_traced && !plan.is_for_command && trial.number >= self.first_new_trial && trial.run.is_some()
    }
}

/// The trials with a symptom.
fn simplest_first(trials: &[Trial], symptom: &str) -> Vec<Trial> {
    let mut failed = Vec::from_iter(trials.iter().filter(|trial| trial.fails_with(symptom)).cloned());
    failed.sort_by_key(|trial| (trial.case.fault_classes().len(), trial.case.effective_faults().count()));
    // A fault at a call names the place of the bug.
    failed.sort_by_key(|trial| !trial.case.effective_faults().all(DrawnFault::is_at_call));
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
    fn killed(call: &str, following: &str) -> Trial {
        let words = Vec::from_iter(call.split(' '));
        let point = json!({ "before": words[0] == "before", "event": words[1], "matching": format!("^{}$", words[2]), "following": following });
        let kill =
            json!({ "at_ms": 0, "lasts_ms": 1, "kind": "kill", "options": {}, "trigger": [point, 1], "began_ms": 0 });
        let trial = json!({
            "number": 1, "case": { "seed": 1, "settings": {}, "faults": [kill] }, "outcome": { "failed": ["loss"] },
            "seconds": 1, "points": [], "assertions": [], "hits": [point],
        });
        serde_json::from_value(trial).unwrap()
    }

    #[test]
    fn kills_between_the_same_two_calls_are_one_bug() {
        let cause = killed("after unlink log", "fsync new");
        let passes = |case| Ok(Some(Trial::new(case, Outcome::Passed)));
        let joins = |trial| matches!(membership::test(&trial, &cause, "loss", &passes), Ok(Membership::Joins));
        assert!(joins(killed("before rename snapshot", "fsync new, unlink log")));
        assert!(!joins(killed("after truncate data", "start")));
    }
}
