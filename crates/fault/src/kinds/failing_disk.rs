//! A disk that breaks: bad sectors, a controller that hangs up, a volume that the network has lost.

use crate::action::FaultAction;
use crate::fault::{Action, Context};
use crate::machine::MachineRule;
use crate::registry::{Kind, Need};
use std::fmt;
use std::sync::Arc;

/// Reads, writes and syncs of the targets' files fail until the fault ends.
pub static FAILING_DISK: Kind = Kind {
    name: "failing-disk",
    about: "the node's disk fails: programs that read, write or sync files get an I/O error until the fault ends",
    effect: "reads, writes and syncs of files in the node's folder fail with `EIO`; a server that exits because of it is restarted when the disk works again",
    reveals: "errors of the disk that are ignored, a failed `fsync` that is tried again as if nothing had been lost, acknowledgements of what was never written, leaders that stay leader but can do nothing",
    evidence: "how many calls failed",
    needs: &[Need::Disk],
    options: &[],
    read: |_| Some(Arc::new(FailingDisk)),
    draw: |_, _| Some(Arc::new(FailingDisk)),
};

/// Breaks disks.
#[derive(Clone, Copy, Debug)]
pub struct FailingDisk;

impl Action for FailingDisk {
    /// A full disk is the nearest that a rule can say. Worlds in which disks can fail ask
    /// [`fails_disks`](Action::fails_disks) first.
    fn actions(&self, context: &mut Context<'_>) -> Vec<FaultAction> {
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
