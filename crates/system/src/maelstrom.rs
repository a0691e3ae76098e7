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
//! They have no sockets: whoever runs them carries their messages ([`Speech`] says how), and is the
//! services that they may ask (`lin-kv`, ...).

use std::path::PathBuf;
use std::time::Duration;

use base::NodeId;
use history::Function;
use plan::reference::{Section, field};
use plan::{Share, Table};
use proto::client::Client;
use testbed::NodeSpec;

use crate::contract::{Deployment, Missing, Site, System, node_spec};

mod calls;
mod client;
mod program;
mod topology;

pub use calls::Dialect;
pub use topology::Topology;

/// How messages of nodes travel that have no sockets.
#[derive(Clone, Debug, PartialEq)]
pub struct Speech {
    /// What is asked.
    pub dialect: Dialect,
    /// How long a message takes between two nodes, or to a service, on average.
    pub latency: Duration,
    /// How much that varies.
    pub spread: Spread,
    /// What the nodes are called.
    pub names: Vec<String>,
    /// Whether reports and folders call them so, too.
    pub is_named: bool,
    /// The neighbours of each node, by its place, if the workload tells them.
    pub neighbours: Option<Vec<Vec<usize>>>,
}

/// What is required of such nodes beside the workload's model, and what is printed while they run.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct MaelstromSettings {
    /// The share of requests that must succeed, from 0 to 1.
    pub availability: Option<f64>,
    /// Print what nodes write to standard error.
    pub log_stderr: bool,
    /// Print every message that is sent.
    pub log_net_send: bool,
    /// Print every message that arrives.
    pub log_net_recv: bool,
}

/// How latencies are distributed around their mean.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Spread {
    /// All are equal.
    #[default]
    Constant,
    /// Between nothing and twice the mean.
    Uniform,
    /// Exponentially: most are short, and some very long.
    Exponential,
}

impl Spread {
    /// The names in plans, and Maelstrom's.
    pub const NAMES: &[(&str, Spread)] =
        &[("constant", Spread::Constant), ("uniform", Spread::Uniform), ("exponential", Spread::Exponential)];
}

/// What `system.kind = "maelstrom"` takes.
pub(crate) const SECTION: Section = Section {
    path: "system",
    when: Some(("kind", "maelstrom")),
    about: "Nodes that speak Maelstrom's protocol ([more](../guides/maelstrom.md)): in virtual time, or with `testbed = \"loopback\"` by this machine's clock.",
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

/// Such nodes.
pub struct Maelstrom {
    nodes: usize,
    bin: PathBuf,
    args: Vec<String>,
    speech: Speech,
    settings: MaelstromSettings,
}

impl Maelstrom {
    /// Reads `[system]`.
    pub fn from_plan(system: &Table<'_>) -> Option<Box<dyn System>> {
        // Everything is read before anything is given up, so that all that is wrong is told.
        let names = system.or("names", Vec::new());
        let nodes = system.or("nodes", if names.is_empty() { 5 } else { names.len() });
        let bin: Option<String> = system.need("bin");
        let args = system.or("args", Vec::new());
        let dialect = system.choice_needed("workload", Dialect::NAMES);
        let latency = system.or("latency", Duration::ZERO);
        let spread = system.choice_or("latency_dist", Spread::NAMES, "constant");
        let topology = system.choice_or("topology", Topology::NAMES, "grid");
        let settings = MaelstromSettings {
            availability: system.get::<Share>("availability").map(|share| share.0),
            log_stderr: system.or("log_stderr", false),
            log_net_send: system.or("log_net_send", false),
            log_net_recv: system.or("log_net_recv", false),
        };
        let (bin, dialect) = (PathBuf::from(bin?), dialect?);
        let neighbours = (dialect == Dialect::Broadcast).then(|| topology.neighbours(nodes));
        let first = system.or("first", 1);
        if first > 1 {
            system.error("first", "the first node is called n0 or n1", "write 0 or 1");
            return None;
        }
        let is_named = !names.is_empty();
        let names = if is_named { names } else { (first..first + nodes).map(|number| format!("n{number}")).collect() };
        if let Err((message, help)) = check_names(&names, nodes) {
            system.error("names", message, help);
            return None;
        }
        let speech = Speech { dialect, latency, spread, names, is_named, neighbours };
        Some(Box::new(Maelstrom { nodes, bin, args, speech, settings }))
    }
}

/// Messages find nodes by their names, and folders are called after them.
fn check_names(names: &[String], nodes: usize) -> Result<(), (String, &'static str)> {
    if names.len() != nodes {
        return Err((format!("{} names for {nodes} nodes", names.len()), "name each node once"));
    }
    if let Some(name) = names.iter().enumerate().find_map(|(place, name)| names[..place].contains(name).then_some(name))
    {
        return Err((format!("two nodes are called `{name}`"), "name each node once"));
    }
    let is_client = |name: &str| name.strip_prefix('c').is_some_and(|rest| rest.parse::<u32>().is_ok());
    let is_plain = |name: &str| {
        name.starts_with(|first: char| first.is_ascii_alphanumeric())
            && name.chars().all(|letter| letter.is_ascii_alphanumeric() || "-_.".contains(letter))
    };
    let taken = |name: &str| is_client(name) || SERVICES.contains(&name);
    match names.iter().find(|name| !is_plain(name) || taken(name)) {
        Some(name) => Err((
            format!("`{name}` is no name for a node"),
            "choose letters and digits; `c1` and the like are clients, and `lin-kv` and the like are services",
        )),
        None => Ok(()),
    }
}

/// The services that nodes may ask.
const SERVICES: [&str; 4] = ["lin-kv", "seq-kv", "lww-kv", "lin-tso"];

impl System for Maelstrom {
    fn name(&self) -> &str {
        "maelstrom"
    }

    fn nodes(&self) -> usize {
        self.nodes
    }

    fn deployment(&self) -> Deployment {
        Deployment::Processes { ports: Vec::new(), relayed: false }
    }

    fn missing(&self) -> Vec<Missing> {
        program::missing(&self.bin).into_iter().collect()
    }

    fn spec(&self, node: NodeId, site: &Site) -> NodeSpec {
        let folder = site.node_folder(node);
        let (program, args) = program::command(&self.bin, &self.args);
        NodeSpec { dir: folder.join("data"), ..node_spec(program, args, &folder) }
    }

    fn ready(&self, _node: NodeId, _site: &Site) -> Result<(), String> {
        Err("these nodes have no sockets, and are not asked here".into())
    }

    fn settle(&self) -> Duration {
        Duration::from_secs(10)
    }

    fn functions(&self) -> Vec<Function> {
        self.speech.dialect.functions().to_vec()
    }

    fn client(&self, group: u32, _site: &Site) -> Box<dyn Client> {
        Box::new(client::LineClient::new(self.speech.dialect, group))
    }

    fn endpoints(&self, _site: &Site) -> Vec<std::net::SocketAddr> {
        // Nobody dials them, but each has a place.
        NodeId::all(self.nodes).map(|_| ([0, 0, 0, 0], 0).into()).collect()
    }

    fn speech(&self) -> Option<&Speech> {
        Some(&self.speech)
    }

    fn maelstrom_settings(&self) -> MaelstromSettings {
        self.settings
    }
}
