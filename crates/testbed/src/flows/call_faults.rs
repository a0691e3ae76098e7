//! Applies a fault that aims at calls to TCP packets. This module does no I/O.
//!
//! Packets pass unchanged until the filter hits a call. The decoder must see each byte once and in order,
//! so data after a gap is dropped, and TCP sends it again.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddrV4;

use base::{Rng, Time};
use calls::{CallDecoder, CallEvent};
use fault::{CallEffect, CallFilter};

use super::packet;
use super::segment::{ACK, CLIENT, FIN, ForgedPacket, RST, SERVER, SYN, TcpSegment, by_end, is_before};

/// The connections of one flow.
pub struct CallInterceptor {
    pub filter: CallFilter,
    /// By client and server. An entry stays until its ports are used again.
    connections: BTreeMap<[SocketAddrV4; 2], ConnectionState>,
    /// The clients' delayed packets, in the order of release. Nothing acknowledges them, so TCP's
    /// window limits their number.
    held: VecDeque<(Time, Vec<u8>)>,
}

enum ConnectionState {
    Open(Box<DecodedConnection>),
    /// It has ended, or the flow's node is its client.
    Ignored,
    /// Each packet is answered with a reset, since the first ones may be lost.
    Reset,
}

#[derive(Default)]
struct DecodedConnection {
    decoder: CallDecoder,
    /// For each end, the sequence number after the decoded data.
    next: [Option<u32>; 2],
    /// The names of the calls without a reply, by number.
    open_calls: BTreeMap<u64, String>,
    held_until: Option<Time>,
}

struct CallHit {
    effect: CallEffect,
    /// The data of the segment before this offset is not affected.
    offset: usize,
}

impl CallInterceptor {
    pub fn new(filter: CallFilter) -> CallInterceptor {
        CallInterceptor { filter, connections: BTreeMap::new(), held: VecDeque::new() }
    }

    /// The packets that replace this one; `None` if it passes.
    pub fn intercept(&mut self, now: Time, sender: usize, packet: &[u8], rng: &mut Rng) -> Option<Vec<ForgedPacket>> {
        let segment = TcpSegment::parse(packet)?;
        let addresses = by_end(sender, [segment.source, segment.destination]);
        let state = self.connections.entry(addresses).or_insert_with(ConnectionState::joined);
        state.follow(sender, &segment);
        let connection = match state {
            _ if segment.has(SYN | RST) => return None,
            ConnectionState::Ignored => return None,
            ConnectionState::Reset => return Some(vec![(1 - sender, packet::reset_for_sender(packet)?)]),
            ConnectionState::Open(_) if !segment.needs_ack() => return None,
            ConnectionState::Open(connection) => connection,
        };
        let next = *connection.next[sender].get_or_insert(segment.sequence);
        let held_until = connection.held_until.filter(|until| sender == CLIENT && now < *until);
        if is_before(next, segment.sequence) {
            return Some(Vec::new());
        }
        if !is_before(next, segment.end()) {
            // A retransmission must not overtake the held packets.
            return held_until.map(|_| Vec::new());
        }
        connection.next[sender] = Some(segment.end());
        let seen_bytes = next.wrapping_sub(segment.sequence) as usize;
        connection.decoder.set_time(now.since(Time::ZERO));
        let Some(hit) = connection.decode(sender, segment.data.get(seen_bytes..)?, &mut self.filter, rng) else {
            self.hold(held_until?, packet.to_vec());
            return Some(Vec::new());
        };
        let [unaffected, rest] = segment.split_at(seen_bytes + hit.offset);
        let mut packets = Vec::from_iter(unaffected.needs_ack().then(|| (sender, unaffected.to_packet())));
        if let CallEffect::Delay(delay) = hit.effect {
            connection.held_until = Some(now + delay);
            if let Some(until) = held_until {
                packets.drain(..).for_each(|(_, packet)| self.hold(until, packet));
            }
            self.hold(now + delay, rest.to_packet());
        } else {
            *state = ConnectionState::Reset;
            packets.push((sender, packet::to_reset(&rest.to_packet())?));
            packets.push((1 - sender, packet::reset_for_sender(packet)?));
        }
        Some(packets)
    }

    /// When the next delayed packet is due.
    pub fn next_due(&self) -> Option<Time> {
        self.held.front().map(|(due, _)| *due)
    }

    /// Takes the delayed packets that are due. All are for the server.
    pub fn take_due(&mut self, now: Time) -> Vec<Vec<u8>> {
        self.held.drain(..self.count_due(now)).map(|(_, packet)| packet).collect()
    }

    fn hold(&mut self, until: Time, packet: Vec<u8>) {
        self.held.insert(self.count_due(until), (until, packet));
    }

    fn count_due(&self, time: Time) -> usize {
        self.held.partition_point(|(due, _)| *due <= time)
    }
}

impl ConnectionState {
    fn joined() -> Self {
        Self::Open(Box::new(DecodedConnection { decoder: CallDecoder::mid_stream(), ..Default::default() }))
    }

    /// Notices the start and the end of the connection, and data that has bypassed the interceptor.
    fn follow(&mut self, sender: usize, segment: &TcpSegment<'_>) {
        if segment.has(SYN) && !segment.has(ACK) {
            *self = if sender == CLIENT { Self::Open(Box::default()) } else { Self::Ignored };
        }
        let Self::Open(connection) = self else { return };
        let has_server_closed = sender == SERVER && segment.has(FIN) && segment.data.is_empty();
        let is_in_order = connection.next[sender].is_none_or(|next| next == segment.sequence);
        if segment.has(SYN) {
            connection.next[sender].get_or_insert(segment.sequence.wrapping_add(1));
        } else if is_in_order && (segment.has(RST) || has_server_closed) {
            *self = Self::Ignored;
        } else if segment.has(ACK) && is_before(*connection.next[1 - sender].get_or_insert(segment.ack), segment.ack) {
            connection.next[1 - sender] = Some(segment.ack);
            connection.decoder = CallDecoder::mid_stream();
            connection.open_calls.clear();
        }
    }
}

impl DecodedConnection {
    /// The first hit in the data.
    fn decode(&mut self, sender: usize, data: &[u8], filter: &mut CallFilter, rng: &mut Rng) -> Option<CallHit> {
        let mut events = Vec::new();
        match sender {
            CLIENT => self.decoder.client_data(data, &mut events),
            _ => self.decoder.server_data(data, &mut events),
        }
        events.into_iter().find_map(|event| match event {
            CallEvent::Sent { number, offset, call } => {
                if let Some(tls) = call.tls {
                    filter.set_hint(tls.hint());
                }
                let name = self.open_calls.entry(number).or_insert(call.name);
                Some(CallHit { effect: filter.on_call(name, rng)?, offset })
            }
            CallEvent::Replied { number, offset, reply } => {
                let sent_name = self.open_calls.remove(&number)?;
                let name = reply.revealed.map_or(sent_name, |call| call.name);
                Some(CallHit { effect: filter.on_reply(&name, rng)?, offset })
            }
            CallEvent::Unanswered { number, .. } => {
                self.open_calls.remove(&number);
                None
            }
            _ => None,
        })
    }
}
