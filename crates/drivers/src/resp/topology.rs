//! Where the servers are: the Sentinels, the node behind an address that a server names, and the
//! owners of a cluster's slots.

use std::net::{IpAddr, SocketAddr, ToSocketAddrs};

use base::NodeId;
use plan::Table;
use redis_protocol::resp2::types::RangeFrame;
use sut::Servers;

use crate::resp::reply::Reply;

/// `[client.sentinel]`.
#[derive(Clone)]
pub(crate) struct Sentinels {
    pub master: String,
    pub user: Option<String>,
    pub password: Option<String>,
    /// The name of the port on which the nodes run Sentinels, unless `listed` has any.
    pub port: String,
    listed: Vec<(String, SocketAddr)>,
}

impl Sentinels {
    pub fn from_plan(table: &Table<'_>) -> Sentinels {
        let resolve = |host: String| {
            // The plan of a finished run is read without its environment, and nobody connects.
            if plan::variables(&host).next().is_some() {
                return None;
            }
            let found = Vec::from_iter(host.to_socket_addrs().into_iter().flatten());
            let Some(&address) = found.iter().min_by_key(|address| address.is_ipv6()) else {
                let message = format!("`{host}` is not an address that can be resolved");
                table.error("endpoints", message, "write it like `127.0.0.1:26379`");
                return None;
            };
            if found.iter().any(|other| *other != address && other.is_ipv6() == address.is_ipv6()) {
                let message = format!("`{host}` has several addresses, and only {address} gets requests");
                table.warning("endpoints", message, "to reach all, list them in place of the name");
            }
            Some((host, address))
        };
        Sentinels {
            master: table.need("master").unwrap_or_default(),
            user: table.get("user"),
            password: table.get("password"),
            port: table.or_declared(crate::resp::reference::SENTINEL.fields, "port"),
            listed: table.get::<Vec<String>>("endpoints").into_iter().flatten().filter_map(resolve).collect(),
        }
    }

    /// The host name and the address of each Sentinel.
    pub fn endpoints(&self, servers: &Servers<'_>) -> Vec<(String, SocketAddr)> {
        if !self.listed.is_empty() {
            return self.listed.clone();
        }
        let layout = &servers.site.layout;
        let addresses = layout.nodes.iter().filter_map(|node_layout| layout.address(node_layout.node, &self.port));
        addresses.map(|address| (address.to_string(), address)).collect()
    }
}

const SLOTS: usize = 16384;

/// The nodes of the plan, and what a client knows about their slots.
pub(crate) struct Topology {
    endpoints: Vec<SocketAddr>,
    hosts: Vec<String>,
    /// The owner of each slot; empty until the first reply to `CLUSTER SLOTS`.
    owners: Vec<Option<NodeId>>,
}

impl Topology {
    pub fn new(servers: &Servers<'_>) -> Topology {
        Topology { endpoints: servers.endpoints.clone(), hosts: servers.hosts.clone(), owners: Vec::new() }
    }

    pub fn nodes(&self) -> usize {
        self.endpoints.len()
    }

    /// The node at an address that `sender` names. An empty host is that of the sender. Clients
    /// never connect to an address that is not in the plan.
    pub fn find(&self, host: &str, port: &str, sender: NodeId) -> Option<NodeId> {
        let (port, name) = (port.parse::<u16>().ok()?, format!("{host}:{port}"));
        let ip = if host.is_empty() {
            self.endpoints.get(sender.index()).map(SocketAddr::ip)
        } else {
            host.parse::<IpAddr>().ok()
        };
        let address = ip.map(|ip| SocketAddr::new(ip, port));
        NodeId::all(self.nodes())
            .find(|node| Some(self.endpoints[node.index()]) == address || self.hosts[node.index()] == name)
    }

    pub fn has_slots(&self) -> bool {
        !self.owners.is_empty()
    }

    pub fn owner(&self, key: &str) -> Option<NodeId> {
        *self.owners.get(usize::from(redis_protocol::redis_keyslot(key.as_bytes())))?
    }

    pub fn forget_slots(&mut self) {
        self.owners.clear();
    }

    /// Reads the reply to `CLUSTER SLOTS`.
    pub fn learn_slots(&mut self, reply: Reply<'_>, sender: NodeId) {
        use RangeFrame::{Array, Integer};
        let Array(ranges) = reply.frame else { return };
        self.owners = vec![None; SLOTS];
        for range in ranges {
            let Array(range) = range else { continue };
            let [Integer(first), Integer(last), Array(master), ..] = &range[..] else { continue };
            let [host, Integer(port), ..] = &master[..] else { continue };
            let host = Reply { frame: host, ..reply }.string().unwrap_or_default();
            let owner = self.find(&String::from_utf8_lossy(host), &port.to_string(), sender);
            if let Some(slots) = self.owners.get_mut(*first as usize..=*last as usize) {
                slots.fill(owner);
            }
        }
    }
}
