//! The `kill-process` fault: one worker process of a node dies, as when memory runs out.

use std::any::Any;
use std::fmt;
use std::sync::Arc;

use crate::action::FaultAction;
use crate::fault::{FaultContext, FaultEffect};
use crate::registry::{FaultImpact, FaultKind};

/// `kill -9` of one child process.
pub static KILL_PROCESS: FaultKind = FaultKind {
    name: "kill-process",
    about: "SIGKILL to the worker process that has run last: a child of any program but a shell; only in virtual time",
    effect: "the other processes go on; if the node exits within a minute, it is started again, and that is no failure",
    reveals: "jobs that die with their worker, locks that a dead process keeps, workers that nobody replaces",
    evidence: "the name of the process",
    phrase: Some("a process of {nodes} was killed"),
    impact: FaultImpact::PartialLoss,
    needs: &[],
    options: &[],
    read: |_| Some(Arc::new(KillProcess)),
    draw: |_, _| Some(Arc::new(KillProcess)),
};

#[derive(Debug)]
struct KillProcess;

impl FaultEffect for KillProcess {
    fn actions(&self, context: &mut FaultContext<'_>) -> Vec<FaultAction> {
        context.mechanism_actions()
    }

    fn mechanism(&self) -> Option<&dyn Any> {
        Some(self)
    }
}

impl fmt::Display for KillProcess {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("kill a process of")
    }
}
