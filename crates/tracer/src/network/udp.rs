//! UDP between nodes. The tracer takes a datagram from the sender's memory, and injects it at the
//! receiver as an IP packet. A closed port answers with ICMP.

use std::net::{SocketAddr, SocketAddrV4};
use std::os::fd::OwnedFd;

use log::{debug, trace};
use rustix::io::Errno;
use rustix::net;

use super::endpoints::Addresses;
use super::link::{PacketPath, Transit};
use super::real_socket::{for_socket, is_udp};
use super::sockets::{Holder, Role, SocketId};
use super::{Network, NetworkEnv, NetworkEvent};
use crate::ids::NodeIndex;
use crate::kernel::Plain;

/// The IP and UDP headers, which an ICMP error quotes.
const HEADER_BYTES: usize = size_of::<IpHeader>() + size_of::<UdpHeader>();
pub(crate) const MAX_PAYLOAD_BYTES: usize = u16::MAX as usize - HEADER_BYTES;

const ICMP_DEST_UNREACH: u8 = 3;
const ICMP_PORT_UNREACH: u8 = 3;

/// An IP packet with UDP or ICMP, on its way.
pub(crate) struct Datagram {
    transit: Transit,
    /// As the sender sees them.
    addresses: Addresses,
    packet: Vec<u8>,
}

/// RFC 791. The numbers in all headers are in network order.
#[repr(C)]
#[derive(Clone, Copy)]
struct IpHeader {
    version_and_words: u8,
    type_of_service: u8,
    total_length: u16,
    identification: u16,
    fragment: u16,
    time_to_live: u8,
    protocol: u8,
    /// The kernel fills this in.
    checksum: u16,
    source: [u8; 4],
    destination: [u8; 4],
}

/// RFC 768.
#[repr(C)]
#[derive(Clone, Copy)]
struct UdpHeader {
    ports: [u16; 2],
    length: u16,
    /// 0 means none.
    checksum: u16,
}

/// RFC 792.
#[repr(C)]
#[derive(Clone, Copy)]
struct IcmpError {
    kind: u8,
    code: u8,
    checksum: u16,
    unused: u32,
    quoted: [u8; HEADER_BYTES],
}

// SAFETY: integers without padding.
unsafe impl Plain for IpHeader {}
// SAFETY: integers without padding.
unsafe impl Plain for UdpHeader {}
// SAFETY: integers without padding.
unsafe impl Plain for IcmpError {}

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
        let ports = [addresses.local.port(), addresses.remote.port()];
        let length = (size_of::<UdpHeader>() + payload.len()) as u16;
        let header = UdpHeader { ports: ports.map(u16::to_be), length: length.to_be(), checksum: 0 };
        let body = [header.as_bytes(), payload].concat();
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
            return self.send_ip(env, back, addresses.reversed(), port_unreachable(&packet).as_bytes());
        }
        namespace.inject(&packet, *addresses.remote.ip());
        if let Some(server) = &mut self.hosts[to].name_server {
            server.relay_responses();
        }
        self.delivered_bytes += (packet.len() - HEADER_BYTES) as u64;
        env.activity.note(to);
    }
}

fn ip_packet(path: PacketPath, addresses: Addresses, body: &[u8]) -> Vec<u8> {
    let protocol = if path.ports.is_some() { libc::IPPROTO_UDP } else { libc::IPPROTO_ICMP };
    let length = (size_of::<IpHeader>() + body.len()) as u16;
    let header = IpHeader {
        version_and_words: 0x45,
        total_length: length.to_be(),
        time_to_live: 64,
        protocol: protocol as u8,
        source: addresses.local.ip().octets(),
        destination: addresses.remote.ip().octets(),
        ..IpHeader::zeroed()
    };
    [header.as_bytes(), body].concat()
}

fn port_unreachable(packet: &[u8]) -> IcmpError {
    let quoted = *packet.first_chunk().expect("a datagram has both headers");
    let message = IcmpError { kind: ICMP_DEST_UNREACH, code: ICMP_PORT_UNREACH, checksum: 0, unused: 0, quoted };
    let (words, _) = message.as_bytes().as_chunks();
    let sum: u32 = words.iter().map(|word| u32::from(u16::from_be_bytes(*word))).sum();
    // A one's complement sum is the remainder modulo 2^16 - 1.
    let checksum = !(sum % 0xffff) as u16;
    IcmpError { checksum: checksum.to_be(), ..message }
}
