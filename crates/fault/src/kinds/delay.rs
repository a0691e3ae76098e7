//! The `delay` fault: messages arrive late, as from a distant data centre or through a full buffer.

use crate::action::FaultAction;
use crate::fault::{FaultContext, FaultEffect};
use crate::link::LinkRule;
use crate::registry::{FaultImpact, FaultKind, Requirement};
use base::units::show_duration;
use plan::reference::field;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// Messages to and from the targets arrive later.
pub static DELAY: FaultKind = FaultKind {
    name: "delay",
    about: "messages to and from the node arrive later, in the order in which they were sent",
    effect: "round trips grow by twice the delay; timeouts that were chosen for a fast network expire",
    reveals: "elections without a failure, pipelines that stall, leases and time-outs shorter than a round trip",
    evidence: "messages were delayed on an affected link",
    phrase: Some("traffic was delayed{options} on {links}"),
    impact: FaultImpact::Delay,
    needs: &[Requirement::LinkRules],
    options: &[
        field("delay", "duration", "`50ms`; 10 to 200 ms in a random schedule", "how long each message is delayed"),
        field(
            "jitter",
            "duration",
            "`0ms`; up to half the delay in a random schedule",
            "by how much the delay varies in either direction",
        ),
        crate::call::LIMIT,
    ],
    read: |table| {
        let delay = table.or_declared(DELAY.options, "delay");
        Some(Arc::new(Delay { delay, jitter: table.or_declared(DELAY.options, "jitter") }))
    },
    draw: |table, rng| {
        let drawn = rng.duration(Duration::from_millis(10)..=Duration::from_millis(200));
        let delay = table.get("delay").unwrap_or(drawn);
        let jitter = rng.duration(Duration::ZERO..=delay / 2);
        Some(Arc::new(Delay { delay, jitter: table.get("jitter").unwrap_or(jitter) }))
    },
};

/// Delays every message to and from the targets.
#[derive(Clone, Copy, Debug)]
pub struct Delay {
    /// The mean delay.
    pub delay: Duration,
    /// By how much it varies in either direction.
    pub jitter: Duration,
}

impl FaultEffect for Delay {
    fn actions(&self, context: &mut FaultContext<'_>) -> Vec<FaultAction> {
        context.link_actions(LinkRule { delay: self.delay, jitter: self.jitter, ..LinkRule::CLEAR })
    }

    fn options(&self) -> String {
        let delay = show_duration(self.delay);
        if self.jitter.is_zero() { delay } else { format!("{delay} ± {}", show_duration(self.jitter)) }
    }
}

impl fmt::Display for Delay {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "delay {}", self.options())
    }
}
