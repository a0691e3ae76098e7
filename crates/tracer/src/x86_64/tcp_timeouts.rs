//! Emulates TCP keepalive and `TCP_USER_TIMEOUT`, which decide how long a connection survives a
//! partition.
//!
//! A side that times out sees a connection reset instead of `ETIMEDOUT`, because the kernel only
//! produces that error in real time.

use std::os::fd::OwnedFd;
use std::time::Duration;

use rustix::net::sockopt;

use super::network::{Endpoint, RETRANSMIT_TIMEOUT_NS, TcpConnection};
use super::sockets::{local_address, remote_address};
use super::thread::NEVER;
use super::world::World;

/// The timeout and keepalive options of a socket.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SocketTimeouts {
    /// `TCP_USER_TIMEOUT`, in nanoseconds; 0: not set.
    pub timeout: i64,
    /// The keepalive settings, if enabled: idle time, probe interval and probe count.
    pub asks: Option<(i64, i64, i64)>,
}

impl SocketTimeouts {
    /// Those of a program's socket.
    pub fn of(socket: &OwnedFd) -> SocketTimeouts {
        let nanos = |span: Duration| span.as_nanos() as i64;
        let asks = || {
            let idle = nanos(sockopt::tcp_keepidle(socket).ok()?);
            let every = nanos(sockopt::tcp_keepintvl(socket).ok()?);
            Some((idle, every, i64::from(sockopt::tcp_keepcnt(socket).ok()?)))
        };
        SocketTimeouts {
            timeout: sockopt::tcp_user_timeout(socket).map_or(0, |millis| i64::from(millis) * 1_000_000),
            asks: asks().filter(|_| sockopt::socket_keepalive(socket).unwrap_or(false)),
        }
    }

    /// How long it waits for sent data to be acknowledged.
    pub fn give_up_after(&self) -> i64 {
        if self.timeout > 0 { self.timeout } else { RETRANSMIT_TIMEOUT_NS }
    }

    /// When an idle connection ends on which nothing arrives any more from `now` on. The last word
    /// was heard at `last`.
    fn silent(&self, last: i64, now: i64) -> Option<i64> {
        let (idle, every, most) = self.asks.filter(|(idle, every, _)| *idle > 0 && *every > 0)?;
        // All probes so far were answered.
        let heard = last + (now - last).max(0) / idle * idle;
        // With a user timeout, the probe count is ignored, but at least one probe is sent.
        let asked = if self.timeout > 0 { ((self.timeout - idle + every - 1) / every).max(1) } else { most };
        Some(heard + idle + asked * every)
    }
}

impl World {
    /// What the program has set on its end of a connection.
    pub(crate) fn socket_timeouts(&self, wire: usize, side: usize) -> SocketTimeouts {
        let Some(TcpConnection { ends, nodes, .. }) = &self.traffic.wires[wire] else {
            return SocketTimeouts::default();
        };
        let Endpoint::Socket(ours) = &ends[side] else { return SocketTimeouts::default() };
        self.socket_opposite(nodes[side], ours)
            .map_or_else(SocketTimeouts::default, |socket| SocketTimeouts::of(&socket))
    }

    /// The program's socket that is connected to a tracer socket. It is found by its addresses,
    /// which is slow but rarely needed.
    fn socket_opposite(&self, node: usize, ours: &OwnedFd) -> Option<OwnedFd> {
        let (here, there) = (local_address(ours)?, remote_address(ours)?);
        let mut processes: Vec<i32> = self
            .threads
            .iter()
            .filter(|thread| thread.node == node && thread.is_live())
            .map(|thread| thread.process)
            .collect();
        processes.sort_unstable();
        processes.dedup();
        let opposite = |process: i32| {
            let grabbed = self.open_fds(process).into_iter().filter_map(|fd| self.copy_fd(process, fd));
            { grabbed }.find(|socket| local_address(socket) == Some(there) && remote_address(socket) == Some(here))
        };
        processes.into_iter().find_map(opposite)
    }

    /// A link was cut or mended: idle connections over it may end after a while, or no longer do.
    pub(crate) fn watch_idle(&mut self, from: usize, to: usize) {
        let now = self.clock.now();
        let cut = self.is_cut(from, to) || self.is_cut(to, from);
        for place in 0..self.traffic.wires.len() {
            let between = |wire: &TcpConnection| wire.nodes == [from, to] || wire.nodes == [to, from];
            if !self.traffic.wires[place].as_ref().is_some_and(between) {
                continue;
            }
            let timeouts = [0, 1].map(|side| self.socket_timeouts(place, side));
            let Some(TcpConnection { ends, flows, .. }) = &mut self.traffic.wires[place] else { continue };
            let last = flows[0].last.max(flows[1].last).min(now);
            for side in 0..2 {
                let silent =
                    timeouts[side].silent(last, now).filter(|_| cut || matches!(ends[1 - side], Endpoint::Gone));
                flows[side].silent = silent.unwrap_or(0);
            }
        }
    }

    /// A side of a connection has nothing on its way. Says when it gives the connection up for want
    /// of an answer, and does.
    pub(crate) fn stay_idle(&mut self, wire: usize, side: usize, now: i64) -> i64 {
        let silent = self.traffic.wires[wire].as_ref().map_or(0, |wire| wire.flows[side].silent);
        match silent {
            0 => NEVER,
            at if at > now => at,
            _ => {
                self.give_up(wire, side);
                NEVER
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_idle_connection_ends_when_its_questions_are_not_answered() {
        let asks = SocketTimeouts { timeout: 0, asks: Some((10, 2, 3)) };
        assert_eq!(asks.silent(0, 5), Some(16));
        assert_eq!(asks.silent(0, 25), Some(36), "it asked at 10 and at 20, and was answered");
        assert_eq!(SocketTimeouts { timeout: 11, ..asks }.silent(0, 5), Some(12), "it asks once at least");
        assert_eq!(SocketTimeouts { timeout: 15, ..asks }.silent(0, 5), Some(16));
        assert_eq!(SocketTimeouts::default().silent(0, 5), None);
    }
}
