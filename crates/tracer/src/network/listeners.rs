//! The listening sockets of a node, and which of them gets a connection.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::os::fd::OwnedFd;

use rustix::net::sockopt;

use super::NetworkEnv;
use super::address::or_localhost;
use super::real_socket::{KernelState, kernel_state, steer};
use super::sockets::{SocketId, Sockets};
use crate::process::Processes;

/// By port. Some may have been closed.
#[derive(Default)]
pub(crate) struct Listeners(BTreeMap<u16, Vec<Listener>>);

/// The state of the listen queue that a SYN reaches.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Backlog {
    Closed,
    Full,
    Open(SocketId),
}

#[derive(Clone, Copy)]
struct Listener {
    socket: SocketId,
    ip: IpAddr,
    /// It is bound to `::` and takes IPv4 too.
    dual_stack: bool,
}

/// How well a listener matches a destination. The kernel prefers the most specific, which is last.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    DualStack,
    Wildcard,
    Exact,
}

/// An open listener that matches a destination.
struct Candidate {
    socket: SocketId,
    file: OwnedFd,
    rank: Rank,
    full: bool,
}

impl Listeners {
    pub fn add(&mut self, socket: SocketId, file: &OwnedFd, address: SocketAddr) {
        let ip = address.ip();
        let dual_stack = ip.is_ipv6() && ip.is_unspecified() && sockopt::ipv6_v6only(file) == Ok(false);
        let listeners = self.0.entry(address.port()).or_default();
        if listeners.iter().all(|listener| listener.socket != socket) {
            listeners.push(Listener { socket, ip, dual_stack });
        }
    }

    /// Finds the listener for a connection, and makes the kernel choose the same.
    pub fn choose(&mut self, env: &mut NetworkEnv, sockets: &mut Sockets, destination: SocketAddr) -> Backlog {
        let mut group = self.candidates(sockets, destination, env.processes);
        let Some(best) = group.iter().map(|candidate| candidate.rank).max() else { return Backlog::Closed };
        group.retain(|candidate| candidate.rank == best);
        let is_shared = group.len() > 1;
        let member = if is_shared { env.rng.below(group.len() as u64) } else { 0 };
        let chosen = &group[member as usize];
        if chosen.full {
            return Backlog::Full;
        }
        if is_shared {
            steer(&chosen.file, member as u32);
        }
        Backlog::Open(chosen.socket)
    }

    /// Also forgets the listeners of the port that have been closed.
    fn candidates(&mut self, sockets: &mut Sockets, destination: SocketAddr, processes: &Processes) -> Vec<Candidate> {
        let mut candidates = Vec::new();
        for listener in self.0.remove(&destination.port()).unwrap_or_default() {
            let Some(file) = sockets.find(listener.socket, processes) else { continue };
            let KernelState::Listening { full } = kernel_state(&file) else { continue };
            self.0.entry(destination.port()).or_default().push(listener);
            if let Some(rank) = listener.rank(or_localhost(destination.ip())) {
                candidates.push(Candidate { socket: listener.socket, file, rank, full });
            }
        }
        candidates
    }
}

impl Listener {
    fn rank(&self, destination: IpAddr) -> Option<Rank> {
        match self.ip {
            ip if ip == destination => Some(Rank::Exact),
            ip if ip.is_unspecified() && ip.is_ipv4() == destination.is_ipv4() => Some(Rank::Wildcard),
            _ => self.dual_stack.then_some(Rank::DualStack),
        }
    }
}
