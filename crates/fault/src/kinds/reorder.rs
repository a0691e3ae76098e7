//! The `reorder` fault: some packets are held back while later ones pass.

use crate::action::FaultAction;
use crate::fault::{FaultContext, FaultEffect};
use crate::packet::PacketRule;
use crate::registry::{FaultImpact, FaultKind, Requirement};
use base::units::show_duration;
use plan::reference::{default_of, field};
use plan::{Share, Table};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// Packets to and from the targets arrive out of order.
pub static REORDER: FaultKind = FaultKind {
    name: "reorder",
    about: "a share of the packets to and from the node is held back, and later ones overtake them",
    effect: "programs receive UDP datagrams out of order; a TCP connection waits for the missing packet while other connections go on",
    reveals: "protocols that rely on the order of datagrams, or of messages on different connections",
    evidence: "a packet overtook one that was held back; on a quiet link that takes a longer `hold`",
    phrase: Some("packets were reordered{options} on {links}"),
    impact: FaultImpact::Other,
    needs: &[Requirement::LinkRules],
    options: &[
        field(
            "reorder",
            "share",
            "`25%`; 10 to 50 % in a random schedule",
            "the probability that a packet is held back",
        ),
        field("hold", "duration", "`50ms`", "the longest time for which it is held back; each time is random"),
    ],
    read: |table| read(table, default_of::<Share>(REORDER.options, "reorder").0),
    draw: |table, rng| read(table, rng.within(10..=50) as f64 / 100.0),
};

fn read(table: &Table<'_>, default: f64) -> Option<Arc<dyn FaultEffect>> {
    let share = table.get("reorder").map_or(default, |Share(share)| share);
    Some(Arc::new(Reorder { share, hold: table.or_declared(REORDER.options, "hold") }))
}

#[derive(Debug)]
struct Reorder {
    share: f64,
    hold: Duration,
}

impl FaultEffect for Reorder {
    fn actions(&self, context: &mut FaultContext<'_>) -> Vec<FaultAction> {
        context.packet_actions(PacketRule { reorder: self.share, hold: self.hold, ..PacketRule::CLEAR })
    }

    fn options(&self) -> String {
        format!("{:.0} % by up to {}", self.share * 100.0, show_duration(self.hold))
    }
}

impl fmt::Display for Reorder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "reorder {}", self.options())
    }
}
