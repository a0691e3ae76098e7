//! Handles the inbound connections of a node, from peers and from clients.

use std::io;

use base::NodeId;
use proto::wire::{Frame, FrameKind, Hello};
use proto::{Address, DecodeError, Input};
use rustix::event::epoll::{self, EventFlags};
use rustix::fd::OwnedFd;
use rustix::io::Errno;
use rustix::net::{SocketFlags, sockopt};

use super::buffer::{Inbox, Outbox};
use super::{EpollToken, Net, NetEvent, READ_BUFFER_BYTES, SLOW_CLIENT_FACTOR, add};

/// One inbound connection.
pub(super) struct InboundConnection {
    socket: OwnedFd,
    remote: Option<Address>,
    /// Its client address, if it turns out to be a client.
    number: u32,
    inbox: Inbox,
    pub outbox: Outbox,
    /// Whether the connection is in `Net::dirty`, to be flushed.
    pub dirty: bool,
    interest: EventFlags,
}

impl InboundConnection {
    pub fn is_client(&self) -> bool {
        matches!(self.remote, Some(Address::Client(_)))
    }

    /// Translates a frame into an event, given its sender.
    fn to_event(remote: &mut Option<Address>, number: u32, identity: ClusterIdentity, frame: Frame) -> FrameResult {
        match (frame, *remote) {
            (Frame::Usual(FrameKind::Hello, payload), None) => {
                *remote = Some(identity.identify(number, &payload)?);
                Ok(None)
            }
            (Frame::Usual(FrameKind::Message, message), Some(from)) => {
                Ok(Some(NetEvent::Input(Input::Message { from, message })))
            }
            (Frame::Usual(FrameKind::Probe, _), Some(from @ Address::Client(_))) => Ok(Some(NetEvent::Probe(from))),
            (Frame::Lie(modes), Some(Address::Client(_))) => Ok(Some(NetEvent::Input(Input::Lie(modes)))),
            (Frame::Lied(message), Some(from @ Address::Node(_))) => {
                Ok(Some(NetEvent::Input(Input::Lied { from, message })))
            }
            (Frame::Usual(kind, _), remote) => Err(DecodeError(format!("unexpected {kind:?} frame from {remote:?}"))),
            (_, remote) => Err(DecodeError(format!("unexpected frame from {remote:?}"))),
        }
    }
}

/// What a node needs to validate a peer's hello.
#[derive(Clone, Copy)]
struct ClusterIdentity {
    nodes: usize,
    cluster: u64,
}

impl ClusterIdentity {
    /// The address of a hello's sender. Rejects a node of another cluster, whose peer used this
    /// port before.
    fn identify(self, number: u32, hello: &[u8]) -> Result<Address, DecodeError> {
        let (remote, cluster) = hello.split_at_checked(3).unwrap_or((hello, &[]));
        match Hello::decode(remote)? {
            Hello::Client => Ok(Address::Client(number)),
            Hello::Node(node) if node.index() >= self.nodes => {
                Err(DecodeError(format!("hello from {node}, which is not in the cluster")))
            }
            Hello::Node(_) if cluster != self.cluster.to_le_bytes() => {
                Err(DecodeError("hello from a node of another cluster".into()))
            }
            Hello::Node(node) => Ok(Address::Node(node)),
        }
    }
}

type FrameResult = Result<Option<NetEvent>, DecodeError>;

impl Net {
    pub(super) fn accept(&mut self) -> io::Result<()> {
        loop {
            match rustix::net::accept_with(&self.listener, SocketFlags::NONBLOCK | SocketFlags::CLOEXEC) {
                Ok(socket) => self.admit(socket)?,
                Err(Errno::AGAIN) => return Ok(()),
                // The other side aborted before the accept.
                Err(Errno::INTR | Errno::CONNABORTED | Errno::PROTO) => {}
                Err(error) => return Err(error.into()),
            }
        }
    }

    /// The index of the client with this number, if it is still connected.
    pub(super) fn client(&self, number: u32) -> Option<usize> {
        let index = (number & 0xFFFF) as usize;
        let connection = self.accepted.get(index)?.as_ref()?;
        (connection.number == number && connection.is_client()).then_some(index)
    }

    pub(super) fn accepted_ready(&mut self, index: usize, flags: EventFlags, net_events: &mut Vec<NetEvent>) {
        if flags.contains(EventFlags::OUT) {
            self.flush_accepted(index, net_events);
        }
        if flags == EventFlags::OUT {
            return;
        }
        let Some(connection) = &self.accepted[index] else { return };
        if connection.interest.contains(EventFlags::IN) {
            self.read_accepted(index, net_events);
        } else if flags.intersects(EventFlags::HUP | EventFlags::ERR) {
            self.close(index, net_events);
        }
    }

    pub(super) fn flush_accepted(&mut self, index: usize, net_events: &mut Vec<NetEvent>) {
        let Some(connection) = &mut self.accepted[index] else { return };
        connection.dirty = false;
        let written = connection.outbox.flush(&connection.socket);
        let buffered = connection.outbox.waiting();
        let within_limit = buffered <= self.limits.client_bytes * SLOW_CLIENT_FACTOR;
        if written.is_err() || !within_limit || self.set_interest(index, buffered).is_err() {
            self.close(index, net_events);
        }
    }

    /// Back-pressure: a client over its limit is not read until its buffer is half empty.
    fn set_interest(&mut self, index: usize, buffered: usize) -> io::Result<()> {
        let Some(connection) = &mut self.accepted[index] else { return Ok(()) };
        let reading = connection.interest.contains(EventFlags::IN);
        let should_read = buffered <= if reading { self.limits.client_bytes } else { self.limits.client_bytes / 2 };
        let mut interest = EventFlags::empty();
        interest.set(EventFlags::IN, should_read);
        interest.set(EventFlags::OUT, buffered > 0);
        if interest != connection.interest {
            epoll::modify(&self.epoll, &connection.socket, EpollToken::Accepted(index).into(), interest)?;
            connection.interest = interest;
        }
        Ok(())
    }

    fn admit(&mut self, socket: OwnedFd) -> io::Result<()> {
        let limit = self.limits.connections.min(usize::from(u16::MAX));
        if self.free.is_empty() && self.accepted.len() >= limit || sockopt::set_tcp_nodelay(&socket, true).is_err() {
            return Ok(());
        }
        let index = match self.free.pop() {
            Some(index) => usize::from(index),
            None => {
                self.accepted.push(None);
                self.generations.push(0);
                self.accepted.len() - 1
            }
        };
        add(&self.epoll, &socket, EpollToken::Accepted(index), EventFlags::IN)?;
        self.accepted[index] = Some(InboundConnection {
            socket,
            remote: None,
            number: u32::from(self.generations[index]) << 16 | index as u32,
            inbox: Inbox::default(),
            outbox: Outbox::default(),
            dirty: false,
            interest: EventFlags::IN,
        });
        Ok(())
    }

    fn read_accepted(&mut self, index: usize, net_events: &mut Vec<NetEvent>) {
        let Some(connection) = &mut self.accepted[index] else { return };
        let was_identified = connection.remote.is_some();
        let bytes_read = match rustix::io::read(&connection.socket, &mut self.scratch[..READ_BUFFER_BYTES]) {
            Ok(size) if size > 0 => size,
            Err(Errno::AGAIN | Errno::INTR) => return,
            _ => return self.close(index, net_events),
        };
        let InboundConnection { inbox, remote, number, .. } = connection;
        let identity = ClusterIdentity { nodes: self.peers.len(), cluster: self.cluster };
        let outcome = inbox.take(&self.scratch[..bytes_read], |frame| {
            net_events.extend(InboundConnection::to_event(remote, *number, identity, frame)?);
            Ok(())
        });
        let remote = *remote;
        if outcome.is_err() {
            self.counters.malformed += 1;
            self.close(index, net_events);
        } else if let Some(Address::Node(node)) = remote
            && !was_identified
        {
            self.close_stale(node, index, net_events);
        }
    }

    /// Closes a reconnected peer's earlier connections, whose remaining data is stale.
    fn close_stale(&mut self, node: NodeId, newer: usize, net_events: &mut Vec<NetEvent>) {
        for index in (0..self.accepted.len()).filter(|index| *index != newer) {
            if self.accepted[index].as_ref().is_some_and(|c| c.remote == Some(Address::Node(node))) {
                self.close(index, net_events);
            }
        }
    }

    fn close(&mut self, index: usize, net_events: &mut Vec<NetEvent>) {
        let Some(mut connection) = self.accepted[index].take() else { return };
        self.counters.dropped += connection.outbox.clear();
        self.generations[index] = self.generations[index].wrapping_add(1);
        self.free.push(index as u16);
        if let Some(peer @ Address::Client(_)) = connection.remote {
            net_events.push(NetEvent::Input(Input::Lost { peer, unsent: false }));
        }
    }
}
