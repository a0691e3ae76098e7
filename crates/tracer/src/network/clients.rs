//! Assize's own connections: TCP to a node, or the standard input and output of a program. Their
//! buffers are unbounded in both directions.

use std::collections::VecDeque;
use std::io::{self, Read};
use std::net::SocketAddrV4;
use std::os::fd::OwnedFd;

use rustix::io::Errno;
use rustix::net::{self, RecvFlags, SendFlags};

use super::Watched;
use super::address::node_at;
use super::endpoints::{Ending, EndpointId, Owner};
use super::sockets::unread_bytes;
use super::tcp::Tcp;
use super::tcp::TcpOptions;
use crate::world::World;
use crate::{ConnectionId, Event, address};

#[derive(Default)]
pub struct Client {
    channel: Channel,
    inbox: VecDeque<u8>,
    /// The peer has ended its stream.
    ended: bool,
    broken: bool,
}

#[derive(Default)]
enum Channel {
    #[default]
    Closed,
    Tcp(EndpointId),
    /// A Unix socket, with the bytes that it has not taken yet.
    Pipe {
        socket: OwnedFd,
        node: usize,
        outbox: VecDeque<u8>,
    },
}

impl World {
    /// Opens a client connection to a node. An [`Event`] reports the result.
    pub fn connect(&mut self, to: SocketAddrV4) -> ConnectionId {
        let (id, from) = (self.next_client_id(), self.client_node());
        let channel = if node_at(to) < self.network.hosts.len() && to == address(node_at(to), to.port()) {
            let local = address(from, self.next_port(from));
            Channel::Tcp(self.open_connection([local, to], TcpOptions::default(), Owner::Client(id)))
        } else {
            self.events.push_back(Event::Refused(id));
            Channel::Closed
        };
        self.network.clients.insert(id, Client { channel, ..Client::default() });
        id
    }

    /// Writes to a client connection. Returns false if it is not open.
    pub fn send(&mut self, id: ConnectionId, bytes: &[u8]) -> bool {
        let clients_node = self.client_node();
        match self.network.clients.get_mut(&id).map(|client| &mut client.channel) {
            Some(&mut Channel::Tcp(endpoint)) => {
                let is_open = self.tcp(endpoint).and_then(Tcp::room).is_some();
                if is_open && !bytes.is_empty() {
                    self.write_endpoint(endpoint, bytes, false);
                }
                is_open
            }
            Some(Channel::Pipe { outbox, .. }) => {
                outbox.extend(bytes);
                self.inspection.checkpoints.note_bytes(clients_node, bytes);
                self.write_pipe(id);
                true
            }
            Some(Channel::Closed) | None => false,
        }
    }

    /// Reads from a client connection. `None` means no data yet, and `Some(0)` that the peer has
    /// closed it.
    ///
    /// # Errors
    /// If it was reset, or has timed out.
    pub fn receive(&mut self, id: ConnectionId, buffer: &mut [u8]) -> io::Result<Option<usize>> {
        let Some(client) = self.network.clients.get_mut(&id) else { return Ok(Some(0)) };
        let length = client.inbox.len().min(buffer.len());
        client.inbox.read_exact(&mut buffer[..length])?;
        match length {
            0 if client.broken => Err(io::ErrorKind::ConnectionReset.into()),
            0 if !client.ended => Ok(None),
            _ => Ok(Some(length)),
        }
    }

    /// Whether a client connection has been closed or reset. Earlier data can still be read.
    pub fn is_closed(&self, id: ConnectionId) -> bool {
        self.network.clients.get(&id).is_none_or(|client| client.ended || client.broken)
    }

    /// Closes a client connection.
    pub fn close(&mut self, id: ConnectionId) {
        match self.network.clients.remove(&id).map(|client| client.channel) {
            Some(Channel::Tcp(endpoint)) => self.orphan(endpoint),
            Some(Channel::Pipe { node, .. }) => self.scheduler.activity.note(node),
            Some(Channel::Closed) | None => {}
        }
    }

    /// Makes a client connection of the socket whose peer is a program's standard input and output.
    pub(crate) fn adopt_pipe(&mut self, socket: OwnedFd, node: usize) -> io::Result<ConnectionId> {
        let id = self.next_client_id();
        self.network.watch(&socket, Watched::Pipe(id))?;
        let channel = Channel::Pipe { socket, node, outbox: VecDeque::new() };
        self.network.clients.insert(id, Client { channel, ..Client::default() });
        Ok(id)
    }

    fn next_client_id(&mut self) -> ConnectionId {
        self.network.clients_opened += 1;
        ConnectionId(self.network.clients_opened - 1)
    }

    /// Data has arrived for a client. Empty data is the end of the stream.
    pub(super) fn client_received(&mut self, id: ConnectionId, bytes: &[u8]) {
        if let Some(client) = self.network.clients.get_mut(&id).filter(|client| !client.ended) {
            client.inbox.extend(bytes);
            client.ended = bytes.is_empty();
            self.events.push_back(Event::Heard(id));
        }
    }

    pub(super) fn client_disconnected(&mut self, id: ConnectionId, was_connecting: bool, ending: Ending) {
        let Some(client) = self.network.clients.get_mut(&id) else { return };
        (client.channel, client.broken) = (Channel::Closed, !client.ended && ending != Ending::Finished);
        self.events.push_back(if was_connecting { Event::Refused(id) } else { Event::Heard(id) });
    }

    /// Moves data in both directions of a pipe.
    pub(super) fn serve_pipe(&mut self, id: ConnectionId) {
        while let Some(Client { channel: Channel::Pipe { socket, node, .. }, .. }) = self.network.clients.get(&id) {
            let (node, mut bytes) = (*node, vec![0; unread_bytes(socket).max(1)]);
            let length = match net::recv(socket, &mut bytes[..], RecvFlags::DONTWAIT) {
                Ok((length, _)) => length,
                Err(Errno::AGAIN) => break,
                Err(_) => return self.client_disconnected(id, false, Ending::Reset),
            };
            self.inspection.checkpoints.note_bytes(node, &bytes[..length]);
            self.network.bytes += length as u64;
            // The program may be waiting for room.
            self.scheduler.activity.note(node);
            self.client_received(id, &bytes[..length]);
            if length == 0 {
                break;
            }
        }
        self.write_pipe(id);
    }

    fn write_pipe(&mut self, id: ConnectionId) {
        while let Some(client) = self.network.clients.get_mut(&id)
            && let Channel::Pipe { socket, node, outbox } = &mut client.channel
            && !outbox.is_empty()
        {
            match net::send(&*socket, outbox.as_slices().0, SendFlags::DONTWAIT | SendFlags::NOSIGNAL) {
                Ok(length) => {
                    outbox.drain(..length);
                    self.network.bytes += length as u64;
                    self.scheduler.activity.note(*node);
                }
                Err(Errno::AGAIN) => return,
                Err(_) => return self.client_disconnected(id, false, Ending::Reset),
            }
        }
    }
}
