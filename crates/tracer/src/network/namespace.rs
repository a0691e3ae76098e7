//! A node's network namespace, and the tracer's own sockets in it.
//!
//! The tracer uses only reserved addresses and privileged ports, so its sockets never conflict with
//! a program's. `accept` and `getpeername` show programs the true peer instead.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV4};
use std::os::fd::{AsFd, OwnedFd};

use rustix::io::Errno;
use rustix::net::{self, AddressFamily, SendFlags, SocketFlags, SocketType, ipproto, sockopt};

use super::netlink::{Device, Netlink};
use super::real_socket::set_writable;
use crate::interfaces::NetworkInterface;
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
const FIRST_PROXY: Ipv4Addr = Ipv4Addr::new(240, 0, 0, 2);
/// Half of the reserved addresses.
const PROXY_ADDRESSES: u32 = 1 << (31 - RESERVED_PREFIX);
const PROXY_PORT: u16 = 1;
/// Assize's own listeners get the ports above the ephemeral ones.
const FIRST_LISTENER_PORT: u16 = 64_700;

/// What the tracer connects a program's socket to.
#[derive(Clone, Copy)]
pub(crate) enum Target {
    /// Gives the tracer a proxy socket.
    Acceptor = 2,
    /// A listener with a full backlog, which keeps the socket connecting.
    BlackHole = 3,
    /// Refuses the connection.
    ClosedPort = 4,
}

impl Target {
    pub fn ipv4(self) -> SocketAddr {
        (Ipv4Addr::new(240, 0, 0, 1), self as u16).into()
    }

    fn ipv6(self) -> SocketAddr {
        (Ipv6Addr::LOCALHOST, self as u16).into()
    }

    /// Its address for a socket that the program is connecting to `other`.
    pub fn in_family_of(self, other: SocketAddr) -> SocketAddr {
        if other.is_ipv6() { self.ipv6() } else { self.ipv4() }
    }
}

pub(crate) struct Namespace {
    file: OwnedFd,
    netlink: Netlink,
    /// The source address of new connections to a [`Target`].
    source: Ipv4Addr,
    acceptor: OwnedFd,
    raw: OwnedFd,
    /// An unbound UDP socket.
    port_probe: Option<OwnedFd>,
    _black_holes: Vec<[OwnedFd; 2]>,
}

impl Namespace {
    /// Creates a namespace, and moves this thread into it.
    pub fn new(interfaces: &[NetworkInterface]) -> io::Result<Namespace> {
        // SAFETY: takes a number; this thread has no sockets that it would lose.
        if unsafe { libc::unshare(libc::CLONE_NEWNET) } != 0 {
            return Err(SetupStep::Network.refused(io::Error::last_os_error()));
        }
        for (name, value) in SETTINGS {
            // A kernel may lack some, such as those of IPv6.
            let _ = std::fs::write(format!("/proc/sys/net/{name}"), value);
        }
        let netlink = Netlink::open()?;
        configure(&netlink, interfaces)?;
        let source = interfaces.first().map_or(Ipv4Addr::LOCALHOST, |first| first.address.addr());
        netlink.add_local_route(&RESERVED.octets(), RESERVED_PREFIX, &source.octets())?;
        let mut black_holes = vec![black_hole(Target::BlackHole.ipv4())?];
        black_holes.extend(black_hole(Target::BlackHole.ipv6()).ok());
        Ok(Namespace {
            file: std::fs::File::open("/proc/thread-self/ns/net")?.into(),
            netlink,
            source,
            acceptor: listener(Target::Acceptor.ipv4(), 8)?,
            raw: net::socket_with(AddressFamily::INET, SocketType::RAW, FLAGS, Some(ipproto::RAW))?,
            port_probe: None,
            _black_holes: black_holes,
        })
    }

    /// The sockets and processes that this thread creates from now on are in this namespace.
    pub fn enter(&self) -> Result<(), Errno> {
        rustix::thread::move_into_link_name_space(self.file.as_fd(), Some(rustix::thread::LinkNameSpaceType::Network))
    }

    /// The number of its inode.
    pub fn id(&self) -> u64 {
        rustix::fs::fstat(&self.file).map_or(0, |stat| stat.st_ino)
    }

    /// Port 0 stands for the first free one, because the kernel would draw one at random.
    pub fn listen_on_localhost(&self, port: u16) -> Result<OwnedFd, Errno> {
        self.enter()?;
        let listen = |port: u16| listener((Ipv4Addr::LOCALHOST, port).into(), libc::SOMAXCONN);
        match port {
            0 => (FIRST_LISTENER_PORT..=u16::MAX).find_map(|port| listen(port).ok()).ok_or(Errno::ADDRINUSE),
            _ => listen(port),
        }
    }

    /// Chooses which of the node's addresses a socket gets when it is connected to a [`Target`].
    pub fn connect_from(&mut self, source: Ipv4Addr) -> Result<(), Errno> {
        if self.source != source {
            let replaced = self.netlink.add_local_route(&RESERVED.octets(), RESERVED_PREFIX, &source.octets());
            replaced.map_err(|_| Errno::ADDRNOTAVAIL)?;
            self.source = source;
        }
        Ok(())
    }

    /// The proxy of the socket that was just connected to [`Target::Acceptor`].
    pub fn accept_proxy(&self) -> Result<OwnedFd, Errno> {
        net::accept_with(&self.acceptor, FLAGS)
    }

    /// Connects a new proxy to a program's listener, and returns it with its address.
    pub fn connect_proxy(&self, number: u64, listener: SocketAddrV4) -> Result<(OwnedFd, SocketAddr), Errno> {
        self.enter()?;
        let ip = Ipv4Addr::from_bits(FIRST_PROXY.to_bits() + number as u32 % PROXY_ADDRESSES);
        let address = SocketAddr::from((ip, PROXY_PORT));
        let proxy = tcp_socket_for(address)?;
        net::bind(&proxy, &address)?;
        // Over loopback the handshake is complete when the first call returns.
        net::connect(&proxy, &listener).or_else(|_| net::connect(&proxy, &listener))?;
        Ok((proxy, address))
    }

    /// Delivers an IP packet as if it had come from the network.
    pub fn inject(&self, packet: &[u8], destination: Ipv4Addr) {
        let _ = net::sendto(&self.raw, packet, SendFlags::empty(), &SocketAddrV4::new(destination, 0));
    }

    /// Whether a program has bound a UDP port, tested by trying to bind it.
    pub fn has_udp_socket(&mut self, address: SocketAddrV4) -> bool {
        let Some(probe) = self.port_probe.take().or_else(|| self.udp_socket().ok()) else { return false };
        let is_taken = net::bind(&probe, &address).is_err();
        if is_taken {
            self.port_probe = Some(probe);
        }
        is_taken
    }

    fn udp_socket(&self) -> Result<OwnedFd, Errno> {
        self.enter()?;
        net::socket_with(AddressFamily::INET, SocketType::DGRAM, FLAGS, None)
    }
}

const FLAGS: SocketFlags = SocketFlags::NONBLOCK.union(SocketFlags::CLOEXEC);

pub(super) fn tcp_socket_for(address: SocketAddr) -> Result<OwnedFd, Errno> {
    let family = if address.is_ipv6() { AddressFamily::INET6 } else { AddressFamily::INET };
    let socket = net::socket_with(family, SocketType::STREAM, FLAGS, None)?;
    sockopt::set_socket_reuseaddr(&socket, true)?;
    sockopt::set_tcp_nodelay(&socket, true)?;
    set_writable(&socket, true);
    Ok(socket)
}

fn listener(address: SocketAddr, backlog: i32) -> Result<OwnedFd, Errno> {
    let socket = tcp_socket_for(address)?;
    net::bind(&socket, &address)?;
    net::listen(&socket, backlog)?;
    Ok(socket)
}

/// A listener, and the connection that fills its backlog.
fn black_hole(address: SocketAddr) -> Result<[OwnedFd; 2], Errno> {
    let listener = listener(address, 0)?;
    let filler = tcp_socket_for(address)?;
    net::connect(&filler, &address).or_else(|_| net::connect(&filler, &address))?;
    Ok([listener, filler])
}

/// Sets up the devices, the node's addresses and the routes.
fn configure(netlink: &Netlink, interfaces: &[NetworkInterface]) -> io::Result<()> {
    netlink.bring_up(Device::LOOPBACK)?;
    let mut has_default_route = false;
    for (number, interface) in interfaces.iter().enumerate() {
        // Without the `veth` driver, the address goes on the loopback device.
        let device = netlink.add_ethernet(number, interface).unwrap_or(Device::LOOPBACK);
        let address = interface.address.addr().octets();
        netlink.add_address(device, interface.address)?;
        netlink.add_local_route(&address, 32, &address)?;
        if !has_default_route && let Some(gateway) = interface.gateway {
            netlink.add_default_route(device, gateway)?;
            has_default_route = true;
        }
    }
    let localhost = Ipv4Addr::LOCALHOST.octets();
    netlink.add_local_route(&[127, 0, 0, 0], 8, &localhost)?;
    netlink.add_local_route(&localhost, 32, &localhost)?;
    // The kernel's own route to `::1` cannot be replaced. This fails if it has no IPv6.
    let localhost = Ipv6Addr::LOCALHOST.octets();
    if netlink.remove_local_route(&localhost, 128).is_ok() {
        netlink.add_local_route(&localhost, 128, &localhost)?;
    }
    Ok(())
}
