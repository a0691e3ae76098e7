//! Reads and writes `NNN.times`, the side file of a recorder whose operations a load agent has sent.
//!
//! The records of such a recorder have widened intervals: `sent` is the earliest and `done` the
//! latest time that the run's clock can have shown. Checkers need those. The side file has the times
//! that the agent has measured, for latencies.
//!
//! It also has the *horizon*: every operation that the agent sent before that time is recorded. A
//! later operation may have seen an unrecorded write, so the history for checkers ends at the
//! earliest horizon of a run. The horizon of a complete recording is [`Time::MAX`].
//!
//! | offset | width | little-endian |
//! | ---: | ---: | --- |
//! | 0 | 8 | the horizon, ns since the start of the run |
//! | 8 + 24 n | 24 | a completed operation: the number of its record, `sent` and `done` |

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use base::Time;

use crate::error::OpenError;
use crate::history::{Collector, History};
use crate::operation::{Completion, ErrorKind, Operation, Outcome};
use crate::segment;

const EXTENSION: &str = "times";
const HEAD_SIZE: usize = 8;
const ENTRY_SIZE: usize = 24;

/// Writes the side file of one recorder.
#[derive(Debug)]
pub struct TimesWriter {
    file: File,
    length: u64,
    entries: Vec<u8>,
}

impl TimesWriter {
    /// Creates the file beside the records of `writer`, with the horizon [`Time::MAX`].
    ///
    /// # Errors
    /// If it cannot be written.
    pub fn create(dir: &Path, writer: u16) -> io::Result<TimesWriter> {
        let file = File::create_new(dir.join(format!("{writer:03}.{EXTENSION}")))?;
        let mut times = TimesWriter { file, length: HEAD_SIZE as u64, entries: Vec::new() };
        times.commit(Time::MAX)?;
        Ok(times)
    }

    /// Adds the measured times of a record. Records are numbered from 0.
    pub fn push(&mut self, record: u64, sent: Time, done: Time) {
        self.entries.extend_from_slice([record, sent.0, done.0].map(u64::to_le_bytes).as_flattened());
    }

    /// Marks a record as a write that a lost agent may have sent. Only checkers get it.
    pub fn push_unmeasured(&mut self, record: u64) {
        self.push(record, Time::MAX, Time::MAX);
    }

    /// Writes what was added, and then the horizon.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn commit(&mut self, horizon: Time) -> io::Result<()> {
        self.file.write_all_at(&self.entries, self.length)?;
        self.length += self.entries.len() as u64;
        self.entries.clear();
        self.file.write_all_at(&horizon.0.to_le_bytes(), 0)
    }
}

/// Where the history for checkers ends. `None` if it is complete. `path` is a run folder or its
/// `history` folder.
pub fn horizon(path: &Path) -> Option<Time> {
    let read = |file: &PathBuf| {
        let mut head = [0; HEAD_SIZE];
        // A file without a head belongs to an agent that never began.
        File::open(file).and_then(|file| file.read_exact_at(&mut head, 0)).ok()?;
        Some(Time(u64::from_le_bytes(head)))
    };
    side_files(&records_folder(path)).iter().filter_map(read).min().filter(|horizon| *horizon != Time::MAX)
}

/// The operation as it was known at the horizon. `None` if it was not invoked yet.
pub(crate) fn known_at(horizon: Option<Time>, operation: Operation) -> Option<Operation> {
    let Some(horizon) = horizon else { return Some(operation) };
    if operation.sent >= horizon {
        return None;
    }
    if operation.done < horizon || operation.completion.outcome == Outcome::Info || operation.was_never_sent() {
        return Some(operation);
    }
    Some(Operation { done: Time::MAX, completion: Completion::info(ErrorKind::Abandoned), ..operation })
}

/// All operations of a run with the times that their agents have measured. Do not check them: the
/// agents' clocks differ. `None` for a run without agents.
///
/// # Errors
/// If a file cannot be read.
pub fn open_as_measured(path: &Path) -> Result<Option<History>, OpenError> {
    let dir = records_folder(path);
    if side_files(&dir).is_empty() {
        return Ok(None);
    }
    let mut operations = Collector::with_capacity(0);
    let mut current = PathBuf::new();
    let mut entries = Vec::new().into_iter().peekable();
    let mut record = 0;
    for path in segment::paths(&dir)? {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let side_file = dir.join(name.split('-').next().unwrap_or_default()).with_extension(EXTENSION);
        if side_file != current {
            entries = read_entries(&side_file)?.into_iter().peekable();
            record = 0;
            current = side_file;
        }
        segment::read(&path, |mut operation| {
            if let Some([_, sent, done]) = entries.next_if(|entry| entry[0] == record) {
                operation.sent = Time(sent);
                operation.done = Time(done);
            }
            if operation.sent != Time::MAX {
                operations.push(operation);
            }
            record += 1;
        })?;
    }
    Ok(Some(operations.finish()))
}

/// The entries of a side file, sorted by record.
fn read_entries(path: &Path) -> Result<Vec<[u64; 3]>, OpenError> {
    let bytes = match fs::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        bytes => bytes.map_err(|source| OpenError::Io { path: path.to_owned(), source })?,
    };
    let (words, _) = bytes.get(HEAD_SIZE..).unwrap_or_default().as_chunks::<8>();
    let (entries, _) = words.as_chunks::<{ ENTRY_SIZE / 8 }>();
    let mut entries: Vec<[u64; 3]> = entries.iter().map(|entry| entry.map(u64::from_le_bytes)).collect();
    entries.sort_by_key(|entry| entry[0]);
    Ok(entries)
}

fn records_folder(path: &Path) -> PathBuf {
    Some(path.join("history")).filter(|inner| inner.is_dir()).unwrap_or_else(|| path.to_owned())
}

fn side_files(dir: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path());
    paths.filter(|path| path.extension().is_some_and(|extension| extension == EXTENSION)).collect()
}
