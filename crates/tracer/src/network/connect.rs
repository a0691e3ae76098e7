//! `connect`, `accept` and `getpeername` on TCP sockets.
//!
//! During the virtual handshake a program's socket is connecting to a black hole. The tracer then
//! redirects it to a proxy or to a closed port, so the kernel reports every state and error itself.

use std::net::{SocketAddr, SocketAddrV4};
use std::os::fd::OwnedFd;

use rustix::event::PollFlags;
use rustix::fs::OFlags;
use rustix::io::Errno;
use rustix::net::{self, sockopt};

use super::Watched;
use super::address::{RawAddress, Route, encode, for_socket, peer_address};
use super::bind::Backlog;
use super::endpoints::{EndpointId, Owner, Proxy};
use super::namespace::Target;
use super::sockets::{Inode, KernelState, Role, is_tcp, is_udp, kernel_state, set_writable};
use crate::legacy as kernel;
use crate::legacy::Transfer;
use crate::legacy::{CallResult, Outcome, failure};
use crate::legacy::{Wait, WakeOn, is_ready};
use crate::world::World;
use crate::{Event, address};

/// The other end of a connection in an accept queue.
pub enum Unaccepted {
    Remote { id: EndpointId, peer: SocketAddrV4 },
    Loopback(Inode),
}

impl World {
    pub(crate) fn connect_call(&mut self, index: usize) -> CallResult {
        let thread = &self.processes[index];
        let [fd, at, length, ..] = thread.arguments();
        let address = RawAddress::read(thread.tid, at, length);
        let Some(file) = thread.copy_fd(fd as i32) else { return Ok(Outcome::Run) };
        match address.inet() {
            Some(destination) if is_tcp(&file) => return self.connect_tcp(index, file, destination),
            Some(destination) if is_udp(&file) => return self.connect_udp(index, &file, destination),
            None if address.family() == Some(libc::AF_UNSPEC) => self.disconnect(index, fd),
            _ => self.check_unix_peer(index, &address)?,
        }
        self.opaque_call(index)
    }

    fn connect_tcp(&mut self, index: usize, file: OwnedFd, destination: SocketAddr) -> CallResult {
        let fd = self.processes[index].registers.rdi as i32;
        let (inode, _) = self.track_socket(index, fd, &file).ok_or(Errno::NOTSOCK)?;
        let blocks = !rustix::fs::fcntl_getfl(&file)?.contains(OFlags::NONBLOCK);
        // With the socket in any other state, the kernel ignores the address.
        let mut result = match kernel_state(&file) {
            KernelState::Closed => self.start_connect(index, inode, &file, destination),
            _ => connect_now(&file, destination),
        };
        if blocks && result == Err(Errno::INPROGRESS) {
            result = connect_now(&file, destination);
        }
        if blocks && result == Err(Errno::ALREADY) {
            let deadline = self.socket_deadline(index, &file, true);
            let wait = Wait { wake_on: WakeOn::Descriptors(vec![(file, PollFlags::OUT)]), deadline, restartable: true };
            return Ok(self.wait(index, wait).or_return(failure(Errno::INPROGRESS)));
        }
        Ok(Outcome::Return(self.report_timeout(inode, result.map_or_else(failure, |()| 0))))
    }

    /// Fails with `EINPROGRESS` if the connection has started, else with the last attempt's error.
    fn start_connect(&mut self, index: usize, inode: Inode, file: &OwnedFd, to: SocketAddr) -> Result<(), Errno> {
        let node = self.processes[index].node;
        let local = self.ensure_bound(node, file)?;
        set_writable(file, true);
        let remote = match self.route(index, to) {
            Route::Kernel => return self.connect_loopback(node, inode, file, to),
            Route::Nowhere => return Err(Errno::HOSTUNREACH),
            Route::Node(_) if local.ip().is_loopback() => return Err(Errno::INVAL),
            Route::Node(remote) => remote,
        };
        let result = connect_now(file, Target::BlackHole.address(false));
        if result == Err(Errno::INPROGRESS) {
            let addresses = [address(node, local.port()), remote];
            let id = self.open_connection(addresses, self.tcp_options(inode), Owner::Program(inode));
            self.begin_connection(inode, Role::Remote(id), Some(remote));
        }
        result
    }

    /// Resets a socket's record for a new connection.
    pub(super) fn begin_connection(&mut self, inode: Inode, role: Role, peer: Option<SocketAddrV4>) {
        if let Some(socket) = self.network.sockets.get_mut(&inode) {
            (socket.role, socket.peer, socket.timed_out, socket.full) = (role, peer, false, false);
        }
    }

    /// A `connect` to `AF_UNSPEC` is about to dissolve a socket's association.
    fn disconnect(&mut self, index: usize, fd: u64) {
        let Some((inode, _)) = self.known_socket(index, fd) else { return };
        match self.role(inode) {
            Role::Remote(id) => self.abort(id),
            Role::Udp(_) => _ = self.network.sockets.remove(&inode),
            _ => {}
        }
        self.begin_connection(inode, Role::Plain, None);
    }

    /// The SYN-ACK has arrived. Fails if the program has given up meanwhile.
    pub(super) fn complete_connect(&mut self, id: EndpointId) -> Result<(), Errno> {
        match self.network.endpoints.get(&id).map(|endpoint| (endpoint.node, endpoint.owner)) {
            Some((_, Owner::Client(client))) => self.events.push_back(Event::Up(client)),
            Some((node, Owner::Program(inode))) => {
                let file = self.connecting_socket(inode).ok_or(Errno::CONNRESET)?;
                redirect(&file, Target::Acceptor.address(false));
                let proxy = self.network.hosts[node].namespace.accept_proxy()?;
                self.attach_proxy(id, proxy)?;
            }
            _ => return Err(Errno::CONNRESET),
        }
        Ok(())
    }

    /// Makes a connecting socket fail with `ECONNREFUSED`.
    pub(super) fn fail_connect(&mut self, inode: Inode, ipv6: bool) {
        if let Some(file) = self.connecting_socket(inode) {
            redirect(&file, Target::ClosedPort.address(ipv6));
            self.scheduler.activity.note(self.network.sockets[&inode].node);
        }
    }

    pub(super) fn connecting_socket(&mut self, inode: Inode) -> Option<OwnedFd> {
        self.find_socket(inode).filter(|file| kernel_state(file) == KernelState::Connecting)
    }

    /// Completes the handshake at the passive end. Fails with `EAGAIN` if the backlog is full.
    pub(super) fn enqueue_for_accept(&mut self, id: EndpointId) -> Result<(), Errno> {
        let endpoint = self.network.endpoints.get(&id).ok_or(Errno::CONNRESET)?;
        let (node, local, peer) = (endpoint.node, endpoint.local, endpoint.remote);
        if matches!(self.choose_listener(node, local.into()), Backlog::Full) {
            return Err(Errno::AGAIN);
        }
        let host = &mut self.network.hosts[node];
        let connected = host.namespace.connect_proxy(id.0 / 2, local);
        let (proxy, address) = connected.map_err(|error| if error == Errno::ALREADY { Errno::AGAIN } else { error })?;
        host.unaccepted.insert(address, Unaccepted::Remote { id, peer });
        self.attach_proxy(id, proxy)
    }

    fn attach_proxy(&mut self, id: EndpointId, proxy: OwnedFd) -> Result<(), Errno> {
        self.network.watch(&proxy, Watched::Proxy(id))?;
        let endpoint = self.network.endpoints.get_mut(&id).ok_or(Errno::CONNRESET)?;
        endpoint.proxy = Some(Proxy(proxy));
        self.scheduler.activity.note(endpoint.node);
        Ok(())
    }

    pub(super) fn accept(&mut self, index: usize, listener: Inode, transfer: Transfer) -> CallResult {
        if !is_ready(&transfer.file, PollFlags::IN).contains(PollFlags::IN) && transfer.is_blocking() {
            return self.stream_transfer(index, transfer);
        }
        let output = AddressOutput::read(self, index);
        let outcome = self.stream_transfer(index, transfer)?;
        let outcome = self.finish(index, outcome);
        if let Outcome::Return(fd @ 0..) = outcome
            && let Some(file) = self.processes[index].copy_fd(fd as i32)
            && let Some(peer) = self.adopt_accepted(index, listener, fd as i32, &file)
        {
            output.write(&file, peer);
        }
        Ok(outcome)
    }

    /// Joins an accepted socket to its connection. Returns its peer if that is on another node.
    fn adopt_accepted(&mut self, index: usize, listener: Inode, fd: i32, file: &OwnedFd) -> Option<SocketAddrV4> {
        let (node, options) = (self.processes[index].node, self.tcp_options(listener));
        let (inode, socket) = self.track_socket(index, fd, file)?;
        socket.options = options;
        match self.network.hosts[node].unaccepted.remove(&peer_address(file)?)? {
            Unaccepted::Loopback(client) => {
                self.pair_loopback(inode, client);
                None
            }
            Unaccepted::Remote { id, peer } => {
                let endpoint = self.network.endpoints.get_mut(&id);
                let role = endpoint.map_or(Role::Plain, |endpoint| {
                    endpoint.owner = Owner::Program(inode);
                    Role::Remote(id)
                });
                self.begin_connection(inode, role, Some(peer));
                Some(peer)
            }
        }
    }

    pub(crate) fn getpeername(&mut self, index: usize) -> CallResult {
        let fd = self.processes[index].registers.rdi;
        let Some((inode, file)) = self.known_socket(index, fd) else { return Ok(Outcome::Run) };
        let Some(peer) = self.network.sockets[&inode].peer else { return Ok(Outcome::Run) };
        net::getpeername(&file)?;
        AddressOutput::read(self, index).write(&file, peer).then_some(Outcome::Return(0)).ok_or(Errno::FAULT)
    }
}

/// The arguments in which `accept` and `getpeername` return an address.
struct AddressOutput {
    tid: i32,
    at: u64,
    length_at: u64,
    room: usize,
}

impl AddressOutput {
    fn read(world: &World, index: usize) -> AddressOutput {
        let thread = &world.processes[index];
        let (tid, [_, at, length_at, ..]) = (thread.tid, thread.arguments());
        AddressOutput { tid, at, length_at, room: kernel::read_u32(tid, length_at).unwrap_or(0) as usize }
    }

    fn write(&self, socket: &OwnedFd, address: SocketAddrV4) -> bool {
        let bytes = encode(socket, address);
        kernel::write(self.tid, self.at, &bytes[..bytes.len().min(self.room)])
            && kernel::write(self.tid, self.length_at, &(bytes.len() as u32).to_le_bytes())
    }
}

/// Calls `connect` on a program's socket without blocking.
pub fn connect_now(socket: &OwnedFd, to: SocketAddr) -> Result<(), Errno> {
    let flags = rustix::fs::fcntl_getfl(socket)?;
    rustix::fs::fcntl_setfl(socket, flags | OFlags::NONBLOCK)?;
    let result = net::connect(socket, &for_socket(socket, to));
    rustix::fs::fcntl_setfl(socket, flags).and(result)
}

/// Points a connecting socket at another address.
pub fn redirect(socket: &OwnedFd, to: SocketAddr) {
    let _ = net::connect_unspec(socket);
    let _ = sockopt::socket_error(socket);
    let _ = connect_now(socket, to);
}
