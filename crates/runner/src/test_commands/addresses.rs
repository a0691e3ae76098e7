//! The variables that tell a test command where the nodes are, such as `ASSIZE_DB_HOST`.

use base::NodeId;
use sut::{CLIENT_PORT, Site, System};

pub(super) fn variables(system: &System, site: &Site) -> Vec<(String, String)> {
    let servers = system.servers(site);
    let mut variables = Vec::new();
    for node in NodeId::all(system.nodes()) {
        let name = node.to_string().to_uppercase().replace(|it: char| !it.is_ascii_alphanumeric(), "_");
        let placed = site.layout.nodes.get(node.index());
        let endpoint = servers.address(node, CLIENT_PORT);
        // Ports with a name sort after those that have only a number.
        let port = endpoint.map(|it| it.port()).or_else(|| placed?.ports.values().next_back().copied());
        let ip = endpoint.map(|it| it.ip()).or(placed.map(|it| it.ip));
        // Without a port, a loopback address leads to any program of this machine.
        let ip = ip.filter(|ip| port.is_some() || !ip.is_loopback());
        variables.extend(ip.map(|ip| (format!("ASSIZE_{name}_HOST"), ip.to_string())));
        variables.extend(port.map(|port| (format!("ASSIZE_{name}_PORT"), port.to_string())));
    }
    variables
}
