//! The protocol between the controller and a host. Requests and replies are JSON, and are matched
//! by an id. Both ends are the same binary, so the protocol has no versions.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use sut::{NodeProgram, NodeSpec};
use testbed::{Controller, Exit, NodeLimit};

/// The message kind for a chunk of a file (`transfer`).
pub(crate) const FILE: u8 = 3;

/// The index of a node.
pub(crate) type NodeIndex = u16;

/// A request to a host.
#[derive(Serialize, Deserialize)]
pub(crate) enum Request {
    /// Describes the host. Replies with [`HostFacts`].
    Describe,
    /// Replies with [`HostCheck`]. Sent after the plan's files and before the requests below.
    Check(HostPlan),
    /// Prepares the network faults.
    PrepareLinks { places: Vec<NodePlace>, has_delay: bool },
    /// Replaces the rules of these links.
    SetLinks(Vec<LinkSetting>),
    /// Resets the connections of the links whose rules with `reset_on_heal` have ended.
    ResetHealedLinks,
    /// Reads the link counters. Replies with a list of [`LinkCount`].
    CountLinks,
    /// Creates a node's folders and files, and starts its setup command.
    SetUp { node: NodeIndex, folders: Vec<String>, files: Vec<(PathBuf, String)>, command: Option<Program> },
    /// Acts on a node's processes. Replies with the evidence: whether it holds, and its text.
    Control(NodeIndex, ProcessAction),
    /// Lowers a limit of a node. Replies with a description of the new limit.
    BeginLimit { fault: u32, node: NodeIndex, limit: NodeLimit },
    /// Restores it. Replies with [`testbed::PressureCounters`].
    EndLimit { fault: u32, node: NodeIndex },
    /// Replies with the node's [`NodeState`].
    Inspect(NodeIndex),
    /// Samples resource usage. Replies with a list of [`NodeUsage`].
    Measure,
    /// Runs a shell command. Replies with a [`CommandResult`].
    Run { line: String, limit: Duration },
    /// Sends the new contents of the nodes' folders.
    Fetch(FetchScope),
    /// Stops the nodes with signals.
    Stop,
}

#[derive(Serialize, Deserialize)]
pub(crate) enum ProcessAction {
    Start(Vec<Program>),
    Kill,
    Pause,
    Resume,
    Terminate,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum FetchScope {
    Logs,
    AllButData,
    All,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct HostFacts {
    /// The run's temporary folder.
    pub folder: PathBuf,
    pub free_bytes: u64,
    pub is_in_memory: bool,
    /// The addresses of the ssh connection: the client's and the host's.
    pub connection: Option<(IpAddr, IpAddr)>,
}

/// The parts of the plan that a host needs.
#[derive(Serialize, Deserialize)]
pub(crate) struct HostPlan {
    /// The section `[system]`.
    pub system: String,
    /// The values of its `{env.NAME}`.
    pub env: Vec<(String, String)>,
    /// Where commands run.
    pub current_folder: PathBuf,
    pub nodes: Vec<NodeIndex>,
    pub address: IpAddr,
    /// The addresses of all hosts.
    pub peers: Vec<IpAddr>,
    pub has_link_faults: bool,
    /// The controllers that the faults need.
    pub controllers: BTreeSet<Controller>,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct HostCheck {
    /// A sentence for each dependency that the host lacks.
    pub missing: Vec<String>,
    pub versions: Vec<(String, String)>,
    pub notes: Vec<String>,
    /// The ports of each of its nodes, by name.
    pub ports: Vec<BTreeMap<String, u16>>,
    /// The source addresses of its packets to the other hosts.
    pub sources: Vec<IpAddr>,
    /// Why it cannot drop packets, and a hint.
    pub no_filter: Option<(String, String)>,
    /// Why it cannot delay packets, and a hint.
    pub no_delay: Option<(String, String)>,
    /// Why it cannot limit its nodes, for each controller that it lacks.
    pub no_limits: BTreeMap<Controller, String>,
}

/// The addresses and ports that identify a node's packets.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct NodePlace {
    pub address: IpAddr,
    pub sources: Vec<IpAddr>,
    pub ports: Vec<u16>,
    /// Whether other nodes or clients have the same address.
    pub is_shared: bool,
}

/// A [`fault::LinkRule`] and its link.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct LinkSetting {
    pub link: (NodeIndex, NodeIndex),
    /// 1 for a cut.
    pub loss: f64,
    pub delay: Duration,
    pub jitter: Duration,
    pub reset_on_heal: bool,
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct LinkCount {
    pub link: (NodeIndex, NodeIndex),
    pub dropped: u64,
    pub dropped_bytes: u64,
    pub delayed: u64,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct NodeState {
    pub is_running: bool,
    /// How its first process ended.
    pub exit: Option<Exit>,
    /// A program that has ended on a node with several.
    pub ended_program: Option<(String, Exit)>,
    pub cpu: Duration,
}

/// A [`testbed::Footprint`], and the size of the node's data.
#[derive(Serialize, Deserialize)]
pub(crate) struct NodeUsage {
    pub node: NodeIndex,
    pub starts: u32,
    pub memory: Option<u64>,
    pub files: Option<u64>,
    pub threads: u64,
    pub cpu: Duration,
    pub disk: Option<u64>,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct CommandResult {
    /// `None` if it was killed at its limit.
    pub exit: Option<Exit>,
    /// The end of its output.
    pub output: String,
}

/// A [`NodeProgram`]. It runs in the host's copy of the current folder.
#[derive(Serialize, Deserialize)]
pub(crate) struct Program {
    pub name: Option<String>,
    /// `None` for assize itself.
    pub program: Option<PathBuf>,
    pub args: Vec<String>,
    pub env: Vec<(String, String)>,
    pub log: PathBuf,
}

impl Program {
    /// The program on this host, with `env` before its own variables.
    pub fn into_local(self, env: &[(String, String)]) -> std::io::Result<NodeProgram> {
        let program = self.program.map_or_else(std::env::current_exe, Ok)?;
        let env = [env, &self.env].concat();
        let dir = std::env::current_dir()?;
        let mut local = NodeProgram::only(NodeSpec { program, args: self.args, env, dir, log: self.log });
        local.name = self.name;
        Ok(local)
    }
}
