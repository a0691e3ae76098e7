//! Describes how a node is attached to networks, as a container is to Docker's bridges.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use ipnet::Ipv4Net;

/// The addresses of a node, and what its name server knows.
#[derive(Clone, Debug, Default)]
pub struct NodeNetworks {
    /// Names are looked up in this order. The first with a gateway has the default route.
    pub interfaces: Vec<NetworkInterface>,
    /// Names in lower case that only this node knows, each with the name that it stands for.
    pub links: BTreeMap<String, String>,
    /// The first of these that is another node gets the queries for unknown names.
    pub name_servers: Vec<Ipv4Addr>,
}

/// A node's device in one network.
#[derive(Clone, Debug)]
pub struct NetworkInterface {
    /// A name such as `eth0`.
    pub device: String,
    /// Its address, with the prefix of its subnet. The subnets of two networks must not overlap.
    pub address: Ipv4Net,
    /// The address of the router. Nothing lies beyond it.
    pub gateway: Option<Ipv4Addr>,
    /// By default it is derived from `address`.
    pub mac_address: Option<[u8; 6]>,
    /// The name of the network, which may follow each of `names` after a dot.
    pub network: String,
    /// The names of the node in this network.
    pub names: Vec<String>,
    /// What a reverse lookup finds. By default it is the first name, a dot, and the network.
    pub full_name: Option<String>,
}

impl NetworkInterface {
    /// The device `eth{number}`, without a gateway or names.
    pub fn new(number: usize, address: Ipv4Net) -> NetworkInterface {
        NetworkInterface {
            device: format!("eth{number}"),
            address,
            gateway: None,
            mac_address: None,
            network: String::new(),
            names: Vec::new(),
            full_name: None,
        }
    }
}
