//! The files with which a disk of containers starts. There may be a million, so the tracer learns of
//! one only when a program looks at it, and scans it only once it was *touched*: opened in a volume,
//! or about to be changed.
//!
//! They are an overlay of read-only layers, or a copy of those. Programs must not see which. So
//! what overlayfs does differently is evened out when a file is touched, in the same way for both.

use std::collections::BTreeMap;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};
use std::{fs, io};

use rustix::fs::{AtFlags, CWD, Mode, OFlags, Stat};
use rustix::mount::OpenTreeFlags;

use super::Storage;
use super::inodes::{Inode, Location, Origin, real_modification_time};
use super::model::tree::{Child, Entry};
use super::open_file::file_type;
use super::owners::ROOT;
use crate::data::{FileOwner, FileState};
use crate::ids::NodeIndex;
use crate::kernel::{FileId, file_id};
use crate::time::Clock;
use crate::uninterrupted::uninterrupted;

/// Beside the data folder: the work folder of an overlay, or what a copy needs to act like one.
pub(super) const WORK_FOLDER: &str = ".overlay";

pub(super) struct InitialFiles {
    folder: PathBuf,
    layers: Vec<PathBuf>,
    /// Both are `None` for a copy.
    overlay_device: Option<u64>,
    upper_layer: Option<OwnedFd>,
    /// A file that was copied up shows the inode number of either layer, depending on the kernel's
    /// cache. Each id leads to the other, and the file's record is under the one that was seen last.
    aliases: BTreeMap<FileId, FileId>,
    has_touched_links: bool,
    /// The owners of files without a record. An overlay needs no entry for those of root.
    owners: BTreeMap<FileId, FileOwner>,
    /// When they were installed.
    file_time: i128,
}

impl Storage {
    /// See [`World::install_layers`](crate::World::install_layers).
    pub fn install_layers(
        &mut self,
        node: NodeIndex,
        folder: &Path,
        layers: &[PathBuf],
        owners: &[(PathBuf, FileOwner)],
        clock: &Clock,
    ) -> io::Result<()> {
        let device = rustix::fs::stat(folder)?.st_dev;
        let overlay_device = (device != self.device).then_some(device);
        // The kernel may have given it the device number of an earlier mount.
        self.inodes.retain(|file, _| Some(file.device) != overlay_device);
        let by_file = |(path, owner): &(PathBuf, FileOwner)| Some((file_id(&rustix::fs::lstat(path).ok()?), *owner));
        let files = InitialFiles {
            folder: folder.into(),
            layers: layers.into(),
            overlay_device,
            upper_layer: overlay_device.map(|_| open_upper_layer(folder)).transpose()?,
            aliases: BTreeMap::new(),
            has_touched_links: false,
            owners: owners.iter().filter_map(by_file).collect(),
            file_time: clock.realtime(self.client_node, clock.now()).into(),
        };
        self.initial.insert(node, files);
        self.disks[node].has_containers = true;
        // No link leads from one mount to another.
        self.disks[node].cache.tree.hide_files_in(folder);
        self.disks[node].create_hidden_folder()?;
        self.adopt_new_files(node, clock);
        Ok(())
    }

    /// Finds the initial files of a copy, which no device number tells from others.
    pub(super) fn find_copied_files(&mut self, node: NodeIndex) {
        let Some(files) = self.initial.get_mut(&node).filter(|files| files.overlay_device.is_none()) else { return };
        for (_, stat) in all_files(&files.folder) {
            let id = file_id(&stat);
            // Any other record is that of a deleted file with the same number.
            let is_known = |inode: &Inode| inode.location == Location::Disk(node) || file_type(&stat).is_socket();
            if !self.inodes.get(&id).is_some_and(is_known) {
                self.inodes.remove(&id);
                files.owners.entry(id).or_insert(ROOT);
            }
        }
    }

    pub(super) fn is_overlay(&self, device: u64) -> bool {
        self.private.devices.contains(&device)
            || self.initial.values().any(|files| files.overlay_device == Some(device))
    }

    /// The disk on which this is an initial file, if it has no record yet.
    fn disk_of_unseen(&self, file: FileId) -> Option<NodeIndex> {
        let has_it =
            |files: &InitialFiles| files.overlay_device == Some(file.device) || files.owners.contains_key(&file);
        let (node, files) = self.initial.iter().find(|(_, files)| has_it(files))?;
        let is_known = self.has_record(file) || files.aliases.get(&file).is_some_and(|other| self.has_record(*other));
        (!is_known).then_some(*node)
    }

    /// Gives an initial file its record, unless it has one.
    pub(super) fn adopt_if_initial(&mut self, stat: &Stat) {
        let id = file_id(stat);
        let alias = self.initial.values().find_map(|files| files.aliases.get(&id));
        if let Some(inode) = alias.and_then(|other| self.inodes.remove(other)) {
            self.inodes.insert(id, inode);
        }
        let Some(node) = self.disk_of_unseen(id) else { return };
        let number = self.next_number();
        let files = self.initial.get_mut(&node).expect("the file was found there");
        let mut inode = Inode::new(number, files.file_time);
        inode.location = Location::Disk(node);
        inode.origin = Origin::Untouched;
        inode.owner = Some(files.owners.remove(&id).unwrap_or(ROOT));
        // Python validates compiled modules by this time.
        if file_type(stat).is_file() {
            inode.modified = real_modification_time(stat);
            inode.changed = inode.modified.min(files.file_time);
        }
        self.inodes.insert(id, inode);
    }

    /// Call when the kernel has given an id to a new file.
    pub(super) fn forget_alias(&mut self, id: FileId) {
        for files in self.initial.values_mut() {
            if let Some(other) = files.aliases.remove(&id) {
                files.aliases.remove(&other);
            }
        }
    }

    /// The disk on which this is an initial file that was not touched.
    pub(super) fn disk_of_untouched(&self, stat: &Stat) -> Option<NodeIndex> {
        match self.inodes.get(&file_id(stat)) {
            Some(Inode { origin: Origin::Untouched, location: Location::Disk(node), .. }) => Some(*node),
            Some(_) => None,
            None => self.disk_of_unseen(file_id(stat)),
        }
    }

    /// Marks a file and the folders above it as touched. `path` is its real path.
    pub(super) fn touch_initial(&mut self, node: NodeIndex, path: &Path) -> io::Result<()> {
        let folder = &self.initial[&node].folder;
        let ancestors = Vec::from_iter(path.ancestors().take_while(|ancestor| ancestor.starts_with(folder)));
        let mut directory = self.disks[node].cache.tree.root;
        for ancestor in ancestors.into_iter().rev() {
            let mut stat = rustix::fs::lstat(ancestor)?;
            let is_directory = file_type(&stat).is_dir();
            if !is_directory && ancestor != path {
                return Err(io::ErrorKind::NotADirectory.into());
            }
            if !is_directory && self.disk_of_untouched(&stat).is_some() {
                if self.initial[&node].is_in_layer(path) {
                    stat = uninterrupted(|| self.copy_up(node, path, stat))?;
                } else if stat.st_nlink > 1 {
                    self.touch_hard_links(node)?;
                }
            }
            let Some(inode) = self.known_inode(&stat) else { break };
            if inode.origin == Origin::Untouched {
                inode.origin = Origin::Touched;
            }
            let child = Child { inode: inode.number, directory_mode: is_directory.then_some(stat.st_mode) };
            let name = ancestor.file_name().unwrap_or_default().into();
            self.disks[node].cache.tree.place(child, &Entry { directory, name });
            directory = child.inode;
        }
        Ok(())
    }

    /// A scan must find a file by any of its names. Those outside the layers are rare.
    fn touch_hard_links(&mut self, node: NodeIndex) -> io::Result<()> {
        let files = self.initial.get_mut(&node).expect("the disk has initial files");
        if std::mem::replace(&mut files.has_touched_links, true) {
            return Ok(());
        }
        let linked = all_files(&files.folder).filter(|(_, stat)| file_type(stat).is_file() && stat.st_nlink > 1);
        let mut linked = Vec::from_iter(linked.filter(|(path, _)| !files.is_in_layer(path)));
        linked.retain(|(_, stat)| self.disk_of_untouched(stat).is_some());
        linked.iter().try_for_each(|(path, _)| self.touch_initial(node, path))
    }

    /// Takes a file out of its layer, and returns its new status.
    fn copy_up(&mut self, node: NodeIndex, path: &Path, stat: Stat) -> io::Result<Stat> {
        if stat.st_nlink > 1 && file_type(&stat).is_file() {
            return self.separate_from_links(node, path, stat);
        }
        let files = &self.initial[&node];
        let Some(upper_layer) = &files.upper_layer else { return Ok(stat) };
        std::os::unix::fs::lchown(path, None, None)?;
        let relative = path.strip_prefix(&files.folder).unwrap_or(path);
        let lower = file_id(&stat);
        let upper =
            FileId { inode: rustix::fs::statat(upper_layer, relative, AtFlags::SYMLINK_NOFOLLOW)?.st_ino, ..lower };
        if upper != lower {
            self.forget_alias(upper);
            self.inodes.remove(&upper);
            self.initial.entry(node).and_modify(|files| files.aliases.extend([(lower, upper), (upper, lower)]));
        }
        Ok(stat)
    }

    /// As under Docker, a change of an image's file does not show under its other names.
    fn separate_from_links(&mut self, node: NodeIndex, path: &Path, old: Stat) -> io::Result<Stat> {
        let inode = *self.known_inode(&old).expect("an initial file gets a record");
        let number = self.next_number();
        let files = &self.initial[&node];
        // In an overlay the other names keep their count of links.
        if files.overlay_device.is_none() {
            let work = files.folder.with_file_name(WORK_FOLDER);
            fs::create_dir_all(&work)?;
            fs::hard_link(path, work.join(number.to_string()))?;
        }
        let draft = self.draft(node);
        fs::copy(path, &draft)?;
        fs::rename(draft, path)?;
        let new = rustix::fs::lstat(path)?;
        self.forget_alias(file_id(&new));
        self.inodes.insert(file_id(&new), Inode { number, ..inode });
        Ok(new)
    }

    /// Overlayfs renames no directory of a layer, so this moves its content into a new one.
    pub(super) fn make_movable(&mut self, path: &Path) -> io::Result<()> {
        let old = rustix::fs::lstat(path)?;
        let Some(&mut inode @ Inode { location: Location::Disk(node), .. }) = self.known_inode(&old) else {
            return Ok(());
        };
        if inode.origin == Origin::Run {
            return Ok(());
        }
        self.touch_initial(node, path)?;
        if !file_type(&old).is_dir() || !self.initial[&node].is_in_layer(path) {
            return Ok(());
        }
        sorted_children(path).iter().try_for_each(|child| self.make_movable(child))?;
        replace_folder(path, &old, &self.draft(node))?;
        self.inodes.remove(&file_id(&old));
        let new = file_id(&rustix::fs::lstat(path)?);
        self.forget_alias(new);
        self.inodes.insert(new, Inode { origin: Origin::Run, ..inode });
        Ok(())
    }

    fn draft(&self, node: NodeIndex) -> PathBuf {
        self.disks[node].cache.tree.hidden_folder().join("draft")
    }

    /// See [`World::file_state`](crate::World::file_state).
    pub fn file_state(&mut self, path: &Path) -> Option<FileState> {
        let inode = *self.known_inode(&rustix::fs::lstat(path).ok()?)?;
        let since_epoch = Duration::from_nanos(u64::try_from(inode.modified).unwrap_or(0));
        Some(FileState {
            owner: inode.owner.unwrap_or(ROOT),
            modified: SystemTime::UNIX_EPOCH + since_epoch,
            is_touched: inode.origin != Origin::Untouched,
        })
    }
}

impl InitialFiles {
    fn is_in_layer(&self, path: &Path) -> bool {
        let Ok(relative) = path.strip_prefix(&self.folder) else { return false };
        self.layers.iter().any(|layer| layer.join(relative).symlink_metadata().is_ok())
    }
}

/// Moves the content of a folder into a new one, which begins as `draft` and then takes its name.
pub(super) fn replace_folder(path: &Path, old: &Stat, draft: &Path) -> io::Result<()> {
    fs::create_dir(draft)?;
    for child in sorted_children(path) {
        fs::rename(&child, draft.join(child.file_name().unwrap_or_default()))?;
    }
    rustix::fs::chmod(draft, Mode::from_raw_mode(old.st_mode))?;
    fs::rename(draft, path)
}

/// Opens the folder that an overlay covers.
fn open_upper_layer(folder: &Path) -> io::Result<OwnedFd> {
    let flags = OpenTreeFlags::OPEN_TREE_CLONE | OpenTreeFlags::OPEN_TREE_CLOEXEC;
    let without_mounts = rustix::mount::open_tree(CWD, folder.join(".."), flags)?;
    let name = folder.file_name().unwrap_or_default();
    Ok(rustix::fs::openat(without_mounts, name, OFlags::PATH | OFlags::CLOEXEC, Mode::empty())?)
}

/// A folder and all below it, in the same order on every machine.
fn all_files(folder: &Path) -> impl Iterator<Item = (PathBuf, Stat)> + use<> {
    let mut paths = vec![folder.to_path_buf()];
    std::iter::from_fn(move || {
        let path = paths.pop()?;
        let stat = rustix::fs::lstat(&path).ok();
        if stat.is_some_and(|stat| file_type(&stat).is_dir()) {
            paths.extend(sorted_children(&path));
        }
        Some(stat.map(|stat| (path, stat)))
    })
    .flatten()
}

pub(super) fn sorted_children(directory: &Path) -> Vec<PathBuf> {
    let mut children =
        Vec::from_iter(fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path()));
    children.sort();
    children
}
