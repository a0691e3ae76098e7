//! Handles the calls that make data durable. They take virtual time and never reach the real disk.

use std::ops::Range;
use std::os::fd::{AsFd, AsRawFd};

use rustix::fs::{FileType, OFlags, Stat};
use rustix::io::Errno;

use super::aio::AioCompletion;
use super::content::OpenFile;
use super::inodes::{file_id, file_type};
use super::model::cache::{PendingSync, SyncScope};
use super::model::pages::WHOLE_FILE;
use crate::kernel::paths::ThreadPath;
use crate::legacy::{CallResult, Outcome};
use crate::world::World;

/// Work that a disk has accepted. It is finished even if the program is killed.
pub enum DiskRequest {
    Sync(usize, PendingSync),
    Aio(AioCompletion),
}

/// A program may sync files with ever new names, so the notes name only this many.
const MAX_NAMED_FILES: usize = 20;

/// The tracer's own flags of an open file description. It stores them as the signal of `F_SETSIG`,
/// which regular files do not use, so that they follow `dup` and `fork`.
const MARKED: i32 = 56;
/// The file was opened with `O_DSYNC` or `O_SYNC`, which the tracer hides from the kernel.
const MARK_DSYNC: i32 = 1;
const MARK_SYNC: i32 = 2;
/// Its next sync reports that another sync of the file has failed.
const MARK_ERROR: i32 = 4;
const F_SETSIG: i32 = 10;
const F_GETSIG: i32 = 11;

fn marks(file: impl AsFd) -> i32 {
    // SAFETY: takes numbers only.
    let signal = unsafe { libc::fcntl(file.as_fd().as_raw_fd(), F_GETSIG) };
    if signal & !7 == MARKED { signal & 7 } else { 0 }
}

fn set_marks(file: impl AsFd, marks: i32) {
    // SAFETY: takes numbers only.
    unsafe { libc::fcntl(file.as_fd().as_raw_fd(), F_SETSIG, if marks == 0 { 0 } else { MARKED | marks }) };
}

/// Remembers the `O_SYNC` or `O_DSYNC` among these flags.
pub fn mark_synchronous(file: impl AsFd, flags: i32) {
    set_marks(file, if flags & libc::O_SYNC == libc::O_DSYNC { MARK_DSYNC } else { MARK_SYNC });
}

fn hidden_flags(file: &OpenFile) -> i32 {
    let marks = marks(&file.file);
    (if marks & MARK_DSYNC != 0 { libc::O_DSYNC } else { 0 }) | if marks & MARK_SYNC != 0 { libc::O_SYNC } else { 0 }
}

pub fn writes_synchronously(file: &OpenFile) -> bool {
    file.flags.intersects(OFlags::SYNC) || hidden_flags(file) != 0
}

impl World {
    /// `F_GETFL`, including the flags that the tracer hides from the kernel.
    pub(crate) fn get_file_flags(&mut self, index: usize) -> CallResult {
        let file = self.open_file(index, self.processes[index].registers.rdi).filter(OpenFile::is_regular);
        Ok(file.map_or(Outcome::Run, |file| Outcome::Return((file.flags.bits() as i32 | hidden_flags(&file)).into())))
    }

    /// `sync` and `syncfs`. Only `syncfs` can fail.
    pub(crate) fn sync_disk(&mut self, index: usize) -> CallResult {
        let thread = &self.processes[index];
        let node = thread.node;
        if thread.call() == libc::SYS_syncfs {
            let stat = self.open_file(index, thread.registers.rdi).ok_or(Errno::BADF)?.stat;
            if stat.st_dev != self.storage.device {
                return Ok(Outcome::Return(0));
            }
            self.check_sync(node, &SyncScope::Everything, None)?;
            self.check_space(index, &stat)?;
        }
        let due = self.begin_sync(index, Some((node, SyncScope::Everything)), false);
        Ok(self.wait_for_disk(index, due, 0))
    }

    /// `fsync` and `fdatasync`. Times are not undone by a power cut, so the two do the same.
    pub(crate) fn fsync(&mut self, index: usize) -> CallResult {
        let file = self.open_file(index, self.processes[index].registers.rdi).ok_or(Errno::BADF)?;
        if !self.has_disk(&file) {
            return Ok(Outcome::Run);
        }
        let due = self.sync_open_file(index, &file, WHOLE_FILE)?;
        Ok(self.wait_for_disk(index, due, 0))
    }

    /// `sync_file_range` flushes neither the size nor the disk's cache, so nothing becomes durable.
    pub(crate) fn sync_file_range(&mut self, index: usize) -> CallResult {
        let [fd, offset, length, flags, ..] = self.processes[index].arguments();
        let file = self.open_file(index, fd).ok_or(Errno::BADF)?;
        let end = (offset as i64).checked_add(length as i64).filter(|end| offset as i64 >= 0 && *end >= offset as i64);
        let Some(end) = end.filter(|_| flags as u32 & !7 == 0 && self.has_disk(&file)) else { return Ok(Outcome::Run) };
        if flags as u32 & libc::SYNC_FILE_RANGE_WAIT_AFTER == 0 {
            return Ok(Outcome::Return(0));
        }
        if let Some((node, inode)) = self.locate(index, &file.stat) {
            let bytes = offset..if length == 0 { WHOLE_FILE.end } else { end as u64 };
            self.check_sync(node, &SyncScope::File(inode, bytes), Some(&file))?;
        }
        let due = self.begin_sync(index, None, false);
        Ok(self.wait_for_disk(index, due, 0))
    }

    /// Whether a file is on a disk. The kernel answers other syncs at once, mostly with `EINVAL`.
    pub(super) fn has_disk(&self, file: &OpenFile) -> bool {
        const IN_MEMORY: [i64; 3] = [libc::TMPFS_MAGIC, libc::PROC_SUPER_MAGIC, libc::SYSFS_MAGIC];
        let is_in_memory = || rustix::fs::fstatfs(&file.file).is_ok_and(|system| IN_MEMORY.contains(&system.f_type));
        matches!(file_type(&file.stat), FileType::RegularFile | FileType::Directory)
            && (file.stat.st_dev == self.storage.device || !is_in_memory())
    }

    /// Ends a synchronous write that began at the offset `start` and has returned `result`.
    pub(super) fn sync_written(
        &mut self,
        index: usize,
        file: &OpenFile,
        start: u64,
        result: Option<i64>,
    ) -> CallResult {
        let Some(written @ 1..) = result.filter(|_| self.has_disk(file)) else { return Ok(result.into()) };
        let due = self.sync_open_file(index, file, start..start + written as u64)?;
        Ok(self.wait_for_disk(index, due, written))
    }

    /// Begins to sync these bytes of a file, or a directory. Returns the true time of the end.
    pub(super) fn sync_open_file(&mut self, index: usize, file: &OpenFile, bytes: Range<u64>) -> Result<i64, Errno> {
        let marks = marks(&file.file);
        if marks & MARK_ERROR != 0 {
            set_marks(&file.file, marks & !MARK_ERROR);
            return Err(Errno::IO);
        }
        self.sync_inode(index, &file.stat, bytes, Some(file))
    }

    /// Like [`sync_open_file`](World::sync_open_file), for a file that may have no descriptor.
    pub(super) fn sync_inode(
        &mut self,
        index: usize,
        stat: &Stat,
        bytes: Range<u64>,
        file: Option<&OpenFile>,
    ) -> Result<i64, Errno> {
        let scope =
            |inode| if file_type(stat).is_dir() { SyncScope::Directory(inode) } else { SyncScope::File(inode, bytes) };
        let target = self.locate(index, stat).map(|(node, inode)| (node, scope(inode)));
        let is_data = file_type(stat).is_file() && !self.legacy.call().is_log(stat);
        match &target {
            Some((node, scope)) => self.check_sync(*node, scope, file)?,
            None if self.options.power_cuts && is_data => {
                let path = file.and_then(|file| ThreadPath::of_descriptor(self.processes[index].tid, file.fd.into()));
                let path = path.filter(|_| self.inspection.unmodelled.len() < MAX_NAMED_FILES);
                let name = path.map_or("a file".into(), |it| format!("`{}`", it.path.display()));
                self.note_unmodelled(
                    index,
                    format!("a sync of {name} outside its folder, where a power cut loses nothing"),
                );
            }
            None => {}
        }
        self.check_space(index, stat)?;
        // PostgreSQL syncs all its files after a crash, which takes no time for those that are clean.
        let changed = self.storage.known_inode(stat).map(|inode| inode.changed);
        let synced = target.as_ref().and_then(|(node, _)| self.storage.disks[*node].synced_at);
        let is_clean = file.is_some() && changed.zip(synced).is_some_and(|(changed, synced)| changed < synced);
        Ok(self.begin_sync(index, target, is_clean))
    }

    /// On a failing disk a sync fails and drops its pages. As since Linux 4.13, the error is also
    /// reported once through each other open description of the files.
    fn check_sync(&mut self, node: usize, scope: &SyncScope, reported: Option<&OpenFile>) -> Result<(), Errno> {
        let disk = &mut self.storage.disks[node];
        if !disk.fails {
            return Ok(());
        }
        disk.errors += 1;
        let inodes = disk.cache.fail_sync(scope, self.clock.now());
        let processes = self.processes.threads().filter(|it| it.node == node && it.tid == it.process);
        let processes: Vec<i32> = processes.filter(|_| !inodes.is_empty()).map(|leader| leader.process).collect();
        for process in processes {
            for fd in self.open_fds(process) {
                let Some(file) = self.copy_fd(process, fd) else { continue };
                let stat = rustix::fs::fstat(&file)?;
                if self.storage.known_inode(&stat).is_some_and(|inode| inodes.contains(&inode.number)) {
                    set_marks(&file, marks(&file) | MARK_ERROR);
                }
            }
        }
        reported.inspect(|open| set_marks(&open.file, marks(&open.file) & !MARK_ERROR));
        Err(Errno::IO)
    }

    /// Returns the true time at which the sync ends.
    fn begin_sync(&mut self, index: usize, target: Option<(usize, SyncScope)>, is_clean: bool) -> i64 {
        let node = &mut self.legacy.nodes[self.processes[index].node];
        node.fault_stats.slowed += u64::from(node.rule.slower > 1);
        let (min, max) = self.options.sync;
        // The first start of containers is no part of the test.
        let disk = &self.storage.disks[self.processes[index].node];
        let is_free = is_clean || disk.has_containers && disk.synced_at.is_none();
        let duration = if is_free { 0 } else { self.rng.duration(min..=max).as_nanos() as i64 };
        let now = self.clock.now();
        let due = now.saturating_add(duration.saturating_mul(node.rule.slower.max(1).into()));
        let disk = &mut self.storage.disks[self.processes[index].node];
        disk.busy_until = disk.busy_until.max(due);
        if let Some((node, scope)) = target.filter(|_| self.options.power_cuts) {
            self.flush_closed_files(node);
            let sync = self.storage.disks[node].cache.begin_sync(scope, now);
            self.queue_request(due, DiskRequest::Sync(node, sync));
        }
        due
    }

    pub(super) fn wait_for_disk(&mut self, _: usize, due: i64, result: i64) -> Outcome {
        Outcome::WaitForDisk { result, due }
    }

    pub(super) fn queue_request(&mut self, due: i64, request: DiskRequest) {
        self.storage.requests_made += 1;
        self.storage.requests.insert((due, self.storage.requests_made), request);
    }

    pub(super) fn end_request(&mut self, request: DiskRequest) {
        match request {
            DiskRequest::Sync(node, sync) => self.storage.disks[node].cache.end_sync(sync),
            DiskRequest::Aio(completion) => self.complete_aio(completion),
        }
    }
}
