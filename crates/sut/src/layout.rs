//! The ports that a deployment asks for, and the addresses that a backend gives its nodes.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use base::NodeId;

/// A port that every node listens on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PortSpec {
    /// What the system calls it: `peer`, `client`.
    pub name: String,
    /// Whether nodes dial each other here. Only such ports get links that can be broken on
    /// loopback.
    pub peer: bool,
    /// The conventional port number, used where each node has its own IP address.
    pub usual: Option<u16>,
}

impl PortSpec {
    /// A port on which nodes dial each other.
    pub fn peer(name: &str) -> Self {
        PortSpec { name: name.to_string(), peer: true, usual: None }
    }

    /// A port for clients only.
    pub fn client(name: &str) -> Self {
        PortSpec { name: name.to_string(), peer: false, usual: None }
    }

    /// Sets the port's conventional number.
    pub fn usually(self, number: u16) -> Self {
        PortSpec { usual: Some(number), ..self }
    }
}

/// Where one node is reached.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeAddress {
    /// The node.
    pub node: NodeId,
    /// The address it binds.
    pub ip: IpAddr,
    /// Port numbers by name.
    pub ports: BTreeMap<String, u16>,
}

/// The addresses of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Layout {
    /// One entry per node, in order.
    pub nodes: Vec<NodeAddress>,
    /// (from, to, port name) → where a relay listens. Pairs that are absent dial the node itself.
    relays: BTreeMap<(NodeId, NodeId, String), SocketAddr>,
}

impl Layout {
    /// Nodes that dial each other directly.
    pub fn new(nodes: Vec<NodeAddress>) -> Layout {
        Layout { nodes, relays: BTreeMap::new() }
    }

    /// Sends connections through relays. The key is (from, to, port name).
    pub fn set_relays(&mut self, relays: BTreeMap<(NodeId, NodeId, String), SocketAddr>) {
        self.relays = relays;
    }

    /// The node's own address: what it binds, and where clients reach it. `None` for an unknown
    /// node or port name.
    pub fn address(&self, node: NodeId, port: &str) -> Option<SocketAddr> {
        let entry = self.nodes.get(node.index())?;
        Some(SocketAddr::new(entry.ip, *entry.ports.get(port)?))
    }

    /// Where `from` must dial `to`: a relay's address on loopback, the node's own where nodes have
    /// their own network.
    pub fn dial(&self, from: NodeId, to: NodeId, port: &str) -> Option<SocketAddr> {
        self.relays.get(&(from, to, port.to_string())).copied().or_else(|| self.address(to, port))
    }

    /// The addresses at which `from` dials every other node, in order of nodes.
    pub fn peers(&self, from: NodeId, port: &str) -> Vec<(NodeId, SocketAddr)> {
        let others = self.nodes.iter().map(|entry| entry.node).filter(|to| *to != from);
        others.filter_map(|to| Some((to, self.dial(from, to, port)?))).collect()
    }
}
