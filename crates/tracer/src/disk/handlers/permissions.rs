//! Refuses the calls that the owners and modes of files forbid in a container, or on a node that root runs
//! as another user.
//!
//! The kernel would allow them, because programs may really override all modes. The tracer checks a
//! file and its folder, but not the folders above, nor reads of installed programs and libraries.

use std::path::{Component, Path, PathBuf};

use libc::{F_OK, R_OK, W_OK, X_OK};
use rustix::fs::{FileType, OFlags, StatVfsMountFlags};
use rustix::io::Errno;

use super::arguments::PathArgument;
use crate::arch::nr;
use crate::data::HOME;
use crate::disk::Storage;
use crate::identity::{CAP_DAC_OVERRIDE, Credentials};
use crate::kernel::ThreadPath;
use crate::project::{PRIVATE_FOLDERS, ProjectPath};
use crate::syscall::Syscall;

const UNCHECKED: [&str; 3] = ["/proc", "/sys", "/dev"];
/// POSIX shared memory and named semaphores are checked like other files.
const SHARED_MEMORY: &str = "/dev/shm";
/// Outside containers, the other devices and the kernel's settings are those of the machine.
const UNCHECKED_ON_HOST: [&str; 6] = ["/proc", "/dev/fd", "/dev/pts", "/dev/stderr", "/dev/stdin", "/dev/stdout"];
const KERNEL_SETTINGS: &str = "/proc/sys";
const NODE_FOLDERS: &str = "/srv/nodes";
const READABLE: [&str; 2] = ["/usr", "/lib"];

/// What a call does with a path.
#[derive(Clone, Copy)]
enum PathUse {
    /// Needs these of `R_OK`, `W_OK` and `X_OK`.
    Access(i32),
    /// The same, and creates the file if it is missing.
    OpenOrCreate(i32),
    /// Makes it the working folder.
    Enter,
    Create,
    Remove,
    Replace,
}

/// Fails if the thread is in a container, and its user may not make its call.
pub(crate) fn check_permissions(call: &Syscall, storage: &mut Storage) -> Result<(), Errno> {
    let Some(credentials) = call.credentials() else { return Ok(()) };
    if credentials.has(CAP_DAC_OVERRIDE) {
        return Ok(());
    }
    let is_checked = |path: &Path| !is_below(path, &UNCHECKED) || path.starts_with(SHARED_MEMORY);
    check_paths(call, storage, credentials, &is_checked)
}

/// Fails if a thread outside containers, which really is root, could not make its call as this user.
pub(crate) fn check_permissions_on_host(
    call: &Syscall,
    storage: &mut Storage,
    credentials: &Credentials,
    run_folder: &Path,
) -> Result<(), Errno> {
    let is_checked = |path: &Path| {
        let may_lead_elsewhere = path.components().any(|part| part == Component::ParentDir);
        let is_own = is_below(path, &UNCHECKED_ON_HOST) || path.starts_with(run_folder) || is_private(path);
        may_lead_elsewhere || path.starts_with(KERNEL_SETTINGS) || !is_own
    };
    check_paths(call, storage, credentials, &is_checked)?;
    let Some((argument, flags)) = PathArgument::changed_file(call) else { return Ok(()) };
    let file = checked_path(call, argument, &is_checked).and_then(|_| argument.open(call, flags));
    let Some(stat) = file.and_then(|file| rustix::fs::fstat(file).ok()) else { return Ok(()) };
    let changes_mode = matches!(call.number, nr::SYS_chmod | nr::SYS_fchmod | nr::SYS_fchmodat | nr::SYS_fchmodat2);
    let is_allowed =
        storage.acts_as_owner(credentials, &stat) || (!changes_mode && storage.may_write(credentials, &stat));
    if is_allowed { Ok(()) } else { Err(Errno::PERM) }
}

/// The file or folder that a call is about to change in vain, because it is on a read-only mount.
pub(crate) fn read_only_target(call: &Syscall) -> Option<PathBuf> {
    let changes = |path_use: &PathUse| match *path_use {
        PathUse::Access(rights) => rights & W_OK != 0 && is_opening(call),
        PathUse::Enter => false,
        _ => true,
    };
    // Most writes go to the node's own folders.
    let may_be_read_only = |path: &Path| !is_below(path, &UNCHECKED) && !path.starts_with(NODE_FOLDERS);
    let (argument, path_use) = used_paths(call).into_iter().find(|(_, path_use)| changes(path_use))?;
    let path = checked_path(call, argument, &may_be_read_only)?;
    let folder = ThreadPath { tid: path.tid, path: path.path.parent()?.into() };
    let (checked, target) = match (path_use, path.real_path()) {
        // Programs create folders without looking whether they exist.
        (PathUse::Create, Some(_)) | (PathUse::Access(_) | PathUse::Remove, None) => return None,
        (PathUse::Access(_) | PathUse::OpenOrCreate(_), Some(real)) => (&path, real),
        _ => (&folder, folder.real_path()?.join(path.path.file_name()?)),
    };
    let file = checked.open(OFlags::empty())?;
    let kind = FileType::from_raw_mode(rustix::fs::fstat(&file).ok()?.st_mode);
    let is_read_only = rustix::fs::fstatvfs(&file).ok()?.f_flag.contains(StatVfsMountFlags::RDONLY);
    (is_read_only && (kind.is_file() || kind.is_dir())).then_some(target)
}

fn is_opening(call: &Syscall) -> bool {
    matches!(call.number, nr::SYS_open | nr::SYS_openat | nr::SYS_openat2 | nr::SYS_truncate)
}

/// Whether a path is in a program's own `/tmp`, `/dev/shm` or run folder, and not in a folder of the machine there.
fn is_private(path: &Path) -> bool {
    PRIVATE_FOLDERS.iter().any(|folder| {
        let Some(name) = path.strip_prefix(folder).ok().and_then(|below| below.iter().next()) else { return false };
        let top = Path::new(folder).join(name);
        let is_project = ProjectPath::fixed_folders().any(|fixed| fixed == top);
        (*folder == HOME && name == "nodes") || (!is_project && top.symlink_metadata().is_err())
    })
}

fn is_below(path: &Path, folders: &[&str]) -> bool {
    folders.iter().any(|folder| path.starts_with(folder))
}

fn checked_path(call: &Syscall, argument: PathArgument, is_checked: &dyn Fn(&Path) -> bool) -> Option<ThreadPath> {
    let path = argument.read(call)?.without_descriptor()?;
    is_checked(&path).then_some(ThreadPath { tid: call.tid, path })
}

fn check_paths(
    call: &Syscall,
    storage: &mut Storage,
    credentials: &Credentials,
    is_checked: &dyn Fn(&Path) -> bool,
) -> Result<(), Errno> {
    for (argument, path_use) in used_paths(call) {
        let Some(path) = checked_path(call, argument, is_checked) else { continue };
        if allows(storage, credentials, &path, path_use) == Some(false) {
            log::debug!("{} is denied access to `{}`", call.node, path.path.display());
            return Err(Errno::ACCESS);
        }
        if matches!(path_use, PathUse::Remove | PathUse::Replace) && is_protected(storage, credentials, &path) {
            return Err(Errno::PERM);
        }
    }
    Ok(())
}

fn used_paths(call: &Syscall) -> Vec<(PathArgument, PathUse)> {
    let [first, second, third, ..] = call.args;
    let in_cwd = PathArgument::in_cwd(first);
    let at = PathArgument::at(first, second);
    match call.number {
        nr::SYS_open => vec![(in_cwd, opening(second as i32))],
        nr::SYS_openat => vec![(at, opening(third as i32))],
        nr::SYS_openat2 => Vec::from_iter(PathArgument::from_openat2(call).map(|(path, flags)| (path, opening(flags)))),
        nr::SYS_chdir => vec![(in_cwd, PathUse::Enter)],
        nr::SYS_execve => vec![(in_cwd, PathUse::Access(X_OK))],
        nr::SYS_execveat => vec![(at, PathUse::Access(X_OK))],
        nr::SYS_creat => vec![(in_cwd, PathUse::OpenOrCreate(W_OK))],
        nr::SYS_truncate => vec![(in_cwd, PathUse::Access(W_OK))],
        nr::SYS_access => vec![(in_cwd, PathUse::Access(second as i32))],
        nr::SYS_faccessat | nr::SYS_faccessat2 => vec![(at, PathUse::Access(third as i32))],
        nr::SYS_bind => Vec::from_iter(socket_path(call).map(|path| (path, PathUse::Create))),
        nr::SYS_connect => Vec::from_iter(socket_path(call).map(|path| (path, PathUse::Access(W_OK)))),
        _ => match (PathArgument::old_name(call), PathArgument::new_name(call)) {
            (Some(old), Some(new)) => vec![(old, PathUse::Remove), (new, PathUse::Replace)],
            (Some(old), None) => vec![(old, PathUse::Remove)],
            (None, Some(new)) => vec![(new, PathUse::Create)],
            (None, None) => Vec::new(),
        },
    }
}

/// The path in the address of a `bind` or `connect`, if that is a Unix socket and not abstract.
fn socket_path(call: &Syscall) -> Option<PathArgument> {
    const PATH_OFFSET: usize = std::mem::offset_of!(libc::sockaddr_un, sun_path);
    let [_, address, length, ..] = call.args;
    let start = call.memory().read_bytes(address, PATH_OFFSET + 1).ok()?;
    let is_unix = start.starts_with(&(libc::AF_UNIX as libc::sa_family_t).to_ne_bytes());
    let has_path = length as usize > PATH_OFFSET && start[PATH_OFFSET] != 0;
    (is_unix && has_path).then(|| PathArgument::in_cwd(address + PATH_OFFSET as u64))
}

/// `None` if the kernel decides.
fn allows(storage: &mut Storage, credentials: &Credentials, path: &ThreadPath, path_use: PathUse) -> Option<bool> {
    let only_reads = matches!(path_use, PathUse::Access(bits) if bits & W_OK == 0);
    if only_reads && is_below(&path.path, &READABLE) {
        return None;
    }
    let name = path.name()?;
    let folder = rustix::fs::fstat(&name.directory).ok()?;
    if !storage.grants(credentials, &folder, X_OK) {
        return Some(false);
    }
    let exists = name.stat().is_some();
    match path_use {
        PathUse::Access(bits) | PathUse::OpenOrCreate(bits) if exists => {
            Some(storage.grants(credentials, &path.stat(OFlags::empty())?, bits))
        }
        PathUse::Access(_) | PathUse::Remove if !exists => None,
        PathUse::Enter => Some(storage.grants(credentials, &path.stat(OFlags::DIRECTORY)?, X_OK)),
        PathUse::Create if exists => None,
        _ => Some(storage.grants(credentials, &folder, W_OK)),
    }
}

/// In a sticky folder such as `/tmp`, only the owner of a file or of the folder may remove the file.
fn is_protected(storage: &mut Storage, credentials: &Credentials, path: &ThreadPath) -> bool {
    let Some(name) = path.name() else { return false };
    let Ok(folder) = rustix::fs::fstat(&name.directory) else { return false };
    folder.st_mode & libc::S_ISVTX != 0
        && !storage.acts_as_owner(credentials, &folder)
        && name.stat().is_some_and(|file| !storage.acts_as_owner(credentials, &file))
}

fn opening(flags: i32) -> PathUse {
    let has = |flag: i32| flags & flag != 0;
    let mut bits = match flags & libc::O_ACCMODE {
        libc::O_RDONLY => R_OK,
        libc::O_WRONLY => W_OK,
        _ => R_OK | W_OK,
    };
    if has(libc::O_TRUNC) {
        bits |= W_OK;
    }
    if has(libc::O_PATH) {
        PathUse::Access(F_OK)
    } else if !has(libc::O_CREAT) {
        PathUse::Access(bits)
    } else if has(libc::O_EXCL) {
        PathUse::Create
    } else {
        PathUse::OpenOrCreate(bits)
    }
}
