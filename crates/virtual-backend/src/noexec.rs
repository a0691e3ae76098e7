//! Explains a `noexec` mount, of which a program's log says only "Permission denied".

use std::path::Path;

use rustix::fs::StatVfsMountFlags;

/// The cause and the remedy, if no program in a node's folder can be executed.
pub(crate) fn node_folder_hint(folder: &Path) -> Option<String> {
    // A first start that is saved runs in the cache.
    hint(folder, "move the runs with `--runs`, or the cache with `XDG_CACHE_HOME`")
}

/// The same for the current folder, in which a plan's programs usually are.
pub(crate) fn project_hint() -> Option<String> {
    hint(&std::env::current_dir().ok()?, "move the project")
}

fn hint(folder: &Path, remedy: &str) -> Option<String> {
    let is_noexec = rustix::fs::statvfs(folder).ok()?.f_flag.contains(StatVfsMountFlags::NOEXEC);
    is_noexec.then(|| format!("`{}` is mounted `noexec`, so no program in it can start; {remedy}", folder.display()))
}
