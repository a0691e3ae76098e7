//! The `loss` fault: links drop a fraction of their messages at random.

use crate::action::FaultAction;
use crate::fault::{FaultContext, FaultEffect};
use crate::link::LinkRule;
use crate::registry::{FaultImpact, FaultKind, Requirement};
use plan::Share;
use plan::reference::field;
use std::fmt;
use std::sync::Arc;

/// Some messages to and from the targets do not arrive.
pub static LOSS: FaultKind = FaultKind {
    name: "loss",
    about: "a share of the messages to and from the node does not arrive, each decided on its own",
    effect: "whole messages are lost, as with datagrams; under TCP a packet filter's loss shows as delay instead",
    reveals: "protocols that count on every message: a lost reply that is never requested again, a missing retry",
    evidence: "messages were dropped on a link with loss",
    phrase: Some("packets were lost{options} on {links}"),
    impact: FaultImpact::Other,
    needs: &[Requirement::LinkRules],
    options: &[field(
        "loss",
        "share",
        "`20%`; 1 to 40 % in a random schedule",
        "the probability that a message does not arrive",
    )],
    read: |table| {
        let Share(share) = table.or_declared(LOSS.options, "loss");
        Some(Arc::new(Loss { share }))
    },
    draw: |table, rng| {
        let drawn = Share(rng.within(1..=40) as f64 / 100.0);
        let Share(share) = table.get("loss").unwrap_or(drawn);
        Some(Arc::new(Loss { share }))
    },
};

/// Loses messages to and from the targets.
#[derive(Clone, Copy, Debug)]
pub struct Loss {
    /// The probability that a message is lost, from 0 to 1.
    pub share: f64,
}

impl FaultEffect for Loss {
    fn actions(&self, context: &mut FaultContext<'_>) -> Vec<FaultAction> {
        context.link_actions(LinkRule { loss: self.share, ..LinkRule::CLEAR })
    }

    fn options(&self) -> String {
        format!("{:.0} %", self.share * 100.0)
    }
}

impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "loss {}", self.options())
    }
}
