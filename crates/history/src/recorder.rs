//! Writes one record per operation. The record is claimed before the request is sent, and completed
//! in place.
//!
//! Each load thread has its own recorder, so there are no locks. A claimed record survives a `kill
//! -9` of the process, because the pages of a shared file mapping belong to the kernel. It does not
//! survive a power cut, because nothing is synced.
//!
//! A store must never cause a page fault on the load thread, because that would delay the load
//! generator. The first store to a file page faults, as does the first store after writeback. On
//! ext4 such a fault may wait for a journal commit, and the nodes under test cause many of those. A
//! background thread therefore creates the next segment while the current one fills, and keeps
//! touching the pages around the writer's position, so that it takes the faults instead. Segments
//! are reserved with `fallocate` but not zeroed, so each byte is written to disk once.

use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, TryRecvError, TrySendError, sync_channel};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use base::{Time, io_error};
use memmap2::MmapRaw;

use crate::bodies::BodyWriter;
use crate::datum::Datum;
use crate::invocation::Answer;
use crate::operation::{Claim, Completion, Request};
use crate::record::{self, Status};
use crate::responses::ResponseWriter;
use crate::segment::{ClockDomain, HEADER_SIZE, Header, Segment};
use crate::tail::{CloseGuard, Tail};

/// Records of the first, the second and every later segment: short runs stay small, long ones
/// switch rarely.
const CAPACITIES: [usize; 3] = [(4 << 20) / record::SIZE, (16 << 20) / record::SIZE, (64 << 20) / record::SIZE];

const PAGE: usize = 4096;

/// The position of a claimed record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Slot {
    segment: u32,
    index: u32,
}

/// The writer of one engine thread.
#[derive(Debug)]
pub struct Recorder {
    segments: Vec<Segment>,
    /// The number of records used in the last segment.
    used: usize,
    factory: SegmentFactory,
    shared: Arc<WriterPosition>,
    /// The background thread, and the segments that it has created.
    prefaulter: Option<(JoinHandle<()>, Receiver<io::Result<Segment>>)>,
    stalls: u64,
    failure: Option<io::Error>,
    /// Keeps tails from reading the part that is truncated at the end.
    gate: Arc<CloseGuard>,
    dir: PathBuf,
    writer: u16,
    /// Records go here after a failure, so that callers need no error path. They are lost, and
    /// [`Recorder::failure`] reports that.
    scratch: Box<Scratch>,
    bodies: BodyWriter,
    responses: ResponseWriter,
}

#[derive(Debug)]
#[repr(C, align(64))]
struct Scratch([u8; record::SIZE]);

const SCRATCH: Slot = Slot { segment: u32::MAX, index: 0 };

/// The state shared by the writer and the background thread.
#[derive(Debug, Default)]
struct WriterPosition {
    /// The segment number (high half) and its number of used records (low half).
    position: AtomicU64,
    stop: AtomicBool,
}

impl Recorder {
    /// Creates a recorder in `dir`, a run's `history` folder, which is created if missing. Each
    /// recorder of a run needs its own `writer` number.
    pub fn create(dir: &Path, writer: u16, clock: &ClockDomain) -> io::Result<Recorder> {
        let mut recorder = Recorder::for_virtual_time(dir, writer, clock)?;
        let (sender, next) = sync_channel(1);
        let mut background = Prefaulter {
            factory: recorder.factory.clone(),
            shared: Arc::clone(&recorder.shared),
            maps: vec![recorder.segments[0].map()],
            released: 0,
            tick: 0,
        };
        background.touch_around(0, 0);
        let thread =
            base::thread::Builder::named(format!("record-ahead-{writer}")).spawn(move || background.run(&sender))?;
        recorder.prefaulter = Some((thread, next));
        Ok(recorder)
    }

    /// As [`create`](Self::create), without the background thread: a page fault takes no virtual time.
    pub fn for_virtual_time(dir: &Path, writer: u16, clock: &ClockDomain) -> io::Result<Recorder> {
        std::fs::create_dir_all(dir).map_err(|error| io_error::at(dir, error))?;
        let factory =
            SegmentFactory { dir: dir.to_owned(), header: Header { writer, segment: 0, clock: clock.clone() } };
        Ok(Recorder {
            segments: vec![factory.create(0)?],
            used: 0,
            factory,
            shared: Arc::default(),
            prefaulter: None,
            stalls: 0,
            failure: None,
            gate: Arc::default(),
            dir: dir.to_owned(),
            writer,
            scratch: Box::new(Scratch([0; record::SIZE])),
            bodies: BodyWriter::new(dir, writer),
            responses: ResponseWriter::new(dir, writer),
        })
    }

    /// A reader for following the records from another thread. It costs this recorder nothing.
    pub fn tail(&self) -> Tail {
        Tail::new(&self.dir, self.writer, Arc::clone(&self.gate))
    }

    /// Records an operation that is about to be sent. If assize crashes after this, the operation
    /// reads as `info`.
    #[inline]
    pub fn claim(&mut self, claim: &Claim) -> Slot {
        // SAFETY: see `put`.
        self.put(|address| unsafe { record::write_claim(address, claim, Status::Claimed) })
    }

    /// Like [`claim`](Self::claim), with a non-numeric argument in `body`, or nil.
    #[inline]
    pub fn claim_with(&mut self, claim: &Claim, body: &Datum) -> Slot {
        if body.is_nil() { self.claim(claim) } else { self.claim_body(claim, body) }
    }

    fn claim_body(&mut self, claim: &Claim, body: &Datum) -> Slot {
        let Some(argument) = self.put_body(body) else { return self.claim(claim) };
        let claim = Claim { request: Request { argument, ..claim.request }, ..*claim };
        // SAFETY: see `put`.
        self.put(|address| unsafe { record::write_claim_of_body(address, &claim, Status::Claimed) })
    }

    /// Writes a body and returns its offset. If that fails, it returns `None` and the recorder has
    /// failed.
    fn put_body(&mut self, body: &Datum) -> Option<u64> {
        self.bodies.put(body).map_err(|error| _ = self.failure.get_or_insert(error)).ok()
    }

    /// Records an operation that was still queued at its deadline. Checkers ignore it, and
    /// measurements count it as unavailable.
    pub fn never_sent(&mut self, claim: &Claim) {
        // SAFETY: see `put`.
        self.put(|address| unsafe { record::write_claim(address, claim, Status::NeverSent) });
    }

    /// Credits a claimed operation to another node, after a redirect. Call it before
    /// [`complete`](Recorder::complete).
    pub fn set_node(&mut self, slot: Slot, node: base::NodeId) {
        if slot != SCRATCH {
            let address = self.segments[slot.segment as usize].record_address(slot.index as usize);
            // SAFETY: as in `complete`.
            unsafe { record::write_node(address, node) }
        }
    }

    /// Records the outcome of a claimed operation. `done` is not kept for `info`, which stays open
    /// for ever.
    #[inline]
    pub fn complete(&mut self, slot: Slot, done: Time, completion: Completion) {
        // After a failure, later operations are not recorded, so a pending operation may have read
        // an unrecorded write. It stays `info`, which keeps the recorded history self-contained.
        if slot == SCRATCH || self.failure.is_some() {
            return;
        }
        let address = self.segments[slot.segment as usize].record_address(slot.index as usize);
        // SAFETY: `address` is a record of a mapped segment that this recorder alone writes; the slot
        // was claimed.
        unsafe { record::write_completion(address, done, &completion) }
    }

    /// Like [`complete`](Self::complete), for a result that may have a body.
    #[inline]
    pub fn complete_with(&mut self, slot: Slot, done: Time, answer: &Answer) {
        if answer.body.is_nil() || slot == SCRATCH {
            return self.complete(slot, done, answer.completion);
        }
        let Some(result) = self.put_body(&answer.body) else { return };
        let address = self.segments[slot.segment as usize].record_address(slot.index as usize);
        // SAFETY: as in `complete`.
        unsafe { record::write_completion_of_body(address, done, &Completion { result, ..answer.completion }) }
    }

    /// Keeps one line of what the server answered to an operation, within a budget.
    pub fn quote(&mut self, process: u32, sent: Time, text: &str) {
        self.responses.put(process, sent, text);
    }

    /// Why records are being lost (a full disk, say). The run must not be trusted then.
    pub fn failure(&self) -> Option<&io::Error> {
        self.failure.as_ref()
    }

    /// How often the writer had to wait for a new segment. Each wait delays the load generator.
    pub fn stalls(&self) -> u64 {
        self.stalls
    }

    /// Operations recorded so far.
    pub fn recorded(&self) -> u64 {
        let full = self.segments.len().saturating_sub(1);
        self.segments[..full].iter().map(|segment| segment.capacity as u64).sum::<u64>() + self.used as u64
    }

    /// Finishes the records and frees the reserved space. Dropping does the same, but cannot report
    /// errors.
    pub fn finish(mut self) -> io::Result<u64> {
        let recorded = self.recorded();
        self.close()?;
        self.failure.take().map_or(Ok(recorded), Err)
    }

    /// Calls `write` with the address of the next record. The address is 64-byte aligned and inside
    /// the mapping. No other thread touches it, except for compare-exchanges of status bytes that
    /// change nothing.
    #[inline]
    fn put(&mut self, write: impl Fn(*mut u8)) -> Slot {
        let mut segment = &self.segments[self.segments.len() - 1];
        if self.used == segment.capacity {
            if !self.advance() {
                write(self.scratch.0.as_mut_ptr());
                return SCRATCH;
            }
            segment = &self.segments[self.segments.len() - 1];
        }
        let index = self.used;
        write(segment.record_address(index));
        self.used += 1;
        let slot = Slot { segment: (self.segments.len() - 1) as u32, index: index as u32 };
        self.shared.position.store(u64::from(slot.segment) << 32 | self.used as u64, Ordering::Relaxed);
        slot
    }

    #[cold]
    fn advance(&mut self) -> bool {
        if self.failure.is_some() {
            return false;
        }
        match self.next_segment() {
            Ok(segment) => {
                self.segments.push(segment);
                self.used = 0;
            }
            Err(error) => self.failure = Some(error),
        }
        self.failure.is_none()
    }

    fn next_segment(&mut self) -> io::Result<Segment> {
        let Some((_, created)) = &self.prefaulter else {
            self.segments.last().map(Segment::map).iter().for_each(|full| release(full, full.len()));
            return self.factory.create(self.segments.len() as u32);
        };
        let next = created.try_recv().or_else(|error| {
            self.stalls += u64::from(error == TryRecvError::Empty);
            created.recv()
        });
        next.unwrap_or_else(|_| Err(io::Error::other("the thread that creates segments died")))
    }

    fn close(&mut self) -> io::Result<()> {
        if self.shared.stop.swap(true, Ordering::Relaxed) {
            return Ok(());
        }
        let _closed = self.gate.close();
        if let Some((thread, created)) = self.prefaulter.take() {
            thread.thread().unpark();
            let _ = thread.join();
            for unused in created.try_iter().flatten() {
                std::fs::remove_file(&unused.path)?;
            }
        }
        self.segments.pop().map_or(Ok(()), |last| last.close(self.used))
    }
}

impl Drop for Recorder {
    fn drop(&mut self) {
        let _ = self.close();
    }
}

/// Creates the segments of one writer.
#[derive(Clone, Debug)]
struct SegmentFactory {
    dir: PathBuf,
    header: Header,
}

impl SegmentFactory {
    fn create(&self, segment: u32) -> io::Result<Segment> {
        let capacity = CAPACITIES[(segment as usize).min(CAPACITIES.len() - 1)];
        let header = Header { segment, ..self.header.clone() };
        Segment::create(&self.dir, &header, capacity)
            .map_err(|error| io_error::at(&self.dir.join(header.file_name()), error))
    }
}

/// The pages kept writable ahead of the writer. 2 MiB per tick allow 3 million operations a second.
const NEAR_PAGES: usize = 512;
/// Pages behind the writer, where operations may still be pending. They are touched once per
/// `SLOW_TICKS`.
const BEHIND_PAGES: usize = 4096;
const TICK: Duration = Duration::from_millis(10);
const SLOW_TICKS: u64 = 100;

struct Prefaulter {
    factory: SegmentFactory,
    shared: Arc<WriterPosition>,
    maps: Vec<Arc<MmapRaw>>,
    /// How many segments, from the first, are no longer touched.
    released: usize,
    tick: u64,
}

impl Prefaulter {
    fn run(&mut self, sender: &SyncSender<io::Result<Segment>>) {
        let mut spare_segment = None;
        while !self.shared.stop.load(Ordering::Relaxed) {
            let position = self.shared.position.load(Ordering::Relaxed);
            let segment = (position >> 32) as usize;
            let used = position as u32 as usize;
            // At most one segment is in the channel, and one more waits here.
            if spare_segment.is_none() && self.maps.len() <= segment + 1 {
                let created = self.factory.create(self.maps.len() as u32);
                if let Ok(created) = &created {
                    self.maps.push(created.map());
                    self.touch_around(self.maps.len() - 1, 0);
                }
                spare_segment = Some(created);
            }
            if let Some(created) = spare_segment.take() {
                match sender.try_send(created) {
                    Err(TrySendError::Full(created)) => spare_segment = Some(created),
                    Err(TrySendError::Disconnected(_)) => return,
                    Ok(()) => {}
                }
            }
            self.touch_around(segment, used);
            self.release_behind(segment, used);
            self.tick += 1;
            thread::park_timeout(TICK);
        }
        // A segment that was created but never handed over has no owner.
        if let Some(Ok(segment)) = spare_segment {
            let _ = std::fs::remove_file(segment.path);
        }
    }

    /// Releases the pages that [`touch_around`](Self::touch_around) no longer touches.
    fn release_behind(&mut self, segment: usize, used: usize) {
        let page = (HEADER_SIZE + used * record::SIZE) / PAGE;
        let first_touched = if page < BEHIND_PAGES { segment.saturating_sub(1) } else { segment };
        self.maps.iter().take(first_touched).skip(self.released).for_each(|map| release(map, map.len()));
        self.released = self.released.max(first_touched);
        if self.tick.is_multiple_of(SLOW_TICKS)
            && let Some(map) = self.maps.get(segment)
        {
            release(map, page.saturating_sub(BEHIND_PAGES) * PAGE);
        }
    }

    /// Keeps the pages around the writer's position writable.
    fn touch_around(&self, segment: usize, used: usize) {
        let Some(map) = self.maps.get(segment) else { return };
        let page = (HEADER_SIZE + used * record::SIZE) / PAGE;
        let is_slow_tick = self.tick.is_multiple_of(SLOW_TICKS);
        let behind = if is_slow_tick { BEHIND_PAGES } else { 1 };
        touch(map, page.saturating_sub(behind)..page + NEAR_PAGES);
        if is_slow_tick && segment > 0 && page < BEHIND_PAGES {
            let previous = &self.maps[segment - 1];
            let end = previous.len() / PAGE;
            touch(previous, end.saturating_sub(BEHIND_PAGES - page)..end);
        }
    }
}

/// Releases the first `length` bytes of a segment, so that resident memory does not grow with the run.
/// A late completion faults its page in again.
fn release(map: &MmapRaw, length: usize) {
    // SAFETY: the mapping is shared, so the data stays in the file; only the page table entries are
    // dropped.
    let _ = unsafe { map.unchecked_advise_range(memmap2::UncheckedAdvice::DontNeed, 0, length) };
}

/// Stores to pages of records without changing them. Skips the header and pages past the end.
fn touch(map: &MmapRaw, pages: Range<usize>) {
    for page in pages.start.max(1)..pages.end.min(map.len() / PAGE) {
        let status = map.as_mut_ptr().wrapping_add(page * PAGE + record::SIZE - 1).cast::<AtomicU8>();
        // SAFETY: the byte is inside the mapping, which `map` keeps alive. It is the status of a
        // record, which the writer accesses atomically only; exchanging 0 for 0 is a store to the
        // page that changes no record.
        let status = unsafe { &*status };
        let _ = status.compare_exchange(0, 0, Ordering::Relaxed, Ordering::Relaxed);
    }
}
