//! Regions and packet faults in virtual time.

use base::NodeId;
use fault::{Injection, Regions};
use runner::Unsupported;
use sut::{System, Transport};
use tracer::World;

/// Why a fault is unsupported in virtual time; `None` if it is supported.
pub(crate) fn unsupported(injection: &Injection, system: &System) -> Option<Unsupported> {
    if !injection.spec.effect.lies().is_empty() {
        return Some(Unsupported::new("traced programs cannot be made Byzantine", "choose `simulated` or `loopback`"));
    }
    let needs_name_server = [fault::DNS.name, fault::NEW_ADDRESS.name].contains(&injection.spec.kind.name);
    if needs_name_server && system.transport() != Transport::Containers {
        let hint = "describe the system by a Compose file, or take the fault out";
        return Some(Unsupported::new("only the services of a Compose project have a name server", hint));
    }
    let rule = injection.link_faults(system.nodes()).packets;
    if system.transport() == Transport::Stdio && (!rule.is_clear() || injection.spec.flows().is_some()) {
        let hint = "use `delay`, `loss` or `partition`, without `from` and `port`";
        return Some(Unsupported::new("nodes without sockets exchange messages, not packets", hint));
    }
    let hint = "limit one link with `from`, or run it by the wall clock: `--set testbed=namespaces`";
    rule.bandwidth.map(|_| Unsupported::new("TCP in virtual time has no congestion control", hint))
}

/// Sets the latency of every link, also between the clients and the nodes.
pub(crate) fn place_in_regions(world: &mut World, regions: &Regions, nodes: usize) {
    let clients = world.client_node();
    for from in NodeId::all(nodes) {
        NodeId::all(nodes).for_each(|to| world.set_link_latency(from.index(), to.index(), regions.latency(from, to)));
        world.set_link_latency(from.index(), clients, regions.client_latency(from));
        world.set_link_latency(clients, from.index(), regions.client_latency(from));
    }
}
