//! Injects faults through the released methods of [`Cluster`] that fault mechanisms have replaced.

use std::collections::{BTreeMap, BTreeSet};

use base::{ByzantineModes, NodeId};

use crate::backend::interface::{Cluster, FaultEvidence, HealResult, ResolvedFault};
use crate::faults::byzantine::{ByzantineFaults, ByzantineNodes};
use crate::faults::mechanism::FaultMechanism;

impl ByzantineNodes for dyn Cluster + '_ {
    fn set_modes(&mut self, nodes: &BTreeMap<NodeId, ByzantineModes>) -> Vec<FaultEvidence> {
        self.set_byzantine(nodes)
    }

    fn message_counts(&mut self) -> (u64, u64) {
        self.byzantine_counts()
    }
}

/// Injects the faults for which a cluster has no mechanism through its released methods.
#[derive(Default)]
pub(super) struct FallbackMechanisms {
    /// By fault, the nodes whose disks it fails, with their counts of disk errors at its start.
    disks: BTreeMap<u32, BTreeMap<NodeId, u64>>,
    byzantine: ByzantineFaults,
}

impl FallbackMechanisms {
    pub(super) fn inject(&mut self, cluster: &mut dyn Cluster, fault: &ResolvedFault) -> Vec<FaultEvidence> {
        let (effect, mut evidence) = (&fault.spec.effect, Vec::new());
        if let Some(commands) = effect.commands() {
            cluster.inject_by_commands(fault.id, commands, &fault.named());
        }
        if let nodes @ [_, ..] = &fault.failing_disks()[..] {
            self.disks.insert(fault.id, nodes.iter().map(|&node| (node, cluster.disk_errors(node))).collect());
            evidence.extend(cluster.fail_disks(&self.failing_disks()));
        }
        evidence.extend(self.byzantine.inject(cluster, fault).unwrap_or_default());
        if effect.cuts_power() {
            evidence.extend(cluster.cut_power(&fault.killed()));
        }
        if let Some(damage) = effect.damages_file() {
            evidence.extend(fault.killed().into_iter().map(|node| cluster.damage_file(node, damage)));
        }
        evidence
    }

    pub(super) fn heal(&mut self, cluster: &mut dyn Cluster, fault: &ResolvedFault) -> HealResult {
        let mut evidence = Vec::new();
        if fault.spec.effect.commands().is_some() {
            let Some(healed) = cluster.heal_by_commands(fault.id)? else { return Ok(None) };
            evidence = healed;
        }
        if let Some(errors_before) = self.disks.remove(&fault.id) {
            evidence.extend(cluster.fail_disks(&self.failing_disks()));
            let errors = |(node, before)| FaultEvidence::disk_errors(node, cluster.disk_errors(node) - before);
            evidence.extend(errors_before.into_iter().map(errors));
        }
        evidence.extend(self.byzantine.heal(cluster, fault)?.unwrap_or_default());
        Ok(Some(evidence))
    }

    fn failing_disks(&self) -> BTreeSet<NodeId> {
        self.disks.values().flat_map(|nodes| nodes.keys().copied()).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use base::Time;
    use fault::{ClusterView, FAILING_DISK, FailingDisk, FaultAction, FaultSpec, FaultTarget};
    use history::{AdminAction, AdminOperation};

    use super::*;
    use crate::backend::interface::Restartable;

    /// A cluster as it was written before there were mechanisms and capabilities.
    struct ReleasedCluster {
        disk_errors: u64,
    }

    impl Cluster for ReleasedCluster {
        fn now(&self) -> Time {
            Time::ZERO
        }

        fn nodes(&self) -> usize {
            2
        }

        fn apply(&mut self, _: &[FaultAction]) -> Vec<FaultEvidence> {
            Vec::new()
        }

        fn administer(&mut self, _: AdminAction, _: Time) {}

        fn take_admin_result(&mut self) -> Option<AdminOperation> {
            None
        }

        fn is_stopping(&mut self, _: NodeId) -> bool {
            true
        }

        fn fail_disks(&mut self, nodes: &BTreeSet<NodeId>) -> Vec<FaultEvidence> {
            self.disk_errors += 2;
            vec![FaultEvidence::new(true, format!("{} failing", nodes.len()))]
        }

        fn disk_errors(&self, _: NodeId) -> u64 {
            self.disk_errors
        }
    }

    #[test]
    fn the_released_methods_of_a_cluster_are_still_called() {
        let cluster: &mut dyn Cluster = &mut ReleasedCluster { disk_errors: 5 };
        assert!(cluster.has_process(NodeId(0)));

        let spec = FaultSpec::new(&FAILING_DISK, Arc::new(FailingDisk), FaultTarget::Node(NodeId(1)));
        let actions = spec.actions(&ClusterView::new(2, None), &mut base::Seed(1).rng());
        let (fault, mut fallback) = (ResolvedFault { id: 1, spec, actions }, FallbackMechanisms::default());
        let evidence = [fallback.inject(cluster, &fault), fallback.heal(cluster, &fault).unwrap().unwrap()].concat();
        let texts: Vec<String> = evidence.into_iter().map(|it| it.text).collect();
        assert_eq!(texts, ["1 failing", "0 failing", "n2: 4 calls failed with an I/O error"]);
    }
}
