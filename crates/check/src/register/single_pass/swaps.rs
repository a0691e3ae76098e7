//! Handles successful compare-and-sets in the single pass. Each joins the chain of its new value to
//! the chain of the value that it found, whose first cluster (the *root*) holds the zone of the
//! whole chain. The joined chain descends from this compare-and-set, so it has no forward zone yet.
//! No operation on a value may be invoked after one on a descendant has completed.
//!
//! The compare-and-sets of a batch are joined before its operations are processed, because which
//! value replaced which does not depend on time.

use std::hint::select_unpredictable;

use super::batch::{CasRow, Row};
use super::{Cluster, NEVER, NOT_APPLIED, Pass, SENTINEL, WRITTEN, claimed, is_new, needs_slow_path};

impl<const CHAINS: bool> Pass<'_, CHAINS> {
    /// Links a successful compare-and-set.
    #[inline(always)]
    pub(super) fn link(&mut self, swap: CasRow) -> Option<()> {
        if swap.from >= self.clusters.len() as u64 {
            self.grow_to(swap.from)?;
        }
        self.join(swap.key, swap.id, swap.from as u32, swap.position)
    }

    /// Links a compare-and-set with unknown outcome if its value was seen; otherwise defers it.
    pub(super) fn link_unknown(&mut self, swap: CasRow) -> Option<()> {
        let cluster = &mut self.clusters[swap.id as usize];
        if cluster.owner != 0 {
            return self.link(swap);
        }
        cluster.owner = NOT_APPLIED | swap.key;
        cluster.position = swap.position;
        self.unknown_cas.push(swap.id);
        Some(())
    }

    /// The value of a compare-and-set with unknown outcome was seen, so it took effect, and so did
    /// the one that wrote its expected value, and so on.
    pub(super) fn happened(&mut self, key: u32, mut id: u32) -> Option<()> {
        let mut joined = Vec::new();
        while self.clusters[id as usize].owner > NOT_APPLIED {
            let cluster = &mut self.clusters[id as usize];
            cluster.owner &= !NOT_APPLIED;
            let position = cluster.position;
            let is_written = cluster.owner & WRITTEN != 0;
            self.unwritten = self.unwritten.wrapping_add(u32::from(!is_written));
            let from = self.id_of(key, self.columns.expected[position as usize - 1])?;
            joined.push((id, from, position));
            id = from;
        }
        joined.into_iter().try_for_each(|(id, from, position)| self.join(key, id, from, position))
    }

    /// Joins the chain of `id`, written by the compare-and-set at `position`, to that of `from`.
    #[inline(always)]
    fn join(&mut self, key: u32, id: u32, from: u32, position: u32) -> Option<()> {
        if from < self.old {
            // The chain that it continues began before this pass.
            self.entered.push(id);
            self.clusters[id as usize].position = position;
            return Some(());
        }
        let mut parent = &mut self.clusters[from as usize];
        if needs_slow_path(parent.owner, key, 0) {
            self.claim(key, from, 0)?;
            parent = &mut self.clusters[from as usize];
        }
        let root = select_unpredictable(parent.root == SENTINEL, from, parent.root);
        // Two compare-and-sets cannot replace the same value, and a chain cannot be a cycle.
        if parent.next != SENTINEL || root == id {
            return None;
        }
        self.unwritten = self.unwritten.wrapping_add(is_new(parent.owner));
        parent.owner = claimed(parent.owner, key, 0);
        parent.next = id;
        let cluster = &mut self.clusters[id as usize];
        cluster.root = root;
        cluster.position = position;
        let f = cluster.f;
        let next = cluster.next;
        if f != NEVER {
            let head = &mut self.clusters[root as usize];
            head.f = head.f.min(f);
        }
        // There is rarely more than one descendant so far, and the sentinel is harmless.
        let next = &mut self.clusters[next as usize];
        next.root = root;
        let mut at = next.next;
        while at != SENTINEL {
            let cluster = &mut self.clusters[at as usize];
            cluster.root = root;
            at = cluster.next;
            self.step()?;
        }
        Some(())
    }

    #[inline(always)]
    pub(super) fn root_of(&self, id: u32) -> u32 {
        let root = if CHAINS { self.clusters[id as usize].root } else { SENTINEL };
        select_unpredictable(root == SENTINEL, id, root)
    }

    /// Fails if `next` or one of its descendants completed before `row` was invoked.
    #[inline(always)]
    pub(super) fn check_descendants(&mut self, next: u32, row: Row) -> Option<()> {
        let mut at = next;
        loop {
            // There are rarely more than two, and reading both is cheaper than a misprediction.
            let child = self.clusters[at as usize];
            let grandchild = self.clusters[child.next as usize];
            // If a value's mutation is still to come, so are those of its descendants.
            let has_child = child.position <= row.position;
            let has_grandchild = has_child & (grandchild.position <= row.position);
            let f = |counts: bool, cluster: Cluster| select_unpredictable(counts, cluster.f, NEVER);
            if f(has_child, child).min(f(has_grandchild, grandchild)) < row.sent {
                return None;
            }
            at = select_unpredictable(has_grandchild, grandchild.next, SENTINEL);
            if at == SENTINEL {
                return Some(());
            }
            self.step()?;
        }
    }
}
