//! What the pods behind a Service did during a rollout or an eviction.

use serde::{Deserialize, Serialize};

/// One workload of one fault.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct PlannedChangeRecord {
    /// The number of the fault.
    pub fault: u32,
    /// The name of the workload.
    pub workload: String,
    /// The indexes of the nodes that are Services.
    pub services: Vec<u16>,
    /// The pods that were stopped.
    pub stopped: Vec<StoppedPod>,
    /// The pods that took their places.
    pub started: Vec<StartedPod>,
}

impl PlannedChangeRecord {
    /// The file of the run folder that has these records.
    pub const FILE: &str = "planned-changes.jsonl";
}

/// A pod that a change has stopped. The times are nanoseconds of the run.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct StoppedPod {
    /// Its name.
    pub pod: String,
    /// When its deletion began.
    pub deleted_ns: u64,
    /// When its port was first seen closed.
    pub closed_ns: Option<u64>,
    /// Whether it was killed at the end of its grace period.
    pub was_killed: bool,
    /// Whether it has a `preStop` hook.
    pub has_pre_stop: bool,
}

/// A pod that a change has started.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct StartedPod {
    /// Its name.
    pub pod: String,
    /// When Kubernetes took it for ready.
    pub ready_ns: u64,
    /// The last time after that at which its port refused a connection.
    pub refused_until_ns: Option<u64>,
    /// Whether it has a readiness probe.
    pub has_readiness_probe: bool,
}
