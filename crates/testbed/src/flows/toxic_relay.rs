//! Applies toxics to TCP packets. This module does no I/O.
//!
//! Delaying packets would delay each of TCP's windows again. So the relay acknowledges data at once, as
//! a proxy does, and delivers it itself. It keeps the addresses and the sequence numbers. That lets it
//! join an open connection, and leave when the toxics are gone and their data has arrived.
//!
//! Packets reach the relay after all other faults, and its own packets meet none.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddrV4};
use std::sync::Arc;

use base::{Rng, Time};
use fault::{ActiveToxic, Flow, FlowEffect, StreamToxic};
use serde::{Deserialize, Serialize};

use super::relayed_connection::{Acknowledgement, RelayedConnection};
use super::segment::{ACK, RST, SYN, TcpSegment, by_end};
use super::{ipv6, packet};

/// The sender repeats further ones.
const MAX_PACKETS_BEFORE_JOIN: usize = 256;
/// Every receiver has had the data that is this far back.
const OLD_DATA_DISTANCE: u32 = 1 << 30;

/// The ends of a connection, sorted.
type ConnectionEnds = [SocketAddrV4; 2];

/// A toxic, and the addresses of its flow.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct AddressedToxic {
    toxic: StreamToxic,
    peers: Vec<IpAddr>,
    node: Option<IpAddr>,
    port: Option<u16>,
}

impl AddressedToxic {
    /// `None` if the flow has another fault. A relay that sees only one node's packets needs no `node`.
    pub fn from_flow(flow: &Flow, peers: &[IpAddr], node: Option<IpAddr>) -> Option<AddressedToxic> {
        let FlowEffect::Toxic(toxic) = flow.effect else { return None };
        Some(AddressedToxic { toxic, peers: peers.to_vec(), node, port: flow.port })
    }

    /// The end whose data it affects, if the connection belongs to its flow.
    fn sender(&self, ends: ConnectionEnds) -> Option<usize> {
        (0..2).find(|sender| {
            let [peer, node] = by_end((sender + self.toxic.direction) % 2, ends);
            self.peers.iter().any(|it| ipv6::relay_address(*it) == *peer.ip())
                && self.node.is_none_or(|ip| ip == *node.ip())
                && self.port.is_none_or(|port| port == node.port())
        })
    }
}

/// The toxics in force, and the connections that are relayed for them.
#[derive(Default)]
pub struct ToxicRelay {
    /// By fault and node.
    toxics: BTreeMap<(u32, Option<IpAddr>), (AddressedToxic, Arc<ActiveToxic>)>,
    joining: BTreeMap<ConnectionEnds, JoiningConnection>,
    connections: BTreeMap<ConnectionEnds, RelayedConnection>,
    /// The toxics that have begun or ended, and that the connections do not know yet.
    changes: Vec<ToxicChange>,
    /// No connection has anything to do before this.
    next_due: Option<Time>,
}

enum ToxicChange {
    Begun(AddressedToxic, Arc<ActiveToxic>),
    Ended(Arc<ActiveToxic>),
}

/// Only a receiver knows which data has arrived, so the relay waits to hear from both ends.
#[derive(Default)]
struct JoiningConnection {
    acknowledgements: [Option<Acknowledgement>; 2],
    packets: Vec<Vec<u8>>,
}

impl ToxicRelay {
    /// Begins to apply the toxic of a fault.
    pub fn begin(&mut self, fault: u32, addressed: AddressedToxic) {
        let active = ActiveToxic::new(addressed.toxic);
        self.changes.push(ToxicChange::Begun(addressed.clone(), Arc::clone(&active)));
        self.toxics.insert((fault, addressed.node), (addressed, active));
        self.next_due = Some(Time::ZERO);
    }

    /// Returns the count for [`Flow::evidence`]; `None` if there is no such toxic.
    pub fn end(&mut self, fault: u32, node: Option<IpAddr>) -> Option<u64> {
        let (_, active) = self.toxics.remove(&(fault, node))?;
        self.changes.push(ToxicChange::Ended(Arc::clone(&active)));
        self.next_due = Some(Time::ZERO);
        Some(active.hits())
    }

    /// Until then it must get the packets of all flows that have had a toxic.
    pub fn is_idle(&self) -> bool {
        self.toxics.is_empty() && self.connections.is_empty()
    }

    /// Returns whether the packet passes. The relay's own packets are added to `out`, and follow it.
    pub fn accept(&mut self, now: Time, packet: &[u8], rng: &mut Rng, out: &mut Vec<Vec<u8>>) -> bool {
        self.advance(now, rng, out);
        let Some(segment) = TcpSegment::parse(packet) else { return true };
        let ends = [segment.source.min(segment.destination), segment.source.max(segment.destination)];
        // A SYN-ACK may be sent again after the relay has taken data.
        if segment.has(SYN) && !segment.has(ACK) {
            self.connections.remove(&ends);
        }
        if self.connections.contains_key(&ends) {
            self.relay(now, ends, packet, out);
            return false;
        }
        if segment.has(SYN | RST) || !self.has_toxic(ends) {
            self.joining.remove(&ends);
            return true;
        }
        match self.joining.entry(ends).or_default().accept(usize::from(segment.source == ends[1]), &segment, packet) {
            Some(acknowledgements) => self.join(now, ends, acknowledgements, rng, out),
            None => out.extend(probes(&segment)),
        }
        !segment.needs_ack()
    }

    /// When [`ToxicRelay::advance`] next has something to do.
    pub fn next_due(&self) -> Option<Time> {
        self.next_due
    }

    /// Adds the packets that are due to `out`.
    pub fn advance(&mut self, now: Time, rng: &mut Rng, out: &mut Vec<Vec<u8>>) {
        if self.next_due.take_if(|due| *due <= now).is_none() {
            return;
        }
        for change in std::mem::take(&mut self.changes) {
            self.apply(now, &change, rng);
        }
        for ends in Vec::from_iter(self.connections.keys().copied()) {
            self.advance_connection(now, ends, out);
        }
    }

    fn apply(&mut self, now: Time, change: &ToxicChange, rng: &mut Rng) {
        for (ends, connection) in &mut self.connections {
            match change {
                ToxicChange::Begun(addressed, active) => {
                    addressed.sender(*ends).into_iter().for_each(|it| connection.chain(it).add(now, active, rng));
                }
                ToxicChange::Ended(active) => (0..2).for_each(|it| connection.chain(it).remove(now, active)),
            }
        }
        // Without a toxic their packets bypass the relay, so what it has heard gets outdated.
        self.joining.retain(|ends, _| self.toxics.values().any(|(it, _)| it.sender(*ends).is_some()));
    }

    fn join(
        &mut self,
        now: Time,
        ends: ConnectionEnds,
        heard: [Acknowledgement; 2],
        rng: &mut Rng,
        out: &mut Vec<Vec<u8>>,
    ) {
        let mut connection = RelayedConnection::new(ends, heard);
        for (addressed, active) in self.toxics.values() {
            if let Some(sender) = addressed.sender(ends) {
                connection.chain(sender).add(now, active, rng);
            }
        }
        self.connections.insert(ends, connection);
        for packet in self.joining.remove(&ends).unwrap_or_default().packets {
            self.relay(now, ends, &packet, out);
        }
    }

    fn relay(&mut self, now: Time, ends: ConnectionEnds, packet: &[u8], out: &mut Vec<Vec<u8>>) {
        if let Some(connection) = self.connections.get_mut(&ends)
            && let Some(segment) = TcpSegment::parse(packet)
        {
            connection.receive(now, &segment, packet::window(packet), out);
            self.advance_connection(now, ends, out);
        }
    }

    fn advance_connection(&mut self, now: Time, ends: ConnectionEnds, out: &mut Vec<Vec<u8>>) {
        let has_toxic = self.has_toxic(ends);
        let Some(connection) = self.connections.get_mut(&ends) else { return };
        connection.advance(now, out);
        if connection.is_over() || (!has_toxic && connection.is_drained()) {
            self.connections.remove(&ends);
        } else {
            self.next_due = self.next_due.into_iter().chain(connection.next_due()).min();
        }
    }

    fn has_toxic(&self, ends: ConnectionEnds) -> bool {
        self.toxics.values().any(|(addressed, _)| addressed.sender(ends).is_some())
    }
}

impl JoiningConnection {
    /// Returns what the ends have acknowledged, once both have been heard.
    fn accept(&mut self, sender: usize, segment: &TcpSegment<'_>, packet: &[u8]) -> Option<[Acknowledgement; 2]> {
        self.acknowledgements[sender] = Some(Acknowledgement { next: segment.ack, window: packet::window(packet) });
        if self.packets.len() < MAX_PACKETS_BEFORE_JOIN {
            self.packets.push(packet.to_vec());
        }
        Some([self.acknowledgements[0]?, self.acknowledgements[1]?])
    }
}

/// Makes the receiver of a segment send an acknowledgement. Linux answers a keepalive probe only twice
/// a second. It always answers old data, but a firewall may drop that.
fn probes(segment: &TcpSegment<'_>) -> [Vec<u8>; 2] {
    let probe = |distance: u32, data: &[u8]| {
        TcpSegment { sequence: segment.sequence.wrapping_sub(distance), flags: ACK, data, ..*segment }.to_packet()
    };
    [probe(1, &[]), probe(OLD_DATA_DISTANCE, &[0])]
}
