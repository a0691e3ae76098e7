//! Runs one attempt at a job as a child process, and converts its exit into a result.
//!
//! 1. `start` spawns the job, and the pool calls `poll` until that returns an exit status.
//! 2. If a signal ends the run before it writes its results, `poll` replaces the child with
//!    `assize report`, which checks the partial history. `recover` begins at this step.
//! 3. `finish` collects the job's exit status and the run's results, which [`JobEnding`] judges.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use base::io_error::at;
use serde_json::Value;
use testbed::child::{StopReason, SupervisedChild, error_text};

use crate::suite::case::Target;
use crate::suite::ending::JobEnding;
use crate::suite::job::Job;
use crate::suite::record::{CaseRecord, create_folder};

/// Timeout for `assize report` on a run that wrote no results.
const REPORT_TIMEOUT: Duration = Duration::from_secs(600);

/// The exit code of a run that a signal has stopped.
const INTERRUPTED: i32 = 130;

/// How many lines of a child's standard error become its message.
const ERROR_LINES: usize = 20;

/// A running attempt. Dropping it stops the child process.
pub(crate) struct Attempt {
    /// The job's process, or `assize report` once `job_exit` is set.
    child: SupervisedChild,
    program: PathBuf,
    started: Instant,
    /// `Cancelled` after a timeout, `Interrupted` after a user interrupt.
    stop_reason: Option<StopReason>,
    /// The job's exit status and exit time. Set only when `assize report` replaces the job.
    job_exit: Option<(ExitStatus, Instant)>,
    stdout: PathBuf,
    stderr: PathBuf,
    /// The run folder; `None` until the child has printed it.
    folder: Option<PathBuf>,
}

/// How an attempt ended.
pub(crate) struct AttemptResult {
    pub record: CaseRecord,
    /// The run proved an unexpected violation. The case then fails and is not retried.
    pub is_violation: bool,
}

impl Attempt {
    /// Starts a job. Its stdout and stderr go to `output` with the extensions `out` and `err`.
    ///
    /// All children share one runs folder and one state folder, so each gets a unique run id and
    /// ports, and one child's clean-up cannot remove another's nodes.
    pub fn start(job: &Job, program: &Path, runs: &Path, output: &Path) -> io::Result<Attempt> {
        let mut command = Command::new(program);
        command.args(job.arguments()).arg("--json");
        let mut folder = None;
        if matches!(job.target, Target::SeedSearch(_)) {
            let search_folder = folder.insert(create_folder(runs, &format!("sim-{}-{}", job.case_id, job.seed))?);
            command.arg("--save").arg(search_folder.join("case.json"));
        } else {
            command.arg("--runs").arg(runs);
        }
        Attempt::spawn(command, folder, output)
    }

    /// Runs `assize report` on a run whose suite was killed. The attempt counts as interrupted.
    pub fn recover(program: &Path, run_folder: &Path, output: &Path) -> io::Result<Attempt> {
        let mut attempt = Attempt::spawn(report_command(program, run_folder), Some(run_folder.into()), output)?;
        attempt.stop_reason = Some(StopReason::Interrupted);
        attempt.job_exit = Some((ExitStatus::default(), attempt.started));
        Ok(attempt)
    }

    fn spawn(mut command: Command, folder: Option<PathBuf>, output: &Path) -> io::Result<Attempt> {
        let program = PathBuf::from(command.get_program());
        let stdout = output.with_extension("out");
        let stderr = output.with_extension("err");
        let create = |file: &Path| File::create(file).map_err(|error| at(file, error));
        command.stdout(create(&stdout)?).stderr(create(&stderr)?);
        let child = SupervisedChild::spawn(&mut command)?;
        Ok(Attempt {
            child,
            program,
            started: Instant::now(),
            stop_reason: None,
            job_exit: None,
            stdout,
            stderr,
            folder,
        })
    }

    pub fn elapsed(&self) -> Duration {
        self.started.elapsed()
    }

    /// The name of the run folder, read from the child's first event.
    pub fn run_name(&mut self) -> Option<String> {
        if self.folder.is_none() {
            self.folder = self.stdout_events().find_map(|event| Some(event["folder"].as_str()?.into()));
        }
        Some(self.folder.as_ref()?.file_name()?.to_string_lossy().into_owned())
    }

    /// Stops the job. Does nothing once `assize report` has replaced it.
    pub fn stop(&mut self, reason: StopReason) {
        if self.job_exit.is_none() {
            self.child.stop(reason);
            self.stop_reason.get_or_insert(reason);
        }
    }

    /// Returns the job's exit status once the job and any `assize report` have exited. Enforces
    /// both timeouts.
    pub fn poll(&mut self, job: &Job) -> io::Result<Option<ExitStatus>> {
        let status = self.child.poll()?;
        if let Some((job_status, report_started)) = self.job_exit {
            return Ok((status.is_some() || report_started.elapsed() > REPORT_TIMEOUT).then_some(job_status));
        }
        match status {
            Some(status) if status.code().is_none_or(|code| code == INTERRUPTED) => {
                return self.start_report_if_needed(job, status);
            }
            None if self.elapsed() > job.timeout() => self.stop(StopReason::Cancelled),
            _ => {}
        }
        Ok(status)
    }

    /// Handles a job ended by a signal. If its run has no results, replaces the child with `assize
    /// report` and returns `None`; otherwise returns `status`.
    fn start_report_if_needed(&mut self, job: &Job, status: ExitStatus) -> io::Result<Option<ExitStatus>> {
        let has_run = self.run_name().is_some() && !job.settings.is_seed_search();
        let Some(run_folder) = self.folder.as_ref().filter(|_| has_run && !self.results(job).is_object()) else {
            return Ok(Some(status));
        };
        self.child = SupervisedChild::spawn(
            report_command(&self.program, run_folder).stdout(Stdio::null()).stderr(Stdio::null()),
        )?;
        self.job_exit = Some((status, Instant::now()));
        Ok(None)
    }

    /// Builds the result. `None` if the job was interrupted without proving a violation.
    pub fn finish(mut self, job: &Job, status: ExitStatus) -> Option<AttemptResult> {
        // A saved failure that has moved ends with the run of the variation that shows it.
        if matches!(job.target, Target::Plan(_)) {
            let last_run = self.stdout_events().filter_map(|event| Some(event["folder"].as_str()?.into())).last();
            self.folder = last_run.or(self.folder.take());
        }
        let run = self.run_name();
        let ending = JobEnding {
            job,
            code: status.code().and_then(|code| u8::try_from(code).ok()),
            has_timed_out: self.stop_reason == Some(StopReason::Cancelled),
            results: self.results(job),
            error: self.error_message(status),
            notes: error_text(&fs::read(&self.stderr).unwrap_or_default()),
        };
        let is_violation = ending.is_violation();
        if self.stop_reason == Some(StopReason::Interrupted) && !is_violation {
            return None;
        }
        let duration = self.job_exit.map_or_else(Instant::now, |(_, at)| at) - self.started;
        let seconds = Some((duration.as_secs_f64() * 1e3).round() / 1e3);
        let record = CaseRecord { seconds, digest: self.digest(job), ..ending.record(run) };
        Some(AttemptResult { record, is_violation })
    }

    fn digest(&self, job: &Job) -> Option<String> {
        if !job.is_deterministic() {
            return None;
        }
        let digest = fs::read(self.folder.as_ref()?.join("digest")).ok()?;
        Some(format!("{:016x}", base::Fingerprint::of(&digest)))
    }

    /// The input of `require`: `results.json` with `metrics.json` under `metrics`, or the
    /// summary of a search.
    fn results(&self, job: &Job) -> Value {
        if matches!(job.target, Target::Explore(_)) {
            return explore_results(&fs::read(&self.stdout).unwrap_or_default());
        }
        let Some(folder) = &self.folder else { return Value::Null };
        if matches!(job.target, Target::SeedSearch(_)) {
            let _ = fs::rename(folder.join("case.html"), folder.join("report.html"));
            return self.stdout_events().last().unwrap_or_default();
        }
        let read = |name: &str| serde_json::from_slice::<Value>(&fs::read(folder.join(name)).ok()?).ok();
        let mut results = read("results.json").unwrap_or_default();
        if results.is_object() && job.settings.require.iter().any(|it| it.path.starts_with("metrics.")) {
            results["metrics"] = read("metrics.json").unwrap_or_default();
        }
        results
    }

    fn stdout_events(&self) -> impl Iterator<Item = Value> + use<> {
        let lines = File::open(&self.stdout).into_iter().flat_map(|file| BufReader::new(file).lines());
        lines.map_while(Result::ok).filter_map(|line| serde_json::from_str(&line).ok())
    }

    fn error_message(&self, status: ExitStatus) -> String {
        let text = String::from_utf8_lossy(&fs::read(&self.stderr).unwrap_or_default()).into_owned();
        let lines = text.lines().skip_while(|line| line.starts_with("warning") || line.starts_with("note"));
        let text = lines.take(ERROR_LINES).collect::<Vec<_>>().join("\n");
        if text.is_empty() { format!("assize ended with {status}") } else { error_text(text.as_bytes()) }
    }
}

impl Drop for Attempt {
    fn drop(&mut self) {
        let _ = self.child.wait(&mut || Some(StopReason::Cancelled));
        // Removes only an empty folder, as left by a rejected or killed seed search.
        let _ = self.folder.as_ref().map(fs::remove_dir);
        let _ = fs::remove_file(&self.stdout);
        let _ = fs::remove_file(&self.stderr);
    }
}

/// The summary of `assize explore`, with its first symptom as the reason.
fn explore_results(output: &[u8]) -> Value {
    let mut summary: Value = serde_json::from_slice(output).unwrap_or_default();
    if let Some(folder) = summary["folder"].as_str() {
        let symptom = summary["failures"][0]["symptom"].as_str().unwrap_or("no failure");
        let seconds = summary["run_seconds"].as_f64().unwrap_or_default();
        summary["reasons"] = vec![format!("{symptom}, after {seconds:.0} s of runs: {folder}")].into();
    }
    summary
}

fn report_command(program: &Path, run_folder: &Path) -> Command {
    let mut command = Command::new(program);
    command.arg("report").arg("--").arg(run_folder);
    command
}
