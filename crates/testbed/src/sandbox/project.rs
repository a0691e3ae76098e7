//! Finds the folders of the user's project, of which the nodes get private copies.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use sut::holds_runs;

use super::file_copy::{is_folder, sorted_names};

/// A folder with one of these is an environment of Python or conda.
const MARKS_OF_INSTALLATION: [&str; 2] = ["pyvenv.cfg", "conda-meta"];
/// A TOML file with a line that begins like this is a plan.
const MARKS_OF_PLAN: [&str; 4] = ["[system]", "[system.", "system", "extends"];
/// Everybody's files are there, so a plan in one of them says nothing about its subfolders.
const SHARED_FOLDERS: [&str; 3] = ["/tmp", "/var/tmp", "/dev/shm"];

/// The project, and the folders of the plans to which the paths in the settings lead. None of them lies in
/// another, and none is `/`.
pub fn project_folders(settings: &[(String, String)], current: &Path) -> Vec<PathBuf> {
    let candidates = [project_folder(settings, current), current];
    let mut all = Vec::from_iter(candidates.into_iter().find(|folder| folder.parent().is_some()).map(PathBuf::from));
    let of_nodes =
        settings.iter().filter(|(setting, _)| setting.starts_with("system.") || setting.starts_with("fixture."));
    let mut named = BTreeSet::from_iter(of_nodes.flat_map(|(_, text)| absolute_paths(text)));
    named.retain(|path| !all.iter().any(|project| path.starts_with(project)));
    let find = || BTreeSet::from_iter(named.iter().filter_map(|path| folder_of_plan(path)));
    for folder in sut::memo::remember(("folders of plans", &named), find) {
        if !all.iter().any(|known| folder.starts_with(known)) {
            all.retain(|known| !known.starts_with(&folder));
            all.push(folder);
        }
    }
    all
}

/// The current folder, its repository, or the folder above it to which a setting leads by `..`.
pub fn project_folder<'a>(settings: &[(String, String)], current: &'a Path) -> &'a Path {
    let to_repository = current.ancestors().position(is_repository);
    let in_plan = settings.iter().map(|(_, text)| steps_up(text, current)).max();
    current.ancestors().nth(to_repository.max(in_plan).unwrap_or(0)).unwrap_or(Path::new("/"))
}

fn is_repository(folder: &Path) -> bool {
    folder.join(".git").exists()
}

/// The existing files and folders that a setting names by full paths, or else their parents.
fn absolute_paths(text: &str) -> Vec<PathBuf> {
    let words = shlex::Shlex::new(text).chain([text.into()]).collect::<Vec<String>>();
    let parts = words.iter().flat_map(|word| word.split(|letter| "=:;&|<>()".contains(letter)));
    let real = |path: &Path| path.ancestors().take(2).find_map(|it| it.canonicalize().ok());
    parts.map(Path::new).filter(|path| path.is_absolute()).filter_map(real).collect()
}

/// The nearest folder at or above a path that has a plan, or the repository of that folder. The plan's own path
/// would not do, because a search and a replay read a copy of it.
fn folder_of_plan(path: &Path) -> Option<PathBuf> {
    let start = if path.is_dir() { path } else { path.parent()? };
    let is_shared = |folder: &Path| SHARED_FOLDERS.iter().any(|shared| folder == Path::new(shared));
    let mut folders = start.ancestors().take_while(|it| it.parent().is_some() && !is_shared(it));
    let folder = folders.find(|folder| has_plan(folder))?;
    Some(folder.ancestors().find(|it| it.parent().is_some() && is_repository(it)).unwrap_or(folder).into())
}

fn has_plan(folder: &Path) -> bool {
    let is_plan = |text: String| text.lines().any(|line| MARKS_OF_PLAN.iter().any(|mark| line.starts_with(mark)));
    let files = sorted_names(folder).into_iter().map(|name| folder.join(name));
    let mut candidates = files.filter(|file| file.extension().is_some_and(|ending| ending == "toml") && file.is_file());
    candidates.any(|file| fs::read_to_string(file).is_ok_and(is_plan))
}

/// How far above the current folder the paths in a setting lead by `..`.
fn steps_up(text: &str, current: &Path) -> usize {
    let words = text.split(|letter: char| letter.is_whitespace() || "'\"=:;&|<>()".contains(letter));
    let relative = words.map(Path::new).map(|path| path.strip_prefix(current).unwrap_or(path));
    relative.map(|path| path.iter().take_while(|name| *name == "..").count()).max().unwrap_or(0)
}

/// Whether a folder is an environment of Python or conda.
pub fn is_installation(folder: &Path) -> bool {
    MARKS_OF_INSTALLATION.iter().any(|mark| folder.join(mark).exists())
}

/// Whether it is a folder that a tool has made, and that is no part of the sources.
pub fn is_generated(path: &Path) -> bool {
    let is_cache = || path.ends_with(".git") || path.join("CACHEDIR.TAG").exists();
    is_folder(path) && (is_cache() || is_installation(path) || holds_runs(path))
}

/// Whether a path has packages, caches or results, and so no data of the application.
pub fn belongs_to_tool(path: &Path) -> bool {
    ["node_modules", ".coverage", "assize/snapshots"].iter().any(|name| path.ends_with(name)) || is_generated(path)
}
