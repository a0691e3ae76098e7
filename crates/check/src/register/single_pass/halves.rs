//! Runs the single pass on both halves of a history in parallel. The second pass does not know
//! earlier writes; the first continues into the second half until no violation can be missed.
//!
//! Call a chain *shared* if it has operations in both halves, and let `u` be the latest invocation
//! on a key's shared chains. Once the first pass is past `u`, it has seen all operations on chains
//! of the first half, and the second pass sees all operations on the others. So every violation
//! within one chain is seen. Two chains conflict if and only if each completed first before the
//! latest invocation of the other, so across the halves only a shared chain can conflict. Let `B`
//! of the second half conflict with a shared chain, so that it completed first before `u`, and let
//! the first pass have seen a forward zone of a chain `C` that began after `u`. Then either the
//! first pass has seen all of `B`, or `B` was invoked again later and conflicts with `C`, which the
//! second pass sees.
//!
//! If the second half has failed compare-and-sets, `u` is at least the middle. Every value up to
//! `u` is replaced once `C` is installed, so the second pass is right about the failures that the
//! first has not seen. For failures that neither pass resolves, the first pass knows the chains
//! installed by `u`, and the second pass the later ones.

use std::collections::{BTreeMap, BTreeSet};
use std::iter::successors;

use history::{Columns, Function};
use verifier::windows::{self, Zone};

use super::batch::{self, Batch};
use super::{Cluster, DenseKeys, KeyPartition, NOT_APPLIED, Pass, WRITTEN};

/// Two halves of a history.
#[derive(Debug)]
pub(super) struct Halves {
    /// The index at which the second half begins.
    pub(super) middle: usize,
    /// Smaller values count as written in the first half. If one is not, a single pass is needed.
    pub(super) least: u64,
    /// How far the first pass runs into the second half while the second pass is still running.
    pub(super) ahead: usize,
    /// How many more operations it processes before it checks again whether it can stop.
    pub(super) step: usize,
}

impl Halves {
    /// `None` if the history is too short, many keys are rarely written, or chains rarely end.
    pub(super) fn split(columns: &Columns, keys: &DenseKeys) -> Option<Halves> {
        let step = 1024 + 4 * keys.count;
        let ahead = (4 * step).min(columns.len() / 8);
        let middle = (columns.len() - ahead) / 2;
        let sample = middle..columns.len().min(middle + (1 << 12));
        let count = |function| columns.function[sample.clone()].iter().filter(|other| **other == function).count();
        let is_long = columns.len() >= (1 << 14).max(64 * keys.count);
        // Only a plain write ends a chain.
        if !is_long || 8 * count(Function::Write) < count(Function::Cas) {
            return None;
        }
        let first = columns.argument[sample].iter().min()?;
        Some(Halves { middle, least: first.saturating_sub(1 << 12), ahead, step })
    }

    /// Whether two threads prove the keys of this part linearizable.
    pub(super) fn prove<const CHAINS: bool>(&self, columns: &Columns, keys: &DenseKeys, part: KeyPartition) -> bool {
        let (first, second) = base::thread::scope(|scope| {
            let second = scope.spawn(|| self.second::<CHAINS>(columns, keys, part));
            (self.first::<CHAINS>(columns, keys, part), second.join())
        });
        self.agree(first, second.unwrap_or_else(|panic| std::panic::resume_unwind(panic))).0
    }

    /// Runs the first pass to `ahead` past the middle, and returns its state at the middle too.
    fn first<'a, const CHAINS: bool>(
        &self,
        columns: &'a Columns,
        keys: &'a DenseKeys,
        part: KeyPartition,
    ) -> Option<(Pass<'a, CHAINS>, MiddleState)> {
        let mut pass = Pass::new(columns, keys, part, 0, 0);
        pass.run(0..self.middle)?;
        let middle = MiddleState::from_pass(&pass, self);
        pass.run(self.middle..columns.len().min(self.middle + self.ahead))?;
        Some((pass, middle))
    }

    fn second<'a, const CHAINS: bool>(
        &self,
        columns: &'a Columns,
        keys: &'a DenseKeys,
        part: KeyPartition,
    ) -> Option<Pass<'a, CHAINS>> {
        let mut pass = Pass::new(columns, keys, part, self.middle, self.least);
        pass.run(self.middle..columns.len()).map(|()| pass)
    }

    /// Continues the first pass as far as needed. Returns whether the history is proven, and how
    /// many operations the first pass has seen.
    fn agree<const CHAINS: bool>(
        &self,
        first: Option<(Pass<CHAINS>, MiddleState)>,
        second: Option<Pass<CHAINS>>,
    ) -> (bool, usize) {
        let Some((mut first, middle)) = first else { return (false, self.middle) };
        let mut overlap = second.and_then(|second| middle.shared_with(&second).map(|shared| (second, shared)));
        let end = first.columns.len();
        let mut seen = end.min(self.middle + self.ahead);
        while seen < end {
            if let Some((second, shared)) = &mut overlap
                && first.is_past(shared, seen)
            {
                return (first.agrees_with(second, shared, seen), seen);
            }
            let next = end.min(seen + self.step);
            if first.run(seen..next).is_none() {
                return (false, next);
            }
            seen = next;
        }
        (first.unwritten == 0 && first.misses_fit(), end)
    }
}

/// The state of the first pass at the middle.
struct MiddleState {
    /// The clusters of the values that may be written in the second half, too.
    clusters: Vec<Cluster>,
    /// The values that were observed but not yet written.
    unwritten: BTreeSet<u32>,
    /// Whether a compare-and-set with unknown outcome may have found an unwritten value.
    is_open: bool,
}

/// For each key with shared chains: the index plus 1 of the latest operation on them.
type SharedChains = BTreeMap<u32, usize>;

impl MiddleState {
    fn from_pass<const CHAINS: bool>(first: &Pass<CHAINS>, halves: &Halves) -> MiddleState {
        let shared = (first.ids.first as usize).saturating_add(halves.least as usize);
        MiddleState {
            clusters: first.clusters.get(shared..).unwrap_or(&[]).to_vec(),
            unwritten: first.unwritten_before(halves.middle),
            is_open: first.unknown_cas.iter().any(|id| first.may_descend_from_unwritten(*id)),
        }
    }

    /// `None`: a value may have been written in both halves, or a chain may go on unseen.
    fn shared_with<const CHAINS: bool>(&self, second: &Pass<CHAINS>) -> Option<SharedChains> {
        let is_changed = |cluster: &Cluster| cluster.owner & (NOT_APPLIED | WRITTEN) != 0;
        let mut pairs = self.clusters.iter().zip(&second.clusters[second.ids.first as usize..]);
        if self.is_open || pairs.any(|(before, after)| is_changed(before) && is_changed(after)) {
            return None;
        }
        let begin = second.begin as usize;
        let end = second.columns.len();
        let early = second.unwritten_in((begin..end).step_by(batch::LENGTH), end);
        let late = self.unwritten.iter().filter_map(|id| second.translate_id(*id));
        // A failed compare-and-set may have expected the value that was current at the middle.
        let missed = (0..).zip(&second.misses.keys).filter(|(_, has_misses)| **has_misses);
        let mut shared: SharedChains = missed.map(|(key, _)| (key, begin + 1)).collect();
        for id in (1..second.ids.first).chain(early).chain(late).chain(second.entered.iter().copied()) {
            let chain = &second.clusters[second.root_of(id) as usize];
            if chain.owner > NOT_APPLIED {
                return None;
            }
            if chain.position != 0 {
                let until = shared.entry(chain.key()).or_insert(0);
                *until = (chain.position as usize).max(*until);
            }
        }
        Some(shared)
    }
}

impl<const CHAINS: bool> Pass<'_, CHAINS> {
    /// Whether an unobserved compare-and-set with unknown outcome may descend from a value that is
    /// not written yet.
    fn may_descend_from_unwritten(&self, id: u32) -> bool {
        let cluster = self.clusters[id as usize];
        let expected = || self.columns.expected[cluster.position as usize - 1];
        let is_written = |from: u64| self.clusters.get(from as usize).is_some_and(|found| found.owner & WRITTEN != 0);
        cluster.owner > NOT_APPLIED && !is_written(self.ids.for_value(cluster.key(), expected()))
    }

    /// Whether the pass has seen, for each key, a forward zone that began after its shared chains.
    fn is_past(&self, shared: &SharedChains, seen: usize) -> bool {
        shared
            .iter()
            .all(|(key, until)| *until <= seen && self.has_forward_zone_after(*key, self.columns.sent[*until - 1]))
    }

    /// Whether the pass has seen a forward zone of `key` that began after `instant`.
    fn has_forward_zone_after(&self, key: u32, instant: u64) -> bool {
        let sent = |position: u32| self.columns.sent[position as usize - 1];
        let before = |position: &u32| position.checked_sub(self.begin).map(|i| self.previous[i as usize]);
        let mut positions =
            successors(Some(self.keys[key as usize].latest), before).take_while(|at| *at != 0 && sent(*at) > instant);
        positions.any(|at| (instant + 1..sent(at)).contains(&self.clusters[self.root_at(at, key) as usize].f))
    }

    /// Whether this pass, having `seen` past all shared chains, is consistent with the second.
    fn agrees_with(&mut self, second: &mut Self, shared: &SharedChains, seen: usize) -> bool {
        let is_written =
            |id| second.translate_id(id).is_some_and(|id| second.clusters[id as usize].owner & WRITTEN != 0);
        self.unwritten_before(seen).into_iter().all(is_written) && self.misses_fit_with(second, shared, seen)
    }

    /// Translates a cluster id of a pass over the whole history; `None` if this pass lacks it.
    fn translate_id(&self, id: u32) -> Option<u32> {
        let local = u64::from(id).checked_sub(self.ids.least)?;
        (local >= self.ids.first.into() && local < self.clusters.len() as u64).then_some(local as u32)
    }

    /// The values that were observed but not written before the operation `end`.
    fn unwritten_before(&self, end: usize) -> BTreeSet<u32> {
        self.unwritten_in((0..end).step_by(batch::LENGTH).rev(), end)
    }

    /// Like `unwritten_before`, scanning the batches at `starts` until all are found.
    fn unwritten_in(&self, starts: impl Iterator<Item = usize>, end: usize) -> BTreeSet<u32> {
        let mut ids_found = BTreeSet::new();
        let mut batch = Batch::new();
        for start in starts {
            if ids_found.len() == self.unwritten as usize
                || batch.read::<CHAINS>(self.columns, self.all, self.part, self.ids, start, end).is_none()
            {
                break;
            }
            let mut visit = |id: u32| {
                let is_unwritten = self.clusters.get(id as usize).is_some_and(Cluster::is_unwritten);
                ids_found.extend(is_unwritten.then_some(id));
                Some(())
            };
            batch.happened.try_each(|j| visit(batch.row(j).id));
            for swapped in [batch.swapped, batch.unknown_cas] {
                swapped.try_each(|j| visit(batch.swap(self.columns, self.ids, j).from as u32));
            }
        }
        ids_found
    }

    /// Whether every failed compare-and-set has a linearization point.
    fn misses_fit_with(&mut self, second: &mut Self, shared: &SharedChains, seen: usize) -> bool {
        let mut unresolved = self.misses_since(0);
        unresolved.extend(second.misses_since(seen));
        unresolved.retain(|&i| {
            let expected = self.columns.expected[i as usize];
            second.zone_after(shared, i as usize, expected).is_none() || !second.finds_instant(i)
        });
        let zone = |i, value| second.zone_after(shared, i, value).or_else(|| self.zone(i, value));
        unresolved.is_empty() || windows::fit(self.columns, &unresolved, &zone, &crate::register::undecided)
    }

    /// The zone of `value` on the key of operation `i`, if it follows all shared chains.
    fn zone_after(&self, shared: &SharedChains, i: usize, value: u64) -> Option<Zone> {
        let key = self.key_of(i);
        let is_after = |zone: &Zone| shared.get(&key).is_none_or(|until| zone.low() > self.columns.sent[*until - 1]);
        self.zone(i, value).filter(|zone| self.ids.for_value(key, value) >= self.ids.first.into() && is_after(zone))
    }
}

#[cfg(test)]
mod tests {
    use base::{Rng, Seed, Time};
    use history::{ErrorKind, History, Operation};
    use testkit::{Mix, Small, brute, random_history};

    use super::*;

    /// Some operations take long, and at times a value is written twice.
    fn random(rng: &mut Rng, mix: Mix) -> Vec<Operation> {
        let mix = Mix { keys: rng.within(1..=2), ..mix };
        let mut history = random_history(rng, mix);
        for operation in &mut history {
            if rng.chance(0.1) {
                operation.done = Time(operation.done.0.saturating_add(rng.below(80)));
            }
        }
        if rng.chance(0.05) {
            let value = rng.pick(&history).request.argument;
            let position = rng.below(history.len() as u64) as usize;
            history[position].request.argument = value;
        }
        history
    }

    /// Whether one pass proves the history; and for each split, whether two halves do and whether
    /// the first pass had to see everything.
    fn proves<const CHAINS: bool>(history: &[Operation], halves: &[Halves]) -> (bool, Vec<(bool, bool)>) {
        let columns = History::from_operations(history.iter().copied()).operations;
        let keys = DenseKeys::from_columns(&columns);
        let part = KeyPartition { shard: 0, bits: 0 };
        let whole = Pass::<CHAINS>::proves(&columns, &keys, part);
        let agree = |halves: &Halves| {
            let first = halves.first(&columns, &keys, part);
            let second = halves.second(&columns, &keys, part);
            let (proven, seen) = halves.agree::<CHAINS>(first, second);
            (proven, seen == columns.len())
        };
        (whole, halves.iter().map(agree).collect())
    }

    /// A random split, mostly one in which the first pass can stop early.
    fn random_halves(rng: &mut Rng, count: u64) -> Halves {
        let middle = rng.below(count / 2 + 1);
        let near = rng.chance(0.5);
        let least = if near { middle.saturating_sub(rng.below(5)) } else { rng.below(count + 2) };
        Halves { middle: middle as usize, least, ahead: rng.below(6) as usize, step: rng.within(1..=6) as usize }
    }

    const MIX: Mix = Mix { operations: 8, keys: 1, unique: true, cas: 0.0, pending: 0.1, lies: 0.15 };

    #[test]
    fn two_halves_agree_with_one_pass() {
        let mut rng = Rng::new(Seed(9).derive("halves"));
        let mut proven = 0;
        let mut early = 0;
        for round in 0..200_000 {
            let (operations, lies) = [(8, 0.15), (20, 0.05), (60, 0.01)][round % 3];
            let cas = [0.0, 0.2, 0.6, 0.9][round % 4];
            let mut history = random(&mut rng, Mix { operations, lies, cas, ..MIX });
            history.retain(|operation| operation.completion.error != ErrorKind::Precondition);
            let halves = [random_halves(&mut rng, history.len() as u64)];
            let proves = if cas > 0.0 { proves::<true> } else { proves::<false> };
            let (whole, both) = proves(&history, &halves);
            assert_eq!(both[0].0, whole, "{halves:?} {history:#?}");
            proven += u32::from(whole);
            early += u32::from(both[0] == (true, false));
        }
        assert!((40_000..180_000).contains(&proven) && early > proven / 10, "{early} of {proven}");
    }

    /// With failed compare-and-sets, two halves are sound and prove nearly as much as one pass.
    #[test]
    fn two_halves_prove_failed_compare_and_sets() {
        let mut rng = Rng::new(Seed(10).derive("halves"));
        let mut all = 0;
        let mut proven = 0;
        let mut early = 0;
        for round in 0..200_000 {
            let (operations, lies) = [(8, 0.15), (12, 0.05), (60, 0.01)][round % 3];
            let history = random(&mut rng, Mix { operations, lies, cas: [0.4, 0.6, 0.8][round / 3 % 3], ..MIX });
            let halves = random_halves(&mut rng, history.len() as u64);
            let (whole, both) = proves::<true>(&history, &[halves]);
            let (by_both, saw_all) = both[0];
            assert!(whole || !by_both || operations < 60 && brute::linearizable(&history), "{history:#?}");
            all += u32::from(whole);
            proven += u32::from(whole && by_both);
            early += u32::from(by_both && !saw_all);
        }
        assert!(all < 180_000 && proven > all * 95 / 100 && early > all / 20, "{early}, {proven} of {all}");
    }

    #[test]
    fn two_halves_agree_with_one_pass_on_every_small_history() {
        let halves: Vec<Halves> = (1..4)
            .flat_map(|middle| {
                [0, 2, 3, u64::MAX - 1].map(|least| Halves { middle, least, step: 1, ahead: middle % 2 })
            })
            .collect();
        let mut all = 0;
        let mut proven = 0;
        testkit::every_history(Small { operations: 4, cas: false, failures: false, pending: false }, &mut |history| {
            let (whole, both) = proves::<false>(history, &halves);
            assert!(both.iter().all(|both| both.0 == whole), "{both:?} {history:#?}");
            all += 1;
            proven += u32::from(whole);
        });
        assert!(proven > 1000 && proven < all / 2, "{proven} of {all}");
    }
}
