//! The ends of TCP connections between nodes. Each joins a [`Tcp`] state machine to the links, and
//! to the program or client that owns it.

use std::net::SocketAddrV4;
use std::os::fd::OwnedFd;
use std::time::Duration;

use fault::FlowVerdict;
use rustix::io::Errno;
use rustix::net::{self, RecvFlags, SendFlags, sockopt};

use super::NetworkEvent;
use super::address::node_at;
use super::bind::Backlog;
use super::link::Transit;
use super::sockets::{Inode, Role, unread_bytes};
use super::tcp::TcpOptions;
use super::tcp::{MAX_SEGMENT_BYTES, Segment, SegmentKind, Tcp, TcpState};
use crate::ConnectionId;
use crate::time::NEVER;
use crate::world::World;

/// The end that connects has an even number, and its peer the next one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct EndpointId(pub u64);

impl EndpointId {
    fn peer(self) -> EndpointId {
        EndpointId(self.0 ^ 1)
    }

    pub fn is_passive(self) -> bool {
        self.0 % 2 == 1
    }
}

pub struct Endpoint {
    pub node: usize,
    pub local: SocketAddrV4,
    pub remote: SocketAddrV4,
    pub tcp: Tcp,
    pub owner: Owner,
    /// The tracer's socket that is connected to the program's.
    pub proxy: Option<Proxy>,
    /// The program has called `shutdown`, so the end of its stream does not mean that it has closed.
    pub shut_down: bool,
    /// The arrival time of its latest packet. Later packets never arrive earlier.
    last_arrival: i64,
    /// The time of its earliest timer event.
    timer: i64,
}

#[derive(Clone, Copy)]
pub enum Owner {
    /// The connection has not been accepted, or has been closed.
    Nobody,
    Program(Inode),
    Client(ConnectionId),
}

/// A socket that resets its connection when it is dropped, unless that has ended in order.
pub struct Proxy(pub OwnedFd);

impl Drop for Proxy {
    fn drop(&mut self) {
        let _ = sockopt::set_socket_linger(&self.0, Some(Duration::ZERO));
    }
}

pub struct Packet {
    transit: Transit,
    source: SocketAddrV4,
    destination: SocketAddrV4,
    receiver: EndpointId,
    segment: Segment,
}

/// Why an endpoint ceases to exist.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Ending {
    Finished,
    Reset,
    TimedOut,
}

/// Only the start of a write goes into the checkpoints, which keeps large transfers cheap.
const MAX_HASHED_BYTES: usize = 4096;
/// Of IP and TCP, with timestamps.
const HEADER_BYTES: usize = 52;

impl World {
    /// Resets every connection between two nodes, at both ends at once.
    pub fn break_connections(&mut self, a: usize, b: usize) {
        let is_between = |it: &Endpoint| [[a, b], [b, a]].contains(&[it.node, node_at(it.remote)]);
        let broken =
            self.network.endpoints.iter().filter(|(_, it)| is_between(it) && it.tcp.state() != TcpState::SynSent);
        let broken: Vec<EndpointId> = broken.map(|(id, _)| *id).collect();
        for id in broken {
            self.remove_endpoint(id, Ending::Reset);
            self.link(a, b).stats.resets += u64::from(!self.network.endpoints.contains_key(&id.peer()));
        }
    }

    /// Sends the SYN of a new connection.
    pub(super) fn open_connection(
        &mut self,
        addresses: [SocketAddrV4; 2],
        options: TcpOptions,
        owner: Owner,
    ) -> EndpointId {
        let id = EndpointId(2 * self.network.connections_opened);
        self.network.connections_opened += 1;
        self.add_endpoint(id, addresses, Tcp::new(TcpState::SynSent, options, self.clock.now()), owner);
        self.flush(id);
        id
    }

    fn add_endpoint(&mut self, id: EndpointId, [local, remote]: [SocketAddrV4; 2], tcp: Tcp, owner: Owner) {
        let node = node_at(local);
        let endpoint =
            Endpoint { node, local, remote, tcp, owner, proxy: None, shut_down: false, last_arrival: 0, timer: NEVER };
        self.network.endpoints.insert(id, endpoint);
    }

    /// Changes an endpoint's state machine, and sends the resulting segments.
    pub(super) fn with_tcp(&mut self, id: EndpointId, change: impl FnOnce(&mut Tcp)) {
        if let Some(endpoint) = self.network.endpoints.get_mut(&id) {
            change(&mut endpoint.tcp);
            self.flush(id);
        }
    }

    pub(super) fn tcp(&self, id: EndpointId) -> Option<&Tcp> {
        self.network.endpoints.get(&id).map(|endpoint| &endpoint.tcp)
    }

    /// Sends an owner's data.
    pub(super) fn write_endpoint(&mut self, id: EndpointId, bytes: &[u8], expects_more: bool) {
        let Some(endpoint) = self.network.endpoints.get_mut(&id) else { return };
        self.inspection.checkpoints.note_bytes(endpoint.node, &bytes[..bytes.len().min(MAX_HASHED_BYTES)]);
        endpoint.tcp.write(bytes, expects_more);
        self.flush(id);
    }

    /// Sends an endpoint's segments, sets its timer, and shows its owner whether it can send.
    fn flush(&mut self, id: EndpointId) {
        let Some(&Endpoint { node, local, remote, owner, .. }) = self.network.endpoints.get(&id) else { return };
        let largest = self.flow_packet([node, node_at(remote)], Some([local.port(), remote.port()]), MAX_SEGMENT_BYTES);
        let round_trip = self.round_trip_ns(node, node_at(remote)) + self.flow_round_trip_ns(&largest);
        let now = self.clock.now();
        let Some(Endpoint { tcp, timer, .. }) = self.network.endpoints.get_mut(&id) else { return };
        let (segments, deadline) = (tcp.flush(now, round_trip), tcp.deadline(now));
        let (finished, full) = (tcp.is_finished(), tcp.room().map(|room| room < tcp.options.min_free_bytes()));
        if deadline < *timer {
            *timer = deadline;
            self.network.schedule(deadline, NetworkEvent::TcpTimer(id));
        }
        for segment in segments {
            self.send_packet(id.peer(), [local, remote], segment);
            // A lost reply ends the connection.
            if !self.network.endpoints.contains_key(&id) {
                return;
            }
        }
        if finished {
            self.remove_endpoint(id, Ending::Finished);
        } else if let (Owner::Program(inode), Some(full)) = (owner, full) {
            self.set_full(inode, full);
        }
    }

    fn send_packet(&mut self, receiver: EndpointId, [source, destination]: [SocketAddrV4; 2], segment: Segment) {
        let (ends, data_bytes) = ([source, destination], segment.data_bytes());
        let mut packet = self.flow_packet(ends.map(node_at), Some(ends.map(|it| it.port())), HEADER_BYTES + data_bytes);
        packet.ends_write = data_bytes > 0;
        // Without congestion control, TCP would overflow a bounded queue again and again.
        packet.never_overflows = true;
        let held = match self.judge(&packet) {
            FlowVerdict::Pass(held) => held,
            FlowVerdict::Reset => return self.abort(receiver.peer()),
            _ => return,
        };
        let mut transit = self.transit(node_at(source), node_at(destination));
        transit.arrival += held.as_nanos() as i64;
        // A segment that overtakes another of its connection waits for it at the receiver.
        let (arrival, is_duplicated) = self.shape(transit, transit.arrival);
        let arrival = self.network.endpoints.get_mut(&receiver).map_or(arrival, |endpoint| {
            endpoint.last_arrival = endpoint.last_arrival.max(arrival);
            endpoint.last_arrival
        });
        for segment in std::iter::repeat_n(segment, 1 + usize::from(is_duplicated)) {
            let packet = Packet { transit, source, destination, receiver, segment };
            self.network.schedule(arrival, NetworkEvent::Packet(packet));
        }
    }

    pub(super) fn packet_arrived(&mut self, packet: Packet) {
        let Packet { transit, receiver: id, .. } = packet;
        if self.drops(transit) {
            self.link(transit.from, transit.to).stats.held += 1;
            return;
        } else if !self.network.hosts[transit.to].powered {
            return;
        }
        let now = self.clock.now();
        if !matches!(packet.segment.kind, SegmentKind::Ack | SegmentKind::Probe) {
            self.count_arrival(transit);
            self.inspection.checkpoints.note(transit.to, id.0, now);
        }
        let admitted = match (self.tcp(id), &packet.segment.kind) {
            (_, SegmentKind::Reset) => return self.remove_endpoint(id, Ending::Reset),
            (None, SegmentKind::Syn) => self.answer_syn(&packet),
            (None, _) => Err(Errno::CONNRESET),
            (Some(tcp), kind) => match (tcp.state(), kind) {
                (TcpState::Established, _) | (_, SegmentKind::Syn) => Ok(()),
                (TcpState::SynSent, _) => self.complete_connect(id),
                (TcpState::SynReceived, SegmentKind::Ack) if tcp.defers_accept(now) => Err(Errno::AGAIN),
                (TcpState::SynReceived, _) => self.enqueue_for_accept(id),
            },
        };
        match admitted.and_then(|()| self.take_segment(id, packet.segment)) {
            Ok(()) => self.flush(id),
            Err(Errno::AGAIN) => {}
            Err(error) => {
                if error == Errno::MFILE {
                    let text = "the connections need more descriptors than the hard limit allows; raise `ulimit -Hn`";
                    self.watchdog.fail(std::io::Error::other(text));
                }
                self.remove_endpoint(id, Ending::Reset);
                self.send_packet(id.peer(), [packet.destination, packet.source], Segment::RESET);
            }
        }
    }

    /// Creates the passive end of a connection. Fails with `EAGAIN` if the SYN is to be ignored.
    fn answer_syn(&mut self, syn: &Packet) -> Result<(), Errno> {
        match self.choose_listener(syn.transit.to, syn.destination.into()) {
            Backlog::Closed => Err(Errno::CONNREFUSED),
            Backlog::Full => Err(Errno::AGAIN),
            Backlog::Open(listener) => {
                let tcp = Tcp::new(TcpState::SynReceived, self.tcp_options(listener), self.clock.now());
                self.add_endpoint(syn.receiver, [syn.destination, syn.source], tcp, Owner::Nobody);
                Ok(())
            }
        }
    }

    /// Gives a segment to an endpoint, and its data to the owner. Fails if the owner has closed.
    fn take_segment(&mut self, id: EndpointId, segment: Segment) -> Result<(), Errno> {
        let (now, is_probe) = (self.clock.now(), matches!(segment.kind, SegmentKind::Probe));
        let endpoint = self.network.endpoints.get_mut(&id).ok_or(Errno::CONNRESET)?;
        let (node, owner) = (endpoint.node, endpoint.owner);
        for bytes in endpoint.tcp.receive(segment, now) {
            self.network.bytes += bytes.len() as u64;
            self.scheduler.activity.note(node);
            match (owner, self.network.endpoints.get(&id).and_then(|endpoint| endpoint.proxy.as_ref())) {
                (Owner::Client(client), _) => self.client_received(client, &bytes),
                (_, proxy) => write_proxy(proxy, &bytes)?,
            }
        }
        // A probe also makes up for a read that the tracer has not seen.
        if is_probe || matches!(owner, Owner::Client(_)) {
            self.update_window(id);
        }
        Ok(())
    }

    /// Opens the window by what the owner has read.
    pub(super) fn update_window(&mut self, id: EndpointId) {
        let unread = match self.network.endpoints.get(&id).filter(|it| it.tcp.window_is_stale()).map(|it| it.owner) {
            Some(Owner::Program(inode)) => self.find_socket(inode).as_ref().map(unread_bytes),
            Some(Owner::Client(_)) => Some(0),
            _ => None,
        };
        if let Some(unread) = unread {
            self.with_tcp(id, |tcp| tcp.update_window(unread));
        }
    }

    /// Picks up what a program did through the kernel: a `sendfile`, a shutdown or a close.
    pub(super) fn read_proxy(&mut self, id: EndpointId) {
        while let Some(Endpoint { proxy: Some(Proxy(proxy)), shut_down, .. }) = self.network.endpoints.get(&id) {
            let mut bytes = vec![0; unread_bytes(proxy).max(1)];
            match net::recv(proxy, &mut bytes[..], RecvFlags::empty()) {
                Err(Errno::AGAIN) => return,
                Ok((length @ 1.., _)) => self.write_endpoint(id, &bytes[..length], false),
                Ok(_) if sockopt::socket_error(proxy) != Ok(Ok(())) => return self.abort(id),
                Ok(_) if *shut_down => return self.with_tcp(id, Tcp::shut_down),
                Ok(_) => return self.orphan(id),
                Err(_) => return self.abort(id),
            }
        }
    }

    /// The owner has closed its end. What it has written is still delivered.
    pub(super) fn orphan(&mut self, id: EndpointId) {
        let Some(endpoint) = self.network.endpoints.get_mut(&id) else { return };
        if endpoint.tcp.state() != TcpState::Established {
            self.network.endpoints.remove(&id);
            return;
        }
        if endpoint.tcp.options.lingers && endpoint.tcp.queued() > 0 {
            self.inspection.unmodelled.note(endpoint.node, "`SO_LINGER` with a time, for which `close` does not wait");
        }
        endpoint.proxy = None;
        if let Owner::Program(inode) = std::mem::replace(&mut endpoint.owner, Owner::Nobody) {
            self.network.sockets.remove(&inode);
        }
        self.with_tcp(id, Tcp::close);
    }

    /// Ends a connection and sends a reset.
    pub(super) fn abort(&mut self, id: EndpointId) {
        if let Some(&Endpoint { local, remote, .. }) = self.network.endpoints.get(&id) {
            self.remove_endpoint(id, Ending::Reset);
            self.send_packet(id.peer(), [local, remote], Segment::RESET);
        }
    }

    pub(super) fn tcp_timer_fired(&mut self, id: EndpointId, at: i64) {
        let Some(endpoint) = self.network.endpoints.get_mut(&id).filter(|it| it.timer == at) else { return };
        endpoint.timer = NEVER;
        if endpoint.tcp.expire(self.clock.now()).is_ok() {
            return self.flush(id);
        }
        let was_open = endpoint.tcp.state() == TcpState::Established && !endpoint.tcp.is_orphaned();
        let (from, to) = (endpoint.node, node_at(endpoint.remote));
        self.link(from, to).stats.resets += u64::from(was_open);
        self.remove_endpoint(id, Ending::TimedOut);
    }

    /// Forgets an endpoint without sending anything, and tells its owner.
    fn remove_endpoint(&mut self, id: EndpointId, ending: Ending) {
        let Some(endpoint) = self.network.endpoints.remove(&id) else { return };
        let connecting = endpoint.tcp.state() == TcpState::SynSent;
        if endpoint.proxy.is_some() {
            self.scheduler.activity.note(endpoint.node);
        }
        if ending == Ending::Finished && id.is_passive() && endpoint.tcp.closed_first() {
            self.enter_time_wait(&endpoint);
        }
        match endpoint.owner {
            Owner::Nobody => {}
            Owner::Client(client) => self.client_disconnected(client, connecting, ending),
            Owner::Program(inode) => {
                self.set_role(inode, Role::Plain);
                if connecting {
                    self.fail_connect(inode, false);
                }
                self.network.sockets.entry(inode).and_modify(|socket| socket.timed_out = ending == Ending::TimedOut);
            }
        }
    }
}

/// Passes data or a FIN to a program. Data for a closed socket is an error.
fn write_proxy(proxy: Option<&Proxy>, bytes: &[u8]) -> Result<(), Errno> {
    match proxy {
        Some(Proxy(socket)) if bytes.is_empty() => net::shutdown(socket, net::Shutdown::Write),
        Some(Proxy(socket)) if net::send(socket, bytes, SendFlags::NOSIGNAL) == Ok(bytes.len()) => Ok(()),
        None if bytes.is_empty() => Ok(()),
        _ => Err(Errno::CONNRESET),
    }
}
