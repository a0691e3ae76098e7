//! The full-disk fault: a node's disk has no free space, so syncs fail.

use crate::action::FaultAction;
use crate::fault::{FaultContext, FaultEffect};
use crate::machine::MachineRule;
use crate::registry::{FaultImpact, FaultKind, Requirement};
use std::fmt;
use std::sync::Arc;

/// Syncs of the targets' disks fail until the fault ends.
pub static FULL_DISK: FaultKind = FaultKind {
    name: "full-disk",
    about: "the node's disk is full: every sync fails until the fault ends",
    effect: "a node that needs its disk stops; when there is room again, it is started with what had become durable",
    reveals: "acknowledgements of what could not be written, a failed sync that is retried as if nothing had been lost, \
              nodes that never come back",
    evidence: "the disk of the node was seen in that state",
    phrase: Some("the disk of {nodes} was full"),
    impact: FaultImpact::Other,
    needs: &[Requirement::Disk],
    options: &[],
    read: |_| Some(Arc::new(FullDisk)),
    draw: |_, _| Some(Arc::new(FullDisk)),
};

/// Fills disks.
#[derive(Clone, Copy, Debug)]
pub struct FullDisk;

impl FaultEffect for FullDisk {
    fn actions(&self, context: &mut FaultContext<'_>) -> Vec<FaultAction> {
        context.machine_actions(MachineRule { full: true, ..MachineRule::CLEAR })
    }
}

impl fmt::Display for FullDisk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("full-disk")
    }
}
