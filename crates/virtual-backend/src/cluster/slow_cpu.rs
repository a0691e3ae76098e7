//! The mechanism of `slow-cpu`: gives its targets a CPU quota in the tracer's scheduler.

use fault::SlowCpu;
use runner::{FaultEvidence, FaultMechanism, HealResult, ResolvedFault};

use super::VirtualCluster;

pub(super) struct SlowCpus;

impl FaultMechanism<VirtualCluster<'_>> for SlowCpus {
    fn inject(&mut self, cluster: &mut VirtualCluster<'_>, fault: &ResolvedFault) -> Option<Vec<FaultEvidence>> {
        let options = SlowCpu::from_fault(&fault.spec)?;
        let host = &mut cluster.shared.borrow_mut().world;
        let world = host.world_mut()?;
        let begin = |node: base::NodeId| {
            let processors = world.begin_cpu_quota(fault.id, node.index(), options);
            FaultEvidence::new(true, SlowCpu::describe_quota(node, processors))
        };
        Some(fault.named().into_iter().map(begin).collect())
    }

    /// One target that was throttled is evidence for all, since the others may have been idle.
    fn heal(&mut self, cluster: &mut VirtualCluster<'_>, fault: &ResolvedFault) -> HealResult {
        let host = &mut cluster.shared.borrow_mut().world;
        let Some(world) = SlowCpu::from_fault(&fault.spec).and(host.world_mut()) else { return Ok(Some(Vec::new())) };
        let nodes = fault.named();
        let counters = Vec::from_iter(nodes.iter().map(|node| world.end_cpu_quota(fault.id, node.index())));
        let had_effect = counters.iter().any(|throttling| throttling.had_effect());
        let texts = nodes.into_iter().zip(counters).map(|(node, throttling)| throttling.evidence(node));
        Ok(Some(texts.map(|text| FaultEvidence::new(had_effect, text)).collect()))
    }
}
