//! Decides where clients reach each node: at its container's own address, or at published ports.

use std::net::Ipv4Addr;

use base::NodeId;
use deployments::compose::{ComposeProject, ComposeSystem};
use runner::RunPlan;
use sut::{Layout, NodeAddress, RunError};
use testbed::RunTag;

use crate::compose::localhost::MAX_PORTS_OF_SERVICE;
use crate::compose::networks::ProjectNetworks;
use crate::compose::rewrite::PublishedPorts;

/// The addresses of the nodes. Adds the ports that must be published for them.
///
/// A container's own address is preferred: no proxy adds latency or hides a closed port, and the
/// addresses in a server's redirects are those that the clients know.
pub(crate) fn layout(
    system: &ComposeSystem,
    project: &ComposeProject,
    networks: &ProjectNetworks,
    tag: &RunTag,
    plan: &RunPlan,
    published: &mut PublishedPorts,
) -> Result<Layout, RunError> {
    let mut nodes = Vec::new();
    for (index, service) in system.selection.nodes.iter().enumerate() {
        let mut ports = system.ports_of(NodeId(index as u16));
        if plan.has_local_tests() {
            // Tests know a port by its number in the container, which may be another program's here.
            let listed = project.services[service].ports().into_iter().take(MAX_PORTS_OF_SERVICE);
            let numbers = Vec::from_iter(listed.chain(ports.values().copied()));
            ports.extend(numbers.into_iter().map(|port| (port.to_string(), port)));
        }
        let owner = project.network_owner(service);
        let container_ip = networks.addresses.get(owner).and_then(|addresses| addresses.values().next().copied());
        let container_ip = container_ip.filter(|_| networks.is_reachable && !system.publish);
        if container_ip.is_none() {
            // The engine publishes no port of an internal network, so the probe would never pass.
            let is_internal = |network: &str| project.resources["networks"][network]["internal"] == true;
            if project.services[owner].networks().into_iter().all(is_internal) {
                ports.remove(ComposeSystem::READY_PORT);
            }
            let entries = published.entry(owner.to_string()).or_default();
            for port in ports.values_mut() {
                *port = publish(*port, entries, tag)?;
            }
        }
        nodes.push(NodeAddress {
            node: NodeId(index as u16),
            ip: container_ip.unwrap_or(Ipv4Addr::LOCALHOST).into(),
            ports,
        });
    }
    Ok(Layout::new(nodes))
}

/// The port of 127.0.0.1 that leads to a port of a container. Adds an entry unless there is one.
fn publish(inside: u16, entries: &mut Vec<String>, tag: &RunTag) -> Result<u16, RunError> {
    let suffix = format!(":{inside}/tcp");
    let outside_of = |entry: &String| entry.strip_prefix("127.0.0.1:")?.strip_suffix(&suffix)?.parse::<u16>().ok();
    if let Some(outside) = entries.iter().find_map(outside_of) {
        return Ok(outside);
    }
    let outside = tag.reserve_free_ports(1)?[0];
    entries.push(format!("127.0.0.1:{outside}{suffix}"));
    Ok(outside)
}
