//! The `wipe` fault: a node restarts with an empty disk, like a replaced instance or an ephemeral
//! volume.

use crate::action::FaultAction;
use crate::fault::{FaultContext, FaultEffect};
use crate::registry::{FaultImpact, FaultKind, Requirement};
use std::fmt;
use std::sync::Arc;

/// Kills the targets and empties their disks; they start with nothing when the fault ends.
pub static WIPE: FaultKind = FaultKind {
    name: "wipe",
    about: "the node dies and its disk is emptied; it is started again, with nothing, when the fault ends",
    effect: "all that the node had promised is forgotten: votes, log entries, acknowledged data",
    reveals: "data that only one node had, votes given twice, nodes that join without asking",
    evidence: "the process is gone; the new one found an empty disk",
    phrase: Some("{nodes} lost all data"),
    impact: FaultImpact::LostDisk,
    needs: &[Requirement::ProcessControl, Requirement::Disk],
    options: &[],
    read: |_| Some(Arc::new(Wipe)),
    draw: |_, _| Some(Arc::new(Wipe)),
};

/// Kills every target and empties its disk.
#[derive(Clone, Copy, Debug)]
pub struct Wipe;

impl FaultEffect for Wipe {
    fn actions(&self, context: &mut FaultContext<'_>) -> Vec<FaultAction> {
        context.targets.iter().map(|node| FaultAction::Wipe(*node)).collect()
    }
}

impl fmt::Display for Wipe {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("wipe")
    }
}
