//! Reads and writes `NNN.bodies`, the side file of one recorder. It holds the arguments and results
//! that do not fit into a fixed-size record, as consecutive JSON texts.
//!
//! A body is written with one system call, before the record that points to it, so a `kill -9` of
//! assize loses neither. A partly written body lies past every offset that a record points to.
//!
//! | offset | width | |
//! | ---: | ---: | --- |
//! | 0 | 4 | length of the text, little-endian |
//! | 4 | ... | the text, UTF-8 |

use std::fs::{File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use crate::datum::Datum;
use crate::error::OpenError;

fn file_name(writer: u16) -> String {
    format!("{writer:03}.bodies")
}

/// Writes bodies. The file is created on the first write.
#[derive(Debug)]
pub(crate) struct BodyWriter {
    path: PathBuf,
    file: Option<File>,
    length: u64,
    bytes: Vec<u8>,
}

impl BodyWriter {
    pub(crate) fn new(dir: &Path, writer: u16) -> BodyWriter {
        BodyWriter { path: dir.join(file_name(writer)), file: None, length: 0, bytes: Vec::new() }
    }

    /// Writes a body, and returns its offset.
    pub(crate) fn put(&mut self, body: &Datum) -> io::Result<u64> {
        self.bytes.clear();
        write!(self.bytes, "\0\0\0\0{}", body.recorded())?;
        let length = u32::try_from(self.bytes.len() - 4).map_err(|_| io::Error::other("a value of 4 GiB or more"))?;
        self.bytes[..4].copy_from_slice(&length.to_le_bytes());
        let file = match &mut self.file {
            Some(file) => file,
            none => none.insert(OpenOptions::new().append(true).create_new(true).open(&self.path)?),
        };
        file.write_all(&self.bytes)?;
        let offset = self.length;
        self.length += self.bytes.len() as u64;
        Ok(offset)
    }
}

/// Reads single bodies from a file, which may still be written.
#[derive(Debug)]
pub(crate) struct BodyTail {
    pub(crate) path: PathBuf,
    file: Option<File>,
}

impl BodyTail {
    pub(crate) fn new(dir: &Path, writer: u16) -> BodyTail {
        BodyTail { path: dir.join(file_name(writer)), file: None }
    }

    /// The body at this offset. A record points to it, so it is complete.
    pub(crate) fn get(&mut self, offset: u64) -> io::Result<Datum> {
        Datum::parse(&self.text(offset)?).map_err(|error| io::Error::other(error.message))
    }

    /// The same as JSON.
    pub(crate) fn text(&mut self, offset: u64) -> io::Result<String> {
        let file = match &mut self.file {
            Some(file) => file,
            none => none.insert(File::open(&self.path)?),
        };
        let mut length = [0; 4];
        file.read_exact_at(&mut length, offset)?;
        let mut text = vec![0; u32::from_le_bytes(length) as usize];
        file.read_exact_at(&mut text, offset + 4)?;
        String::from_utf8(text).map_err(io::Error::other)
    }
}

/// The bodies of one writer, read back.
#[derive(Debug, Default)]
pub(crate) struct Bodies {
    path: PathBuf,
    bytes: Vec<u8>,
}

impl Bodies {
    /// Reads the writer's side file in `dir`. A missing file counts as empty.
    pub(crate) fn open(dir: &Path, writer: u16) -> Result<Bodies, OpenError> {
        let path = dir.join(file_name(writer));
        match std::fs::read(&path) {
            Ok(bytes) => Ok(Bodies { path, bytes }),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Bodies { path, bytes: Vec::new() }),
            Err(source) => Err(OpenError::Io { path, source }),
        }
    }

    /// The JSON text at this offset.
    pub(crate) fn get(&self, offset: u64) -> Result<&str, OpenError> {
        let text = || {
            let rest = self.bytes.get(usize::try_from(offset).ok()?..)?;
            let length = u32::from_le_bytes(*rest.first_chunk()?) as usize;
            std::str::from_utf8(rest.get(4..4 + length)?).ok()
        };
        text().ok_or_else(|| self.malformed(offset, "a record points to a value here, but there is none"))
    }

    pub(crate) fn malformed(&self, offset: u64, message: impl Into<String>) -> OpenError {
        OpenError::Malformed { path: self.path.clone(), line: 0, column: offset as usize, message: message.into() }
    }
}
