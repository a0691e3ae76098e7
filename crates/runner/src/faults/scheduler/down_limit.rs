//! Applies `faults.max_down`. A node that was restarted counts as down until it is ready: killing
//! one node after another faster than they recover takes down all of them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use base::{NodeId, NodeSet, Time};

use crate::backend::interface::{Cluster, Restartable};

/// The pause after a failed readiness probe. That may be a command, so the pause grows to 1 / the divisor of the wait.
const MIN_PROBE_INTERVAL: Duration = Duration::from_millis(100);
const PROBE_INTERVAL_DIVISOR: u32 = 5;

#[derive(Default)]
pub(super) struct DownLimit {
    max: Option<usize>,
    beyond_quorum: bool,
    /// If the members can change: the current ones, and during a change also the new ones. Other nodes do not count.
    member_sets: Vec<NodeSet>,
    /// The nodes that are not ready yet.
    recovering: BTreeMap<NodeId, ProbeTimes>,
}

struct ProbeTimes {
    first: Time,
    next: Time,
}

impl DownLimit {
    pub(super) fn new(max: Option<usize>, beyond_quorum: bool) -> DownLimit {
        DownLimit { max, beyond_quorum, ..DownLimit::default() }
    }

    /// A node that is no member may never be ready, so it is not probed.
    pub(super) fn set_members(&mut self, member_sets: Vec<NodeSet>) {
        self.recovering.retain(|node, _| is_member(*node, &member_sets));
        self.member_sets = member_sets;
    }

    pub(super) fn is_set(&self) -> bool {
        self.max.is_some()
    }

    /// Whether `down` plus the recovering nodes exceeds the limit.
    pub(super) fn is_exceeded_by(&self, mut down: BTreeSet<NodeId>) -> bool {
        down.extend(self.recovering.keys());
        down.retain(|node| is_member(*node, &self.member_sets));
        self.max.is_some_and(|max| down.len() > max)
            || self.member_sets.iter().any(|members| self.lacks_quorum(*members, down.clone()))
    }

    /// Whether too many of these members are `down` or recovering. One may always be.
    pub(super) fn lacks_quorum(&self, members: NodeSet, mut down: BTreeSet<NodeId>) -> bool {
        down.extend(self.recovering.keys());
        let minority = (members.count().saturating_sub(1) / 2).max(1);
        self.is_set() && !self.beyond_quorum && down.iter().filter(|node| members.contains(**node)).count() > minority
    }

    pub(super) fn restarted(&mut self, nodes: Vec<NodeId>, now: Time) {
        if self.max.is_some() {
            self.probe(nodes, now);
        }
    }

    /// Probes these nodes until they are ready, also without a limit.
    pub(super) fn probe(&mut self, nodes: Vec<NodeId>, now: Time) {
        self.recovering.extend(nodes.into_iter().map(|node| (node, ProbeTimes { first: now, next: now })));
    }

    pub(super) fn unready_nodes(&self) -> BTreeSet<NodeId> {
        self.recovering.keys().copied().collect()
    }

    /// Advances the probes of the recovering nodes that no fault holds down.
    pub(super) fn poll(&mut self, down: &BTreeSet<NodeId>, cluster: &mut dyn Cluster) {
        let now = cluster.now();
        self.recovering.retain(|node, times| {
            let result = (now >= times.next && !down.contains(node)).then(|| cluster.poll_readiness(*node)).flatten();
            if result.is_some() {
                times.next = now + MIN_PROBE_INTERVAL.max(now.since(times.first) / PROBE_INTERVAL_DIVISOR);
            }
            !matches!(result, Some(Ok(())))
        });
    }
}

fn is_member(node: NodeId, member_sets: &[NodeSet]) -> bool {
    member_sets.is_empty() || member_sets.iter().any(|members| members.contains(node))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quorum_of_the_old_and_of_the_new_members_stays_up() {
        let is_exceeded = |member_sets: &[&str], down: &str| {
            let mut limit = DownLimit::new(Some(2), false);
            limit.set_members(member_sets.iter().map(|names| names.parse().unwrap()).collect());
            limit.is_exceeded_by(down.parse::<NodeSet>().unwrap().iter().collect())
        };
        assert!(!is_exceeded(&["n1 n2 n3"], "n1 n4 n5"), "spare nodes do not count");
        assert!(is_exceeded(&["n1 n2 n3"], "n1 n2"));
        assert!(!is_exceeded(&["n1 n2 n3 n4 n5"], "n1 n2"));
        assert!(is_exceeded(&["n1 n2 n3 n4 n5", "n1 n2 n3"], "n1 n2"));
    }
}
