//! Checks update serializability (Adya, 1999, PL-3U): the updating transactions are serializable,
//! and each read-only transaction is serializable together with them.

use history::txn::Transactions;
use history::verdicts::{Class, Edge, EdgeKind, Variant};

use super::cycles::{CycleGraph, FoundCycle, OutOfBudget};

/// A shortest cycle with an anti-dependency and at most one read-only transaction. `edges` have no
/// session or real-time edges, and index into `members`. `Err`: the search ran out of its budget.
///
/// Components decide the updating transactions; each read-only one then needs a search.
pub fn update_serializable(
    transactions: &Transactions,
    members: &[u32],
    edges: &[Edge],
) -> Result<Option<FoundCycle>, Class> {
    let writes = |t: &u32| transactions.ops(*t).iter().any(|op| op.kind.is_write());
    let updates: Vec<bool> = members.iter().map(writes).collect();
    let is_update = |member: u32| updates[member as usize];
    let graph = |edges: Vec<Edge>| CycleGraph::from_edges(members.len(), members.len(), edges);
    let among_updates = edges.iter().copied().filter(|edge| is_update(edge.from) && is_update(edge.to)).collect();
    let cycle = match graph(among_updates).shortest_with(EdgeKind::Rw) {
        Some(cycle) => Some(cycle),
        None => {
            let from_reader = |edge: &Edge| !is_update(edge.from);
            let result = graph(edges.to_vec()).shortest_with_first_edge(from_reader, |edge| !from_reader(edge));
            result.map_err(|OutOfBudget| Class::GUpdate)?
        }
    };
    let to_history = |node: u32| members[node as usize];
    let collapsed =
        |cycle: Vec<Edge>| cycle.iter().map(|edge| edge.between(to_history(edge.from), to_history(edge.to))).collect();
    Ok(cycle.map(|cycle| FoundCycle { class: Class::GUpdate, variant: Variant::Plain, cycle: collapsed(cycle) }))
}
