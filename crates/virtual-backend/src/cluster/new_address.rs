//! The mechanism of `new-address`: chooses other addresses for the services that were just killed.

use base::NodeId;
use runner::{FaultEvidence, FaultMechanism, ResolvedFault};

use super::VirtualCluster;

pub(super) struct NewAddresses;

impl FaultMechanism<VirtualCluster<'_>> for NewAddresses {
    fn inject(&mut self, cluster: &mut VirtualCluster<'_>, fault: &ResolvedFault) -> Option<Vec<FaultEvidence>> {
        if fault.spec.kind.name != fault::NEW_ADDRESS.name {
            return None;
        }
        let addresses = &mut cluster.supervisor.as_mut()?.addresses;
        let renumber = |node: NodeId| {
            let changes = addresses.renumber(node.index());
            if changes.is_empty() {
                let why = "`ipv4_address` fixes it, or its network has no free one";
                return FaultEvidence::new(false, format!("{node} keeps its address: {why}"));
            }
            let moves = Vec::from_iter(changes.iter().map(|[old, new]| format!("from {old} to {new}")));
            FaultEvidence::new(true, format!("{node} moves {}", moves.join(" and ")))
        };
        Some(fault.killed().into_iter().map(renumber).collect())
    }
}
