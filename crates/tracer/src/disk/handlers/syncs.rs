//! Handles the calls that make data durable.

use std::ops::Range;

use rustix::io::Errno;

use super::arguments::open_file;
use crate::disk::model::pages::WHOLE_FILE;
use crate::disk::open_file::OpenFile;
use crate::disk::{DiskEnv, Storage};
use crate::syscall::{CallResult, Outcome, Syscall};

const SYNC_RANGE_FLAGS: u32 =
    libc::SYNC_FILE_RANGE_WAIT_BEFORE | libc::SYNC_FILE_RANGE_WRITE | libc::SYNC_FILE_RANGE_WAIT_AFTER;

/// `fsync` and `fdatasync`. Times are not undone by a power cut, so the two do the same.
pub(crate) fn fsync(call: &mut Syscall, storage: &mut Storage, env: &mut DiskEnv) -> CallResult {
    let [fd, ..] = call.args;
    let file = open_file(call, fd).ok_or(Errno::BADF)?;
    if !storage.has_disk(&file) {
        return Ok(Outcome::Run);
    }
    let due = begin_sync(storage, env, &file, WHOLE_FILE)?;
    Ok(Outcome::WaitForDisk { result: 0, due })
}

pub(crate) fn sync(_: &mut Syscall, storage: &mut Storage, env: &mut DiskEnv) -> CallResult {
    Ok(Outcome::WaitForDisk { result: 0, due: storage.sync_disk(env) })
}

pub(crate) fn syncfs(call: &mut Syscall, storage: &mut Storage, env: &mut DiskEnv) -> CallResult {
    let [fd, ..] = call.args;
    let file = open_file(call, fd).ok_or(Errno::BADF)?;
    if !storage.is_on_device(&file.stat) {
        return Ok(Outcome::Return(0));
    }
    Ok(Outcome::WaitForDisk { result: 0, due: storage.try_sync_disk(env)? })
}

pub(crate) fn sync_file_range(call: &mut Syscall, storage: &mut Storage, env: &mut DiskEnv) -> CallResult {
    let [fd, offset, length, flags, ..] = call.args;
    let flags = flags as u32;
    let file = open_file(call, fd).ok_or(Errno::BADF)?;
    if !storage.has_disk(&file) {
        return Ok(Outcome::Run);
    }
    // The kernel reports bad arguments itself.
    if flags & !SYNC_RANGE_FLAGS != 0 {
        return Ok(Outcome::Run);
    }
    let Some(bytes) = byte_range(offset, length) else { return Ok(Outcome::Run) };
    if flags & libc::SYNC_FILE_RANGE_WAIT_AFTER == 0 {
        return Ok(Outcome::Return(0));
    }
    Ok(Outcome::WaitForDisk { result: 0, due: storage.write_out(env, &file, bytes)? })
}

/// A length of 0 means the rest of the file. `None` if a number is negative, or the sum overflows.
fn byte_range(offset: u64, length: u64) -> Option<Range<u64>> {
    let end = offset.checked_add(length)?;
    if end > WHOLE_FILE.end {
        return None;
    }
    Some(if length == 0 { offset..WHOLE_FILE.end } else { offset..end })
}

/// Ends a synchronous write that began at the offset `start` and has returned `result`.
pub(crate) fn sync_written(
    storage: &mut Storage,
    env: &mut DiskEnv,
    file: &OpenFile,
    start: u64,
    result: i64,
) -> CallResult {
    if result <= 0 || !storage.has_disk(file) {
        return Ok(Outcome::Return(result));
    }
    let due = begin_sync(storage, env, file, start..start + result as u64)?;
    Ok(Outcome::WaitForDisk { result, due })
}

/// Begins to sync these bytes of a file, or a directory. Returns the true time of the end.
pub(crate) fn begin_sync(
    storage: &mut Storage,
    env: &mut DiskEnv,
    file: &OpenFile,
    bytes: Range<u64>,
) -> Result<i64, Errno> {
    if file.take_sync_error() {
        return Err(Errno::IO);
    }
    storage.sync_file(env, &file.stat, bytes, Some(file))
}
