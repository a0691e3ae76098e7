//! Finds commit orders that prove the valid levels when no serial schedule proves them all. An
//! order is accepted only after [`isolation`](verifier::isolation) has replayed it.
//!
//! To prove a level, each anomaly that it forbids must be shown absent. The strongest rule is tried
//! first, because its order also excludes most weaker anomalies. If the version order is known, the
//! commit order is a topological sort of the rule's edges, seeded with time order. Otherwise it
//! comes from the weak checkers and the solver.

use history::txn::{NEVER, Transactions};
use history::verdicts::{Class, Classes, Commits, Edge, EdgeKind, Limit, Rule, Variant, class_bit};
use verifier::isolation::{NONE, Replay, excluded, previous, replay};

use super::statements;
use super::weak::windows::{Edges, Order};

/// The results of the anomaly search that the proofs need.
pub struct ProofInputs {
    /// By transaction: whether it committed (`ok`, or `info` with an observed write).
    pub committed: Vec<bool>,
    /// The dependency edges between committed transactions; complete if `has_version_order`.
    pub edges: Vec<Edge>,
    /// Whether the order of versions is known.
    pub has_version_order: bool,
    /// Commit orders that the weak checkers and the solver already found.
    pub commit_orders: Vec<Commits>,
}

/// The accepted and rejected commit orders.
#[derive(Default)]
pub struct Proofs {
    /// The orders that passed replay.
    pub accepted: Vec<Commits>,
    /// The anomalies that the accepted orders exclude.
    pub absent: Classes,
    /// For each rejected order: the anomalies it should have excluded, and why its replay failed.
    pub rejected: Vec<(Classes, String)>,
}

/// The anomalies to exclude, strongest first, and the rule that excludes each.
const GOALS: [(Class, Rule); 13] = [
    (Class::G2Item, Rule::Serial),
    (Class::GNonadjacent, Rule::Snapshot),
    (Class::PrefixCycle, Rule::Prefix),
    (Class::GUpdate, Rule::Updates),
    (Class::GMsr, Rule::Statements),
    (Class::GSingle, Rule::Parallel),
    (Class::GMonotonic, Rule::MonotonicView),
    (Class::StaleCausal, Rule::Causal),
    (Class::FracturedRead, Rule::Atomic),
    (Class::VanishedTransaction, Rule::MonotonicAtomic),
    (Class::LostUpdate, Rule::Cursor),
    (Class::G1c, Rule::Committed),
    (Class::G0, Rule::Written),
];

/// Tries to prove the `forbidden` anomalies absent. `present`: the anomalies already found.
pub fn prove(
    transactions: &Transactions,
    (forbidden, present): (Classes, Classes),
    inputs: &ProofInputs,
    limit: &Limit,
) -> Proofs {
    let mut proven = Proofs::default();
    let has_internal = present & class_bit(Class::Internal, Variant::Plain) != 0;
    for (class, rule) in GOALS {
        let rule = if rule == Rule::Parallel && has_internal { Rule::Consistent } else { rule };
        for variant in Variant::ALL.into_iter().rev() {
            let target = class_bit(class, variant);
            if forbidden & target & !proven.absent != 0 && limit.exceeded().is_none() {
                prove_goal(transactions, &Goal { target, rule, variant, present }, inputs, &mut proven);
            }
        }
    }
    proven
}

/// Exclude `target` by an order under `rule` and `variant` that excludes nothing `present`.
struct Goal {
    target: Classes,
    rule: Rule,
    variant: Variant,
    present: Classes,
}

fn prove_goal(transactions: &Transactions, goal: &Goal, inputs: &ProofInputs, proven: &mut Proofs) {
    let rule = goal.rule;
    let variant = goal.variant;
    let meets_goal = |rule, variant| {
        let excludes = excluded(rule, variant);
        excludes & goal.target != 0 && excludes & goal.present == 0
    };
    let existing = inputs.commit_orders.iter().find(|commits| meets_goal(commits.rule, commits.keep)).cloned();
    let build_order = || {
        meets_goal(rule, variant)
            .then(|| topo_sort(transactions, inputs, rule, variant).map(|order| Commits { rule, keep: variant, order }))
            .flatten()
    };
    let Some(commits) = existing.or_else(build_order) else { return };
    let excludes = excluded(commits.rule, commits.keep);
    match replay(transactions, &commits) {
        Replay::Fits => {
            proven.absent |= excludes;
            proven.accepted.push(commits);
        }
        Replay::Flaw(flaw) => proven.rejected.push((excludes, flaw.why)),
        Replay::TooLong => {}
    }
}

/// Topologically sorts the committed transactions (or their starts and commits) by the edges that
/// `rule` requires. `None` on a cycle or an unknown version order. O(edges + transactions).
fn topo_sort(transactions: &Transactions, inputs: &ProofInputs, rule: Rule, variant: Variant) -> Option<Vec<u32>> {
    // These two rules constrain only the commit order, so unread versions may come in any order.
    let ignores_version_order = rule == Rule::Written || rule == Rule::Committed;
    if !inputs.has_version_order && !ignores_version_order {
        return None;
    }
    if rule == Rule::Statements {
        return statements::commits(transactions, &inputs.committed, &inputs.edges);
    }
    let nodes = Nodes { transactions, rule, per_txn: if rule.is_split() { 2 } else { 1 } };
    let time = TimeOrder::new(&nodes, inputs, variant);
    let mut order = Order::from_nodes(time.sequence);
    order.sort_by_edges(&KnownEdges { nodes: &nodes, edges: &inputs.edges, time: &time.edges }).ok()?;
    // `node / per_txn` as a shift; the divisor is 1 or 2.
    let is_committed = |node: &u32| inputs.committed.get((node >> (nodes.per_txn - 1)) as usize) == Some(&true);
    Some(order.at.into_iter().filter(is_committed).collect())
}

/// The dependency edges and the time or session edges.
struct KnownEdges<'a> {
    nodes: &'a Nodes<'a>,
    edges: &'a [Edge],
    time: &'a [Edge],
}

impl Edges for KnownEdges<'_> {
    #[inline(always)]
    fn each(&self, mut visit: impl FnMut(Edge, bool)) {
        self.nodes.edges(self.edges, &mut visit);
        self.time.iter().for_each(|edge| visit(*edge, true));
    }
}

/// The node numbering: one node per transaction, or a start node and a commit node.
struct Nodes<'a> {
    transactions: &'a Transactions,
    rule: Rule,
    /// Nodes per transaction: 1 or 2.
    per_txn: u32,
}

impl Nodes<'_> {
    fn start(&self, t: u32) -> u32 {
        t * self.per_txn
    }

    fn commit(&self, t: u32) -> u32 {
        t * self.per_txn + self.per_txn - 1
    }

    #[inline(always)]
    fn edges(&self, edges: &[Edge], mut visit: impl FnMut(Edge, bool)) {
        let writes = |t: u32| self.transactions.ops(t).iter().any(|op| op.kind.is_write());
        // A table of endpoints (start or commit) by edge kind avoids an unpredictable branch.
        let start = 0;
        let commit = self.per_txn - 1;
        let ends = [EdgeKind::Ww, EdgeKind::Wr, EdgeKind::Rw, EdgeKind::So, EdgeKind::Rt].map(|kind| match kind {
            EdgeKind::Rw => (start, commit, self.rule <= Rule::Prefix),
            EdgeKind::Wr => (commit, start, self.rule != Rule::Written),
            EdgeKind::Ww if self.rule == Rule::Prefix => (commit, commit, true),
            _ => (commit, start, true),
        });
        for edge in edges {
            let (from, to, applies) = ends[edge.kind() as usize];
            let applies = applies || self.rule == Rule::Updates && writes(edge.from);
            visit(edge.between(edge.from * self.per_txn + from, edge.to * self.per_txn + to), applies);
        }
        if self.per_txn == 2 {
            let start_to_commit = |t: u32| Edge::new(EdgeKind::So, self.start(t), self.commit(t), 0);
            (0..self.transactions.len() as u32).for_each(|t| visit(start_to_commit(t), true));
        }
    }
}

/// The real-time or session edges, and the initial order for the topological sort.
struct TimeOrder {
    /// The nodes in time order, including the real-time barriers.
    sequence: Vec<u32>,
    edges: Vec<Edge>,
}

impl TimeOrder {
    fn new(nodes: &Nodes, inputs: &ProofInputs, variant: Variant) -> TimeOrder {
        let count = nodes.transactions.len() * 3;
        let mut time = TimeOrder { sequence: Vec::with_capacity(count), edges: Vec::with_capacity(count) };
        if variant == Variant::Realtime && nodes.transactions.timed {
            time.add_real_time_edges(nodes, &inputs.committed);
            return time;
        }
        for (t, completion) in events(nodes.transactions) {
            // Starts and commits are handled alike, to avoid an unpredictable branch.
            if nodes.per_txn == 2 || completion {
                time.sequence.push(t * nodes.per_txn + (nodes.per_txn - 1) * u32::from(completion));
            }
            if !completion & (nodes.transactions.completed[t as usize] == NEVER) {
                time.sequence.push(nodes.commit(t));
            }
        }
        if variant >= Variant::Process {
            time.add_session_edges(nodes, &inputs.committed);
        }
        time
    }

    /// Encodes real-time order in O(n) edges: completion -> barrier -> later invocation.
    fn add_real_time_edges(&mut self, nodes: &Nodes, committed: &[bool]) {
        let transactions = nodes.transactions;
        // `pending`: a completion points to `barrier`, which is not in `sequence` yet.
        let mut barrier = transactions.len() as u32 * nodes.per_txn;
        let mut pending = false;
        let mut last = None;
        for (t, completion) in events(transactions) {
            if completion {
                self.sequence.push(nodes.commit(t));
                if committed[t as usize] {
                    self.edges.push(Edge::new(EdgeKind::Rt, nodes.commit(t), barrier, 0));
                    pending = true;
                }
                continue;
            }
            if std::mem::take(&mut pending) {
                self.sequence.push(barrier);
                self.edges.extend(last.map(|last| Edge::new(EdgeKind::Rt, last, barrier, 0)));
                last = Some(barrier);
                barrier += 1;
            }
            if nodes.per_txn == 2 {
                self.sequence.push(nodes.start(t));
            }
            if transactions.completed[t as usize] == NEVER {
                self.sequence.push(nodes.commit(t));
            }
            self.edges.extend(last.map(|last| Edge::new(EdgeKind::Rt, last, nodes.start(t), 0)));
        }
        self.sequence.extend(pending.then_some(barrier));
    }

    fn add_session_edges(&mut self, nodes: &Nodes, committed: &[bool]) {
        let prev = previous(nodes.transactions).into_iter().zip(0..);
        let pairs = prev.filter(|(prev, t)| *prev != NONE && committed[*t as usize]);
        self.edges.extend(pairs.map(|(prev, t)| Edge::new(EdgeKind::So, nodes.commit(prev), nodes.start(t), 0)));
    }
}

/// All invocations and completions in time order, as (transaction, is completion).
fn events(transactions: &Transactions) -> impl Iterator<Item = (u32, bool)> {
    let count = transactions.len() as u32;
    let mut events = vec![NEVER; 2 * count as usize];
    for t in 0..count {
        events[transactions.invoked[t as usize] as usize] = 2 * t;
        if let Some(event) = events.get_mut(transactions.completed[t as usize] as usize) {
            *event = 2 * t + 1;
        }
    }
    events.into_iter().filter(|event| *event != NEVER).map(|event| (event / 2, event % 2 == 1))
}
