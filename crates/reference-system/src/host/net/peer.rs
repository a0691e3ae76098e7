//! The outbound connection from a node to one peer, with reconnection and backoff.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use base::{NodeId, Rng, Time};
use proto::wire::{self, FrameKind, Hello};
use rustix::event::epoll::{self, EventFlags};
use rustix::fd::OwnedFd;
use rustix::io::Errno;
use rustix::net::{AddressFamily, SendFlags, SocketFlags, SocketType, sockopt};

use super::buffer::Outbox;
use super::{EpollToken, add};

/// The initial reconnection delay, which doubles up to `MAX_BACKOFF`. It is short because runs
/// measure how long a restart takes.
const MIN_BACKOFF: Duration = Duration::from_millis(5);
const MAX_BACKOFF: Duration = Duration::from_millis(100);

/// The connect timeout. A partition may drop the SYN.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);

/// Unacknowledged data breaks a connection after this long. The node then reconnects soon after a
/// partition heals, instead of waiting for TCP's backoff, which grows to minutes.
const TCP_USER_TIMEOUT: Duration = Duration::from_secs(2);

/// One peer.
pub(super) struct Peer {
    addr: SocketAddr,
    hello: [u8; 11],
    link: PeerState,
    backoff: Duration,
    pub outbox: Outbox,
    /// Whether the peer is in `Net::dirty`, to be flushed.
    pub dirty: bool,
    /// Whether a message was written since the connection is up.
    pub wrote: bool,
}

enum PeerState {
    /// The node itself.
    Myself,
    Down {
        redial: Time,
    },
    Dialling {
        socket: OwnedFd,
        timeout_at: Time,
    },
    Up {
        socket: OwnedFd,
        since: Time,
        /// Whether epoll is watching for the socket to become writable.
        blocked: bool,
    },
}

impl Peer {
    pub fn new(me: NodeId, cluster: u64, id: NodeId, addr: SocketAddr) -> Self {
        let link = if me == id { PeerState::Myself } else { PeerState::Down { redial: Time::ZERO } };
        let hello = hello_payload(me, cluster);
        Peer { addr, hello, link, backoff: MIN_BACKOFF, outbox: Outbox::default(), dirty: false, wrote: false }
    }

    pub fn is_up(&self) -> bool {
        matches!(self.link, PeerState::Up { .. })
    }

    /// When [`dial`](Self::dial) must be called.
    pub fn deadline(&self) -> Option<Time> {
        match self.link {
            PeerState::Down { redial } => Some(redial),
            PeerState::Dialling { timeout_at, .. } => Some(timeout_at),
            PeerState::Myself | PeerState::Up { .. } => None,
        }
    }

    /// Dials, or gives up on a dial that takes too long.
    pub fn dial(&mut self, now: Time, epoll: &OwnedFd, token: EpollToken, rng: &mut Rng) {
        match self.link {
            PeerState::Down { .. } => match self.try_dial(epoll, token) {
                Ok(socket) => self.link = PeerState::Dialling { socket, timeout_at: now + CONNECT_TIMEOUT },
                Err(_) => self.disconnect(now, rng),
            },
            PeerState::Dialling { .. } => self.disconnect(now, rng),
            PeerState::Myself | PeerState::Up { .. } => {}
        }
    }

    /// Closes the connection and schedules a redial, with exponential backoff and 25 % jitter. A
    /// short-lived connection counts as a failed dial, because a relay accepts even if its peer is
    /// down.
    pub fn disconnect(&mut self, now: Time, rng: &mut Rng) {
        if matches!(self.link, PeerState::Up { since, .. } if now.since(since) >= MAX_BACKOFF) {
            self.backoff = MIN_BACKOFF;
        }
        let backoff = rng.duration(self.backoff * 3 / 4..=self.backoff * 5 / 4);
        self.backoff = (self.backoff * 2).min(MAX_BACKOFF);
        self.link = PeerState::Down { redial: now + backoff };
        self.wrote = false;
    }

    /// Handles readiness: the connect has finished, or the socket is writable or broken. After an
    /// error, the caller must disconnect.
    pub fn ready(&mut self, now: Time, epoll: &OwnedFd, token: EpollToken) -> io::Result<()> {
        match &self.link {
            PeerState::Dialling { socket, .. } => self.send_hello(socket, epoll, token)?,
            PeerState::Up { socket, .. } => return check_open(socket),
            PeerState::Myself | PeerState::Down { .. } => return Ok(()),
        }
        if let PeerState::Dialling { socket, .. } = std::mem::replace(&mut self.link, PeerState::Myself) {
            self.link = PeerState::Up { socket, since: now, blocked: false };
        }
        Ok(())
    }

    /// Writes queued output if connected. After an error, the caller must disconnect.
    pub fn flush(&mut self, epoll: &OwnedFd, token: EpollToken) -> io::Result<()> {
        let PeerState::Up { socket, blocked, .. } = &mut self.link else { return Ok(()) };
        if self.outbox.waiting() == 0 && !*blocked {
            return Ok(());
        }
        self.wrote = true;
        let is_full = !self.outbox.flush(&*socket)?;
        if is_full != *blocked {
            let writable = if is_full { EventFlags::OUT } else { EventFlags::empty() };
            epoll::modify(epoll, &*socket, token.into(), EventFlags::IN | EventFlags::RDHUP | writable)?;
            *blocked = is_full;
        }
        Ok(())
    }

    fn try_dial(&self, epoll: &OwnedFd, token: EpollToken) -> io::Result<OwnedFd> {
        let family = if self.addr.is_ipv4() { AddressFamily::INET } else { AddressFamily::INET6 };
        let flags = SocketFlags::NONBLOCK | SocketFlags::CLOEXEC;
        let socket = rustix::net::socket_with(family, SocketType::STREAM, flags, None)?;
        sockopt::set_tcp_nodelay(&socket, true)?;
        sockopt::set_tcp_user_timeout(&socket, TCP_USER_TIMEOUT.as_millis() as u32)?;
        match rustix::net::connect(&socket, &self.addr) {
            Ok(()) | Err(Errno::INPROGRESS) => {}
            Err(error) => return Err(error.into()),
        }
        add(epoll, &socket, token, EventFlags::OUT)?;
        Ok(socket)
    }

    /// Sends the hello if the connect succeeded.
    fn send_hello(&self, socket: &OwnedFd, epoll: &OwnedFd, token: EpollToken) -> io::Result<()> {
        sockopt::socket_error(socket)??;
        // Connecting to a closed port in the ephemeral range can by chance connect the socket to
        // itself, which would block the port for the node that owns it.
        if Some(rustix::net::getsockname(socket)?) == rustix::net::getpeername(socket)? {
            return Err(io::ErrorKind::ConnectionRefused.into());
        }
        let mut frame = Vec::with_capacity(16);
        wire::put_frame(&mut frame, FrameKind::Hello, &self.hello);
        // A fresh socket has room for a few bytes.
        if rustix::net::send(socket, &frame, SendFlags::NOSIGNAL)? != frame.len() {
            return Err(io::ErrorKind::WriteZero.into());
        }
        Ok(epoll::modify(epoll, socket, token.into(), EventFlags::IN | EventFlags::RDHUP)?)
    }
}

/// The payload of a node's hello: its id and its cluster.
pub(super) fn hello_payload(me: NodeId, cluster: u64) -> [u8; 11] {
    let mut bytes = [0; 11];
    bytes[..3].copy_from_slice(&Hello::Node(me).encode());
    bytes[3..].copy_from_slice(&cluster.to_le_bytes());
    bytes
}

/// The peer never sends on this connection, so readable means closed or broken.
fn check_open(socket: &OwnedFd) -> io::Result<()> {
    let mut discarded = [0; 256];
    match rustix::io::read(socket, &mut discarded) {
        Ok(0) => Err(io::ErrorKind::ConnectionReset.into()),
        Ok(_) | Err(Errno::AGAIN | Errno::INTR) => Ok(()),
        Err(error) => Err(error.into()),
    }
}
