//! The directed links between nodes: their latency, their faults and their counters.

use std::time::Duration;

use base::Time;
use fault::{Delivery, LinkRule, PacketCounters, PacketRule, PacketShaper};

use crate::LinkStats;
use crate::world::World;

#[derive(Clone, Copy, Default)]
pub struct Link {
    pub rule: LinkRule,
    pub stats: LinkStats,
    /// The latency between the regions of its ends.
    distance: Duration,
    shaper: PacketShaper,
    /// When its latest datagram arrives.
    pub last_datagram: i64,
}

/// The trip of one packet over a link.
#[derive(Clone, Copy)]
pub struct Transit {
    pub from: usize,
    pub to: usize,
    pub arrival: i64,
    /// Whether a rule delayed the packet.
    pub delayed: bool,
}

impl World {
    /// Replaces the rule of a link.
    pub fn set_link(&mut self, from: usize, to: usize, rule: LinkRule) {
        let before = std::mem::replace(&mut self.link(from, to).rule, rule);
        if before.reset_on_heal && !rule.reset_on_heal {
            self.break_connections(from, to);
        }
    }

    /// Adds a constant latency to a link, not counted as a fault. The clients' node has links too.
    pub fn set_link_latency(&mut self, from: usize, to: usize, latency: Duration) {
        self.link(from, to).distance = latency;
    }

    /// Replaces the rule for duplication and reordering on a link. Its bandwidth is not modelled.
    pub fn set_packet_rule(&mut self, from: usize, to: usize, rule: PacketRule) {
        self.link(from, to).shaper.rule = rule;
    }

    /// What the packet rules of a link have done.
    pub fn packet_counters(&self, from: usize, to: usize) -> PacketCounters {
        self.network.links[from * self.network.hosts.len() + to].shaper.counters
    }

    /// The counters of a link.
    pub fn link_stats(&self, from: usize, to: usize) -> LinkStats {
        self.network.links[from * self.network.hosts.len() + to].stats
    }

    pub(super) fn link(&mut self, from: usize, to: usize) -> &mut Link {
        &mut self.network.links[from * self.network.hosts.len() + to]
    }

    /// Draws the trip of a packet that leaves now. Loss is decided when it arrives.
    pub(super) fn transit(&mut self, from: usize, to: usize) -> Transit {
        let latency = self.rng.duration(self.options.latency.0..=self.options.latency.1) + self.link(from, to).distance;
        let rule = LinkRule { cut: false, loss: 0.0, ..self.link(from, to).rule };
        let delay = match rule.fate(&mut self.rng) {
            Delivery::Deliver { after } => after,
            Delivery::Drop => Duration::ZERO,
        };
        Transit { from, to, arrival: self.clock.now() + (latency + delay).as_nanos() as i64, delayed: !delay.is_zero() }
    }

    /// Applies the link's packet rule to a packet that would arrive at `in_order`. Returns its
    /// arrival time, and whether it is duplicated.
    pub(super) fn shape(&mut self, Transit { from, to, .. }: Transit, in_order: i64) -> (i64, bool) {
        let shaper = &mut self.network.links[from * self.network.hosts.len() + to].shaper;
        let arrival = shaper.arrival(Time(in_order as u64), &mut self.rng);
        (arrival.nanos() as i64, shaper.duplicates(&mut self.rng))
    }

    /// Whether the link drops a packet that would arrive now.
    pub(super) fn drops(&mut self, transit: Transit) -> bool {
        let rule = self.link(transit.from, transit.to).rule;
        rule.cut || rule.loss > 0.0 && self.rng.chance(rule.loss)
    }

    pub(super) fn count_arrival(&mut self, transit: Transit) {
        let stats = &mut self.link(transit.from, transit.to).stats;
        stats.passed += 1;
        stats.delayed += u64::from(transit.delayed);
    }

    /// The longest round trip between two nodes, which TCP would have measured.
    pub(super) fn round_trip_ns(&mut self, a: usize, b: usize) -> i64 {
        let [there, back] = [*self.link(a, b), *self.link(b, a)]
            .map(|link| link.distance + link.rule.delay + link.rule.jitter + link.shaper.rule.hold);
        (2 * self.options.latency.1 + there + back).as_nanos() as i64
    }
}
