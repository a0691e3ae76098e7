//! A machine that comes back empty: the replaced instance, the ephemeral volume, the reinstalled
//! host.

use crate::action::FaultAction;
use crate::fault::{Action, Context};
use crate::registry::{Kind, Need};
use std::fmt;
use std::sync::Arc;

/// Kills the targets and empties their disks; they start with nothing when the fault ends.
pub static WIPE: Kind = Kind {
    name: "wipe",
    about: "the node dies and its disk is emptied; it is started again, with nothing, when the fault ends",
    effect: "all that the node had promised is forgotten: votes, log entries, acknowledged data",
    reveals: "data that only one node had, votes given twice, nodes that join without asking",
    evidence: "the process is gone; the new one found an empty disk",
    needs: &[Need::ProcessControl, Need::Disk],
    options: &[],
    read: |_| Some(Arc::new(Wipe)),
    draw: |_, _| Some(Arc::new(Wipe)),
};

/// Kills every target and empties its disk.
#[derive(Clone, Copy, Debug)]
pub struct Wipe;

impl Action for Wipe {
    fn actions(&self, context: &mut Context<'_>) -> Vec<FaultAction> {
        context.targets.iter().map(|node| FaultAction::Wipe(*node)).collect()
    }
}

impl fmt::Display for Wipe {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("wipe")
    }
}
