//! The formats of the files in which a run describes itself: `run.json`, `faults.jsonl`,
//! `admin.jsonl` and `metrics.json`.

use std::collections::BTreeMap;

use base::Time;
use fault::Injection;
use history::AdminOperation;
use measure::Histogram;
use report::SkippedFault;
use serde::{Deserialize, Serialize};

mod stored;

/// The version of the run folder's format. Newer assize reads older folders.
pub const FORMAT: u32 = 1;

/// The file that says in one line why a run was cut short, unless it was killed.
pub(crate) const CAUSE_FILE: &str = "cut-short.txt";

/// `run.json`: what was run, on which machine. It is rewritten as the run proceeds, so that a
/// killed run can be analyzed.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct RunRecord {
    /// Version of the format.
    pub format: u32,
    /// The run's id.
    pub run: String,
    /// The plan's name.
    pub plan: String,
    /// The seed.
    pub seed: u64,
    /// The system under test.
    pub system: String,
    /// How many nodes it has.
    pub nodes: usize,
    /// Where they ran.
    pub testbed: String,
    /// The arguments that started it.
    pub command: Vec<String>,
    /// Names and versions of programs.
    pub versions: Vec<(String, String)>,
    /// The machine's properties, as (name, value).
    pub machine: Vec<(String, String)>,
    /// When it started, in seconds of the Unix epoch.
    pub started_unix: u64,
    /// Whether the load was a closed loop, in which operations have no due times.
    pub closed_loop: bool,
    /// Start of the load phase in nanoseconds of the run, once it began.
    pub load_start_ns: Option<u64>,
    /// Length of the load phase in nanoseconds.
    pub load_length_ns: u64,
    /// When a violation that was found while the load ran ended it, in nanoseconds of the run.
    #[serde(default)]
    pub stopped_ns: Option<u64>,
    /// The faults of the plan that could not be injected.
    #[serde(default)]
    pub left_out: Vec<SkippedFault>,
    /// The names of everything in the plan that must have a result.
    #[serde(default)]
    pub planned_items: Vec<String>,
    /// Notes for the report, such as clean-ups and the choice of testbed.
    pub notes: Vec<report::Note>,
    /// Set if the load had not recovered from its faults when it ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unrecovered: Option<UnrecoveredLoad>,
    /// How long the run took, in seconds.
    pub seconds: f64,
    /// Whether all phases ran, so that the run was neither killed nor interrupted.
    pub complete: bool,
}

/// The end of a load whose errors were not seen to be back within their limit.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct UnrecoveredLoad {
    /// The operations from this time on decide, in nanoseconds of the run.
    pub since_ns: u64,
    /// Whether that time is `recovery.timeout` after the last heal. Otherwise the load could not go on for so long.
    pub has_timed_out: bool,
}

/// Has a line with the id of each fault that was requested as optional, or was cut short by a pause.
pub(crate) const OPTIONAL_FAULTS_FILE: &str = "optional-faults.jsonl";

/// Why `objectives.stop_early` has ended the load.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct EarlyStopRecord {
    /// When, in nanoseconds of the run.
    pub at_ns: u64,
    /// The names of the objectives that could no longer be met.
    pub objectives: Vec<String>,
    /// When and why, in a sentence.
    pub reason: String,
}

impl EarlyStopRecord {
    pub(crate) const FILE: &str = "early-stop.json";
}

/// A list of the Compose services behind the endpoints that had no traffic once all were ready.
pub const IDLE_NODES_FILE: &str = "idle-nodes.json";

/// A line of `faults.jsonl`, written when the fault is healed.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct FaultRecord {
    /// Its number in the schedule.
    pub id: u32,
    /// Its kind: `kill`, `partition`.
    pub kind: String,
    /// Its target as the plan spells it.
    pub target: String,
    /// The nodes that it hit.
    pub nodes: Vec<String>,
    /// The whole fault in words.
    pub text: String,
    /// When it started, in nanoseconds of the run.
    pub start_ns: u64,
    /// When it was healed.
    pub end_ns: u64,
    /// The observations of its effect.
    pub evidence: Vec<String>,
    /// Whether the evidence proves that it took effect.
    pub proven: bool,
    /// Whether it is an operator's action that the run has ended early. The system may lack a member since.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_cut_off: bool,
    /// How much of its end was the wait for Kubernetes to start the nodes again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restart_wait_ns: Option<u64>,
}

impl FaultRecord {
    pub(crate) fn impact(&self) -> fault::FaultImpact {
        fault::FaultImpact::of_kind(&self.kind)
    }

    /// The record of a fault that begins now.
    pub(crate) fn beginning(injection: &Injection, now: Time) -> FaultRecord {
        let spec = &injection.spec;
        let kind = spec.kind_name().to_string();
        let target = spec.target.to_string();
        let text = spec.to_string();
        FaultRecord { id: injection.id, kind, target, text, start_ns: now.nanos(), ..FaultRecord::default() }
    }

    /// The record of a fault that never began. It has no nodes.
    pub(crate) fn missed(injection: &Injection, now: Time, why: &str) -> FaultRecord {
        FaultRecord { end_ns: now.nanos(), evidence: vec![why.into()], ..FaultRecord::beginning(injection, now) }
    }

    /// Records the event at which it began, as its first evidence.
    pub(crate) fn set_trigger(&mut self, event: &str) {
        self.evidence.insert(0, format!("it began {event}"));
    }

    /// False if it was skipped, or its event never came.
    pub(crate) fn has_begun(&self) -> bool {
        !self.nodes.is_empty() || self.start_ns < self.end_ns
    }
}

/// A line of `admin.jsonl`: one admin operation.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct AdminRecord {
    /// The operation: `members n1 n2 n3`.
    pub action: String,
    /// When, in nanoseconds of the run.
    pub sent_ns: u64,
    /// When it was answered; `None` for `info`.
    pub done_ns: Option<u64>,
    /// `ok`, `fail` or `info`.
    pub outcome: String,
    /// Why it is not `ok`.
    pub error: String,
}

impl AdminRecord {
    pub(crate) const FILE: &str = "admin.jsonl";

    pub(crate) fn is_ok(&self) -> bool {
        self.outcome == "ok"
    }

    /// The record of a completed operation.
    pub fn from_operation(operation: &AdminOperation) -> Self {
        let AdminOperation { action, sent, done, completion } = operation;
        AdminRecord {
            action: action.to_string(),
            sent_ns: sent.nanos(),
            done_ns: Some(done.nanos()).filter(|_| *done != Time::MAX),
            outcome: completion.outcome.to_string(),
            error: completion.error.to_string(),
        }
    }

    /// Describes it: `members n1 n2: ok after 0.12 s`.
    pub fn describe(&self) -> String {
        match self.done_ns {
            Some(done) if self.is_ok() => {
                let took = (done - self.sent_ns) as f64 / 1e9;
                format!("{}: ok after {took:.2} s", self.action)
            }
            _ => format!("{}: {} ({})", self.action, self.outcome, self.error),
        }
    }
}

/// A change of leader as a client of the cluster saw it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct LeaderRecord {
    /// When it was seen, in nanoseconds of the run.
    pub at_ns: u64,
    /// The new leader.
    pub node: String,
    /// In which term, ballot or view.
    pub epoch: u64,
}

/// A time in which several nodes claimed to lead, and no epoch told which was the newer one.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct LeaderOverlap {
    /// The nodes.
    pub nodes: Vec<String>,
    /// The first round of probes that has shown it, in nanoseconds of the run.
    pub start_ns: u64,
    /// The last such round.
    pub end_ns: u64,
}

impl LeaderOverlap {
    /// `n1 and n2 led at the same time, from 3.5 s to 10.0 s`.
    pub(crate) fn describe(&self) -> String {
        let [start, end] = [self.start_ns, self.end_ns].map(|nanos| Time(nanos).seconds());
        format!("{} led at the same time, from {start:.1} s to {end:.1} s", self.nodes.join(" and "))
    }
}

/// The file of a run folder with the findings about its nodes, if there are any.
pub(crate) const NODE_FINDINGS_FILE: &str = "node-findings.json";

/// A finding about a node, as text.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct NodeProblem {
    /// Which node.
    pub node: String,
    /// The description: `ended by itself with exit code 70`, or a panic in its log.
    pub text: String,
    /// The node kept serving, and what it logged may be harmless, like an exception in one thread.
    #[serde(default)]
    pub survived: bool,
    /// The node exited and its log reports a full disk, so the system may not be to blame.
    #[serde(default)]
    pub starved: bool,
    /// Where it was seen: file and line, or the lines themselves.
    pub evidence: Vec<String>,
}

/// `metrics.json`: the measurements that cannot be recomputed from the history.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Metrics {
    /// How late the generator itself was in the load phase.
    pub lateness: Histogram,
    /// Why latencies and rates cannot be trusted, if so.
    pub untrusted: Option<String>,
    /// The scheduler statistics of the load generator, in words.
    pub generator: String,
    /// Leaders seen in the load phase, in order.
    pub leaders: Vec<LeaderRecord>,
    /// The times with several leaders, in order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub leader_overlaps: Vec<LeaderOverlap>,
    /// How many final reads were sent, and how many were answered.
    pub final_reads: (u64, u64),
    /// The failures of nodes.
    pub problems: Vec<NodeProblem>,
    /// Gauges of each node at the end of the load phase (as the system reports them).
    pub gauges: BTreeMap<String, BTreeMap<String, u64>>,
    /// The resources that the load phase used.
    pub usage: Option<Usage>,
    /// For a simulated run: the first violated invariant of the protocol; empty if there was none.
    #[serde(default)]
    pub oracles: Option<String>,
    /// For a run in virtual time: why the same seed may give another run, if so.
    #[serde(default)]
    pub may_differ: Option<String>,
}

/// The resources that the load phase used.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Usage {
    /// The length of the measurement, including the wait for the last responses.
    pub span_ns: u64,
    /// By node.
    pub nodes: BTreeMap<String, NodeUsage>,
    /// Processor time of the load engine's thread.
    pub generator_cpu_ns: u64,
    /// Processor time of assize as a whole: the engine, and relays and monitor beside it.
    pub bench_cpu_ns: u64,
    /// Messages between nodes that the relays forwarded; `None` without relays. For protocols with
    /// unknown framing, each chunk of bytes counts as one.
    #[serde(default)]
    pub messages: Option<u64>,
}

/// The resource usage of one node.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct NodeUsage {
    /// Processor time, user and system, of all its processes; unknown for a system that assize did
    /// not start.
    pub cpu_ns: Option<u64>,
    /// How often it synced its log; `None` if it does not report that.
    pub syncs: Option<u64>,
}
