//! A temporary copy of the user's project, in which patches are applied and built. The working tree
//! itself is only read.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;

use base::io_error::at;
use runner::Stop;
use testbed::child::{StopReason, SupervisedChild};

use crate::suite::error::SuiteError;
use crate::suite::job::Job;
use crate::suite::pool::Progress;

/// Unset, because they would point git (also in the build command) at the user's repository.
const GIT_VARIABLES: [&str; 3] = ["GIT_DIR", "GIT_WORK_TREE", "GIT_INDEX_FILE"];

pub(super) struct Checkout {
    /// The top of the repository, or else the folder in which assize was started.
    original: PathBuf,
    started_in: PathBuf,
    copy: PathBuf,
    /// On drop, removes the copy and kills leftover build processes. After a kill, the next start
    /// of assize cleans up.
    guard: testbed::Guard,
}

impl Checkout {
    /// Copies the files that git tracks or would track, with their uncommitted changes. Outside a
    /// repository, it copies the current folder. `evaluation` is the folder of the evaluation.
    pub fn create(evaluation: &Path) -> Result<Checkout, SuiteError> {
        let started_in = std::env::current_dir()?.canonicalize()?;
        let top = git(&started_in, &["rev-parse", "--show-toplevel"]);
        let original = top.as_ref().map_or(started_in.clone(), |top| OsStr::from_bytes(top.trim_ascii_end()).into());
        let name = format!("evaluate-{}", std::process::id());
        let copy = std::env::temp_dir().canonicalize()?.join(format!("assize-{name}"));
        let unavailable = |error: testbed::Error| SuiteError::Unavailable(error.to_string());
        let registry = testbed::Registry::open().map_err(unavailable)?;
        registry.sweep().map_err(unavailable)?;
        let guard = registry.register_unique(&name, evaluation).map_err(unavailable)?;
        fs::create_dir(&copy).map_err(|error| at(&copy, error))?;
        guard.tag().add_temporary(&copy).map_err(unavailable)?;
        let runs = evaluation.ancestors().nth(2).filter(|runs| !original.starts_with(runs));
        let excluded = [runs.unwrap_or(evaluation), &copy];
        let listed = git(&original, &["ls-files", "-z", "--cached", "--others", "--exclude-standard"]);
        let listed = listed.filter(|_| top.is_some()).unwrap_or_else(|| b".".to_vec());
        for file in listed.split(|byte| *byte == 0).filter(|name| !name.is_empty()).map(OsStr::from_bytes) {
            copy_tree(&original.join(file), &copy.join(file), &excluded)?;
        }
        Ok(Checkout { original, started_in, copy, guard })
    }

    /// Changes to the copy of the current folder. Returns the path that `file` has from there.
    pub fn enter(&self, file: &Path) -> io::Result<PathBuf> {
        let in_copy = |path: &Path| Some(self.copy.join(path.strip_prefix(&self.original).ok()?));
        let file =
            file.canonicalize().map_or(file.into(), |full| in_copy(&full).filter(|it| it.exists()).unwrap_or(full));
        let folder = in_copy(&self.started_in).unwrap_or_else(|| self.copy.clone());
        fs::create_dir_all(&folder).and_then(|()| std::env::set_current_dir(&folder))?;
        Ok(file)
    }

    /// Refuses a plan that would run the user's unpatched files, and so miss every patch.
    pub fn check_isolated(&self, job: &Job) -> Result<(), SuiteError> {
        let original = format!("{}/", self.original.display());
        let names_original = |text: &str| text.replace(&*self.copy.to_string_lossy(), "").contains(&original);
        if !job.plan.texts().iter().any(|(_, text)| names_original(text)) || original == "//" {
            return Ok(());
        }
        let help = "write paths relative to the plan, and keep the suite and its plans out of `.gitignore`";
        Err(SuiteError::BadData(format!(
            "the case `{}` names files in `{original}`, which is not patched; {help}",
            job.id
        )))
    }

    /// Runs `git apply` with these options.
    pub fn apply(&self, patch: &Path, options: &[&str]) -> Result<(), SuiteError> {
        let mut command = self.command("git");
        let output = command.arg("apply").args(options).arg(patch).current_dir(&self.copy).output();
        let output = output.map_err(|error| SuiteError::Unavailable(format!("patches need `git`: {error}")))?;
        if output.status.success() {
            return Ok(());
        }
        let patch = patch.display();
        let why = String::from_utf8_lossy(&output.stderr);
        Err(SuiteError::BadData(format!("`{patch}` does not apply to `{}`:\n{why}", self.original.display())))
    }

    /// Runs the build command in the current folder. Returns the failure message; `None` on
    /// success.
    pub fn build(
        &self,
        build: &str,
        log: &Path,
        stop: &Stop,
        report: &mut dyn FnMut(Progress<'_>),
    ) -> Result<Option<String>, SuiteError> {
        let output = File::create(log).map_err(|error| at(log, error))?;
        let mut command = self.command("sh");
        command.args(["-c", build]).env("PWD", std::env::current_dir()?).stdout(output.try_clone()?).stderr(output);
        let began = Instant::now();
        let status = SupervisedChild::spawn(&mut command)?.wait(&mut || {
            report(Progress::Running { jobs: &[("build", began.elapsed())], done: 0, total: 1 });
            stop.is_set().then_some(StopReason::Cancelled)
        })?;
        if stop.is_set() {
            // The guard kills the rest of the build.
            return Err(SuiteError::Interrupted);
        }
        let tail = runner::folder::log_tail(log, 0, 10).join("\n  | ");
        Ok((!status.success()).then(|| format!("{status}, see {}\n  | {tail}", log.display())))
    }

    fn command(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        // The tag by which the guard finds processes.
        command.env("ASSIZE_RUN", self.guard.tag().run());
        command.env("GIT_CEILING_DIRECTORIES", self.copy.parent().unwrap_or(&self.copy));
        for name in GIT_VARIABLES {
            command.env_remove(name);
        }
        command
    }
}

impl Drop for Checkout {
    fn drop(&mut self) {
        let _ = std::env::set_current_dir(&self.started_in);
    }
}

/// The full paths of the files, and of the `.patch` and `.diff` files in the folders.
pub(super) fn list_patches(paths: &[PathBuf]) -> Result<Vec<PathBuf>, SuiteError> {
    let mut patches = Vec::new();
    for path in paths {
        let full = path.canonicalize().map_err(|error| SuiteError::NotFound(at(path, error).to_string()))?;
        let Ok(entries) = fs::read_dir(&full) else {
            patches.push(full);
            continue;
        };
        let mut files: Vec<PathBuf> = entries.flatten().map(|entry| entry.path()).collect();
        files.retain(|file| file.extension().is_some_and(|it| it == "patch" || it == "diff"));
        if files.is_empty() {
            return Err(SuiteError::NotFound(format!("`{}` has no `.patch` or `.diff` file", path.display())));
        }
        files.sort();
        patches.extend(files);
    }
    Ok(patches)
}

/// The output of git, if it succeeds.
fn git(folder: &Path, arguments: &[&str]) -> Option<Vec<u8>> {
    let output = Command::new("git").args(arguments).current_dir(folder).output().ok()?;
    output.status.success().then_some(output.stdout)
}

/// Copies a file, a link, or a folder such as a submodule. A tracked file may have been deleted.
fn copy_tree(from: &Path, to: &Path, excluded: &[&Path]) -> io::Result<()> {
    let Ok(metadata) = from.symlink_metadata() else { return Ok(()) };
    if excluded.iter().any(|path| from.starts_with(path)) || from.ends_with(".git") || to.is_symlink() {
        return Ok(());
    }
    if metadata.is_dir() {
        let mut entries = fs::read_dir(from).map_err(|error| at(from, error))?.flatten();
        return entries.try_for_each(|entry| copy_tree(&entry.path(), &to.join(entry.file_name()), excluded));
    }
    to.parent().map_or(Ok(()), fs::create_dir_all)?;
    let copied = match metadata.file_type() {
        kind if kind.is_symlink() => std::os::unix::fs::symlink(fs::read_link(from)?, to),
        kind if kind.is_file() => fs::copy(from, to).map(drop),
        _ => Ok(()),
    };
    copied.map_err(|error| at(from, error))
}
