//! A bad cable or switch port: what it does not lose, it carries late.

use crate::action::FaultAction;
use crate::fault::{Action, Context};
use crate::link::LinkRule;
use crate::registry::{Kind, Need};
use base::units::show_duration;
use plan::Share;
use plan::reference::field;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// Some messages to and from the targets do not arrive, and the others arrive late.
pub static FLAKY: Kind = Kind {
    name: "flaky",
    about: "a bad cable or switch port: some messages to and from the node are lost, and the others arrive late",
    effect: "the node is neither up nor down: some heartbeats and votes get through, after their time, and a message \
             that is sent again may be lost again",
    reveals: "elections that never settle, retries that are carried out twice, a late answer taken for that of a newer \
              request",
    evidence: "messages were dropped or held back on a link of the node; the report counts both",
    needs: &[Need::LinkRules],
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
            "how long each message that arrives is held back",
        ),
        field(
            "jitter",
            "duration",
            "half the delay; up to the whole delay in a random schedule",
            "by how much the delay varies in either direction",
        ),
    ],
    read: |table| {
        let Share(loss) = table.or("loss", Share(0.1));
        let delay = table.or("delay", Duration::from_millis(50));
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

/// Loses some messages to and from the targets, and holds back the others.
#[derive(Clone, Copy, Debug)]
pub struct Flaky {
    /// The probability that a message is lost, from 0 to 1.
    pub loss: f64,
    /// How long the others are held back.
    pub delay: Duration,
    /// By how much that varies in either direction.
    pub jitter: Duration,
}

impl Action for Flaky {
    fn actions(&self, context: &mut Context<'_>) -> Vec<FaultAction> {
        context.link_actions(LinkRule { loss: self.loss, delay: self.delay, jitter: self.jitter, ..LinkRule::CLEAR })
    }
}

impl fmt::Display for Flaky {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "flaky {:.0} %, {}", self.loss * 100.0, show_duration(self.delay))?;
        if self.jitter.is_zero() { Ok(()) } else { write!(f, " ± {}", show_duration(self.jitter)) }
    }
}
