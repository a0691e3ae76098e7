//! Failed compare-and-sets: instants at which another value was there than they expected.
//!
//! The chains of a key come in the order of `low`, the lesser of their earliest completion `f` and
//! their latest invocation `s`: each when the one before it need not be there any more, but not
//! before its own `low`. In a chain each value but the first comes as late as those behind it
//! allow. A compare-and-set can fail before the instant of the value that it expected, and from the
//! instant of the value behind that on.
//!
//! For most of them that is known soon: their value is gone. What that takes is looked at some time
//! after it was asked for, as the value may be an old one. Of nearly all others it is enough to
//! know one chain that comes after that of their value, which some operation nearby saw. By the
//! time at which they are looked at, a later chain mostly holds the key, so nothing changes any
//! more there. For the few that are left other instants are looked for, [`around`] each alone.

use std::hint::select_unpredictable;

use check_types::prefetch::fetch_whole;
use history::{ErrorKind, Function};
use verifier::around::{self, Zone};

use super::batch::Row;
use super::{Cluster, GONE, NEVER, NOBODY, Pass, WRITTEN};

/// How many wait for each other; histories of tests are short.
const FEW: usize = if cfg!(test) { 1 } else { 128 };

/// How many operations before and after a compare-and-set are looked at for a chain that came after
/// that of its value.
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
    /// Those of which the cluster was asked for.
    first: Vec<Miss>,
    /// Those of which what is around the cluster was asked for, too.
    second: Vec<Miss>,
    /// Those whose value may still be seen.
    open: Vec<Miss>,
    /// Those that may have found what they expected.
    left: Vec<u32>,
    /// Which keys have some, by one more than the key.
    pub(super) keys: Vec<bool>,
}

impl Misses {
    /// None of so many keys.
    pub(super) fn of(keys: usize) -> Misses {
        Misses { keys: vec![false; keys], ..Misses::default() }
    }
}

/// Keeps some without a branch on whether it does.
#[inline(always)]
fn keep(misses: &mut Vec<Miss>, keeps: impl Fn(&Miss) -> bool) {
    let mut count = 0;
    for at in 0..misses.len() {
        let miss = misses[at];
        misses[count] = miss;
        count += usize::from(keeps(&miss));
    }
    misses.truncate(count);
}

impl<const CHAINS: bool> Pass<'_, CHAINS> {
    /// A mutation that failed: nobody must see its value, before or after.
    #[inline]
    pub(super) fn fail(&mut self, row: Row) -> Option<()> {
        let (i, key) = (row.place as usize - 1, row.key);
        let owner = &mut self.clusters[row.id as usize].owner;
        if *owner != 0 && *owner != GONE {
            return None;
        }
        *owner = GONE;
        if CHAINS && self.columns.error[i] == ErrorKind::Precondition && self.columns.function[i] == Function::Cas {
            // It may be written later in this batch. What is too great for a cluster never is.
            if let Ok(id) = u32::try_from(self.ids.of(key, self.columns.expected[i])) {
                fetch_whole(&self.clusters, id as usize);
                let holder = self.keys[key as usize].holder;
                self.misses.first.push(Miss { i: i as u32, key, id, holder });
                self.misses.keys[key as usize] = true;
            }
        }
        Some(())
    }

    /// Looks at those that wait, if they are many.
    #[inline]
    pub(super) fn look_at_many(&mut self) {
        if self.misses.first.len() >= FEW {
            self.look();
        }
    }

    /// Looks at the failed compare-and-sets that wait: a second time at those that were looked at
    /// once.
    fn look(&mut self) {
        let mut second = std::mem::take(&mut self.misses.second);
        keep(&mut second, |miss| !self.is_gone(miss));
        // Each looks at more than the one before, and is for fewer.
        keep(&mut second, |miss| !self.fits_near(miss, self.settled(miss), [-1]));
        keep(&mut second, |miss| !self.fits_near(miss, self.settled(miss), [1, 2]));
        second.retain(|miss| !self.fits(miss, self.settled(miss)));
        for miss in &second {
            if self.extent(miss.id).0 >= self.settled(miss) {
                self.misses.open.push(*miss);
            } else if !self.comes_late(miss) {
                self.misses.left.push(miss.i);
            }
        }
        second.clear();
        second.resize(self.misses.first.len(), Miss::default());
        let mut count = 0;
        for miss in self.misses.first.drain(..) {
            let Cluster { owner, root, next, .. } =
                self.clusters.get(miss.id as usize).copied().unwrap_or(Cluster::NEW);
            fetch_whole(&self.clusters, root as usize);
            fetch_whole(&self.clusters, next as usize);
            second[count] = miss;
            // The values of the others are never written to this key, or were not so far.
            count += usize::from(owner & !WRITTEN == miss.key);
        }
        second.truncate(count);
        self.misses.second = second;
    }

    /// Whether the value that was expected is known to have been replaced, at some instant before
    /// the answer.
    #[inline]
    fn is_gone(&self, miss: &Miss) -> bool {
        let (root, next) = (self.root_of(miss.id), self.clusters[miss.id as usize].next);
        let f = |id: u32| self.clusters[id as usize].f;
        // By a chain whose forward zone began after its own had, or by the value behind it.
        (f(root) < f(miss.holder)) | (f(next) < self.columns.done[miss.i as usize])
    }

    /// Nothing is invoked any more on a chain of its key that completed first before this: the
    /// holder would be inside its zone.
    #[inline]
    fn settled(&self, miss: &Miss) -> u64 {
        self.clusters[self.keys[miss.key as usize].holder as usize].f
    }

    /// Whether there is an instant for each of them, once everything is known.
    pub(super) fn misses_fit(&mut self) -> bool {
        let mut left = self.misses_since(0);
        left.retain(|i| !self.finds_instant(*i));
        left.is_empty() || around::fit(self.columns, &left, &|i, value| self.zone(i, value), &crate::undecided)
    }

    /// Those from an operation on that may have found what they expected.
    pub(super) fn misses_since(&mut self, since: usize) -> Vec<u32> {
        self.look();
        self.look();
        let open = self.misses.open.drain(..).map(|miss| miss.i);
        self.misses.left.drain(..).chain(open).filter(|i| *i as usize >= since).collect()
    }

    /// Whether a compare-and-set can have failed by the plain instants, where everything is known
    /// of the value that it expected.
    pub(super) fn finds_instant(&self, i: u32) -> bool {
        let key = self.key_of(i as usize);
        let id = self.ids.of(key, self.columns.expected[i as usize]) as u32;
        let miss = Miss { i, key, id, holder: NOBODY };
        self.fits(&miss, NEVER) || self.comes_late(&miss)
    }

    /// Whether a compare-and-set certainly failed before the value that it expected came, or when
    /// that was gone. Chains that did not complete before some instant are not `settled`.
    fn fits(&self, miss: &Miss, settled: u64) -> bool {
        let key = |by: isize| self.all.dense.get((miss.i as usize).wrapping_add_signed(by));
        let mut near = (1..=NEAR).flat_map(|far| [-far, far]).filter(|by| key(*by) == key(0));
        self.fits_near(miss, settled, []) || near.any(|by| self.fits_near(miss, settled, [by]))
    }

    /// By a look at the operations that are so many behind it.
    #[inline(always)]
    fn fits_near<const N: usize>(&self, miss: &Miss, settled: u64, near: [isize; N]) -> bool {
        let (sent, done) = (self.columns.sent[miss.i as usize], self.columns.done[miss.i as usize]);
        let (f, s) = self.extent(miss.id);
        let comes_later = (miss.id >= self.ids.first) & (sent <= f.min(s));
        // The next value of the same chain comes before the last one can. The next chain comes when
        // this one need not be there any more, and by the `low` of all that come later.
        let mut is_replaced = self.clusters[miss.id as usize].next != NOBODY;
        for by in near {
            let (other, low) = self.near(miss, by);
            is_replaced |= (other <= settled) & (f.min(s) < low) & (low <= done);
        }
        (f < settled) & (comes_later | (s <= done) & is_replaced)
    }

    /// The earliest completion and the `low` of a chain that an operation so many behind a
    /// compare-and-set may have seen; 0 if that is of another key.
    #[inline(always)]
    fn near(&self, miss: &Miss, by: isize) -> (u64, u64) {
        let i = (miss.i as usize).wrapping_add_signed(by).min(self.columns.len() - 1);
        let id = self.ids.of(miss.key, self.value_at(i)).min(self.clusters.len() as u64 - 1) as u32;
        let (f, s) = self.extent(id);
        let counts = (self.clusters[id as usize].owner & !WRITTEN == miss.key) & (f != NEVER);
        (f, select_unpredictable(counts, f.min(s), 0))
    }

    /// Whether the value that was expected came never, or late in its chain.
    fn comes_late(&self, miss: &Miss) -> bool {
        let (f, s) = self.extent(miss.id);
        f == NEVER || self.root_of(miss.id) != miss.id && self.columns.sent[miss.i as usize] <= self.instant(miss.id, s)
    }

    /// The earliest completion and the latest invocation of the chain of a cluster.
    #[inline(always)]
    fn extent(&self, id: u32) -> (u64, u64) {
        let root = &self.clusters[self.root_of(id) as usize];
        let latest = root.place.saturating_sub(1);
        (root.f, self.columns.sent[latest as usize])
    }

    /// One more than the key of an operation.
    #[inline]
    pub(super) fn key_of(&self, i: usize) -> u32 {
        self.part.key(self.all.dense[i])
    }

    /// The zone of a value of the key of an operation.
    pub(super) fn zone(&self, i: usize, value: u64) -> Option<Zone> {
        let key = self.key_of(i);
        let id = self.ids.of(key, value);
        let cluster = self.clusters.get(usize::try_from(id).ok()?)?;
        if cluster.owner & !WRITTEN == key { self.zone_of(id as u32) } else { None }
    }

    /// The zone of a value, if it was there.
    fn zone_of(&self, id: u32) -> Option<Zone> {
        let (f, s) = self.extent(id);
        let by = || if self.root_of(id) == id { f } else { self.instant(id, NEVER) };
        (f != NEVER).then(|| Zone { by: by(), f, s, lasts: f < s })
    }

    /// The least instant of a value that is not the first of its chain, where the last one comes at
    /// `last` or later.
    fn instant(&self, id: u32, last: u64) -> u64 {
        let (mut instant, mut at) = (last, id);
        while at != NOBODY {
            let cluster = self.clusters[at as usize];
            instant = instant.min(cluster.f);
            // Whatever is behind it completes after it was invoked.
            if self.columns.sent[cluster.place as usize - 1] >= instant {
                break;
            }
            at = cluster.next;
        }
        instant
    }
}
