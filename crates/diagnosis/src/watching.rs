//! From the TCP segments of a run's network to its activity, in bounded memory.
//!
//! `sampling` chooses the connections to watch, `stream` decodes each, and `meter` adds the calls up,
//! with a part for each `host` and `link`. `names` keeps their names few.

mod host;
mod link;
mod meter;
mod names;
mod sampling;
mod stream;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddrV4};
use std::time::Duration;

use base::Time;

pub use self::meter::CallMeter;
pub use self::sampling::ConnectionSample;
use self::sampling::ConnectionSampler;
use self::stream::{Sender, WatchedStream};
use crate::activity::NodeActivity;
use crate::{ActivityInterval, CLIENTS, NodeSample};

/// The name of every server that is no service of the run.
const OUTSIDE: &str = "outside";
const MAX_SERVERS: usize = 4096;
const MAX_CONNECTIONS: usize = 50_000;
/// When room is short, a connection that has been silent for so long is taken to be gone.
const MAX_SILENCE: Duration = Duration::from_secs(60);

/// A TCP segment with data, or one that opens or closes a connection.
#[derive(Clone, Copy, Debug)]
pub struct WatchedSegment<'a> {
    /// The sender.
    pub source: SocketAddrV4,
    /// The receiver.
    pub destination: SocketAddrV4,
    /// Its sequence number.
    pub sequence: u32,
    /// Whether it has SYN without ACK.
    pub opens: bool,
    /// Whether it has FIN or RST.
    pub closes: bool,
    /// Its data.
    pub data: &'a [u8],
    /// For a segment that [only stands for others](ConnectionSample), its size. It has no data.
    pub counted_bytes: Option<usize>,
}

impl<'a> WatchedSegment<'a> {
    /// A segment without flags.
    pub fn new(source: SocketAddrV4, destination: SocketAddrV4, sequence: u32, data: &'a [u8]) -> Self {
        WatchedSegment { source, destination, sequence, opens: false, closes: false, data, counted_bytes: None }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct ConnectionEnds {
    client: SocketAddrV4,
    server: SocketAddrV4,
}

struct HostNames(BTreeMap<Ipv4Addr, String>);

impl HostNames {
    fn client(&self, address: &SocketAddrV4) -> &str {
        self.0.get(address.ip()).map_or(CLIENTS, String::as_str)
    }

    fn server(&self, address: &SocketAddrV4) -> &str {
        self.0.get(address.ip()).map_or(OUTSIDE, String::as_str)
    }
}

/// Follows the connections of a network. It takes everything in order of time.
pub struct NetworkWatcher {
    hosts: HostNames,
    /// The addresses to which a connection was opened.
    servers: BTreeSet<SocketAddrV4>,
    streams: BTreeMap<ConnectionEnds, WatchedStream>,
    stream_count: u64,
    sampler: ConnectionSampler,
    meter: CallMeter,
}

impl NetworkWatcher {
    /// `hosts` has the service of each address.
    pub fn new(hosts: BTreeMap<Ipv4Addr, String>) -> NetworkWatcher {
        NetworkWatcher {
            hosts: HostNames(hosts),
            servers: BTreeSet::new(),
            streams: BTreeMap::new(),
            stream_count: 0,
            sampler: ConnectionSampler::default(),
            meter: CallMeter::default(),
        }
    }

    /// Takes the next segment.
    pub fn add_segment(&mut self, at: Time, segment: &WatchedSegment<'_>) {
        let Some((ends, sender)) = self.ends_of(segment) else { return };
        if !self.sampler.admit(ends, segment) {
            return;
        }
        self.meter.advance(at);
        let stream = self.streams.get(&ends);
        let is_new = segment.opens && stream.is_none_or(|it| !it.was_opened_by(segment));
        if is_new || stream.is_some_and(|it| it.has_gap_before(sender, segment)) {
            self.close(ends, None);
        }
        if is_new || (sender == Sender::Client && !segment.data.is_empty()) {
            self.ensure_open(ends, segment);
        }
        if let Some(stream) = self.streams.get_mut(&ends) {
            if segment.closes && sender == Sender::Server && segment.data.is_empty() && stream.is_unused(at) {
                self.meter.refuse(stream.connection);
            }
            stream.read(at, sender, segment, &mut self.meter);
        }
        if segment.closes {
            self.close(ends, Some(sender));
        }
    }

    /// Takes the next sample of a node.
    pub fn add_sample(&mut self, node: &str, sample: NodeSample) {
        self.meter.node(node).add(&NodeActivity::from_sample(sample));
    }

    /// Takes the number of connections on which a node has not read what it was sent.
    pub fn add_unread(&mut self, node: &str, connections: u32) {
        let open_requests = self.open_requests(node);
        self.meter.node(node).add_unread(connections, open_requests);
    }

    /// How many connections await a node's answer, if all are watched.
    pub fn open_requests(&self, node: &str) -> Option<u32> {
        self.meter.open_requests(node)
    }

    /// Notes packets that the kernel had no room for.
    pub fn add_dropped(&mut self, packets: u64) {
        self.meter.add_dropped(packets);
    }

    /// The samples to take from now on, if they have to change. Other servers are watched in full.
    pub fn resample(&mut self, now: Time) -> Option<Vec<ConnectionSample>> {
        let samples = self.sampler.adjust(now)?;
        self.meter.set_sampled_hosts(samples.iter().map(|sample| self.hosts.server(&sample.server).into()).collect());
        let unwatched = Vec::from_iter(self.streams.keys().copied().filter(|ends| !self.sampler.watches(*ends)));
        unwatched.into_iter().for_each(|ends| self.close(ends, None));
        Some(samples)
    }

    /// Ends the interval, and begins the next.
    pub fn end_interval(&mut self, now: Time) -> ActivityInterval {
        if self.streams.len() > MAX_CONNECTIONS / 2 {
            let silent = self.streams.iter().filter(|(_, stream)| now.since(stream.last_seen) > MAX_SILENCE);
            Vec::from_iter(silent.map(|(ends, _)| *ends)).into_iter().for_each(|ends| self.close(ends, None));
        }
        self.meter.advance(now);
        let mut interval = self.meter.end_interval();
        self.sampler.scale_up(&mut interval, &self.hosts);
        interval
    }

    fn ends_of(&mut self, segment: &WatchedSegment<'_>) -> Option<(ConnectionEnds, Sender)> {
        let WatchedSegment { source, destination, .. } = *segment;
        if segment.opens && self.servers.len() < MAX_SERVERS {
            self.servers.insert(destination);
        }
        if self.servers.contains(&destination) {
            return Some((ConnectionEnds { client: source, server: destination }, Sender::Client));
        }
        let ends = ConnectionEnds { client: destination, server: source };
        self.servers.contains(&source).then_some((ends, Sender::Server))
    }

    fn ensure_open(&mut self, ends: ConnectionEnds, first: &WatchedSegment<'_>) {
        if self.streams.contains_key(&ends) {
            return;
        }
        if self.streams.len() >= MAX_CONNECTIONS {
            return self.meter.add_dropped(1);
        }
        let from = self.hosts.client(&ends.client);
        let to = self.hosts.server(&ends.server);
        self.stream_count += 1;
        self.meter.open(self.stream_count, from, to, ends.server.port());
        self.streams.insert(ends, WatchedStream::new(self.stream_count, first));
    }

    fn close(&mut self, ends: ConnectionEnds, closer: Option<Sender>) {
        if let Some(stream) = self.streams.remove(&ends) {
            self.meter.close(stream.connection, closer);
        }
    }
}
