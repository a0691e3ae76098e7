//! The files of a [`PrivateCopy`], which is an overlay of a user's folder. Programs must not notice that, so
//! the tracer evens out what overlayfs does differently before a file is opened for writing, renamed or removed.

use std::collections::{BTreeMap, BTreeSet};
use std::os::fd::OwnedFd;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::{fs, io};

use rustix::fs::{Access, Mode, OFlags, Stat};
use rustix::io::Errno;
use rustix::mount::UnmountFlags;

use super::Storage;
use super::initial_files::{replace_folder, sorted_children};
use super::inodes::Inode;
use super::model::pages::descriptor_path;
use super::open_file::file_type;
use crate::data::PrivateCopy;
use crate::ids::Tid;
use crate::kernel::{FileId, Name, ThreadPath, file_id};
use crate::uninterrupted::uninterrupted;

/// The name of a file or folder that is about to replace another.
const DRAFT: &str = ".assize-draft";

#[derive(Default)]
pub(super) struct PrivateFiles {
    folders: Vec<PathBuf>,
    pub devices: BTreeSet<u64>,
    /// Those that have an overlay of their own, by its device.
    subfolders: BTreeMap<u64, PathBuf>,
    /// A file that was copied up keeps its inode number only while the kernel caches it, so it stays open.
    copied_up: BTreeMap<FileId, OwnedFd>,
}

impl Storage {
    /// Forgets the files of earlier copies. The kernel may have given their device numbers to these.
    pub fn set_private_copies(&mut self, copies: &[PrivateCopy]) {
        let mut files = PrivateFiles::default();
        for copy in copies {
            files.folders.push(copy.path.clone());
            files.devices.extend(device_of(&copy.path).filter(|device| *device != self.device));
            let subfolders = copy.overlays.iter().filter(|path| **path != copy.path);
            files.subfolders.extend(subfolders.filter_map(|path| Some((device_of(path)?, path.clone()))));
        }
        files.devices.extend(files.subfolders.keys());
        let earlier = std::mem::replace(&mut self.private, files).devices;
        self.inodes.retain(|file, _| !earlier.contains(&file.device) && !self.private.devices.contains(&file.device));
    }

    /// Like [`pin_host_file`](Storage::pin_host_file), for a file that assize has just put into a copy.
    pub fn pin_copied_file(&mut self, stat: &Stat, original: &Path, key: u64, time: i128) {
        let is_made_by_run = original.symlink_metadata().is_err();
        self.inodes.insert(file_id(stat), Inode { is_made_by_run, ..Inode::pinned(key, time) });
    }

    /// Whether this may be a file of the user's folder that the run has not changed.
    pub(super) fn may_be_original(&mut self, stat: &Stat) -> bool {
        self.private.devices.contains(&stat.st_dev)
            && !self.private.copied_up.contains_key(&file_id(stat))
            && !self.is_made_by_run(stat)
    }

    /// Call before a thread opens a file for writing. If this fails, the kernel reports why.
    pub(super) fn prepare_write(&mut self, tid: Tid, file: &OwnedFd) {
        let seen = fs::read_link(descriptor_path(file)).ok();
        let Some(name) = seen.and_then(|path| ThreadPath { tid, path }.name()) else { return };
        let _ = self.copy_up_if_writable(&path_of(&name));
    }

    /// The same before the tracer's own process does so.
    pub(super) fn prepare_own_write(&mut self, path: &Path) -> io::Result<()> {
        let is_private = self.private.folders.iter().any(|folder| path.starts_with(folder));
        if is_private && self.may_be_original(&rustix::fs::lstat(path)?) {
            self.copy_up_if_writable(path)?;
        }
        Ok(())
    }

    /// Call before a thread renames a file or folder. If this fails, the kernel reports why.
    pub(super) fn prepare_rename(&mut self, name: &Name) {
        let _ = uninterrupted(|| self.make_renamable(&path_of(name)));
    }

    /// Removes a folder that has an overlay of its own, which the kernel would refuse. `None` for any other.
    pub(super) fn remove_overlay(&mut self, folder: &Stat, parent: &Stat) -> Option<Result<(), Errno>> {
        let path = self.private.subfolders.get(&folder.st_dev).filter(|_| parent.st_dev != folder.st_dev)?.clone();
        if !sorted_children(&path).is_empty() {
            return Some(Err(Errno::NOTEMPTY));
        }
        self.private.subfolders.remove(&folder.st_dev);
        self.private.devices.remove(&folder.st_dev);
        self.inodes.retain(|file, _| file.device != folder.st_dev);
        // The removal of the mount point ends the mounts in the programs' namespaces.
        let unmounted = rustix::mount::unmount(&path, UnmountFlags::DETACH);
        Some(unmounted.and_then(|()| fs::remove_dir_all(&path).map_err(|_| Errno::IO)))
    }

    fn copy_up_if_writable(&mut self, path: &Path) -> io::Result<()> {
        if rustix::fs::access(path, Access::WRITE_OK).is_err() {
            return Ok(());
        }
        uninterrupted(|| self.copy_up_original(path))
    }

    fn copy_up_original(&mut self, path: &Path) -> io::Result<()> {
        let open = || rustix::fs::open(path, OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC, Mode::empty());
        let mut file = open()?;
        let old = rustix::fs::fstat(&file)?;
        if !file_type(&old).is_file() {
            return Ok(());
        }
        // Any change of attributes makes overlayfs copy a file, unless its user or group is not ours.
        if std::os::unix::fs::lchown(path, None, None).is_err() {
            let draft = path.with_file_name(DRAFT);
            fs::copy(path, &draft)?;
            fs::set_permissions(&draft, fs::Permissions::from_mode(old.st_mode | libc::S_IRUSR | libc::S_IWUSR))?;
            fs::rename(draft, path)?;
            file = open()?;
        }
        let new = rustix::fs::fstat(&file)?;
        self.move_record(&old, &new);
        self.private.copied_up.insert(file_id(&new), file);
        Ok(())
    }

    /// Overlayfs renames no directory of a layer, so this moves its content into a new one.
    fn make_renamable(&mut self, path: &Path) -> io::Result<()> {
        let old = rustix::fs::lstat(path)?;
        if !file_type(&old).is_dir() {
            return if self.may_be_original(&old) { self.copy_up_original(path) } else { Ok(()) };
        }
        let draft = path.with_file_name(DRAFT);
        match fs::rename(path, &draft) {
            Ok(()) => return fs::rename(draft, path),
            Err(error) if error.kind() == io::ErrorKind::CrossesDevices => {}
            Err(error) => return Err(error),
        }
        sorted_children(path).iter().try_for_each(|child| self.make_renamable(child))?;
        replace_folder(path, &old, &draft)?;
        self.move_record(&old, &rustix::fs::lstat(path)?);
        Ok(())
    }

    /// A file goes on under another real id.
    fn move_record(&mut self, old: &Stat, new: &Stat) {
        match self.inodes.remove(&file_id(old)) {
            Some(inode) => self.inodes.insert(file_id(new), inode),
            None => self.inodes.remove(&file_id(new)),
        };
    }
}

fn device_of(path: &Path) -> Option<u64> {
    Some(rustix::fs::stat(path).ok()?.st_dev)
}

/// A path by which the tracer reaches a thread's file.
fn path_of(name: &Name) -> PathBuf {
    Path::new(&descriptor_path(&name.directory)).join(&name.name)
}
