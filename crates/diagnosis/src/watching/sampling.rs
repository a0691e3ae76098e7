//! Watches only some connections of a server with so much traffic that watching all would slow it.
//!
//! Connections differ in their traffic, so their number does not say what share is watched. That is
//! measured: a few random segments of the others are counted.

use std::collections::BTreeMap;
use std::net::SocketAddrV4;
use std::time::Duration;

use base::Time;

use super::{ConnectionEnds, HostNames, WatchedSegment};
use crate::ActivityInterval;
use crate::activity::CallActivity;

/// In segments a second to one server. Each costs a few microseconds.
const MAX_RATE: f64 = 8_000.0;
const TARGET_RATE: f64 = 4_000.0;
const MIN_RATE: f64 = 1_000.0;
/// Copying this much costs as much as a further segment.
const BYTES_PER_SEGMENT: f64 = 4096.0;
/// Long enough for the burst of one request to even out.
const PERIOD: Duration = Duration::from_millis(500);
/// The kernel's filter has room for so many.
const MAX_SAMPLED_SERVERS: usize = 16;

/// The watched connections of a server: those whose hash is at most `max_hash`. The hash is
/// the sum of both ports, times [`Self::HASH_FACTOR`], in 32 bits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConnectionSample {
    /// Its address.
    pub server: SocketAddrV4,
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
    servers: BTreeMap<SocketAddrV4, ServerTraffic>,
    period_start: Time,
}

#[derive(Default)]
struct ServerTraffic {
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
        self.servers.get(&ends.server).and_then(|server| server.max_hash).is_none_or(|max| hash(ends) <= max)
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
        let server = self.servers.entry(ends.server).or_default();
        let lowest = if is_watched { &mut server.lowest_watched } else { &mut server.lowest_unwatched };
        *lowest = Some(hash(ends).min(lowest.unwrap_or(u32::MAX)));
        for counts in [&mut server.in_period, &mut server.in_interval] {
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
        self.servers.values_mut().for_each(|server| server.adjust(period.as_secs_f64()));
        for excess in self.servers.values_mut().filter(|server| server.max_hash.is_some()).skip(MAX_SAMPLED_SERVERS) {
            excess.max_hash = None;
        }
        Some(self.samples()).filter(|samples| *samples != before)
    }

    /// Estimates all calls of an interval from the watched ones.
    pub fn scale_up(&mut self, interval: &mut ActivityInterval, hosts: &HostNames) {
        for link in &mut interval.links {
            let mut counts = SegmentCounts::default();
            for (address, server) in &self.servers {
                if address.port() == link.port && hosts.server(address) == link.to {
                    counts.watched += server.in_interval.watched;
                    counts.all += server.in_interval.all;
                }
            }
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
        self.servers.values_mut().for_each(|server| server.in_interval = SegmentCounts::default());
    }

    fn samples(&self) -> Vec<ConnectionSample> {
        self.servers
            .iter()
            .filter_map(|(&server, it)| Some(ConnectionSample { server, max_hash: it.max_hash? }))
            .collect()
    }
}

impl ServerTraffic {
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
