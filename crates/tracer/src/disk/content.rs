//! Handles the calls that read, write or resize a regular file.

use std::fs::File;
use std::ops::Range;
use std::os::fd::OwnedFd;

use rustix::fs::{OFlags, Stat};
use rustix::io::Errno;

use super::inodes::{file_id, file_type};
use super::model::image::{SizeChange, Tail};
use super::model::pages::{Page, WHOLE_FILE, reopen};
use super::syncs::writes_synchronously;
use crate::kernel::paths::{CWD, ThreadPath};
use crate::legacy::{CallResult, Outcome, with_argument};
use crate::legacy::{Transfer, buffers, total_length};
use crate::world::World;

/// One call transfers at most this many bytes.
pub const MAX_TRANSFER_BYTES: u64 = 0x7fff_f000;

const RWF_SYNCED: u64 = (libc::RWF_DSYNC | libc::RWF_SYNC) as u64;
const RWF_NOAPPEND: u64 = 0x20;

/// The tracer's copy of a descriptor of a thread.
pub struct OpenFile {
    pub fd: i32,
    pub file: OwnedFd,
    pub stat: Stat,
    pub flags: OFlags,
}

impl OpenFile {
    pub fn is_regular(&self) -> bool {
        file_type(&self.stat).is_file()
    }

    pub fn is_writable(&self) -> bool {
        self.flags.intersects(OFlags::WRONLY | OFlags::RDWR)
    }

    pub fn size(&self) -> u64 {
        self.stat.st_size as u64
    }

    /// The bytes that a write would change. `flags` are those of `pwritev2`.
    pub fn written_range(&self, offset: Option<u64>, length: u64, flags: u64) -> Option<Range<u64>> {
        let appends =
            flags & libc::RWF_APPEND as u64 != 0 || self.flags.contains(OFlags::APPEND) && flags & RWF_NOAPPEND == 0;
        let start = if appends { self.size() } else { offset.or_else(|| rustix::fs::tell(&self.file).ok())? };
        let range = start..start.checked_add(length.min(MAX_TRANSFER_BYTES))?;
        (self.is_writable() && !range.is_empty() && range.end <= WHOLE_FILE.end).then_some(range)
    }

    pub fn syncs_write(&self, flags: u64) -> bool {
        flags & RWF_SYNCED != 0 || writes_synchronously(self)
    }
}

/// The descriptor through which a file was last written, and when.
pub struct Writer {
    process: i32,
    fd: i32,
    file: (u64, u64),
    time: i64,
}

/// A file whose size is about to be set.
pub struct PlannedResize {
    file: OwnedFd,
    old: Stat,
    /// The offset from which content is cut off or moved.
    from: u64,
    tail: Option<Tail>,
}

impl World {
    /// `None` if the descriptor is not open, or is only a path.
    pub(super) fn open_file(&self, index: usize, fd: u64) -> Option<OpenFile> {
        let file = self.processes[index].copy_fd(fd as i32)?;
        let flags = rustix::fs::fcntl_getfl(&file).ok().filter(|flags| !flags.contains(OFlags::PATH))?;
        Some(OpenFile { fd: fd as i32, stat: rustix::fs::fstat(&file).ok()?, file, flags })
    }

    /// `read`, `write` and their variants.
    pub(crate) fn file_transfer(&mut self, index: usize, transfer: Transfer) -> CallResult {
        let Transfer { file, stat, writes, .. } = transfer;
        if !writes {
            return self.before_read(index, &stat).map(|()| Outcome::Run);
        }
        let thread = &self.processes[index];
        let (call, [fd, _, _, offset, _, flags]) = (thread.registers, thread.arguments());
        let (offset, flags) = match thread.call() {
            libc::SYS_write | libc::SYS_writev => (None, 0),
            libc::SYS_pwrite64 | libc::SYS_pwritev => (Some(offset), 0),
            libc::SYS_pwritev2 => (Some(offset).filter(|offset| *offset as i64 != -1), flags),
            _ => return Ok(Outcome::Run),
        };
        let length = total_length(&buffers(thread));
        let file = OpenFile { fd: fd as i32, flags: rustix::fs::fcntl_getfl(&file)?, file, stat };
        let Some(range) = file.written_range(offset, length, flags) else { return Ok(Outcome::Run) };
        if self.stops_before_write(index, file.fd, range.end > file.size()) {
            return Ok(Outcome::Suspended);
        }
        self.before_write(index, &file, &range)?;
        if !file.syncs_write(flags) {
            return Ok(Outcome::Run);
        }
        let result = self.execute_as(index, &with_argument(call, 5, flags & !RWF_SYNCED));
        self.sync_written(index, &file, range.start, result)
    }

    pub(super) fn before_read(&mut self, index: usize, stat: &Stat) -> Result<(), Errno> {
        self.check_disk(index, stat)?;
        let now = self.file_time(self.processes[index].node);
        self.storage.known_inode(stat).filter(|inode| inode.is_virtual()).into_iter().for_each(|it| it.access(now));
        Ok(())
    }

    /// Fails if the disk is failing or full; otherwise records that `bytes` are about to change.
    pub(super) fn before_write(&mut self, index: usize, file: &OpenFile, bytes: &Range<u64>) -> Result<(), Errno> {
        self.check_disk(index, &file.stat)?;
        self.check_space(index, &file.stat)?;
        self.touch(index, &file.stat);
        self.mark_written(index, file, bytes);
        Ok(())
    }

    fn mark_written(&mut self, index: usize, file: &OpenFile, bytes: &Range<u64>) {
        let Some((node, inode)) = self.locate_tracked(index, &file.stat) else { return };
        let (disk, time) = (&mut self.storage.disks[node], self.clock.now());
        let mut reader: Option<Option<File>> = None;
        let read = |page| match reader.get_or_insert_with(|| reopen(&file.file)) {
            Some(reader) => Page::read(reader, page),
            None => Page::default(),
        };
        disk.cache.before_write(inode, file.size(), bytes, time, read);
        if disk.truncated.contains(&inode) {
            let process = self.processes[index].process;
            disk.rewriters.insert(inode, Writer { process, fd: file.fd, file: file_id(&file.stat), time });
        }
    }

    /// Sets the time of modification.
    pub(super) fn touch(&mut self, index: usize, stat: &Stat) {
        let node = self.processes[index].node;
        let now = self.file_time(node);
        self.inode(node, stat).modify(now);
    }

    /// `truncate` and `ftruncate`.
    pub(crate) fn truncate(&mut self, index: usize) -> CallResult {
        let thread = &self.processes[index];
        let [target, size, ..] = thread.arguments();
        let file = match thread.call() {
            libc::SYS_truncate => ThreadPath::read(thread.tid, CWD, target).and_then(|path| path.open(OFlags::empty())),
            _ => thread.copy_fd(target as i32),
        };
        let Some(resize) = file.and_then(|file| self.plan_resize(index, file, size)) else { return Ok(Outcome::Run) };
        self.check_disk(index, &resize.old)?;
        Ok(self.execute_resize(index, resize))
    }

    pub(crate) fn fallocate(&mut self, index: usize) -> CallResult {
        let [fd, mode, offset, length, ..] = self.processes[index].arguments();
        let file = self.open_file(index, fd).filter(|file| file.is_regular() && file.is_writable());
        let Some(file) = file else { return Ok(Outcome::Run) };
        let has_mode = |flags: i32| mode as i32 & flags != 0;
        self.check_disk(index, &file.stat)?;
        if !has_mode(libc::FALLOC_FL_PUNCH_HOLE | libc::FALLOC_FL_COLLAPSE_RANGE) {
            self.check_space(index, &file.stat)?;
        }
        if has_mode(libc::FALLOC_FL_PUNCH_HOLE | libc::FALLOC_FL_ZERO_RANGE) {
            self.mark_written(index, &file, &(offset..offset.saturating_add(length).min(file.size())));
        }
        let shifts_content = has_mode(libc::FALLOC_FL_COLLAPSE_RANGE | libc::FALLOC_FL_INSERT_RANGE);
        let resize = self.plan_resize(index, file.file, if shifts_content { offset } else { u64::MAX });
        Ok(resize.map_or(Outcome::Run, |resize| self.execute_resize(index, resize)))
    }

    fn execute_resize(&mut self, index: usize, resize: PlannedResize) -> Outcome {
        let result = self.execute(index);
        if result == Some(0) {
            self.resized(index, resize);
        }
        result.into()
    }

    /// Call before a file loses its content from the offset `from` on, or grows.
    pub(super) fn plan_resize(&mut self, index: usize, file: OwnedFd, from: u64) -> Option<PlannedResize> {
        let old = rustix::fs::fstat(&file).ok().filter(|stat| file_type(stat).is_file())?;
        let (removed, mut tail) = (from..old.st_size as u64, None);
        if let Some((node, _)) = self.locate_tracked(index, &old) {
            self.flush_closed_files(node);
            tail = Tail::save(&file, removed);
        }
        Some(PlannedResize { file, old, from, tail })
    }

    pub(super) fn resized(&mut self, index: usize, PlannedResize { file, old, from, tail }: PlannedResize) {
        self.touch(index, &old);
        let Some((node, inode)) = self.locate_tracked(index, &old) else { return };
        let Ok(new) = rustix::fs::fstat(file) else { return };
        let disk = &mut self.storage.disks[node];
        if from == 0 {
            disk.truncated.insert(inode);
        }
        if tail.is_some() || new.st_size != old.st_size {
            disk.cache.resized(
                inode,
                SizeChange { old_size: old.st_size as u64, size: new.st_size as u64, tail },
                self.clock.now(),
            );
        }
    }

    /// Finds the files that were truncated, rewritten and closed. `close` does not stop a program, so
    /// this is checked before anything that could depend on it.
    pub(super) fn flush_closed_files(&mut self, node: usize) {
        for (inode, writer) in std::mem::take(&mut self.storage.disks[node].rewriters) {
            let is_open = self.copy_fd(writer.process, writer.fd).is_some_and(|file| {
                rustix::fs::fstat(&file).is_ok_and(|stat| file_id(&stat) == writer.file)
                    && rustix::fs::fcntl_getfl(&file).is_ok_and(|flags| flags.intersects(OFlags::WRONLY | OFlags::RDWR))
            });
            let disk = &mut self.storage.disks[node];
            if is_open {
                disk.rewriters.insert(inode, writer);
            } else {
                disk.truncated.remove(&inode);
                disk.cache.flush_replacement(inode, writer.time);
            }
        }
    }
}
