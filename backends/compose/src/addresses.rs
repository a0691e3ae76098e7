//! Decides where clients reach each node: at its container's own address, or at published ports.

use std::net::Ipv4Addr;

use base::NodeId;
use compose_system::{ComposeProject, ComposeSystem};
use sut::{Layout, NodeAddress, RunError};
use testbed::RunTag;

use crate::networks::ProjectNetworks;
use crate::rewrite::PublishedPorts;

/// The addresses of the nodes, and the ports that must be published for them.
///
/// A container's own address is preferred: no proxy adds latency or hides a closed port, and the
/// addresses in a server's redirects are those that the clients know.
pub(crate) fn layout(
    system: &ComposeSystem,
    project: &ComposeProject,
    networks: &ProjectNetworks,
    tag: &RunTag,
) -> Result<(Layout, PublishedPorts), RunError> {
    let (mut nodes, mut published) = (Vec::new(), PublishedPorts::new());
    for (index, service) in system.selection.nodes.iter().enumerate() {
        let mut ports = system.ports_of(NodeId(index as u16));
        let owner = project.network_owner(service);
        let container_ip = networks.addresses.get(owner).and_then(|addresses| addresses.values().next().copied());
        let container_ip = container_ip.filter(|_| networks.is_reachable && !system.publish);
        if container_ip.is_none() {
            // The engine publishes no port of an internal network, so the probe would never pass.
            let is_internal = |network: &str| project.resources["networks"][network]["internal"] == true;
            if project.services[owner].networks().into_iter().all(is_internal) {
                ports.remove(ComposeSystem::READY_PORT);
            }
            let reserved = tag.reserve_free_ports(ports.len())?;
            let replace = |(port, host_port): (&mut u16, u16)| (host_port, std::mem::replace(port, host_port));
            published.insert(owner.to_string(), ports.values_mut().zip(reserved).map(replace).collect());
        }
        nodes.push(NodeAddress {
            node: NodeId(index as u16),
            ip: container_ip.unwrap_or(Ipv4Addr::LOCALHOST).into(),
            ports,
        });
    }
    Ok((Layout::new(nodes), published))
}
