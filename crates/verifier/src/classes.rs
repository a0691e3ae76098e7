//! Classifies a dependency cycle by its edges, ignoring the name that the checker gave it: Adya's
//! cycles, and those that weak levels forbid (Cerone, Bernardi & Gotsman 2015; Biswas & Enea 2019).

use history::txn::Transactions;
use history::verdicts::{Class, Edge, EdgeKind, Variant};

use super::cycle::{VersionEvidence, weakest_order};

/// Every (class, variant) of a cycle whose edges are already verified.
pub(super) fn classify_cycle(transactions: &Transactions, cycle: &[Edge]) -> Vec<(Class, Variant)> {
    let kind = |at: usize| cycle[at % cycle.len()].kind();
    let count = |kind| cycle.iter().filter(|edge| edge.kind() == kind).count();
    let indices = 0..cycle.len();
    let rw_count = count(EdgeKind::Rw);
    let adjacent = rw_count > 1 && indices.clone().any(|at| kind(at) == EdgeKind::Rw && kind(at + 1) == EdgeKind::Rw);
    let follows_wr_or_so = |at: usize| matches!(kind(at + cycle.len() - 1), EdgeKind::Wr | EdgeKind::So);
    let order =
        if count(EdgeKind::Ww) == 0 { Some(VersionEvidence::Versions) } else { weakest_order(transactions, cycle) };
    let Some(order) = order else { return Vec::new() };
    let sessions = count(EdgeKind::So) > 0 || order >= VersionEvidence::Session;
    let variant = match () {
        () if count(EdgeKind::Rt) > 0 => Variant::Realtime,
        () if sessions => Variant::Process,
        () => Variant::Plain,
    };
    let mut classes = Vec::new();
    let mut add_if = |holds: bool, class: Class| classes.extend(holds.then_some((class, variant)));
    // A version order inferred from successive statements does not bind read committed, but binds
    // every level that contains monotonic atomic view.
    let has_data_evidence = order <= VersionEvidence::Statements;
    add_if(rw_count == 0 && has_data_evidence, Class::VanishedTransaction);
    add_if(rw_count + count(EdgeKind::Wr) == 0 && order == VersionEvidence::Versions, Class::G0);
    add_if(rw_count == 0 && order == VersionEvidence::Versions, Class::G1c);
    add_if(rw_count == 1 && has_data_evidence, Class::GSingle);
    add_if(rw_count >= 1 && has_data_evidence && !adjacent, Class::GNonadjacent);
    add_if(rw_count >= 1 && has_data_evidence, Class::G2Item);
    let prefix = indices.clone().all(|at| kind(at) != EdgeKind::Rw || follows_wr_or_so(at));
    add_if(rw_count >= 1 && has_data_evidence && prefix, Class::PrefixCycle);
    let is_two_cycle = cycle.len() == 2
        && rw_count == 1
        && follows_wr_or_so(indices.clone().find(|at| kind(*at) == EdgeKind::Rw).unwrap_or(0));
    add_if(order <= VersionEvidence::Session && (rw_count == 0 || is_two_cycle), Class::FracturedRead);
    let is_causal_path = rw_count == 1 && count(EdgeKind::Wr) + count(EdgeKind::So) + 1 == cycle.len();
    add_if(rw_count == 0 || is_causal_path, Class::StaleCausal);
    classes
}
