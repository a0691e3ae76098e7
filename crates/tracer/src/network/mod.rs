//! The virtual network: TCP and UDP between nodes, in virtual time.
//!
//! Programs keep real sockets, so the kernel reports readiness and errors. But no packet leaves a
//! node's network [`namespace`]. The tracer takes the data of a send from the program's memory, runs
//! its own [`tcp`] over the virtual [`link`]s, and writes what arrives to a proxy socket that is
//! connected to the program's. The kernel's buffers never fill, so its timers never matter.
//!
//! - [`bind`], [`connect`], [`options`], [`stream`], [`udp`], [`unix`]: the system calls.
//! - [`sockets`]: what the tracer knows about the programs' sockets.
//! - [`endpoints`]: joins the TCP state machine to links and sockets.
//! - [`dns`]: the names and the peers of containers.
//! - [`flows`]: faults of only some traffic.
//! - [`loopback`]: connections within a node.
//! - [`clients`]: assize's own connections, which have buffers instead of sockets.

mod address;
mod bind;
mod clients;
mod connect;
mod dns;
mod endpoints;
mod flows;
mod link;
mod loopback;
mod namespace;
mod options;
mod sockets;
mod stream;
mod tcp;
mod udp;
mod unix;

use std::collections::BTreeMap;
use std::io;
use std::mem::MaybeUninit;
use std::net::SocketAddr;
use std::os::fd::OwnedFd;

use rustix::event::{Timespec, epoll};
use rustix::io::Errno;

use self::bind::{Listener, TimeWait};
use self::clients::Client;
use self::connect::Unaccepted;
use self::endpoints::{Endpoint, EndpointId, Packet};
use self::link::Link;
use self::namespace::Namespace;
use self::sockets::{Inode, Socket};
use self::udp::Datagram;
use crate::ConnectionId;
use crate::time::NEVER;
use crate::world::World;

pub(crate) struct Network {
    hosts: Vec<Host>,
    /// By `from * hosts + to`.
    links: Vec<Link>,
    flows: fault::FlowFilter,
    /// When the latest datagram arrives that a flow's fault has held, by its nodes and ports.
    held_datagrams: BTreeMap<flows::DatagramPath, i64>,
    /// By their time, and then in the order in which they were scheduled.
    events: BTreeMap<(i64, u64), NetworkEvent>,
    events_scheduled: u64,
    endpoints: BTreeMap<EndpointId, Endpoint>,
    connections_opened: u64,
    clients: BTreeMap<ConnectionId, Client>,
    clients_opened: u32,
    /// Inode numbers differ between runs, so nothing may depend on this order.
    sockets: BTreeMap<Inode, Socket>,
    /// The size of `sockets` at which closed ones are removed.
    sockets_limit: usize,
    /// The node that has bound each Unix socket, by the device and inode of its file.
    unix_sockets: BTreeMap<(u64, u64), usize>,
    /// Watches the proxy sockets and the clients' pipes, edge-triggered.
    epoll: OwnedFd,
    /// The sum of the nodes' activity counters when `epoll` was last read.
    polled: u64,
    /// The bytes that have been delivered.
    pub bytes: u64,
}

/// A node's part of the network.
struct Host {
    namespace: Namespace,
    name_server: Option<dns::NameServer>,
    powered: bool,
    last_port: u16,
    /// By port. Some may have been closed.
    listeners: BTreeMap<u16, Vec<Listener>>,
    /// The connections in accept queues, by the peer's address as the kernel knows it.
    unaccepted: BTreeMap<SocketAddr, Unaccepted>,
    time_wait: BTreeMap<u16, TimeWait>,
}

enum NetworkEvent {
    Packet(Packet),
    Datagram(Datagram),
    TcpTimer(EndpointId),
    LoopbackTimer(Inode),
}

/// A descriptor in the epoll instance.
#[derive(Clone, Copy)]
enum Watched {
    Proxy(EndpointId),
    Pipe(ConnectionId),
}

impl Network {
    pub fn new(nodes: usize) -> io::Result<Network> {
        let host = |node| {
            Ok(Host {
                namespace: Namespace::new(node)?,
                name_server: None,
                powered: true,
                last_port: 40_000,
                listeners: BTreeMap::new(),
                unaccepted: BTreeMap::new(),
                time_wait: BTreeMap::new(),
            })
        };
        Ok(Network {
            hosts: (0..nodes).map(host).collect::<io::Result<_>>()?,
            links: vec![Link::default(); nodes * nodes],
            flows: fault::FlowFilter::default(),
            held_datagrams: BTreeMap::new(),
            events: BTreeMap::new(),
            events_scheduled: 0,
            endpoints: BTreeMap::new(),
            connections_opened: 0,
            clients: BTreeMap::new(),
            clients_opened: 0,
            sockets: BTreeMap::new(),
            sockets_limit: 0,
            unix_sockets: BTreeMap::new(),
            epoll: epoll::create(epoll::CreateFlags::CLOEXEC)?,
            polled: 0,
            bytes: 0,
        })
    }

    /// Connects a node that is starting a program, and moves this thread into its namespace.
    pub fn power_on(&mut self, node: usize) -> io::Result<()> {
        self.hosts[node].powered = true;
        Ok(self.hosts[node].namespace.enter()?)
    }

    /// A node loses power: it forgets its connections without sending anything, and is silent
    /// until it starts a program. Time must not pass between killing its programs and this.
    pub fn power_off(&mut self, node: usize) {
        self.endpoints.retain(|_, endpoint| endpoint.node != node);
        self.sockets.retain(|_, socket| socket.node != node);
        let host = &mut self.hosts[node];
        host.powered = false;
        host.listeners.clear();
        host.unaccepted.clear();
        host.time_wait.clear();
    }

    fn schedule(&mut self, at: i64, event: NetworkEvent) {
        self.events_scheduled += 1;
        self.events.insert((at, self.events_scheduled), event);
    }

    fn watch(&self, socket: &OwnedFd, watched: Watched) -> Result<(), Errno> {
        let (key, events) = match watched {
            Watched::Proxy(id) => (2 * id.0, epoll::EventFlags::IN),
            Watched::Pipe(id) => (2 * u64::from(id.0) + 1, epoll::EventFlags::IN | epoll::EventFlags::OUT),
        };
        epoll::add(&self.epoll, socket, epoll::EventData::new_u64(key), events | epoll::EventFlags::ET)
    }

    /// The descriptors on which something has happened, the oldest first.
    fn take_ready(&self) -> Vec<Watched> {
        const BATCH: usize = 64;
        let (mut events, mut keys) = ([MaybeUninit::<epoll::Event>::uninit(); BATCH], Vec::new());
        loop {
            let Ok((ready, _)) = epoll::wait(&self.epoll, &mut events, Some(&Timespec::default())) else { continue };
            keys.extend(ready.iter().map(|event| event.data.u64()));
            if ready.len() < BATCH {
                break;
            }
        }
        keys.sort_unstable();
        let watched = |key: u64| match key % 2 {
            0 => Watched::Proxy(EndpointId(key / 2)),
            _ => Watched::Pipe(ConnectionId((key / 2) as u32)),
        };
        keys.into_iter().map(watched).collect()
    }
}

impl World {
    /// Notices what programs have closed, delivers what is due, and returns the time of the next
    /// event. Idle connections cost nothing here.
    pub(crate) fn advance_network(&mut self) -> i64 {
        self.answer_queries();
        let activity = self.scheduler.activity.total();
        if std::mem::replace(&mut self.network.polled, activity) != activity {
            for watched in self.network.take_ready() {
                match watched {
                    Watched::Proxy(id) => self.read_proxy(id),
                    Watched::Pipe(id) => self.serve_pipe(id),
                }
            }
        }
        while let Some(first) = self.network.events.first_entry() {
            let (at, _) = *first.key();
            if at > self.clock.now() {
                return at;
            }
            match first.remove() {
                NetworkEvent::Packet(packet) => self.packet_arrived(packet),
                NetworkEvent::Datagram(datagram) => self.datagram_arrived(datagram),
                NetworkEvent::TcpTimer(id) => self.tcp_timer_fired(id, at),
                NetworkEvent::LoopbackTimer(inode) => self.loopback_timer_fired(inode, at),
            }
        }
        NEVER
    }
}
