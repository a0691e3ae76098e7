//! Finds the user's project, which must look the same to programs in every checkout, and which nodes must not
//! change.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};
use std::{fs, io};

use deployments::compose::holds_runs;
use runner::RunPlan;
use sut::shell::quote_after;
use sut::{RunError, Transport};
use tracer::World;

use crate::file_copy::{is_folder, sorted_names};

/// The start of 2030: later than any real file, and earlier than the default `virtual.date`.
const MODIFIED_SINCE_EPOCH: Duration = Duration::from_secs(1_893_456_000);
/// A folder with one of these is an environment of Python or conda.
const MARKS_OF_INSTALLATION: [&str; 2] = ["pyvenv.cfg", "conda-meta"];
/// A TOML file with a line that begins like this is a plan.
const MARKS_OF_PLAN: [&str; 4] = ["[system]", "[system.", "system", "extends"];
/// Everybody's files are there, so a plan in one of them says nothing about its subfolders.
const SHARED_FOLDERS: [&str; 3] = ["/tmp", "/var/tmp", "/dev/shm"];

/// The time of the project's sources, since the epoch. `date` is `virtual.date`.
pub(crate) fn time_of_sources(date: Option<SystemTime>) -> Duration {
    let start = date.and_then(|date| date.duration_since(SystemTime::UNIX_EPOCH).ok());
    start.unwrap_or(Duration::MAX).min(MODIFIED_SINCE_EPOCH)
}

pub(crate) fn isolate(world: &mut World, plan: &RunPlan, date: Option<SystemTime>) -> io::Result<()> {
    // Containers have paths of their own, and coverage data must name the real files.
    if plan.system.transport() == Transport::Containers || plan.settings.has("coverage") {
        return Ok(());
    }
    let Ok(current) = std::env::current_dir() else { return Ok(()) };
    let project = project_folder(&plan.settings.texts(), &current);
    let path = project.to_string_lossy();
    let mut spellings = Vec::from(["", "'", "\""].map(|quote| quote_after(quote, &path)));
    spellings.push(path.into_owned());
    world.isolate_from_checkout(project, &spellings, SystemTime::UNIX_EPOCH + time_of_sources(date))
}

/// The folders of which the nodes get private copies: the project, and those of the plans to which the paths in
/// the settings lead. None of them lies in another.
pub(crate) fn private_folders(plan: &RunPlan) -> Result<Vec<PathBuf>, RunError> {
    let current = std::env::current_dir()?;
    let texts = plan.settings.texts();
    let candidates = [project_folder(&texts, &current), &current];
    let Some(project) = candidates.into_iter().find(|folder| folder.parent().is_some()) else {
        let text = "the nodes get a private copy of the current folder, which cannot be `/`; start assize in another";
        return Err(RunError::Unavailable(text.into()));
    };
    let of_nodes =
        texts.iter().filter(|(setting, _)| setting.starts_with("system.") || setting.starts_with("fixture."));
    let mut named = BTreeSet::from_iter(of_nodes.flat_map(|(_, text)| absolute_paths(text)));
    named.retain(|path| !path.starts_with(project));
    let find = || BTreeSet::from_iter(named.iter().filter_map(|path| folder_of_plan(path)));
    let mut all = vec![project.to_path_buf()];
    for folder in sut::memo::remember(("folders of plans", &named), find) {
        if !all.iter().any(|known| folder.starts_with(known)) {
            all.retain(|known| !known.starts_with(&folder));
            all.push(folder);
        }
    }
    Ok(all)
}

fn project_folder<'a>(settings: &[(String, String)], current: &'a Path) -> &'a Path {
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

pub(crate) fn is_installation(folder: &Path) -> bool {
    MARKS_OF_INSTALLATION.iter().any(|mark| folder.join(mark).exists())
}

/// Whether it is a folder that a tool has made, and that is no part of the sources.
pub(crate) fn is_generated(path: &Path) -> bool {
    let is_cache = || path.ends_with(".git") || path.join("CACHEDIR.TAG").exists();
    is_folder(path) && (is_cache() || is_installation(path) || holds_runs(path))
}
