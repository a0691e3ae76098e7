//! The cache of unpacked images: for each digest a folder with `root/` and `image.json`.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::panic::RefUnwindSafe;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::images::archive::{ArchivedImage, ImageArchive};
use crate::images::layers::{StopCheck, UnpackedFiles};
use crate::images::{invalid, sha256};

const DESCRIPTION: &str = "image.json";

/// An unpacked image.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Image {
    /// The digest by which it is cached.
    pub digest: String,
    /// Its files, which must not be changed.
    #[serde(skip)]
    pub root: PathBuf,
    /// Its configuration, as in the OCI image specification.
    pub config: Value,
    /// The user and group of each path that does not belong to root, relative to `root`.
    pub owners: Vec<(PathBuf, [u32; 2])>,
}

/// The cache of this user. Any number of processes can use it at once, and none while it is emptied.
pub struct ImageCache {
    folder: PathBuf,
    lock: File,
    must_stop: Option<StopCheck>,
}

impl ImageCache {
    /// Opens `assize/images` in `XDG_CACHE_HOME`, or in `~/.cache`.
    ///
    /// # Errors
    /// If it cannot be created.
    pub fn open() -> io::Result<ImageCache> {
        let variable = |name| std::env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
        let caches = variable("XDG_CACHE_HOME").or_else(|| Some(variable("HOME")?.join(".cache")));
        ImageCache::in_folder(
            &caches.ok_or(io::Error::other("images need a cache; set `XDG_CACHE_HOME`"))?.join("assize/images"),
        )
    }

    /// Opens a cache in this folder, which only its owner can enter.
    ///
    /// # Errors
    /// If it cannot be created.
    pub fn in_folder(folder: &Path) -> io::Result<ImageCache> {
        fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(folder)
            .map_err(|error| base::io_error::at(folder, error))?;
        let lock = File::open(folder)?;
        lock.lock_shared()?;
        Ok(ImageCache { folder: folder.canonicalize()?, lock, must_stop: None })
    }

    /// Makes unpacking fail as soon as this returns true.
    pub fn stop_when(&mut self, must_stop: impl Fn() -> bool + Send + Sync + RefUnwindSafe + 'static) {
        self.must_stop = Some(Arc::new(must_stop));
    }

    /// The image of this name in an archive, if it has one. `on_unpack` is called before it is unpacked.
    ///
    /// # Errors
    /// If it is damaged or beyond the limits.
    pub fn load_from_archive(
        &self,
        archive: &ImageArchive,
        name: &str,
        on_unpack: &mut dyn FnMut(),
    ) -> io::Result<Option<Image>> {
        let Some((_, image)) = archive.find(name) else { return Ok(None) };
        let (digest, _) = archive.config(image)?;
        let unpack = |folder: &Path| {
            on_unpack();
            self.unpack_into(folder, &digest, archive, image)
        };
        self.load(&digest, unpack).map(Some)
    }

    /// The image that `key` identifies. If it is not cached, `save` writes it into a file. It is cached
    /// by the digest of its configuration, like that of an archive, and so only once for all its keys.
    ///
    /// # Errors
    /// Those of `save`, and as [`load_from_archive`](Self::load_from_archive).
    pub fn load_by_key(&self, key: &str, save: impl FnOnce(&Path) -> io::Result<()>) -> io::Result<Image> {
        let alias = self.path_of(&sha256(key.as_bytes())).with_extension("key");
        let lock = File::options().create(true).append(true).open(&alias)?;
        lock.lock()?;
        if let Ok(image) = read_image(&self.path_of(&fs::read_to_string(&alias)?)) {
            return Ok(image);
        }
        let file = alias.with_extension("tar");
        let image = save(&file).and_then(|()| self.load_first(&ImageArchive::open(&file)?));
        let _ = fs::remove_file(file);
        let image = image?;
        fs::write(alias, &image.digest)?;
        Ok(image)
    }

    /// A path for temporary files. What a killed process leaves there goes when the cache is emptied.
    pub fn scratch_path(&self, key: &str) -> PathBuf {
        self.path_of(&sha256(key.as_bytes())).with_extension("scratch")
    }

    /// Removes all images, and returns their number.
    ///
    /// # Errors
    /// If a run uses the cache, or a file cannot be removed.
    pub fn empty(self) -> io::Result<usize> {
        self.lock.try_lock().map_err(|_| io::Error::other("a run is using the cache of images"))?;
        let mut count = 0;
        for path in fs::read_dir(&self.folder)?.flatten().map(|entry| entry.path()) {
            count += usize::from(path.join(DESCRIPTION).exists());
            // Without its description, a half-removed image is unpacked again.
            let _ = fs::remove_file(path.join(DESCRIPTION));
            if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) }?;
        }
        Ok(count)
    }

    fn load_first(&self, archive: &ImageArchive) -> io::Result<Image> {
        let image = archive.images.first().ok_or(invalid("the engine has saved no image"))?;
        let (digest, _) = archive.config(image)?;
        self.load(&digest, |folder| self.unpack_into(folder, &digest, archive, image))
    }

    fn load(&self, digest: &str, unpack: impl FnOnce(&Path) -> io::Result<()>) -> io::Result<Image> {
        let folder = self.path_of(digest);
        let lock = File::create(folder.with_extension("lock"))?;
        lock.lock()?;
        if !folder.join(DESCRIPTION).exists() {
            // A run that was killed may have left a part.
            let _ = fs::remove_dir_all(&folder);
            crate::images::create_folders(&folder.join("root"))?;
            unpack(&folder).inspect_err(|_| drop(fs::remove_dir_all(&folder)))?;
        }
        read_image(&folder)
    }

    fn unpack_into(
        &self,
        folder: &Path,
        digest: &str,
        archive: &ImageArchive,
        image: &ArchivedImage,
    ) -> io::Result<()> {
        let root = folder.join("root");
        let (_, config) = archive.config(image)?;
        fs::set_permissions(&root, std::os::unix::fs::PermissionsExt::from_mode(0o755))?;
        let mut files = UnpackedFiles::new(&root);
        files.must_stop.clone_from(&self.must_stop);
        archive.unpack(image, &config, &mut files)?;
        // JSON has no other paths.
        let owners = files.owners.into_iter().filter(|(path, _)| path.to_str().is_some()).collect();
        fs::write(
            folder.join("new.json"),
            serde_json::to_vec(&Image { digest: digest.into(), root, config, owners })?,
        )?;
        fs::rename(folder.join("new.json"), folder.join(DESCRIPTION))
    }

    fn path_of(&self, digest: &str) -> PathBuf {
        self.folder.join(digest.replace(|c: char| !c.is_ascii_alphanumeric(), "-"))
    }
}

fn read_image(folder: &Path) -> io::Result<Image> {
    let image: Image = serde_json::from_slice(&fs::read(folder.join(DESCRIPTION))?)?;
    Ok(Image { root: folder.join("root"), ..image })
}
