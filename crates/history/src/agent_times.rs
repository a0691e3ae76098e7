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
use std::io::{self, BufReader, Read as _};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use base::Time;

use crate::error::OpenError;
use crate::operation::{Completion, ErrorKind, Operation, Outcome};

const EXTENSION: &str = "times";
const HEAD_SIZE: usize = 8;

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
        let file = File::create_new(side_file(dir, writer))?;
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

/// Whether load agents have sent operations of this run.
pub fn has_agents(path: &Path) -> bool {
    !side_files(&records_folder(path)).is_empty()
}

/// The measured times of one record.
#[derive(Clone, Copy)]
pub(crate) struct MeasuredTimes {
    pub record: u64,
    pub sent: Time,
    pub done: Time,
}

/// The entries of a writer's side file, in the order in which their operations were completed.
pub(crate) fn entries(dir: &Path, writer: u16) -> Result<impl Iterator<Item = MeasuredTimes> + use<>, OpenError> {
    let path = side_file(dir, writer);
    let mut file = match File::open(&path) {
        Ok(file) => Some(BufReader::new(file)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => None,
        Err(source) => return Err(OpenError::Io { path, source }),
    };
    let mut next_word = move || {
        let mut word = [0; 8];
        file.as_mut()?.read_exact(&mut word).ok()?;
        Some(u64::from_le_bytes(word))
    };
    let _horizon = next_word();
    Ok(std::iter::from_fn(move || {
        Some(MeasuredTimes { record: next_word()?, sent: Time(next_word()?), done: Time(next_word()?) })
    }))
}

fn side_file(dir: &Path, writer: u16) -> PathBuf {
    dir.join(format!("{writer:03}.{EXTENSION}"))
}

pub(crate) fn records_folder(path: &Path) -> PathBuf {
    Some(path.join("history")).filter(|inner| inner.is_dir()).unwrap_or_else(|| path.to_owned())
}

fn side_files(dir: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path());
    paths.filter(|path| path.extension().is_some_and(|extension| extension == EXTENSION)).collect()
}
