//! Takes the route out away from the pods that a run deploys, and checks that this has worked. Many
//! clusters accept a NetworkPolicy and ignore it.

use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use deployments::kubernetes::{items, text};
use serde_json::{Value, json};

use super::api::{self, ApiClient};
use super::gate::NetworkGate;
use super::helper_pod::{HelperPod, HelperPods, HelperRights};
use super::objects::RunNamespaces;
use super::protocol::{PortState, Request};

const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// How long the cluster's network may take to learn of a new pod or policy.
const PROPAGATION_TIMEOUT: Duration = Duration::from_secs(10);
/// A single failed probe may be a lost packet.
const CONFIRMATIONS: usize = 2;
const HINT: &str = "if the pods may reach other hosts, confirm it with `--set system.offline=false`";

/// The policy of a run, once it is known to work.
pub(super) struct EgressBlock {
    /// What the run's later pods need to check the policy for themselves.
    pub gate: NetworkGate,
    /// The pod to which the gates connect. Without it, no further pod starts.
    pub outside: HelperPod,
}

/// Creates the policy. A pod of the run's other namespace must be reachable before, and not afterwards.
pub(super) fn block(
    api: &ApiClient,
    helpers: &HelperPods,
    namespaces: &RunNamespaces,
    client: &HelperPod,
) -> Result<EgressBlock, String> {
    let outside = helpers.start(&namespaces.agents, "assize-outside", HelperRights::Client)?;
    let gate = NetworkGate {
        image: helpers.image.clone(),
        host: outside.addresses[0],
        allowed_port: outside.connection.call(&Request::Listen)?,
        forbidden_port: outside.connection.call(&Request::Listen)?,
    };
    let target = SocketAddr::new(gate.host, gate.forbidden_port);
    if !becomes_reachable(client, target, true)? {
        return Err(format!("no pod of another namespace can be reached, so the route out cannot be checked; {HINT}"));
    }
    let name_servers: Vec<IpAddr> = client.connection.call(&Request::NameServers)?;
    let policy = policy(&name_servers, &api_servers(api)?, &namespaces.agents, gate.allowed_port);
    let path = api::collection("networking.k8s.io/v1", &namespaces.own, "networkpolicies");
    api.create(&path, &policy).map_err(|error| format!("the cluster refuses a NetworkPolicy: {error}; {HINT}"))?;
    if !becomes_reachable(client, target, false)? {
        return Err(format!("this cluster ignores network policies, so the pods would have a route out; {HINT}"));
    }
    if !becomes_reachable(client, SocketAddr::new(gate.host, gate.allowed_port), true)? {
        return Err(format!("this cluster blocks a port that a network policy allows, so no pod would start; {HINT}"));
    }
    Ok(EgressBlock { gate, outside })
}

/// Waits until the target is reachable, or is not, as `wanted` says. Returns whether that has happened.
fn becomes_reachable(client: &HelperPod, target: SocketAddr, wanted: bool) -> Result<bool, String> {
    let began = Instant::now();
    let mut confirmations = 0;
    while confirmations < CONFIRMATIONS && began.elapsed() < PROPAGATION_TIMEOUT {
        let is_reachable = client.probe(target, PROBE_TIMEOUT)? == PortState::Open;
        confirmations = if is_reachable == wanted { confirmations + 1 } else { 0 };
        std::thread::sleep(Duration::from_millis(100));
    }
    Ok(confirmations == CONFIRMATIONS)
}

/// The addresses behind the Service `kubernetes`. Some clusters have none.
fn api_servers(api: &ApiClient) -> Result<Vec<SocketAddr>, String> {
    let path = format!("{}/kubernetes", api::collection("discovery.k8s.io/v1", "default", "endpointslices"));
    let slice = match api.get(&path) {
        Err(error) if error.status == 404 => return Ok(Vec::new()),
        slice => slice?,
    };
    let port = slice["ports"][0]["port"].as_u64().and_then(|port| port.try_into().ok()).unwrap_or(443);
    let addresses = items(&slice["endpoints"]).iter().flat_map(|endpoint| items(&endpoint["addresses"]));
    Ok(addresses.filter_map(|address| Some(SocketAddr::new(text(address).parse().ok()?, port))).collect())
}

/// Allows the namespace itself, the cluster's DNS, the API server, and the port that the gates try. Policies
/// see the addresses behind a Service, so the name servers are any pods, or a cache on the machine.
fn policy(name_servers: &[IpAddr], api_servers: &[SocketAddr], gate_namespace: &str, gate_port: u16) -> Value {
    let gate_peer =
        json!({ "namespaceSelector": { "matchLabels": { "kubernetes.io/metadata.name": gate_namespace } } });
    let host = |ip: IpAddr| json!({ "ipBlock": { "cidr": ipnet::IpNet::from(ip).to_string() } });
    let dns_peers = Vec::from_iter(name_servers.iter().copied().map(host).chain([json!({ "namespaceSelector": {} })]));
    let mut egress = vec![
        json!({ "to": [{ "podSelector": {} }] }),
        json!({ "to": [gate_peer], "ports": [{ "port": gate_port }] }),
        json!({ "to": dns_peers, "ports": [{ "port": 53, "protocol": "UDP" }, { "port": 53, "protocol": "TCP" }] }),
    ];
    egress.extend(api_servers.iter().map(|it| json!({ "to": [host(it.ip())], "ports": [{ "port": it.port() }] })));
    json!({
        "metadata": { "name": "assize-offline" },
        "spec": { "podSelector": {}, "policyTypes": ["Egress"], "egress": egress },
    })
}
