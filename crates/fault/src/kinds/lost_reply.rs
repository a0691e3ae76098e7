//! The `lost-reply` fault: a request takes effect, and its sender never learns that.

use crate::fault::FaultEffect;
use crate::flow::{FlowEffect, FlowFault};
use crate::registry::{FaultImpact, FaultKind, Requirement};
use plan::reference::field;
use plan::{Share, Table};
use std::sync::Arc;

/// Resets connections in place of the targets' replies.
pub static LOST_REPLY: FaultKind = FaultKind {
    name: "lost-reply",
    about: "requests reach the node, but some of its replies are dropped, and their TCP connections reset",
    effect: "the sender gets an error for a request that has taken effect; any write of the node to a connection counts as a reply",
    reveals: "retries that are applied twice, errors that are taken for a rollback",
    evidence: "how many replies were lost",
    phrase: Some("replies were lost{options} on {links}"),
    impact: FaultImpact::LostReply,
    needs: &[Requirement::LinkRules],
    options: &[
        field(
            "share",
            "share",
            "`20%`; 100 % with `matching` or `call`",
            "the probability that a reply is lost; to get past a login or to the end of a transaction, [aim at a call](calls.md)",
        ),
        field(
            "limit",
            "whole number",
            "none",
            "at most this many replies of each target are lost; not in a random schedule",
        ),
    ],
    read: |table| {
        let limit = table.get("limit");
        if limit.is_some_and(|limit| !(1..=MAX_LIMIT).contains(&limit)) {
            table.error(
                "limit",
                "this is no limit for lost replies",
                format!("write 1 to {MAX_LIMIT}, or take it out"),
            );
        }
        Some(read(table, limit))
    },
    // In a random schedule, `limit` belongs to other kinds.
    draw: |table, _| Some(read(table, None)),
};

/// Within what a token bucket of nftables can hold.
const MAX_LIMIT: u32 = 10_000;

fn read(table: &Table<'_>, limit: Option<u32>) -> Arc<dyn FaultEffect> {
    let Share(share) = table.or_declared(LOST_REPLY.options, "share");
    let percent = format!("{:.0} %", share * 100.0);
    let (effect, options) = match limit {
        Some(limit) => (FlowEffect::LimitedLostReply(share, limit), format!("{percent} (at most {limit})")),
        None => (FlowEffect::LostReply(share), percent),
    };
    FlowFault::on_all_links(effect, LOST_REPLY.name, options)
}
