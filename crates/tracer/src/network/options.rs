//! Socket options. Those that would start a timer in the kernel or shrink its buffers never reach
//! it: the tracer stores them and applies them in virtual time.

use libc::{SOL_IP, SOL_IPV6, SOL_SOCKET, SOL_TCP, SOL_UDP};
use rustix::io::Errno;

use super::address::MULTICAST;
use super::sockets::{KernelState, Role, is_tcp, kernel_state};
use super::tcp::MSS;
use crate::legacy as kernel;
use crate::legacy::{CallResult, Outcome};
use crate::world::World;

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
        let outcome = match socket.options.set(level, name, value)? {
            true => Outcome::Return(0),
            false if (level, name) == (SOL_SOCKET, libc::SO_LINGER) => {
                socket.options.lingers = value != 0 && kernel::read_u32(tid, at + 4) != Some(0);
                Outcome::Run
            }
            false => return Ok(Outcome::Run),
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
            _ => match socket.options.get(level, name) {
                Some(field) => field.to_le_bytes().to_vec(),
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
