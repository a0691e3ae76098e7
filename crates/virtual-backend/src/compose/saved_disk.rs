//! The disk of a machine after the first start, as a layer over its image.
//!
//! Its folder has `data/`, the files that differ from the image, with the times that programs saw.
//! `disk.json` has what those cannot show.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fs, io};

use serde::{Deserialize, Serialize};
use testbed::sandbox::file_copy::{FileCopier, copy_attributes, is_folder, sorted_names};
use tracer::{FileOwner, World};

const DESCRIPTION: &str = "disk.json";
const FILES: &str = "data";

/// The paths in its lists are relative to the data folder.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct SavedDisk {
    #[serde(skip)]
    pub files: PathBuf,
    /// Of all files that do not belong to root, also those of the image.
    pub owners: Vec<(PathBuf, FileOwner)>,
    /// The files of the image that are gone.
    pub removed: Vec<PathBuf>,
    pub has_hard_links: bool,
}

struct DiskSaver<'a> {
    world: &'a mut World,
    data: &'a Path,
    image: &'a Path,
    copier: FileCopier,
    owners: BTreeMap<PathBuf, FileOwner>,
    saved: SavedDisk,
}

impl SavedDisk {
    pub fn open(folder: &Path) -> io::Result<SavedDisk> {
        let description = folder.join(DESCRIPTION);
        let text = fs::read(&description).map_err(|error| base::io_error::at(&description, error))?;
        Ok(SavedDisk { files: folder.join(FILES), ..serde_json::from_slice(&text)? })
    }

    /// Saves these `names` of a `data` folder into `folder`. `owners` are those that it began with.
    pub fn save(
        world: &mut World,
        data: &Path,
        names: &[PathBuf],
        image: &Path,
        owners: Vec<(PathBuf, FileOwner)>,
        folder: &Path,
    ) -> io::Result<()> {
        let relative = |(path, owner): (PathBuf, FileOwner)| Some((path.strip_prefix(data).ok()?.into(), owner));
        let owners = owners.into_iter().filter_map(relative).collect();
        let saved = SavedDisk { files: folder.join(FILES), ..SavedDisk::default() };
        fs::create_dir_all(&saved.files)?;
        let mut saver = DiskSaver { world, data, image, copier: FileCopier::default(), owners, saved };
        names.iter().try_for_each(|name| saver.add(name, true))?;
        let DiskSaver { mut saved, owners, copier, .. } = saver;
        saved.owners = owners.into_iter().filter(|(_, owner)| *owner != [0, 0]).collect();
        saved.has_hard_links = copier.has_made_links;
        fs::write(folder.join(DESCRIPTION), serde_json::to_vec(&saved)?)
    }
}

impl DiskSaver<'_> {
    /// Saves a file or a folder, unless it is still that of the image. `image_has_parent` keeps the
    /// symbolic links of the image from being followed.
    fn add(&mut self, path: &Path, image_has_parent: bool) -> io::Result<()> {
        let from = self.data.join(path);
        let to = self.saved.files.join(path);
        let original = self.image.join(path);
        let Some(state) = self.world.file_state(&from) else { return Ok(()) };
        let is_in_image = image_has_parent && original.symlink_metadata().is_ok();
        if is_in_image && !state.is_touched {
            return Ok(());
        }
        self.owners.insert(path.into(), state.owner);
        if !is_folder(&from) {
            return self.copier.copy_file(&from, &to, state.modified);
        }
        fs::create_dir(&to)?;
        let names = sorted_names(&from);
        let is_folder_of_image = is_in_image && is_folder(&original);
        if is_folder_of_image {
            let removed = sorted_names(&original).into_iter().filter(|name| names.binary_search(name).is_err());
            self.saved.removed.extend(removed.map(|name| path.join(name)));
        }
        names.iter().try_for_each(|name| self.add(&path.join(name), is_folder_of_image))?;
        copy_attributes(&from, &to)
    }
}
