//! Shows read-only layers below the files of a folder, with overlayfs. That folder is the upper layer,
//! so afterwards it has what was changed.
//!
//! The mount is in the caller's namespace, which must not be the machine's, and ends with that.

use std::ffi::CString;
use std::fs::{self, File};
use std::io;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use rustix::fs::XattrFlags;
use rustix::mount::{MountFlags, UnmountFlags};

use super::file_copy::{is_folder, sorted_names};

/// `xino` gives all files one device number.
const OPTIONS: &str = "userxattr,xino=on";
/// Beside the folder. The tracer knows this name.
pub const WORK_FOLDER: &str = ".overlay";
const BTRFS_MAGIC: rustix::fs::FsWord = 0x9123_683e;

/// It is unmounted when it is dropped.
pub struct Overlay {
    target: PathBuf,
    work: PathBuf,
}

/// What an `fsync` in an overlay does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Syncs {
    /// It waits for the disk, as it would outside. Otherwise a load would measure a faster system than the user's.
    Real,
    /// Nothing, because the tracer simulates the disk.
    Skipped,
}

pub(super) struct OverlayFolders {
    pub upper: PathBuf,
    /// On the same mount. It exists as long as the overlay does.
    pub work: PathBuf,
    pub target: PathBuf,
}

impl Overlay {
    /// Mounts it on its upper layer, as the disk of a machine. The tracer knows those files by their device.
    pub fn mount_as_disk(folder: &Path, layers: &[PathBuf]) -> io::Result<Overlay> {
        let work = folder.with_file_name(WORK_FOLDER);
        let folders = OverlayFolders { upper: folder.into(), work, target: folder.into() };
        let overlay = Overlay::mount(folders, layers, Syncs::Skipped)?;
        let device = folder.metadata()?.dev();
        for entry in fs::read_dir(folder)? {
            if entry?.metadata()?.dev() != device {
                return Err(io::Error::other("the inode numbers of a layer are too large"));
            }
        }
        Ok(overlay)
    }

    /// Earlier layers hide later ones.
    pub(super) fn mount(folders: OverlayFolders, layers: &[PathBuf], syncs: Syncs) -> io::Result<Overlay> {
        let OverlayFolders { upper, work, target } = folders;
        let overlay = Overlay { target, work };
        fs::create_dir(&overlay.work)?;
        // Without these the mount would succeed, and later calls would fail.
        rustix::fs::setxattr(&overlay.work, "user.assize", b"", XattrFlags::empty())?;
        let upper = File::open(upper)?;
        let work = File::open(&overlay.work)?;
        let lower = layers.iter().map(File::open).collect::<io::Result<Vec<_>>>()?;
        lower.iter().try_for_each(|layer| refuse_other_subvolume(layer, &upper))?;
        // A real path may have commas and colons.
        let path = |file: &File| format!("/proc/self/fd/{}", file.as_raw_fd());
        let lower_paths = Vec::from_iter(lower.iter().map(path)).join(":");
        let mut options = format!("lowerdir={lower_paths},upperdir={},workdir={},{OPTIONS}", path(&upper), path(&work));
        if syncs == Syncs::Skipped {
            options += ",volatile";
        }
        rustix::mount::mount(
            "overlay",
            &overlay.target,
            "overlay",
            MountFlags::empty(),
            CString::new(options)?.as_c_str(),
        )?;
        make_removable(&overlay.work)?;
        Ok(overlay)
    }
}

impl Drop for Overlay {
    fn drop(&mut self) {
        let _ = rustix::mount::unmount(&self.target, UnmountFlags::DETACH);
        let _ = fs::remove_dir_all(&self.work);
    }
}

/// Overlayfs takes two subvolumes for one file system, although their inode numbers collide.
fn refuse_other_subvolume(layer: &File, upper: &File) -> io::Result<()> {
    if rustix::fs::fstatfs(layer)?.f_type == BTRFS_MAGIC && layer.metadata()?.dev() != upper.metadata()?.dev() {
        return Err(io::Error::other("a layer is on another subvolume"));
    }
    Ok(())
}

/// The kernel makes folders without any permission, which `rm` could not remove after a `kill -9`.
fn make_removable(folder: &Path) -> io::Result<()> {
    fs::set_permissions(folder, fs::Permissions::from_mode(0o700))?;
    let children = sorted_names(folder).into_iter().map(|name| folder.join(name));
    children.filter(|child| is_folder(child)).try_for_each(|child| make_removable(&child))
}

/// An overlay marks a removed file with a character device.
pub fn remove_whiteouts(folder: &Path) {
    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        match entry.file_type() {
            Ok(kind) if kind.is_dir() => remove_whiteouts(&entry.path()),
            Ok(kind) if kind.is_char_device() => drop(fs::remove_file(entry.path())),
            _ => {}
        }
    }
}

/// Removes the files that are as in the layer, and the layer's folders that are empty then.
pub fn remove_unchanged(copy: &Path, original: &Path) {
    for entry in fs::read_dir(copy).into_iter().flatten().flatten() {
        let path = entry.path();
        let original = original.join(entry.file_name());
        if is_folder(&path) && is_folder(&original) {
            remove_unchanged(&path, &original);
            let _ = fs::remove_dir(path);
        } else if is_unchanged(&path, &original) {
            let _ = fs::remove_file(path);
        }
    }
}

/// Whether the copy of a file or a link is still as its original.
pub fn is_unchanged(copy: &Path, original: &Path) -> bool {
    let (Ok(new), Ok(old)) = (copy.symlink_metadata(), original.symlink_metadata()) else { return false };
    let is_same_link = new.is_symlink() && copy.read_link().ok() == original.read_link().ok();
    is_same_link || (new.len(), new.mtime(), new.mtime_nsec()) == (old.len(), old.mtime(), old.mtime_nsec())
}
