//! The write-ahead log of a node. It stores the actor's appends, truncations, discards and blobs as
//! one sequence of checksummed batches.
//!
//! Named blobs are stored in the log too, so one sync makes a whole batch durable. The log consists
//! of segment files. Each starts with a checkpoint (the log's bounds and all blobs), so a segment
//! can be deleted once all its records are discarded.
//!
//! ```
//! # let dir = tempfile::tempdir().unwrap();
//! use reference_system::host::log::{Batch, Log, LogOptions};
//! use proto::DiskWrite;
//!
//! let (mut log, opened) = Log::open(dir.path(), LogOptions::default()).unwrap();
//! assert!(opened.recovered.is_empty());
//! let mut batch = Batch::new();
//! batch.push(&DiskWrite::Append("a record".into()));
//! log.commit(&mut batch).unwrap(); // durable from here on
//! ```

mod format;
mod recover;
mod segment;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use base::Bytes;
use proto::{DiskWrite, RecoveredState};

pub use format::Batch;
use format::{BATCH_HEADER, Record, SEGMENT_HEADER, SegmentHeader};
use recover::Replay;
use segment::NextSegment;

/// A log that is open for writing.
///
/// Invariant: everything before `offset` in the current segment is durable, and everything from it
/// on is zero.
pub struct Log {
    dir: PathBuf,
    options: LogOptions,
    salt: u64,
    file: File,
    capacity: u64,
    offset: u64,
    /// The sequence number of the next batch.
    sequence: u64,
    /// The current segment.
    number: u64,
    /// One past the highest index that the current segment held.
    segment_end: u64,
    /// The full segments, oldest first: number, and one past the highest index that it held.
    sealed: VecDeque<(u64, u64)>,
    first: u64,
    next: u64,
    blobs: BTreeMap<String, Bytes>,
    spare: NextSegment,
    counters: LogCounters,
}

/// How a log is laid out.
#[derive(Clone, Copy, Debug)]
pub struct LogOptions {
    /// The size of a segment file. Small segments are freed sooner, and large ones rotate less
    /// often.
    pub segment_size: u64,
}

impl Default for LogOptions {
    fn default() -> Self {
        // A rotation costs a rename and a directory sync (about 0.3 ms): every two seconds at 8
        // MB/s.
        LogOptions { segment_size: 16 << 20 }
    }
}

/// What was recovered when a log was opened.
#[derive(Clone, Debug, Default)]
pub struct LogRecovery {
    /// The recovered state, for booting the actor.
    pub recovered: RecoveredState,
    /// The size of the torn tail that was cut off, or 0.
    pub torn_bytes: u64,
}

/// A log's counters since it was opened.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogCounters {
    /// Syncs that made records durable.
    pub syncs: u64,
    /// Bytes written, including headers and excluding preallocation.
    pub bytes: u64,
    /// The number of segments created.
    pub segments: u64,
}

/// Why a log cannot be opened or written.
#[derive(Debug)]
pub enum LogError {
    /// Durable data is corrupt. The node must not serve from this disk.
    Corrupt {
        /// The segment file.
        file: PathBuf,
        /// Bytes from the start of the file.
        offset: usize,
        /// A description of the corruption.
        what: String,
    },
    /// An I/O error.
    Io {
        /// The file or directory.
        file: PathBuf,
        /// The failed operation, such as `write`.
        doing: &'static str,
        /// The operating system's error.
        error: io::Error,
    },
}

impl Log {
    /// Opens or creates the log in `dir`. Reads it whole: O(size). Only one process may have it
    /// open.
    pub fn open(dir: &Path, options: LogOptions) -> Result<(Log, LogRecovery), LogError> {
        std::fs::create_dir_all(dir).map_err(|e| LogError::io(dir, "create", e))?;
        segment::remove_unfinished(dir).map_err(|e| LogError::io(dir, "tidy", e))?;
        match Replay::read(dir)? {
            None => Ok((Log::create(dir, options)?, LogRecovery::default())),
            Some(mut replay) => {
                let log = Log::resume(dir, options, &replay)?;
                Ok((log, LogRecovery { torn_bytes: replay.torn, recovered: replay.recovered() }))
            }
        }
    }

    /// Makes the writes of `batch` durable, atomically and in order, and empties it. After an error
    /// the disk's state is unknown, and the log must be reopened before another write.
    pub fn commit(&mut self, batch: &mut Batch) -> Result<(), LogError> {
        if batch.is_empty() {
            return Ok(());
        }
        let size = batch.size().next_multiple_of(8) as u64;
        if size > u64::from(u32::MAX) {
            let error = io::Error::new(io::ErrorKind::FileTooLarge, "more than 4 GiB in one batch");
            return Err(LogError::io(&self.dir, "write", error));
        }
        if self.offset + size > self.capacity {
            self.rotate(size)?;
        }
        self.write(batch)?;
        self.track_batch(batch);
        batch.clear();
        if self.offset > self.capacity / 2 {
            self.spare.prepare(self.options.segment_size);
        }
        self.delete_old_segments()
    }

    /// The counters since the log was opened.
    pub fn counters(&self) -> LogCounters {
        self.counters
    }

    fn create(dir: &Path, options: LogOptions) -> Result<Log, LogError> {
        let io = |e| LogError::io(dir, "make a segment in", e);
        let file = NextSegment::new(dir).take(options.segment_size).map_err(io)?;
        let mut log = Log::with_file(dir, options, file, &Replay::default()).map_err(io)?;
        log.salt = draw_salt();
        log.begin_segment()?;
        Ok(log)
    }

    fn resume(dir: &Path, options: LogOptions, replay: &Replay) -> Result<Log, LogError> {
        let (number, _) = replay.segments.last().expect("a replay has a segment");
        let path = segment::path(dir, *number);
        let file = File::options().read(true).write(true).open(&path);
        file.and_then(|file| Log::with_file(dir, options, file, replay)).map_err(|e| LogError::io(&path, "open", e))
    }

    /// A log that continues after `replay`, with `file` as its current segment.
    fn with_file(dir: &Path, options: LogOptions, file: File, replay: &Replay) -> io::Result<Log> {
        let mut sealed: VecDeque<_> = replay.segments.clone().into();
        let (number, segment_end) = sealed.pop_back().unwrap_or_default();
        let capacity = file.metadata()?.len();
        Ok(Log {
            dir: dir.to_owned(),
            options,
            salt: replay.salt,
            file,
            capacity,
            offset: replay.offset,
            sequence: replay.sequence,
            number,
            segment_end,
            sealed,
            first: replay.first,
            next: replay.next(),
            blobs: replay.blobs.clone(),
            spare: NextSegment::new(dir),
            counters: LogCounters::default(),
        })
    }

    /// Switches to a new segment with space for a batch of `size` bytes.
    fn rotate(&mut self, size: u64) -> Result<(), LogError> {
        let checkpoint_bytes: usize = self.blobs.iter().map(|(name, bytes)| name.len() + bytes.len() + 16).sum();
        let min_size = (SEGMENT_HEADER + BATCH_HEADER + checkpoint_bytes + 64) as u64 + size;
        let capacity = self.options.segment_size.max(min_size);
        let io = |e| LogError::io(&self.dir, "make a segment in", e);
        self.file = self.spare.take(capacity).map_err(io)?;
        self.capacity = self.file.metadata().map_err(io)?.len();
        self.sealed.push_back((self.number, self.segment_end));
        self.number += 1;
        self.begin_segment()
    }

    /// Writes the header and the checkpoint to the blank current file, then renames it.
    fn begin_segment(&mut self) -> Result<(), LogError> {
        let mut checkpoint = Batch::new();
        checkpoint.checkpoint(self.first, self.next);
        for (name, bytes) in &self.blobs {
            checkpoint.push(&DiskWrite::Put { name: name.clone().into(), bytes: bytes.clone() });
        }
        let header = SegmentHeader { salt: self.salt, number: self.number, sequence: self.sequence }.encode();
        let io = |e| LogError::io(&self.dir, "make a segment in", e);
        segment::write_durably(&self.file, &header, 0).map_err(io)?;
        self.offset = SEGMENT_HEADER as u64;
        self.segment_end = self.next;
        self.write(&mut checkpoint)?;
        self.counters.segments += 1;
        self.spare.publish(self.number).map_err(|e| LogError::io(&self.dir, "name a segment in", e))
    }

    fn write(&mut self, batch: &mut Batch) -> Result<(), LogError> {
        let bytes = batch.seal(self.salt, self.sequence);
        segment::write_durably(&self.file, bytes, self.offset)
            .map_err(|e| LogError::io(&segment::path(&self.dir, self.number), "write", e))?;
        self.offset += bytes.len() as u64;
        self.sequence += 1;
        self.counters.syncs += 1;
        self.counters.bytes += bytes.len() as u64;
        Ok(())
    }

    /// Updates the log's bounds and blobs, which the next checkpoint needs.
    fn track_batch(&mut self, batch: &Batch) {
        for record in batch.records().flatten() {
            match record {
                Record::Append(_) => self.next += 1,
                Record::Truncate { from } => self.next = self.next.min(from.max(self.first)),
                Record::Discard { before } => {
                    self.first = self.first.max(before);
                    self.next = self.next.max(self.first);
                }
                Record::Put { name, bytes } => {
                    self.blobs.insert(name.to_owned(), Bytes::copy_from_slice(bytes));
                }
                Record::Checkpoint { .. } => {}
            }
            self.segment_end = self.segment_end.max(self.next);
        }
    }

    /// Deletes the oldest segments whose records are all discarded.
    fn delete_old_segments(&mut self) -> Result<(), LogError> {
        while let Some((number, segment_end)) = self.sealed.front()
            && *segment_end <= self.first
        {
            let path = segment::path(&self.dir, *number);
            std::fs::remove_file(&path).map_err(|e| LogError::io(&path, "remove", e))?;
            self.sealed.pop_front();
        }
        Ok(())
    }
}

impl LogError {
    fn io(file: &Path, doing: &'static str, error: io::Error) -> Self {
        LogError::Io { file: file.to_owned(), doing, error }
    }

    fn corrupt(file: &Path, offset: usize, what: String) -> Self {
        LogError::Corrupt { file: file.to_owned(), offset, what }
    }
}

impl fmt::Display for LogError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            LogError::Corrupt { file, offset, what } => {
                write!(f, "`{}` is corrupt at offset {offset}: {what}", file.display())
            }
            LogError::Io { file, doing, error } => write!(f, "cannot {doing} `{}`: {error}", file.display()),
        }
    }
}

impl std::error::Error for LogError {}

/// A unique salt, from the current time and process id.
fn draw_salt() -> u64 {
    let since = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
    base::mix(since.as_nanos() as u64, u64::from(std::process::id()))
}
