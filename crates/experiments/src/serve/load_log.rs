//! The events of an `assize load`, which has no run folder: `loads/NAME.jsonl` in the runs folder.
//!
//! A load holds a lock on its file while it runs. The file stays until the next load begins.

use std::fs::{self, File, TryLockError};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::time::SystemTime;

use crate::run_index::RunsFolder;
use runner::Event;

const FOLDER: &str = "loads";
const PREFIX: &str = "load-";
const SUFFIX: &str = ".jsonl";

/// Lets the site show a load in progress.
#[derive(Debug)]
pub struct LoadLog(File);

impl LoadLog {
    /// Starts the file of a new load, and removes those of loads that have ended.
    ///
    /// # Errors
    /// If it cannot be created.
    pub fn create(runs: &Path) -> io::Result<LoadLog> {
        runner::folder::create_runs_subfolder(runs, FOLDER)?;
        let folder = RunsFolder::open(runs)?;
        for name in names(&folder) {
            let file = runs.join(path(&name));
            // An empty file may be one whose load is about to lock it.
            if file.metadata().is_ok_and(|it| it.len() > 0) && !is_running(&folder, &name) {
                let _ = fs::remove_file(file);
            }
        }
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
        let file = runs.join(path(&format!("{now}-{}", std::process::id())));
        let file = File::options().write(true).create_new(true).mode(0o600).open(file)?;
        file.lock()?;
        Ok(LoadLog(file))
    }

    /// Adds an event.
    ///
    /// # Errors
    /// If it cannot be written.
    pub fn push(&mut self, event: &Event) -> io::Result<()> {
        let line = serde_json::to_string(event)? + "\n";
        self.0.write_all(line.as_bytes())
    }
}

/// The names of the loads that have a file.
pub(crate) fn names(folder: &RunsFolder) -> Vec<String> {
    let (files, _) = folder.list(FOLDER);
    files.iter().filter_map(|file| file.strip_prefix(PREFIX)?.strip_suffix(SUFFIX)).map(String::from).collect()
}

/// The file of a load, in the runs folder.
pub(crate) fn path(name: &str) -> String {
    format!("{FOLDER}/{PREFIX}{name}{SUFFIX}")
}

pub(crate) fn is_running(folder: &RunsFolder, name: &str) -> bool {
    folder.open_file(&path(name)).is_ok_and(|file| matches!(file.try_lock_shared(), Err(TryLockError::WouldBlock)))
}
