//! A netlink(7) socket, and the few requests that build a run's network.

use std::fs::File;
use std::io;
use std::net::Ipv4Addr;
use std::os::fd::{AsRawFd, OwnedFd};

use calls::netlink::{self, LOOPBACK, RouteHeader, VETH_INFO_PEER, attribute, interface_address, link_header};
use rustix::net::{self, AddressFamily, SocketFlags, SocketType};

use super::host::Mac;

// From linux/if_link.h.
const IFLA_BRPORT_LEARNING: u16 = 8;
/// `IFLA_BRPORT_UNICAST_FLOOD`, `IFLA_BRPORT_MCAST_FLOOD` and `IFLA_BRPORT_BCAST_FLOOD`.
const IFLA_BRPORT_FLOODS: [u16; 3] = [9, 27, 30];
// From linux/fib_rules.h.
const FR_ACT_TO_TBL: u8 = 1;
const FRA_FWMARK: u16 = 10;
const FRA_TABLE: u16 = 15;

const CREATE: i32 = libc::NLM_F_CREATE | libc::NLM_F_EXCL;
const REPLACE: i32 = libc::NLM_F_CREATE | libc::NLM_F_REPLACE;

/// Configures the network namespace in which it was opened, from any thread.
pub struct Netlink(File);

/// A network interface. Its creator chooses the index, so nothing needs to be looked up.
pub struct Interface {
    pub index: u32,
    pub name: String,
}

impl Netlink {
    pub fn open() -> io::Result<Netlink> {
        Ok(Netlink(net::socket_with(AddressFamily::NETLINK, SocketType::RAW, SocketFlags::CLOEXEC, None)?.into()))
    }

    /// A socket for another subsystem than routing.
    pub fn open_for(protocol: net::Protocol) -> io::Result<Netlink> {
        Ok(Netlink(
            net::socket_with(AddressFamily::NETLINK, SocketType::RAW, SocketFlags::CLOEXEC, Some(protocol))?.into(),
        ))
    }

    /// Makes room for bursts, as far as that is permitted.
    pub fn enlarge_buffer(&self) {
        const BYTES: usize = 8 << 20;
        let _ = net::sockopt::set_socket_recv_buffer_size_force(&self.0, BYTES)
            .or_else(|_| net::sockopt::set_socket_recv_buffer_size(&self.0, BYTES));
    }

    pub fn add_bridge(&self, bridge: &Interface) -> io::Result<()> {
        let info = attribute(libc::IFLA_LINKINFO, &attribute(libc::IFLA_INFO_KIND, b"bridge"));
        self.request(libc::RTM_NEWLINK, CREATE, &[named_link(bridge, libc::IFF_UP), info])
    }

    /// Adds a veth pair from a port of the bridge to `peer` in the namespace `network`. The peer is
    /// still down.
    pub fn add_cable(
        &self,
        bridge: u32,
        port: &Interface,
        peer: &Interface,
        mac: Mac,
        network: &OwnedFd,
    ) -> io::Result<()> {
        let network = attribute(libc::IFLA_NET_NS_FD, &network.as_raw_fd().to_ne_bytes());
        let peer = [named_link(peer, 0), attribute(libc::IFLA_ADDRESS, &mac), network].concat();
        let data = attribute(libc::IFLA_INFO_DATA, &attribute(VETH_INFO_PEER, &peer));
        let info = attribute(libc::IFLA_LINKINFO, &[attribute(libc::IFLA_INFO_KIND, b"veth"), data].concat());
        let master = attribute(libc::IFLA_MASTER, &bridge.to_ne_bytes());
        self.request(libc::RTM_NEWLINK, CREATE, &[named_link(port, libc::IFF_UP), master, info])
    }

    /// Makes a port of the bridge learn no addresses. With `Some(mac)` it gets the frames for that
    /// address only. With `None` it gets broadcast, multicast and the frames for unknown addresses.
    pub fn bind_port(&self, port: u32, mac: Option<Mac>) -> io::Result<()> {
        let mut flags = attribute(IFLA_BRPORT_LEARNING, &[0]);
        flags.extend(IFLA_BRPORT_FLOODS.iter().flat_map(|flood| attribute(*flood, &[u8::from(mac.is_none())])));
        let flags = attribute(libc::IFLA_PROTINFO | libc::NLA_F_NESTED as u16, &flags);
        self.request(libc::RTM_SETLINK, 0, &[link_header(libc::AF_BRIDGE, port, 0), flags])?;
        let Some(mac) = mac else { return Ok(()) };
        let entry = neighbour(libc::AF_BRIDGE, port, libc::NUD_NOARP, libc::NTF_MASTER);
        self.request(libc::RTM_NEWNEIGH, REPLACE, &[entry, attribute(libc::NDA_LLADDR, &mac)])
    }

    pub fn set_up(&self, interface: u32) -> io::Result<()> {
        self.request(libc::RTM_SETLINK, 0, &[link_header(libc::AF_UNSPEC, interface, libc::IFF_UP)])
    }

    /// Adds an address in a /24 network.
    pub fn add_address(&self, interface: u32, ip: Ipv4Addr) -> io::Result<()> {
        self.request(libc::RTM_NEWADDR, CREATE, &[interface_address(interface, ip, 24)])
    }

    /// Makes an address one of this namespace's own, without a network around it.
    pub fn add_local_address(&self, ip: Ipv4Addr) -> io::Result<()> {
        self.request(libc::RTM_NEWADDR, REPLACE, &[interface_address(LOOPBACK, ip, 32)])
    }

    pub fn add_default_route(&self, gateway: Ipv4Addr) -> io::Result<()> {
        let route = RouteHeader {
            family: libc::AF_INET,
            destination_prefix: 0,
            table: libc::RT_TABLE_MAIN,
            protocol: libc::RTPROT_STATIC,
            scope: libc::RT_SCOPE_UNIVERSE,
            kind: libc::RTN_UNICAST,
        };
        self.request(libc::RTM_NEWROUTE, CREATE, &[route.to_bytes(), attribute(libc::RTA_GATEWAY, &gateway.octets())])
    }

    /// From now on packets for `ip` are sent to `mac`, without ARP.
    pub fn set_neighbour(&self, interface: u32, ip: Ipv4Addr, mac: Mac) -> io::Result<()> {
        let entry = neighbour(libc::AF_INET, interface, libc::NUD_PERMANENT, 0);
        let parts = [entry, attribute(libc::NDA_DST, &ip.octets()), attribute(libc::NDA_LLADDR, &mac)];
        self.request(libc::RTM_NEWNEIGH, REPLACE, &parts)
    }

    /// Routes all packets with this mark to `lo`, by a routing table with the mark's number.
    pub fn route_mark_to_loopback(&self, family: i32, mark: u32) -> io::Result<()> {
        self.change_mark_route(family, mark, [(libc::RTM_NEWROUTE, REPLACE), (libc::RTM_NEWRULE, libc::NLM_F_CREATE)])
    }

    /// Undoes [`route_mark_to_loopback`](Self::route_mark_to_loopback).
    pub fn remove_mark_route(&self, family: i32, mark: u32) -> io::Result<()> {
        self.change_mark_route(family, mark, [(libc::RTM_DELROUTE, 0), (libc::RTM_DELRULE, 0)])
    }

    /// Sends a request of the first kind and flags for the route, and one of the second for its rule.
    fn change_mark_route(&self, family: i32, mark: u32, [for_route, for_rule]: [(u16, i32); 2]) -> io::Result<()> {
        let mark = mark.to_ne_bytes();
        let route = RouteHeader {
            family,
            destination_prefix: 0,
            table: libc::RT_TABLE_UNSPEC,
            protocol: libc::RTPROT_STATIC,
            scope: libc::RT_SCOPE_HOST,
            kind: libc::RTN_LOCAL,
        };
        let interface = attribute(libc::RTA_OIF, &LOOPBACK.to_ne_bytes());
        self.request(for_route.0, for_route.1, &[route.to_bytes(), attribute(libc::RTA_TABLE, &mark), interface])?;
        // struct fib_rule_hdr
        let rule = [[family as u8, 0, 0, 0], [0, 0, 0, FR_ACT_TO_TBL], [0; 4]];
        let parts = [rule.concat(), attribute(FRA_FWMARK, &mark), attribute(FRA_TABLE, &mark)];
        self.request(for_rule.0, for_rule.1, &parts)
    }

    /// Sends a request and reads its acknowledgement.
    pub fn request(&self, kind: u16, flags: i32, parts: &[Vec<u8>]) -> io::Result<()> {
        netlink::request(&self.0, kind, flags, parts)
    }

    /// Requests a list, and returns the bodies of its entries.
    pub fn dump(&self, kind: u16, parts: &[Vec<u8>]) -> io::Result<Vec<Vec<u8>>> {
        netlink::dump(&self.0, kind, parts)
    }

    /// Waits for a datagram, and returns the type and the body of each message in it.
    pub fn receive<'b>(&self, buffer: &'b mut Vec<u8>) -> io::Result<Vec<(u16, &'b [u8])>> {
        netlink::receive(&self.0, buffer)
    }
}

fn named_link(interface: &Interface, flags: i32) -> Vec<u8> {
    let name = attribute(libc::IFLA_IFNAME, interface.name.as_bytes());
    [link_header(libc::AF_UNSPEC, interface.index, flags), name].concat()
}

/// `struct ndmsg`.
fn neighbour(family: i32, interface: u32, state: u16, flags: u8) -> Vec<u8> {
    [&[family as u8, 0, 0, 0][..], &interface.to_ne_bytes(), &state.to_ne_bytes(), &[flags, 0]].concat()
}
