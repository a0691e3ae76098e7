//! Some hundred operations at a time: what each pass wants to know of all of them is found
//! together, and which of them matter. Most of it the compiler does for several at once. What is as
//! good as random (whose key it is, whether it failed) is never branched on.

use std::hint::select_unpredictable;

use history::{Columns, Function, NIL, Outcome};

use super::{Keys, NEVER, Part, WRITTEN};

/// How many operations are looked at together; histories of tests are short.
pub(super) const LENGTH: usize = if cfg!(test) { 8 } else { 256 };

/// How many of them are two lines of the cache.
pub(super) const GROUP: usize = if cfg!(test) { 4 } else { 16 };

/// Values from here on are looked at one by one.
const GREATEST: u64 = 1 << 30;

/// An operation that happened, or may have.
#[derive(Clone, Copy)]
pub(super) struct Row {
    /// One more than its place in the history.
    pub(super) place: u32,
    /// When it was invoked, and when it completed, if it did.
    pub(super) sent: u64,
    pub(super) done: u64,
    /// One more than the key.
    pub(super) key: u32,
    /// `WRITTEN` of a mutation, 0 of a read.
    pub(super) writes: u32,
    /// The cluster of the value that it read or wrote.
    pub(super) id: u32,
}

/// A compare-and-set.
#[derive(Clone, Copy)]
pub(super) struct Swap {
    pub(super) place: u32,
    pub(super) key: u32,
    /// The clusters of the value that it wrote and of that which it found.
    pub(super) id: u32,
    pub(super) from: u64,
}

/// Some operations of a batch: a bit each.
#[derive(Clone, Copy, Default)]
pub(super) struct Places([u64; LENGTH.div_ceil(64)]);

impl Places {
    /// In order, so many at a time.
    #[inline(always)]
    pub(super) fn groups<const SIZE: usize>(self) -> impl Iterator<Item = Group> {
        (0..LENGTH)
            .step_by(SIZE)
            .map(move |first| Group { first, places: self.0[first / 64] >> (first % 64) & (u64::MAX >> (64 - SIZE)) })
    }

    /// In order.
    #[inline(always)]
    pub(super) fn try_each(self, mut see: impl FnMut(usize) -> Option<()>) -> Option<()> {
        self.groups::<{ if LENGTH < 64 { LENGTH } else { 64 } }>().try_for_each(|group| group.try_each(&mut see))
    }
}

/// Some of these, from the `first` on.
pub(super) struct Group {
    first: usize,
    places: u64,
}

impl Group {
    #[inline(always)]
    pub(super) fn try_each(mut self, mut see: impl FnMut(usize) -> Option<()>) -> Option<()> {
        while self.places != 0 {
            see(self.first + self.places.trailing_zeros() as usize)?;
            self.places &= self.places - 1;
        }
        Some(())
    }
}

/// A column of a batch.
type Column<T> = [T; LENGTH];

/// Operations one after another.
pub(super) struct Batch {
    start: usize,
    length: usize,
    /// How many mutations happened, or may have.
    pub(super) written: u32,
    sent: Column<u64>,
    done: Column<u64>,
    key: Column<u32>,
    writes: Column<u32>,
    id: Column<u32>,
    /// Those of a part that happened or may have.
    pub(super) happened: Places,
    /// Which of these are compare-and-sets: known to have happened, and not.
    pub(super) swapped: Places,
    pub(super) unsure: Places,
    /// Mutations that failed.
    pub(super) failed: Places,
}

impl Batch {
    pub(super) fn new() -> Batch {
        let (times, numbers, none) = ([0; LENGTH], [0; LENGTH], Places::default());
        Batch {
            start: 0,
            length: 0,
            written: 0,
            sent: times,
            done: times,
            key: numbers,
            writes: numbers,
            id: numbers,
            happened: none,
            swapped: none,
            unsure: none,
            failed: none,
        }
    }

    /// The operations from `start` on, but not past the `end`. `None`: they are not in order of
    /// invocation, or one completed before that, or some value is no number of a cluster.
    #[inline(always)]
    pub(super) fn read<const CHAINS: bool>(
        &mut self,
        columns: &Columns,
        keys: &Keys,
        part: Part,
        ids: Ids,
        start: usize,
        end: usize,
    ) -> Option<()> {
        let end = (start + LENGTH).min(end);
        (self.start, self.length) = (start, end - start);
        let (function, outcome) = (&columns.function[start..end], &columns.outcome[start..end]);
        let before = start.checked_sub(1).map_or(0, |last| columns.sent[last]);
        for (own, key) in self.key.iter_mut().zip(&keys.dense[start..end]) {
            *own = part.key(*key);
        }
        for (own, function) in self.writes.iter_mut().zip(function) {
            *own = ((*function as u32 + 1) * (WRITTEN / 2)) & WRITTEN;
        }
        let is_ordered = self.take_times(before, &columns.sent[start..end], &columns.done[start..end]);
        self.pick::<CHAINS>(part, &keys.dense[start..end], function, outcome);
        (is_ordered && self.find(ids, &columns.argument[start..end], &columns.result[start..end])).then_some(())
    }

    /// Whether they are in order of invocation, and nothing completed before it was invoked.
    /// `last`: the latest invocation before them.
    #[inline(always)]
    fn take_times(&mut self, mut last: u64, sent: &[u64], done: &[u64]) -> bool {
        // Where a difference is less than 0, its highest bit is set. No time is as late as that.
        let mut wrong = 0;
        for (((own_sent, own_done), &sent), &done) in self.sent.iter_mut().zip(&mut self.done).zip(sent).zip(done) {
            wrong |= sent | sent.wrapping_sub(last) | (done & (NEVER >> 1)).wrapping_sub(sent);
            (last, *own_sent, *own_done) = (sent, sent, done);
        }
        wrong >> 63 == 0
    }

    /// Whether all values are numbers of clusters.
    #[inline(always)]
    fn find(&mut self, ids: Ids, argument: &[u64], result: &[u64]) -> bool {
        let (mut all, mut either) = (0, NIL);
        for ((id, argument), result) in self.id.iter_mut().zip(argument).zip(result) {
            // One of them is `NIL`, all ones.
            let place = (argument & result).wrapping_sub(ids.least);
            (all, either) = (all | place, either & (argument | result));
            *id = (place as u32).wrapping_add(ids.first);
        }
        either == NIL && (all < GREATEST.min(NIL - ids.least) || self.find_each(ids, argument, result))
    }

    /// The same where some values are great, or those that a key held before.
    fn find_each(&mut self, ids: Ids, argument: &[u64], result: &[u64]) -> bool {
        let mut all = 0;
        for (((id, key), argument), result) in self.id.iter_mut().zip(self.key).zip(argument).zip(result) {
            let cluster = ids.of(key, argument & result);
            (*id, all) = (cluster as u32, all | cluster);
        }
        all < 2 * GREATEST
    }

    /// The greatest cluster of a value.
    #[inline(always)]
    pub(super) fn greatest(&self) -> u32 {
        // There are vectors for the greater of signed numbers, not for that of others.
        self.id[..self.length].iter().fold(0, |greatest: i32, id| greatest.max(*id as i32)) as u32
    }

    /// Which operations are of a part, and what came of them.
    #[inline(always)]
    fn pick<const CHAINS: bool>(&mut self, part: Part, keys: &[u32], function: &[Function], outcome: &[Outcome]) {
        let mut kinds = [0; LENGTH];
        for ((kind, function), outcome) in kinds.iter_mut().zip(function).zip(outcome) {
            let (reads, swaps) = (*function == Function::Read, *function == Function::Cas);
            let (failed, unsure) = (*outcome == Outcome::Fail, *outcome == Outcome::Info);
            let is = [
                !failed & !(reads & unsure),
                swaps & !failed & !unsure,
                swaps & unsure,
                !reads & failed,
                !reads & !failed,
            ];
            *kind = (0..).zip(is).fold(0, |kind, (bit, is)| kind | u8::from(is) << bit);
        }
        if part.bits != 0 {
            for (kind, key) in kinds.iter_mut().zip(keys) {
                *kind *= u8::from(part.local(*key).is_some());
            }
        }
        (self.happened, self.failed) = (bits::<0>(&kinds), bits::<3>(&kinds));
        if CHAINS {
            (self.swapped, self.unsure) = (bits::<1>(&kinds), bits::<2>(&kinds));
        }
        self.written = bits::<4>(&kinds).0.iter().map(|places| places.count_ones()).sum();
    }

    /// An operation of a part.
    #[inline(always)]
    pub(super) fn row(&self, j: usize) -> Row {
        let at = j % LENGTH;
        let (sent, done, key) = (self.sent[at], self.done[at], self.key[at]);
        Row { place: (self.start + j) as u32 + 1, sent, done, key, writes: self.writes[at], id: self.id[at] }
    }

    /// A compare-and-set of a part.
    #[inline(always)]
    pub(super) fn swap(&self, columns: &Columns, ids: Ids, j: usize) -> Swap {
        let Row { place, key, id, .. } = self.row(j);
        Swap { place, key, id, from: ids.of(key, columns.expected[self.start + j]) }
    }
}

/// Those with this bit of their kind set.
#[inline(always)]
fn bits<const BIT: u32>(kinds: &Column<u8>) -> Places {
    const EACH: u64 = 0x0101_0101_0101_0101;
    let mut places = Places::default();
    for (at, kinds) in kinds.as_chunks::<8>().0.iter().enumerate() {
        // Moves the lowest bit of each byte to the highest one.
        let eight = (u64::from_le_bytes(*kinds) >> BIT & EACH).wrapping_mul(0x0102_0408_1020_4080) >> 56;
        places.0[at / 8] |= eight << (at % 8 * 8);
    }
    places
}

/// Which cluster is that of a value: the first ones are those of what each key held before, then
/// come all others by value.
#[derive(Clone, Copy)]
pub(super) struct Ids {
    /// The cluster of the least value.
    pub(super) first: u32,
    /// Whatever is less was written before.
    pub(super) least: u64,
}

impl Ids {
    #[inline(always)]
    pub(super) fn of(self, key: u32, value: u64) -> u64 {
        // Less than the least is more than all others.
        let place = value.wrapping_sub(self.least);
        select_unpredictable(place >= NIL - self.least, key.into(), place.saturating_add(self.first.into()))
    }
}
