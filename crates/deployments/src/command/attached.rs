//! The deployment of a system that is already running: the run only connects to its endpoints.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use base::NodeId;
use plan::Table;
use sut::{
    CLIENT_PORT, Deployment, DeploymentInfo, DriverKind, Launch, LeaderProbe, NodeSpec, NodeTemplates, ProbeError,
    ReadinessProbe, Servers, Site, System,
};

use crate::command::endpoint::Endpoint;
use crate::command::probes::NodeProbes;
use crate::command::reference::COMMAND;

struct AttachedSystem {
    info: DeploymentInfo,
    endpoints: Vec<Endpoint>,
    probes: NodeProbes,
}

/// Reads every setting before it gives up, so that all errors are reported at once.
pub(crate) fn read(system: &Table<'_>, client: Option<&Table<'_>>, drivers: &[DriverKind]) -> Option<System> {
    let endpoints = system.need("endpoints").and_then(|endpoints| parse_endpoints(system, endpoints));
    let settle = system.or_declared(COMMAND.fields, "settle");
    let probes = NodeProbes::leader_from_plan(system);
    let parsed_endpoints = endpoints.as_deref().unwrap_or_default();
    let https_count = parsed_endpoints.iter().filter(|endpoint| endpoint.secure).count();
    let has_variables = parsed_endpoints.iter().any(|endpoint| plan::variables(&endpoint.host).next().is_some());
    let driver = crate::command::read_driver(system, client, drivers, https_count > 0)?;
    if driver.uses_tls() && !has_variables && (1..parsed_endpoints.len()).contains(&https_count) {
        let help = "write `https://` before all of them, or before none";
        system.error("endpoints", "some endpoints use TLS and others do not", help);
    }
    if let Some(client) = client.filter(|client| client.texts().iter().any(|text| text.starts_with("{tls."))) {
        client.error(
            "",
            "only nodes that the run starts have throwaway certificates",
            "name files instead of `{tls.*}`",
        );
    }
    if driver.uses_tls() && parsed_endpoints.iter().any(|endpoint| endpoint.unix_socket.is_some()) {
        system.error("endpoints", "TLS does not work over a Unix socket", "take the TLS settings out, or use TCP");
    }
    probes.check_ports(system, &[CLIENT_PORT], driver.uses_tls());
    let endpoints = endpoints?;
    let launch = Launch::Attached(endpoints.iter().map(Endpoint::address).collect());
    let mut info = DeploymentInfo::new("endpoints", endpoints.len(), launch);
    info.start_timeout = Duration::from_secs(5);
    info.settle = settle;
    info.reports_leader = probes.has_leader();
    Some(System::new(Arc::new(AttachedSystem { info, endpoints, probes }), driver))
}

fn parse_endpoints(system: &Table<'_>, endpoints: Vec<String>) -> Option<Vec<Endpoint>> {
    if endpoints.is_empty() {
        system.error("endpoints", "no endpoint is given", "write it like `[\"127.0.0.1:8080\"]`");
        return None;
    }
    let parsed = endpoints
        .iter()
        .map(|endpoint| Endpoint::parse(endpoint).map_err(|problem| system.problem("endpoints", problem)).ok());
    // Parses all of them, so that every wrong one is reported.
    let parsed: Vec<Option<Endpoint>> = parsed.collect();
    parsed.into_iter().collect()
}

impl Deployment for AttachedSystem {
    fn info(&self) -> &DeploymentInfo {
        &self.info
    }

    fn start_command(&self, _node: NodeId, _site: &Site) -> NodeSpec {
        unreachable!("no backend starts a node of an attached system")
    }

    /// No single probe: a host name may have several addresses, so `poll_ready` tries them all.
    fn readiness_probe(&self, _node: NodeId, _site: &Site) -> Option<ReadinessProbe> {
        None
    }

    fn poll_ready(&self, node: NodeId, _site: &Site) -> Result<(), ProbeError> {
        self.endpoints[node.index()].find(Duration::from_secs(1)).map_err(ProbeError::Rejected)
    }

    fn leader_probe(&self, node: NodeId, site: &Site) -> Option<LeaderProbe> {
        let servers = Servers::new(self, site);
        self.probes.leader(&servers, node, &|template| NodeTemplates::new(&servers, node).command(template))
    }

    fn endpoints(&self, _site: &Site) -> Vec<SocketAddr> {
        self.endpoints.iter().map(Endpoint::address).collect()
    }

    fn unix_sockets(&self) -> Vec<Option<std::path::PathBuf>> {
        self.endpoints.iter().map(|endpoint| endpoint.unix_socket.clone()).collect()
    }

    fn hosts(&self, _site: &Site) -> Vec<String> {
        self.endpoints.iter().map(|endpoint| endpoint.host.clone()).collect()
    }
}
