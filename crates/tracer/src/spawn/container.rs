//! Computes the mounts of a container: a program with a root folder of its own.
//!
//! The kernel provides the mounts and the pid namespace. It knows only one user, so the tracer's
//! identities and its disk emulate the others. Its network answers DNS queries for the peers.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use super::mounts::Mount;
use crate::data::{Container, ContainerMount};

/// As under `docker-init`, which itself has started a few threads.
pub(crate) const PID_BELOW_INIT: u32 = 7;
const DEVICES: [&str; 6] = ["/dev/full", "/dev/null", "/dev/random", "/dev/tty", "/dev/urandom", "/dev/zero"];
const PROCESSORS: &str = "/sys/devices/system/cpu";
const LINKS: [(&str, &str); 6] = [
    ("/dev/fd", "/proc/self/fd"),
    ("/dev/stdin", "/proc/self/fd/0"),
    ("/dev/stdout", "/proc/self/fd/1"),
    ("/dev/stderr", "/proc/self/fd/2"),
    ("/dev/ptmx", "pts/ptmx"),
    ("/dev/core", "/proc/kcore"),
];

/// The folders of a container that are in memory.
pub(crate) fn tmpfs_mounts(container: &Container) -> impl Iterator<Item = ContainerMount> {
    let own = container.mounts.iter().filter(|mount| mount.source.is_none()).cloned();
    standard_tmpfs_mounts().into_iter().chain(own)
}

fn standard_tmpfs_mounts() -> Vec<ContainerMount> {
    let processors = Path::new(PROCESSORS).is_dir().then_some(PROCESSORS);
    ["/dev", "/dev/shm"].into_iter().chain(processors).map(|path| ContainerMount::new(None, path, false)).collect()
}

/// Some runtimes count the folders of the processors. The tracer supplies the text of the lists.
fn one_processor() -> Vec<Mount> {
    let folder = Path::new(PROCESSORS);
    let lists = ["online", "possible", "present"].map(|name| Mount::File(folder.join(name)));
    lists.into_iter().chain([Mount::Folder(folder.join("cpu0"))]).collect()
}

/// These paths are resolved on this machine, where a link of a container could lead anywhere.
pub(super) fn refuse_links(container: &Container, run_folder: &Path) -> io::Result<()> {
    let sources = container.mounts.iter().filter_map(|mount| Some((mount.source.clone()?, &*mount.target)));
    let standard = ["dev", "proc", "sys"].map(|name| (container.root.join(name), Path::new(name)));
    for (path, target) in sources.chain(standard).filter(|(path, _)| path.starts_with(run_folder)) {
        if path.ancestors().take_while(|it| *it != run_folder).any(Path::is_symlink) {
            return Err(io::Error::other(format!("its mount `{}` is behind a symbolic link", target.display())));
        }
    }
    Ok(())
}

/// The sources are opened before the root changes, and attached after it. So the kernel resolves the
/// image's symbolic links, and none leads out of the container.
pub(super) fn mounts(container: &Container, working_folder: &Path) -> Vec<Mount> {
    let root = &container.root;
    let all = all_mounts(container);
    let mut steps = vec![Mount::Bind(root.clone(), root.clone()), Mount::Proc, Mount::Sysfs];
    for (slot, mount) in all.values().enumerate() {
        if let Some(source) = &mount.source {
            steps.push(Mount::Open(source.clone(), slot));
        }
    }
    steps.push(Mount::Root(root.clone()));
    // Docker adds these to each image. Programs look for the first to choose their settings.
    steps.extend([Mount::File("/.dockerenv".into()), Mount::Folder("/etc".into())]);
    steps.push(Mount::Link("/proc/mounts".into(), "/etc/mtab".into()));
    for (slot, mount) in all.into_values().enumerate() {
        steps.extend(attach(mount, slot));
    }
    steps.extend([Mount::Folder("/dev/pts".into()), Mount::Terminals]);
    steps.extend(one_processor());
    steps.extend(LINKS.map(|(link, target)| Mount::Link(target.into(), link.into())));
    steps.extend(create_folders(working_folder));
    if container.is_read_only {
        steps.push(Mount::ReadOnly { target: "/".into(), with_submounts: false });
    }
    steps
}

/// By their targets: a later mount replaces an earlier one, and folders come before what is in them.
fn all_mounts(container: &Container) -> BTreeMap<PathBuf, ContainerMount> {
    let bind = |path: &str, is_read_only| ContainerMount::new(Some(path.into()), path, is_read_only);
    let devices = DEVICES.into_iter().filter(|device| Path::new(device).exists());
    let mut all = vec![bind("/proc", false), bind("/sys", true)];
    all.extend(standard_tmpfs_mounts());
    all.extend(devices.map(|device| bind(device, false)));
    all.extend_from_slice(&container.mounts);
    all.into_iter().map(|mount| (mount.target.clone(), mount)).collect()
}

/// Creates a mount point, and mounts on it.
fn attach(ContainerMount { source, target, is_read_only, .. }: ContainerMount, slot: usize) -> Vec<Mount> {
    let mut steps = target.parent().map(create_folders).unwrap_or_default();
    steps.extend(match source {
        None => [Mount::Folder(target.clone()), Mount::Tmpfs(target.clone())],
        Some(source) if source.is_dir() => [Mount::Folder(target.clone()), Mount::Attach(slot, target.clone())],
        Some(_) => [Mount::File(target.clone()), Mount::Attach(slot, target.clone())],
    });
    if is_read_only {
        steps.push(Mount::ReadOnly { target, with_submounts: true });
    }
    steps
}

/// As `mkdir -p`.
fn create_folders(path: &Path) -> Vec<Mount> {
    let mut steps: Vec<Mount> = path.ancestors().map(|folder| Mount::Folder(folder.into())).collect();
    steps.reverse();
    steps
}
