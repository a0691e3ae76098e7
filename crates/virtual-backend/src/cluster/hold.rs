//! The mechanism of `hold`: breakpoints at which a node's threads wait.

use fault::Hold;
use runner::{FaultEvidence, FaultMechanism, HealResult, ResolvedFault};
use tracer::HoldStats;

use super::VirtualCluster;

pub(super) struct Holds;

impl FaultMechanism<VirtualCluster<'_>> for Holds {
    fn inject(&mut self, cluster: &mut VirtualCluster<'_>, fault: &ResolvedFault) -> Option<Vec<FaultEvidence>> {
        let hold = options(fault)?;
        let host = &mut cluster.shared.borrow_mut().world;
        let world = host.world_mut()?;
        fault.named().into_iter().for_each(|node| world.begin_hold(fault.id, node.index(), hold));
        Some(Vec::new())
    }

    /// One held thread is evidence for all targets, since only a leader may run the functions.
    fn heal(&mut self, cluster: &mut VirtualCluster<'_>, fault: &ResolvedFault) -> HealResult {
        let host = &mut cluster.shared.borrow_mut().world;
        let Some(world) = options(fault).and(host.world_mut()) else { return Ok(Some(Vec::new())) };
        let all = Vec::from_iter(fault.named().into_iter().map(|node| (node, world.end_hold(fault.id, node.index()))));
        let has_held = all.iter().any(|(_, stats)| stats.held > 0);
        let evidence = |(node, HoldStats { unknown, calls, held, .. }): (_, HoldStats)| {
            let unknown = unknown.iter().map(|name| format!("; its programs have no function `{name}`"));
            FaultEvidence::new(
                has_held,
                format!("{node}: {held} of {calls} calls were held{}", String::from_iter(unknown)),
            )
        };
        Ok(Some(all.into_iter().map(evidence).collect()))
    }
}

fn options(fault: &ResolvedFault) -> Option<&Hold> {
    fault.spec.effect.mechanism()?.downcast_ref()
}
