//! Finds the files of this machine that the nodes need, and points commands at their copies.
//!
//! The file `/a/b` becomes `files/a/b` in a host's temporary folder, and commands run in the copy of
//! the current folder. So relative paths are unmodified, and absolute ones get a prefix.

use std::collections::BTreeSet;
use std::io;
use std::path::{Component, Path, PathBuf};

use sut::shell::quote_after;

/// Installed software and devices are the host's own, and are copied only if `ssh.copy` says so.
const SYSTEM_FOLDERS: [&str; 15] = [
    "/bin", "/boot", "/dev", "/etc", "/lib", "/lib64", "/nix", "/opt", "/proc", "/run", "/sbin", "/snap", "/sys",
    "/usr", "/var",
];
const MAX_FILES: usize = 100_000;

/// The files that are copied to every host.
#[derive(Default)]
pub(crate) struct PlanFiles {
    /// The current folder.
    pub current: PathBuf,
    /// The files and folders that the plan names.
    pub named: BTreeSet<PathBuf>,
    /// All files and folders to create.
    pub all: BTreeSet<PathBuf>,
    pub bytes: u64,
}

impl PlanFiles {
    /// The files that are named in `texts`, and all that is in `listed` except run folders.
    pub fn find(current: PathBuf, texts: &[String], listed: &[String]) -> io::Result<PlanFiles> {
        let mut files = PlanFiles { current, ..PlanFiles::default() };
        let words = texts.iter().flat_map(|text| shell_words(text).into_iter().chain([literal_word(text)]));
        for (_, path) in words.flat_map(|word| candidates(&word)) {
            let full = files.resolve(&path);
            let is_nearby = files.current.parent().is_some() && full.starts_with(&files.current);
            if full.is_file() && (is_nearby || !SYSTEM_FOLDERS.iter().any(|folder| full.starts_with(folder))) {
                files.add_named(&path)?;
            }
        }
        listed.iter().try_for_each(|path| files.add_named(path))?;
        Ok(files)
    }

    /// A shell command in which the absolute paths of copied files begin with `root`.
    pub fn relocate_command(&self, command: &str, root: &Path) -> String {
        self.insert_root(command, &shell_words(command), |before| quote_after(before, &root.to_string_lossy()))
    }

    /// Prefixes the paths of copied files with `root` in an argument or a variable's value.
    pub fn relocate_word(&self, word: &str, root: &Path) -> String {
        self.insert_root(word, &[literal_word(word)], |_| root.display().to_string())
    }

    /// Prefixes the paths of copied files with `root` in a config file.
    pub fn relocate_text(&self, text: &str, root: &Path) -> String {
        let words = |line| [shell_words(line), vec![literal_word(line)]].concat();
        text.split_inclusive('\n')
            .map(|line| self.insert_root(line, &words(line), |_| root.display().to_string()))
            .collect()
    }

    fn insert_root(&self, text: &str, words: &[Word], root_after: impl Fn(&str) -> String) -> String {
        let is_copied = |path: &str| self.named.iter().any(|named| self.resolve(path).starts_with(named));
        let paths = words.iter().flat_map(candidates).filter(|(_, path)| path.starts_with('/') && is_copied(path));
        let mut relocated = text.to_string();
        for offset in BTreeSet::from_iter(paths.map(|(offset, _)| offset)).into_iter().rev() {
            relocated.insert_str(offset, &root_after(&text[..offset]));
        }
        relocated
    }

    fn add_named(&mut self, path: &str) -> io::Result<()> {
        // `a/../b` is found only if `a` exists.
        if let Some((before, _)) = path.split_once("/../") {
            self.all.extend(Some(self.resolve(before)).filter(|folder| folder.is_dir()));
        }
        self.named.insert(self.resolve(path));
        self.add(self.resolve(path))
    }

    fn add(&mut self, path: PathBuf) -> io::Result<()> {
        let metadata = path.metadata().map_err(|error| base::io_error::at(&path, error))?;
        if self.all.len() >= MAX_FILES {
            return Err(io::Error::other(format!("there are more than {MAX_FILES} files")));
        }
        if metadata.is_file() && self.all.insert(path.clone()) {
            self.bytes += metadata.len();
        } else if metadata.is_dir() {
            for entry in path.read_dir().map_err(|error| base::io_error::at(&path, error))? {
                let inner = entry?.path();
                let is_run = inner.join("run.json").exists() && inner.join("plan.toml").exists();
                if inner.exists() && !is_run && !inner.ends_with(".git") {
                    self.add(inner)?;
                }
            }
            self.all.insert(path);
        }
        Ok(())
    }

    /// The absolute path without `.` and `..`.
    fn resolve(&self, path: &str) -> PathBuf {
        let mut resolved = PathBuf::new();
        for part in self.current.join(path).components() {
            match part {
                Component::ParentDir => _ = resolved.pop(),
                part => resolved.push(part),
            }
        }
        resolved
    }
}

/// The characters of a word without its quotes, each with its offset in the text.
type Word = Vec<(usize, char)>;

fn literal_word(text: &str) -> Word {
    text.trim_end_matches(['\r', '\n']).char_indices().collect()
}

fn shell_words(command: &str) -> Vec<Word> {
    let mut words = Vec::new();
    let mut word = Word::new();
    let mut quote = None;
    let mut characters = command.char_indices();
    while let Some((offset, c)) = characters.next() {
        match (quote, c) {
            (Some(open), _) if c == open => quote = None,
            (None, '\'' | '"') => quote = Some(c),
            (None | Some('"'), '\\') => word.extend(characters.next().map(|(_, escaped)| (offset, escaped))),
            (None, _) if c.is_whitespace() || ";&|<>()`".contains(c) => words.push(std::mem::take(&mut word)),
            _ => word.push((offset, c)),
        }
    }
    words.push(word);
    words
}

/// The possible paths in a word, with their offsets: the whole word, and each part of `--a=b:c`.
fn candidates(word: &Word) -> Vec<(usize, String)> {
    let parts = word.split(|(_, c)| "=:,".contains(*c)).chain([&word[..]]);
    parts.filter_map(|part| Some((part.first()?.0, part.iter().map(|(_, c)| c).collect()))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn named_files_are_copied_and_their_absolute_paths_relocated() {
        let folder = tempfile::tempdir().unwrap();
        let top = folder.path().to_str().unwrap();
        for file in ["work/a.py", "work/unnamed", "it's here/b c", "lib/deep/d", "lib/.git/e"] {
            std::fs::create_dir_all(folder.path().join(file).parent().unwrap()).unwrap();
            std::fs::write(folder.path().join(file), "x").unwrap();
        }
        let command =
            format!(r#"/bin/sh a.py {top}/it\'s\ here/b\ c --x="{top}/it's here/b c" -p /usr:{top}/lib/new {top}"#);
        let files =
            PlanFiles::find(folder.path().join("work"), std::slice::from_ref(&command), &["../lib".into()]).unwrap();
        let copied = files.all.iter().filter(|path| path.is_file()).map(|path| path.strip_prefix(top).unwrap());
        assert_eq!(Vec::from_iter(copied), ["it's here/b c", "lib/deep/d", "work/a.py"].map(Path::new));
        assert_eq!(
            files.relocate_command(&command, Path::new("/R R")).replace(top, "/top"),
            r#"/bin/sh a.py /R\ R/top/it\'s\ here/b\ c --x="/R R/top/it's here/b c" -p /usr:/R\ R/top/lib/new /top"#
        );
        let config = files.relocate_text(&format!("# it's a file\ninclude \"{top}/lib/deep/d\"\n"), Path::new("/R"));
        assert_eq!(config.replace(top, "/top"), "# it's a file\ninclude \"/R/top/lib/deep/d\"\n");
    }
}
