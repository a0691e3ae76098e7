//! The simulated network: latency with a long tail, loss, duplication, and fault rules for single
//! links.

use std::time::Duration;

use base::{Rng, Seed, Time};
use fault::LinkRule;
use serde::{Deserialize, Serialize};

use crate::choices::{Choices, Draws, Stream};
use crate::event::ParticipantId;
use crate::per_link::PerLink;
use crate::trigger::{StrInterner, hash_group, str_eq};

/// The behaviour of links without a fault rule. Messages are reordered unless `fifo` is set, and
/// those in flight when their receiver crashes are delivered after its restart. That is harsher
/// than TCP, which would drop them with the connection.
#[derive(Clone, Debug)]
pub struct Network {
    /// The minimum and maximum latency. The distribution is uniform.
    pub latency: (Duration, Duration),
    /// The share of messages with tail latency, and its maximum.
    pub tail: (f64, Duration),
    /// The share of messages that are lost.
    pub loss: f64,
    /// The share of messages between servers that are duplicated. Client messages never are, as on
    /// a TCP connection; a protocol without sessions may rely on that.
    pub duplicate: f64,
    /// Whether the messages of a link arrive in the order in which they were sent.
    pub fifo: bool,
    /// The share of messages between servers that are kept for a later
    /// [`SimFault::Replay`](crate::SimFault::Replay).
    pub remembered: f64,
    /// The regions of the participants, if there are several.
    pub regions: Option<Regions>,
    /// The kinds of messages between servers that get an extra delay.
    pub late: Option<SlowMessageKinds>,
}

/// Delays some kinds of messages and not others, so that a server has stale information about one
/// thing and current information about the rest.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct SlowMessageKinds {
    /// Selects one of eight groups of kinds, from 1.
    pub focus: u8,
    /// The share of those messages that are delayed.
    pub share: f64,
    /// The maximum extra delay.
    pub most: Duration,
}

/// Geographic regions. Server i and client i are in region i mod `count`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Regions {
    /// The number of regions. 0 counts as 1.
    pub count: u16,
    /// The extra latency between neighbouring regions. Regions form a ring, and the latency is
    /// multiplied by their distance on it.
    pub apart: Duration,
}

impl Regions {
    fn extra_latency(self, servers: usize, from: ParticipantId, to: ParticipantId) -> Duration {
        let count = usize::from(self.count.max(1));
        let region = |who: ParticipantId| who.index().checked_sub(servers).unwrap_or(who.index()) % count;
        let steps = region(from).abs_diff(region(to));
        self.apart * steps.min(count - steps) as u32
    }
}

impl Network {
    /// A network that delivers everything once, in 1 to 10 ms, in any order.
    pub fn reliable() -> Self {
        Network {
            latency: (Duration::from_millis(1), Duration::from_millis(10)),
            tail: (0.0, Duration::ZERO),
            loss: 0.0,
            duplicate: 0.0,
            fifo: false,
            remembered: 0.0,
            regions: None,
            late: None,
        }
    }

    /// A bad network: 1 % of messages take up to 200 ms, 2 % are lost, 1 % arrive twice.
    pub fn lossy() -> Self {
        Network { tail: (0.01, Duration::from_millis(200)), loss: 0.02, duplicate: 0.01, ..Self::reliable() }
    }
}

impl Default for Network {
    fn default() -> Self {
        Self::reliable()
    }
}

/// Whether and when a message is delivered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Delivery {
    /// It arrives at this time.
    Arrives(Time),
    /// It arrives at both times.
    Twice(Time, Time),
    /// It is lost by chance.
    Lost,
    /// A rule drops it.
    Cut,
}

/// One direction of a connection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Connection {
    /// Whether a message has passed since it was last reported lost.
    is_open: bool,
    in_flight: u32,
}

/// The state of all links.
#[derive(Clone, Debug, Default)]
pub(crate) struct Links {
    /// How many of the participants are servers; they come first.
    servers: usize,
    /// The capacity, in participants.
    width: usize,
    /// Index into `rules`, from 1; 0 is no rule.
    by_link: PerLink<u16>,
    rules: Vec<LinkRule>,
    active_rules: usize,
    /// The kinds of messages that are dropped on a link. For scripts.
    filters: Vec<(ParticipantId, ParticipantId, String)>,
    /// The arrival time of each link's last message, for FIFO networks.
    last_arrival: PerLink<Time>,
    connections: PerLink<Connection>,
    /// How many messages rules have dropped and delayed.
    dropped_and_delayed: PerLink<(u64, u64)>,
    /// Old messages that can be replayed, by slot. The oldest is overwritten.
    replay_buffer: Vec<(ParticipantId, ParticipantId, u32)>,
    /// How many messages were ever added to the replay buffer.
    buffered_total: usize,
    /// The kinds of messages between servers, in order of first appearance.
    kinds: Vec<&'static str>,
    /// The numbers of all kinds of messages.
    pub(crate) kind_ids: StrInterner,
}

/// The capacity of the replay buffer: a few seconds of a small cluster at a share of 5 %.
const REPLAY_BUFFER_LEN: usize = 64;

impl Links {
    pub(crate) fn new(servers: usize) -> Self {
        let mut links = Links { servers, ..Links::default() };
        links.reserve(servers);
        links
    }

    /// Makes room for this many participants, and keeps the rules. Capacity doubles, so adding one
    /// at a time is cheap.
    pub(crate) fn reserve(&mut self, participants: usize) {
        if participants > self.width {
            self.width = participants.max(2 * self.width);
            self.by_link.resize(self.width);
            self.last_arrival.resize(self.width);
            self.connections.resize(self.width);
            self.dropped_and_delayed.resize(self.width);
        }
    }

    /// Sets or clears the rule of a directed link.
    pub(crate) fn set(&mut self, from: ParticipantId, to: ParticipantId, rule: Option<LinkRule>) {
        let index = match rule {
            None => 0,
            Some(rule) => {
                1 + self.rules.iter().position(|r| *r == rule).unwrap_or_else(|| {
                    self.rules.push(rule);
                    self.rules.len() - 1
                })
            }
        };
        self.active_rules -= usize::from(self.by_link.get(from, to) != 0);
        self.active_rules += usize::from(index != 0);
        if self.by_link.get(from, to) != index as u16 {
            *self.by_link.at(from, to) = index as u16;
        }
    }

    /// Drops messages of a kind on one direction of a link.
    pub(crate) fn filter(&mut self, from: ParticipantId, to: ParticipantId, kind: &str) {
        self.filters.push((from, to, kind.to_owned()));
    }

    pub(crate) fn heal(&mut self) {
        self.by_link.clear();
        self.active_rules = 0;
        self.filters.clear();
    }

    /// How many messages rules have dropped and delayed on one direction of a link.
    pub(crate) fn dropped_and_delayed(&self, from: ParticipantId, to: ParticipantId) -> (u64, u64) {
        self.dropped_and_delayed.get(from, to)
    }

    /// Whether nothing sent by `from` reaches `to`.
    pub(crate) fn is_cut(&self, from: ParticipantId, to: ParticipantId) -> bool {
        self.rule(from, to).is_some_and(|rule| rule.cut)
    }

    /// Decides whether to keep a copy of a message for replay.
    #[inline]
    pub(crate) fn should_buffer(
        &self,
        net: &Network,
        choices: &mut Choices,
        from: ParticipantId,
        to: ParticipantId,
    ) -> bool {
        self.is_between_servers(from, to) && choices.flip(Stream::network(from.0), net.remembered)
    }

    /// Adds a message to the replay buffer. Returns the slot of the evicted one.
    pub(crate) fn buffer_for_replay(&mut self, from: ParticipantId, to: ParticipantId, slot: u32) -> Option<u32> {
        let index = self.buffered_total % REPLAY_BUFFER_LEN;
        self.buffered_total += 1;
        match self.replay_buffer.get_mut(index) {
            Some(old) => Some(std::mem::replace(old, (from, to, slot)).2),
            None => {
                self.replay_buffer.push((from, to, slot));
                None
            }
        }
    }

    /// The buffered message at this index, modulo the buffer's length.
    pub(crate) fn remembered(&self, index: u32) -> Option<(ParticipantId, ParticipantId, u32)> {
        self.replay_buffer.get(index as usize % self.replay_buffer.len().max(1)).copied()
    }

    /// The first index from `start` on whose buffered message is for `who`, or else `start`.
    pub(crate) fn replay_index_for(&self, who: ParticipantId, start: u32) -> u32 {
        let count = self.replay_buffer.len() as u32;
        let mut indices = (0..count).map(|step| start.wrapping_add(step));
        indices.find(|index| self.replay_buffer[(*index % count) as usize].1 == who).unwrap_or(start)
    }

    /// Records this kind of message, if a server sent it.
    #[inline]
    pub(crate) fn note_kind(&mut self, from: ParticipantId, kind: &'static str) {
        if from.index() < self.servers && !self.kinds.iter().any(|known| str_eq(known, kind)) {
            self.kinds.push(kind);
        }
    }

    /// The kinds of messages between servers so far.
    pub(crate) fn kinds(&self) -> &[&'static str] {
        &self.kinds
    }

    pub(crate) fn replay_buffer_len(&self) -> usize {
        self.replay_buffer.len()
    }

    #[inline]
    fn is_between_servers(&self, from: ParticipantId, to: ParticipantId) -> bool {
        from.index().max(to.index()) < self.servers
    }

    #[inline]
    pub(crate) fn count_sent(&mut self, from: ParticipantId, to: ParticipantId) {
        self.connections.at(from, to).in_flight += 1;
    }

    /// Notes that a message arrived, whether or not it is handled.
    #[inline]
    pub(crate) fn count_arrived(&mut self, from: ParticipantId, to: ParticipantId) {
        let count = &mut self.connections.at(from, to).in_flight;
        *count = count.saturating_sub(1);
    }

    /// Closes a link. Returns whether it was unused.
    pub(crate) fn close(&mut self, from: ParticipantId, to: ParticipantId) -> bool {
        let unused = self.is_unused(from, to);
        self.set_open(from, to, false);
        unused
    }

    /// Whether nothing was delivered since the link was last closed, and nothing is in flight.
    pub(crate) fn is_unused(&self, from: ParticipantId, to: ParticipantId) -> bool {
        self.connections.get(from, to) == Connection::default()
    }

    /// Marks a link as open or closed. Returns the previous state.
    pub(crate) fn set_open(&mut self, from: ParticipantId, to: ParticipantId, open: bool) -> bool {
        let before = self.connections.get(from, to).is_open;
        if before != open {
            self.connections.at(from, to).is_open = open;
        }
        before
    }

    /// Decides whether and when a message that is sent at `at` arrives.
    #[inline(always)]
    pub(crate) fn decide_delivery(
        &mut self,
        net: &Network,
        choices: &mut Choices,
        from: ParticipantId,
        to: ParticipantId,
        kind: &'static str,
        mut at: Time,
    ) -> Delivery {
        let mut draws = choices.draws(Stream::network(from.0));
        if self.active_rules > 0 || !self.filters.is_empty() {
            match self.apply_rules(&mut draws, from, to, kind) {
                Ok(after) => at += after,
                Err(dropped) => return dropped,
            }
        }
        if draws.flip(net.loss) {
            return Delivery::Lost;
        }
        if let Some(late) = net.late {
            at += self.kind_delay(late, &mut draws, from, to, kind);
        }
        let first = self.arrival(net, &mut draws, from, to, at);
        if self.is_between_servers(from, to) && draws.flip(net.duplicate) {
            return self.duplicate_delivery(first, net, &mut draws, from, to, at);
        }
        Delivery::Arrives(first)
    }

    /// Applies the link's rule and filters. Returns the extra delay, or why the message is dropped.
    #[inline(never)]
    fn apply_rules(
        &mut self,
        draws: &mut Draws<'_>,
        from: ParticipantId,
        to: ParticipantId,
        kind: &'static str,
    ) -> Result<Duration, Delivery> {
        let mut after = Duration::ZERO;
        if let Some(rule) = self.rule(from, to) {
            let dropped_and_delayed = self.dropped_and_delayed.at(from, to);
            if rule.cut {
                dropped_and_delayed.0 += 1;
                return Err(Delivery::Cut);
            }
            // `LinkRule` is shared with the real testbed's relays, so it needs its own generator.
            let mut rng = Rng::new(Seed(u64::from(draws.choose(u32::MAX))));
            let fault::Delivery::Deliver { after: delay } = rule.fate(&mut rng) else {
                dropped_and_delayed.0 += 1;
                return Err(Delivery::Lost);
            };
            dropped_and_delayed.1 += u64::from(!delay.is_zero());
            after = delay;
        }
        let is_filtered = self.filters.iter().any(|(a, b, filtered)| (*a, *b) == (from, to) && filtered == kind);
        if is_filtered { Err(Delivery::Cut) } else { Ok(after) }
    }

    #[inline(never)]
    fn kind_delay(
        &mut self,
        late: SlowMessageKinds,
        draws: &mut Draws<'_>,
        from: ParticipantId,
        to: ParticipantId,
        kind: &'static str,
    ) -> Duration {
        let is_delayed = self.is_between_servers(from, to)
            && hash_group(self.kind_ids.number(kind)) == late.focus
            && draws.flip(late.share);
        Duration::from_nanos(if is_delayed { draws.between(0, nanos(late.most)) } else { 0 })
    }

    /// When a message arrives. It is inlined, except for rarely used network features.
    #[inline(always)]
    fn arrival(
        &mut self,
        net: &Network,
        draws: &mut Draws<'_>,
        from: ParticipantId,
        to: ParticipantId,
        at: Time,
    ) -> Time {
        let min = nanos(net.latency.0);
        let max = nanos(net.latency.1);
        let latency = if draws.flip(net.tail.0) {
            draws.between(max, nanos(net.tail.1).max(max))
        } else {
            draws.between(min, max)
        };
        let at = Time(at.0.saturating_add(latency));
        if net.regions.is_some() || net.fifo { self.apply_regions_and_fifo(net, from, to, at) } else { at }
    }

    /// Adds the latency between regions, and enforces FIFO order.
    #[inline(never)]
    fn apply_regions_and_fifo(&mut self, net: &Network, from: ParticipantId, to: ParticipantId, mut at: Time) -> Time {
        if let Some(regions) = net.regions {
            at += regions.extra_latency(self.servers, from, to);
        }
        if !net.fifo {
            return at;
        }
        let last = self.last_arrival.at(from, to);
        *last = at.max(Time(last.0.saturating_add(1)));
        *last
    }

    #[cold]
    fn duplicate_delivery(
        &mut self,
        first: Time,
        net: &Network,
        draws: &mut Draws<'_>,
        from: ParticipantId,
        to: ParticipantId,
        at: Time,
    ) -> Delivery {
        Delivery::Twice(first, self.arrival(net, draws, from, to, at))
    }

    fn rule(&self, from: ParticipantId, to: ParticipantId) -> Option<LinkRule> {
        match self.by_link.get(from, to) {
            0 => None,
            index => Some(self.rules[usize::from(index) - 1]),
        }
    }
}

#[inline]
fn nanos(span: Duration) -> u64 {
    span.as_secs().saturating_mul(1_000_000_000).saturating_add(span.subsec_nanos().into())
}
