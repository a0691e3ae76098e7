//! Evidence that a fault took effect: process states read back from the kernel, and traffic counted
//! on links.

use std::fmt;
use std::process::ExitStatus;

use base::NodeId;
use serde::{Deserialize, Serialize};
use sut::LinkCounters;

/// Proof that an action took effect, read back afterwards. A fault without evidence makes the
/// verdict `unknown`.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(tag = "evidence", rename_all = "kebab-case")]
pub enum Evidence {
    /// A process runs.
    Started {
        /// The node.
        node: NodeNumber,
        /// Its first process.
        pid: u32,
    },
    /// SIGKILL was sent and every process of the node is gone from /proc.
    Killed {
        /// The node.
        node: NodeNumber,
        /// The processes that were killed; none if the node had already exited.
        pids: Vec<u32>,
        /// How the node's first process ended.
        exit: Option<Exit>,
    },
    /// SIGTERM was sent, and SIGKILL to the processes that remained after the grace period.
    Stopped {
        /// The node.
        node: NodeNumber,
        /// How the node's first process ended.
        exit: Option<Exit>,
        /// Whether SIGKILL was needed.
        forced: bool,
    },
    /// SIGSTOP was sent: the state letters of every process, read from /proc/PID/stat afterwards.
    Paused {
        /// The node.
        node: NodeNumber,
        /// Process and state letter; `T` is stopped.
        states: Vec<(u32, char)>,
    },
    /// SIGCONT was sent: the state letters afterwards.
    Resumed {
        /// The node.
        node: NodeNumber,
        /// Process and state letter; anything but `T` runs again.
        states: Vec<(u32, char)>,
    },
    /// A rule was set on a link. Its effect on traffic is known only when it ends.
    RuleSet {
        /// The sending node.
        from: NodeNumber,
        /// The receiving node.
        to: NodeNumber,
        /// The rule, in words.
        rule: String,
    },
    /// A rule was replaced or healed. Carries its effect on traffic.
    RuleEnded {
        /// The sending node.
        from: NodeNumber,
        /// The receiving node.
        to: NodeNumber,
        /// The rule, in words.
        rule: String,
        /// Counted while it was in force.
        during: LinkCounters,
    },
}

impl Evidence {
    /// Whether the change is proven to have had its effect.
    pub fn holds(&self) -> bool {
        match self {
            Evidence::Started { .. } | Evidence::Stopped { .. } | Evidence::RuleSet { .. } => true,
            Evidence::Killed { pids, .. } => !pids.is_empty(),
            Evidence::Paused { states, .. } => !states.is_empty() && states.iter().all(|(_, state)| *state == 'T'),
            Evidence::Resumed { states, .. } => !states.is_empty() && states.iter().all(|(_, state)| *state != 'T'),
            Evidence::RuleEnded { during, .. } => during.touched() > 0,
        }
    }
}

impl fmt::Display for Evidence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Evidence::Started { node, pid } => write!(f, "{node} runs as process {pid}"),
            Evidence::Killed { node, pids, exit } if pids.is_empty() => {
                write!(f, "{node} was not running{}", exit_suffix(exit))
            }
            Evidence::Killed { node, pids, exit } => {
                write!(f, "{node} is gone: {} killed{}", processes(pids), exit_suffix(exit))
            }
            Evidence::Stopped { node, exit, forced } => {
                write!(f, "{node} stopped{}{}", if *forced { " by force" } else { "" }, exit_suffix(exit))
            }
            Evidence::Paused { node, states } => write!(f, "{node} paused: {}", describe_states(states)),
            Evidence::Resumed { node, states } => write!(f, "{node} resumed: {}", describe_states(states)),
            Evidence::RuleSet { from, to, rule } => write!(f, "{from} → {to}: {rule}"),
            Evidence::RuleEnded { from, to, rule, during } => write!(f, "{from} → {to}: {rule} ended: {during}"),
        }
    }
}

/// A node in evidence: shown and written as `n1`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct NodeNumber(pub NodeId);

impl From<NodeId> for NodeNumber {
    fn from(node: NodeId) -> Self {
        NodeNumber(node)
    }
}

impl fmt::Display for NodeNumber {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl Serialize for NodeNumber {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&self.0)
    }
}

/// How a process ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Exit {
    /// The exit code.
    Code(i32),
    /// The signal that killed the process.
    Signal(i32),
}

impl From<ExitStatus> for Exit {
    fn from(status: ExitStatus) -> Self {
        use std::os::unix::process::ExitStatusExt;
        match (status.code(), status.signal()) {
            (Some(code), _) => Exit::Code(code),
            (None, signal) => Exit::Signal(signal.unwrap_or(0)),
        }
    }
}

impl fmt::Display for Exit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Exit::Code(code) => write!(f, "exit code {code}"),
            Exit::Signal(signal) => write!(f, "signal {signal}"),
        }
    }
}

fn processes(pids: &[u32]) -> String {
    match pids {
        [pid] => format!("process {pid}"),
        _ => format!("{} processes", pids.len()),
    }
}

fn exit_suffix(exit: &Option<Exit>) -> String {
    exit.map_or(String::new(), |exit| format!(" ({exit})"))
}

fn describe_states(states: &[(u32, char)]) -> String {
    let words: Vec<String> = states.iter().map(|(pid, state)| format!("process {pid} in state {state}")).collect();
    if words.is_empty() { "no process".to_string() } else { words.join(", ") }
}
