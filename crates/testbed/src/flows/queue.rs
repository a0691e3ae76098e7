//! Holds a container's packets for a delay or a bandwidth limit. This module does no I/O.

use std::collections::BTreeMap;
use std::time::Duration;

use base::{Rng, Time};
use fault::{Delivery, LinkFaults, LinkRule, PacketShaper};

use super::packet;

/// Further packets are dropped. At the usual MTU, they take 100 MB.
const MAX_WAITING_PACKETS: usize = 65_536;

const RESET_AFTER: &str = "reset-after ";

/// The log prefix that makes the helper apply the delay and the bandwidth of these rules, and send
/// the packet again with `mark`. Packets with equal prefixes share a queue.
pub fn queue_prefix(rules: LinkFaults, mark: u32) -> String {
    let delay = rules.messages.delay.as_nanos();
    let jitter = rules.messages.jitter.as_nanos();
    let prefix = format!("delay {delay} {jitter} {mark}");
    match rules.packets.bandwidth {
        Some(limit) => format!("{prefix} {}B/s {}", limit.bytes_per_second(), rules.packets.queue.as_nanos()),
        None => prefix,
    }
}

/// The log prefix that makes the helper reset both ends of the packet's connection after this time.
pub fn reset_prefix(after: Duration) -> String {
    format!("{RESET_AFTER}{}", after.as_nanos())
}

/// The packets that wait, of all faults.
#[derive(Default)]
pub(crate) struct PacketQueues {
    /// By prefix.
    links: BTreeMap<String, QueuedLink>,
    /// Each with its mark. By time of departure, then in the order of arrival.
    waiting: BTreeMap<(Time, u64), (u32, Vec<u8>)>,
    sequence: u64,
}

impl PacketQueues {
    /// Takes a packet that was logged with a [`queue_prefix`] or a [`reset_prefix`].
    pub fn accept(&mut self, now: Time, prefix: &str, packet: &[u8], rng: &mut Rng) {
        if let Some(nanos) = prefix.strip_prefix(RESET_AFTER) {
            return self.add_resets(now + Duration::from_nanos(nanos.parse().unwrap_or(0)), packet);
        }
        let link = self.links.entry(prefix.to_string()).or_insert_with(|| QueuedLink::from_prefix(prefix));
        for segment in packet::segments(packet) {
            if self.waiting.len() < MAX_WAITING_PACKETS
                && let Some(departure) = link.departure(now, segment.len(), rng)
            {
                self.sequence += 1;
                self.waiting.insert((departure, self.sequence), (link.mark, segment));
            }
        }
    }

    fn add_resets(&mut self, departure: Time, packet: &[u8]) {
        if self.waiting.len() >= MAX_WAITING_PACKETS {
            return;
        }
        for reset in [packet::to_reset(packet), packet::reset_for_sender(packet)].into_iter().flatten() {
            self.sequence += 1;
            self.waiting.insert((departure, self.sequence), (0, reset));
        }
    }

    /// When the next packet is due.
    pub fn next_due(&self) -> Option<Time> {
        self.waiting.first_key_value().map(|((departure, _), _)| *departure)
    }

    /// Takes a packet that is due, with its mark.
    pub fn take_due(&mut self, now: Time) -> Option<(u32, Vec<u8>)> {
        Some(self.waiting.first_entry().filter(|entry| entry.key().0 <= now)?.remove())
    }
}

/// One direction of a flow.
#[derive(Default)]
struct QueuedLink {
    rule: LinkRule,
    shaper: PacketShaper,
    mark: u32,
    /// Jitter must not reorder packets.
    last_departure: Time,
}

impl QueuedLink {
    fn from_prefix(prefix: &str) -> QueuedLink {
        let word = |index| prefix.split(' ').nth(index).unwrap_or_default();
        let duration = |index| Duration::from_nanos(word(index).parse().unwrap_or(0));
        let mut link = QueuedLink::default();
        link.rule.delay = duration(1);
        link.rule.jitter = duration(2);
        link.mark = word(3).parse().unwrap_or(0);
        link.shaper.rule.bandwidth = word(4).parse().ok();
        link.shaper.rule.queue = duration(5);
        link
    }

    /// `None` if the queue is full.
    fn departure(&mut self, now: Time, bytes: usize, rng: &mut Rng) -> Option<Time> {
        let Delivery::Deliver { after } = self.rule.fate(rng) else { return None };
        self.last_departure = self.last_departure.max(self.shaper.departure(now, bytes)? + after);
        Some(self.last_departure)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_burst_leaves_at_the_bandwidth_and_its_end_is_dropped() {
        let mut rules = LinkFaults::default();
        rules.packets.bandwidth = "8Mbit/s".parse().ok();
        rules.packets.queue = Duration::from_millis(2);
        let mut queues = PacketQueues::default();
        for number in 1..=5 {
            queues.accept(Time::ZERO, &queue_prefix(rules, 7), &[number; 1000], &mut base::Seed(1).rng());
        }
        assert_eq!(queues.take_due(Time::ZERO), None);
        for number in 1..=3 {
            let due = Time::ZERO + Duration::from_millis(number.into());
            assert_eq!(queues.next_due(), Some(due));
            assert_eq!(queues.take_due(due), Some((7, vec![number; 1000])));
        }
        assert_eq!(queues.next_due(), None);
    }
}
