//! The mechanism of `dns`: passes the fault on to the name servers of its targets.

use fault::DnsAnswer;
use runner::{FaultEvidence, FaultMechanism, HealResult, ResolvedFault};

use super::VirtualCluster;

pub(super) struct DnsFaults;

impl FaultMechanism<VirtualCluster<'_>> for DnsFaults {
    fn inject(&mut self, cluster: &mut VirtualCluster<'_>, fault: &ResolvedFault) -> Option<Vec<FaultEvidence>> {
        let answer = DnsAnswer::from_fault(&fault.spec)?;
        for node in fault.named() {
            cluster.shared.borrow_mut().world.world_mut()?.begin_dns_fault(fault.id, node.index(), answer);
        }
        Some(Vec::new())
    }

    /// One target with queries is evidence for all.
    fn heal(&mut self, cluster: &mut VirtualCluster<'_>, fault: &ResolvedFault) -> HealResult {
        let shared = &mut *cluster.shared.borrow_mut();
        let Some((answer, world)) = DnsAnswer::from_fault(&fault.spec).zip(shared.world.world_mut()) else {
            return Ok(Some(Vec::new()));
        };
        let nodes = fault.named();
        let counts = Vec::from_iter(nodes.iter().map(|node| world.end_dns_fault(fault.id, node.index())));
        let had_effect = counts.iter().any(|count| *count > 0);
        let evidence = |(node, count)| FaultEvidence::new(had_effect, answer.evidence(node, count));
        Ok(Some(nodes.into_iter().zip(counts).map(evidence).collect()))
    }
}
