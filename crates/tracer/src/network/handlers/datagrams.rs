//! Sends on any socket but a TCP connection.

use std::net::SocketAddrV4;

use rustix::io::Errno;
use rustix::net::sockopt;

use super::arguments::check_unix_peer;
use super::message::Message;
use crate::network::sockets::SocketId;
use crate::network::udp::MAX_PAYLOAD_BYTES;
use crate::network::{Network, NetworkEnv};
use crate::syscall::{CallResult, Outcome, Syscall, Transfer, stream_transfer};

/// The argument of `sendmmsg` that counts its messages.
const BATCH_COUNT: usize = 2;

/// A batch ends at the first switch between datagrams for other nodes and messages that the kernel
/// delivers.
pub(crate) fn send_datagrams(
    call: &mut Syscall,
    network: &mut Network,
    env: &mut NetworkEnv,
    transfer: Transfer,
) -> CallResult {
    let socket = SocketId::from_stat(&transfer.stat);
    let mut result = None;
    let mut for_kernel = 0;
    for position in 0.. {
        let Some(message) = Message::read(call, position) else { break };
        check_unix_peer(call, network, &message.address)?;
        match network.remote_destination(env, call.node, socket, &transfer.file, message.address.inet())? {
            None if result.is_some() => break,
            None => for_kernel += 1,
            Some(_) if for_kernel > 0 => {
                let shortened = call.request().with_argument(BATCH_COUNT, for_kernel);
                return Ok(call.execute_as(shortened).into());
            }
            Some(to) => match send_datagram(call, network, env, &transfer, &message, to) {
                Ok(()) => *result.get_or_insert(0) += message.report(message.length()),
                Err(_) if result.is_some() => break,
                Err(error) => return Err(error),
            },
        }
    }
    network.hosts[call.node].expect_query();
    match result {
        Some(result) => Ok(Outcome::Return(result)),
        None => stream_transfer(call, env.clock, transfer),
    }
}

fn send_datagram(
    call: &mut Syscall,
    network: &mut Network,
    env: &mut NetworkEnv,
    transfer: &Transfer,
    message: &Message,
    to: SocketAddrV4,
) -> Result<(), Errno> {
    let local = network.hosts[call.node].ensure_bound(&transfer.file)?;
    if message.length() > MAX_PAYLOAD_BYTES {
        return Err(Errno::MSGSIZE);
    }
    if local.ip().is_loopback() || to.port() == 0 {
        return Err(Errno::INVAL);
    }
    if transfer.flags & libc::MSG_MORE != 0 {
        call.note_unmodelled("`MSG_MORE` on UDP, where each send is a datagram of its own");
    }
    // An ICMP error for an earlier datagram.
    sockopt::socket_error(&transfer.file)??;
    let payload = message.bytes(0, message.length())?;
    // Any other datagram vanishes.
    if let Some(addresses) = network.addresses_to_peer(call.node, local, to) {
        network.send_udp(env, addresses, &payload);
    }
    Ok(())
}
