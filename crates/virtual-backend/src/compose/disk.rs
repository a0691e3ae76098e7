//! The data folder of a machine during a run: how it gets its files, and what is left of them.
//!
//! The image is a read-only layer, and so is a saved first start. Where no overlay can be mounted,
//! the layers are copied.

use std::cell::{OnceCell, RefCell};
use std::collections::BTreeMap;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::{fs, io};

use testbed::sandbox::file_copy::{FileCopier, is_folder, sorted_names};
use testbed::sandbox::overlay::{Overlay, WORK_FOLDER, remove_unchanged, remove_whiteouts};

use crate::images::{Image, create_folders};
use base::io_error::at;
use tracer::{FileOwner, World};

use super::host_paths;
use super::saved_disk::SavedDisk;
use super::source_files::SourceFiles;

/// The folder of `/etc/hosts`, secrets and the like. It is removed after the run.
pub(super) const GENERATED: &str = "generated";
/// The folder in it for the roots of upgraded containers. No service can have this name.
const UPGRADES: &str = "@upgrades";
/// The root of a machine's first service. The cache of images has the same name for it.
pub(super) const ROOT: &str = "root";

pub(super) struct MachineDisk {
    pub data: PathBuf,
    /// What it starts with, by real path.
    pub files: BTreeMap<PathBuf, InitialFile>,
    /// If set, it replaces those files, except the first root and the generated ones.
    pub saved: OnceCell<SavedDisk>,
    /// The owners of copied host files. They are read before the world is made, which hides them.
    host_owners: OnceCell<Vec<(PathBuf, FileOwner)>>,
    pub sources: SourceFiles,
    overlay: RefCell<Option<Overlay>>,
}

pub(super) enum InitialFile {
    /// A folder of an image. The owners' paths are relative to it.
    Image {
        from: PathBuf,
        owners: Vec<(PathBuf, FileOwner)>,
        is_root: bool,
    },
    /// A copy of a path of this machine.
    Host(PathBuf),
    Folder,
    OwnedFolder {
        mode: u32,
        owner: FileOwner,
    },
    Text {
        text: String,
        mode: u32,
        owner: FileOwner,
    },
}

impl MachineDisk {
    pub fn new(data: PathBuf) -> MachineDisk {
        MachineDisk {
            data,
            files: BTreeMap::new(),
            saved: OnceCell::new(),
            host_owners: OnceCell::new(),
            sources: SourceFiles::default(),
            overlay: RefCell::default(),
        }
    }

    pub fn generated(&self) -> PathBuf {
        self.data.join(GENERATED)
    }

    /// Adds a copy of an image, which is no part of a saved start. Returns its real path.
    pub fn add_upgrade_root(&mut self, image: &Image) -> PathBuf {
        let folder = self.generated().join(UPGRADES);
        let root = folder.join(self.files.keys().filter(|path| path.starts_with(&folder)).count().to_string());
        let copy = InitialFile::Image { from: image.root.clone(), owners: image.owners.clone(), is_root: true };
        self.files.insert(root.clone(), copy);
        root
    }

    /// Creates the files that are in no layer, in an empty data folder.
    pub fn create_files(&self) -> io::Result<()> {
        fs::create_dir_all(&self.data)?;
        // They may have secrets, and files that anybody may write.
        fs::set_permissions(&self.data, fs::Permissions::from_mode(0o700))?;
        for (path, file) in &self.files {
            if *path == self.data.join(ROOT) || (self.saved.get().is_some() && !path.starts_with(self.generated())) {
                continue;
            }
            create_folders(path.parent().unwrap_or(path))?;
            match file {
                InitialFile::Image { from, .. } => FileCopier::default().copy_missing(from, path)?,
                InitialFile::Host(from) => host_paths::copy(from, path)?,
                InitialFile::Folder => create_folders(path)?,
                InitialFile::OwnedFolder { mode, .. } => {
                    create_folders(path)?;
                    fs::set_permissions(path, fs::Permissions::from_mode(mode | 0o700))?;
                }
                InitialFile::Text { text, mode, .. } => {
                    fs::write(path, text)?;
                    fs::File::open(path)?.set_modified(std::time::UNIX_EPOCH)?;
                    fs::set_permissions(path, fs::Permissions::from_mode(mode | 0o400))?;
                }
            }
        }
        self.host_owners.get_or_init(|| self.read_host_owners());
        self.sources.set_times_of_copies()
    }

    fn read_host_owners(&self) -> Vec<(PathBuf, FileOwner)> {
        let mut owners = Vec::new();
        for (path, file) in &self.files {
            if let InitialFile::Host(from) = file {
                host_paths::add_owners(from, path, &mut owners);
            }
        }
        owners
    }

    /// Adds the layers, and gives the folder to the tracer. Returns why they were copied, if they were.
    pub fn attach(&self, machine: usize, world: &mut World) -> io::Result<Option<io::Error>> {
        let copy = |layer: &PathBuf| FileCopier::default().copy_missing(layer, &self.data);
        let mut layers = Vec::from_iter(self.image_layer());
        match self.saved.get() {
            // An overlay would separate the names of a file at its first change.
            Some(saved) if saved.has_hard_links => copy(&saved.files)?,
            Some(saved) => layers.insert(0, saved.files.clone()),
            None => {}
        }
        let refusal =
            Overlay::mount_as_disk(&self.data, &layers).map(|overlay| self.overlay.replace(Some(overlay))).err();
        if refusal.is_some() {
            // An overlay would have had mount options of its own.
            if let Some(hint) = crate::noexec::node_folder_hint(&self.data) {
                return Err(io::Error::other(hint));
            }
            layers.iter().try_for_each(copy)?;
        }
        for path in self.saved.get().into_iter().flat_map(|saved| &saved.removed).map(|path| self.data.join(path)) {
            let removed = if is_folder(&path) { fs::remove_dir_all(&path) } else { fs::remove_file(&path) };
            removed.map_err(|error| at(&path, error))?;
        }
        world.install_layers(machine, &self.data, &layers, &self.owners())?;
        self.sources.pin_originals(world);
        Ok(refusal)
    }

    /// Takes the layers away again, unless they were copied.
    pub fn detach(&self) {
        self.overlay.take();
        let _ = fs::remove_dir_all(self.data.with_file_name(WORK_FOLDER));
    }

    /// Keeps in `folder` what the services have changed. If they still run, it is what a kill would leave.
    pub fn save(&self, world: &mut World, folder: &Path) -> io::Result<()> {
        let is_disk = |name: &&std::ffi::OsString| {
            *name != GENERATED && self.files.keys().any(|path| path.starts_with(self.data.join(name)))
        };
        let names = Vec::from_iter(sorted_names(&self.data).iter().filter(is_disk).map(PathBuf::from));
        SavedDisk::save(world, &self.data, &names, &self.image_layer().unwrap_or_default(), self.owners(), folder)
    }

    /// Takes the files of the saved start out of their layer, so that they stay after the run.
    pub fn keep_saved_files(&self) {
        if let Some(saved) = self.saved.get() {
            tracer::uninterrupted(|| copy_up(&saved.files, &self.data));
        }
    }

    /// Removes the generated files, and what is still as in the image.
    pub fn prune(&self) {
        self.detach();
        let _ = fs::remove_dir_all(self.generated());
        let _ = fs::remove_dir_all(self.data.join(tracer::BYTECODE_FOLDER));
        remove_whiteouts(&self.data);
        if let Some(image) = self.image_layer() {
            remove_unchanged(&self.data, &image);
        }
        for (path, file) in &self.files {
            if let InitialFile::Image { from, is_root: true, .. } = file {
                remove_unchanged(path, from);
                let _ = fs::create_dir(path);
            }
        }
    }

    /// The folder that has the image of the first service as [`ROOT`].
    fn image_layer(&self) -> Option<PathBuf> {
        let InitialFile::Image { from, .. } = self.files.get(&self.data.join(ROOT))? else { return None };
        from.parent().map(PathBuf::from)
    }

    /// The owners that containers see, by real path.
    fn owners(&self) -> Vec<(PathBuf, FileOwner)> {
        let mut all: Vec<_> = match self.saved.get() {
            Some(saved) => saved.owners.iter().map(|(path, owner)| (self.data.join(path), *owner)).collect(),
            None => self.host_owners.get().cloned().unwrap_or_default(),
        };
        let upgrades = self.generated().join(UPGRADES);
        for (path, file) in
            self.files.iter().filter(|(path, _)| self.saved.get().is_none() || path.starts_with(&upgrades))
        {
            match file {
                InitialFile::Image { owners, .. } => {
                    all.extend(owners.iter().map(|(below, owner)| (path.join(below), *owner)))
                }
                InitialFile::Host(_) | InitialFile::Folder => {}
                InitialFile::Text { owner, .. } | InitialFile::OwnedFolder { owner, .. } => {
                    all.push((path.clone(), *owner))
                }
            }
        }
        all
    }
}

fn copy_up(layer: &Path, merged: &Path) {
    // Any change of attributes makes overlayfs copy a file, even this empty one.
    let _ = std::os::unix::fs::lchown(merged, None, None);
    if is_folder(layer) && is_folder(merged) {
        sorted_names(layer).iter().for_each(|name| copy_up(&layer.join(name), &merged.join(name)));
    }
}
