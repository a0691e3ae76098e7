//! `connect`, `accept` and `getpeername`.

use std::net::SocketAddr;
use std::os::fd::OwnedFd;

use rustix::event::PollFlags;
use rustix::io::Errno;

use super::arguments::{AddressOutput, check_unix_peer, holder, read_address, tracked_socket};
use super::outcomes::{finish, report_timeout, wait_until_writable};
use crate::kernel::is_ready;
use crate::network::real_socket::{KernelState, connect_now, is_blocking, is_tcp, is_udp, kernel_state};
use crate::network::sockets::SocketId;
use crate::network::{Network, NetworkEnv};
use crate::syscall::{CallResult, Outcome, Syscall, Transfer, failure, opaque_call, stream_transfer};

pub(crate) fn connect(call: &mut Syscall, network: &mut Network, env: &mut NetworkEnv) -> CallResult {
    let [fd, at, length, ..] = call.args;
    let address = read_address(call.memory(), at, length as u32);
    let Some(file) = call.copy_fd(fd as i32) else { return Ok(Outcome::Run) };
    match address.inet() {
        Some(to) if is_tcp(&file) => return connect_tcp(call, network, env, file, to),
        Some(to) if is_udp(&file) => {
            network.connect_udp(env, holder(call, fd), &file, to)?;
            return Ok(Outcome::Return(0));
        }
        None if address.family() == Some(libc::AF_UNSPEC) => {
            if let Some(socket) = SocketId::from_file(&file) {
                network.disconnect(env, socket);
            }
        }
        _ => check_unix_peer(call, network, &address)?,
    }
    opaque_call(call, env.clock)
}

fn connect_tcp(
    call: &mut Syscall,
    network: &mut Network,
    env: &mut NetworkEnv,
    file: OwnedFd,
    to: SocketAddr,
) -> CallResult {
    let [fd, ..] = call.args;
    let socket = network.sockets.track(holder(call, fd), &file, env.processes)?;
    let blocks = is_blocking(&file)?;
    // With the socket in any other state, the kernel ignores the address.
    let mut result = match kernel_state(&file) {
        KernelState::Closed => network.start_connect(env, call.node, socket, &file, to),
        _ => connect_now(&file, to),
    };
    if blocks && result == Err(Errno::INPROGRESS) {
        result = connect_now(&file, to);
    }
    Ok(match result {
        Ok(()) => Outcome::Return(0),
        Err(Errno::ALREADY) if blocks => wait_until_writable(call, env.clock, file, failure(Errno::INPROGRESS)),
        Err(error) => Outcome::Return(report_timeout(network, socket, failure(error))),
    })
}

/// `accept` and `accept4` on a TCP socket.
pub(crate) fn accept(call: &mut Syscall, network: &mut Network, env: &NetworkEnv, transfer: Transfer) -> CallResult {
    let has_connection = is_ready(&transfer.file, PollFlags::IN).contains(PollFlags::IN);
    if !has_connection && transfer.is_blocking() {
        return stream_transfer(call, env.clock, transfer);
    }
    let listener = SocketId::from_stat(&transfer.stat);
    let output = AddressOutput::read(call);
    let outcome = stream_transfer(call, env.clock, transfer)?;
    let outcome = finish(call, outcome);
    if let Outcome::Return(fd @ 0..) = outcome
        && let Some(file) = call.copy_fd(fd as i32)
        && let Some(peer) = network.adopt_accepted(listener, holder(call, fd as u64), &file, env.processes)
    {
        // The program need not ask for the address.
        let _ = output.write(&file, peer);
    }
    Ok(outcome)
}

/// Shows the true peer in place of the proxy.
pub(crate) fn getpeername(call: &Syscall, network: &Network) -> CallResult {
    let [fd, ..] = call.args;
    let Some((socket, file)) = tracked_socket(call, network, fd) else { return Ok(Outcome::Run) };
    let Some(peer) = network.sockets.get(socket).and_then(|socket| socket.peer) else { return Ok(Outcome::Run) };
    // The kernel knows whether it is still connected.
    rustix::net::getpeername(&file)?;
    AddressOutput::read(call).write(&file, peer)?;
    Ok(Outcome::Return(0))
}
