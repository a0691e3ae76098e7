//! Applies the faults of flows to the virtual network.

use std::time::Duration;

use base::{NodeId, Time};
use fault::{Flow, FlowEffect, FlowPacket, FlowVerdict};

use super::address::node_at;
use super::endpoints::Endpoint;
use super::tcp::TcpState;
use crate::world::World;

/// The nodes of a sender and a receiver, and their ports.
pub(super) type DatagramPath = ([usize; 2], Option<[u16; 2]>);

impl World {
    /// Applies the effect of a fault to a flow.
    pub fn begin_flow(&mut self, fault: u32, flow: Flow) {
        let is_reset = |it: &Endpoint| {
            let packet = self.flow_packet([it.node, node_at(it.remote)], Some([it.local.port(), it.remote.port()]), 0);
            flow.effect == FlowEffect::Reset
                && it.tcp.state() == TcpState::Established
                && flow.direction(&packet) == Some(1)
        };
        let reset = Vec::from_iter(self.network.endpoints.iter().filter(|(_, it)| is_reset(it)).map(|(id, _)| *id));
        reset.iter().for_each(|id| self.abort(*id));
        self.network.flows.begin(fault, flow, reset.len() as u64);
    }

    /// Ends that, and returns the count for [`Flow::evidence`].
    pub fn end_flow(&mut self, fault: u32, to: NodeId) -> u64 {
        let now = self.clock.now();
        self.network.held_datagrams.retain(|_, arrival| *arrival > now);
        self.network.flows.end(fault, to)
    }

    pub(super) fn flow_packet(&self, nodes: [usize; 2], ports: Option<[u16; 2]>, bytes: usize) -> FlowPacket {
        let mut packet = FlowPacket::default();
        packet.hosts = nodes.map(|node| (node < self.client_node()).then_some(NodeId(node as u16)));
        (packet.ports, packet.bytes) = (ports, bytes);
        packet
    }

    pub(super) fn judge(&mut self, packet: &FlowPacket) -> FlowVerdict {
        self.network.flows.judge(Time(self.clock.now() as u64), packet, &mut self.rng)
    }

    /// Postpones the arrival of a datagram by `held`, and until the earlier ones of its path are there.
    pub(super) fn hold_in_order(&mut self, path: DatagramPath, arrival: i64, held: Duration) -> i64 {
        let previous = self.network.held_datagrams.get(&path).copied().unwrap_or(0);
        let arrival = previous.max(arrival + held.as_nanos() as i64);
        if !held.is_zero() {
            self.network.held_datagrams.insert(path, arrival);
        }
        arrival
    }

    pub(super) fn flow_round_trip_ns(&self, packet: &FlowPacket) -> i64 {
        self.network.flows.round_trip(Time(self.clock.now() as u64), packet).as_nanos() as i64
    }
}
