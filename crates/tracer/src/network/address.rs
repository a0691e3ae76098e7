//! Socket addresses: in a program's memory, of a socket, and of the nodes.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV4};
use std::os::fd::OwnedFd;

use rustix::net::{self, AddressFamily, sockopt};

use crate::legacy as kernel;
use crate::world::World;

/// The bytes of a `struct sockaddr` that a program has passed. Empty if it is absent or invalid.
pub struct RawAddress(Vec<u8>);

impl RawAddress {
    pub fn read(tid: i32, at: u64, length: u64) -> RawAddress {
        let length = length as u32 as usize;
        let valid = at != 0 && length <= size_of::<libc::sockaddr_storage>();
        RawAddress(valid.then(|| kernel::read_bytes(tid, at, length)).flatten().unwrap_or_default())
    }

    pub fn family(&self) -> Option<i32> {
        Some(u16::from_le_bytes(*self.0.first_chunk()?).into())
    }

    /// An IPv4 or IPv6 address. One that is IPv4-mapped is returned as IPv4.
    pub fn inet(&self) -> Option<SocketAddr> {
        let ip = match self.family()? {
            libc::AF_INET => IpAddr::from(*self.0.get(4..16)?.first_chunk::<4>()?),
            libc::AF_INET6 => IpAddr::from(*self.0.get(8..24)?.first_chunk::<16>()?),
            _ => return None,
        };
        Some(SocketAddr::new(ip.to_canonical(), u16::from_be_bytes([self.0[2], self.0[3]])))
    }

    /// The path of a Unix socket that is not abstract.
    pub fn path(&self) -> Option<&[u8]> {
        let path = self.0.get(2..)?.split(|byte| *byte == 0).next()?;
        (self.family() == Some(libc::AF_UNIX) && !path.is_empty()).then_some(path)
    }
}

/// How a destination address is routed from a node.
pub enum Route {
    /// To the node itself, or out of the cluster. The kernel handles both.
    Kernel,
    Node(SocketAddrV4),
    /// To an address of the cluster's subnet that no node has.
    Nowhere,
}

impl World {
    /// Routes a destination, and reports kinds of destination that are not modelled.
    pub(super) fn route(&mut self, index: usize, destination: SocketAddr) -> Route {
        let broadcast = [Ipv4Addr::BROADCAST, Ipv4Addr::new(10, 0, 0, 255)].map(IpAddr::V4);
        if destination.ip().is_multicast() || broadcast.contains(&destination.ip()) {
            self.note_unmodelled(index, MULTICAST);
        }
        let name_server = self.network.hosts[self.processes[index].node].name_server.as_ref();
        let is_peer = |node: usize| node == self.client_node() || name_server.is_none_or(|server| server.knows(node));
        match destination {
            SocketAddr::V4(to) if to.ip().octets().starts_with(&[10, 0, 0]) => match node_at(to) {
                node if node == self.processes[index].node => Route::Kernel,
                node if node < self.network.hosts.len() && is_peer(node) => Route::Node(to),
                _ => Route::Nowhere,
            },
            SocketAddr::V6(to) if !to.ip().is_loopback() && !to.ip().is_unspecified() && !to.ip().is_multicast() => {
                self.note_unmodelled(index, "an IPv6 address other than `::1`, which is unreachable");
                Route::Kernel
            }
            _ => Route::Kernel,
        }
    }
}

pub const MULTICAST: &str = "multicast or broadcast, which reaches no other node";

/// The index of the node that has an address of the cluster's subnet.
pub fn node_at(address: SocketAddrV4) -> usize {
    usize::from(address.ip().octets()[3].wrapping_sub(1))
}

fn is_ipv6(socket: &OwnedFd) -> bool {
    sockopt::socket_domain(socket) == Ok(AddressFamily::INET6)
}

/// An address in the form that a socket takes: IPv4-mapped for an IPv6 socket.
pub fn for_socket(socket: &OwnedFd, address: SocketAddr) -> SocketAddr {
    match address {
        SocketAddr::V4(address) if is_ipv6(socket) => (address.ip().to_ipv6_mapped(), address.port()).into(),
        _ => address,
    }
}

/// What an IP socket is bound to. The port is 0 if it is not bound.
pub fn local_address(socket: &OwnedFd) -> Option<SocketAddr> {
    let address = SocketAddr::try_from(net::getsockname(socket).ok()?).ok()?;
    Some(SocketAddr::new(address.ip().to_canonical(), address.port()))
}

/// The kernel's peer of a TCP socket. Unlike `getpeername`, this works after a reset too.
pub fn peer_address(socket: &OwnedFd) -> Option<SocketAddr> {
    let mut bytes = vec![0; if is_ipv6(socket) { 28 } else { 16 }];
    kernel::get_socket_option(socket, libc::SOL_SOCKET, libc::SO_PEERNAME, &mut bytes).ok()?;
    RawAddress(bytes).inet()
}

/// The `struct sockaddr` that a socket would report for an address.
pub fn encode(socket: &OwnedFd, address: SocketAddrV4) -> Vec<u8> {
    let header = |family: i32| [(family as u16).to_le_bytes(), address.port().to_be_bytes()].concat();
    match is_ipv6(socket) {
        true => [&header(libc::AF_INET6)[..], &[0; 4], &address.ip().to_ipv6_mapped().octets(), &[0; 4]].concat(),
        false => [&header(libc::AF_INET)[..], &address.ip().octets(), &[0; 8]].concat(),
    }
}

/// The address that a connection to `0.0.0.0` or `::` reaches.
pub fn or_localhost(ip: IpAddr) -> IpAddr {
    match ip {
        IpAddr::V4(Ipv4Addr::UNSPECIFIED) => Ipv4Addr::LOCALHOST.into(),
        IpAddr::V6(Ipv6Addr::UNSPECIFIED) => Ipv6Addr::LOCALHOST.into(),
        _ => ip,
    }
}
