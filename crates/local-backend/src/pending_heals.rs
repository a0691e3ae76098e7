//! Stores the heal command of a fault before the fault is injected, so that it survives `kill -9`.
//!
//! Each heal is one file, which its run keeps locked. The files are in the user's state folder,
//! because a remote node stays broken when this machine reboots. Only `assize clean` runs them: an
//! operator may have repaired the node meanwhile, or stopped it on purpose.

use std::fs::{self, DirBuilder, File};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use sut::{ProbeError, run_command_in};

/// The pause between two runs of `prove`.
pub(crate) const PROVE_INTERVAL: Duration = Duration::from_millis(200);

/// The commands that heal one node. They are expanded, except for `{env.NAME}`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct HealCommand {
    /// The version of the file.
    pub(crate) format: u32,
    /// The folder of the run.
    pub run: PathBuf,
    /// The fault and its node, in words.
    pub fault: String,
    /// The folder in which the commands run.
    pub folder: PathBuf,
    /// Heals the node.
    pub heal: String,
    /// Succeeds while the node is broken.
    pub prove: String,
    /// The time limit of healing.
    pub timeout_ms: u64,
}

impl HealCommand {
    /// Commands that need no files, and run in the root folder.
    pub fn new(run: &Path, fault: String, [heal, prove]: [String; 2], timeout: Duration) -> HealCommand {
        let run = std::path::absolute(run).unwrap_or_default();
        HealCommand { format: 1, run, fault, folder: "/".into(), heal, prove, timeout_ms: timeout.as_millis() as u64 }
    }

    pub(crate) fn timeout(&self) -> Duration {
        Duration::from_millis(self.timeout_ms)
    }

    /// Runs one of the fault's commands, and describes its failure.
    pub(crate) fn run(&self, line: &str) -> Result<String, String> {
        let began = Instant::now();
        run_command_in(&self.folder, line, self.timeout()).map_err(|error| match error {
            ProbeError::Exit { .. } if began.elapsed() >= self.timeout() => {
                format!("`{line}` took longer than its `timeout` of {:?}", self.timeout())
            }
            ProbeError::Spawn { error, .. } => format!("`{line}` cannot run in `{}`: {error}", self.folder.display()),
            _ => plan::secret::redact(&error.to_string()),
        })
    }
}

/// A stored heal. It stays stored unless [`heal`](Self::heal) succeeds.
pub struct PendingHeal {
    /// Its commands.
    pub command: HealCommand,
    path: PathBuf,
    _lock: File,
}

impl PendingHeal {
    /// Stores a heal. Do that before the change that it undoes.
    ///
    /// # Errors
    /// If the user's state folder cannot be written.
    pub fn store(command: HealCommand) -> io::Result<PendingHeal> {
        let folder = folder()?;
        let write = || {
            DirBuilder::new().mode(0o700).recursive(true).create(&folder)?;
            let mut file = tempfile::Builder::new().prefix("heal-").tempfile_in(&folder)?;
            file.as_file().lock()?;
            file.write_all(&serde_json::to_vec_pretty(&command)?)?;
            file.as_file().sync_all()?;
            let path = file.path().with_extension("json");
            let lock = file.persist(&path)?;
            File::open(&folder)?.sync_all().map(|()| (path, lock))
        };
        let (path, lock) = write().map_err(|error| base::io_error::at(&folder, error))?;
        Ok(PendingHeal { command, path, _lock: lock })
    }

    /// The heals of runs that have ended, the newest first, and the files that cannot be read.
    pub fn abandoned() -> Vec<io::Result<PendingHeal>> {
        let entries = folder().and_then(fs::read_dir).into_iter().flatten().flatten();
        let mut files: Vec<_> = entries.filter(|it| it.path().extension().is_some_and(|end| end == "json")).collect();
        files.sort_by_key(|file| std::cmp::Reverse(file.metadata().and_then(|metadata| metadata.modified()).ok()));
        let open = |path: PathBuf| Self::open(&path).map_err(|error| base::io_error::at(&path, error)).transpose();
        files.iter().map(fs::DirEntry::path).filter_map(open).collect()
    }

    /// Opens a stored heal; `None` if its run is still alive, or has just healed the node.
    fn open(path: &Path) -> io::Result<Option<PendingHeal>> {
        let file = match File::open(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            opened => opened?,
        };
        if file.try_lock().is_err() || !path.exists() {
            return Ok(None);
        }
        if file.metadata()?.uid() != rustix::process::geteuid().as_raw() {
            return Err(io::Error::other("it belongs to another user"));
        }
        Ok(Some(PendingHeal { command: serde_json::from_reader(&file)?, path: path.to_path_buf(), _lock: file }))
    }

    /// The file in which it is stored.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Runs `heal`, waits until `prove` fails, and removes the file.
    ///
    /// # Errors
    /// Why the node may still be broken.
    pub fn heal(&self) -> Result<(), String> {
        let command = &self.command;
        let began = Instant::now();
        command.run(&command.heal)?;
        while command.run(&command.prove).is_ok() {
            if began.elapsed() >= command.timeout() {
                return Err(format!("`{}` still succeeds {:?} after the heal", command.prove, command.timeout()));
            }
            std::thread::sleep(PROVE_INTERVAL);
        }
        fs::remove_file(&self.path).map_err(|error| base::io_error::at(&self.path, error).to_string())
    }
}

/// `$XDG_STATE_HOME/assize/heals`, by default below `~/.local/state`.
fn folder() -> io::Result<PathBuf> {
    let chosen = std::env::var_os("XDG_STATE_HOME").map(PathBuf::from).filter(|folder| folder.is_absolute());
    let state = chosen.or_else(|| Some(std::env::home_dir()?.join(".local/state")));
    Ok(state.ok_or_else(|| io::Error::other("there is no home folder; set `XDG_STATE_HOME`"))?.join("assize/heals"))
}
