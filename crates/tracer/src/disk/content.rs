//! Records the reads, writes, resizes and mappings of regular files.

use std::cell::LazyCell;
use std::ops::Range;
use std::os::fd::OwnedFd;
use std::path::PathBuf;

use log::{debug, trace};
use rustix::fs::Stat;
use rustix::io::Errno;

use super::inodes::DiskFile;
use super::model::image::{SizeChange, Tail};
use super::model::pages::{Page, reopen};
use super::open_file::{OpenFile, file_type};
use super::{Caller, DiskEnv, Storage};

/// A file whose size is about to be set.
pub(crate) struct PlannedResize {
    file: OwnedFd,
    pub old: Stat,
    /// The offset from which content is cut off or moved.
    from: u64,
    tail: Option<Tail>,
}

impl Storage {
    /// Fails if the file is on a failing disk.
    pub(super) fn check_health(&mut self, env: &mut DiskEnv, stat: &Stat) -> Result<(), Errno> {
        let Some(file) = self.locate(env, stat) else { return Ok(()) };
        self.disks[file.node].check_health()
    }

    /// Fails if the caller's disk is full. That disk also holds its `/tmp`.
    pub(super) fn check_space(&mut self, caller: Caller, stat: &Stat) -> Result<(), Errno> {
        if self.is_on_device(stat) { self.disks[caller.node].check_space() } else { Ok(()) }
    }

    pub(super) fn before_read(&mut self, env: &mut DiskEnv, stat: &Stat) -> Result<(), Errno> {
        self.check_health(env, stat)?;
        if let Some(inode) = self.known_inode(stat)
            && inode.is_virtual()
        {
            inode.access(env.caller.file_time());
        }
        Ok(())
    }

    /// Fails if the disk is failing or full; otherwise records that `bytes` are about to change.
    pub(super) fn before_write(&mut self, env: &mut DiskEnv, file: &OpenFile, bytes: &Range<u64>) -> Result<(), Errno> {
        self.check_health(env, &file.stat)?;
        self.check_space(env.caller, &file.stat)?;
        self.touch(env.caller, &file.stat);
        self.mark_written(env, file, bytes);
        if self.power_cuts && self.has_disk(file) {
            let number = self.inode(env.caller, &file.stat).number;
            self.disks[env.caller.node].kept_data.note_write(number, bytes.start);
        }
        Ok(())
    }

    /// Records a read of a file that the caller's node wrote before a power cut.
    pub(super) fn note_read_back(&mut self, env: &mut DiskEnv, stat: &Stat, path: impl FnOnce() -> Option<PathBuf>) {
        let Some(number) = self.known_inode(stat).map(|inode| inode.number) else { return };
        if !self.disks[env.caller.node].kept_data.is_read_back(number) {
            return;
        }
        // Python caches a module when it first imports it.
        let Some(path) = path().filter(|path| path.extension().is_none_or(|ending| ending != "pyc")) else { return };
        let is_on_disk = self.locate(env, stat).is_some();
        self.disks[env.caller.node].kept_data.note_data(path, is_on_disk);
    }

    pub(super) fn mark_written(&mut self, env: &mut DiskEnv, file: &OpenFile, bytes: &Range<u64>) {
        let Some(DiskFile { node, inode }) = self.locate_tracked(env, &file.stat) else { return };
        trace!("{node} writes bytes {bytes:?} of file {inode}");
        let reader = LazyCell::new(|| reopen(&file.file));
        let read = |page| reader.as_ref().map(|reader| Page::read(reader, page)).unwrap_or_default();
        let now = env.caller.now();
        self.disks[node].cache.before_write(inode, file.size(), bytes, now, read);
        self.disks[node].note_writer(inode, file, now);
        self.note_client_writer(env, file);
    }

    /// Call when a process writes to a file, or maps it for writing.
    pub(super) fn note_client_writer(&mut self, env: &mut DiskEnv, file: &OpenFile) {
        if env.caller.node == self.client_node
            && let Some(DiskFile { node, .. }) = self.locate_tracked(env, &file.stat)
        {
            self.client_writers.insert((node, file.process));
        }
    }

    /// Call before a file loses its content from the offset `from` on, or grows.
    pub(super) fn plan_resize(&mut self, env: &mut DiskEnv, file: OwnedFd, from: u64) -> Option<PlannedResize> {
        let old = rustix::fs::fstat(&file).ok().filter(|stat| file_type(stat).is_file())?;
        let mut tail = None;
        if let Some(DiskFile { node, .. }) = self.locate_tracked(env, &old) {
            self.disks[node].flush_closed_files(env.processes);
            tail = Tail::save(&file, from..old.st_size as u64);
        }
        Some(PlannedResize { file, old, from, tail })
    }

    pub(super) fn resized(&mut self, env: &mut DiskEnv, PlannedResize { file, old, from, tail }: PlannedResize) {
        self.touch(env.caller, &old);
        let Some(DiskFile { node, inode }) = self.locate_tracked(env, &old) else { return };
        let Ok(new) = rustix::fs::fstat(file) else { return };
        if from == 0 {
            self.disks[node].note_truncated(inode);
        }
        if tail.is_some() || new.st_size != old.st_size {
            debug!("{node} resizes file {inode} from {} to {} bytes", old.st_size, new.st_size);
            let change = SizeChange { old_size: old.st_size as u64, size: new.st_size as u64, tail };
            self.disks[node].cache.resized(inode, change, env.caller.now());
        }
    }

    /// Call before a shared mapping of a file becomes writable.
    pub(super) fn watch_mapping(&mut self, env: &mut DiskEnv, file: &OwnedFd, stat: &Stat) {
        if let Some(DiskFile { node, inode }) = self.locate_tracked(env, stat)
            && let Some(file) = reopen(file)
        {
            debug!("{node} maps file {inode} for writing");
            self.disks[node].cache.before_mapping(inode, stat.st_size as u64, file);
        }
    }

    /// Records a shared mapping that is read-only, and could be made writable.
    pub(super) fn note_protected_mapping(&mut self, env: &mut DiskEnv, stat: &Stat) {
        if let Some(file) = self.locate_tracked(env, stat) {
            self.disks[file.node].has_protected_mapping = true;
        }
    }
}
