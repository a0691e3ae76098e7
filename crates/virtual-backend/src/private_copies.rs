//! The copies of the user's folders on which nodes outside containers work. All nodes share them.
//!
//! A copy is an overlay, so it costs only what the nodes change. Without root, the kernel refuses a layer that
//! has mounts below it. The files of such a folder are copied, and each of its subfolders is a layer.

use std::cell::OnceCell;
use std::collections::BTreeSet;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::{fs, io};

use base::io_error::at;
use rustix::fs::{Access, XattrFlags};
use rustix::mount::{MountFlags, UnmountFlags};
use sut::RunError;
use tracer::{PrivateCopy, World};

use crate::checkout::is_generated;
use crate::database_files;
use crate::file_copy::{FileCopier, create_whiteout, is_folder, is_whiteout, sorted_names};
use crate::overlay::{Overlay, OverlayFolders, is_unchanged, remove_unchanged, remove_whiteouts};

/// In the run folder, during the run.
const SCRATCH: &str = "nodes/.project";
/// The name of the first copy, as in `nodes` of the run folder.
const NAME: &str = "project";
/// The extended attribute of a subfolder that gets an overlay, unlike one that a node has removed and made again.
/// Overlayfs hides the attributes with this prefix.
const LAYER_MARK: &str = "user.overlay.assize";

pub(crate) struct PrivateCopies {
    copies: Vec<FolderCopy>,
    scratch: PathBuf,
}

struct FolderCopy {
    name: String,
    original: PathBuf,
    /// The mount points below the original, relative to it.
    mounts: Vec<PathBuf>,
    /// The upper layer.
    changes: PathBuf,
    /// Where the copy is mounted.
    view: PathBuf,
    overlays: Vec<Overlay>,
    /// The SQLite databases of the original, relative to it.
    databases: OnceCell<Vec<PathBuf>>,
}

impl PrivateCopies {
    /// Gives a world copies of these folders, with the changes that were [saved](PrivateCopies::save) in a folder.
    pub fn install(
        originals: &[PathBuf],
        run_folder: &Path,
        saved: Option<&Path>,
        world: &mut World,
    ) -> Result<PrivateCopies, RunError> {
        let mount_points = mount_points()?;
        let copy = |(index, original): (usize, &PathBuf)| FolderCopy::new(index, original, run_folder, &mount_points);
        let copies = originals.iter().enumerate().map(copy).collect();
        let mut all = PrivateCopies { copies, scratch: run_folder.join(SCRATCH) };
        if let Err(error) = all.begin_anew(saved, world) {
            log::debug!("the project's changes are kept in memory, and not in the run folder: {error}");
            all.move_to_memory().and_then(|()| all.begin_anew(saved, world)).map_err(|_| refusal(&error))?;
        }
        Ok(all)
    }

    /// Drops all changes, except those that were saved in a folder. No node may be running.
    pub fn begin_anew(&mut self, saved: Option<&Path>, world: &mut World) -> io::Result<()> {
        let mount = |copy: &mut FolderCopy| copy.mount(saved).map_err(|error| at(&copy.original, error));
        world.set_private_copies(self.copies.iter_mut().map(mount).collect::<io::Result<_>>()?);
        Ok(())
    }

    /// Keeps the changes so far in a folder. Returns the user's files that they hide.
    pub fn save(&self, folder: &Path) -> io::Result<Vec<PathBuf>> {
        let mut hidden = Vec::new();
        for copy in &self.copies {
            let saved = copy.saved_in(folder);
            FileCopier::default().copy_missing(&copy.changes, &saved)?;
            copy.reduce_around_mounts(&saved, Path::new(""))?;
            let files = list(&saved).into_iter().filter(|path| !is_folder(&saved.join(path)));
            hidden.extend(files.map(|path| copy.original.join(path)));
        }
        Ok(hidden)
    }

    /// The SQLite databases in the copies.
    pub fn database_files(&self) -> Vec<PathBuf> {
        self.copies.iter().flat_map(FolderCopy::database_files).collect()
    }

    /// For a run folder that cannot have an upper layer, such as one in the root of a container.
    fn move_to_memory(&mut self) -> io::Result<()> {
        for copy in &mut self.copies {
            copy.discard()?;
            copy.remove_empty_folders();
            copy.changes = self.scratch.join(format!("upper-of-{}", copy.name));
        }
        Ok(rustix::mount::mount("tmpfs", &self.scratch, "tmpfs", MountFlags::NOSUID | MountFlags::NODEV, None)?)
    }
}

/// Leaves only the files that the nodes have created or changed.
impl Drop for PrivateCopies {
    fn drop(&mut self) {
        for copy in &mut self.copies {
            copy.unmount();
            remove_whiteouts(&copy.changes);
            remove_unchanged(&copy.changes, &copy.original);
            copy.remove_empty_folders();
        }
        let _ = rustix::mount::unmount(&self.scratch, UnmountFlags::DETACH);
        let _ = fs::remove_dir_all(&self.scratch);
    }
}

impl FolderCopy {
    fn new(index: usize, original: &Path, run_folder: &Path, mount_points: &[PathBuf]) -> FolderCopy {
        let name = if index == 0 { NAME.into() } else { format!("{NAME}-{}", index + 1) };
        let below = mount_points.iter().filter(|point| *point != original);
        FolderCopy {
            original: original.into(),
            mounts: below.filter_map(|point| Some(point.strip_prefix(original).ok()?.into())).collect(),
            changes: run_folder.join("nodes").join(&name).join("data"),
            view: run_folder.join(SCRATCH).join(&name),
            name,
            overlays: Vec::new(),
            databases: OnceCell::new(),
        }
    }

    fn mount(&mut self, saved: Option<&Path>) -> io::Result<PrivateCopy> {
        self.discard()?;
        fs::create_dir_all(&self.view)?;
        fs::create_dir_all(self.changes.parent().unwrap_or(&self.changes))?;
        // A snapshot from another testbed has none.
        match saved.map(|folder| self.saved_in(folder)).filter(|saved| is_folder(saved)) {
            Some(saved) => {
                FileCopier::default().copy_missing(&saved, &self.changes)?;
                self.fill_around_mounts(Path::new(""))?;
            }
            None => self.create_changes()?,
        }
        let added = list(&self.changes);
        if !self.mounts.is_empty() {
            rustix::mount::mount_bind(&self.changes, &self.view)?;
        }
        let mut overlays = Vec::new();
        for layer in self.layers(Path::new("")) {
            let folders = OverlayFolders {
                upper: self.changes.join(&layer),
                work: self.view.with_file_name(format!("work-{}-of-{}", self.overlays.len(), self.name)),
                target: self.view.join(&layer),
            };
            self.overlays.push(Overlay::mount(folders, &[self.original.join(&layer)])?);
            overlays.push(self.view.join(layer));
        }
        Ok(PrivateCopy { original: self.original.clone(), path: self.view.clone(), overlays, added })
    }

    /// Creates the upper layer, with what overlayfs cannot provide itself.
    fn create_changes(&self) -> io::Result<()> {
        self.create_folder(Path::new(""))?;
        self.fill_around_mounts(Path::new(""))?;
        let find = || writable_folders_of_others(&self.original, Path::new(""));
        let folders = sut::memo::remember(("writable folders of others", &self.original), find);
        folders.iter().filter(|folder| is_folder(&self.original.join(folder))).try_for_each(|it| self.create_folder(it))
    }

    /// Gives the folders that have mounts below them their entries, unless the saved changes have replaced those.
    fn fill_around_mounts(&self, folder: &Path) -> io::Result<()> {
        for path in self.entries_around_mounts(folder) {
            let copy = self.changes.join(&path);
            match copy.symlink_metadata() {
                Ok(file) if is_whiteout(&file) => fs::remove_file(&copy)?,
                Ok(_) => {}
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
        if !is_folder(&original) {
            return FileCopier::default().copy_missing(&original, &self.changes.join(path));
        }
        self.create_folder(path)?;
        Ok(rustix::fs::setxattr(self.changes.join(path), LAYER_MARK, b"", XattrFlags::empty())?)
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
        if !self.has_mounts_below(folder) {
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
        let mode = self.original.join(folder).metadata()?.mode();
        fs::create_dir_all(self.changes.join(folder))?;
        fs::set_permissions(self.changes.join(folder), fs::Permissions::from_mode(mode | 0o700))
    }

    /// The folders at or below this one that get an overlay.
    fn layers(&self, folder: &Path) -> Vec<PathBuf> {
        if !self.has_mounts_below(folder) {
            let is_marked = rustix::fs::lgetxattr(self.changes.join(folder), LAYER_MARK, &mut [0u8; 1]).is_ok();
            let is_layer = self.mounts.is_empty() || (is_marked && is_folder(&self.original.join(folder)));
            return Vec::from_iter(is_layer.then(|| folder.into()));
        }
        let children = sorted_names(&self.changes.join(folder)).into_iter().map(|name| folder.join(name));
        children.flat_map(|child| self.layers(&child)).collect()
    }

    fn has_mounts_below(&self, folder: &Path) -> bool {
        self.mounts.iter().any(|point| point.starts_with(folder) && point != folder)
    }

    fn database_files(&self) -> Vec<PathBuf> {
        let find = |root: &Path, start: &Path| {
            let found = database_files::find(start, &belongs_to_tool);
            Vec::from_iter(found.iter().filter_map(|path| Some(path.strip_prefix(root).ok()?.to_path_buf())))
        };
        // The current folder may itself lie in one that is skipped.
        let current = std::env::current_dir().ok().filter(|it| it.starts_with(&self.original) && *it != self.original);
        let starts = Vec::from_iter(current.into_iter().chain([self.original.clone()]));
        let find_originals = || Vec::from_iter(starts.iter().flat_map(|start| find(&self.original, start)));
        let originals = self.databases.get_or_init(|| sut::memo::remember(("databases", &starts), find_originals));
        let all = BTreeSet::from_iter(originals.iter().cloned().chain(find(&self.changes, &self.changes)));
        // The nodes may have removed or replaced one.
        all.iter().flat_map(|path| database_files::find(&self.view.join(path), &|_| true)).collect()
    }

    fn unmount(&mut self) {
        self.overlays.clear();
        if !self.mounts.is_empty() {
            let _ = rustix::mount::unmount(&self.view, UnmountFlags::DETACH);
        }
    }

    fn discard(&mut self) -> io::Result<()> {
        self.unmount();
        if is_folder(&self.changes) { fs::remove_dir_all(&self.changes) } else { Ok(()) }
    }

    fn remove_empty_folders(&self) {
        self.changes.ancestors().take(2).for_each(|folder| drop(fs::remove_dir(folder)));
    }
}

fn refusal(error: &io::Error) -> RunError {
    RunError::Unavailable(format!(
        "the nodes would change your files, because they cannot get a private copy of {error}; \
         that needs overlayfs, so put `--runs` and the project on a local file system such as ext4 or XFS"
    ))
}

/// Overlayfs copies up no folder whose user or group is not ours, so nothing in it could be changed. This looks
/// only into such folders, because a project may be large.
fn writable_folders_of_others(root: &Path, folder: &Path) -> Vec<PathBuf> {
    let ours = [rustix::process::geteuid().as_raw(), rustix::process::getegid().as_raw()];
    let mut found = Vec::new();
    for entry in fs::read_dir(root.join(folder)).into_iter().flatten().flatten() {
        let is_of_others = entry.file_type().is_ok_and(|kind| kind.is_dir())
            && entry.metadata().is_ok_and(|file| [file.uid(), file.gid()] != ours);
        if is_of_others && !belongs_to_tool(&entry.path()) {
            let child = folder.join(entry.file_name());
            found.extend(allows(&entry.path(), Access::WRITE_OK).then(|| child.clone()));
            found.extend(writable_folders_of_others(root, &child));
        }
    }
    found
}

/// Whether a path has packages, caches or results, and so no data of the application.
fn belongs_to_tool(path: &Path) -> bool {
    ["node_modules", ".coverage", "assize/snapshots"].iter().any(|name| path.ends_with(name)) || is_generated(path)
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

fn mount_points() -> io::Result<Vec<PathBuf>> {
    const ESCAPES: [(&str, &str); 4] = [("\\040", " "), ("\\011", "\t"), ("\\012", "\n"), ("\\134", "\\")];
    let unescape = |point: &str| ESCAPES.iter().fold(point.to_string(), |text, (code, it)| text.replace(code, it));
    let table = fs::read("/proc/self/mounts")?;
    Ok(String::from_utf8_lossy(&table).lines().filter_map(|it| Some(unescape(it.split(' ').nth(1)?).into())).collect())
}
