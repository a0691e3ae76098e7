//! The options of a TCP socket that the tracer applies itself, in virtual time.

use std::ops::RangeInclusive;

use libc::{SOL_SOCKET, SOL_TCP};
use rustix::io::Errno;

/// The options of a TCP socket, in the units of socket(7) and tcp(7).
#[derive(Clone, Copy)]
pub(crate) struct TcpOptions {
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
    /// The value of an option; `None` if it is left to the kernel.
    pub fn get(mut self, level: i32, name: i32) -> Option<i32> {
        self.field(level, name).map(|(field, _)| *field)
    }

    /// Sets an option. Returns false if it is left to the kernel.
    pub fn set(&mut self, level: i32, name: i32, value: i32) -> Result<bool, Errno> {
        let Some((field, rule)) = self.field(level, name) else { return Ok(false) };
        *field = rule.apply(value)?;
        Ok(true)
    }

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
            Rule::Buffer(minimum) => {
                let requested = (value as u32).min(MAX_REQUESTED_BUFFER_BYTES) as i32;
                Ok((2 * requested).max(*minimum))
            }
            Rule::Within(range) if !range.contains(&value) => Err(Errno::INVAL),
            Rule::Within(_) | Rule::Any => Ok(value),
        }
    }
}
