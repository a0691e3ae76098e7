//! The calls that send and receive on a socket, and `shutdown`.

use fault::EventKind;
use rustix::event::PollFlags;
use rustix::io::Errno;
use rustix::net::SendFlags;

use super::arguments::{holder, tracked_socket};
use super::connect::accept;
use super::datagrams::send_datagrams;
use super::message::Message;
use super::outcomes::{pass_to_kernel, wait_until_writable};
use crate::arch::nr;
use crate::inspect::Observer;
use crate::kernel::is_ready;
use crate::network::endpoints::EndpointId;
use crate::network::real_socket::{is_blocking, is_udp};
use crate::network::sockets::{Role, SocketId};
use crate::network::tcp::Tcp;
use crate::network::{Network, NetworkEnv};
use crate::syscall::{CallResult, CopyArguments, Outcome, Syscall, Transfer, failure, stream_transfer};

/// Reports a send to another node. Returns true if the run stops before it.
pub(crate) fn stops_before_send(
    call: &Syscall,
    network: &Network,
    observer: &mut Observer,
    transfer: &Transfer,
) -> bool {
    transfer.writes && observer.stops_before(call, EventKind::Send, || receiver(network, transfer))
}

/// Whether a call sends on a TCP connection within its node.
pub(crate) fn is_local_send(network: &Network, transfer: &Transfer) -> bool {
    let role = || network.sockets.get(SocketId::from_stat(&transfer.stat)).map(|socket| socket.role);
    transfer.writes && matches!(role(), Some(Role::Loopback(_)))
}

/// The name of the node that a socket sends to; `None` within a node.
fn receiver(network: &Network, transfer: &Transfer) -> Option<String> {
    let Some(socket) = network.sockets.get(SocketId::from_stat(&transfer.stat)) else {
        return is_udp(&transfer.file).then(|| "datagram".into());
    };
    let peer = match socket.role {
        Role::Udp(peer) => peer,
        _ => socket.peer?,
    };
    let node = network.topology.node_with(*peer.ip())?;
    Some(crate::data::name(usize::from(node), usize::from(network.client_node)))
}

/// A call that reads or writes a socket, or accepts on it.
pub(crate) fn socket_transfer(
    call: &mut Syscall,
    network: &mut Network,
    env: &mut NetworkEnv,
    transfer: Transfer,
) -> CallResult {
    let [fd, ..] = call.args;
    let accepts = matches!(call.number, nr::SYS_accept | nr::SYS_accept4);
    match network.sockets.note_holder(SocketId::from_stat(&transfer.stat), holder(call, fd)) {
        Some(_) if accepts => accept(call, network, env, transfer),
        Some(Role::Udp(_)) | None if transfer.writes => send_datagrams(call, network, env, transfer),
        Some(_) if transfer.writes => send_stream(call, network, env, transfer),
        Some(_) => kernel_transfer(call, network, env, transfer),
        None => stream_transfer(call, env.clock, transfer),
    }
}

fn kernel_transfer(call: &mut Syscall, network: &mut Network, env: &mut NetworkEnv, transfer: Transfer) -> CallResult {
    let socket = SocketId::from_stat(&transfer.stat);
    pass_to_kernel(call, network, env, socket, |call, env| stream_transfer(call, env.clock, transfer))
}

fn send_stream(call: &mut Syscall, network: &mut Network, env: &mut NetworkEnv, transfer: Transfer) -> CallResult {
    let Some(message) = Message::read(call, 0) else { return stream_transfer(call, env.clock, transfer) };
    let earlier = call.transferred() as usize;
    let transferred = match send_rest(network, env, &transfer, &message, earlier) {
        Ok(length) => earlier + length,
        Err(_) if earlier > 0 => return Ok(Outcome::Return(message.report(earlier))),
        // The kernel knows the error, and whether it raises a signal.
        Err(Errno::PIPE) => return kernel_transfer(call, network, env, transfer),
        Err(error) => return Err(error),
    };
    let result = if transferred > 0 { message.report(transferred) } else { failure(Errno::AGAIN) };
    if transferred == message.length() || !transfer.is_blocking() {
        if transferred == 0 {
            call.note_idle();
        }
        return Ok(Outcome::Return(result));
    }
    call.pending().transferred = transferred as u64;
    Ok(wait_until_writable(call, env.clock, transfer.file, result))
}

/// Sends what fits of a message after its first `skip` bytes. `EPIPE` leaves the call to the kernel.
fn send_rest(
    network: &mut Network,
    env: &mut NetworkEnv,
    transfer: &Transfer,
    message: &Message,
    skip: usize,
) -> Result<usize, Errno> {
    let socket = SocketId::from_stat(&transfer.stat);
    let wanted = message.length().saturating_sub(skip);
    let room = network.send_room(socket, &transfer.file, wanted, env.processes).ok_or(Errno::PIPE)?;
    if wanted == 0 {
        return Err(Errno::PIPE);
    }
    if room == 0 {
        return Ok(0);
    }
    let bytes = message.bytes(skip, wanted.min(room))?;
    network.write_socket(env, socket, &transfer.file, &bytes, SendFlags::from_bits_retain(transfer.flags as u32))
}

/// `sendfile` and `splice`. `copy` handles the calls that do not write to a TCP connection.
pub(crate) fn splice(
    call: &mut Syscall,
    network: &mut Network,
    env: &mut NetworkEnv,
    copy: impl FnOnce(&mut Syscall, &mut NetworkEnv) -> CallResult,
) -> CallResult {
    let arguments = CopyArguments::decode(call);
    if let Some((socket, _)) = tracked_socket(call, network, arguments.source.fd) {
        return pass_to_kernel(call, network, env, socket, copy);
    }
    let Some((socket, file)) = tracked_socket(call, network, arguments.target.fd) else { return copy(call, env) };
    let Some(room) = network.send_room(socket, &file, arguments.length() as usize, env.processes) else {
        return pass_to_kernel(call, network, env, socket, copy);
    };
    // The kernel decides how to wait for an empty pipe.
    let source = call.copy_fd(arguments.source.fd as i32);
    if source.is_some_and(|source| is_ready(source, PollFlags::IN).is_empty()) {
        return copy(call, env);
    }
    if is_ready(&file, PollFlags::OUT).is_empty() {
        if !is_blocking(&file)? {
            return Err(Errno::AGAIN);
        }
        return Ok(wait_until_writable(call, env.clock, file, failure(Errno::AGAIN)));
    }
    let length = arguments.length().min(room as u64);
    let result = call.execute_as(arguments.with_length(length));
    let sent = result.unwrap_or(0).max(0);
    network.kernel_sent(env, socket, &file, sent as usize);
    Ok(result.into())
}

pub(crate) fn shutdown(call: &mut Syscall, network: &mut Network, env: &mut NetworkEnv) -> CallResult {
    let [fd, how, ..] = call.args;
    if how as i32 == libc::SHUT_RD {
        return Ok(Outcome::Run);
    }
    let Some(endpoint) = endpoint(call, network, fd) else { return Ok(Outcome::Run) };
    let result = call.execute();
    if result == Some(0) {
        network.note_shutdown(endpoint);
    }
    network.read_proxy(env, endpoint);
    Ok(result.into())
}

/// The `ioctl` that asks for the bytes in a send buffer.
pub(crate) fn send_queue(call: &mut Syscall, network: &Network) -> CallResult {
    let [fd, _, at, ..] = call.args;
    let Some(endpoint) = endpoint(call, network, fd) else { return Ok(Outcome::Run) };
    let queued = network.tcp(endpoint).map_or(0, Tcp::queued) as u32;
    call.note_idle();
    call.memory().write(at, &queued)?;
    Ok(Outcome::Return(0))
}

/// The endpoint of a descriptor that is connected to another node.
fn endpoint(call: &Syscall, network: &Network, fd: u64) -> Option<EndpointId> {
    let (socket, _) = tracked_socket(call, network, fd)?;
    match network.sockets.role(socket) {
        Role::Remote(id) => Some(id),
        _ => None,
    }
}
