//! Socket options. Those that would start a timer in the kernel or shrink its buffers never reach
//! it: the tracer stores them and applies them in virtual time.

use std::ops::RangeInclusive;

use libc::{SOL_IP, SOL_IPV6, SOL_SOCKET, SOL_TCP, SOL_UDP};
use rustix::io::Errno;

use super::address::MULTICAST;
use super::sockets::{KernelState, Role, is_tcp, kernel_state};
use super::tcp::MSS;
use crate::legacy as kernel;
use crate::legacy::{CallResult, Outcome};
use crate::world::World;

/// The options of a TCP socket, in the units of socket(7) and tcp(7).
#[derive(Clone, Copy)]
pub struct TcpOptions {
    pub send_buffer: i32,
    pub receive_buffer: i32,
    pub keepalive: i32,
    pub keepalive_idle_s: i32,
    pub keepalive_interval_s: i32,
    pub keepalive_probes: i32,
    pub user_timeout_ms: i32,
    pub syn_retries: i32,
    pub cork: i32,
    pub defer_accept_s: i32,
    pub fin_timeout_s: i32,
    /// These two options are stored for `getsockopt`, and have no effect.
    unsent_limit: i32,
    window_clamp: i32,
    /// `SO_LINGER` is on, with a time above 0.
    pub lingers: bool,
    /// It had `SO_REUSEADDR` or `SO_REUSEPORT` when it began to listen.
    pub reuses_address: bool,
}

/// Linux grows buffers on demand, to a few megabytes. Here they have such a size from the start.
const DEFAULT_BUFFER_BYTES: i32 = 2 << 20;
/// The default of `net.core.wmem_max` and `rmem_max`.
const MAX_REQUESTED_BUFFER_BYTES: u32 = 212_992;

impl Default for TcpOptions {
    fn default() -> TcpOptions {
        TcpOptions {
            send_buffer: DEFAULT_BUFFER_BYTES,
            receive_buffer: DEFAULT_BUFFER_BYTES,
            keepalive: 0,
            keepalive_idle_s: 7200,
            keepalive_interval_s: 75,
            keepalive_probes: 9,
            user_timeout_ms: 0,
            syn_retries: 6,
            cork: 0,
            defer_accept_s: 0,
            fin_timeout_s: 60,
            unsent_limit: 0,
            window_clamp: 0,
            lingers: false,
            reuses_address: false,
        }
    }
}

/// How the kernel treats a new value of an option.
enum Rule {
    Flag,
    /// It is doubled, and raised to this minimum.
    Buffer(i32),
    Within(RangeInclusive<i32>),
    Any,
}

impl TcpOptions {
    fn field(&mut self, level: i32, name: i32) -> Option<(&mut i32, Rule)> {
        Some(match (level, name) {
            (SOL_SOCKET, libc::SO_SNDBUF) => (&mut self.send_buffer, Rule::Buffer(4608)),
            (SOL_SOCKET, libc::SO_RCVBUF) => (&mut self.receive_buffer, Rule::Buffer(2304)),
            (SOL_SOCKET, libc::SO_KEEPALIVE) => (&mut self.keepalive, Rule::Flag),
            (SOL_TCP, libc::TCP_KEEPIDLE) => (&mut self.keepalive_idle_s, Rule::Within(1..=32_767)),
            (SOL_TCP, libc::TCP_KEEPINTVL) => (&mut self.keepalive_interval_s, Rule::Within(1..=32_767)),
            (SOL_TCP, libc::TCP_KEEPCNT) => (&mut self.keepalive_probes, Rule::Within(1..=127)),
            (SOL_TCP, libc::TCP_USER_TIMEOUT) => (&mut self.user_timeout_ms, Rule::Within(0..=i32::MAX)),
            (SOL_TCP, libc::TCP_SYNCNT) => (&mut self.syn_retries, Rule::Within(1..=127)),
            (SOL_TCP, libc::TCP_CORK) => (&mut self.cork, Rule::Flag),
            (SOL_TCP, libc::TCP_DEFER_ACCEPT) => (&mut self.defer_accept_s, Rule::Any),
            (SOL_TCP, libc::TCP_LINGER2) => (&mut self.fin_timeout_s, Rule::Any),
            (SOL_TCP, libc::TCP_NOTSENT_LOWAT) => (&mut self.unsent_limit, Rule::Any),
            (SOL_TCP, libc::TCP_WINDOW_CLAMP) => (&mut self.window_clamp, Rule::Any),
            _ => return None,
        })
    }

    /// The free bytes below which a socket does not poll as writable.
    pub fn min_free_bytes(&self) -> usize {
        self.send_buffer as usize / 3
    }
}

impl Rule {
    fn apply(&self, value: i32) -> Result<i32, Errno> {
        match self {
            Rule::Flag => Ok(i32::from(value != 0)),
            Rule::Buffer(minimum) => Ok((2 * (value as u32).min(MAX_REQUESTED_BUFFER_BYTES) as i32).max(*minimum)),
            Rule::Within(range) if !range.contains(&value) => Err(Errno::INVAL),
            Rule::Within(_) | Rule::Any => Ok(value),
        }
    }
}

impl World {
    pub(crate) fn setsockopt(&mut self, index: usize) -> CallResult {
        let thread = &self.processes[index];
        let (tid, [fd, level, name, at, length, _]) = (thread.tid, thread.arguments());
        let Some(file) = thread.copy_fd(fd as i32) else { return Ok(Outcome::Run) };
        let (level, name) = (level as i32, name as i32);
        match (level, name) {
            // Programs already handle the absence of these options on older kernels.
            (SOL_SOCKET, libc::SO_ZEROCOPY) | (SOL_UDP, libc::UDP_SEGMENT) => return Err(Errno::NOPROTOOPT),
            (SOL_TCP, libc::TCP_CONGESTION) | (SOL_SOCKET, libc::SO_MAX_PACING_RATE) if is_tcp(&file) => {
                self.note_unmodelled(index, "TCP congestion control or pacing, which is ignored");
                return Ok(Outcome::Return(0));
            }
            (SOL_SOCKET, libc::SO_TIMESTAMP | libc::SO_TIMESTAMPNS | libc::SO_TIMESTAMPING) => {
                self.note_unmodelled(index, "timestamps of packets, which show the real time");
            }
            (SOL_IP, libc::IP_ADD_MEMBERSHIP | libc::IP_ADD_SOURCE_MEMBERSHIP)
            | (SOL_IPV6, libc::IPV6_ADD_MEMBERSHIP)
            | (SOL_IP | SOL_IPV6, libc::MCAST_JOIN_GROUP) => self.note_unmodelled(index, MULTICAST),
            _ => {}
        }
        if !is_tcp(&file) || (length as i32) < 4 {
            return Ok(Outcome::Run);
        }
        let Some((inode, socket)) = self.track_socket(index, fd as i32, &file) else { return Ok(Outcome::Run) };
        let value = kernel::read_u32(tid, at).ok_or(Errno::FAULT)? as i32;
        let outcome = match socket.options.field(level, name) {
            Some((field, rule)) => {
                *field = rule.apply(value)?;
                Outcome::Return(0)
            }
            None if (level, name) == (SOL_SOCKET, libc::SO_LINGER) => {
                socket.options.lingers = value != 0 && kernel::read_u32(tid, at + 4) != Some(0);
                Outcome::Run
            }
            None => return Ok(Outcome::Run),
        };
        match (socket.options, socket.role) {
            (options, Role::Remote(id)) => self.with_tcp(id, |tcp| tcp.options = options),
            _ => self.update_loopback(inode),
        }
        Ok(outcome)
    }

    pub(crate) fn getsockopt(&mut self, index: usize) -> CallResult {
        let thread = &self.processes[index];
        let (tid, [fd, level, name, at, length_at, _]) = (thread.tid, thread.arguments());
        let (level, name) = (level as i32, name as i32);
        if (level, name) == (SOL_UDP, libc::UDP_SEGMENT) {
            return Err(Errno::NOPROTOOPT);
        }
        let Some(file) = thread.copy_fd(fd as i32).filter(is_tcp) else { return Ok(Outcome::Run) };
        let round_trip_us = (self.options.latency.0 + self.options.latency.1).as_micros() as u32;
        let Some((_, socket)) = self.track_socket(index, fd as i32, &file) else { return Ok(Outcome::Run) };
        let value = match (level, name) {
            (SOL_SOCKET, libc::SO_ERROR) if std::mem::take(&mut socket.timed_out) => {
                let _ = rustix::net::sockopt::socket_error(&file);
                libc::ETIMEDOUT.to_le_bytes().to_vec()
            }
            (SOL_TCP, libc::TCP_INFO) => tcp_info(&file, round_trip_us)?,
            _ => match socket.options.field(level, name) {
                Some((field, _)) => field.to_le_bytes().to_vec(),
                None => return Ok(Outcome::Run),
            },
        };
        let room = kernel::read_u32(tid, length_at).ok_or(Errno::FAULT)? as i32;
        let length = usize::try_from(room).map_err(|_| Errno::INVAL)?.min(value.len());
        let written =
            kernel::write(tid, at, &value[..length]) && kernel::write(tid, length_at, &(length as u32).to_le_bytes());
        written.then_some(Outcome::Return(0)).ok_or(Errno::FAULT)
    }
}

/// A `struct tcp_info` with the true state and accept queue. The kernel's times and counters are
/// replaced by constants.
fn tcp_info(socket: &std::os::fd::OwnedFd, round_trip_us: u32) -> Result<Vec<u8>, Errno> {
    const WORDS: usize = 58;
    let (mut real, mut info) = ([[0; 4]; 8], [0; WORDS]);
    kernel::get_socket_option(socket, SOL_TCP, libc::TCP_INFO, real.as_flattened_mut())?;
    info[0] = u32::from(real[0][0]);
    if matches!(kernel_state(socket), KernelState::Listening { .. }) {
        (info[6], info[7]) = (u32::from_le_bytes(real[6]), u32::from_le_bytes(real[7]));
    }
    // `tcpi_rto`, `tcpi_snd_mss`, `tcpi_rcv_mss`, `tcpi_pmtu`, `tcpi_rtt` and `tcpi_snd_cwnd`
    let constants = [(2, 200_000), (4, MSS as u32), (5, MSS as u32), (15, 1500), (17, round_trip_us), (20, 10)];
    constants.into_iter().for_each(|(word, value)| info[word] = value);
    Ok(info.into_iter().flat_map(u32::to_le_bytes).collect())
}
