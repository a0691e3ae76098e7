//! What the tracer knows about the programs' IP sockets.
//!
//! It must not keep their descriptors open, or closing them would have no effect. It remembers
//! where it last saw each socket, and searches the node's processes if it is no longer there.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddrV4;
use std::os::fd::OwnedFd;

use rustix::fs::FileType;
use rustix::net::{ipproto, sockopt};

use super::endpoints::EndpointId;
use super::loopback::{Loopback, LoopbackConnect};
use super::tcp::TcpOptions;
use crate::legacy as kernel;
use crate::world::World;

/// Identifies a socket across `dup` and `fork`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Inode(pub u64);

pub struct Socket {
    pub node: usize,
    /// A process that had it open, and the descriptor. `None` after a search has failed.
    pub holder: Option<(i32, i32)>,
    pub role: Role,
    pub options: TcpOptions,
    /// Its peer on another node.
    pub peer: Option<SocketAddrV4>,
    /// The error that the kernel has pending stands for `ETIMEDOUT`.
    pub timed_out: bool,
    /// Its send buffer is full, and it does not poll as writable.
    pub full: bool,
}

#[derive(Clone, Copy)]
pub enum Role {
    /// The kernel handles its sends.
    Plain,
    /// TCP with another node.
    Remote(EndpointId),
    /// TCP within the node.
    Loopback(Loopback),
    /// It waits for room in the backlog of a listener on its own node.
    Backlogged(LoopbackConnect),
    /// UDP that is connected to an address which the kernel cannot reach.
    Udp(SocketAddrV4),
}

impl World {
    /// Records that a thread has a socket open as `fd`.
    pub(super) fn track_socket(&mut self, index: usize, fd: i32, file: &OwnedFd) -> Option<(Inode, &mut Socket)> {
        if self.network.sockets.len() > self.network.sockets_limit {
            (0..self.network.hosts.len()).for_each(|node| self.search_sockets(node));
            self.network.sockets_limit = 2 * self.network.sockets.len() + 1024;
        }
        let (inode, thread) = (socket_inode(file)?, &self.processes[index]);
        let socket = self.network.sockets.entry(inode).or_insert_with(|| Socket {
            node: thread.node,
            holder: None,
            role: Role::Plain,
            options: TcpOptions::default(),
            peer: None,
            timed_out: false,
            full: false,
        });
        socket.holder = Some((thread.process, fd));
        Some((inode, socket))
    }

    /// A copy of a thread's descriptor, if it is a socket that the tracer knows.
    pub(super) fn known_socket(&self, index: usize, fd: u64) -> Option<(Inode, OwnedFd)> {
        let file = self.processes[index].copy_fd(fd as i32)?;
        Some((socket_inode(&file).filter(|inode| self.network.sockets.contains_key(inode))?, file))
    }

    pub(super) fn role(&self, inode: Inode) -> Role {
        self.network.sockets.get(&inode).map_or(Role::Plain, |socket| socket.role)
    }

    pub(super) fn set_role(&mut self, inode: Inode, role: Role) {
        self.network.sockets.entry(inode).and_modify(|socket| socket.role = role);
    }

    pub(super) fn tcp_options(&self, inode: Inode) -> TcpOptions {
        self.network.sockets.get(&inode).map_or_else(TcpOptions::default, |socket| socket.options)
    }

    /// A copy of a socket, unless the programs have closed it.
    pub(super) fn find_socket(&mut self, inode: Inode) -> Option<OwnedFd> {
        let at_holder = |world: &World| {
            let (process, fd) = world.network.sockets.get(&inode)?.holder?;
            world.copy_fd(process, fd).filter(|file| socket_inode(file) == Some(inode))
        };
        at_holder(self).or_else(|| {
            self.search_sockets(self.network.sockets.get(&inode).filter(|socket| socket.holder.is_some())?.node);
            at_holder(self)
        })
    }

    /// Finds the holders of a node's sockets, and forgets the closed ones. A connection that is
    /// still open may be in transit to another process.
    fn search_sockets(&mut self, node: usize) {
        let threads = self.processes.threads().filter(|thread| thread.node == node && thread.is_live());
        let processes: BTreeSet<i32> = threads.map(|thread| thread.process).collect();
        let descriptors = processes.into_iter().flat_map(|it| self.open_fds(it).into_iter().map(move |fd| (it, fd)));
        let holders: BTreeMap<Inode, (i32, i32)> = descriptors
            .filter_map(|(process, fd)| Some((socket_inode(&self.copy_fd(process, fd)?)?, (process, fd))))
            .collect();
        self.network.sockets.retain(|inode, socket| {
            if socket.node == node {
                socket.holder = holders.get(inode).copied();
            }
            socket.holder.is_some() || matches!(socket.role, Role::Remote(_))
        });
    }

    /// Shows a program whether the virtual send buffer of its socket is full.
    pub(super) fn set_full(&mut self, inode: Inode, full: bool) {
        if self.network.sockets.get(&inode).is_some_and(|socket| socket.full != full)
            && let Some(file) = self.find_socket(inode)
            && let Some(socket) = self.network.sockets.get_mut(&inode)
        {
            set_writable(&file, !full);
            socket.full = full;
            self.scheduler.activity.note(socket.node);
        }
    }
}

/// Sets whether a TCP socket polls as writable, and wakes the threads that wait for that.
///
/// A socket is writable while it has fewer unsent bytes than `TCP_NOTSENT_LOWAT`. The value 0
/// selects the namespace's default, which is 0 here, and no socket has fewer than that.
pub fn set_writable(socket: &OwnedFd, writable: bool) {
    let limit = if writable { i32::MAX } else { 0 };
    let _ = kernel::set_socket_option(socket, libc::SOL_TCP, libc::TCP_NOTSENT_LOWAT, &limit.to_le_bytes());
}

/// Makes the `SO_REUSEPORT` group of a socket choose this member. The kernel would choose by a hash
/// with a random key.
pub fn steer(socket: &OwnedFd, member: u32) {
    let program = [libc::sock_filter { code: (libc::BPF_RET | libc::BPF_K) as u16, jt: 0, jf: 0, k: member }];
    // struct sock_fprog: the length, padded, and a pointer
    let header = [1, program.as_ptr().expose_provenance()].map(usize::to_le_bytes);
    let _ = kernel::set_socket_option(socket, libc::SOL_SOCKET, libc::SO_ATTACH_REUSEPORT_CBPF, header.as_flattened());
}

/// The bytes in the receive queue of a socket.
pub fn unread_bytes(socket: &OwnedFd) -> usize {
    rustix::io::ioctl_fionread(socket).unwrap_or(0) as usize
}

pub fn is_tcp(socket: &OwnedFd) -> bool {
    sockopt::socket_protocol(socket) == Ok(Some(ipproto::TCP))
}

pub fn is_udp(socket: &OwnedFd) -> bool {
    sockopt::socket_protocol(socket) == Ok(Some(ipproto::UDP))
}

/// The state of a TCP socket in the kernel.
#[derive(PartialEq, Eq)]
pub enum KernelState {
    Connecting,
    Listening { full: bool },
    Closed,
    Connected,
}

pub fn kernel_state(socket: &OwnedFd) -> KernelState {
    let mut info = [[0; 4]; 8];
    let _ = kernel::get_socket_option(socket, libc::SOL_TCP, libc::TCP_INFO, info.as_flattened_mut());
    match info[0][0] {
        2 => KernelState::Connecting,
        7 => KernelState::Closed,
        // For a listener, `tcpi_unacked` is the length of its queue, and `tcpi_sacked` its backlog.
        10 => KernelState::Listening { full: u32::from_le_bytes(info[6]) > u32::from_le_bytes(info[7]) },
        _ => KernelState::Connected,
    }
}

fn socket_inode(file: &OwnedFd) -> Option<Inode> {
    let stat = rustix::fs::fstat(file).ok()?;
    (FileType::from_raw_mode(stat.st_mode) == FileType::Socket).then_some(Inode(stat.st_ino))
}
