//! The paths of this machine that services mount. A project that is mounted as a whole has the folders
//! of runs in it, which are left out.

use std::hash::Hash as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::{fs, io};

use base::Fingerprint;
use rustix::fs::Access;
use sut::holds_runs;
use testbed::sandbox::file_copy::{FileCopier, is_folder, sorted_names};
use tracer::FileOwner;

/// A larger read-only mount is not copied for the sake of its owners: each run would pay for it.
const MAX_COPIED_FILES: usize = 1_000;
const MAX_COPIED_BYTES: u64 = 64 << 20;

/// Whether a read-only mount is to be copied. Mounted directly, the files of other users would
/// appear as root's, and ours as of our group.
pub(super) fn needs_copy_for_owners(source: &Path) -> bool {
    let mut files = Vec::new();
    if list_copyable(source, &mut files).is_none() {
        return false;
    }
    let ours = [rustix::process::geteuid().as_raw(), rustix::process::getegid().as_raw()];
    let has_other_owner = files.iter().any(|file| ![ours, [0, 0]].contains(&[file.uid(), file.gid()]));
    has_other_owner && files.iter().map(fs::Metadata::len).sum::<u64>() <= MAX_COPIED_BYTES
}

/// `None` if there are too many files, or one of them cannot be copied.
fn list_copyable(path: &Path, files: &mut Vec<fs::Metadata>) -> Option<()> {
    let file = path.symlink_metadata().ok()?;
    let is_readable = (file.is_file() || file.is_dir()) && rustix::fs::access(path, Access::READ_OK).is_ok();
    if files.len() == MAX_COPIED_FILES || !(is_readable || file.is_symlink()) {
        return None;
    }
    let names = if file.is_dir() { sorted_names(path) } else { Vec::new() };
    files.push(file);
    let children = names.iter().map(|name| path.join(name));
    children.filter(|child| !holds_runs(child)).try_for_each(|child| list_copyable(&child, files))
}

pub(super) fn copy(from: &Path, to: &Path) -> io::Result<()> {
    copy_with(&mut FileCopier::default(), from, to)
}

fn copy_with(copier: &mut FileCopier, from: &Path, to: &Path) -> io::Result<()> {
    if !is_folder(from) {
        return copier.copy_missing(from, to);
    }
    fs::create_dir(to)?;
    for entry in fs::read_dir(from).map_err(|error| base::io_error::at(from, error))? {
        let entry = entry?;
        if !holds_runs(&entry.path()) {
            copy_with(copier, &entry.path(), &to.join(entry.file_name()))?;
        }
    }
    fs::set_permissions(to, from.metadata()?.permissions())
}

/// Lists the owners of the originals by the paths of their copies.
pub(super) fn add_owners(original: &Path, copy: &Path, owners: &mut Vec<(PathBuf, FileOwner)>) {
    let Ok(file) = copy.symlink_metadata().and_then(|_| original.symlink_metadata()) else { return };
    owners.push((copy.into(), [file.uid(), file.gid()]));
    if file.is_dir() {
        sorted_names(original).iter().for_each(|name| add_owners(&original.join(name), &copy.join(name), owners));
    }
}

/// Adds what changes with any file at or below a path.
pub(super) fn add_to_fingerprint(path: &Path, fingerprint: &mut Fingerprint) {
    let Ok(file) = path.symlink_metadata() else { return };
    (path, file.mode(), file.uid(), file.gid()).hash(fingerprint);
    if file.is_dir() {
        let children = sorted_names(path).into_iter().map(|name| path.join(name));
        children.filter(|child| !holds_runs(child)).for_each(|child| add_to_fingerprint(&child, fingerprint));
    } else if file.is_file() || file.is_symlink() {
        (file.len(), file.ino(), file.ctime(), file.ctime_nsec()).hash(fingerprint);
    }
}
