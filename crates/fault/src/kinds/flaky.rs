//! The `flaky` fault: a link drops some messages and delays the rest, like a bad cable or switch
//! port.

use crate::action::FaultAction;
use crate::fault::{FaultContext, FaultEffect};
use crate::link::LinkRule;
use crate::registry::{FaultImpact, FaultKind, Requirement};
use base::units::show_duration;
use plan::Share;
use plan::reference::field;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// Some messages to and from the targets do not arrive, and the others arrive late.
pub static FLAKY: FaultKind = FaultKind {
    name: "flaky",
    about: "a bad cable or switch port: some messages to and from the node are lost, and the others arrive late",
    effect: "the node is neither up nor down: some heartbeats and votes get through, but late, and a retransmitted message may be lost again",
    reveals: "elections that never settle, retries that are applied twice, a late response mistaken for that of a newer request",
    evidence: "messages were dropped or delayed on a link of the node; the report counts both",
    phrase: Some("packets were lost and delayed{options} on {links}"),
    impact: FaultImpact::Other,
    needs: &[Requirement::LinkRules],
    options: &[
        field(
            "loss",
            "share",
            "`10%`; 1 to 40 % in a random schedule",
            "the probability that a message does not arrive",
        ),
        field(
            "delay",
            "duration",
            "`50ms`; 10 to 200 ms in a random schedule",
            "how long each delivered message is delayed",
        ),
        field(
            "jitter",
            "duration",
            "half the delay; up to the whole delay in a random schedule",
            "by how much the delay varies in either direction",
        ),
    ],
    read: |table| {
        let Share(loss) = table.or_declared(FLAKY.options, "loss");
        let delay = table.or_declared::<Duration>(FLAKY.options, "delay");
        Some(Arc::new(Flaky { loss, delay, jitter: table.or("jitter", delay / 2) }))
    },
    draw: |table, rng| {
        let drawn = Share(rng.within(1..=40) as f64 / 100.0);
        let Share(loss) = table.get("loss").unwrap_or(drawn);
        let drawn = rng.duration(Duration::from_millis(10)..=Duration::from_millis(200));
        let delay = table.get("delay").unwrap_or(drawn);
        let drawn = rng.duration(Duration::ZERO..=delay);
        Some(Arc::new(Flaky { loss, delay, jitter: table.get("jitter").unwrap_or(drawn) }))
    },
};

/// Drops some messages to and from the targets, and delays the others.
#[derive(Clone, Copy, Debug)]
pub struct Flaky {
    /// The probability that a message is lost, from 0 to 1.
    pub loss: f64,
    /// The mean delay of delivered messages.
    pub delay: Duration,
    /// The maximum deviation from that delay.
    pub jitter: Duration,
}

impl FaultEffect for Flaky {
    fn actions(&self, context: &mut FaultContext<'_>) -> Vec<FaultAction> {
        context.link_actions(LinkRule { loss: self.loss, delay: self.delay, jitter: self.jitter, ..LinkRule::CLEAR })
    }

    fn options(&self) -> String {
        let options = format!("{:.0} %, {}", self.loss * 100.0, show_duration(self.delay));
        if self.jitter.is_zero() { options } else { format!("{options} ± {}", show_duration(self.jitter)) }
    }
}

impl fmt::Display for Flaky {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "flaky {}", self.options())
    }
}
