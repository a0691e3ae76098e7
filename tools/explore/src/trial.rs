//! Runs one case and reads its outcome. The tracer takes over its whole process, so each run is a
//! child process of this binary.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::PathBuf;
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use report::{ObjectiveStatus, Problem, RunResults, Severity, Verdict};
use run::record::RunRecord;
use run::{Folder, RunError, Stop};
use runner::oracles::{AssertionRecord, OracleFindings};
use serde::{Deserialize, Serialize};
use testbed::child::StopReason;
use virtual_backend::activity::{Activity, ReachedFunctions};
use virtual_backend::events::{self, CrashPoint};

use crate::base_plan::BasePlan;
use crate::case::{Case, DrawnFault, Failpoint};
use crate::crash_points::failpoint;
use crate::spark::SparkExecutors;

const NO_RECOVERY: &str = Problem::NO_RECOVERY;
/// A run may take this many times as long as the first, and at least [`MIN_TIME_BUDGET`].
const TIME_BUDGET_FACTOR: f64 = 30.0;
const MIN_TIME_BUDGET: Duration = Duration::from_secs(60);
/// However little the first run did, fewer system calls than this are no livelock.
const MIN_CALL_BUDGET: u64 = 200_000;

/// One run of a search: a line of `trials.jsonl`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Trial {
    /// Counts from 0 over all parts of a search.
    pub number: u64,
    pub case: Case,
    pub outcome: Outcome,
    /// How long it took, by the wall clock.
    pub seconds: f64,
    /// The name of its run folder, if that is kept.
    pub run: Option<String>,
    /// The crash points reached. Only those new to the search are stored.
    pub points: Vec<CrashPoint>,
    pub assertions: Vec<AssertionRecord>,
    /// The failpoints at which its faults began; `None` in a search that has only its case to go by.
    #[serde(default)]
    pub hits: Option<Vec<Failpoint>>,
    /// The functions reached. Only those new to the search are stored.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub modules: BTreeMap<String, ReachedFunctions>,
    /// The system calls of the nodes, and the most threads of one.
    #[serde(default)]
    pub calls: u64,
    #[serde(default)]
    pub threads: usize,
    /// If it has failed, a few lines that say how.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub evidence: Vec<String>,
}

/// How a run has ended, wherever it ran.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct RunExit {
    pub folder: Option<PathBuf>,
    pub error: String,
    pub seconds: f64,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Outcome {
    Passed,
    /// With these symptoms.
    Failed(BTreeSet<String>),
    /// The verdict is `unknown`, for this reason.
    Undecided(String),
    /// The run ended with an error before any verdict.
    Error(String),
}

impl Trial {
    pub(crate) fn symptoms(&self) -> impl Iterator<Item = &String> {
        (if let Outcome::Failed(symptoms) = &self.outcome { Some(symptoms) } else { None }).into_iter().flatten()
    }

    /// Whether its run is worth repeating with one more fault: a failure would only come again.
    pub(crate) fn is_repeatable(&self) -> bool {
        self.outcome == Outcome::Passed
    }

    /// Whether the aimed fault began at its crash point; `None` if the run had none, or no verdict.
    pub(crate) fn has_hit_target(&self) -> Option<bool> {
        let is_aimed = self.case.is_aimed && !matches!(self.outcome, Outcome::Error(_));
        let (target, _) = self.case.faults.last().filter(|_| is_aimed)?.trigger.as_ref()?;
        Some(self.hits.as_ref()?.contains(target))
    }

    pub(crate) fn failpoints_hit(&self) -> Vec<Failpoint> {
        let triggers = self.case.effective_faults().filter_map(|fault| Some(fault.trigger.clone()?.0));
        self.hits.clone().unwrap_or_else(|| triggers.collect())
    }

    /// Whether it has a fault of every class in `other`. A triggered fault also matches a timed fault
    /// of its kind and one between the same two calls, and a hold matches one at some of its functions.
    pub(crate) fn has_faults_like(&self, other: &Trial) -> bool {
        let is_like = |fault: &DrawnFault, wanted: &DrawnFault| {
            let is_same_gap = |own: &Failpoint| {
                other.hits_of(wanted).any(|theirs| own.directly_precedes(theirs) || theirs.directly_precedes(own))
            };
            [fault.class(), fault.kind.clone()].contains(&wanted.class())
                || wanted.functions.iter().any(|function| fault.functions.contains(function))
                || (fault.kind == wanted.kind && self.hits_of(fault).any(is_same_gap))
        };
        other.case.effective_faults().all(|wanted| self.case.effective_faults().any(|fault| is_like(fault, wanted)))
    }

    /// Where a triggered fault began, with the calls before. A minimised fault no longer names those.
    fn hits_of(&self, fault: &DrawnFault) -> impl Iterator<Item = &Failpoint> {
        let without_context = |point: &Failpoint| Failpoint { following: None, ..point.clone() };
        let trigger = fault.trigger.as_ref().map(|(point, _)| without_context(point));
        self.hits.iter().flatten().filter(move |hit| Some(without_context(hit)) == trigger)
    }

    /// The number of crash points and assertions reached.
    pub(crate) fn reached(&self) -> usize {
        self.points.len() + self.assertions.iter().filter(|it| crate::coverage::is_reached(it)).count()
    }
}

pub(crate) struct TrialRunner<'a> {
    pub plan: &'a BasePlan,
    /// Where the run folders go.
    pub runs: PathBuf,
    /// How long one run may take.
    pub timeout: Duration,
    pub stop: &'a Stop,
    /// The core of each worker.
    pub cores: Vec<usize>,
    /// If present, the runs go there instead, and `cores` only counts the workers.
    pub spark: Option<SparkExecutors>,
    /// The seconds and the system calls of the first run, to which the budgets are relative.
    pub first_run: OnceLock<(f64, u64)>,
}

impl TrialRunner<'_> {
    /// The system calls without progress that make a livelock.
    pub(crate) fn call_budget(&self) -> Option<u64> {
        let (_, calls) = self.first_run.get().filter(|(_, calls)| *calls > 0)?;
        Some(MIN_CALL_BUDGET.max(calls * self.plan.budget_factor))
    }

    fn time_budget(&self) -> Duration {
        let relative =
            |(seconds, _): &(f64, u64)| MIN_TIME_BUDGET.max(Duration::from_secs_f64(seconds * TIME_BUDGET_FACTOR));
        self.first_run.get().map_or(Duration::MAX, relative).min(self.timeout)
    }

    fn run_here(&self, plan: &str, worker: usize, is_cancelled: &dyn Fn() -> bool) -> Result<RunExit, RunError> {
        if self.plan.is_traced {
            run::search::pin_to_core(self.cores[worker]);
        }
        let file = self.runs.join(format!("worker-{worker}.toml"));
        fs::write(&file, plan)?;
        let (start, budget) = (Instant::now(), self.time_budget());
        let mut must_stop = || StopReason::from_flags(self.stop.is_set(), is_cancelled() || start.elapsed() > budget);
        let child = run::search::run_in_child(file.as_os_str(), &[], &self.runs, &mut must_stop)?;
        fs::remove_file(file)?;
        Ok(RunExit { folder: child.folder, error: child.error, seconds: start.elapsed().as_secs_f64() })
    }

    /// Runs a case. `None` if the user has stopped the search, or `is_obsolete` has returned true.
    fn run(&self, case: Case, worker: usize, is_obsolete: &dyn Fn() -> bool) -> Result<Option<Trial>, RunError> {
        let (plan, budget) = (self.plan.render(&case)?, self.time_budget());
        let RunExit { folder, error, seconds } = match &self.spark {
            Some(spark) => spark.run(&plan, budget, &|| self.stop.is_set() || is_obsolete())?,
            None => self.run_here(&plan, worker, is_obsolete)?,
        };
        let folder = folder.and_then(|folder| Folder::open(&folder).ok());
        let error = match seconds > budget.as_secs_f64() {
            true if budget == self.timeout => "it takes longer than `--run-timeout`".into(),
            true => "it takes far longer than the first run".into(),
            false if error.is_empty() => "it was killed".into(),
            false => error,
        };
        let mut trial = Trial {
            number: 0,
            case,
            outcome: Outcome::Error(error),
            seconds,
            run: folder.as_ref().map(Folder::id),
            points: Vec::new(),
            assertions: Vec::new(),
            hits: Some(Vec::new()),
            modules: BTreeMap::new(),
            calls: 0,
            threads: 0,
            evidence: Vec::new(),
        };
        trial.case.faults.iter_mut().for_each(|fault| fault.began_ms = None);
        if self.stop.is_set() || is_obsolete() {
            self.remove_run(&mut trial);
            return Ok(None);
        }
        folder.into_iter().for_each(|folder| read_run(&mut trial, &folder));
        Ok(Some(trial))
    }

    /// As [`run`](Self::run). Drawn latencies and sizes alone can make operations time out, so a
    /// system has failed to recover only if it passes with the same settings and no faults.
    pub(crate) fn run_with_control(
        &self,
        case: Case,
        worker: usize,
        is_obsolete: &dyn Fn() -> bool,
    ) -> Result<Option<Trial>, RunError> {
        let Some(mut trial) = self.run(case, worker, is_obsolete)? else { return Ok(None) };
        if !trial.symptoms().any(|symptom| symptom == NO_RECOVERY) || trial.case.settings.is_empty() {
            return Ok(Some(trial));
        }
        let mut works_without_faults = false;
        if trial.case.effective_faults().next().is_some() {
            let control = Case { faults: Vec::new(), ..trial.case.clone() };
            let Some(mut control) = self.run(control, worker, is_obsolete)? else { return Ok(None) };
            self.remove_run(&mut control);
            trial.seconds += control.seconds;
            works_without_faults = matches!(control.outcome, Outcome::Passed | Outcome::Failed(_))
                && control.symptoms().all(|symptom| symptom != NO_RECOVERY);
        }
        if !works_without_faults {
            let others: BTreeSet<String> = trial.symptoms().filter(|it| *it != NO_RECOVERY).cloned().collect();
            let undecided =
                Outcome::Undecided("with the drawn settings the system stops working even without faults".into());
            trial.outcome = if others.is_empty() { undecided } else { Outcome::Failed(others) };
        }
        Ok(Some(trial))
    }

    pub(crate) fn remove_run(&self, trial: &mut Trial) {
        if let Some(run) = trial.run.take() {
            let _ = fs::remove_dir_all(self.runs.join(run));
        }
    }
}

fn read_run(trial: &mut Trial, folder: &Folder) {
    let has_outcome = |results: &RunResults| !results.cut_short || results.verdict == Verdict::Invalid;
    let Some(results) = folder.read_json("results.json").filter(has_outcome) else { return };
    // A kill of a node that another fault holds down has no evidence. Without a load, every fault counts as before it.
    let load_start_ns = folder.read_json("run.json").and_then(|it: RunRecord| it.load_start_ns).unwrap_or(u64::MAX);
    for fault in results.faults.iter().filter(|fault| fault.proven && !fault.evidence.is_empty()) {
        if let Some(drawn) = (fault.id as usize).checked_sub(1).and_then(|index| trial.case.faults.get_mut(index)) {
            drawn.began_ms = Some((fault.start * 1e3 - load_start_ns as f64 / 1e6).ceil() as u64);
        }
    }
    trial.points = folder.read_json(events::FILE).unwrap_or_default();
    let hits = trial.points.iter().flat_map(|point| {
        [(point.fault_before, true), (point.fault_after, false)]
            .map(|(is_hit, before)| is_hit.then(|| failpoint(point, before)))
    });
    trial.hits = Some(hits.flatten().collect());
    let Activity { calls, threads, modules, .. } = folder.read_json(Activity::FILE).unwrap_or_default();
    (trial.calls, trial.threads, trial.modules) = (calls, threads, modules);
    trial.assertions = folder.read_json::<OracleFindings>(OracleFindings::FILE).unwrap_or_default().assertions;
    trial.evidence = if results.exit_code == 1 { evidence(&results) } else { Vec::new() };
    trial.outcome = match results.exit_code {
        0 => Outcome::Passed,
        1 => Outcome::Failed(symptoms(results)),
        _ => Outcome::Undecided(results.reasons.first().cloned().unwrap_or_default()),
    };
}

/// The reason for a failed run's verdict. A broken node also shows its stack or the end of its log, a
/// livelock its busiest thread, and a system that did not recover the first new error in its logs.
fn evidence(results: &RunResults) -> Vec<String> {
    const MAX_LINES: usize = 3;
    const MAX_CHARACTERS: usize = 240;
    let is_about_node = |it: &&Problem| results.nodes.iter().any(|node| it.title.starts_with(&format!("{node} ")));
    let lines = match results.problems.iter().filter(|it| it.severity == Severity::Critical).find(is_about_node) {
        Some(Problem { title, evidence, .. }) if title.ends_with(Problem::LIVELOCK) => evidence.get(1..2),
        Some(Problem { evidence, .. })
            if evidence.get(1).is_some_and(|line| report::signature::frame(line).is_some()) =>
        {
            evidence.get(..evidence.len().min(MAX_LINES + 1))
        }
        Some(Problem { evidence, .. }) => evidence.get(evidence.len().saturating_sub(MAX_LINES)..),
        None => results.reasons.get(..1),
    };
    let is_log_line = |line: &&String| results.nodes.iter().any(|node| line.starts_with(&format!("{node} | ")));
    let stuck = results.problems.iter().find(|it| it.severity == Severity::Critical).filter(|it| !is_about_node(it));
    let is_error = |line: &&String| ["error", "exception", "fatal"].iter().any(|it| line.to_lowercase().contains(it));
    let new_error = stuck.iter().flat_map(|problem| &problem.evidence).filter(is_log_line).find(is_error);
    let lines = lines.unwrap_or_default().iter().chain(new_error);
    lines.map(|line| line.chars().take(MAX_CHARACTERS).collect()).collect()
}

/// The symptoms of a failed run. One bug causes many kinds of anomaly, so all history anomalies
/// count as one symptom.
pub(crate) fn symptoms(mut results: RunResults) -> BTreeSet<String> {
    let violated = results.checks.iter().find(|check| check.verdict == Verdict::Invalid && check.operations > 0);
    let has_lost_writes = results.objectives.iter().any(|objective| objective.standing == ObjectiveStatus::Missed);
    let history_symptom = violated.map(|check| match check.model.as_str() {
        "jepsen" => "the history breaks the rules of its workload".to_string(),
        model => format!("the history breaks `{model}`"),
    });
    let history_symptom = history_symptom.or(has_lost_writes.then(|| "acknowledged writes are lost".into()));
    let anomalies = std::mem::take(&mut results.anomalies);
    let has_dead_node = results.problems.iter().any(|it| it.is_node_exit() || it.title.ends_with(Problem::LIVELOCK));
    results.problems.retain(|Problem { title, severity, .. }| {
        let is_history_anomaly = title.contains("acknowledged write") || anomalies.iter().any(|it| it.title == *title);
        let is_consequence = has_dead_node && title == NO_RECOVERY;
        *severity == Severity::Critical
            && (!is_history_anomaly || title.starts_with(Problem::FAILED_ASSERTION))
            && !is_consequence
    });
    if results.problems.is_empty() && history_symptom.is_some() {
        return BTreeSet::from_iter(history_symptom);
    }
    results.objectives.clear();
    results.checks.retain(|_| results.problems.is_empty());
    run_index::signatures(&results).into_iter().chain(history_symptom).collect()
}
