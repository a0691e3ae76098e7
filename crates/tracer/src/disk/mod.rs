//! The nodes' disks. Programs use the real file system, which acts as the page cache. The tracer
//! keeps the durable state separately, and restores it on a power cut.
//!
//! [`handlers`] decode the system calls, and ask the [`Storage`]. That consists of:
//! - [`model`]: what survives a power cut.
//! - [`node_disk`]: one node's disk, with that model, its faults and its timing.
//! - [`inodes`], [`scan`]: inode numbers and file times that are the same in every run.
//! - [`initial_files`]: the files of images, which cost nothing until they are used.
//! - [`private_copies`]: the files of the overlays that stand in for the user's folders.
//! - [`kept_data`]: whether a node keeps its data outside its disk.
//! - [`owners`]: the owners of files in containers.
//! - [`aio`]: the contexts of native asynchronous I/O.
//!
//! [`content`], [`names`] and [`syncs`] record what programs do. [`faults`] and [`damage`] inject
//! faults.

mod aio;
mod content;
mod damage;
mod faults;
pub(crate) mod handlers;
mod initial_files;
mod inodes;
mod kept_data;
mod model;
mod names;
mod node_disk;
mod open_file;
mod owners;
mod private_copies;
mod scan;
mod syncs;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

use base::Rng;
use log::debug;
use rustix::fs::{FsWord, Stat};

use self::aio::{AioCompletion, AioContextId, AioContexts};
use self::initial_files::InitialFiles;
pub(crate) use self::inodes::real_modification_time;
use self::inodes::{Inode, Location};
use self::model::cache::{PendingSync, WRITE_BACK_INTERVAL_NS};
use self::node_disk::NodeDisk;
use self::private_copies::PrivateFiles;
use crate::data::{FileOwner, Options, name};
use crate::ids::{NodeIndex, PerNode, Pid};
use crate::inspect::Unmodelled;
use crate::kernel::{FileId, file_id};
use crate::process::Processes;
use crate::setup_error::SetupStep;
use crate::time::{Clock, DueQueue, MONOTONIC_START, NEVER, SECOND};

/// The files and disks of all nodes.
pub(crate) struct Storage {
    /// By real device and inode number, so nothing may depend on this order.
    inodes: BTreeMap<FileId, Inode>,
    inodes_numbered: u64,
    disks: PerNode<NodeDisk>,
    initial: BTreeMap<NodeIndex, InitialFiles>,
    private: PrivateFiles,
    client_node: NodeIndex,
    /// The living processes of the clients' node that have written to a disk, with that disk's node.
    client_writers: BTreeSet<(NodeIndex, Pid)>,
    /// Whether power cuts are possible, so that unsynced changes are tracked.
    power_cuts: bool,
    /// The run's folder, and its real device and type of file system.
    folder: PathBuf,
    device: u64,
    file_system: FsWord,
    /// The real time of the start. Files that are older show their real times.
    started: i64,
    /// Our ids outside the user namespace.
    real_owner: FileOwner,
    /// Whether root runs assize, and nodes outside containers have the rights of another user.
    is_separate_from_root: bool,
    terminal_owners: BTreeMap<FileId, FileOwner>,
    /// The files that bypass the disks.
    exempt_files: BTreeSet<FileId>,
    /// Each damage that a node's disk has.
    damages: BTreeMap<NodeIndex, Vec<damage::DamageWatch>>,
    aio: AioContexts,
    /// The requests in progress, by the time of their completion.
    requests: DueQueue<DiskRequest>,
    next_write_back: i64,
    /// The error that ends the run.
    error: Option<io::Error>,
}

/// Who uses a file. That decides the times and the owner that the file gets.
#[derive(Clone, Copy)]
pub(crate) struct Caller<'a> {
    node: NodeIndex,
    /// Set in a container.
    owner: Option<FileOwner>,
    clock: &'a Clock,
}

/// What the storage needs from outside itself during a call. It cannot change a thread or a clock.
pub(crate) struct DiskEnv<'a> {
    pub caller: Caller<'a>,
    pub processes: &'a Processes,
    pub rng: &'a mut Rng,
    pub unmodelled: &'a mut Unmodelled,
}

/// Work that a disk has accepted. It is finished even if the program is killed.
enum DiskRequest {
    Sync(NodeIndex, PendingSync),
    Aio(AioCompletion),
}

impl Storage {
    /// Moves this process into a mount namespace, where it holds each node's `/dev/shm`.
    pub fn new(options: &Options, real_owner: FileOwner) -> io::Result<Storage> {
        // SAFETY: a new mount namespace leaves all descriptors valid.
        unsafe { rustix::thread::unshare_unsafe(rustix::thread::UnshareFlags::NEWNS) }
            .map_err(|error| SetupStep::Separate.refused(error))?;
        let nodes = options.folder.join("nodes");
        std::fs::create_dir_all(&nodes)?;
        let started = rustix::time::clock_gettime(rustix::time::ClockId::RealtimeCoarse);
        let disk = |node| NodeDisk::new(node, nodes.join(name(usize::from(node), options.nodes)), options);
        Ok(Storage {
            inodes: BTreeMap::new(),
            inodes_numbered: 0,
            disks: PerNode::from_fn(options.nodes + 1, disk),
            initial: BTreeMap::new(),
            private: PrivateFiles::default(),
            client_node: NodeIndex(options.nodes),
            client_writers: BTreeSet::new(),
            power_cuts: options.power_cuts,
            folder: options.folder.clone(),
            device: rustix::fs::stat(&nodes)?.st_dev,
            file_system: rustix::fs::statfs(&nodes)?.f_type,
            started: started.tv_sec * SECOND + started.tv_nsec,
            real_owner,
            is_separate_from_root: false,
            terminal_owners: BTreeMap::new(),
            exempt_files: BTreeSet::new(),
            damages: BTreeMap::new(),
            aio: AioContexts::default(),
            requests: DueQueue::default(),
            next_write_back: if options.power_cuts { MONOTONIC_START + WRITE_BACK_INTERVAL_NS } else { NEVER },
            error: None,
        })
    }

    /// Call before a program starts. The files that assize has put into the node's folder are durable.
    pub fn prepare(&mut self, node: NodeIndex, clock: &Clock) -> io::Result<()> {
        let disk = &mut self.disks[node];
        if disk.shared_memory().is_none() {
            if self.power_cuts {
                disk.create_hidden_folder()?;
            }
            disk.create_scratch_folders()?;
            for folder in [self.folder.clone(), self.folder.join("nodes")] {
                self.adopt_file(Caller::tracer(node, clock), &rustix::fs::stat(folder)?, Location::Elsewhere);
            }
        }
        self.adopt_new_files(node, clock);
        Ok(())
    }

    /// Ends the requests that are due, and writes back old data. Returns the time of the next call.
    pub fn advance(&mut self, now: i64, processes: &Processes, mut on_aio_event: impl FnMut(AioContextId)) -> i64 {
        while let Some((_, request)) = self.requests.pop_due(now) {
            match request {
                DiskRequest::Sync(node, sync) => {
                    debug!("{node} has synced {}", sync.scope());
                    self.disks[node].cache.end_sync(sync);
                }
                DiskRequest::Aio(completion) => self.aio.complete(completion, processes, &mut on_aio_event),
            }
        }
        if now >= self.next_write_back {
            self.next_write_back += WRITE_BACK_INTERVAL_NS;
            for disk in self.disks.iter_mut() {
                disk.flush_closed_files(processes);
                disk.cache.write_back(now);
            }
        }
        self.requests.next_due().min(self.next_write_back)
    }

    /// Exempts a file from disk faults. `fstat` reports it as a terminal.
    pub fn exempt(&mut self, file: &Path) -> io::Result<()> {
        self.exempt_files.insert(file_id(&rustix::fs::stat(file)?));
        Ok(())
    }

    pub fn is_exempt(&self, stat: &Stat) -> bool {
        self.exempt_files.contains(&file_id(stat))
    }

    /// Call when a process has been reaped.
    pub fn forget_process(&mut self, process: Pid) {
        self.aio.forget_process(process);
        self.client_writers.retain(|(_, writer)| *writer != process);
        self.disks.iter_mut().for_each(|disk| disk.kept_data.forget_process(process));
    }

    /// Call when a process accepts connections.
    pub fn note_server(&mut self, node: NodeIndex, process: Pid) {
        self.disks[node].kept_data.note_server(process);
    }

    /// A file in which the node keeps its data, if its power cuts could not reach any of that.
    pub fn unreached_file(&self, node: NodeIndex) -> Option<&PathBuf> {
        self.disks[node].kept_data.unreached_file()
    }

    pub fn is_client_node(&self, node: NodeIndex) -> bool {
        node == self.client_node
    }

    pub fn has_client_writers(&self, node: NodeIndex) -> bool {
        self.client_writers.iter().any(|(written, _)| *written == node)
    }

    /// The error that [`power_off`](Storage::power_off) has met, which must end the run.
    pub fn take_error(&mut self) -> Option<io::Error> {
        self.error.take()
    }

    /// Whether a file is on the real file system that holds the nodes' folders, or on an overlay there.
    fn is_on_device(&self, stat: &Stat) -> bool {
        stat.st_dev == self.device || self.is_overlay(stat.st_dev)
    }
}

impl<'a> Caller<'a> {
    /// The tracer itself, acting for a node.
    fn tracer(node: NodeIndex, clock: &'a Clock) -> Caller<'a> {
        Caller { node, owner: None, clock }
    }

    /// The true time.
    fn now(self) -> i64 {
        self.clock.now()
    }

    /// The reading of its node's wall clock.
    fn file_time(self) -> i128 {
        self.clock.realtime(self.node, self.now()).into()
    }
}
