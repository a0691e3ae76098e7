//! The slow-disk fault: syncs take longer, as during a RAID rebuild or on a throttled cloud volume.

use crate::action::FaultAction;
use crate::fault::{FaultContext, FaultEffect};
use crate::machine::MachineRule;
use crate::registry::{FaultImpact, FaultKind, Requirement};
use plan::reference::field;
use std::fmt;
use std::sync::Arc;

/// Syncs of the targets' disks take longer.
pub static SLOW_DISK: FaultKind = FaultKind {
    name: "slow-disk",
    about: "syncs of the node's disk take many times as long",
    effect: "nothing is lost; a node that waits for its disk answers late, and one that does not wait acknowledges what a crash would lose",
    reveals: "acknowledgements before the data is durable, leaders that stay leader but serve nobody, queues without a limit",
    evidence: "the disk of the node was seen in that state",
    phrase: Some("the disk of {nodes} was slowed down{options}"),
    impact: FaultImpact::Other,
    needs: &[Requirement::Disk],
    options: &[field(
        "times",
        "number",
        "`100`; 2 to 1000 in a random schedule",
        "how many times as long a sync takes",
    )],
    read: |table| Some(Arc::new(SlowDisk { times: table.or_declared(SLOW_DISK.options, "times") })),
    draw: |table, rng| {
        let drawn = [2, 10, 100, 1000][rng.below(4) as usize];
        Some(Arc::new(SlowDisk { times: table.get("times").unwrap_or(drawn) }))
    },
};

/// Slows disks down.
#[derive(Clone, Copy, Debug)]
pub struct SlowDisk {
    /// How many times as long a sync takes.
    pub times: u32,
}

impl FaultEffect for SlowDisk {
    fn actions(&self, context: &mut FaultContext<'_>) -> Vec<FaultAction> {
        context.machine_actions(MachineRule { slower: self.times.max(1), ..MachineRule::CLEAR })
    }

    fn options(&self) -> String {
        format!("{} times", self.times)
    }
}

impl fmt::Display for SlowDisk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "slow-disk {}", self.options())
    }
}
