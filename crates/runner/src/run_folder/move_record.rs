//! The format of `moves.jsonl`.

use serde::{Deserialize, Serialize};

use super::end_record::LogDivergence;

/// A move that has begun. It is written when the move ends.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct MoveRecord {
    /// Its name in the plan.
    pub name: String,
    /// When it began, in nanoseconds of the run.
    pub start_ns: u64,
    /// When it ended.
    pub end_ns: u64,
    /// Whether all its faults have begun, all its steps have run, and the system has recovered.
    pub completed: bool,
    /// The numbers of the steps whose waits have reached their limits, from 1.
    pub timeouts: Vec<usize>,
    /// Set if it was cut short, and no other move has followed.
    pub stop: Option<MoveStop>,
    /// What a wait for the replicas has found in their logs, which may be gone by the end of the run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) divergence: Option<LogDivergence>,
}

/// Why no further move begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MoveStop {
    /// All have run.
    NoneLeft,
    /// No write has succeeded within `recovery.timeout`.
    NoRecovery,
    /// A node has not passed its readiness probe in time.
    NotReady,
    /// A wait for the replicas has reached its limit.
    ReplicasDiffer,
    /// A node has stopped after damage to its files.
    Damage,
    /// `phases.load` is over.
    OutOfTime,
    /// Something else has ended the load, such as a failure.
    LoadEnded,
}

impl MoveStop {
    /// It follows "because".
    pub(crate) fn text(self) -> &'static str {
        match self {
            MoveStop::NoneLeft => "no move was left",
            MoveStop::NoRecovery => "the system had not recovered from a move",
            MoveStop::NotReady => "a node was not ready after a move",
            MoveStop::ReplicasDiffer => "the replicas had not come to agree",
            MoveStop::Damage => "a node had stopped after damage to its files",
            MoveStop::OutOfTime => "the moves had used up `phases.load`",
            MoveStop::LoadEnded => "the run had ended its faults",
        }
    }
}

impl MoveRecord {
    /// Its file in the run folder.
    pub const FILE: &str = "moves.jsonl";
}
