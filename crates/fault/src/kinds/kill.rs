//! The `kill` fault: a node's processes crash, and are restarted when the fault ends.

use crate::action::FaultAction;
use crate::fault::{FaultContext, FaultEffect};
use crate::registry::{FaultImpact, FaultKind, Requirement};
use std::fmt;
use std::sync::Arc;

/// `kill -9`, and a restart when the fault ends.
pub static KILL: FaultKind = FaultKind {
    name: "kill",
    about: "the node's processes are killed with SIGKILL; the node is started again when the fault ends",
    effect: "memory and unsent messages are gone, the page cache is not: what was written but not synced survives, \
             unless the system runs on a volatile disk",
    reveals: "acknowledged writes that were only in memory, a vote or term that was forgotten, recovery that \
              replays too much or too little",
    evidence: "the process was seen dead, and alive under another id afterwards",
    phrase: Some("{nodes} {was} killed"),
    impact: FaultImpact::Crash,
    needs: &[Requirement::ProcessControl],
    options: &[],
    read: |_| Some(Arc::new(Kill)),
    draw: |_, _| Some(Arc::new(Kill)),
};

/// SIGKILL to every target.
#[derive(Clone, Copy, Debug)]
pub struct Kill;

impl FaultEffect for Kill {
    fn actions(&self, context: &mut FaultContext<'_>) -> Vec<FaultAction> {
        context.targets.iter().map(|node| FaultAction::Kill(*node)).collect()
    }
}

impl fmt::Display for Kill {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("kill")
    }
}
