//! Finds, within the single pass, a linearization point for each failed compare-and-set (a *miss*):
//! an instant at which the register held a value other than the expected one.
//!
//! The chains of a key are installed in order of `low = min(f, s)`: each as soon as the previous
//! one is no longer needed, but not before its own `low`. Within a chain, each value but the first
//! is installed as late as its successors allow. A compare-and-set can fail before its expected
//! value is installed, or once the next value is.
//!
//! Most misses are resolved quickly, because their value is already replaced. The cluster may be
//! old, so it is prefetched and examined later. For nearly all others it suffices to know one later
//! chain that a nearby operation saw; by then a later chain usually holds the key, so nothing
//! changes any more. The few that remain are decided in small [`windows`].

use std::hint::select_unpredictable;

use history::verdicts::prefetch::prefetch_element;
use history::{ErrorKind, Function};
use verifier::windows::{self, Zone};

use super::batch::Row;
use super::{Cluster, NEVER, NOT_APPLIED, Pass, SENTINEL, WRITTEN};

/// How many misses are queued before they are examined. Small in tests.
const QUEUE_LENGTH: usize = if cfg!(test) { 1 } else { 128 };

/// How many operations on each side of a miss are scanned for a later chain.
const NEAR: isize = 32;

/// A failed compare-and-set, and the cluster of what it expected.
#[derive(Clone, Copy, Default)]
struct Miss {
    i: u32,
    key: u32,
    id: u32,
    /// The holder of the key shortly before.
    holder: u32,
}

/// Failed compare-and-sets.
#[derive(Default)]
pub(super) struct Misses {
    /// Stage one: the cluster was prefetched.
    stage_one: Vec<Miss>,
    /// Stage two: the neighbouring clusters were prefetched too.
    stage_two: Vec<Miss>,
    /// Misses whose expected value may still be seen.
    open: Vec<Miss>,
    /// Misses without a linearization point so far.
    unresolved: Vec<u32>,
    /// Which keys have misses, indexed by key plus 1.
    pub(super) keys: Vec<bool>,
}

impl Misses {
    pub(super) fn new(keys: usize) -> Misses {
        Misses { keys: vec![false; keys], ..Misses::default() }
    }
}

/// A branch-free `retain`.
#[inline(always)]
fn retain_branchless(misses: &mut Vec<Miss>, keeps: impl Fn(&Miss) -> bool) {
    let mut count = 0;
    for at in 0..misses.len() {
        let miss = misses[at];
        misses[count] = miss;
        count += usize::from(keeps(&miss));
    }
    misses.truncate(count);
}

impl<const CHAINS: bool> Pass<'_, CHAINS> {
    /// Records a failed mutation: nobody may see its value, before or after.
    #[inline]
    pub(super) fn fail(&mut self, row: Row) -> Option<()> {
        let i = row.position as usize - 1;
        let key = row.key;
        let owner = &mut self.clusters[row.id as usize].owner;
        if *owner != 0 && *owner != NOT_APPLIED {
            return None;
        }
        *owner = NOT_APPLIED;
        if CHAINS && self.columns.error[i] == ErrorKind::Precondition && self.columns.function[i] == Function::Cas {
            // The value may be written later in this batch; one too large for a cluster never is.
            if let Ok(id) = u32::try_from(self.ids.for_value(key, self.columns.expected[i])) {
                prefetch_element(&self.clusters, id as usize);
                let holder = self.keys[key as usize].holder;
                self.misses.stage_one.push(Miss { i: i as u32, key, id, holder });
                self.misses.keys[key as usize] = true;
            }
        }
        Some(())
    }

    /// Examines the queued misses, if there are enough of them.
    #[inline]
    pub(super) fn examine_if_many(&mut self) {
        if self.misses.stage_one.len() >= QUEUE_LENGTH {
            self.examine();
        }
    }

    /// Advances the queued misses by one stage.
    fn examine(&mut self) {
        let mut queue = std::mem::take(&mut self.misses.stage_two);
        retain_branchless(&mut queue, |miss| !self.is_known_replaced(miss));
        // Each test is costlier than the one before, and runs on fewer misses.
        retain_branchless(&mut queue, |miss| !self.fits_near(miss, self.settled(miss), [-1]));
        retain_branchless(&mut queue, |miss| !self.fits_near(miss, self.settled(miss), [1, 2]));
        queue.retain(|miss| !self.fits(miss, self.settled(miss)));
        for miss in &queue {
            if self.extent(miss.id).0 >= self.settled(miss) {
                self.misses.open.push(*miss);
            } else if !self.is_installed_late(miss) {
                self.misses.unresolved.push(miss.i);
            }
        }
        queue.clear();
        queue.resize(self.misses.stage_one.len(), Miss::default());
        let mut count = 0;
        for miss in self.misses.stage_one.drain(..) {
            let Cluster { owner, root, next, .. } =
                self.clusters.get(miss.id as usize).copied().unwrap_or(Cluster::NEW);
            prefetch_element(&self.clusters, root as usize);
            prefetch_element(&self.clusters, next as usize);
            queue[count] = miss;
            // Drops the misses whose expected value has not been written to this key so far.
            count += usize::from(owner & !WRITTEN == miss.key);
        }
        queue.truncate(count);
        self.misses.stage_two = queue;
    }

    /// Whether the expected value is known to be replaced before the miss completed.
    #[inline]
    fn is_known_replaced(&self, miss: &Miss) -> bool {
        let root = self.root_of(miss.id);
        let next = self.clusters[miss.id as usize].next;
        let f = |id: u32| self.clusters[id as usize].f;
        // Replaced by a chain whose forward zone began later, or by its own successor.
        (f(root) < f(miss.holder)) | (f(next) < self.columns.done[miss.i as usize])
    }

    /// Chains of the key whose `f` precedes this time get no more invocations, because the holder
    /// would lie inside their zone.
    #[inline]
    fn settled(&self, miss: &Miss) -> u64 {
        self.clusters[self.keys[miss.key as usize].holder as usize].f
    }

    /// Whether every miss has a linearization point. Called at the end of the pass.
    pub(super) fn misses_fit(&mut self) -> bool {
        let mut unresolved = self.misses_since(0);
        unresolved.retain(|i| !self.finds_instant(*i));
        unresolved.is_empty()
            || windows::fit(self.columns, &unresolved, &|i, value| self.zone(i, value), &crate::register::undecided)
    }

    /// The unresolved misses from operation `since` on.
    pub(super) fn misses_since(&mut self, since: usize) -> Vec<u32> {
        self.examine();
        self.examine();
        let open = self.misses.open.drain(..).map(|miss| miss.i);
        self.misses.unresolved.drain(..).chain(open).filter(|i| *i as usize >= since).collect()
    }

    /// Whether a miss fits the default install times. Its expected cluster must be final.
    pub(super) fn finds_instant(&self, i: u32) -> bool {
        let key = self.key_of(i as usize);
        let id = self.ids.for_value(key, self.columns.expected[i as usize]) as u32;
        let miss = Miss { i, key, id, holder: SENTINEL };
        self.fits(&miss, NEVER) || self.is_installed_late(&miss)
    }

    /// Whether a miss certainly fits before its expected value was installed, or after it was
    /// replaced. Chains whose `f` is not before `settled` may still change.
    fn fits(&self, miss: &Miss, settled: u64) -> bool {
        let key = |offset: isize| self.all.dense.get((miss.i as usize).wrapping_add_signed(offset));
        let mut near = (1..=NEAR).flat_map(|distance| [-distance, distance]).filter(|offset| key(*offset) == key(0));
        self.fits_near(miss, settled, []) || near.any(|offset| self.fits_near(miss, settled, [offset]))
    }

    /// Like `fits`, using the operations at the offsets `near`.
    #[inline(always)]
    fn fits_near<const N: usize>(&self, miss: &Miss, settled: u64, near: [isize; N]) -> bool {
        let sent = self.columns.sent[miss.i as usize];
        let done = self.columns.done[miss.i as usize];
        let (f, s) = self.extent(miss.id);
        let comes_later = (miss.id >= self.ids.first) & (sent <= f.min(s));
        // The next value of the same chain precedes the last one. The next chain is installed when
        // this one is no longer needed, and by the `low` of all later ones.
        let mut is_replaced = self.clusters[miss.id as usize].next != SENTINEL;
        for by in near {
            let (other, low) = self.near(miss, by);
            is_replaced |= (other <= settled) & (f.min(s) < low) & (low <= done);
        }
        (f < settled) & (comes_later | (s <= done) & is_replaced)
    }

    /// The `f` and `low` of the chain seen by the operation at `offset` from the miss; 0 if that
    /// operation is on another key.
    #[inline(always)]
    fn near(&self, miss: &Miss, offset: isize) -> (u64, u64) {
        let i = (miss.i as usize).wrapping_add_signed(offset).min(self.columns.len() - 1);
        let id = self.ids.for_value(miss.key, self.value_at(i)).min(self.clusters.len() as u64 - 1) as u32;
        let (f, s) = self.extent(id);
        let is_on_key = (self.clusters[id as usize].owner & !WRITTEN == miss.key) & (f != NEVER);
        (f, select_unpredictable(is_on_key, f.min(s), 0))
    }

    /// Whether the expected value was never installed, or late in its chain.
    fn is_installed_late(&self, miss: &Miss) -> bool {
        let (f, s) = self.extent(miss.id);
        f == NEVER || self.root_of(miss.id) != miss.id && self.columns.sent[miss.i as usize] <= self.instant(miss.id, s)
    }

    /// The earliest completion and the latest invocation of the chain of a cluster.
    #[inline(always)]
    fn extent(&self, id: u32) -> (u64, u64) {
        let root = &self.clusters[self.root_of(id) as usize];
        let latest = root.position.saturating_sub(1);
        (root.f, self.columns.sent[latest as usize])
    }

    /// The key of an operation, plus 1.
    #[inline]
    pub(super) fn key_of(&self, i: usize) -> u32 {
        self.part.key(self.all.dense[i])
    }

    /// The zone of `value` on the key of operation `i`.
    pub(super) fn zone(&self, i: usize, value: u64) -> Option<Zone> {
        let key = self.key_of(i);
        let id = self.ids.for_value(key, value);
        let cluster = self.clusters.get(usize::try_from(id).ok()?)?;
        if cluster.owner & !WRITTEN == key { self.zone_of(id as u32) } else { None }
    }

    /// The zone of a value, if it was installed.
    fn zone_of(&self, id: u32) -> Option<Zone> {
        let (f, s) = self.extent(id);
        let by = || if self.root_of(id) == id { f } else { self.instant(id, NEVER) };
        (f != NEVER).then(|| Zone { by: by(), f, s, lasts: f < s })
    }

    /// The earliest install time of a non-head value, given `last` for its chain's last value.
    fn instant(&self, id: u32, last: u64) -> u64 {
        let mut instant = last;
        let mut at = id;
        while at != SENTINEL {
            let cluster = self.clusters[at as usize];
            instant = instant.min(cluster.f);
            // All its successors complete after it was invoked.
            if self.columns.sent[cluster.position as usize - 1] >= instant {
                break;
            }
            at = cluster.next;
        }
        instant
    }
}
