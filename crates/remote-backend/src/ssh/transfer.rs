//! Sends files in pieces, in both directions. A piece is a line of JSON, followed by its bytes.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom};
use std::os::unix::fs::{FileExt, OpenOptionsExt, PermissionsExt};
use std::path::{Component, Path, PathBuf};

use load::remote::MessageSender;
use serde::{Deserialize, Serialize};

use crate::ssh::protocol::FILE;

/// Small enough that a request does not wait long behind a piece.
const MAX_PIECE_BYTES: u64 = 128 << 10;

#[derive(Serialize, Deserialize)]
struct PieceHeader {
    /// Below the receiver's folder.
    path: PathBuf,
    /// `None` for a folder.
    mode: Option<u32>,
    offset: u64,
}

/// Sends a folder without its contents, or a file from `offset` on. Returns the next offset.
pub(crate) fn send(sender: &MessageSender, source: &Path, name: &Path, mut offset: u64) -> io::Result<u64> {
    let mut file = File::open(source)?;
    let metadata = file.metadata()?;
    let mode = metadata.is_file().then(|| metadata.permissions().mode());
    // Bytes that are appended meanwhile are left for the next call.
    let end = if metadata.is_file() { metadata.len() } else { 0 };
    file.seek(SeekFrom::Start(offset))?;
    loop {
        let mut piece = serde_json::to_vec(&PieceHeader { path: name.to_path_buf(), mode, offset })?;
        piece.push(b'\n');
        let length = (&mut file).take(end.saturating_sub(offset).min(MAX_PIECE_BYTES)).read_to_end(&mut piece)?;
        sender.send(FILE, &piece)?;
        offset += length as u64;
        if offset >= end || length == 0 {
            return Ok(offset);
        }
    }
}

/// Writes a piece below `root`, and nowhere else.
pub(crate) fn receive(root: &Path, piece: &[u8]) -> io::Result<()> {
    let mut parts = piece.splitn(2, |byte| *byte == b'\n');
    let header: PieceHeader = serde_json::from_slice(parts.next().unwrap_or_default())?;
    if !header.path.components().all(|part| matches!(part, Component::Normal(_))) {
        return Err(io::Error::other(format!("`{}` is not a path inside the folder", header.path.display())));
    }
    let path = root.join(&header.path);
    let mut write = || {
        let Some(mode) = header.mode else { return fs::create_dir_all(&path) };
        fs::create_dir_all(path.parent().unwrap_or(root))?;
        let mut options = OpenOptions::new();
        options.write(true).create(true).truncate(header.offset == 0).mode(mode & 0o777 | 0o600);
        options.open(&path)?.write_all_at(parts.next().unwrap_or_default(), header.offset)
    };
    write().map_err(|error| base::io_error::at(&path, error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_piece_stays_inside_the_folder() {
        let folder = tempfile::tempdir().unwrap();
        let root = folder.path().join("root");
        let piece = |path: &str| format!("{{\"path\":\"{path}\",\"mode\":420,\"offset\":0}}\ntwo\nlines");
        receive(&root, piece("n1/log").as_bytes()).unwrap();
        assert_eq!(fs::read_to_string(root.join("n1/log")).unwrap(), "two\nlines");
        for path in ["../log".to_string(), format!("{}/log", folder.path().display())] {
            assert!(receive(&root, piece(&path).as_bytes()).is_err());
        }
        assert!(!folder.path().join("log").exists());
    }
}
