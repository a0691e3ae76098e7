//! `socket`, `bind` and `listen`.

use rustix::fs::Stat;
use rustix::net::sockopt;

use super::arguments::{holder, read_address, unix_socket_file, unix_socket_folder};
use crate::kernel::file_id;
use crate::network::Network;
use crate::network::dns::DNS_PORT;
use crate::network::real_socket::{for_socket, is_tcp, is_udp, steer};
use crate::process::Processes;
use crate::syscall::{CallResult, Outcome, Syscall};

/// The argument of `socket` that names the protocol.
const PROTOCOL: usize = 2;

/// Multipath TCP falls back to plain TCP if the peer does not speak it, and here none does.
pub(crate) fn multipath_socket(call: &mut Syscall) -> CallResult {
    let plain = call.request().with_argument(PROTOCOL, libc::IPPROTO_TCP as u64);
    Ok(call.execute_as(plain).into())
}

/// `on_new_file` gets the file that the bind of a Unix socket has created, and its folder.
pub(crate) fn bind(
    call: &mut Syscall,
    network: &mut Network,
    now: i64,
    on_new_file: impl FnOnce(&Stat, &Stat),
) -> CallResult {
    let [fd, at, length, ..] = call.args;
    let address = read_address(call.memory(), at, length as u32);
    if address.path().is_some() {
        let result = call.execute();
        if result == Some(0)
            && let Some(file) = unix_socket_file(call, &address)
        {
            network.bind_unix_socket(call.node, file_id(&file));
            if let Some(folder) = unix_socket_folder(call, &address) {
                on_new_file(&file, &folder);
            }
        }
        return Ok(result.into());
    }
    let Some(address) = address.inet() else { return Ok(Outcome::Run) };
    let Some(file) = call.copy_fd(fd as i32) else { return Ok(Outcome::Run) };
    let address = for_socket(&file, address);
    if address.port() == 0 {
        network.hosts[call.node].bind_ephemeral(&file, address.ip())?;
        return Ok(Outcome::Return(0));
    }
    if address.port() == DNS_PORT && is_udp(&file) && network.hosts[call.node].name_server.is_some() {
        // Docker's name server leaves the port free. Ours shares it, and still gets its own queries.
        sockopt::set_socket_reuseaddr(&file, true)?;
    }
    if is_udp(&file) && sockopt::socket_reuseport(&file) == Ok(true) {
        let result = call.execute();
        steer(&file, 0);
        return Ok(result.into());
    }
    if is_tcp(&file) {
        network.check_bind(call.node, &file, address, now)?;
    }
    Ok(Outcome::Run)
}

pub(crate) fn listen(call: &Syscall, network: &mut Network, processes: &Processes) -> CallResult {
    let [fd, backlog, ..] = call.args;
    let Some(file) = call.copy_fd(fd as i32).filter(is_tcp) else { return Ok(Outcome::Run) };
    network.listen(holder(call, fd), &file, backlog as i32, processes)?;
    Ok(Outcome::Return(0))
}
