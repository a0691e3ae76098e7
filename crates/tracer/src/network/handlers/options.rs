//! Socket options. Those that would start a timer in the kernel or shrink its buffers never reach
//! it: the tracer stores them and applies them in virtual time.

use std::mem::offset_of;
use std::os::fd::OwnedFd;
use std::time::Duration;

use libc::{SOL_IP, SOL_IPV6, SOL_SOCKET, SOL_TCP, SOL_UDP};
use rustix::io::Errno;

use super::arguments::holder;
use crate::kernel::Plain;
use crate::network::real_socket::{KernelState, TcpInfo, is_tcp};
use crate::network::routes::MULTICAST;
use crate::network::tcp::MSS;
use crate::network::{Network, NetworkEnv};
use crate::process::Processes;
use crate::syscall::{CallResult, Outcome, Syscall};

pub(crate) fn setsockopt(call: &mut Syscall, network: &mut Network, env: &mut NetworkEnv) -> CallResult {
    let [fd, level, name, ..] = call.args;
    let Some(file) = call.copy_fd(fd as i32) else { return Ok(Outcome::Run) };
    match (level as i32, name as i32) {
        // Programs already handle the absence of these options on older kernels.
        (SOL_SOCKET, libc::SO_ZEROCOPY) | (SOL_UDP, libc::UDP_SEGMENT) => return Err(Errno::NOPROTOOPT),
        (SOL_TCP, libc::TCP_CONGESTION) | (SOL_SOCKET, libc::SO_MAX_PACING_RATE) if is_tcp(&file) => {
            call.note_unmodelled("TCP congestion control or pacing, which is ignored");
            return Ok(Outcome::Return(0));
        }
        (SOL_SOCKET, libc::SO_TIMESTAMP | libc::SO_TIMESTAMPNS | libc::SO_TIMESTAMPING) => {
            call.note_unmodelled("timestamps of packets, which show the real time");
        }
        (SOL_IP, libc::IP_ADD_MEMBERSHIP | libc::IP_ADD_SOURCE_MEMBERSHIP)
        | (SOL_IPV6, libc::IPV6_ADD_MEMBERSHIP)
        | (SOL_IP | SOL_IPV6, libc::MCAST_JOIN_GROUP) => call.note_unmodelled(MULTICAST),
        _ => {}
    }
    if is_tcp(&file) { set_tcp_option(call, network, env, &file) } else { Ok(Outcome::Run) }
}

fn set_tcp_option(call: &Syscall, network: &mut Network, env: &mut NetworkEnv, file: &OwnedFd) -> CallResult {
    let [fd, level, name, at, length, _] = call.args;
    if (length as i32) < size_of::<i32>() as i32 {
        return Ok(Outcome::Run);
    }
    let socket = network.sockets.track(holder(call, fd), file, env.processes)?;
    let value: i32 = call.memory().read(at)?;
    let mut options = network.sockets.options(socket);
    if options.set(level as i32, name as i32, value)? {
        network.set_options(env, socket, options);
        return Ok(Outcome::Return(0));
    }
    if level as i32 == SOL_SOCKET && name as i32 == libc::SO_LINGER {
        let seconds = call.memory().read::<i32>(at + offset_of!(libc::linger, l_linger) as u64);
        options.lingers = value != 0 && seconds != Ok(0);
        network.set_options(env, socket, options);
    }
    Ok(Outcome::Run)
}

pub(crate) fn getsockopt(call: &Syscall, network: &mut Network, processes: &Processes) -> CallResult {
    let [fd, level, name, ..] = call.args;
    let option = (level as i32, name as i32);
    if option == (SOL_UDP, libc::UDP_SEGMENT) {
        return Err(Errno::NOPROTOOPT);
    }
    let Some(file) = call.copy_fd(fd as i32).filter(is_tcp) else { return Ok(Outcome::Run) };
    let socket = network.sockets.track(holder(call, fd), &file, processes)?;
    match option {
        (SOL_SOCKET, libc::SO_ERROR) if network.sockets.take_timed_out(socket) => {
            // This clears the kernel's own error.
            let _ = rustix::net::sockopt::socket_error(&file);
            return_option(call, libc::ETIMEDOUT.as_bytes())
        }
        (SOL_TCP, libc::TCP_INFO) => {
            let info = virtual_info(&TcpInfo::read(&file)?, network.links.usual_round_trip());
            return_option(call, info.as_bytes())
        }
        (level, name) => match network.sockets.options(socket).get(level, name) {
            Some(value) => return_option(call, value.as_bytes()),
            None => Ok(Outcome::Run),
        },
    }
}

/// Ends a `getsockopt` with as much of a value as the program has room for.
fn return_option(call: &Syscall, value: &[u8]) -> CallResult {
    let [_, _, _, at, length_at, _] = call.args;
    let memory = call.memory();
    let room = usize::try_from(memory.read::<i32>(length_at)?).map_err(|_| Errno::INVAL)?;
    let length = room.min(value.len());
    memory.write_bytes(at, &value[..length])?;
    memory.write(length_at, &(length as libc::socklen_t))?;
    Ok(Outcome::Return(0))
}

/// Keeps the true state and accept queue. The kernel's times and counters are replaced by constants.
fn virtual_info(real: &TcpInfo, round_trip: Duration) -> TcpInfo {
    let mut info = TcpInfo::zeroed();
    info.state = real.state;
    if matches!(real.kernel_state(), KernelState::Listening { .. }) {
        info.unacked = real.unacked;
        info.sacked = real.sacked;
    }
    info.rto = 200_000;
    info.snd_mss = MSS as u32;
    info.rcv_mss = MSS as u32;
    info.pmtu = 1500;
    info.rtt = round_trip.as_micros() as u32;
    info.snd_cwnd = 10;
    info
}
