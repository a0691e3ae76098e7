//! The testbed on which each node has its own network namespace, so that the links of any program
//! can be broken.
//!
//! - `privilege`: root, or a user namespace.
//! - `bridge` builds the network through `netlink`, with the addresses of `host`.
//! - `switch` carries the links that have a fault or latency. `packet_socket` is its I/O, and
//!   `forwarder` its logic.
//! - `gateway` blocks the outside hosts, and leads to those that are allowed or have a stand-in.
//! - `watchdog` cleans up after a `kill -9`.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::os::fd::OwnedFd;
use std::path::Path;
use std::sync::{Arc, mpsc};

use base::{NodeId, Seed};
use fault::{CallFilter, Flow, FlowEffect, LinkRule, PacketCounters, PacketRule, Regions};
use sut::{Layout, LinkCounters, NodeAddress, PortSpec};

use self::bridge::Bridge;
use self::forwarder::Link;
use self::gateway::{Gateway, GatewayHost, GatewayRules, LocalNetwork};
use self::host::{Host, LinkId};
use self::privilege::Access;
use self::switch::Switch;
use self::watchdog::Watchdog;
use crate::error::{Error, IoContext, Result};
use crate::evidence::Evidence;
use crate::flows::connections;
use crate::flows::port_alias::PortAlias;
use crate::nodes::Nodes;
use crate::registry::Guard;
use crate::tap::PacketTap;
use crate::testbed::{Capability, ClientNamespace, LinkChange, Testbed};

mod bridge;
pub(crate) mod forwarder;
pub(crate) mod gateway;
pub(crate) mod host;
pub(crate) mod netlink;
pub(crate) mod packet_socket;
mod privilege;
mod switch;
mod watchdog;

/// How many frames may wait for the gateway.
const GATEWAY_QUEUE: usize = 4096;
/// The first port of nodes that share a network. Those of clients begin at 32768.
const FIRST_SHARED_PORT: u16 = 20_000;
const LINK_FAULTS: [&str; 9] =
    ["partition", "loss", "delay", "duplicate", "reorder", "bandwidth", "reset", "lost-reply", "http-error"];

/// Whether the nodes have a network each.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum NodeNetworks {
    /// They do, so their links can be broken.
    #[default]
    Separate,
    /// They share that of the clients, and differ by their ports on 127.0.0.1.
    Shared,
}

/// One network namespace per node and one for clients, joined by a bridge in a namespace of its
/// own. Needs root, or [a user namespace](Namespaces::acquire_privilege).
///
/// Nothing is added to the machine's own network, so any number of runs may use the same addresses
/// side by side.
pub struct Namespaces {
    // Dropped in this order.
    nodes: Nodes,
    watchdog: Option<Watchdog>,
    switch: Option<Switch>,
    node_count: usize,
    seed: Seed,
    regions: Option<Regions>,
    networks: NodeNetworks,
    /// Until [`Namespaces::open_gateway`] takes it.
    gateway: Option<GatewayHost>,
    clients: ClientNamespace,
    load: ClientNamespace,
    /// The namespace of the bridge.
    hub: Option<Arc<OwnedFd>>,
    /// The active rules, each with the link's counters when it was set.
    rules: BTreeMap<(NodeId, NodeId), (LinkRule, LinkCounters)>,
    aliases: BTreeMap<(NodeId, u16), PortAlias>,
}

impl Namespaces {
    /// A testbed without nodes. It calls [`Namespaces::acquire_privilege`].
    pub fn new(guard: &Guard) -> Result<Self> {
        Self::acquire_privilege()?;
        Ok(Namespaces {
            nodes: Nodes::new(guard.tag())?,
            watchdog: None,
            switch: None,
            node_count: 0,
            seed: Seed(0).derive(guard.tag().run()),
            regions: None,
            networks: NodeNetworks::default(),
            gateway: None,
            clients: ClientNamespace::default(),
            load: ClientNamespace::default(),
            hub: None,
            rules: BTreeMap::new(),
            aliases: BTreeMap::new(),
        })
    }

    /// Places the nodes of the coming [`layout`](Testbed::layout) in regions, which must have been
    /// read for as many nodes.
    #[must_use]
    pub fn in_regions(mut self, regions: Option<Regions>) -> Self {
        self.regions = regions;
        self
    }

    /// Chooses the networks of the coming [`layout`](Testbed::layout).
    #[must_use]
    pub fn with_networks(mut self, networks: NodeNetworks) -> Self {
        self.networks = networks;
        self
    }

    /// Begins to answer what is sent to other hosts. Call it once, after the [`layout`](Testbed::layout), from a
    /// thread that has the machine's network. It writes files into `folder`.
    pub fn open_gateway(&mut self, rules: GatewayRules, folder: &Path) -> Result<Gateway> {
        let host = self.gateway.take().ok_or_else(|| Error::State("there is no network".into()))?;
        Gateway::open(host, rules, folder).context(|| "open the gateway".into())
    }

    /// Gets the privilege to create network namespaces. Without root, this process moves into a
    /// user namespace for good, and must have only one thread at that time. It keeps its uid, but
    /// setuid programs no longer work for it. Later calls change nothing.
    pub fn acquire_privilege() -> Result<()> {
        if privilege::access()? == Access::Privileged {
            return Ok(());
        }
        privilege::require_single_thread()?;
        privilege::enter_user_namespace()
    }

    /// Checks that this process can create namespaces, without changing anything.
    pub fn check() -> Result<()> {
        if privilege::access()? == Access::Privileged { Ok(()) } else { privilege::require_single_thread() }
    }

    /// The hint for running nodes in network namespaces.
    pub fn way_in() -> String {
        match privilege::access().err().and_then(|error| error.hint()) {
            None => "run it in network namespaces: `--set testbed=namespaces`".to_string(),
            Some(first) => format!(
                "use network namespaces, where links can be broken: {first}; then choose `--set testbed=namespaces`"
            ),
        }
    }

    /// Builds the network, and returns the namespaces of the nodes and the clients.
    fn connect_hosts(&mut self) -> Result<BTreeMap<Host, Arc<OwnedFd>>> {
        let latencies = self.latencies();
        let is_distant = latencies.iter().any(|((from, _), _)| *from == Host::DISTANT_CLIENTS);
        let others = [Host::CLIENTS, Host::GATEWAY].into_iter().chain(is_distant.then_some(Host::DISTANT_CLIENTS));
        let hosts: Vec<Host> = NodeId::all(self.node_count).map(Host::of_node).chain(others).collect();
        let (mut bridge, networks) = Bridge::build(&hosts).map_err(interfaces_refused)?;
        let mut networks = BTreeMap::from_iter(networks.into_iter().map(|(host, network)| (host, Arc::new(network))));
        let (to_gateway, frames) = mpsc::sync_channel(GATEWAY_QUEUE);
        self.gateway = Some(GatewayHost {
            namespace: ClientNamespace::of(&networks.remove(&Host::GATEWAY).expect("it is among the hosts")),
            netlink: bridge.hosts.remove(&Host::GATEWAY).expect("it is among the hosts"),
            frames,
            port: bridge.port.socket.try_clone().context(|| "share the port of the switch".into())?,
            others: Vec::new(),
            ports_of_nodes: Vec::new(),
        });
        let watchdog = Watchdog::start(networks.values().cloned().collect());
        self.watchdog = Some(watchdog.context(|| "start the watchdog".into())?);
        self.hub = Some(Arc::clone(&bridge.network));
        let switch = Switch::start(bridge, to_gateway, self.seed.rng()).context(|| "start the switch".into())?;
        for (id, latency) in latencies {
            switch.change(id, |link| link.latency = latency).context(|| "set the latency of regions".into())?;
        }
        self.switch = Some(switch);
        Ok(networks)
    }

    /// The one-way latency of each link that regions affect.
    fn latencies(&self) -> Vec<(LinkId, std::time::Duration)> {
        let Some(regions) = &self.regions else { return Vec::new() };
        let between_nodes =
            NodeId::pairs(self.node_count).map(|(from, to)| (link_id(from, to), regions.latency(from, to)));
        let with_clients = NodeId::all(self.node_count).flat_map(|node| {
            let host = Host::of_node(node);
            let clients = Host::DISTANT_CLIENTS;
            [(host, clients), (clients, host)].map(|link| (link, regions.client_latency(node)))
        });
        between_nodes.chain(with_clients).filter(|(_, latency)| !latency.is_zero()).collect()
    }

    fn read_links<T>(&self, read: impl Fn(&Link) -> T) -> Vec<(NodeId, NodeId, T)> {
        let read = |(from, to)| Some((from, to, self.switch.as_ref()?.read(link_id(from, to), &read)?));
        NodeId::pairs(self.node_count).filter_map(read).collect()
    }

    /// The switch, if there is such a link.
    fn switch_for(&self, from: NodeId, to: NodeId) -> Result<&Switch> {
        let exists = from != to && from.index().max(to.index()) < self.node_count;
        self.switch.as_ref().filter(|_| exists).ok_or_else(|| Error::State(format!("there is no link {from} → {to}")))
    }

    fn change_link<T>(&self, from: NodeId, to: NodeId, change: impl FnOnce(&mut Link) -> T) -> Result<T> {
        self.switch_for(from, to)?
            .change(link_id(from, to), change)
            .context(|| format!("change the link {from} → {to}"))
    }

    /// Changes the number of flows on each link of this one, which routes it through the switch.
    fn count_flow(&self, flow: &Flow, change: fn(usize) -> usize) -> Result<&Switch> {
        let switch = self.switch.as_ref().ok_or_else(|| Error::State("there is no network".into()))?;
        let node = Host::of_node(flow.to);
        let links = peers(flow).flat_map(|peer| [(peer, node), (node, peer)]);
        for id in links.filter(|id| switch.read(*id, |_| ()).is_some()) {
            switch.change(id, |link| link.flows = change(link.flows)).context(|| "change a link".into())?;
        }
        Ok(switch)
    }

    /// Resets a node's connections with these peers, and returns their number.
    fn reset_connections(&self, node: NodeId, peers: &[IpAddr], port: Option<u16>) -> Result<u64> {
        let Some(network) = self.nodes.network(node) else { return Ok(0) };
        network.run_inside(|| connections::reset(peers, port)).context(|| "reset connections".into())
    }

    /// Sets a rule, and returns the evidence for the old and the new one.
    fn set_rule(&mut self, LinkChange { from, to, rule }: LinkChange) -> Result<Vec<Evidence>> {
        let counted = self.change_link(from, to, |link| {
            link.rule = rule;
            link.counters
        })?;
        let ended = if rule.is_clear() {
            self.rules.remove(&(from, to))
        } else {
            self.rules.insert((from, to), (rule, counted))
        };
        let from = from.into();
        let to = to.into();
        let ended = ended.map(|(rule, began)| Evidence::RuleEnded {
            from,
            to,
            rule: rule.to_string(),
            during: counted - began,
        });
        let set = (!rule.is_clear()).then(|| Evidence::RuleSet { from, to, rule: rule.to_string() });
        Ok(ended.into_iter().chain(set).collect())
    }
}

impl Drop for Namespaces {
    fn drop(&mut self) {
        // The watchdog and the registry catch what survives.
        let _ = self.nodes.stop_all(std::time::Duration::ZERO);
    }
}

impl Testbed for Namespaces {
    fn name(&self) -> &'static str {
        "namespaces"
    }

    fn capabilities(&self) -> Vec<Capability> {
        let of_links = LINK_FAULTS.map(|fault| match self.networks {
            NodeNetworks::Separate => Capability::has(fault),
            NodeNetworks::Shared => Capability::lacks(
                fault,
                "the nodes share 127.0.0.1, because the plan gives a command no address",
                "pass `{ip}` or `{addr}` to it, or give each node a network with `--set testbed=namespaces`",
            ),
        });
        ["kill", "pause"].map(Capability::has).into_iter().chain(of_links).collect()
    }

    fn nodes(&mut self) -> &mut Nodes {
        &mut self.nodes
    }

    fn layout(&mut self, nodes: usize, ports: &[PortSpec]) -> Result<Layout> {
        let with_own_network = if self.networks == NodeNetworks::Separate { nodes } else { 0 };
        if with_own_network > Host::MAX_NODES {
            let max = Host::MAX_NODES;
            return Err(Error::State(format!("{nodes} nodes are more than the {max} that one network holds")));
        }
        self.node_count = with_own_network;
        let networks = self.connect_hosts()?;
        for node in NodeId::all(with_own_network) {
            let network = &networks[&Host::of_node(node)];
            let inode = watchdog::inode(network).context(|| format!("identify the namespace of {node}"))?;
            self.nodes.place(node, Arc::clone(network), inode);
        }
        let clients = &networks[&Host::CLIENTS];
        self.clients = ClientNamespace::of(clients);
        self.load = ClientNamespace::of(networks.get(&Host::DISTANT_CLIENTS).unwrap_or(clients));
        let addresses = Vec::from_iter(NodeId::all(nodes).map(|node| match self.networks {
            NodeNetworks::Shared if nodes > 1 => shared_address(node, ports),
            NodeNetworks::Shared => NodeAddress { ip: Ipv4Addr::LOCALHOST.into(), ..address(node, ports) },
            NodeNetworks::Separate => address(node, ports),
        }));
        if self.networks == NodeNetworks::Shared {
            self.nodes.place_together(Arc::clone(clients));
        }
        if let Some(gateway) = &mut self.gateway {
            let local = |(host, network)| LocalNetwork { host, namespace: ClientNamespace::of(&network) };
            gateway.others = networks.into_iter().map(local).collect();
            gateway.ports_of_nodes = addresses.iter().flat_map(|node| node.ports.values().copied()).collect();
        }
        Ok(Layout::new(addresses))
    }

    fn set_links(&mut self, changes: &[LinkChange]) -> Result<Vec<Evidence>> {
        changes.iter().try_for_each(|change| self.switch_for(change.from, change.to).map(drop))?;
        let was_to_reset =
            |it: &LinkChange| self.rules.get(&(it.from, it.to)).is_some_and(|(rule, _)| rule.reset_on_heal);
        let healed = Vec::from_iter(changes.iter().filter(|it| was_to_reset(it) && !it.rule.reset_on_heal));
        let evidence = changes.iter().map(|change| self.set_rule(*change)).collect::<Result<Vec<_>>>()?;
        // Only now can a reset reach the other end.
        for link in healed {
            self.reset_connections(link.to, &[Host::of_node(link.from).ip().into()], None)?;
        }
        Ok(evidence.concat())
    }

    fn set_packet_rule(&mut self, from: NodeId, to: NodeId, rule: PacketRule) -> Result<()> {
        self.change_link(from, to, |link| link.shaper.rule = rule)
    }

    fn alias_port(&mut self, node: NodeId, alias: u16, port: u16) -> Result<()> {
        let network = self.nodes.network(node).ok_or_else(|| Error::State("there is no network".into()))?;
        self.aliases.remove(&(node, alias));
        let opened = network.run_inside(|| PortAlias::open((Host::of_node(node).ip(), alias).into(), port));
        self.aliases.insert((node, alias), opened.context(|| format!("listen on the port {alias} of {node}"))?);
        Ok(())
    }

    fn begin_flow(&mut self, fault: u32, flow: &Flow) -> Result<()> {
        let switch = self.count_flow(flow, |flows| flows + 1)?;
        let peers = Vec::from_iter(peers(flow).map(|host| IpAddr::V4(host.ip())));
        let reset = match flow.effect {
            FlowEffect::Reset => self.reset_connections(flow.to, &peers, flow.port)?,
            _ => 0,
        };
        let toxic = crate::flows::AddressedToxic::from_flow(flow, &peers, Some(Host::of_node(flow.to).ip().into()));
        switch.with_forwarder(|forwarder| match toxic {
            Some(toxic) => forwarder.toxics.begin(fault, toxic),
            None => forwarder.begin_flow(fault, flow.clone(), reset),
        });
        Ok(())
    }

    fn end_flow(&mut self, fault: u32, flow: &Flow) -> Result<u64> {
        let switch = self.count_flow(flow, |flows| flows.saturating_sub(1))?;
        switch.with_forwarder(|forwarder| forwarder.end_flow(fault, flow.to)).map_err(Error::State)
    }

    fn end_call_flow(&mut self, fault: u32, flow: &Flow) -> Result<Option<CallFilter>> {
        let switch = self.count_flow(flow, |flows| flows.saturating_sub(1))?;
        Ok(switch.with_forwarder(|forwarder| forwarder.end_payload_flow(fault, flow.to)?.into_calls()))
    }

    fn heal_links(&mut self, _reset: bool) -> Result<Vec<Evidence>> {
        NodeId::pairs(self.node_count).try_for_each(|(from, to)| self.set_packet_rule(from, to, PacketRule::CLEAR))?;
        let open = |(from, to): &(NodeId, NodeId)| LinkChange { from: *from, to: *to, rule: LinkRule::CLEAR };
        let changes: Vec<LinkChange> = self.rules.keys().map(open).collect();
        self.set_links(&changes)
    }

    fn link_counters(&self) -> Result<Vec<(NodeId, NodeId, LinkCounters)>> {
        Ok(self.read_links(|link| link.counters))
    }

    fn packet_counters(&self) -> Vec<(NodeId, NodeId, PacketCounters)> {
        self.read_links(|link| link.shaper.counters)
    }

    fn overruns(&self) -> u64 {
        self.switch.as_ref().map_or(0, Switch::overruns)
    }

    fn tap(&self) -> Option<std::io::Result<PacketTap>> {
        match self.networks {
            NodeNetworks::Separate => Some(PacketTap::on_all_interfaces(self.hub.as_ref()?)),
            NodeNetworks::Shared => None,
        }
    }

    fn client_namespace(&self) -> ClientNamespace {
        self.clients.clone()
    }

    fn load_namespace(&self) -> ClientNamespace {
        self.load.clone()
    }
}

fn peers(flow: &Flow) -> impl Iterator<Item = Host> {
    let clients = [Host::CLIENTS, Host::DISTANT_CLIENTS];
    flow.from.iter().flat_map(move |host| host.map_or(clients.into(), |node| vec![Host::of_node(node)]))
}

fn link_id(from: NodeId, to: NodeId) -> LinkId {
    (Host::of_node(from), Host::of_node(to))
}

fn address(node: NodeId, ports: &[PortSpec]) -> NodeAddress {
    let port = |(index, port): (usize, &PortSpec)| (port.name.clone(), port.usual.unwrap_or(7000 + index as u16));
    NodeAddress { node, ip: IpAddr::V4(Host::of_node(node).ip()), ports: ports.iter().enumerate().map(port).collect() }
}

fn shared_address(node: NodeId, ports: &[PortSpec]) -> NodeAddress {
    let numbers = FIRST_SHARED_PORT + (node.index() * ports.len()) as u16..;
    let ports = ports.iter().map(|port| port.name.clone()).zip(numbers).collect();
    NodeAddress { node, ip: Ipv4Addr::LOCALHOST.into(), ports }
}

/// The error for a process that may create namespaces, but not interfaces in them.
fn interfaces_refused(error: std::io::Error) -> Error {
    let hint = match error.kind() {
        std::io::ErrorKind::PermissionDenied => privilege::CONTAINER_HINT,
        std::io::ErrorKind::StorageFull => "raise the limit: `sudo sysctl user.max_net_namespaces=10000`",
        std::io::ErrorKind::Unsupported => "load the kernel's modules: `sudo modprobe -a bridge veth af_packet`",
        _ => return Error::Io { what: "create the nodes' network".into(), source: error },
    };
    Error::Privilege { what: format!("the nodes' network cannot be created here: {error}"), hint }
}
