//! Inspects and changes the kernel's sockets, through the tracer's copies of their descriptors.

use std::net::SocketAddr;
use std::os::fd::OwnedFd;

use rustix::fs::OFlags;
use rustix::io::Errno;
use rustix::net::{self, AddressFamily, ipproto, sockopt};

use super::address::RawAddress;
use crate::kernel::{self, Plain};

const TCP_SYN_SENT: u8 = 2;
const TCP_CLOSE: u8 = 7;
const TCP_LISTEN: u8 = 10;

/// `struct tcp_info` of Linux 5.4. That of `libc` has padding, and grows with its releases.
#[repr(C)]
#[derive(Clone, Copy)]
pub(crate) struct TcpInfo {
    pub state: u8,
    _flags: [u8; 7],
    pub rto: u32,
    _ato: u32,
    pub snd_mss: u32,
    pub rcv_mss: u32,
    /// For a listener, the length of its queue.
    pub unacked: u32,
    /// For a listener, its backlog.
    pub sacked: u32,
    _losses: [u32; 3],
    _times: [u32; 4],
    pub pmtu: u32,
    _rcv_ssthresh: u32,
    pub rtt: u32,
    _rttvar: u32,
    _snd_ssthresh: u32,
    pub snd_cwnd: u32,
    _counters: [u32; 37],
}

const _: () = assert!(std::mem::offset_of!(TcpInfo, snd_cwnd) == std::mem::offset_of!(libc::tcp_info, tcpi_snd_cwnd));

// SAFETY: integers without padding.
unsafe impl Plain for TcpInfo {}

/// `struct sock_fprog`, with explicit padding.
#[repr(C)]
#[derive(Clone, Copy)]
struct FilterProgram {
    length: u16,
    _padding: [u16; 3],
    instructions: u64,
}

// SAFETY: integers without padding.
unsafe impl Plain for FilterProgram {}

/// The state of a TCP socket in the kernel.
#[derive(PartialEq, Eq)]
pub(crate) enum KernelState {
    Connecting,
    Listening { full: bool },
    Closed,
    Connected,
}

impl TcpInfo {
    pub fn read(socket: &OwnedFd) -> Result<TcpInfo, Errno> {
        let mut info = TcpInfo::zeroed();
        kernel::get_socket_option(socket, libc::SOL_TCP, libc::TCP_INFO, info.as_bytes_mut())?;
        Ok(info)
    }

    pub fn kernel_state(&self) -> KernelState {
        match self.state {
            TCP_SYN_SENT => KernelState::Connecting,
            TCP_CLOSE => KernelState::Closed,
            TCP_LISTEN => KernelState::Listening { full: self.unacked > self.sacked },
            _ => KernelState::Connected,
        }
    }
}

pub(crate) fn kernel_state(socket: &OwnedFd) -> KernelState {
    TcpInfo::read(socket).map_or(KernelState::Connected, |info| info.kernel_state())
}

/// The bytes in the receive queue of a socket.
pub(crate) fn unread_bytes(socket: &OwnedFd) -> usize {
    rustix::io::ioctl_fionread(socket).unwrap_or(0) as usize
}

pub(crate) fn is_tcp(socket: &OwnedFd) -> bool {
    sockopt::socket_protocol(socket) == Ok(Some(ipproto::TCP))
}

pub(crate) fn is_udp(socket: &OwnedFd) -> bool {
    sockopt::socket_protocol(socket) == Ok(Some(ipproto::UDP))
}

pub(crate) fn is_blocking(socket: &OwnedFd) -> Result<bool, Errno> {
    Ok(!rustix::fs::fcntl_getfl(socket)?.contains(OFlags::NONBLOCK))
}

pub(crate) fn reuses_address(socket: &OwnedFd) -> bool {
    sockopt::socket_reuseaddr(socket) == Ok(true) || sockopt::socket_reuseport(socket) == Ok(true)
}

fn is_ipv6(socket: &OwnedFd) -> bool {
    sockopt::socket_domain(socket) == Ok(AddressFamily::INET6)
}

/// An address in the form that a socket takes: IPv4-mapped for an IPv6 socket.
pub(crate) fn for_socket(socket: &OwnedFd, address: SocketAddr) -> SocketAddr {
    match address {
        SocketAddr::V4(address) if is_ipv6(socket) => (address.ip().to_ipv6_mapped(), address.port()).into(),
        _ => address,
    }
}

/// What an IP socket is bound to. The port is 0 if it is not bound.
pub(crate) fn local_address(socket: &OwnedFd) -> Option<SocketAddr> {
    let address = SocketAddr::try_from(net::getsockname(socket).ok()?).ok()?;
    Some(SocketAddr::new(address.ip().to_canonical(), address.port()))
}

/// The kernel's peer of a TCP socket. Unlike `getpeername`, this works after a reset too.
pub(crate) fn peer_address(socket: &OwnedFd) -> Option<SocketAddr> {
    let length = if is_ipv6(socket) { size_of::<libc::sockaddr_in6>() } else { size_of::<libc::sockaddr_in>() };
    let mut bytes = vec![0; length];
    kernel::get_socket_option(socket, libc::SOL_SOCKET, libc::SO_PEERNAME, &mut bytes).ok()?;
    RawAddress(bytes).inet()
}

/// Calls `connect` on a program's socket without blocking.
pub(crate) fn connect_now(socket: &OwnedFd, to: SocketAddr) -> Result<(), Errno> {
    let flags = rustix::fs::fcntl_getfl(socket)?;
    rustix::fs::fcntl_setfl(socket, flags | OFlags::NONBLOCK)?;
    let result = net::connect(socket, &for_socket(socket, to));
    rustix::fs::fcntl_setfl(socket, flags).and(result)
}

/// Points a connecting socket at another address.
pub(crate) fn redirect(socket: &OwnedFd, to: SocketAddr) {
    let _ = net::connect_unspec(socket);
    let _ = sockopt::socket_error(socket);
    let _ = connect_now(socket, to);
}

/// Sets whether a TCP socket polls as writable, and wakes the threads that wait for that.
///
/// A socket is writable while it has fewer unsent bytes than `TCP_NOTSENT_LOWAT`. The value 0
/// selects the namespace's default, which is 0 here, and no socket has fewer than that.
pub(crate) fn set_writable(socket: &OwnedFd, writable: bool) {
    let limit = if writable { i32::MAX } else { 0 };
    let _ = kernel::set_socket_option(socket, libc::SOL_TCP, libc::TCP_NOTSENT_LOWAT, limit.as_bytes());
}

/// Makes the `SO_REUSEPORT` group of a socket choose this member. The kernel would choose by a hash
/// with a random key.
pub(crate) fn steer(socket: &OwnedFd, member: u32) {
    let program = [libc::sock_filter { code: (libc::BPF_RET | libc::BPF_K) as u16, jt: 0, jf: 0, k: member }];
    let instructions = program.as_ptr().expose_provenance() as u64;
    let header = FilterProgram { length: program.len() as u16, _padding: [0; 3], instructions };
    let _ = kernel::set_socket_option(socket, libc::SOL_SOCKET, libc::SO_ATTACH_REUSEPORT_CBPF, header.as_bytes());
}
