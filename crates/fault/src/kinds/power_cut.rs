//! The power-cut fault: a machine crashes, and loses the writes that its disk had not made durable.

use crate::action::FaultAction;
use crate::fault::{FaultContext, FaultEffect};
use crate::registry::{FaultImpact, FaultKind, Requirement};
use std::fmt;
use std::sync::Arc;

/// `kill -9` with the loss of unsynced writes, and a restart when the fault ends.
pub static POWER_CUT: FaultKind = FaultKind {
    name: "power-cut",
    about: "the node's machine loses power; it is started again, on what its disk had made durable, when the fault ends",
    effect: "as a kill, and what was written but not synced is gone too: all of it, or any of its sectors",
    reveals: "acknowledged writes that no `fsync` had covered, files replaced without a sync of the new one or of their folder, \
              recovery that trusts a log whose end is missing",
    evidence: "the process was seen dead, how many writes and bytes were undone, and which files changed; if none were, it was a kill and no more",
    phrase: Some("{nodes} lost power"),
    impact: FaultImpact::Crash,
    needs: &[Requirement::ProcessControl, Requirement::Disk],
    options: &[],
    read: |_| Some(Arc::new(PowerCut)),
    draw: |_, _| Some(Arc::new(PowerCut)),
};

/// Cuts the power of every target.
#[derive(Clone, Copy, Debug)]
pub struct PowerCut;

impl FaultEffect for PowerCut {
    fn actions(&self, context: &mut FaultContext<'_>) -> Vec<FaultAction> {
        context.targets.iter().map(|node| FaultAction::Kill(*node)).collect()
    }

    fn cuts_power(&self) -> bool {
        true
    }
}

impl fmt::Display for PowerCut {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("power-cut")
    }
}
