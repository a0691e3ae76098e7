//! Explains why some transactions have no order: a case analysis over version orders in which each
//! case ends in a cycle.

use history::txn::Transactions;
use history::verdicts::{Edge, EdgeKind, TxnAnomaly, Variant};

use super::Effort;
use super::form::Form;
use super::problem::{Data, Problem};
use super::rules::NOBODY;
use super::saturate::{Contradiction, Graph, Saturation};
use crate::txn::cycles::{FoundCycle, collapse_instants};
use crate::txn::explain::{precedence, show_transaction};

/// The maximum number of sentences; a longer explanation is cut short.
const MAX_SENTENCES: usize = 60;
/// The number of pairs tried in search of the shortest case split.
const MAX_PAIRS_TRIED: usize = 40;

/// Explains why these transactions have no order. The anomaly's cycle is one from the explanation,
/// of the anomaly's class if possible.
pub fn explain_no_order(
    transactions: &Transactions,
    data: &Data,
    form: Form,
    variant: Variant,
    effort: &Effort,
) -> TxnAnomaly {
    let problem = Problem::new(transactions, data, variant);
    let lines = data.members.iter().map(|t| show_transaction(transactions, *t)).collect();
    let mut explainer = Explainer { transactions, problem: &problem, form, effort, lines, cycles: Vec::new() };
    explainer.explain_case(&[]);
    if explainer.lines.len() > MAX_SENTENCES {
        explainer.lines.truncate(MAX_SENTENCES);
        explainer.lines.push("... and so on: every order of versions ends in a cycle".to_string());
    }
    let cycle = explainer.characteristic_cycle(variant);
    let mut members: Vec<u32> = cycle.iter().map(|edge| edge.from).collect();
    let others: Vec<u32> = data.members.iter().copied().filter(|t| !members.contains(t)).collect();
    members.extend(others);
    TxnAnomaly { class: form.class(), variant, story: explainer.lines, transactions: members, cycle }
}

struct Explainer<'a> {
    transactions: &'a Transactions,
    problem: &'a Problem,
    form: Form,
    effort: &'a Effort,
    lines: Vec<String>,
    /// Every version order has one of these cycles. With `true`, the cycle ends a case. With
    /// `false`, it rules out the opposite of an inferred order, which is its last edge.
    cycles: Vec<(FoundCycle, bool)>,
}

impl<'a> Explainer<'a> {
    /// Explains why there is no order under the `assumed` version orders.
    fn explain_case(&mut self, assumed: &[Edge]) {
        let (graph, saturated) = self.saturated(assumed);
        match saturated {
            Saturation::Contradiction(found) => self.explain_contradiction(&graph, &found, assumed.len()),
            Saturation::Open(open) if self.lines.len() <= MAX_SENTENCES => self.split_cases(assumed, &open),
            _ => {}
        }
    }

    fn saturated(&self, assumed: &[Edge]) -> (Graph<'a>, Saturation) {
        let mut graph = Graph::new(self.problem, self.form);
        assumed.iter().for_each(|edge| graph.assume(*edge));
        let saturated = graph.saturate(&self.effort.limit);
        (graph, saturated)
    }

    /// Splits on the order of two versions, preferring a pair that closes one case, or both.
    fn split_cases(&mut self, assumed: &[Edge], open: &[(u32, u32)]) {
        let assuming = |edge: Edge| assumed.iter().copied().chain([edge]).collect::<Vec<Edge>>();
        let closes = |edge| matches!(self.saturated(&assuming(edge)).1, Saturation::Contradiction(_));
        let tried = open.iter().take(MAX_PAIRS_TRIED).map(|pair| self.both_orders(*pair));
        let best = tried.max_by_key(|[one, other]| usize::from(closes(*one)) + usize::from(closes(*other)));
        let Some([one, other]) = best else { return };
        // The case that closes at once comes first.
        let (one, other) = if closes(other) && !closes(one) { (other, one) } else { (one, other) };
        for (word, edge) in [("Suppose", one), ("Suppose instead", other)] {
            let from = self.name(edge.from);
            let to = self.name(edge.to);
            let key = &self.transactions.keys[edge.key() as usize];
            let indent = "  ".repeat(assumed.len());
            self.lines.push(format!("{indent}{word} that {key} had the version of {from} before that of {to}:"));
            self.explain_case(&assuming(edge));
        }
    }

    fn both_orders(&self, (a, b): (u32, u32)) -> [Edge; 2] {
        let version = |at: u32| self.problem.versions[at as usize];
        let key = version(a).key;
        let a = version(a).writer;
        let b = version(b).writer;
        [Edge::new(EdgeKind::Ww, a, b, key), Edge::new(EdgeKind::Ww, b, a, key)]
    }

    /// Explains the inferred edges in order of derivation, then the cycle that they close.
    fn explain_contradiction(&mut self, graph: &Graph, found: &Contradiction, depth: usize) {
        let indent = "  ".repeat(depth);
        for (edge, path) in graph.proof(found.walk.clone(), &self.effort.limit) {
            if let Some(reason) = graph.reason(edge) {
                let edge = &graph.edges[edge as usize];
                let path = self.collapse(graph, &path);
                self.lines.push(format!("{indent}{}", self.explain_inference(edge, reason.via, &path)));
                if let (Some(first), Some(last)) = (path.first(), path.last()) {
                    let is_read = edge.kind() == EdgeKind::Ww && reason.via != NOBODY;
                    let kind = if is_read { EdgeKind::Rw } else { EdgeKind::Ww };
                    let opposite = Edge::new(kind, last.to, first.from, edge.key());
                    self.cycles.push((FoundCycle::from_edges([path, vec![opposite]].concat()), false));
                }
            }
        }
        let mut cycle = self.collapse(graph, &found.walk);
        let member = |t: u32| self.problem.members[t as usize];
        cycle.extend(found.closing.map(|edge| edge.between(member(edge.from), member(edge.to))));
        for edge in &cycle {
            self.lines.push(format!("{indent}{}", precedence(self.transactions, edge)));
        }
        self.lines.push(format!("{indent}so {}: no order is left", self.show_cycle(&cycle)));
        self.cycles.push((FoundCycle::from_edges(cycle), true));
    }

    /// The cycle that best fits the anomaly's name. If no case ends in it, it is explained too.
    fn characteristic_cycle(&mut self, variant: Variant) -> Vec<Edge> {
        let class = self.form.class();
        let score = |(found, ends_case): &(FoundCycle, bool)| {
            (found.class == class, found.class == class && found.variant == variant, *ends_case)
        };
        let Some((found, ends_case)) = std::mem::take(&mut self.cycles).into_iter().max_by_key(score) else {
            return vec![];
        };
        if let Some(opposite) = found.cycle.last().filter(|_| !ends_case) {
            let key = &self.transactions.keys[opposite.key() as usize];
            let kinds: Vec<&str> = found.cycle.iter().map(|edge| edge.kind().name()).collect();
            let names = self.show_cycle(&found.cycle);
            let kinds = kinds.join(", ");
            self.lines.push(format!("the opposite order of the versions of {key} would put {names} ({kinds})"));
        }
        found.cycle
    }

    /// `T0 before T1 before T0`
    fn show_cycle(&self, cycle: &[Edge]) -> String {
        let names = cycle.iter().chain(cycle.first()).map(|edge| self.transactions.name(edge.from));
        names.collect::<Vec<String>>().join(" before ")
    }

    /// Explains why an edge follows from a path.
    fn explain_inference(&self, edge: &Edge, via: u32, path: &[Edge]) -> String {
        let key = &self.transactions.keys[edge.key() as usize];
        let from = self.name(edge.from);
        let to = self.name(edge.to);
        let via_name = self.name(via);
        let names: Vec<String> = path.iter().map(|edge| self.transactions.name(edge.from)).collect();
        let last = path.last().map(|edge| self.transactions.name(edge.to)).unwrap_or_default();
        let path = format!("{} before {last}", names.join(" before "));
        match edge.kind() {
            EdgeKind::Rw if via == self.problem.root() => {
                format!("{from} read {key} before anyone had written to it, so it must precede {to}")
            }
            EdgeKind::Rw => format!(
                "{key} had the version of {via_name} before that of {to} ({path}), and {from} read the former: {from} must precede {to}"
            ),
            _ if via == NOBODY => format!("{key} had the version of {from} before that of {to}, because {path}"),
            _ => format!(
                "{key} had the version of {from} before that of {to}, because {via_name} read the latter, and {path}"
            ),
        }
    }

    /// Converts a walk to edges of the history; a run of instants becomes one real-time edge.
    fn collapse(&self, graph: &Graph, walk: &[u32]) -> Vec<Edge> {
        let edges: Vec<Edge> = walk.iter().map(|edge| graph.edges[*edge as usize]).collect();
        collapse_instants(&edges, self.problem.count, &self.problem.members)
    }

    fn name(&self, t: u32) -> String {
        self.problem.members.get(t as usize).map_or("nobody".to_string(), |t| self.transactions.name(*t))
    }
}
