//! A priority queue for tens to hundreds of events, which sorts as late as possible.
//!
//! New events are appended unsorted. When the next event is needed, the earliest few are selected
//! and sorted. Scanning all events once per few pops costs about half as much as inserting each
//! into a sorted list or a heap, because it has no unpredictable branches. This is the last stage
//! of a ladder queue ("Ladder queue: an O(1) priority queue structure for large-scale discrete
//! event simulation", Tang, Goh & Thng, ACM TOMACS 2005).

use std::cmp::Reverse;

use crate::event::PackedEvent;

/// An event and its sort key. 16 bytes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Entry {
    /// A time below 2^32 ns, then the tie-breaker.
    pub(super) key: u64,
    pub(super) event: PackedEvent,
}

/// Invariant: keys below `bound` are in `front`, and all others in `rest`.
#[derive(Clone)]
pub(super) struct LadderQueue {
    /// Sorted, with the next event last.
    front: Vec<Entry>,
    /// Unsorted.
    rest: Vec<Entry>,
    /// Scratch space for `refill`.
    picked: Vec<Entry>,
    bound: u64,
    /// The least key of `rest`.
    min_key: u64,
    /// Each refill selects a key range of width 2^`range_bits`, adapted to the last batch's size.
    range_bits: u32,
}

/// The initial key range of a refill: about a millisecond.
const INITIAL_RANGE_BITS: u32 = 32 + 20;

impl LadderQueue {
    pub(super) fn new() -> Self {
        LadderQueue {
            front: Vec::new(),
            rest: Vec::new(),
            picked: Vec::new(),
            bound: 0,
            min_key: u64::MAX,
            range_bits: INITIAL_RANGE_BITS,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.front.len() + self.rest.len()
    }

    #[inline]
    pub(super) fn push(&mut self, entry: Entry) {
        if entry.key >= self.bound {
            self.min_key = self.min_key.min(entry.key);
            self.rest.push(entry);
        } else {
            let index = self.front.partition_point(|other| other.key > entry.key);
            self.front.insert(index, entry);
        }
    }

    /// Initializes an empty queue with these events.
    pub(super) fn begin(&mut self, entries: impl Iterator<Item = Entry>) {
        self.bound = 0;
        self.min_key = u64::MAX;
        entries.for_each(|entry| self.push(entry));
    }

    /// The next event.
    #[inline]
    pub(super) fn next(&mut self) -> Option<Entry> {
        self.front.last().copied().or_else(|| self.refill())
    }

    /// Removes the event that [`next`](Self::next) returned.
    #[inline]
    pub(super) fn remove_next(&mut self) {
        self.front.pop();
    }

    /// Empties the queue, and returns its events in order.
    pub(super) fn take(&mut self) -> Vec<Entry> {
        let LadderQueue { mut front, rest, .. } = std::mem::replace(self, LadderQueue::new());
        front.extend(rest);
        front.sort_unstable_by_key(|entry| entry.key);
        front
    }

    /// Moves the earliest events from `rest` to `front`. To avoid branches, each event is written
    /// to both lists, and only one length advances.
    #[inline(never)]
    fn refill(&mut self) -> Option<Entry> {
        let filler = *self.rest.first()?;
        let count = self.rest.len();
        let bound = self.min_key + (1 << self.range_bits);
        if self.picked.len() < count {
            self.picked.resize(2 * count, filler);
        }
        let mut picked = 0;
        let mut kept = 0;
        let mut min_key = u64::MAX;
        for index in 0..count {
            let entry = self.rest[index];
            let stays = entry.key >= bound;
            self.picked[picked] = entry;
            self.rest[kept] = entry;
            picked += usize::from(!stays);
            kept += usize::from(stays);
            min_key = min_key.min(if stays { entry.key } else { u64::MAX });
        }
        self.rest.truncate(kept);
        self.front.extend_from_slice(&self.picked[..picked]);
        self.bound = bound;
        self.min_key = min_key;
        self.adapt(picked, count);
        sort(&self.picked[..picked], &mut self.front);
        self.front.last().copied()
    }

    /// Selecting k of n events costs n/k each and sorting them about k/4, so the best k is 2√n.
    fn adapt(&mut self, picked: usize, count: usize) {
        let square = picked * picked;
        if square < 2 * count {
            self.range_bits = (self.range_bits + 1).min(60);
        } else if square > 8 * count {
            self.range_bits = (self.range_bits - 1).max(32);
        }
    }
}

/// Sorts `entries` into `sorted`, which starts as a copy, with the next event last. Small batches
/// use a branch-free rank sort.
#[expect(
    clippy::needless_range_loop,
    reason = "iterators are vectorised, which takes three times as long where there is no instruction for it"
)]
#[inline(always)]
fn sort(entries: &[Entry], sorted: &mut [Entry]) {
    if entries.len() > 32 {
        return sorted.sort_unstable_by_key(|entry| Reverse(entry.key));
    }
    for (index, entry) in entries.iter().enumerate() {
        let mut rank = 0;
        for other in 0..index {
            rank += usize::from(entries[other].key >= entry.key);
        }
        for other in index + 1..entries.len() {
            rank += usize::from(entries[other].key > entry.key);
        }
        sorted[rank] = *entry;
    }
}
