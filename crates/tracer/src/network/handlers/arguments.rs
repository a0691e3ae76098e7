//! Decodes the sockets and addresses among the arguments of a call.

use std::ffi::OsStr;
use std::net::SocketAddrV4;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;

use libc::socklen_t;
use rustix::fs::{FileType, OFlags, Stat};
use rustix::io::Errno;

use crate::data::RefusedAccess;
use crate::kernel::paths::read_proc_link;
use crate::kernel::{Memory, ThreadPath, file_id};
use crate::network::Network;
use crate::network::address::RawAddress;
use crate::network::real_socket::for_socket;
use crate::network::sockets::{Holder, SocketId};
use crate::syscall::Syscall;

/// A descriptor of the calling process.
pub(crate) fn holder(call: &Syscall, fd: u64) -> Holder {
    Holder { node: call.node, process: call.process, fd: fd as i32 }
}

/// A copy of a descriptor, if it is a socket that the network tracks.
pub(crate) fn tracked_socket(call: &Syscall, network: &Network, fd: u64) -> Option<(SocketId, OwnedFd)> {
    let file = call.copy_fd(fd as i32)?;
    let socket = SocketId::from_file(&file)?;
    network.sockets.get(socket)?;
    Some((socket, file))
}

pub(crate) fn read_address(memory: Memory, at: u64, length: socklen_t) -> RawAddress {
    if at == 0 || length as usize > size_of::<libc::sockaddr_storage>() {
        return RawAddress::default();
    }
    RawAddress(memory.read_bytes(at, length as usize).unwrap_or_default())
}

/// The file of the Unix socket that the thread finds at an address.
pub(crate) fn unix_socket_file(call: &Syscall, address: &RawAddress) -> Option<Stat> {
    let stat = unix_socket_path(call, address)?.stat(OFlags::empty())?;
    FileType::from_raw_mode(stat.st_mode).is_socket().then_some(stat)
}

pub(crate) fn unix_socket_folder(call: &Syscall, address: &RawAddress) -> Option<Stat> {
    rustix::fs::fstat(unix_socket_path(call, address)?.name()?.directory).ok()
}

fn unix_socket_path(call: &Syscall, address: &RawAddress) -> Option<ThreadPath> {
    let path = OsStr::from_bytes(address.path()?);
    let directory = read_proc_link(call.tid, format!("/proc/{}/cwd", call.tid))?;
    Some(ThreadPath { tid: call.tid, path: directory.join(path) })
}

/// Keeps Unix sockets from connecting two nodes, although the nodes share a file system, and from
/// leading out of the world.
pub(crate) fn check_unix_peer(call: &Syscall, network: &mut Network, address: &RawAddress) -> Result<(), Errno> {
    if network.outside.is_exempt(call.program) {
        return Ok(());
    }
    let Some(path) = address.path() else { return Ok(()) };
    // The kernel might find a socket that we do not, through a link in `/proc`.
    let file = unix_socket_path(call, address).and_then(|path| path.stat(OFlags::empty())).ok_or(Errno::NOENT)?;
    if !FileType::from_raw_mode(file.st_mode).is_socket() {
        return Ok(());
    }
    match network.unix_sockets.get(&file_id(&file)) {
        // Commands such as `ready` run on the clients' node in place of another.
        Some(_) if call.node == network.client_node => Ok(()),
        // As on a network file system. A container finds the socket of another only in a volume that they share.
        Some(owner) if *owner != call.node && call.credentials().is_none() => Err(Errno::CONNREFUSED),
        Some(_) => Ok(()),
        None if [Some(file), unix_socket_folder(call, address)]
            .iter()
            .flatten()
            .any(|it| network.outside.allows(it)) =>
        {
            Ok(())
        }
        None => {
            network.outside.add_recent(format!("unix:{}", String::from_utf8_lossy(path)));
            let real = unix_socket_path(call, address).and_then(|path| path.real_path());
            real.into_iter().for_each(|path| network.outside.refuse(RefusedAccess::Socket(path)));
            Err(Errno::CONNREFUSED)
        }
    }
}

/// The arguments in which `accept` and `getpeername` return an address.
pub(crate) struct AddressOutput {
    memory: Memory,
    at: u64,
    length_at: u64,
    room: socklen_t,
}

impl AddressOutput {
    /// Call before the kernel overwrites the length.
    pub fn read(call: &Syscall) -> AddressOutput {
        let [_, at, length_at, ..] = call.args;
        let memory = call.memory();
        AddressOutput { memory, at, length_at, room: memory.read(length_at).unwrap_or(0) }
    }

    pub fn write(&self, socket: &OwnedFd, address: SocketAddrV4) -> Result<(), Errno> {
        let RawAddress(bytes) = RawAddress::from_inet(for_socket(socket, address.into()));
        let fitting = bytes.len().min(self.room as usize);
        self.memory.write_bytes(self.at, &bytes[..fitting])?;
        self.memory.write(self.length_at, &(bytes.len() as socklen_t))
    }
}
