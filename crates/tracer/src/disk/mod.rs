//! The nodes' disks. Programs use the real file system, which acts as the page cache. The tracer
//! keeps the durable state separately, and restores it on a power cut.
//!
//! The model:
//! - [`cache`]: the journal of a disk, and what each sync makes durable.
//! - [`image`], [`pages`]: the durable size and content of a file.
//! - [`tree`]: the directories, and changes of names.
//! - [`survival`]: the random choices of a power cut.
//! - [`inodes`]: inode numbers and file times that are the same in every run.
//! - [`owners`]: the owners of files in containers.
//!
//! The handlers of system calls are [`content`], [`splice`], [`mappings`], [`aio`], [`names`],
//! [`syncs`], [`attributes`] and [`listing`]. [`faults`] has the methods that inject faults.

mod aio;
mod attributes;
mod content;
mod faults;
mod inodes;
mod listing;
mod mappings;
mod model;
mod names;
mod owners;
mod splice;
mod syncs;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

use rustix::fs::Stat;
use rustix::io::Errno;
use rustix::mount::{MountFlags, UnmountFlags};

pub use self::aio::{AioContext, SYS_IO_PGETEVENTS};
use self::content::Writer;
use self::inodes::{Inode, Location};
use self::model::InodeNumber;
use self::model::cache::{DiskCache, WRITE_BACK_INTERVAL_NS};
use self::syncs::DiskRequest;
pub(crate) use crate::kernel::paths::{CWD, ThreadPath};
use crate::legacy::MONOTONIC_START;
use crate::setup_error::SetupStep;
use crate::time::NEVER;
use crate::world::World;
use crate::{Options, name};

/// The folders in a node's folder that programs see as `/dev/shm` and `/tmp`.
const SHARED_MEMORY: &str = ".shm";
const TEMPORARY: &str = ".tmp";

/// The files and disks of all nodes.
pub struct Storage {
    /// By real device and inode number, so nothing may depend on this order.
    inodes: BTreeMap<(u64, u64), Inode>,
    inodes_numbered: u64,
    disks: Vec<Disk>,
    /// The real device of the run's folder.
    device: u64,
    /// The real time of the start. Files that are older show their real times.
    started: i64,
    /// The requests in progress, by the true time of their completion.
    requests: BTreeMap<(i64, u64), DiskRequest>,
    requests_made: u64,
    next_write_back: i64,
}

/// The disk of one node.
struct Disk {
    /// Stays empty unless power cuts are enabled.
    cache: DiskCache,
    has_containers: bool,
    /// The node's time of [`World::sync_disks`](crate::world::World::sync_disks).
    synced_at: Option<i128>,
    /// Whether the disk is failing, and how many calls have failed because of it.
    fails: bool,
    errors: u64,
    /// The true time at which the last of its syncs ends.
    busy_until: i64,
    /// The files that were truncated to zero and not closed since, and their last writers.
    truncated: BTreeSet<InodeNumber>,
    rewriters: BTreeMap<InodeNumber, Writer>,
    /// A shared mapping of one of its files is read-only, and could be made writable.
    has_protected_mapping: bool,
    /// The real device of the node's `/dev/shm`, once that is mounted.
    shared_memory: Option<u64>,
}

impl Storage {
    /// Moves this process into a mount namespace, where it holds each node's `/dev/shm`.
    pub fn new(options: &Options) -> io::Result<Storage> {
        // SAFETY: a new mount namespace leaves all descriptors valid.
        unsafe { rustix::thread::unshare_unsafe(rustix::thread::UnshareFlags::NEWNS) }
            .map_err(|error| SetupStep::Separate.refused(error))?;
        let nodes = options.folder.join("nodes");
        std::fs::create_dir_all(&nodes)?;
        let started = rustix::time::clock_gettime(rustix::time::ClockId::RealtimeCoarse);
        Ok(Storage {
            inodes: BTreeMap::new(),
            inodes_numbered: 0,
            disks: (0..=options.nodes).map(|node| Disk::new(nodes.join(name(node, options.nodes)))).collect(),
            device: rustix::fs::stat(&nodes)?.st_dev,
            started: started.tv_sec * crate::legacy::SECOND + started.tv_nsec,
            requests: BTreeMap::new(),
            requests_made: 0,
            next_write_back: if options.power_cuts { MONOTONIC_START + WRITE_BACK_INTERVAL_NS } else { NEVER },
        })
    }
}

impl Disk {
    fn new(folder: PathBuf) -> Disk {
        Disk {
            cache: DiskCache::new(folder),
            has_containers: false,
            synced_at: None,
            fails: false,
            errors: 0,
            busy_until: 0,
            truncated: BTreeSet::new(),
            rewriters: BTreeMap::new(),
            has_protected_mapping: false,
            shared_memory: None,
        }
    }

    fn folder(&self) -> &Path {
        &self.cache.tree.folder
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        if self.shared_memory.is_some() {
            let _ = rustix::mount::unmount(self.folder().join(SHARED_MEMORY), UnmountFlags::DETACH);
        }
    }
}

impl World {
    /// Call before a program starts. The files that assize has put into the node's folder are durable.
    pub(crate) fn prepare_disk(&mut self, node: usize) -> io::Result<()> {
        let disk = &mut self.storage.disks[node];
        if disk.shared_memory.is_none() {
            let memory = disk.folder().join(SHARED_MEMORY);
            if self.options.power_cuts {
                std::fs::create_dir_all(disk.folder().join(model::tree::HIDDEN))?;
            }
            std::fs::create_dir_all(disk.folder().join(TEMPORARY))?;
            std::fs::create_dir_all(&memory)?;
            rustix::mount::mount("tmpfs", &memory, "tmpfs", MountFlags::NOSUID | MountFlags::NODEV, None)
                .map_err(|error| SetupStep::Mount("/dev/shm".into()).refused(error))?;
            disk.shared_memory = Some(rustix::fs::stat(&memory)?.st_dev);
            for folder in [self.options.folder.clone(), self.options.folder.join("nodes")] {
                self.adopt_file(&rustix::fs::stat(folder)?, Location::Elsewhere);
            }
        }
        self.scan_disk(node);
        Ok(())
    }

    /// Ends the requests that are due, and writes back old data. Returns the time of the next call.
    pub(crate) fn advance_disks(&mut self) -> i64 {
        let now = self.clock.now();
        while let Some(request) = self.storage.requests.first_entry().filter(|request| request.key().0 <= now) {
            let request = request.remove();
            self.end_request(request);
        }
        if now >= self.storage.next_write_back {
            self.storage.next_write_back += WRITE_BACK_INTERVAL_NS;
            for node in 0..self.storage.disks.len() {
                self.flush_closed_files(node);
                self.storage.disks[node].cache.write_back(now);
            }
        }
        self.storage.requests.first_key_value().map_or(NEVER, |((due, _), _)| *due).min(self.storage.next_write_back)
    }

    /// The node on whose disk a file is, and its virtual inode number. A thread that uses the files
    /// of another node is reported.
    fn locate(&mut self, index: usize, stat: &Stat) -> Option<(usize, InodeNumber)> {
        let &mut Inode { location, number, .. } = self.storage.known_inode(stat)?;
        let (Location::Disk(owner) | Location::Scratch(owner)) = location else { return None };
        let user = self.processes[index].node;
        // The clients of an embedded database open its files. That matters only in a power cut.
        // Containers share volumes.
        if user != owner && self.legacy.caller.is_none() && (user != self.client_node() || self.options.power_cuts) {
            let owner = name(owner, self.options.nodes);
            self.note_unmodelled(index, format!("files of {owner}, which another machine could not open"));
        }
        (location == Location::Disk(owner)).then_some((owner, number))
    }

    /// Like [`locate`](World::locate), but `None` unless unsynced changes are tracked.
    fn locate_tracked(&mut self, index: usize, stat: &Stat) -> Option<(usize, InodeNumber)> {
        self.locate(index, stat).filter(|_| self.options.power_cuts)
    }

    /// Fails if the file is on a failing disk.
    fn check_disk(&mut self, index: usize, stat: &Stat) -> Result<(), Errno> {
        let Some((node, _)) = self.locate(index, stat) else { return Ok(()) };
        let disk = &mut self.storage.disks[node];
        disk.errors += u64::from(disk.fails);
        if disk.fails { Err(Errno::IO) } else { Ok(()) }
    }

    /// Fails if the thread's disk is full. That disk also holds its `/tmp`.
    fn check_space(&mut self, index: usize, stat: &Stat) -> Result<(), Errno> {
        let node = &mut self.legacy.nodes[self.processes[index].node];
        let is_full = node.rule.full && stat.st_dev == self.storage.device;
        node.fault_stats.failed += u64::from(is_full);
        if is_full { Err(Errno::NOSPC) } else { Ok(()) }
    }
}
