//! The `lost-reply` fault: a request takes effect, and its sender never learns that.

use crate::flow::{FlowEffect, FlowFault};
use crate::registry::{FaultKind, Requirement};
use plan::Share;
use plan::reference::field;

/// Resets connections in place of the targets' replies.
pub static LOST_REPLY: FaultKind = FaultKind {
    name: "lost-reply",
    about: "requests reach the node, but some of its replies are dropped, and their TCP connections reset",
    effect: "the sender gets an error for a request that has taken effect; any write of the node to a connection counts as a reply",
    reveals: "retries that are applied twice, errors that are taken for a rollback",
    evidence: "how many replies were lost",
    needs: &[Requirement::LinkRules],
    options: &[field(
        "share",
        "share",
        "`20%`",
        "the probability that a reply is lost; a login or a transaction gets to its last reply only if that is low",
    )],
    read: |table| {
        let Share(share) = table.or_declared(LOST_REPLY.options, "share");
        Some(FlowFault::on_all_links(FlowEffect::LostReply(share), format!("lost-reply {:.0} %", share * 100.0)))
    },
    draw: |table, _| (LOST_REPLY.read)(table),
};
