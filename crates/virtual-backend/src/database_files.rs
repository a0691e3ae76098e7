//! Finds SQLite databases among the run's own files, by their header.

use std::fs::{self, File};
use std::io::Read as _;
use std::path::{Path, PathBuf};

const MAGIC: &[u8] = b"SQLite format 3\0";
/// The index of the byte that is 2 if the database has a WAL.
const WRITE_VERSION: usize = 18;
/// The size of a database is a multiple of this.
const MIN_PAGE_BYTES: u64 = 512;

/// Those at or below a path, in order. It follows no symbolic link, and leaves out what `is_skipped` below it.
pub(crate) fn find(path: &Path, is_skipped: &dyn Fn(&Path) -> bool) -> Vec<PathBuf> {
    let mut found = Vec::new();
    let mut pending = vec![path.to_path_buf()];
    while let Some(path) = pending.pop() {
        let Ok(file) = path.symlink_metadata() else { continue };
        if file.is_dir() {
            let children = fs::read_dir(path).into_iter().flatten().flatten().map(|entry| entry.path());
            pending.extend(children.filter(|child| !is_skipped(child)));
        } else if file.is_file() && file.len() > 0 && file.len() % MIN_PAGE_BYTES == 0 && header(&path).is_some() {
            found.push(path);
        }
    }
    found.sort();
    found
}

pub(crate) fn has_wal(path: &Path) -> bool {
    header(path).is_some_and(|header| header[WRITE_VERSION] == 2)
}

fn header(path: &Path) -> Option<[u8; WRITE_VERSION + 1]> {
    let mut bytes = [0; WRITE_VERSION + 1];
    File::open(path).ok()?.read_exact(&mut bytes).ok()?;
    bytes.starts_with(MAGIC).then_some(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_header_decides_and_no_link_is_followed() {
        let [own, outside] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let database = [MAGIC, &[0; 496]].concat();
        fs::write(own.path().join("state"), &database).unwrap();
        fs::write(own.path().join("other.sqlite3"), [0; 512]).unwrap();
        fs::write(outside.path().join("owner.db"), &database).unwrap();
        std::os::unix::fs::symlink(outside.path(), own.path().join("folder")).unwrap();
        std::os::unix::fs::symlink(outside.path().join("owner.db"), own.path().join("link.db")).unwrap();
        assert_eq!(find(own.path(), &|_| false), [own.path().join("state")]);
    }
}
