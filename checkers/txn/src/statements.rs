//! Finds anomalies between the statements of one transaction.
//!
//! It uses Adya's unfolded serialization graph (1999): every micro-operation is a node, in program
//! order, followed by the commit. A read follows the commit that it saw and precedes the one it
//! missed.
//!
//! - G-monotonic: a cycle with one anti-dependency: a read missed what an earlier one depended on.
//! - G-MSR: any cycle, with ww edges between commits only: the reads fit no monotonic snapshots.

use check_types::sort::sort_by_key;
use check_types::{Class, Edge, EdgeKind, Variant};
use history::txn::{MicroOp, MicroOpKind, Transactions};

use super::cycles::{CycleGraph, FoundCycle, OutOfBudget};
use crate::graph::{components_of, topological};

/// A shortest cycle with one anti-dependency, among `edges` without sessions and real time.
/// `members`: the transactions that these number. `Err`: the search ran out of its budget.
pub fn monotonic_view(
    transactions: &Transactions,
    members: &[u32],
    edges: &[Edge],
) -> Result<Option<FoundCycle>, Class> {
    let unfolded = Unfolded::new(transactions, members);
    match unfolded.part(edges, true).read_skew() {
        Ok(cycle) => Ok(cycle.map(|cycle| unfolded.collapse(Class::GMonotonic, &cycle))),
        Err(OutOfBudget) => Err(Class::GMonotonic),
    }
}

/// The same with any number of anti-dependencies, and overwrites that order commits only.
pub fn monotonic_snapshot(
    transactions: &Transactions,
    members: &[u32],
    edges: &[Edge],
) -> Result<Option<FoundCycle>, Class> {
    let unfolded = Unfolded::new(transactions, members);
    let cycle = unfolded.part(edges, false).shortest_with(EdgeKind::Rw);
    Ok(cycle.map(|cycle| unfolded.collapse(Class::GMsr, &cycle)))
}

/// An order of the commits of `live` transactions by which every statement reads a state of the
/// store, none an older one than the statement before. `None`: there is none. Only transactions on
/// cycles are unfolded.
pub fn commits(transactions: &Transactions, live: &[bool], edges: &[Edge]) -> Option<Vec<u32>> {
    let component = components_of(live.len(), edges);
    let inside = |edge: &&Edge| component[edge.from as usize] == component[edge.to as usize];
    let inner: Vec<Edge> = edges.iter().filter(inside).copied().collect();
    let mut members: Vec<u32> = inner.iter().map(|edge| edge.from).collect();
    members.sort_unstable();
    members.dedup();
    let member = |t: u32| members.partition_point(|other| *other < t) as u32;
    let inner: Vec<Edge> = inner.iter().map(|edge| edge.between(member(edge.from), member(edge.to))).collect();
    let unfolded = Unfolded::new(transactions, &members);
    let nodes = members.len() + unfolded.owner.len();
    let sorted = topological(nodes, &unfolded.edges(&inner, false));
    if sorted.len() < nodes {
        return None;
    }
    let mut rank = vec![0u32; live.len()];
    let committed = sorted.into_iter().filter_map(|node| members.get(node as usize));
    committed.zip(1..).for_each(|(t, place)| rank[*t as usize] = place);
    let mut order: Vec<u32> = (0..live.len() as u32).filter(|t| live[*t as usize]).collect();
    // Whatever a component leads to has a lower number.
    sort_by_key(&mut order, |t| (std::cmp::Reverse(component[*t as usize]), rank[*t as usize]));
    Some(order)
}

/// Nodes: the commits of all members, then their micro-operations.
struct Unfolded<'a> {
    transactions: &'a Transactions,
    members: &'a [u32],
    /// Where the micro-operations of each member begin; one more entry than members.
    first: Vec<u32>,
    /// The member of each micro-operation.
    owner: Vec<u32>,
}

impl<'a> Unfolded<'a> {
    fn new(transactions: &'a Transactions, members: &'a [u32]) -> Unfolded<'a> {
        let (mut first, mut owner) = (Vec::with_capacity(members.len() + 1), Vec::new());
        for (member, t) in members.iter().enumerate() {
            first.push((members.len() + owner.len()) as u32);
            owner.extend(transactions.ops(*t).iter().map(|_| member as u32));
        }
        first.push((members.len() + owner.len()) as u32);
        Unfolded { transactions, members, first, owner }
    }

    fn part(&self, edges: &[Edge], writes: bool) -> CycleGraph {
        CycleGraph::from_edges(self.members.len() + self.owner.len(), self.members.len(), self.edges(edges, writes))
    }

    /// `writes`: an overwrite precedes what its transaction does after it, not only its commit.
    fn edges(&self, edges: &[Edge], writes: bool) -> Vec<Edge> {
        let mut unfolded = Vec::with_capacity(edges.len() + self.owner.len());
        for member in 0..self.members.len() as u32 {
            let mut nodes: Vec<u32> = (self.first[member as usize]..self.first[member as usize + 1]).collect();
            nodes.push(member);
            unfolded.extend(nodes.windows(2).map(|pair| Edge::new(EdgeKind::So, pair[0], pair[1], 0)));
        }
        for edge in edges {
            let (from, to) = match edge.kind() {
                EdgeKind::Wr => (edge.from, self.first[edge.to as usize] + self.saw(edge)),
                EdgeKind::Rw => (self.first[edge.from as usize] + self.missed(edge), edge.to),
                _ if writes => (edge.from, self.first[edge.to as usize] + self.wrote(edge)),
                _ => (edge.from, edge.to),
            };
            unfolded.push(edge.between(from, to));
        }
        unfolded
    }

    fn ops(&self, member: u32) -> &[MicroOp] {
        self.transactions.ops(self.members[member as usize])
    }

    /// The first read that saw anything of the writer.
    fn saw(&self, edge: &Edge) -> u32 {
        let saw = |op: &MicroOp| self.shows(op, edge.from, edge.key());
        self.ops(edge.to).iter().position(saw).unwrap_or(0) as u32
    }

    /// The last read that missed the writer; for registers, before the reader's own write.
    fn missed(&self, edge: &Edge) -> u32 {
        let ops = self.ops(edge.from);
        let own = |op: &MicroOp| op.kind == MicroOpKind::Write && op.key == edge.key();
        let before = ops.iter().position(own).unwrap_or(ops.len());
        let is_read = |op: &MicroOp| op.kind.is_read() && op.key == edge.key();
        let missed = |op: &MicroOp| is_read(op) && !self.shows(op, edge.to, edge.key());
        ops[..before].iter().rposition(missed).unwrap_or(0) as u32
    }

    /// The first write to the key.
    fn wrote(&self, edge: &Edge) -> u32 {
        let wrote = |op: &MicroOp| matches!(op.kind, MicroOpKind::Append | MicroOpKind::Write) && op.key == edge.key();
        self.ops(edge.to).iter().position(wrote).unwrap_or(0) as u32
    }

    /// Whether a read of the key shows a version of a writer.
    fn shows(&self, op: &MicroOp, writer: u32, key: u32) -> bool {
        let of_writer = |version: u32| {
            let mut ops = self.ops(writer).iter();
            ops.any(|op| matches!(op.kind, MicroOpKind::Append | MicroOpKind::Write) && op.value == version)
        };
        op.key == key
            && match op.kind {
                MicroOpKind::Read => of_writer(op.value),
                MicroOpKind::ReadList => self.transactions.list(op).iter().any(|version| of_writer(*version)),
                _ => false,
            }
    }

    fn collapse(&self, class: Class, cycle: &[Edge]) -> FoundCycle {
        let count = self.members.len() as u32;
        let member = |node: u32| if node < count { node } else { self.owner[(node - count) as usize] };
        let outside = |node: u32| self.members[member(node) as usize];
        let between = cycle.iter().filter(|edge| edge.kind() != EdgeKind::So);
        let cycle = between.map(|edge| edge.between(outside(edge.from), outside(edge.to))).collect();
        FoundCycle { class, variant: Variant::Plain, cycle }
    }
}
