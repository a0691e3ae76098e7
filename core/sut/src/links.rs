//! Counts of the traffic on a link between two nodes: the evidence that a network fault took effect.

use std::fmt;
use std::ops::{AddAssign, Sub};

use serde::Serialize;

/// What passed over one directed link, and what the rule did to it. Frames on relays, packets in
/// namespaces.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct LinkCounters {
    /// Let through, on time or late. Not counted in namespaces, where the kernel forwards.
    pub forwarded: u64,
    /// Dropped without a word.
    pub dropped: u64,
    /// Let through late. Also counted as forwarded.
    pub delayed: u64,
    /// Kept back until the cut ended: what a link cannot drop without breaking the stream (a
    /// connection being set up, or any bytes of a protocol that the relay does not know).
    pub held: u64,
    /// Bytes dropped.
    pub dropped_bytes: u64,
    /// Connections reset when a rule ended.
    pub resets: u64,
}

impl LinkCounters {
    /// Frames or packets that a rule did something to.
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
    /// What was counted since `earlier`.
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
    /// Names what is not zero: `12 dropped, 3 delayed`, or `untouched`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let all =
            [(self.dropped, "dropped"), (self.delayed, "delayed"), (self.held, "held"), (self.forwarded, "forwarded")];
        let parts: Vec<String> =
            all.iter().filter(|(count, _)| *count > 0).map(|(count, word)| format!("{count} {word}")).collect();
        f.write_str(&if parts.is_empty() { "no traffic".to_string() } else { parts.join(", ") })
    }
}
