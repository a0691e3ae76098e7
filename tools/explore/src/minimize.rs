//! Groups the failed trials by symptom and cause, and shrinks one case of each group.
//!
//! A symptom is not specific: most bugs break linearizability. So the simplest case with the
//! symptom is shrunk, and each trial with the shrunk case's fault classes joins its group. The
//! remaining trials probably show another bug.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use run::RunError;
use run::shrink::PlanShrinker;
use runner::seeds::SeedJob;

use crate::base_plan::BasePlan;
use crate::case::{Case, DrawnFault, Failpoint, LOAD};
use crate::trial::{Outcome, Trial, TrialRunner};

/// The last group of a symptom takes all remaining trials.
const MAX_GROUPS_PER_SYMPTOM: usize = 3;
/// Removing a fault changes the rest of the run, so each rule is tried with this many seeds.
const SEEDS_PER_RULE: u64 = 2;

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

/// Groups the failures. Shrinking ends at the deadline, and each symptom gets its share of the time.
pub(crate) fn group(
    trials: &[Trial],
    runner: &TrialRunner<'_>,
    deadline: Instant,
    on_progress: &mut dyn FnMut(&str, &Case),
) -> Result<Vec<FailureGroup>, RunError> {
    let symptoms: BTreeSet<&String> = trials.iter().flat_map(Trial::symptoms).collect();
    let mut groups = Vec::new();
    for (done, symptom) in symptoms.iter().enumerate() {
        let deadline = split_deadline(deadline, symptoms.len() - done);
        let mut ungrouped: Vec<&Trial> =
            trials.iter().filter(|trial| trial.symptoms().any(|it| it == *symptom)).collect();
        ungrouped.sort_by_key(|trial| (trial.case.fault_classes().len(), trial.case.effective_faults().count()));
        // Without time to repeat one, only a run whose folder was kept gives a full report.
        if Instant::now() >= deadline {
            ungrouped.sort_by_key(|trial| trial.run.is_none());
        }
        for number in 1..=MAX_GROUPS_PER_SYMPTOM {
            let Some(&first) = ungrouped.first() else { break };
            let is_last = number == MAX_GROUPS_PER_SYMPTOM || first.signature(symptom).is_specific;
            let has_others = !is_last && ungrouped.iter().any(|trial| !trial.has_faults_like(first));
            let deadline = split_deadline(deadline, 1 + usize::from(has_others));
            let group = shrink(first, symptom, runner, deadline, &mut |case| on_progress(symptom, case))?;
            let belongs = |it: &&Trial| is_last || it.number == first.number || it.has_faults_like(&group.smallest);
            let members: Vec<&Trial>;
            (members, ungrouped) = ungrouped.into_iter().partition(belongs);
            let trials = members.iter().map(|trial| trial.number).collect();
            add_group(&mut groups, FailureGroup { trials, ..group });
        }
    }
    Ok(groups)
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

/// Makes smaller cases, the most promising first.
type ShrinkRule = fn(&Case) -> Vec<Case>;

const RULES: [ShrinkRule; 10] = [
    with_last_faults,
    without_later_faults,
    without_a_class,
    without_some_faults,
    with_kills,
    without_context,
    with_fewer_functions,
    with_earlier_faults,
    without_settings,
    with_shorter_load,
];

/// Returns a group with the smallest trial that has the symptom.
fn shrink(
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
        trial.iter_mut().for_each(|trial| crate::known::excuse_known(trial, &runner.plan.known_failures));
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
    let rules = (0..SEEDS_PER_RULE)
        .flat_map(|attempt| RULES.map(|rule| move |best: &Trial| candidates(rule(&best.case), attempt, runner.plan)));
    Ok(group(shrinker.shrink(repeated, rules, &mut on_result)?, Some(true)))
}

/// The cases that are valid plans, each with a load that ends soon after its last fault.
fn candidates(mut cases: Vec<Case>, seed_offset: u64, plan: &BasePlan) -> Vec<Case> {
    for case in &mut cases {
        (case.seed, case.records_functions) = (case.seed.wrapping_add(seed_offset), false);
        if let Some(end_ms) = case.faults.iter().map(DrawnFault::end_ms).max() {
            let load_ms = (end_ms + plan.recover_ms).next_multiple_of(1000).min(case.load_ms().unwrap_or(plan.load_ms));
            case.set_load_ms(load_ms);
        }
    }
    cases.retain(|case| plan.render(case).is_ok());
    cases
}

fn filter_faults(case: &Case, keep: impl Fn(usize, &DrawnFault) -> bool) -> Case {
    let kept = case.effective_faults().enumerate().filter(|(index, fault)| keep(*index, fault));
    Case { faults: kept.map(|(_, fault)| fault.clone()).collect(), ..case.clone() }
}

/// A run ends soon after it has failed, so its last faults are the likely cause. They move to the
/// start, which drops the earlier rounds.
fn with_last_faults(case: &Case) -> Vec<Case> {
    let mut starts: Vec<u64> = case.faults.iter().filter_map(|fault| fault.began_ms).collect();
    starts.sort_unstable();
    let counts = [1, 3, 9].into_iter().filter(|count| case.takes_shortcuts && *count < starts.len());
    let last = counts.map(|count| filter_faults(case, |_, fault| fault.began_ms >= Some(starts[starts.len() - count])));
    last.map(|case| with_earlier_faults(&case).into_iter().next().unwrap_or(case)).collect()
}

/// A run stays the same up to the first fault that is taken out, so this rule rarely loses a bug by
/// chance.
fn without_later_faults(case: &Case) -> Vec<Case> {
    let mut starts: Vec<u64> = case.faults.iter().filter_map(|fault| fault.began_ms).collect();
    starts.sort_unstable();
    let count = starts.len();
    let kept: BTreeSet<usize> = [count / 4, count / 2, count * 3 / 4, count.saturating_sub(1)].into();
    let cuts = kept.into_iter().filter_map(|kept| starts.get(kept).copied());
    let mut cases: Vec<Case> = cuts.map(|cut| filter_faults(case, |_, fault| fault.began_ms < Some(cut))).collect();
    cases.extend((count < case.faults.len()).then(|| filter_faults(case, |_, _| true)));
    cases
}

fn without_a_class(case: &Case) -> Vec<Case> {
    let classes = Some(case.fault_classes()).filter(|classes| classes.len() > 1).unwrap_or_default();
    classes.iter().map(|class| filter_faults(case, |_, fault| fault.class() != *class)).collect()
}

/// Takes out halves, then quarters, then single faults if there are few.
fn without_some_faults(case: &Case) -> Vec<Case> {
    let count = case.effective_faults().count();
    let sizes: BTreeSet<usize> = [count / 2, count / 4, usize::from((2..8).contains(&count))].into();
    let sizes = sizes.into_iter().rev().filter(|size| *size > 0);
    let chunks = sizes.flat_map(|size| (0..count).step_by(size).map(move |first| first..first + size));
    chunks.map(|chunk| filter_faults(case, |index, _| !chunk.contains(&index))).collect()
}

/// Shows whether the failure needs the disk to lose anything, or an address to change.
fn with_kills(case: &Case) -> Vec<Case> {
    let mut milder = case.clone();
    for cut in milder.faults.iter_mut().filter(|fault| ["power-cut", "new-address"].contains(&&*fault.kind)) {
        cut.kind = "kill".into();
        cut.options.remove("seed");
    }
    Vec::from_iter((milder != *case).then_some(milder))
}

/// Finds the event of a fault by its time or its number, instead of the calls before it. A fix often
/// changes those calls, and the saved plan could then never pass.
fn without_context(case: &Case) -> Vec<Case> {
    let mut cases = Vec::new();
    for (index, fault) in case.faults.iter().enumerate() {
        let Some((point, nth)) = fault.trigger.as_ref().filter(|(point, _)| point.following.is_some()) else {
            continue;
        };
        let at =
            |nth| DrawnFault { trigger: Some((Failpoint { following: None, ..point.clone() }, nth)), ..fault.clone() };
        let by_time =
            fault.began_ms.filter(|ms| *ms > 0).map(|ms| DrawnFault { at_ms: ms - 1, from_start: false, ..at(1) });
        for simpler in by_time.into_iter().chain([at(*nth)]) {
            let mut case = case.clone();
            case.faults[index] = simpler;
            case.sort_faults();
            cases.push(case);
        }
    }
    cases
}

/// Takes out either half of the functions of a hold.
fn with_fewer_functions(case: &Case) -> Vec<Case> {
    let holds = case.faults.iter().enumerate().filter(|(_, fault)| fault.functions.len() > 1);
    let halves = holds
        .flat_map(|(index, hold)| hold.functions.chunks(hold.functions.len().div_ceil(2)).map(move |it| (index, it)));
    let with_half = |(index, half): (usize, &[String])| {
        let mut case = case.clone();
        case.faults[index].functions = half.to_vec();
        case
    };
    halves.map(with_half).collect()
}

/// Leaves the faults as they are: every candidate gets the shortest load that they allow.
fn with_shorter_load(case: &Case) -> Vec<Case> {
    Vec::from_iter((case.load_ms().is_none() && !case.faults.is_empty()).then(|| case.clone()))
}

/// Moves all faults towards the start.
fn with_earlier_faults(case: &Case) -> Vec<Case> {
    let first_ms = case.faults.iter().map(|fault| fault.at_ms).min().filter(|first| *first >= 4_000);
    let shifted = |by_ms: u64| {
        let mut case = case.clone();
        for fault in &mut case.faults {
            (fault.at_ms, fault.began_ms) = (fault.at_ms - by_ms, fault.began_ms.map(|ms| ms.saturating_sub(by_ms)));
        }
        case
    };
    first_ms.into_iter().flat_map(|first| [first - 2_000, first / 2]).map(shifted).collect()
}

/// Goes back to the plan's own settings: all of them, then each.
fn without_settings(case: &Case) -> Vec<Case> {
    // A shorter settle phase could make the run fail for a reason that is no bug.
    let keys: Vec<&String> =
        case.settings.keys().filter(|key| ![LOAD, "phases.settle"].contains(&key.as_str())).collect();
    let without = |keys: &[&String]| {
        let mut case = case.clone();
        case.settings.retain(|key, _| !keys.contains(&key));
        case
    };
    Some(&keys[..]).filter(|keys| keys.len() > 1).into_iter().chain(keys.chunks(1)).map(without).collect()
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
