//! The owners of files in containers. All files really belong to one user, so the tracer keeps them.

use std::io;
use std::os::fd::OwnedFd;

use rustix::fs::{Mode, Stat};
use rustix::io::Errno;

use super::inodes::{Inode, Origin, real_modification_time};
use super::model::pages::descriptor_path;
use super::open_file::file_type;
use super::{Caller, Storage};
use crate::data::{ContainerMount, FileOwner};
use crate::identity::{CAP_CHOWN, CAP_DAC_OVERRIDE, CAP_FOWNER, Credentials, UNCHANGED, USER};
use crate::ids::NodeIndex;
use crate::kernel::file_id;
use crate::kernel::terminals::is_terminal;
use crate::time::Clock;

pub(crate) const ROOT: FileOwner = [0, 0];

impl Storage {
    /// Sets up a new tmpfs. The kernel may have given it the device number of an earlier one.
    pub fn adopt_tmpfs(
        &mut self,
        node: NodeIndex,
        root: &OwnedFd,
        mount: &ContainerMount,
        clock: &Clock,
    ) -> io::Result<()> {
        let stat = rustix::fs::fstat(root)?;
        self.inodes.retain(|file, _| file.device != stat.st_dev);
        self.inode(Caller::tracer(node, clock), &stat).owner = Some(mount.owner);
        if let Some(mode) = mount.mode
            && !mount.is_read_only
        {
            rustix::fs::chmod(descriptor_path(root), Mode::from_raw_mode(mode))?;
        }
        Ok(())
    }

    /// Returns the owner of a file that a scan has found. One that is new gets the owner of its folder.
    /// A file of an image keeps its time, by which Python validates compiled modules.
    pub(super) fn adopt_owner(&mut self, stat: &Stat, folder_owner: FileOwner) -> FileOwner {
        let is_of_image = self.is_of_image(stat);
        let inode = self.known_inode(stat).expect("the scan has adopted the file");
        if inode.owner.is_none() && is_of_image {
            inode.modify(real_modification_time(stat));
        }
        *inode.owner.get_or_insert(folder_owner)
    }

    /// Whether it is a regular file that the run has not written.
    pub(super) fn is_of_image(&self, stat: &Stat) -> bool {
        let modified = real_modification_time(stat);
        // An initial file may be dated after the real start, but before the virtual one.
        let has_initial_time =
            |inode: &Inode| inode.origin != Origin::Run && inode.modified == modified && modified <= inode.created;
        let is_old = modified < self.started.into() || self.inodes.get(&file_id(stat)).is_some_and(has_initial_time);
        file_type(stat).is_file() && is_old
    }

    /// The owner that a container sees. Our own files outside it show our real ids, as in a bind mount.
    pub(super) fn owner(&mut self, stat: &Stat) -> FileOwner {
        if is_terminal(stat)
            && let Some(owner) = self.terminal_owners.get(&file_id(stat))
        {
            return *owner;
        }
        if self.is_separate_from_root {
            return if self.is_made_by_run(stat) { [USER; 2] } else { ROOT };
        }
        let is_ours = stat.st_uid == USER && (libc::major(stat.st_dev) != 0 || self.is_on_device(stat));
        let outside = if is_ours { self.real_owner } else { ROOT };
        self.known_inode(stat).and_then(|inode| inode.owner).unwrap_or(outside)
    }

    /// Whether the run has created a file. Outside containers the tracer does not see who binds a socket.
    pub(super) fn is_made_by_run(&mut self, stat: &Stat) -> bool {
        let is_new_socket = file_type(stat).is_socket() && real_modification_time(stat) >= self.started.into();
        is_new_socket || self.known_inode(stat).is_some_and(|inode| inode.is_made_by_run)
    }

    /// If we really are root, the files that the run has created belong to [`USER`] from now on, and all others
    /// to root. Returns whether we are.
    pub fn separate_from_root(&mut self) -> bool {
        let [user, _] = self.real_owner;
        self.is_separate_from_root = user == 0;
        self.is_separate_from_root
    }

    /// Changes the user and the group of a file. Each may be [`UNCHANGED`].
    pub(super) fn change_owner(
        &mut self,
        caller: Caller,
        credentials: &Credentials,
        stat: &Stat,
        wanted: FileOwner,
    ) -> Result<(), Errno> {
        self.adopt_if_anonymous(caller, stat);
        let [old_user, old_group] = self.owner(stat);
        let [user, group] = wanted;
        let user = if user == UNCHANGED { old_user } else { user };
        let group = if group == UNCHANGED { old_group } else { group };
        let stays_own = is_user(credentials, old_user) && user == old_user;
        let is_allowed = stays_own && (group == old_group || credentials.is_in_group(group));
        if !is_allowed && !credentials.has(CAP_CHOWN) && wanted != [UNCHANGED; 2] {
            return Err(Errno::PERM);
        }
        if is_terminal(stat) {
            self.terminal_owners.insert(file_id(stat), [user, group]);
            return Ok(());
        }
        self.inode(caller, stat).owner = Some([user, group]);
        self.touch_status(caller, stat);
        Ok(())
    }

    /// Whether the caller has the rights of a file's owner, such as to change its mode.
    pub fn acts_as_owner(&mut self, credentials: &Credentials, stat: &Stat) -> bool {
        let [user, _] = self.owner(stat);
        credentials.has(CAP_FOWNER) || is_user(credentials, user)
    }

    pub(super) fn may_write(&mut self, credentials: &Credentials, stat: &Stat) -> bool {
        credentials.has(CAP_DAC_OVERRIDE) || self.grants(credentials, stat, libc::W_OK)
    }

    /// The caller as the owner of a new file in this folder. A set-group-ID folder passes its group on.
    pub(super) fn creator_in<'a>(&mut self, caller: Caller<'a>, folder: &Stat) -> Caller<'a> {
        if folder.st_mode & libc::S_ISGID == 0 {
            return caller;
        }
        let Some([user, _]) = caller.owner else { return caller };
        let [_, group] = self.owner(folder);
        Caller { owner: Some([user, group]), ..caller }
    }

    /// Whether the mode of a file grants these of `R_OK`, `W_OK` and `X_OK`.
    pub fn grants(&mut self, credentials: &Credentials, stat: &Stat, wanted: i32) -> bool {
        let [user, group] = self.owner(stat);
        let class = if is_user(credentials, user) {
            libc::S_IRWXU
        } else if credentials.is_in_group(group) {
            libc::S_IRWXG
        } else {
            libc::S_IRWXO
        };
        let granted = ((stat.st_mode & class) >> class.trailing_zeros()) as i32;
        let wanted = wanted & (libc::R_OK | libc::W_OK | libc::X_OK);
        granted & wanted == wanted
    }
}

fn is_user(credentials: &Credentials, user: u32) -> bool {
    let [own_user, _] = credentials.owner();
    own_user == user
}
