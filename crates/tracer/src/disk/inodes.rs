//! The table of the files that programs have seen, with an inode number and times that are the same
//! in every run.

use std::path::{Path, PathBuf};

use rustix::fs::{FileType, Stat};

use super::model::InodeNumber;
use super::model::tree::{Child, Entry, HIDDEN};
use super::{SHARED_MEMORY, Storage, TEMPORARY};
use crate::FileOwner;
use crate::legacy::SECOND;
use crate::world::World;

/// Virtual inode numbers begin above the real ones.
const FIRST_NUMBER: u64 = 1 << 40;
const DAY: i64 = 86_400 * SECOND;

/// Which node a file belongs to, and whether its changes are tracked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Location {
    /// In the folder of this node.
    Disk(usize),
    /// In its `/tmp` or `/dev/shm`, or its log. Unsynced changes there are not tracked.
    Scratch(usize),
    Elsewhere,
    /// The file was on a disk that is being rescanned, and has not been found yet.
    Lost,
}

/// The virtual metadata that programs see for a file. Times are in Unix nanoseconds.
#[derive(Clone, Copy)]
pub struct Inode {
    pub number: InodeNumber,
    pub location: Location,
    pub accessed: i128,
    pub modified: i128,
    pub changed: i128,
    pub created: i128,
    /// It has no name, so the kernel may give its real number to another file.
    pub is_unlinked: bool,
    /// Set if it belongs to a container.
    pub owner: Option<FileOwner>,
}

impl Inode {
    fn new(number: InodeNumber, location: Location, time: i128) -> Inode {
        Inode {
            number,
            location,
            accessed: time,
            modified: time,
            changed: time,
            created: time,
            is_unlinked: false,
            owner: None,
        }
    }

    pub fn is_virtual(&self) -> bool {
        self.number.0 >= FIRST_NUMBER
    }

    pub fn modify(&mut self, now: i128) {
        (self.modified, self.changed) = (now, now);
    }

    /// As with the default mount option `relatime`.
    pub fn access(&mut self, now: i128) {
        if self.accessed <= self.modified.max(self.changed).max(now - i128::from(DAY)) {
            self.accessed = now;
        }
    }
}

pub fn file_id(stat: &Stat) -> (u64, u64) {
    (stat.st_dev, stat.st_ino)
}

pub fn file_type(stat: &Stat) -> FileType {
    FileType::from_raw_mode(stat.st_mode)
}

pub fn real_modification_time(stat: &Stat) -> i128 {
    i128::from(stat.st_mtime) * i128::from(SECOND) + i128::from(stat.st_mtime_nsec)
}

impl Storage {
    /// The number of names of a file, without the hidden link that keeps a removed one.
    pub(super) fn link_count(&self, stat: &Stat) -> u64 {
        let is_hidden = self.inodes.get(&file_id(stat)).is_some_and(|inode| match inode.location {
            Location::Disk(node) => self.disks[node].cache.tree.is_hidden(inode.number),
            _ => false,
        });
        stat.st_nlink.saturating_sub(u64::from(is_hidden))
    }

    /// A new log may have the real number of one that was removed.
    pub fn forget_if_empty(&mut self, log: &Stat) {
        if log.st_size == 0 {
            self.inodes.remove(&file_id(log));
        }
    }

    pub(super) fn known_inode(&mut self, stat: &Stat) -> Option<&mut Inode> {
        let is_another_file = self.inodes.get(&file_id(stat))?.is_unlinked && self.link_count(stat) > 0;
        self.inodes.get_mut(&file_id(stat)).filter(|_| !is_another_file)
    }
}

impl World {
    /// The reading of a node's wall clock.
    pub(super) fn file_time(&self, node: usize) -> i128 {
        self.clock.realtime(node, self.clock.now()).into()
    }

    /// The virtual inode of a file, created on first use.
    pub(super) fn inode(&mut self, node: usize, stat: &Stat) -> &mut Inode {
        let known = self.storage.known_inode(stat).copied();
        let inode = known.unwrap_or_else(|| self.new_inode(node, stat));
        self.storage.inodes.entry(file_id(stat)).and_modify(|stale| *stale = inode).or_insert(inode)
    }

    /// The inode for a file not seen before. Host files keep their real number and modification
    /// time.
    fn new_inode(&mut self, node: usize, stat: &Stat) -> Inode {
        let modified = real_modification_time(stat);
        let is_new = modified >= self.storage.started.into();
        let is_of_this_run = match file_type(stat) {
            FileType::Fifo | FileType::Socket => true,
            FileType::RegularFile => is_new && (stat.st_dev == self.storage.device || stat.st_nlink == 0),
            _ => false,
        };
        let number = if is_of_this_run { self.next_inode_number() } else { InodeNumber(stat.st_ino) };
        let time = if is_new || is_of_this_run { self.file_time(node) } else { modified };
        Inode {
            owner: self.legacy.caller.filter(|_| is_of_this_run && file_type(stat) != FileType::RegularFile),
            ..Inode::new(number, Location::Elsewhere, time)
        }
    }

    fn next_inode_number(&mut self) -> InodeNumber {
        self.storage.inodes_numbered += 1;
        InodeNumber(FIRST_NUMBER + self.storage.inodes_numbered)
    }

    /// Records a file that a node has just created.
    pub(super) fn create_inode(&mut self, node: usize, stat: &Stat, location: Location) {
        let inode = Inode::new(self.next_inode_number(), location, self.file_time(node));
        self.storage
            .inodes
            .insert(file_id(stat), Inode { is_unlinked: stat.st_nlink == 0, owner: self.legacy.caller, ..inode });
    }

    /// Records the owner of a socket that a container has just bound.
    pub(crate) fn adopt_socket(&mut self, node: usize, stat: &Stat) {
        if self.legacy.caller.is_some() {
            self.create_inode(node, stat, Location::Elsewhere);
        }
    }

    /// Records a file that the tracer has just created for a node to read.
    pub(crate) fn generated_file(&mut self, node: usize, path: &Path) {
        if let Ok(mut stat) = rustix::fs::stat(path) {
            stat.st_nlink = 0; // It is removed as soon as it is open.
            self.create_inode(node, &stat, Location::Elsewhere);
        }
    }

    /// Sets the location of a file that exists already.
    pub(super) fn adopt_file(&mut self, stat: &Stat, location: Location) -> Child {
        if !self.storage.known_inode(stat).is_some_and(|inode| inode.is_virtual()) {
            self.create_inode(self.client_node(), stat, location);
        }
        let inode = self.inode(self.client_node(), stat);
        inode.location = location;
        Child { inode: inode.number, directory_mode: file_type(stat).is_dir().then_some(stat.st_mode) }
    }

    /// Adopts everything in a node's folder. Returns its regular files in the order of their paths.
    pub(crate) fn scan_disk(&mut self, node: usize) -> Vec<(PathBuf, InodeNumber)> {
        let (folder, mut files) = (self.storage.disks[node].folder().to_path_buf(), Vec::new());
        if let Ok(stat) = rustix::fs::stat(&folder) {
            let root = self.adopt_file(&stat, Location::Disk(node)).inode;
            self.storage.disks[node].cache.tree.root = root;
            self.scan_directory(node, &folder, (root, [0, 0]), &mut files);
        }
        files
    }

    fn scan_directory(
        &mut self,
        node: usize,
        path: &Path,
        (directory, owner): (InodeNumber, FileOwner),
        files: &mut Vec<(PathBuf, InodeNumber)>,
    ) {
        let entries = std::fs::read_dir(path).into_iter().flatten().flatten();
        let mut names: Vec<_> = entries.map(|entry| entry.file_name()).collect();
        names.sort();
        let is_root = directory == self.storage.disks[node].cache.tree.root;
        for name in names {
            let path = path.join(&name);
            let Ok(stat) = rustix::fs::lstat(&path) else { continue };
            if is_root && [HIDDEN, SHARED_MEMORY, TEMPORARY, "log"].iter().any(|other| name == *other) {
                self.adopt_file(&stat, Location::Scratch(node));
                continue;
            }
            let child = self.adopt_file(&stat, Location::Disk(node));
            self.storage.disks[node].cache.tree.place(child, &Entry { directory, name });
            let owner = if self.storage.disks[node].has_containers { self.adopt_owner(&stat, owner) } else { owner };
            match file_type(&stat) {
                FileType::Directory => self.scan_directory(node, &path, (child.inode, owner), files),
                FileType::RegularFile => files.push((path, child.inode)),
                _ => {}
            }
        }
    }
}
