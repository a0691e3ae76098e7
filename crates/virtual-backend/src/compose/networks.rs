//! Attaches the machines to the networks of a project. The clients are the host: they have the
//! address of each gateway.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{Ipv4Addr, SocketAddrV4};

use deployments::compose::{AddressPool, ComposeProject, PublishedPort};
use ipnet::Ipv4Net;
use sut::RunError;
use tracer::{NetworkInterface, NodeNetworks, World};

use super::{container_id, texts};

/// Stands for the project's name where a service learns it. The real one is that of the caller's folder.
const PORTABLE_PROJECT: &str = "project";

/// In each network. A run that moves services more often uses them again.
const MAX_SPARE_ADDRESSES: usize = 256;

#[derive(Clone)]
pub(super) struct VirtualNetworks {
    pub machines: Vec<NodeNetworks>,
    clients: NodeNetworks,
    /// The addresses that the Compose file sets.
    fixed: BTreeSet<Ipv4Addr>,
    /// The addresses of all networks with which no service begins. The one that was taken last is last.
    spare: Vec<Ipv4Addr>,
    /// The services' addresses by the loopback addresses at which test commands reach them.
    published: BTreeMap<SocketAddrV4, SocketAddrV4>,
}

/// One network of the project.
struct Bridge<'a> {
    /// Its key in the Compose file.
    key: &'a str,
    pool: AddressPool,
    is_internal: bool,
    /// By service.
    addresses: BTreeMap<String, Ipv4Addr>,
}

impl VirtualNetworks {
    pub fn new(project: &ComposeProject, machines: &[String]) -> Result<VirtualNetworks, RunError> {
        let mut bridges = Vec::new();
        let mut clients = NodeNetworks::default();
        for (number, (key, pool)) in address_pools(project)?.into_iter().enumerate() {
            let addresses = pool.assign(project, key).map_err(|why| network_error(key, &why))?;
            let is_internal = project.resources["networks"][key]["internal"] == true;
            clients.interfaces.push(NetworkInterface::new(number, in_subnet(pool.gateway, &pool)));
            bridges.push(Bridge { key, pool, is_internal, addresses });
        }
        let machines = machines.iter().map(|machine| attach(project, project.network_owner(machine), &bridges));
        Ok(VirtualNetworks {
            machines: machines.collect::<Result<_, _>>()?,
            clients,
            fixed: bridges.iter().flat_map(|bridge| fixed_addresses(project, bridge.key)).collect(),
            spare: bridges.iter().flat_map(Bridge::spare_addresses).collect(),
            published: BTreeMap::new(),
        })
    }

    /// Replaces the addresses of a machine that are not fixed. Returns each old one with its successor.
    pub fn renumber(&mut self, machine: usize) -> Vec<[Ipv4Addr; 2]> {
        let interfaces = self.machines.iter().flat_map(|networks| &networks.interfaces);
        let taken = BTreeSet::from_iter(interfaces.map(|interface| interface.address.addr()));
        let mut changes = Vec::new();
        for NetworkInterface { address, .. } in &mut self.machines[machine].interfaces {
            if !self.fixed.contains(&address.addr())
                && let Some(index) = self.spare.iter().position(|ip| address.contains(ip) && !taken.contains(ip))
            {
                let new = self.spare.remove(index);
                self.spare.push(new);
                changes.push([address.addr(), new]);
                *address = Ipv4Net::new_assert(new, address.prefix_len());
            }
        }
        changes
    }

    /// Where clients connect to a machine. Without a network that is an address which nobody has.
    pub fn address(&self, machine: usize) -> Ipv4Addr {
        self.machines[machine].interfaces.first().map_or(Ipv4Addr::UNSPECIFIED, |first| first.address.addr())
    }

    pub fn publish(&mut self, ports: &[PublishedPort], machines: &[String], project: &ComposeProject) {
        for (machine, name) in machines.iter().enumerate() {
            for port in ports.iter().filter(|port| !port.is_udp && port.service == project.network_owner(name)) {
                let target = SocketAddrV4::new(self.address(machine), port.target);
                self.published.insert(SocketAddrV4::new(port.ip, port.port), target);
            }
        }
    }

    pub fn install(&self, world: &mut World) -> io::Result<()> {
        for (node, networks) in self.machines.iter().chain([&self.clients]).enumerate() {
            world.set_networks(node, networks.clone())?;
            world.publish_addresses(node);
        }
        self.published.iter().for_each(|(local, target)| world.publish_port(*local, *target));
        Ok(())
    }
}

impl Bridge<'_> {
    fn spare_addresses(&self) -> impl Iterator<Item = Ipv4Addr> {
        let is_free = |ip: &Ipv4Addr| self.addresses.values().all(|taken| taken != ip);
        self.pool.dynamic_addresses().filter(is_free).take(MAX_SPARE_ADDRESSES)
    }
}

/// The pool of each network: the configured one, or else the next that Docker would choose.
fn address_pools(project: &ComposeProject) -> Result<BTreeMap<&str, AddressPool>, RunError> {
    let mut pools = BTreeMap::new();
    let mut unconfigured = Vec::new();
    for (key, definition) in project.resources("networks") {
        let configured = AddressPool::from_definition(definition).map_err(|why| network_error(key, &why))?;
        let Some(pool) = configured.or_else(|| implied_subnet(project, key).map(AddressPool::from_subnet)) else {
            unconfigured.push(key.as_str());
            continue;
        };
        if let Some(other) = overlapping(&pools, pool.subnet) {
            return Err(network_error(key, &format!("overlaps the network `{other}`; change its `subnet`")));
        }
        pools.insert(key.as_str(), pool);
    }
    for key in unconfigured {
        let free = default_subnets().find(|subnet| overlapping(&pools, *subnet).is_none());
        let subnet = free.ok_or_else(|| network_error(key, "finds no free subnet; set one in `ipam.config`"))?;
        pools.insert(key, AddressPool::from_subnet(subnet));
    }
    Ok(pools)
}

/// A subnet with all the fixed addresses of a network. The file has none for an `external` one.
fn implied_subnet(project: &ComposeProject, key: &str) -> Option<Ipv4Net> {
    const USUAL_PREFIX: u8 = 24;
    let fixed = fixed_addresses(project, key);
    let smallest = Ipv4Net::new_assert(*fixed.first()?, USUAL_PREFIX);
    let mut subnets = std::iter::successors(Some(smallest), Ipv4Net::supernet);
    subnets.find(|subnet| fixed.iter().all(|address| subnet.contains(address)))
}

fn fixed_addresses(project: &ComposeProject, key: &str) -> Vec<Ipv4Addr> {
    let settings = project.services.values().map(|service| &service.spec["networks"][key]["ipv4_address"]);
    settings.filter_map(|setting| setting.as_str()?.parse().ok()).collect()
}

fn overlapping<'a>(pools: &BTreeMap<&'a str, AddressPool>, subnet: Ipv4Net) -> Option<&'a str> {
    let found = pools.iter().find(|(_, pool)| pool.subnet.contains(&subnet) || subnet.contains(&pool.subnet));
    found.map(|(key, _)| *key)
}

/// Docker's default address pools, without the subnet of its own bridge.
fn default_subnets() -> impl Iterator<Item = Ipv4Net> {
    let large = (18..=31).map(|second| Ipv4Net::new_assert(Ipv4Addr::new(172, second, 0, 0), 16));
    let small = (0..=240).step_by(16).map(|third| Ipv4Net::new_assert(Ipv4Addr::new(192, 168, third, 0), 20));
    large.chain(small)
}

/// `priority` numbers the devices. The default route and the lookups prefer a high `gw_priority`,
/// then networks that are not internal, then the first name.
fn attach(project: &ComposeProject, name: &str, bridges: &[Bridge<'_>]) -> Result<NodeNetworks, RunError> {
    let spec = &project.services[name].spec;
    let rank = |network: &str, setting: &str| Reverse(spec["networks"][network][setting].as_i64().unwrap_or(0));
    let mut joined = Vec::from_iter(bridges.iter().filter(|bridge| bridge.addresses.contains_key(name)));
    joined.sort_by_key(|bridge| rank(bridge.key, "priority"));
    let mut numbered = Vec::from_iter(joined.into_iter().enumerate());
    numbered
        .sort_by_key(|(_, it)| (rank(it.key, "gw_priority"), it.is_internal, portable_network_name(project, it.key)));
    let mut networks = NodeNetworks::default();
    for (number, bridge) in numbered {
        networks.interfaces.push(interface(project, name, number, bridge)?);
    }
    let links = texts(&spec["links"]).filter_map(|link| link.split_once(':'));
    networks.links = links.map(|(service, alias)| (alias.to_lowercase(), container_id(service))).collect();
    networks.name_servers = texts(&spec["dns"]).filter_map(|server| server.parse().ok()).collect();
    Ok(networks)
}

fn interface(
    project: &ComposeProject,
    name: &str,
    number: usize,
    bridge: &Bridge<'_>,
) -> Result<NetworkInterface, RunError> {
    let spec = &project.services[name].spec;
    let attachment = &spec["networks"][bridge.key];
    let mut interface = NetworkInterface::new(number, in_subnet(bridge.addresses[name], &bridge.pool));
    interface.gateway = (!bridge.is_internal).then_some(bridge.pool.gateway);
    interface.network = project.network_name(bridge.key).into();
    interface.names = project.names_in_network(name, bridge.key).into_iter().map(String::from).collect();
    let container = portable_container_name(project, name);
    interface.full_name = Some(format!("{container}.{}", portable_network_name(project, bridge.key)));
    interface.names.extend([container, container_id(name)]);
    if let Some(device) = attachment["interface_name"].as_str() {
        interface.device = device.into();
    }
    // The service's own setting is for its first interface.
    let of_service = if number == 0 { spec["mac_address"].as_str() } else { None };
    if let Some(text) = attachment["mac_address"].as_str().or(of_service) {
        let malformed =
            || RunError::Unavailable(format!("the service `{name}` has the malformed `mac_address` `{text}`"));
        interface.mac_address = Some(parse_mac_address(text).ok_or_else(malformed)?);
    }
    Ok(interface)
}

fn portable_container_name(project: &ComposeProject, name: &str) -> String {
    let service = &project.services[name];
    match service.spec["container_name"].as_str() {
        Some(chosen) => chosen.into(),
        None if service.written_as == name => format!("{PORTABLE_PROJECT}-{name}-1"),
        None => format!("{PORTABLE_PROJECT}-{name}"),
    }
}

fn portable_network_name(project: &ComposeProject, key: &str) -> String {
    let name = project.network_name(key);
    if name.ends_with(&format!("_{key}")) { format!("{PORTABLE_PROJECT}_{key}") } else { name.into() }
}

fn parse_mac_address(text: &str) -> Option<[u8; 6]> {
    let bytes = text.split([':', '-']).map(|byte| u8::from_str_radix(byte, 16).ok());
    bytes.collect::<Option<Vec<u8>>>()?.try_into().ok()
}

fn in_subnet(address: Ipv4Addr, pool: &AddressPool) -> Ipv4Net {
    Ipv4Net::new_assert(address, pool.subnet.prefix_len())
}

fn network_error(key: &str, why: &str) -> RunError {
    RunError::Unavailable(format!("the network `{key}` {why}"))
}
