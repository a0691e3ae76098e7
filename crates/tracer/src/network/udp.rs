//! UDP between nodes. The tracer takes a datagram from the sender's memory, and injects it at the
//! receiver as an IP packet. A closed port answers with ICMP.

use std::net::{SocketAddr, SocketAddrV4};
use std::os::fd::OwnedFd;

use fault::FlowVerdict;
use rustix::io::Errno;
use rustix::net::{self, sockopt};

use super::NetworkEvent;
use super::address::{Route, for_socket, node_at};
use super::link::Transit;
use super::sockets::{Inode, Role, is_udp};
use super::stream::Message;
use crate::address;
use crate::legacy::Transfer;
use crate::legacy::{CallResult, Outcome, with_argument};
use crate::world::World;

const MAX_PAYLOAD_BYTES: usize = 65_507;
/// The IP and UDP headers, which an ICMP error quotes.
const HEADER_BYTES: usize = 28;

pub struct Datagram {
    transit: Transit,
    /// The destination port; `None` for ICMP.
    port: Option<u16>,
    packet: Vec<u8>,
}

impl World {
    pub(super) fn connect_udp(&mut self, index: usize, file: &OwnedFd, destination: SocketAddr) -> CallResult {
        let thread = &self.processes[index];
        let fd = thread.registers.rdi as i32;
        self.ensure_bound(thread.node, file)?;
        let route = self.route(index, destination);
        net::connect(file, &for_socket(file, destination))?;
        let (inode, _) = self.track_socket(index, fd, file).ok_or(Errno::NOTSOCK)?;
        match (route, destination) {
            (Route::Node(_) | Route::Nowhere, SocketAddr::V4(peer)) => self.set_role(inode, Role::Udp(peer)),
            _ => _ = self.network.sockets.remove(&inode),
        }
        Ok(Outcome::Return(0))
    }

    /// A send on any socket but a TCP connection. A batch ends at the first switch between
    /// datagrams for other nodes and datagrams that the kernel delivers.
    pub(super) fn send_datagrams(&mut self, index: usize, inode: Inode, transfer: Transfer) -> CallResult {
        let (mut result, mut local, mut position) = (None, 0, 0);
        while let Some(message) = Message::read(&self.processes[index], position) {
            self.check_unix_peer(index, &message.address)?;
            match self.remote_destination(index, inode, &transfer.file, &message)? {
                None if result.is_some() => break,
                None => local += 1,
                Some(_) if local > 0 => {
                    return Ok(self
                        .execute_as(index, &with_argument(self.processes[index].registers, 2, local))
                        .into());
                }
                Some(destination) => match self.send_datagram(index, &transfer, &message, destination) {
                    Ok(()) => result = Some(result.unwrap_or(0) + message.report(message.length())),
                    Err(_) if result.is_some() => break,
                    Err(error) => return Err(error),
                },
            }
            position += 1;
        }
        if let Some(server) = &mut self.network.hosts[self.processes[index].node].name_server {
            server.may_have_query = true;
        }
        result.map_or_else(|| self.stream_transfer(index, transfer), |result| Ok(Outcome::Return(result)))
    }

    /// Where a message goes, if it is a datagram for the cluster's network.
    fn remote_destination(
        &mut self,
        index: usize,
        inode: Inode,
        file: &OwnedFd,
        message: &Message,
    ) -> Result<Option<SocketAddrV4>, Errno> {
        let destination = match (message.address.inet(), self.role(inode)) {
            (Some(destination), _) if is_udp(file) => destination,
            (None, Role::Udp(peer)) => return Ok(Some(peer)),
            _ => return Ok(None),
        };
        self.ensure_bound(self.processes[index].node, file)?;
        Ok(match (self.route(index, destination), destination) {
            (Route::Node(_) | Route::Nowhere, SocketAddr::V4(destination)) => Some(destination),
            _ => None,
        })
    }

    fn send_datagram(
        &mut self,
        index: usize,
        transfer: &Transfer,
        message: &Message,
        destination: SocketAddrV4,
    ) -> Result<(), Errno> {
        let (from, to) = (self.processes[index].node, node_at(destination));
        let local = self.ensure_bound(from, &transfer.file)?;
        if message.length() > MAX_PAYLOAD_BYTES {
            return Err(Errno::MSGSIZE);
        } else if local.ip().is_loopback() || destination.port() == 0 {
            return Err(Errno::INVAL);
        }
        if transfer.flags & libc::MSG_MORE != 0 {
            self.note_unmodelled(index, "`MSG_MORE` on UDP, where each send is a datagram of its own");
        }
        // An ICMP error for an earlier datagram.
        sockopt::socket_error(&transfer.file)??;
        let payload = message.bytes(0, message.length())?;
        if to < self.network.hosts.len() {
            self.inspection.checkpoints.note_bytes(from, &payload);
            // A checksum of 0 means none.
            let header = [local.port(), destination.port(), 8 + payload.len() as u16, 0].map(u16::to_be_bytes);
            self.send_ip([from, to], Some(destination.port()), &[header.as_flattened(), &payload].concat());
        }
        Ok(())
    }

    /// Sends UDP to a port, or else ICMP. Only the packet rule reorders packets.
    fn send_ip(&mut self, [from, to]: [usize; 2], port: Option<u16>, body: &[u8]) {
        let protocol = if port.is_some() { libc::IPPROTO_UDP } else { libc::IPPROTO_ICMP } as u8;
        let [high, low] = (20 + body.len() as u16).to_be_bytes();
        // Version and header length, total length, time to live, protocol. The kernel adds the
        // checksum.
        let header = [0x45, 0, high, low, 0, 0, 0, 0, 64, protocol, 0, 0];
        let addresses = [from, to].map(|node| address(node, 0).ip().octets());
        let packet = [&header, addresses.as_flattened(), body].concat();
        let ports = port.zip(body.first_chunk()).map(|(port, source)| [u16::from_be_bytes(*source), port]);
        let FlowVerdict::Pass(held) = self.judge(&self.flow_packet([from, to], ports, packet.len())) else { return };
        let transit = self.transit(from, to);
        let link = self.link(from, to);
        let arrival = transit.arrival.max(link.last_datagram);
        link.last_datagram = arrival;
        let arrival = self.hold_in_order(([from, to], ports), arrival, held);
        let (arrival, is_duplicated) = self.shape(transit, arrival);
        if is_duplicated {
            self.network.schedule(arrival, NetworkEvent::Datagram(Datagram { transit, port, packet: packet.clone() }));
        }
        self.network.schedule(arrival, NetworkEvent::Datagram(Datagram { transit, port, packet }));
    }

    pub(super) fn datagram_arrived(&mut self, Datagram { transit, port, packet }: Datagram) {
        let Transit { from, to, .. } = transit;
        if self.drops(transit) {
            self.link(from, to).stats.lost += 1;
            return;
        } else if !self.network.hosts[to].powered {
            return;
        }
        self.count_arrival(transit);
        let namespace = &mut self.network.hosts[to].namespace;
        if port.is_some_and(|port| !namespace.has_udp_port(port)) {
            return self.send_ip([to, from], None, &port_unreachable(&packet[..HEADER_BYTES]));
        }
        namespace.inject(&packet);
        self.network.bytes += (packet.len() - HEADER_BYTES) as u64;
        self.scheduler.activity.note(to);
    }
}

/// The ICMP message of RFC 792.
fn port_unreachable(headers: &[u8]) -> Vec<u8> {
    let mut message = [&[3, 3, 0, 0, 0, 0, 0, 0], headers].concat();
    let sum: u32 = message.as_chunks().0.iter().map(|word| u32::from(u16::from_be_bytes(*word))).sum();
    // A one's complement sum is the remainder modulo 2^16 - 1.
    message[2..4].copy_from_slice(&(!(sum % 0xffff) as u16).to_be_bytes());
    message
}
