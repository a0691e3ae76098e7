//! Shows the project at a fixed path. Programs copy paths to the heap, whose layout decides when an
//! allocator wakes its threads, and in which order Python goes through a set of objects.
//!
//! The real path stays valid. The folders above the fixed one link to what lies around the project, so
//! that `../library` is found. They are read-only, because each program has its own.

use std::io;
use std::path::{Path, PathBuf};

use crate::data::{HOME, Program};

pub(crate) const FIXED_PATH: &str = "/srv/path/to/your/project";
/// The first name of [`FIXED_PATH`] below [`HOME`].
const MOUNT_POINT: &str = "path";

/// Each start of a program pays for them.
const MAX_LINKS_PER_FOLDER: usize = 1_000;
/// Programs have their own of these.
pub(crate) const PRIVATE_FOLDERS: [&str; 3] = ["/tmp", "/dev/shm", HOME];

pub(crate) struct ProjectPath {
    pub real: PathBuf,
    /// How commands may write the real path.
    spellings: Vec<String>,
    /// The target and the path of each link above the project.
    pub links: Vec<(PathBuf, PathBuf)>,
    /// In the run folder, until this is dropped.
    mount_point: PathBuf,
}

impl ProjectPath {
    /// `None` for a folder that cannot be moved, such as `/tmp`.
    pub fn new(real: &Path, spellings: &[String], run_folder: &Path) -> io::Result<Option<ProjectPath>> {
        if PRIVATE_FOLDERS.iter().any(|folder| Path::new(folder).starts_with(real)) {
            return Ok(None);
        }
        let mount_point = run_folder.join(MOUNT_POINT);
        std::fs::create_dir_all(&mount_point)?;
        Ok(Some(ProjectPath { real: real.into(), spellings: spellings.into(), links: links_above(real), mount_point }))
    }

    /// The fixed path and the folders above it, up to the mount point.
    pub fn fixed_folders() -> impl Iterator<Item = &'static Path> {
        Path::new(FIXED_PATH).ancestors().take_while(|folder| *folder != Path::new(HOME))
    }

    /// The path on this machine of one that a program has used.
    pub fn to_real(&self, path: PathBuf) -> PathBuf {
        let mut folders = ProjectPath::fixed_folders().zip(self.real.ancestors());
        folders.find_map(|(fixed, real)| replace_prefix(&path, fixed, real)).unwrap_or(path)
    }

    pub fn rewrite_program(&self, program: &Program) -> Program {
        let to_fixed = |path: &Path| replace_prefix(path, &self.real, Path::new(FIXED_PATH)).unwrap_or(path.into());
        Program {
            program: to_fixed(&program.program),
            args: program.args.iter().map(|argument| self.rewrite(argument)).collect(),
            env: program.env.iter().map(|(name, value)| (name.clone(), self.rewrite(value))).collect(),
            dir: to_fixed(&program.dir),
            log: program.log.clone(),
        }
    }

    /// Replaces the real path in a command, a variable or a configuration file.
    pub fn rewrite(&self, text: &str) -> String {
        let mut rewritten = String::new();
        let mut copied = 0;
        for (start, _) in text.match_indices('/') {
            let begins_word = text[..start].chars().next_back().is_none_or(is_delimiter);
            if start >= copied
                && begins_word
                && let Some(rest) = self.strip_real_path(&text[start..])
            {
                rewritten.extend([&text[copied..start], FIXED_PATH]);
                copied = text.len() - rest.len();
            }
        }
        rewritten + &text[copied..]
    }

    fn strip_real_path<'t>(&self, text: &'t str) -> Option<&'t str> {
        let rest = self.spellings.iter().find_map(|spelling| text.strip_prefix(spelling.as_str()))?;
        // `/app` may as well be the path of a URL.
        let is_ambiguous = self.real.parent() == Some(Path::new("/"));
        let is_project = match rest.strip_prefix('/') {
            Some(below) if is_ambiguous => {
                let file = below.split(is_delimiter).next()?;
                !file.is_empty() && self.real.join(file).exists()
            }
            Some(_) => true,
            None => !is_ambiguous && rest.chars().next().is_none_or(is_delimiter) && !self.begins_with_sibling(text),
        };
        is_project.then_some(rest)
    }

    /// Whether the text names a folder like `shop copy`, beside the project `shop`.
    fn begins_with_sibling(&self, text: &str) -> bool {
        let ends = text.match_indices(|letter| letter == '/' || is_delimiter(letter)).map(|(end, _)| end);
        let mut paths = ends.chain([text.len()]).map(|end| Path::new(&text[..end]));
        let is_longer = |path: &Path| path.as_os_str().len() > self.real.as_os_str().len();
        paths.any(|path| is_longer(path) && path.parent() == self.real.parent() && path.exists())
    }
}

impl Drop for ProjectPath {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir(&self.mount_point);
    }
}

fn links_above(project: &Path) -> Vec<(PathBuf, PathBuf)> {
    let mut links = Vec::new();
    for (fixed, real) in ProjectPath::fixed_folders().zip(project.ancestors()).skip(1) {
        if real == Path::new("/tmp") {
            break;
        }
        let entries = real.read_dir().into_iter().flatten().flatten().take(MAX_LINKS_PER_FOLDER);
        links.extend(entries.map(|entry| (entry.path(), fixed.join(entry.file_name()))));
    }
    links
}

fn replace_prefix(path: &Path, old: &Path, new: &Path) -> Option<PathBuf> {
    Some(new.iter().chain(path.strip_prefix(old).ok()?).collect())
}

fn is_delimiter(letter: char) -> bool {
    letter.is_whitespace() || "'\"`=:;,&|<>()".contains(letter)
}
