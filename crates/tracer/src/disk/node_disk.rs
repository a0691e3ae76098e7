//! The disk of one node: its folders, its faults, and how long its requests take.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::time::Duration;

use base::Rng;
use fault::MachineRule;
use log::debug;
use rustix::io::Errno;
use rustix::mount::{MountFlags, UnmountFlags};

use super::kept_data::KeptData;
use super::model::InodeNumber;
use super::model::cache::{DiskCache, SyncScope};
use super::open_file::OpenFile;
use crate::data::{BYTECODE_FOLDER, DiskModel, MachineFaultStats, Options};
use crate::ids::{NodeIndex, Pid};
use crate::kernel::{FileId, file_id};
use crate::process::Processes;
use crate::setup_error::SetupStep;

/// The folders in a node's folder that programs see as `/dev/shm` and `/tmp`.
pub(crate) const SHARED_MEMORY: &str = ".shm";
pub(crate) const TEMPORARY: &str = ".tmp";

/// How long an `O_DIRECT` request takes on an SSD.
const DIRECT_IO_NS: i64 = 100_000;

pub(crate) struct NodeDisk {
    node: NodeIndex,
    /// Stays empty unless power cuts are enabled.
    pub cache: DiskCache,
    pub kept_data: KeptData,
    pub has_containers: bool,
    /// A shared mapping of one of its files is read-only, and could be made writable.
    pub has_protected_mapping: bool,
    /// The file time of the latest [`sync_at_once`](NodeDisk::sync_at_once).
    synced_at: Option<i128>,
    sync_duration: RangeInclusive<Duration>,
    /// The true time at which the last of its syncs ends.
    busy_until: i64,
    /// Whether the disk is failing, and how many calls have failed because of it.
    fails: bool,
    errors: u64,
    /// Whether it is full or slow, and the effects of that.
    rule: MachineRule,
    fault_stats: MachineFaultStats,
    /// The files that were truncated to zero and not closed since.
    truncated: BTreeSet<InodeNumber>,
    /// Invariant: each of these files is in `truncated`.
    rewriters: BTreeMap<InodeNumber, Rewriter>,
    /// The real device of the node's `/dev/shm`, once that is mounted.
    shared_memory: Option<u64>,
}

/// The descriptor through which a truncated file was last written, and when.
struct Rewriter {
    process: Pid,
    fd: i32,
    file: FileId,
    time: i64,
}

impl NodeDisk {
    pub fn new(node: NodeIndex, folder: PathBuf, options: &Options) -> NodeDisk {
        let (min_sync, max_sync) = options.sync;
        NodeDisk {
            node,
            cache: DiskCache::new(folder),
            kept_data: KeptData::default(),
            has_containers: false,
            has_protected_mapping: false,
            synced_at: None,
            sync_duration: min_sync..=max_sync,
            busy_until: 0,
            fails: false,
            errors: 0,
            rule: MachineRule::CLEAR,
            fault_stats: MachineFaultStats::default(),
            truncated: BTreeSet::new(),
            rewriters: BTreeMap::new(),
            shared_memory: None,
        }
    }

    pub fn folder(&self) -> &Path {
        &self.cache.tree.folder
    }

    /// A real path as reports show it.
    pub fn relative<'a>(&self, path: &'a Path) -> &'a Path {
        path.strip_prefix(self.folder()).unwrap_or(path)
    }

    pub fn shared_memory(&self) -> Option<u64> {
        self.shared_memory
    }

    pub fn create_hidden_folder(&self) -> io::Result<()> {
        std::fs::create_dir_all(self.cache.tree.hidden_folder())
    }

    /// Creates the node's `/tmp`, and mounts its `/dev/shm`.
    pub fn create_scratch_folders(&mut self) -> io::Result<()> {
        assert!(self.shared_memory.is_none(), "`/dev/shm` is mounted once");
        std::fs::create_dir_all(self.folder().join(TEMPORARY))?;
        let memory = self.folder().join(SHARED_MEMORY);
        std::fs::create_dir_all(&memory)?;
        rustix::mount::mount("tmpfs", &memory, "tmpfs", MountFlags::NOSUID | MountFlags::NODEV, None)
            .map_err(|error| SetupStep::Mount("/dev/shm".into()).refused(error))?;
        self.shared_memory = Some(rustix::fs::stat(&memory)?.st_dev);
        Ok(())
    }

    /// Returns the effects of the previous rule.
    pub fn set_rule(&mut self, rule: MachineRule) -> MachineFaultStats {
        self.rule = rule;
        std::mem::take(&mut self.fault_stats)
    }

    pub fn set_failing(&mut self, fails: bool) {
        debug!("the disk of {} {}", self.node, if fails { "fails" } else { "works" });
        self.fails = fails;
    }

    pub fn errors(&self) -> u64 {
        self.errors
    }

    pub fn is_full(&self) -> bool {
        self.rule.full
    }

    pub fn check_health(&mut self) -> Result<(), Errno> {
        if !self.fails {
            return Ok(());
        }
        debug!("the disk of {} returns an I/O error", self.node);
        self.errors += 1;
        Err(Errno::IO)
    }

    pub fn check_space(&mut self) -> Result<(), Errno> {
        if !self.rule.full {
            return Ok(());
        }
        debug!("the disk of {} is full", self.node);
        self.fault_stats.failed += 1;
        Err(Errno::NOSPC)
    }

    /// How long the next sync would take without a fault.
    pub fn draw_sync_duration(&self, rng: &mut Rng) -> Duration {
        // The first start of containers is no part of the test.
        let is_first_start = self.has_containers && self.synced_at.is_none();
        if is_first_start { Duration::ZERO } else { rng.duration(self.sync_duration.clone()) }
    }

    /// Occupies the disk with a sync, and returns the true time of its end.
    pub fn occupy(&mut self, now: i64, duration: Duration) -> i64 {
        let slowdown = i64::from(self.rule.slower.max(1));
        self.fault_stats.slowed += u64::from(slowdown > 1);
        let nanos = (duration.as_nanos() as i64).saturating_mul(slowdown);
        let due = now.saturating_add(nanos);
        self.busy_until = self.busy_until.max(due);
        due
    }

    /// When a request with `O_DIRECT` ends. By default it queues behind the syncs in progress, as on
    /// a disk whose cache flush blocks other commands. InnoDB relies on that: it takes a write that
    /// completes during an `fdatasync` for synced.
    pub fn direct_io_end(&self, now: i64) -> i64 {
        let start = if self.cache.model == DiskModel::Ext4 { now.max(self.busy_until) } else { now };
        start.saturating_add(DIRECT_IO_NS)
    }

    /// As `sync`, but it takes no time.
    pub fn sync_at_once(&mut self, now: i64, file_time: i128) {
        self.synced_at = Some(file_time);
        self.cache.sync_at_once(SyncScope::Everything, now);
    }

    pub fn was_synced_after(&self, file_time: i128) -> bool {
        self.synced_at.is_some_and(|synced| synced > file_time)
    }

    pub fn note_truncated(&mut self, inode: InodeNumber) {
        self.truncated.insert(inode);
    }

    pub fn note_writer(&mut self, inode: InodeNumber, file: &OpenFile, time: i64) {
        if self.truncated.contains(&inode) {
            let writer = Rewriter { process: file.process, fd: file.fd, file: file_id(&file.stat), time };
            self.rewriters.insert(inode, writer);
        }
    }

    /// Finds the files that were truncated, rewritten and closed. `close` does not stop a program, so
    /// this is checked before anything that could depend on it.
    pub fn flush_closed_files(&mut self, processes: &Processes) {
        for (inode, writer) in std::mem::take(&mut self.rewriters) {
            debug_assert!(self.truncated.contains(&inode));
            if writer.is_open(processes) {
                self.rewriters.insert(inode, writer);
            } else {
                self.truncated.remove(&inode);
                self.cache.flush_replacement(inode, writer.time);
            }
        }
    }

    /// Treats the current state of all files as durable.
    pub fn forget_unsynced(&mut self) {
        self.cache.clear();
        self.busy_until = 0;
        self.truncated.clear();
        self.rewriters.clear();
    }
}

impl Drop for NodeDisk {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(self.folder().join(BYTECODE_FOLDER));
        if self.shared_memory.is_some() {
            let _ = rustix::mount::unmount(self.folder().join(SHARED_MEMORY), UnmountFlags::DETACH);
        }
    }
}

impl Rewriter {
    fn is_open(&self, processes: &Processes) -> bool {
        let Some(copy) = processes.copy_fd(self.process, self.fd) else { return false };
        let Some(file) = OpenFile::from_copy(self.process, self.fd, copy) else { return false };
        file_id(&file.stat) == self.file && file.is_writable()
    }
}
