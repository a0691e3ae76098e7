//! The `pause` fault: a process is stopped without noticing it, as in a long garbage collection, a
//! live migration or on an overloaded host.

use crate::action::FaultAction;
use crate::fault::{FaultContext, FaultEffect};
use crate::registry::{FaultImpact, FaultKind, Requirement};
use std::fmt;
use std::sync::Arc;

/// SIGSTOP, and SIGCONT when the fault ends.
pub static PAUSE: FaultKind = FaultKind {
    name: "pause",
    about: "the node's processes are paused (SIGSTOP) and continue when the fault ends (SIGCONT)",
    effect: "nothing is lost: sockets stay open, peers see silence instead of a reset, and the node wakes up with \
             messages, timers and a belief in its own leadership that are all out of date",
    reveals: "stale reads by a leader that was replaced while it slept, leases that trust a clock, lost updates by a \
              lock holder whose lock expired",
    evidence: "the process was seen in state stopped",
    phrase: Some("{nodes} {was} paused for {duration}"),
    impact: FaultImpact::Other,
    needs: &[Requirement::ProcessControl],
    options: &[],
    read: |_| Some(Arc::new(Pause)),
    draw: |_, _| Some(Arc::new(Pause)),
};

/// SIGSTOP to every target.
#[derive(Clone, Copy, Debug)]
pub struct Pause;

impl FaultEffect for Pause {
    fn actions(&self, context: &mut FaultContext<'_>) -> Vec<FaultAction> {
        context.targets.iter().map(|node| FaultAction::Pause(*node)).collect()
    }
}

impl fmt::Display for Pause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("pause")
    }
}
