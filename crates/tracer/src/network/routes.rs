//! Decides which destinations a node can reach, and who carries its packets there.

use std::net::{IpAddr, Ipv4Addr, SocketAddr, SocketAddrV4};

use rustix::io::Errno;

use super::Network;
use super::address::{node_at, node_ip};
use crate::ids::NodeIndex;
use crate::inspect::Unmodelled;
use crate::kernel::FileId;

pub(crate) const MULTICAST: &str = "multicast or broadcast, which reaches no other node";

const SUBNET: [u8; 3] = [10, 0, 0];
const BROADCAST: [IpAddr; 2] = [IpAddr::V4(Ipv4Addr::BROADCAST), IpAddr::V4(Ipv4Addr::new(10, 0, 0, 255))];

/// How a destination address is routed from a node.
pub(crate) enum Route {
    /// To the node itself, or out of the cluster. The kernel handles both.
    Kernel,
    Node(SocketAddrV4),
    /// To an address of the cluster's subnet that no peer has.
    Nowhere(SocketAddrV4),
}

impl Route {
    /// The destination, unless the kernel handles it.
    pub fn remote(self) -> Option<SocketAddrV4> {
        match self {
            Route::Kernel => None,
            Route::Node(to) | Route::Nowhere(to) => Some(to),
        }
    }
}

impl Network {
    /// Routes a destination, and reports kinds of destination that are not modelled.
    pub(super) fn route(&self, from: NodeIndex, destination: SocketAddr, unmodelled: &mut Unmodelled) -> Route {
        let ip = destination.ip();
        if ip.is_multicast() || BROADCAST.contains(&ip) {
            unmodelled.note(from, MULTICAST);
        }
        match destination {
            SocketAddr::V4(to) if to.ip().octets().starts_with(&SUBNET) => match self.node_with(to) {
                Some(node) if node == from => Route::Kernel,
                Some(node) if node == self.client_node || self.hosts[from].has_peer(node) => Route::Node(to),
                _ => Route::Nowhere(to),
            },
            SocketAddr::V6(_) if !ip.is_loopback() && !ip.is_unspecified() && !ip.is_multicast() => {
                unmodelled.note(from, "an IPv6 address other than `::1`, which is unreachable");
                Route::Kernel
            }
            _ => Route::Kernel,
        }
    }

    /// The node that has an address.
    pub(super) fn node_with(&self, address: SocketAddrV4) -> Option<NodeIndex> {
        let node = node_at(address);
        (node <= self.client_node && node_ip(node) == *address.ip()).then_some(node)
    }

    /// Records the file of a Unix socket that a node has bound. Abstract sockets belong to a network
    /// namespace, and need no record.
    pub(super) fn bind_unix_socket(&mut self, node: NodeIndex, file: FileId) {
        self.unix_sockets.insert(file, node);
    }

    /// Refuses the Unix socket of another node, as on a network file system.
    pub(super) fn check_unix_socket(&self, from: NodeIndex, file: FileId) -> Result<(), Errno> {
        match self.unix_sockets.get(&file) {
            Some(owner) if from != *owner => Err(Errno::CONNREFUSED),
            _ => Ok(()),
        }
    }
}
