//! Assize's own connections: TCP to a node, or the standard input and output of a program. Their
//! buffers are unbounded in both directions.

use std::collections::{BTreeMap, VecDeque};
use std::io::{self, Read};
use std::net::SocketAddrV4;
use std::os::fd::OwnedFd;

use rustix::io::Errno;
use rustix::net::{self, RecvFlags, SendFlags};

use super::endpoints::{Addresses, Ending, EndpointId, Owner};
use super::poller::Watched;
use super::real_socket::unread_bytes;
use super::tcp::{Tcp, TcpOptions};
use super::{Network, NetworkEnv};
use crate::data::{ConnectionId, Event};
use crate::ids::NodeIndex;

/// The connections that have not been closed by the caller.
#[derive(Default)]
pub(crate) struct Clients {
    open: BTreeMap<ConnectionId, Client>,
    opened: u32,
    /// The bytes that have passed through pipes, in both directions.
    piped_bytes: u64,
}

struct Client {
    channel: Channel,
    inbox: VecDeque<u8>,
    /// The peer has ended its stream.
    ended: bool,
    broken: bool,
}

enum Channel {
    Closed,
    Tcp(EndpointId),
    Pipe(Pipe),
}

/// A Unix socket whose peer is the standard input and output of a program.
struct Pipe {
    socket: OwnedFd,
    node: NodeIndex,
    /// The bytes that the socket has not taken yet.
    outbox: VecDeque<u8>,
}

impl Network {
    /// Opens a client connection to a node. An [`Event`] reports the result.
    pub fn connect_client(&mut self, env: &mut NetworkEnv, remote: SocketAddrV4) -> ConnectionId {
        let id = self.clients.next_id();
        let channel = if let Some(addresses) = self.client_addresses(remote) {
            Channel::Tcp(self.open_connection(env, addresses, TcpOptions::default(), Owner::Client(id)))
        } else {
            env.events.push_back(Event::Refused(id));
            Channel::Closed
        };
        self.clients.add(id, channel);
        id
    }

    /// Takes a port of the clients' node, which reaches every node and itself.
    fn client_addresses(&mut self, remote: SocketAddrV4) -> Option<Addresses> {
        let local_node = self.client_node;
        let remote = self.topology.published_ports.get(&remote).copied().unwrap_or(remote);
        let remote = self.topology.forwarded(remote);
        let remote_node = self.topology.node_with(*remote.ip())?;
        let source = self.topology.interface_towards(local_node, *remote.ip())?.address.addr();
        let local = SocketAddrV4::new(source, self.hosts[local_node].next_port());
        Some(Addresses { local, remote, local_node, remote_node })
    }

    /// Makes a client connection of the socket whose peer is a program's standard input and output.
    pub fn adopt_pipe(&mut self, socket: OwnedFd, node: NodeIndex) -> io::Result<ConnectionId> {
        let id = self.clients.next_id();
        self.poller.watch(&socket, Watched::Pipe(id))?;
        self.clients.add(id, Channel::Pipe(Pipe { socket, node, outbox: VecDeque::new() }));
        Ok(id)
    }

    /// A socket of assize on a node's loopback device. The kernel carries its connections.
    pub fn listen_for_caller(&mut self, node: NodeIndex, port: u16) -> Result<OwnedFd, Errno> {
        self.hosts[node].namespace.listen_on_localhost(port)
    }

    pub fn namespace_id(&self, node: NodeIndex) -> u64 {
        self.hosts[node].namespace.id()
    }

    /// Returns false if the connection is not open.
    pub fn write_client(&mut self, env: &mut NetworkEnv, id: ConnectionId, bytes: &[u8]) -> bool {
        let Some(client) = self.clients.open.get_mut(&id) else { return false };
        match &mut client.channel {
            &mut Channel::Tcp(endpoint) => {
                let is_open = self.tcp(endpoint).and_then(Tcp::room).is_some();
                if is_open && !bytes.is_empty() {
                    self.write_endpoint(env, endpoint, bytes, SendFlags::empty());
                }
                is_open
            }
            Channel::Pipe(pipe) => {
                pipe.outbox.extend(bytes);
                env.checkpoints.note_bytes(self.client_node, bytes);
                self.clients.write_pipe(env, id);
                true
            }
            Channel::Closed => false,
        }
    }

    /// `None` means no data yet, and `Some(0)` that the peer has closed the connection.
    pub fn read_client(&mut self, id: ConnectionId, buffer: &mut [u8]) -> io::Result<Option<usize>> {
        let Some(client) = self.clients.open.get_mut(&id) else { return Ok(Some(0)) };
        let length = client.inbox.len().min(buffer.len());
        client.inbox.read_exact(&mut buffer[..length])?;
        match length {
            0 if client.broken => Err(io::ErrorKind::ConnectionReset.into()),
            0 if !client.ended => Ok(None),
            _ => Ok(Some(length)),
        }
    }

    pub fn is_client_closed(&self, id: ConnectionId) -> bool {
        self.clients.open.get(&id).is_none_or(|client| client.ended || client.broken)
    }

    pub fn close_client(&mut self, env: &mut NetworkEnv, id: ConnectionId) {
        let Some(client) = self.clients.open.remove(&id) else { return };
        match client.channel {
            Channel::Tcp(endpoint) => self.orphan(env, endpoint),
            Channel::Pipe(pipe) => env.activity.note(pipe.node),
            Channel::Closed => {}
        }
    }
}

impl Clients {
    pub fn piped_bytes(&self) -> u64 {
        self.piped_bytes
    }

    /// Data has arrived for a client. Empty data is the end of the stream.
    pub fn deliver(&mut self, id: ConnectionId, bytes: &[u8], events: &mut VecDeque<Event>) {
        if let Some(client) = self.open.get_mut(&id)
            && !client.ended
        {
            client.inbox.extend(bytes);
            client.ended = bytes.is_empty();
            events.push_back(Event::Heard(id));
        }
    }

    /// The handshake has failed.
    pub fn refuse(&mut self, id: ConnectionId, events: &mut VecDeque<Event>) {
        let Some(client) = self.open.get_mut(&id) else { return };
        client.channel = Channel::Closed;
        client.broken = true;
        events.push_back(Event::Refused(id));
    }

    /// A connection that was established has ended.
    pub fn disconnect(&mut self, id: ConnectionId, ending: Ending, events: &mut VecDeque<Event>) {
        let Some(client) = self.open.get_mut(&id) else { return };
        client.channel = Channel::Closed;
        client.broken = !client.ended && ending != Ending::Finished;
        events.push_back(Event::Heard(id));
    }

    /// Moves data in both directions of a pipe.
    pub fn serve_pipe(&mut self, env: &mut NetworkEnv, id: ConnectionId) {
        while let Some(pipe) = self.pipe(id) {
            let mut bytes = vec![0; unread_bytes(&pipe.socket).max(1)];
            match net::recv(&pipe.socket, &mut bytes[..], RecvFlags::DONTWAIT) {
                Ok((length, _)) => bytes.truncate(length),
                Err(Errno::AGAIN) => break,
                Err(_) => return self.disconnect(id, Ending::Reset, env.events),
            }
            env.checkpoints.note_bytes(pipe.node, &bytes);
            // The program may be waiting for room.
            env.activity.note(pipe.node);
            self.piped_bytes += bytes.len() as u64;
            self.deliver(id, &bytes, env.events);
            if bytes.is_empty() {
                break;
            }
        }
        self.write_pipe(env, id);
    }

    fn write_pipe(&mut self, env: &mut NetworkEnv, id: ConnectionId) {
        while let Some(pipe) = self.pipe(id)
            && !pipe.outbox.is_empty()
        {
            let (front, _) = pipe.outbox.as_slices();
            match net::send(&pipe.socket, front, SendFlags::DONTWAIT | SendFlags::NOSIGNAL) {
                Ok(length) => {
                    pipe.outbox.drain(..length);
                    env.activity.note(pipe.node);
                    self.piped_bytes += length as u64;
                }
                Err(Errno::AGAIN) => return,
                Err(_) => return self.disconnect(id, Ending::Reset, env.events),
            }
        }
    }

    fn pipe(&mut self, id: ConnectionId) -> Option<&mut Pipe> {
        match &mut self.open.get_mut(&id)?.channel {
            Channel::Pipe(pipe) => Some(pipe),
            _ => None,
        }
    }

    fn next_id(&mut self) -> ConnectionId {
        let id = ConnectionId(self.opened);
        self.opened += 1;
        id
    }

    fn add(&mut self, id: ConnectionId, channel: Channel) {
        self.open.insert(id, Client { channel, inbox: VecDeque::new(), ended: false, broken: false });
    }
}
