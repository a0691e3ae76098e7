//! Whether a history of unique values is linearizable, in one pass in order of invocation: nothing
//! is sorted, and of a value no more than its earliest completion is kept. What is not shown right
//! here (values written twice, whatever is wrong) is left to the zones.
//!
//! Two values cannot both have been there if and only if each completed first (at its `f`) before
//! the latest invocation of the other. That is seen at the later of these two invocations, of an
//! operation `y`: since the `f` of its value another value was seen by an operation invoked then,
//! and that value completed first before `y` was invoked. So only operations between an `f` and a
//! later one on the same value are looked at, and mostly none of these saw another value: of each
//! key it is known when the latest one was invoked that saw another than the last few did.
//!
//! On two threads each half of a history has a pass of its own (`halves`).
//!
//! What this takes are wrong guesses of the processor, and memory: which operations are reads,
//! which values are new, and whose they are is as good as random, so nothing branches on it; and
//! what comes next is asked for long before.

use std::hint::select_unpredictable;
use std::ops::Range;

use check_types::prefetch::{NUMBERS, fetch, fetch_operations, fetch_room};
use history::{Columns, Function};

use super::{Keys, Part, in_parallel};

mod batch;
mod halves;
mod misses;
mod swaps;

use batch::{Batch, Ids, Row};
use halves::Halves;
use misses::Misses;

/// Whether all keys are shown to be linearizable.
pub(super) fn shows(columns: &Columns, keys: &Keys, threads: usize) -> bool {
    if columns.len().max(keys.count) >= GONE as usize / 4 {
        return false;
    }
    let all = |threads, shows: &(dyn Fn(Part) -> bool + Sync)| {
        in_parallel(&keys.parts(threads), shows).into_iter().all(|shown| shown)
    };
    let halves = Halves::of(columns, keys).filter(|_| threads > 1);
    match (columns.function.iter().fold(false, |any, function| any | (*function == Function::Cas)), halves) {
        (false, None) => all(threads, &|part| Pass::<false>::shows(columns, keys, part)),
        (true, None) => all(threads, &|part| Pass::<true>::shows(columns, keys, part)),
        (false, Some(halves)) => all(threads / 2, &|part| halves.show::<false>(columns, keys, part)),
        (true, Some(halves)) => all(threads / 2, &|part| halves.show::<true>(columns, keys, part)),
    }
}

const NEVER: u64 = u64::MAX;

/// The cluster that stands for none: it never completes.
const NOBODY: u32 = 0;

/// Of the owner of a value that was written.
const WRITTEN: u32 = 1 << 29;

/// The owner of a value whose mutation failed, which nobody must see. With a key: that of a
/// compare-and-set without an answer, whose value nobody saw so far; if somebody does, it happened.
const GONE: u32 = 1 << 31;

/// All operations that see one value. The first cluster is `NOBODY`, then come those of the initial
/// values, and those of all others, by value: values are small and belong to one key each, or
/// nothing is shown.
#[derive(Clone, Copy)]
struct Cluster {
    /// The earliest completion; of the whole chain, if this is its root.
    f: u64,
    /// One more than the key, and `WRITTEN` if the value was; 0 if nobody saw it so far.
    owner: u32,
    /// One more than the latest operation of the whole chain, if this is its root; one more than
    /// the compare-and-set that wrote this value if not.
    place: u32,
    /// The first cluster of the chain, if not this one.
    root: u32,
    /// The cluster whose compare-and-set found this value.
    next: u32,
}

impl Cluster {
    const NEW: Cluster = Cluster { f: NEVER, owner: 0, place: 0, root: NOBODY, next: NOBODY };

    /// One more than the key.
    #[inline(always)]
    fn key(&self) -> u32 {
        self.owner & !(WRITTEN | GONE)
    }

    /// Whether its value was seen or found, but not written so far.
    fn is_unwritten(&self) -> bool {
        (1..WRITTEN).contains(&self.owner)
    }
}

/// What is known of a key so far.
#[derive(Clone, Copy, Default)]
struct Key {
    /// When the latest operation was invoked, or just after.
    now: u64,
    /// The same of the latest one before it that was on another chain.
    before: u64,
    /// The chain of the latest operation.
    root: u32,
    /// One more than the place of the latest operation.
    latest: u32,
    /// The chain that was the last to have an operation invoked after its `f`.
    holder: u32,
}

/// What was seen when the operations of a key were looked through for the last time.
#[derive(Clone, Copy, Default)]
struct Look {
    /// For the sake of this chain.
    root: u32,
    /// One more than the place of the earliest operation that may be on another chain, of those
    /// invoked after the `f` of this one.
    since: u32,
    /// One more than the place of the latest operation by then.
    until: u32,
    /// The earliest completion of another chain with one of these operations.
    open: u64,
}

/// With or without compare-and-sets, which make chains of clusters.
struct Pass<'a, const CHAINS: bool> {
    columns: &'a Columns,
    all: &'a Keys<'a>,
    part: Part,
    clusters: Vec<Cluster>,
    ids: Ids,
    /// By one more than the key, as are the looks.
    keys: Vec<Key>,
    looks: Vec<Look>,
    /// The operations before this are not looked at.
    begin: u32,
    /// Of each operation from there on, by one more than its place after that, one more than the
    /// place of the one before it on the same key.
    previous: Vec<u32>,
    /// How many values were seen but not written so far.
    unwritten: u32,
    /// Clusters less than this stand for all values that were written before `begin`; 0 if there
    /// are none.
    old: u32,
    /// The values that compare-and-sets made of old ones.
    entered: Vec<u32>,
    /// The values of compare-and-sets without an answer.
    unsure: Vec<u32>,
    /// Steps from one operation or cluster to another, which are few in all histories but very odd
    /// ones.
    steps: usize,
    misses: Misses,
}

impl<'a, const CHAINS: bool> Pass<'a, CHAINS> {
    /// Before the operations from `begin` on. Values less than `least` were written before, and are
    /// taken for one value of each key.
    fn new(columns: &'a Columns, keys: &'a Keys, part: Part, begin: usize, least: u64) -> Pass<'a, CHAINS> {
        let count = part.count(keys.count) as u32;
        let room = columns.len() - begin + count as usize + STEP;
        let mut pass = Pass::<CHAINS> {
            columns,
            all: keys,
            part,
            clusters: Vec::with_capacity(room),
            ids: Ids { first: count + 1, least },
            keys: (0..=count).map(|root| Key { root, holder: root, ..Key::default() }).collect(),
            looks: vec![Look::default(); count as usize + 1],
            begin: begin as u32,
            previous: Vec::with_capacity(columns.len() - begin + batch::LENGTH + 1),
            unwritten: 0,
            old: if (begin, least) == (0, 0) { 0 } else { count + 1 },
            entered: Vec::new(),
            unsure: Vec::new(),
            steps: 0,
            misses: Misses::of(count as usize + 1),
        };
        pass.make_room(count as usize);
        for key in 1..=count {
            pass.clusters[key as usize] = Cluster { f: 0, owner: key | WRITTEN, ..Cluster::NEW };
        }
        pass
    }

    /// Of the whole history.
    fn shows(columns: &'a Columns, keys: &'a Keys, part: Part) -> bool {
        let mut pass = Self::new(columns, keys, part, 0, 0);
        pass.run(0..columns.len()).is_some() && pass.unwritten == 0 && pass.misses_fit()
    }

    /// The next operations. `None`: left to the zones.
    fn run(&mut self, operations: Range<usize>) -> Option<()> {
        let (mut batch, mut late) = (Batch::new(), [0; batch::LENGTH]);
        for start in operations.clone().step_by(batch::LENGTH) {
            batch.read::<CHAINS>(self.columns, self.all, self.part, self.ids, start, operations.end)?;
            let greatest = batch.greatest() as usize;
            if greatest >= self.clusters.len() {
                self.expect(greatest as u64)?;
            }
            batch.failed.try_each(|j| self.fail(batch.row(j)))?;
            if CHAINS {
                batch.swapped.try_each(|j| self.link(batch.swap(self.columns, self.ids, j)))?;
                batch.unsure.try_each(|j| self.link_unsure(batch.swap(self.columns, self.ids, j)))?;
            }
            self.previous.resize(start - self.begin as usize + batch::LENGTH + 1, 0);
            self.unwritten = self.unwritten.wrapping_sub(batch.written);
            let mut count = 0;
            for (line, group) in batch.happened.groups::<{ batch::GROUP }>().enumerate() {
                self.fetch(start + batch::LENGTH, line);
                group.try_each(|j| {
                    late[count % batch::LENGTH] = j as u8;
                    self.see(batch.row(j), |is_late| count += usize::from(is_late))
                })?;
            }
            late[..count].iter().try_for_each(|j| self.see_late(batch.row(usize::from(*j))))?;
            self.look_at_many();
        }
        Some(())
    }

    /// Asks for the next lines of each column of the batch that starts here, and of its clusters,
    /// long before they are used.
    #[inline(always)]
    fn fetch(&self, start: usize, group: usize) {
        for line in [2 * group, 2 * group + 1] {
            let place = start + line * NUMBERS;
            fetch_operations(self.columns, place);
            fetch_room(&self.clusters, line * NUMBERS, NUMBERS);
            if CHAINS {
                fetch(&self.columns.expected, place);
                fetch(&self.columns.error, place);
            }
        }
    }

    /// The next operation. `comes`: told whether it comes late, after an earliest completion on its
    /// chain.
    #[inline(always)]
    fn see(&mut self, row: Row, comes: impl FnOnce(bool)) -> Option<()> {
        let Row { place, sent, done, key, writes, id } = row;
        let mut cluster = &mut self.clusters[id as usize];
        if is_odd(cluster.owner, key, writes) {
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
            root = select_unpredictable(cluster.root == NOBODY, id, cluster.root);
        }
        let first = &mut self.clusters[root as usize];
        let f = first.f;
        (first.f, first.place) = (lesser::<CHAINS>(f, done), place);
        comes(f < sent);
        self.reach((root, f), key, place, sent)
    }

    /// Of an operation on a value that is another key's, or gone, or written twice (`None`), or of
    /// a compare-and-set without an answer: whether that is known to have happened.
    #[cold]
    fn claim(&mut self, key: u32, id: u32, writes: u32) -> Option<bool> {
        let owner = &mut self.clusters[id as usize].owner;
        if *owner & !WRITTEN != GONE | key || *owner & writes != 0 {
            return None;
        }
        *owner |= writes;
        match writes {
            0 => self.happened(key, id)?,
            // It is counted among those written, but nobody saw it.
            _ => self.unwritten = self.unwritten.wrapping_add(1),
        }
        Some(writes == 0)
    }

    /// The next operation of a key, which saw a value of a chain, or wrote it, that had completed
    /// first at `f` before.
    #[inline(always)]
    fn reach(&mut self, chain: (u32, u64), key: u32, place: u32, sent: u64) -> Option<()> {
        let state = &mut self.keys[key as usize];
        let before = select_unpredictable(state.root == chain.0, state.before, state.now);
        let latest = std::mem::replace(&mut state.latest, place);
        // Only what the initial value was there before is invoked at 0.
        (state.now, state.before, state.root) = (sent | 1, before, chain.0);
        self.previous[(place - self.begin) as usize] = latest;
        if chain.1 < before { self.look_back(chain, key, latest, sent) } else { Some(()) }
    }

    /// An operation that was invoked after an earliest completion on its chain: a forward zone.
    #[inline(always)]
    fn see_late(&mut self, row: Row) -> Option<()> {
        let Cluster { f, next, .. } = self.clusters[row.id as usize];
        // Somebody saw the value before it was written?
        if f < row.sent & u64::from(row.writes / WRITTEN).wrapping_neg() {
            return None;
        }
        if CHAINS {
            self.keys[row.key as usize].holder = self.root_of(row.id);
            return self.is_followed(next, row);
        }
        Some(())
    }

    /// Looks whether another chain was there since this one completed first: one with an operation
    /// that was invoked after that, and that completed before this operation, invoked at `sent`.
    /// `latest`: one more than the place of the one before it on the key.
    #[inline(never)]
    fn look_back(&mut self, chain: (u32, u64), key: u32, latest: u32, sent: u64) -> Option<()> {
        let last = self.looks[key as usize];
        let last = if last.root == chain.0 { last } else { Look { root: chain.0, since: 1, until: 0, open: NEVER } };
        let mut look = self.look_from(last.until + 1, chain, key, latest)?;
        look.open = look.open.min(last.open);
        if last.since <= last.until {
            look.since = last.since;
        }
        // What was another chain then may be of this one now.
        if look.open < sent {
            look = self.look_from(look.since, chain, key, latest)?;
        }
        self.looks[key as usize] = look;
        if look.since > latest {
            // There is none any more.
            self.keys[key as usize].before = 0;
        }
        (look.open >= sent).then_some(())
    }

    /// Looks for other chains than this one among the operations on a key from `since` on, up to
    /// the `latest`.
    #[inline]
    fn look_from(&mut self, since: u32, (root, f): (u32, u64), key: u32, latest: u32) -> Option<Look> {
        // The initial value was there before everything.
        let initial = root < self.ids.first;
        let mut look = Look { root, since: latest + 1, until: latest, open: NEVER };
        let mut at = latest;
        while at >= since && at != 0 && (initial || self.columns.sent[at as usize - 1] > f) {
            self.step()?;
            let other = self.root_at(at, key);
            if other != root {
                (look.since, look.open) = (at, look.open.min(self.clusters[other as usize].f));
            }
            at = self.previous[(at - self.begin) as usize];
        }
        Some(look)
    }

    /// The chain that an operation of a key was on.
    #[inline]
    fn root_at(&self, place: u32, key: u32) -> u32 {
        self.root_of(self.ids.of(key, self.value_at(place as usize - 1)) as u32)
    }

    /// The value that an operation read or wrote: whichever it did not is `NIL`, all ones.
    #[inline(always)]
    fn value_at(&self, i: usize) -> u64 {
        self.columns.argument[i] & self.columns.result[i]
    }

    #[inline(always)]
    fn step(&mut self) -> Option<()> {
        self.steps += 1;
        (self.steps <= 16 * self.columns.len() + 1024).then_some(())
    }

    /// The cluster of a value, unless that is too great.
    #[inline(always)]
    fn id_of(&mut self, key: u32, value: u64) -> Option<u32> {
        let id = self.ids.of(key, value);
        if id >= self.clusters.len() as u64 {
            self.expect(id)?;
        }
        Some(id as u32)
    }

    #[cold]
    fn expect(&mut self, id: u64) -> Option<()> {
        let room = 2 * self.columns.len() as u64 + 1024 + u64::from(self.ids.first);
        (id < room).then(|| self.make_room(id as usize))
    }

    /// Some clusters at a time, shortly before they are used: all at once they would leave the
    /// caches before.
    fn make_room(&mut self, id: usize) {
        let count = (id + 1).next_multiple_of(STEP);
        self.clusters.resize(count, Cluster::NEW);
    }
}

/// The owner of a value after an operation on a key, which may write it.
#[inline(always)]
fn claimed(owner: u32, key: u32, writes: u32) -> u32 {
    select_unpredictable(owner == 0, key, owner).wrapping_add(writes)
}

/// Whether the value is another key's, or written twice, or by a mutation of which more must be
/// known.
#[inline(always)]
fn is_odd(owner: u32, key: u32, writes: u32) -> bool {
    (claimed(owner, key, writes) ^ key) & !WRITTEN != 0
}

/// 1 of the owner of a value that nobody saw before, 0 of others: a comparison would become a
/// branch.
#[inline(always)]
fn is_new(owner: u32) -> u32 {
    owner.wrapping_sub(1) >> 31
}

/// The lesser of two. In a pass without chains a plain `min` becomes a branch, which is as good as
/// random; so does every comparison that the compiler knows for one. With chains it does not, and
/// takes less.
#[inline(always)]
fn lesser<const CHAINS: bool>(a: u64, b: u64) -> u64 {
    if CHAINS {
        return a.min(b);
    }
    // All ones if `a` is.
    let borrowed = (u128::from(a).wrapping_sub(u128::from(b)) >> 64) as u64;
    b ^ ((a ^ b) & borrowed)
}

/// How many clusters are made at a time; histories of tests are short.
const STEP: usize = if cfg!(test) { 2 } else { 128 };

#[cfg(test)]
mod tests {
    use base::{Rng, Seed};
    use history::{ErrorKind, History, NIL};
    use testkit::{Mix, brute, random_history};

    use super::*;

    /// A random history, whose values may come in the opposite order of their numbers, and whether
    /// it is shown.
    fn random(rng: &mut Rng, mix: Mix) -> (Vec<history::Operation>, bool) {
        let mut operations = random_history(rng, mix);
        if rng.chance(0.3) {
            let turn = |value: &mut u64| *value = if *value == NIL { NIL } else { 90 - *value };
            operations.iter_mut().for_each(|operation| {
                turn(&mut operation.request.argument);
                turn(&mut operation.request.expected);
                turn(&mut operation.completion.result);
            });
        }
        let columns = History::from_operations(operations.iter().copied()).operations;
        let keys = Keys::of(&columns);
        let shown = shows(&columns, &keys, 1);
        (operations, shown)
    }

    const MIX: Mix = Mix { operations: 8, keys: 1, unique: true, cas: 0.0, pending: 0.15, lies: 0.15 };

    /// Whatever is linearizable is shown, where no compare-and-set failed and values are unique.
    #[test]
    fn shows_all_that_is_linearizable_and_nothing_else() {
        let mut rng = Rng::new(Seed(7).derive("single pass"));
        let mut shown = 0;
        let mixes = [
            MIX,
            Mix { keys: 2, operations: 12, ..MIX },
            Mix { cas: 0.4, ..MIX },
            Mix { cas: 0.8, pending: 0.4, lies: 0.05, ..MIX },
            Mix { cas: 1.0, operations: 11, lies: 0.08, ..MIX },
        ];
        for round in 0..200_000 {
            let (operations, shows) = random(&mut rng, mixes[round % 5]);
            if !operations.iter().any(|operation| operation.completion.error == ErrorKind::Precondition) {
                assert_eq!(shows, brute::linearizable(&operations), "{operations:#?}");
                shown += u32::from(shows);
            }
        }
        assert!((20_000..160_000).contains(&shown), "{shown}");
    }

    /// A write with a result is not what a history says it holds: it is left to the zones.
    #[test]
    fn shows_no_operation_with_two_values() {
        let mut rng = Rng::new(Seed(6).derive("single pass"));
        let mut operations = random_history(&mut rng, Mix { operations: 40, lies: 0.0, ..MIX });
        let shows = |operations: &[history::Operation]| {
            let columns = History::from_operations(operations.iter().copied()).operations;
            shows(&columns, &Keys::of(&columns), 1)
        };
        assert!(shows(&operations));
        let write = operations.iter().position(|operation| operation.request.argument != NIL).expect("some write");
        operations[write].completion.result = 3;
        assert!(!shows(&operations));
    }

    /// Where compare-and-sets failed, nothing else is shown, and nearly all of it.
    #[test]
    fn shows_failed_compare_and_sets() {
        let mut rng = Rng::new(Seed(8).derive("single pass"));
        let (mut shown, mut linearizable) = (0, 0);
        let mixes = [Mix { cas: 0.6, ..MIX }, Mix { cas: 0.7, keys: 2, operations: 11, lies: 0.05, ..MIX }];
        for round in 0..200_000 {
            let (operations, shows) = random(&mut rng, mixes[round % 2]);
            let holds = brute::linearizable(&operations);
            assert!(holds || !shows, "{operations:#?}");
            (shown, linearizable) = (shown + u32::from(shows), linearizable + u32::from(holds));
        }
        assert!(shown > linearizable * 9 / 10 && linearizable < 180_000, "{shown} of {linearizable}");
    }
}
