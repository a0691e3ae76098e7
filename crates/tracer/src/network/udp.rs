//! UDP between nodes. The tracer takes a datagram from the sender's memory, and injects it at the
//! receiver as an IP packet. A closed port answers with ICMP.

use std::net::{SocketAddr, SocketAddrV4};
use std::os::fd::OwnedFd;

use etherparse::icmpv4::DestUnreachableHeader;
use etherparse::{Icmpv4Header, Icmpv4Type, IpNumber, Ipv4Header, UdpHeader};
use log::{debug, trace};
use rustix::io::Errno;
use rustix::net;

use super::endpoints::Addresses;
use super::link::{PacketPath, Transit};
use super::real_socket::{for_socket, is_udp};
use super::sockets::{Holder, Role, SocketId};
use super::{Network, NetworkEnv, NetworkEvent};
use crate::ids::NodeIndex;

/// The IP and UDP headers, which an ICMP error quotes.
const HEADER_BYTES: usize = Ipv4Header::MIN_LEN + UdpHeader::LEN;
pub(crate) const MAX_PAYLOAD_BYTES: usize = u16::MAX as usize - HEADER_BYTES;

/// An IP packet with UDP or ICMP, on its way.
pub(crate) struct Datagram {
    transit: Transit,
    /// As the sender sees them.
    addresses: Addresses,
    packet: Vec<u8>,
}

impl Network {
    pub(super) fn connect_udp(
        &mut self,
        env: &mut NetworkEnv,
        holder: Holder,
        file: &OwnedFd,
        to: SocketAddr,
    ) -> Result<(), Errno> {
        self.hosts[holder.node].ensure_bound(file)?;
        self.note_udp_destination(holder.node, to);
        let route = self.route(holder.node, to, env.unmodelled);
        net::connect(file, &for_socket(file, to))?;
        let socket = self.sockets.track(holder, file, env.processes)?;
        match route.remote() {
            Some(peer) => self.sockets.set_role(socket, Role::Udp(peer)),
            None => self.sockets.forget(socket),
        }
        Ok(())
    }

    /// Where a message with this address goes, if it is a datagram for the cluster's network.
    pub(super) fn remote_destination(
        &mut self,
        env: &mut NetworkEnv,
        node: NodeIndex,
        socket: SocketId,
        file: &OwnedFd,
        address: Option<SocketAddr>,
    ) -> Result<Option<SocketAddrV4>, Errno> {
        match (address, self.sockets.role(socket)) {
            (Some(to), _) if is_udp(file) => {
                self.hosts[node].ensure_bound(file)?;
                Ok(self.route(node, to, env.unmodelled).remote())
            }
            (None, Role::Udp(peer)) => Ok(Some(peer)),
            _ => Ok(None),
        }
    }

    pub(super) fn send_udp(&mut self, env: &mut NetworkEnv, addresses: Addresses, payload: &[u8]) {
        assert!(payload.len() <= MAX_PAYLOAD_BYTES);
        trace!("{} sends a datagram of {} bytes to {}", addresses.local_node, payload.len(), addresses.remote);
        env.checkpoints.note_bytes(addresses.local_node, payload);
        let header = UdpHeader {
            source_port: addresses.local.port(),
            destination_port: addresses.remote.port(),
            length: (UdpHeader::LEN + payload.len()) as u16,
            // 0 means that there is none.
            checksum: 0,
        };
        let body = [&header.to_bytes()[..], payload].concat();
        self.send_ip(env, addresses.path(), addresses, &body);
    }

    fn send_ip(&mut self, env: &mut NetworkEnv, path: PacketPath, addresses: Addresses, body: &[u8]) {
        let packet = ip_packet(path, addresses, body);
        let Some(transit) = self.links.send_datagram(path, packet.len(), env.clock.now(), env.rng) else { return };
        for packet in std::iter::repeat_n(packet, transit.copies) {
            self.events.push(transit.arrival, NetworkEvent::Datagram(Datagram { transit, addresses, packet }));
        }
    }

    pub(super) fn datagram_arrived(&mut self, env: &mut NetworkEnv, Datagram { transit, addresses, packet }: Datagram) {
        let PacketPath { from, to, ports } = transit.path;
        if self.links.drops_datagram(transit.path, env.rng) || !self.receives_at(to, *addresses.remote.ip()) {
            return;
        }
        self.links.count_arrival(transit);
        let namespace = &mut self.hosts[to].namespace;
        if ports.is_some() && !namespace.has_udp_socket(addresses.remote) {
            debug!("{to} has no UDP port {} for a datagram from {from}", addresses.remote.port());
            let back = PacketPath { from: to, to: from, ports: None };
            return self.send_ip(env, back, addresses.reversed(), &port_unreachable(&packet));
        }
        namespace.inject(&packet, *addresses.remote.ip());
        if let Some(server) = &mut self.hosts[to].name_server {
            server.relay_responses();
        }
        self.delivered_bytes += (packet.len() - HEADER_BYTES) as u64;
        env.activity.note(to);
    }
}

/// The kernel fills in the checksum.
fn ip_packet(path: PacketPath, addresses: Addresses, body: &[u8]) -> Vec<u8> {
    let header = Ipv4Header {
        total_len: (Ipv4Header::MIN_LEN + body.len()) as u16,
        dont_fragment: false,
        time_to_live: 64,
        protocol: if path.ports.is_some() { IpNumber::UDP } else { IpNumber::ICMP },
        source: addresses.local.ip().octets(),
        destination: addresses.remote.ip().octets(),
        ..Ipv4Header::default()
    };
    [&header.to_bytes()[..], body].concat()
}

fn port_unreachable(packet: &[u8]) -> Vec<u8> {
    let quoted = &packet[..HEADER_BYTES];
    let header = Icmpv4Header::with_checksum(Icmpv4Type::DestinationUnreachable(DestUnreachableHeader::Port), quoted);
    [&header.to_bytes()[..], quoted].concat()
}
