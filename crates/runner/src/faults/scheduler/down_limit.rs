//! Applies `faults.max_down`. A node that was restarted counts as down until it is ready: killing
//! one node after another faster than they recover takes down all of them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use base::{NodeId, Time};

use crate::backend::interface::{Cluster, Restartable};

/// The pause after a failed readiness probe. That may be a command, so the pause grows to 1 / the divisor of the wait.
const MIN_PROBE_INTERVAL: Duration = Duration::from_millis(100);
const PROBE_INTERVAL_DIVISOR: u32 = 5;

#[derive(Default)]
pub(super) struct DownLimit {
    max: Option<usize>,
    /// The nodes that are not ready yet.
    recovering: BTreeMap<NodeId, ProbeTimes>,
}

struct ProbeTimes {
    first: Time,
    next: Time,
}

impl DownLimit {
    pub(super) fn new(max: Option<usize>) -> DownLimit {
        DownLimit { max, recovering: BTreeMap::new() }
    }

    pub(super) fn is_set(&self) -> bool {
        self.max.is_some()
    }

    /// Whether `down` plus the recovering nodes exceeds the limit.
    pub(super) fn is_exceeded_by(&self, mut down: BTreeSet<NodeId>) -> bool {
        down.extend(self.recovering.keys());
        self.max.is_some_and(|max| down.len() > max)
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
