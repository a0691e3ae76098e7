//! Handles shared mappings of files: `mmap`, `mprotect` and `msync`.

use std::ops::Range;
use std::os::fd::OwnedFd;

use rustix::fs::{OFlags, Stat};
use rustix::io::Errno;

use super::model::pages::reopen;
use crate::kernel::paths::ThreadPath;
use crate::legacy::{CallResult, Outcome, with_argument};
use crate::world::World;

/// The part of a shared mapping that a call refers to.
struct MappedFile {
    file: OwnedFd,
    stat: Stat,
    bytes: Range<u64>,
    is_writable: bool,
}

impl World {
    /// `mmap` with `MAP_SHARED`.
    pub(crate) fn map_shared(&mut self, index: usize) -> CallResult {
        let [_, _, protection, flags, fd, _] = self.processes[index].arguments();
        let file = (flags as i32 & libc::MAP_ANONYMOUS == 0).then(|| self.open_file(index, fd)).flatten();
        let Some(file) = file.filter(|file| file.is_regular() && file.is_writable()) else { return Ok(Outcome::Run) };
        if protection as i32 & libc::PROT_WRITE != 0 {
            self.watch_mapping(index, &file.file, &file.stat);
        } else if let Some((node, _)) = self.locate_tracked(index, &file.stat) {
            self.storage.disks[node].has_protected_mapping = true;
        }
        Ok(Outcome::Run)
    }

    /// `mprotect` with `PROT_WRITE`.
    pub(crate) fn unprotect(&mut self, index: usize) -> CallResult {
        if self.storage.disks[self.processes[index].node].has_protected_mapping {
            self.mapped_files(index).iter().for_each(|mapped| self.watch_mapping(index, &mapped.file, &mapped.stat));
        }
        Ok(Outcome::Run)
    }

    fn watch_mapping(&mut self, index: usize, file: &OwnedFd, stat: &Stat) {
        if let Some((node, inode)) = self.locate_tracked(index, stat)
            && let Some(file) = reopen(file)
        {
            self.storage.disks[node].cache.before_mapping(inode, stat.st_size as u64, file);
        }
    }

    /// `msync` with `MS_SYNC`, which is an `fdatasync` of the mapped range.
    pub(crate) fn msync(&mut self, index: usize) -> CallResult {
        let call = self.processes[index].registers;
        if call.rdx as i32 & libc::MS_ASYNC != 0 {
            return Err(Errno::INVAL);
        }
        // Without the flag, the kernel only checks the arguments.
        let result = self.execute_as(index, &with_argument(call, 2, call.rdx & !(libc::MS_SYNC as u64)));
        if result != Some(0) {
            return Ok(result.into());
        }
        let (mut due, device) = (None, self.storage.device);
        for mapped in self.mapped_files(index).into_iter().filter(|mapped| mapped.stat.st_dev == device) {
            if mapped.is_writable {
                self.touch(index, &mapped.stat);
            }
            due = due.max(Some(self.sync_inode(index, &mapped.stat, mapped.bytes, None)?));
        }
        Ok(due.map_or(Outcome::Return(0), |due| self.wait_for_disk(index, due, 0)))
    }

    /// The files in the range of addresses that the first two arguments of the call give.
    fn mapped_files(&self, index: usize) -> Vec<MappedFile> {
        let (tid, [address, length, ..]) = (self.processes[index].tid, self.processes[index].arguments());
        let maps = std::fs::read(format!("/proc/{tid}/maps")).unwrap_or_default();
        let addresses = address..address.saturating_add(length);
        String::from_utf8_lossy(&maps).lines().filter_map(|line| MappedFile::from_line(tid, line, &addresses)).collect()
    }
}

impl MappedFile {
    /// Reads a line of proc_pid_maps(5): `start-end permissions offset device inode path`.
    fn from_line(tid: i32, line: &str, addresses: &Range<u64>) -> Option<MappedFile> {
        let hex = |text: &str| u64::from_str_radix(text, 16).ok();
        let (range, rest) = line.split_once(' ').filter(|(_, rest)| rest.as_bytes().get(3) == Some(&b's'))?;
        let (start, end) = range.split_once('-').and_then(|(start, end)| hex(start).zip(hex(end)))?;
        let overlap = Some(start.max(addresses.start)..end.min(addresses.end)).filter(|it| !it.is_empty())?;
        let offset = hex(rest.split(' ').nth(1)?)?;
        let file = ThreadPath { tid, path: rest[rest.find('/')?..].into() }.open(OFlags::empty())?;
        let bytes = offset + (overlap.start - start)..offset + (overlap.end - start);
        Some(MappedFile { stat: rustix::fs::fstat(&file).ok()?, file, bytes, is_writable: rest.starts_with("rw") })
    }
}
