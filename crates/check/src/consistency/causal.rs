//! Checks causal consistency and causal convergence.
//!
//! An operation's causes are its session predecessors and the writes that it read from,
//! transitively. With unique values, the definitions of Bouajjani, Enea, Guerraoui & Hamza (*On
//! Verifying Causal Consistency*, POPL 2017) reduce to bad patterns. Causal consistency (CC)
//! forbids a causal cycle (CyclicCO), a value that nobody wrote (ThinAirRead), the initial value
//! despite a write among the causes (WriteCOInitRead), and a value that such a write replaced
//! (WriteCORead). Causal convergence (CCv) also requires one global order of concurrent writes
//! (CyclicCF).
//!
//! A compare-and-set counts as a read and a write; causality does not require it to be atomic.

use history::verdicts::Limit;

use super::check_patterns;
use super::clocks::{Edges, Graph, Reason};
use super::counterexample::Refutation;
use super::saturate::single_round;
use super::sessions::Sessions;
use crate::consistency::model::Model;

/// Causal consistency (CC). `O(n k)` with k processes at a time; exact where values are unique.
pub const CAUSAL: Model = Model {
    name: "causal",
    summary: "whoever sees a value has seen everything that caused it, and nothing that was replaced among its causes",
    decide: |history, options| check_patterns(history, options, "causal", consistent),
};

/// Causal convergence (CCv, "causal+"). `O(n k)`; exact where values are unique.
pub const CAUSAL_CONVERGENCE: Model = Model {
    name: "causal-convergence",
    summary: "causal, and all agree on the order of concurrent writes: replicas that know the same show the same",
    decide: |history, options| check_patterns(history, options, "causal-convergence", convergent),
};

fn consistent(sessions: &Sessions, limit: &Limit) -> Result<Option<Refutation>, Reason> {
    single_round(&Graph { sessions, from: &sessions.from, edges: &Edges::default() }, false, limit)
}

fn convergent(sessions: &Sessions, limit: &Limit) -> Result<Option<Refutation>, Reason> {
    single_round(&Graph { sessions, from: &sessions.from, edges: &Edges::default() }, true, limit)
}
