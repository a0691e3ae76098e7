//! The hosts outside the world that programs have tried to reach.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use super::Network;
use super::dns::DNS_PORT;
use super::names::NameResolver;
use crate::ids::NodeIndex;

/// Most runs never take them.
const MAX_HOSTS: usize = 256;
/// Without a name server the query is never sent, so its name cannot be read.
const UNSEEN_NAME: &str = "an unknown name";

#[derive(Default)]
pub(crate) struct OutsideHosts(BTreeSet<String>);

impl OutsideHosts {
    pub fn take(&mut self) -> Vec<String> {
        std::mem::take(&mut self.0).into_iter().collect()
    }

    pub(super) fn add(&mut self, host: String) {
        if self.0.len() < MAX_HOSTS {
            self.0.insert(host);
        }
    }
}

impl Network {
    /// A lookup has found nothing. The name may still be that of a node which is down.
    pub(super) fn note_failed_lookup(&mut self, node: NodeIndex, name: &str) {
        let resolver = NameResolver { topology: &self.topology, node, is_visible: &|_| true };
        if resolver.addresses(name).is_empty() && !name.ends_with(".arpa") {
            self.outside_hosts.add(name.into());
        }
    }

    pub(super) fn note_tcp_destination(&mut self, node: NodeIndex, to: SocketAddr) {
        if node != self.client_node && !self.is_local(node, to.ip()) && !self.is_node(to.ip()) {
            self.outside_hosts.add(to.to_string());
        }
    }

    /// Only lookups count: programs also connect UDP sockets just to learn their own address.
    pub(super) fn note_udp_destination(&mut self, node: NodeIndex, to: SocketAddr) {
        let is_lookup = to.port() == DNS_PORT && !self.is_node(to.ip());
        if is_lookup && node != self.client_node && self.hosts[node].name_server.is_none() {
            self.outside_hosts.add(UNSEEN_NAME.into());
        }
    }

    /// The clients' node is none: to a container it stands for the host.
    fn is_node(&self, ip: IpAddr) -> bool {
        matches!(ip, IpAddr::V4(ip) if self.topology.node_with(ip).is_some_and(|node| node != self.client_node))
    }
}
