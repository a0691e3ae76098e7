//! Reads `[system]` of the kind `compose`, and implements [`Deployment`] for it.

use std::any::Any;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crate::command::NodeProbes;
use base::NodeId;
use plan::{Document, EffectivePlan, Table};
use sut::outside::OutsideStore;
use sut::{
    Administration, CLIENT_PORT, Deployment, DeploymentInfo, DriverKind, Launch, LeaderProbe, Lifecycle,
    MissingDependency, NodeCall, NodeSpec, NodeTemplates, PortSpec, Probe, ProbeError, ReadinessProbe, Servers, Site,
    System,
};

use crate::compose::database_probe::KnownDatabase;
use crate::compose::draft::known_databases;
use crate::compose::healthcheck::{ImageHealthchecks, longest_wait};
use crate::compose::isolation::violations;
use crate::compose::program::ComposeProgram;
use crate::compose::project::ComposeProject;
use crate::compose::published::PublishedPort;
use crate::compose::reference::COMPOSE;
use crate::compose::selection::{ServiceSelection, read_service_ports};
use crate::compose::source::ComposeSource;

/// A container that is still starting may not answer at all.
const READY_PORT_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a start may take by default, beside the waits for healthchecks.
const BASE_START_LIMIT: Duration = Duration::from_secs(90);

/// What `system.offline` asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Egress {
    /// `true` is written, so a run that cannot block connections is refused.
    Blocked,
    /// The default. A run that cannot block connections is refused if it would use an outside store.
    BlockedIfPossible,
    /// `false`.
    Open,
}

/// A Compose project, and what the plan says about it.
pub struct ComposeSystem {
    /// `None` if Compose is missing, and in the plan of a finished run.
    pub project: Option<ComposeProject>,
    /// The role of each service in the run.
    pub selection: ServiceSelection,
    /// Further container ports of the nodes, by name.
    pub ports: BTreeMap<String, u16>,
    /// Whether clients use published ports even if they can reach the containers directly.
    pub publish: bool,
    /// Whether connections to outside hosts are blocked.
    pub egress: Egress,
    /// Whether restart policies apply as they are written, also once the nodes are ready.
    pub keeps_restart_policy: bool,
    /// The archives in which virtual time looks for images before it asks the engine.
    pub image_archives: Vec<String>,
    /// The plan's `ready` and `leader`.
    pub probes: NodeProbes,
    /// The published ports that the run leaves to other programs.
    pub foreign_ports: Vec<u16>,
    ready_ports: BTreeMap<String, u16>,
    start_first: BTreeMap<String, u16>,
    /// By service. Empty in a plan without tests.
    databases: BTreeMap<String, KnownDatabase>,
    info: DeploymentInfo,
    init: Option<String>,
    after_start: Option<String>,
}

/// Lets Compose read the plan's files, and attaches the project to `system.file` as JSON.
pub(crate) fn attach(document: &mut Document) {
    let system = document.root().section("system");
    let Some(source) = read_source(&system) else { return };
    let project = match ComposeProgram::find() {
        Ok(program) => ComposeSource { program, ..source }.load(),
        // The plan can be read without Compose. Its run says what is missing.
        Err(_) if document.has("system.services") && document.has("system.endpoints") => return,
        Err(missing) => Err(format!("{} is missing; {}", missing.what, missing.hint)),
    };
    // A load tries again while a database recovers, but the next line of a test does not.
    if let Ok(project) = &project
        && document.has("tests")
    {
        let databases = serde_json::to_string(&known_databases(project));
        document.attach("system.ready_ports", databases.map_err(|error| error.to_string()));
    }
    let json = project.and_then(|project| serde_json::to_string(&project).map_err(|error| error.to_string()));
    document.attach("system.file", json);
}

fn read_source(system: &Table<'_>) -> Option<ComposeSource> {
    let absolute = |file: String| std::path::absolute(&file).unwrap_or_else(|_| file.into());
    // A list is exact, as several `--file` are.
    let files: Option<Vec<_>> = if system.is_nested("file") {
        system.need::<Vec<String>>("file").map(|files| files.into_iter().map(absolute).collect())
    } else {
        system.need::<String>("file").map(absolute).map(crate::compose::source::with_override)
    };
    let mut source = ComposeSource {
        env: sut::shell::read_environment(system).into_iter().collect(),
        profiles: system.get("profiles").unwrap_or_default(),
        skip: system.get("skip").unwrap_or_default(),
        ..ComposeSource::default()
    };
    source.files = files?;
    if source.files.is_empty() {
        system.error("file", "no file is given", "write `file = \"compose.yaml\"`");
        return None;
    }
    Some(source)
}

/// Reads every setting before it gives up, so that all errors are reported at once.
pub(crate) fn read(system: &Table<'_>, client: Option<&Table<'_>>, drivers: &[DriverKind]) -> Option<System> {
    let driver = crate::command::read_driver(system, client, drivers, false);
    let Some(project) = read_source(system).and_then(|_| attached_project(system).ok()) else {
        system.give_up();
        return None;
    };
    let selection = ServiceSelection::from_plan(system, project.as_ref());
    let ports: BTreeMap<String, u16> = system.get("ports").unwrap_or_default();
    if ports.contains_key(CLIENT_PORT) {
        system.error("ports", "`endpoints` sets the port `client`", "write `endpoints = [\"db:5432\"]`");
    }
    let names: Vec<&str> = [CLIENT_PORT].into_iter().chain(ports.keys().map(String::as_str)).collect();
    let probes = NodeProbes::from_plan(system);
    probes.refuse_log_lines(system, "give the service a `healthcheck`");
    probes.check_ports(system, &names, driver.as_ref().is_some_and(|driver| driver.uses_tls()));
    let launch = Launch::Processes { ports: names.into_iter().map(PortSpec::client).collect(), relayed: false };
    let mut info = DeploymentInfo::new("compose", 0, launch);
    info.reports_leader = probes.has_leader();
    info.start_timeout = system.or("start_limit", default_start_limit(project.as_ref(), &ImageHealthchecks::new()));
    info.settle = system.or_declared(COMPOSE.fields, "settle");
    let publish = system.or_declared::<bool>(COMPOSE.fields, "publish");
    let init = system.unexpanded().get("init");
    let keeps_restart_policy = system.get_or_declared(COMPOSE.fields, "keep_restart_policy");
    let egress = match system.get("offline") {
        Some(true) => Egress::Blocked,
        Some(false) => Egress::Open,
        None => Egress::BlockedIfPossible,
    };
    info.read_outside(system);
    let after_start = system.unexpanded().get("after_start");
    let image_archives = system.get("images").unwrap_or_default();
    let ready_ports = read_service_ports(system, "ready_ports", project.as_ref());
    let start_first = read_service_ports(system, "start_first", project.as_ref());
    info.requires_traffic = system.get_or_declared(COMPOSE.fields, "require_traffic");
    let foreign_ports = system.get("foreign_ports").unwrap_or_default();
    let selection = selection?;
    let is_spared = |node: &NodeId| selection.spared.contains(&selection.nodes[node.index()]);
    info.spared_nodes = NodeId::all(selection.nodes.len()).filter(is_spared).collect();
    info.nodes = selection.nodes.len();
    info.node_names = selection.nodes.clone();
    info.auxiliary_nodes = info.nodes - selection.endpoints.len();
    if let Some(project) = &project {
        info.grace_periods = selection.nodes.iter().map(|node| grace_period(node, project)).collect();
        info.services = project.services.keys().filter(|name| !selection.jobs.contains(name)).cloned().collect();
    }
    let system = ComposeSystem {
        project,
        selection,
        ports,
        publish,
        egress,
        keeps_restart_policy,
        image_archives,
        probes,
        foreign_ports,
        ready_ports,
        start_first,
        databases: attached_databases(system).unwrap_or_default(),
        info,
        init,
        after_start,
    };
    Some(System::new(Arc::new(system), driver?))
}

fn default_start_limit(project: Option<&ComposeProject>, of_images: &ImageHealthchecks) -> Duration {
    BASE_START_LIMIT + project.map_or(Duration::ZERO, |project| longest_wait(project, of_images))
}

/// The project, if one is attached. Reports why it cannot be read or run.
fn attached_project(system: &Table<'_>) -> Result<Option<ComposeProject>, ()> {
    let Some(attached) = system.attached("file") else { return Ok(None) };
    let parse = |json| serde_json::from_str::<ComposeProject>(json).map_err(|error| error.to_string());
    let project = attached.map_err(String::from).and_then(parse).map_err(|reason| {
        let help = "a path counts from the plan's folder, and `docker compose config` must accept the file";
        system.error("file", format!("the Compose file cannot be read: {}", one_line(&reason)), help);
    })?;
    for (name, service) in &project.services {
        if let found @ [_, ..] = &violations(&project, service)[..] {
            let help = format!(
                "a run touches only what it creates: change that in a second file (`file = [\"...\", \"test.yaml\"]`), \
                 or leave the service out (`skip = [\"{}\"]`)",
                service.written_as
            );
            system.error("file", format!("the service `{name}` {}", found.join(", and ")), help);
        }
    }
    for warning in &project.warnings {
        system.warning("file", warning, "set it in the environment, in `.env` or in `system.env`");
    }
    Ok(Some(project))
}

fn attached_databases(system: &Table<'_>) -> Option<BTreeMap<String, KnownDatabase>> {
    serde_json::from_str(system.attached("ready_ports")?.ok()?).ok()
}

/// The services that share a node's network stop with it, so the longest of their periods applies.
fn grace_period(node: &str, project: &ComposeProject) -> Duration {
    let services =
        project.services.iter().filter(|(name, _)| project.network_owner(name) == project.network_owner(node));
    services.map(|(_, service)| service.grace_period()).max().unwrap_or_default()
}

impl ComposeSystem {
    /// The name in a layout of the port that `ready_ports` gives a node.
    pub const READY_PORT: &str = "ready_ports";

    /// The Compose system behind a deployment, if it is one.
    pub fn from_deployment(deployment: &dyn Deployment) -> Option<&ComposeSystem> {
        deployment.containers()?.downcast_ref()
    }

    /// The ports of a node's container that clients and probes use, by name.
    pub fn ports_of(&self, node: NodeId) -> BTreeMap<String, u16> {
        let endpoint = self.selection.endpoints.get(node.index());
        let mut ports = self.ports.clone();
        ports.extend(endpoint.map(|endpoint| (CLIENT_PORT.to_string(), endpoint.port)));
        ports.extend(self.ready_port(node).map(|port| (Self::READY_PORT.to_string(), port)));
        ports
    }

    /// The ports of `localhost` that must lead tests to the services. That leaves out the port at which
    /// the run itself stands in for Toxiproxy.
    pub fn localhost_ports(&self, settings: &EffectivePlan) -> Vec<PublishedPort> {
        let own_port = settings.values().get("toxiproxy.port").and_then(|port| port.parse::<u16>().ok());
        let mut ports = self.project.as_ref().map(crate::compose::published::ports).unwrap_or_default();
        ports.retain(|it| !self.foreign_ports.contains(&it.port) && Some(it.port) != own_port);
        ports
    }

    /// The entries of `start_first` that a service waits for. One that is listed, or that a listed one needs,
    /// waits only for what it depends on. So there is no circle.
    pub fn awaited_ports(&self, service: &str) -> BTreeMap<String, u16> {
        let mut ports = self.start_first.clone();
        let Some(project) = &self.project else { return ports };
        if ports.keys().any(|first| first == service || project.all_dependencies(first).contains(service)) {
            let needed = project.all_dependencies(service);
            ports.retain(|first, _| needed.contains(first));
        }
        ports
    }

    /// The services that start only after a fixture has run in `service`, because they may need its
    /// migrations: those with the same code, such as workers, and those that depend on any of these.
    pub fn services_after_fixture(&self, service: &str) -> Vec<String> {
        let Some(project) = &self.project else { return Vec::new() };
        let needed = project.all_dependencies(service);
        let has_same_code = |other: &String| {
            let specs = [service, other.as_str()].map(|name| project.services.get(name).map(|it| &it.spec));
            let [Some(own), Some(spec)] = specs else { return false };
            ["image", "build"].into_iter().any(|key| !own[key].is_null() && own[key] == spec[key])
        };
        let needs_fixture =
            |other: &String| has_same_code(other) && !needed.contains(other) && !self.selection.jobs.contains(other);
        let is_later =
            |other: &&String| needs_fixture(other) || project.all_dependencies(other).iter().any(needs_fixture);
        project.services.keys().filter(|other| *other != service).filter(is_later).cloned().collect()
    }

    /// How long a fixture waits for its service to open a port, which shows that its entrypoint is done.
    pub fn fixture_port_timeout(&self, service: &str) -> Duration {
        const WITHOUT_KNOWN_PORT: Duration = Duration::from_secs(10);
        let is_endpoint = self.selection.nodes.iter().take(self.selection.endpoints.len()).any(|node| node == service);
        let has_port = self.project.as_ref().is_some_and(|project| {
            let lists_port = project.services.get(service).is_some_and(|it| !it.ports().is_empty());
            lists_port || known_databases(project).contains_key(service)
        });
        if is_endpoint || has_port { self.info.start_timeout } else { WITHOUT_KNOWN_PORT }
    }

    /// What the healthchecks of the images add to `start_limit`, unless the plan has changed that.
    pub fn extra_start_time(&self, of_images: &ImageHealthchecks) -> Duration {
        let project = self.project.as_ref();
        if self.info.start_timeout != default_start_limit(project, &ImageHealthchecks::new()) {
            return Duration::ZERO;
        }
        default_start_limit(project, of_images).saturating_sub(self.info.start_timeout)
    }

    /// Whether a service is started again after it has exited with 0. A job never is.
    pub fn restarts_after_success(&self, service: &str) -> bool {
        let Some(project) = self.project.as_ref().filter(|_| self.keeps_restart_policy) else { return false };
        let is_job = self.selection.jobs.iter().any(|job| job == service) || project.is_awaited_to_end(service);
        let policy = project.services.get(service).and_then(|service| service.restart_policy());
        !is_job && policy.is_some_and(|policy| !policy.starts_with("on-failure"))
    }

    /// A node's entry of `ready_ports`, or else the port of its database. A wrong port would keep the
    /// run from starting, so the plan or the Compose file must name it.
    fn ready_port(&self, node: NodeId) -> Option<u16> {
        let service = self.selection.nodes.get(node.index())?;
        if let Some(port) = self.ready_ports.get(service) {
            return Some(*port);
        }
        let port = self.databases.get(service)?.port;
        let listed = self.project.as_ref()?.services.get(service)?.ports();
        let is_named = self.start_first.get(service) == Some(&port) || listed.contains(&port);
        (is_named && !self.serves_clients(node)).then_some(port)
    }

    /// Probes a named port of a node: in the protocol of its database, or else by connecting.
    fn port_probe(&self, node: NodeId, name: &str, site: &Site) -> Option<ReadinessProbe> {
        let address = site.layout.address(node, name)?;
        Some(ReadinessProbe::Request(match self.database_at(node, name) {
            Some(database) => database.login.probe(address, READY_PORT_TIMEOUT),
            None => Probe::open_port(address, READY_PORT_TIMEOUT),
        }))
    }

    fn database_at(&self, node: NodeId, port_name: &str) -> Option<&KnownDatabase> {
        let database = self.databases.get(self.selection.nodes.get(node.index())?)?;
        (self.ports_of(node).get(port_name) == Some(&database.port)).then_some(database)
    }

    /// A command for a node. The backend names each container with the site's prefix.
    fn fill(&self, command: &str, node: NodeId, site: &Site) -> String {
        let container = format!("{}{}", site.prefix, self.selection.nodes[node.index()]);
        NodeTemplates::new(&Servers::new(self, site), node).with("{container}", container).command(command)
    }

    fn call(&self, action: Option<&str>, node: NodeId, site: &Site) -> Option<NodeCall> {
        self.probes.call(action, &Servers::new(self, site), node, &|command| self.fill(command, node, site))
    }

    fn serves_clients(&self, node: NodeId) -> bool {
        node.index() < self.info.serving_nodes()
    }

    /// Whether it belongs to the cluster that has a leader and replicas. That is the endpoints, or
    /// what is behind them if all are spared.
    fn is_member(&self, node: NodeId) -> bool {
        let is_behind = self.info.spared_nodes.len() == self.info.serving_nodes();
        if is_behind { !self.serves_clients(node) } else { self.serves_clients(node) }
    }
}

impl Deployment for ComposeSystem {
    fn outside_stores(&self) -> Vec<OutsideStore> {
        self.project.as_ref().map(ComposeProject::outside_stores).unwrap_or_default()
    }

    fn info(&self) -> &DeploymentInfo {
        &self.info
    }

    fn containers(&self) -> Option<&dyn Any> {
        Some(self)
    }

    fn missing(&self) -> Vec<MissingDependency> {
        if self.project.is_some() { Vec::new() } else { ComposeProgram::find().err().into_iter().collect() }
    }

    fn versions(&self) -> Vec<(String, String)> {
        let Some(project) = &self.project else { return Vec::new() };
        let images = self.selection.nodes.iter().filter_map(|node| project.services.get(node)?.spec["image"].as_str());
        images.map(|image| ("image".to_string(), image.to_string())).collect()
    }

    fn start_command(&self, _node: NodeId, _site: &Site) -> NodeSpec {
        unreachable!("containers are started by Compose")
    }

    fn readiness_probe(&self, node: NodeId, site: &Site) -> Option<ReadinessProbe> {
        let fill = |command: &str| self.fill(command, node, site);
        let open_port = self.port_probe(node, Self::READY_PORT, site);
        if !self.serves_clients(node) && !self.selection.endpoints.is_empty() {
            return open_port;
        }
        let ready = match self.database_at(node, CLIENT_PORT) {
            Some(_) if !self.probes.has_ready() => self.port_probe(node, CLIENT_PORT, site),
            _ => self.probes.readiness(&Servers::new(self, site), node, &fill),
        };
        match (open_port, ready) {
            (Some(open_port), Some(ready)) => Some(ReadinessProbe::All(vec![open_port, ready])),
            (open_port, ready) => open_port.or(ready),
        }
    }

    /// A node without an endpoint may have no probe. The backend looks at its healthcheck.
    fn poll_ready(&self, node: NodeId, site: &Site) -> Result<(), ProbeError> {
        self.readiness_probe(node, site).map_or(Ok(()), |probe| probe.run_within(self.info.start_timeout))
    }

    fn leader_probe(&self, node: NodeId, site: &Site) -> Option<LeaderProbe> {
        let fill = |command: &str| self.fill(command, node, site);
        let probe = self.probes.leader(&Servers::new(self, site), node, &fill)?;
        // Only members answer on a named port, but a command may succeed on any node.
        let has_port = !self.serves_clients(node) && matches!(probe, LeaderProbe::Request(_));
        (self.is_member(node) || has_port).then_some(probe)
    }

    fn as_lifecycle(&self) -> Option<&dyn Lifecycle> {
        Some(self)
    }

    fn as_administered(&self) -> Option<&dyn Administration> {
        Some(self)
    }
}

impl Administration for ComposeSystem {
    fn actions(&self) -> Vec<String> {
        self.probes.actions().cloned().collect()
    }

    fn action(&self, name: &str, node: NodeId, site: &Site) -> Option<NodeCall> {
        self.call(Some(name), node, site)
    }

    fn read_replica(&self, node: NodeId, site: &Site) -> Option<NodeCall> {
        self.call(None, node, site).filter(|_| self.is_member(node))
    }

    fn read_replica_log(&self, node: NodeId, site: &Site) -> Option<NodeCall> {
        let fill = |command: &str| self.fill(command, node, site);
        self.probes.log_call(&Servers::new(self, site), node, &fill).filter(|_| self.is_member(node))
    }
}

impl Lifecycle for ComposeSystem {
    fn cluster_init(&self, site: &Site) -> Option<String> {
        Some(self.fill(&format!("set -e; {}", self.init.as_ref()?), NodeId(0), site))
    }

    fn after_start(&self, node: NodeId, site: &Site) -> Option<String> {
        let command = self.after_start.as_ref().filter(|_| self.is_member(node))?;
        Some(self.fill(&format!("set -e; {command}"), node, site))
    }
}

/// Joins the lines of Compose's message, because an error in a plan has only one.
fn one_line(message: &str) -> String {
    // A secret may have line breaks too.
    let message = plan::secret::redact(message);
    let mut joined = String::new();
    for line in message.lines().map(str::trim).filter(|line| !line.is_empty()) {
        if !joined.is_empty() {
            joined += if joined.ends_with([':', '.', ',']) { " " } else { "; " };
        }
        joined += line;
    }
    joined
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lines_of_an_error_are_joined() {
        assert_eq!(one_line("2 errors:\r\n\n  bad port\n  no image\n"), "2 errors: bad port; no image");
    }
}
