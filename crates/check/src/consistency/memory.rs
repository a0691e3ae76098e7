//! Checks causal memory (Ahamad, Neiger, Burns, Kohli & Hutto, 1995; CM in Bouajjani et al., POPL
//! 2017): each process has one order that contains causality and explains *all* its reads.
//!
//! It adds bad patterns to [causal consistency](super::causal). For one process, a write that
//! precedes a read of another value precedes that value's write, and the result must be acyclic
//! (CyclicHB, WriteHBInitRead).

use std::collections::BTreeSet;

use history::verdicts::Limit;

use super::check_patterns;
use super::clocks::{Edges, Graph, Reason};
use super::counterexample::Refutation;
use super::saturate::{Rules, Saturation, saturate};
use super::sessions::Sessions;
use crate::consistency::model::Model;

/// Causal memory (CM). `O(n k)` where all processes can agree, else at most `O(n k)` a process and
/// round; exact where values are unique.
pub const CAUSAL_MEMORY: Model = Model {
    name: "causal-memory",
    summary: "each process sees all writes in one order that contains causes and effects; concurrent writes in an order of its own",
    decide: |history, options| check_patterns(history, options, "causal-memory", refute),
};

fn refute(sessions: &Sessions, limit: &Limit) -> Result<Option<Refutation>, Reason> {
    each_view(sessions, limit, |_| sessions.from.to_vec())
}

/// Whether each process has an order that extends `reads_from_of` and explains its reads. One order
/// for all processes is tried first, because it is the cheapest proof.
pub(super) fn each_view(
    sessions: &Sessions,
    limit: &Limit,
    reads_from_of: impl Fn(u32) -> Vec<u32>,
) -> Result<Option<Refutation>, Reason> {
    let no_edges = Edges::default();
    let whole_graph = Graph { sessions, from: &sessions.from, edges: &no_edges };
    let suspects: BTreeSet<u32> = match saturate(&whole_graph, Rules { reader: None, one_order: false }, limit) {
        Ok(Saturation::Open(_)) => return Ok(None),
        Ok(Saturation::Broken(refutation)) => {
            refutation.named_operations().filter_map(|op| sessions.session.get(op as usize).copied()).collect()
        }
        Err(_) => BTreeSet::new(),
    };
    // Each process costs a saturation, so those that prevent a common order come first.
    let others = (0..sessions.sessions as u32).filter(|session| !suspects.contains(session));
    for session in suspects.iter().copied().chain(others) {
        let from = reads_from_of(session);
        let graph = Graph { sessions, from: &from, edges: &no_edges };
        let rules = Rules { reader: Some(session), one_order: false };
        if let Saturation::Broken(refutation) = saturate(&graph, rules, limit)? {
            return Ok(Some(refutation));
        }
    }
    Ok(None)
}
