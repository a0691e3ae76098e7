//! The mechanism of the `lie` fault, for every backend whose nodes can be made Byzantine.

use std::collections::BTreeMap;

use base::{ByzantineModes, NodeId};

use crate::backend::interface::{FaultEvidence, HealResult, ResolvedFault};
use crate::faults::mechanism::FaultMechanism;

/// The cluster operations that [`ByzantineFaults`] needs.
pub trait ByzantineNodes {
    /// Makes exactly these nodes Byzantine, each in the given modes, and returns the evidence.
    fn set_modes(&mut self, nodes: &BTreeMap<NodeId, ByzantineModes>) -> Vec<FaultEvidence>;

    /// How many Byzantine messages were sent so far, and how many of them a receiver acted on.
    fn message_counts(&mut self) -> (u64, u64);
}

/// Makes the nodes of a fault Byzantine. The evidence holds only if a receiver acted on a false
/// message.
#[derive(Default)]
pub struct ByzantineFaults {
    /// The faults in force by their ids, each with the message counts at its start.
    active: BTreeMap<u32, (ResolvedFault, (u64, u64))>,
}

impl ByzantineFaults {
    /// The union of the modes of the faults in force, by node.
    fn modes(&self) -> BTreeMap<NodeId, ByzantineModes> {
        let mut all = BTreeMap::<NodeId, ByzantineModes>::new();
        for (fault, _) in self.active.values() {
            for node in fault.named() {
                let modes = all.entry(node).or_default();
                *modes = modes.or(fault.spec.effect.lies());
            }
        }
        all
    }
}

impl<C: ByzantineNodes + ?Sized> FaultMechanism<C> for ByzantineFaults {
    fn inject(&mut self, cluster: &mut C, fault: &ResolvedFault) -> Option<Vec<FaultEvidence>> {
        if fault.spec.effect.lies().is_empty() || fault.named().is_empty() {
            return None;
        }
        self.active.insert(fault.id, (fault.clone(), cluster.message_counts()));
        Some(cluster.set_modes(&self.modes()))
    }

    fn heal(&mut self, cluster: &mut C, fault: &ResolvedFault) -> HealResult {
        let Some((_, before)) = self.active.remove(&fault.id) else { return Ok(Some(Vec::new())) };
        let after = cluster.message_counts();
        // A node that was killed has lost its counters.
        let sent = after.0.saturating_sub(before.0);
        let accepted = after.1.saturating_sub(before.1);
        let text = format!("{sent} Byzantine messages were sent, and {accepted} of them accepted");
        Ok(Some([vec![FaultEvidence::new(accepted > 0, text)], cluster.set_modes(&self.modes())].concat()))
    }
}
