//! Watches only some connections of a port with so much traffic that watching all would slow it.
//!
//! Connections differ in their traffic, so their number does not say what share is watched. That is
//! measured: a few random segments of the others are counted.

use std::collections::BTreeMap;
use std::time::Duration;

use base::Time;

use super::{ConnectionEnds, WatchedSegment};
use crate::ActivityInterval;
use crate::activity::CallActivity;

/// In segments a second on one port. Each costs a few microseconds.
const MAX_RATE: f64 = 8_000.0;
const TARGET_RATE: f64 = 4_000.0;
const MIN_RATE: f64 = 1_000.0;
/// Copying this much costs as much as a further segment.
const BYTES_PER_SEGMENT: f64 = 4096.0;
/// Long enough for the burst of one request to even out.
const PERIOD: Duration = Duration::from_millis(500);
/// The kernel's filter has room for so many.
const MAX_SAMPLED_PORTS: usize = 32;

/// The watched connections of a server's port: those whose hash is at most `max_hash`. The hash is
/// the sum of both ports, times [`Self::HASH_FACTOR`], in 32 bits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ConnectionSample {
    /// The server's port.
    pub port: u16,
    /// The highest hash.
    pub max_hash: u32,
}

impl ConnectionSample {
    /// 2³² divided by the golden ratio, which spreads neighbouring ports evenly.
    pub const HASH_FACTOR: u32 = 0x9e37_79b9;
    /// Of the other connections, one segment in so many is counted.
    pub const COUNT_ONE_IN: u32 = 128;
}

#[derive(Default)]
pub(super) struct ConnectionSampler {
    ports: BTreeMap<u16, PortTraffic>,
    period_start: Time,
}

#[derive(Default)]
struct PortTraffic {
    /// `None` while all connections are watched.
    max_hash: Option<u32>,
    /// The lowest hashes of the connections with traffic in this period.
    lowest_watched: Option<u32>,
    lowest_unwatched: Option<u32>,
    in_period: SegmentCounts,
    in_interval: SegmentCounts,
}

#[derive(Clone, Copy, Default)]
struct SegmentCounts {
    watched: f64,
    all: f64,
}

impl ConnectionSampler {
    pub fn watches(&self, ends: ConnectionEnds) -> bool {
        self.ports.get(&ends.server.port()).and_then(|port| port.max_hash).is_none_or(|max| hash(ends) <= max)
    }

    /// Counts a segment, and returns whether to decode it.
    pub fn admit(&mut self, ends: ConnectionEnds, segment: &WatchedSegment<'_>) -> bool {
        let is_watched = segment.counted_bytes.is_none() && self.watches(ends);
        let cost_of = |bytes: usize| 1.0 + bytes as f64 / BYTES_PER_SEGMENT;
        let cost = match segment.counted_bytes {
            Some(bytes) => cost_of(bytes) * f64::from(ConnectionSample::COUNT_ONE_IN),
            None if segment.data.is_empty() => return is_watched,
            None => cost_of(segment.data.len()),
        };
        let port = self.ports.entry(ends.server.port()).or_default();
        let lowest = if is_watched { &mut port.lowest_watched } else { &mut port.lowest_unwatched };
        *lowest = Some(hash(ends).min(lowest.unwrap_or(u32::MAX)));
        for counts in [&mut port.in_period, &mut port.in_interval] {
            counts.all += cost;
            counts.watched += if is_watched { cost } else { 0.0 };
        }
        is_watched
    }

    /// All samples, if one has changed.
    pub fn adjust(&mut self, now: Time) -> Option<Vec<ConnectionSample>> {
        let period = now.since(self.period_start);
        if period < PERIOD {
            return None;
        }
        self.period_start = now;
        let before = self.samples();
        self.ports.values_mut().for_each(|port| port.adjust(period.as_secs_f64()));
        for excess in self.ports.values_mut().filter(|port| port.max_hash.is_some()).skip(MAX_SAMPLED_PORTS) {
            excess.max_hash = None;
        }
        Some(self.samples()).filter(|samples| *samples != before)
    }

    /// Estimates all calls of an interval from the watched ones.
    pub fn scale_up(&mut self, interval: &mut ActivityInterval) {
        for link in &mut interval.links {
            let counts = self.ports.get(&link.port).map(|port| port.in_interval).unwrap_or_default();
            if counts.watched == counts.all {
                continue;
            }
            link.sampled = Some(counts.watched / counts.all);
            let factor = if counts.watched > 0.0 { counts.all / counts.watched } else { 1.0 };
            for call in link.calls.values_mut() {
                let watched: CallActivity = std::mem::take(call);
                call.add(&watched, factor);
            }
        }
        self.ports.values_mut().for_each(|port| port.in_interval = SegmentCounts::default());
    }

    fn samples(&self) -> Vec<ConnectionSample> {
        self.ports.iter().filter_map(|(&port, it)| Some(ConnectionSample { port, max_hash: it.max_hash? })).collect()
    }
}

impl PortTraffic {
    fn adjust(&mut self, seconds: f64) {
        let counts = std::mem::take(&mut self.in_period);
        let lowest_watched = self.lowest_watched.take();
        let lowest_unwatched = self.lowest_unwatched.take();
        let by_share = (f64::from(u32::MAX) * TARGET_RATE * seconds / counts.all) as u32;
        let watched_rate = counts.watched / seconds;
        if counts.all / seconds < TARGET_RATE {
            self.max_hash = None;
        } else if watched_rate < MIN_RATE {
            // At least one more connection.
            self.max_hash = Some(by_share).max(lowest_unwatched);
        } else if watched_rate > MAX_RATE {
            // At least one stays.
            self.max_hash = Some(by_share).max(lowest_watched);
        }
    }
}

pub(super) fn hash(ends: ConnectionEnds) -> u32 {
    (u32::from(ends.client.port()) + u32::from(ends.server.port())).wrapping_mul(ConnectionSample::HASH_FACTOR)
}
