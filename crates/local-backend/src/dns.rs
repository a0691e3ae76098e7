//! The mechanism of `dns`, for nodes with a [`DnsControl`](crate::DnsControl).

use fault::DnsAnswer;
use runner::{FaultEvidence, FaultMechanism, HealResult, ResolvedFault};

use crate::cluster::LocalCluster;
use crate::processes::failed;

pub(crate) struct DnsFaults;

impl FaultMechanism<LocalCluster<'_>> for DnsFaults {
    fn inject(&mut self, cluster: &mut LocalCluster<'_>, fault: &ResolvedFault) -> Option<Vec<FaultEvidence>> {
        let answer = DnsAnswer::from_fault(&fault.spec)?;
        let control = cluster.deployed.as_dns_control()?;
        let begin = |node| {
            let why = control.begin_dns_fault(fault.id, node, answer).err()?;
            Some(failed(format!("{node}: {why}")))
        };
        Some(fault.named().into_iter().filter_map(begin).collect())
    }

    /// One target with queries is evidence for all.
    fn heal(&mut self, cluster: &mut LocalCluster<'_>, fault: &ResolvedFault) -> HealResult {
        let Some((answer, control)) = DnsAnswer::from_fault(&fault.spec).zip(cluster.deployed.as_dns_control()) else {
            return Ok(Some(Vec::new()));
        };
        let nodes = fault.named();
        let counts = Vec::from_iter(nodes.iter().map(|node| control.end_dns_fault(fault.id, *node)));
        let had_effect = counts.iter().any(|count| matches!(count, Ok(1..)));
        let evidence = |(node, count)| match count {
            Ok(count) => FaultEvidence::new(had_effect, answer.evidence(node, count)),
            Err(why) => failed(format!("{node}: {why}")),
        };
        Ok(Some(nodes.into_iter().zip(counts).map(evidence).collect()))
    }
}
