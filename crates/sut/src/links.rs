//! Counts of the traffic on a link between two nodes: the evidence that a network fault took
//! effect.

use std::fmt;
use std::ops::{AddAssign, Sub};

use serde::Serialize;

/// The traffic on one directed link, and what its rule did to it. Relays count frames, and
/// namespaces count packets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct LinkCounters {
    /// Forwarded, on time or late. In namespaces, only while the link has a fault or latency.
    pub forwarded: u64,
    /// Dropped silently.
    pub dropped: u64,
    /// Forwarded late. Also counted as forwarded.
    pub delayed: u64,
    /// Held back until the partition ended, because dropping it would corrupt the stream: a
    /// connection's handshake, or bytes of a protocol with unknown framing.
    pub held: u64,
    /// Bytes dropped.
    pub dropped_bytes: u64,
    /// Connections reset when a rule ended.
    pub resets: u64,
}

impl LinkCounters {
    /// The frames or packets that a rule affected.
    pub fn touched(&self) -> u64 {
        self.dropped + self.delayed + self.held
    }
}

impl AddAssign for LinkCounters {
    fn add_assign(&mut self, other: Self) {
        self.forwarded += other.forwarded;
        self.dropped += other.dropped;
        self.delayed += other.delayed;
        self.held += other.held;
        self.dropped_bytes += other.dropped_bytes;
        self.resets += other.resets;
    }
}

impl Sub for LinkCounters {
    type Output = Self;
    /// The difference from an earlier reading.
    fn sub(self, earlier: Self) -> Self {
        LinkCounters {
            forwarded: self.forwarded.saturating_sub(earlier.forwarded),
            dropped: self.dropped.saturating_sub(earlier.dropped),
            delayed: self.delayed.saturating_sub(earlier.delayed),
            held: self.held.saturating_sub(earlier.held),
            dropped_bytes: self.dropped_bytes.saturating_sub(earlier.dropped_bytes),
            resets: self.resets.saturating_sub(earlier.resets),
        }
    }
}

impl fmt::Display for LinkCounters {
    /// Lists the counters that are not zero: `12 dropped, 3 delayed`, or `no traffic`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let all =
            [(self.dropped, "dropped"), (self.delayed, "delayed"), (self.held, "held"), (self.forwarded, "forwarded")];
        let parts: Vec<String> =
            all.iter().filter(|(count, _)| *count > 0).map(|(count, word)| format!("{count} {word}")).collect();
        f.write_str(&if parts.is_empty() { "no traffic".to_string() } else { parts.join(", ") })
    }
}
