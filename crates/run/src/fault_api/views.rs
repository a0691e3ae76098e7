//! Nodes, faults and log lines as JSON.

use std::collections::BTreeMap;

use base::{NodeId, Time};
use runner::{CommandHost, FaultState, FaultStatus, OutputLine};
use serde_json::{Value, json};
use sut::CLIENT_PORT;

const MAX_LOG_LINES: usize = 1000;

/// The nodes as a command reaches them. In a service that is by their names and their own ports.
pub(crate) fn nodes(host: &dyn CommandHost, is_in_service: bool) -> Value {
    let (system, site) = host.deployed();
    let servers = system.servers(site);
    let roles = system.info().topology().roles;
    let view = |node: NodeId| {
        let placed = site.layout.nodes.get(node.index());
        let endpoint = servers.address(node, CLIENT_PORT);
        let mut ip_or_name = endpoint.map(|it| it.ip()).or(placed.map(|it| it.ip)).map(|ip| ip.to_string());
        let mut address = endpoint.map(|endpoint| endpoint.to_string());
        let mut ports: BTreeMap<String, u16> = placed.map(|it| it.ports.clone()).unwrap_or_default();
        ports.extend(endpoint.map(|endpoint| (CLIENT_PORT.to_string(), endpoint.port())));
        if is_in_service {
            ports = ports.keys().filter_map(|name| Some((name.clone(), host.own_port(node, name)?))).collect();
            ip_or_name = Some(node.to_string());
            address = ports.get(CLIENT_PORT).map(|port| format!("{node}:{port}"));
        }
        json!({
            "name": node.to_string(),
            "role": roles.iter().find(|(_, nodes)| nodes.contains(&node)).map(|(role, _)| role),
            "host": ip_or_name,
            "ports": ports,
            "address": address,
            "url": address.as_ref().map(|address| format!("http://{address}")),
        })
    };
    NodeId::all(system.nodes()).map(view).collect()
}

/// `None` for a fault that the testbed has refused.
pub(crate) fn fault(status: &FaultStatus) -> Option<Value> {
    let state = match status.state {
        FaultState::Starting => "starting",
        FaultState::Waiting => "waiting",
        FaultState::Active => "active",
        FaultState::Healing => "healing",
        FaultState::Healed => "healed",
        FaultState::Missed => "missed",
        _ => return None,
    };
    let record = &status.record;
    let time = |nanos: u64| (nanos > 0 && status.state != FaultState::Missed).then(|| Time(nanos).seconds());
    let view = json!({
        "id": record.id,
        "kind": record.kind,
        "text": record.text,
        "nodes": record.nodes,
        "state": state,
        "requested": !status.owners.is_empty(),
        "optional": status.is_optional,
        "start": time(record.start_ns),
        "end": time(record.end_ns),
        "proven": status.state.is_over().then_some(record.proven),
        "evidence": Vec::from_iter(record.evidence.iter().map(|line| plan::secret::redact(line))),
        "not_ready": status.not_ready,
    });
    Some(with_error(view, readiness_error(&status.not_ready).or_else(|| evidence_error(status))))
}

pub(crate) fn pause(not_ready: &[String]) -> Value {
    with_error(json!({ "not_ready": not_ready }), readiness_error(not_ready))
}

/// Adds why the test should fail, under the key that a refusal has. So a client needs one check.
fn with_error(mut view: Value, error: Option<String>) -> Value {
    if let Some(error) = error {
        view["error"] = json!(plan::secret::redact(&error));
    }
    view
}

fn readiness_error(not_ready: &[String]) -> Option<String> {
    (!not_ready.is_empty()).then(|| format!("not ready again after the heal: {}", not_ready.join("; ")))
}

fn evidence_error(status: &FaultStatus) -> Option<String> {
    let record = &status.record;
    let is_needed = !status.owners.is_empty() && !status.is_optional;
    (is_needed && status.state.is_over() && !record.proven).then(|| {
        let hint = "use what it breaks while it is in force, or make it `optional`";
        format!("the fault `{}` met nothing: {}; {hint}", record.text, record.evidence.join("; "))
    })
}

pub(crate) fn logs(mut lines: Vec<OutputLine>) -> Value {
    // In virtual time the output of the tests is recorded too.
    lines.retain(|line| line.node != "clients");
    let omitted = lines.len().saturating_sub(MAX_LOG_LINES);
    let view = |line: &OutputLine| json!({ "time": Time(line.at_ns).seconds(), "node": line.node, "text": line.text });
    json!({ "lines": Vec::from_iter(lines[omitted..].iter().map(view)), "omitted": omitted })
}
