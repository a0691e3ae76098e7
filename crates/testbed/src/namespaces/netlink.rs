//! A netlink(7) socket, and the few requests that build a run's network. The program `ip` cannot be used: in
//! a user namespace, a program that an ordinary user executes loses its capabilities.

use std::io;
use std::net::Ipv4Addr;
use std::os::fd::{AsRawFd, OwnedFd};

use rustix::net::{self, AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType};

use super::host::Mac;

// From linux/veth.h and linux/if_link.h.
const VETH_INFO_PEER: u16 = 1;
const IFLA_BRPORT_LEARNING: u16 = 8;
/// `IFLA_BRPORT_UNICAST_FLOOD`, `IFLA_BRPORT_MCAST_FLOOD` and `IFLA_BRPORT_BCAST_FLOOD`.
const IFLA_BRPORT_FLOODS: [u16; 3] = [9, 27, 30];
// From linux/fib_rules.h.
const FR_ACT_TO_TBL: u8 = 1;
const FRA_FWMARK: u16 = 10;
const FRA_TABLE: u16 = 15;
/// The index of `lo` in every network namespace.
const LOOPBACK: u32 = 1;

const CREATE: i32 = libc::NLM_F_CREATE | libc::NLM_F_EXCL;
const REPLACE: i32 = libc::NLM_F_CREATE | libc::NLM_F_REPLACE;
/// The size of `struct nlmsghdr`.
const HEADER_BYTES: usize = 16;
/// Room for the largest IP packet and its description.
const MAX_DATAGRAM_BYTES: usize = 72 << 10;

/// Configures the network namespace in which it was opened, from any thread.
pub struct Netlink(OwnedFd);

/// A network interface. Its creator chooses the index, so nothing needs to be looked up.
pub struct Interface {
    pub index: u32,
    pub name: String,
}

impl Netlink {
    pub fn open() -> io::Result<Netlink> {
        Ok(Netlink(net::socket_with(AddressFamily::NETLINK, SocketType::RAW, SocketFlags::CLOEXEC, None)?))
    }

    /// A socket for another subsystem than routing.
    pub fn open_for(protocol: net::Protocol) -> io::Result<Netlink> {
        Ok(Netlink(net::socket_with(AddressFamily::NETLINK, SocketType::RAW, SocketFlags::CLOEXEC, Some(protocol))?))
    }

    /// Makes room for bursts, as far as that is permitted.
    pub fn enlarge_buffer(&self) {
        const BYTES: usize = 8 << 20;
        let _ = net::sockopt::set_socket_recv_buffer_size_force(&self.0, BYTES)
            .or_else(|_| net::sockopt::set_socket_recv_buffer_size(&self.0, BYTES));
    }

    pub fn add_bridge(&self, bridge: &Interface) -> io::Result<()> {
        let info = attribute(libc::IFLA_LINKINFO, &attribute(libc::IFLA_INFO_KIND, b"bridge"));
        self.request(libc::RTM_NEWLINK, CREATE, &[named_link(bridge, true), info])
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
        let peer = [named_link(peer, false), attribute(libc::IFLA_ADDRESS, &mac), network].concat();
        let data = attribute(libc::IFLA_INFO_DATA, &attribute(VETH_INFO_PEER, &peer));
        let info = attribute(libc::IFLA_LINKINFO, &[attribute(libc::IFLA_INFO_KIND, b"veth"), data].concat());
        let master = attribute(libc::IFLA_MASTER, &bridge.to_ne_bytes());
        self.request(libc::RTM_NEWLINK, CREATE, &[named_link(port, true), master, info])
    }

    /// Makes a port of the bridge learn no addresses. With `Some(mac)` it gets the frames for that
    /// address only. With `None` it gets broadcast, multicast and the frames for unknown addresses.
    pub fn bind_port(&self, port: u32, mac: Option<Mac>) -> io::Result<()> {
        let mut flags = attribute(IFLA_BRPORT_LEARNING, &[0]);
        flags.extend(IFLA_BRPORT_FLOODS.iter().flat_map(|flood| attribute(*flood, &[u8::from(mac.is_none())])));
        let flags = attribute(libc::IFLA_PROTINFO | libc::NLA_F_NESTED as u16, &flags);
        self.request(libc::RTM_SETLINK, 0, &[link(libc::AF_BRIDGE, port, false), flags])?;
        let Some(mac) = mac else { return Ok(()) };
        let entry = neighbour(libc::AF_BRIDGE, port, libc::NUD_NOARP, libc::NTF_MASTER);
        self.request(libc::RTM_NEWNEIGH, REPLACE, &[entry, attribute(libc::NDA_LLADDR, &mac)])
    }

    pub fn set_up(&self, interface: u32) -> io::Result<()> {
        self.request(libc::RTM_SETLINK, 0, &[link(libc::AF_UNSPEC, interface, true)])
    }

    /// Adds an address in a /24 network.
    pub fn add_address(&self, interface: u32, ip: Ipv4Addr) -> io::Result<()> {
        // struct ifaddrmsg
        let header = [[libc::AF_INET as u8, 24, 0, 0], interface.to_ne_bytes()].concat();
        self.request(libc::RTM_NEWADDR, CREATE, &[header, attribute(libc::IFA_LOCAL, &ip.octets())])
    }

    /// From now on packets for `ip` are sent to `mac`, without ARP.
    pub fn set_neighbour(&self, interface: u32, ip: Ipv4Addr, mac: Mac) -> io::Result<()> {
        let entry = neighbour(libc::AF_INET, interface, libc::NUD_PERMANENT, 0);
        let parts = [entry, attribute(libc::NDA_DST, &ip.octets()), attribute(libc::NDA_LLADDR, &mac)];
        self.request(libc::RTM_NEWNEIGH, REPLACE, &parts)
    }

    /// Routes all packets with this mark to `lo`, by a routing table with the mark's number.
    pub fn route_mark_to_loopback(&self, family: i32, mark: u32) -> io::Result<()> {
        let mark = mark.to_ne_bytes();
        // struct rtmsg
        let route = [[family as u8, 0, 0, 0], [0, libc::RTPROT_STATIC, libc::RT_SCOPE_HOST, libc::RTN_LOCAL], [0; 4]];
        let interface = attribute(libc::RTA_OIF, &LOOPBACK.to_ne_bytes());
        self.request(libc::RTM_NEWROUTE, REPLACE, &[route.concat(), attribute(libc::RTA_TABLE, &mark), interface])?;
        // struct fib_rule_hdr
        let rule = [[family as u8, 0, 0, 0], [0, 0, 0, FR_ACT_TO_TBL], [0; 4]];
        let parts = [rule.concat(), attribute(FRA_FWMARK, &mark), attribute(FRA_TABLE, &mark)];
        self.request(libc::RTM_NEWRULE, libc::NLM_F_CREATE, &parts)
    }

    /// Sends a request and reads its acknowledgement.
    pub fn request(&self, kind: u16, flags: i32, parts: &[Vec<u8>]) -> io::Result<()> {
        self.exchange(kind, flags | libc::NLM_F_ACK, parts).map(drop)
    }

    /// Requests a list, and returns the bodies of its entries.
    pub fn dump(&self, kind: u16, parts: &[Vec<u8>]) -> io::Result<Vec<Vec<u8>>> {
        self.exchange(kind, libc::NLM_F_DUMP, parts)
    }

    fn exchange(&self, kind: u16, flags: i32, parts: &[Vec<u8>]) -> io::Result<Vec<Vec<u8>>> {
        let (body, flags) = (parts.concat(), (flags | libc::NLM_F_REQUEST) as u16);
        let length = (HEADER_BYTES + body.len()) as u32;
        let message = [&length.to_ne_bytes()[..], &kind.to_ne_bytes(), &flags.to_ne_bytes(), &[0; 8], &body].concat();
        net::send(&self.0, &message, SendFlags::empty())?;
        let (mut entries, mut buffer) = (Vec::new(), Vec::new());
        loop {
            for (kind, body) in self.receive(&mut buffer)? {
                // The last message starts with a negative error number, or 0.
                match (i32::from(kind), body.first_chunk().map_or(0, |bytes| i32::from_ne_bytes(*bytes))) {
                    (libc::NLMSG_ERROR | libc::NLMSG_DONE, 0..) => return Ok(entries),
                    (libc::NLMSG_ERROR | libc::NLMSG_DONE, error) => return Err(io::Error::from_raw_os_error(-error)),
                    _ => entries.push(body.to_vec()),
                }
            }
        }
    }

    /// Waits for a datagram, and returns the type and the body of each message in it.
    pub fn receive<'b>(&self, buffer: &'b mut Vec<u8>) -> io::Result<Vec<(u16, &'b [u8])>> {
        buffer.resize(MAX_DATAGRAM_BYTES, 0);
        let (length, _) = rustix::io::retry_on_intr(|| net::recv(&self.0, &mut buffer[..], RecvFlags::empty()))?;
        let mut rest = &buffer[..length];
        let next = || {
            let &[a, b, c, d, e, f] = rest.first_chunk()?;
            Some((
                u16::from_ne_bytes([e, f]),
                take_value(&mut rest, HEADER_BYTES, u32::from_ne_bytes([a, b, c, d]) as usize)?,
            ))
        };
        Ok(std::iter::from_fn(next).collect())
    }
}

/// The type and the value of each `struct rtattr`.
pub fn attributes(mut rest: &[u8]) -> impl Iterator<Item = (u16, &[u8])> {
    std::iter::from_fn(move || {
        let &[a, b, c, d] = rest.first_chunk()?;
        Some((u16::from_ne_bytes([c, d]), take_value(&mut rest, 4, u16::from_ne_bytes([a, b]).into())?))
    })
}

/// Takes a record of this length and its padding, and returns what follows its header.
fn take_value<'b>(rest: &mut &'b [u8], header: usize, length: usize) -> Option<&'b [u8]> {
    let value = rest.get(header..length)?;
    *rest = rest.get(length.next_multiple_of(4)..).unwrap_or_default();
    Some(value)
}

/// `struct ifinfomsg`.
fn link(family: i32, index: u32, up: bool) -> Vec<u8> {
    let flags = if up { libc::IFF_UP } else { 0 }.to_ne_bytes();
    [[family as u8, 0, 0, 0], index.to_ne_bytes(), flags, flags].concat()
}

fn named_link(interface: &Interface, up: bool) -> Vec<u8> {
    [link(libc::AF_UNSPEC, interface.index, up), attribute(libc::IFLA_IFNAME, interface.name.as_bytes())].concat()
}

/// `struct ndmsg`.
fn neighbour(family: i32, interface: u32, state: u16, flags: u8) -> Vec<u8> {
    [&[family as u8, 0, 0, 0][..], &interface.to_ne_bytes(), &state.to_ne_bytes(), &[flags, 0]].concat()
}

/// `struct rtattr` with its value, padded to four bytes.
pub fn attribute(kind: u16, value: &[u8]) -> Vec<u8> {
    let mut bytes = [&(4 + value.len() as u16).to_ne_bytes(), &kind.to_ne_bytes(), value].concat();
    bytes.resize(bytes.len().next_multiple_of(4), 0);
    bytes
}
