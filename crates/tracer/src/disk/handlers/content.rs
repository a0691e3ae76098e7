//! Handles the calls that read, write or resize a regular file.

use rustix::fs::OFlags;

use super::arguments::{PathArgument, open_file};
use super::syncs::sync_written;
use crate::arch::nr;
use crate::disk::content::PlannedResize;
use crate::disk::open_file::{OpenFile, RWF_SYNCED};
use crate::disk::{DiskEnv, Storage};
use crate::inspect::Observer;
use crate::kernel::ThreadPath;
use crate::syscall::{CallResult, Outcome, Syscall, Transfer, buffers, total_length};

/// The argument of `pwritev2` that has its flags. The other writes ignore it.
const WRITE_FLAGS: usize = 5;

/// `read`, `write` and their variants.
pub(crate) fn file_transfer(
    call: &mut Syscall,
    storage: &mut Storage,
    env: &mut DiskEnv,
    observer: &mut Observer,
    transfer: Transfer,
) -> CallResult {
    let Transfer { file, stat, writes, .. } = transfer;
    let [fd, _, _, offset, ..] = call.args;
    if !writes {
        storage.before_read(env, &stat)?;
        if storage.power_cuts {
            let path = || Some(ThreadPath::of_descriptor(call.tid, (fd as i32).into())?.path);
            storage.note_read_back(env, &stat, path);
        }
        return Ok(Outcome::Run);
    }
    let offset = match call.number {
        nr::SYS_write | nr::SYS_writev => None,
        nr::SYS_pwritev2 if offset as i64 == -1 => None,
        nr::SYS_pwrite64 | nr::SYS_pwritev | nr::SYS_pwritev2 => Some(offset),
        _ => return Ok(Outcome::Run),
    };
    let flags = if call.number == nr::SYS_pwritev2 { call.args[WRITE_FLAGS] as i32 } else { 0 };
    let length = total_length(&buffers(call));
    let file = OpenFile { process: call.process, fd: fd as i32, flags: rustix::fs::fcntl_getfl(&file)?, file, stat };
    let Some(range) = file.written_range(offset, length, flags) else { return Ok(Outcome::Run) };
    if observer.stops_before_write(call, file.fd, range.end > file.size()) {
        return Ok(Outcome::Suspended);
    }
    storage.before_write(env, &file, &range)?;
    if !file.syncs_write(flags) {
        return Ok(Outcome::Run);
    }
    let unsynced = call.request().with_argument(WRITE_FLAGS, (flags & !RWF_SYNCED) as u64);
    let Some(result) = call.execute_as(unsynced) else { return Ok(Outcome::Suspended) };
    sync_written(storage, env, &file, range.start, result)
}

/// `truncate` and `ftruncate`.
pub(crate) fn truncate(call: &mut Syscall, storage: &mut Storage, env: &mut DiskEnv) -> CallResult {
    let [target, size, ..] = call.args;
    let file = match call.number {
        nr::SYS_truncate => PathArgument::in_cwd(target).read(call).and_then(|path| path.open(OFlags::empty())),
        _ => call.copy_fd(target as i32),
    };
    let Some(file) = file else { return Ok(Outcome::Run) };
    let Some(resize) = storage.plan_resize(env, file, size) else { return Ok(Outcome::Run) };
    storage.check_health(env, &resize.old)?;
    execute_resize(call, storage, env, resize)
}

pub(crate) fn fallocate(call: &mut Syscall, storage: &mut Storage, env: &mut DiskEnv) -> CallResult {
    let [fd, mode, offset, length, ..] = call.args;
    let file = open_file(call, fd).filter(|file| file.is_regular() && file.is_writable());
    let Some(file) = file else { return Ok(Outcome::Run) };
    let has_mode = |flags: i32| mode as i32 & flags != 0;
    storage.check_health(env, &file.stat)?;
    if !has_mode(libc::FALLOC_FL_PUNCH_HOLE | libc::FALLOC_FL_COLLAPSE_RANGE) {
        storage.check_space(env.caller, &file.stat)?;
    }
    if has_mode(libc::FALLOC_FL_PUNCH_HOLE | libc::FALLOC_FL_ZERO_RANGE) {
        let end = offset.saturating_add(length).min(file.size());
        storage.mark_written(env, &file, &(offset..end));
    }
    let shifts_content = has_mode(libc::FALLOC_FL_COLLAPSE_RANGE | libc::FALLOC_FL_INSERT_RANGE);
    let moved_from = if shifts_content { offset } else { u64::MAX };
    let Some(resize) = storage.plan_resize(env, file.file, moved_from) else { return Ok(Outcome::Run) };
    execute_resize(call, storage, env, resize)
}

fn execute_resize(call: &mut Syscall, storage: &mut Storage, env: &mut DiskEnv, resize: PlannedResize) -> CallResult {
    let result = call.execute();
    if result == Some(0) {
        storage.resized(env, resize);
    }
    Ok(result.into())
}
