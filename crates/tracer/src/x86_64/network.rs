//! The virtual network: TCP connections and datagrams between nodes, and the effect of link faults
//! on them.
//!
//! The tracer owns a socket at each end of a connection, with the real addresses. It reads what a
//! program has written, holds it for the link's delay, and forwards it. Assize's own clients have
//! plain buffers instead of sockets.

use std::collections::{BTreeSet, VecDeque};
use std::io;
use std::net::SocketAddrV4;
use std::os::fd::OwnedFd;
use std::time::Duration;

use fault::LinkRule;
use rustix::event::{Timespec, epoll};
use rustix::io::Errno;
use rustix::net::{self, RecvFlags, SendFlags, sockopt};

use super::sockets::node_at;
use super::thread::NEVER;
use super::world::World;
use crate::{ConnectionId, Event, LinkStats, address};

/// A directed link.
#[derive(Clone, Copy, Default)]
pub(crate) struct Link {
    pub rule: LinkRule,
    pub counts: LinkStats,
}

/// TCP's initial retransmission timeout. The next constant is its maximum.
pub(super) const MIN_RTO_NS: i64 = 200_000_000;
pub(super) const MAX_RTO_NS: i64 = 120_000_000_000;
/// How long TCP tries before it gives a connection up (15 times, on Linux).
pub(crate) const RETRANSMIT_TIMEOUT_NS: i64 = 924_600_000_000;
/// How long a `connect` waits. The SYN is retransmitted after 1, 2, 4, ... 64 seconds.
pub(super) const CONNECT_TIMEOUT_NS: i64 = 127_000_000_000;

pub(super) enum Segment {
    Bytes(Vec<u8>),
    End,
    Reset,
}

pub(crate) struct Chunk {
    pub(super) at: i64,
    pub(super) piece: Segment,
    /// How much of it has been handed on.
    pub(super) done: usize,
    pub(super) late: bool,
}

/// One direction of a connection.
#[derive(Default)]
pub(crate) struct Flow {
    pub queue: VecDeque<Chunk>,
    /// When the last piece arrives: the next is not earlier.
    pub last: i64,
    pub(super) ended: bool,
    /// After how long the first piece is sent again, if it was not let through; and since when.
    pub(super) resend: i64,
    pub(super) stuck: i64,
    /// How long its sender tries.
    pub(super) give_up_after: i64,
    /// When the sender's keepalive probes run out and it closes the idle connection, or 0 for
    /// never.
    pub silent: i64,
}

pub(crate) enum Endpoint {
    Socket(OwnedFd),
    Bench(ConnectionId),
    /// It has given the connection up, and the other side has not heard of that.
    Gone,
}

/// A connection. `ends[0]` connected to `ends[1]`, and `flows[0]` goes in that direction.
pub(crate) struct TcpConnection {
    pub ends: [Endpoint; 2],
    pub nodes: [usize; 2],
    pub flows: [Flow; 2],
}

/// The result of delivering a segment to its endpoint.
enum DeliveryResult {
    Whole,
    /// Its reader has not taken all of it yet.
    NoRoom,
    /// The connection has come to its end.
    Over {
        broken: bool,
    },
}

/// The side that opens a connection.
pub(super) enum Caller {
    Bench(ConnectionId),
    Program { tid: i32, process: i32, fd: i32, inode: u64 },
}

/// A connection attempt in flight, to the other node or back.
pub(crate) struct ConnectAttempt {
    pub(super) caller: Caller,
    pub(super) from: usize,
    pub(super) to: usize,
    /// The tracer's socket on the other node, once the connection was accepted there.
    pub(super) other: Option<OwnedFd>,
    pub(super) answered: bool,
    pub(super) tries: u32,
    pub(super) at: i64,
    /// When the caller gives up.
    pub(super) limit: i64,
    pub(super) me: SocketAddrV4,
    pub(super) there: SocketAddrV4,
}

/// A datagram on its way.
pub(crate) struct Datagram {
    pub(super) at: i64,
    pub(super) from: usize,
    pub(super) to: usize,
    pub(super) me: SocketAddrV4,
    pub(super) there: SocketAddrV4,
    pub(super) bytes: Vec<u8>,
}

/// The client's end of a connection.
#[derive(Default)]
pub(crate) struct ClientEndpoint {
    pub(super) bytes: VecDeque<u8>,
    pub(super) ended: bool,
    pub(super) broken: bool,
    pub(super) wire: Option<usize>,
    pub(super) closed: bool,
}

/// Everything that is in flight.
pub(crate) struct Traffic {
    pub links: Vec<Link>,
    pub wires: Vec<Option<TcpConnection>>,
    pub(super) attempts: Vec<ConnectAttempt>,
    pub(super) datagrams: Vec<Datagram>,
    pub(super) inboxes: Vec<ClientEndpoint>,
    pub(super) epoll: OwnedFd,
    pub(super) scratch: Vec<u8>,
    /// The inodes of sockets whose connection attempt timed out, and whose error has not been read
    /// yet.
    pub(super) unanswered: BTreeSet<u64>,
    /// Bytes handed on.
    pub moved: u64,
}

impl Traffic {
    pub fn new(nodes: usize) -> io::Result<Traffic> {
        Ok(Traffic {
            links: vec![Link::default(); nodes * nodes],
            wires: Vec::new(),
            attempts: Vec::new(),
            datagrams: Vec::new(),
            inboxes: Vec::new(),
            epoll: epoll::create(epoll::CreateFlags::CLOEXEC)?,
            scratch: vec![0; 1 << 18],
            unanswered: BTreeSet::new(),
            moved: 0,
        })
    }
}

impl World {
    pub(super) fn link(&mut self, from: usize, to: usize) -> &mut Link {
        &mut self.traffic.links[from * self.nodes.len() + to]
    }

    /// How long a piece takes that leaves now, and whether a rule has made it later.
    pub(super) fn passage(&mut self, from: usize, to: usize) -> (i64, bool) {
        let usual = if from == to {
            0
        } else {
            self.rng.duration(self.options.latency.0..=self.options.latency.1).as_nanos() as i64
        };
        let rule = self.traffic.links[from * self.nodes.len() + to].rule;
        // Loss is decided when it would arrive.
        match (LinkRule { cut: false, loss: 0.0, ..rule }).fate(&mut self.rng) {
            fault::Delivery::Deliver { after } if !after.is_zero() => (usual + after.as_nanos() as i64, true),
            _ => (usual, false),
        }
    }

    pub(crate) fn is_cut(&self, from: usize, to: usize) -> bool {
        self.traffic.links[from * self.nodes.len() + to].rule.cut
    }

    /// Whether a piece that would arrive now does.
    pub(super) fn arrives(&mut self, from: usize, to: usize) -> bool {
        let rule = self.traffic.links[from * self.nodes.len() + to].rule;
        !(rule.cut || rule.loss > 0.0 && self.rng.chance(rule.loss))
    }

    /// Replaces the rule of a link.
    pub fn set_link(&mut self, from: usize, to: usize, rule: LinkRule) {
        let before = std::mem::replace(&mut self.link(from, to).rule, rule);
        if before.reset_on_heal && !rule.reset_on_heal {
            self.break_connections(from, to);
        }
        if before.cut != rule.cut {
            self.watch_idle(from, to);
        }
    }

    /// Breaks every connection between two nodes.
    pub fn break_connections(&mut self, a: usize, b: usize) {
        for wire in 0..self.traffic.wires.len() {
            let between =
                self.traffic.wires[wire].as_ref().is_some_and(|wire| wire.nodes == [a, b] || wire.nodes == [b, a]);
            if between {
                self.link(a, b).counts.resets += 1;
                self.hang_up(wire, true);
            }
        }
    }

    /// What the link has done so far.
    pub fn counts(&self, from: usize, to: usize) -> LinkStats {
        self.traffic.links[from * self.nodes.len() + to].counts
    }

    /// Opens a client connection to a node. An [`Event`] reports the result.
    pub fn call(&mut self, to: SocketAddrV4) -> ConnectionId {
        let line = ConnectionId(self.traffic.inboxes.len() as u32);
        self.traffic.inboxes.push(ClientEndpoint::default());
        let from = self.bench();
        let Some(node) = node_at(*to.ip(), self.nodes.len()) else {
            self.events.push_back(Event::Refused(line));
            return line;
        };
        let me = address(from, self.port(from));
        let at = self.clock.now() + self.passage(from, node).0;
        let caller = Caller::Bench(line);
        self.traffic.attempts.push(ConnectAttempt {
            caller,
            from,
            to: node,
            other: None,
            answered: false,
            tries: 0,
            at,
            limit: self.clock.now() + CONNECT_TIMEOUT_NS,
            me,
            there: to,
        });
        line
    }

    /// Makes a client connection out of a tracer socket, which is a program's standard input and
    /// output.
    pub(crate) fn adopt(&mut self, socket: OwnedFd, node: usize) -> io::Result<ConnectionId> {
        let line = ConnectionId(self.traffic.inboxes.len() as u32);
        self.traffic.inboxes.push(ClientEndpoint::default());
        self.join([Endpoint::Bench(line), Endpoint::Socket(socket)], [node, node])?;
        Ok(line)
    }

    /// Writes to a client connection. Returns false if it is closed.
    pub fn say(&mut self, line: ConnectionId, bytes: &[u8]) -> bool {
        let inbox = &self.traffic.inboxes[line.0 as usize];
        let Some(wire) = inbox.wire.filter(|_| !inbox.broken) else { return false };
        self.checkpoint_log.note_bytes(self.bench(), bytes);
        self.hold(wire, 0, Segment::Bytes(bytes.to_vec()));
        true
    }

    /// Reads from a client connection. `None` means no data yet, and `Some(0)` that the peer has
    /// closed it.
    ///
    /// # Errors
    /// If it broke.
    pub fn hear(&mut self, line: ConnectionId, buffer: &mut [u8]) -> io::Result<Option<usize>> {
        let inbox = &mut self.traffic.inboxes[line.0 as usize];
        let length = inbox.bytes.len().min(buffer.len());
        if length > 0 {
            for (to, from) in buffer.iter_mut().zip(inbox.bytes.drain(..length)) {
                *to = from;
            }
            return Ok(Some(length));
        }
        match (inbox.broken, inbox.ended) {
            (true, _) => Err(io::ErrorKind::ConnectionReset.into()),
            (false, true) => Ok(Some(0)),
            _ => Ok(None),
        }
    }

    /// Whether the peer has closed a client connection, or it broke. Earlier data can still be
    /// read.
    pub fn is_over(&self, line: ConnectionId) -> bool {
        let inbox = &self.traffic.inboxes[line.0 as usize];
        inbox.ended || inbox.broken
    }

    /// Closes a client connection.
    pub fn drop_line(&mut self, line: ConnectionId) {
        let inbox = &mut self.traffic.inboxes[line.0 as usize];
        (inbox.closed, inbox.bytes) = (true, VecDeque::new());
        match inbox.wire {
            Some(wire) => self.hold(wire, 0, Segment::End),
            None => self.traffic.attempts.retain(|attempt| !matches!(attempt.caller, Caller::Bench(of) if of == line)),
        }
    }

    /// Keeps a piece until it arrives.
    pub(super) fn hold(&mut self, wire: usize, side: usize, piece: Segment) {
        let Some(nodes) = self.traffic.wires[wire].as_ref().map(|wire| wire.nodes) else { return };
        let (took, late) = self.passage(nodes[side], nodes[1 - side]);
        let now = self.clock.now();
        let Some(wire) = &mut self.traffic.wires[wire] else { return };
        let flow = &mut wire.flows[side];
        flow.last = flow.last.max(now + took);
        flow.queue.push_back(Chunk { at: flow.last, piece, done: 0, late });
    }

    /// Collects what the programs have sent, delivers what is due, and returns the time of the next
    /// event.
    pub(super) fn advance_network(&mut self) -> i64 {
        self.pump();
        self.flow()
    }

    /// Takes what the programs have written since, the oldest connection first. How many had
    /// something.
    pub(crate) fn pump(&mut self) -> usize {
        let mut events = [std::mem::MaybeUninit::<epoll::Event>::uninit(); 256];
        let mut written: Vec<u64> = loop {
            match epoll::wait(&self.traffic.epoll, &mut events, Some(&Timespec::default())) {
                Ok((events, _)) => break events.iter().map(|event| event.data.u64()).collect(),
                Err(Errno::INTR) => {}
                Err(_) => return 0,
            }
        };
        written.sort_unstable();
        for data in &written {
            self.take_written((data / 2) as usize, (data % 2) as usize);
        }
        written.len()
    }

    pub(super) fn take_written(&mut self, wire: usize, side: usize) {
        let mut scratch = std::mem::take(&mut self.traffic.scratch);
        while let Some(TcpConnection { ends, nodes, .. }) = &self.traffic.wires[wire]
            && let Endpoint::Socket(socket) = &ends[side]
        {
            let node = nodes[side];
            let piece = match net::recv(socket, &mut scratch[..], RecvFlags::DONTWAIT) {
                Err(Errno::AGAIN) => break,
                Err(Errno::INTR) => continue,
                Ok((0, _)) => Segment::End,
                Ok((length, _)) => {
                    if length > 65536 {
                        self.nodes[node].activity += 1; // it may have waited for room
                    }
                    self.checkpoint_log.note_bytes(node, &scratch[..length]);
                    Segment::Bytes(scratch[..length].to_vec())
                }
                Err(_) => Segment::Reset,
            };
            let over = !matches!(piece, Segment::Bytes(_));
            if over {
                let _ = epoll::delete(&self.traffic.epoll, socket);
            }
            self.hold(wire, side, piece);
            if over {
                break;
            }
        }
        self.traffic.scratch = scratch;
    }

    /// Hands over what is due, and says when the next is.
    pub(crate) fn flow(&mut self) -> i64 {
        let now = self.clock.now();
        let mut soon = NEVER;
        while self.traffic.datagrams.first().is_some_and(|first| first.at <= now) {
            let datagram = self.traffic.datagrams.remove(0);
            self.drop_off(&datagram);
        }
        soon = soon.min(self.traffic.datagrams.first().map_or(NEVER, |first| first.at));
        while let Some(place) = self.traffic.attempts.iter().position(|attempt| attempt.at <= now) {
            let attempt = self.traffic.attempts.remove(place);
            self.meet(attempt);
        }
        soon = soon.min(self.traffic.attempts.iter().map(|attempt| attempt.at).min().unwrap_or(NEVER));
        for wire in 0..self.traffic.wires.len() {
            for side in 0..2 {
                soon = soon.min(self.deliver(wire, side, now));
            }
        }
        soon
    }

    /// Hands over what is due on one direction of a connection; says when the next is.
    pub(super) fn deliver(&mut self, wire: usize, side: usize, now: i64) -> i64 {
        loop {
            let Some(TcpConnection { nodes, flows, .. }) = &self.traffic.wires[wire] else { return NEVER };
            let (from, to) = (nodes[side], nodes[1 - side]);
            let Some(first) = flows[side].queue.front() else { return self.stay_idle(wire, side, now) };
            if first.at > now {
                return first.at;
            }
            let (fresh, late) = (first.done == 0, first.late);
            if fresh && !self.arrives(from, to) {
                return self.send_again(wire, side, now).unwrap_or(NEVER);
            }
            if fresh {
                let counts = &mut self.link(from, to).counts;
                counts.passed += 1;
                counts.delayed += u64::from(late);
            }
            self.nodes[to].activity += 1;
            self.checkpoint_log.note(to, wire as u64, now);
            match self.hand_over(wire, side) {
                DeliveryResult::Whole => {}
                DeliveryResult::NoRoom => {
                    let at = now + 1_000_000;
                    if let Some(TcpConnection { flows, .. }) = &mut self.traffic.wires[wire]
                        && let Some(first) = flows[side].queue.front_mut()
                    {
                        first.at = at;
                    }
                    return at;
                }
                DeliveryResult::Over { broken } => {
                    self.hang_up(wire, broken);
                    return NEVER;
                }
            }
        }
    }

    /// Gives the first piece of a direction to the other end.
    fn hand_over(&mut self, wire: usize, side: usize) -> DeliveryResult {
        const BROKEN: DeliveryResult = DeliveryResult::Over { broken: true };
        let Some(TcpConnection { ends, flows, .. }) = &mut self.traffic.wires[wire] else { return BROKEN };
        let flow = &mut flows[side];
        (flow.resend, flow.stuck) = (0, 0);
        let Some(first) = flow.queue.front_mut() else { return BROKEN };
        match (&first.piece, &ends[1 - side]) {
            (Segment::Reset, _) | (_, Endpoint::Gone) => return BROKEN,
            (Segment::End, Endpoint::Socket(socket)) => {
                let _ = net::shutdown(socket, net::Shutdown::Write);
                flow.ended = true;
            }
            (Segment::End, Endpoint::Bench(line)) => {
                self.traffic.inboxes[line.0 as usize].ended = true;
                flow.ended = true;
                self.events.push_back(Event::Heard(*line));
            }
            (Segment::Bytes(bytes), Endpoint::Bench(line)) => {
                self.traffic.moved += bytes.len() as u64;
                let inbox = &mut self.traffic.inboxes[line.0 as usize];
                if !inbox.closed {
                    inbox.bytes.extend(bytes);
                    self.events.push_back(Event::Heard(*line));
                }
            }
            (Segment::Bytes(bytes), Endpoint::Socket(socket)) => {
                match net::send(socket, &bytes[first.done..], SendFlags::NOSIGNAL | SendFlags::DONTWAIT) {
                    Ok(length) => {
                        self.traffic.moved += length as u64;
                        first.done += length;
                    }
                    Err(Errno::AGAIN | Errno::INTR) => {}
                    Err(_) => return BROKEN, // nobody is there any more
                }
                if first.done < bytes.len() {
                    return DeliveryResult::NoRoom;
                }
            }
        }
        flow.queue.pop_front();
        let [there, back] = &flows;
        let bench_left = matches!(&ends[0], Endpoint::Bench(line) if self.traffic.inboxes[line.0 as usize].closed);
        if there.ended && (back.ended || bench_left) {
            DeliveryResult::Over { broken: false }
        } else {
            DeliveryResult::Whole
        }
    }

    /// The first piece did not get through: TCP waits, twice as long each time, and gives up in the
    /// end.
    pub(super) fn send_again(&mut self, wire: usize, side: usize, now: i64) -> Option<i64> {
        let TcpConnection { nodes, flows, .. } = self.traffic.wires[wire].as_ref()?;
        let (from, to, first_time) = (nodes[side], nodes[1 - side], flows[side].resend == 0);
        let give_up_after =
            if first_time { self.socket_timeouts(wire, side).give_up_after() } else { flows[side].give_up_after };
        let cut = self.is_cut(from, to);
        let delays = self.link(from, to).rule.delay + self.link(to, from).rule.delay;
        let round_trip = (2 * self.options.latency.1 + delays).as_nanos() as i64;
        let TcpConnection { flows, .. } = self.traffic.wires[wire].as_mut()?;
        let flow = &mut flows[side];
        if first_time {
            (flow.resend, flow.stuck, flow.give_up_after) = (MIN_RTO_NS, now, give_up_after);
        }
        if now - flow.stuck >= give_up_after {
            self.give_up(wire, side);
            return None;
        }
        // Fast retransmit: three later segments signal the loss without a timeout.
        let noticed = first_time && !cut && flow.queue.len() > 3;
        let pause = if noticed { round_trip } else { flow.resend };
        let at = (now + pause).min(flow.stuck + give_up_after);
        if !noticed {
            flow.resend = (2 * flow.resend).min(MAX_RTO_NS);
        }
        flow.queue.front_mut()?.at = at;
        self.link(from, to).counts.held += u64::from(first_time);
        Some(at)
    }

    /// Closes both ends.
    pub(super) fn hang_up(&mut self, wire: usize, broken: bool) {
        let Some(TcpConnection { ends, nodes, .. }) = self.traffic.wires[wire].take() else { return };
        for (end, node) in ends.into_iter().zip(nodes) {
            self.close(end, node, broken);
        }
    }

    pub(super) fn close(&mut self, end: Endpoint, node: usize, broken: bool) {
        self.nodes[node].activity += 1;
        match end {
            Endpoint::Socket(socket) if broken => _ = sockopt::set_socket_linger(&socket, Some(Duration::ZERO)),
            Endpoint::Socket(_) | Endpoint::Gone => {}
            Endpoint::Bench(line) => {
                let inbox = &mut self.traffic.inboxes[line.0 as usize];
                (inbox.wire, inbox.ended) = (None, true);
                inbox.broken |= broken;
                if !inbox.closed {
                    self.events.push_back(Event::Heard(line));
                }
            }
        }
    }

    /// One side has waited long enough. The other learns of it when something of its own arrives
    /// there.
    pub(crate) fn give_up(&mut self, wire: usize, side: usize) {
        let Some(TcpConnection { ends, nodes, flows }) = &mut self.traffic.wires[wire] else { return };
        let (from, to) = (nodes[side], nodes[1 - side]);
        flows[side] = Flow::default();
        let end = std::mem::replace(&mut ends[side], Endpoint::Gone);
        let over = matches!(ends[1 - side], Endpoint::Gone);
        self.link(from, to).counts.resets += 1;
        self.close(end, from, true);
        if over {
            self.hang_up(wire, true);
        }
    }

    /// A connection begins.
    pub(super) fn join(&mut self, ends: [Endpoint; 2], nodes: [usize; 2]) -> io::Result<()> {
        let place = self.traffic.wires.iter().position(Option::is_none).unwrap_or(self.traffic.wires.len());
        for (side, end) in ends.iter().enumerate() {
            match end {
                Endpoint::Socket(socket) => {
                    rustix::io::ioctl_fionbio(socket, true)?;
                    let data = epoll::EventData::new_u64((place * 2 + side) as u64);
                    epoll::add(&self.traffic.epoll, socket, data, epoll::EventFlags::IN)?;
                }
                Endpoint::Bench(line) => self.traffic.inboxes[line.0 as usize].wire = Some(place),
                Endpoint::Gone => {}
            }
        }
        let begun = || Flow { last: self.clock.now(), ..Flow::default() };
        let wire = TcpConnection { ends, nodes, flows: [begun(), begun()] };
        if place == self.traffic.wires.len() {
            self.traffic.wires.push(None);
        }
        self.traffic.wires[place] = Some(wire);
        Ok(())
    }
}
