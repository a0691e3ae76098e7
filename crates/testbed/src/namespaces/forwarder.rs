//! Decides whether and when each frame leaves the switch. This module does no I/O.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound;
use std::time::Duration;

use base::{NodeId, Rng, Time};
use etherparse::Ipv4HeaderSlice;
use fault::{Delivery, Flow, FlowFilter, FlowPacket, FlowVerdict, LinkRule, PacketShaper};
use sut::LinkCounters;

use super::host::{Host, LinkId};
use crate::flows::interceptor::{PayloadFilter, PayloadInterceptor};
use crate::flows::packet;
use crate::flows::toxic_relay::ToxicRelay;

/// The memory for waiting frames: a second of delay at 1 Gbit/s.
const MAX_QUEUED_BYTES: usize = 128 << 20;
/// An estimate of the memory that the queue needs for a frame, beside its bytes.
const QUEUE_ENTRY_BYTES: usize = 96;

const ETHERNET_HEADER_BYTES: usize = 14;
const IPV4: [u8; 2] = [8, 0];
const ARP: [u8; 2] = [8, 6];
/// Where an ARP frame has its sender's hardware address.
const ARP_SENDER: std::ops::Range<usize> = 22..28;

/// One direction between two hosts.
#[derive(Default)]
pub struct Link {
    /// The latency between their regions.
    pub latency: Duration,
    pub rule: LinkRule,
    pub counters: LinkCounters,
    pub shaper: PacketShaper,
    /// How many flows with a fault use it.
    pub flows: usize,
    /// When the last packet arrives, unless it was held back. Jitter must not reorder packets.
    last_arrival: Time,
    waiting: usize,
}

impl Link {
    /// Whether it has neither latency nor a fault.
    pub fn is_plain(&self) -> bool {
        self.latency.is_zero() && self.rule.is_clear() && self.shaper.rule.is_clear() && self.flows == 0
    }

    /// Whether its packets must go through the switch.
    pub fn needs_switch(&self) -> bool {
        !self.is_plain() || self.waiting > 0
    }

    /// When a packet that is sent now arrives; `None` if it is dropped.
    fn arrival(&mut self, now: Time, bytes: usize, rng: &mut Rng) -> Option<Time> {
        let Delivery::Deliver { after } = self.rule.fate(rng) else {
            self.counters.dropped += 1;
            self.counters.dropped_bytes += bytes as u64;
            return None;
        };
        let departure = self.shaper.departure(now, bytes)?;
        self.counters.forwarded += 1;
        self.counters.delayed += u64::from(!after.is_zero());
        self.last_arrival = self.last_arrival.max(departure + self.latency + after);
        Some(self.shaper.arrival(self.last_arrival, rng))
    }
}

/// A fault and its target.
type FlowKey = (u32, NodeId);

struct InterceptedFlow {
    flow: Flow,
    interceptor: PayloadInterceptor,
    /// By source address, to find the link of a delayed packet again.
    links: BTreeMap<[u8; 4], LinkId>,
}

/// The links between all hosts, and the frames that are on their way.
pub struct Forwarder {
    pub(crate) links: BTreeMap<LinkId, Link>,
    flows: FlowFilter,
    payload_faults: BTreeMap<FlowKey, InterceptedFlow>,
    pub(crate) toxics: ToxicRelay,
    /// The packets of `toxics`, which leave at once.
    relayed: VecDeque<Vec<u8>>,
    /// When the latest frame came.
    last_accepted: Time,
    /// Frames that were dropped because the queue had no memory left.
    pub overruns: u64,
    /// By time of arrival, then in the order of sending.
    queue: BTreeMap<(Time, u64), (LinkId, Vec<u8>)>,
    sequence: u64,
    queued_bytes: usize,
    rng: Rng,
}

impl Forwarder {
    /// Links every pair of hosts, without latency or faults.
    pub fn new(hosts: &[Host], rng: Rng) -> Forwarder {
        let pairs = hosts.iter().flat_map(|from| hosts.iter().map(move |to| (*from, *to)));
        let links = pairs.filter(|(from, to)| from != to).map(|link| (link, Link::default())).collect();
        Forwarder {
            links,
            flows: FlowFilter::default(),
            payload_faults: BTreeMap::new(),
            toxics: ToxicRelay::default(),
            relayed: VecDeque::new(),
            last_accepted: Time::ZERO,
            overruns: 0,
            queue: BTreeMap::new(),
            sequence: 0,
            queued_bytes: 0,
            rng,
        }
    }

    /// As [`FlowFilter::begin`].
    pub fn begin_flow(&mut self, fault: u32, flow: Flow, affected: u64) {
        let Some(interceptor) = PayloadFilter::from_flow(&flow).map(PayloadInterceptor::new) else {
            return self.flows.begin(fault, flow, affected);
        };
        self.payload_faults.insert((fault, flow.to), InterceptedFlow { flow, interceptor, links: BTreeMap::new() });
    }

    /// As [`FlowFilter::end`]. The error says why the fault could not apply.
    pub fn end_flow(&mut self, fault: u32, to: NodeId) -> Result<u64, String> {
        match self.end_payload_flow(fault, to) {
            Some(filter) => filter.outcome(),
            None => {
                let toxic_hits = self.toxics.end(fault, Some(Host::of_node(to).ip().into()));
                Ok(toxic_hits.unwrap_or_else(|| self.flows.end(fault, to)))
            }
        }
    }

    /// Ends a fault that reads data, and releases the packets that it has delayed.
    pub fn end_payload_flow(&mut self, fault: u32, to: NodeId) -> Option<PayloadFilter> {
        let mut ended = self.payload_faults.remove(&(fault, to))?;
        self.pass_on(self.last_accepted, (fault, to), ended.take_due(Time::MAX));
        Some(ended.interceptor.into_filter())
    }

    /// Takes a frame from the bridge. Broadcast and multicast become one frame for each other host.
    pub fn accept(&mut self, now: Time, frame: Vec<u8>) {
        let Some(header) = frame.first_chunk::<ETHERNET_HEADER_BYTES>() else { return };
        let from = Host(header[11]);
        let to = Host(header[5]);
        if header[6..12] != from.mac() {
            return;
        }
        if header[..6] == to.switched_mac() {
            self.last_accepted = now;
            self.intercept(now, Bound::Unbounded, (from, to), frame);
        } else if header[0] & 1 == 1 {
            let outgoing = self.links.range((from, Host(0))..=(from, Host(u8::MAX)));
            let outgoing: Vec<LinkId> = outgoing.map(|(link, _)| *link).collect();
            outgoing.into_iter().for_each(|link| self.forward(now, link, frame.clone()));
        }
    }

    /// When the next frame is due.
    pub fn next_due(&self) -> Option<Time> {
        let delayed = self.payload_faults.values().filter_map(|it| it.interceptor.next_due());
        let relayed = if self.relayed.is_empty() { self.toxics.next_due() } else { Some(Time::ZERO) };
        delayed.chain(relayed).chain(self.queue.first_key_value().map(|((arrival, _), _)| *arrival)).min()
    }

    /// Takes a frame that is due, addressed to its receiver.
    pub fn take_due(&mut self, now: Time) -> Option<Vec<u8>> {
        while self.relayed.is_empty() {
            let mut forged = Vec::new();
            self.toxics.advance(now, &mut self.rng, &mut forged);
            let frame = self.take_arrived(now);
            let packet = frame.as_deref().and_then(ipv4_packet);
            let passes = packet.is_none_or(|packet| self.toxics.accept(now, packet, &mut self.rng, &mut forged));
            self.relayed.extend(forged);
            match frame {
                Some(frame) if passes => return Some(frame),
                Some(_) => {}
                None => break,
            }
        }
        let packet = self.relayed.pop_front()?;
        // The last bytes of its addresses.
        Some(ipv4_frame((Host(packet[15]), Host(packet[19])), &packet))
    }

    /// Takes a frame that has crossed its link.
    fn take_arrived(&mut self, now: Time) -> Option<Vec<u8>> {
        for (key, frames) in Vec::from_iter(self.payload_faults.iter_mut().map(|(key, it)| (*key, it.take_due(now)))) {
            self.pass_on(now, key, frames);
        }
        let (id, frame) = self.queue.first_entry().filter(|entry| entry.key().0 <= now)?.remove();
        self.queued_bytes -= frame.len() + QUEUE_ENTRY_BYTES;
        self.links.entry(id).and_modify(|link| link.waiting -= 1);
        Some(frame)
    }

    /// Shows a frame to the faults that read data, beginning with `first`, and forwards the result.
    fn intercept(&mut self, now: Time, first: Bound<FlowKey>, link: LinkId, frame: Vec<u8>) {
        let mut faults = self.payload_faults.range_mut((first, Bound::Unbounded));
        match faults.find_map(|(key, it)| Some((*key, it.intercept(now, link, &frame, &mut self.rng)?))) {
            Some((key, frames)) => self.pass_on(now, key, frames),
            None => self.forward(now, link, frame),
        }
    }

    /// The frames that a fault sends meet only the later faults.
    fn pass_on(&mut self, now: Time, fault: FlowKey, frames: Vec<(LinkId, Vec<u8>)>) {
        frames.into_iter().for_each(|(link, frame)| self.intercept(now, Bound::Excluded(fault), link, frame));
    }

    fn forward(&mut self, now: Time, id: LinkId, mut frame: Vec<u8>) {
        let Some(link) = self.links.get_mut(&id) else { return };
        frame[..6].copy_from_slice(&id.1.mac());
        match [frame[12], frame[13]] {
            IPV4 => {
                let (header, bytes) = frame.split_at(ETHERNET_HEADER_BYTES);
                let seen = flow_packet(id, bytes);
                let (held, is_reset) = match self.flows.judge(now, &seen, &mut self.rng) {
                    FlowVerdict::Pass(held) => (held, false),
                    FlowVerdict::Reset => (Duration::ZERO, true),
                    FlowVerdict::ResetAfter(held) => (held, true),
                    _ => return,
                };
                let mut reset_for_sender = None;
                if is_reset {
                    reset_for_sender = packet::reset_for_sender(bytes);
                    frame = [header, &packet::to_reset(bytes).unwrap_or_default()].concat();
                }
                let Some(arrival) = link.arrival(now, seen.bytes, &mut self.rng).map(|it| it + held) else { return };
                if link.shaper.duplicates(&mut self.rng) {
                    self.enqueue(arrival, id, frame.clone());
                }
                self.enqueue(arrival, id, frame);
                if let Some(reset) = reset_for_sender {
                    let back = (id.1, id.0);
                    self.enqueue(now + held, back, ipv4_frame(back, &reset));
                }
            }
            // ARP is needed only for an address that a node added itself. The reply routes its
            // traffic through the switch. Faults never apply to ARP, or they would outlast their
            // heal.
            ARP if frame.len() >= ARP_SENDER.end => {
                frame[ARP_SENDER].copy_from_slice(&id.0.switched_mac());
                self.enqueue(now, id, frame);
            }
            // The kernel's own IPv6 traffic would count as evidence of a fault.
            _ => {}
        }
    }

    fn enqueue(&mut self, arrival: Time, id: LinkId, frame: Vec<u8>) {
        if self.queued_bytes >= MAX_QUEUED_BYTES {
            self.overruns += 1;
            return;
        }
        self.queued_bytes += frame.len() + QUEUE_ENTRY_BYTES;
        self.links.entry(id).and_modify(|link| link.waiting += 1);
        self.sequence += 1;
        self.queue.insert((arrival, self.sequence), (id, frame));
    }
}

impl InterceptedFlow {
    /// The frames that the fault sends in place of this one; `None` if it passes.
    fn intercept(&mut self, now: Time, link: LinkId, frame: &[u8], rng: &mut Rng) -> Option<Vec<(LinkId, Vec<u8>)>> {
        let bytes = ipv4_packet(frame)?;
        let direction = self.flow.direction(&flow_packet(link, bytes))?;
        let forged = self.interceptor.intercept(now, direction, bytes, rng)?;
        self.links.insert(source_address(bytes)?, link);
        let to_frame = |(sender, packet): (usize, Vec<u8>)| {
            let link = if sender == direction { link } else { (link.1, link.0) };
            (link, ipv4_frame(link, &packet))
        };
        Some(forged.into_iter().map(to_frame).collect())
    }

    fn take_due(&mut self, now: Time) -> Vec<(LinkId, Vec<u8>)> {
        let to_frame = |packet: Vec<u8>| {
            let link = *self.links.get(&source_address(&packet)?)?;
            Some((link, ipv4_frame(link, &packet)))
        };
        self.interceptor.take_due(now).into_iter().filter_map(to_frame).collect()
    }
}

fn ipv4_packet(frame: &[u8]) -> Option<&[u8]> {
    frame[ETHERNET_HEADER_BYTES - IPV4.len()..].strip_prefix(&IPV4)
}

fn source_address(packet: &[u8]) -> Option<[u8; 4]> {
    Ipv4HeaderSlice::from_slice(packet).ok().map(|header| header.source())
}

fn flow_packet((from, to): LinkId, bytes: &[u8]) -> FlowPacket {
    FlowPacket {
        hosts: [from.node(), to.node()],
        bytes: bytes.len(),
        ports: packet::ports(bytes),
        ends_write: packet::ends_write(bytes),
        has_data: packet::has_data(bytes),
        is_syn_ack: packet::is_syn_ack(bytes),
        ..FlowPacket::default()
    }
}

fn ipv4_frame((from, to): LinkId, packet: &[u8]) -> Vec<u8> {
    [&to.mac()[..], &from.mac(), &IPV4, packet].concat()
}

#[cfg(test)]
mod tests {
    use base::Seed;

    use super::*;

    const HOSTS: [Host; 3] = [Host(1), Host(2), Host(3)];
    const MS: Duration = Duration::from_millis(1);

    fn with_rule(rule: LinkRule) -> Forwarder {
        let mut forwarder = Forwarder::new(&HOSTS, Seed(1).rng());
        forwarder.links.get_mut(&(Host(1), Host(2))).unwrap().rule = rule;
        forwarder
    }

    fn frame(to: [u8; 6], kind: [u8; 2], payload: &[u8]) -> Vec<u8> {
        [&to[..], &Host(1).mac(), &kind, payload].concat()
    }

    fn drain(forwarder: &mut Forwarder) -> Vec<Vec<u8>> {
        std::iter::from_fn(|| forwarder.take_due(Time::MAX)).collect()
    }

    #[test]
    fn jitter_and_its_heal_keep_the_order() {
        let mut forwarder = with_rule(LinkRule { delay: 50 * MS, jitter: 50 * MS, ..LinkRule::CLEAR });
        for number in 0..100 {
            if number == 90 {
                let link = forwarder.links.get_mut(&(Host(1), Host(2))).unwrap();
                link.rule = LinkRule::CLEAR;
                assert!(link.needs_switch(), "the bridge would overtake the waiting packets");
            }
            forwarder.accept(Time::ZERO + u32::from(number) * MS, frame(Host(2).switched_mac(), IPV4, &[number]));
        }
        assert!(drain(&mut forwarder).iter().map(|frame| frame[14]).eq(0..100));
        assert!(!forwarder.links[&(Host(1), Host(2))].needs_switch());
    }

    #[test]
    fn a_cut_stops_broadcast_and_not_arp() {
        let mut forwarder = with_rule(LinkRule::CUT);
        forwarder.accept(Time::ZERO, frame([0xff; 6], IPV4, &[0; 28]));
        assert_eq!(drain(&mut forwarder), [frame(Host(3).mac(), IPV4, &[0; 28])]);
        forwarder.accept(Time::ZERO, frame(Host(2).switched_mac(), ARP, &[0; 28]));
        assert_eq!(drain(&mut forwarder)[0][ARP_SENDER], Host(1).switched_mac());
    }

    #[test]
    fn a_long_delay_does_not_fill_the_memory() {
        let mut forwarder = with_rule(LinkRule { delay: 100_000 * MS, ..LinkRule::CLEAR });
        let packet = frame(Host(2).switched_mac(), IPV4, &[0; 1500]);
        forwarder.queued_bytes = MAX_QUEUED_BYTES - 2000;
        (0..5).for_each(|_| forwarder.accept(Time::ZERO, packet.clone()));
        assert_eq!((forwarder.overruns, drain(&mut forwarder).len()), (3, 2));
        forwarder.accept(Time::ZERO, packet);
        assert_eq!(forwarder.queue.len(), 1, "delivered frames make room");
    }
}
