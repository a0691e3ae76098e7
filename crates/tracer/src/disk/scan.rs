//! Finds the files in a node's folder whose creation the tracer has not seen.

use std::io;
use std::path::{Path, PathBuf};

use log::debug;
use rustix::fs::{FileType, Stat};

use super::initial_files::WORK_FOLDER;
use super::inodes::{DiskFile, Location, Origin};
use super::model::InodeNumber;
use super::model::tree::{Child, Entry, HIDDEN};
use super::node_disk::{SHARED_MEMORY, TEMPORARY};
use super::open_file::file_type;
use super::owners::ROOT;
use super::{Caller, DiskRequest, Storage};
use crate::data::{BYTECODE_FOLDER, FileOwner};
use crate::ids::NodeIndex;
use crate::time::Clock;

/// The names in a node's folder that are not on its disk.
const SCRATCH_NAMES: [&str; 5] = [BYTECODE_FOLDER, HIDDEN, SHARED_MEMORY, TEMPORARY, "log"];

/// The regular files of a disk, in the order of their real paths.
pub(crate) type ScannedFiles = Vec<(PathBuf, InodeNumber)>;

impl Storage {
    /// Call when assize has put files into a node's folder. They are durable.
    pub fn adopt_new_files(&mut self, node: NodeIndex, clock: &Clock) {
        self.find_copied_files(node);
        self.scan(Caller::tracer(node, clock), node);
    }

    /// Makes all that a node has written durable at once.
    pub fn make_durable(&mut self, node: NodeIndex, clock: &Clock) {
        self.settle(Caller::tracer(node, clock), node);
    }

    /// See [`World::adopt_change`](crate::World::adopt_change).
    pub fn adopt_change(&mut self, path: &Path, clock: &Clock) -> io::Result<()> {
        let Some(node) = self.disks.nodes().find(|node| path.starts_with(self.disks[*node].folder())) else {
            return self.prepare_own_write(path);
        };
        if self.initial.contains_key(&node) {
            self.touch_initial(node, path)?;
        }
        self.make_durable(node, clock);
        Ok(())
    }

    /// The disk of a node was emptied or replaced, or is about to be.
    pub fn replace_disk(&mut self, node: NodeIndex) {
        debug!("{node} gets a new disk");
        self.forget_unsynced(node);
        self.initial.remove(&node);
        self.inodes.retain(|_, inode| inode.location != Location::Disk(node));
    }

    /// The same for its `/tmp` and `/dev/shm` too.
    pub fn replace_all_files(&mut self, node: NodeIndex) {
        self.replace_disk(node);
        self.inodes.retain(|_, inode| inode.location != Location::Scratch(node));
    }

    /// Treats the current state of a node's files as durable, and rescans them.
    pub(super) fn settle(&mut self, caller: Caller, node: NodeIndex) -> ScannedFiles {
        self.forget_unsynced(node);
        // The kernel may reuse the number of any file that the scan does not find.
        for inode in self.inodes.values_mut() {
            debug_assert_ne!(inode.location, Location::Lost, "files are lost only during a scan");
            if inode.location == Location::Disk(node) && inode.origin != Origin::Untouched {
                inode.location = Location::Lost;
            }
        }
        let files = self.scan(caller, node);
        self.inodes.retain(|_, inode| inode.location != Location::Lost);
        debug!("all {} files of {node} are durable", files.len());
        files
    }

    fn forget_unsynced(&mut self, node: NodeIndex) {
        self.requests.cancel(|request| matches!(request, DiskRequest::Sync(owner, _) if *owner == node));
        self.disks[node].forget_unsynced();
    }

    /// Adopts everything in a node's folder, except the initial files that were not touched.
    pub(super) fn scan(&mut self, caller: Caller, node: NodeIndex) -> ScannedFiles {
        let folder = self.disks[node].folder().to_path_buf();
        let mut files = Vec::new();
        if let Ok(stat) = rustix::fs::stat(&folder) {
            let inode = self.adopt_file(caller, &stat, Location::Disk(node)).inode;
            self.disks[node].cache.tree.root = inode;
            self.scan_directory(caller, DiskFile { node, inode }, &folder, ROOT, &mut files);
        }
        files
    }

    fn scan_directory(
        &mut self,
        caller: Caller,
        directory: DiskFile,
        path: &Path,
        owner: FileOwner,
        files: &mut ScannedFiles,
    ) {
        let node = directory.node;
        let entries = std::fs::read_dir(path).into_iter().flatten().flatten();
        let mut names: Vec<_> = entries.map(|entry| entry.file_name()).collect();
        names.sort();
        let is_root = directory.inode == self.disks[node].cache.tree.root;
        for name in names {
            let path = path.join(&name);
            let Ok(stat) = rustix::fs::lstat(&path) else { continue };
            if is_root && SCRATCH_NAMES.iter().any(|scratch| name == *scratch) {
                self.adopt_file(caller, &stat, Location::Scratch(node));
                continue;
            }
            if self.disk_of_untouched(&stat).is_some() || (is_root && name == WORK_FOLDER) {
                continue;
            }
            let child = self.adopt_file(caller, &stat, Location::Disk(node));
            self.disks[node].cache.tree.place(child, &Entry { directory: directory.inode, name });
            let owner = if self.disks[node].has_containers { self.adopt_owner(&stat, owner) } else { owner };
            let inode = child.inode;
            match file_type(&stat) {
                FileType::Directory => self.scan_directory(caller, DiskFile { node, inode }, &path, owner, files),
                FileType::RegularFile => files.push((path, inode)),
                _ => {}
            }
        }
    }

    /// Sets the location of a file that exists already.
    pub(super) fn adopt_file(&mut self, caller: Caller, stat: &Stat, location: Location) -> Child {
        // No node has made the file, so its times come from the clients' clock.
        let caller = Caller { node: self.client_node, ..caller };
        if !self.has_virtual_number(stat) {
            self.create_inode(caller, stat, location);
        }
        let inode = self.inode(caller, stat);
        inode.location = location;
        Child { inode: inode.number, directory_mode: file_type(stat).is_dir().then_some(stat.st_mode) }
    }
}
