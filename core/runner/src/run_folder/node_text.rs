//! Reads and quotes the text that nodes and commands write, which may be of any size and content.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::path::Path;

const MAX_CHARACTERS: usize = 600;

/// The start of a text from a node, without secrets and control characters.
pub(crate) fn excerpt(text: &str) -> String {
    plan::secret::redact(text).replace('\t', "  ").chars().take(MAX_CHARACTERS).map(base::escape::printable).collect()
}

/// Like [`excerpt`], but leaves out the middle: the error of a command has its variables and its
/// script first, and the reason last.
pub(crate) fn error_excerpt(error: &str) -> String {
    const HEAD_CHARACTERS: usize = MAX_CHARACTERS / 4;
    const GAP: &str = " ... ";
    let mut characters = Vec::from_iter(plan::secret::redact(error).chars());
    if characters.len() > MAX_CHARACTERS {
        let excess = characters.len() + GAP.len() - MAX_CHARACTERS;
        characters.splice(HEAD_CHARACTERS..HEAD_CHARACTERS + excess, GAP.chars());
    }
    characters.into_iter().map(base::escape::printable).collect()
}

/// The lines of a file, in constant memory: one that is too long comes in pieces.
pub(crate) fn lines(file: &Path) -> io::Result<impl Iterator<Item = String> + use<>> {
    const MAX_LINE_BYTES: u64 = 16 << 20;
    let mut reader = BufReader::new(File::open(file)?);
    Ok(std::iter::from_fn(move || {
        let mut line = Vec::new();
        let length = reader.by_ref().take(MAX_LINE_BYTES).read_until(b'\n', &mut line).ok()?;
        (length > 0).then(|| String::from_utf8_lossy(&line).trim_end_matches(['\r', '\n']).to_string())
    }))
}
