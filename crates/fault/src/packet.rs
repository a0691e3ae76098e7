//! Faults of the packets on one directed link: duplication, reordering and a bandwidth limit. They
//! apply in addition to the link's [`LinkRule`](crate::LinkRule).

use base::units::show_duration;
use base::{Rng, Time};
use std::fmt;
use std::ops::Sub;
use std::time::Duration;

use crate::kinds::bandwidth::Bandwidth;

/// The packet faults of one directed link.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct PacketRule {
    /// The probability that a packet arrives twice, from 0 to 1.
    pub duplicate: f64,
    /// The probability that a packet is held back while later ones pass, from 0 to 1.
    pub reorder: f64,
    /// The longest time for which it is held back.
    pub hold: Duration,
    /// The link's bandwidth, if it is limited.
    pub bandwidth: Option<Bandwidth>,
    /// A packet that would wait longer than this for the bandwidth is dropped.
    pub queue: Duration,
}

impl PacketRule {
    /// The rule of a healthy link.
    pub const CLEAR: PacketRule =
        PacketRule { duplicate: 0.0, reorder: 0.0, hold: Duration::ZERO, bandwidth: None, queue: Duration::ZERO };

    /// Whether packets pass as on a healthy link.
    pub fn is_clear(&self) -> bool {
        self.duplicate <= 0.0 && (self.reorder <= 0.0 || self.hold.is_zero()) && self.bandwidth.is_none()
    }

    /// Combines the rules of two overlapping faults. The lower bandwidth applies.
    pub fn and(self, other: PacketRule) -> PacketRule {
        let either = |a: f64, b: f64| a + b - a * b;
        let limits = [self, other].into_iter().filter_map(|rule| Some((rule.bandwidth?, rule.queue)));
        let (bandwidth, queue) = limits.min().unzip();
        PacketRule {
            duplicate: either(self.duplicate, other.duplicate),
            reorder: either(self.reorder, other.reorder),
            hold: self.hold.max(other.hold),
            bandwidth,
            queue: queue.unwrap_or_default(),
        }
    }

    /// Describes the rule's effect from the counters while it was active; `None` if it had none.
    pub fn evidence(&self, during: PacketCounters) -> Option<String> {
        let PacketCounters { duplicated, held_back, overtaking, limited, limited_bytes, queued, overflowed } = during;
        let mut parts = Vec::new();
        if self.duplicate > 0.0 && duplicated > 0 {
            parts.push(format!("{duplicated} duplicated"));
        }
        if self.reorder > 0.0 && overtaking > 0 {
            parts.push(format!("{held_back} held back, {overtaking} overtook them"));
        }
        if self.bandwidth.is_some() && limited > 0 {
            parts
                .push(format!("{limited} sent ({limited_bytes} bytes), {queued} of them queued, {overflowed} dropped"));
        }
        (!parts.is_empty()).then(|| parts.join(", "))
    }
}

impl fmt::Display for PacketRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut parts = Vec::new();
        if self.duplicate > 0.0 {
            parts.push(format!("duplicate {:.1} %", self.duplicate * 100.0));
        }
        if self.reorder > 0.0 {
            parts.push(format!("reorder {:.1} % by up to {}", self.reorder * 100.0, show_duration(self.hold)));
        }
        parts.extend(self.bandwidth.map(|bandwidth| format!("bandwidth {bandwidth}")));
        f.write_str(&if parts.is_empty() { "clear".to_owned() } else { parts.join(", ") })
    }
}

/// What the packet rules of one directed link have done, in packets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PacketCounters {
    /// Delivered twice.
    pub duplicated: u64,
    /// Held back, so that later ones could pass.
    pub held_back: u64,
    /// Delivered before an earlier packet that was held back.
    pub overtaking: u64,
    /// Sent under a bandwidth limit.
    pub limited: u64,
    /// The total size of the `limited` packets.
    pub limited_bytes: u64,
    /// The `limited` packets that waited in the queue.
    pub queued: u64,
    /// Dropped because the queue was full.
    pub overflowed: u64,
}

impl Sub for PacketCounters {
    type Output = Self;
    /// What was counted since `earlier`.
    fn sub(self, earlier: Self) -> Self {
        PacketCounters {
            duplicated: self.duplicated.saturating_sub(earlier.duplicated),
            held_back: self.held_back.saturating_sub(earlier.held_back),
            overtaking: self.overtaking.saturating_sub(earlier.overtaking),
            limited: self.limited.saturating_sub(earlier.limited),
            limited_bytes: self.limited_bytes.saturating_sub(earlier.limited_bytes),
            queued: self.queued.saturating_sub(earlier.queued),
            overflowed: self.overflowed.saturating_sub(earlier.overflowed),
        }
    }
}

/// Applies a [`PacketRule`] to the packets of one link, in the order in which they are sent. It
/// draws random numbers only for the parts of the rule that are set.
#[derive(Clone, Copy, Debug, Default)]
pub struct PacketShaper {
    /// The current rule.
    pub rule: PacketRule,
    /// The counts since the start.
    pub counters: PacketCounters,
    /// When the last queued packet has left.
    busy_until: Time,
    /// When the last packet that was held back arrives.
    held_until: Time,
}

impl PacketShaper {
    /// When a packet that is sent now has left completely; `None` if the queue is full.
    pub fn departure(&mut self, now: Time, bytes: usize) -> Option<Time> {
        let Some(bandwidth) = self.rule.bandwidth else { return Some(now) };
        let start = self.busy_until.max(now);
        if start.since(now) > self.rule.queue {
            self.counters.overflowed += 1;
            return None;
        }
        self.counters.limited += 1;
        self.counters.limited_bytes += bytes as u64;
        self.counters.queued += u64::from(start > now);
        self.busy_until = start + bandwidth.transmission_time(bytes);
        Some(self.busy_until)
    }

    /// When a packet arrives that would otherwise arrive at `in_order`.
    pub fn arrival(&mut self, in_order: Time, rng: &mut Rng) -> Time {
        let mut arrival = in_order;
        if self.rule.reorder > 0.0 && rng.chance(self.rule.reorder) {
            arrival = in_order + rng.duration(Duration::ZERO..=self.rule.hold);
            self.counters.held_back += 1;
        }
        self.counters.overtaking += u64::from(arrival < self.held_until);
        if arrival > in_order {
            self.held_until = self.held_until.max(arrival);
        }
        arrival
    }

    /// Whether a packet arrives twice.
    pub fn duplicates(&mut self, rng: &mut Rng) -> bool {
        let twice = self.rule.duplicate > 0.0 && rng.chance(self.rule.duplicate);
        self.counters.duplicated += u64::from(twice);
        twice
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::Seed;

    const MS: Duration = Duration::from_millis(1);

    fn limit(bandwidth: &str, queue: Duration) -> PacketRule {
        PacketRule { bandwidth: bandwidth.parse().ok(), queue, ..PacketRule::CLEAR }
    }

    #[test]
    fn a_burst_leaves_at_the_bandwidth_until_the_queue_is_full() {
        let mut link = PacketShaper { rule: limit("8Mbit/s", 2 * MS), ..PacketShaper::default() };
        let burst: Vec<Option<Time>> = (0..4).map(|_| link.departure(Time::ZERO, 1000)).collect();
        assert_eq!(burst, [Some(Time::ZERO + MS), Some(Time::ZERO + 2 * MS), Some(Time::ZERO + 3 * MS), None]);
        assert_eq!(link.departure(Time::ZERO + 9 * MS, 1000), Some(Time::ZERO + 10 * MS), "idle time is not saved up");
        assert_eq!(link.rule.evidence(link.counters).unwrap(), "4 sent (4000 bytes), 2 of them queued, 1 dropped");
    }

    #[test]
    fn reordering_has_evidence_only_if_a_packet_was_overtaken() {
        let rule = PacketRule { reorder: 1.0, hold: 10 * MS, ..PacketRule::CLEAR };
        let send_every = |gap: Duration| {
            let mut link = PacketShaper { rule, ..PacketShaper::default() };
            let mut rng = Seed(1).rng();
            let arrivals: Vec<Time> = (0..100).map(|n| link.arrival(Time::ZERO + n * gap, &mut rng)).collect();
            (arrivals.is_sorted(), rule.evidence(link.counters).is_some())
        };
        assert_eq!(send_every(MS), (false, true));
        assert_eq!(send_every(20 * MS), (true, false));
    }

    #[test]
    fn of_overlapping_limits_the_lower_applies_with_its_queue() {
        let twice = PacketRule { duplicate: 0.5, ..PacketRule::CLEAR };
        let all = limit("1Gbit/s", MS).and(twice).and(limit("1Mbit/s", 5 * MS)).and(twice);
        assert_eq!(all, PacketRule { duplicate: 0.75, ..limit("1Mbit/s", 5 * MS) });
    }
}
