//! What the tracer knows about the programs' IP sockets.
//!
//! It must not keep their descriptors open, or closing them would have no effect. It remembers
//! where it last saw each socket, and searches the node's processes if it is no longer there.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddrV4;
use std::os::fd::OwnedFd;

use rustix::fs::{FileType, Stat};
use rustix::io::Errno;

use super::NetworkEnv;
use super::endpoints::EndpointId;
use super::loopback::{Loopback, LoopbackConnect};
use super::real_socket::{KernelState, kernel_state, set_writable};
use super::tcp::TcpOptions;
use crate::ids::{NodeIndex, Pid};
use crate::process::Processes;

/// Closed sockets are looked for when the table has doubled, and grown by this many more.
const MIN_GROWTH: usize = 1024;

/// Identifies a socket across `dup` and `fork`, by its inode. That differs between runs, so nothing
/// may depend on this order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SocketId(u64);

/// A descriptor of a process.
#[derive(Clone, Copy)]
pub(crate) struct Holder {
    pub node: NodeIndex,
    pub process: Pid,
    pub fd: i32,
}

/// The records of the sockets of all nodes.
pub(crate) struct Sockets {
    records: BTreeMap<SocketId, Socket>,
    /// The number of records above which those of closed sockets are removed.
    limit: usize,
    node_count: usize,
}

pub(crate) struct Socket {
    pub node: NodeIndex,
    /// Where it was last seen open. `None` after a search has failed.
    holder: Option<Holder>,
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
pub(crate) enum Role {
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

impl SocketId {
    pub fn from_stat(stat: &Stat) -> SocketId {
        debug_assert!(FileType::from_raw_mode(stat.st_mode).is_socket());
        SocketId(stat.st_ino)
    }

    /// `None` if the file is not a socket.
    pub fn from_file(file: &OwnedFd) -> Option<SocketId> {
        let stat = rustix::fs::fstat(file).ok()?;
        FileType::from_raw_mode(stat.st_mode).is_socket().then(|| SocketId::from_stat(&stat))
    }
}

impl Sockets {
    pub fn new(node_count: usize) -> Sockets {
        Sockets { records: BTreeMap::new(), limit: 0, node_count }
    }

    /// Records that `holder` is a socket, of which `file` is a copy.
    pub fn track(&mut self, holder: Holder, file: &OwnedFd, processes: &Processes) -> Result<SocketId, Errno> {
        if self.records.len() > self.limit {
            (0..self.node_count).for_each(|node| self.search(NodeIndex(node), processes));
            self.limit = 2 * self.records.len() + MIN_GROWTH;
        }
        let id = SocketId::from_file(file).ok_or(Errno::NOTSOCK)?;
        let socket = self.records.entry(id).or_insert_with(|| Socket {
            node: holder.node,
            holder: None,
            role: Role::Plain,
            options: TcpOptions::default(),
            peer: None,
            timed_out: false,
            full: false,
        });
        socket.holder = Some(holder);
        Ok(id)
    }

    /// Records where a socket is open now. Returns its role, or `None` if it is not tracked.
    pub fn note_holder(&mut self, id: SocketId, holder: Holder) -> Option<Role> {
        let socket = self.records.get_mut(&id)?;
        socket.holder = Some(holder);
        Some(socket.role)
    }

    pub fn get(&self, id: SocketId) -> Option<&Socket> {
        self.records.get(&id)
    }

    /// The node of a socket that is known to be tracked.
    pub fn node(&self, id: SocketId) -> NodeIndex {
        self.get(id).expect("the socket is tracked").node
    }

    pub fn role(&self, id: SocketId) -> Role {
        self.get(id).map_or(Role::Plain, |socket| socket.role)
    }

    pub fn set_role(&mut self, id: SocketId, role: Role) {
        self.records.entry(id).and_modify(|socket| socket.role = role);
    }

    pub fn options(&self, id: SocketId) -> TcpOptions {
        self.get(id).map_or_else(TcpOptions::default, |socket| socket.options)
    }

    /// The options of a socket that is known to be tracked.
    pub fn options_mut(&mut self, id: SocketId) -> &mut TcpOptions {
        &mut self.records.get_mut(&id).expect("the socket is tracked").options
    }

    pub fn set_timed_out(&mut self, id: SocketId, timed_out: bool) {
        self.records.entry(id).and_modify(|socket| socket.timed_out = timed_out);
    }

    /// Whether a socket has timed out. As any error of a socket, that is reported once.
    pub fn take_timed_out(&mut self, id: SocketId) -> bool {
        self.records.get_mut(&id).is_some_and(|socket| std::mem::take(&mut socket.timed_out))
    }

    /// Resets a socket's record for a new connection.
    pub fn begin_connection(&mut self, id: SocketId, role: Role, peer: Option<SocketAddrV4>) {
        if let Some(socket) = self.records.get_mut(&id) {
            socket.role = role;
            socket.peer = peer;
            socket.timed_out = false;
            socket.full = false;
        }
    }

    /// Shows a program whether the virtual send buffer of its socket is full.
    pub fn set_full(&mut self, env: &mut NetworkEnv, id: SocketId, full: bool) {
        if self.get(id).is_some_and(|socket| socket.full != full)
            && let Some(file) = self.find(id, env.processes)
            && let Some(socket) = self.records.get_mut(&id)
        {
            set_writable(&file, !full);
            socket.full = full;
            env.activity.note(socket.node);
        }
    }

    pub fn forget(&mut self, id: SocketId) {
        self.records.remove(&id);
    }

    pub fn forget_node(&mut self, node: NodeIndex) {
        self.records.retain(|_, socket| socket.node != node);
    }

    /// A copy of a socket, unless the programs have closed it.
    pub fn find(&mut self, id: SocketId, processes: &Processes) -> Option<OwnedFd> {
        let copy = |holder: Holder| {
            let file = processes.copy_fd(holder.process, holder.fd)?;
            (SocketId::from_file(&file)? == id).then_some(file)
        };
        if let Some(file) = copy(self.get(id)?.holder?) {
            return Some(file);
        }
        self.search(self.node(id), processes);
        copy(self.get(id)?.holder?)
    }

    /// As [`find`](Sockets::find), if the socket is still connecting.
    pub fn find_connecting(&mut self, id: SocketId, processes: &Processes) -> Option<OwnedFd> {
        self.find(id, processes).filter(|file| kernel_state(file) == KernelState::Connecting)
    }

    /// Finds the holders of a node's sockets, and forgets the closed ones. A connection that is
    /// still open may be in transit to another process.
    fn search(&mut self, node: NodeIndex, processes: &Processes) {
        let holders = open_sockets(node, processes);
        self.records.retain(|id, socket| {
            if socket.node == node {
                socket.holder = holders.get(id).copied();
            }
            socket.holder.is_some() || matches!(socket.role, Role::Remote(_))
        });
    }
}

fn open_sockets(node: NodeIndex, processes: &Processes) -> BTreeMap<SocketId, Holder> {
    let threads = processes.threads().filter(|thread| thread.node == node && thread.is_live());
    let live: BTreeSet<Pid> = threads.map(|thread| thread.process).collect();
    let mut holders = BTreeMap::new();
    for process in live {
        for fd in processes.open_fds(process) {
            if let Some(file) = processes.copy_fd(process, fd)
                && let Some(id) = SocketId::from_file(&file)
            {
                holders.insert(id, Holder { node, process, fd });
            }
        }
    }
    holders
}
