//! Tracks which node is the leader by probing every node from outside, as a client could.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::time::{Duration, Instant};

use base::thread::lock;
use base::{NodeId, Time};
use sut::{NodeStatus, Site, System};

use crate::run_folder::record::{LeaderOverlap, LeaderRecord};

/// How often every node is probed. Commands cost more than requests.
pub fn period(system: &System, site: &Site) -> Duration {
    let probe = NodeId::all(system.nodes()).find_map(|node| system.deployment.leader_probe(node, site));
    Duration::from_millis(if matches!(probe, Some(sut::LeaderProbe::Command(_))) { 500 } else { 100 })
}

/// The last known leader, shared between the probing thread and the fault scheduler.
#[derive(Debug, Default)]
pub struct LeaderTracker {
    state: Mutex<LeaderState>,
}

#[derive(Debug, Default)]
struct LeaderState {
    leader: Option<(NodeId, u64)>,
    /// The last leader says that it no longer leads, or several nodes claim to and no epoch
    /// decides.
    is_uncertain: bool,
    /// Changes of leader that are not yet reported.
    leader_changes: Vec<LeaderRecord>,
    overlaps: Vec<LeaderOverlap>,
    /// Whether the latest round belongs to the last of the overlaps.
    is_overlapping: bool,
    /// Nodes that a fault has killed or paused. Probing them would only cost time.
    down: BTreeSet<NodeId>,
    /// Nodes whose probes would meet the fault of a test.
    suspended: BTreeSet<NodeId>,
    /// How many probes of each node are pending.
    pending: BTreeMap<NodeId, usize>,
    gauges: BTreeMap<String, BTreeMap<String, u64>>,
}

impl LeaderState {
    fn record_overlap(&mut self, at: Time, claims: &[(NodeId, u64)]) {
        let was_overlapping = std::mem::replace(&mut self.is_overlapping, claims.len() > 1);
        if !self.is_overlapping {
            return;
        }
        let nodes = Vec::from_iter(BTreeSet::from_iter(claims).into_iter().map(|(node, _)| node.to_string()));
        match self.overlaps.last_mut() {
            Some(last) if was_overlapping && last.nodes == nodes => last.end_ns = at.nanos(),
            _ => self.overlaps.push(LeaderOverlap { nodes, start_ns: at.nanos(), end_ns: at.nanos() }),
        }
    }
}

impl LeaderTracker {
    /// The leader at the last probe, unless it is known to be down or to have resigned.
    pub fn leader(&self) -> Option<NodeId> {
        let state = lock(&self.state);
        state.leader.map(|(node, _)| node).filter(|node| !state.is_uncertain && !state.down.contains(node))
    }

    /// Records that a node was killed or paused, or is back.
    pub fn set_down(&self, node: NodeId, down: bool) {
        let mut state = lock(&self.state);
        if down {
            state.down.insert(node);
        } else {
            state.down.remove(&node);
        }
    }

    /// Whether a fault has killed or paused the node.
    pub fn is_down(&self, node: NodeId) -> bool {
        lock(&self.state).down.contains(&node)
    }

    /// As [`Cluster::suspend_probes`](crate::Cluster::suspend_probes), for what [`probe`](Self::probe) sends.
    pub fn suspend_probes(&self, nodes: &BTreeSet<NodeId>) -> bool {
        let mut state = lock(&self.state);
        state.suspended.clone_from(nodes);
        state.pending.iter().all(|(node, count)| *count == 0 || !nodes.contains(node))
    }

    /// Whether the probes of a node are suspended.
    pub fn is_suspended(&self, node: NodeId) -> bool {
        lock(&self.state).suspended.contains(&node)
    }

    /// Sends a periodic probe, unless the node is down or its probes are suspended.
    pub fn probe<T>(&self, node: NodeId, send: impl FnOnce() -> Option<T>) -> Option<T> {
        let mut state = lock(&self.state);
        if state.down.contains(&node) || state.suspended.contains(&node) {
            return None;
        }
        *state.pending.entry(node).or_default() += 1;
        drop(state);
        let result = send();
        *lock(&self.state).pending.entry(node).or_default() -= 1;
        result
    }

    /// Takes the changes of leader since the last call, in order.
    pub fn take_changes(&self) -> Vec<LeaderRecord> {
        std::mem::take(&mut lock(&self.state).leader_changes)
    }

    /// The times with several leaders. The nodes are probed one after another, so a single round with two claims may
    /// only have met a handover.
    pub fn overlaps(&self) -> Vec<LeaderOverlap> {
        lock(&self.state).overlaps.iter().filter(|overlap| overlap.start_ns < overlap.end_ns).cloned().collect()
    }

    /// The latest gauges of each node.
    pub fn gauges(&self) -> BTreeMap<String, BTreeMap<String, u64>> {
        lock(&self.state).gauges.clone()
    }

    /// Probes every node once.
    fn poll(&self, system: &System, site: &Site, epoch: Instant) {
        let status = |node| self.probe(node, || system.deployment.poll_status(node, site));
        let statuses = NodeId::all(system.nodes()).filter_map(|node| Some((node, status(node)?))).collect();
        self.record_round(Time(epoch.elapsed().as_nanos() as u64), statuses);
    }

    /// Records one round of probe results.
    pub fn record_round(&self, at: Time, statuses: Vec<(NodeId, NodeStatus)>) {
        let claims = statuses.iter().filter(|(_, status)| status.leads).map(|(node, status)| (*node, status.epoch));
        let newest = claims.clone().map(|(_, epoch)| epoch).max();
        let claims: Vec<(NodeId, u64)> = claims.filter(|(_, epoch)| Some(*epoch) == newest).collect();
        let mut state = lock(&self.state);
        let last = state.leader.map(|(node, _)| node);
        let resigned = statuses.iter().any(|(node, status)| Some(*node) == last && !status.leads);
        state
            .gauges
            .extend(statuses.into_iter().map(|(node, status)| (node.to_string(), status.gauges.into_iter().collect())));
        state.record_overlap(at, &claims);
        let [(node, term)] = claims[..] else {
            state.is_uncertain |= resigned || !claims.is_empty();
            return;
        };
        state.is_uncertain = resigned && state.leader.is_some_and(|(_, epoch)| epoch > term);
        // A deposed leader that is partitioned still claims to lead, in an older epoch.
        if state.leader.is_some_and(|(leader, epoch)| (leader, epoch) == (node, term) || epoch > term) {
            return;
        }
        state.leader = Some((node, term));
        state.leader_changes.push(LeaderRecord { at_ns: at.nanos(), node: node.to_string(), epoch: term });
    }

    /// Probes periodically until `should_stop` returns true.
    pub fn watch(&self, system: &System, site: &Site, epoch: Instant, should_stop: &dyn Fn() -> bool) {
        while !should_stop() {
            let start = Instant::now();
            self.poll(system, site, epoch);
            std::thread::sleep(period(system, site).saturating_sub(start.elapsed()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each round has the nodes that claim to lead, with their epochs. The rounds are one second apart.
    fn overlaps(rounds: &[&[(u16, u64)]]) -> Vec<String> {
        let tracker = LeaderTracker::default();
        for (claims, second) in rounds.iter().zip(0..) {
            let claim =
                |&(node, epoch): &(u16, u64)| (NodeId(node), NodeStatus { leads: true, epoch, gauges: Vec::new() });
            tracker.record_round(Time::ZERO + Duration::from_secs(second), claims.iter().map(claim).collect());
        }
        tracker.overlaps().iter().map(LeaderOverlap::describe).collect()
    }

    #[test]
    fn two_leaders_count_if_they_last_and_no_epoch_decides() {
        let both = &[(1, 0), (0, 0)][..];
        assert_eq!(
            overlaps(&[&[(0, 0)], both, both, &[(1, 0)]]),
            ["n1 and n2 led at the same time, from 1.0 s to 2.0 s"]
        );
        assert_eq!(overlaps(&[both, &[(1, 0)], both]), [""; 0]);
        assert_eq!(overlaps(&[&[(0, 1), (1, 2)], &[(0, 1), (1, 2)]]), [""; 0]);
    }
}
