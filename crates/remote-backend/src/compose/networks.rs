//! Creates the networks of a project, and gives each service a fixed address in them. Docker would
//! otherwise hand the address of a killed container to the next one that starts.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::path::Path;

use deployments::compose::{AddressPool, ComposeProject};
use ipnet::IpNet;
use serde_json::Value;
use sut::RunError;
use testbed::DockerProject;

/// The networks of a run.
#[derive(Default)]
pub(crate) struct ProjectNetworks {
    /// The fixed IP addresses, by service and then by network.
    pub addresses: BTreeMap<String, BTreeMap<String, Ipv4Addr>>,
    /// The addresses from which containers see this machine's connections come.
    pub gateways: Vec<Ipv4Addr>,
    /// The IPv6 subnets, in which the engine chooses the addresses.
    pub ipv6_subnets: Vec<String>,
    pub ipv6_gateways: Vec<IpAddr>,
    /// By service, the gateway of a network that is not `internal`, if it has one.
    pub default_gateways: BTreeMap<String, Ipv4Addr>,
    /// The interface of each network.
    pub bridges: Vec<String>,
    /// Whether this machine can reach those addresses. It cannot with rootless Docker or with an
    /// engine in a virtual machine.
    pub is_reachable: bool,
}

impl ProjectNetworks {
    pub fn create(docker: &DockerProject, project: &ComposeProject) -> Result<ProjectNetworks, RunError> {
        let mut networks = ProjectNetworks { is_reachable: true, ..ProjectNetworks::default() };
        for (name, definition) in project.resources("networks") {
            let invalid = |why: String| RunError::Unavailable(format!("the network `{name}` {why}"));
            let configured = AddressPool::from_definition(definition).map_err(invalid)?;
            let created = create_network(docker, name, definition).map_err(|error| creation_error(name, &error))?;
            let bridge = format!("br-{:.12}", created["Id"].as_str().unwrap_or_default());
            networks.is_reachable &= Path::new("/sys/class/net").join(&bridge).exists();
            networks.bridges.push(bridge);
            let pool =
                configured.or_else(|| chosen_pool(&created)).ok_or_else(|| invalid("has no IPv4 subnet".into()))?;
            networks.gateways.push(pool.gateway);
            networks.add_ipv6_pools(&created);
            for (service, address) in pool.assign(project, name).map_err(invalid)? {
                if definition["internal"] != true {
                    networks.default_gateways.insert(service.clone(), pool.gateway);
                }
                networks.addresses.entry(service).or_default().insert(name.clone(), address);
            }
        }
        Ok(networks)
    }

    fn add_ipv6_pools(&mut self, inspected: &Value) {
        for (subnet, gateway) in subnets(inspected).filter(|(_, gateway)| gateway.is_ipv6()) {
            self.ipv6_subnets.push(subnet.to_string());
            self.ipv6_gateways.push(gateway);
        }
    }
}

/// The addresses for which `host-gateway` stands: those of the engine's default network.
pub(crate) fn host_gateways(docker: &DockerProject) -> Vec<IpAddr> {
    let inspected = docker.run(["network", "inspect", "bridge"]).unwrap_or_default();
    subnets(&serde_json::from_str::<Value>(&inspected).unwrap_or_default()[0]).map(|(_, gateway)| gateway).collect()
}

/// The subnets of an inspected network, each with its gateway. Some engines name no gateway, and
/// some add the length of the prefix to it.
fn subnets(inspected: &Value) -> impl Iterator<Item = (IpNet, IpAddr)> {
    inspected["IPAM"]["Config"].as_array().into_iter().flatten().filter_map(|pool| {
        let subnet = pool["Subnet"].as_str()?.parse::<IpNet>().ok()?.trunc();
        let written = pool["Gateway"].as_str().and_then(|gateway| gateway.split('/').next()?.parse().ok());
        let first_host = subnet.hosts().find(|address| *address != subnet.network());
        Some((subnet, written.or(first_host)?))
    })
}

/// Creates a bridge network, and returns its `docker network inspect` output.
fn create_network(docker: &DockerProject, name: &str, definition: &Value) -> Result<Value, testbed::Error> {
    let name = docker.name_of(name);
    let configured_options = network_options(definition);
    let create = |subnet: Option<String>| {
        let command = ["network", "create", &docker.label(), &name].map(String::from);
        docker.run(command.into_iter().chain(configured_options.iter().cloned()).chain(subnet))?;
        Ok(serde_json::from_str::<Value>(&docker.run(["network", "inspect", &name])?).unwrap_or_default()[0].take())
    };
    if matches!(AddressPool::from_definition(definition), Ok(Some(_))) {
        return create(None);
    }
    // Docker accepts fixed addresses only with an explicit `--subnet`. So let it choose a subnet,
    // then recreate the network with it. Retry once: another program may take it.
    let attempt = || {
        let trial_network = create(None)?;
        docker.run(["network", "rm", &name])?;
        create(chosen_pool(&trial_network).map(|pool| format!("--subnet={}", pool.subnet)))
    };
    attempt().or_else(|_: testbed::Error| attempt())
}

/// The options of `docker network create`. `driver_opts` are left out: they name interfaces and
/// addresses of the host.
fn network_options(definition: &Value) -> Vec<String> {
    let flags = [("internal", "--internal"), ("enable_ipv6", "--ipv6")];
    let flags = flags.into_iter().filter(|(key, _)| definition[key] == true).map(|(_, flag)| flag.to_string());
    let pools = definition["ipam"]["config"].as_array().into_iter().flatten().flat_map(|pool| {
        let option = |key: &str| Some(format!("--{}={}", key.replace('_', "-"), pool[key].as_str()?));
        ["subnet", "ip_range", "gateway"].map(option)
    });
    flags.chain(pools.flatten()).collect()
}

/// The IPv4 subnet that Docker has chosen for a network.
fn chosen_pool(inspected: &Value) -> Option<AddressPool> {
    let mut pools = inspected["IPAM"]["Config"].as_array()?.iter();
    pools.find_map(|pool| pool["Subnet"].as_str()?.parse().ok()).map(AddressPool::from_subnet)
}

fn creation_error(name: &str, error: &testbed::Error) -> RunError {
    let hint = if error.to_string().contains("overlap") {
        "; its subnet is in use, perhaps by your own copy of the project: stop that, or choose another subnet"
    } else {
        ""
    };
    RunError::Unavailable(format!("the network `{name}` cannot be created: {error}{hint}"))
}
