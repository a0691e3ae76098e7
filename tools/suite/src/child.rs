//! One attempt at a job: the child process, and how its end becomes a result.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use base::io_error::at;
use report::Verdict;
use rustix::process::{Pid, Signal};
use serde_json::Value;

use crate::case::Target;
use crate::job::Job;
use crate::record::{CaseRecord, CaseStatus, create_folder};
use crate::render::show_seconds;

/// How long a child may take to heal its faults and stop its nodes, before it is killed.
const GRACE: Duration = Duration::from_secs(15);

/// The exit code of a case whose process was killed by someone else.
const UNAVAILABLE: u8 = 69;

/// How many lines of a child's standard error become its message.
const ERROR_LINES: usize = 20;

/// A running child process. Dropping it kills the process.
pub(crate) struct Attempt {
    child: Child,
    began: Instant,
    terminated: Option<Instant>,
    timed_out: bool,
    stdout: PathBuf,
    stderr: PathBuf,
    /// Its run folder, once that is known.
    folder: Option<PathBuf>,
}

impl Attempt {
    /// Starts a job. Its output goes to files whose path begins with `output`.
    ///
    /// All children share one folder of runs and one state folder. So each gets a run id and ports of
    /// its own, and the clean-up of one cannot mistake another's nodes for its own.
    pub fn start(job: &Job, program: &Path, runs: &Path, output: &Path) -> io::Result<Attempt> {
        let mut command = Command::new(program);
        command.args(job.arguments()).arg("--json");
        let mut folder = None;
        if matches!(job.target, Target::SeedSearch(_)) {
            let own = folder.insert(create_folder(runs, &format!("sim-{}-{}", job.case_id, job.seed))?);
            command.arg("--save").arg(own.join("case.json"));
        } else {
            command.arg("--runs").arg(runs);
        }
        let (stdout, stderr) = (output.with_extension("out"), output.with_extension("err"));
        let create = |file: &Path| File::create(file).map_err(|error| at(file, error));
        command.stdout(create(&stdout)?).stderr(create(&stderr)?);
        let child = spawn_tied(&mut command).map_err(|error| at(program, error))?;
        Ok(Attempt { child, began: Instant::now(), terminated: None, timed_out: false, stdout, stderr, folder })
    }

    pub fn elapsed(&self) -> Duration {
        self.began.elapsed()
    }

    /// The name of its run folder, which the first event of a run announces.
    pub fn run(&mut self) -> Option<String> {
        if self.folder.is_none() {
            self.folder = self.output().find_map(|event| Some(event["folder"].as_str()?.into()));
        }
        Some(self.folder.as_ref()?.file_name()?.to_string_lossy().into_owned())
    }

    /// Tells it to stop, once: a second signal would skip its clean-up.
    pub fn terminate(&mut self) {
        if self.terminated.is_none() {
            let _ = rustix::process::kill_process(Pid::from_child(&self.child), Signal::TERM);
            self.terminated = Some(Instant::now());
        }
    }

    /// Its exit status, once it has ended. Enforces the timeout.
    pub fn poll(&mut self, timeout: Duration) -> io::Result<Option<ExitStatus>> {
        let status = self.child.try_wait()?;
        match self.terminated {
            _ if status.is_some() => {}
            None if self.elapsed() > timeout => {
                self.timed_out = true;
                self.terminate();
            }
            Some(since) if since.elapsed() > GRACE => self.child.kill()?,
            _ => {}
        }
        Ok(status)
    }

    /// Whether it was told to stop before its time was up, so that it has no result.
    pub fn was_cancelled(&self) -> bool {
        self.terminated.is_some() && !self.timed_out
    }

    pub fn finish(mut self, job: &Job, status: ExitStatus) -> CaseRecord {
        let seconds = Some((self.elapsed().as_secs_f64() * 1e3).round() / 1e3);
        let mut record = CaseRecord { seconds, run: self.run(), ..CaseRecord::pending(job) };
        let results = self.results(job);
        if job.settings.is_seed_search() {
            record.search_seconds = results["seconds"].as_f64();
            record.run = record.run.filter(|_| results.is_object());
        }
        let code = status.code().and_then(|code| u8::try_from(code).ok());
        (record.exit_code, record.message) = match code {
            _ if self.timed_out => (1, format!("timed out after {}", show_seconds(job.timeout().as_secs_f64()))),
            Some(code @ 0..=2) if results.is_object() => {
                let verdict = serde_json::from_value(results["verdict"].clone()).unwrap_or(Verdict::Unknown);
                record.verdict = Some(verdict);
                check(job, code, verdict, &results)
            }
            _ => (code.filter(|code| (64..=70).contains(code)).unwrap_or(UNAVAILABLE), self.error(status)),
        };
        record.status = match record.exit_code {
            0 => CaseStatus::Passed,
            1 => CaseStatus::Failed,
            _ => CaseStatus::Error,
        };
        let digest = self.folder.as_ref().filter(|_| job.is_deterministic()).map(|folder| folder.join("digest"));
        record.digest =
            digest.and_then(|file| fs::read(file).ok()).map(|it| format!("{:016x}", base::Fingerprint::of(&it)));
        record
    }

    /// What `require` looks at: `results.json`, with `metrics.json` as its field `metrics`; or the
    /// output of a seed search.
    fn results(&self, job: &Job) -> Value {
        let Some(folder) = &self.folder else { return Value::Null };
        if matches!(job.target, Target::SeedSearch(_)) {
            let _ = fs::rename(folder.join("case.html"), folder.join("report.html"));
            return self.output().last().unwrap_or_default();
        }
        let read = |name: &str| serde_json::from_slice::<Value>(&fs::read(folder.join(name)).ok()?).ok();
        let mut results = read("results.json").unwrap_or_default();
        if results.is_object() && job.settings.require.iter().any(|it| it.path.starts_with("metrics.")) {
            results["metrics"] = read("metrics.json").unwrap_or_default();
        }
        results
    }

    fn output(&self) -> impl Iterator<Item = Value> + use<> {
        let lines = File::open(&self.stdout).into_iter().flat_map(|file| BufReader::new(file).lines());
        lines.map_while(Result::ok).filter_map(|line| serde_json::from_str(&line).ok())
    }

    fn error(&self, status: ExitStatus) -> String {
        let text = String::from_utf8_lossy(&fs::read(&self.stderr).unwrap_or_default()).into_owned();
        let lines = text.lines().skip_while(|line| line.starts_with("warning") || line.starts_with("note"));
        let text = lines.take(ERROR_LINES).collect::<Vec<_>>().join("\n");
        if text.is_empty() { format!("assize ended with {status}") } else { text.trim_start_matches("error: ").into() }
    }
}

impl Drop for Attempt {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        // Only an empty folder is removed: that of a seed search that was refused or killed.
        let _ = self.folder.as_ref().map(fs::remove_dir);
        let _ = fs::remove_file(&self.stdout);
        let _ = fs::remove_file(&self.stderr);
    }
}

/// Compares a run with what its case expects. Returns the exit code of the case, and why.
fn check(job: &Job, code: u8, verdict: Verdict, results: &Value) -> (u8, String) {
    let found = results["found"]["by"].as_str().zip(results["found"]["sentence"].as_str());
    let reason = found.map(|(by, sentence)| format!("{by}: {sentence}"));
    let reason = reason.or_else(|| results["reasons"][0].as_str().map(String::from)).unwrap_or_default();
    let unexpected = || {
        let text = format!("expected {}, but it is {}", job.expected().name(), verdict.name());
        if reason.is_empty() { text } else { format!("{text}: {reason}") }
    };
    let code = match (job.expected(), verdict) {
        // The history is valid, but an objective is missed or undecided.
        (Verdict::Valid, Verdict::Valid) if code != 0 => return (code, reason),
        (expected, verdict) if expected == verdict => 0,
        (_, Verdict::Unknown) if code != 1 || job.expected() == Verdict::Invalid => 2,
        _ => 1,
    };
    if code != 0 {
        return (code, unexpected());
    }
    match job.settings.require.iter().map(|condition| condition.check(results)).collect::<Result<Vec<_>, _>>() {
        Ok(measured) => {
            (0, [reason].into_iter().chain(measured).filter(|it| !it.is_empty()).collect::<Vec<_>>().join("; "))
        }
        Err(missed) => (1, missed),
    }
}

/// Starts a process that dies with the calling thread, also after `kill -9`. It gets a process group
/// of its own, so that Ctrl-C reaches it only through its parent.
///
/// # Errors
/// If it cannot be started.
pub fn spawn_tied(command: &mut Command) -> io::Result<Child> {
    let parent = rustix::process::getpid();
    // SAFETY: between fork and exec the closure makes two system calls, and allocates nothing.
    unsafe {
        command.pre_exec(move || {
            rustix::process::set_parent_process_death_signal(Some(Signal::KILL))?;
            // The parent may have died before the signal was set.
            if rustix::process::getppid() == Some(parent) { Ok(()) } else { Err(io::ErrorKind::Interrupted.into()) }
        });
    }
    command.stdin(Stdio::null()).process_group(0).spawn()
}
