//! Groups the failed trials by symptom and cause, and shrinks one case of each group.
//!
//! A symptom is not specific: most bugs break linearizability. So the simplest case with the
//! symptom is shrunk, and each trial with the shrunk case's fault classes joins its group. The
//! remaining trials probably show another bug.

pub(crate) mod known;
mod passes;
mod rules;
mod shrink;

use std::collections::BTreeSet;
use std::time::Instant;

use run::RunError;

use crate::case::DrawnFault;
use crate::minimize::shrink::shrink;
use crate::running::TrialRunner;
use crate::trial::Trial;

/// The last group of a symptom takes all remaining trials.
const MAX_GROUPS_PER_SYMPTOM: usize = 3;

/// Failed trials that probably show one bug.
pub(crate) struct FailureGroup {
    pub symptom: String,
    /// The numbers of its trials.
    pub trials: Vec<u64>,
    /// The smallest run that shows it.
    pub smallest: Trial,
    /// Whether that run has failed again when it was repeated; `None` if time ran out before.
    pub repeats: Option<bool>,
    /// Whether it has passed instead, although all its faults had their effect.
    pub passes_now: bool,
}

impl FailureGroup {
    /// A group whose trial has not been repeated yet.
    pub(crate) fn new(symptom: &str, smallest: Trial) -> FailureGroup {
        FailureGroup { symptom: symptom.into(), trials: Vec::new(), smallest, repeats: None, passes_now: false }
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
    pub on_progress: &'a dyn Fn(&ShrinkProgress),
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
            let mut ungrouped = simplest_first(trials, symptom);
            // Without time to repeat one, only a run whose folder was kept gives a full report.
            if self.is_over(deadline) {
                ungrouped.sort_by_key(|trial| trial.run.is_none());
            }
            for number in 1..=MAX_GROUPS_PER_SYMPTOM {
                let Some(&first) = ungrouped.first() else { break };
                let is_last = number == MAX_GROUPS_PER_SYMPTOM || first.signature(symptom).is_specific;
                let has_others = !is_last && ungrouped.iter().any(|trial| !trial.has_faults_like(first));
                let deadline = split_deadline(deadline, 1 + usize::from(has_others));
                let group = self.shrink(first, deadline, progress.clone())?;
                let belongs = |it: &&Trial| is_last || it.number == first.number || it.has_faults_like(&group.smallest);
                let members: Vec<&Trial>;
                (members, ungrouped) = ungrouped.into_iter().partition(belongs);
                let trials = members.iter().map(|trial| trial.number).collect();
                add_group(&mut groups, FailureGroup { trials, ..group });
            }
        }
        Ok(groups)
    }

    fn shrink(&self, first: &Trial, deadline: Instant, mut progress: ShrinkProgress) -> Result<FailureGroup, RunError> {
        let symptom = progress.symptom.clone();
        if self.is_over(deadline) {
            return Ok(FailureGroup::new(&symptom, first.clone()));
        }
        progress.faults_at_first = first.case.effective_faults().count();
        progress.faults = progress.faults_at_first;
        (self.on_progress)(&progress);
        shrink(self, first, &symptom, deadline, &mut |smallest| {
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
fn simplest_first<'a>(trials: &'a [Trial], symptom: &str) -> Vec<&'a Trial> {
    let mut failed = Vec::from_iter(trials.iter().filter(|trial| trial.symptoms().any(|it| it == symptom)));
    failed.sort_by_key(|trial| (trial.case.fault_classes().len(), trial.case.effective_faults().count()));
    // A fault at a call names the place of the bug.
    failed.sort_by_key(|trial| !trial.case.effective_faults().all(DrawnFault::is_at_call));
    failed
}

/// Merges groups of one symptom unless minimising has told them apart: the faults of a case that was
/// not minimised say nothing about its cause.
fn add_group(groups: &mut Vec<FailureGroup>, mut new: FailureGroup) {
    let is_minimized = |group: &FailureGroup| group.repeats == Some(true);
    let is_same = |old: &FailureGroup| {
        let is_reduced_by_new = is_minimized(&new) && old.smallest.has_faults_like(&new.smallest);
        old.symptom == new.symptom && (is_reduced_by_new || !is_minimized(old) && !is_minimized(&new))
    };
    let Some(old) = groups.iter_mut().find(|old| is_same(old)) else { return groups.push(new) };
    if is_minimized(&new) {
        std::mem::swap(old, &mut new);
    }
    old.trials.extend(new.trials);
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

    /// The sizes of the groups of runs that each have one kill, like `after unlink log: EARLIER CALLS`.
    fn group_sizes(kills: &[&str], repeats: Option<bool>) -> Vec<usize> {
        let mut groups = Vec::new();
        for (call, following) in kills.iter().filter_map(|kill| kill.split_once(": ")) {
            let words = Vec::from_iter(call.split(' '));
            let point = json!({ "before": words[0] == "before", "event": words[1], "matching": format!("^{}$", words[2]), "following": following });
            let kill = json!({ "at_ms": 0, "lasts_ms": 1, "kind": "kill", "options": {}, "trigger": [point, 1], "began_ms": 0 });
            let trial = json!({
                "number": 1, "case": { "seed": 1, "settings": {}, "faults": [kill] }, "outcome": { "failed": ["loss"] },
                "seconds": 1, "points": [], "assertions": [], "hits": [point],
            });
            let smallest = serde_json::from_value(trial).unwrap();
            add_group(
                &mut groups,
                FailureGroup { symptom: "loss".into(), trials: vec![1], smallest, repeats, passes_now: false },
            );
        }
        groups.iter().map(|group| group.trials.len()).collect()
    }

    const KILLS: [&str; 3] =
        ["after unlink log: fsync new", "before rename snapshot: fsync new, unlink log", "after truncate data: start"];

    #[test]
    fn kills_between_the_same_two_calls_are_one_bug() {
        assert_eq!(group_sizes(&KILLS, Some(true)), [2, 1]);
    }

    #[test]
    fn failures_that_were_not_minimised_are_one_entry() {
        assert_eq!(group_sizes(&KILLS, None), [3]);
    }
}
