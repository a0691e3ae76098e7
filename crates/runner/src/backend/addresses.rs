//! Clients connect to one address of a name. If the name has others, the output says which one was measured.

use std::collections::BTreeSet;
use std::net::{SocketAddr, TcpStream, ToSocketAddrs};
use std::time::Duration;

use base::{NodeId, Seed};
use sut::{Launch, Layout, Site, System};

const LOOPBACK_TIMEOUT: Duration = Duration::from_millis(200);

/// A sentence that names the address in use, if `host` has others. `host` may have a port.
pub fn note(host: &str, used: SocketAddr) -> Option<String> {
    let unused = other_addresses(host, used).into_iter().filter(|other| !is_idle_loopback(*other, used)).count();
    (unused > 0).then(|| {
        format!(
            "`{host}` has {} addresses, and only {used} gets requests; to reach all, list them in place of the name",
            unused + 1
        )
    })
}

/// For each endpoint whose name has several addresses, chooses the first that accepts a connection.
/// Returns the notes on those. The start of a run makes the same choice.
pub fn choose(system: &System) -> Vec<String> {
    let site = any_site();
    let address = |node: NodeId| system.deployment.endpoints(&site)[node.index()];
    let note_of_node = |(host, node): (String, NodeId)| {
        if other_addresses(&host, address(node)).is_empty() {
            return None;
        }
        system.deployment.poll_ready(node, &site).ok()?;
        note(&host, address(node))
    };
    endpoint_names(system, &site).into_iter().zip(NodeId::all(system.nodes())).filter_map(note_of_node).collect()
}

/// The notes for a load engine whose `endpoints` begin with the nodes and end with the further hosts.
pub fn notes_of_run(system: &System, site: &Site, endpoints: &[SocketAddr]) -> Vec<String> {
    let nodes = endpoint_names(system, site).into_iter().zip(endpoints);
    let further = system.further_hosts.iter().rev().map(|host| host.authority.clone()).zip(endpoints.iter().rev());
    nodes.chain(further).filter_map(|(host, used)| note(&host, *used)).collect()
}

/// The endpoints of a system that runs already, as its plan names them.
pub(crate) fn names_before_run(system: &System) -> Vec<String> {
    endpoint_names(system, &any_site())
}

/// The addresses of a system that runs already do not depend on a site.
fn any_site() -> Site {
    Site { layout: Layout::default(), folder: Default::default(), prefix: String::new(), seed: Seed(0) }
}

/// Nodes that a run starts have no names to resolve.
fn endpoint_names(system: &System, site: &Site) -> Vec<String> {
    match system.info().launch {
        Launch::Attached(_) => system.deployment.hosts(site),
        Launch::Processes { .. } => Vec::new(),
    }
}

fn other_addresses(host: &str, used: SocketAddr) -> BTreeSet<SocketAddr> {
    // Such an address stands in for a Unix socket or a folder.
    if used.port() == 0 {
        return BTreeSet::new();
    }
    let name = host.strip_suffix(&format!(":{}", used.port())).unwrap_or(host).trim_matches(['[', ']']);
    (name, used.port()).to_socket_addrs().into_iter().flatten().filter(|address| *address != used).collect()
}

/// `localhost` is both `127.0.0.1` and `::1`, and most servers listen on one of them.
fn is_idle_loopback(other: SocketAddr, used: SocketAddr) -> bool {
    let is_other_loopback = other.ip().is_loopback() && used.ip().is_loopback() && other.is_ipv6() != used.is_ipv6();
    is_other_loopback && TcpStream::connect_timeout(&other, LOOPBACK_TIMEOUT).is_err()
}
