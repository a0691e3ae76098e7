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

#[cfg(test)]
mod tests {
    use super::*;

    /// The plan of three nodes, with one fault that has these fields.
    fn plan(fault: &str) -> runner::RunPlan {
        static REGISTRY: runner::Registry = runner::Registry::new(
            &[deployments::command::COMMAND],
            &[drivers::http::DRIVER],
            &[crate::BACKEND],
            &[],
            |_, _| Err("there are no other plans".into()),
        );
        let text = format!(
            "system = {{ kind = 'command', nodes = 3, start = 'server {{addr}}' }}
            workload = {{ kind = 'scenario', scenario = [{{ step = [{{ request = 'GET /' }}] }}] }}
            load.rate = '10/s'
            faults.at = [{{ at = '1s', lasts = '1s', target = 'n1', {fault} }}]"
        );
        let source = runner::PlanSource { name: "plan.toml", text: &text, set: &[], seed: Some(1) };
        REGISTRY.read_plan(&source).unwrap_or_else(|errors| panic!("{errors}"))
    }

    #[test]
    fn commands_get_every_fault_but_lies_name_servers_and_the_bandwidth_of_all_links() {
        for (fault, expected) in [
            ("kind = 'power-cut'", "supported"),
            ("kind = 'clock'", "supported"),
            ("kind = 'reorder'", "supported"),
            ("kind = 'bandwidth', from = 'n2'", "supported"),
            ("kind = 'bandwidth'", "no congestion control"),
            ("kind = 'dns'", "have a name server"),
            ("kind = 'new-address'", "have a name server"),
            ("kind = 'lie'", "cannot be made Byzantine"),
        ] {
            let plan = plan(fault);
            let obstacle = unsupported(&plan.schedule.faults[0], &plan.system);
            let outcome = obstacle.map_or("supported".into(), |obstacle| obstacle.to_string());
            assert!(outcome.contains(expected), "{fault}: {outcome}");
        }
    }
}
