//! Makes data durable. A sync takes virtual time, and never reaches the real disk. The methods that
//! begin one return the true time of its end.

use std::ops::Range;
use std::time::Duration;

use log::debug;
use rustix::fs::{FileType, FsWord, Stat};
use rustix::io::Errno;

use super::inodes::DiskFile;
use super::model::InodeNumber;
use super::model::cache::SyncScope;
use super::open_file::{OpenFile, file_type};
use super::{Caller, DiskEnv, DiskRequest, Storage};
use crate::ids::NodeIndex;
use crate::process::Processes;
use crate::time::Clock;

const IN_MEMORY: [FsWord; 3] = [libc::TMPFS_MAGIC, libc::PROC_SUPER_MAGIC, libc::SYSFS_MAGIC];

impl Storage {
    /// As `sync` on every node, but it takes no time.
    pub fn sync_at_once(&mut self, clock: &Clock) {
        debug!("all disks are synced");
        for node in self.disks.nodes() {
            self.disks[node].sync_at_once(clock.now(), Caller::tracer(node, clock).file_time());
        }
    }

    /// Whether a file is on a disk. The kernel answers other syncs at once, mostly with `EINVAL`.
    pub(super) fn has_disk(&self, file: &OpenFile) -> bool {
        let is_in_memory = || rustix::fs::fstatfs(&file.file).is_ok_and(|system| IN_MEMORY.contains(&system.f_type));
        matches!(file_type(&file.stat), FileType::RegularFile | FileType::Directory)
            && (self.is_on_device(&file.stat) || !is_in_memory())
    }

    /// Begins to sync the caller's whole disk, even if that is failing.
    pub(super) fn sync_disk(&mut self, env: &mut DiskEnv) -> i64 {
        let due = self.occupy_disk(env);
        self.begin_sync(env, env.caller.node, SyncScope::Everything, due);
        due
    }

    /// As [`sync_disk`](Storage::sync_disk), but it fails on a failing or full disk.
    pub(super) fn try_sync_disk(&mut self, env: &mut DiskEnv) -> Result<i64, Errno> {
        self.check_sync(env, env.caller.node, &SyncScope::Everything, None)?;
        self.disks[env.caller.node].check_space()?;
        Ok(self.sync_disk(env))
    }

    /// Begins to sync these bytes of a file, or a directory. A mapping has no `descriptor`.
    pub(super) fn sync_file(
        &mut self,
        env: &mut DiskEnv,
        stat: &Stat,
        bytes: Range<u64>,
        descriptor: Option<&OpenFile>,
    ) -> Result<i64, Errno> {
        let Some(DiskFile { node, inode }) = self.locate(env, stat) else {
            self.check_space(env.caller, stat)?;
            return Ok(self.occupy_disk(env));
        };
        let scope = if file_type(stat).is_dir() { SyncScope::Directory(inode) } else { SyncScope::File(inode, bytes) };
        self.check_sync(env, node, &scope, descriptor)?;
        self.check_space(env.caller, stat)?;
        // PostgreSQL syncs all its files after a crash, which takes no time for those that are clean.
        let changed = self.inode(env.caller, stat).changed;
        let is_clean = descriptor.is_some() && self.disks[node].was_synced_after(changed);
        let due = if is_clean {
            self.disks[env.caller.node].occupy(env.caller.now(), Duration::ZERO)
        } else {
            self.occupy_disk(env)
        };
        self.begin_sync(env, node, scope, due);
        Ok(due)
    }

    /// Begins to write pages out. That flushes neither the size nor the disk's cache, so nothing
    /// becomes durable.
    pub(super) fn write_out(&mut self, env: &mut DiskEnv, file: &OpenFile, bytes: Range<u64>) -> Result<i64, Errno> {
        if let Some(DiskFile { node, inode }) = self.locate(env, &file.stat) {
            self.check_sync(env, node, &SyncScope::File(inode, bytes), Some(file))?;
        }
        Ok(self.occupy_disk(env))
    }

    fn occupy_disk(&mut self, env: &mut DiskEnv) -> i64 {
        let disk = &mut self.disks[env.caller.node];
        let duration = disk.draw_sync_duration(env.rng);
        disk.occupy(env.caller.now(), duration)
    }

    fn begin_sync(&mut self, env: &DiskEnv, node: NodeIndex, scope: SyncScope, due: i64) {
        let now = env.caller.now();
        debug_assert!(due >= now);
        debug!("{node} syncs {scope}, which takes {:?}", Duration::from_nanos(due.abs_diff(now)));
        if self.power_cuts {
            self.disks[node].flush_closed_files(env.processes);
            let sync = self.disks[node].cache.begin_sync(scope, now);
            self.requests.push(due, DiskRequest::Sync(node, sync));
        }
    }

    /// On a failing disk a sync fails and drops its pages. As since Linux 4.13, the error is also
    /// reported once through each other open description of the files.
    fn check_sync(
        &mut self,
        env: &DiskEnv,
        node: NodeIndex,
        scope: &SyncScope,
        descriptor: Option<&OpenFile>,
    ) -> Result<(), Errno> {
        let Err(error) = self.disks[node].check_health() else { return Ok(()) };
        let dropped = self.disks[node].cache.fail_sync(scope, env.caller.now());
        if !dropped.is_empty() {
            debug!("{node} drops the dirty pages of {scope}");
            self.mark_sync_errors(node, &dropped, env.processes);
        }
        if let Some(descriptor) = descriptor {
            descriptor.take_sync_error();
        }
        Err(error)
    }

    fn mark_sync_errors(&mut self, node: NodeIndex, inodes: &[InodeNumber], processes: &Processes) {
        let main_threads = processes.threads().filter(|thread| thread.node == node && thread.is_main());
        for process in main_threads.map(|thread| thread.process) {
            for fd in processes.open_fds(process) {
                if let Some(copy) = processes.copy_fd(process, fd)
                    && let Some(file) = OpenFile::from_copy(process, fd, copy)
                    && let Some(inode) = self.known_inode(&file.stat)
                    && inodes.contains(&inode.number)
                {
                    file.mark_sync_error();
                }
            }
        }
    }
}
