//! Runs one case and reads its outcome. The tracer takes over its whole process, so each run is a
//! child process of this binary.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use report::signature::Signature;
use report::{Finding, FindingKind, RunResults, Verdict};
use run::record::{FaultRecord, RunRecord};
use run::{Folder, RunError, Stop};
use runner::oracles::{AssertionRecord, OracleFindings};
use serde::{Deserialize, Serialize};
use sut::memo::SearchMemo;
use testbed::child::StopReason;
use virtual_backend::activity::{Activity, ReachedFunctions};
use virtual_backend::cost::{CostPart, RunCost};
use virtual_backend::events::{self, CrashPoint};
use virtual_backend::versions::{self, RunVersions};

use crate::base_plan::BasePlan;
use crate::case::{Case, DrawnFault, Failpoint, LOAD};
use crate::crash_points::failpoint;
use crate::first_run::SavedStartUse;
use crate::services::Link;
use crate::spark::SparkExecutors;
use crate::{symptoms, value_size};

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
    /// The same for the system calls that can be held, and for the links.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub holdable_calls: BTreeSet<String>,
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub links: BTreeSet<Link>,
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub http_links: BTreeSet<Link>,
    /// Who has looked up whom, if that is new to the search.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub lookups: BTreeSet<Link>,
    /// The name and the error of each action that has failed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failed_actions: Vec<(String, String)>,
    #[serde(default)]
    pub has_fault_before_load: bool,
    /// Its symptoms that do not count, each with the reason.
    #[serde(skip)]
    pub excused: Vec<String>,
    /// The system calls of the nodes, and the most threads of one.
    #[serde(default)]
    pub calls: u64,
    #[serde(default)]
    pub threads: usize,
    /// If it has failed, a few lines that say how.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub evidence: Vec<String>,
    /// Its drawn value size, if the system turned out not to support it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dropped_size: Option<String>,
    /// The signature of each symptom; empty in the searches of earlier versions.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub signatures: Vec<Signature>,
    /// Its failures, without their evidence.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub findings: Vec<Finding>,
    /// If it has failed, the release of assize and the images.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub versions: RunVersions,
    /// Where its time went.
    #[serde(default)]
    pub cost: RunCost,
    /// How long its load has lasted.
    #[serde(default)]
    pub load_ms: u64,
    /// The operations that were answered in that time.
    #[serde(default)]
    pub operations: u64,
    /// Their median service time.
    #[serde(default)]
    pub latency_us: f64,
    /// Set in the first trial.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub saved_start: Option<SavedStartUse>,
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
    /// It has only failures that are known or fixed. This is never stored.
    Excused,
}

impl Trial {
    pub(crate) fn symptoms(&self) -> impl Iterator<Item = &String> {
        (if let Outcome::Failed(symptoms) = &self.outcome { Some(symptoms) } else { None }).into_iter().flatten()
    }

    /// Adds the time of a further run that it has needed.
    pub(crate) fn add_seconds(&mut self, part: CostPart, seconds: f64) {
        self.seconds += seconds;
        *self.cost.seconds.entry(part).or_default() += seconds;
    }

    /// Its seconds and system calls, as if it had had the plan's whole load.
    pub(crate) fn work_of_whole_load(&self, plan: &BasePlan) -> (f64, u64) {
        let factor = self.case.load_ms().map_or(1.0, |load_ms| plan.load_ms as f64 / load_ms as f64);
        let seconds = self.seconds + (factor - 1.0) * self.cost.of(CostPart::Load);
        (seconds, self.cost.calls_before_load + (factor * self.load_calls() as f64) as u64)
    }

    /// The system calls from the start of its load on.
    pub(crate) fn load_calls(&self) -> u64 {
        self.calls.saturating_sub(self.cost.calls_before_load)
    }

    /// About how many it had made at a millisecond of its load.
    pub(crate) fn calls_until(&self, at_ms: Option<u64>) -> u64 {
        self.cost.calls_before_load + self.load_calls() * at_ms.unwrap_or(0) / self.load_ms.max(1)
    }

    /// The signature of one of its symptoms.
    pub(crate) fn signature(&self, symptom: &str) -> Signature {
        let stored = self.signatures.iter().find(|signature| signature.text == symptom);
        stored.cloned().unwrap_or_else(|| Signature::from_text(symptom))
    }

    /// One of its symptoms, for people.
    pub(crate) fn headline(&self, symptom: &str) -> String {
        symptoms::headline(&self.signature(symptom), &self.findings)
    }

    fn has_symptom(&self, kind: FindingKind) -> bool {
        self.symptoms().any(|symptom| self.signature(symptom).kind == kind)
    }

    /// Withdraws the failures of this kind. If no other is left, the run is undecided for this reason.
    pub(crate) fn withdraw(&mut self, kind: FindingKind, reason: &str) {
        self.signatures.retain(|signature| signature.kind != kind);
        self.findings.retain(|finding| finding.kind != kind);
        self.outcome = match self.signatures.is_empty() {
            true => Outcome::Undecided(reason.into()),
            false => Outcome::Failed(symptoms::texts(&self.signatures)),
        };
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
    /// of its kind and one nearby, and a hold matches one at some of its functions.
    pub(crate) fn has_faults_like(&self, other: &Trial) -> bool {
        let is_like = |fault: &DrawnFault, wanted: &DrawnFault| {
            let is_near = |own: &Failpoint| other.hits_of(wanted).any(|theirs| own.is_near(theirs));
            // A power cut is also a kill.
            let covers_kind = fault.kind == wanted.kind || (fault.is_crash() && wanted.kind == "kill");
            (wanted.functions.is_empty() && [fault.class(), fault.kind.clone()].contains(&wanted.class()))
                || wanted.functions.iter().any(|function| fault.functions.contains(function))
                || (covers_kind && self.hits_of(fault).any(is_near))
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
    pub memo: SearchMemo,
}

impl TrialRunner<'_> {
    /// The system calls without progress that make a livelock.
    pub(crate) fn call_budget(&self) -> Option<u64> {
        let (_, calls) = self.first_run.get().filter(|(_, calls)| *calls > 0)?;
        Some(MIN_CALL_BUDGET.max(calls * self.plan.budget_factor))
    }

    fn time_budget(&self, case: &Case) -> Duration {
        let rounds = (case.load_ms().unwrap_or(0) / self.plan.load_ms.max(1)).max(1) as f64;
        let relative = |(seconds, _): &(f64, u64)| {
            MIN_TIME_BUDGET.max(Duration::from_secs_f64(seconds * (TIME_BUDGET_FACTOR + rounds)))
        };
        self.first_run.get().map_or(Duration::MAX, relative).min(self.timeout)
    }

    fn run_here(
        &self,
        plan: &str,
        worker: usize,
        budget: Duration,
        is_cancelled: &dyn Fn() -> bool,
    ) -> Result<RunExit, RunError> {
        if self.plan.is_traced {
            run::search::pin_to_core(self.cores[worker]);
        }
        let file = self.runs.join(format!("worker-{worker}.toml"));
        fs::write(&file, plan)?;
        let start = Instant::now();
        let mut must_stop = || StopReason::from_flags(self.stop.is_set(), is_cancelled() || start.elapsed() > budget);
        let child =
            run::search::run_in_child_with(&[self.memo.variable()], file.as_os_str(), &[], &self.runs, &mut must_stop)?;
        fs::remove_file(file)?;
        Ok(RunExit { folder: child.folder, error: child.error, seconds: start.elapsed().as_secs_f64() })
    }

    /// Runs a case. `None` if the user has stopped the search, or `is_obsolete` has returned true.
    pub(crate) fn run(
        &self,
        case: Case,
        worker: usize,
        is_obsolete: &dyn Fn() -> bool,
    ) -> Result<Option<Trial>, RunError> {
        let (plan, budget) = (self.plan.render(&case)?, self.time_budget(&case));
        let RunExit { folder, error, seconds } = match &self.spark {
            Some(spark) => spark.run(&plan, budget, &|| self.stop.is_set() || is_obsolete())?,
            None => self.run_here(&plan, worker, budget, is_obsolete)?,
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
            lookups: BTreeSet::new(),
            holdable_calls: BTreeSet::new(),
            links: BTreeSet::new(),
            http_links: BTreeSet::new(),
            failed_actions: Vec::new(),
            has_fault_before_load: false,
            excused: Vec::new(),
            calls: 0,
            threads: 0,
            evidence: Vec::new(),
            dropped_size: None,
            signatures: Vec::new(),
            findings: Vec::new(),
            versions: RunVersions::new(),
            cost: RunCost::default(),
            load_ms: 0,
            operations: 0,
            latency_us: 0.0,
            saved_start: None,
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
        let run = |case| self.run(case, worker, is_obsolete);
        let Some(trial) = run(case)? else { return Ok(None) };
        let Some(mut trial) = value_size::drop_if_unsupported(self, trial, &run)? else { return Ok(None) };
        if !trial.has_symptom(FindingKind::NoRecovery)
            || trial.case.settings.keys().all(|key| [LOAD, "phases.settle"].contains(&key.as_str()))
        {
            return Ok(Some(trial));
        }
        let mut works_without_faults = false;
        if trial.case.effective_faults().next().is_some() {
            let mut control = Case { faults: Vec::new(), records_functions: false, ..trial.case.clone() };
            if control.takes_shortcuts && self.plan.has_steady_load {
                control.set_load_ms(trial.load_ms.max(1).next_multiple_of(1000));
            }
            let Some(mut control) = run(control)? else { return Ok(None) };
            self.remove_run(&mut control);
            trial.add_seconds(CostPart::End, control.seconds);
            works_without_faults = matches!(control.outcome, Outcome::Passed | Outcome::Failed(_))
                && !control.has_symptom(FindingKind::NoRecovery);
        }
        if !works_without_faults {
            let reason = "with the drawn settings the system stops working even without faults";
            trial.withdraw(FindingKind::NoRecovery, reason);
        }
        Ok(Some(trial))
    }

    /// Repeats a case up to a second of its run, and reads the folder of that.
    pub(crate) fn inspect_at<T>(&self, case: &Case, seconds: f64, read: impl FnOnce(&Path) -> Option<T>) -> Option<T> {
        let mut case = Case { records_functions: false, ..case.clone() };
        case.settings.insert("virtual.stop_at".into(), format!("{seconds:.6}s"));
        let plan = self.plan.render(&case).ok()?;
        // A thread of its own, because it stays on one core.
        let run = || self.run_here(&plan, 0, self.time_budget(&case), &|| false);
        let folder = base::thread::scope(|scope| scope.spawn(run).join()).ok()?.ok()?.folder?;
        let result = read(&folder);
        let _ = fs::remove_dir_all(folder);
        if self.stop.is_set() { None } else { result }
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
    let record: RunRecord = folder.read_json("run.json").unwrap_or_default();
    trial.load_ms = record.load_start_ns.map_or(0, |_| record.load_length_ns / 1_000_000);
    trial.operations = results.operations.answered;
    trial.latency_us = results.service_us.p50.and_then(|median| median.finite()).unwrap_or_default();
    trial.cost = folder.read_json(RunCost::FILE).unwrap_or_default();
    // A kill of a node that another fault holds down has no evidence. Without a load, every fault counts as before it.
    let load_start_ns = record.load_start_ns.unwrap_or(u64::MAX);
    for fault in results.faults.iter().filter(|fault| fault.proven && !fault.evidence.is_empty()) {
        if let Some(drawn) = (fault.id as usize).checked_sub(1).and_then(|index| trial.case.faults.get_mut(index)) {
            drawn.began_ms = Some((fault.start * 1e3 - load_start_ns as f64 / 1e6).ceil() as u64);
            drawn.nodes.clone_from(&fault.nodes);
            trial.has_fault_before_load |= fault.start * 1e9 < load_start_ns as f64 && drawn.from_start;
        }
    }
    trial.failed_actions = failed_actions(&trial.case, folder);
    trial.points = folder.read_json(events::FILE).unwrap_or_default();
    let hits = trial.points.iter().flat_map(|point| {
        [(point.fault_before, true), (point.fault_after, false)]
            .map(|(is_hit, before)| is_hit.then(|| failpoint(point, before)))
    });
    trial.hits = Some(hits.flatten().collect());
    let activity: Activity = folder.read_json(Activity::FILE).unwrap_or_default();
    trial.calls = activity.calls;
    trial.threads = activity.threads;
    trial.modules = activity.modules;
    trial.lookups = activity.lookups;
    trial.holdable_calls = activity.holdable_calls;
    trial.links = activity.links;
    trial.http_links = activity.http_links;
    trial.assertions = folder.read_json::<OracleFindings>(OracleFindings::FILE).unwrap_or_default().assertions;
    if results.exit_code == 1 {
        trial.evidence = symptoms::evidence(&results);
        trial.signatures = symptoms::signatures(&results);
        trial.findings = symptoms::failures(&results);
        trial.versions = versions::to_save(folder);
        trial.findings.iter_mut().for_each(|finding| finding.evidence.clear());
    }
    trial.outcome = match results.exit_code {
        0 => Outcome::Passed,
        1 => Outcome::Failed(symptoms::texts(&trial.signatures)),
        _ => Outcome::Undecided(results.reasons.first().cloned().unwrap_or_default()),
    };
}

fn failed_actions(case: &Case, folder: &Folder) -> Vec<(String, String)> {
    let records: Vec<FaultRecord> = folder.read_lines("faults.jsonl");
    let failed = records.iter().filter(|record| record.kind == "action" && !record.proven && !record.nodes.is_empty());
    let describe = |record: &FaultRecord| {
        let name = case.faults.get((record.id as usize).checked_sub(1)?)?.name_in("name")?;
        Some((name.into(), record.evidence.first()?.replace('\n', ": ")))
    };
    failed.filter_map(describe).collect()
}
