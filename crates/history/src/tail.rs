//! Reads records while they are being written and yields events in time order, for checkers that
//! run during the load.
//!
//! The recorder does no extra work for this. A tail maps the same files and polls the status of new
//! and pending records. A writer's claims are in time order, and a completion that is earlier than
//! a claim was stored before it, so all events up to the newest claim can be yielded in order. A
//! completion that is seen later than that is yielded late. This only makes the operation look
//! longer, which is harmless to a real-time checker.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap, VecDeque};
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use base::{ProcessId, Time};
use memmap2::{MmapOptions, MmapRaw};

use crate::bodies::BodyTail;
use crate::datum::Datum;
use crate::operation::{Completion, Operation, Outcome, Request};
use crate::record::{self, RecordSnapshot};
use crate::segment::{ClockDomain, HEADER_SIZE, Header};

/// An invocation or a completion that a [`Tail`] has read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TailEvent {
    /// An operation is invoked.
    Invoked {
        /// Its slot among the pending operations. The slot is reused after the completion.
        slot: u32,
        /// The invoking process.
        process: ProcessId,
        /// The request.
        request: Request,
        /// The invocation time.
        at: Time,
    },
    /// An operation has completed.
    Ended {
        /// The slot of its invocation.
        slot: u32,
        /// The outcome and result.
        completion: Completion,
        /// The completion time. For an unknown outcome, a time after the client gave up.
        at: Time,
    },
}

/// Follows the records of one writer while they are written.
#[derive(Debug)]
pub struct Tail {
    dir: PathBuf,
    header: Header,
    gate: Arc<CloseGuard>,
    /// The segments that are still being polled.
    maps: BTreeMap<u32, MmapRaw>,
    /// The position of the next claim.
    segment: u32,
    index: usize,
    /// The pending records.
    open: Vec<RecordPosition>,
    /// Claims that have not been yielded, in order, with the offsets of their bodies.
    claims: VecDeque<(RecordPosition, Operation, Option<u64>)>,
    /// Completions that have not been yielded, by time.
    ended: BinaryHeap<Reverse<(Time, u32)>>,
    /// The completion of the operation in each slot, with the offset of its body.
    completions: Vec<Option<(Completion, Option<u64>)>>,
    free_slots: Vec<u32>,
    bodies: BodyTail,
}

#[derive(Clone, Copy, Debug)]
struct RecordPosition {
    segment: u32,
    index: usize,
    slot: u32,
}

/// Whether the recorder has finished. It then truncates the last segment, and readers must not
/// access the mapping past its end.
#[derive(Debug, Default)]
pub(crate) struct CloseGuard(Mutex<bool>);

impl CloseGuard {
    /// Stops all further reads by tails, and waits for the current one.
    pub(crate) fn close(&self) -> MutexGuard<'_, bool> {
        let mut closed = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        *closed = true;
        closed
    }
}

impl Tail {
    pub(crate) fn new(dir: &Path, writer: u16, gate: Arc<CloseGuard>) -> Tail {
        Tail {
            dir: dir.to_owned(),
            header: Header { writer, segment: 0, clock: ClockDomain::default() },
            gate,
            maps: BTreeMap::new(),
            segment: 0,
            index: 0,
            open: Vec::new(),
            claims: VecDeque::new(),
            ended: BinaryHeap::new(),
            completions: Vec::new(),
            free_slots: Vec::new(),
            bodies: BodyTail::new(dir, writer),
        }
    }

    /// Yields the new events, each with its body: its non-numeric argument or result, or nil. Returns
    /// false once the recorder has finished; its last records are then in its files.
    ///
    /// # Errors
    /// If a segment cannot be mapped or holds an invalid record, or the side file cannot be read.
    pub fn poll(&mut self, on_event: &mut dyn FnMut(TailEvent, Datum)) -> io::Result<bool> {
        let gate = Arc::clone(&self.gate);
        let closed = gate.0.lock().unwrap_or_else(PoisonError::into_inner);
        if *closed {
            return Ok(false);
        }
        let newest = self.read_claims()?;
        self.read_completions(newest)?;
        drop(closed);
        if let Some(newest) = newest {
            self.emit(newest, on_event)?;
        }
        let oldest = self.open.iter().map(|position| position.segment).min().unwrap_or(self.segment);
        self.maps.retain(|segment, _| *segment >= oldest.min(self.segment));
        Ok(true)
    }

    /// Reads the new claims, and returns the time of the newest.
    fn read_claims(&mut self) -> io::Result<Option<Time>> {
        let mut newest = None;
        while let Some(capacity) = self.capacity()? {
            if self.index == capacity {
                self.segment += 1;
                self.index = 0;
                continue;
            }
            let Some(RecordSnapshot { operation, ended, bodies }) = self.peek(self.segment, self.index)? else { break };
            let segment = self.segment;
            let index = self.index;
            self.index += 1;
            if operation.was_never_sent() {
                continue;
            }
            newest = Some(operation.sent);
            let position = RecordPosition { segment, index, slot: self.take_slot() };
            self.claims.push_back((position, operation, bodies.argument));
            if ended && operation.completion.outcome != Outcome::Info {
                self.queue_completion(position, &operation.completion, bodies.result, operation.done);
            } else {
                self.open.push(position);
            }
        }
        Ok(newest)
    }

    /// Polls the pending operations. An unknown outcome has no time, and ends at the newest claim.
    /// A timed completion is held until its time, even if that is after the newest claim, because a
    /// later claim may still precede it.
    fn read_completions(&mut self, newest: Option<Time>) -> io::Result<()> {
        let Some(newest) = newest else { return Ok(()) };
        for position in std::mem::take(&mut self.open) {
            match self.peek(position.segment, position.index)? {
                Some(RecordSnapshot { operation, ended: true, bodies }) => {
                    let unknown = operation.completion.outcome == Outcome::Info;
                    let at = if unknown { newest } else { operation.done };
                    self.queue_completion(position, &operation.completion, bodies.result, at);
                }
                _ => self.open.push(position),
            }
        }
        Ok(())
    }

    fn queue_completion(&mut self, position: RecordPosition, completion: &Completion, body: Option<u64>, at: Time) {
        self.completions[position.slot as usize] = Some((*completion, body));
        self.ended.push(Reverse((at, position.slot)));
    }

    fn take_slot(&mut self) -> u32 {
        self.free_slots.pop().unwrap_or_else(|| {
            self.completions.push(None);
            self.completions.len() as u32 - 1
        })
    }

    /// Yields all invocations, and the completions before the newest one. At equal times,
    /// invocations come first.
    fn emit(&mut self, newest: Time, on_event: &mut dyn FnMut(TailEvent, Datum)) -> io::Result<()> {
        while let Some((position, operation, body)) = self.claims.pop_front() {
            self.emit_ended(operation.sent, on_event)?;
            let Operation { process, request, sent: at, .. } = operation;
            on_event(TailEvent::Invoked { slot: position.slot, process, request, at }, self.body(body)?);
        }
        self.emit_ended(newest, on_event)
    }

    /// Yields the completions before an instant.
    fn emit_ended(&mut self, before: Time, on_event: &mut dyn FnMut(TailEvent, Datum)) -> io::Result<()> {
        while let Some(&Reverse((at, slot))) = self.ended.peek()
            && at < before
        {
            self.ended.pop();
            if let Some((completion, body)) = self.completions[slot as usize].take() {
                on_event(TailEvent::Ended { slot, completion, at }, self.body(body)?);
            }
            self.free_slots.push(slot);
        }
        Ok(())
    }

    fn body(&mut self, offset: Option<u64>) -> io::Result<Datum> {
        offset.map_or(Ok(Datum::Nil), |offset| self.bodies.get(offset))
    }

    /// The capacity of the current segment; `None` if it does not exist yet.
    fn capacity(&mut self) -> io::Result<Option<usize>> {
        if !self.maps.contains_key(&self.segment) {
            let name = Header { segment: self.segment, ..self.header.clone() }.file_name();
            let file = match File::open(self.dir.join(name)) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
                file => file?,
            };
            let length = file.metadata()?.len() as usize;
            if length <= HEADER_SIZE {
                return Ok(None);
            }
            self.maps.insert(self.segment, MmapOptions::new().len(length).map_raw_read_only(&file)?);
        }
        let length = self.maps[&self.segment].len();
        Ok(Some((length - HEADER_SIZE) / record::SIZE))
    }

    fn peek(&self, segment: u32, index: usize) -> io::Result<Option<RecordSnapshot>> {
        let Some(map) = self.maps.get(&segment) else { return Ok(None) };
        let at = HEADER_SIZE + index * record::SIZE;
        if at + record::SIZE > map.len() {
            return Ok(None);
        }
        // SAFETY: the record is inside the page-aligned mapping, and the file is not truncated
        // while `gate` is locked.
        unsafe { record::peek_all(map.as_ptr().add(at)) }
            .map_err(|message| io::Error::new(io::ErrorKind::InvalidData, message))
    }
}
