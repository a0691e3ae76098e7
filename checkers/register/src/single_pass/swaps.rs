//! Compare-and-sets that happened: each joins the chain of its value to that of the value it found,
//! whose first cluster, the *root*, stands for the zone of the whole chain. Nothing of the joined
//! chain can have completed before that (its values come from this compare-and-set), so it has no
//! forward zone yet. No operation on a value is invoked after one that came of it has completed.
//!
//! The compare-and-sets of a batch are joined before its operations are looked at one by one: which
//! value came of which is a fact at any time.

use std::hint::select_unpredictable;

use super::batch::{Row, Swap};
use super::{Cluster, GONE, NEVER, NOBODY, Pass, WRITTEN, claimed, is_new, is_odd};

impl<const CHAINS: bool> Pass<'_, CHAINS> {
    /// A compare-and-set of this batch that happened.
    #[inline(always)]
    pub(super) fn link(&mut self, swap: Swap) -> Option<()> {
        if swap.from >= self.clusters.len() as u64 {
            self.expect(swap.from)?;
        }
        self.join(swap.key, swap.id, swap.from as u32, swap.place)
    }

    /// One without an answer, once all are joined that happened: it did if its value was seen. If
    /// not, it did if that is seen later.
    pub(super) fn link_unsure(&mut self, swap: Swap) -> Option<()> {
        let cluster = &mut self.clusters[swap.id as usize];
        if cluster.owner != 0 {
            return self.link(swap);
        }
        (cluster.owner, cluster.place) = (GONE | swap.key, swap.place);
        self.unsure.push(swap.id);
        Some(())
    }

    /// Somebody saw the value of a compare-and-set without an answer: it happened, and so did that
    /// whose value it found, and so on.
    pub(super) fn happened(&mut self, key: u32, mut id: u32) -> Option<()> {
        let mut joined = Vec::new();
        while self.clusters[id as usize].owner > GONE {
            let cluster = &mut self.clusters[id as usize];
            cluster.owner &= !GONE;
            let (place, is_written) = (cluster.place, cluster.owner & WRITTEN != 0);
            self.unwritten = self.unwritten.wrapping_add(u32::from(!is_written));
            let from = self.id_of(key, self.columns.expected[place as usize - 1])?;
            joined.push((id, from, place));
            id = from;
        }
        joined.into_iter().try_for_each(|(id, from, place)| self.join(key, id, from, place))
    }

    /// Joins the chain of a cluster that the compare-and-set at `place` wrote to that of the value
    /// it found.
    #[inline(always)]
    fn join(&mut self, key: u32, id: u32, from: u32, place: u32) -> Option<()> {
        if from < self.old {
            // Nothing is known of the chain that it goes on with.
            self.entered.push(id);
            self.clusters[id as usize].place = place;
            return Some(());
        }
        let mut found = &mut self.clusters[from as usize];
        if is_odd(found.owner, key, 0) {
            self.claim(key, from, 0)?;
            found = &mut self.clusters[from as usize];
        }
        let root = select_unpredictable(found.root == NOBODY, from, found.root);
        // Two cannot have found one value, nor can a value have come of itself.
        if found.next != NOBODY || root == id {
            return None;
        }
        self.unwritten = self.unwritten.wrapping_add(is_new(found.owner));
        (found.owner, found.next) = (claimed(found.owner, key, 0), id);
        let cluster = &mut self.clusters[id as usize];
        (cluster.root, cluster.place) = (root, place);
        let (f, next) = (cluster.f, cluster.next);
        if f != NEVER {
            let first = &mut self.clusters[root as usize];
            first.f = first.f.min(f);
        }
        // Seldom came more than one of it so far; that there is none does no harm.
        let next = &mut self.clusters[next as usize];
        next.root = root;
        let mut at = next.next;
        while at != NOBODY {
            let cluster = &mut self.clusters[at as usize];
            (cluster.root, at) = (root, cluster.next);
            self.step()?;
        }
        Some(())
    }

    #[inline(always)]
    pub(super) fn root_of(&self, id: u32) -> u32 {
        let root = if CHAINS { self.clusters[id as usize].root } else { NOBODY };
        select_unpredictable(root == NOBODY, id, root)
    }

    /// Whether neither the `next` value nor one that came of it completed before an operation was
    /// invoked.
    #[inline(always)]
    pub(super) fn is_followed(&mut self, next: u32, row: Row) -> Option<()> {
        let mut at = next;
        loop {
            // There are seldom more than two: to look at both takes less than a wrong guess whether
            // there are.
            let near = self.clusters[at as usize];
            let far = self.clusters[near.next as usize];
            // Where the mutation to a value was still to come, so was what came of that.
            let is_near = near.place <= row.place;
            let is_far = is_near & (far.place <= row.place);
            let f = |counts: bool, cluster: Cluster| select_unpredictable(counts, cluster.f, NEVER);
            if f(is_near, near).min(f(is_far, far)) < row.sent {
                return None;
            }
            at = select_unpredictable(is_far, far.next, NOBODY);
            if at == NOBODY {
                return Some(());
            }
            self.step()?;
        }
    }
}
