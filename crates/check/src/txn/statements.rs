//! Finds anomalies between the statements of one transaction.
//!
//! It uses Adya's unfolded serialization graph (1999): every micro-operation is a node, in program
//! order, followed by the commit. A read follows the commit that it saw and precedes the one it
//! missed.
//!
//! - G-monotonic: a cycle with one anti-dependency: a read missed what an earlier one depended on.
//! - G-MSR: any cycle, with ww edges between commits only: the reads fit no monotonic snapshots.

use history::txn::{MicroOp, MicroOpKind, Transactions};
use history::verdicts::sort::sort_by_key;
use history::verdicts::{Class, Edge, EdgeKind, Variant};

use super::cycles::{CycleGraph, FoundCycle, OutOfBudget};
use crate::txn::graph::{components_of, topological};

/// A shortest G-monotonic cycle. `edges` have no session or real-time edges, and index into
/// `members`. `Err`: the search ran out of its budget.
pub fn monotonic_view(
    transactions: &Transactions,
    members: &[u32],
    edges: &[Edge],
) -> Result<Option<FoundCycle>, Class> {
    let unfolded = UnfoldedGraph::new(transactions, members);
    match unfolded.cycle_graph(edges, true).read_skew() {
        Ok(cycle) => Ok(cycle.map(|cycle| unfolded.collapse(Class::GMonotonic, &cycle))),
        Err(OutOfBudget) => Err(Class::GMonotonic),
    }
}

/// Like [`monotonic_view`], for G-MSR.
pub fn monotonic_snapshot(
    transactions: &Transactions,
    members: &[u32],
    edges: &[Edge],
) -> Result<Option<FoundCycle>, Class> {
    let unfolded = UnfoldedGraph::new(transactions, members);
    let cycle = unfolded.cycle_graph(edges, false).shortest_with(EdgeKind::Rw);
    Ok(cycle.map(|cycle| unfolded.collapse(Class::GMsr, &cycle)))
}

/// A commit order of the `live` transactions in which every statement reads a snapshot no older
/// than the previous statement's, if there is one. Only transactions on cycles are unfolded.
pub fn commits(transactions: &Transactions, live: &[bool], edges: &[Edge]) -> Option<Vec<u32>> {
    let component = components_of(live.len(), edges);
    let in_one_scc = |edge: &&Edge| component[edge.from as usize] == component[edge.to as usize];
    let cyclic: Vec<Edge> = edges.iter().filter(in_one_scc).copied().collect();
    let mut members: Vec<u32> = cyclic.iter().map(|edge| edge.from).collect();
    members.sort_unstable();
    members.dedup();
    let member = |t: u32| members.partition_point(|other| *other < t) as u32;
    let cyclic: Vec<Edge> = cyclic.iter().map(|edge| edge.between(member(edge.from), member(edge.to))).collect();
    let unfolded = UnfoldedGraph::new(transactions, &members);
    let nodes = members.len() + unfolded.owner.len();
    let sorted = topological(nodes, &unfolded.edges(&cyclic, false));
    if sorted.len() < nodes {
        return None;
    }
    let mut rank = vec![0u32; live.len()];
    let committed = sorted.into_iter().filter_map(|node| members.get(node as usize));
    committed.zip(1..).for_each(|(t, position)| rank[*t as usize] = position);
    let mut order: Vec<u32> = (0..live.len() as u32).filter(|t| live[*t as usize]).collect();
    // A component's successors have lower numbers.
    sort_by_key(&mut order, |t| (std::cmp::Reverse(component[*t as usize]), rank[*t as usize]));
    Some(order)
}

/// The unfolded graph. Its nodes are the commits of all members, then their micro-operations.
struct UnfoldedGraph<'a> {
    transactions: &'a Transactions,
    members: &'a [u32],
    /// Where the micro-operations of each member begin; one more entry than members.
    first: Vec<u32>,
    /// The member of each micro-operation.
    owner: Vec<u32>,
}

impl<'a> UnfoldedGraph<'a> {
    fn new(transactions: &'a Transactions, members: &'a [u32]) -> UnfoldedGraph<'a> {
        let mut first = Vec::with_capacity(members.len() + 1);
        let mut owner = Vec::new();
        for (member, t) in members.iter().enumerate() {
            first.push((members.len() + owner.len()) as u32);
            owner.extend(transactions.ops(*t).iter().map(|_| member as u32));
        }
        first.push((members.len() + owner.len()) as u32);
        UnfoldedGraph { transactions, members, first, owner }
    }

    fn cycle_graph(&self, edges: &[Edge], ww_to_op: bool) -> CycleGraph {
        CycleGraph::from_edges(self.members.len() + self.owner.len(), self.members.len(), self.edges(edges, ww_to_op))
    }

    /// With `ww_to_op`, a ww edge points to the overwriting statement instead of its commit.
    fn edges(&self, edges: &[Edge], ww_to_op: bool) -> Vec<Edge> {
        let mut unfolded = Vec::with_capacity(edges.len() + self.owner.len());
        for member in 0..self.members.len() as u32 {
            let mut nodes: Vec<u32> = (self.first[member as usize]..self.first[member as usize + 1]).collect();
            nodes.push(member);
            unfolded.extend(nodes.windows(2).map(|pair| Edge::new(EdgeKind::So, pair[0], pair[1], 0)));
        }
        for edge in edges {
            let (from, to) = match edge.kind() {
                EdgeKind::Wr => (edge.from, self.first[edge.to as usize] + self.first_observing_read(edge)),
                EdgeKind::Rw => (self.first[edge.from as usize] + self.last_missing_read(edge), edge.to),
                _ if ww_to_op => (edge.from, self.first[edge.to as usize] + self.first_write(edge)),
                _ => (edge.from, edge.to),
            };
            unfolded.push(edge.between(from, to));
        }
        unfolded
    }

    fn ops(&self, member: u32) -> &[MicroOp] {
        self.transactions.ops(self.members[member as usize])
    }

    /// The index of the first read that observed the writer.
    fn first_observing_read(&self, edge: &Edge) -> u32 {
        let saw = |op: &MicroOp| self.observes(op, edge.from, edge.key());
        self.ops(edge.to).iter().position(saw).unwrap_or(0) as u32
    }

    /// The index of the last read that missed the writer; for registers, before the reader's write.
    fn last_missing_read(&self, edge: &Edge) -> u32 {
        let ops = self.ops(edge.from);
        let is_own_write = |op: &MicroOp| op.kind == MicroOpKind::Write && op.key == edge.key();
        let before = ops.iter().position(is_own_write).unwrap_or(ops.len());
        let is_read = |op: &MicroOp| op.kind.is_read() && op.key == edge.key();
        let missed = |op: &MicroOp| is_read(op) && !self.observes(op, edge.to, edge.key());
        ops[..before].iter().rposition(missed).unwrap_or(0) as u32
    }

    /// The index of the first write to the key.
    fn first_write(&self, edge: &Edge) -> u32 {
        let wrote = |op: &MicroOp| op.kind.is_write() && op.key == edge.key();
        self.ops(edge.to).iter().position(wrote).unwrap_or(0) as u32
    }

    /// Whether a read of the key observed a version of `writer`.
    fn observes(&self, op: &MicroOp, writer: u32, key: u32) -> bool {
        let by_writer = |version: u32| self.ops(writer).iter().any(|op| op.kind.is_write() && op.value == version);
        op.key == key
            && match op.kind {
                MicroOpKind::Read => by_writer(op.value),
                MicroOpKind::ReadList => self.transactions.list(op).iter().any(|version| by_writer(*version)),
                _ => false,
            }
    }

    fn collapse(&self, class: Class, cycle: &[Edge]) -> FoundCycle {
        let count = self.members.len() as u32;
        let member = |node: u32| if node < count { node } else { self.owner[(node - count) as usize] };
        let to_history = |node: u32| self.members[member(node) as usize];
        let between = cycle.iter().filter(|edge| edge.kind() != EdgeKind::So);
        let cycle = between.map(|edge| edge.between(to_history(edge.from), to_history(edge.to))).collect();
        FoundCycle { class, variant: Variant::Plain, cycle }
    }
}
