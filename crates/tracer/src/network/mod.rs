//! The virtual network: TCP and UDP between nodes, in virtual time.
//!
//! Programs keep real sockets, so the kernel reports readiness and errors. But no packet leaves a
//! node's network [`namespace`]. The tracer takes the data of a send from the program's memory, runs
//! its own [`tcp`] over the virtual [`link`]s, and writes what arrives to a proxy socket that is
//! connected to the program's. The kernel's buffers never fill, so its timers never matter.
//!
//! [`handlers`] decode the system calls, and ask the [`Network`]. That consists of:
//! - [`tcp`], [`link`]: the pure models.
//! - [`topology`], [`names`], [`dns_message`]: the addresses of the nodes, and their lookup. Pure too.
//! - [`sockets`]: what the tracer knows about the programs' sockets.
//! - [`host`], [`listeners`], [`dns`]: the ports and the name server of each node.
//! - [`calls`], [`client_words`]: the calls on each connection, and which of their values are recorded.
//! - [`http`]: the faults that answer HTTP requests.
//! - [`lookups`]: who has looked up whom, and the faults of the name servers.
//! - [`outside`]: the hosts outside the world that programs have tried to reach.
//! - [`clients`]: assize's own connections, which have buffers instead of sockets.
//!
//! Its methods are grouped by the kind of traffic:
//! - [`connect`], [`endpoints`]: TCP between nodes. They join the state machine to links and sockets.
//! - [`stand_ins`]: TCP to the outside hosts that the caller answers for, and opened TLS.
//! - [`loopback`]: TCP within a node.
//! - [`stream`]: the buffers of both, as a program sees them.
//! - [`udp`]: datagrams between nodes.
//! - [`routes`]: which of those a destination gets.
//! - [`faults`]: the faults that end connections.
//! - [`call_faults`]: the faults and breakpoints at calls.
//! - [`toxics`]: the faults of streams.
//!
//! [`namespace`], [`netlink`], [`poller`] and [`real_socket`] talk to the kernel.

mod address;
mod call_faults;
mod calls;
mod client_words;
mod clients;
mod connect;
mod dns;
pub(crate) mod dns_message;
mod endpoints;
mod faults;
pub(crate) mod handlers;
mod host;
mod http;
mod link;
mod listeners;
mod lookups;
mod loopback;
mod names;
mod namespace;
mod netlink;
mod outside;
mod poller;
mod real_socket;
mod routes;
mod sockets;
mod stand_ins;
mod stream;
mod tcp;
mod topology;
mod toxics;
mod udp;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::net::Ipv4Addr;

use base::Rng;

use self::call_faults::HeldData;
use self::calls::CallWatcher;
use self::clients::Clients;
use self::dns::NameServer;
use self::endpoints::{Endpoint, EndpointId, Packet};
use self::host::Host;
use self::http::HttpFaults;
use self::link::Links;
use self::lookups::Lookups;
use self::outside::OutsideAccess;
use self::poller::{Poller, Watched};
use self::sockets::{SocketId, Sockets};
use self::topology::{Peers, Topology};
use self::toxics::FlowToxic;
use self::udp::Datagram;
use crate::data::{Event, Options};
use crate::ids::{NodeIndex, PerNode};
use crate::inspect::{Checkpoints, Unmodelled};
use crate::interfaces::NodeNetworks;
use crate::kernel::FileId;
use crate::process::Processes;
use crate::scheduler::Activity;
use crate::time::{Clock, DueQueue};

/// The sockets, connections and links of all nodes.
pub(crate) struct Network {
    topology: Topology,
    hosts: PerNode<Host>,
    client_node: NodeIndex,
    links: Links,
    events: DueQueue<NetworkEvent>,
    endpoints: BTreeMap<EndpointId, Endpoint>,
    connections_opened: u64,
    /// The active and the passive end of each connection so far.
    pub used_links: BTreeSet<(NodeIndex, NodeIndex)>,
    pub http_faults: HttpFaults,
    pub calls: CallWatcher,
    held_data: BTreeSet<HeldData>,
    toxics: Vec<FlowToxic>,
    pub lookups: Lookups,
    pub outside: OutsideAccess,
    stand_ins: Option<crate::stand_ins::StandIns>,
    /// The nodes to which new connections of other nodes have their TLS opened.
    pub opened_tls: BTreeSet<NodeIndex>,
    clients: Clients,
    sockets: Sockets,
    /// The node that has bound each Unix socket.
    unix_sockets: BTreeMap<FileId, NodeIndex>,
    poller: Poller,
    /// The nodes' total activity when `poller` was last read.
    polled: u64,
    /// By TCP and UDP.
    delivered_bytes: u64,
    /// The error that ends the run.
    error: Option<io::Error>,
}

/// What the network reads outside itself, and where it reports. It cannot change a thread or a clock.
pub(crate) struct NetworkEnv<'a> {
    pub clock: &'a Clock,
    pub processes: &'a Processes,
    pub rng: &'a mut Rng,
    pub activity: &'a mut Activity,
    pub checkpoints: &'a mut Checkpoints,
    pub unmodelled: &'a mut Unmodelled,
    pub events: &'a mut VecDeque<Event>,
}

enum NetworkEvent {
    Packet(Packet),
    Datagram(Datagram),
    TcpTimer(EndpointId),
    /// A fault resets the connection.
    Abort(EndpointId),
    /// The delay of a call is over.
    Release(HeldData),
    LoopbackTimer(SocketId),
}

impl Network {
    /// Creates a namespace for each node, and one for the clients.
    pub fn new(options: &Options) -> io::Result<Network> {
        let host_count = options.nodes + 1;
        let (min_latency, max_latency) = options.latency;
        let topology = Topology::new(host_count);
        let hosts = topology.nodes.iter().map(|node| Host::new(&node.interfaces)).collect::<io::Result<_>>()?;
        Ok(Network {
            topology,
            hosts,
            client_node: NodeIndex(options.nodes),
            links: Links::new(host_count, min_latency..=max_latency),
            events: DueQueue::default(),
            endpoints: BTreeMap::new(),
            connections_opened: 0,
            used_links: BTreeSet::new(),
            http_faults: HttpFaults::default(),
            calls: CallWatcher::default(),
            held_data: BTreeSet::new(),
            toxics: Vec::new(),
            lookups: Lookups::default(),
            outside: OutsideAccess::default(),
            stand_ins: None,
            opened_tls: BTreeSet::new(),
            clients: Clients::default(),
            sockets: Sockets::new(host_count),
            unix_sockets: BTreeMap::new(),
            poller: Poller::new()?,
            polled: 0,
            delivered_bytes: 0,
            error: None,
        })
    }

    /// Connects a node that is starting a program, and moves this thread into its namespace.
    pub fn power_on(&mut self, node: NodeIndex) -> io::Result<()> {
        self.hosts[node].powered = true;
        Ok(self.hosts[node].namespace.enter()?)
    }

    /// Gives a node a name server with these names. It reaches only their nodes, and the clients.
    pub fn set_peers(&mut self, node: NodeIndex, peers: Peers) -> io::Result<()> {
        self.hosts[node].namespace.enter()?;
        self.hosts[node].name_server = Some(NameServer::bind()?);
        self.topology.peers.insert(node, peers);
        Ok(())
    }

    /// Gives a node a new namespace with these addresses, as Docker does when a container starts.
    pub fn set_networks(&mut self, node: NodeIndex, networks: NodeNetworks) -> io::Result<()> {
        let mut host = Host::new(&networks.interfaces)?;
        if node != self.client_node && !networks.interfaces.is_empty() {
            host.name_server = Some(NameServer::bind()?);
        }
        self.forget_connections(node);
        self.hosts[node] = host;
        self.topology.nodes[node] = networks;
        self.topology.peers.remove(&node);
        Ok(())
    }

    /// Lets the clients go on using the present addresses of a node, when it gets others.
    pub fn publish_addresses(&mut self, node: NodeIndex) {
        self.topology.publish(node);
    }

    pub fn first_address(&self, node: NodeIndex) -> Option<Ipv4Addr> {
        self.topology.first_address(node)
    }

    /// Whether a packet for an address of a node still arrives.
    fn receives_at(&self, node: NodeIndex, ip: Ipv4Addr) -> bool {
        self.is_outside(node) || (self.hosts[node].powered && self.topology.has_address(node, ip))
    }

    /// Notices what programs have closed, delivers what is due, and returns the time of the next
    /// event. Idle connections cost nothing here.
    pub fn advance(&mut self, env: &mut NetworkEnv) -> i64 {
        self.release_after_breakpoints(env);
        for node in self.hosts.nodes() {
            self.answer_queries(env, node);
        }
        let activity = env.activity.total();
        if self.polled != activity {
            self.polled = activity;
            for watched in self.poller.take_ready() {
                match watched {
                    Watched::Proxy(id) => self.read_proxy(env, id),
                    Watched::Pipe(id) => self.clients.serve_pipe(env, id),
                }
            }
        }
        while let Some((at, event)) = self.events.pop_due(env.clock.now()) {
            match event {
                NetworkEvent::Packet(packet) => self.packet_arrived(env, packet),
                NetworkEvent::Datagram(datagram) => self.datagram_arrived(env, datagram),
                NetworkEvent::TcpTimer(id) => self.tcp_timer_fired(env, id, at),
                NetworkEvent::Abort(id) => self.abort(env, id),
                NetworkEvent::Release(held) => self.release(env, held),
                NetworkEvent::LoopbackTimer(socket) => self.loopback_timer_fired(env, socket, at),
            }
        }
        self.events.next_due()
    }

    /// The error that [`advance`](Network::advance) has met, which must end the run.
    pub fn take_error(&mut self) -> Option<io::Error> {
        self.error.take()
    }

    /// The bytes that have reached programs and clients.
    pub fn delivered_bytes(&self) -> u64 {
        self.delivered_bytes + self.clients.piped_bytes()
    }

    pub fn links(&self) -> &Links {
        &self.links
    }

    pub fn links_mut(&mut self) -> &mut Links {
        &mut self.links
    }
}
