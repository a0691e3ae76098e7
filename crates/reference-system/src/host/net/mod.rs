//! The non-blocking sockets of a node, in one epoll set.
//!
//! A node connects to each peer, uses that connection only for its own messages, and reconnects
//! when it breaks. On inbound connections, the first frame identifies the peer or client.
//! [`Net::poll`] turns readiness into [`NetEvent`]s, [`Net::send`] only fills buffers, and
//! [`Net::flush`] writes each filled buffer with one call.

mod accepted;
mod buffer;
mod peer;

use std::io;
use std::net::TcpListener;
use std::time::Duration;

use base::{Bytes, NodeId, Rng, Time};
use proto::wire::{FrameKind, MAX_FRAME};
use proto::{Address, Input};
use rustix::event::Timespec;
use rustix::event::epoll::{self, CreateFlags, EventData, EventFlags};
use rustix::fd::{AsFd, OwnedFd};
use rustix::io::Errno;

use crate::host::serve::Options;

use accepted::InboundConnection;
use buffer::Outbox;
use peer::Peer;

/// Limits on a node's buffers and connections.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// The maximum bytes buffered for one peer, beyond which the oldest messages are dropped. For a
    /// disconnected peer it is at most 256 KiB.
    pub peer_bytes: usize,
    /// With this many bytes buffered for a client, its requests are no longer read.
    pub client_bytes: usize,
    /// The maximum number of connections, including those of peers. Keep it below the process's
    /// limit of open files (often 1024).
    pub connections: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Limits { peer_bytes: 16 << 20, client_bytes: 1 << 20, connections: 900 }
    }
}

/// An event from the sockets.
#[derive(Debug)]
pub(crate) enum NetEvent {
    /// For the actor.
    Input(Input<Bytes>),
    /// A client requests the node's status.
    Probe(Address),
    /// The stop condition fired, or standard input ended.
    Stop,
}

/// Message counters.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct NetCounters {
    pub sent: u64,
    pub dropped: u64,
    pub malformed: u64,
}

/// All sockets of a node.
pub(crate) struct Net {
    epoll: OwnedFd,
    events: Vec<epoll::Event>,
    listener: TcpListener,
    peers: Vec<Peer>,
    accepted: Vec<Option<InboundConnection>>,
    free: Vec<u16>,
    /// How often each slot of `accepted` was reused, so that a late reply reaches no other client.
    generations: Vec<u16>,
    /// The connections with new output since the last flush.
    dirty: Vec<EpollToken>,
    scratch: Box<[u8]>,
    limits: Limits,
    cluster: u64,
    rng: Rng,
    pub counters: NetCounters,
}

/// The source of an epoll event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum EpollToken {
    Listener,
    /// Only wakes the loop.
    Wake,
    Stop,
    Stdin,
    Peer(usize),
    Accepted(usize),
}

/// The maximum number of events per call to epoll.
const MAX_EVENTS: usize = 256;

/// Bytes read at once from a connection.
const READ_BUFFER_BYTES: usize = 256 << 10;

/// A client is disconnected when its buffer exceeds this multiple of its limit.
const SLOW_CLIENT_FACTOR: usize = 64;

/// The most that is buffered for a disconnected peer. Older messages would be stale by the time it
/// returns.
const MAX_DISCONNECTED_BYTES: usize = 256 << 10;

impl Net {
    /// Takes the listening socket and starts to dial. The node does not dial itself.
    pub fn new(listener: TcpListener, options: &Options, rng: Rng) -> io::Result<Self> {
        let Options { me, cluster, ref peers, limits, .. } = *options;
        listener.set_nonblocking(true)?;
        let epoll = epoll::create(CreateFlags::CLOEXEC)?;
        add(&epoll, &listener, EpollToken::Listener, EventFlags::IN)?;
        Ok(Net {
            epoll,
            events: Vec::with_capacity(MAX_EVENTS),
            listener,
            peers: NodeId::all(peers.len()).map(|id| Peer::new(me, cluster, id, peers[id.index()])).collect(),
            accepted: Vec::new(),
            free: Vec::new(),
            generations: Vec::new(),
            dirty: Vec::new(),
            scratch: vec![0; READ_BUFFER_BYTES].into_boxed_slice(),
            limits,
            cluster,
            rng,
            counters: NetCounters::default(),
        })
    }

    /// Wakes [`poll`](Self::poll) whenever `fd` becomes readable, without reading it.
    pub fn wake_on(&self, fd: impl AsFd) -> io::Result<()> {
        add(&self.epoll, fd, EpollToken::Wake, EventFlags::IN | EventFlags::ET)
    }

    /// Reports [`NetEvent::Stop`] when `fd` becomes readable or is closed.
    pub fn stop_on(&self, fd: impl AsFd) -> io::Result<()> {
        add(&self.epoll, fd, EpollToken::Stop, EventFlags::IN)
    }

    /// Reports [`NetEvent::Stop`] at the end of standard input, which must be a pipe, a socket or a
    /// terminal.
    pub fn stop_on_stdin_eof(&self) -> io::Result<()> {
        add(&self.epoll, io::stdin(), EpollToken::Stdin, EventFlags::IN)
    }

    /// Waits for I/O, at most until `until`, and appends the resulting events.
    pub fn poll(&mut self, now: Time, until: Option<Time>, net_events: &mut Vec<NetEvent>) -> io::Result<()> {
        let redial = self.peers.iter().filter_map(Peer::deadline).min();
        let until = [until, redial].into_iter().flatten().min();
        let timeout = until.map(|at| timespec(at.since(now)));
        self.events.clear();
        match epoll::wait(&self.epoll, rustix::buffer::spare_capacity(&mut self.events), timeout.as_ref()) {
            Ok(_) | Err(Errno::INTR) => {}
            Err(error) => return Err(error.into()),
        }
        let events = std::mem::take(&mut self.events);
        for event in &events {
            let token = EpollToken::from(event.data.u64());
            let flags = event.flags;
            match token {
                EpollToken::Listener => self.accept()?,
                EpollToken::Wake => {}
                EpollToken::Stop => net_events.push(NetEvent::Stop),
                EpollToken::Stdin => self.read_stdin(net_events),
                EpollToken::Peer(index) => self.peer_ready(now, index, net_events),
                EpollToken::Accepted(index) => self.accepted_ready(index, flags, net_events),
            }
        }
        self.events = events;
        Ok(())
    }

    /// Dials the peers whose backoff has ended, and times out slow connects.
    pub fn dial(&mut self, now: Time) {
        for index in 0..self.peers.len() {
            if self.peers[index].deadline().is_some_and(|at| at <= now) {
                self.peers[index].dial(now, &self.epoll, EpollToken::Peer(index), &mut self.rng);
            }
        }
    }

    /// Queues a message. One to a client that is gone is dropped.
    pub fn send(&mut self, to: Address, message: &[u8]) {
        self.queue(to, message.len(), |outbox| outbox.push(FrameKind::Message, message));
    }

    /// Queues a Byzantine message, which may be undecodable.
    pub fn send_byzantine(&mut self, to: Address, message: &[u8]) {
        self.queue(to, message.len(), |outbox| outbox.push_byzantine(message));
    }

    /// Queues an observation.
    pub fn answer_probe(&mut self, to: Address, json: &[u8]) {
        self.queue(to, json.len(), |outbox| outbox.push(FrameKind::Observation, json));
    }

    /// Writes as much queued output as the sockets accept.
    pub fn flush(&mut self, now: Time, net_events: &mut Vec<NetEvent>) {
        let mut dirty = std::mem::take(&mut self.dirty);
        for token in dirty.drain(..) {
            match token {
                EpollToken::Peer(index) => self.flush_peer(now, index, net_events),
                EpollToken::Accepted(index) => self.flush_accepted(index, net_events),
                _ => {}
            }
        }
        self.dirty = dirty;
    }

    /// How many clients are connected.
    pub fn clients(&self) -> u64 {
        self.accepted.iter().flatten().filter(|connection| connection.is_client()).count() as u64
    }

    fn queue(&mut self, to: Address, payload: usize, push: impl FnOnce(&mut Outbox)) {
        self.counters.sent += 1;
        if payload >= MAX_FRAME {
            // The receiver would reject the frame and close the connection.
            return self.counters.dropped += 1;
        }
        let (token, outbox, is_dirty) = match to {
            Address::Node(node) => {
                let Some(peer) = self.peers.get_mut(node.index()) else { return self.counters.dropped += 1 };
                let limit = self.limits.peer_bytes;
                let limit = if peer.is_up() { limit } else { limit.min(MAX_DISCONNECTED_BYTES) };
                self.counters.dropped += peer.outbox.make_room(payload, limit);
                (EpollToken::Peer(node.index()), &mut peer.outbox, &mut peer.dirty)
            }
            Address::Client(number) => {
                let Some(index) = self.client(number) else { return self.counters.dropped += 1 };
                let connection = self.accepted[index].as_mut().expect("a client that was found");
                (EpollToken::Accepted(index), &mut connection.outbox, &mut connection.dirty)
            }
        };
        push(outbox);
        if !std::mem::replace(is_dirty, true) {
            self.dirty.push(token);
        }
    }

    fn peer_ready(&mut self, now: Time, index: usize, net_events: &mut Vec<NetEvent>) {
        let peer = &mut self.peers[index];
        match peer.ready(now, &self.epoll, EpollToken::Peer(index)) {
            Ok(()) => self.flush_peer(now, index, net_events),
            Err(_) => self.lose_peer(now, index, net_events),
        }
    }

    fn flush_peer(&mut self, now: Time, index: usize, net_events: &mut Vec<NetEvent>) {
        let peer = &mut self.peers[index];
        peer.dirty = false;
        if peer.flush(&self.epoll, EpollToken::Peer(index)).is_err() {
            self.lose_peer(now, index, net_events);
        }
    }

    fn lose_peer(&mut self, now: Time, index: usize, net_events: &mut Vec<NetEvent>) {
        let peer = &mut self.peers[index];
        let was_up = peer.is_up();
        let unsent = !peer.wrote;
        if was_up {
            self.counters.dropped += peer.outbox.clear();
            let peer = Address::Node(NodeId(index as u16));
            net_events.push(NetEvent::Input(Input::Lost { peer, unsent }));
        }
        self.peers[index].disconnect(now, &mut self.rng);
    }

    fn read_stdin(&mut self, net_events: &mut Vec<NetEvent>) {
        let mut ignored = [0; 512];
        if matches!(rustix::io::read(io::stdin(), &mut ignored), Ok(0) | Err(_)) {
            net_events.push(NetEvent::Stop);
        }
    }
}

impl From<u64> for EpollToken {
    fn from(data: u64) -> Self {
        let index = data as u32 as usize;
        match data >> 32 {
            0 => EpollToken::Listener,
            1 => EpollToken::Wake,
            2 => EpollToken::Stop,
            3 => EpollToken::Stdin,
            4 => EpollToken::Peer(index),
            _ => EpollToken::Accepted(index),
        }
    }
}

impl From<EpollToken> for EventData {
    fn from(token: EpollToken) -> Self {
        let (kind, index) = match token {
            EpollToken::Listener => (0, 0),
            EpollToken::Wake => (1, 0),
            EpollToken::Stop => (2, 0),
            EpollToken::Stdin => (3, 0),
            EpollToken::Peer(index) => (4, index),
            EpollToken::Accepted(index) => (5, index),
        };
        EventData::new_u64(kind << 32 | index as u64)
    }
}

fn add(epoll: &OwnedFd, fd: impl AsFd, token: EpollToken, interest: EventFlags) -> io::Result<()> {
    Ok(epoll::add(epoll, fd, token.into(), interest)?)
}

fn timespec(span: Duration) -> Timespec {
    Timespec { tv_sec: span.as_secs() as i64, tv_nsec: span.subsec_nanos().into() }
}
