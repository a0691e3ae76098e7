//! Checks state-machine safety: servers have equal states after equal entries, whether they applied
//! them or installed a snapshot.

use std::collections::{BTreeMap, VecDeque};

use base::{NodeId, Time};
use proto::{Oracle, StateMachine};

use crate::oracle::{FilteredOracle, STATE};
use crate::replica::Replica;

pub(super) fn oracles<S: StateMachine>(nodes: usize) -> Vec<FilteredOracle<S>> {
    let states = StateMachineSafety { seen: vec![(0, 0); nodes], ..StateMachineSafety::default() };
    vec![(STATE, Box::new(states))]
}

/// Servers that have applied the same entries are in the same state; a snapshot holds the state at
/// its index, and nothing that is not committed.
#[derive(Clone, Debug, Default, Hash)]
struct StateMachineSafety {
    /// State digests by last applied index. Only recent ones are kept, because servers that lag
    /// further get a snapshot.
    digests: VecDeque<Option<u64>>,
    /// Index of the first in `digests`.
    first: u64,
    /// For each node, the last index whose state was checked, and the index of its latest snapshot.
    seen: Vec<(u64, u64)>,
    /// The digests of snapshots whose index no server had applied yet.
    ahead: BTreeMap<u64, u64>,
    /// The property that was broken last.
    broken: &'static str,
}

/// How many indices have their digests kept.
const DIGEST_WINDOW: usize = 1 << 16;

impl<S: StateMachine> Oracle<Replica<S>> for StateMachineSafety {
    proto::fork_by_clone!(Replica<S>);

    /// The property that was broken last.
    fn name(&self) -> &'static str {
        self.broken
    }

    fn after_step(&mut self, _at: Time, node: NodeId, server: &Replica<S>) -> Result<(), String> {
        let state_is_equal = self.state_matches(node, server);
        // Check the snapshot first, because a wrong snapshot explains a wrong state.
        self.check_snapshot(node, server).inspect_err(|_| self.broken = "snapshot-state")?;
        if state_is_equal {
            return Ok(());
        }
        self.broken = "state-machine-safety";
        Err(format!("{node} has a different state from the others after entry {}", server.applied()))
    }

    fn after_crash(&mut self, _at: Time, node: NodeId) {
        self.seen[node.index()] = (0, 0);
    }
}

impl StateMachineSafety {
    fn known(&self, index: u64) -> Option<u64> {
        *self.digests.get(index.checked_sub(self.first)? as usize)?
    }

    /// Compares a server's new state with the known digest for its index, if there is one.
    fn state_matches<S: StateMachine>(&mut self, node: NodeId, server: &Replica<S>) -> bool {
        let index = server.applied();
        if std::mem::replace(&mut self.seen[node.index()].0, index) == index || index < self.first {
            return true;
        }
        let position = (index - self.first) as usize;
        if position >= self.digests.len() {
            self.digests.resize(position + 1, None);
        }
        let digest = server.state().digest();
        let expected = *self.digests[position].get_or_insert(digest);
        let excess = self.digests.len().saturating_sub(DIGEST_WINDOW);
        if excess > 0 {
            self.digests.drain(..excess);
            self.first += excess as u64;
        }
        expected == digest
    }

    /// Checks a server's latest snapshot, if it is new.
    fn check_snapshot<S: StateMachine>(&mut self, node: NodeId, server: &Replica<S>) -> Result<(), String> {
        let Some(snapshot) = server.snapshot() else { return Ok(()) };
        let index = snapshot.index;
        let commit = server.commit();
        if std::mem::replace(&mut self.seen[node.index()].1, index) == index {
            return Ok(());
        }
        if index > commit {
            return Err(format!("{node} took a snapshot up to entry {index}, but the commit index is {commit}"));
        }
        let state = S::restore(&snapshot.state()).map_err(|error| format!("the snapshot of {node} is {error}"))?;
        let known = self.known(index).or_else(|| self.ahead.get(&index).copied());
        let digest = state.digest();
        self.ahead.insert(index, digest);
        match known {
            Some(known) if known != digest => {
                Err(format!("the snapshot of {node} up to entry {index} is not the state after that entry"))
            }
            _ => Ok(()),
        }
    }
}
