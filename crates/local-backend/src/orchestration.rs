//! The mechanism of all faults of nodes with an [`Orchestrator`](crate::Orchestrator). A fault lasts
//! until the cluster has started its nodes again, so that the wait is not taken for their recovery.

use fault::PodChange;
use runner::{FaultEvidence, FaultMechanism, HealResult, ResolvedFault};

use crate::cluster::LocalCluster;

pub(crate) struct OrchestratedFaults;

impl FaultMechanism<LocalCluster<'_>> for OrchestratedFaults {
    fn inject(&mut self, cluster: &mut LocalCluster<'_>, fault: &ResolvedFault) -> Option<Vec<FaultEvidence>> {
        cluster.deployed.as_orchestrator()?.begin_fault(fault);
        set_down(cluster, fault, true);
        Some(Vec::new())
    }

    fn heal(&mut self, cluster: &mut LocalCluster<'_>, fault: &ResolvedFault) -> HealResult {
        let Some(orchestrator) = cluster.deployed.as_orchestrator() else { return Ok(Some(Vec::new())) };
        Ok(orchestrator.end_fault(fault).inspect(|_| set_down(cluster, fault, false)))
    }
}

/// The actions of a change of pods are not applied, so nothing else tells the tracker of the leader.
fn set_down(cluster: &LocalCluster<'_>, fault: &ResolvedFault, is_down: bool) {
    if PodChange::from_fault(&fault.spec).is_some() {
        fault.killed().into_iter().for_each(|node| cluster.leaders.set_down(node, is_down));
    }
}
