//! What a diagnosis says, as plain data: a part of `results.json`. Times are seconds.

use serde::{Deserialize, Serialize};

use crate::wording::quoted;

/// Where the time of a load goes. Unless they say otherwise, figures are means at heavy load.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Diagnosis {
    /// `None` while the system keeps up.
    pub bottleneck: Option<Bottleneck>,
    /// The requests offered a second at light load, if there was any.
    pub light_rate: Option<f64>,
    /// The same at heavy load.
    pub heavy_rate: f64,
    /// The nodes whose processes could be seen.
    pub nodes: Vec<NodeLoad>,
    /// Who calls whom, the most time first.
    pub links: Vec<LinkLoad>,
    /// The calls on those links, the most time first.
    pub calls: Vec<CallLoad>,
    /// The calls of each kind of request.
    pub requests: Vec<RequestCalls>,
    /// What was not seen, and why.
    pub notes: Vec<String>,
}

impl Diagnosis {
    /// Whether it says nothing.
    pub fn is_empty(&self) -> bool {
        *self == Diagnosis::default()
    }
}

/// What limits a load. In its sentences, backticks enclose the user's names.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Bottleneck {
    /// The resource.
    pub kind: BottleneckKind,
    /// The node that has it.
    pub node: Option<String>,
    /// The call that fills it.
    pub call: Option<String>,
    /// Whether the measurements also allow other explanations.
    pub is_weak: bool,
    /// A sentence on what is full.
    pub limit: String,
    /// A sentence on what fills it.
    pub cause: String,
    /// A sentence on what is usually done about it; empty if the cause is not known.
    pub remedy: String,
    /// The measurements behind them.
    pub figures: Vec<String>,
    /// For a busy process, the command of a profiler.
    pub profiler: Option<String>,
}

impl Bottleneck {
    /// All sentences, and a warning if the evidence is weak.
    pub fn sentences(&self) -> String {
        let warning = if self.is_weak { "The evidence is weak." } else { "" };
        let mut sentences = vec![&*self.limit, &self.cause, &self.remedy, warning];
        sentences.retain(|sentence| !sentence.is_empty());
        sentences.join(" ")
    }
}

/// What requests wait for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum BottleneckKind {
    /// The processors that a node can use.
    Cpu,
    /// A node's disk.
    Disk,
    /// A lock in a database, or one around a node's calls.
    Lock,
    /// A node's connections to another.
    Pool,
    /// A node's threads or processes: requests lie unread.
    Workers,
    /// A limit inside a node on how many requests it serves at once.
    Concurrency,
    /// A node that is slow also without a queue.
    Dependency,
    /// One of several nodes that get the same requests.
    Member,
    /// The load generator, or its number of clients.
    Generator,
    /// Other work on the machine.
    Machine,
    /// A node's memory.
    Memory,
    /// A node that refuses calls.
    Refusals,
    /// A node whose callers give up.
    Timeouts,
    /// Something that was not measured.
    #[default]
    #[serde(other)]
    Unknown,
}

/// The resources of a node.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeLoad {
    /// Its name.
    pub node: String,
    /// The processors that it uses.
    pub cpu: f64,
    /// Its CPU time for one answered request, over the whole load.
    pub cpu_per_request: f64,
    /// The threads that wait for a processor.
    pub processor_wait: f64,
    /// The threads that wait for the disk.
    pub disk_wait: f64,
    /// The connections on which a request lies unread.
    pub unread: f64,
}

/// All calls from one host to another.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct LinkLoad {
    /// The caller.
    pub from: String,
    /// The server.
    pub to: String,
    /// The time in these calls for one answered request of the clients.
    pub seconds_per_request: f64,
    /// How many are in flight.
    pub in_flight: f64,
}

/// The calls of one name from one host to another.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct CallLoad {
    /// The caller.
    pub from: String,
    /// The server.
    pub to: String,
    /// The statement or request, without its values.
    pub name: String,
    /// False if only turns of an unknown protocol were seen.
    pub is_decoded: bool,
    /// How many were answered in the whole load.
    pub count: u64,
    /// How many of those with an error.
    pub errors: u64,
    /// How many for one answered request of any kind.
    pub per_request: f64,
    /// The time of one at light load.
    pub light_seconds: Option<f64>,
    /// The same at heavy load: those in flight, divided by the answers a second.
    pub heavy_seconds: Option<f64>,
    /// How many are in flight.
    pub in_flight: f64,
}

/// The calls that serve one kind of request.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct RequestCalls {
    /// The step or the function.
    pub request: String,
    /// How many such requests overlapped no other. Only those are counted.
    pub counted: u64,
    /// Those of the median request, the most frequent first. `None` if too few were counted.
    pub calls: Option<Vec<CallCount>>,
}

impl RequestCalls {
    /// How the name of an objective on these counts begins.
    pub const OBJECTIVE: &str = "calls of ";
    /// Why `calls` is `None`, and what to do.
    pub const TOO_FEW: &str = "too few succeeded alone, or calls went on during the response; send one at a time \
                               (`client.processes = 1`), at a rate that leaves pauses";
    /// Why a run has no counts at all.
    pub const UNSEEN: &str =
        "no calls between nodes were seen; the testbeds `namespaces`, `compose` and `virtual` see them";

    /// The least and the most calls that there can be. The most is `u64::MAX` if some were not decoded.
    pub fn range(&self) -> Option<(u64, u64)> {
        let calls = self.calls.as_ref()?;
        let certain = calls.iter().filter(|call| call.is_certain()).map(|call| call.count).sum();
        let most = calls.iter().map(|call| if call.is_undecoded { u64::MAX } else { call.count });
        Some((certain, most.fold(0, u64::saturating_add)))
    }

    /// That range as text: `3`, `3 to 5` or `unknown`.
    pub fn total(&self) -> String {
        match self.range() {
            None => "unknown".into(),
            Some((low, u64::MAX)) => format!("{low} or more"),
            Some((low, high)) if low == high => low.to_string(),
            Some((low, high)) => format!("{low} to {high}"),
        }
    }

    /// The most frequent calls as text.
    pub fn list(&self) -> String {
        const MAX_LISTED: usize = 8;
        let calls = self.calls.as_deref().unwrap_or_default();
        let mut parts = Vec::from_iter(calls.iter().take(MAX_LISTED).map(CallCount::to_string));
        if calls.len() > MAX_LISTED {
            parts.push(format!("and {} others", calls.len() - MAX_LISTED));
        }
        parts.join(", ")
    }
}

/// How often a request causes one call.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct CallCount {
    /// The server.
    pub to: String,
    /// The call.
    pub name: String,
    /// How often.
    pub count: u64,
    /// Whether it comes so often without any request that it may not be this one's.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_uncertain: bool,
    /// Whether these are turns of an unknown protocol, each of which may hold any number of calls.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_undecoded: bool,
}

impl CallCount {
    /// Whether it is the exact number of this request's own calls.
    pub fn is_certain(&self) -> bool {
        !self.is_uncertain && !self.is_undecoded
    }

    /// A count that is certain.
    pub fn new(to: &str, name: &str, count: u64) -> CallCount {
        CallCount { to: to.into(), name: name.into(), count, ..CallCount::default() }
    }
}

impl std::fmt::Display for CallCount {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let remark = match self {
            CallCount { is_undecoded: true, .. } => " (not decoded)",
            CallCount { is_uncertain: true, .. } => " (also sent without a request)",
            _ => "",
        };
        write!(f, "{} × {}{remark}", self.count, quoted(&self.name))
    }
}
