//! Decodes a few hundred operations at a time for the single pass: their clusters, and bit sets of
//! those that matter. The loops vectorise, and none branches on a key or an outcome.

use std::hint::select_unpredictable;

use history::{Columns, Function, NIL, Outcome};

use super::{DenseKeys, KeyPartition, NEVER, WRITTEN};

/// The number of operations in a batch. Small in tests, whose histories are short.
pub(super) const LENGTH: usize = if cfg!(test) { 8 } else { 256 };

/// The number of operations whose 64-bit columns fill two cache lines.
pub(super) const GROUP: usize = if cfg!(test) { 4 } else { 16 };

/// Values from here on take the scalar path.
const GREATEST: u64 = 1 << 30;

/// An operation that happened, or may have.
#[derive(Clone, Copy)]
pub(super) struct Row {
    /// Its index in the history, plus 1.
    pub(super) position: u32,
    /// When it was invoked, and when it completed, if it did.
    pub(super) sent: u64,
    pub(super) done: u64,
    /// The key plus 1.
    pub(super) key: u32,
    /// `WRITTEN` for a mutation, 0 for a read.
    pub(super) writes: u32,
    /// The cluster of the value that it read or wrote.
    pub(super) id: u32,
}

/// A compare-and-set.
#[derive(Clone, Copy)]
pub(super) struct CasRow {
    pub(super) position: u32,
    pub(super) key: u32,
    /// The clusters of the value that it wrote and of its expected value.
    pub(super) id: u32,
    pub(super) from: u64,
}

/// A bit set of operations in a batch.
#[derive(Clone, Copy, Default)]
pub(super) struct OperationSet([u64; LENGTH.div_ceil(64)]);

impl OperationSet {
    /// The members in order, `SIZE` bits at a time.
    #[inline(always)]
    pub(super) fn groups<const SIZE: usize>(self) -> impl Iterator<Item = Group> {
        (0..LENGTH)
            .step_by(SIZE)
            .map(move |first| Group { first, bits_set: self.0[first / 64] >> (first % 64) & (u64::MAX >> (64 - SIZE)) })
    }

    /// Visits the members in order.
    #[inline(always)]
    pub(super) fn try_each(self, mut visit: impl FnMut(usize) -> Option<()>) -> Option<()> {
        self.groups::<{ if LENGTH < 64 { LENGTH } else { 64 } }>().try_for_each(|group| group.try_each(&mut visit))
    }
}

/// The bits of an [`OperationSet`] from `first` on.
pub(super) struct Group {
    first: usize,
    bits_set: u64,
}

impl Group {
    #[inline(always)]
    pub(super) fn try_each(mut self, mut visit: impl FnMut(usize) -> Option<()>) -> Option<()> {
        while self.bits_set != 0 {
            visit(self.first + self.bits_set.trailing_zeros() as usize)?;
            self.bits_set &= self.bits_set - 1;
        }
        Some(())
    }
}

/// A column of a batch.
type Column<T> = [T; LENGTH];

/// Consecutive operations, decoded.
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
    /// The operations of this part that took effect, or may have.
    pub(super) happened: OperationSet,
    /// The compare-and-sets among them: successful ones, and those with unknown outcome.
    pub(super) swapped: OperationSet,
    pub(super) unknown_cas: OperationSet,
    /// Mutations that failed.
    pub(super) failed: OperationSet,
}

impl Batch {
    pub(super) fn new() -> Batch {
        let times = [0; LENGTH];
        let numbers = [0; LENGTH];
        let none = OperationSet::default();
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
            unknown_cas: none,
            failed: none,
        }
    }

    /// Decodes the operations from `start`, up to `end` at most. `None`: they are not in order of
    /// invocation, one completes before its invocation, or a value has no cluster.
    #[inline(always)]
    pub(super) fn read<const CHAINS: bool>(
        &mut self,
        columns: &Columns,
        keys: &DenseKeys,
        part: KeyPartition,
        ids: ClusterIds,
        start: usize,
        end: usize,
    ) -> Option<()> {
        let end = (start + LENGTH).min(end);
        self.start = start;
        self.length = end - start;
        let function = &columns.function[start..end];
        let outcome = &columns.outcome[start..end];
        let before = start.checked_sub(1).map_or(0, |last| columns.sent[last]);
        for (slot, key) in self.key.iter_mut().zip(&keys.dense[start..end]) {
            *slot = part.key(*key);
        }
        for (slot, function) in self.writes.iter_mut().zip(function) {
            *slot = ((*function as u32 + 1) * (WRITTEN / 2)) & WRITTEN;
        }
        let is_ordered = self.copy_times(before, &columns.sent[start..end], &columns.done[start..end]);
        self.classify::<CHAINS>(part, &keys.dense[start..end], function, outcome);
        (is_ordered && self.find(ids, &columns.argument[start..end], &columns.result[start..end])).then_some(())
    }

    /// Whether the operations are in order of invocation, and none completes before its invocation.
    /// `last` is the latest invocation before them.
    #[inline(always)]
    fn copy_times(&mut self, mut last: u64, sent: &[u64], done: &[u64]) -> bool {
        // A negative difference has its top bit set; no real time is that large.
        let mut negative = 0;
        for (((own_sent, own_done), &sent), &done) in self.sent.iter_mut().zip(&mut self.done).zip(sent).zip(done) {
            negative |= sent | sent.wrapping_sub(last) | (done & (NEVER >> 1)).wrapping_sub(sent);
            last = sent;
            *own_sent = sent;
            *own_done = done;
        }
        negative >> 63 == 0
    }

    /// Maps values to clusters, and returns whether all have one.
    #[inline(always)]
    fn find(&mut self, ids: ClusterIds, argument: &[u64], result: &[u64]) -> bool {
        let mut any_bits = 0;
        let mut nil_bits = NIL;
        for ((id, argument), result) in self.id.iter_mut().zip(argument).zip(result) {
            // One of them is `NIL`, all ones.
            let position = (argument & result).wrapping_sub(ids.least);
            any_bits |= position;
            nil_bits &= argument | result;
            *id = (position as u32).wrapping_add(ids.first);
        }
        nil_bits == NIL && (any_bits < GREATEST.min(NIL - ids.least) || self.find_each(ids, argument, result))
    }

    /// The scalar version of `find`, for large values and those from before the pass.
    fn find_each(&mut self, ids: ClusterIds, argument: &[u64], result: &[u64]) -> bool {
        let mut any_bits = 0;
        for (((id, key), argument), result) in self.id.iter_mut().zip(self.key).zip(argument).zip(result) {
            let cluster = ids.for_value(key, argument & result);
            *id = cluster as u32;
            any_bits |= cluster;
        }
        any_bits < 2 * GREATEST
    }

    /// The greatest cluster of a value.
    #[inline(always)]
    pub(super) fn greatest(&self) -> u32 {
        // SSE has a signed maximum, but no unsigned one.
        self.id[..self.length].iter().fold(0, |greatest: i32, id| greatest.max(*id as i32)) as u32
    }

    /// Computes the bit sets of this part's operations, by outcome.
    #[inline(always)]
    fn classify<const CHAINS: bool>(
        &mut self,
        part: KeyPartition,
        keys: &[u32],
        function: &[Function],
        outcome: &[Outcome],
    ) {
        let mut kinds = [0; LENGTH];
        for ((kind, function), outcome) in kinds.iter_mut().zip(function).zip(outcome) {
            let reads = *function == Function::Read;
            let swaps = *function == Function::Cas;
            let failed = *outcome == Outcome::Fail;
            let unknown_cas = *outcome == Outcome::Info;
            // Bits 0 to 4: `happened`, `swapped`, `unknown_cas`, `failed`, `written`.
            let flags = [
                !failed & !(reads & unknown_cas),
                swaps & !failed & !unknown_cas,
                swaps & unknown_cas,
                !reads & failed,
                !reads & !failed,
            ];
            *kind = (0..).zip(flags).fold(0, |kind, (bit, flag)| kind | u8::from(flag) << bit);
        }
        if part.bits != 0 {
            for (kind, key) in kinds.iter_mut().zip(keys) {
                *kind *= u8::from(part.local(*key).is_some());
            }
        }
        self.happened = bits::<0>(&kinds);
        self.failed = bits::<3>(&kinds);
        if CHAINS {
            self.swapped = bits::<1>(&kinds);
            self.unknown_cas = bits::<2>(&kinds);
        }
        self.written = bits::<4>(&kinds).0.iter().map(|bits_set| bits_set.count_ones()).sum();
    }

    /// Operation `j` of the batch.
    #[inline(always)]
    pub(super) fn row(&self, j: usize) -> Row {
        let at = j % LENGTH;
        let sent = self.sent[at];
        let done = self.done[at];
        let key = self.key[at];
        Row { position: (self.start + j) as u32 + 1, sent, done, key, writes: self.writes[at], id: self.id[at] }
    }

    /// Operation `j` of the batch, which is a compare-and-set.
    #[inline(always)]
    pub(super) fn swap(&self, columns: &Columns, ids: ClusterIds, j: usize) -> CasRow {
        let Row { position, key, id, .. } = self.row(j);
        CasRow { position, key, id, from: ids.for_value(key, columns.expected[self.start + j]) }
    }
}

/// The operations whose kind has `BIT` set.
#[inline(always)]
fn bits<const BIT: u32>(kinds: &Column<u8>) -> OperationSet {
    const EACH: u64 = 0x0101_0101_0101_0101;
    let mut bits_set = OperationSet::default();
    for (at, kinds) in kinds.as_chunks::<8>().0.iter().enumerate() {
        // Moves the lowest bit of each byte to the highest one.
        let eight = (u64::from_le_bytes(*kinds) >> BIT & EACH).wrapping_mul(0x0102_0408_1020_4080) >> 56;
        bits_set.0[at / 8] |= eight << (at % 8 * 8);
    }
    bits_set
}

/// Maps values to clusters: each key's earlier value comes first, then all others by value.
#[derive(Clone, Copy)]
pub(super) struct ClusterIds {
    /// The cluster of the least value.
    pub(super) first: u32,
    /// Smaller values were written before the pass.
    pub(super) least: u64,
}

impl ClusterIds {
    #[inline(always)]
    pub(super) fn for_value(self, key: u32, value: u64) -> u64 {
        // A value below `least` wraps around to a huge one.
        let position = value.wrapping_sub(self.least);
        select_unpredictable(position >= NIL - self.least, key.into(), position.saturating_add(self.first.into()))
    }
}
