//! The table of the files that programs have seen, with an inode number and times that are the same
//! in every run.

use std::path::Path;

use rustix::fs::{FileType, Stat};

use super::model::InodeNumber;
use super::model::pages::PAGE;
use super::open_file::file_type;
use super::{Caller, DiskEnv, Storage};
use crate::data::{FileOwner, name};
use crate::identity::USER;
use crate::ids::NodeIndex;
use crate::kernel::terminals::TERMINAL_MAJOR;
use crate::kernel::{FileId, file_id};
use crate::time::SECOND;

/// The minor numbers that programs see for the device of their folder, for `/dev/shm`, and for other
/// file systems without a block device. The major number is 0, so `/sys` says nothing about them.
const DISK_MINOR: u32 = 900;
const SHARED_MEMORY_MINOR: u32 = 901;
const OTHER_MINOR: u32 = 902;
/// Terminals have a device of their own. Otherwise the first has the numbers of `/dev/null`, and
/// `grep` prints nothing to it.
const TERMINALS_MINOR: u32 = 903;

/// The group `tty`, with which Docker mounts `/dev/pts`.
const TERMINAL_GROUP: u32 = 5;

/// The unit of `st_blocks`.
const BLOCK_BYTES: u64 = 512;

/// Virtual inode numbers begin above the real ones.
const FIRST_NUMBER: u64 = 1 << 40;
/// Those of pinned files lie between this and its double, where a `double` still holds them exactly.
const FIRST_PINNED_NUMBER: u64 = 1 << 52;
const DAY: i64 = 86_400 * SECOND;

/// Which node a file belongs to, and whether its changes are tracked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Location {
    /// In the folder of this node.
    Disk(NodeIndex),
    /// In its `/tmp` or `/dev/shm`, or its log. Unsynced changes there are not tracked.
    Scratch(NodeIndex),
    Elsewhere,
    /// The file was on a disk that is being rescanned, and has not been found yet.
    Lost,
}

/// Whether a file is one of the [initial files](super::initial_files).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    Untouched,
    Touched,
    /// Any other file.
    Run,
}

/// The virtual metadata that programs see for a file. Times are in Unix nanoseconds.
#[derive(Clone, Copy)]
pub(crate) struct Inode {
    pub number: InodeNumber,
    pub location: Location,
    pub origin: Origin,
    pub accessed: i128,
    pub modified: i128,
    pub changed: i128,
    pub created: i128,
    /// It has no name, so the kernel may give its real number to another file.
    pub is_unlinked: bool,
    /// A program has created it, or assize has put it into a node's folder.
    pub is_made_by_run: bool,
    /// Set if it belongs to a container.
    pub owner: Option<FileOwner>,
}

impl Inode {
    pub fn new(number: InodeNumber, time: i128) -> Inode {
        Inode {
            number,
            location: Location::Elsewhere,
            origin: Origin::Run,
            accessed: time,
            modified: time,
            changed: time,
            created: time,
            is_unlinked: false,
            is_made_by_run: false,
            owner: None,
        }
    }

    /// One whose number depends only on `key`.
    pub fn pinned(key: u64, time: i128) -> Inode {
        Inode::new(InodeNumber(FIRST_PINNED_NUMBER + key % FIRST_PINNED_NUMBER), time)
    }

    pub fn is_virtual(&self) -> bool {
        self.number.0 >= FIRST_NUMBER
    }

    pub fn modify(&mut self, now: i128) {
        self.modified = now;
        self.changed = now;
    }

    /// Sets the times that a program has given.
    pub fn set_times(&mut self, accessed: Option<i128>, modified: Option<i128>, now: i128) {
        self.accessed = accessed.unwrap_or(self.accessed);
        self.modified = modified.unwrap_or(self.modified);
        if accessed.is_some() || modified.is_some() {
            self.changed = now;
        }
    }

    /// As with the default mount option `relatime`.
    pub fn access(&mut self, now: i128) {
        if self.accessed <= self.modified.max(self.changed).max(now - i128::from(DAY)) {
            self.accessed = now;
        }
    }
}

/// A file on the disk of a node.
#[derive(Clone, Copy)]
pub(crate) struct DiskFile {
    pub node: NodeIndex,
    pub inode: InodeNumber,
}

impl Storage {
    /// The disk that holds a file. A caller that uses the files of another node is reported.
    pub(super) fn locate(&mut self, env: &mut DiskEnv, stat: &Stat) -> Option<DiskFile> {
        let Inode { location, number, .. } = *self.known_inode(stat)?;
        let (Location::Disk(node) | Location::Scratch(node)) = location else { return None };
        if env.caller.node != node && !self.may_share_files(env.caller) {
            let owner = name(usize::from(node), usize::from(self.client_node));
            env.unmodelled.note(env.caller.node, format!("files of {owner}, which another machine could not open"));
        }
        (location == Location::Disk(node)).then_some(DiskFile { node, inode: number })
    }

    /// Like [`locate`](Storage::locate), but `None` unless unsynced changes are tracked.
    pub(super) fn locate_tracked(&mut self, env: &mut DiskEnv, stat: &Stat) -> Option<DiskFile> {
        let file = self.locate(env, stat)?;
        self.power_cuts.then_some(file)
    }

    /// Containers share volumes. The clients of an embedded database open its files, which matters
    /// only in a power cut.
    fn may_share_files(&self, caller: Caller) -> bool {
        caller.owner.is_some() || (caller.node == self.client_node && !self.power_cuts)
    }

    pub(super) fn has_record(&self, file: FileId) -> bool {
        self.inodes.contains_key(&file)
    }

    pub(super) fn known_inode(&mut self, stat: &Stat) -> Option<&mut Inode> {
        self.adopt_if_initial(stat);
        let is_another_file = self.inodes.get(&file_id(stat))?.is_unlinked && self.link_count(stat) > 0;
        if is_another_file { None } else { self.inodes.get_mut(&file_id(stat)) }
    }

    pub(super) fn has_virtual_number(&mut self, stat: &Stat) -> bool {
        self.known_inode(stat).is_some_and(|inode| inode.is_virtual())
    }

    /// The virtual inode of a file, created on first use.
    pub(super) fn inode(&mut self, caller: Caller, stat: &Stat) -> &mut Inode {
        if self.known_inode(stat).is_none() {
            let inode = self.new_inode(caller, stat);
            self.inodes.insert(file_id(stat), inode);
        }
        self.inodes.get_mut(&file_id(stat)).expect("the file has a record now")
    }

    /// The inode for a file not seen before. Host files keep their real number and modification
    /// time.
    fn new_inode(&mut self, caller: Caller, stat: &Stat) -> Inode {
        let modified = real_modification_time(stat);
        let is_new = modified >= self.started.into();
        match file_type(stat) {
            FileType::Fifo | FileType::Socket => Inode { owner: caller.owner, ..self.next_inode(caller) },
            FileType::RegularFile if is_new && stat.st_nlink == 0 => {
                Inode { owner: caller.owner, ..self.next_inode(caller) }
            }
            FileType::RegularFile if is_new && self.is_on_device(stat) => self.next_inode(caller),
            _ if is_new => Inode::new(InodeNumber(stat.st_ino), caller.file_time()),
            _ => Inode::new(InodeNumber(stat.st_ino), modified),
        }
    }

    /// See [`World::pin_host_file`](crate::World::pin_host_file).
    pub fn pin_host_file(&mut self, stat: &Stat, key: u64, time: i128) {
        // A listing of its folder may have given it a record with its real number and time.
        let is_replaceable = |inode: &Inode| !inode.is_virtual() && inode.modified == real_modification_time(stat);
        if self.inodes.get(&file_id(stat)).is_none_or(is_replaceable) {
            self.inodes.insert(file_id(stat), Inode::pinned(key, time));
        }
    }

    fn next_inode(&mut self, caller: Caller) -> Inode {
        Inode::new(self.next_number(), caller.file_time())
    }

    pub(super) fn next_number(&mut self) -> InodeNumber {
        self.inodes_numbered += 1;
        InodeNumber(FIRST_NUMBER + self.inodes_numbered)
    }

    /// Records a file that the caller has just created.
    pub(super) fn create_inode(&mut self, caller: Caller, stat: &Stat, location: Location) {
        let inode = Inode {
            location,
            is_unlinked: stat.st_nlink == 0,
            is_made_by_run: true,
            owner: caller.owner,
            ..self.next_inode(caller)
        };
        self.forget_alias(file_id(stat));
        self.inodes.insert(file_id(stat), inode);
    }

    /// Records the owner of a socket that a container has just bound.
    pub fn adopt_socket(&mut self, caller: Caller, stat: &Stat, folder: &Stat) {
        if caller.owner.is_some() {
            let creator = self.creator_in(caller, folder);
            self.create_inode(creator, stat, Location::Elsewhere);
        }
    }

    /// Records the owner of a new terminal. It may have the real numbers of an earlier one.
    pub fn adopt_terminal(&mut self, stat: &Stat, user: u32) {
        self.terminal_owners.insert(file_id(stat), [user, TERMINAL_GROUP]);
    }

    /// Records a POSIX message queue that the caller has just created.
    pub fn adopt_queue(&mut self, caller: Caller, stat: &Stat) {
        self.create_inode(caller, stat, Location::Elsewhere);
    }

    /// The tracer does not see who creates a pipe, a socket or a memfd. It belongs to the first caller
    /// who looks at it, changes it, or has it open while becoming another user.
    pub fn adopt_if_anonymous(&mut self, caller: Caller, stat: &Stat) {
        if matches!(file_type(stat), FileType::Fifo | FileType::Socket) || stat.st_nlink == 0 {
            self.inode(caller, stat);
        }
    }

    /// Records a file that the tracer has just created for the caller to read.
    pub fn generated_file(&mut self, caller: Caller, path: &Path) {
        if let Ok(mut stat) = rustix::fs::stat(path) {
            stat.st_nlink = 0; // It is removed as soon as it is open.
            self.create_inode(caller, &stat, Location::Elsewhere);
        }
    }

    /// A new log may have the real number of one that was removed.
    pub fn forget_if_empty(&mut self, log: &Stat) {
        if log.st_size == 0 {
            self.inodes.remove(&file_id(log));
        }
    }

    /// Sets the time of modification.
    pub(super) fn touch(&mut self, caller: Caller, stat: &Stat) {
        self.inode(caller, stat).modify(caller.file_time());
    }

    /// Sets the time of the last change of status.
    pub(super) fn touch_status(&mut self, caller: Caller, stat: &Stat) {
        self.inode(caller, stat).changed = caller.file_time();
    }

    /// The number of names of a file, without the hidden link that keeps a removed one.
    pub(super) fn link_count(&self, stat: &Stat) -> u64 {
        let is_hidden = self.inodes.get(&file_id(stat)).is_some_and(|inode| match inode.location {
            Location::Disk(node) => self.disks[node].cache.tree.is_hidden(inode.number),
            _ => false,
        });
        // The field's width depends on the processor.
        let links: u64 = stat.st_nlink as _;
        links.saturating_sub(u64::from(is_hidden))
    }

    /// The status that the caller sees in place of a real one, and the inode that has its times.
    pub(super) fn virtual_stat(&mut self, caller: Caller, real: &Stat) -> (Stat, Inode) {
        if file_type(real) == FileType::CharacterDevice && libc::major(real.st_rdev) == TERMINAL_MAJOR {
            return self.terminal_stat(caller, real);
        }
        let inode = *self.inode(caller, real);
        let mut stat = *real;
        stat.st_dev = self.virtual_device(caller.node, real.st_dev);
        stat.st_ino = inode.number.0;
        stat.st_nlink = self.link_count(real) as _;
        [stat.st_uid, stat.st_gid] = self.visible_owner(caller, real);
        // The real mode of a container's log follows our umask. Under Docker it is a private pipe.
        if caller.owner.is_some() && matches!(inode.location, Location::Scratch(_)) {
            stat.st_mode &= !(libc::S_IRWXG | libc::S_IRWXO);
        }
        // An overlay does not count the subdirectories of a directory in a layer.
        if inode.origin != Origin::Run && file_type(real).is_dir() {
            stat.st_nlink = 1;
        }
        if inode.is_virtual() {
            if file_type(real).is_dir() {
                stat.st_size = PAGE as i64;
            }
            // The real number of blocks depends on when the kernel writes them, so files appear dense.
            stat.st_blocks = ((stat.st_size as u64).next_multiple_of(PAGE) / BLOCK_BYTES) as i64;
        }
        (stat, inode)
    }

    /// A terminal gets no inode, because the kernel reuses its real numbers for that of a later container.
    fn terminal_stat(&mut self, caller: Caller, real: &Stat) -> (Stat, Inode) {
        let mut stat = *real;
        stat.st_dev = libc::makedev(0, TERMINALS_MINOR);
        [stat.st_uid, stat.st_gid] = self.visible_owner(caller, real);
        (stat, Inode::new(InodeNumber(real.st_ino), caller.file_time()))
    }

    /// Outside containers, all files appear as the user's. The kernel would show root's files so only
    /// if root runs assize.
    fn visible_owner(&mut self, caller: Caller, real: &Stat) -> FileOwner {
        if caller.owner.is_some() { self.owner(real) } else { [USER; 2] }
    }

    fn virtual_device(&self, node: NodeIndex, real: u64) -> u64 {
        if real == self.device || self.is_overlay(real) {
            libc::makedev(0, DISK_MINOR)
        } else if Some(real) == self.disks[node].shared_memory() {
            libc::makedev(0, SHARED_MEMORY_MINOR)
        } else if libc::major(real) == 0 {
            libc::makedev(0, OTHER_MINOR)
        } else {
            real
        }
    }
}

pub(crate) fn real_modification_time(stat: &Stat) -> i128 {
    i128::from(stat.st_mtime) * i128::from(SECOND) + i128::from(stat.st_mtime_nsec)
}
