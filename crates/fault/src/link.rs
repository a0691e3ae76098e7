//! Network faults on one directed link: decides for each message whether it is dropped or delayed.

use crate::packet::PacketRule;
use base::{NodeId, Rng, units};
use std::fmt;
use std::time::Duration;

/// A directed link between two nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Link {
    /// The sender.
    pub from: NodeId,
    /// The receiver.
    pub to: NodeId,
}

/// All faults of one [`Link`]. A new kind of link fault gets a field here.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct LinkFaults {
    /// Whether messages are dropped or delayed.
    pub messages: LinkRule,
    /// Whether packets are duplicated, reordered or limited in bandwidth.
    pub packets: PacketRule,
}

impl LinkFaults {
    /// Whether traffic passes as on a healthy link.
    pub fn is_clear(&self) -> bool {
        self.messages.is_clear() && self.packets.is_clear()
    }

    /// Combines the effects of two overlapping faults.
    pub fn and(self, other: LinkFaults) -> LinkFaults {
        LinkFaults {
            messages: combine(self.messages, other.messages, LinkRule::and),
            packets: combine(self.packets, other.packets, PacketRule::and),
        }
    }
}

/// Combines two rules. Skips `and` if one is clear, because `and` rounds probabilities.
fn combine<R: Default + PartialEq>(a: R, b: R, and: fn(R, R) -> R) -> R {
    [a, b].into_iter().filter(|rule| *rule != R::default()).reduce(and).unwrap_or_default()
}

/// Whether the messages on one directed link are dropped or delayed.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct LinkRule {
    /// Whether all messages are dropped.
    pub cut: bool,
    /// The probability that a message does not arrive, from 0 to 1.
    pub loss: f64,
    /// How long a message is held back.
    pub delay: Duration,
    /// The maximum deviation from `delay`, drawn uniformly. The result is never negative.
    pub jitter: Duration,
    /// Whether removing this rule resets the link's connections, as after a long partition.
    pub reset_on_heal: bool,
}

/// Whether one message is dropped, or delivered after some delay.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Delivery {
    /// It arrives with this extra delay. Links stay FIFO, so the caller must hold a message until
    /// all earlier ones are delivered.
    Deliver {
        /// The added delay.
        after: Duration,
    },
    /// It is lost.
    Drop,
}

impl LinkRule {
    /// The rule of a healthy link.
    pub const CLEAR: LinkRule =
        LinkRule { cut: false, loss: 0.0, delay: Duration::ZERO, jitter: Duration::ZERO, reset_on_heal: false };

    /// The rule of a cut link.
    pub const CUT: LinkRule = LinkRule { cut: true, ..LinkRule::CLEAR };

    /// Whether messages pass as on a healthy link.
    pub fn is_clear(&self) -> bool {
        !self.cut && self.loss <= 0.0 && self.delay.is_zero() && self.jitter.is_zero()
    }

    /// Decides the delivery of one message. It draws from `rng` only if the rule is random.
    #[inline]
    pub fn fate(&self, rng: &mut Rng) -> Delivery {
        if self.cut || (self.loss > 0.0 && rng.chance(self.loss)) {
            return Delivery::Drop;
        }
        if self.jitter.is_zero() {
            return Delivery::Deliver { after: self.delay };
        }
        let range = self.delay.saturating_sub(self.jitter)..=self.delay.saturating_add(self.jitter);
        Delivery::Deliver { after: rng.duration(range) }
    }

    /// Combines the rules of two overlapping faults: delivery probabilities multiply, delays add
    /// up.
    pub fn and(self, other: LinkRule) -> LinkRule {
        LinkRule {
            cut: self.cut || other.cut,
            loss: 1.0 - (1.0 - self.loss) * (1.0 - other.loss),
            delay: self.delay.saturating_add(other.delay),
            jitter: self.jitter.saturating_add(other.jitter),
            reset_on_heal: self.reset_on_heal || other.reset_on_heal,
        }
    }
}

impl fmt::Display for LinkRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.cut {
            return f.write_str("cut");
        }
        let mut parts = Vec::new();
        if !self.delay.is_zero() || !self.jitter.is_zero() {
            parts.push(format!("delay {}", units::show_duration(self.delay)));
        }
        if !self.jitter.is_zero() {
            parts.push(format!("jitter {}", units::show_duration(self.jitter)));
        }
        if self.loss > 0.0 {
            parts.push(format!("loss {:.1} %", self.loss * 100.0));
        }
        f.write_str(if parts.is_empty() { "clear".to_owned() } else { parts.join(", ") }.as_str())
    }
}
