//! The run folder, which holds everything about one execution of a plan:
//!
//! - `plan.toml` (as executed), `run.json` (what was run, on which machine) and `commit.json`;
//! - `history/`, `faults.jsonl`, `events.jsonl` and `metrics.json`;
//! - `footprints.jsonl`: memory, open files and disk of each node, once a second;
//! - `processors.jsonl`: how the run has shared the processors with other work;
//! - `agents.json`: the load by agent, if the run had load agents;
//! - `cut-short.txt`: why the run did not finish, if a signal or an error ended it;
//! - `has-secrets`: an empty file, if the nodes' logs and data may hold secrets;
//! - `nodes/n1/`: the log and data of a node;
//! - `results.json`, `report.html` and `junit.xml`.
//!
//! `runs/latest` points to the newest run folder. What is written through [`Folder`] is redacted.

use std::fs;
use std::io::{self, Read as _, Seek as _, SeekFrom, Write};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use base::escape::shell_word;
use plan::secret::redact_file;
use report::Review;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::privacy::PRIVATE_MODE;
pub use super::privacy::{create_private_folder, create_runs_folder, create_runs_subfolder, private_ancestors};

/// A run folder has this file if the run was given a secret, or has logged an inherited one.
pub const SECRETS_MARKER: &str = "has-secrets";

/// A run folder.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Folder {
    path: PathBuf,
}

impl Folder {
    /// Makes a new private folder under `runs` and points `latest` to it.
    ///
    /// # Errors
    /// If the folder cannot be made; the error names it.
    pub fn create(runs: &Path, plan: &str, seed: u64) -> io::Result<Folder> {
        create_runs_folder(runs)?;
        let base = format!("{}-{}-{}", timestamp(SystemTime::now()), file_name(plan), seed);
        let mut path = runs.join(&base);
        let mut copy = 1;
        while let Err(error) = create_private_folder(&path) {
            if error.kind() != io::ErrorKind::AlreadyExists {
                return Err(with_path(error, &path));
            }
            copy += 1;
            path = runs.join(format!("{base}-{copy}"));
        }
        let folder = Folder { path: fs::canonicalize(&path).map_err(|error| with_path(error, &path))? };
        folder.write("owner", std::process::id().to_string().as_bytes())?;
        folder.mark_secrets()?;
        point_latest(runs, &folder)?;
        Ok(folder)
    }

    /// The folder of a node, with its logs and its `data`.
    pub fn node(&self, node: base::NodeId) -> PathBuf {
        self.path.join("nodes").join(node.to_string())
    }

    /// An existing run folder.
    ///
    /// # Errors
    /// If there is none at `path`.
    pub fn open(path: &Path) -> io::Result<Folder> {
        let path = fs::canonicalize(path).map_err(|error| with_path(error, path))?;
        if path.join("run.json").exists() {
            return Ok(Folder { path });
        }
        let text = format!("`{}` is not a run folder: it has no run.json", path.display());
        Err(io::Error::new(io::ErrorKind::NotFound, text))
    }

    /// Its path.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The run's id: the folder's name.
    pub fn id(&self) -> String {
        self.path.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default()
    }

    /// The path of a file in it.
    pub fn file(&self, name: &str) -> PathBuf {
        self.path.join(name)
    }

    /// Replaces a file atomically: a kill leaves the old or the new one.
    pub fn write(&self, name: &str, bytes: &[u8]) -> io::Result<()> {
        self.write_already_redacted(name, &redact_file(&self.file(name), bytes))
    }

    /// The same for bytes from which the caller has removed the secrets.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn write_already_redacted(&self, name: &str, bytes: &[u8]) -> io::Result<()> {
        let file = self.file(name);
        let new = self.path.join(format!(".{name}.new"));
        let written = fs::write(&new, bytes).and_then(|()| fs::rename(&new, &file));
        written.map_err(|error| {
            // A partial file would waste space on a full disk.
            let _ = fs::remove_file(&new);
            with_path(error, &file)
        })
    }

    /// If a plan or a response has had a secret, tells later ones that the nodes' files may have it.
    pub(crate) fn mark_secrets(&self) -> io::Result<()> {
        let is_due = plan::secret::any_declared() && !self.file(SECRETS_MARKER).exists();
        if is_due { self.write(SECRETS_MARKER, b"") } else { Ok(()) }
    }

    /// Writes a value as indented JSON.
    pub fn write_json(&self, name: &str, value: &impl Serialize) -> io::Result<()> {
        let mut text = serde_json::to_string_pretty(value).map_err(io::Error::other)?;
        text.push('\n');
        self.write(name, text.as_bytes())
    }

    /// Reads a value back; `None` if the file is missing or damaged (a killed run).
    pub fn read_json<T: DeserializeOwned>(&self, name: &str) -> Option<T> {
        serde_json::from_slice(&fs::read(self.file(name)).ok()?).ok()
    }

    /// Merges `added` into `review.json`, which the analysis includes in the results.
    pub fn add_review(&self, added: Review) -> io::Result<()> {
        if added == Review::default() {
            return Ok(());
        }
        let mut review: Review = self.read_json(Review::FILE).unwrap_or_default();
        review.checks.extend(added.checks);
        review.untested.extend(added.untested);
        review.notes.extend(added.notes);
        review.tasks.extend(added.tasks);
        review.tables.extend(added.tables);
        review.tests.extend(added.tests);
        self.write_json(Review::FILE, &review)
    }

    /// Opens a file to add lines to.
    pub fn append(&self, name: &str) -> io::Result<JsonLinesFile> {
        let file = self.file(name);
        match fs::OpenOptions::new().create(true).append(true).open(&file) {
            Ok(out) => Ok(JsonLinesFile { file, out }),
            Err(error) => Err(with_path(error, &file)),
        }
    }

    /// The values of a file of JSON lines; damaged lines (a killed run's last) are left out.
    pub fn read_lines<T: DeserializeOwned>(&self, name: &str) -> Vec<T> {
        let text = fs::read_to_string(self.file(name)).unwrap_or_default();
        text.lines().filter_map(|line| serde_json::from_str(line).ok()).collect()
    }

    /// Removes generated data, and the nodes' data (not their logs).
    pub fn remove_data(&self) {
        let _ = fs::remove_dir_all(self.file("data"));
        let Ok(nodes) = fs::read_dir(self.file("nodes")) else { return };
        for node in nodes.flatten() {
            let _ = fs::remove_dir_all(node.path().join("data"));
        }
    }

    /// Whether the run got as far as recording.
    pub fn has_history(&self) -> bool {
        let mut files = fs::read_dir(self.file("history")).into_iter().flatten().flatten();
        files.any(|file| file.path().extension().is_some_and(|extension| extension == "rec"))
    }

    /// If operations were recorded before a run failed, a hint that they can still be checked.
    pub fn salvage(&self) -> Option<String> {
        let count = Some(history::RecordStream::open(&self.path).ok()?.sent_count()).filter(|count| *count > 0)?;
        let path = short_path(&self.path);
        Some(format!(
            "the {count} operations recorded until then are intact, in {path}; check them with: assize check {}",
            shell_word(&path)
        ))
    }

    /// Marks the run as over by removing `owner`, the file with its process id. The users of its
    /// nodes can no longer enter the folder.
    pub fn close(&self) {
        let _ = fs::set_permissions(&self.path, fs::Permissions::from_mode(PRIVATE_MODE));
        let _ = fs::remove_file(self.file("owner"));
    }
}

/// A file of JSON lines. It is unbuffered, so that a kill loses none.
#[derive(Debug)]
pub struct JsonLinesFile {
    file: PathBuf,
    out: fs::File,
}

impl JsonLinesFile {
    /// Adds a line.
    pub fn push(&mut self, value: &impl Serialize) -> io::Result<()> {
        self.push_all(std::slice::from_ref(value)).map(drop)
    }

    /// Adds a line for each value, and returns the number of bytes written.
    pub fn push_all(&mut self, values: &[impl Serialize]) -> io::Result<usize> {
        let mut lines = Vec::new();
        for value in values {
            serde_json::to_writer(&mut lines, value).map_err(io::Error::other)?;
            lines.push(b'\n');
        }
        let lines = redact_file(&self.file, &lines);
        self.out.write_all(&lines).map_err(|error| with_path(error, &self.file))?;
        Ok(lines.len())
    }
}

/// The path for display: relative to the current folder, if it is below it.
pub fn short_path(path: &Path) -> String {
    let here = std::env::current_dir().ok().and_then(|here| here.canonicalize().ok());
    let short = here.and_then(|here| path.strip_prefix(here).ok().map(Path::to_path_buf));
    short.unwrap_or_else(|| path.to_path_buf()).display().to_string()
}

/// A node's main log, followed by those of its further programs.
pub fn node_logs(log: &Path) -> Vec<PathBuf> {
    let further = fs::read_dir(log.with_file_name("logs")).into_iter().flatten().flatten();
    let mut further: Vec<PathBuf> = further.map(|entry| entry.path()).collect();
    further.sort();
    [vec![log.to_path_buf()], further].concat()
}

/// How much of each line is shown at the end of a log.
pub(crate) const MAX_TAIL_CHARACTERS: usize = 400;

/// The last `count` lines of a log after byte `start`. A log may be huge, or invalid UTF-8.
pub fn log_tail(log: &Path, start: u64, count: usize) -> Vec<String> {
    const MAX_BYTES: u64 = 16 << 10;
    // Reads more than is shown, so that a secret across the start is seen whole.
    let read = || {
        let mut file = fs::File::open(log)?;
        let mut bytes = Vec::new();
        let length = file.metadata()?.len();
        file.seek(SeekFrom::Start(length.saturating_sub(2 * MAX_BYTES).max(start)))?;
        file.take(2 * MAX_BYTES).read_to_end(&mut bytes).map(|_| bytes)
    };
    let bytes = read().unwrap_or_default();
    let text = plan::secret::redact(&console::strip_ansi_codes(&String::from_utf8_lossy(&bytes)));
    let text = String::from_utf8_lossy(&text.as_bytes()[text.len().saturating_sub(MAX_BYTES as usize)..]);
    let lines: Vec<&str> = text.lines().filter(|line| !line.trim().is_empty()).collect();
    lines[lines.len().saturating_sub(count)..]
        .iter()
        .map(|line| line.chars().take(MAX_TAIL_CHARACTERS).collect())
        .collect()
}

/// The last output of a client program, as a suffix for an error message; `None` if there is none.
pub fn describe_client_log(run: &Path) -> Option<String> {
    let files = fs::read_dir(run.join("clients")).into_iter().flatten().flatten();
    let client_logs = files.filter(|file| file.file_name().to_string_lossy().starts_with('p'));
    let tail = client_logs.map(|file| log_tail(&file.path(), 0, 8)).find(|tail| !tail.is_empty())?;
    Some(format!("; the end of a client's log:\n  | {}", tail.join("\n  | ")))
}

fn with_path(error: io::Error, path: &Path) -> io::Error {
    base::io_error::at(Path::new(&short_path(path)), error)
}

fn file_name(plan: &str) -> String {
    // Nodes put Unix sockets below the folder, whose paths must be short.
    const MAX_BYTES: usize = 60;
    let allowed = |c: char| if c.is_alphanumeric() || c == '-' || c == '.' { c } else { '_' };
    let start = plan.char_indices().take(40).take_while(|(offset, _)| *offset < MAX_BYTES);
    start.map(|(_, c)| allowed(c)).collect()
}

fn point_latest(runs: &Path, folder: &Folder) -> io::Result<()> {
    let new = runs.join(format!(".latest-{}", std::process::id()));
    let _ = fs::remove_file(&new);
    let latest = runs.join("latest");
    std::os::unix::fs::symlink(folder.id(), &new)
        .and_then(|()| fs::rename(&new, &latest))
        .map_err(|error| with_path(error, &latest))
}

/// UTC as `20261121-104600`.
fn timestamp(now: SystemTime) -> String {
    let seconds = now.duration_since(SystemTime::UNIX_EPOCH).map(|span| span.as_secs()).unwrap_or_default();
    rfc3339(seconds).replace(['-', ':', 'Z'], "").replace('T', "-")
}

/// Seconds of the Unix epoch as `2026-11-21T10:46:00Z`.
pub fn rfc3339(seconds: u64) -> String {
    let timestamp = i64::try_from(seconds).ok().and_then(|seconds| jiff::Timestamp::from_second(seconds).ok());
    timestamp.unwrap_or(jiff::Timestamp::MAX).to_string()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_stamp_is_the_civil_date() {
        let at = |seconds| timestamp(SystemTime::UNIX_EPOCH + Duration::from_secs(seconds));
        assert_eq!(at(0), "19700101-000000");
        assert_eq!(at(951_782_399), "20000228-235959");
        assert_eq!(at(951_782_400), "20000229-000000");
        assert_eq!(at(1_795_257_960), "20261121-104600");
    }

    #[test]
    fn a_word_is_quoted_only_if_the_shell_would_change_it() {
        let words = ["runs/a-1.x", "my runs/a", "it's $HOME"].map(shell_word);
        assert_eq!(words, ["runs/a-1.x", "'my runs/a'", r#""it's "'$HOME'"#]);
    }

    #[test]
    fn a_new_folder_is_the_latest_and_removes_no_other() {
        let runs = tempfile::tempdir().expect("a folder");
        let mut made = Vec::new();
        for seed in 0..40 {
            let folder = Folder::create(runs.path(), "p/x", seed).expect("made");
            folder.write("run.json", b"{}").expect("written");
            folder.close();
            made.push(folder);
        }
        assert!(made.iter().all(|folder| folder.path().exists()));
        assert_eq!(Folder::open(&runs.path().join("latest")).expect("latest"), made[39]);
    }
}
