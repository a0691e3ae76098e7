//! Reads the operations of a run in order of invocation, without holding them in memory.
//!
//! Each pass reads the files again, and merges the records of the writers. Those are nearly in
//! order, so `reorder` has to hold only a few.

use std::collections::{BTreeMap, BTreeSet};
use std::iter::Peekable;
use std::path::{Path, PathBuf};

use base::Time;

use self::reorder::{Disorder, in_order};
use crate::agent_times;
use crate::error::OpenError;
use crate::event::Events;
use crate::history::History;
use crate::operation::Operation;
use crate::record::BodyOffsets;
use crate::recorded;
use crate::segment::{self, SegmentReader};

mod reorder;
#[cfg(test)]
mod tests;

/// How many operations [`RecordStream::visit_events`] holds at a time.
const PART_LENGTH: usize = 4096;

/// The first pass has read the same files without an error.
const WAS_READ: &str = "the files of a history stay readable";

/// The operations of a run, for work that only goes through them in order.
pub trait OperationSource {
    /// The operations that were sent, in order of invocation.
    fn sent(&self) -> Box<dyn Iterator<Item = Operation> + '_>;

    /// The operations that timed out while they were still queued in the client.
    fn never_sent(&self) -> Box<dyn Iterator<Item = Operation> + '_>;

    /// Those that were sent, and then the others.
    fn all(&self) -> Box<dyn Iterator<Item = Operation> + '_> {
        Box::new(self.sent().chain(self.never_sent()))
    }
}

impl OperationSource for History {
    fn sent(&self) -> Box<dyn Iterator<Item = Operation> + '_> {
        Box::new(self.iter())
    }

    fn never_sent(&self) -> Box<dyn Iterator<Item = Operation> + '_> {
        Box::new(self.never_sent.iter())
    }
}

/// The records that a run had when it was opened. A pass panics if their files have been removed since.
pub struct RecordStream {
    dir: PathBuf,
    writers: BTreeMap<u16, WriterFiles>,
    times: Times,
    /// How many nanoseconds a merged record is behind an earlier one, at most.
    disorder: u64,
    sent_count: usize,
    never_sent_count: usize,
    is_keyed: bool,
}

/// Which times the operations of load agents have.
#[derive(Clone, Copy)]
enum Times {
    /// Widened for checkers, and up to the horizon.
    Widened(Option<Time>),
    Measured,
}

#[derive(Default)]
struct WriterFiles {
    /// Each with its number of records.
    segments: Vec<(PathBuf, usize)>,
    /// How many records an entry of an agent's times is behind an earlier one, at most.
    disorder_of_times: u64,
}

/// An operation, and where its bodies are.
#[derive(Clone, Copy)]
pub(crate) struct Record {
    pub operation: Operation,
    pub writer: u16,
    pub offsets: BodyOffsets,
}

impl RecordStream {
    /// The same operations as [`History::open`] reads from this run folder.
    ///
    /// # Errors
    /// If a file cannot be read.
    pub fn open(path: &Path) -> Result<RecordStream, OpenError> {
        RecordStream::with_times(path, Times::Widened(agent_times::horizon(path)))
    }

    /// All operations with the times that their load agents have measured. Do not check them: the
    /// agents' clocks differ. `None` for a run without agents.
    ///
    /// # Errors
    /// If a file cannot be read.
    pub fn open_as_measured(path: &Path) -> Result<Option<RecordStream>, OpenError> {
        agent_times::has_agents(path).then(|| RecordStream::with_times(path, Times::Measured)).transpose()
    }

    fn with_times(path: &Path, times: Times) -> Result<RecordStream, OpenError> {
        let dir = agent_times::records_folder(path);
        let mut writers = BTreeMap::<u16, WriterFiles>::new();
        for path in segment::paths(&dir)? {
            let mut count = 0;
            let header = segment::read(&path, |_| count += 1)?;
            // A recorder removes the segments that it has made in advance and not used.
            if let Some(header) = header.filter(|_| count > 0) {
                writers.entry(header.writer).or_default().segments.push((path, count));
            }
        }
        for (writer, files) in &mut writers {
            let mut disorder = Disorder::default();
            agent_times::entries(&dir, *writer)?.for_each(|entry| disorder.add(entry.record));
            files.disorder_of_times = disorder.greatest();
        }
        let stream =
            RecordStream { dir, writers, times, disorder: 0, sent_count: 0, never_sent_count: 0, is_keyed: false };
        Ok(stream.with_counts())
    }

    fn with_counts(self) -> RecordStream {
        let mut disorder = Disorder::default();
        let mut sent_count = 0;
        let mut never_sent_count = 0;
        let mut is_keyed = false;
        for Record { operation, .. } in self.merged() {
            disorder.add(operation.sent.0);
            if operation.was_never_sent() {
                never_sent_count += 1;
            } else {
                sent_count += 1;
                is_keyed |= operation.request.key > 0;
            }
        }
        RecordStream { disorder: disorder.greatest(), sent_count, never_sent_count, is_keyed, ..self }
    }

    /// The number of operations that were sent.
    pub fn sent_count(&self) -> usize {
        self.sent_count
    }

    /// The number of all operations.
    pub fn count(&self) -> usize {
        self.sent_count + self.never_sent_count
    }

    /// The sent operations with these indices, in both forms. The events count what is left out.
    ///
    /// # Errors
    /// If a body cannot be read.
    pub fn excerpt(&self, indices: &BTreeSet<usize>) -> Result<(History, Events), OpenError> {
        let mut indices = indices.iter().peekable();
        let mut kept = Vec::new();
        let mut omitted = BTreeMap::new();
        for (index, record) in self.sent_records().enumerate() {
            if indices.next_if_eq(&&index).is_some() {
                kept.push(record);
            } else {
                *omitted.entry(record.operation.class()).or_default() += 1;
            }
        }
        let events = Events { omitted, ..recorded::events_of(&self.dir, &kept, self.is_keyed)? };
        Ok((History::from_operations(kept.iter().map(|record| record.operation)), events))
    }

    /// Gives `visit` the events of the wanted operations, a part at a time. The events of each process are in order.
    ///
    /// # Errors
    /// If a body cannot be read.
    pub fn visit_events(
        &self,
        is_wanted: &dyn Fn(&Operation) -> bool,
        visit: &mut dyn FnMut(&Events),
    ) -> Result<(), OpenError> {
        let mut records = self.sent_records().filter(|record| is_wanted(&record.operation)).peekable();
        while records.peek().is_some() {
            let part = Vec::from_iter(records.by_ref().take(PART_LENGTH));
            visit(&recorded::events_of(&self.dir, &part, self.is_keyed)?);
        }
        Ok(())
    }

    fn sent_records(&self) -> impl Iterator<Item = Record> {
        self.records().filter(|record| !record.operation.was_never_sent())
    }

    fn records(&self) -> impl Iterator<Item = Record> {
        in_order(self.merged(), |record| record.operation.sent.0, self.disorder)
    }

    /// Takes the earliest of the writers' next records.
    fn merged(&self) -> impl Iterator<Item = Record> {
        let readers = self.writers.iter().map(|(writer, files)| WriterReader::new(self, *writer, files).peekable());
        let mut readers = Vec::from_iter(readers);
        std::iter::from_fn(move || {
            if let [only] = &mut readers[..] {
                return only.next();
            }
            let heads = readers.iter_mut().filter_map(|reader| Some((reader.peek()?.operation.sent, reader)));
            heads.min_by_key(|(sent, _)| *sent)?.1.next()
        })
    }
}

impl OperationSource for RecordStream {
    fn sent(&self) -> Box<dyn Iterator<Item = Operation> + '_> {
        Box::new(self.sent_records().map(|record| record.operation))
    }

    fn never_sent(&self) -> Box<dyn Iterator<Item = Operation> + '_> {
        let operations = self.records().map(|record| record.operation);
        Box::new(operations.filter(Operation::was_never_sent).take(self.never_sent_count))
    }
}

/// Reads the records of one writer, in the order of claims.
struct WriterReader<'a> {
    writer: u16,
    times: Times,
    segments: std::slice::Iter<'a, (PathBuf, usize)>,
    segment: Option<SegmentReader>,
    left_in_segment: usize,
    /// The number of the next record.
    number: u64,
    measured: Peekable<Box<dyn Iterator<Item = agent_times::MeasuredTimes>>>,
}

impl<'a> WriterReader<'a> {
    fn new(stream: &RecordStream, writer: u16, files: &'a WriterFiles) -> WriterReader<'a> {
        let entries = agent_times::entries(&stream.dir, writer).expect(WAS_READ);
        let measured: Box<dyn Iterator<Item = _>> =
            Box::new(in_order(entries, |entry| entry.record, files.disorder_of_times));
        WriterReader {
            writer,
            times: stream.times,
            segments: files.segments.iter(),
            segment: None,
            left_in_segment: 0,
            number: 0,
            measured: measured.peekable(),
        }
    }

    #[inline]
    fn next_as_stored(&mut self) -> Option<Record> {
        while self.left_in_segment == 0 {
            let (path, count) = self.segments.next()?;
            self.segment = SegmentReader::open(path).expect(WAS_READ);
            self.left_in_segment = *count;
        }
        self.left_in_segment -= 1;
        let record = self.segment.as_mut().and_then(|segment| segment.next_record().expect(WAS_READ));
        let (operation, offsets) = record.expect(WAS_READ);
        Some(Record { operation, writer: self.writer, offsets })
    }

    /// `None` for a write that a lost agent may have sent.
    fn as_measured(&mut self, mut record: Record) -> Option<Record> {
        let number = self.number;
        self.number += 1;
        if let Some(measured) = self.measured.next_if(|entry| entry.record == number) {
            record.operation.sent = measured.sent;
            record.operation.done = measured.done;
        }
        (record.operation.sent != Time::MAX).then_some(record)
    }
}

impl Iterator for WriterReader<'_> {
    type Item = Record;

    #[inline]
    fn next(&mut self) -> Option<Record> {
        loop {
            let record = self.next_as_stored()?;
            let visible = match self.times {
                Times::Widened(None) => return Some(record),
                Times::Widened(horizon) => record.known_at(horizon),
                Times::Measured => self.as_measured(record),
            };
            if visible.is_some() {
                return visible;
            }
        }
    }
}

impl Record {
    /// As [`agent_times::known_at`]. A result that was not known yet is left out.
    pub(crate) fn known_at(self, horizon: Option<Time>) -> Option<Record> {
        let operation = agent_times::known_at(horizon, self.operation)?;
        let result = self.offsets.result.filter(|_| operation.completion == self.operation.completion);
        Some(Record { operation, offsets: BodyOffsets { result, ..self.offsets }, ..self })
    }
}
