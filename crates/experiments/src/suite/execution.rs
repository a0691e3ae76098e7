//! One execution of a suite: its folder in `runs/suites`, which is kept up to date while it runs.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Instant;

use report::LineCoverage;

use crate::suite::coverage::Coverage;
use crate::suite::error::SuiteError;
use crate::suite::file::Suite;
use crate::suite::job::Job;
use crate::suite::pool::{Batch, Pool, Progress, Supervisor};
use crate::suite::record::{self, CaseRecord, CaseStatus, PastExecutions, SuiteRecord, replace};
use crate::suite::render;

/// An execution of a suite that this process owns.
#[derive(Debug)]
pub struct Execution<'a> {
    suite: &'a Suite,
    jobs: &'a [Job],
    runs: PathBuf,
    folder: PathBuf,
    record: SuiteRecord,
    /// The results of the other executions, which count for coverage.
    earlier: Vec<CaseRecord>,
    fail_fast: bool,
    saved: Instant,
    /// Held while it runs. The kernel releases it after a kill.
    _lock: File,
}

impl<'a> Execution<'a> {
    /// Starts a new execution; or with `resume`, continues the latest one of the same cases if that was
    /// killed or interrupted. A case runs again if it, or one of its programs, has changed since then.
    ///
    /// # Errors
    /// If the folder cannot be written.
    pub fn open(
        suite: &'a Suite,
        jobs: &'a [Job],
        runs: &Path,
        past: &PastExecutions,
        resume: bool,
    ) -> Result<Execution<'a>, SuiteError> {
        let mut record = SuiteRecord {
            version: record::VERSION,
            name: suite.name.clone(),
            file: suite.file_from(runs),
            started: record::now(),
            cases: jobs.iter().map(CaseRecord::pending).collect(),
            programs: jobs.iter().map(|job| (job.case_id.clone(), job.programs_fingerprint(runs))).collect(),
            ..SuiteRecord::default()
        };
        let (folder, lock) = match unfinished(jobs, past).filter(|_| resume) {
            Some((folder, old, lock)) => {
                record.started = old.started.clone();
                record.seconds = old.seconds;
                let has_same_programs = |job: &Job| record.programs.get(&job.case_id) == old.programs.get(&job.case_id);
                for ((new, old), job) in record.cases.iter_mut().zip(&old.cases).zip(jobs) {
                    if new.fingerprint != old.fingerprint || !has_same_programs(job) {
                        continue;
                    }
                    if old.status.has_result() {
                        *new = CaseRecord { options: new.options.clone(), ..old.clone() };
                    } else {
                        // The pool first looks for a violation in the run that was killed.
                        new.run = old.run.clone();
                        new.retried = old.retried.clone();
                    }
                }
                (folder.to_path_buf(), lock)
            }
            None => {
                let suites = runner::folder::create_runs_subfolder(runs, record::SUITES)?;
                let folder = record::create_folder(&suites, &suite.name)?;
                let lock = lock(&folder)?;
                (folder, lock)
            }
        };
        record::point_latest(&folder)?;
        let earlier = past.latest_results().into_values().collect();
        let saved = Instant::now();
        Ok(Execution { suite, jobs, runs: runs.into(), folder, record, earlier, fail_fast: false, saved, _lock: lock })
    }

    /// Whether [`Execution::open`] would find something to resume.
    pub fn can_resume(jobs: &[Job], past: &PastExecutions) -> bool {
        unfinished(jobs, past).is_some()
    }

    /// Skips the pending cases whose programs are not installed, and returns them.
    pub fn skip_missing(&mut self) -> Vec<&CaseRecord> {
        for (job, case) in self.jobs.iter().zip(&mut self.record.cases).filter(|(_, it)| !it.status.has_result()) {
            if let Some(missing) = job.missing().into_iter().next() {
                case.status = CaseStatus::Skipped;
                case.message = missing;
            }
        }
        self.record.cases.iter().filter(|case| case.status == CaseStatus::Skipped).collect()
    }

    /// Runs the pending cases. With `fail_fast`, none starts after the first failure.
    ///
    /// # Errors
    /// If it is interrupted, or its folder cannot be written.
    pub fn run(
        &mut self,
        pool: &Pool,
        fail_fast: bool,
        report: &mut dyn FnMut(Progress<'_>),
    ) -> Result<(), SuiteError> {
        self.fail_fast = fail_fast;
        let mut records = self.record.cases.clone();
        let runs = self.runs.clone();
        let folder = self.folder.clone();
        let result =
            pool.run(Batch { jobs: self.jobs, records: &mut records, runs: &runs, scratch: &folder }, self, report);
        self.record.finished = result.is_ok().then(record::now);
        let saved = self.merge_line_coverage(&records).and_then(|()| self.save(&records));
        result.and(saved.map_err(SuiteError::from))
    }

    /// Adds up the line coverage of the cases that have any.
    fn merge_line_coverage(&mut self, records: &[CaseRecord]) -> io::Result<()> {
        let mut lines = LineCoverage::default();
        let files = records.iter().filter_map(|case| Some(self.runs.join(case.run.as_ref()?).join(LineCoverage::FILE)));
        files.flat_map(std::fs::read_to_string).for_each(|text| lines.add_lcov(&text));
        self.record.lines = Some(lines.totals()).filter(|(_, all)| *all > 0);
        self.record.lines.map_or(Ok(()), |_| replace(&self.folder, LineCoverage::FILE, &lines.to_lcov()))
    }

    /// The current content of `suite.json`.
    pub fn record(&self) -> &SuiteRecord {
        &self.record
    }

    /// Its folder.
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// The coverage of each matrix, by the latest result of each case in this and earlier executions.
    pub fn coverage(&self) -> Vec<Coverage<'a>> {
        let results: Vec<&CaseRecord> = self.earlier.iter().chain(&self.record.cases).collect();
        self.suite.matrices.iter().map(|matrix| Coverage::new(self.suite, matrix, &results)).collect()
    }
}

impl Supervisor for Execution<'_> {
    fn skip_reason(&self, records: &[CaseRecord], _index: usize) -> Option<String> {
        let failed = records.iter().find(|case| self.fail_fast && case.status.is_bad())?;
        Some(format!("not started, because `{}` did not pass", failed.id))
    }

    fn save(&mut self, records: &[CaseRecord]) -> io::Result<()> {
        let results = |cases: &[CaseRecord]| cases.iter().filter(|case| case.status.has_result()).count();
        let has_new_results =
            results(records) != results(&self.record.cases) || !self.folder.join("report.html").exists();
        self.record.cases = records.to_vec();
        self.record.seconds += std::mem::replace(&mut self.saved, Instant::now()).elapsed().as_secs_f64();
        replace(&self.folder, record::FILE, &serde_json::to_string_pretty(&self.record)?)?;
        if !has_new_results && records.iter().any(|case| case.status == CaseStatus::Running) {
            return Ok(());
        }
        let coverage = self.coverage();
        if !coverage.is_empty() {
            replace(&self.folder, "coverage.html", &render::coverage::page(&self.record, &coverage))?;
        }
        replace(&self.folder, "junit.xml", &render::junit::document(&self.record))?;
        replace(&self.folder, "summary.md", &render::markdown::summary(&self.record, &coverage))?;
        replace(&self.folder, "report.html", &render::report::page(&self.record, &coverage))
    }
}

/// The latest execution of these jobs and its lock, if it is unfinished and not locked.
fn unfinished<'p>(jobs: &[Job], past: &'p PastExecutions) -> Option<(&'p Path, &'p SuiteRecord, File)> {
    let latest = past.executions.iter().rfind(|(_, record)| record.has_cases_of(jobs));
    let (folder, record) = latest.filter(|(_, record)| record.finished.is_none())?;
    Some((folder, record, lock(folder).ok()?))
}

fn lock(folder: &Path) -> io::Result<File> {
    let path = folder.join(record::LOCK_FILE);
    let file = File::create(&path).map_err(|error| base::io_error::at(&path, error))?;
    file.try_lock()?;
    Ok(file)
}
