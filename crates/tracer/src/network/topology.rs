//! The table of the nodes' addresses. An entry may be replaced during a run, so connections and
//! packets remember their nodes.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddrV4};

use ipnet::Ipv4Net;

use crate::ids::{NodeIndex, PerNode};
use crate::interfaces::{NetworkInterface, NodeNetworks};

const DEFAULT_PREFIX: u8 = 24;

/// The nodes of each name, which is in lower case.
pub(crate) type Peers = BTreeMap<String, Vec<NodeIndex>>;

pub(crate) struct Topology {
    pub nodes: PerNode<NodeNetworks>,
    /// The nodes that know and reach only some peers in their network.
    pub peers: BTreeMap<NodeIndex, Peers>,
    /// The addresses at which the clients reach a node, whichever it has now.
    published: BTreeMap<Ipv4Addr, NodeIndex>,
    /// Where the clients' connections to these loopback addresses go.
    pub published_ports: BTreeMap<SocketAddrV4, SocketAddrV4>,
    /// The TCP ports of a node that lead to another one of it.
    pub port_aliases: BTreeMap<(NodeIndex, u16), u16>,
}

impl Topology {
    /// All nodes begin in one network, without a gateway.
    pub fn new(count: usize) -> Topology {
        let attach = |node: NodeIndex| {
            let ip = *crate::data::address(node.into(), 0).ip();
            let interface = NetworkInterface::new(0, Ipv4Net::new_assert(ip, DEFAULT_PREFIX));
            NodeNetworks { interfaces: vec![interface], ..NodeNetworks::default() }
        };
        Topology {
            nodes: PerNode::from_fn(count, attach),
            peers: BTreeMap::new(),
            published: BTreeMap::new(),
            published_ports: BTreeMap::new(),
            port_aliases: BTreeMap::new(),
        }
    }

    pub fn interfaces(&self, node: NodeIndex) -> &[NetworkInterface] {
        &self.nodes[node].interfaces
    }

    pub fn first_address(&self, node: NodeIndex) -> Option<Ipv4Addr> {
        self.interfaces(node).first().map(|interface| interface.address.addr())
    }

    pub fn has_address(&self, node: NodeIndex, ip: Ipv4Addr) -> bool {
        self.interfaces(node).iter().any(|interface| interface.address.addr() == ip)
    }

    pub fn node_with(&self, ip: Ipv4Addr) -> Option<NodeIndex> {
        self.nodes.nodes().find(|node| self.has_address(*node, ip))
    }

    /// A node's interface in the subnet of an address.
    pub fn interface_towards(&self, node: NodeIndex, ip: Ipv4Addr) -> Option<&NetworkInterface> {
        self.interfaces(node).iter().find(|interface| interface.address.contains(&ip))
    }

    pub fn publish(&mut self, node: NodeIndex) {
        self.published.extend(self.nodes[node].interfaces.iter().map(|interface| (interface.address.addr(), node)));
    }

    /// Where the clients' packets for an address go.
    pub fn forwarded(&self, to: SocketAddrV4) -> SocketAddrV4 {
        let interface = self.published.get(to.ip()).and_then(|node| self.interface_towards(*node, *to.ip()));
        interface.map_or(to, |interface| SocketAddrV4::new(interface.address.addr(), to.port()))
    }

    /// The address on which a node's program accepts the connections to `to`.
    pub fn behind_alias(&self, node: NodeIndex, to: SocketAddrV4) -> SocketAddrV4 {
        self.port_aliases.get(&(node, to.port())).map_or(to, |port| SocketAddrV4::new(*to.ip(), *port))
    }

    pub fn has_default_route(&self, node: NodeIndex) -> bool {
        self.interfaces(node).iter().any(|interface| interface.gateway.is_some())
    }

    pub fn has_peer(&self, node: NodeIndex, peer: NodeIndex) -> bool {
        self.peers.get(&node).is_none_or(|peers| peers.values().any(|nodes| nodes.contains(&peer)))
    }
}
