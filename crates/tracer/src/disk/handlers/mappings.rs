//! Handles shared mappings of files: `mmap`, `mprotect` and `msync`.

use std::ops::Range;
use std::os::fd::OwnedFd;

use rustix::fs::{OFlags, Stat};
use rustix::io::Errno;

use super::arguments::open_file;
use crate::disk::{DiskEnv, Storage};
use crate::ids::Tid;
use crate::kernel::ThreadPath;
use crate::kernel::procfs::{Mapping, MemoryMaps};
use crate::syscall::{CallResult, Outcome, Syscall};

/// The argument of `msync` that has its flags.
const MSYNC_FLAGS: usize = 2;

/// The part of a shared mapping that a call refers to.
struct MappedFile {
    file: OwnedFd,
    stat: Stat,
    bytes: Range<u64>,
    is_writable: bool,
}

/// `mmap` with `MAP_SHARED`.
pub(crate) fn map_shared(call: &mut Syscall, storage: &mut Storage, env: &mut DiskEnv) -> CallResult {
    let [_, _, protection, flags, fd, _] = call.args;
    if flags as i32 & libc::MAP_ANONYMOUS != 0 {
        return Ok(Outcome::Run);
    }
    let file = open_file(call, fd).filter(|file| file.is_regular() && file.is_writable());
    let Some(file) = file else { return Ok(Outcome::Run) };
    if protection as i32 & libc::PROT_WRITE != 0 {
        storage.watch_mapping(env, &file.file, &file.stat);
        storage.note_client_writer(env, &file);
    } else {
        storage.note_protected_mapping(env, &file.stat);
    }
    Ok(Outcome::Run)
}

/// `mprotect` with `PROT_WRITE`.
pub(crate) fn unprotect(call: &mut Syscall, storage: &mut Storage, env: &mut DiskEnv) -> CallResult {
    if storage.disks[call.node].has_protected_mapping {
        for mapped in mapped_files(call) {
            storage.watch_mapping(env, &mapped.file, &mapped.stat);
        }
    }
    Ok(Outcome::Run)
}

/// `msync` with `MS_SYNC`, which is an `fdatasync` of the mapped range.
pub(crate) fn msync(call: &mut Syscall, storage: &mut Storage, env: &mut DiskEnv) -> CallResult {
    let flags = call.args[MSYNC_FLAGS] as i32;
    if flags & libc::MS_ASYNC != 0 {
        return Err(Errno::INVAL);
    }
    // Without the flag, the kernel only checks the arguments.
    let unsynced = call.request().with_argument(MSYNC_FLAGS, (flags & !libc::MS_SYNC) as u64);
    let result = call.execute_as(unsynced);
    if result != Some(0) {
        return Ok(result.into());
    }
    let mut last_due = None;
    for mapped in mapped_files(call) {
        if !storage.is_on_device(&mapped.stat) {
            continue;
        }
        if mapped.is_writable {
            storage.touch(env.caller, &mapped.stat);
        }
        let due = storage.sync_file(env, &mapped.stat, mapped.bytes, None)?;
        last_due = last_due.max(Some(due));
    }
    Ok(last_due.map_or(Outcome::Return(0), |due| Outcome::WaitForDisk { result: 0, due }))
}

/// The files in the range of addresses that the first two arguments of the call give.
fn mapped_files(call: &Syscall) -> Vec<MappedFile> {
    let [address, length, ..] = call.args;
    // The kernel's pages may be larger than those of the disk model.
    let length = length.checked_next_multiple_of(rustix::param::page_size() as u64).unwrap_or(u64::MAX);
    let addresses = address..address.saturating_add(length);
    MemoryMaps::read(call.tid).iter().filter_map(|mapping| MappedFile::open(call.tid, &mapping, &addresses)).collect()
}

impl MappedFile {
    /// `None` unless the mapping shares a file at some of these addresses.
    fn open(tid: Tid, mapping: &Mapping, addresses: &Range<u64>) -> Option<MappedFile> {
        let shares_file = mapping.permissions.ends_with('s') && mapping.path.starts_with('/');
        let start = mapping.addresses.start.max(addresses.start);
        let end = mapping.addresses.end.min(addresses.end);
        if !shares_file || start >= end {
            return None;
        }
        let file = ThreadPath { tid, path: mapping.path.into() }.open(OFlags::empty())?;
        let stat = rustix::fs::fstat(&file).ok()?;
        let bytes = mapping.offset_of(start)..mapping.offset_of(end);
        Some(MappedFile { file, stat, bytes, is_writable: mapping.permissions.starts_with("rw") })
    }
}
