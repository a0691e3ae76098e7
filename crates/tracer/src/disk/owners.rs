//! The owners of files in containers, and the permissions that follow from them.
//!
//! All files really belong to one user, and programs may really override their modes. So the tracer
//! keeps the owners, and refuses what they forbid. It checks a file and its folder, but not the
//! folders above, nor reads of installed programs and libraries.

#![expect(non_upper_case_globals, reason = "libc names system calls so")]

use std::os::fd::{AsRawFd, OwnedFd};
use std::path::PathBuf;

use libc::*;
use rustix::fs::{Mode, OFlags, Stat};
use rustix::io::Errno;

use super::inodes::{Location, file_type, real_modification_time};
use crate::identity::USER;
use crate::identity::{CAP_CHOWN, CAP_DAC_OVERRIDE, CAP_FOWNER, UNCHANGED};
use crate::kernel::paths::{CWD, ThreadPath};
use crate::legacy::{CallResult, with_argument};
use crate::world::World;
use crate::{ContainerMount, FileOwner};

const ROOT: FileOwner = [0, 0];
const UNCHECKED: [&str; 3] = ["/proc", "/sys", "/dev"];
const READABLE: [&str; 2] = ["/usr", "/lib"];

/// What a call does with a path.
#[derive(Clone, Copy)]
enum PathUse {
    /// Needs these of `R_OK`, `W_OK` and `X_OK`.
    Access(i32),
    /// The same, and creates the file if it is missing.
    OpenOrCreate(i32),
    Create,
    Remove,
    Replace,
}

impl World {
    /// Adopts the files that were put into a node's folder for its containers. They belong to root,
    /// except for these, which are given by their real paths.
    pub fn install_files(&mut self, node: usize, owners: &[(PathBuf, FileOwner)]) {
        self.storage.disks[node].has_containers = true;
        let _ = std::fs::create_dir_all(self.storage.disks[node].folder().join(super::model::tree::HIDDEN));
        self.scan_disk(node);
        for (stat, owner) in owners.iter().filter_map(|(path, owner)| Some((rustix::fs::lstat(path).ok()?, *owner))) {
            let inode = self.storage.known_inode(&stat).filter(|inode| inode.location == Location::Disk(node));
            inode.into_iter().for_each(|inode| inode.owner = Some(owner));
        }
    }

    /// Sets up a new tmpfs. The kernel may have given it the device number of an earlier one.
    pub(crate) fn adopt_tmpfs(&mut self, node: usize, root: &OwnedFd, mount: &ContainerMount) -> std::io::Result<()> {
        let stat = rustix::fs::fstat(root)?;
        self.storage.inodes.retain(|(device, _), _| *device != stat.st_dev);
        self.inode(node, &stat).owner = Some(mount.owner);
        let path = format!("/proc/self/fd/{}", root.as_raw_fd());
        let mode = mount.mode.filter(|_| !mount.is_read_only).map(Mode::from_raw_mode);
        Ok(mode.map_or(Ok(()), |mode| rustix::fs::chmod(path, mode))?)
    }

    /// Returns the owner of a file that a scan has found. One that is new gets the owner of its folder.
    /// A file of an image keeps its time, by which Python validates compiled modules.
    pub(super) fn adopt_owner(&mut self, stat: &Stat, folder_owner: FileOwner) -> FileOwner {
        let is_of_image = self.is_of_image(stat);
        let inode = self.inode(self.client_node(), stat);
        if inode.owner.is_none() && is_of_image {
            inode.modify(real_modification_time(stat));
        }
        *inode.owner.get_or_insert(folder_owner)
    }

    /// Whether it is a regular file that the run has not written.
    pub(super) fn is_of_image(&self, stat: &Stat) -> bool {
        file_type(stat).is_file() && real_modification_time(stat) < self.storage.started.into()
    }

    /// The owner that a container sees. Our own files outside it show our real ids, as in a bind mount.
    pub(super) fn owner(&mut self, stat: &Stat) -> FileOwner {
        let is_ours = stat.st_uid == USER && (major(stat.st_dev) != 0 || stat.st_dev == self.storage.device);
        let outside = if is_ours { self.legacy.real_owner } else { ROOT };
        self.storage.known_inode(stat).and_then(|inode| inode.owner).unwrap_or(outside)
    }

    /// `chown` and its variants in a container. The kernel checks the path, and changes nothing.
    pub(super) fn change_owner(&mut self, index: usize, stat: Option<Stat>) -> CallResult {
        let thread = &self.processes[index];
        let (at, registers, credentials) = (
            1 + usize::from(thread.call() == SYS_fchownat),
            thread.registers,
            self.identities.of(index).cloned().clone(),
        );
        let wanted = [at, at + 1].map(|position| thread.arguments()[position] as u32);
        let result = self.execute_as(
            index,
            &with_argument(with_argument(registers, at, UNCHANGED.into()), at + 1, UNCHANGED.into()),
        );
        if let Some((stat, own)) = stat.zip(credentials).filter(|_| result == Some(0)) {
            let old = self.owner(&stat);
            let new = [0, 1].map(|part| if wanted[part] == UNCHANGED { old[part] } else { wanted[part] });
            let is_allowed =
                old[0] == own.owner()[0] && new[0] == old[0] && (new[1] == old[1] || own.is_in_group(new[1]));
            if !is_allowed && !own.has(CAP_CHOWN) && wanted != [UNCHANGED; 2] {
                return Err(Errno::PERM);
            }
            self.inode(self.processes[index].node, &stat).owner = Some(new);
            self.touch_status(index, &stat);
        }
        Ok(result.into())
    }

    /// Only its owner may change the mode of a file.
    pub(super) fn check_ownership(&mut self, index: usize, stat: &Stat) -> Result<(), Errno> {
        let Some(own) = self.identities.of(index).cloned().clone().filter(|own| !own.has(CAP_FOWNER)) else {
            return Ok(());
        };
        if self.owner(stat)[0] == own.owner()[0] { Ok(()) } else { Err(Errno::PERM) }
    }

    /// Fails if the thread is in a container, and its user may not make its call.
    pub(crate) fn check_permissions(&mut self, index: usize) -> Result<(), Errno> {
        let thread = &self.processes[index];
        if self.identities.of(index).is_none_or(|own| own.has(CAP_DAC_OVERRIDE)) {
            return Ok(());
        }
        let (tid, [a, b, c, d, ..]) = (thread.tid, thread.arguments());
        let paths: &[((u64, u64), PathUse)] = match thread.call() {
            SYS_open => &[((CWD, a), opening(b as i32))],
            SYS_openat => &[((a, b), opening(c as i32))],
            SYS_creat => &[((CWD, a), PathUse::OpenOrCreate(W_OK))],
            SYS_truncate => &[((CWD, a), PathUse::Access(W_OK))],
            SYS_access => &[((CWD, a), PathUse::Access(b as i32))],
            SYS_faccessat | SYS_faccessat2 => &[((a, b), PathUse::Access(c as i32))],
            SYS_mkdir | SYS_mknod => &[((CWD, a), PathUse::Create)],
            SYS_mkdirat | SYS_mknodat => &[((a, b), PathUse::Create)],
            SYS_link | SYS_symlink => &[((CWD, b), PathUse::Create)],
            SYS_symlinkat => &[((b, c), PathUse::Create)],
            SYS_linkat => &[((c, d), PathUse::Create)],
            SYS_unlink | SYS_rmdir => &[((CWD, a), PathUse::Remove)],
            SYS_unlinkat => &[((a, b), PathUse::Remove)],
            SYS_rename => &[((CWD, a), PathUse::Remove), ((CWD, b), PathUse::Replace)],
            SYS_renameat | SYS_renameat2 => &[((a, b), PathUse::Remove), ((c, d), PathUse::Replace)],
            _ => return Ok(()),
        };
        let is_denied = |((directory, address), path_use): &((u64, u64), PathUse)| {
            let path = ThreadPath::read(tid, *directory, *address).and_then(ThreadPath::without_descriptor);
            path.and_then(|path| self.allows(index, &ThreadPath { tid, path }, *path_use)) == Some(false)
        };
        if paths.iter().any(is_denied) { Err(Errno::ACCESS) } else { Ok(()) }
    }

    /// `None` if the kernel decides.
    fn allows(&mut self, index: usize, path: &ThreadPath, path_use: PathUse) -> Option<bool> {
        let is_below = |folders: &[&str]| folders.iter().any(|folder| path.path.starts_with(folder));
        if is_below(&UNCHECKED)
            || (matches!(path_use, PathUse::Access(bits) if bits & W_OK == 0) && is_below(&READABLE))
        {
            return None;
        }
        let name = path.name()?;
        let (folder, exists) = (rustix::fs::fstat(&name.directory).ok()?, name.stat().is_some());
        let mut has = |stat: &Stat, bits: i32| {
            let ([user, group], own) = (self.owner(stat), self.identities.of(index)?);
            let shift = if user == own.owner()[0] { 6 } else { 3 * u32::from(own.is_in_group(group)) };
            Some((stat.st_mode >> shift) as i32 & bits & 7 == bits & 7)
        };
        match (path_use, exists) {
            _ if !has(&folder, X_OK)? => Some(false),
            (PathUse::Access(bits) | PathUse::OpenOrCreate(bits), true) => has(&path.stat(OFlags::empty())?, bits),
            (PathUse::OpenOrCreate(_) | PathUse::Create, false) | (PathUse::Remove, true) | (PathUse::Replace, _) => {
                has(&folder, W_OK)
            }
            _ => None,
        }
    }
}

fn opening(flags: i32) -> PathUse {
    let bits =
        [R_OK, W_OK, R_OK | W_OK, R_OK | W_OK][(flags & 3) as usize] | if flags & O_TRUNC != 0 { W_OK } else { 0 };
    match (flags & O_CREAT != 0, flags & O_EXCL != 0) {
        _ if flags & O_PATH != 0 => PathUse::Access(F_OK),
        (true, true) => PathUse::Create,
        (true, false) => PathUse::OpenOrCreate(bits),
        (false, _) => PathUse::Access(bits),
    }
}
