//! The private copy of one folder.
//!
//! A copy is an overlay, so it costs only what the nodes change. Without root, the kernel refuses a layer that
//! has mounts below it. The files of such a folder are copied, and each of its subfolders is a layer.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use rustix::fs::{Access, XattrFlags};
use rustix::mount::{MountFlags, UnmountFlags};

use super::file_copy::{FileCopier, create_whiteout, is_folder, is_whiteout, sorted_names};
use super::mounts::bind_read_only;
use super::overlay::{Overlay, OverlayFolders, Syncs, is_unchanged, remove_unchanged, remove_whiteouts};
use super::project::belongs_to_tool;
use super::rules::{CopiedFolder, CopyKind};
use crate::user::is_root;

/// The extended attribute of a subfolder that gets an overlay, unlike one that a node has removed and made again.
/// Overlayfs hides the attributes with this prefix.
const LAYER_MARK: &str = "user.overlay.assize";
/// A scratch folder may have hundreds of mounts deep below it, such as those of containers. A subfolder at this
/// depth that has any is read-only.
const MAX_SCRATCH_DEPTH: usize = 3;
/// A larger file beside a mount in a scratch folder is read-only, since each run would have to copy it.
const MAX_SCRATCH_FILE_BYTES: u64 = 1 << 20;

/// A mounted copy.
pub struct FolderCopy {
    /// The user's folder.
    pub original: PathBuf,
    /// What the folder is for.
    pub kind: CopyKind,
    /// The upper layer.
    pub changes: PathBuf,
    /// Where the copy is mounted.
    pub view: PathBuf,
    /// Where its overlays are mounted: at `view`, or on subfolders of it.
    pub layers: Vec<PathBuf>,
    /// The files and folders that were in the upper layer when it was mounted, relative to it.
    pub added: Vec<PathBuf>,
    name: String,
    /// The mount points below the original, relative to it.
    mounts: Vec<PathBuf>,
    /// Has the work folders of the overlays. It is a mount if the changes are in memory.
    storage: PathBuf,
    /// The upper layer unless that is in memory.
    changes_on_disk: PathBuf,
    overlays: Vec<Overlay>,
    syncs: Syncs,
}

impl FolderCopy {
    /// `scratch` is a folder in the `nodes` of the run folder.
    pub(super) fn new(folder: &CopiedFolder, scratch: &Path, mount_points: &[PathBuf], syncs: Syncs) -> FolderCopy {
        let below = mount_points.iter().filter(|point| **point != folder.path);
        let storage = scratch.join(format!("layers-of-{}", folder.name));
        let changes = match folder.kind {
            CopyKind::Project => scratch.with_file_name(&folder.name).join("data"),
            CopyKind::Scratch => storage.join("upper"),
        };
        FolderCopy {
            original: folder.path.clone(),
            kind: folder.kind,
            changes: changes.clone(),
            view: scratch.join(&folder.name),
            layers: Vec::new(),
            added: Vec::new(),
            name: folder.name.clone(),
            mounts: below.filter_map(|point| Some(point.strip_prefix(&folder.path).ok()?.into())).collect(),
            storage,
            changes_on_disk: changes,
            overlays: Vec::new(),
            syncs,
        }
    }

    /// Finds a place for the changes. Those of a scratch folder in memory stay in memory, to be as fast as the
    /// original. The others go there if the run folder cannot have an upper layer, as in the root of a container.
    pub(super) fn mount_first(&mut self, saved: Option<&Path>) -> io::Result<()> {
        let is_in_memory = rustix::fs::statfs(&self.original)?.f_type == libc::TMPFS_MAGIC as rustix::fs::FsWord;
        let prefers_memory = is_in_memory && self.kind == CopyKind::Scratch;
        let mut attempt = |in_memory| self.move_changes(in_memory).and_then(|()| self.mount(saved));
        attempt(prefers_memory).or_else(|error| {
            log::debug!("the changes of a private copy need another place: {error}");
            attempt(!prefers_memory).map_err(|_| error)
        })
    }

    fn move_changes(&mut self, to_memory: bool) -> io::Result<()> {
        self.discard()?;
        self.release_storage();
        fs::create_dir_all(&self.storage)?;
        if to_memory {
            rustix::mount::mount("tmpfs", &self.storage, "tmpfs", MountFlags::NOSUID | MountFlags::NODEV, None)?;
        }
        self.changes = if to_memory { self.storage.join("upper") } else { self.changes_on_disk.clone() };
        Ok(())
    }

    /// Mounts it anew, with only the changes that were saved in a folder.
    pub(super) fn mount(&mut self, saved: Option<&Path>) -> io::Result<()> {
        self.discard()?;
        fs::create_dir_all(&self.view)?;
        fs::create_dir_all(self.changes.parent().unwrap_or(&self.changes))?;
        // A snapshot from another testbed has none.
        match saved.map(|folder| self.saved_in(folder)).filter(|saved| is_folder(saved)) {
            Some(saved) => {
                copier().copy_missing(&saved, &self.changes)?;
                self.fill_around_mounts(Path::new(""))?;
            }
            None => self.create_changes()?,
        }
        self.added = list(&self.changes);
        if !self.mounts.is_empty() {
            rustix::mount::mount_bind(&self.changes, &self.view)?;
        }
        self.layer_folders(Path::new("")).iter().try_for_each(|layer| self.mount_layer(layer))?;
        let mut large = self.added.iter().filter(|path| self.is_placeholder(path));
        large.try_for_each(|path| bind_read_only(&self.original.join(path), &self.view.join(path)))
    }

    fn mount_layer(&mut self, layer: &Path) -> io::Result<()> {
        let original = self.original.join(layer);
        let target = self.view.join(layer);
        if self.has_mounts_below(layer) {
            return bind_read_only(&original, &target);
        }
        let work = self.storage.join(format!("work-{}", self.overlays.len()));
        let folders = OverlayFolders { upper: self.changes.join(layer), work, target: target.clone() };
        match Overlay::mount(folders, std::slice::from_ref(&original), self.syncs) {
            Ok(overlay) => self.overlays.push(overlay),
            // Not every file system can be a layer.
            Err(_) if self.kind == CopyKind::Scratch && self.mounts.iter().any(|point| point == layer) => {
                return bind_read_only(&original, &target);
            }
            Err(error) => return Err(error),
        }
        self.layers.push(target);
        Ok(())
    }

    /// Keeps the changes so far in a folder. Returns the files of the project that they hide.
    pub(super) fn save(&self, folder: &Path) -> io::Result<Vec<PathBuf>> {
        let saved = self.saved_in(folder);
        copier().copy_missing(&self.changes, &saved)?;
        self.reduce_around_mounts(&saved, Path::new(""))?;
        // Other programs change temporary files all the time.
        if self.kind == CopyKind::Scratch {
            return Ok(Vec::new());
        }
        let files = list(&saved).into_iter().filter(|path| !is_folder(&saved.join(path)));
        Ok(files.map(|path| self.original.join(path)).collect())
    }

    /// Creates the upper layer, with what overlayfs cannot provide itself.
    fn create_changes(&self) -> io::Result<()> {
        self.create_folder(Path::new(""))?;
        self.fill_around_mounts(Path::new(""))?;
        if is_root() {
            return Ok(());
        }
        let find = || self.writable_folders_of_others(Path::new(""));
        let folders = sut::memo::remember(("writable folders of others", &self.original), find);
        let mut created = folders.iter().map(|folder| self.create_folder(folder));
        // Others may remove their folders at any time.
        created.find(|it| it.as_ref().is_err_and(|error| error.kind() != io::ErrorKind::NotFound)).unwrap_or(Ok(()))
    }

    /// Overlayfs copies up no folder whose user or group is not ours, so nothing in it could be changed. This looks
    /// only into such folders, because a project may be large.
    fn writable_folders_of_others(&self, folder: &Path) -> Vec<PathBuf> {
        let ours = [rustix::process::geteuid().as_raw(), rustix::process::getegid().as_raw()];
        let mut found = Vec::new();
        for entry in fs::read_dir(self.original.join(folder)).into_iter().flatten().flatten() {
            let is_of_others = entry.file_type().is_ok_and(|kind| kind.is_dir())
                && entry.metadata().is_ok_and(|file| [file.uid(), file.gid()] != ours);
            if is_of_others && !belongs_to_tool(&entry.path()) {
                let child = folder.join(entry.file_name());
                let is_writable = allows(&entry.path(), Access::WRITE_OK);
                found.extend(is_writable.then(|| child.clone()));
                if is_writable || self.kind == CopyKind::Project {
                    found.extend(self.writable_folders_of_others(&child));
                }
            }
        }
        found
    }

    /// Gives the folders that have mounts below them their entries, unless the saved changes have replaced those.
    fn fill_around_mounts(&self, folder: &Path) -> io::Result<()> {
        for path in self.entries_around_mounts(folder) {
            let copy = self.changes.join(&path);
            match copy.symlink_metadata() {
                Ok(file) if is_whiteout(&file) => fs::remove_file(&copy)?,
                Ok(_) => {}
                // Temporary files come and go, and `/run` has files of the kernel that cannot be copied.
                Err(_) if self.kind == CopyKind::Scratch => drop(self.copy_entry(&path)),
                Err(_) => self.copy_entry(&path)?,
            }
            if is_folder(&copy) {
                self.fill_around_mounts(&path)?;
            }
        }
        Ok(())
    }

    fn copy_entry(&self, path: &Path) -> io::Result<()> {
        let original = self.original.join(path);
        let file = original.symlink_metadata()?;
        if file.is_dir() {
            self.create_folder(path)?;
            return Ok(rustix::fs::setxattr(self.changes.join(path), LAYER_MARK, b"", XattrFlags::empty())?);
        }
        if self.kind == CopyKind::Scratch && file.len() > MAX_SCRATCH_FILE_BYTES {
            let placeholder = File::create_new(self.changes.join(path))?;
            return placeholder.set_len(file.len()).and_then(|()| placeholder.set_modified(file.modified()?));
        }
        copier().copy_missing(&original, &self.changes.join(path))
    }

    /// Whether a file of the upper layer only stands in for a large one, by its length and its time.
    fn is_placeholder(&self, path: &Path) -> bool {
        let copy = self.changes.join(path);
        self.kind == CopyKind::Scratch
            && path.parent().is_some_and(|folder| self.is_split(folder))
            && copy.symlink_metadata().is_ok_and(|file| file.is_file() && file.len() > MAX_SCRATCH_FILE_BYTES)
            && is_unchanged(&copy, &self.original.join(path))
    }

    /// The reverse of filling them, so that saved changes hide no later edits of the user's.
    fn reduce_around_mounts(&self, saved: &Path, folder: &Path) -> io::Result<()> {
        for path in self.entries_around_mounts(folder) {
            let copy = saved.join(&path);
            match copy.symlink_metadata() {
                Ok(file) if file.is_dir() => self.reduce_around_mounts(saved, &path)?,
                Ok(_) if is_unchanged(&copy, &self.original.join(&path)) => fs::remove_file(&copy)?,
                Ok(_) => {}
                Err(_) => create_whiteout(&copy)?,
            }
        }
        Ok(())
    }

    /// The readable entries of a folder of the original, if it has mounts below it.
    fn entries_around_mounts(&self, folder: &Path) -> Vec<PathBuf> {
        if !self.is_split(folder) {
            return Vec::new();
        }
        let is_readable = |original: PathBuf| original.is_symlink() || allows(&original, Access::READ_OK);
        let paths = sorted_names(&self.original.join(folder)).into_iter().map(|name| folder.join(name));
        paths.filter(|path| is_readable(self.original.join(path))).collect()
    }

    fn saved_in(&self, folder: &Path) -> PathBuf {
        folder.join(format!("changes-of-{}", self.name))
    }

    fn create_folder(&self, folder: &Path) -> io::Result<()> {
        let original = self.original.join(folder).metadata()?;
        let copy = self.changes.join(folder);
        fs::create_dir_all(&copy)?;
        copier().copy_owner(&original, &copy);
        fs::set_permissions(&copy, fs::Permissions::from_mode(original.mode() | 0o700))
    }

    /// The folders at or below this one that get a mount of their own.
    fn layer_folders(&self, folder: &Path) -> Vec<PathBuf> {
        if !self.is_split(folder) {
            let is_marked = rustix::fs::lgetxattr(self.changes.join(folder), LAYER_MARK, &mut [0u8; 1]).is_ok();
            let is_layer = self.mounts.is_empty() || (is_marked && is_folder(&self.original.join(folder)));
            return Vec::from_iter(is_layer.then(|| folder.into()));
        }
        let children = sorted_names(&self.changes.join(folder)).into_iter().map(|name| folder.join(name));
        children.flat_map(|child| self.layer_folders(&child)).collect()
    }

    /// Whether the files of a folder are copied, and its subfolders are layers.
    fn is_split(&self, folder: &Path) -> bool {
        self.has_mounts_below(folder) && (self.kind == CopyKind::Project || folder.iter().count() < MAX_SCRATCH_DEPTH)
    }

    fn has_mounts_below(&self, folder: &Path) -> bool {
        self.mounts.iter().any(|point| point.starts_with(folder) && point != folder)
    }

    fn unmount(&mut self) {
        self.overlays.clear();
        self.layers.clear();
        if !self.mounts.is_empty() {
            let _ = rustix::mount::unmount(&self.view, UnmountFlags::DETACH);
        }
    }

    fn discard(&mut self) -> io::Result<()> {
        self.unmount();
        if is_folder(&self.changes) { fs::remove_dir_all(&self.changes) } else { Ok(()) }
    }

    fn release_storage(&self) {
        let _ = rustix::mount::unmount(&self.storage, UnmountFlags::DETACH);
        self.changes_on_disk.ancestors().take(2).for_each(|folder| drop(fs::remove_dir(folder)));
    }
}

impl Drop for FolderCopy {
    fn drop(&mut self) {
        self.unmount();
        if self.kind == CopyKind::Project {
            remove_whiteouts(&self.changes);
            remove_unchanged(&self.changes, &self.original);
        }
        self.release_storage();
    }
}

/// Nodes that root starts may run as another user.
fn copier() -> FileCopier {
    FileCopier::new(is_root())
}

fn allows(path: &Path, access: Access) -> bool {
    rustix::fs::access(path, access).is_ok()
}

/// A folder and all below it, relative to it.
fn list(root: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    let mut pending = vec![PathBuf::new()];
    while let Some(path) = pending.pop() {
        if is_folder(&root.join(&path)) {
            pending.extend(sorted_names(&root.join(&path)).iter().map(|name| path.join(name)));
        }
        found.push(path);
    }
    found
}
