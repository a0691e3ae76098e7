//! Runs jobs in their order: several at once, and exclusive ones alone.

use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use runner::Stop;
use testbed::child::StopReason;

use crate::suite::child::{Attempt, AttemptResult};
use crate::suite::error::SuiteError;
use crate::suite::job::Job;
use crate::suite::record::{self, CaseRecord, CaseStatus};

const POLL_INTERVAL: Duration = Duration::from_millis(25);
/// Saving takes time in proportion to the number of cases. So does the pause between two saves, or
/// a large suite would spend most of its time on them.
const SAVE_PAUSE_PER_CASE: Duration = Duration::from_micros(250);

/// How jobs are run.
#[derive(Clone, Debug)]
pub struct Pool {
    /// The binary `assize`.
    pub program: PathBuf,
    /// How many jobs run at once.
    pub workers: usize,
    /// Set when the user wants to stop.
    pub stop: Stop,
}

/// A progress event from the pool.
#[derive(Debug)]
pub enum Progress<'a> {
    /// A case has its result.
    Finished {
        /// The case.
        case: &'a CaseRecord,
        /// How many have ended, with this one.
        done: usize,
        /// How many there are.
        total: usize,
    },
    /// Sent many times a second.
    Running {
        /// The id of each running job, and how long it has run.
        jobs: &'a [(&'a str, Duration)],
        /// How many have ended.
        done: usize,
        /// How many there are.
        total: usize,
    },
    /// A status message for the user.
    Note(&'a str),
}

/// The owner of the records of a pool's jobs.
pub(crate) trait Supervisor {
    /// The reason to skip a pending job; `None` to start it.
    fn skip_reason(&self, records: &[CaseRecord], index: usize) -> Option<String>;

    /// Called soon after a record has changed.
    fn save(&mut self, _records: &[CaseRecord]) -> io::Result<()> {
        Ok(())
    }
}

/// Jobs, their records, and where their output goes.
pub(crate) struct Batch<'a> {
    pub jobs: &'a [Job],
    /// One for each job. Only those that are pending are run.
    pub records: &'a mut [CaseRecord],
    pub runs: &'a Path,
    /// A folder for the output of the children.
    pub scratch: &'a Path,
}

impl Pool {
    /// A pool of child processes of `program`.
    pub fn new(program: PathBuf, workers: usize, stop: Stop) -> Pool {
        Pool { program, workers: workers.max(1), stop }
    }

    /// Returns when all jobs have ended. After an interrupt, those without a result are pending.
    pub(crate) fn run(
        &self,
        mut batch: Batch<'_>,
        supervisor: &mut dyn Supervisor,
        report: &mut dyn FnMut(Progress<'_>),
    ) -> Result<(), SuiteError> {
        let mut running: Vec<(usize, Attempt)> = Vec::new();
        let mut next_save = Instant::now();
        let mut is_unsaved = false;
        let mut has_saved_failure = false;
        loop {
            let any_finished = batch.collect(&mut running, report)?;
            if self.stop.is_set() {
                running.iter_mut().for_each(|(_, attempt)| attempt.stop(StopReason::Interrupted));
            }
            let started = !self.stop.is_set() && self.start_next(&mut batch, &mut running, supervisor)?;
            is_unsaved |= any_finished || started;
            // A kill must not turn a suite that has failed into one that can pass.
            let has_failure = batch.records.iter().any(|record| record.status.is_bad());
            let is_urgent = running.is_empty() || has_failure != has_saved_failure;
            if is_unsaved && (is_urgent || Instant::now() >= next_save) {
                supervisor.save(batch.records)?;
                next_save = Instant::now() + SAVE_PAUSE_PER_CASE * batch.jobs.len() as u32;
                is_unsaved = false;
                has_saved_failure = has_failure;
            }
            if running.is_empty() {
                return if self.stop.is_set() { Err(SuiteError::Interrupted) } else { Ok(()) };
            }
            let jobs: Vec<_> =
                running.iter().map(|(index, it)| (batch.jobs[*index].id.as_str(), it.elapsed())).collect();
            report(Progress::Running { jobs: &jobs, done: batch.done(), total: batch.jobs.len() });
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// Starts pending jobs until one has to wait. Returns whether a record has changed.
    fn start_next(
        &self,
        batch: &mut Batch<'_>,
        running: &mut Vec<(usize, Attempt)>,
        supervisor: &dyn Supervisor,
    ) -> io::Result<bool> {
        let mut changed = false;
        while let Some(index) = batch.records.iter().position(|record| record.status == CaseStatus::Pending) {
            let job = &batch.jobs[index];
            let is_alone = job.exclusive || running.iter().any(|(other, _)| batch.jobs[*other].exclusive);
            if running.len() >= if is_alone { 1 } else { self.workers } {
                break;
            }
            if let Some(reason) = supervisor.skip_reason(batch.records, index) {
                (batch.records[index].status, batch.records[index].message) = (CaseStatus::Skipped, reason);
            } else {
                let output = batch.scratch.join(format!(".case-{index}"));
                let attempt = match &batch.records[index].run {
                    Some(killed) => Attempt::recover(&self.program, &batch.runs.join(killed), &output)?,
                    None => Attempt::start(job, &self.program, batch.runs, &output)?,
                };
                running.push((index, attempt));
                batch.records[index].status = CaseStatus::Running;
            }
            changed = true;
        }
        Ok(changed)
    }
}

impl Batch<'_> {
    fn done(&self) -> usize {
        self.records.iter().filter(|it| !matches!(it.status, CaseStatus::Pending | CaseStatus::Running)).count()
    }

    /// Records the attempts that have ended. Returns whether a record has changed.
    fn collect(
        &mut self,
        running: &mut Vec<(usize, Attempt)>,
        report: &mut dyn FnMut(Progress<'_>),
    ) -> io::Result<bool> {
        let mut changed = false;
        for (index, mut attempt) in std::mem::take(running) {
            let Some(status) = attempt.poll(&self.jobs[index])? else {
                if self.records[index].run.is_none() {
                    self.records[index].run = attempt.run_name();
                    changed |= self.records[index].run.is_some();
                }
                running.push((index, attempt));
                continue;
            };
            let retried = std::mem::take(&mut self.records[index].retried);
            self.records[index] = CaseRecord { retried, ..CaseRecord::pending(&self.jobs[index]) };
            if let Some(result) = attempt.finish(&self.jobs[index], status) {
                self.record(index, result, report);
            }
            changed = true;
        }
        Ok(changed)
    }

    /// Stores the result of an attempt, or makes the job pending again if it has retries left.
    fn record(&mut self, index: usize, result: AttemptResult, report: &mut dyn FnMut(Progress<'_>)) {
        let AttemptResult { mut record, is_violation } = result;
        let job = &self.jobs[index];
        if let Some(difference) = self.determinism_error(job, &record) {
            record.status = CaseStatus::Failed;
            record.exit_code = 1;
            record.cause = Some("it is not shown to be deterministic".into());
            record.message = difference;
            record.repeat_through_suite(job);
        }
        record.retried = std::mem::take(&mut self.records[index].retried);
        if record.status.is_bad() && !is_violation && record.retried.len() < job.settings.retries.unwrap_or(0) as usize
        {
            report(Progress::Note(&format!("retrying {}: {}", job.id, record.headline())));
            let run = record.run.map(|run| format!(" (run {run})")).unwrap_or_default();
            record.retried.push(record.message + &run);
            self.records[index].retried = record.retried;
            return;
        }
        self.records[index] = CaseRecord { ended: Some(record::now()), ..record };
        report(Progress::Finished { case: &self.records[index], done: self.done(), total: self.jobs.len() });
    }

    /// An error if a deterministic case's digest is missing or differs from an earlier repetition.
    fn determinism_error(&self, job: &Job, record: &CaseRecord) -> Option<String> {
        if !job.is_deterministic() || record.status != CaseStatus::Passed {
            return None;
        }
        if record.digest.is_none() {
            return Some("`deterministic` needs `testbed = \"virtual\"`: this run has no digest".into());
        }
        let first =
            self.records.iter().find(|it| it.fingerprint == record.fingerprint && it.status == CaseStatus::Passed)?;
        let path = |record: &CaseRecord| self.runs.join(record.run.as_deref().unwrap_or_default());
        (first.digest != record.digest).then(|| {
            let this = path(record);
            let other = path(first);
            format!(
                "it differs from `{}`; see where: assize check {} --same-as {}",
                first.id,
                this.display(),
                other.display()
            )
        })
    }
}

/// Each job's predicted start time, and the predicted total duration.
pub fn timetable(jobs: &[Job], workers: usize) -> (Vec<Duration>, Duration) {
    let mut free_at = vec![Duration::ZERO; workers.clamp(1, jobs.len().max(1))];
    let mut starts = Vec::new();
    for job in jobs {
        free_at.sort_unstable();
        let needed = if job.exclusive { free_at.len() } else { 1 };
        let start = free_at[needed - 1];
        free_at[..needed].fill(start.saturating_add(job.estimate));
        starts.push(start);
    }
    (starts, free_at.into_iter().max().unwrap_or_default())
}
