//! A [`System`] joins a deployment and a driver. Each kind of system and driver has a registry
//! entry.

use std::process::{Command, Stdio};
use std::sync::Arc;

use base::{NodeId, NodeNames};
use plan::reference::{Section, field};
use plan::{Document, Table};
use proto::client::Client;
use proto::padding::Padding;

use crate::deployment::{Deployment, DeploymentInfo, Instrumentation, Lifecycle, MemberStep, MissingDependency, Site};
use crate::driver::{ClientPrograms, ClientTls, Driver, DriverProperties, MakeProgram, Servers, TlsSettings};
use crate::fixture::Fixture;
use crate::further_host::FurtherHost;
use crate::node_call::NodeCall;
use crate::node_start::{NodeProgram, NodeSetup, NodeSpec, StartContext};

/// A system under test.
#[derive(Clone)]
pub struct System {
    /// Its programs.
    pub deployment: Arc<dyn Deployment>,
    /// How operations are sent to it.
    pub driver: Arc<dyn Driver>,
    /// The plan's test fixture.
    pub fixture: Fixture,
    /// The other servers that scenarios may contact.
    pub further_hosts: Vec<FurtherHost>,
    /// How its clients pad and verify values.
    pub padding: Padding,
}

impl System {
    /// Joins the two halves.
    pub fn new(deployment: Arc<dyn Deployment>, driver: Arc<dyn Driver>) -> System {
        System {
            deployment,
            driver,
            further_hosts: Vec::new(),
            fixture: Fixture::default(),
            padding: Padding::default(),
        }
    }

    /// The properties of its deployment.
    pub fn info(&self) -> &DeploymentInfo {
        self.deployment.info()
    }

    /// The properties of its driver.
    pub fn driver_properties(&self) -> DriverProperties {
        self.driver.properties()
    }

    /// How its nodes are set up, joined and stopped.
    pub fn lifecycle(&self) -> &dyn Lifecycle {
        self.deployment.as_lifecycle().unwrap_or(&NoCapability)
    }

    /// The test counters and switches of its nodes.
    pub fn instrumentation(&self) -> &dyn Instrumentation {
        self.deployment.as_instrumented().unwrap_or(&NoCapability)
    }

    /// The names of what an operator may do to its nodes.
    pub fn actions(&self) -> Vec<String> {
        self.deployment.as_administered().map(|nodes| nodes.actions()).unwrap_or_default()
    }

    /// The call that carries out an action on a node.
    ///
    /// # Errors
    /// If that node has no such action.
    pub fn action(&self, name: &str, node: NodeId, site: &Site) -> Result<NodeCall, String> {
        let call = self.deployment.as_administered().and_then(|nodes| nodes.action(name, node, site));
        call.ok_or_else(|| "it cannot be sent to this node".into())
    }

    /// The call that lets a node join or leave.
    ///
    /// # Errors
    /// If the system has none.
    pub fn change_member(&self, step: MemberStep, site: &Site) -> Result<NodeCall, String> {
        let call = self.deployment.as_administered().and_then(|nodes| nodes.change_member(step, site));
        call.ok_or_else(|| {
            format!("`system.{}` cannot be sent to {}", if step.joins { "join" } else { "leave" }, step.node)
        })
    }

    /// The call that lists a node's own copy of the data; `None` if the node is no replica.
    pub fn read_replica(&self, node: NodeId, site: &Site) -> Option<NodeCall> {
        self.deployment.as_administered()?.read_replica(node, site)
    }

    /// The call that lists the entries which a node has applied, if the plan has one.
    pub fn read_replica_log(&self, node: NodeId, site: &Site) -> Option<NodeCall> {
        self.deployment.as_administered()?.read_replica_log(node, site)
    }

    /// How its clients use TLS.
    pub fn tls(&self) -> &dyn ClientTls {
        self.driver.as_tls().unwrap_or(&NoCapability)
    }

    /// The programs that its clients write to.
    pub fn programs(&self) -> &dyn ClientPrograms {
        self.driver.as_programs().unwrap_or(&NoCapability)
    }

    /// How many servers it has.
    pub fn nodes(&self) -> usize {
        self.info().nodes
    }

    /// How its nodes communicate.
    pub fn transport(&self) -> Transport {
        if self.deployment.containers().is_some() {
            return Transport::Containers;
        }
        if self.deployment.pods().is_some() {
            return Transport::Pods;
        }
        if self.driver.stdio_protocol().is_some() { Transport::Stdio } else { Transport::Sockets }
    }

    /// The driver's view of the nodes.
    pub fn servers<'a>(&'a self, site: &'a Site) -> Servers<'a> {
        Servers {
            further_hosts: &self.further_hosts,
            padding: self.padding.clone(),
            ..Servers::new(&*self.deployment, site)
        }
    }

    /// How to prepare a node's empty data folder: as its deployment says, or from a snapshot.
    pub fn node_setup(&self, node: NodeId, site: &Site) -> NodeSetup {
        if self.fixture.is_saved_start {
            return NodeSetup::default();
        }
        let mut setup = self.lifecycle().node_setup(node, site);
        if let Some(snapshot) = &self.fixture.restore {
            let folder = site.node_folder(node);
            let paths = [snapshot.join(node.to_string()).join("data/."), folder.join("data")];
            let arguments = ["-a".to_string()].into_iter().chain(paths.map(|path| path.display().to_string()));
            setup.command = Some(NodeSpec::new("/bin/cp".into(), arguments.collect(), &folder));
        }
        setup
    }

    /// The programs of a node, with the fixture's variables.
    pub fn node_programs(&self, node: NodeId, site: &Site, context: &StartContext) -> Vec<NodeProgram> {
        let mut programs = self.deployment.programs(node, site, context);
        for (name, path) in &self.fixture.path_variables {
            let value = site.node_folder(node).join(path).display().to_string();
            programs.iter_mut().for_each(|program| program.spec.env.push((name.clone(), value.clone())));
        }
        programs
    }

    /// The client of one connection group.
    pub fn client(&self, group: u32, site: &Site) -> Box<dyn Client> {
        self.driver.client(group, &self.servers(site))
    }

    /// Builds the client programs as processes of this machine, if the driver uses any. Their
    /// standard error goes to `clients/` in the run folder.
    pub fn client_programs(&self, site: &Site) -> Option<MakeProgram> {
        self.programs().command(0, NodeId(0), &self.servers(site))?;
        let (system, site, folder) = (self.clone(), site.clone(), site.folder.join("clients"));
        Some(Box::new(move |process, node| {
            let mut program = Command::new("/bin/sh");
            let command = system.programs().command(process, node, &system.servers(&site)).unwrap_or_default();
            program.arg("-c").arg(&command).envs(plan::secret::credentials_in(&command));
            let log = folder.join(format!("p{process}-{node}.log"));
            let log = std::fs::create_dir_all(&folder)
                .and_then(|()| std::fs::OpenOptions::new().create(true).append(true).open(log));
            program.stderr(log.map_or_else(|_| Stdio::null(), Stdio::from));
            program
        }))
    }

    /// One sentence for each dependency that is missing, with a hint.
    pub fn missing(&self) -> Vec<String> {
        let describe = |missing: &MissingDependency| format!("{} is missing; {}", missing.what, missing.hint);
        self.deployment.missing().iter().chain(&self.programs().missing_dependencies()).map(describe).collect()
    }

    /// Makes this thread, and those that it starts with [`base::thread`], print and parse node ids
    /// by the system's own names, until the result is dropped.
    pub fn use_node_names(&self) -> NodeNames {
        NodeNames::set(&self.info().node_names)
    }
}

/// Stands in for a capability that a deployment or a driver does not have.
struct NoCapability;

impl Lifecycle for NoCapability {}

impl Instrumentation for NoCapability {}

impl ClientTls for NoCapability {
    fn settings(&self, _servers: &Servers<'_>) -> Option<TlsSettings> {
        None
    }
}

impl ClientPrograms for NoCapability {
    fn command(&self, _process: u32, _node: NodeId, _servers: &Servers<'_>) -> Option<String> {
        None
    }
}

/// How the nodes of a system communicate. A backend supports one or more.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transport {
    /// Over the network.
    Sockets,
    /// In lines on standard input and output, which a [`MessageRouter`](crate::MessageRouter)
    /// carries.
    Stdio,
    /// Over the networks of a container engine.
    Containers,
    /// Over the network of a Kubernetes cluster.
    Pods,
}

/// Reads a system from the sections `[system]` and `[client]`, and reports errors to them.
type ReadSystem = fn(&Table<'_>, Option<&Table<'_>>, &[DriverKind]) -> Option<System>;

/// The registry entry of a kind of system.
#[derive(Clone, Copy)]
pub struct SystemKind {
    /// Its `system.kind`.
    pub name: &'static str,
    /// What it is, in one sentence.
    pub about: &'static str,
    /// The dependencies that are missing, whatever the plan says.
    pub missing: fn() -> Vec<MissingDependency>,
    /// The reference of its settings.
    pub sections: fn() -> Vec<Section>,
    /// How its nodes communicate.
    pub transport: Transport,
    /// A key of `[system]` that selects this kind where `kind` is left out.
    pub implied_by: Option<&'static str>,
    /// Attaches the contents of files that its settings name. Not called for a finished run's plan.
    pub attach: fn(&mut Document),
    /// Reads its settings.
    pub read: ReadSystem,
}

impl SystemKind {
    /// A kind with sockets, and without dependencies or documented settings.
    pub const fn new(name: &'static str, about: &'static str, read: ReadSystem) -> SystemKind {
        let missing = Vec::new;
        let sections = Vec::new;
        SystemKind {
            name,
            about,
            missing,
            sections,
            transport: Transport::Sockets,
            implied_by: None,
            attach: |_| {},
            read,
        }
    }

    /// Reads `[system]` as one of these kinds, and `[client]` as one of these drivers if the kind
    /// leaves the choice to the plan. Errors are reported to the tables.
    pub fn read(
        kinds: &[SystemKind],
        drivers: &[DriverKind],
        system: &Table<'_>,
        client: Option<&Table<'_>>,
    ) -> Option<System> {
        let keys = system.keys();
        let is_implied = |kind: &&SystemKind| kind.implied_by.is_some_and(|key| keys.contains(&key));
        let implied = kinds.iter().find(is_implied).filter(|_| !keys.contains(&"kind"));
        let names: Vec<(&str, &SystemKind)> = kinds.iter().map(|kind| (kind.name, kind)).collect();
        let Some(kind) = implied.or_else(|| system.choice_needed("kind", &names)) else {
            // Without a system, the client's settings would all be reported as unknown.
            client.inspect(|client| client.give_up());
            return None;
        };
        (kind.read)(system, client, drivers)
    }
}

/// Reads a driver from `[client]`. The flag says that the endpoints are `https://` addresses.
type ReadDriver = fn(&Table<'_>, bool) -> Option<Arc<dyn Driver>>;

/// The registry entry of a driver that a plan can choose for any system that it defines.
pub struct DriverKind {
    /// Its `client.kind`.
    pub name: &'static str,
    /// The reference of its settings.
    pub sections: fn() -> Vec<Section>,
    /// Reads its settings.
    pub read: ReadDriver,
}

impl DriverKind {
    /// A registry entry.
    pub const fn new(name: &'static str, sections: fn() -> Vec<Section>, read: ReadDriver) -> DriverKind {
        DriverKind { name, sections, read }
    }
}

/// The settings of `[system]` that several kinds share.
pub const SYSTEM_SECTION: Section = Section {
    path: "system",
    when: None,
    about: "The system under test.",
    fields: &[
        field("kind", "the name of a system", "required", "which system (`assize list systems`)"),
        field("nodes", "number", "`5`; `3` for etcd, `1` for a command", "how many servers"),
        field(
            "disk",
            "`durable` or `volatile:20ms`",
            "`\"durable\"`",
            "our own systems: whether unsynced writes survive a kill",
        ),
    ],
};
