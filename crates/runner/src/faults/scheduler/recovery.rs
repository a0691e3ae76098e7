//! Waits until the nodes of healed faults are ready again. It sends probes only while a hook waits
//! for a heal or a pause.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use base::{NodeId, Time};
use fault::Requirement;

use crate::backend::interface::{Cluster, ResolvedFault, Restartable};
use crate::run_folder::node_text::error_excerpt;

/// The pause after a failed probe, which may be a command.
const PROBE_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Default)]
pub(super) struct RecoveringNodes {
    timeout: Duration,
    awaited: BTreeMap<NodeId, AwaitedNode>,
    /// Why each node was not ready at its last probe.
    reasons: BTreeMap<NodeId, String>,
    /// The nodes of each requested fault that was healed.
    of_requests: BTreeMap<u32, Vec<NodeId>>,
    /// The nodes that the schedule has hit since the last pause.
    of_schedule: BTreeSet<NodeId>,
    /// Those for which a pause is waiting.
    of_pause: Vec<NodeId>,
}

struct AwaitedNode {
    next_probe: Time,
    deadline: Time,
}

impl RecoveringNodes {
    pub fn new(timeout: Duration) -> RecoveringNodes {
        RecoveringNodes { timeout, ..RecoveringNodes::default() }
    }

    pub fn add_requested(&mut self, fault: &ResolvedFault, now: Time) {
        let nodes = disturbed_nodes(fault);
        nodes.iter().for_each(|node| self.await_node(*node, now));
        self.of_requests.insert(fault.id, nodes);
    }

    pub fn add_scheduled(&mut self, fault: &ResolvedFault) {
        self.of_schedule.extend(disturbed_nodes(fault));
    }

    pub fn awaited_nodes(&self) -> BTreeSet<NodeId> {
        self.awaited.keys().copied().collect()
    }

    /// Advances the probes. Nobody waits for a node that another fault holds `down`.
    pub fn poll(&mut self, down: &BTreeSet<NodeId>, cluster: &mut dyn Cluster) {
        let now = cluster.now();
        for (node, awaited) in self.awaited.iter_mut().filter(|(_, awaited)| now >= awaited.next_probe) {
            let result = if down.contains(node) { Some(Ok(())) } else { cluster.poll_readiness(*node) };
            match result {
                Some(Ok(())) => _ = self.reasons.remove(node),
                Some(Err(failure)) => {
                    self.reasons.insert(*node, error_excerpt(&failure.reason));
                    awaited.next_probe = now + PROBE_INTERVAL;
                }
                None => {}
            }
        }
        self.awaited.retain(|node, awaited| self.reasons.contains_key(node) && now < awaited.deadline);
    }

    /// The requested faults whose wait is over, each with its nodes that are not ready.
    pub fn take_finished_requests(&mut self) -> BTreeMap<u32, Vec<String>> {
        let results = self.of_requests.iter().filter_map(|(id, nodes)| Some((*id, self.result(nodes)?)));
        let finished = BTreeMap::from_iter(results);
        self.of_requests.retain(|id, _| !finished.contains_key(id));
        finished
    }

    /// Waits for the nodes that the schedule has hit. Call it until it returns those that are not ready.
    pub fn await_schedule(&mut self, now: Time) -> Option<Vec<String>> {
        for node in std::mem::take(&mut self.of_schedule) {
            self.await_node(node, now);
            self.of_pause.push(node);
        }
        let not_ready = self.result(&self.of_pause)?;
        self.of_pause.clear();
        Some(not_ready)
    }

    fn await_node(&mut self, node: NodeId, now: Time) {
        self.awaited.insert(node, AwaitedNode { next_probe: now, deadline: now + self.timeout });
        self.reasons.insert(node, "its readiness probe gets no answer".into());
    }

    fn result(&self, nodes: &[NodeId]) -> Option<Vec<String>> {
        if nodes.iter().any(|node| self.awaited.contains_key(node)) {
            return None;
        }
        let failed = self.reasons.iter().filter(|(node, _)| nodes.contains(node));
        Some(failed.map(|(node, reason)| format!("{node}: {reason}")).collect())
    }
}

/// A fault of the network leaves the processes as they are.
fn disturbed_nodes(fault: &ResolvedFault) -> Vec<NodeId> {
    let is_of_network = fault.spec.flows().is_some() || fault.spec.kind.needs == [Requirement::LinkRules];
    if is_of_network { Vec::new() } else { fault.nodes(|_| true) }
}
