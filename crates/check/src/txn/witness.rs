//! Shrinks an anomaly to a minimal set of transactions that shows it without the rest of the
//! history.
//!
//! A cycle often depends on transactions outside it, such as the read that orders two writes.
//! [`support`] proposes those, and shrinking removes the unneeded ones. The rest is checked like
//! any history, so every reported witness was found twice.

use std::cell::Cell;

use crate::report::Anomaly;
use crate::search::minimal;
use history::txn::Transactions;
use history::verdicts::sort::sort_by_key;
use history::verdicts::{
    AnomalyFacts, AnomalyLocation, AnomalyType, Edge, EdgeKind, LEVELS, Limit, Options, TransactionFacts, TxnAnomaly,
};

use super::explain::show_transaction;
use super::part::SubHistory;
use super::support::Support;
use super::{check, is_list_append, picture};

/// The micro-operations checked for all witnesses of a report: a second's work at most.
const MAX_SHRINK_WORK: usize = 1_000_000;
/// The sizes of the neighbourhoods tried, in micro-operations, if no proposal shows the anomaly.
const NEIGHBOURHOODS: [usize; 3] = [300, 3_000, 30_000];
/// The maximum number of transactions added as writers of what others read.
const MAX_SOURCES: usize = 200;
/// The solver's budget on such small histories.
const BUDGET: usize = 100;

/// An anomaly, and the minimal sub-history that reproduces it.
pub struct Witness {
    /// The transactions that show it.
    pub part: SubHistory,
    /// The anomaly, in the numbering of `part`.
    pub anomaly: TxnAnomaly,
}

impl Witness {
    /// Explains and draws the witness, with indices into the whole history.
    pub fn to_anomaly(&self) -> Anomaly {
        let TxnAnomaly { class, variant, .. } = self.anomaly;
        let transactions = Some(TransactionFacts { class, variant, is_cycle: !self.anomaly.cycle.is_empty() });
        Anomaly {
            story: self.anomaly.story.clone(),
            facts: AnomalyFacts { transactions, ..AnomalyFacts::default() },
            indices: self.part.to_global(&self.anomaly.transactions),
            drawing: Some(picture::svg(&self.part.history, &self.anomaly)),
            ..Anomaly::named(AnomalyType::IsolationAnomaly, &self.anomaly.name(), AnomalyLocation::WholeHistory)
        }
    }
}

/// Finds the witnesses of a history's anomalies.
pub struct Witnesses<'a> {
    transactions: &'a Transactions,
    support: Support<'a>,
    work: Cell<usize>,
    limit: &'a Limit,
}

impl<'a> Witnesses<'a> {
    pub fn new(transactions: &'a Transactions, limit: &'a Limit) -> Witnesses<'a> {
        Witnesses { transactions, support: Support::new(transactions), work: Cell::new(MAX_SHRINK_WORK), limit }
    }

    /// The witness of an anomaly.
    pub fn witness(&self, target: &TxnAnomaly) -> Witness {
        let short = shortened(self.transactions, target).and_then(|short| self.self_contained(&short));
        let members =
            short.or_else(|| self.self_contained(target)).unwrap_or_else(|| sorted(target.transactions.clone()));
        let part = SubHistory::extract(self.transactions, &members, |_| true);
        // An anomaly without a cycle keeps its explanation from the full history.
        let local = if target.cycle.is_empty() { None } else { self.reproduce(&part, target) };
        let mut anomaly = local.unwrap_or_else(|| part.to_local(target));
        let others: Vec<u32> = (0..members.len() as u32).filter(|t| !anomaly.transactions.contains(t)).collect();
        // The explanation of a cycle begins with its transactions.
        let listed = if target.cycle.is_empty() { 0 } else { anomaly.transactions.len() };
        anomaly.transactions.extend(others);
        let rest = anomaly.transactions[listed..].iter().map(|t| show_transaction(&part.history, *t));
        anomaly.story.splice(listed..listed, rest.collect::<Vec<String>>());
        Witness { part, anomaly }
    }

    /// A minimal set of transactions that shows the anomaly alone, ascending, if one is found.
    fn self_contained(&self, target: &TxnAnomaly) -> Option<Vec<u32>> {
        if self.is_stopped() {
            return None;
        }
        let support = self.support.candidates(target);
        let sources = self.support.with_sources(&support, MAX_SOURCES);
        let near = NEIGHBOURHOODS
            .iter()
            .take_while(|_| !self.is_stopped())
            .map(|operations| self.support.near(target, *operations));
        let proposed = [target.transactions.clone(), support.clone(), sources].into_iter().chain(near).map(sorted);
        // Prefer a witness that includes all its writers; if that is too large, do without them.
        self.minimize(target, proposed, |subset| self.shows(subset, target))
            .or_else(|| self.minimize(target, [support].into_iter(), |subset| self.shows_in_isolation(subset, target)))
    }

    /// Minimizes the first proposal that shows the anomaly.
    fn minimize(
        &self,
        target: &TxnAnomaly,
        mut proposed: impl Iterator<Item = Vec<u32>>,
        shows: impl Fn(&[u32]) -> Option<bool>,
    ) -> Option<Vec<u32>> {
        let mut sufficient = proposed.find(|subset| shows(subset) == Some(true))?;
        // Try to remove the anomaly's own transactions last.
        sort_by_key(&mut sufficient, |t| (target.transactions.contains(t), *t));
        Some(sorted(minimal(sufficient, |subset| subset, |subset| shows(&sorted(subset.to_vec())))))
    }

    /// Whether `subset` reproduces the anomaly, both with and without the values that other
    /// transactions wrote. `None`: the budget is spent.
    fn shows(&self, subset: &[u32], target: &TxnAnomaly) -> Option<bool> {
        let strictly = self.shows_in_isolation(subset, target)?;
        Some(strictly && self.reproduce(&SubHistory::extract(self.transactions, subset, |_| true), target).is_some())
    }

    /// Whether `subset` reproduces the anomaly once other transactions' values are removed.
    fn shows_in_isolation(&self, subset: &[u32], target: &TxnAnomaly) -> Option<bool> {
        if self.is_stopped() {
            return None;
        }
        // Keep values that have no writer: they are an anomaly themselves.
        let is_kept = |version| self.support.writer(version).is_none_or(|writer| subset.binary_search(&writer).is_ok());
        let part = SubHistory::extract(self.transactions, subset, is_kept);
        self.work.set(self.work.get().checked_sub(part.history.ops.len() + part.history.elements.len())?);
        Some(self.reproduce(&part, target).is_some())
    }

    /// Finds the same anomaly in a part, with the part's numbering.
    fn reproduce(&self, part: &SubHistory, target: &TxnAnomaly) -> Option<TxnAnomaly> {
        let options = Options { budget: BUDGET, limit: self.limit.clone(), ..Options::default() };
        let weakest_violated = LEVELS.iter().find(|level| level.forbids(target.class, target.variant));
        let report = check(&part.history, weakest_violated, &options);
        let same = |local: &TxnAnomaly| local.class == target.class && local.variant == target.variant;
        report.anomalies.into_iter().find(same)
    }

    fn is_stopped(&self) -> bool {
        self.limit.exceeded().is_some()
    }
}

/// Whether the anomaly's cycle, if it has one, is short enough to read.
pub(crate) fn is_short(transactions: &Transactions, target: &TxnAnomaly) -> bool {
    const MAX_EDGES: usize = 8;
    shortened(transactions, target).as_ref().unwrap_or(target).cycle.len() <= MAX_EDGES
}

/// The anomaly with each run of edges along one list or session collapsed into one edge. `None` if
/// there is no such run.
fn shortened(transactions: &Transactions, target: &TxnAnomaly) -> Option<TxnAnomaly> {
    let lists = is_list_append(transactions);
    let continues = |first: &Edge, next: &Edge| match (first.kind(), next.kind()) {
        (EdgeKind::Ww | EdgeKind::Rw, EdgeKind::Ww) => lists && first.key() == next.key(),
        kinds => kinds == (EdgeKind::So, EdgeKind::So),
    };
    let mut cycle = target.cycle.clone();
    let start = (0..cycle.len()).find(|at| !continues(&cycle[(at + cycle.len() - 1) % cycle.len()], &cycle[*at]))?;
    cycle.rotate_left(start);
    let run = |run: &[Edge]| run[0].between(run[0].from, run[run.len() - 1].to);
    let cycle: Vec<Edge> = cycle.chunk_by(continues).map(run).collect();
    let transactions = cycle.iter().map(|edge| edge.from).collect();
    (2..target.cycle.len()).contains(&cycle.len()).then(|| TxnAnomaly { transactions, cycle, ..target.clone() })
}

fn sorted(mut transactions: Vec<u32>) -> Vec<u32> {
    transactions.sort_unstable();
    transactions.dedup();
    transactions
}
