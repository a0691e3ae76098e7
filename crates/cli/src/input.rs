//! Reads the text files that the command line names.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use runner::TextFile;

/// The text of a file. Warns if its encoding is a guess.
pub fn read_text(file: &Path) -> io::Result<String> {
    decode(file, std::fs::read(file)?)
}

/// The first `limit` bytes of a file.
pub fn read_start(file: &Path, limit: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(file)?.take(limit).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// As [`read_text`], for bytes that were read from `file`.
pub fn decode(file: &Path, bytes: Vec<u8>) -> io::Result<String> {
    let content = TextFile::decode(bytes)?;
    if let Some(warning) = content.warning(&file.to_string_lossy()) {
        eprintln!("warning: {warning}; {}", TextFile::HINT);
    }
    Ok(content.text)
}
