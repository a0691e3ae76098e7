//! Creates the networks of a project, and gives each service a fixed address in them. Docker would
//! otherwise hand the address of a killed container to the next one that starts.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::path::Path;

use compose_system::ComposeProject;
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
    /// Whether this machine can reach those addresses. It cannot with rootless Docker or with an
    /// engine in a virtual machine.
    pub is_reachable: bool,
}

impl ProjectNetworks {
    pub fn create(docker: &DockerProject, project: &ComposeProject) -> Result<ProjectNetworks, RunError> {
        let mut networks = ProjectNetworks { is_reachable: true, ..ProjectNetworks::default() };
        for (name, definition) in project.resources("networks") {
            let created = create_network(docker, name, definition).map_err(|error| creation_error(name, &error))?;
            let bridge = format!("/sys/class/net/br-{:.12}", created["Id"].as_str().unwrap_or_default());
            networks.is_reachable &= Path::new(&bridge).exists();
            networks.assign_addresses(project, name, &created["IPAM"]["Config"])?;
        }
        Ok(networks)
    }

    fn assign_addresses(&mut self, project: &ComposeProject, network: &str, pools: &Value) -> Result<(), RunError> {
        let members = project.services.iter().filter(|(_, service)| service.networks().contains(&network));
        let members: Vec<_> = members
            .map(|(name, service)| (name, parse_ipv4(&service.spec["networks"][network]["ipv4_address"])))
            .collect();
        let pools = || pools.as_array().into_iter().flatten();
        let first_host = |pool: &Value| Some(host_addresses(pool["Subnet"].as_str()?)?.next()?.to_bits() - 1);
        let gateways = pools().filter_map(|pool| parse_ipv4(&pool["Gateway"]).or(first_host(pool).map(Ipv4Addr::from)));
        self.gateways.extend(gateways.clone());
        let taken: BTreeSet<Ipv4Addr> =
            members.iter().filter_map(|(_, configured_ip)| *configured_ip).chain(gateways).collect();
        let hosts = pools().filter_map(|pool| host_addresses(pool["IPRange"].as_str().or(pool["Subnet"].as_str())?));
        let mut free = hosts.flatten().filter(|address| !taken.contains(address));
        for (service, configured_ip) in members {
            let exhausted =
                || RunError::Unavailable(format!("the network `{network}` has no IPv4 address for `{service}`"));
            let address = configured_ip.or_else(|| free.next()).ok_or_else(exhausted)?;
            self.addresses.entry(service.clone()).or_default().insert(network.to_string(), address);
        }
        Ok(())
    }
}

/// Creates a bridge network, and returns its `docker network inspect` output.
fn create_network(docker: &DockerProject, name: &str, definition: &Value) -> Result<Value, testbed::Error> {
    let (name, configured_options) = (docker.name_of(name), network_options(definition));
    let create = |subnet: Option<String>| {
        let command = ["network", "create", &docker.label(), &name].map(String::from);
        docker.run(command.into_iter().chain(configured_options.iter().cloned()).chain(subnet))?;
        Ok(serde_json::from_str::<Value>(&docker.run(["network", "inspect", &name])?).unwrap_or_default()[0].take())
    };
    if configured_options.iter().any(|option| option.strip_prefix("--subnet=").and_then(host_addresses).is_some()) {
        return create(None);
    }
    // Docker accepts fixed addresses only with an explicit `--subnet`. So let it choose a subnet,
    // then recreate the network with it. Retry once: another program may take it.
    let attempt = || {
        let trial_network = create(None)?;
        docker.run(["network", "rm", &name])?;
        let mut subnets =
            trial_network["IPAM"]["Config"].as_array().into_iter().flatten().filter_map(|it| it["Subnet"].as_str());
        create(subnets.find(|subnet| host_addresses(subnet).is_some()).map(|subnet| format!("--subnet={subnet}")))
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

/// The addresses of an IPv4 subnet that containers can use. The first host is the gateway.
fn host_addresses(subnet: &str) -> Option<impl Iterator<Item = Ipv4Addr> + use<>> {
    let (address, length) = subnet.split_once('/')?;
    let host_bits = u32::MAX.checked_shr(length.parse().ok()?)?;
    let first = address.parse::<Ipv4Addr>().ok()?.to_bits() & !host_bits;
    Some((first.checked_add(2)?..first | host_bits).map(Ipv4Addr::from_bits))
}

fn parse_ipv4(address: &Value) -> Option<Ipv4Addr> {
    address.as_str()?.parse().ok()
}

fn creation_error(name: &str, error: &testbed::Error) -> RunError {
    let hint = match error.to_string().contains("overlap") {
        true => "; its subnet is in use, perhaps by your own copy of the project: stop that, or choose another subnet",
        false => "",
    };
    RunError::Unavailable(format!("the network `{name}` cannot be created: {error}{hint}"))
}
