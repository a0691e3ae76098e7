//! Decides which destinations a node can reach, and who carries its packets there.

use std::net::{IpAddr, SocketAddr, SocketAddrV4};

use super::Network;
use super::endpoints::Addresses;
use crate::ids::NodeIndex;
use crate::inspect::Unmodelled;
use crate::kernel::FileId;

pub(crate) const MULTICAST: &str = "multicast or broadcast, which reaches no other node";

/// How a destination address is routed from a node.
pub(crate) enum Route {
    /// To the node itself, or without a route. The kernel handles both.
    Kernel,
    /// To another address in one of the node's subnets, which a peer may have.
    Subnet(SocketAddrV4),
    /// By the default route, which leads nowhere.
    Gateway(SocketAddrV4),
}

impl Route {
    /// The destination, unless the kernel handles it.
    pub fn remote(self) -> Option<SocketAddrV4> {
        match self {
            Route::Kernel => None,
            Route::Subnet(to) | Route::Gateway(to) => Some(to),
        }
    }
}

impl Network {
    /// Routes a destination, and reports kinds of destination that are not modelled.
    pub(super) fn route(&self, from: NodeIndex, destination: SocketAddr, unmodelled: &mut Unmodelled) -> Route {
        if self.is_local(from, destination.ip()) {
            return Route::Kernel;
        }
        if destination.ip().is_multicast() {
            unmodelled.note(from, MULTICAST);
            return Route::Kernel;
        }
        let SocketAddr::V4(to) = destination else {
            unmodelled.note(from, "an IPv6 address other than `::1`, which is unreachable");
            return Route::Kernel;
        };
        let interface = self.topology.interface_towards(from, *to.ip());
        if to.ip().is_broadcast() || interface.is_some_and(|own| own.address.broadcast() == *to.ip()) {
            unmodelled.note(from, MULTICAST);
        }
        match interface {
            Some(_) => Route::Subnet(to),
            None if self.topology.has_default_route(from) => Route::Gateway(to),
            None => Route::Kernel,
        }
    }

    /// Whether an address leads to the node itself.
    pub(super) fn is_local(&self, node: NodeIndex, ip: IpAddr) -> bool {
        let is_own = matches!(ip, IpAddr::V4(ip) if self.topology.has_address(node, ip));
        is_own || ip.is_loopback() || ip.is_unspecified()
    }

    /// The addresses of the packets from a socket that is bound to `local`. `None` unless `remote`
    /// is another node in one of the sender's networks.
    pub(super) fn addresses_to_peer(
        &self,
        node: NodeIndex,
        local: SocketAddr,
        remote: SocketAddrV4,
    ) -> Option<Addresses> {
        let remote = if node == self.client_node { self.topology.forwarded(remote) } else { remote };
        let interface = self.topology.interface_towards(node, *remote.ip())?;
        let peer = self.topology.node_with(*remote.ip()).filter(|peer| *peer != node)?;
        if peer != self.client_node && !self.topology.has_peer(node, peer) {
            return None;
        }
        let source = match local.ip() {
            IpAddr::V4(bound) if self.topology.has_address(node, bound) => bound,
            _ => interface.address.addr(),
        };
        Some(Addresses { local: SocketAddrV4::new(source, local.port()), remote, local_node: node, remote_node: peer })
    }

    /// Records the file of a Unix socket that a node has bound. Abstract sockets belong to a network
    /// namespace, and need no record.
    pub(super) fn bind_unix_socket(&mut self, node: NodeIndex, file: FileId) {
        self.unix_sockets.insert(file, node);
    }
}
