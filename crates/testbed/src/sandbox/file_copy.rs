//! Copies files with their modes, times, holes, hard links and extended attributes.

use std::collections::BTreeMap;
use std::fs::{self, File, Metadata};
use std::io::{self, Read as _};
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use base::io_error::at;
use rustix::buffer::spare_capacity;
use rustix::fs::{CWD, FileType, Mode, SeekFrom, XattrFlags};

/// Remembers the hard links among the files that it has copied.
#[derive(Default)]
pub struct FileCopier {
    /// Whether the copies get the owners of their originals, which needs root.
    keeps_owners: bool,
    /// The first copy of each file with several names, by its device and inode.
    linked: BTreeMap<(u64, u64), PathBuf>,
    /// Whether any copy has got a second name.
    pub has_made_links: bool,
}

impl FileCopier {
    /// By default, the copies belong to the caller.
    pub fn new(keeps_owners: bool) -> FileCopier {
        FileCopier { keeps_owners, ..FileCopier::default() }
    }

    /// Copies what `to` lacks, as if `from` were the lower layer of an overlay.
    pub fn copy_missing(&mut self, from: &Path, to: &Path) -> io::Result<()> {
        let source = from.symlink_metadata().map_err(|error| at(from, error))?;
        match to.symlink_metadata() {
            Ok(existing) if existing.is_dir() && source.is_dir() => self.copy_children(from, to),
            Ok(_) => Ok(()),
            Err(_) if source.is_dir() => {
                fs::create_dir(to).map_err(|error| at(to, error))?;
                self.copy_children(from, to)?;
                self.copy_owner(&source, to);
                copy_attributes(from, to)
            }
            Err(_) => self.copy_file(from, to, source.modified()?),
        }
    }

    fn copy_children(&mut self, from: &Path, to: &Path) -> io::Result<()> {
        let mut entries = fs::read_dir(from).map_err(|error| at(from, error))?;
        entries.try_for_each(|entry| {
            let name = entry?.file_name();
            self.copy_missing(&from.join(&name), &to.join(&name))
        })
    }

    /// Copies anything but a folder. Sockets and devices are left out, except whiteouts.
    pub fn copy_file(&mut self, from: &Path, to: &Path, modified: SystemTime) -> io::Result<()> {
        let source = from.symlink_metadata()?;
        let copied = match source.file_type() {
            kind if kind.is_symlink() => std::os::unix::fs::symlink(from.read_link()?, to),
            kind if kind.is_fifo() => {
                rustix::fs::mkfifoat(CWD, to, Mode::RWXU)?;
                copy_attributes(from, to)
            }
            _ if is_whiteout(&source) => create_whiteout(to),
            kind if kind.is_file() => match self.earlier_copy(&source, to) {
                Some(earlier) => fs::hard_link(earlier, to),
                None => copy_content(from, to, modified).and_then(|()| copy_attributes(from, to)),
            },
            _ => Ok(()),
        };
        self.copy_owner(&source, to);
        copied.map_err(|error| at(from, error))
    }

    /// Gives a copy the owner of its original, if that is wanted. In a container, the owner may have no id.
    pub fn copy_owner(&self, source: &Metadata, to: &Path) {
        if self.keeps_owners {
            let _ = std::os::unix::fs::lchown(to, Some(source.uid()), Some(source.gid()));
        }
    }

    fn earlier_copy(&mut self, source: &Metadata, to: &Path) -> Option<PathBuf> {
        if source.nlink() == 1 {
            return None;
        }
        let earlier = self.linked.insert((source.dev(), source.ino()), to.into());
        self.has_made_links |= earlier.is_some();
        earlier
    }
}

fn copy_content(from: &Path, to: &Path, modified: SystemTime) -> io::Result<()> {
    let source = File::open(from)?;
    let mut copy = File::create_new(to)?;
    let mut end = 0;
    loop {
        let start = match rustix::fs::seek(&source, SeekFrom::Data(end)) {
            Err(rustix::io::Errno::NXIO) => break,
            start => start?,
        };
        end = rustix::fs::seek(&source, SeekFrom::Hole(start))?;
        rustix::fs::seek(&source, SeekFrom::Start(start))?;
        rustix::fs::seek(&copy, SeekFrom::Start(start))?;
        match io::copy(&mut (&source).take(end - start), &mut copy) {
            // The tracer has a timer, whose signal interrupts a long copy.
            Err(error) if error.kind() == io::ErrorKind::Interrupted => end = rustix::fs::tell(&copy)?,
            copied => drop(copied?),
        }
    }
    copy.set_len(source.metadata()?.len())?;
    copy.set_modified(modified)
}

/// Copies the mode, and the extended attributes where both file systems have any.
pub fn copy_attributes(from: &Path, to: &Path) -> io::Result<()> {
    /// Of the list of names, and of a value.
    const MAX_BYTES: usize = 64 << 10;
    let mut names = Vec::<u8>::with_capacity(MAX_BYTES);
    let _ = rustix::fs::listxattr(from, spare_capacity(&mut names));
    for name in names.split(|byte| *byte == 0).filter(|name| name.starts_with(b"user.")) {
        let mut value = vec![0; MAX_BYTES];
        let length = rustix::fs::getxattr(from, name, &mut value[..])?;
        let _ = rustix::fs::setxattr(to, name, &value[..length], XattrFlags::empty());
    }
    fs::set_permissions(to, from.metadata()?.permissions())
}

/// Whether it is an overlay's mark of a removed file.
pub fn is_whiteout(file: &Metadata) -> bool {
    file.file_type().is_char_device() && file.rdev() == 0
}

/// Creates such a mark.
pub fn create_whiteout(path: &Path) -> io::Result<()> {
    Ok(rustix::fs::mknodat(CWD, path, FileType::CharacterDevice, Mode::empty(), 0)?)
}

/// The names in a folder, in order; none if it is no folder.
pub fn sorted_names(folder: &Path) -> Vec<std::ffi::OsString> {
    let mut names = Vec::from_iter(fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.file_name()));
    names.sort();
    names
}

/// Whether it is a folder, and no symbolic link to one.
pub fn is_folder(path: &Path) -> bool {
    path.symlink_metadata().is_ok_and(|metadata| metadata.is_dir())
}
