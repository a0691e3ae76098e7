//! Nodes that speak Maelstrom's protocol: programs in any language that read and write lines of
//! JSON on their standard input and output.
//!
//! ```toml
//! [system]
//! kind = "maelstrom"
//! workload = "broadcast"
//! bin = "./node"
//! nodes = 5
//! latency = "100ms"
//! ```
//!
//! They have no sockets. The message router carries their messages, checks them against the
//! protocol, and provides the services that they may call (`lin-kv`, ...).

#![forbid(unsafe_code)]

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use base::Problem;
use base::{NodeId, Seed, Time};
use history::Function;
use plan::reference::{Section, field};
use plan::{Share, Table};
use proto::client::Client;
use sut::{
    Deployment, DeploymentInfo, Driver, DriverProperties, Launch, LogSettings, MessageRecord, MessageRouter,
    MessageTrace, MissingDependency, NodeSpec, ReadinessProbe, SentOperation, Servers, Site, StdioProtocol, System,
    SystemKind, Transport,
};

mod client;
pub mod nemesis;
mod program;
mod router;
mod settings;
mod topology;
mod trace;
mod workload;

pub use settings::{LatencyDistribution, NetworkSettings};
pub use topology::Topology;
pub use workload::MaelstromWorkload;

/// The registry entry.
pub const SYSTEM: SystemKind = {
    let about = "nodes in any language that speak Maelstrom's protocol";
    let mut kind = SystemKind::new("maelstrom", about, |system, _, _| Maelstrom::from_plan(system));
    kind.sections = || vec![SECTION];
    kind.transport = Transport::Stdio;
    kind
};

/// The reference of the settings of `system.kind = "maelstrom"`.
const SECTION: Section = Section {
    path: "system",
    when: Some(("kind", "maelstrom")),
    about: "Nodes that speak Maelstrom's protocol ([more](../guides/simulation.md#maelstrom)): in virtual time, or with `testbed = \"loopback\"` by this machine's clock.",
    fields: &[
        field("bin", "a program", "required", "the node: it reads and writes lines of JSON"),
        field("args", "list of texts", "none", "its arguments"),
        field(
            "workload",
            "the name of a workload of Maelstrom",
            "required",
            "what the nodes serve: `broadcast`, `g-set`, ...",
        ),
        field("latency", "duration", "`\"0ms\"`", "how long a message takes between two nodes, on average"),
        field("latency_dist", "`constant`, `uniform` or `exponential`", "`\"constant\"`", "how much that varies"),
        field("names", "list of texts", "n1, n2, ...", "what the nodes are called, there and in reports"),
        field(
            "first",
            "0 or 1",
            "`1`",
            "without `names`, the number of the first node: whether they are called n0, n1, ... or n1, n2, ...; reports count from n1",
        ),
        field(
            "topology",
            "`grid`, `line`, `total`, `tree`, `tree2`, `tree3` or `tree4`",
            "`\"grid\"`",
            "of `broadcast`: which nodes are neighbours",
        ),
        field("availability", "share", "none", "at least this share of the requests that are sent succeeds"),
        field("log_stderr", "true or false", "`false`", "print what nodes write to standard error"),
        field("log_net_send", "true or false", "`false`", "print every message that is sent"),
        field("log_net_recv", "true or false", "`false`", "print every message that arrives"),
    ],
};

/// The deployment: one program, started once for each node.
struct Maelstrom {
    info: DeploymentInfo,
    bin: PathBuf,
    args: Vec<String>,
}

impl Maelstrom {
    fn from_plan(system: &Table<'_>) -> Option<System> {
        // Reads every setting before it gives up, so that all errors are reported at once.
        let names = system.or("names", Vec::new());
        let nodes = system.or("nodes", if names.is_empty() { 5 } else { names.len() });
        let bin: Option<String> = system.need("bin");
        let args = system.or("args", Vec::new());
        let workload = system.choice_needed("workload", MaelstromWorkload::NAMES);
        let latency = system.or_declared::<Duration>(SECTION.fields, "latency");
        let spread = system.choice_or_declared(SECTION.fields, "latency_dist", LatencyDistribution::NAMES);
        let topology = system.choice_or_declared(SECTION.fields, "topology", Topology::NAMES);
        let availability = system.get::<Share>("availability").map(|share| share.0);
        let log = LogSettings {
            stderr: system.or_declared(SECTION.fields, "log_stderr"),
            sent: system.or_declared(SECTION.fields, "log_net_send"),
            received: system.or_declared(SECTION.fields, "log_net_recv"),
        };
        let bin = PathBuf::from(bin?);
        let workload = workload?;
        let neighbours = (workload == MaelstromWorkload::Broadcast).then(|| topology.neighbours(nodes));
        let first = system.or_declared::<usize>(SECTION.fields, "first");
        if first > 1 {
            system.error("first", "the first node is called n0 or n1", "write 0 or 1");
            return None;
        }
        let is_named = !names.is_empty();
        let names = if is_named { names } else { (first..first + nodes).map(|number| format!("n{number}")).collect() };
        if let Err(problem) = check_names(&names, nodes) {
            system.problem("names", problem);
            return None;
        }
        let mut info = DeploymentInfo::new("maelstrom", nodes, Launch::Processes { ports: Vec::new(), relayed: false });
        info.settle = Duration::from_secs(10);
        info.node_names = if is_named { names.clone() } else { Vec::new() };
        let network = NetworkSettings { dialect: workload, latency, spread, names, is_named, neighbours };
        Some(System::new(
            Arc::new(Maelstrom { info, bin, args }),
            Arc::new(MaelstromDriver { network, availability, log }),
        ))
    }
}

/// Validates node names, which address messages and name folders.
fn check_names(names: &[String], nodes: usize) -> Result<(), Problem> {
    if names.len() != nodes {
        return Err(Problem::new(format!("{} names for {nodes} nodes", names.len()), "name each node once"));
    }
    if let Some(name) = names.iter().enumerate().find_map(|(index, name)| names[..index].contains(name).then_some(name))
    {
        return Err(Problem::new(format!("two nodes are called `{name}`"), "name each node once"));
    }
    let is_client = |name: &str| name.strip_prefix('c').is_some_and(|rest| rest.parse::<u32>().is_ok());
    let is_plain = |name: &str| {
        name.starts_with(|first: char| first.is_ascii_alphanumeric())
            && name.chars().all(|letter| letter.is_ascii_alphanumeric() || "-_.".contains(letter))
    };
    let taken = |name: &str| is_client(name) || SERVICES.contains(&name);
    match names.iter().find(|name| !is_plain(name) || taken(name)) {
        Some(name) => Err(Problem::new(
            format!("`{name}` is no name for a node"),
            "choose letters and digits; `c1` and the like are clients, and `lin-kv` and the like are services",
        )),
        None => Ok(()),
    }
}

/// The services that nodes may call.
const SERVICES: [&str; 4] = ["lin-kv", "seq-kv", "lww-kv", "lin-tso"];

impl Deployment for Maelstrom {
    fn info(&self) -> &DeploymentInfo {
        &self.info
    }

    fn missing(&self) -> Vec<MissingDependency> {
        program::missing(&self.bin).into_iter().collect()
    }

    fn start_command(&self, node: NodeId, site: &Site) -> NodeSpec {
        let folder = site.node_folder(node);
        let (program, args) = program::command(&self.bin, &self.args);
        NodeSpec { dir: folder.join("data"), ..NodeSpec::new(program, args, &folder) }
    }

    /// No probe: the router considers a node ready once it has answered `init`.
    fn readiness_probe(&self, _node: NodeId, _site: &Site) -> Option<ReadinessProbe> {
        None
    }

    /// Placeholders: the nodes have no sockets, but the load engine counts nodes by their
    /// endpoints.
    fn endpoints(&self, _site: &Site) -> Vec<std::net::SocketAddr> {
        vec![([0, 0, 0, 0], 0).into(); self.info.nodes]
    }
}

/// The driver: clients and network for one Maelstrom workload.
pub struct MaelstromDriver {
    /// The workload, and how messages travel.
    pub network: NetworkSettings,
    /// The share of requests that must succeed.
    availability: Option<f64>,
    log: LogSettings,
}

impl MaelstromDriver {
    /// A driver that requires no availability and prints nothing.
    pub fn new(network: NetworkSettings) -> MaelstromDriver {
        MaelstromDriver { network, availability: None, log: LogSettings::default() }
    }
}

impl Driver for MaelstromDriver {
    fn client(&self, group: u32, _servers: &Servers<'_>) -> Box<dyn Client> {
        Box::new(client::MaelstromClient::new(self.network.dialect, group))
    }

    fn functions(&self) -> Vec<Function> {
        self.network.dialect.functions().to_vec()
    }

    fn stdio_protocol(&self) -> Option<&dyn StdioProtocol> {
        Some(self)
    }

    fn properties(&self) -> DriverProperties {
        DriverProperties {
            only_workload: Some((self.network.dialect.workload(), self.network.dialect.name())),
            bare_values_hint: Some("take it out: the values of Maelstrom's workloads are numbers"),
            // As in Maelstrom, a client stays with its node.
            default_target: Some("fixed"),
            ..DriverProperties::default()
        }
    }
}

impl StdioProtocol for MaelstromDriver {
    fn router(&self, timeout: Duration, seed: Seed) -> Box<dyn MessageRouter> {
        Box::new(router::MaelstromRouter::new(&self.network, self.availability, timeout, seed))
    }

    fn latency(&self) -> Duration {
        self.network.latency
    }

    fn log_settings(&self) -> LogSettings {
        self.log
    }

    fn trace(&self, log: &[MessageRecord], operations: &[SentOperation], start: Time) -> MessageTrace {
        trace::choose(log, operations, start.nanos())
    }
}
