//! Verifies registers with unique values by finding and replaying an order of each key's values.
//!
//! A key is linearizable if, in that order, no operation on a value completed before one on an
//! earlier value was invoked, no read completed before its mutation was invoked, and every
//! compare-and-set found the previous value. (Order the operations by value: the mutation first,
//! then the reads by invocation.) So two instants per value suffice, its earliest completion `f`
//! and its latest invocation `s`: the latest `s` so far must never exceed the next `f`.
//!
//! If any order works, so does the order by `min(f, s)`, with `s <= f` first on ties and each
//! compare-and-set chain treated as one value. The replay does not rely on that argument.
//!
//! By default a value is installed once all operations on earlier values are invoked, but not
//! before `min(f, s)`. A failed compare-and-set must be open while its expected value is absent.
//! Those that are not get a second chance in [`windows`], where an untrusted [`Prover`] proposes
//! evidence that is then verified.

use std::collections::HashMap;
use std::hash::BuildHasherDefault;
use std::hint::select_unpredictable;

use base::Fingerprint;
use history::verdicts::prefetch::{WORDS_PER_LINE, prefetch, prefetch_for_write, prefetch_operations};
use history::verdicts::sort::sort_nearly_sorted;
use history::{Columns, ErrorKind, Function, NIL, Outcome};

use crate::evidence::{self, Prover};
use crate::windows::{self, Zone};

/// Why the values do not prove the keys linearizable; `None` if they do. Skips the keys for which
/// `skip_key` is true. One pass over the operations and two over the values.
pub fn refute(columns: &Columns, skip_key: Option<&dyn Fn(u32) -> bool>, prover: Prover) -> Option<String> {
    let values = ValueTable::gather(columns, Indexing::Direct, skip_key);
    let values = values.or_else(|_| ValueTable::gather(columns, Indexing::Hashed(HashMap::default()), skip_key));
    match values {
        Ok(mut values) => {
            let order = values.order();
            values.refute(order.iter().copied()).or_else(|| values.refute_misses(columns, &order, prover))
        }
        Err(GatherError::NotDense) => Some("there are too many values to be looked at".to_string()),
        Err(GatherError::Inexplicable(i)) => {
            Some(format!("operation {i} is not the first of its value, or out of order"))
        }
    }
}

/// The prefetch distance in operations, and the number of values allocated at a time.
const PREFETCH_DISTANCE: usize = 128;

/// The prefetch distance in failed compare-and-sets.
const MISS_PREFETCH_DISTANCE: usize = 16;

/// How values and keys are mapped to indices.
enum Indexing {
    /// They are their own indices: values are small and belong to one key each.
    Direct,
    /// By a hash map, in order of appearance.
    Hashed(HashMap<(u32, u64), u32, BuildHasherDefault<Fingerprint>>),
}

/// Why operations could not be gathered.
enum GatherError {
    /// Values or keys are not small numbers, or two keys share a value.
    NotDense,
    /// An operation that no order explains.
    Inexplicable(usize),
}

/// Flags of a value. `LIVE`: its mutation is `ok`, or it was read. `WRITTEN`: its mutation is
/// known. `CAS`: that is a compare-and-set. `EXPECTED`: a compare-and-set expected it. `FOUND`: an
/// effective one did. `PLACED`: it has its position in the order.
const LIVE: u32 = 1;
const WRITTEN: u32 = 2;
const CAS: u32 = 4;
const EXPECTED: u32 = 8;
const FOUND: u32 = 16;
const PLACED: u32 = 32;

/// The flags that an operation sets on its value, by function and outcome.
const FLAGS: [[u32; 3]; 3] = [[LIVE, 0, 0], [WRITTEN | LIVE, 0, WRITTEN], [WRITTEN | LIVE | CAS, 0, WRITTEN | CAS]];

/// The initial value of every key.
const INITIAL: u32 = u32::MAX;
const NONE: u32 = u32::MAX - 1;

/// The summary of the operations on one value.
#[derive(Clone, Copy)]
struct ValueSummary {
    /// The earliest completion.
    f: u64,
    /// The latest invocation.
    s: u64,
    key: u32,
    flags: u32,
}

const UNKNOWN: ValueSummary = ValueSummary { f: u64::MAX, s: 0, key: 0, flags: 0 };

/// The state of one key during the replay.
#[derive(Clone, Copy)]
struct KeyProgress {
    /// The latest invocation so far.
    latest: u64,
    value: u32,
    /// When its initial value was replaced.
    initial_replaced: u64,
}

const UNTOUCHED: KeyProgress = KeyProgress { latest: 0, value: INITIAL, initial_replaced: u64::MAX };

/// All values of some keys.
struct ValueTable {
    all: Vec<ValueSummary>,
    /// The bound on values that are their own index.
    dense_limit: usize,
    indexing: Indexing,
    keys: Vec<KeyProgress>,
    /// Per value: the one that its compare-and-set found. Empty without compare-and-sets.
    predecessor: Vec<u32>,
    /// The number of `LIVE` values.
    live: usize,
    /// The compare-and-sets that failed because they found another value.
    misses: Vec<u32>,
    /// With misses: the zones of the values, in order. The replay then overwrites each value's own
    /// `f` and `s` with the times at which it was installed and replaced.
    zones: Vec<Zone>,
}

impl ValueTable {
    fn gather(
        columns: &Columns,
        indexing: Indexing,
        skip_key: Option<&dyn Fn(u32) -> bool>,
    ) -> Result<ValueTable, GatherError> {
        let count = columns.len();
        let dense_limit = 4 * columns.len() + 1024;
        let keys = match &indexing {
            Indexing::Direct => columns.key.iter().fold(0, |max, &key| max.max(key as usize + 1)),
            Indexing::Hashed(_) => 0,
        };
        if keys > dense_limit {
            return Err(GatherError::NotDense);
        }
        let keys = vec![UNTOUCHED; keys];
        let all = Vec::with_capacity(count + PREFETCH_DISTANCE);
        let predecessor = Vec::new();
        let misses = Vec::new();
        let zones = Vec::new();
        let mut values = ValueTable { all, dense_limit, indexing, keys, predecessor, live: 0, misses, zones };
        // Slices of equal length need no separate bounds checks.
        let sent = &columns.sent[..count];
        let done = &columns.done[..count];
        let key = &columns.key[..count];
        let result = &columns.result[..count];
        let argument = &columns.argument[..count];
        let function = &columns.function[..count];
        let outcome = &columns.outcome[..count];
        // Compare-and-sets are buffered and handled together, to avoid an unpredictable branch.
        let mut cas_buffer = [(0, 0); PREFETCH_DISTANCE];
        let mut cas_count = 0;
        let mut now = 0;
        for i in 0..count {
            if i % PREFETCH_DISTANCE == 0 {
                values.record_expected(columns, &cas_buffer[..std::mem::take(&mut cas_count)])?;
            }
            if i % WORDS_PER_LINE == 0 {
                prefetch_operations(columns, i + PREFETCH_DISTANCE);
                prefetch_for_write(&values.all, i % PREFETCH_DISTANCE, WORDS_PER_LINE);
            }
            let function = function[i];
            let outcome = outcome[i];
            let flags = FLAGS[function as usize][outcome as usize];
            if skip_key.is_some_and(|skip_key| skip_key(key[i])) {
                continue;
            }
            if flags == 0 {
                if function == Function::Cas && columns.error[i] == ErrorKind::Precondition {
                    values.misses.push(i as u32);
                }
                continue;
            }
            let reads = function == Function::Read;
            let done = select_unpredictable(outcome == Outcome::Info, u64::MAX, done[i]);
            if sent[i] < now || done < sent[i] {
                return Err(GatherError::Inexplicable(i));
            }
            now = sent[i];
            let value = select_unpredictable(reads, result[i], argument[i]);
            if value == NIL {
                values.record_initial(key[i], now);
                if reads { continue } else { return Err(GatherError::Inexplicable(i)) }
            }
            let at = values.index_of(key[i], value)?;
            if !values.record(at, flags, now, done) {
                return Err(GatherError::Inexplicable(i));
            }
            cas_buffer[cas_count % PREFETCH_DISTANCE] = (i as u32, at);
            cas_count += ((flags / CAS) & 1) as usize;
        }
        values.record_expected(columns, &cas_buffer[..cas_count])?;
        Ok(values)
    }

    fn record_initial(&mut self, key: u32, sent: u64) {
        let key = self.key(key);
        self.keys[key as usize].latest = sent;
    }

    /// Records an operation on a value. Returns false for a second mutation, or for one invoked
    /// after a read of its value completed.
    #[inline(always)]
    fn record(&mut self, at: u32, flags: u32, sent: u64, done: u64) -> bool {
        let summary = &mut self.all[at as usize];
        let is_invalid = flags & WRITTEN & (summary.flags | (WRITTEN * u32::from(summary.f < sent)));
        self.live += (flags & !summary.flags & LIVE) as usize;
        summary.f = summary.f.min(done);
        summary.s = sent;
        summary.flags |= flags;
        is_invalid == 0
    }

    /// Records the expected values of these compare-and-sets, given as (operation, value written).
    #[inline]
    fn record_expected(&mut self, columns: &Columns, cas_buffer: &[(u32, u32)]) -> Result<(), GatherError> {
        for (i, at) in cas_buffer {
            let key = columns.key[*i as usize];
            let expected = columns.expected[*i as usize];
            let predecessor = if expected == NIL { INITIAL } else { self.index_of(key, expected)? };
            if predecessor != INITIAL {
                self.all[predecessor as usize].flags |= EXPECTED;
            }
            self.predecessor.resize(self.all.len().max(self.predecessor.len()), NONE);
            self.predecessor[*at as usize] = predecessor;
        }
        Ok(())
    }

    /// The index of a value.
    #[inline(always)]
    fn index_of(&mut self, key: u32, value: u64) -> Result<u32, GatherError> {
        if let Indexing::Direct = self.indexing {
            if value >= self.all.len() as u64 {
                self.grow(value)?;
            }
            let summary = &mut self.all[value as usize];
            summary.key = select_unpredictable(summary.flags == 0, key, summary.key);
            return if summary.key == key { Ok(value as u32) } else { Err(GatherError::NotDense) };
        }
        Ok(self.hashed_index(key, value))
    }

    #[cold]
    fn grow(&mut self, value: u64) -> Result<(), GatherError> {
        if value >= self.dense_limit as u64 {
            return Err(GatherError::NotDense);
        }
        self.all.resize((value as usize + 1).next_multiple_of(PREFETCH_DISTANCE), UNKNOWN);
        Ok(())
    }

    fn hashed_index(&mut self, key: u32, value: u64) -> u32 {
        let number = self.key(key);
        let Indexing::Hashed(indexing) = &mut self.indexing else { return NONE };
        let next = self.all.len() as u32;
        let at = *indexing.entry((key, value)).or_insert(next);
        if at == next {
            self.all.push(ValueSummary { key: number, ..UNKNOWN });
        }
        at
    }

    /// The index of a key.
    fn key(&mut self, key: u32) -> u32 {
        let Indexing::Hashed(indexing) = &mut self.indexing else { return key };
        let next = self.keys.len() as u32;
        let number = *indexing.entry((key, NIL)).or_insert(next);
        if number == next {
            self.keys.push(UNTOUCHED);
        }
        number
    }
}

/// Finding an order.
impl ValueTable {
    /// All installed values, in an order that works if any does.
    fn order(&mut self) -> Vec<u32> {
        if self.predecessor.is_empty() {
            return self.order_without_cas();
        }
        let next = self.successors();
        let heads = self.heads(&next);
        let mut order = Vec::with_capacity(self.live);
        for (_, head) in heads {
            let mut at = head;
            while at != NONE {
                order.push(at);
                at = next[at as usize];
            }
        }
        order
    }

    /// The order of a history without compare-and-sets.
    fn order_without_cas(&self) -> Vec<u32> {
        let mut order = vec![0; self.live + 1];
        let mut count = 0;
        for (value, at) in self.all.iter().zip(0..) {
            // Branch-free, because which values are live is unpredictable.
            order[count] = at;
            count += (value.flags & LIVE) as usize;
        }
        order.truncate(count);
        sort_nearly_sorted(&mut order, |&at| {
            let ValueSummary { f, s, .. } = self.all[at as usize];
            (rank(f, s), at)
        });
        order
    }

    /// The heads of the chains, in order.
    fn heads(&self, next: &[u32]) -> Vec<(u64, u32)> {
        let mut heads = Vec::with_capacity(self.live);
        for (value, at) in self.all.iter().zip(0..) {
            // A value that was never installed is skipped like one inside a chain.
            let predecessor = select_unpredictable(value.flags & (LIVE | FOUND) != 0, self.predecessor[at as usize], 0);
            if predecessor < NONE {
                continue;
            }
            let ValueSummary { mut f, mut s, .. } = *value;
            let mut last = next[at as usize];
            while last != NONE {
                let value = &self.all[last as usize];
                f = f.min(value.f);
                s = s.max(value.s);
                last = next[last as usize];
            }
            // A chain from the initial value comes first, even before one that starts at time 0.
            heads.push((if predecessor == INITIAL { 0 } else { rank(f, s) + 1 }, at));
        }
        sort_nearly_sorted(&mut heads, |head| *head);
        heads
    }

    /// Per value: the value whose compare-and-set replaced it.
    fn successors(&mut self) -> Vec<u32> {
        let count = self.all.len();
        self.predecessor.resize(count, NONE);
        // The extra slot absorbs values without a predecessor, to avoid a branch.
        let mut next = vec![NONE; count + 1];
        for at in 0..count {
            let predecessor = self.predecessor[at] as usize;
            let follows = (self.all[at].flags & (LIVE | FOUND) != 0) & (predecessor < count);
            next[select_unpredictable(follows, predecessor, count)] = at as u32;
            let before = self.all[select_unpredictable(follows, predecessor, at)].flags;
            if select_unpredictable(follows, before, LIVE) & (LIVE | FOUND) == 0 {
                self.mark_installed(predecessor, &mut next);
            }
        }
        next
    }

    /// Marks an unread value as installed because a compare-and-set found it, and so on backwards.
    #[cold]
    fn mark_installed(&mut self, mut at: usize, next: &mut [u32]) {
        while self.all[at].flags & (LIVE | FOUND) == 0 {
            self.all[at].flags |= FOUND;
            let predecessor = self.predecessor[at] as usize;
            if predecessor >= self.all.len() {
                return;
            }
            next[predecessor] = at as u32;
            at = predecessor;
        }
    }
}

/// The sort key of a value or chain.
#[inline(always)]
fn rank(f: u64, s: u64) -> u64 {
    (f.min(s) << 1) | u64::from(f < s)
}

/// Replay.
impl ValueTable {
    /// Why this order of values does not prove the keys linearizable; `None` if it does.
    fn refute(&mut self, order: impl Iterator<Item = u32>) -> Option<String> {
        let mut placed = 0;
        self.zones.reserve(if self.misses.is_empty() { 0 } else { self.live });
        for at in order {
            let Some(value) = self.all.get_mut(at as usize).filter(|value| value.flags & (WRITTEN | PLACED) == WRITTEN)
            else {
                return Some(format!("value {at} is there twice, or nobody wrote it"));
            };
            value.flags |= PLACED;
            let key = &mut self.keys[value.key as usize];
            if value.f < key.latest {
                return Some(format!("value {at} was there before the one before it was gone"));
            }
            // One combined test, because a branch on `CAS` alone is unpredictable.
            let predecessor = self.predecessor.get(at as usize).map_or(NONE, |predecessor| *predecessor);
            if (value.flags / CAS) & u32::from(predecessor != key.value) != 0 {
                return Some(format!("the compare-and-set of value {at} found another value"));
            }
            let since = key.latest.max(value.f.min(value.s));
            let before = key.value;
            key.latest = key.latest.max(value.s);
            key.value = at;
            placed += usize::from(value.flags & LIVE != 0);
            if !self.misses.is_empty() {
                self.zones.push(Zone { by: value.f, f: value.f, s: value.s, lasts: value.f < value.s });
                value.f = since;
                value.s = u64::MAX;
                *self.all.get_mut(before as usize).map_or(&mut key.initial_replaced, |before| &mut before.s) = since;
            }
        }
        (placed < self.live).then(|| format!("{} values are not in the order", self.live - placed))
    }

    /// After a successful replay: why a miss fits neither the default install times nor its window.
    fn refute_misses(&mut self, columns: &Columns, order: &[u32], prover: Prover) -> Option<String> {
        let mut misses = Vec::new();
        for (position, &i) in self.misses.iter().enumerate() {
            if let Some(&later) = self.misses.get(position + MISS_PREFETCH_DISTANCE) {
                prefetch(&self.all, columns.expected[later as usize] as usize);
            }
            if !self.fits(columns, i as usize) {
                misses.push(i);
            }
        }
        if misses.is_empty() {
            return None;
        }
        self.join_chains(order);
        let mut positions = vec![NONE; self.all.len()];
        order.iter().zip(0..).for_each(|(at, position)| positions[*at as usize] = position);
        let zone = |i: usize, value: u64| match value {
            NIL => Some(Zone { by: 0, f: 0, s: 0, lasts: false }),
            _ => self.at(columns.key[i], value).and_then(|at| self.zones.get(positions[at] as usize)).copied(),
        };
        let unproven = |window: &Columns, budget: usize| {
            let proof = prover(window, budget);
            match evidence::refute(window, &proof, prover) {
                None => proof.unproven,
                Some(_) => window.key.iter().copied().collect(),
            }
        };
        let fit = windows::fit(columns, &misses, &zone, &unproven);
        (!fit).then(|| format!("operation {} does not fit the instants of the values", misses[0]))
    }

    /// Whether a failed compare-and-set fits the default install times.
    fn fits(&self, columns: &Columns, i: usize) -> bool {
        let key = columns.key[i];
        let expected = columns.expected[i];
        let sent = columns.sent[i];
        let done = columns.done[i];
        if expected == NIL {
            let key = match &self.indexing {
                Indexing::Direct => Some(key),
                Indexing::Hashed(indexing) => indexing.get(&(key, NIL)).copied(),
            };
            return key.and_then(|key| self.keys.get(key as usize)).is_some_and(|key| done >= key.initial_replaced);
        }
        // A value without a position was never installed.
        self.at(key, expected).is_none_or(|at| {
            let ValueSummary { f: since, s: until, flags, .. } = self.all[at];
            flags & PLACED == 0 || sent <= since || until <= done
        })
    }

    /// The index of a value of a key, if it is known.
    #[inline]
    fn at(&self, key: u32, value: u64) -> Option<usize> {
        match &self.indexing {
            Indexing::Direct => self.all.get(value as usize).filter(|value| value.key == key).map(|_| value as usize),
            Indexing::Hashed(indexing) => indexing.get(&(key, value)).map(|at| *at as usize),
        }
    }

    /// Widens each value's zone to its chain's. In a verified order, chains are contiguous.
    fn join_chains(&mut self, order: &[u32]) {
        let follows =
            |next: u32| self.all[next as usize].flags & CAS != 0 && self.predecessor[next as usize] != INITIAL;
        let mut zones = &mut self.zones[..];
        for chain in order.chunk_by(|_, next| follows(*next)) {
            let (joined, others) = zones.split_at_mut(chain.len());
            let initial = self.all[chain[0] as usize].flags & CAS != 0;
            let f = joined.iter().fold(if initial { 0 } else { u64::MAX }, |f, zone| f.min(zone.f));
            let s = joined.iter().fold(0, |s, zone| s.max(zone.s));
            let lasts = joined[0].lasts && !initial;
            joined.iter_mut().rev().fold(u64::MAX, |by, zone| {
                *zone = Zone { by: by.min(zone.by), f, s, lasts };
                zone.by
            });
            zones = others;
        }
    }
}

#[cfg(test)]
mod tests {
    use base::{Rng, Seed};
    use history::{ErrorKind, History};
    use testkit::{Mix, brute, random_history};

    use super::*;
    use crate::evidence::no_proof;

    const MIX: Mix = Mix { operations: 7, keys: 2, unique: true, cas: 0.0, pending: 0.2, lies: 0.25 };

    /// Random histories of unique values without failed compare-and-sets, and whether brute force
    /// calls them linearizable.
    fn histories(name: &'static str, mix: Mix, rounds: usize) -> impl Iterator<Item = (History, bool)> {
        let mut rng = Rng::new(Seed(1).derive(name));
        std::iter::repeat_with(move || random_history(&mut rng, mix)).take(rounds).map(|mut operations| {
            operations.retain(|operation| operation.completion.error != ErrorKind::Precondition);
            let valid = brute::linearizable(&operations);
            (History::from_operations(operations), valid)
        })
    }

    fn mixes() -> [Mix; 3] {
        [MIX, Mix { cas: 0.4, keys: 1, ..MIX }, Mix { cas: 0.8, pending: 0.4, lies: 0.1, ..MIX }]
    }

    /// Exactly the linearizable histories are proven, with direct and with hashed indices.
    #[test]
    fn an_order_is_found_and_holds_if_and_only_if_there_is_one() {
        let mut shown = 0;
        for (history, valid) in mixes().into_iter().flat_map(|mix| histories("values", mix, 7_000)) {
            let columns = &history.operations;
            assert_eq!(refute(columns, None, no_proof).is_none(), valid, "{history:#?}");
            let hashed_index = ValueTable::gather(columns, Indexing::Hashed(HashMap::default()), None);
            let holds = hashed_index.is_ok_and(|mut values| {
                let order = values.order();
                values.refute(order.into_iter()).is_none()
            });
            assert_eq!(holds, valid, "{history:#?}");
            shown += u32::from(valid);
        }
        assert!((4_000..18_000).contains(&shown), "{shown}");
    }

    /// With failed compare-and-sets, the proof is sound and nearly complete.
    #[test]
    fn failed_compare_and_sets_fit_the_instants_of_the_values() {
        let mut rng = Rng::new(Seed(3));
        let mut shown = 0;
        let mut linearizable = 0;
        for round in 0..20_000 {
            let operations = random_history(&mut rng, Mix { cas: 0.6, keys: 1 + round % 2, ..MIX });
            let holds = brute::linearizable(&operations);
            let columns = History::from_operations(operations.iter().copied()).operations;
            let hashed_index =
                ValueTable::gather(&columns, Indexing::Hashed(HashMap::default()), None).is_ok_and(|mut values| {
                    let order = values.order();
                    values
                        .refute(order.iter().copied())
                        .or_else(|| values.refute_misses(&columns, &order, no_proof))
                        .is_none()
                });
            let own = refute(&columns, None, no_proof).is_none();
            assert!(holds || !own && !hashed_index, "{operations:#?}");
            shown += u32::from(own);
            linearizable += u32::from(holds);
        }
        assert!(shown > linearizable * 9 / 10 && linearizable < 18_000, "{shown} of {linearizable}");
    }

    /// Every order of an invalid history is rejected, and some orders of valid ones are accepted.
    #[test]
    fn no_order_of_values_proves_an_invalid_history() {
        let mut rng = Rng::new(Seed(2));
        let mut accepted = 0;
        let mut refused = 0;
        for (history, valid) in mixes().into_iter().flat_map(|mix| histories("orders", mix, 1_500)) {
            for _ in 0..10 {
                let Ok(mut values) = ValueTable::gather(&history.operations, Indexing::Direct, None) else { continue };
                let mut order: Vec<u32> =
                    (0..values.all.len() as u32).filter(|at| values.all[*at as usize].flags != 0).collect();
                (1..order.len()).for_each(|i| order.swap(i, rng.below(i as u64 + 1) as usize));
                match rng.below(6) {
                    0 => drop(order.pop()),
                    1 => order.extend(order.first().copied()),
                    _ => {}
                }
                let proves = values.refute(order.iter().copied()).is_none();
                assert!(valid || !proves, "{order:?} proves {history:#?}");
                *if proves { &mut accepted } else { &mut refused } += 1;
            }
        }
        assert!(accepted > 1_000 && refused > 1_000, "{accepted} {refused}");
    }

    #[test]
    fn an_order_is_refused_when_a_value_is_missing_or_there_twice() {
        let mut changed = 0;
        for (history, _) in histories("changed", MIX, 2_000).filter(|(_, valid)| *valid) {
            let gather = || ValueTable::gather(&history.operations, Indexing::Direct, None).ok();
            let Some(order) = gather().map(|mut values| values.order()) else { continue };
            for at in 0..order.len() {
                let without = order.iter().enumerate().filter(|(position, _)| *position != at).map(|(_, at)| *at);
                assert!(gather().is_some_and(|mut values| values.refute(without).is_some()), "{order:?} without {at}");
                let twice = order.iter().chain([&order[at]]).copied();
                assert!(gather().is_some_and(|mut values| values.refute(twice).is_some()), "{order:?} twice {at}");
                changed += 1;
            }
        }
        assert!(changed > 1_000, "{changed}");
    }
}
