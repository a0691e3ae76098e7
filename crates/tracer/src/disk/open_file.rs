//! A file that a program has open, and the tracer's own flags on it.

use std::ops::Range;
use std::os::fd::{AsFd, AsRawFd, OwnedFd};

use rustix::fs::{FileType, OFlags, Stat};

use super::model::pages::WHOLE_FILE;
use crate::ids::Pid;

/// One call transfers at most this many bytes.
pub(crate) const MAX_TRANSFER_BYTES: u64 = 0x7fff_f000;
/// The flags of `pwritev2` that make a write synchronous.
pub(crate) const RWF_SYNCED: i32 = libc::RWF_DSYNC | libc::RWF_SYNC;

/// The tracer's own flags of an open file description. It stores them as the signal of `F_SETSIG`,
/// which regular files do not use, so that they follow `dup` and `fork`.
const MARKED: i32 = 56;
/// The file was opened with `O_DSYNC` or `O_SYNC`, which the tracer hides from the kernel.
const MARK_DSYNC: i32 = 1;
const MARK_SYNC: i32 = 2;
/// Its next sync reports that another sync of the file has failed.
const MARK_ERROR: i32 = 4;
const ALL_MARKS: i32 = MARK_DSYNC | MARK_SYNC | MARK_ERROR;
const F_SETSIG: i32 = 10;
const F_GETSIG: i32 = 11;

/// The tracer's copy of a descriptor of a process.
pub(crate) struct OpenFile {
    pub process: Pid,
    pub fd: i32,
    pub file: OwnedFd,
    pub stat: Stat,
    pub flags: OFlags,
}

impl OpenFile {
    /// `None` if the descriptor is only a path.
    pub fn from_copy(process: Pid, fd: i32, file: OwnedFd) -> Option<OpenFile> {
        let flags = rustix::fs::fcntl_getfl(&file).ok()?;
        if flags.contains(OFlags::PATH) {
            return None;
        }
        let stat = rustix::fs::fstat(&file).ok()?;
        Some(OpenFile { process, fd, file, stat, flags })
    }

    pub fn is_regular(&self) -> bool {
        file_type(&self.stat).is_file()
    }

    pub fn is_writable(&self) -> bool {
        self.flags.intersects(OFlags::WRONLY | OFlags::RDWR)
    }

    pub fn size(&self) -> u64 {
        self.stat.st_size as u64
    }

    /// The offset of a transfer: the one that its call gives, or else that of the descriptor.
    pub fn position(&self, offset: Option<u64>) -> Option<u64> {
        offset.or_else(|| rustix::fs::tell(&self.file).ok())
    }

    /// The bytes that a write would change. `flags` are those of `pwritev2`.
    pub fn written_range(&self, offset: Option<u64>, length: u64, flags: i32) -> Option<Range<u64>> {
        if !self.is_writable() || length == 0 {
            return None;
        }
        let file_appends = self.flags.contains(OFlags::APPEND) && flags & libc::RWF_NOAPPEND == 0;
        let appends = file_appends || flags & libc::RWF_APPEND != 0;
        let start = if appends { self.size() } else { self.position(offset)? };
        let end = start.checked_add(length.min(MAX_TRANSFER_BYTES))?;
        (end <= WHOLE_FILE.end).then_some(start..end)
    }

    /// Whether a write with these flags of `pwritev2` is synchronous.
    pub fn syncs_write(&self, flags: i32) -> bool {
        flags & RWF_SYNCED != 0 || self.virtual_flags() & libc::O_SYNC != 0
    }

    /// Remembers the `O_SYNC` or `O_DSYNC` among these flags.
    pub fn mark_synchronous(&self, flags: i32) {
        let is_data_only = flags & libc::O_SYNC == libc::O_DSYNC;
        set_marks(&self.file, if is_data_only { MARK_DSYNC } else { MARK_SYNC });
    }

    /// Its flags, with those that the tracer hides from the kernel.
    pub fn virtual_flags(&self) -> i32 {
        let marks = marks(&self.file);
        let mut flags = self.flags.bits() as i32;
        if marks & MARK_DSYNC != 0 {
            flags |= libc::O_DSYNC;
        }
        if marks & MARK_SYNC != 0 {
            flags |= libc::O_SYNC;
        }
        flags
    }

    /// Makes its next sync fail.
    pub fn mark_sync_error(&self) {
        set_marks(&self.file, marks(&self.file) | MARK_ERROR);
    }

    /// Clears that mark, and returns whether it was set.
    pub fn take_sync_error(&self) -> bool {
        let marks = marks(&self.file);
        let has_error = marks & MARK_ERROR != 0;
        if has_error {
            set_marks(&self.file, marks & !MARK_ERROR);
        }
        has_error
    }
}

pub(crate) fn file_type(stat: &Stat) -> FileType {
    FileType::from_raw_mode(stat.st_mode)
}

fn marks(file: impl AsFd) -> i32 {
    // SAFETY: takes numbers only.
    let signal = unsafe { libc::fcntl(file.as_fd().as_raw_fd(), F_GETSIG) };
    if signal & !ALL_MARKS == MARKED { signal & ALL_MARKS } else { 0 }
}

fn set_marks(file: impl AsFd, marks: i32) {
    let signal = if marks == 0 { 0 } else { MARKED | marks };
    // SAFETY: takes numbers only.
    unsafe { libc::fcntl(file.as_fd().as_raw_fd(), F_SETSIG, signal) };
}
