//! Helpers for creating sockets, and for reading the addresses of the tracer's and the programs'
//! sockets.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV4, SocketAddrV6};
use std::os::fd::{BorrowedFd, OwnedFd};

use rustix::event::{PollFd, PollFlags, Timespec};
use rustix::io::Errno;
use rustix::net::{self, AddressFamily, SocketFlags, SocketType, sockopt};

use super::kernel;

/// The node that has this address.
pub(crate) fn node_at(address: Ipv4Addr, nodes: usize) -> Option<usize> {
    let [10, 0, 0, last] = address.octets() else { return None };
    usize::from(last).checked_sub(1).filter(|node| *node < nodes)
}

/// Whether any of these would be found by poll() at once. Our metronome may come in between.
pub(crate) fn is_ready(fd: BorrowedFd<'_>, flags: PollFlags) -> PollFlags {
    let mut fds = [PollFd::from_borrowed_fd(fd, flags)];
    while rustix::event::poll(&mut fds, Some(&Timespec::default())) == Err(Errno::INTR) {}
    fds[0].revents()
}

/// An address as a program gave it. IPv4 inside IPv6 counts as IPv4.
pub(crate) fn read_address(tid: i32, at: u64, length: u64) -> Option<SocketAddrV4> {
    let mut bytes = [0; 28];
    let length = (length as usize).min(bytes.len());
    if length < 8 || !kernel::read(tid, at, &mut bytes[..length]) {
        return None;
    }
    let port = u16::from_be_bytes([bytes[2], bytes[3]]);
    match i32::from(u16::from_le_bytes([bytes[0], bytes[1]])) {
        libc::AF_INET => Some(SocketAddrV4::new(Ipv4Addr::new(bytes[4], bytes[5], bytes[6], bytes[7]), port)),
        libc::AF_INET6 => {
            let address: [u8; 16] = bytes[8..24].try_into().ok()?;
            Some(SocketAddrV4::new(Ipv6Addr::from(address).to_ipv4_mapped()?, port))
        }
        _ => None,
    }
}

/// Connects a socket of either family.
pub(super) fn connect(socket: &OwnedFd, to: SocketAddrV4) -> Result<(), Errno> {
    match sockopt::socket_domain(socket) {
        Ok(AddressFamily::INET6) => {
            net::connect(socket, &SocketAddr::V6(SocketAddrV6::new(to.ip().to_ipv6_mapped(), to.port(), 0, 0)))
        }
        _ => net::connect(socket, &SocketAddr::V4(to)),
    }
}

pub(super) fn bind(socket: &OwnedFd, to: SocketAddrV4) -> Result<(), Errno> {
    match sockopt::socket_domain(socket) {
        Ok(AddressFamily::INET6) => {
            net::bind(socket, &SocketAddr::V6(SocketAddrV6::new(to.ip().to_ipv6_mapped(), to.port(), 0, 0)))
        }
        _ => net::bind(socket, &SocketAddr::V4(to)),
    }
}

/// What a program's socket is bound to.
pub(crate) fn local_address(socket: &OwnedFd) -> Option<SocketAddrV4> {
    as_v4(net::getsockname(socket).ok()?)
}

/// What it is connected to.
pub(crate) fn remote_address(socket: &OwnedFd) -> Option<SocketAddrV4> {
    as_v4(net::getpeername(socket).ok()??)
}

pub(super) fn as_v4(address: net::SocketAddrAny) -> Option<SocketAddrV4> {
    match SocketAddr::try_from(address).ok()? {
        SocketAddr::V4(address) => Some(address),
        SocketAddr::V6(address) => {
            let ip = address.ip().to_ipv4_mapped().unwrap_or(Ipv4Addr::UNSPECIFIED);
            Some(SocketAddrV4::new(ip, address.port()))
        }
    }
}

/// A socket that does not wait, in the network that this thread is in.
pub(super) fn socket(kind: SocketType) -> io::Result<OwnedFd> {
    let socket = net::socket_with(AddressFamily::INET, kind, SocketFlags::NONBLOCK | SocketFlags::CLOEXEC, None)?;
    sockopt::set_socket_reuseaddr(&socket, true)?;
    sockopt::set_socket_reuseport(&socket, true)?;
    if kind == SocketType::STREAM {
        sockopt::set_tcp_nodelay(&socket, true)?;
    }
    Ok(socket)
}

/// A listener with a full backlog, so that the kernel drops connection attempts to it. A `connect`
/// waits here until the tracer has reached the other node.
pub(crate) struct BlackHole {
    pub address: SocketAddrV4,
    pub(super) _listener: OwnedFd,
    pub(super) _filler: OwnedFd,
}

impl BlackHole {
    pub fn new() -> io::Result<BlackHole> {
        let address = SocketAddrV4::new(Ipv4Addr::new(10, 0, 1, 1), 1000);
        let (listener, filler) = (socket(SocketType::STREAM)?, socket(SocketType::STREAM)?);
        net::bind(&listener, &address)?;
        net::listen(&listener, 0)?;
        match net::connect(&filler, &address) {
            Ok(()) | Err(Errno::INPROGRESS) => {}
            Err(error) => return Err(error.into()),
        }
        Ok(BlackHole { address, _listener: listener, _filler: filler })
    }
}
