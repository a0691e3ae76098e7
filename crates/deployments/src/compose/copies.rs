//! Finds the host paths that services could change. A run mounts copies of them.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use crate::compose::isolation::bound_folder;
use crate::compose::project::ComposeProject;

/// The outermost paths that need a copy.
pub fn paths_to_copy(project: &ComposeProject) -> Vec<PathBuf> {
    let mounts: Vec<_> = project.services.values().flat_map(|service| service.bind_mounts()).collect();
    // Docker would create a missing path, even for a read-only mount.
    let changed = mounts.iter().filter(|mount| mount.writable || !mount.source.exists()).map(|mount| &*mount.source);
    let bound = project.resources("volumes").filter_map(|(_, volume)| bound_folder(volume));
    let mut paths: BTreeSet<PathBuf> = changed.chain(bound).map(resolve_path).collect();
    // The plan reader has rejected all devices except harmless ones such as /dev/null.
    paths.retain(|path| !path.starts_with("/dev") || !path.exists());
    // A service that reads a folder of the project must see what others write below it.
    let folder = resolve_path(project.source.folder());
    let read = mounts.iter().map(|mount| resolve_path(&mount.source)).filter(|path| path.starts_with(&folder));
    paths.extend(Vec::from_iter(read.filter(|path| paths.iter().any(|written| written.starts_with(path)))));
    let is_outermost = |path: &&PathBuf| !path.ancestors().skip(1).any(|ancestor| paths.contains(ancestor));
    paths.iter().filter(is_outermost).cloned().collect()
}

/// The path without symbolic links and `..`, which could lead out of a copy. It need not exist.
pub fn resolve_path(path: &Path) -> PathBuf {
    let mut resolved = PathBuf::from("/");
    for part in path.components() {
        match part {
            std::path::Component::ParentDir => drop(resolved.pop()),
            _ => resolved.push(part),
        }
        resolved = resolved.canonicalize().unwrap_or(resolved);
    }
    resolved
}

/// Whether it is the folder of a run or of runs, or assize's cache.
pub fn holds_runs(path: &Path) -> bool {
    if !path.symlink_metadata().is_ok_and(|file| file.is_dir()) {
        return path.ends_with("latest") && leads_to_run(path);
    }
    let has_latest = ["latest", "explore/latest", "suites/latest"].iter().any(|link| leads_to_run(&path.join(link)));
    has_latest
        || (path.join("run.json").exists() && path.join("events.jsonl").exists())
        || (path.ends_with("runs") && path.read_dir().into_iter().flatten().next().is_none())
        || (path.ends_with("assize") && path.join("images").exists())
}

/// Whether it is a link to a name like `20261121-104600-plan-1`, which may be gone.
fn leads_to_run(link: &Path) -> bool {
    let name = link.read_link().unwrap_or_default().to_string_lossy().replace(|c: char| c.is_ascii_digit(), "0");
    name.starts_with("00000000-000000-") && name.ends_with('0')
}
