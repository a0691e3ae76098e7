//! Resolves names and addresses by the rules of Docker's name server.
//!
//! A node knows the running containers of its own networks. A name has its addresses in one network:
//! the first that has any, or the one that `NAME.NETWORK` selects.

use std::net::Ipv4Addr;

use super::topology::Topology;
use crate::ids::NodeIndex;
use crate::interfaces::NetworkInterface;

/// The names as one node sees them.
pub(crate) struct NameResolver<'a> {
    pub topology: &'a Topology,
    pub node: NodeIndex,
    /// Whether the names of a node resolve now.
    pub is_visible: &'a dyn Fn(NodeIndex) -> bool,
}

impl NameResolver<'_> {
    /// The addresses of a name in lower case. An unknown name has none.
    pub fn addresses(&self, name: &str) -> Vec<Ipv4Addr> {
        if let Some(peers) = self.topology.peers.get(&self.node) {
            let visible = peers.get(name).into_iter().flatten().filter(|peer| (self.is_visible)(**peer));
            return visible.filter_map(|peer| self.topology.first_address(*peer)).collect();
        }
        let interfaces = self.topology.interfaces(self.node);
        let bare = interfaces.iter().map(|own| (name, own));
        let qualified = interfaces.iter().filter_map(|own| Some((without_network(name, own)?, own)));
        let mut answers = bare.chain(qualified).map(|(name, own)| self.addresses_in(own, name));
        answers.find(|addresses| !addresses.is_empty()).unwrap_or_default()
    }

    /// The answer to a reverse lookup.
    pub fn name(&self, ip: Ipv4Addr) -> Option<String> {
        let peer = self.topology.node_with(ip)?;
        if let Some(peers) = self.topology.peers.get(&self.node) {
            return peers.iter().rfind(|(_, nodes)| **nodes == [peer]).map(|(name, _)| name.clone());
        }
        let own = self.topology.interface_towards(self.node, ip)?;
        if !(self.is_visible)(peer) {
            return None;
        }
        let interface = self.topology.interface_towards(peer, ip)?;
        interface.full_name.clone().or_else(|| Some(format!("{}.{}", interface.names.first()?, own.network)))
    }

    fn addresses_in(&self, own: &NetworkInterface, name: &str) -> Vec<Ipv4Addr> {
        let name = self.topology.nodes[self.node].links.get(name).map_or(name, String::as_str);
        let address = |peer: NodeIndex| {
            let interface = self.topology.interface_towards(peer, own.address.addr())?;
            let has_name =
                interface.names.iter().chain(&interface.full_name).any(|other| other.eq_ignore_ascii_case(name));
            (has_name && (self.is_visible)(peer)).then_some(interface.address.addr())
        };
        self.topology.nodes.nodes().filter_map(address).collect()
    }
}

fn without_network<'a>(name: &'a str, interface: &NetworkInterface) -> Option<&'a str> {
    name.strip_suffix(&interface.network.to_lowercase())?.strip_suffix('.')
}
