//! Checks update serializability (Adya, 1999, PL-3U): the updating transactions are serializable,
//! and each read-only transaction is serializable together with them.

use check_types::{Class, Edge, EdgeKind, Variant};
use history::txn::{MicroOpKind, Transactions};

use super::cycles::{CycleGraph, FoundCycle, OutOfBudget};

/// A shortest cycle with an anti-dependency and at most one transaction that only reads, among
/// `edges` without sessions and real time. `members`: the transactions that these number. `Err`:
/// the search ran out of its budget.
///
/// Among transactions that write it is a question of components; each of the others then needs a
/// search.
pub fn update_serializable(
    transactions: &Transactions,
    members: &[u32],
    edges: &[Edge],
) -> Result<Option<FoundCycle>, Class> {
    let is_write = |kind: MicroOpKind| matches!(kind, MicroOpKind::Append | MicroOpKind::Write);
    let writes = |t: &u32| transactions.ops(*t).iter().any(|op| is_write(op.kind));
    let updates: Vec<bool> = members.iter().map(writes).collect();
    let update = |member: u32| updates[member as usize];
    let part = |edges: Vec<Edge>| CycleGraph::from_edges(members.len(), members.len(), edges);
    let among = edges.iter().copied().filter(|edge| update(edge.from) && update(edge.to)).collect();
    let cycle = match part(among).shortest_with(EdgeKind::Rw) {
        Some(cycle) => Some(cycle),
        None => {
            let reader = |edge: &Edge| !update(edge.from);
            let once = part(edges.to_vec()).detour(reader, |edge| !reader(edge));
            once.map_err(|OutOfBudget| Class::GUpdate)?
        }
    };
    let outside = |node: u32| members[node as usize];
    let collapsed =
        |cycle: Vec<Edge>| cycle.iter().map(|edge| edge.between(outside(edge.from), outside(edge.to))).collect();
    Ok(cycle.map(|cycle| FoundCycle { class: Class::GUpdate, variant: Variant::Plain, cycle: collapsed(cycle) }))
}
