//! Writes and reads the files that all clients share. A file begins with its version, which
//! determines its length and all other bytes, so a reader can detect corruption.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::fd::IntoRawFd;
use std::path::Path;

use base::{Seed, mix};
use rustix::fs::{Mode, OFlags};
use rustix::io::Errno;
use serde::Deserialize;
use serde_json::{Value, json};

/// Files have up to 256 KiB, which is several pages and several requests of a network file system.
const MAX_WORDS: u64 = 32 << 10;

#[derive(Deserialize)]
pub(crate) struct WriteRequest {
    file: String,
    how: WriteMethod,
    version: u64,
    sync: Option<bool>,
}

#[derive(Clone, Copy, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
enum WriteMethod {
    Create,
    Overwrite,
    Rename,
}

pub(crate) fn write(folder: &Path, request: &WriteRequest) -> io::Result<()> {
    let target = folder.join(&request.file);
    let temporary = folder.join(format!("{}.{}", request.file, request.version));
    let mut file = File::create(if request.how == WriteMethod::Rename { &temporary } else { &target })?;
    file.write_all(&contents(&request.file, request.version))?;
    if request.sync != Some(false) {
        file.sync_all()?;
    }
    close(file)?;
    if request.how == WriteMethod::Rename {
        fs::rename(temporary, target)?;
    }
    // Version 0 creates a file that is later overwritten.
    if request.how != WriteMethod::Overwrite || request.version == 0 { sync_folder(folder) } else { Ok(()) }
}

/// Reads and verifies a file. The result has `version` or `corrupt`; neither if the file is
/// missing.
pub fn read(folder: &Path, name: &str) -> io::Result<Value> {
    // Open the folder first, so that a restarting mount is not mistaken for a missing file.
    let folder = rustix::fs::open(folder, OFlags::PATH | OFlags::CLOEXEC, Mode::empty())?;
    let mut file = match rustix::fs::openat(folder, name, OFlags::RDONLY | OFlags::CLOEXEC, Mode::empty()) {
        Err(Errno::NOENT) => return Ok(json!({ "file": name })),
        file => File::from(file?),
    };
    let mut bytes = Vec::new();
    io::Read::read_to_end(&mut file, &mut bytes)?;
    let Some(version) = bytes.first_chunk().copied().map(u64::from_le_bytes) else {
        return Ok(json!({ "file": name, "corrupt": format!("it has {} bytes", bytes.len()) }));
    };
    let expected = contents(name, version);
    if bytes == expected {
        return Ok(json!({ "file": name, "version": version }));
    }
    let corrupt = match bytes.iter().zip(&expected).position(|(found, expected)| found != expected) {
        Some(at) => format!("it begins like version {version}, but differs at byte {at}"),
        None => format!("it has {} bytes, and version {version} has {}", bytes.len(), expected.len()),
    };
    Ok(json!({ "file": name, "corrupt": corrupt }))
}

/// Makes the names in a folder durable. Some file systems refuse that, and need no such call.
pub(crate) fn sync_folder(folder: &Path) -> io::Result<()> {
    match File::open(folder)?.sync_all() {
        Err(error) if matches!(error.kind(), io::ErrorKind::InvalidInput | io::ErrorKind::Unsupported) => Ok(()),
        result => result,
    }
}

fn contents(name: &str, version: u64) -> Vec<u8> {
    let seed = Seed(version).derive(name).0;
    // Each file has only two lengths. A new length makes clients drop their cache, which hides a stale one.
    let length = Seed(seed % 2).derive(name).0;
    let mut bytes = vec![0; 8 * (2 + length % (MAX_WORDS - 1)) as usize];
    fill(&mut bytes, seed);
    bytes[..8].copy_from_slice(&version.to_le_bytes());
    bytes
}

/// Fills whole words with bytes that follow from the seed, and that no file system can compress.
pub(crate) fn fill(bytes: &mut [u8], seed: u64) {
    for (index, word) in (0..).zip(bytes.as_chunks_mut().0) {
        *word = mix(seed, index).to_le_bytes();
    }
}

/// Closes a file and checks the result: a network file system may report a failed write only here.
fn close(file: File) -> io::Result<()> {
    // SAFETY: the descriptor is ours, and is not used again.
    if unsafe { libc::close(file.into_raw_fd()) } == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_whole_missing_or_corrupt() {
        let folder = tempfile::tempdir().unwrap();
        let (folder, path) = (folder.path(), folder.path().join("a"));
        assert_eq!(read(folder, "a").unwrap(), json!({ "file": "a" }));
        assert!(read(&folder.join("gone"), "a").is_err());
        write(folder, &WriteRequest { file: "a".into(), how: WriteMethod::Rename, version: 7, sync: None }).unwrap();
        assert_eq!(read(folder, "a").unwrap()["version"], 7);
        let whole = contents("a", 7);
        let flipped = [&whole[..9], &[!whole[9]], &whole[10..]].concat();
        for wrong in [Vec::new(), whole[..whole.len() - 1].to_vec(), flipped, contents("b", 7), vec![0; whole.len()]] {
            fs::write(&path, wrong).unwrap();
            assert!(read(folder, "a").unwrap()["corrupt"].is_string());
        }
    }
}
