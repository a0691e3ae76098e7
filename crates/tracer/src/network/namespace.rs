//! A node's network namespace, and the tracer's own sockets in it.
//!
//! The tracer uses only reserved addresses and privileged ports, so its sockets never conflict with
//! a program's. `accept` and `getpeername` show programs the true peer instead.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV4};
use std::os::fd::{AsFd, OwnedFd};

use rustix::io::Errno;
use rustix::net::{self, AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, ipproto, sockopt};

use super::sockets::set_writable;
use crate::address;
use crate::setup_error::SetupStep;

/// Sysctls that keep the kernel's timers and autotuning from affecting a run.
const SETTINGS: [(&str, &str); 14] = [
    // Far above any virtual window.
    ("ipv4/tcp_rmem", "4096 67108864 67108864"),
    ("ipv4/tcp_wmem", "4096 67108864 67108864"),
    ("ipv4/tcp_moderate_rcvbuf", "0"),
    // See `set_writable`.
    ("ipv4/tcp_notsent_lowat", "0"),
    // BBR paces by the real clock.
    ("ipv4/tcp_congestion_control", "reno"),
    ("ipv4/tcp_autocorking", "0"),
    ("ipv4/tcp_slow_start_after_idle", "0"),
    ("ipv4/tcp_no_metrics_save", "1"),
    ("ipv4/tcp_fastopen", "0"),
    ("ipv4/tcp_max_tw_buckets", "0"),
    ("ipv4/tcp_fin_timeout", "1000000"),
    ("ipv4/tcp_syn_retries", "127"),
    // Only the loopback device has IPv6.
    ("ipv6/conf/default/disable_ipv6", "1"),
    ("ipv6/conf/lo/disable_ipv6", "0"),
];

/// The tracer's addresses are in 240.0.0.0/5.
const RESERVED: Ipv4Addr = Ipv4Addr::new(240, 0, 0, 0);
const RESERVED_PREFIX: u8 = 5;
const PROXY_PORT: u16 = 1;

/// What the tracer connects a program's socket to.
#[derive(Clone, Copy)]
pub enum Target {
    /// Gives the tracer a proxy socket.
    Acceptor = 2,
    /// A listener with a full backlog, which keeps the socket connecting.
    BlackHole = 3,
    /// Refuses the connection.
    ClosedPort = 4,
}

impl Target {
    pub fn address(self, ipv6: bool) -> SocketAddr {
        let ip: IpAddr = if ipv6 { Ipv6Addr::LOCALHOST.into() } else { Ipv4Addr::new(240, 0, 0, 1).into() };
        SocketAddr::new(ip, self as u16)
    }
}

pub struct Namespace {
    file: OwnedFd,
    address: Ipv4Addr,
    acceptor: OwnedFd,
    raw: OwnedFd,
    /// An unbound UDP socket.
    port_probe: Option<OwnedFd>,
    _black_holes: Vec<[OwnedFd; 2]>,
}

impl Namespace {
    /// Creates a namespace, and moves this thread into it.
    pub fn new(node: usize) -> io::Result<Namespace> {
        // SAFETY: takes a number; this thread has no sockets that it would lose.
        if unsafe { libc::unshare(libc::CLONE_NEWNET) } != 0 {
            return Err(SetupStep::Network.refused(io::Error::last_os_error()));
        }
        for (name, value) in SETTINGS {
            // A kernel may lack some, such as those of IPv6.
            let _ = std::fs::write(format!("/proc/sys/net/{name}"), value);
        }
        let address = *address(node, 0).ip();
        configure(address)?;
        let black_holes = [black_hole(false)?].into_iter().chain(black_hole(true).ok()).collect();
        Ok(Namespace {
            file: std::fs::File::open("/proc/thread-self/ns/net")?.into(),
            address,
            acceptor: listener(Target::Acceptor.address(false), 8)?,
            raw: net::socket_with(AddressFamily::INET, SocketType::RAW, FLAGS, Some(ipproto::RAW))?,
            port_probe: None,
            _black_holes: black_holes,
        })
    }

    /// The sockets and processes that this thread creates from now on are in this namespace.
    pub fn enter(&self) -> Result<(), Errno> {
        rustix::thread::move_into_link_name_space(self.file.as_fd(), Some(rustix::thread::LinkNameSpaceType::Network))
    }

    /// The proxy of the socket that was just connected to [`Target::Acceptor`].
    pub fn accept_proxy(&self) -> Result<OwnedFd, Errno> {
        net::accept_with(&self.acceptor, FLAGS)
    }

    /// Connects a new proxy to a program's listener, and returns it with its address.
    pub fn connect_proxy(&self, number: u64, listener: SocketAddrV4) -> Result<(OwnedFd, SocketAddr), Errno> {
        self.enter()?;
        let ip = Ipv4Addr::from_bits(RESERVED.to_bits() + 2 + number as u32 % (1 << (31 - RESERVED_PREFIX)));
        let (proxy, address) = (tcp_socket(false)?, SocketAddr::from((ip, PROXY_PORT)));
        net::bind(&proxy, &address)?;
        // Over loopback the handshake is complete when the first call returns.
        net::connect(&proxy, &listener).or_else(|_| net::connect(&proxy, &listener))?;
        Ok((proxy, address))
    }

    /// Delivers an IP packet as if it had come from the network.
    pub fn inject(&self, packet: &[u8]) {
        let _ = net::sendto(&self.raw, packet, SendFlags::empty(), &SocketAddrV4::new(self.address, 0));
    }

    /// Whether a program has bound a UDP port, tested by trying to bind it.
    pub fn has_udp_port(&mut self, port: u16) -> bool {
        let create = || net::socket_with(AddressFamily::INET, SocketType::DGRAM, FLAGS, None);
        let probe = self.port_probe.take().or_else(|| self.enter().and_then(|()| create()).ok());
        self.port_probe = probe.filter(|probe| net::bind(probe, &SocketAddrV4::new(self.address, port)).is_err());
        self.port_probe.is_some()
    }
}

const FLAGS: SocketFlags = SocketFlags::NONBLOCK.union(SocketFlags::CLOEXEC);

fn tcp_socket(ipv6: bool) -> Result<OwnedFd, Errno> {
    let family = if ipv6 { AddressFamily::INET6 } else { AddressFamily::INET };
    let socket = net::socket_with(family, SocketType::STREAM, FLAGS, None)?;
    sockopt::set_socket_reuseaddr(&socket, true)?;
    sockopt::set_tcp_nodelay(&socket, true)?;
    set_writable(&socket, true);
    Ok(socket)
}

fn listener(address: SocketAddr, backlog: i32) -> Result<OwnedFd, Errno> {
    let socket = tcp_socket(address.is_ipv6())?;
    net::bind(&socket, &address)?;
    net::listen(&socket, backlog)?;
    Ok(socket)
}

/// A listener, and the connection that fills its backlog.
fn black_hole(ipv6: bool) -> Result<[OwnedFd; 2], Errno> {
    let address = Target::BlackHole.address(ipv6);
    let (listener, filler) = (listener(address, 0)?, tcp_socket(ipv6)?);
    net::connect(&filler, &address).or_else(|_| net::connect(&filler, &address))?;
    Ok([listener, filler])
}

const LOOPBACK: u32 = 1;
const ETHERNET: u32 = 100;

/// Sets up the devices, the node's address and the local routes.
fn configure(address: Ipv4Addr) -> io::Result<()> {
    let netlink = Netlink(net::socket_with(AddressFamily::NETLINK, SocketType::RAW, SocketFlags::CLOEXEC, None)?);
    netlink.request(libc::RTM_NEWLINK, 0, &link_header(LOOPBACK, libc::IFF_UP))?;
    // Without the `veth` driver, the address goes on the loopback device.
    let device = netlink.add_ethernet(address).map_or(LOOPBACK, |()| ETHERNET);
    netlink.add_address(device, address)?;
    let localhost = Ipv4Addr::LOCALHOST.octets();
    netlink.add_local_route(&[127, 0, 0, 0], 8, &localhost)?;
    netlink.add_local_route(&localhost, 32, &localhost)?;
    netlink.add_local_route(&address.octets(), 32, &address.octets())?;
    netlink.add_local_route(&RESERVED.octets(), RESERVED_PREFIX, &address.octets())?;
    // The kernel's own route to `::1` cannot be replaced. This fails if it has no IPv6.
    let localhost = Ipv6Addr::LOCALHOST.octets();
    let removed = netlink.request(libc::RTM_DELROUTE, 0, &local_route(&localhost, 128));
    removed.map_or(Ok(()), |()| netlink.add_local_route(&localhost, 128, &localhost))
}

/// A socket for rtnetlink(7).
struct Netlink(OwnedFd);

const CREATE: i32 = libc::NLM_F_CREATE | libc::NLM_F_REPLACE;

impl Netlink {
    /// Sends a request and reads its acknowledgement.
    fn request(&self, kind: u16, flags: i32, body: &[u8]) -> io::Result<()> {
        let flags = (flags | libc::NLM_F_REQUEST | libc::NLM_F_ACK) as u16;
        let length = 16 + body.len() as u32;
        let message = [&length.to_le_bytes()[..], &kind.to_le_bytes(), &flags.to_le_bytes(), &[0; 8], body].concat();
        net::send(&self.0, &message, SendFlags::empty())?;
        let mut answer = [0; 1024];
        net::recv(&self.0, &mut answer, RecvFlags::empty())?;
        match i32::from_le_bytes([answer[16], answer[17], answer[18], answer[19]]) {
            0 => Ok(()),
            code => Err(io::Error::from_raw_os_error(-code)),
        }
    }

    /// Adds `eth0`, for programs that look for a device that is no loopback. It carries nothing.
    fn add_ethernet(&self, address: Ipv4Addr) -> io::Result<()> {
        const VETH_INFO_PEER: u16 = 1;
        let device = |index: u32, name: &[u8]| {
            let hardware = attribute(libc::IFLA_ADDRESS, &[&[2, index as u8], &address.octets()[..]].concat());
            [link_header(index, libc::IFF_NOARP), attribute(libc::IFLA_IFNAME, name), hardware].concat()
        };
        let peer = attribute(VETH_INFO_PEER, &device(ETHERNET + 1, b"peer0\0"));
        let kind = [attribute(libc::IFLA_INFO_KIND, b"veth"), attribute(libc::IFLA_INFO_DATA, &peer)].concat();
        let body = [device(ETHERNET, b"eth0\0"), attribute(libc::IFLA_LINKINFO, &kind)].concat();
        self.request(libc::RTM_NEWLINK, libc::NLM_F_CREATE, &body)?;
        let raise = |index| self.request(libc::RTM_NEWLINK, 0, &link_header(index, libc::IFF_UP));
        raise(ETHERNET + 1).and_then(|()| raise(ETHERNET))
    }

    fn add_address(&self, device: u32, address: Ipv4Addr) -> io::Result<()> {
        // struct ifaddrmsg: family, prefix length, flags, scope, device
        let header = [[libc::AF_INET as u8, 24, 0, libc::RT_SCOPE_UNIVERSE], device.to_le_bytes()].concat();
        self.request(libc::RTM_NEWADDR, CREATE, &[header, attribute(libc::IFA_LOCAL, &address.octets())].concat())
    }

    /// Makes addresses local, without delayed acknowledgements, which take 40 ms of real time.
    fn add_local_route(&self, destination: &[u8], prefix: u8, source: &[u8]) -> io::Result<()> {
        const RTAX_QUICKACK: u16 = 15;
        let metrics = attribute(libc::RTA_METRICS, &attribute(RTAX_QUICKACK, &1u32.to_le_bytes()));
        let body = [local_route(destination, prefix), attribute(libc::RTA_PREFSRC, source), metrics].concat();
        self.request(libc::RTM_NEWROUTE, CREATE, &body)
    }
}

/// A `struct ifinfomsg` that sets flags of a device.
fn link_header(index: u32, flags: i32) -> Vec<u8> {
    [[0; 4], index.to_le_bytes(), flags.to_le_bytes(), flags.to_le_bytes()].concat()
}

fn local_route(destination: &[u8], prefix: u8) -> Vec<u8> {
    let family = if destination.len() == 4 { libc::AF_INET } else { libc::AF_INET6 } as u8;
    // struct rtmsg: family, two prefix lengths, type of service, table, protocol, scope, type, flags
    let header =
        [family, prefix, 0, 0, libc::RT_TABLE_LOCAL, libc::RTPROT_KERNEL, libc::RT_SCOPE_HOST, libc::RTN_LOCAL];
    let attributes = [attribute(libc::RTA_DST, destination), attribute(libc::RTA_OIF, &LOOPBACK.to_le_bytes())];
    [&header[..], &[0; 4], &attributes.concat()].concat()
}

fn attribute(kind: u16, value: &[u8]) -> Vec<u8> {
    let mut bytes = [&(4 + value.len() as u16).to_le_bytes(), &kind.to_le_bytes(), value].concat();
    bytes.resize(bytes.len().next_multiple_of(4), 0);
    bytes
}
