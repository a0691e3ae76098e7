//! The format of `end.json`, which holds the outcome of the final reads and the recovery probes.
//! Runs that had neither, and those of older versions, do not have this file.

use serde::{Deserialize, Serialize};

use crate::run_folder::error_response::ErrorResponse;

/// Its name in the run folder.
pub const FILE: &str = "end.json";

/// The outcome of the final reads and the recovery probes.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct EndRecord {
    /// How many final reads were answered, and by which nodes.
    pub final_reads: FinalReadsRecord,
    /// Probes are not in the history, because a write after the final reads would hide a lost one.
    pub probes: Vec<ProbeRecord>,
    /// When the last attempt ended, in nanoseconds of the run.
    pub ended_ns: u64,
    /// The last lines of each node's log before it was stopped, if something failed.
    pub logs: Vec<(String, Vec<String>)>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) replicas: Option<ReplicasRecord>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) unready: Vec<UnreadyNode>,
    /// The probes of scenarios.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) steps: Vec<StepProbeRecord>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) preload: Option<PreloadRecord>,
}

/// What the reads of a sample of `workload.preload` have found.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct PreloadRecord {
    /// A read that has found a wrong value counts as answered.
    pub reads: FinalReadsRecord,
    /// A description of each key that is lost or damaged.
    pub damaged: Vec<String>,
}

/// A node whose readiness probe has not succeeded since the faults.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct UnreadyNode {
    /// Counted from 0.
    pub node: u16,
    pub error: String,
    /// The response that has caused that error.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub response: Option<ErrorResponse>,
}

/// What the probes have shown of a step that worked before the faults.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct StepProbeRecord {
    /// Its index among the workload's steps.
    pub step: usize,
    /// Set if the step fails only on this node, counted from 0.
    pub node: Option<u16>,
    pub outcome: StepOutcome,
    pub error: String,
    /// The response that has caused that error.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub response: Option<ErrorResponse>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum StepOutcome {
    Recovered,
    /// The application works, but stock or test data has run out.
    Refused,
    /// It still failed after `recovery.timeout`.
    Failed,
    /// It failed, but its data may have run out, or it was not reached again in the end.
    Undecided,
    /// Conditions or earlier steps kept every probe from reaching it.
    #[default]
    NotSent,
}

impl StepOutcome {
    pub fn is_failure(self) -> bool {
        matches!(self, StepOutcome::Failed | StepOutcome::Undecided)
    }
}

/// A final read that was retried and never succeeded on any node.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct FailedRead {
    pub key: u32,
    /// Its argument, if it has one.
    pub text: String,
    pub error: String,
    /// The response that has caused that error.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub response: Option<ErrorResponse>,
    /// Whether a node answered it with an error.
    pub is_refused: bool,
}

/// The comparison of the nodes' own copies.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ReplicasRecord {
    /// How many keys there are, and how many of them were never the same on all nodes.
    pub keys: u64,
    pub differing: u64,
    /// Some of those, each with its values and their nodes.
    pub examples: Vec<String>,
    /// Why the copies could not be compared in the last round.
    pub error: Option<String>,
    /// Whether `system.replica.log` has listed any entry.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_logs: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub divergence: Option<LogDivergence>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lag: Option<LogLag>,
}

/// The first index at which logs differ.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct LogDivergence {
    pub index: u64,
    /// Like `` `ab` on n1, n2; `cd` on n3 ``.
    pub entries: String,
    /// How many indexes differ in all.
    pub count: u64,
}

/// The node whose log ends first.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct LogLag {
    pub node: u16,
    pub index: u64,
    /// Where the longest log ends.
    pub latest: u64,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct FinalReadsRecord {
    /// How many reads were due and how many succeeded, counting each node.
    pub sent: u64,
    pub complete: u64,
    /// How many different reads there were, and how many of them no node answered.
    pub reads: u64,
    pub unanswered: u64,
    /// The last error of one of the unanswered reads.
    pub error: String,
    /// Nodes that failed reads which other nodes answered.
    pub nodes: Vec<NodeFailure>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) failed: Vec<FailedRead>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeFailure {
    /// Counted from 0.
    pub node: u16,
    pub reads: u64,
    pub error: String,
    /// It answered each of them with an error, so it was running.
    pub refused: bool,
}

/// All attempts to write, to read, or to invoke one function.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ProbeRecord {
    /// `write`, `read`, or the name of the function.
    pub access: String,
    /// The function that was sent last: `enqueue`, `txn`.
    pub function: String,
    pub attempts: u64,
    pub succeeded: bool,
    /// The last attempt was answered with something that the client could not read.
    pub malformed: bool,
    /// The last error.
    pub error: String,
    /// The response that has caused that error.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) response: Option<ErrorResponse>,
}

impl EndRecord {
    /// Its file in the run folder.
    pub const FILE: &str = FILE;

    pub(crate) fn has_failures(&self) -> bool {
        !self.system_works() || !self.final_reads.nodes.is_empty() || !self.unready.is_empty()
    }

    /// Whether some node has served each final read and each probe.
    pub(crate) fn system_works(&self) -> bool {
        self.final_reads.unanswered == 0 && self.probes_succeeded()
    }

    pub(crate) fn probes_succeeded(&self) -> bool {
        self.probes.iter().all(|probe| probe.succeeded) && !self.steps.iter().any(|step| step.outcome.is_failure())
    }
}
