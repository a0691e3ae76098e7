//! One toxic on one stream.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use base::{Rng, Time};

use super::{ActiveToxic, StreamItem, ToxicKind};

/// What Toxiproxy reads at once.
const CHUNK_BYTES: usize = 32 << 10;
/// Toxiproxy's `latency` holds this much.
const MAX_DELAYED_BYTES: usize = 1024 * CHUNK_BYTES;
/// Stands for the buffer of a proxy's socket.
const MAX_HELD_BYTES: usize = 256 << 10;
/// Without any pause the receiver would read all slices at once.
const MIN_SLICE_DELAY: Duration = Duration::from_micros(20);
/// Under a low rate, data is split so that some arrives this often.
const PORTIONS_PER_SECOND: u64 = 10;

#[derive(Debug)]
pub(super) struct ToxicStage {
    pub active: Arc<ActiveToxic>,
    /// The data in `queue`.
    pub held_bytes: usize,
    /// Each item with the earliest time at which it leaves.
    queue: VecDeque<(Time, StreamItem)>,
    /// No item leaves before this.
    busy_until: Time,
    /// All data that it has taken.
    seen_bytes: u64,
    /// It has decided to end the connection, and takes nothing more.
    is_cut: bool,
    is_counted: bool,
    rng: Rng,
}

impl ToxicStage {
    pub fn new(now: Time, active: Arc<ActiveToxic>, rng: Rng) -> ToxicStage {
        let mut stage = ToxicStage {
            active,
            held_bytes: 0,
            queue: VecDeque::new(),
            busy_until: now,
            seen_bytes: 0,
            is_cut: false,
            is_counted: false,
            rng,
        };
        if let ToxicKind::Timeout(timeout) = stage.kind() {
            stage.restart_timeout(now, timeout);
        }
        stage
    }

    pub fn push(&mut self, now: Time, item: StreamItem) {
        if self.is_cut {
            return;
        }
        self.count_hit();
        match (self.kind(), item) {
            (ToxicKind::ResetPeer(delay), _) => self.cut(now + delay, StreamItem::Reset),
            (_, StreamItem::Data(bytes)) => self.push_data(now, bytes),
            (ToxicKind::SlowClose(delay), end) => self.enqueue(now + delay, end),
            (ToxicKind::Timeout(_), end) => self.queue.push_front((now, end)),
            (_, end) => self.enqueue(now, end),
        }
    }

    pub fn next_due(&self) -> Option<Time> {
        let (earliest, item) = self.queue.front()?;
        let start = self.busy_until.max(*earliest);
        match (self.kind(), item) {
            (ToxicKind::Bandwidth(rate), StreamItem::Data(bytes)) => {
                let length = bytes.len().min(portion_bytes(rate)) as u64;
                Some(start + Duration::from_nanos((length * 1_000_000_000).checked_div(rate)?))
            }
            _ => Some(start),
        }
    }

    pub fn pop(&mut self, now: Time) -> Option<StreamItem> {
        let due = self.next_due().filter(|due| *due <= now)?;
        self.count_hit();
        match self.kind() {
            ToxicKind::Bandwidth(rate) => {
                self.split_first(portion_bytes(rate));
                self.busy_until = due;
            }
            ToxicKind::Slicer { size, variation, delay } => {
                self.slice_first(size.into(), variation.into());
                self.busy_until = now + delay.max(MIN_SLICE_DELAY);
            }
            _ => {}
        }
        let (_, item) = self.queue.pop_front()?;
        self.held_bytes -= item.data_bytes();
        Some(item)
    }

    pub fn is_full(&self) -> bool {
        match self.kind() {
            ToxicKind::Latency { .. } => self.held_bytes >= MAX_DELAYED_BYTES,
            _ => self.held_bytes >= MAX_HELD_BYTES,
        }
    }

    /// What passes on when the toxic is removed. A stream with a gap must not go on.
    pub fn into_items(self) -> Vec<StreamItem> {
        match self.kind() {
            ToxicKind::Timeout(_) if self.seen_bytes > 0 => vec![StreamItem::Reset],
            ToxicKind::Timeout(_) => Vec::new(),
            _ => self.queue.into_iter().map(|(_, item)| item).collect(),
        }
    }

    fn push_data(&mut self, now: Time, mut bytes: Vec<u8>) {
        let offset = self.seen_bytes;
        self.seen_bytes += bytes.len() as u64;
        match self.kind() {
            ToxicKind::Latency { delay, jitter } => {
                let delay = (delay + self.rng.duration(Duration::ZERO..=2 * jitter)).saturating_sub(jitter);
                self.enqueue(now + delay, StreamItem::Data(bytes));
            }
            ToxicKind::Timeout(timeout) => self.restart_timeout(now, timeout),
            ToxicKind::LimitData(limit) if self.seen_bytes >= limit => {
                bytes.truncate((limit - offset) as usize);
                self.enqueue_chunks(now, &bytes);
                self.cut(now, StreamItem::Close);
            }
            ToxicKind::Slicer { .. } => self.join_or_enqueue(now, &bytes),
            _ => self.enqueue_chunks(now, &bytes),
        }
    }

    /// The size of packets must not limit that of slices.
    fn join_or_enqueue(&mut self, now: Time, bytes: &[u8]) {
        match self.queue.back_mut() {
            Some((_, StreamItem::Data(last))) if last.len() + bytes.len() <= CHUNK_BYTES => {
                last.extend(bytes);
                self.held_bytes += bytes.len();
            }
            _ => self.enqueue_chunks(now, bytes),
        }
    }

    fn enqueue_chunks(&mut self, now: Time, bytes: &[u8]) {
        for chunk in bytes.chunks(CHUNK_BYTES) {
            self.enqueue(now, StreamItem::Data(chunk.to_vec()));
        }
    }

    fn enqueue(&mut self, earliest: Time, item: StreamItem) {
        self.held_bytes += item.data_bytes();
        self.queue.push_back((earliest, item));
    }

    fn cut(&mut self, at: Time, item: StreamItem) {
        self.is_cut = true;
        self.enqueue(at, item);
    }

    fn restart_timeout(&mut self, now: Time, timeout: Duration) {
        if !timeout.is_zero() {
            self.queue = [(now + timeout, StreamItem::Reset)].into();
        }
    }

    fn slice_first(&mut self, size: u64, variation: u64) {
        while let Some(length) = self.queue.front().map(|(_, item)| item.data_bytes() as u64)
            && length > (size + variation).max(1)
        {
            let middle = (length / 2 + self.rng.within(0..=2 * variation)).saturating_sub(variation);
            self.split_first(middle.clamp(1, length - 1) as usize);
        }
    }

    /// Leaves at most `length` bytes in the first item.
    fn split_first(&mut self, length: usize) {
        if let Some((earliest, StreamItem::Data(bytes))) = self.queue.front_mut()
            && length < bytes.len()
        {
            let rest = (*earliest, StreamItem::Data(bytes.split_off(length)));
            self.queue.insert(1, rest);
        }
    }

    fn count_hit(&mut self) {
        if !std::mem::replace(&mut self.is_counted, true) {
            self.active.hits.fetch_add(1, Ordering::Relaxed);
        }
    }

    fn kind(&self) -> ToxicKind {
        self.active.toxic.kind
    }
}

fn portion_bytes(rate: u64) -> usize {
    (rate / PORTIONS_PER_SECOND).clamp(1, CHUNK_BYTES as u64) as usize
}
