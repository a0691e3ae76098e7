//! The `duplicate` fault: some packets arrive twice.

use crate::action::FaultAction;
use crate::fault::{FaultContext, FaultEffect};
use crate::packet::PacketRule;
use crate::registry::{FaultImpact, FaultKind, Requirement};
use plan::reference::{default_of, field};
use plan::{Share, Table};
use std::fmt;
use std::sync::Arc;

/// Some packets to and from the targets arrive twice.
pub static DUPLICATE: FaultKind = FaultKind {
    name: "duplicate",
    about: "a share of the packets to and from the node arrives twice",
    effect: "programs receive UDP datagrams twice; TCP discards the copies",
    reveals: "protocols over UDP that apply a message twice, or count one vote as two",
    evidence: "packets were duplicated on an affected link",
    phrase: Some("packets were duplicated{options} on {links}"),
    impact: FaultImpact::Other,
    needs: &[Requirement::LinkRules],
    options: &[field(
        "duplicate",
        "share",
        "`20%`; 1 to 40 % in a random schedule",
        "the probability that a packet arrives twice",
    )],
    read: |table| read(table, default_of::<Share>(DUPLICATE.options, "duplicate").0),
    draw: |table, rng| read(table, rng.within(1..=40) as f64 / 100.0),
};

fn read(table: &Table<'_>, default: f64) -> Option<Arc<dyn FaultEffect>> {
    Some(Arc::new(Duplicate { share: table.get("duplicate").map_or(default, |Share(share)| share) }))
}

#[derive(Debug)]
struct Duplicate {
    share: f64,
}

impl FaultEffect for Duplicate {
    fn actions(&self, context: &mut FaultContext<'_>) -> Vec<FaultAction> {
        context.packet_actions(PacketRule { duplicate: self.share, ..PacketRule::CLEAR })
    }

    fn options(&self) -> String {
        format!("{:.0} %", self.share * 100.0)
    }
}

impl fmt::Display for Duplicate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "duplicate {}", self.options())
    }
}
