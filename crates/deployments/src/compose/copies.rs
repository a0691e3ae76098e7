//! Finds the host paths that services could change. A run mounts copies of them.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use crate::compose::isolation::{bound_folder, host_path};
use crate::compose::project::ComposeProject;

/// The outermost paths that need a copy. That includes a read-only folder with one of `sockets`, which a service could
/// still reach, unless the plan has had to allow that mount.
pub fn paths_to_copy(project: &ComposeProject, sockets: &[PathBuf]) -> Vec<PathBuf> {
    let has_socket = |source: &Path| {
        let folder = resolve_path(source);
        sockets.iter().any(|socket| socket.starts_with(&folder)) && host_path(source, false).is_none()
    };
    let mounts: Vec<_> = project.services.values().flat_map(|service| service.bind_mounts()).collect();
    // Docker would create a missing path, even for a read-only mount.
    let changed = mounts.iter().filter(|mount| mount.writable || !mount.source.exists() || has_socket(&mount.source));
    let changed = changed.map(|mount| &*mount.source);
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
