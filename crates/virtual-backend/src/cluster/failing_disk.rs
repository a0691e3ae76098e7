//! The mechanism of `failing-disk`: a node's file I/O fails until the last such fault on it ends.

use std::collections::{BTreeMap, BTreeSet};

use base::NodeId;
use runner::{FaultEvidence, FaultMechanism, HealResult, ResolvedFault};

use super::VirtualCluster;

/// By fault, the nodes whose disks it fails, with their counts of disk errors at its start.
#[derive(Default)]
pub(super) struct FailingDisks(BTreeMap<u32, BTreeMap<NodeId, u64>>);

impl FaultMechanism<VirtualCluster<'_>> for FailingDisks {
    fn inject(&mut self, cluster: &mut VirtualCluster<'_>, fault: &ResolvedFault) -> Option<Vec<FaultEvidence>> {
        let nodes = Some(fault.failing_disks()).filter(|nodes| !nodes.is_empty())?;
        self.0.insert(fault.id, nodes.into_iter().map(|node| (node, disk_errors(cluster, node))).collect());
        Some(self.update(cluster))
    }

    fn heal(&mut self, cluster: &mut VirtualCluster<'_>, fault: &ResolvedFault) -> HealResult {
        let Some(errors_before) = self.0.remove(&fault.id) else { return Ok(Some(Vec::new())) };
        let mut evidence = self.update(cluster);
        let errors = |(node, before)| FaultEvidence::disk_errors(node, disk_errors(cluster, node) - before);
        evidence.extend(errors_before.into_iter().map(errors));
        Ok(Some(evidence))
    }
}

impl FailingDisks {
    /// Makes exactly the disks of the faults in force fail.
    fn update(&self, cluster: &mut VirtualCluster<'_>) -> Vec<FaultEvidence> {
        let nodes: BTreeSet<NodeId> = self.0.values().flat_map(|nodes| nodes.keys().copied()).collect();
        let before = std::mem::replace(&mut cluster.failing, nodes.clone());
        before.symmetric_difference(&nodes).map(|node| change_disk(cluster, *node, nodes.contains(node))).collect()
    }
}

/// Makes a disk fail or work again. A node that exited meanwhile is then restarted, as an operator
/// would do.
fn change_disk(cluster: &mut VirtualCluster<'_>, node: NodeId, fails: bool) -> FaultEvidence {
    if let Some(world) = cluster.shared.borrow_mut().world.world_mut() {
        world.fail_disk(node.index(), fails);
    }
    cluster.note_disk(node);
    if cluster.exit(node).is_none() || fails || cluster.leaders.is_down(node) {
        return FaultEvidence::new(true, format!("{node}: its disk {}", if fails { "fails" } else { "works again" }));
    }
    let started = cluster.start(node);
    let how = started.map_or_else(|error| format!("does not start: {error}"), |()| "was started again".into());
    FaultEvidence::new(true, format!("{node} had ended while its disk failed, and {how}"))
}

/// How many system calls of a node have failed with a disk error.
fn disk_errors(cluster: &VirtualCluster<'_>, node: NodeId) -> u64 {
    cluster.shared.borrow().world.world().map_or(0, |world| world.disk_errors(node.index()))
}
