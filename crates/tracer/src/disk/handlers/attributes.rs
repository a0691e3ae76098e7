//! Handles the calls that set the times, the mode and the owner of a file.

use std::os::fd::OwnedFd;

use libc::{timespec, timeval, utimbuf};
use rustix::fs::{Stat, StatVfsMountFlags};
use rustix::io::Errno;

use super::arguments::PathArgument;
use super::initial_files::ContainerFiles;
use crate::arch::nr;
use crate::disk::{Caller, DiskEnv, Storage};
use crate::identity::UNCHANGED;
use crate::kernel::{Plain, procfs};
use crate::syscall::{CallResult, Outcome, Syscall};
use crate::time::{Clock, SECOND};

// SAFETY: integers without padding.
unsafe impl Plain for utimbuf {}

/// `utimensat` and its predecessors.
pub(crate) fn set_times(call: &mut Syscall, storage: &mut Storage, clock: &Clock) -> CallResult {
    let [_, second, third, ..] = call.args;
    let is_at = matches!(call.number, nr::SYS_futimesat | nr::SYS_utimensat);
    let times = read_times(call, if is_at { third } else { second });
    if let Ok(times) = &times {
        check_may_set_times(call, storage, times)?;
    }
    let result = call.execute();
    if result == Some(0)
        && let Ok(times) = times
        && let Some(stat) = changed_file(call)
    {
        let caller = Caller::from_call(call, clock);
        let now = caller.file_time();
        let [accessed, modified] = times.map(|time| resolve_time(time, now));
        storage.inode(caller, &stat).set_times(accessed, modified, now);
    }
    Ok(result.into())
}

/// Whoever may write a file may set both its times to now. Other changes are for its owner.
fn check_may_set_times(call: &Syscall, storage: &mut Storage, times: &[timespec; 2]) -> Result<(), Errno> {
    let Some(credentials) = call.credentials() else { return Ok(()) };
    let Some(stat) = changed_file(call) else { return Ok(()) };
    match times.map(|time| time.tv_nsec) {
        _ if storage.acts_as_owner(credentials, &stat) => Ok(()),
        [libc::UTIME_OMIT, libc::UTIME_OMIT] => Ok(()),
        [libc::UTIME_NOW, libc::UTIME_NOW] if storage.may_write(credentials, &stat) => Ok(()),
        [libc::UTIME_NOW, libc::UTIME_NOW] => Err(Errno::ACCESS),
        _ => Err(Errno::PERM),
    }
}

/// The times of access and modification, as `utimensat` takes them.
fn read_times(call: &Syscall, address: u64) -> Result<[timespec; 2], Errno> {
    if address == 0 {
        return Ok([timespec { tv_sec: 0, tv_nsec: libc::UTIME_NOW }; 2]);
    }
    match call.number {
        nr::SYS_utimensat => call.memory().read(address),
        nr::SYS_utime => {
            let times: utimbuf = call.memory().read(address)?;
            Ok([times.actime, times.modtime].map(|tv_sec| timespec { tv_sec, tv_nsec: 0 }))
        }
        _ => {
            let times: [timeval; 2] = call.memory().read(address)?;
            Ok(times.map(|time| timespec { tv_sec: time.tv_sec, tv_nsec: time.tv_usec.saturating_mul(1000) }))
        }
    }
}

fn resolve_time(time: timespec, now: i128) -> Option<i128> {
    match time.tv_nsec {
        libc::UTIME_OMIT => None,
        libc::UTIME_NOW => Some(now),
        nanos => Some(i128::from(time.tv_sec) * i128::from(SECOND) + i128::from(nanos)),
    }
}

/// Call before a thread changes its ids, so that its pipes and sockets keep their owner.
pub(crate) fn adopt_open_files(call: &Syscall, storage: &mut Storage, clock: &Clock) -> Result<(), Errno> {
    for file in procfs::open_fds(call.tid).into_iter().filter_map(|fd| call.copy_fd(fd)) {
        storage.adopt_if_anonymous(Caller::from_call(call, clock), &rustix::fs::fstat(file)?);
    }
    Ok(())
}

/// `chmod` and its variants.
pub(crate) fn chmod(call: &mut Syscall, storage: &mut Storage, clock: &Clock) -> CallResult {
    let file = changed_file(call);
    if let Some(stat) = &file
        && let Some(credentials) = call.credentials()
    {
        storage.adopt_if_anonymous(Caller::from_call(call, clock), stat);
        if !storage.acts_as_owner(credentials, stat) {
            return Err(Errno::PERM);
        }
    }
    change_status(call, storage, clock, file)
}

/// `chown` and its variants. In a container the kernel checks the path, and changes nothing.
pub(crate) fn chown(call: &mut Syscall, storage: &mut Storage, env: &mut DiskEnv) -> CallResult {
    let file = file_of_chown(call);
    let status = || rustix::fs::fstat(file.as_ref()?).ok();
    if call.credentials().is_none() {
        return change_status(call, storage, env.caller.clock, status());
    }
    let [user, group] = if call.number == nr::SYS_fchownat { [2, 3] } else { [1, 2] };
    let wanted = [user, group].map(|position| call.args[position] as u32);
    // Entrypoints run `chown -R` at each start, and the kernel would copy every file out of its layer.
    let result = if file.as_ref().is_some_and(|file| stays_untouched(storage, file, wanted)) {
        Some(0)
    } else {
        if let Some(file) = &file
            && let Some(mut files) = ContainerFiles::from_call(call, storage, env.processes)
        {
            files.touch(file)?;
        }
        call.execute_as(call.request().with_argument(user, UNCHANGED.into()).with_argument(group, UNCHANGED.into()))
    };
    if result == Some(0)
        && let Some(file) = file_of_chown(call)
        && let Some(credentials) = call.credentials()
    {
        storage.change_owner(env.caller, credentials, &rustix::fs::fstat(file)?, wanted)?;
    }
    Ok(Outcome::from(result))
}

/// Whether it is an untouched file on a writable mount, and has this owner already.
fn stays_untouched(storage: &mut Storage, file: &OwnedFd, wanted: [u32; 2]) -> bool {
    let Ok(stat) = rustix::fs::fstat(file) else { return false };
    storage.disk_of_untouched(&stat).is_some()
        && storage.owner(&stat).into_iter().zip(wanted).all(|(old, new)| [old, UNCHANGED].contains(&new))
        && rustix::fs::fstatvfs(file).is_ok_and(|mount| !mount.f_flag.contains(StatVfsMountFlags::RDONLY))
}

fn change_status(call: &mut Syscall, storage: &mut Storage, clock: &Clock, file: Option<Stat>) -> CallResult {
    let result = call.execute();
    if result == Some(0)
        && let Some(stat) = &file
    {
        storage.touch_status(Caller::from_call(call, clock), stat);
    }
    Ok(result.into())
}

pub(super) fn changed_file(call: &Syscall) -> Option<Stat> {
    let (path, flags) = PathArgument::changed_file(call)?;
    rustix::fs::fstat(path.open(call, flags)?).ok()
}

fn file_of_chown(call: &Syscall) -> Option<OwnedFd> {
    let [first, second, _, _, flags, _] = call.args;
    match call.number {
        nr::SYS_chown => PathArgument::in_cwd(first).open(call, 0),
        nr::SYS_lchown => PathArgument::in_cwd(first).open(call, libc::AT_SYMLINK_NOFOLLOW),
        nr::SYS_fchown => PathArgument::descriptor(first).open(call, 0),
        _ => PathArgument::at(first, second).open(call, flags as i32),
    }
}
