//! TCP within a node. The two sockets are connected directly, and the kernel delivers at once. The
//! tracer only limits the unread bytes, and retries a `connect` that has met a full backlog.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::fd::OwnedFd;

use log::debug;
use rustix::io::Errno;

use super::host::Unaccepted;
use super::listeners::Backlog;
use super::namespace::{Target, tcp_socket_for};
use super::real_socket::{connect_now, local_address, redirect, unread_bytes};
use super::sockets::{Role, SocketId};
use super::tcp::connect_timeout;
use super::{Network, NetworkEnv, NetworkEvent};
use crate::ids::NodeIndex;
use crate::process::Processes;
use crate::time::{MILLISECOND, SECOND};

/// How often a full buffer is checked, in case the tracer has missed a read.
const RECHECK_NS: i64 = 200 * MILLISECOND;

/// The sending half of a connection.
#[derive(Clone, Copy)]
pub(crate) struct Loopback {
    /// The socket at the other end, or the listener until that is accepted.
    pub peer: SocketId,
    accepted: bool,
    /// An upper bound on the bytes that the peer has not read.
    unread: usize,
    recheck_at: i64,
}

/// A `connect` whose SYN was ignored.
#[derive(Clone, Copy)]
pub(crate) struct LoopbackConnect {
    destination: SocketAddr,
    since: i64,
    retry_at: i64,
}

impl Loopback {
    fn role(peer: SocketId, accepted: bool) -> Role {
        Role::Loopback(Loopback { peer, accepted, unread: 0, recheck_at: 0 })
    }
}

impl Network {
    pub(super) fn connect_loopback(
        &mut self,
        env: &mut NetworkEnv,
        node: NodeIndex,
        socket: SocketId,
        file: &OwnedFd,
        to: SocketAddr,
    ) -> Result<(), Errno> {
        debug!("{node} connects to {to} through the kernel");
        let is_local = self.is_local(node, to.ip());
        let backlog = if is_local { self.choose_listener(env, node, to) } else { Backlog::Closed };
        let target = if backlog == Backlog::Full { Target::BlackHole.in_family_of(to) } else { to };
        let result = connect_now(file, target);
        if result == Err(Errno::INPROGRESS) {
            let connect = LoopbackConnect { destination: to, since: env.clock.now(), retry_at: 0 };
            self.follow_connect(env, socket, file, backlog, connect);
        }
        result
    }

    /// Connects a socket of assize to a port of a node, from the node itself.
    pub fn connect_for_caller(&mut self, env: &mut NetworkEnv, node: NodeIndex, port: u16) -> Result<OwnedFd, Errno> {
        let mut ips = vec![IpAddr::from(Ipv4Addr::LOCALHOST)];
        ips.extend(self.topology.interfaces(node).iter().map(|interface| IpAddr::from(interface.address.addr())));
        ips.push(Ipv6Addr::LOCALHOST.into());
        let is_open = |to: &SocketAddr| matches!(self.choose_listener(env, node, *to), Backlog::Open(_));
        let to = ips.into_iter().map(|ip| SocketAddr::new(ip, port)).find(is_open).ok_or(Errno::CONNREFUSED)?;
        let host = &mut self.hosts[node];
        host.namespace.enter()?;
        let socket = tcp_socket_for(to)?;
        host.bind_ephemeral(&socket, to.ip())?;
        // The handshake is complete when the first call returns.
        connect_now(&socket, to).or_else(|_| connect_now(&socket, to))?;
        env.activity.note(node);
        Ok(socket)
    }

    /// Records the result of a SYN.
    fn follow_connect(
        &mut self,
        env: &mut NetworkEnv,
        socket: SocketId,
        file: &OwnedFd,
        backlog: Backlog,
        connect: LoopbackConnect,
    ) {
        let node = self.sockets.node(socket);
        let now = env.clock.now();
        env.activity.note(node);
        let role = match backlog {
            Backlog::Closed => Role::Plain,
            Backlog::Open(listener) => {
                if let Some(address) = local_address(file) {
                    self.hosts[node].unaccepted.insert(address, Unaccepted::Loopback(socket));
                }
                Loopback::role(listener, false)
            }
            Backlog::Full => {
                // After 1, 3, 7, ... seconds.
                let doubled = now + (now - connect.since) + SECOND;
                let retry_at = doubled.min(connect.since + connect_timeout(&self.sockets.options(socket)));
                self.events.push(retry_at, NetworkEvent::LoopbackTimer(socket));
                Role::Backlogged(LoopbackConnect { retry_at, ..connect })
            }
        };
        self.sockets.begin_connection(socket, role, None);
    }

    fn retry_connect(&mut self, env: &mut NetworkEnv, socket: SocketId, connect: LoopbackConnect) {
        let Some(file) = self.sockets.find_connecting(socket, env.processes) else { return };
        if env.clock.now() >= connect.since + connect_timeout(&self.sockets.options(socket)) {
            self.fail_connect(env, socket, connect.destination);
            self.sockets.set_role(socket, Role::Plain);
            self.sockets.set_timed_out(socket, true);
            return;
        }
        let backlog = self.choose_listener(env, self.sockets.node(socket), connect.destination);
        if backlog != Backlog::Full {
            redirect(&file, connect.destination);
        }
        self.follow_connect(env, socket, &file, backlog, connect);
    }

    /// Joins an accepted socket to the one that has connected.
    pub(super) fn pair_loopback(&mut self, accepted: SocketId, client: SocketId) {
        self.sockets.set_role(accepted, Loopback::role(client, true));
        if let Role::Loopback(half) = self.sockets.role(client) {
            self.sockets.set_role(client, Role::Loopback(Loopback { peer: accepted, accepted: true, ..half }));
        }
    }

    /// The bytes that a socket may send. The peer is asked only if `wanted` might fill the buffers.
    pub(super) fn loopback_room(&mut self, socket: SocketId, wanted: usize, processes: &Processes) -> Option<usize> {
        let Role::Loopback(mut half) = self.sockets.role(socket) else { return None };
        let options = self.sockets.options(socket);
        let capacity = (options.send_buffer + self.sockets.options(half.peer).receive_buffer) as usize;
        if half.accepted && half.unread.saturating_add(wanted) > capacity - options.min_free_bytes() {
            half.unread = self.sockets.find(half.peer, processes).as_ref().map_or(0, unread_bytes);
            self.sockets.set_role(socket, Role::Loopback(half));
        }
        Some(capacity.saturating_sub(half.unread))
    }

    /// Counts bytes that the kernel has taken from a socket.
    pub(super) fn loopback_sent(&mut self, env: &mut NetworkEnv, socket: SocketId, length: usize) {
        if let Role::Loopback(half) = self.sockets.role(socket) {
            self.sockets.set_role(socket, Role::Loopback(Loopback { unread: half.unread + length, ..half }));
            env.activity.note(self.sockets.node(socket));
            self.update_loopback(env, socket);
        }
    }

    /// Shows the owner of a socket whether it can send.
    pub(super) fn update_loopback(&mut self, env: &mut NetworkEnv, socket: SocketId) {
        let Some(room) = self.loopback_room(socket, 0, env.processes) else { return };
        let full = room < self.sockets.options(socket).min_free_bytes();
        let now = env.clock.now();
        self.sockets.set_full(env, socket, full);
        if let Role::Loopback(half) = self.sockets.role(socket)
            && full
            && half.accepted
            && half.recheck_at <= now
        {
            self.sockets.set_role(socket, Role::Loopback(Loopback { recheck_at: now + RECHECK_NS, ..half }));
            self.events.push(now + RECHECK_NS, NetworkEvent::LoopbackTimer(socket));
        }
    }

    pub(super) fn loopback_timer_fired(&mut self, env: &mut NetworkEnv, socket: SocketId, at: i64) {
        match self.sockets.role(socket) {
            Role::Backlogged(connect) if connect.retry_at == at => self.retry_connect(env, socket, connect),
            Role::Loopback(_) if self.sockets.find(socket, env.processes).is_some() => {
                self.update_loopback(env, socket)
            }
            _ => {}
        }
    }
}
