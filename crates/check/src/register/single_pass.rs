//! The fast path: proves a history of unique values linearizable in one pass in order of
//! invocation, without sorting. Whatever it cannot prove (repeated values, any violation) is left
//! to the zones.
//!
//! Two values conflict if and only if each one's first completion `f` precedes the other's latest
//! invocation. That shows at the later of those two invocations, say of operation `y`: an operation
//! invoked after the `f` of `y`'s value saw another value, whose own `f` precedes `y`'s invocation.
//! So only operations between an `f` and a later operation on the same value need a look. Usually
//! none of them saw another value; each key records its last change of value, so that test is
//! `O(1)`.
//!
//! With two threads, each half of the history gets its own pass (`halves`).
//!
//! The pass is limited by branch mispredictions and cache misses. It therefore does not branch on
//! an operation's function, key or value, and it prefetches far ahead.

use std::hint::select_unpredictable;
use std::ops::Range;

use history::verdicts::prefetch::{WORDS_PER_LINE, prefetch, prefetch_for_write, prefetch_operations};
use history::{Columns, Function};

use super::{DenseKeys, KeyPartition, in_parallel};

mod batch;
mod halves;
mod misses;
mod swaps;

use batch::{Batch, ClusterIds, Row};
use halves::Halves;
use misses::Misses;

/// Whether the pass proves all keys linearizable.
pub(super) fn proves(columns: &Columns, keys: &DenseKeys, threads: usize) -> bool {
    if columns.len().max(keys.count) >= NOT_APPLIED as usize / 4 {
        return false;
    }
    let proves_all = |threads, proves: &(dyn Fn(KeyPartition) -> bool + Sync)| {
        in_parallel(&keys.parts(threads), proves).into_iter().all(|proven| proven)
    };
    let halves = Halves::split(columns, keys).filter(|_| threads > 1);
    match (columns.function.iter().fold(false, |any, function| any | (*function == Function::Cas)), halves) {
        (false, None) => proves_all(threads, &|part| Pass::<false>::proves(columns, keys, part)),
        (true, None) => proves_all(threads, &|part| Pass::<true>::proves(columns, keys, part)),
        (false, Some(halves)) => proves_all(threads / 2, &|part| halves.prove::<false>(columns, keys, part)),
        (true, Some(halves)) => proves_all(threads / 2, &|part| halves.prove::<true>(columns, keys, part)),
    }
}

const NEVER: u64 = u64::MAX;

/// The sentinel cluster, which never completes.
const SENTINEL: u32 = 0;

/// A flag in `Cluster::owner`: the value was written.
const WRITTEN: u32 = 1 << 29;

/// Alone in `Cluster::owner`: the mutation failed, so nobody may see the value. With a key: the
/// value of a compare-and-set with unknown outcome, which took effect if the value is seen later.
const NOT_APPLIED: u32 = 1 << 31;

/// All operations that see one value. `SENTINEL` comes first, then the initial values, then all
/// others by value. The pass gives up unless values are small and belong to one key each.
#[derive(Clone, Copy)]
struct Cluster {
    /// The earliest completion; of the whole chain, if this is its root.
    f: u64,
    /// The key plus 1, with `WRITTEN` if the value was written; 0 if the value is unseen so far.
    owner: u32,
    /// In a root: the index of the chain's latest operation, plus 1. Otherwise: the index of the
    /// compare-and-set that wrote this value, plus 1.
    position: u32,
    /// The first cluster of the chain, if not this one.
    root: u32,
    /// The cluster whose compare-and-set found this value.
    next: u32,
}

impl Cluster {
    const NEW: Cluster = Cluster { f: NEVER, owner: 0, position: 0, root: SENTINEL, next: SENTINEL };

    /// The key plus 1.
    #[inline(always)]
    fn key(&self) -> u32 {
        self.owner & !(WRITTEN | NOT_APPLIED)
    }

    /// Whether the value was observed but not yet written.
    fn is_unwritten(&self) -> bool {
        (1..WRITTEN).contains(&self.owner)
    }
}

/// The state of one key.
#[derive(Clone, Copy, Default)]
struct KeyProgress {
    /// The invocation time of the latest operation, with the low bit set so that it is never 0.
    now: u64,
    /// Like `now`, for the latest earlier operation on another chain.
    before: u64,
    /// The chain of the latest operation.
    root: u32,
    /// The index of the latest operation, plus 1.
    latest: u32,
    /// The last chain with an operation invoked after its `f`, that is, with a forward zone.
    holder: u32,
}

/// The cached result of the last backward scan of a key.
#[derive(Clone, Copy, Default)]
struct BackwardScan {
    /// The chain for which the scan was made.
    root: u32,
    /// The index plus 1 of the earliest operation after this chain's `f` that may be on another.
    since: u32,
    /// The index plus 1 of the latest operation scanned.
    until: u32,
    /// The earliest completion of another chain with one of these operations.
    open: u64,
}

/// One pass. `CHAINS` says whether the history has compare-and-sets.
struct Pass<'a, const CHAINS: bool> {
    columns: &'a Columns,
    all: &'a DenseKeys<'a>,
    part: KeyPartition,
    clusters: Vec<Cluster>,
    ids: ClusterIds,
    /// Indexed by key plus 1, like the cached scans.
    keys: Vec<KeyProgress>,
    scans: Vec<BackwardScan>,
    /// The index of the first operation of this pass.
    begin: u32,
    /// `previous[i - begin + 1]` is the index plus 1 of the operation before `i` on the same key.
    previous: Vec<u32>,
    /// How many values were seen but not written so far.
    unwritten: u32,
    /// Each cluster below this stands for all values of a key written before `begin`; 0 if none.
    old: u32,
    /// The values that compare-and-sets wrote over values from before `begin`.
    entered: Vec<u32>,
    /// The values of compare-and-sets with unknown outcome.
    unknown_cas: Vec<u32>,
    /// Counts pointer-chasing steps, which are few except in pathological histories.
    steps: usize,
    misses: Misses,
}

impl<'a, const CHAINS: bool> Pass<'a, CHAINS> {
    /// A pass that starts at `begin`. Values below `least` count as written earlier, and are merged
    /// into one value per key.
    fn new(
        columns: &'a Columns,
        keys: &'a DenseKeys,
        part: KeyPartition,
        begin: usize,
        least: u64,
    ) -> Pass<'a, CHAINS> {
        let count = part.count(keys.count) as u32;
        let capacity = columns.len() - begin + count as usize + STEP;
        let mut pass = Pass::<CHAINS> {
            columns,
            all: keys,
            part,
            clusters: Vec::with_capacity(capacity),
            ids: ClusterIds { first: count + 1, least },
            keys: (0..=count).map(|root| KeyProgress { root, holder: root, ..KeyProgress::default() }).collect(),
            scans: vec![BackwardScan::default(); count as usize + 1],
            begin: begin as u32,
            previous: Vec::with_capacity(columns.len() - begin + batch::LENGTH + 1),
            unwritten: 0,
            old: if (begin, least) == (0, 0) { 0 } else { count + 1 },
            entered: Vec::new(),
            unknown_cas: Vec::new(),
            steps: 0,
            misses: Misses::new(count as usize + 1),
        };
        pass.grow(count as usize);
        for key in 1..=count {
            pass.clusters[key as usize] = Cluster { f: 0, owner: key | WRITTEN, ..Cluster::NEW };
        }
        pass
    }

    /// Runs one pass over the whole history.
    fn proves(columns: &'a Columns, keys: &'a DenseKeys, part: KeyPartition) -> bool {
        let mut pass = Self::new(columns, keys, part, 0, 0);
        pass.run(0..columns.len()).is_some() && pass.unwritten == 0 && pass.misses_fit()
    }

    /// Processes the next operations. `None`: the zones must decide.
    fn run(&mut self, operations: Range<usize>) -> Option<()> {
        let mut batch = Batch::new();
        let mut late = [0; batch::LENGTH];
        for start in operations.clone().step_by(batch::LENGTH) {
            batch.read::<CHAINS>(self.columns, self.all, self.part, self.ids, start, operations.end)?;
            let greatest = batch.greatest() as usize;
            if greatest >= self.clusters.len() {
                self.grow_to(greatest as u64)?;
            }
            batch.failed.try_each(|j| self.fail(batch.row(j)))?;
            if CHAINS {
                batch.swapped.try_each(|j| self.link(batch.swap(self.columns, self.ids, j)))?;
                batch.unknown_cas.try_each(|j| self.link_unknown(batch.swap(self.columns, self.ids, j)))?;
            }
            self.previous.resize(start - self.begin as usize + batch::LENGTH + 1, 0);
            self.unwritten = self.unwritten.wrapping_sub(batch.written);
            let mut count = 0;
            for (line, group) in batch.happened.groups::<{ batch::GROUP }>().enumerate() {
                self.prefetch(start + batch::LENGTH, line);
                group.try_each(|j| {
                    late[count % batch::LENGTH] = j as u8;
                    self.process(batch.row(j), |is_late| count += usize::from(is_late))
                })?;
            }
            late[..count].iter().try_for_each(|j| self.process_late(batch.row(usize::from(*j))))?;
            self.examine_if_many();
        }
        Some(())
    }

    /// Prefetches the columns and clusters of the batch at `start`.
    #[inline(always)]
    fn prefetch(&self, start: usize, group: usize) {
        for line in [2 * group, 2 * group + 1] {
            let position = start + line * WORDS_PER_LINE;
            prefetch_operations(self.columns, position);
            prefetch_for_write(&self.clusters, line * WORDS_PER_LINE, WORDS_PER_LINE);
            if CHAINS {
                prefetch(&self.columns.expected, position);
                prefetch(&self.columns.error, position);
            }
        }
    }

    /// Processes one operation, and tells `on_late` whether it was invoked after its chain's `f`.
    #[inline(always)]
    fn process(&mut self, row: Row, on_late: impl FnOnce(bool)) -> Option<()> {
        let Row { position, sent, done, key, writes, id } = row;
        let mut cluster = &mut self.clusters[id as usize];
        if needs_slow_path(cluster.owner, key, writes) {
            if !self.claim(key, id, writes)? {
                return Some(());
            }
            cluster = &mut self.clusters[id as usize];
        }
        self.unwritten = self.unwritten.wrapping_add(is_new(cluster.owner));
        cluster.owner = claimed(cluster.owner, key, writes);
        let mut root = id;
        if CHAINS {
            cluster.f = cluster.f.min(done);
            root = select_unpredictable(cluster.root == SENTINEL, id, cluster.root);
        }
        let head = &mut self.clusters[root as usize];
        let f = head.f;
        head.f = branchless_min::<CHAINS>(f, done);
        head.position = position;
        on_late(f < sent);
        self.record_on_key((root, f), key, position, sent)
    }

    /// The slow path for an unusual value. `None` if it is another key's, failed, or written twice.
    /// For a compare-and-set with unknown outcome: whether it is known to have taken effect.
    #[cold]
    fn claim(&mut self, key: u32, id: u32, writes: u32) -> Option<bool> {
        let owner = &mut self.clusters[id as usize].owner;
        if *owner & !WRITTEN != NOT_APPLIED | key || *owner & writes != 0 {
            return None;
        }
        *owner |= writes;
        match writes {
            0 => self.happened(key, id)?,
            // It was counted as written, but nobody saw it.
            _ => self.unwritten = self.unwritten.wrapping_add(1),
        }
        Some(writes == 0)
    }

    /// Records the next operation of a key, on the `chain` given as (root, `f`).
    #[inline(always)]
    fn record_on_key(&mut self, chain: (u32, u64), key: u32, position: u32, sent: u64) -> Option<()> {
        let state = &mut self.keys[key as usize];
        let before = select_unpredictable(state.root == chain.0, state.before, state.now);
        let latest = std::mem::replace(&mut state.latest, position);
        // Time 0 is reserved for the initial value.
        state.now = sent | 1;
        state.before = before;
        state.root = chain.0;
        self.previous[(position - self.begin) as usize] = latest;
        if chain.1 < before { self.scan_back(chain, key, latest, sent) } else { Some(()) }
    }

    /// Processes an operation that was invoked after its chain's `f`, which makes a forward zone.
    #[inline(always)]
    fn process_late(&mut self, row: Row) -> Option<()> {
        let Cluster { f, next, .. } = self.clusters[row.id as usize];
        // Fail if a read of the value completed before its write was invoked.
        if f < row.sent & u64::from(row.writes / WRITTEN).wrapping_neg() {
            return None;
        }
        if CHAINS {
            self.keys[row.key as usize].holder = self.root_of(row.id);
            return self.check_descendants(next, row);
        }
        Some(())
    }

    /// Fails if another chain has an operation invoked after this chain's `f`, and completed first
    /// before `sent`. `latest` is the index plus 1 of the previous operation on the key.
    #[inline(never)]
    fn scan_back(&mut self, chain: (u32, u64), key: u32, latest: u32, sent: u64) -> Option<()> {
        let last = self.scans[key as usize];
        let last =
            if last.root == chain.0 { last } else { BackwardScan { root: chain.0, since: 1, until: 0, open: NEVER } };
        let mut scan = self.scan_from(last.until + 1, chain, key, latest)?;
        scan.open = scan.open.min(last.open);
        if last.since <= last.until {
            scan.since = last.since;
        }
        // A chain that was separate at the last scan may have joined this one since.
        if scan.open < sent {
            scan = self.scan_from(scan.since, chain, key, latest)?;
        }
        self.scans[key as usize] = scan;
        if scan.since > latest {
            // No other chain is left.
            self.keys[key as usize].before = 0;
        }
        (scan.open >= sent).then_some(())
    }

    /// Scans the operations of a key from `since` to `latest` for other chains.
    #[inline]
    fn scan_from(&mut self, since: u32, (root, f): (u32, u64), key: u32, latest: u32) -> Option<BackwardScan> {
        // The initial value precedes every operation.
        let initial = root < self.ids.first;
        let mut scan = BackwardScan { root, since: latest + 1, until: latest, open: NEVER };
        let mut at = latest;
        while at >= since && at != 0 && (initial || self.columns.sent[at as usize - 1] > f) {
            self.step()?;
            let other = self.root_at(at, key);
            if other != root {
                scan.since = at;
                scan.open = scan.open.min(self.clusters[other as usize].f);
            }
            at = self.previous[(at - self.begin) as usize];
        }
        Some(scan)
    }

    /// The chain that an operation of a key was on.
    #[inline]
    fn root_at(&self, position: u32, key: u32) -> u32 {
        self.root_of(self.ids.for_value(key, self.value_at(position as usize - 1)) as u32)
    }

    /// The value that an operation read or wrote; the other column holds `NIL`, which is all ones.
    #[inline(always)]
    fn value_at(&self, i: usize) -> u64 {
        self.columns.argument[i] & self.columns.result[i]
    }

    #[inline(always)]
    fn step(&mut self) -> Option<()> {
        self.steps += 1;
        (self.steps <= 16 * self.columns.len() + 1024).then_some(())
    }

    /// The cluster of a value; `None` if the value is too large.
    #[inline(always)]
    fn id_of(&mut self, key: u32, value: u64) -> Option<u32> {
        let id = self.ids.for_value(key, value);
        if id >= self.clusters.len() as u64 {
            self.grow_to(id)?;
        }
        Some(id as u32)
    }

    #[cold]
    fn grow_to(&mut self, id: u64) -> Option<()> {
        let capacity = 2 * self.columns.len() as u64 + 1024 + u64::from(self.ids.first);
        (id < capacity).then(|| self.grow(id as usize))
    }

    /// Grows the clusters a few at a time, so that they are still in the cache when used.
    fn grow(&mut self, id: usize) {
        let count = (id + 1).next_multiple_of(STEP);
        self.clusters.resize(count, Cluster::NEW);
    }
}

/// The owner of a value after an operation on a key, which may write it.
#[inline(always)]
fn claimed(owner: u32, key: u32, writes: u32) -> u32 {
    select_unpredictable(owner == 0, key, owner).wrapping_add(writes)
}

/// Whether the value needs the slow path: another key's, written twice, failed or uncertain.
#[inline(always)]
fn needs_slow_path(owner: u32, key: u32, writes: u32) -> bool {
    (claimed(owner, key, writes) ^ key) & !WRITTEN != 0
}

/// 1 if nobody saw the value before, else 0. A comparison would compile to a branch.
#[inline(always)]
fn is_new(owner: u32) -> u32 {
    owner.wrapping_sub(1) >> 31
}

/// `min` without a branch. Without chains, the compiler turns every comparison that it recognises
/// into an unpredictable branch. With chains it does not, and the plain `min` is faster.
#[inline(always)]
fn branchless_min<const CHAINS: bool>(a: u64, b: u64) -> u64 {
    if CHAINS {
        return a.min(b);
    }
    // All ones if `a < b`.
    let borrowed = (u128::from(a).wrapping_sub(u128::from(b)) >> 64) as u64;
    b ^ ((a ^ b) & borrowed)
}

/// How many clusters are added at a time. Small in tests, whose histories are short.
const STEP: usize = if cfg!(test) { 2 } else { 128 };

#[cfg(test)]
mod tests {
    use base::{Rng, Seed};
    use history::{ErrorKind, History, NIL};
    use testkit::{Mix, brute, random_history};

    use super::*;

    /// A random history, perhaps with descending values, and whether the pass proves it.
    fn random(rng: &mut Rng, mix: Mix) -> (Vec<history::Operation>, bool) {
        let mut operations = random_history(rng, mix);
        if rng.chance(0.3) {
            let reverse = |value: &mut u64| *value = if *value == NIL { NIL } else { 90 - *value };
            operations.iter_mut().for_each(|operation| {
                reverse(&mut operation.request.argument);
                reverse(&mut operation.request.expected);
                reverse(&mut operation.completion.result);
            });
        }
        let columns = History::from_operations(operations.iter().copied()).operations;
        let keys = DenseKeys::from_columns(&columns);
        let proven = proves(&columns, &keys, 1);
        (operations, proven)
    }

    const MIX: Mix = Mix { operations: 8, keys: 1, unique: true, cas: 0.0, pending: 0.15, lies: 0.15 };

    /// With unique values and no failed compare-and-sets, the pass is exact.
    #[test]
    fn proves_exactly_the_linearizable_histories() {
        let mut rng = Rng::new(Seed(7).derive("single pass"));
        let mut proven = 0;
        let mixes = [
            MIX,
            Mix { keys: 2, operations: 12, ..MIX },
            Mix { cas: 0.4, ..MIX },
            Mix { cas: 0.8, pending: 0.4, lies: 0.05, ..MIX },
            Mix { cas: 1.0, operations: 11, lies: 0.08, ..MIX },
        ];
        for round in 0..200_000 {
            let (operations, proves) = random(&mut rng, mixes[round % 5]);
            if !operations.iter().any(|operation| operation.completion.error == ErrorKind::Precondition) {
                assert_eq!(proves, brute::linearizable(&operations), "{operations:#?}");
                proven += u32::from(proves);
            }
        }
        assert!((20_000..160_000).contains(&proven), "{proven}");
    }

    /// A write with a result is malformed, and is left to the zones.
    #[test]
    fn proves_no_operation_with_two_values() {
        let mut rng = Rng::new(Seed(6).derive("single pass"));
        let mut operations = random_history(&mut rng, Mix { operations: 40, lies: 0.0, ..MIX });
        let proves = |operations: &[history::Operation]| {
            let columns = History::from_operations(operations.iter().copied()).operations;
            proves(&columns, &DenseKeys::from_columns(&columns), 1)
        };
        assert!(proves(&operations));
        let write = operations.iter().position(|operation| operation.request.argument != NIL).expect("some write");
        operations[write].completion.result = 3;
        assert!(!proves(&operations));
    }

    /// With failed compare-and-sets, the pass is sound and proves nearly all valid histories.
    #[test]
    fn proves_histories_with_failed_compare_and_sets() {
        let mut rng = Rng::new(Seed(8).derive("single pass"));
        let mut proven = 0;
        let mut linearizable = 0;
        let mixes = [Mix { cas: 0.6, ..MIX }, Mix { cas: 0.7, keys: 2, operations: 11, lies: 0.05, ..MIX }];
        for round in 0..200_000 {
            let (operations, proves) = random(&mut rng, mixes[round % 2]);
            let holds = brute::linearizable(&operations);
            assert!(holds || !proves, "{operations:#?}");
            proven += u32::from(proves);
            linearizable += u32::from(holds);
        }
        assert!(proven > linearizable * 9 / 10 && linearizable < 180_000, "{proven} of {linearizable}");
    }
}
