//! The lock table of a node, with wound-wait deadlock avoidance (Rosenkrantz, Stearns & Lewis
//! 1978).
//!
//! A transaction takes all its locks on a node at once, or none. It waits if it conflicts with an
//! older transaction, whether that one holds its locks or is waiting too, so the oldest goes first
//! and none starves. If it conflicts with a *younger* holder, it also waits, but that holder's
//! coordinator is told to abort it (`wound`) unless it is already decided. All other waits are for
//! older transactions, so there is no cycle.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::id::{Age, TxnId};
use crate::step::{Key, Step};

/// The keys that a transaction needs, and whether it writes them.
pub(crate) type Keys = Arc<[(Key, bool)]>;

/// The priority of a transaction; the oldest is lowest and goes first.
pub(crate) type Rank = (Age, TxnId);

/// The locks of a node.
#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct LockTable {
    claims: BTreeMap<Key, Vec<LockRequest>>,
}

#[derive(Clone, Copy, Debug, Hash)]
struct LockRequest {
    rank: Rank,
    writes: bool,
    held: bool,
}

impl LockRequest {
    /// Whether this request conflicts with another transaction's.
    fn conflicts_with(&self, rank: Rank, writes: bool) -> bool {
        self.rank != rank && (self.writes || writes)
    }
}

/// The keys that these steps need.
pub(crate) fn keys_of(steps: &[(u16, Step)]) -> Keys {
    let mut keys = BTreeMap::new();
    for (_, step) in steps {
        *keys.entry(step.key.clone()).or_insert(false) |= step.act.writes();
    }
    keys.into_iter().collect()
}

impl LockTable {
    /// Queues a transaction for its keys.
    pub(crate) fn claim(&mut self, rank: Rank, keys: &Keys) {
        for (key, writes) in keys.iter() {
            self.claims.entry(key.clone()).or_default().push(LockRequest { rank, writes: *writes, held: false });
        }
    }

    /// Takes all its locks, unless one is held or an older transaction waits for one.
    pub(crate) fn take(&mut self, rank: Rank, keys: &Keys) -> bool {
        let is_available = |(key, writes): &(Key, bool)| {
            let blocks = |claim: &LockRequest| claim.conflicts_with(rank, *writes) && (claim.held || claim.rank < rank);
            !self.claims.get(key).is_some_and(|claims| claims.iter().any(blocks))
        };
        if !keys.iter().all(is_available) {
            return false;
        }
        for (key, _) in keys.iter() {
            let claims = self.claims.get_mut(key).into_iter().flatten();
            claims.filter(|claim| claim.rank == rank).for_each(|claim| claim.held = true);
        }
        true
    }

    /// The younger transactions that hold conflicting locks.
    pub(crate) fn younger_holders(&self, rank: Rank, keys: &Keys) -> BTreeSet<TxnId> {
        let conflicts = |(key, writes): &(Key, bool)| {
            let writes = *writes;
            let claims = self.claims.get(key).into_iter().flatten();
            claims.filter(move |claim| claim.held && claim.conflicts_with(rank, writes) && claim.rank.0 > rank.0)
        };
        keys.iter().flat_map(conflicts).map(|claim| claim.rank.1).collect()
    }

    /// Removes a transaction's locks and requests. Returns the transactions that wait for those
    /// keys.
    pub(crate) fn release(&mut self, rank: Rank, keys: &Keys) -> BTreeSet<Rank> {
        let mut waiting = BTreeSet::new();
        for (key, _) in keys.iter() {
            let Some(claims) = self.claims.get_mut(key) else { continue };
            claims.retain(|claim| claim.rank != rank);
            waiting.extend(claims.iter().filter(|claim| !claim.held).map(|claim| claim.rank));
            if claims.is_empty() {
                self.claims.remove(key);
            }
        }
        waiting
    }

    /// The number of locked keys.
    pub(crate) fn held(&self) -> usize {
        self.claims.values().filter(|claims| claims.iter().any(|claim| claim.held)).count()
    }
}

#[cfg(test)]
mod tests {
    use base::NodeId;
    use history::Datum;

    use super::*;
    use crate::step::Object;

    fn rank(stamp: u64) -> Rank {
        (Age { stamp, ..Age::default() }, TxnId { node: NodeId(0), sequence: stamp })
    }

    fn keys(list: &[(u32, bool)]) -> Keys {
        list.iter().map(|&(part, writes)| (Key { object: Object::Register, part, cell: Datum::Nil }, writes)).collect()
    }

    #[test]
    fn readers_share_and_the_oldest_goes_first() {
        let mut locks = LockTable::default();
        let read = keys(&[(1, false)]);
        let write = keys(&[(1, true)]);
        let both = keys(&[(1, true), (2, true)]);
        locks.claim(rank(4), &read);
        assert!(locks.take(rank(4), &read));
        for (stamp, keys) in [(5, &read), (6, &read), (7, &write), (3, &both)] {
            locks.claim(rank(stamp), keys);
        }
        assert!(!locks.take(rank(6), &read), "an older writer waits before it");
        assert!(!locks.take(rank(3), &both));
        assert_eq!(locks.younger_holders(rank(3), &both), BTreeSet::from([rank(4).1]));
        assert_eq!(locks.younger_holders(rank(7), &write), BTreeSet::new());
        assert_eq!(locks.release(rank(4), &read).first(), Some(&rank(3)));
        assert!(locks.take(rank(3), &both) && !locks.take(rank(5), &read));
        assert_eq!(locks.held(), 2);
        locks.release(rank(3), &both);
        assert!(locks.take(rank(5), &read) && locks.take(rank(6), &read) && !locks.take(rank(7), &write));
    }
}
