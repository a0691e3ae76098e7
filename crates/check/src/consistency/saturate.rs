//! Saturation: adds inferred edges to the happens-before graph until a fixed point or a cycle.
//!
//! There are two rules. *Before*: a write that precedes a read of another value of its key precedes
//! that value's write. *After*: a read precedes every write that replaced its value; this holds
//! only if all processes agree on one order.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use history::verdicts::{AnomalyType, Limit};

use super::clocks::{Clocks, Edges, Graph, Reason, poll};
use super::counterexample::{Argument, Refutation};
use super::overwritten::{must_precede, overwritten};
use super::sessions::{INITIAL, NONE};

/// The rules to apply.
#[derive(Clone, Copy)]
pub(super) struct Rules {
    /// The session whose reads the *before* rule applies to, or all sessions.
    pub reader: Option<u32>,
    /// Whether *after* is applied, too.
    pub one_order: bool,
}

/// The result of saturation.
pub(super) enum Saturation {
    /// No contradiction: all edges that follow, (source, target).
    Open(Vec<(u32, u32)>),
    /// A contradiction.
    Broken(Refutation),
}

/// The maximum number of rounds, each `O(n k)`. A history that needs more is undecided.
const MAX_ROUNDS: usize = 200;

/// Applies the rules until a fixed point: `O(n k)` per round, and few rounds in practice. Fails if
/// memory or rounds run out, or the check is cancelled.
pub(super) fn saturate(graph: &Graph<'_>, rules: Rules, limit: &Limit) -> Result<Saturation, Reason> {
    let mut inference = Inference::new(*graph);
    for _ in 0..MAX_ROUNDS {
        poll(limit)?;
        let edges = inference.as_edges();
        let order = match (Graph { edges: &edges, ..*graph }).order() {
            Ok(order) => order,
            Err(cycle) => return Ok(Saturation::Broken(inference.refutation(&Contradiction::Cycle(cycle)))),
        };
        match inference.round(&edges, &order, rules, limit)? {
            Some(contradiction) => return Ok(Saturation::Broken(inference.refutation(&contradiction))),
            None if inference.is_fixed_point() => return Ok(Saturation::Open(inference.pairs())),
            None => {}
        }
    }
    Err(format!("{MAX_ROUNDS} rounds of reasoning did not come to an end"))
}

/// Applies *before* once to all reads and, if `converging`, checks for cycles. Returns a violation
/// if there is one. Fails if memory runs out, or the check is cancelled.
pub(super) fn single_round(graph: &Graph<'_>, converging: bool, limit: &Limit) -> Result<Option<Refutation>, Reason> {
    let mut inference = Inference::new(*graph);
    let no_edges = Edges::default();
    let order = match (Graph { edges: &no_edges, ..*graph }).order() {
        Ok(order) => order,
        Err(cycle) => return Ok(Some(inference.refutation(&Contradiction::Cycle(cycle)))),
    };
    if let Some(contradiction) = inference.round(&no_edges, &order, Rules { reader: None, one_order: false }, limit)? {
        return Ok(Some(inference.refutation(&contradiction)));
    }
    if !converging {
        return Ok(None);
    }
    let cycle = (Graph { edges: &inference.as_edges(), ..*graph }).order().err();
    Ok(cycle.map(|cycle| inference.refutation(&Contradiction::Cycle(cycle))))
}

/// A causal order of all operations that also arbitrates concurrent writes, if that is possible.
/// `None`: causality has a cycle, or memory ran out.
pub(super) fn arbitrate(graph: &Graph<'_>, limit: &Limit) -> Option<Vec<u32>> {
    let mut inference = Inference::new(*graph);
    let no_edges = Edges::default();
    let order = (Graph { edges: &no_edges, ..*graph }).order().ok()?;
    match inference.round(&no_edges, &order, Rules { reader: None, one_order: false }, limit) {
        Ok(None) => (Graph { edges: &inference.as_edges(), ..*graph }).order().ok().or(Some(order)),
        _ => Some(order),
    }
}

/// Why there is no order.
pub(super) enum Contradiction {
    /// Each operation is preceded by the next, and the last by the first.
    Cycle(Vec<u32>),
    /// `read` returned a value that `over`, which precedes it, had overwritten.
    Replaced { over: u32, read: u32 },
}

/// An edge that a rule inferred from `read`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct InferredEdge {
    source: u32,
    target: u32,
    read: u32,
}

/// The edges inferred from a graph.
pub(super) struct Inference<'a> {
    base: Graph<'a>,
    edges: Vec<InferredEdge>,
    /// The number of edges before each round.
    rounds: Vec<usize>,
}

impl<'a> Inference<'a> {
    /// The graph must have no extra edges yet.
    pub fn new(base: Graph<'a>) -> Inference<'a> {
        Inference { base, edges: Vec::new(), rounds: Vec::new() }
    }

    fn pairs(&self) -> Vec<(u32, u32)> {
        self.edges.iter().map(|edge| (edge.source, edge.target)).collect()
    }

    fn as_edges(&self) -> Edges {
        Edges::new(&self.pairs(), self.base.sessions.len())
    }

    fn is_fixed_point(&self) -> bool {
        self.rounds.last() == Some(&self.edges.len())
    }

    /// Applies the rules once to the base graph and `edges`.
    fn round(
        &mut self,
        edges: &Edges,
        order: &[u32],
        rules: Rules,
        limit: &Limit,
    ) -> Result<Option<Contradiction>, Reason> {
        let graph = Graph { edges, ..self.base };
        let clocks = Clocks::from_graph(&graph, order, limit)?;
        let in_scope = |op: u32| rules.reader.is_none_or(|session| graph.sessions.session[op as usize] == session);
        let running = || order.iter().copied().take_while(|_| limit.exceeded().is_none());
        let mut new = Vec::new();
        let contradiction = overwritten(&graph, &clocks, running(), in_scope, |read, over| {
            let from = graph.from[read as usize];
            if from == INITIAL || clocks.ordered(from, over) {
                return Some(Contradiction::Replaced { over, read });
            }
            if !clocks.ordered(over, from) {
                new.push(InferredEdge { source: over, target: from, read });
            }
            None
        });
        if rules.one_order && contradiction.is_none() {
            must_precede(&graph, &clocks, running(), |read, write| {
                new.push(InferredEdge { source: read, target: write, read });
            });
        }
        poll(limit)?;
        new.sort_unstable();
        new.dedup_by_key(|edge| (edge.source, edge.target));
        self.rounds.push(self.edges.len());
        self.edges.extend(new);
        Ok(contradiction)
    }

    /// The argument for a violation, with all inferred edges that it depends on.
    pub fn refutation(&self, contradiction: &Contradiction) -> Refutation {
        let edges_by_target = self.edges_by_target();
        let all = self.edges.len();
        let mut used: BTreeSet<usize> = BTreeSet::new();
        let mut refutation = match contradiction {
            Contradiction::Cycle(cycle) => {
                let mut path = Vec::new();
                let next = cycle.iter().cycle().skip(1);
                for (target_op, source_op) in cycle.iter().zip(next) {
                    let claim = Claim { source_op: *source_op, target_op: *target_op, edge_limit: all };
                    // The cycle goes backwards.
                    path.splice(0..0, self.path(claim, &edges_by_target, &mut used));
                }
                path.dedup();
                Refutation::new(AnomalyType::CausalCycle, Argument::cycle(self.drop_session_steps(path)))
            }
            Contradiction::Replaced { over, read } => {
                let from = self.base.from[*read as usize];
                let to_read = self.path(
                    Claim { source_op: *over, target_op: *read, edge_limit: all },
                    &edges_by_target,
                    &mut used,
                );
                if from == INITIAL {
                    Refutation::new(AnomalyType::CausalWriteUnseen, Argument::missed(to_read))
                } else {
                    let to_overwrite = self.path(
                        Claim { source_op: from, target_op: *over, edge_limit: all },
                        &edges_by_target,
                        &mut used,
                    );
                    Refutation::new(AnomalyType::OverwrittenRead, Argument::stale(to_overwrite, to_read))
                }
            }
        };
        if !used.is_empty() {
            refutation.kind = AnomalyType::ConflictingOrders;
        }
        let mut explained: BTreeSet<usize> = BTreeSet::new();
        while let Some(edge) = used.pop_last() {
            if explained.insert(edge) {
                // An edge is justified only by edges of earlier rounds.
                let argument = self.reason(edge, &edges_by_target, &mut used);
                refutation.arguments.insert(0, argument);
            }
        }
        refutation
    }

    /// Drops the operations at which a path merely continues within a session.
    fn drop_session_steps(&self, path: Vec<u32>) -> Vec<u32> {
        let session = |i: usize| self.base.sessions.session[path[i] as usize];
        let inner =
            |i: usize| i > 0 && i + 1 < path.len() && session(i - 1) == session(i) && session(i) == session(i + 1);
        (0..path.len()).filter(|&i| !inner(i)).map(|i| path[i]).collect()
    }

    /// The edges by target.
    fn edges_by_target(&self) -> BTreeMap<u32, Vec<usize>> {
        let mut edges_by_target: BTreeMap<u32, Vec<usize>> = BTreeMap::new();
        self.edges.iter().enumerate().for_each(|(i, edge)| edges_by_target.entry(edge.target).or_default().push(i));
        edges_by_target
    }

    /// A shortest path from an operation to a later one.
    pub fn shortest_path(&self, source_op: u32, target_op: u32) -> Vec<u32> {
        self.path(Claim { source_op, target_op, edge_limit: 0 }, &BTreeMap::new(), &mut BTreeSet::new())
    }

    /// A shortest path, adding the inferred edges on it to `used`.
    fn path(&self, claim: Claim, edges_by_target: &BTreeMap<u32, Vec<usize>>, used: &mut BTreeSet<usize>) -> Vec<u32> {
        let mut reached: BTreeMap<u32, (u32, Option<usize>)> = BTreeMap::new();
        let mut queue = VecDeque::from([claim.target_op]);
        'search: while let Some(op) = queue.pop_front() {
            let i = op as usize;
            let direct = [self.base.sessions.previous[i], self.base.from[i]].into_iter().filter(|o| *o < INITIAL);
            let inference =
                edges_by_target.get(&op).into_iter().flatten().copied().filter(|edge| *edge < claim.edge_limit);
            let steps = direct.map(|before| (before, None)).chain(inference.map(|e| (self.edges[e].source, Some(e))));
            for (before, edge) in steps {
                if let std::collections::btree_map::Entry::Vacant(entry) = reached.entry(before) {
                    entry.insert((op, edge));
                    if before == claim.source_op {
                        break 'search;
                    }
                    queue.push_back(before);
                }
            }
        }
        let mut path = vec![claim.source_op];
        let mut at = claim.source_op;
        while let Some(&(next, edge)) = reached.get(&at) {
            used.extend(edge);
            path.push(next);
            if next == claim.target_op {
                break;
            }
            at = next;
        }
        self.drop_session_steps(path)
    }

    /// The argument for an inferred edge.
    fn reason(&self, edge: usize, edges_by_target: &BTreeMap<u32, Vec<usize>>, used: &mut BTreeSet<usize>) -> Argument {
        let edge_limit = self.rounds[self.rounds.partition_point(|start| *start <= edge) - 1];
        let InferredEdge { source, target, read } = self.edges[edge];
        if source != read {
            let path = self.path(Claim { source_op: source, target_op: read, edge_limit }, edges_by_target, used);
            return Argument::before(path, target);
        }
        let from = self.base.from[read as usize];
        if from == INITIAL || from == NONE {
            return Argument::before_first(read, target);
        }
        Argument::after(
            self.path(Claim { source_op: from, target_op: target, edge_limit }, edges_by_target, used),
            read,
        )
    }
}

/// A claim that one operation precedes another, using only the first `edge_limit` inferred edges.
#[derive(Clone, Copy)]
struct Claim {
    source_op: u32,
    target_op: u32,
    edge_limit: usize,
}
