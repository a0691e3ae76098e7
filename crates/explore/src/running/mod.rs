//! Runs one case and reads its outcome. The tracer takes over its whole process, so each run is a
//! child process of this binary.
//!
//! - `spark`: runs it on another machine instead.
//! - `results` reads the run folder, and `symptoms` reduces its findings. The rest are `warnings`.
//! - `calls`: reduces its calls between services.
//! - `outages`: its failovers and catch-ups.
//! - `recovery_objective`: whether it has recovered as quickly as the plan demands.
//! - `diagnosis`: why a run without faults does not pass, and whether any other can.
//! - `learning`: the run that learns an API, before all others.
//! - `first_run`: the run without faults, which also shows how later ones can save work.
//! - `damage`: tests whether a damaged node would have stopped anyway.
//! - `value_size`: withdraws the failures that an unsupported value size explains.

mod calls;
mod damage;
pub(crate) mod diagnosis;
pub(crate) mod first_run;
pub(crate) mod learning;
mod outages;
mod recovery_objective;
mod results;
pub(crate) mod spark;
pub(crate) mod symptoms;
pub(crate) mod value_size;
pub(crate) mod warnings;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, OnceLock};
use std::time::{Duration, Instant};

use api::ApiRecord;
use report::FindingKind;
use run::{Event, Folder, RunError, Stop};
use serde::Deserialize;
use sut::memo::SearchMemo;
use testbed::child::StopReason;
use virtual_backend::cost::CostPart;

use crate::case::{Case, LENGTHS};
use crate::running::results::read_run;
use crate::running::spark::SparkExecutors;
use crate::search_run::{Outcome, SearchRun};
use crate::space::BasePlan;

/// A run may take this many times as long as the first, and at least [`MIN_TIME_BUDGET`].
const TIME_BUDGET_FACTOR: f64 = 30.0;
/// Each move adds so many times the first run to that.
const ROUNDS_PER_MOVE: f64 = 5.0;
const MIN_TIME_BUDGET: Duration = Duration::from_secs(60);
/// However little the first run did, fewer system calls than this are no livelock.
const MIN_CALL_BUDGET: u64 = 200_000;

/// How a run has ended, wherever it ran.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct RunExit {
    pub folder: Option<PathBuf>,
    pub error: String,
    pub seconds: f64,
}

/// What the latest run has said of itself. That is of use while only one goes on.
#[derive(Clone, Default)]
pub(crate) struct RunStatus {
    pub folder: Option<Folder>,
    pub phase: Option<String>,
}

impl RunStatus {
    fn update(&mut self, event: &Event) {
        match event {
            Event::Started { folder, .. } => self.folder = Folder::open(Path::new(folder)).ok(),
            Event::Phase { phase, .. } => self.phase = Some(phase.clone()),
            _ => {}
        }
    }
}

pub(crate) struct CaseRunner<'a> {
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
    /// Of all runs, also those that were interrupted: they may have left objects behind.
    pub api_record: Mutex<ApiRecord>,
    pub status: Mutex<RunStatus>,
    /// The folder of each worker's latest run.
    pub run_folders: Mutex<BTreeMap<usize, Folder>>,
    /// The stops of damaged nodes that did not come again without the damage.
    pub excused_stops: Mutex<BTreeSet<String>>,
}

impl CaseRunner<'_> {
    /// The system calls without progress that make a livelock.
    pub(crate) fn call_budget(&self) -> Option<u64> {
        let (_, calls) = self.first_run.get().filter(|(_, calls)| *calls > 0)?;
        Some(MIN_CALL_BUDGET.max(calls * self.plan.times.budget_factor))
    }

    fn time_budget(&self, case: &Case) -> Duration {
        // The first run of a recording has no trials.
        if self.plan.api.has_recording {
            return self.timeout;
        }
        let rounds = (case.load_ms().unwrap_or(0) / self.plan.times.load_ms.max(1)).max(1) as f64;
        let rounds = rounds + ROUNDS_PER_MOVE * case.sequence.len() as f64;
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
        if self.plan.testbed.is_traced {
            experiments::search::pin_to_core(self.cores[worker]);
        }
        let file = self.runs.join(format!("worker-{worker}.toml"));
        fs::write(&file, plan)?;
        let start = Instant::now();
        let mut must_stop = || StopReason::from_flags(self.stop.is_set(), is_cancelled() || start.elapsed() > budget);
        *base::thread::lock(&self.status) = RunStatus::default();
        let mut own_status = RunStatus::default();
        let mut on_event = |event: &Event| {
            base::thread::lock(&self.status).update(event);
            own_status.update(event);
            base::thread::lock(&self.run_folders).extend(own_status.folder.take().map(|folder| (worker, folder)));
        };
        let variables = [self.memo.variable()];
        let child = experiments::search::follow_child(
            &variables,
            file.as_os_str(),
            &[],
            &self.runs,
            &mut must_stop,
            &mut on_event,
        )?;
        fs::remove_file(file)?;
        Ok(RunExit { folder: child.folder, error: child.error, seconds: start.elapsed().as_secs_f64() })
    }

    /// Runs a case. `None` if the user has stopped the search, or `is_obsolete` has returned true.
    pub(crate) fn run(
        &self,
        case: Case,
        worker: usize,
        is_obsolete: &dyn Fn() -> bool,
    ) -> Result<Option<SearchRun>, RunError> {
        let mut run = self.run_unread(case, worker, is_obsolete)?;
        if self.stop.is_set() || is_obsolete() {
            self.remove_run(&mut run);
            return Ok(None);
        }
        self.read_outcome(&mut run);
        Ok(Some(run))
    }

    /// Also keeps the folder of an interrupted run. The outcome is an error until it is read.
    fn run_unread(&self, case: Case, worker: usize, is_obsolete: &dyn Fn() -> bool) -> Result<SearchRun, RunError> {
        let plan = self.plan.render(&case)?;
        let budget = self.time_budget(&case);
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
        let folder_name = folder.as_ref().map(Folder::id);
        let mut run = SearchRun { seconds, folder_name, ..SearchRun::new(case, Outcome::Error(error)) };
        run.case.faults.iter_mut().for_each(|fault| fault.began_ms = None);
        run.case.missed_recovery_ms = None;
        if let Some(record) = folder.as_ref().and_then(|folder| folder.read_json::<ApiRecord>(ApiRecord::FILE)) {
            base::thread::lock(&self.api_record).merge(&record);
            run.api.findings = record.findings;
            run.api.hits = record.hits;
            run.api.suspects = record.suspects;
            run.api.has_cleared_suspect = record.has_cleared_suspect;
        }
        Ok(run)
    }

    /// Adds the tests that the current runs have ended so far to the record.
    pub(crate) fn read_ledgers(&self) {
        let folders = Vec::from_iter(base::thread::lock(&self.run_folders).values().cloned());
        for record in folders.iter().filter_map(|folder| folder.read_json::<ApiRecord>(ApiRecord::FILE)) {
            base::thread::lock(&self.api_record).merge_ledger(&record);
        }
    }

    fn read_outcome(&self, run: &mut SearchRun) {
        if let Some(folder) = self.folder(run) {
            read_run(run, self.plan, &folder);
        }
    }

    fn folder(&self, run: &SearchRun) -> Option<Folder> {
        Folder::open(&self.runs.join(run.folder_name.as_ref()?)).ok()
    }

    /// As [`run`](Self::run). Drawn latencies and sizes alone can make operations time out, so a
    /// system has failed to recover only if it passes with the same settings and no faults.
    pub(crate) fn run_with_control(
        &self,
        case: Case,
        worker: usize,
        is_obsolete: &dyn Fn() -> bool,
    ) -> Result<Option<SearchRun>, RunError> {
        let run_case = |case| self.run(case, worker, is_obsolete);
        let Some(run) = run_case(case)? else { return Ok(None) };
        let Some(run) = damage::test_excuse(self, run, &run_case)? else { return Ok(None) };
        let Some(mut run) = value_size::drop_if_unsupported(self, run, &run_case)? else { return Ok(None) };
        if !run.has_stopped_serving() || run.case.settings.keys().all(|key| LENGTHS.contains(&key.as_str())) {
            return Ok(Some(run));
        }
        let mut works_without_faults = false;
        if run.case.effective_faults().next().is_some() {
            let mut control = Case { records_functions: false, ..run.case.without_faults() };
            if control.takes_shortcuts && self.plan.load.is_steady {
                // Moves have skipped most of their load.
                let load_ms = if run.case.has_moves() { self.plan.times.load_ms } else { run.work.load_ms };
                control.set_load_ms(load_ms.max(1).next_multiple_of(1000));
            }
            let Some(mut control) = run_case(control)? else { return Ok(None) };
            self.remove_run(&mut control);
            run.add_seconds(CostPart::End, control.seconds);
            works_without_faults =
                matches!(control.outcome, Outcome::Passed | Outcome::Failed(_)) && !control.has_stopped_serving();
        }
        if !works_without_faults {
            let reason = "with the drawn settings the system stops working even without faults";
            run.withdraw(FindingKind::NoRecovery, reason);
            run.withdraw(FindingKind::ReplicasDiffer, reason);
            run.withdraw(FindingKind::ReplicaLags, reason);
        }
        Ok(Some(run))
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

    pub(crate) fn remove_run(&self, run: &mut SearchRun) {
        if let Some(name) = run.folder_name.take() {
            let _ = fs::remove_dir_all(self.runs.join(name));
        }
    }
}
