//! Applies the layers of an image to a folder (OCI image specification, "layer.md").
//!
//! No path or link of a layer leads out of the folder. Owners are recorded instead of set. Devices,
//! extended attributes and the set-user-ID bits of files are left out, and the owner can always read
//! a file and change a folder.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, Permissions};
use std::io::{self, Read};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::PermissionsExt as _;
use std::panic::RefUnwindSafe;
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use tar::EntryType;

use crate::images::invalid;

/// The limits of one image, over all its layers.
pub(crate) const MAX_BYTES: u64 = 32 << 30;
const MAX_ENTRIES: u64 = 2_000_000;
/// As in Linux.
const MAX_LINKS: usize = 40;
const MAX_PATH_BYTES: usize = 4096;
/// The headers of one entry, with its long names and attributes.
const MAX_HEADER_BYTES: u64 = 1 << 20;
const WHITEOUT: &[u8] = b".wh.";
const OPAQUE: &[u8] = b".wh..opq";

/// The folder into which an image is unpacked.
pub struct UnpackedFiles {
    pub(crate) must_stop: Option<StopCheck>,
    root: PathBuf,
    /// The user and group of each path that does not belong to root, relative to the folder.
    pub(crate) owners: BTreeMap<PathBuf, [u32; 2]>,
    bytes: u64,
    entries: u64,
}

pub(crate) type StopCheck = Arc<dyn Fn() -> bool + Send + Sync + RefUnwindSafe>;

/// Reads at most as many bytes as were last granted.
struct Limited<'a, R>(R, &'a std::cell::Cell<u64>);

impl<R: Read> Read for Limited<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.0.read(buffer)?;
        self.1.set(self.1.get().checked_sub(length as u64).ok_or(invalid("an entry has more than 1 MiB of headers"))?);
        Ok(length)
    }
}

impl UnpackedFiles {
    /// Begins with this empty folder.
    pub fn new(root: &Path) -> UnpackedFiles {
        UnpackedFiles { must_stop: None, root: root.into(), owners: BTreeMap::new(), bytes: 0, entries: 0 }
    }

    /// Applies an uncompressed layer.
    ///
    /// # Errors
    /// If it is damaged, beyond the limits, or cannot be written.
    pub fn apply(&mut self, layer: impl Read) -> io::Result<()> {
        let granted = std::cell::Cell::new(MAX_HEADER_BYTES);
        let mut added = BTreeSet::new();
        for entry in tar::Archive::new(Limited(layer, &granted)).entries()? {
            if self.must_stop.as_ref().is_some_and(|must_stop| must_stop()) {
                return Err(io::ErrorKind::Interrupted.into());
            }
            let mut entry = entry?;
            self.bytes = self.bytes.saturating_add(entry.size());
            self.entries += 1;
            if self.bytes > MAX_BYTES || self.entries > MAX_ENTRIES {
                return Err(invalid("it has more than 32 GiB or two million files"));
            }
            granted.set(entry.size() + MAX_HEADER_BYTES);
            let path = entry.path()?.into_owned();
            self.add(&path, &mut entry, &mut added).map_err(|error| base::io_error::at(&path, error))?;
        }
        Ok(())
    }

    /// `added` has the real paths of this layer, which its whiteouts spare.
    fn add(
        &mut self,
        path: &Path,
        entry: &mut tar::Entry<'_, impl Read>,
        added: &mut BTreeSet<PathBuf>,
    ) -> io::Result<()> {
        let Some(real) = self.locate(path)? else { return Ok(()) };
        let folder = real.parent().unwrap_or(&self.root);
        let name = real.file_name().unwrap_or_default().as_bytes();
        crate::images::create_folders(folder)?;
        match name.strip_prefix(WHITEOUT) {
            Some(OPAQUE) => return remove_lower(folder, added),
            Some(b"" | b"." | b"..") => return Err(invalid("a whiteout names no file")),
            Some(hidden) => {
                return Some(folder.join(std::ffi::OsStr::from_bytes(hidden)))
                    .filter(|it| !added.contains(it))
                    .map_or(Ok(()), |it| remove(&it));
            }
            None => {}
        }
        let header = entry.header().clone();
        let link = entry.link_name()?.unwrap_or_default().into_owned();
        let kind = header.entry_type();
        let mode = header.mode()?;
        let mut owner = [header.uid(), header.gid()].map(|id| id.unwrap_or(0) as u32);
        if kind != EntryType::Directory || !real.symlink_metadata().is_ok_and(|old| old.is_dir()) {
            remove(&real)?;
        }
        match kind {
            EntryType::Directory => fs::create_dir_all(&real)
                .and_then(|()| fs::set_permissions(&real, Permissions::from_mode(mode & 0o3777 | 0o700)))?,
            EntryType::Regular | EntryType::Continuous | EntryType::GNUSparse => {
                let mut file = File::create_new(&real)?;
                io::copy(entry, &mut file)?;
                file.set_permissions(Permissions::from_mode(mode & 0o777 | 0o400))?;
                // A file from the future would count as one that the run has written.
                let modified =
                    SystemTime::UNIX_EPOCH + Duration::from_secs(header.mtime().unwrap_or(0).min(u32::MAX.into()));
                file.set_modified(if modified < SystemTime::now() { modified } else { SystemTime::UNIX_EPOCH })?;
            }
            EntryType::Symlink => std::os::unix::fs::symlink(link, &real)?,
            EntryType::Link => {
                let original = self.locate(&link)?.ok_or(invalid("a hard link names no file"))?;
                owner = self.owners.get(self.relative(&original)).copied().unwrap_or_default();
                fs::hard_link(original, &real)?;
            }
            _ => return Ok(()),
        }
        let relative = self.relative(&real).to_path_buf();
        let _ = if owner == [0, 0] { self.owners.remove(&relative) } else { self.owners.insert(relative, owner) };
        added.extend(real.ancestors().take_while(|it| *it != self.root).map(PathBuf::from));
        Ok(())
    }

    /// The real path of an entry, whose own name is not followed. `None` for the root.
    fn locate(&self, path: &Path) -> io::Result<Option<PathBuf>> {
        let Some((folder, name)) = path.parent().zip(path.file_name()) else { return Ok(None) };
        Ok(Some(resolve_in_root(&self.root, folder)?.join(name)))
    }

    fn relative<'p>(&self, real: &'p Path) -> &'p Path {
        real.strip_prefix(&self.root).unwrap_or(real)
    }
}

/// The real path of what a program with this root would find at `path`. It has no symbolic links
/// below the root, and need not exist.
///
/// # Errors
/// If the links form a loop, or the path is too long.
pub fn resolve_in_root(root: &Path, path: &Path) -> io::Result<PathBuf> {
    let mut resolved = root.to_path_buf();
    let mut rest = path.to_path_buf();
    let mut links = 0;
    loop {
        if links > MAX_LINKS || rest.as_os_str().len() + resolved.as_os_str().len() > MAX_PATH_BYTES {
            return Err(invalid("its path is too long, or has too many links"));
        }
        let mut parts = rest.components();
        let (Some(part), mut after) = (parts.next(), parts.as_path().to_path_buf()) else { return Ok(resolved) };
        match part {
            Component::RootDir => resolved = root.into(),
            Component::ParentDir if resolved != root => drop(resolved.pop()),
            Component::Normal(name) => match resolved.join(name).read_link() {
                Ok(target) => (after, links) = (target.join(after), links + 1),
                Err(_) => resolved.push(name),
            },
            _ => {}
        }
        rest = after;
    }
}

fn remove(path: &Path) -> io::Result<()> {
    match path.symlink_metadata() {
        Ok(old) if old.is_dir() => fs::remove_dir_all(path),
        Ok(_) => fs::remove_file(path),
        Err(_) => Ok(()),
    }
}

/// Removes what lower layers have put into a folder.
fn remove_lower(folder: &Path, added: &BTreeSet<PathBuf>) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let (path, kind) = entry.and_then(|entry| Ok((entry.path(), entry.file_type()?)))?;
        match added.contains(&path) {
            true if kind.is_dir() => remove_lower(&path, added)?,
            true => {}
            false => remove(&path)?,
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Applies layers whose entries are `folder/`, `file`, `link -> target` or `link = original`, in a
    /// root beside a file `outside`. Returns all that is there afterwards, or the error.
    fn unpack(layers: &[&[&str]]) -> String {
        let folder = tempfile::tempdir().unwrap();
        fs::create_dir(folder.path().join("root")).unwrap();
        fs::write(folder.path().join("outside"), "").unwrap();
        let mut files = UnpackedFiles::new(&folder.path().join("root"));
        for entries in layers {
            let mut layer = tar::Builder::new(Vec::new());
            for entry in *entries {
                let mut header = tar::Header::new_old();
                let words = Vec::from_iter(entry.split(' '));
                header.as_old_mut().name[..words[0].len()].copy_from_slice(words[0].as_bytes());
                let kind = [("->", EntryType::Symlink), ("=", EntryType::Link)]
                    .into_iter()
                    .find(|(sign, _)| words.contains(sign));
                header.set_entry_type(
                    kind.map_or(if entry.ends_with('/') { EntryType::Directory } else { EntryType::Regular }, |it| {
                        it.1
                    }),
                );
                words.get(2).into_iter().for_each(|target| header.set_link_name_literal(target).unwrap());
                header.set_mode(0o4000);
                header.set_size(0);
                header.set_cksum();
                layer.append(&header, io::empty()).unwrap();
            }
            if let Err(error) = files.apply(&layer.into_inner().unwrap()[..]) {
                return format!("{:?}", error.kind());
            }
        }
        let listed = std::process::Command::new("sh")
            .args(["-c", "find * ! -type d -o -empty | sort"])
            .current_dir(&folder)
            .output();
        String::from_utf8(listed.unwrap().stdout).unwrap().trim().replace('\n', " ")
    }

    #[test]
    fn whiteouts_remove_only_what_lower_layers_have() {
        assert_eq!(unpack(&[&["a/b", "a/c", "d"], &["a/.wh.b", "e", ".wh.e", ".wh.d"]]), "outside root/a/c root/e");
        assert_eq!(unpack(&[&["a/b/c", "a/d"], &["a/b/new", "a/.wh..wh..opq"]]), "outside root/a/b/new");
        assert_eq!(unpack(&[&["a/b", "c"], &["a", "c/", "lib -> c", "lib/d"]]), "outside root/a root/c/d root/lib");
    }

    #[test]
    fn nothing_leads_out_of_the_root() {
        assert_eq!(unpack(&[&["../a", "/b", "c/../../d", "../.wh.outside"]]), "outside root/a root/b root/d");
        assert_eq!(
            unpack(&[&["up -> ..", "up/a", "top -> /", "top/b"], &["up/.wh.outside"]]),
            "outside root/a root/b root/top root/up"
        );
        assert_eq!(unpack(&[&["a -> ../new", "a", "up -> ..", "up/"]]), "outside root/a root/up");
        assert_eq!(unpack(&[&["a = ../outside"]]), "NotFound");
        assert_eq!(unpack(&[&[".wh..."]]), "InvalidData");
        assert_eq!(unpack(&[&["a -> a", "a/b"]]), "InvalidData");
    }
}
