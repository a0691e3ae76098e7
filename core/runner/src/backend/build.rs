//! `[build]`: compiles what the nodes and the clients need, once, into the user's cache.
//!
//! That happens on this machine and by the wall clock. So in virtual time the first run is like all others.

use std::path::{Path, PathBuf};
use std::time::Duration;

use base::Fingerprint;
use plan::Table;
use plan::reference::{Section, field};
use sut::{ProbeError, RunError, shell};

use super::snapshot_cache::{CachedSnapshot, SnapshotCache};
use super::startup::write_files;
use super::stop::Stop;
use crate::run_folder::event::Event;

const TIMEOUT: Duration = Duration::from_secs(1_800);
const INPUTS_TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) const SECTION: Section = Section {
    when: None,
    path: "build",
    about: "[Compiles](command-systems.md#builds) what the nodes or the clients need, before the first run. The result is kept in \
        the folder `{build}`, which their commands can name.",
    fields: &[
        field("command", "a command", "required", "fills `{build}`"),
        field("files", "list of paths", "none", "text files beside the plan, which are copied into `{build}` first"),
        field(
            "inputs",
            "a command",
            "none",
            "prints what else the result depends on, such as versions; if it fails, its output says what is missing",
        ),
    ],
};

#[derive(Hash)]
pub(crate) struct Build {
    command: String,
    inputs: Option<String>,
    /// By their names.
    files: Vec<(PathBuf, String)>,
}

impl Build {
    pub(crate) fn from_plan(table: &Table<'_>) -> Option<Build> {
        let mut files = Vec::new();
        for (index, path) in table.get::<Vec<String>>("files").unwrap_or_default().iter().enumerate() {
            // A built-in file is named like a path too.
            let name = PathBuf::from(Path::new(path).file_name().unwrap_or_default());
            match table.attached_element("files", index) {
                _ if files.iter().any(|(other, _)| *other == name) => {
                    table.error("files", format!("two files are named `{}`", name.display()), "rename one");
                }
                Some(Ok(text)) => files.push((name, text.replace("\r\n", "\n"))),
                Some(Err(reason)) => table.error("files", reason, "name a file beside the plan"),
                None => {}
            }
        }
        let inputs = table.unexpanded().get("inputs");
        Some(Build { command: table.unexpanded().need("command")?, inputs, files })
    }

    /// What `inputs` prints, or else what this machine lacks. A search asks once.
    pub(crate) fn inputs(&self) -> Result<String, String> {
        let Some(command) = &self.inputs else { return Ok(String::new()) };
        sut::memo::try_remember(self, || {
            let folder = tempfile::tempdir().map_err(|error| error.to_string())?;
            write_files(folder.path(), &self.files).map_err(|error| error.to_string())?;
            sut::run_command(&fill(command, folder.path()), INPUTS_TIMEOUT).map_err(|error| match error {
                ProbeError::Exit { output, .. } if !output.trim().is_empty() => output.trim().to_string(),
                other => format!("`build.inputs` fails: {other}"),
            })
        })
    }

    /// The folder with the result.
    pub(crate) fn find_or_make(&self, stop: &Stop, emit: &mut dyn FnMut(&Event)) -> Result<CachedSnapshot, RunError> {
        let key = Fingerprint::of(&(self, self.inputs().map_err(RunError::Unavailable)?));
        let no_cache = || RunError::Unavailable("`[build]` needs a cache; set `XDG_CACHE_HOME`".into());
        SnapshotCache::of_user().ok_or_else(no_cache)?.find_or_make(key, stop, &|_| true, &mut |scratch| {
            emit(&Event::Note { text: "running `build.command`; later runs reuse its result".into() });
            let folder = scratch.join("build");
            write_files(&folder, &self.files)?;
            match sut::run_command_until(&fill(&self.command, &folder), TIMEOUT, &mut || stop.is_set()) {
                _ if stop.is_set() => Err(RunError::Unavailable("the build was interrupted".into())),
                Ok(_) => Ok(folder),
                Err(error) => Err(RunError::Unavailable(format!("`build.command` failed: {error}"))),
            }
        })
    }
}

fn fill(command: &str, folder: &Path) -> String {
    format!("set -e; {}", shell::fill(command, &[("{build}", folder.display().to_string())]))
}
