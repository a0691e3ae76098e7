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
    who: Option<Address>,
    /// The address it gets if it says that it is a client.
    number: u32,
    inbox: Inbox,
    pub outbox: Outbox,
    /// Whether it is in the list of those to flush.
    pub dirty: bool,
    interest: EventFlags,
}

impl InboundConnection {
    pub fn is_client(&self) -> bool {
        matches!(self.who, Some(Address::Client(_)))
    }

    /// What a frame means, given who sent it.
    fn arrival(who: &mut Option<Address>, number: u32, home: ClusterIdentity, frame: Frame) -> Step {
        match (frame, *who) {
            (Frame::Usual(FrameKind::Hello, payload), None) => {
                *who = Some(home.admits(number, &payload)?);
                Ok(None)
            }
            (Frame::Usual(FrameKind::Message, message), Some(from)) => {
                Ok(Some(NetEvent::Input(Input::Message { from, message })))
            }
            (Frame::Usual(FrameKind::Probe, _), Some(from @ Address::Client(_))) => Ok(Some(NetEvent::Probe(from))),
            (Frame::Lie(lies), Some(Address::Client(_))) => Ok(Some(NetEvent::Input(Input::Lie(lies)))),
            (Frame::Lied(message), Some(from @ Address::Node(_))) => {
                Ok(Some(NetEvent::Input(Input::Lied { from, message })))
            }
            (Frame::Usual(kind, _), who) => Err(DecodeError(format!("unexpected {kind:?} frame from {who:?}"))),
            (_, who) => Err(DecodeError(format!("unexpected frame from {who:?}"))),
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
    /// Who says this hello. A node of another cluster, whose peer had this port before, is turned
    /// away.
    fn admits(self, number: u32, hello: &[u8]) -> Result<Address, DecodeError> {
        let (who, cluster) = hello.split_at_checked(3).unwrap_or((hello, &[]));
        match Hello::decode(who)? {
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

type Step = Result<Option<NetEvent>, DecodeError>;

impl Net {
    pub(super) fn accept(&mut self) -> io::Result<()> {
        loop {
            match rustix::net::accept_with(&self.listener, SocketFlags::NONBLOCK | SocketFlags::CLOEXEC) {
                Ok(socket) => self.admit(socket)?,
                Err(Errno::AGAIN) => return Ok(()),
                // The dialler gave up before we came to it.
                Err(Errno::INTR | Errno::CONNABORTED | Errno::PROTO) => {}
                Err(error) => return Err(error.into()),
            }
        }
    }

    /// The place of the client with this number, if it is still there.
    pub(super) fn client(&self, number: u32) -> Option<usize> {
        let place = (number & 0xFFFF) as usize;
        let found = self.accepted.get(place)?.as_ref()?;
        (found.number == number && found.is_client()).then_some(place)
    }

    pub(super) fn accepted_ready(&mut self, place: usize, flags: EventFlags, arrivals: &mut Vec<NetEvent>) {
        if flags.contains(EventFlags::OUT) {
            self.flush_accepted(place, arrivals);
        }
        if flags == EventFlags::OUT {
            return;
        }
        let Some(connection) = &self.accepted[place] else { return };
        if connection.interest.contains(EventFlags::IN) {
            self.read_accepted(place, arrivals);
        } else if flags.intersects(EventFlags::HUP | EventFlags::ERR) {
            self.close(place, arrivals);
        }
    }

    pub(super) fn flush_accepted(&mut self, place: usize, arrivals: &mut Vec<NetEvent>) {
        let Some(connection) = &mut self.accepted[place] else { return };
        connection.dirty = false;
        let written = connection.outbox.flush(&connection.socket);
        let waiting = connection.outbox.waiting();
        let patient = waiting <= self.limits.client_bytes * SLOW_CLIENT_FACTOR;
        if written.is_err() || !patient || self.set_interest(place, waiting).is_err() {
            self.close(place, arrivals);
        }
    }

    /// Back-pressure: a client whose answers wait is not read until half of them are gone.
    fn set_interest(&mut self, place: usize, waiting: usize) -> io::Result<()> {
        let Some(connection) = &mut self.accepted[place] else { return Ok(()) };
        let reading = connection.interest.contains(EventFlags::IN);
        let read = waiting <= if reading { self.limits.client_bytes } else { self.limits.client_bytes / 2 };
        let mut interest = EventFlags::empty();
        interest.set(EventFlags::IN, read);
        interest.set(EventFlags::OUT, waiting > 0);
        if interest != connection.interest {
            epoll::modify(&self.epoll, &connection.socket, EpollToken::Accepted(place).into(), interest)?;
            connection.interest = interest;
        }
        Ok(())
    }

    fn admit(&mut self, socket: OwnedFd) -> io::Result<()> {
        let most = self.limits.connections.min(usize::from(u16::MAX));
        if self.free.is_empty() && self.accepted.len() >= most || sockopt::set_tcp_nodelay(&socket, true).is_err() {
            return Ok(());
        }
        let place = match self.free.pop() {
            Some(place) => usize::from(place),
            None => {
                self.accepted.push(None);
                self.generations.push(0);
                self.accepted.len() - 1
            }
        };
        add(&self.epoll, &socket, EpollToken::Accepted(place), EventFlags::IN)?;
        self.accepted[place] = Some(InboundConnection {
            socket,
            who: None,
            number: u32::from(self.generations[place]) << 16 | place as u32,
            inbox: Inbox::default(),
            outbox: Outbox::default(),
            dirty: false,
            interest: EventFlags::IN,
        });
        Ok(())
    }

    fn read_accepted(&mut self, place: usize, arrivals: &mut Vec<NetEvent>) {
        let Some(connection) = &mut self.accepted[place] else { return };
        let greeted = connection.who.is_some();
        let arrived = match rustix::io::read(&connection.socket, &mut self.scratch[..READ_BUFFER_BYTES]) {
            Ok(0) => return self.close(place, arrivals),
            Ok(size) => size,
            Err(Errno::AGAIN | Errno::INTR) => return,
            Err(_) => return self.close(place, arrivals),
        };
        let InboundConnection { inbox, who, number, .. } = connection;
        let home = ClusterIdentity { nodes: self.peers.len(), cluster: self.cluster };
        let outcome = inbox.take(&self.scratch[..arrived], |frame| {
            arrivals.extend(InboundConnection::arrival(who, *number, home, frame)?);
            Ok(())
        });
        let who = *who;
        if outcome.is_err() {
            self.counters.malformed += 1;
            self.close(place, arrivals);
        } else if let Some(Address::Node(node)) = who
            && !greeted
        {
            self.supersede(node, place, arrivals);
        }
    }

    /// A peer that dialled anew has given up its earlier connection; what is left in it is older
    /// than what comes now.
    fn supersede(&mut self, node: NodeId, newer: usize, arrivals: &mut Vec<NetEvent>) {
        for place in (0..self.accepted.len()).filter(|place| *place != newer) {
            if self.accepted[place].as_ref().is_some_and(|c| c.who == Some(Address::Node(node))) {
                self.close(place, arrivals);
            }
        }
    }

    fn close(&mut self, place: usize, arrivals: &mut Vec<NetEvent>) {
        let Some(mut connection) = self.accepted[place].take() else { return };
        self.counters.dropped += connection.outbox.clear();
        self.generations[place] = self.generations[place].wrapping_add(1);
        self.free.push(place as u16);
        if let Some(peer @ Address::Client(_)) = connection.who {
            arrivals.push(NetEvent::Input(Input::Lost { peer, unsent: false }));
        }
    }
}
