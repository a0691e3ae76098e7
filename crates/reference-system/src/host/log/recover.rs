//! Recovers a log at startup: replays intact batches, cuts off a torn tail, and refuses a corrupt
//! log.
//!
//! At most one batch is being written at a time, and the next starts only after it is durable. A
//! batch with a bad checksum is therefore a torn tail if no later batch exists, and corruption
//! otherwise. Corruption of the very last batch cannot be told from a torn tail, and is cut off.

use std::collections::{BTreeMap, VecDeque};
use std::fs::{self, File};
use std::path::Path;

use base::Bytes;
use proto::RecoveredState;

use super::format::{BATCH_HEADER, BatchHeader, Record, Records, SEGMENT_HEADER, SegmentHeader};
use super::{LogError, segment};

/// The state that replaying a log produces.
#[derive(Default)]
pub(super) struct Replay {
    /// The first index that was not discarded.
    pub first: u64,
    /// The index of `log[0]`.
    pub base: u64,
    pub log: VecDeque<Bytes>,
    pub blobs: BTreeMap<String, Bytes>,
    /// Number of each segment, and one past the highest index that it ever held.
    pub segments: Vec<(u64, u64)>,
    pub salt: u64,
    /// The sequence number of the next batch.
    pub sequence: u64,
    /// Where the next batch goes in the last segment.
    pub offset: u64,
    /// The bytes of a torn tail, now zeroed.
    pub torn: u64,
    /// One past the highest index seen in the current segment.
    segment_end: u64,
}

impl Replay {
    /// Reads all segments of `dir`; `None` if there is none.
    pub fn read(dir: &Path) -> Result<Option<Self>, LogError> {
        let numbers = segment::list(dir).map_err(|e| LogError::io(dir, "list", e))?;
        let Some(last) = numbers.last() else { return Ok(None) };
        let mut replay = Replay::default();
        for number in &numbers {
            replay.replay_segment(dir, *number, number == last)?;
        }
        if replay.base > replay.first {
            let what = format!(
                "the log begins at index {} but nothing before {} was discarded: an older segment is missing",
                replay.base, replay.first
            );
            return Err(LogError::corrupt(&segment::path(dir, numbers[0]), 0, what));
        }
        Ok(Some(replay))
    }

    /// One past the last index.
    pub fn next(&self) -> u64 {
        self.base + self.log.len() as u64
    }

    /// The state that is passed to the actor at boot.
    pub fn recovered(&mut self) -> RecoveredState {
        let first_index = self.first;
        let log = std::mem::take(&mut self.log).into();
        RecoveredState { first_index, log, blobs: self.blobs.clone(), ..RecoveredState::default() }
    }

    fn replay_segment(&mut self, dir: &Path, number: u64, is_last: bool) -> Result<(), LogError> {
        let path = segment::path(dir, number);
        let bytes = Bytes::from(fs::read(&path).map_err(|e| LogError::io(&path, "read", e))?);
        let header = SegmentHeader::decode(&bytes).map_err(|what| LogError::corrupt(&path, 0, what))?;
        self.check_header(&path, number, &header)?;
        self.segment_end = self.next();
        let mut offset = SEGMENT_HEADER;
        while let Some(size) = self.replay_batch(&path, &bytes, offset)? {
            offset += size;
        }
        if offset == SEGMENT_HEADER {
            return Err(LogError::corrupt(&path, offset, "the segment's first batch fails its checksum".into()));
        }
        self.segments.push((number, self.segment_end));
        self.offset = offset as u64;
        if is_last { self.cut_tail(&path, &bytes, offset) } else { Ok(()) }
    }

    fn check_header(&mut self, path: &Path, number: u64, header: &SegmentHeader) -> Result<(), LogError> {
        let Some((previous, _)) = self.segments.last() else {
            self.salt = header.salt;
            self.sequence = header.sequence;
            return Ok(());
        };
        if number != previous + 1 || header.number != number || header.salt != self.salt {
            return Err(LogError::corrupt(path, 0, format!("segment {} is not followed by this one", previous)));
        }
        if header.sequence != self.sequence {
            let before = segment::path(path.parent().unwrap_or(Path::new("")), *previous);
            let what = format!("batch {} fails its checksum, and later batches exist", self.sequence);
            return Err(LogError::corrupt(&before, self.offset as usize, what));
        }
        Ok(())
    }

    /// Replays the batch at `offset` and returns its size; `None` if there is no whole batch.
    fn replay_batch(&mut self, path: &Path, bytes: &Bytes, offset: usize) -> Result<Option<usize>, LogError> {
        let Some(header) = BatchHeader::decode(&bytes[offset.min(bytes.len())..], self.salt) else { return Ok(None) };
        let body = offset + BATCH_HEADER..offset + BATCH_HEADER + header.length;
        if header.sequence != self.sequence || body.end > bytes.len() {
            return Ok(None);
        }
        let body = bytes.slice(body);
        if crc32fast::hash(&body) != header.body_crc {
            return Ok(None);
        }
        for record in Records::new(&body) {
            let error = |what: &str| LogError::corrupt(path, offset, format!("batch {}: {what}", header.sequence));
            self.replay_record(record.map_err(|()| error("a record of unknown kind"))?, &body).map_err(error)?;
        }
        self.sequence += 1;
        Ok(Some(BATCH_HEADER + header.length))
    }

    fn replay_record(&mut self, record: Record<'_>, body: &Bytes) -> Result<(), &'static str> {
        match record {
            Record::Append(bytes) => self.log.push_back(body.slice_ref(bytes)),
            Record::Truncate { from } => self.truncate(from.max(self.first)),
            Record::Discard { before } => self.discard(before),
            Record::Put { name, bytes } => {
                // Copied, because a slice would keep the whole segment in memory for the blob's
                // lifetime.
                self.blobs.insert(name.to_owned(), Bytes::copy_from_slice(bytes));
            }
            Record::Checkpoint { first, next } if self.segments.is_empty() => {
                self.first = first;
                self.base = next;
            }
            Record::Checkpoint { first, next } if (first, next) == (self.first, self.next()) => {}
            Record::Checkpoint { .. } => return Err("the segment does not continue the one before it"),
        }
        self.segment_end = self.segment_end.max(self.next());
        Ok(())
    }

    fn truncate(&mut self, from: u64) {
        if from < self.base {
            // The records between are in segments that were freed, so a later discard covers them.
            self.log.clear();
            self.base = from;
        } else {
            self.log.truncate((from - self.base) as usize);
        }
    }

    fn discard(&mut self, before: u64) {
        self.first = self.first.max(before);
        if self.next() < self.first {
            self.log.clear();
            self.base = self.first;
        }
        while self.base < self.first && self.log.pop_front().is_some() {
            self.base += 1;
        }
    }

    /// Zeroes the bytes after the last whole batch, unless they contain a later batch.
    fn cut_tail(&mut self, path: &Path, bytes: &[u8], offset: usize) -> Result<(), LogError> {
        let Some(end) = end_of_data(bytes).filter(|end| *end > offset) else {
            return Ok(());
        };
        let later_batch = (offset..end).step_by(8).find_map(|at| {
            let header = BatchHeader::decode(&bytes[at..], self.salt)?;
            (header.sequence > self.sequence).then_some((at, header.sequence))
        });
        if let Some((at, sequence)) = later_batch {
            let what =
                format!("batch {} fails its checksum, yet batch {sequence} follows at offset {at}", self.sequence);
            return Err(LogError::corrupt(path, offset, what));
        }
        let file = File::options().write(true).open(path).map_err(|e| LogError::io(path, "open", e))?;
        segment::zero(&file, offset as u64, end as u64).map_err(|e| LogError::io(path, "cut the torn tail of", e))?;
        self.torn = (end - offset) as u64;
        Ok(())
    }
}

/// The offset after the last byte that is not zero. Most of a new segment is zeros, so it compares whole blocks.
fn end_of_data(bytes: &[u8]) -> Option<usize> {
    static ZEROS: [u8; 4096] = [0; 4096];
    let (index, block) = bytes.chunks(ZEROS.len()).enumerate().rfind(|(_, block)| !ZEROS.starts_with(block))?;
    Some(index * ZEROS.len() + block.iter().rposition(|byte| *byte != 0)? + 1)
}
