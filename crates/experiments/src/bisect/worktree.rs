//! The git worktrees of a bisection. The user's checkout and index are never touched.
//!
//! They are removed in three ways: when [`Worktrees`] is dropped; after `kill -9`, by a shell that
//! waits for this process to close a pipe; and if that shell was killed too, by the registry of
//! runs and the next bisection.

use std::ffi::OsStr;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use testbed::UndoShell;

use crate::bisect::request::BisectError;

const PREFIX: &str = "assize-bisect-";

/// The two worktree paths, in a temporary folder.
pub(crate) struct Worktrees {
    /// Where `git bisect` runs, and the commit under test is built.
    pub candidate: PathBuf,
    /// Where the good revision is built, to compare speed with.
    pub baseline: PathBuf,
    guard: testbed::Guard,
    watchdog: UndoShell,
}

impl Worktrees {
    pub fn new(assize: &Path, output: &Path) -> Result<Worktrees, BisectError> {
        let registry = testbed::Registry::open()?;
        registry.sweep()?;
        forget_missing()?;
        let name = format!("{PREFIX}{}-{}", std::process::id(), jiff::Timestamp::now().subsec_nanosecond());
        let folder = std::env::temp_dir().canonicalize()?.join(&name);
        let guard = registry.register_unique(&name, output)?;
        guard.tag().add_temporary(&folder)?;
        std::fs::create_dir(&folder).map_err(|error| base::io_error::at(&folder, error))?;
        let candidate = folder.join("candidate");
        let baseline = folder.join("baseline");
        let repository = std::env::current_dir()?;
        let watchdog = UndoShell::start_with("", |shell| _ = shell.current_dir(repository))?;
        // The pause lets a run finish.
        watchdog.on_exit(&["sleep", "1"])?;
        watchdog.on_exit(&[&assize.to_string_lossy(), "clean"])?;
        for tree in [&candidate, &baseline] {
            watchdog.on_exit(&["git", "worktree", "remove", "--force", "--force", &tree.to_string_lossy()])?;
        }
        Ok(Worktrees { candidate, baseline, guard, watchdog })
    }

    /// Checks out a commit in `tree`. Untracked files stay, so builds are incremental.
    pub fn check_out(&self, tree: &Path, commit: &str) -> Result<(), BisectError> {
        if tree.exists() {
            return git(tree, &["checkout", "--quiet", "--force", "--detach", commit]).map(drop);
        }
        let arguments = ["worktree", "add", "--quiet", "--detach"].map(OsStr::new);
        git(Path::new("."), &[&arguments[..], &[tree.as_os_str(), OsStr::new(commit)]].concat()).map(drop)
    }

    /// Marks a command, so that whatever it starts is killed with the worktrees.
    pub fn tag(&self, command: &mut Command) {
        command.env("ASSIZE_RUN", self.guard.tag().run());
    }
}

impl Drop for Worktrees {
    fn drop(&mut self) {
        self.guard.undo();
        let _ = forget_missing();
        self.watchdog.cancel();
    }
}

/// Makes git forget the worktrees of bisections whose folders are gone. `git worktree prune` would
/// also forget those of the user.
fn forget_missing() -> Result<(), BisectError> {
    let list = git(Path::new("."), &["worktree", "list", "--porcelain"])?;
    for tree in list.lines().filter_map(|line| line.strip_prefix("worktree ")) {
        let is_ours = |folder: &Path| folder.file_name().is_some_and(|name| name.to_string_lossy().starts_with(PREFIX));
        if Path::new(tree).parent().is_some_and(|folder| is_ours(folder) && !folder.exists()) {
            let _ = git(Path::new("."), &["worktree", "remove", "--force", "--force", tree]);
        }
    }
    Ok(())
}

/// A command that runs in `folder`. Hooks set variables that would point git at the user's checkout.
pub(crate) fn command_in(folder: &Path, program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new(program);
    command.current_dir(folder).stdin(Stdio::null());
    command.env_remove("GIT_DIR").env_remove("GIT_WORK_TREE").env_remove("GIT_INDEX_FILE");
    command
}

/// Runs git, and returns its output without the last newline.
pub(crate) fn git(folder: &Path, arguments: &[impl AsRef<OsStr>]) -> Result<String, BisectError> {
    let output = command_in(folder, "git").args(arguments).process_group(0).output();
    let output = output.map_err(|error| BisectError::Unavailable(format!("`git` cannot be started: {error}")))?;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim_end_matches('\n').to_string();
    if output.status.success() {
        return Ok(text(&output.stdout));
    }
    let name = arguments[0].as_ref().display();
    Err(BisectError::Unavailable(format!("`git {name}` failed: {}{}", text(&output.stderr), text(&output.stdout))))
}
