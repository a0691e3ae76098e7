//! `bind` and `listen`: ephemeral ports that repeat, `TIME_WAIT`, and the listeners of each node.

use std::net::{IpAddr, SocketAddr};
use std::ops::RangeInclusive;
use std::os::fd::OwnedFd;

use rustix::io::Errno;
use rustix::net::{self, sockopt};

use super::address::{RawAddress, for_socket, local_address, or_localhost};
use super::endpoints::Endpoint;
use super::sockets::{Inode, KernelState, is_tcp, is_udp, kernel_state, set_writable, steer};
use crate::legacy::SECOND;
use crate::legacy::{CallResult, Outcome};
use crate::world::World;

const EPHEMERAL_PORTS: RangeInclusive<u16> = 32_768..=60_999;
const TIME_WAIT_NS: i64 = 60 * SECOND;

#[derive(Clone, Copy)]
pub struct Listener {
    inode: Inode,
    ip: IpAddr,
    /// It is bound to `::` and takes IPv4 too.
    dual_stack: bool,
}

impl Listener {
    /// How well it matches a destination; the kernel prefers the most specific listener.
    fn rank(&self, destination: IpAddr) -> Option<u8> {
        match self.ip {
            ip if ip == destination => Some(2),
            ip if ip.is_unspecified() && ip.is_ipv4() == destination.is_ipv4() => Some(1),
            _ => self.dual_stack.then_some(0),
        }
    }
}

/// The state of the listen queue that a SYN reaches.
pub enum Backlog {
    Closed,
    Full,
    Open(Inode),
}

/// A port on which a server has closed a connection before its client did.
#[derive(Clone, Copy)]
pub struct TimeWait {
    until: i64,
    reusable: bool,
}

impl World {
    pub(crate) fn bind_call(&mut self, index: usize) -> CallResult {
        let thread = &self.processes[index];
        let (node, [fd, at, length, ..]) = (thread.node, thread.arguments());
        let address = RawAddress::read(thread.tid, at, length);
        if let Some(path) = address.path() {
            return self.bind_unix(index, path);
        }
        let (Some(address), Some(file)) = (address.inet(), thread.copy_fd(fd as i32)) else { return Ok(Outcome::Run) };
        let address = for_socket(&file, address);
        if address.port() == 0 {
            return self.bind_ephemeral(node, &file, address.ip()).map(|_| Outcome::Return(0));
        }
        if is_udp(&file) && sockopt::socket_reuseport(&file) == Ok(true) {
            let result = self.execute(index);
            steer(&file, 0);
            return Ok(result.into());
        }
        let in_use = is_tcp(&file) && self.has_closing_connection(node, address, reuses_address(&file));
        if in_use { Err(Errno::ADDRINUSE) } else { Ok(Outcome::Run) }
    }

    pub(crate) fn listen_call(&mut self, index: usize) -> CallResult {
        let thread = &self.processes[index];
        let (node, [fd, backlog, ..]) = (thread.node, thread.arguments());
        let Some(file) = thread.copy_fd(fd as i32).filter(is_tcp) else { return Ok(Outcome::Run) };
        let address = self.ensure_bound(node, &file)?;
        net::listen(&file, backlog as i32)?;
        // Accepted sockets inherit this.
        set_writable(&file, true);
        let (inode, socket) = self.track_socket(index, fd as i32, &file).ok_or(Errno::NOTSOCK)?;
        socket.options.reuses_address = reuses_address(&file);
        let dual_stack = address.is_ipv6() && address.ip().is_unspecified() && sockopt::ipv6_v6only(&file) == Ok(false);
        let listeners = self.network.hosts[node].listeners.entry(address.port()).or_default();
        if listeners.iter().all(|listener| listener.inode != inode) {
            listeners.push(Listener { inode, ip: address.ip(), dual_stack });
        }
        Ok(Outcome::Return(0))
    }

    /// Binds an IP socket that has no port yet, because the kernel would draw one at random.
    pub(super) fn ensure_bound(&mut self, node: usize, socket: &OwnedFd) -> Result<SocketAddr, Errno> {
        let address = local_address(socket).ok_or(Errno::AFNOSUPPORT)?;
        match address.port() {
            0 => Ok(SocketAddr::new(address.ip(), self.bind_ephemeral(node, socket, address.ip())?)),
            _ => Ok(address),
        }
    }

    fn bind_ephemeral(&mut self, node: usize, socket: &OwnedFd, ip: IpAddr) -> Result<u16, Errno> {
        for _ in EPHEMERAL_PORTS {
            let port = self.next_port(node);
            match net::bind(socket, &for_socket(socket, SocketAddr::new(ip, port))) {
                Err(Errno::ADDRINUSE) => {}
                result => return result.map(|()| port),
            }
        }
        Err(Errno::ADDRINUSE)
    }

    pub(super) fn next_port(&mut self, node: usize) -> u16 {
        let port = &mut self.network.hosts[node].last_port;
        *port = if *port < *EPHEMERAL_PORTS.end() { *port + 1 } else { *EPHEMERAL_PORTS.start() };
        *port
    }

    /// Finds the listener for a connection, and makes the kernel choose the same.
    pub(super) fn choose_listener(&mut self, node: usize, destination: SocketAddr) -> Backlog {
        let (ip, port) = (or_localhost(destination.ip()), destination.port());
        let mut live = Vec::new();
        for listener in self.network.hosts[node].listeners.remove(&port).unwrap_or_default() {
            if let Some(file) = self.find_socket(listener.inode)
                && let KernelState::Listening { full } = kernel_state(&file)
            {
                self.network.hosts[node].listeners.entry(port).or_default().push(listener);
                live.extend(listener.rank(ip).map(|rank| (rank, listener.inode, file, full)));
            }
        }
        let best = live.iter().map(|(rank, ..)| *rank).max();
        live.retain(|(rank, ..)| Some(*rank) == best);
        let member = if live.len() > 1 { self.rng.below(live.len() as u64) as usize } else { 0 };
        match live.get(member) {
            None => Backlog::Closed,
            Some((.., true)) => Backlog::Full,
            Some((_, inode, file, false)) => {
                if live.len() > 1 {
                    steer(file, member as u32);
                }
                Backlog::Open(*inode)
            }
        }
    }

    pub(super) fn enter_time_wait(&mut self, endpoint: &Endpoint) {
        let wait = TimeWait { until: self.clock.now() + TIME_WAIT_NS, reusable: endpoint.tcp.options.reuses_address };
        self.network.hosts[endpoint.node].time_wait.insert(endpoint.local.port(), wait);
    }

    /// Whether a closing connection that exists only in the tracer prevents this bind.
    fn has_closing_connection(&self, node: usize, address: SocketAddr, reuses: bool) -> bool {
        let (ip, node_address) = (address.ip().to_canonical(), crate::address(node, address.port()));
        let time_wait = self.network.hosts[node].time_wait.get(&address.port());
        let time_wait = time_wait.filter(|wait| wait.until > self.clock.now()).map(|wait| wait.reusable);
        let orphans = self
            .network
            .endpoints
            .iter()
            .filter(|(id, it)| id.is_passive() && it.tcp.is_orphaned() && it.local == node_address);
        let mut holders = orphans.map(|(_, orphan)| orphan.tcp.options.reuses_address).chain(time_wait);
        (ip.is_unspecified() || ip == *node_address.ip()) && holders.any(|reusable| !(reusable && reuses))
    }
}

fn reuses_address(socket: &OwnedFd) -> bool {
    sockopt::socket_reuseaddr(socket) == Ok(true) || sockopt::socket_reuseport(socket) == Ok(true)
}
