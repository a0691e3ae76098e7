//! The events that a run emits while it is in progress. The terminal display, plain output and
//! `--json` all render this stream.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// One event of a run. It is serialized as one line of JSON, with its kind in `event`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "kebab-case")]
pub enum Event {
    /// The plan was read and the run folder made.
    Started {
        /// The run's id: the name of its folder.
        run: String,
        /// The run folder.
        folder: String,
        /// The plan's name.
        plan: String,
        /// The seed.
        seed: u64,
        /// The system under test.
        system: String,
        /// Where its nodes run.
        testbed: String,
        /// How many nodes there are.
        nodes: usize,
        /// The planned duration in seconds, over all phases that have a fixed length.
        seconds: f64,
    },
    /// A note for the user, for example about a skipped fault or a clean-up.
    Note {
        /// The text.
        text: String,
    },
    /// All nodes are ready.
    Ready {
        /// How long it took, in seconds.
        seconds: f64,
    },
    /// A phase of the run begins.
    Phase {
        /// Seconds since the epoch of the run.
        at: f64,
        /// Its name: `warm-up`, `load`, `settle`, `final reads`, `check`.
        phase: String,
    },
    /// Load statistics of the last window.
    Tick(Tick),
    /// The leader has changed.
    Leader {
        /// Seconds since the epoch of the run.
        at: f64,
        /// Which node.
        node: String,
        /// Its term, ballot or view.
        epoch: u64,
    },
    /// A fault is in force.
    FaultBegan {
        /// Seconds since the epoch of the run.
        at: f64,
        /// Number of the fault in the schedule.
        id: u32,
        /// Its description: `partition leader n2 (isolate)`.
        fault: String,
    },
    /// A fault is healed.
    FaultEnded {
        /// Seconds since the epoch of the run.
        at: f64,
        /// Number of the fault in the schedule.
        id: u32,
        /// Its description.
        fault: String,
        /// The evidence that it took effect; empty if there is none.
        evidence: Vec<String>,
    },
    /// An admin operation has completed or timed out.
    Admin {
        /// Seconds since the epoch of the run.
        at: f64,
        /// The operation and its outcome: `members n1 n2: ok after 0.12 s`.
        action: String,
    },
    /// The online checker has found a violation.
    Violation {
        /// When it was certain, in seconds since the epoch of the run.
        at: f64,
        /// The key on which it occurred.
        key: u32,
        /// The kind of anomaly: `stale read`.
        kind: String,
        /// The reason, in a sentence.
        because: String,
    },
    /// The run was stopped early.
    Stopped {
        /// Seconds since the epoch of the run.
        at: f64,
        /// The reason.
        reason: String,
    },
    /// The run is over and analyzed.
    Finished {
        /// `valid`, `invalid` or `unknown`.
        verdict: String,
        /// The exit code of the process.
        exit_code: u8,
        /// The run folder.
        folder: String,
    },
}

/// Statistics of the load so far.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Tick {
    /// Seconds since the epoch of the run.
    pub at: f64,
    /// The phase.
    pub phase: String,
    /// The offered rate: operations due per second in the last window.
    pub asked: f64,
    /// Operations ended `ok` per second in the last window.
    pub achieved: f64,
    /// Median latency of the last window in microseconds, from when they were due.
    pub p50_us: Option<f64>,
    /// 99th percentile latency of the last window in microseconds.
    pub p99_us: Option<f64>,
    /// Ended `ok` so far.
    pub ok: u64,
    /// Ended `fail` so far.
    pub fail: u64,
    /// Ended `info` so far.
    pub info: u64,
    /// Errors by kind so far.
    pub errors: BTreeMap<String, u64>,
    /// Sent and not answered.
    pub in_flight: u64,
    /// Due and not sent.
    pub queued: u64,
    /// Faults in force.
    pub faults: Vec<String>,
    /// Operations checked so far, if they are checked while the load runs.
    #[serde(default)]
    pub checked: Option<u64>,
    /// Keys with a violation so far.
    #[serde(default)]
    pub broken: u64,
}
