//! Applies an `http-error` to TCP packets. This module does no I/O.
//!
//! Packets pass unchanged until the filter answers a request, so connections that were open before the
//! fault are covered too. From then on nothing passes. The client gets the response and a FIN, the server
//! gets a FIN, and whatever they still send is acknowledged and discarded.
//!
//! There is no timer. The server gets no acknowledgement until the client has the response, so if that is
//! lost, one of them retransmits, and the response is sent again.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::net::SocketAddrV4;

use base::Rng;
use fault::{HttpExchange, HttpFilter};

use super::segment::{ACK, CLIENT, FIN, ForgedPacket, RST, SERVER, SYN, TcpSegment, by_end, is_before};

/// The connections of one flow.
pub struct HttpInterceptor {
    pub filter: HttpFilter,
    /// By client and server. An entry stays until its ports are used again.
    connections: BTreeMap<[SocketAddrV4; 2], WatchedConnection>,
}

struct WatchedConnection {
    exchange: HttpExchange,
    /// For each end, the sequence number after all that it has sent.
    next: [u32; 2],
    takeover: Option<Takeover>,
}

/// The state of a connection whose request has been answered.
struct Takeover {
    addresses: [SocketAddrV4; 2],
    /// For each end, the sequence number at which its real stream was cut.
    cut: [u32; 2],
    response: Vec<u8>,
    is_delivered: bool,
}

impl HttpInterceptor {
    pub fn new(filter: HttpFilter) -> HttpInterceptor {
        HttpInterceptor { filter, connections: BTreeMap::new() }
    }

    /// The packets that replace this one; `None` if it passes.
    pub fn intercept(&mut self, sender: usize, packet: &[u8], rng: &mut Rng) -> Option<Vec<ForgedPacket>> {
        let segment = TcpSegment::parse(packet)?;
        let addresses = by_end(sender, [segment.source, segment.destination]);
        if segment.has(SYN) {
            // A SYN-ACK may be sent again after the first request.
            if !segment.has(ACK) {
                self.connections.remove(&addresses);
            }
            return None;
        }
        let positions = by_end(sender, [segment.sequence, segment.ack]);
        let unseen = WatchedConnection { exchange: HttpExchange::default(), next: positions, takeover: None };
        let connection = self.connections.entry(addresses).or_insert(unseen);
        let is_retransmission = is_before(segment.sequence, connection.next[sender]);
        if segment.needs_ack() && is_before(connection.next[sender], segment.end()) {
            connection.next[sender] = segment.end();
        }
        if let Some(takeover) = &mut connection.takeover {
            return Some(takeover.reply(sender, &segment, connection.next));
        }
        // The first packet of the other end may have been a keepalive probe, which is one byte behind.
        if is_before(connection.next[1 - sender], segment.ack) {
            connection.next[1 - sender] = segment.ack;
        }
        if is_retransmission || segment.data.is_empty() {
            return None;
        }
        let response = match sender {
            CLIENT => self.filter.on_client_data(&mut connection.exchange, segment.data, rng),
            _ => self.filter.on_server_data(&mut connection.exchange, segment.data, rng),
        }?;
        let mut cut = connection.next;
        cut[sender] = segment.sequence;
        let takeover = connection.takeover.insert(Takeover { addresses, cut, response, is_delivered: false });
        Some(vec![takeover.fin_for(CLIENT, connection.next[CLIENT]), takeover.fin_for(SERVER, cut[SERVER])])
    }
}

impl Takeover {
    fn reply(&mut self, sender: usize, segment: &TcpSegment<'_>, next: [u32; 2]) -> Vec<ForgedPacket> {
        let mut packets = Vec::new();
        let has_fin = is_before(self.fin_sequence(sender), segment.ack);
        if sender == CLIENT && !self.is_delivered && (has_fin || segment.has(RST)) {
            self.is_delivered = true;
            packets.push(self.ack_for(SERVER, next[SERVER]));
        }
        if !segment.needs_ack() {
            return packets;
        }
        if !self.is_delivered {
            packets.push(self.fin_for(CLIENT, next[CLIENT]));
        } else if has_fin {
            packets.push(self.ack_for(sender, next[sender]));
        } else {
            packets.push(self.fin_for(sender, next[sender]));
        }
        packets
    }

    fn data_for(&self, receiver: usize) -> &[u8] {
        if receiver == CLIENT { &self.response } else { &[] }
    }

    fn fin_sequence(&self, receiver: usize) -> u32 {
        self.cut[1 - receiver].wrapping_add(self.data_for(receiver).len() as u32)
    }

    /// The end of the stream, which for the client has the response.
    fn fin_for(&self, receiver: usize, ack: u32) -> ForgedPacket {
        let segment = TcpSegment { flags: ACK | FIN, data: self.data_for(receiver), ..self.header(receiver, ack) };
        (1 - receiver, segment.to_packet())
    }

    fn ack_for(&self, receiver: usize, ack: u32) -> ForgedPacket {
        let sequence = self.fin_sequence(receiver).wrapping_add(1);
        (1 - receiver, TcpSegment { sequence, ..self.header(receiver, ack) }.to_packet())
    }

    fn header(&self, receiver: usize, ack: u32) -> TcpSegment<'_> {
        let sender = 1 - receiver;
        TcpSegment {
            source: self.addresses[sender],
            destination: self.addresses[receiver],
            sequence: self.cut[sender],
            ack,
            flags: ACK,
            data: &[],
        }
    }
}
