//! Group commit for a node's writes. A separate thread syncs, so that the event loop keeps running
//! meanwhile.
//!
//! The loop collects the writes of one round of inputs and submits them. The thread takes
//! everything submitted since its last sync, makes it durable with one sync, and wakes the loop.
//! The next group accumulates during the sync.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;
use std::{io, mem};

use base::{Bytes, Time};
use proto::{Barrier, DiskWrite};
use rustix::event::{EventfdFlags, eventfd};
use rustix::fd::{AsFd, BorrowedFd, OwnedFd};

use crate::host::log::{Batch, Log, LogCounters};

/// With this many bytes submitted but not durable, the loop waits for the disk. This bounds memory.
const MAX_UNSYNCED_BYTES: usize = 64 << 20;

/// Whether and how writes are made durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Disk {
    /// Each group of writes is synced at once.
    Durable,
    /// Writes stay in the process's memory, and are written and synced only at this interval.
    /// Barriers wait for that. A kill loses the rest, like a power cut, without needing root.
    Volatile {
        /// The time between syncs.
        sync_every: Duration,
    },
}

/// The event loop's handle on the disk thread.
pub(crate) struct DiskWriter {
    mode: Disk,
    /// The writes of this round.
    pending: Batch,
    /// The barrier of the last write.
    written: Barrier,
    /// The last barrier that was reported to the loop.
    reported: Barrier,
    /// When a volatile disk syncs next.
    sync_at: Option<Time>,
    shared: Arc<SyncChannel>,
    thread: Option<JoinHandle<()>>,
}

struct SyncChannel {
    state: Mutex<SyncState>,
    work: Condvar,
    /// Signalled after each sync, and on failure.
    done: OwnedFd,
    durable: AtomicU64,
}

#[derive(Default)]
struct SyncState {
    submitted: Batch,
    written: Barrier,
    /// Bytes that the thread is making durable now.
    syncing: usize,
    counters: LogCounters,
    failed: Option<String>,
    /// Whether the loop is blocked by back-pressure.
    waiting: bool,
    closing: bool,
}

impl DiskWriter {
    /// Starts the thread that owns `log`.
    pub fn start(log: Log, mode: Disk) -> io::Result<Self> {
        let shared = Arc::new(SyncChannel {
            state: Mutex::default(),
            work: Condvar::new(),
            done: eventfd(0, EventfdFlags::NONBLOCK | EventfdFlags::CLOEXEC)?,
            durable: AtomicU64::new(0),
        });
        let channel = Arc::clone(&shared);
        let thread = base::thread::Builder::named("disk").spawn(move || channel.serve(log))?;
        Ok(DiskWriter {
            mode,
            pending: Batch::new(),
            written: Barrier::NONE,
            reported: Barrier::NONE,
            sync_at: None,
            shared,
            thread: Some(thread),
        })
    }

    /// Becomes readable when [`poll`](Self::poll) has a result. Watch it edge-triggered, because it
    /// is never read.
    pub fn sync_event(&self) -> BorrowedFd<'_> {
        self.shared.done.as_fd()
    }

    /// Adds a write to this round.
    pub fn push(&mut self, write: &DiskWrite, barrier: Barrier) {
        self.pending.push(write);
        self.written = barrier;
    }

    /// Adds records to this round. `barrier` is that of the last one.
    pub fn append(&mut self, records: &[Bytes], barrier: Barrier) {
        records.iter().for_each(|record| self.pending.push(&DiskWrite::Append(record.clone())));
        self.written = barrier;
    }

    /// Submits the pending writes, unless a volatile disk's interval has not elapsed.
    pub fn submit(&mut self, now: Time) {
        if self.pending.is_empty() {
            return;
        }
        if let Disk::Volatile { sync_every } = self.mode {
            let at = *self.sync_at.get_or_insert(now + sync_every);
            if now < at {
                return;
            }
            self.sync_at = None;
        }
        self.submit_now();
    }

    /// When [`submit`](Self::submit) must be called next.
    pub fn deadline(&self) -> Option<Time> {
        self.sync_at
    }

    /// The durable barrier, if it has advanced. A disk error is permanent.
    pub fn poll(&mut self) -> Result<Option<Barrier>, String> {
        let durable = Barrier(self.shared.durable.load(Ordering::Acquire));
        if durable == Barrier(u64::MAX) {
            return Err(self.shared.lock().failed.clone().unwrap_or_default());
        }
        Ok((durable > mem::replace(&mut self.reported, durable)).then_some(durable))
    }

    /// The last barrier that was reported to the loop.
    pub fn durable(&self) -> Barrier {
        self.reported
    }

    pub fn counters(&self) -> LogCounters {
        self.shared.lock().counters
    }

    fn submit_now(&mut self) {
        let mut state = self.shared.lock();
        while state.submitted.size() + state.syncing > MAX_UNSYNCED_BYTES && state.failed.is_none() {
            state.waiting = true;
            state = self.shared.work.wait(state).unwrap_or_else(PoisonError::into_inner);
        }
        state.submitted.absorb(&mut self.pending);
        state.written = self.written;
        let idle = state.syncing == 0;
        drop(state);
        if idle {
            self.shared.work.notify_all();
        }
    }
}

/// A graceful stop syncs all writes. Only a kill loses some.
impl Drop for DiskWriter {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            self.submit_now();
        }
        self.shared.lock().closing = true;
        self.shared.work.notify_all();
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

impl SyncChannel {
    fn lock(&self) -> MutexGuard<'_, SyncState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The disk thread. It commits submitted writes until it is closed or the disk fails.
    fn serve(&self, mut log: Log) {
        let mut batch = Batch::new();
        while let Some(barrier) = self.take(&mut batch) {
            let outcome = log.commit(&mut batch);
            let mut state = self.lock();
            state.syncing = 0;
            state.counters = log.counters();
            state.failed = outcome.err().map(|error| error.to_string());
            let durable = if state.failed.is_some() { u64::MAX } else { barrier.0 };
            self.durable.store(durable, Ordering::Release);
            let waiting = mem::take(&mut state.waiting);
            let failed = state.failed.is_some();
            drop(state);
            if waiting {
                self.work.notify_all();
            }
            let _ = rustix::io::write(&self.done, &1u64.to_ne_bytes());
            if failed {
                return;
            }
        }
    }

    /// Waits for submitted writes and takes them all. Returns `None` after closing.
    fn take(&self, batch: &mut Batch) -> Option<Barrier> {
        let mut state = self.lock();
        while state.submitted.is_empty() {
            if state.closing {
                return None;
            }
            state = self.work.wait(state).unwrap_or_else(PoisonError::into_inner);
        }
        batch.absorb(&mut state.submitted);
        state.syncing = batch.size();
        Some(state.written)
    }
}
