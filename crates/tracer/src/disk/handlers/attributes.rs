//! Handles the calls that set the times, the mode and the owner of a file.

use libc::{timespec, timeval, utimbuf};
use rustix::fs::Stat;
use rustix::io::Errno;

use super::arguments::PathArgument;
use crate::arch::nr;
use crate::disk::{Caller, Storage};
use crate::identity::UNCHANGED;
use crate::kernel::Plain;
use crate::syscall::{CallResult, Syscall};
use crate::time::{Clock, SECOND};

// SAFETY: integers without padding.
unsafe impl Plain for utimbuf {}

/// `utimensat` and its predecessors.
pub(crate) fn set_times(call: &mut Syscall, storage: &mut Storage, clock: &Clock) -> CallResult {
    let [first, second, third, fourth, ..] = call.args;
    let is_at = matches!(call.number, nr::SYS_futimesat | nr::SYS_utimensat);
    let path = if is_at { PathArgument::at(first, second) } else { PathArgument::in_cwd(first) };
    let flags = if call.number == nr::SYS_utimensat { fourth as i32 } else { 0 };
    let times = read_times(call, if is_at { third } else { second });
    let result = call.execute();
    if result == Some(0)
        && let Ok(times) = times
        && let Some(stat) = path.stat(call, flags)
    {
        let caller = Caller::from_call(call, clock);
        let now = caller.file_time();
        let [accessed, modified] = times.map(|time| resolve_time(time, now));
        storage.inode(caller, &stat).set_times(accessed, modified, now);
    }
    Ok(result.into())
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

/// `chmod` and its variants.
pub(crate) fn chmod(call: &mut Syscall, storage: &mut Storage, clock: &Clock) -> CallResult {
    let file = changed_file(call);
    if let Some(stat) = &file
        && let Some(credentials) = call.credentials()
        && !storage.may_change_mode(credentials, stat)
    {
        return Err(Errno::PERM);
    }
    change_status(call, storage, clock, file)
}

/// `chown` and its variants. In a container the kernel checks the path, and changes nothing.
pub(crate) fn chown(call: &mut Syscall, storage: &mut Storage, clock: &Clock) -> CallResult {
    let file = changed_file(call);
    if call.credentials().is_none() {
        return change_status(call, storage, clock, file);
    }
    let [user, group] = if call.number == nr::SYS_fchownat { [2, 3] } else { [1, 2] };
    let wanted = [user, group].map(|position| call.args[position] as u32);
    let harmless = call.request().with_argument(user, UNCHANGED.into()).with_argument(group, UNCHANGED.into());
    let result = call.execute_as(harmless);
    if result == Some(0)
        && let Some(stat) = &file
        && let Some(credentials) = call.credentials()
    {
        storage.change_owner(Caller::from_call(call, clock), credentials, stat, wanted)?;
    }
    Ok(result.into())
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

/// The file of a `chmod` or a `chown`.
fn changed_file(call: &Syscall) -> Option<Stat> {
    let [first, second, _, _, flags, _] = call.args;
    match call.number {
        nr::SYS_chmod | nr::SYS_chown => PathArgument::in_cwd(first).stat(call, 0),
        nr::SYS_lchown => PathArgument::in_cwd(first).stat(call, libc::AT_SYMLINK_NOFOLLOW),
        nr::SYS_fchmod | nr::SYS_fchown => PathArgument::descriptor(first).stat(call, 0),
        nr::SYS_fchownat => PathArgument::at(first, second).stat(call, flags as i32),
        _ => PathArgument::at(first, second).stat(call, 0),
    }
}
