//! The `reset` fault: open TCP connections break, as when a proxy restarts.

use crate::flow::{FlowEffect, FlowFault};
use crate::registry::{FaultImpact, FaultKind, Requirement};

/// Resets the connections of the targets.
pub static RESET: FaultKind = FaultKind {
    name: "reset",
    about: "the TCP connections of the node that are open when the fault begins are reset",
    effect: "both ends get an error, also on idle connections; the node keeps running, and new connections work",
    reveals: "pools that keep dead connections, sessions and subscriptions that are never renewed",
    evidence: "how many connections were reset",
    phrase: Some("connections were reset{options} on {links}"),
    impact: FaultImpact::Reset,
    needs: &[Requirement::LinkRules],
    options: &[crate::call::LIMIT],
    read: |_| Some(FlowFault::on_all_links(FlowEffect::Reset, RESET.name, String::new())),
    draw: |table, _| (RESET.read)(table),
};
