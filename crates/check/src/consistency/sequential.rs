//! Checks sequential consistency (Lamport, 1979): one order of all operations that respects each
//! process's order. Real time does not count, so reads may be stale.
//!
//! The problem is NP-complete even with unique values (Gibbons & Korach, 1997). Saturation runs
//! first and finds nearly all violations in `O(n k)` per round. The rest goes to an exact search,
//! which rarely has to backtrack on a valid history.

use history::verdicts::Options;

use super::check_model;
use super::clocks::{Edges, Graph};
use super::interleaving::{Interleaving, interleave};
use super::reads_from::{SessionVerdict, certain};
use super::saturate::{Rules, Saturation, saturate};
use super::sessions::Sessions;
use crate::consistency::model::Model;

/// Sequential consistency. Exact; `unknown` when the search runs out of its budget.
pub const SEQUENTIAL: Model = Model {
    name: "sequential",
    summary: "all operations fit into one order that keeps the order of each process, whatever the time",
    decide: |history, options| {
        check_model(history, options, "sequential", &|sessions, effort| resolve(sessions, options, effort))
    },
};

fn resolve(sessions: &Sessions, options: &Options, budget: usize) -> SessionVerdict {
    let (from, kept) = certain(sessions);
    let certain_ops: Vec<u32> = (0..sessions.len() as u32).filter(|op| kept[*op as usize]).collect();
    let reduced = (certain_ops.len() < sessions.len()).then(|| sessions.resolved(&from, &kept));
    let certain_sessions = reduced.as_ref().unwrap_or(sessions);
    let graph = Graph { sessions: certain_sessions, from: &certain_sessions.from, edges: &Edges::default() };
    let edges = match saturate(&graph, Rules { reader: None, one_order: true }, &options.limit) {
        Ok(Saturation::Broken(refutation)) => return SessionVerdict::Broken(reduced.is_none().then_some(refutation)),
        Ok(Saturation::Open(edges)) => edges,
        // The search works without inferred edges too.
        Err(reason) => match options.limit.exceeded() {
            Some(_) => return SessionVerdict::Undecided(reason),
            None => Vec::new(),
        },
    };
    let edges: Vec<(u32, u32)> =
        edges.iter().map(|(a, b)| (certain_ops[*a as usize], certain_ops[*b as usize])).collect();
    match interleave(sessions, &edges, budget, &options.limit) {
        Interleaving::Order(order) => {
            SessionVerdict::Holds(Some(order.iter().map(|op| sessions.index[*op as usize]).collect()))
        }
        Interleaving::None => SessionVerdict::Broken(None),
        Interleaving::GaveUp(reason) => SessionVerdict::Undecided(reason.to_string()),
    }
}
