//! Finds the files that a snapshot depends on: those that its settings name, and those that the
//! project's scripts among them name in turn.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use base::Fingerprint;

/// A larger file is known by its size and its time, because reading it would delay each run.
const MAX_READ_BYTES: u64 = 1 << 20;
/// These hold results, or more files than each run could look at.
const SKIPPED_FOLDERS: [&str; 4] = ["__pycache__", "node_modules", "runs", "target"];

/// A fingerprint of each file.
pub type FileVersions = BTreeMap<PathBuf, u64>;

/// Where the words of commands are looked up. All paths are canonical.
pub(super) struct InputSearch {
    pub current_folder: PathBuf,
    /// The folder of all snapshots. Its parent counts as a part of the project.
    pub snapshots: PathBuf,
    /// Those of `system.path` and `PATH`.
    pub program_folders: Vec<PathBuf>,
}

impl InputSearch {
    /// The files that these settings lead to.
    pub fn versions<'t>(&self, settings: impl Iterator<Item = &'t str>) -> FileVersions {
        let mut found = FileVersions::new();
        for word in settings.flat_map(words) {
            self.add_named(&self.current_folder.join(word), &mut found);
            let mut programs = self.program_folders.iter().map(|folder| folder.join(word));
            if let Some(program) = programs.find(|path| path.is_file()) {
                self.add_named(&program, &mut found);
            }
        }
        found
    }

    fn add_named(&self, path: &Path, found: &mut FileVersions) {
        let Ok(path) = path.canonicalize() else { return };
        let Some(script) = self.add(&path, found).filter(|_| self.is_in_project(&path)) else { return };
        for word in words(&script) {
            // `$(dirname "$0")/schema.sql` leaves a word that looks absolute.
            let beside = path.with_file_name(word.trim_start_matches('/'));
            for named in [self.current_folder.join(word), beside] {
                if named.canonicalize().is_ok_and(|named| self.is_in_project(&named)) {
                    self.add_named(&named, found);
                }
            }
        }
    }

    /// Adds a file, or the files in a folder. Returns the text of a small file that is new.
    fn add(&self, path: &Path, found: &mut FileVersions) -> Option<String> {
        let metadata = path.metadata().ok()?;
        if metadata.is_dir() && !path.is_symlink() && self.may_hold_inputs(path) {
            for entry in fs::read_dir(path).ok()?.flatten() {
                self.add(&entry.path(), found);
            }
        }
        if !metadata.is_file() || found.contains_key(path) || path.starts_with("/proc") || path.starts_with("/sys") {
            return None;
        }
        let content = (metadata.len() <= MAX_READ_BYTES).then(|| fs::read(path).ok()).flatten();
        let by_time = || Fingerprint::of(&(metadata.len(), metadata.mtime(), metadata.mtime_nsec()));
        found.insert(path.into(), content.as_ref().map_or_else(by_time, Fingerprint::of));
        String::from_utf8(content?).ok()
    }

    fn may_hold_inputs(&self, folder: &Path) -> bool {
        let name = folder.file_name().unwrap_or_default().to_string_lossy();
        let is_skipped = name.starts_with('.') || SKIPPED_FOLDERS.contains(&&*name);
        let is_whole_project = self.current_folder.starts_with(folder) || self.snapshots.starts_with(folder);
        self.is_in_project(folder) && !is_skipped && !is_whole_project
    }

    fn is_in_project(&self, path: &Path) -> bool {
        let roots = [Some(&*self.current_folder), self.snapshots.parent()];
        let mut roots = roots.into_iter().flatten().filter(|root| root.parent().is_some());
        roots.any(|root| path.starts_with(root)) && !path.starts_with(&self.snapshots)
    }
}

/// The words that may be paths. That of `migrations/*.sql` is its folder.
fn words(text: &str) -> impl Iterator<Item = &str> {
    let is_delimiter = |letter: char| letter.is_whitespace() || "'\"`=;:,&|<>()[]{}@*".contains(letter);
    text.split(is_delimiter).filter(|word| !word.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_found_through_commands_scripts_and_folders() {
        let folder = tempfile::tempdir().unwrap();
        let root = folder.path().canonicalize().unwrap();
        let script = "cd .; cat migrations/*.sql \"$(dirname \"$0\")/seed.sql\"; ls runs kept";
        let others = ["migrations/1.sql", "db/seed.sql", "bin/server", "runs/log", "kept/a/data", "README"];
        for (name, text) in others.map(|name| (name, "")).into_iter().chain([("db/setup.sh", script)]) {
            fs::create_dir_all(root.join(name).parent().unwrap()).unwrap();
            fs::write(root.join(name), text).unwrap();
        }
        let search = InputSearch {
            current_folder: root.clone(),
            snapshots: root.join("kept"),
            program_folders: vec![root.join("bin")],
        };
        let found = search.versions(["server --port={port}", "sh db/setup.sh"].into_iter());
        let expected = ["bin/server", "db/seed.sql", "db/setup.sh", "migrations/1.sql"];
        assert_eq!(Vec::from_iter(found.into_keys()), expected.map(|name| root.join(name)));
    }
}
