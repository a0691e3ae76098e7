//! Groups the failed trials by symptom and cause, and shrinks one case of each group.
//!
//! A symptom says little: most bugs break linearizability. So the simplest case with the symptom is
//! shrunk, and every trial that has faults like the remaining ones joins its group. The other trials
//! probably show another bug.

use std::collections::BTreeSet;
use std::time::Instant;

use run::RunError;
use runner::seeds::{self, SeedJob};

use crate::case::{Case, DrawnFault};
use crate::trial::{Trial, TrialRunner};

/// The trials that fit none of this many groups of a symptom join the last.
const MAX_GROUPS_PER_SYMPTOM: usize = 3;
/// Taking a fault out changes all that follows, so each rule is tried with this many seeds.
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
        let deadline = share_of(deadline, symptoms.len() - done);
        let mut left: Vec<&Trial> = trials.iter().filter(|trial| trial.symptoms().any(|it| it == *symptom)).collect();
        left.sort_by_key(|trial| (trial.case.fault_classes().len(), trial.case.effective_faults().count()));
        for number in 1..=MAX_GROUPS_PER_SYMPTOM {
            let Some(&first) = left.first() else { break };
            let is_last = number == MAX_GROUPS_PER_SYMPTOM;
            let has_others = !is_last && left.iter().any(|trial| !trial.case.has_faults_like(&first.case));
            let deadline = share_of(deadline, 1 + usize::from(has_others));
            let mut shrinker = Shrinker { runner, symptom, deadline, best: first.clone(), owns_run: false };
            let repeats = shrinker.shrink(&mut |case| on_progress(symptom, case))?;
            let smallest = shrinker.best;
            let belongs = |it: &&Trial| is_last || it.number == first.number || it.case.has_faults_like(&smallest.case);
            let members: Vec<&Trial>;
            (members, left) = left.into_iter().partition(belongs);
            let trials = members.iter().map(|trial| trial.number).collect();
            groups.push(FailureGroup { symptom: symptom.to_string(), trials, smallest, repeats });
        }
    }
    Ok(groups)
}

/// The end of the first of `parts` equal parts of the time until a deadline.
fn share_of(deadline: Instant, parts: usize) -> Instant {
    let now = Instant::now();
    now + deadline.saturating_duration_since(now) / parts as u32
}

struct Shrinker<'a> {
    runner: &'a TrialRunner<'a>,
    symptom: &'a str,
    deadline: Instant,
    best: Trial,
    /// Whether the best trial's run folder was made here. Other groups may refer to the first.
    owns_run: bool,
}

/// Makes smaller cases, the most promising first.
type ShrinkRule = fn(&Case) -> Vec<Case>;

const RULES: [ShrinkRule; 5] = [without_later_faults, without_a_class, without_some_faults, earlier, without_settings];

impl Shrinker<'_> {
    /// Shrinks the case, and returns whether it fails again.
    fn shrink(&mut self, on_progress: &mut dyn FnMut(&Case)) -> Result<Option<bool>, RunError> {
        if self.is_over() {
            return Ok(None);
        }
        on_progress(&self.best.case);
        let repeats = self.take_first_failing(vec![self.best.case.clone()])?;
        if !repeats {
            return Ok(Some(false).filter(|_| !self.runner.stop.is_set()));
        }
        for attempt in 0..SEEDS_PER_RULE {
            for rule in RULES {
                while self.take_first_failing(self.candidates(rule, attempt))? {
                    on_progress(&self.best.case);
                }
            }
        }
        Ok(Some(true))
    }

    /// Each candidate's load ends soon after its last fault.
    fn candidates(&self, rule: ShrinkRule, attempt: u64) -> Vec<Case> {
        let (plan, mut cases) = (self.runner.plan, rule(&self.best.case));
        for case in &mut cases {
            case.seed = case.seed.wrapping_add(attempt);
            if let Some(end_ms) = case.faults.iter().map(DrawnFault::end_ms).max() {
                let load_ms = (end_ms + plan.recover_ms).next_multiple_of(1000).min(plan.load_ms);
                case.settings.insert(LOAD.into(), format!("{load_ms}ms"));
            }
        }
        cases.retain(|case| plan.render(case).is_ok());
        cases
    }

    /// Runs the cases on all cores, and keeps the first that has the symptom.
    fn take_first_failing(&mut self, cases: Vec<Case>) -> Result<bool, RunError> {
        let Some(last) = cases.len().checked_sub(1) else { return Ok(false) };
        let has_symptom = |trial: &Trial| trial.symptoms().any(|symptom| symptom == self.symptom);
        let run = |job: &SeedJob<'_>| {
            let case = Some(cases[job.seed as usize].clone()).filter(|_| !self.is_over())?;
            self.runner.run_with_control(case, job.worker, &|| job.is_obsolete()).transpose()
        };
        let is_last = |trial: &Result<Trial, RunError>| trial.as_ref().map_or(true, has_symptom);
        let mut found = Ok(None);
        seeds::search(0..=last as u64, self.runner.cores.len(), &run, &is_last, &mut |trial| match trial {
            Ok(mut trial) if !has_symptom(&trial) => self.runner.remove_run(&mut trial),
            last => found = last.map(Some),
        });
        let Some(smaller) = found? else { return Ok(false) };
        let mut replaced = std::mem::replace(&mut self.best, smaller);
        if std::mem::replace(&mut self.owns_run, true) {
            self.runner.remove_run(&mut replaced);
        }
        Ok(true)
    }

    fn is_over(&self) -> bool {
        Instant::now() >= self.deadline || self.runner.stop.is_set()
    }
}

const LOAD: &str = "phases.load";

fn keeping(case: &Case, keep: impl Fn(usize, &DrawnFault) -> bool) -> Case {
    let kept = case.effective_faults().enumerate().filter(|(index, fault)| keep(*index, fault));
    Case { faults: kept.map(|(_, fault)| fault.clone()).collect(), ..case.clone() }
}

/// A run stays the same up to the first fault that is taken out, so this rule rarely loses a bug by
/// chance.
fn without_later_faults(case: &Case) -> Vec<Case> {
    let mut starts: Vec<u64> = case.faults.iter().filter_map(|fault| fault.began_ms).collect();
    starts.sort_unstable();
    let count = starts.len();
    let kept: BTreeSet<usize> = [count / 4, count / 2, count * 3 / 4, count.saturating_sub(1)].into();
    let cuts = kept.into_iter().filter_map(|kept| starts.get(kept).copied());
    let mut cases: Vec<Case> = cuts.map(|cut| keeping(case, |_, fault| fault.began_ms < Some(cut))).collect();
    cases.extend((count < case.faults.len()).then(|| keeping(case, |_, _| true)));
    cases
}

fn without_a_class(case: &Case) -> Vec<Case> {
    let classes = Some(case.fault_classes()).filter(|classes| classes.len() > 1).unwrap_or_default();
    classes.iter().map(|class| keeping(case, |_, fault| fault.class() != *class)).collect()
}

/// Takes out halves, then quarters, then single faults if there are few.
fn without_some_faults(case: &Case) -> Vec<Case> {
    let count = case.effective_faults().count();
    let sizes: BTreeSet<usize> = [count / 2, count / 4, usize::from((2..8).contains(&count))].into();
    let sizes = sizes.into_iter().rev().filter(|size| *size > 0);
    let chunks = sizes.flat_map(|size| (0..count).step_by(size).map(move |first| first..first + size));
    chunks.map(|chunk| keeping(case, |index, _| !chunk.contains(&index))).collect()
}

/// Moves all faults towards the start.
fn earlier(case: &Case) -> Vec<Case> {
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
