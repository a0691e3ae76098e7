//! Finds the [initial files](crate::disk::initial_files) that a container's call is about to touch.

use std::io;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};

use rustix::fs::{AtFlags, OFlags, Stat, StatxFlags};
use rustix::io::Errno;

use super::arguments::PathArgument;
use super::names::rename_mode;
use crate::data::Container;
use crate::disk::Storage;
use crate::disk::model::pages::descriptor_path;
use crate::disk::names::RenameMode;
use crate::disk::open_file::file_type;
use crate::kernel::{ThreadPath, file_id};
use crate::process::Processes;
use crate::syscall::Syscall;

/// The files of the container from which a call comes.
pub(crate) struct ContainerFiles<'a> {
    container: &'a Container,
    storage: &'a mut Storage,
}

impl<'a> ContainerFiles<'a> {
    /// `None` outside a container.
    pub fn from_call(call: &Syscall, storage: &'a mut Storage, processes: &'a Processes) -> Option<ContainerFiles<'a>> {
        let container = processes.program(call.program).container.as_ref()?;
        Some(ContainerFiles { container, storage })
    }

    /// Call before any call. Opens and changes of owner are left to their handlers.
    pub fn before_call(&mut self, call: &Syscall) -> Result<(), Errno> {
        if let Some((argument, flags)) = PathArgument::changed_file(call)
            && let Some(file) = argument.open(call, flags)
        {
            self.touch(&file)?;
        }
        let old = PathArgument::old_name(call).and_then(|argument| argument.read(call));
        let new = PathArgument::new_name(call).and_then(|argument| argument.read(call));
        for name in old.iter().chain(&new).filter_map(ThreadPath::name) {
            self.touch(&name.directory)?;
        }
        let Some(old) = old.and_then(|path| path.open(OFlags::NOFOLLOW)) else { return Ok(()) };
        self.touch(&old)?;
        let Some(new) = new else { return Ok(()) };
        // Between two mounts a rename fails anyway.
        if new.name().is_some_and(|name| mount_id(&name.directory) == mount_id(&old)) {
            self.make_movable(&old)?;
        }
        if let Some(replaced) = new.open(OFlags::NOFOLLOW) {
            self.touch(&replaced)?;
            if rename_mode(call) == RenameMode::Exchange {
                self.make_movable(&replaced)?;
            }
        }
        Ok(())
    }

    /// A mapping of a file in a layer would miss later writes. That is so under Docker too, but not in
    /// volumes, where any open therefore touches a file.
    pub(super) fn before_open(&mut self, path: &ThreadPath, flags: i32) -> Result<(), Errno> {
        let writes = flags & (libc::O_ACCMODE | libc::O_TRUNC) != libc::O_RDONLY;
        let is_in_volume = || self.container.mounts.iter().any(|mount| path.path.starts_with(&mount.target));
        if flags & (libc::O_PATH | libc::O_DIRECTORY) != 0 || !(writes || is_in_volume()) {
            return Ok(());
        }
        path.open(OFlags::empty()).map_or(Ok(()), |file| self.touch(&file))
    }

    pub(super) fn touch(&mut self, file: &OwnedFd) -> Result<(), Errno> {
        let stat = rustix::fs::fstat(file)?;
        let Some(node) = self.storage.disk_of_untouched(&stat) else { return Ok(()) };
        let Some(path) = self.real_path(&seen_path(file)?, &stat) else { return Ok(()) };
        self.storage.touch_initial(node, &path).map_err(errno)
    }

    fn make_movable(&mut self, file: &OwnedFd) -> Result<(), Errno> {
        let stat = rustix::fs::fstat(file)?;
        if !file_type(&stat).is_dir() {
            return Ok(());
        }
        let seen = seen_path(file)?;
        let Some(real) = self.real_path(&seen, &stat) else { return Ok(()) };
        // A mount would not survive that its directory is replaced.
        let has_mount_point = self.container.mounts.iter().any(|mount| mount.target.starts_with(&seen));
        if has_mount_point || self.sources().any(|source| source.starts_with(&real)) {
            return Ok(());
        }
        self.storage.make_movable(&real).map_err(errno)
    }

    /// A mount point may lie behind a symbolic link, so each end of the path is tried in each mount.
    fn real_path(&self, seen: &Path, stat: &Stat) -> Option<PathBuf> {
        let is_same = |path: &PathBuf| rustix::fs::lstat(path).is_ok_and(|other| file_id(&other) == file_id(stat));
        (1..=seen.iter().count()).find_map(|skipped| {
            self.sources().map(|source| source.iter().chain(seen.iter().skip(skipped)).collect()).find(is_same)
        })
    }

    fn sources(&self) -> impl Iterator<Item = &PathBuf> {
        let mounts = self.container.mounts.iter().filter_map(|mount| mount.source.as_ref());
        std::iter::once(&self.container.root).chain(mounts)
    }
}

/// The path of a file in its container, without symbolic links.
fn seen_path(file: &OwnedFd) -> Result<PathBuf, Errno> {
    std::fs::read_link(descriptor_path(file)).map_err(errno)
}

fn mount_id(file: &OwnedFd) -> Option<u64> {
    Some(rustix::fs::statx(file, "", AtFlags::EMPTY_PATH, StatxFlags::MNT_ID).ok()?.stx_mnt_id)
}

fn errno(error: io::Error) -> Errno {
    Errno::from_io_error(&error).unwrap_or(Errno::IO)
}
