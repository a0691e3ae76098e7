//! The failing-disk fault: file I/O returns errors, as with bad sectors, a hung controller or a
//! lost network volume.

use crate::action::FaultAction;
use crate::fault::{FaultContext, FaultEffect};
use crate::machine::MachineRule;
use crate::registry::{FaultImpact, FaultKind, Requirement};
use std::fmt;
use std::sync::Arc;

/// Reads, writes and syncs of the targets' files fail until the fault ends.
pub static FAILING_DISK: FaultKind = FaultKind {
    name: "failing-disk",
    about: "the node's disk fails: programs that read, write or sync files get an I/O error until the fault ends",
    effect: "reads, writes and syncs of files in the node's folder fail with `EIO`, and no later sync writes the pages of a failed one; a server that exits because of it is restarted when the disk works again",
    reveals: "ignored disk errors, a failed `fsync` that is retried as if nothing had been lost, acknowledgements of what was never written, leaders that stay leader but can do nothing",
    evidence: "how many calls failed",
    phrase: Some("the disk of {nodes} returned errors"),
    impact: FaultImpact::Other,
    needs: &[Requirement::Disk],
    options: &[],
    read: |_| Some(Arc::new(FailingDisk)),
    draw: |_, _| Some(Arc::new(FailingDisk)),
};

/// Makes I/O on the targets' disks fail.
#[derive(Clone, Copy, Debug)]
pub struct FailingDisk;

impl FaultEffect for FailingDisk {
    /// A full disk is the closest that a machine rule can express. Backends that can fail disks
    /// check [`fails_disks`](FaultEffect::fails_disks) first.
    fn actions(&self, context: &mut FaultContext<'_>) -> Vec<FaultAction> {
        context.machine_actions(MachineRule { full: true, ..MachineRule::CLEAR })
    }

    fn fails_disks(&self) -> bool {
        true
    }
}

impl fmt::Display for FailingDisk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("failing-disk")
    }
}
