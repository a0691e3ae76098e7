//! Builds a commit in a worktree and runs the test there, each as a child process.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};

use report::RunResults;
use report::signature::Signature;
use runner::Stop;
use runner::folder::{log_tail, short_path};
use testbed::child::{StopReason, SupervisedChild};

use crate::bisect::request::{BisectError, BisectEvent, Bisection};
use crate::bisect::worktree::{Worktrees, command_in, git};

const LOG_LINES: usize = 8;

/// Everything that testing a commit needs.
pub(crate) struct BisectBench<'a> {
    pub request: &'a Bisection,
    pub worktrees: Worktrees,
    /// The full path of the folder for runs and build logs.
    pub output: PathBuf,
    /// The plan or suite, as it is named from the current folder of a worktree.
    file: PathBuf,
    /// The current folder, relative to the repository root.
    prefix: String,
    /// `(path in the repository, content, permissions)` of the files copied into every checkout.
    copies: Vec<(PathBuf, Vec<u8>, fs::Permissions)>,
    stop: &'a Stop,
    emit: &'a dyn Fn(BisectEvent<'_>),
}

/// A commit that is checked out.
pub(crate) struct Checkout {
    /// The short hash and the subject.
    pub title: String,
    /// The counterpart of the current folder in its worktree.
    folder: PathBuf,
    /// Why it could not be built.
    pub build_error: Option<String>,
}

/// How one run of the test ended.
pub(crate) enum TestResult {
    /// With exit code 0, 1 or 2. `signatures` is not empty if the code is 1.
    Ended { code: u8, signatures: Vec<Signature>, results: Option<Box<RunResults>> },
    /// Without a verdict.
    Error(String),
}

impl<'a> BisectBench<'a> {
    pub fn new(request: &'a Bisection, stop: &'a Stop, emit: &'a dyn Fn(BisectEvent<'_>)) -> Result<Self, BisectError> {
        let here = Path::new(".");
        let top = PathBuf::from(git(here, &["rev-parse", "--show-toplevel"])?).canonicalize()?;
        let prefix = git(here, &["rev-parse", "--show-prefix"])?;
        let in_repository = |file: &Path| Some(file.canonicalize().ok()?.strip_prefix(&top).ok()?.to_path_buf());
        let mut copies: Vec<PathBuf> = test_files(request)?.iter().filter_map(|file| in_repository(file)).collect();
        for file in &request.copy {
            let not_in_repository = || BisectError::Usage(format!("`{}` is no file in the repository", file.display()));
            copies.push(in_repository(file).filter(|_| file.is_file()).ok_or_else(not_in_repository)?);
        }
        let read = |file: PathBuf| Ok((fs::read(top.join(&file))?, fs::metadata(top.join(&file))?.permissions(), file));
        let copies = copies.into_iter().map(|file| read(file).map(|(bytes, mode, file)| (file, bytes, mode)));
        let copies = copies.collect::<std::io::Result<_>>()?;
        let given_path = Path::new(&request.file);
        let file = match in_repository(given_path) {
            Some(file) => Path::new(&"../".repeat(prefix.matches('/').count())).join(file),
            None => given_path.canonicalize().unwrap_or_else(|_| given_path.to_path_buf()),
        };
        let name = format!("{}-{}", jiff::Timestamp::now().strftime("%Y%m%d-%H%M%S"), std::process::id());
        let output = std::path::absolute(runner::folder::create_runs_subfolder(&request.runs, "bisect")?.join(name))?;
        runner::folder::create_private_folder(&output).map_err(|error| base::io_error::at(&output, error))?;
        let worktrees = Worktrees::new(&request.assize, &output)?;
        Ok(BisectBench { request, worktrees, output, file, prefix, copies, stop, emit })
    }

    /// Checks a commit out in a worktree, adds the files of the test, and builds it.
    pub fn prepare(&self, tree: &Path, commit: &str) -> Result<Checkout, BisectError> {
        self.worktrees.check_out(tree, commit)?;
        let title = git(tree, &["log", "-1", "--no-show-signature", "--format=%h %s"])?;
        let mut checkout = Checkout { title, folder: tree.join(&self.prefix), build_error: None };
        fs::create_dir_all(&checkout.folder)?;
        for (file, bytes, permissions) in &self.copies {
            let file = tree.join(file);
            file.parent().map_or(Ok(()), fs::create_dir_all)?;
            // In this commit it may be a link to somewhere else.
            let _ = fs::remove_file(&file);
            fs::write(&file, bytes).and_then(|()| fs::set_permissions(&file, permissions.clone()))?;
        }
        if let Some(build) = &self.request.build {
            (self.emit)(BisectEvent::Working { commit: &checkout.title, step: "building" });
            let mut shell = command_in(&checkout.folder, "sh");
            let log = self.output.join(format!("build-{commit:.12}.log"));
            self.worktrees.tag(shell.args(["-c", build]));
            let status = self.wait(&mut shell, &log)?;
            let error = || format!("the build ended with {status}; see {}{}", short_path(&log), tail(&log));
            checkout.build_error = (!status.success()).then(error);
        }
        Ok(checkout)
    }

    /// Runs the test once. `step` describes the run for the display of progress.
    pub fn run(&self, checkout: &Checkout, seed: u64, step: &str) -> Result<TestResult, BisectError> {
        (self.emit)(BisectEvent::Working { commit: &checkout.title, step });
        let Bisection { assize, built_assize, case, set, .. } = self.request;
        let program = built_assize.as_ref().map_or_else(|| assize.clone(), |built| checkout.folder.join(built));
        let mut command = command_in(&checkout.folder, program);
        match case {
            Some(id) => command.arg("suite").arg(&self.file).args([id, "--exact", "--times=1", "--retries=0"]),
            None => command.arg("run").arg(&self.file).arg("--quiet"),
        };
        command.args(set.iter().map(|(key, value)| format!("--set={key}={value}")));
        command.arg(format!("--seed={seed}")).arg("--runs").arg(&self.output);
        let log = self.output.join("last-run.log");
        Ok(match self.wait(&mut command, &log)?.code() {
            Some(code @ 0..=2) => self.latest_result(code as u8),
            _ => TestResult::Error(format!("the test cannot be run{}", tail(&log))),
        })
    }

    fn latest_result(&self, code: u8) -> TestResult {
        let read = |file: &str| fs::read_to_string(self.output.join(file)).unwrap_or_default();
        let suite: serde_json::Value = serde_json::from_str(&read("suites/latest/suite.json")).unwrap_or_default();
        let run = if self.request.case.is_some() { suite["cases"][0]["run"].as_str() } else { Some("latest") };
        let results = run.and_then(|run| RunResults::from_json(&read(&format!("{run}/results.json"))).ok());
        let mut signatures = results.as_ref().filter(|_| code == 1).map(RunResults::signatures).unwrap_or_default();
        if code == 1 && signatures.is_empty() {
            let message =
                crate::run_index::message_signature(suite["cases"][0]["message"].as_str().unwrap_or("failed"));
            signatures.push(report::Finding::new(report::FindingKind::Other).with("title", message).signature());
        }
        TestResult::Ended { code, signatures, results: results.map(Box::new) }
    }

    /// Runs a command to its end, with its output in `log`.
    fn wait(&self, command: &mut Command, log: &Path) -> Result<ExitStatus, BisectError> {
        let file = File::create(log).map_err(|error| base::io_error::at(log, error))?;
        let mut child = SupervisedChild::spawn_graceful(command.stdout(file.try_clone()?).stderr(file))?;
        let status = child.wait(&mut || self.stop.is_set().then_some(StopReason::Interrupted))?;
        if self.stop.is_set() { Err(BisectError::Interrupted) } else { Ok(status) }
    }
}

/// The plan, or the suite and the plan of its case.
fn test_files(request: &Bisection) -> Result<Vec<PathBuf>, BisectError> {
    let mut files = vec![PathBuf::from(&request.file)];
    if let Some(id) = &request.case {
        let selection = crate::suite::Selection {
            filters: vec![id.clone()],
            exact: true,
            set: request.set.clone(),
            ..crate::suite::Selection::default()
        };
        let jobs = crate::suite::Suite::read(&files[0]).and_then(|suite| selection.jobs(&suite));
        let jobs =
            jobs.map_err(|error| BisectError::Usage(testbed::child::error_text(error.to_string().as_bytes())))?;
        files.extend(jobs.first().and_then(crate::suite::Job::plan).map(PathBuf::from));
    }
    Ok(files)
}

fn tail(log: &Path) -> String {
    log_tail(log, 0, LOG_LINES).iter().map(|line| format!("\n  | {line}")).collect()
}
