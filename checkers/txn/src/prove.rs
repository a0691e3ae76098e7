//! Finds commit orders for the valid levels when no serial schedule proves them all. Each order
//! counts only after [`isolation`](verifier::isolation) has replayed it.
//!
//! A level is a set of forbidden anomalies, each of which must be shown absent. The strongest goal
//! comes first, because its order settles most others. With a known version order, the order is a
//! topological sort of the rule's edges, starting from time order; otherwise it comes from the weak
//! checkers and the solver.

use check_types::{Class, Classes, Commits, Edge, EdgeKind, Rule, Variant, class_bit};
use history::txn::{MicroOpKind, NEVER, Transactions};
use verifier::isolation::{NONE, Replay, excluded, previous, replay};

use super::statements;
use super::weak::windows::{Edges, Order};

/// What the checker found out about a history.
pub struct ProofInputs {
    /// Which transactions happened.
    pub live: Vec<bool>,
    /// Their dependencies; all of them, if `known`.
    pub edges: Vec<Edge>,
    /// Whether the order of versions is known.
    pub known: bool,
    /// Orders that were found on the way.
    pub stock: Vec<Commits>,
}

/// What was proven.
#[derive(Default)]
pub struct Proofs {
    /// The orders, each replayed.
    pub commits: Vec<Commits>,
    /// The anomalies that are absent then.
    pub absent: Classes,
    /// For each rejected order: what it should have excluded, and why it does not.
    pub refused: Vec<(Classes, String)>,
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

/// Proves the `wanted` anomalies absent, as far as orders can. The `broken` ones are present.
pub fn prove(transactions: &Transactions, (wanted, broken): (Classes, Classes), inputs: &ProofInputs) -> Proofs {
    let mut proven = Proofs::default();
    for (class, rule) in GOALS {
        for variant in Variant::ALL.into_iter().rev() {
            let target = class_bit(class, variant);
            if wanted & target & !proven.absent != 0 {
                let goal = Goal { target, rule: fitting(rule, broken), keep: variant, broken };
                pursue(transactions, &goal, inputs, &mut proven);
            }
        }
    }
    proven
}

/// An anomaly to exclude, the rule to try, and the anomalies that an order must not exclude.
struct Goal {
    target: Classes,
    rule: Rule,
    keep: Variant,
    broken: Classes,
}

fn pursue(transactions: &Transactions, goal: &Goal, inputs: &ProofInputs, proven: &mut Proofs) {
    let (rule, keep) = (goal.rule, goal.keep);
    let fits = |rule, keep| {
        let shown = excluded(rule, keep);
        shown & goal.target != 0 && shown & goal.broken == 0
    };
    let found = inputs.stock.iter().find(|commits| fits(commits.rule, commits.keep)).cloned();
    let own = || {
        fits(rule, keep)
            .then(|| order(transactions, inputs, rule, keep).map(|order| Commits { rule, keep, order }))
            .flatten()
    };
    let Some(commits) = found.or_else(own) else { return };
    let shown = excluded(commits.rule, commits.keep);
    match replay(transactions, &commits) {
        Replay::Fits => {
            proven.absent |= shown;
            proven.commits.push(commits);
        }
        Replay::Flaw(flaw) => proven.refused.push((shown, flaw.why)),
        Replay::TooLong => {}
    }
}

/// A rule that fits the history.
fn fitting(rule: Rule, broken: Classes) -> Rule {
    match rule {
        Rule::Parallel if broken & class_bit(Class::Internal, Variant::Plain) != 0 => Rule::Consistent,
        rule => rule,
    }
}

/// An order of transactions, or of their starts and commits, that keeps what a rule asks for.
/// O(edges + transactions).
fn order(transactions: &Transactions, inputs: &ProofInputs, rule: Rule, keep: Variant) -> Option<Vec<u32>> {
    // Versions that nobody read may come in any order where only the order of commits counts.
    let any = rule == Rule::Written || rule == Rule::Committed;
    if !inputs.known && !any {
        return None;
    }
    if rule == Rule::Statements {
        return statements::commits(transactions, &inputs.live, &inputs.edges);
    }
    let nodes = Nodes { transactions, rule, width: if rule.is_split() { 2 } else { 1 } };
    let time = TimeOrder::new(&nodes, inputs, keep);
    let mut order = Order::given(time.at);
    order.keep(&KnownEdges { nodes: &nodes, edges: &inputs.edges, time: &time.edges }).ok()?;
    // A shift instead of a division by the width, which is 1 or 2.
    let inside = |node: &u32| inputs.live.get((node >> (nodes.width - 1)) as usize).copied().unwrap_or(false);
    Some(order.at.into_iter().filter(inside).collect())
}

/// What is known from the data and from time.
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

/// A node for each transaction, or one for its start and one for its commit.
struct Nodes<'a> {
    transactions: &'a Transactions,
    rule: Rule,
    width: u32,
}

impl Nodes<'_> {
    fn start(&self, t: u32) -> u32 {
        t * self.width
    }

    fn commit(&self, t: u32) -> u32 {
        t * self.width + self.width - 1
    }

    #[inline(always)]
    fn edges(&self, edges: &[Edge], mut visit: impl FnMut(Edge, bool)) {
        let writes = |t: u32| {
            self.transactions.ops(t).iter().any(|op| matches!(op.kind, MicroOpKind::Append | MicroOpKind::Write))
        };
        // A table of endpoints (start or commit) by edge kind avoids an unpredictable branch.
        let (start, commit) = (0, self.width - 1);
        let ends = [EdgeKind::Ww, EdgeKind::Wr, EdgeKind::Rw, EdgeKind::So, EdgeKind::Rt].map(|kind| match kind {
            EdgeKind::Rw => (start, commit, self.rule <= Rule::Prefix),
            EdgeKind::Wr => (commit, start, self.rule != Rule::Written),
            EdgeKind::Ww if self.rule == Rule::Prefix => (commit, commit, true),
            _ => (commit, start, true),
        });
        for edge in edges {
            let (from, to, counts) = ends[edge.kind() as usize];
            let counts = counts || self.rule == Rule::Updates && writes(edge.from);
            visit(edge.between(edge.from * self.width + from, edge.to * self.width + to), counts);
        }
        if self.width == 2 {
            let both = |t: u32| Edge::new(EdgeKind::So, self.start(t), self.commit(t), 0);
            (0..self.transactions.len() as u32).for_each(|t| visit(both(t), true));
        }
    }
}

/// The constraints of time and sessions.
struct TimeOrder {
    /// The nodes in order of time; where real time counts, instants behind completions too.
    at: Vec<u32>,
    edges: Vec<Edge>,
}

impl TimeOrder {
    fn new(nodes: &Nodes, inputs: &ProofInputs, keep: Variant) -> TimeOrder {
        let count = nodes.transactions.len() * 3;
        let mut time = TimeOrder { at: Vec::with_capacity(count), edges: Vec::with_capacity(count) };
        if keep == Variant::Realtime && nodes.transactions.timed {
            time.instants(nodes, &inputs.live);
            return time;
        }
        for (t, completion) in events(nodes.transactions) {
            // Starts and commits are handled alike, to avoid an unpredictable branch.
            if nodes.width == 2 || completion {
                time.at.push(t * nodes.width + (nodes.width - 1) * u32::from(completion));
            }
            if !completion & (nodes.transactions.completed[t as usize] == NEVER) {
                time.at.push(nodes.commit(t));
            }
        }
        if keep >= Variant::Process {
            time.sessions(nodes, &inputs.live);
        }
        time
    }

    /// Adds an instant after each run of completions; later invocations follow it.
    fn instants(&mut self, nodes: &Nodes, live: &[bool]) {
        let transactions = nodes.transactions;
        // The next instant, whether it is still to come, and the last one.
        let (mut instant, mut comes, mut last) = (transactions.len() as u32 * nodes.width, false, None);
        for (t, completion) in events(transactions) {
            if completion {
                self.at.push(nodes.commit(t));
                if live[t as usize] {
                    self.edges.push(Edge::new(EdgeKind::Rt, nodes.commit(t), instant, 0));
                    comes = true;
                }
                continue;
            }
            if std::mem::take(&mut comes) {
                self.at.push(instant);
                self.edges.extend(last.map(|last| Edge::new(EdgeKind::Rt, last, instant, 0)));
                last = Some(instant);
                instant += 1;
            }
            if nodes.width == 2 {
                self.at.push(nodes.start(t));
            }
            if transactions.completed[t as usize] == NEVER {
                self.at.push(nodes.commit(t));
            }
            self.edges.extend(last.map(|last| Edge::new(EdgeKind::Rt, last, nodes.start(t), 0)));
        }
        self.at.extend(comes.then_some(instant));
    }

    fn sessions(&mut self, nodes: &Nodes, live: &[bool]) {
        let before = previous(nodes.transactions).into_iter().zip(0..);
        let follows = before.filter(|(before, t)| *before != NONE && live[*t as usize]);
        self.edges.extend(follows.map(|(before, t)| Edge::new(EdgeKind::So, nodes.commit(before), nodes.start(t), 0)));
    }
}

/// Invocations and completions of all transactions, in order of time.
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
