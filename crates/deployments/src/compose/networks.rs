//! The addresses and names of the services in the networks of a project, as Docker gives them out.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::str::FromStr;

use ipnet::{Ipv4AddrRange, Ipv4Net};
use serde_json::Value;

use crate::compose::project::ComposeProject;
use crate::compose::service::{items, texts};

/// The IPv4 addresses of a network. Errors complete "the network ...".
#[derive(Clone, Debug)]
pub struct AddressPool {
    /// All its addresses.
    pub subnet: Ipv4Net,
    /// The address of the host.
    pub gateway: Ipv4Addr,
    /// The addresses for services without a fixed one.
    range: Ipv4AddrRange,
    /// The `aux_addresses`, which no service gets.
    reserved: Vec<Ipv4Addr>,
}

impl AddressPool {
    /// A subnet whose first host is the gateway.
    pub fn from_subnet(subnet: Ipv4Net) -> AddressPool {
        AddressPool::with_range(subnet, subnet)
    }

    /// The pool of a network's `ipam`; `None` if that has no IPv4 subnet.
    ///
    /// # Errors
    /// If an address is malformed, or outside the subnet.
    pub fn from_definition(network: &Value) -> Result<Option<AddressPool>, String> {
        let is_ipv4 = |config: &&Value| config["subnet"].as_str().is_some_and(|subnet| !subnet.contains(':'));
        let config = items(&network["ipam"]["config"]).iter().find(is_ipv4).unwrap_or(&Value::Null);
        let Some(subnet) = parse_setting::<Ipv4Net>(config, "subnet")? else { return Ok(None) };
        let range = parse_setting(config, "ip_range")?.unwrap_or(subnet);
        let mut pool = AddressPool::with_range(subnet, range);
        pool.gateway = parse_setting(config, "gateway")?.unwrap_or(pool.gateway);
        if !subnet.contains(&range) || !pool.is_host(pool.gateway) {
            return Err(format!("has an `ip_range` or a `gateway` outside its subnet `{subnet}`"));
        }
        let reserved = config["aux_addresses"].as_object().into_iter().flatten();
        pool.reserved = reserved.filter_map(|(_, address)| address.as_str()?.parse().ok()).collect();
        Ok(Some(pool))
    }

    /// The address of each service in a network: its `ipv4_address`, or else the next free one.
    ///
    /// # Errors
    /// If a fixed address cannot be used, or if there are too few.
    pub fn assign(&self, project: &ComposeProject, network: &str) -> Result<BTreeMap<String, Ipv4Addr>, String> {
        let mut taken = BTreeSet::from_iter(self.reserved.iter().copied().chain([self.gateway]));
        let mut addresses = BTreeMap::new();
        let mut unassigned = Vec::new();
        for (name, service) in project.services.iter().filter(|(_, service)| service.networks().contains(&network)) {
            let Some(fixed) = parse_setting(&service.spec["networks"][network], "ipv4_address")? else {
                unassigned.push(name);
                continue;
            };
            if !self.is_host(fixed) {
                return Err(format!("has no address `{fixed}` for `{name}`; set a `subnet` with it in `ipam.config`"));
            }
            if !taken.insert(fixed) {
                return Err(format!("uses the address `{fixed}` twice; change the `ipv4_address` of `{name}`"));
            }
            addresses.insert(name.clone(), fixed);
        }
        let mut free = self.dynamic_addresses().filter(|address| !taken.contains(address));
        for name in unassigned {
            let address = free.next().ok_or_else(|| format!("has no IPv4 address left for `{name}`"))?;
            addresses.insert(name.clone(), address);
        }
        Ok(addresses)
    }

    /// The addresses that a service without a fixed one can get, in order.
    pub fn dynamic_addresses(&self) -> impl Iterator<Item = Ipv4Addr> {
        self.range.filter(|ip| self.is_host(*ip) && *ip != self.gateway && !self.reserved.contains(ip))
    }

    /// The gateway is the first host in the range, not in the subnet.
    fn with_range(subnet: Ipv4Net, range: Ipv4Net) -> AddressPool {
        let first_host = subnet.hosts().next().unwrap_or(subnet.network());
        AddressPool {
            subnet: subnet.trunc(),
            gateway: first_host.max(range.network()),
            range: Ipv4AddrRange::new(range.network(), range.broadcast()),
            reserved: Vec::new(),
        }
    }

    fn is_host(&self, address: Ipv4Addr) -> bool {
        self.subnet.network() < address && address < self.subnet.broadcast()
    }
}

impl ComposeProject {
    /// The name that Compose gives a network, such as `shop_default`.
    pub fn network_name<'a>(&'a self, network: &'a str) -> &'a str {
        self.resources["networks"][network]["name"].as_str().unwrap_or(network)
    }

    /// The names of a service in one of its networks, except its id. That of its container is first.
    pub fn names_in_network<'a>(&'a self, name: &'a str, network: &str) -> Vec<&'a str> {
        let service = &self.services[name];
        let mut names = Vec::from_iter(service.aliases.iter().map(String::as_str));
        names.extend([name, service.written_as.as_str()]);
        names.extend(texts(&service.spec["networks"][network]["aliases"]));
        names.extend(service.spec["hostname"].as_str());
        names
    }
}

/// Adds the default names of the networks, which Compose 1 does not print.
pub(crate) fn name_networks(resources: &mut Value, project: &str) {
    for (key, network) in resources["networks"].as_object_mut().into_iter().flatten() {
        if network["name"].is_null() {
            network["name"] = format!("{project}_{key}").into();
        }
    }
}

fn parse_setting<T: FromStr>(settings: &Value, key: &str) -> Result<Option<T>, String> {
    let Some(text) = settings[key].as_str().filter(|text| !text.is_empty()) else { return Ok(None) };
    text.parse().map(Some).map_err(|_| format!("has the malformed `{key}` `{text}`"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::compose::source::ComposeSource;

    /// The gateway, and the addresses of a service without a fixed address and of one with it.
    fn assign(pool: Value, fixed: &str) -> String {
        let services = json!({ "a": {}, "b": { "networks": { "default": { "ipv4_address": fixed } } } });
        let project = ComposeProject::from_config(ComposeSource::default(), &json!({ "services": services })).unwrap();
        let pool = AddressPool::from_definition(&json!({ "ipam": { "config": [pool] } })).unwrap().unwrap();
        match pool.assign(&project, "default") {
            Ok(addresses) => format!("{} {} {}", pool.gateway, addresses["a"], addresses["b"]),
            Err(error) => error,
        }
    }

    #[test]
    fn free_addresses_come_from_the_range_and_avoid_fixed_ones() {
        assert_eq!(assign(json!({ "subnet": "10.1.0.0/16" }), "10.1.0.2"), "10.1.0.1 10.1.0.3 10.1.0.2");
        let pool = json!({ "subnet": "10.1.0.0/16", "ip_range": "10.1.5.0/24", "aux_addresses": { "x": "10.1.5.1" } });
        assert_eq!(assign(pool, "10.1.0.2"), "10.1.5.0 10.1.5.2 10.1.0.2");
    }

    #[test]
    fn an_address_that_docker_refuses_is_an_error() {
        let in_small_subnet = |fixed| assign(json!({ "subnet": "10.1.0.0/30" }), fixed);
        assert!(in_small_subnet("10.2.0.2").starts_with("has no address `10.2.0.2` for `b`"));
        assert!(in_small_subnet("10.1.0.1").starts_with("uses the address `10.1.0.1` twice"));
        assert_eq!(in_small_subnet("10.1.0.2"), "has no IPv4 address left for `a`");
        assert_eq!(in_small_subnet("10.1"), "has the malformed `ipv4_address` `10.1`");
    }
}
