//! Handles `stat`, `statfs` and their variants. The kernel executes them, and the tracer then
//! replaces what would differ between runs.

use rustix::fs::Stat;

use super::arguments::PathArgument;
use crate::arch::nr;
use crate::data::FileOwner;
use crate::disk::model::pages::PAGE;
use crate::disk::{Caller, Storage};
use crate::identity::Identities;
use crate::ids::OwnTid;
use crate::kernel::Plain;
use crate::kernel::terminals::TERMINAL_MAJOR;
use crate::process::Processes;
use crate::syscall::{CallResult, Syscall};
use crate::time::{Clock, SECOND};

/// Every file system reports 100 GiB, half of it free unless its disk is full.
const BLOCKS: u64 = (100 << 30) / PAGE;
const INODES: u64 = 1 << 24;

const _: () = assert!(size_of::<Stat>() == size_of::<libc::stat>());

// SAFETY: the kernel's `struct stat`: integers, whose padding is spelled out as fields.
unsafe impl Plain for Stat {}
// SAFETY: integers, whose padding is spelled out as fields.
unsafe impl Plain for libc::statx {}
// SAFETY: integers without padding.
unsafe impl Plain for libc::statfs {}

/// `statfs` and `fstatfs`.
pub(crate) fn statfs(call: &mut Syscall, storage: &mut Storage) -> CallResult {
    let is_in_container = call.credentials().is_some();
    let [_, output, ..] = call.args;
    let free_blocks = if is_on_full_disk(call, storage) { 0 } else { BLOCKS / 2 };
    execute_and_edit(call, output, |_, system: &mut libc::statfs| {
        if is_in_container && [libc::OVERLAYFS_SUPER_MAGIC, storage.file_system].contains(&system.f_type) {
            system.f_type = libc::EXT4_SUPER_MAGIC;
        }
        system.f_bsize = PAGE as i64;
        system.f_blocks = BLOCKS;
        system.f_bfree = free_blocks;
        system.f_bavail = free_blocks;
        system.f_files = INODES;
        system.f_ffree = INODES / 2;
        system.f_fsid = libc::statfs::zeroed().f_fsid;
    })
}

/// Whether a write to the file system of a `statfs` would fail. That counts as an effect of the fault,
/// because a program that sees no space may never try to write.
fn is_on_full_disk(call: &Syscall, storage: &mut Storage) -> bool {
    if !storage.disks[call.node].is_full() {
        return false;
    }
    let [target, ..] = call.args;
    let file = match call.number {
        nr::SYS_fstatfs => call.copy_fd(target as i32),
        _ => PathArgument::in_cwd(target).open(call, 0),
    };
    let stat = file.and_then(|file| rustix::fs::fstat(file).ok());
    stat.is_some_and(|stat| storage.is_on_device(&stat)) && storage.disks[call.node].check_space().is_err()
}

/// `stat`, `lstat`, `fstat` and `newfstatat`.
pub(crate) fn stat(
    call: &mut Syscall,
    storage: &mut Storage,
    clock: &Clock,
    processes: &Processes,
    identities: &Identities,
) -> CallResult {
    let [_, second, third, flags, ..] = call.args;
    let is_at = call.number == nr::SYS_newfstatat;
    let output = if is_at { third } else { second };
    let by_descriptor = if is_at { flags as i32 & libc::AT_EMPTY_PATH != 0 } else { call.number == nr::SYS_fstat };
    let caller = Caller::from_call(call, clock);
    execute_and_edit(call, output, |call, real: &mut Stat| {
        let (mut stat, inode) = storage.virtual_stat(caller, real);
        (stat.st_atime, stat.st_atime_nsec) = split_time(inode.accessed);
        (stat.st_mtime, stat.st_mtime_nsec) = split_time(inode.modified);
        (stat.st_ctime, stat.st_ctime_nsec) = split_time(inode.changed);
        if by_descriptor && storage.is_exempt(real) {
            stat.st_mode = (stat.st_mode & !libc::S_IFMT) | libc::S_IFCHR;
            stat.st_rdev = libc::makedev(TERMINAL_MAJOR, 0);
        }
        if let Some(owner) = process_owner(call, &stat, processes, identities) {
            [stat.st_uid, stat.st_gid] = owner;
        }
        *real = stat;
    })
}

pub(crate) fn statx(
    call: &mut Syscall,
    storage: &mut Storage,
    clock: &Clock,
    processes: &Processes,
    identities: &Identities,
) -> CallResult {
    let [.., output, _] = call.args;
    let caller = Caller::from_call(call, clock);
    execute_and_edit(call, output, |call, statx: &mut libc::statx| {
        let (stat, inode) = storage.virtual_stat(caller, &stat_from_statx(statx));
        statx.stx_dev_major = libc::major(stat.st_dev);
        statx.stx_dev_minor = libc::minor(stat.st_dev);
        statx.stx_ino = stat.st_ino;
        statx.stx_mode = stat.st_mode as u16;
        statx.stx_nlink = stat.st_nlink as _;
        let owner = process_owner(call, &stat, processes, identities);
        [statx.stx_uid, statx.stx_gid] = owner.unwrap_or([stat.st_uid, stat.st_gid]);
        statx.stx_size = stat.st_size as u64;
        statx.stx_blocks = stat.st_blocks as u64;
        set_timestamp(&mut statx.stx_atime, inode.accessed);
        set_timestamp(&mut statx.stx_btime, inode.created);
        set_timestamp(&mut statx.stx_ctime, inode.changed);
        set_timestamp(&mut statx.stx_mtime, inode.modified);
        statx.stx_mask &= !(libc::STATX_MNT_ID | libc::STATX_MNT_ID_UNIQUE);
        statx.stx_mnt_id = 0;
    })
}

/// In a container, a folder in `/proc/PID` belongs to the user of that process. `ps` relies on it.
fn process_owner(call: &Syscall, stat: &Stat, processes: &Processes, identities: &Identities) -> Option<FileOwner> {
    if call.credentials().is_none() || stat.st_mode != libc::S_IFDIR | 0o555 {
        return None;
    }
    let [first, second, ..] = call.args;
    let argument = match call.number {
        nr::SYS_stat | nr::SYS_lstat => PathArgument::in_cwd(first),
        nr::SYS_fstat => PathArgument::descriptor(first),
        _ => PathArgument::at(first, second),
    };
    let path = argument.read(call)?.without_descriptor()?;
    let thread = match path.strip_prefix("/proc").ok()?.iter().next()?.to_str()? {
        "self" | "thread-self" => call.thread,
        id => processes.find_own(call.program, OwnTid(id.parse().ok()?))?.id,
    };
    Some(identities.of(thread)?.owner())
}

/// Executes a call, and changes the structure that it has written to `output`.
fn execute_and_edit<T: Plain>(call: &mut Syscall, output: u64, edit: impl FnOnce(&Syscall, &mut T)) -> CallResult {
    let result = call.execute();
    if result == Some(0)
        && let Ok(mut value) = call.memory().read(output)
    {
        edit(call, &mut value);
        call.memory().write(output, &value)?;
    }
    Ok(result.into())
}

/// Copies the fields that the storage looks at.
fn stat_from_statx(statx: &libc::statx) -> Stat {
    let mut stat = Stat::zeroed();
    stat.st_dev = libc::makedev(statx.stx_dev_major, statx.stx_dev_minor);
    stat.st_rdev = libc::makedev(statx.stx_rdev_major, statx.stx_rdev_minor);
    stat.st_ino = statx.stx_ino;
    stat.st_mode = statx.stx_mode.into();
    stat.st_nlink = statx.stx_nlink as _;
    stat.st_uid = statx.stx_uid;
    stat.st_gid = statx.stx_gid;
    stat.st_size = statx.stx_size as i64;
    stat.st_blocks = statx.stx_blocks as i64;
    stat.st_mtime = statx.stx_mtime.tv_sec;
    stat.st_mtime_nsec = statx.stx_mtime.tv_nsec.into();
    stat
}

fn set_timestamp(timestamp: &mut libc::statx_timestamp, time: i128) {
    let (seconds, nanos) = split_time(time);
    timestamp.tv_sec = seconds;
    timestamp.tv_nsec = nanos as u32;
}

/// Seconds and nanoseconds.
fn split_time(nanos: i128) -> (i64, u64) {
    (nanos.div_euclid(SECOND.into()) as i64, nanos.rem_euclid(SECOND.into()) as u64)
}
