//! TCP within a node. The two sockets are connected directly, and the kernel delivers at once. The
//! tracer only limits the unread bytes, and retries a `connect` that has met a full backlog.

use std::net::SocketAddr;
use std::os::fd::OwnedFd;

use rustix::io::Errno;

use super::NetworkEvent;
use super::address::local_address;
use super::bind::Backlog;
use super::connect::{Unaccepted, connect_now, redirect};
use super::namespace::Target;
use super::sockets::{Inode, Role, unread_bytes};
use super::tcp::connect_timeout;
use crate::legacy::{MILLISECOND, SECOND};
use crate::world::World;

/// How often a full buffer is checked, in case the tracer has missed a read.
const RECHECK_NS: i64 = 200 * MILLISECOND;

/// The sending half of a connection.
#[derive(Clone, Copy)]
pub struct Loopback {
    /// The socket at the other end, or the listener until that is accepted.
    pub peer: Inode,
    accepted: bool,
    /// An upper bound on the bytes that the peer has not read.
    pub unread: usize,
    recheck_at: i64,
}

/// A `connect` whose SYN was ignored.
#[derive(Clone, Copy)]
pub struct LoopbackConnect {
    destination: SocketAddr,
    since: i64,
    retry_at: i64,
}

impl Loopback {
    fn role(peer: Inode, accepted: bool) -> Role {
        Role::Loopback(Loopback { peer, accepted, unread: 0, recheck_at: 0 })
    }
}

impl World {
    pub(super) fn connect_loopback(
        &mut self,
        node: usize,
        inode: Inode,
        file: &OwnedFd,
        to: SocketAddr,
    ) -> Result<(), Errno> {
        let is_local = to.ip().is_loopback() || to.ip().is_unspecified() || to.ip() == *crate::address(node, 0).ip();
        let backlog = if is_local { self.choose_listener(node, to) } else { Backlog::Closed };
        let is_full = matches!(backlog, Backlog::Full);
        let result = connect_now(file, if is_full { Target::BlackHole.address(to.is_ipv6()) } else { to });
        if result == Err(Errno::INPROGRESS) {
            let connect = LoopbackConnect { destination: to, since: self.clock.now(), retry_at: 0 };
            self.follow_connect(inode, file, backlog, connect);
        }
        result
    }

    /// Records the result of a SYN.
    fn follow_connect(&mut self, inode: Inode, file: &OwnedFd, backlog: Backlog, connect: LoopbackConnect) {
        let (node, now) = (self.network.sockets[&inode].node, self.clock.now());
        self.scheduler.activity.note(node);
        let role = match backlog {
            Backlog::Closed => Role::Plain,
            Backlog::Open(listener) => {
                let unaccepted = local_address(file).map(|address| (address, Unaccepted::Loopback(inode)));
                self.network.hosts[node].unaccepted.extend(unaccepted);
                Loopback::role(listener, false)
            }
            Backlog::Full => {
                // After 1, 3, 7, ... seconds.
                let doubled = now + (now - connect.since) + SECOND;
                let retry_at = doubled.min(connect.since + connect_timeout(&self.tcp_options(inode)));
                self.network.schedule(retry_at, NetworkEvent::LoopbackTimer(inode));
                Role::Backlogged(LoopbackConnect { retry_at, ..connect })
            }
        };
        self.begin_connection(inode, role, None);
    }

    fn retry_connect(&mut self, inode: Inode, connect: LoopbackConnect) {
        let Some(file) = self.connecting_socket(inode) else { return };
        if self.clock.now() >= connect.since + connect_timeout(&self.tcp_options(inode)) {
            self.fail_connect(inode, connect.destination.is_ipv6());
            self.network.sockets.entry(inode).and_modify(|it| (it.role, it.timed_out) = (Role::Plain, true));
            return;
        }
        let backlog = self.choose_listener(self.network.sockets[&inode].node, connect.destination);
        if !matches!(backlog, Backlog::Full) {
            redirect(&file, connect.destination);
        }
        self.follow_connect(inode, &file, backlog, connect);
    }

    /// Joins an accepted socket to the one that has connected.
    pub(super) fn pair_loopback(&mut self, accepted: Inode, client: Inode) {
        self.set_role(accepted, Loopback::role(client, true));
        if let Role::Loopback(half) = self.role(client) {
            self.set_role(client, Role::Loopback(Loopback { peer: accepted, accepted: true, ..half }));
        }
    }

    /// The bytes that a socket may send. The peer is asked only if `wanted` might fill the buffers.
    pub(super) fn loopback_room(&mut self, inode: Inode, wanted: usize) -> Option<usize> {
        let Role::Loopback(mut half) = self.role(inode) else { return None };
        let options = self.tcp_options(inode);
        let capacity = (options.send_buffer + self.tcp_options(half.peer).receive_buffer) as usize;
        if half.accepted && half.unread.saturating_add(wanted) > capacity - options.min_free_bytes() {
            half.unread = self.find_socket(half.peer).as_ref().map_or(0, unread_bytes);
            self.set_role(inode, Role::Loopback(half));
        }
        Some(capacity.saturating_sub(half.unread))
    }

    /// Counts bytes that the kernel has taken from a socket.
    pub(super) fn loopback_sent(&mut self, inode: Inode, length: usize) {
        if let Role::Loopback(half) = self.role(inode) {
            self.set_role(inode, Role::Loopback(Loopback { unread: half.unread + length, ..half }));
            self.scheduler.activity.note(self.network.sockets[&inode].node);
            self.update_loopback(inode);
        }
    }

    /// Shows the owner of a socket whether it can send.
    pub(super) fn update_loopback(&mut self, inode: Inode) {
        let Some(room) = self.loopback_room(inode, 0) else { return };
        let (full, now) = (room < self.tcp_options(inode).min_free_bytes(), self.clock.now());
        self.set_full(inode, full);
        if let Role::Loopback(half) = self.role(inode)
            && full
            && half.accepted
            && half.recheck_at <= now
        {
            self.set_role(inode, Role::Loopback(Loopback { recheck_at: now + RECHECK_NS, ..half }));
            self.network.schedule(now + RECHECK_NS, NetworkEvent::LoopbackTimer(inode));
        }
    }

    pub(super) fn loopback_timer_fired(&mut self, inode: Inode, at: i64) {
        match self.role(inode) {
            Role::Backlogged(connect) if connect.retry_at == at => self.retry_connect(inode, connect),
            Role::Loopback(_) if self.find_socket(inode).is_some() => self.update_loopback(inode),
            _ => {}
        }
    }
}
