//! The [`Deployment`] interface: the programs of a system, and how to start and observe them.

use std::any::Any;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Duration;

use base::{ByzantineModes, NodeId, NodeSet, Seed};

use crate::error::RunError;
use crate::init_output::InitOutput;
use crate::layout::{Layout, PortSpec};
use crate::node_call::NodeCall;
use crate::node_start::{NodeProgram, NodeSetup, NodeSpec, StartContext};
use crate::outside::{AllowedHosts, AllowedPaths, OutsideProxy, OutsideStore};
use crate::probe::{LeaderProbe, NodeStatus, Probe, ProbeError, ReadinessProbe};
use crate::restart_policy::RestartPolicy;

/// The name of the port that clients connect to.
pub const CLIENT_PORT: &str = "client";

/// The programs of a system: how they start, when they are ready, and which node leads. The first
/// three methods are required.
///
/// Callers get the capabilities from the [`System`](crate::System), which fills in the defaults.
pub trait Deployment: Send + Sync {
    /// The properties that are the same in every run.
    fn info(&self) -> &DeploymentInfo;

    /// The command that starts or restarts a node.
    fn start_command(&self, node: NodeId, site: &Site) -> NodeSpec;

    /// The probe that shows whether a node is ready.
    fn readiness_probe(&self, node: NodeId, site: &Site) -> Option<ReadinessProbe>;

    // The software.

    /// The programs that run side by side on a node. By default that is the start command, whose
    /// program an upgrade replaces.
    fn programs(&self, node: NodeId, site: &Site, context: &StartContext) -> Vec<NodeProgram> {
        let mut spec = self.start_command(node, site);
        if let Some(bin) = &context.bin {
            spec.program = find_program(bin).unwrap_or_else(|| bin.into());
        }
        vec![NodeProgram::only(spec)]
    }

    /// The required programs and accounts that are not installed.
    fn missing(&self) -> Vec<MissingDependency> {
        Vec::new()
    }

    /// Names and versions of the programs under test.
    fn versions(&self) -> Vec<(String, String)> {
        Vec::new()
    }

    /// The stores that its nodes are configured to use, and that the run does not start.
    fn outside_stores(&self) -> Vec<OutsideStore> {
        Vec::new()
    }

    // The addresses that clients use.

    /// The addresses that clients connect to, by node.
    fn endpoints(&self, site: &Site) -> Vec<SocketAddr> {
        NodeId::all(self.info().serving_nodes()).map(|node| site.address(node, CLIENT_PORT)).collect()
    }

    /// The `host:port` by which requests and certificates name each node.
    fn hosts(&self, site: &Site) -> Vec<String> {
        self.endpoints(site).iter().map(SocketAddr::to_string).collect()
    }

    /// By node, the Unix socket that replaces its endpoint. The list may omit the last nodes.
    fn unix_sockets(&self) -> Vec<Option<PathBuf>> {
        Vec::new()
    }

    // Observing the nodes.

    /// The probe that shows whether a node is the leader; `None` if the system has none.
    fn leader_probe(&self, _node: NodeId, _site: &Site) -> Option<LeaderProbe> {
        None
    }

    /// Sends the readiness probe from the calling thread, by the wall clock.
    ///
    /// # Errors
    /// Why the node is not ready.
    fn poll_ready(&self, node: NodeId, site: &Site) -> Result<(), ProbeError> {
        self.readiness_probe(node, site).ok_or(ProbeError::Undefined)?.run_within(self.info().start_timeout)
    }

    /// Sends the leader probe from the calling thread; `None` if the node does not answer.
    fn poll_status(&self, node: NodeId, site: &Site) -> Option<NodeStatus> {
        self.leader_probe(node, site)?.run()
    }

    /// Examines the nodes' files in the run folder after they have stopped. It may write
    /// `review.json` there (the report's `Review`), which becomes part of the results.
    ///
    /// # Errors
    /// If a file cannot be read or written.
    fn review(&self, _run_folder: &Path) -> std::io::Result<()> {
        Ok(())
    }

    // Capabilities.

    /// How its nodes are set up, joined and stopped, if that takes further steps.
    fn as_lifecycle(&self) -> Option<&dyn Lifecycle> {
        None
    }

    /// The test counters and switches of its nodes, if they have any.
    fn as_instrumented(&self) -> Option<&dyn Instrumentation> {
        None
    }

    /// Its operators' actions and how to read its replicas, if it has either.
    fn as_administered(&self) -> Option<&dyn Administration> {
        None
    }

    /// The system as state machines, for a backend that runs no programs. The deployment and that
    /// backend agree on the type.
    fn state_machines(&self) -> Option<&dyn Any> {
        None
    }

    /// The system as containers, for a backend that runs those. The deployment and that backend
    /// agree on the type.
    fn containers(&self) -> Option<&dyn Any> {
        None
    }

    /// The same for the pods of a Kubernetes cluster.
    fn pods(&self) -> Option<&dyn Any> {
        None
    }
}

/// The capability of a [`Deployment`] whose nodes need more than a start command and a signal.
pub trait Lifecycle {
    /// How to prepare a node's empty data folder.
    fn node_setup(&self, _node: NodeId, _site: &Site) -> NodeSetup {
        NodeSetup::default()
    }

    /// The paths of the files in that [setup](Lifecycle::node_setup).
    fn node_files(&self, _node: NodeId) -> Vec<PathBuf> {
        Vec::new()
    }

    /// A shell command that forms the cluster. It runs beside the clients once all client ports
    /// are open, and is retried until it succeeds.
    fn cluster_init(&self, _site: &Site) -> Option<String> {
        None
    }

    /// A shell command that a node needs after each start, such as one that unseals it. It runs
    /// beside the clients, and is retried until it succeeds.
    fn after_start(&self, _node: NodeId, _site: &Site) -> Option<String> {
        None
    }

    /// A program and its arguments that stop a node gracefully, before the backend's signals.
    fn node_stop(&self, _node: NodeId, _site: &Site) -> Option<(PathBuf, Vec<String>)> {
        None
    }
}

/// The capability of a [`Deployment`] whose nodes have counters and switches for tests.
pub trait Instrumentation {
    /// Reads how often a node has synced its log since it started; `None` if it is not reported.
    fn sync_count(&self, _node: NodeId, _site: &Site) -> Option<u64> {
        None
    }

    /// The request that sets a node's Byzantine modes. Empty modes make it honest again.
    fn byzantine_switch(&self, _node: NodeId, _site: &Site, _modes: ByzantineModes) -> Option<Probe<()>> {
        None
    }
}

/// The capability of a [`Deployment`] whose nodes take calls beside the load.
pub trait Administration {
    /// The names of what an operator may do to a running node without harming its data.
    fn actions(&self) -> Vec<String>;

    /// Those of the actions that one node has.
    fn actions_of(&self, _node: NodeId) -> Vec<String> {
        self.actions()
    }

    /// The call that carries out an action on a node; `None` if that node has no such action.
    fn action(&self, name: &str, node: NodeId, site: &Site) -> Option<NodeCall>;

    /// The call that lets a node join or leave. `None` if the system's own client changes its members, if anything does.
    fn change_member(&self, _step: MemberStep, _site: &Site) -> Option<NodeCall> {
        None
    }

    /// The call that lists a node's own copy of the data, with a key and its value on each line.
    /// `None` if the node is no replica.
    fn read_replica(&self, node: NodeId, site: &Site) -> Option<NodeCall>;

    /// The call that lists the entries which a node has applied, as lines of `INDEX HASH`.
    fn read_replica_log(&self, _node: NodeId, _site: &Site) -> Option<NodeCall> {
        None
    }
}

/// One node joins or leaves the cluster. The step may have been done already.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemberStep {
    /// The node.
    pub node: NodeId,
    /// Whether it joins.
    pub joins: bool,
    /// Another member, which can be asked to make the change.
    pub contact: NodeId,
}

type ProxyWithHosts = (std::sync::Arc<dyn OutsideProxy>, AllowedHosts);

/// The properties of a deployment that do not depend on the backend.
#[derive(Clone, Debug)]
pub struct DeploymentInfo {
    /// Its name in plans and reports.
    pub name: String,
    /// How many servers it has.
    pub nodes: usize,
    /// If its members can change: how many of the first nodes are members at the start. The others run too.
    pub members: Option<usize>,
    /// Whether the backend starts them.
    pub launch: Launch,
    /// The account that nodes run as when root runs assize.
    pub user: Option<String>,
    /// How long a start may take.
    pub start_timeout: Duration,
    /// How long it needs after a heal until every node serves.
    pub settle: Duration,
    /// Whether it has a leader probe. If not, faults do not wait for a leader.
    pub reports_leader: bool,
    /// Whether its nodes can be made Byzantine.
    pub supports_byzantine: bool,
    /// The names of the nodes in plans, folders and reports; empty for `n1`, `n2`, ...
    pub node_names: Vec<String>,
    /// How many of the last nodes serve no clients.
    pub auxiliary_nodes: usize,
    /// The nodes that a fault hits only if it names them, such as an application in front of its
    /// databases.
    pub spared_nodes: Vec<NodeId>,
    /// Whether a fault behind the endpoints counts only if requests reach the node that it breaks.
    /// The backend then records which nodes had no traffic.
    pub requires_traffic: bool,
    /// The roles of its nodes, in order; may be empty.
    pub roles: Vec<Role>,
    /// Whether each node must be ready before the next one starts.
    pub starts_sequentially: bool,
    /// Whether its nodes can be restarted with another binary.
    pub supports_upgrade: bool,
    /// How long each node may take to stop before it is killed; empty if the deployment does not say.
    pub grace_periods: Vec<Duration>,
    /// The Compose services that keep running, also those that are no nodes. Empty if they are unknown.
    pub services: Vec<String>,
    /// Whether it is known to be too small to replace a node. A search then destroys no data.
    pub needs_every_disk: bool,
    /// Whether its review reads the logs of the nodes, which a simulation must then write too.
    pub reviews_logs: bool,
    /// The outside hosts that its nodes may reach.
    pub allowed_hosts: AllowedHosts,
    /// The files and sockets of this machine that its nodes may use.
    pub allowed_paths: AllowedPaths,
    /// The file of `system.outside_ca`.
    pub outside_authority: Option<PathBuf>,
    /// The files of `system.stand_ins`.
    pub stand_in_files: Vec<String>,
    /// What takes the calls to outside hosts, once somebody has set it. All copies share it.
    pub outside_proxy: std::sync::Arc<std::sync::OnceLock<std::sync::Arc<dyn OutsideProxy>>>,
    /// What its [`cluster_init`](Lifecycle::cluster_init) has printed for the templates.
    pub init_output: InitOutput,
    /// What `{build}` stands for, once the plan's `[build]` is made. All copies share it.
    pub build_folder: std::sync::Arc<std::sync::OnceLock<PathBuf>>,
}

impl DeploymentInfo {
    /// A system without a leader that starts within 20 s and settles within 1 s.
    pub fn new(name: &str, nodes: usize, launch: Launch) -> DeploymentInfo {
        DeploymentInfo {
            name: name.to_string(),
            nodes,
            members: None,
            launch,
            user: None,
            start_timeout: Duration::from_secs(20),
            settle: Duration::from_secs(1),
            reports_leader: false,
            supports_byzantine: false,
            node_names: Vec::new(),
            auxiliary_nodes: 0,
            spared_nodes: Vec::new(),
            requires_traffic: false,
            roles: Vec::new(),
            starts_sequentially: false,
            supports_upgrade: false,
            grace_periods: Vec::new(),
            services: Vec::new(),
            needs_every_disk: false,
            reviews_logs: false,
            allowed_hosts: AllowedHosts::default(),
            allowed_paths: AllowedPaths::default(),
            outside_authority: None,
            stand_in_files: Vec::new(),
            outside_proxy: Default::default(),
            init_output: InitOutput::default(),
            build_folder: Default::default(),
        }
    }

    /// The placeholder `{build}` with its value, if the plan has a build.
    pub fn build_placeholder(&self) -> Option<(&'static str, String)> {
        Some(("{build}", self.build_folder.get()?.display().to_string()))
    }

    /// Reads the settings of `[system]` about what lies outside the run. Errors are reported to the table.
    pub fn read_outside(&mut self, system: &plan::Table<'_>) {
        self.allowed_hosts = AllowedHosts::from_plan(system);
        self.allowed_paths = AllowedPaths::from_plan(system);
        self.outside_authority = system.get::<String>("outside_ca").map(PathBuf::from);
        self.stand_in_files = system.get("stand_ins").unwrap_or_default();
    }

    /// What takes the calls to outside hosts, with those hosts. A stand-in counts only if it has any.
    ///
    /// # Errors
    /// If its recording cannot be read.
    pub fn outside_proxy(&self) -> Result<Option<ProxyWithHosts>, RunError> {
        let Some(proxy) = self.outside_proxy.get() else { return Ok(None) };
        let hosts = proxy.hosts().map_err(RunError::Unavailable)?;
        Ok((proxy.as_stand_in().is_none() || !hosts.is_empty()).then(|| (proxy.clone(), hosts)))
    }

    /// How many nodes are members at the start. They are the first ones.
    pub fn first_members(&self) -> usize {
        self.members.unwrap_or(self.nodes)
    }

    /// Reads `members` of `[system]`, once the number of nodes is known. Errors are reported to the table.
    pub fn read_members(&mut self, system: &plan::Table<'_>) {
        self.members = system.get("members");
        if self.members.is_some_and(|members| !(1..=self.nodes).contains(&members)) {
            let help = format!("write 1 to {}, or raise `system.nodes`", self.nodes);
            system.error("members", "`system.members` does not fit the number of nodes", help);
            self.members = None;
        } else if self.members.is_some() && self.nodes > NodeSet::LIMIT {
            let message = format!("members can change among at most {} nodes", NodeSet::LIMIT);
            system.error("members", message, "take it out, or lower `system.nodes`");
            self.members = None;
        }
    }

    /// How many nodes clients send to. They are the first ones.
    pub fn serving_nodes(&self) -> usize {
        self.nodes - self.auxiliary_nodes
    }

    /// What faults can name. The replicas `db-1` and `db-2` form the role `db`.
    pub fn topology(&self) -> fault::Topology {
        let mut topology = fault::Topology::new(self.nodes);
        topology.spared.clone_from(&self.spared_nodes);
        for node in NodeId::all(self.nodes) {
            let replica = self.node_names.get(node.index()).and_then(|name| name.rsplit_once('-'));
            let service = replica.filter(|(_, number)| number.parse::<u8>().is_ok()).map(|(service, _)| service);
            if let Some(role) = self.role_of(node).map(|role| &*role.name).filter(|it| !it.is_empty()).or(service) {
                topology.roles.entry(role.into()).or_default().push(node);
            }
        }
        topology
    }

    /// When a node of commands is started again. Containers have their own policies.
    pub fn restart_policy(&self, node: NodeId) -> RestartPolicy {
        self.role_of(node).map(|role| role.restart).unwrap_or_default()
    }

    /// The role of a node, if the system has roles.
    pub fn role_of(&self, node: NodeId) -> Option<&Role> {
        self.roles.iter().find(|role| role.nodes.contains(&node.index()))
    }
}

/// A group of consecutive nodes that are set up alike.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Role {
    /// Its name in templates; empty in a cluster without roles.
    pub name: String,
    /// The indexes of its nodes.
    pub nodes: Range<usize>,
    /// The values of `{vars.NAME}` on these nodes.
    pub vars: BTreeMap<String, String>,
    /// When they are started again after they have ended by themselves.
    pub restart: RestartPolicy,
}

/// Whether a run starts the nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Launch {
    /// The backend starts them as processes.
    Processes {
        /// The ports each node listens on; clients use the one named [`CLIENT_PORT`].
        ports: Vec<PortSpec>,
        /// The nodes send `proto::wire` frames to each other, so links can run through relays.
        relayed: bool,
    },
    /// They run already at these addresses, and no fault can reach their processes or links.
    Attached(Vec<SocketAddr>),
}

/// The addresses and folders that a backend has given to one run.
#[derive(Clone, Debug)]
pub struct Site {
    /// Addresses of nodes and links.
    pub layout: Layout,
    /// The run folder as the nodes see it; each has `nodes/n1/` in it.
    pub folder: PathBuf,
    /// The prefix of every key, which isolates runs against the same cluster.
    pub prefix: String,
    /// The run's seed.
    pub seed: Seed,
}

impl Site {
    /// Where a node listens, by the name of the port.
    ///
    /// # Panics
    /// If the layout was made without this port: a bug in the system's description.
    pub fn address(&self, node: NodeId, port: &str) -> SocketAddr {
        self.layout.address(node, port).unwrap_or_else(|| panic!("{node} has no port `{port}`"))
    }

    /// The folder of a node's data and log.
    pub fn node_folder(&self, node: NodeId) -> PathBuf {
        self.folder.join("nodes").join(node.to_string())
    }
}

/// A program, account or permission that a system needs and this machine lacks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MissingDependency {
    /// What is missing: "program `etcd`".
    pub what: String,
    /// A hint: "install it with `apt-get install etcd-server`".
    pub hint: String,
}

impl MissingDependency {
    /// The program that `system.bin` names, unless it exists.
    pub fn for_bin(bin: &str) -> Option<MissingDependency> {
        find_program(bin).is_none().then(|| MissingDependency {
            what: format!("the program `{bin}` of `system.bin`"),
            hint: "build it, or name another; a path counts from the current folder, or from the plan's".into(),
        })
    }
}

/// Finds a program in `PATH`, or where Debian puts daemons.
pub fn find_program(name: &str) -> Option<PathBuf> {
    if name.contains('/') {
        return Some(PathBuf::from(name)).filter(|path| path.exists());
    }
    let path = std::env::var_os("PATH").unwrap_or_default();
    let folders = std::env::split_paths(&path).chain([Path::new("/usr/sbin").into(), Path::new("/sbin").into()]);
    folders.map(|folder| folder.join(name)).find(|file| file.is_file())
}
