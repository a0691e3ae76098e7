//! Applies the faults of flows to the virtual network.

use base::{NodeId, Time};
use fault::{Flow, FlowEffect, FlowPacket, FlowVerdict};

use super::address::node_at;
use super::endpoints::Endpoint;
use super::tcp::TcpState;
use crate::x86_64::world::World;

impl World {
    /// Applies the effect of a fault to a flow.
    pub fn begin_flow(&mut self, fault: u32, flow: Flow) {
        let is_reset = |it: &Endpoint| {
            let packet = self.flow_packet([it.node, node_at(it.remote)], Some([it.local.port(), it.remote.port()]), 0);
            flow.effect == FlowEffect::Reset
                && it.tcp.state == TcpState::Established
                && flow.direction(&packet) == Some(1)
        };
        let reset = Vec::from_iter(self.network.endpoints.iter().filter(|(_, it)| is_reset(it)).map(|(id, _)| *id));
        reset.iter().for_each(|id| self.abort(*id));
        self.network.flows.begin(fault, flow, reset.len() as u64);
    }

    /// Ends that, and returns the count for [`Flow::evidence`].
    pub fn end_flow(&mut self, fault: u32, to: NodeId) -> u64 {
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

    pub(super) fn flow_round_trip_ns(&self, packet: &FlowPacket) -> i64 {
        self.network.flows.round_trip(Time(self.clock.now() as u64), packet).as_nanos() as i64
    }
}
