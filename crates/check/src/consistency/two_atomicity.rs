//! Checks 2-atomicity (Aiyer, Alvisi & Bazzi, *On the Availability of Non-strict Quorum Systems*,
//! DISC 2005): writes are linearizable, and a read returns the latest value or the one before it. A
//! compare-and-set counts as a read and a write.
//!
//! The algorithm is *limited backtracking* (Golab, Hurwitz & Li, *On the k-Atomicity-Verification
//! Problem*, ICDCS 2013), from the last write to the first. Each write takes effect as late as it
//! can: by the earliest completion `f` on its value, and not after the next write. Any later
//! invocation on an earlier value must be on the immediately preceding one. So one choice forces a
//! chain of writes. What remains is an independent history, so backtracking stays within a chain.

use std::collections::BTreeMap;

use crate::report::{Anomaly, Report};
use crate::search::minimal;
use history::verdicts::sort::sort_by_key;
use history::verdicts::{AnomalyType, Limit, Options, Verdict};
use history::{History, NIL, Operation};
use verifier::two_atomicity::{contradicts, refute};

use super::counterexample::simple_anomaly;
use super::sessions::Sessions;
use super::staleness::{Cluster, clusters, witness};
use super::thin_air_read;
use crate::consistency::model::Model;

/// 2-atomicity of unique values, else `unknown`. `O(n log n + c n)` for `c` concurrent writes.
pub const TWO_ATOMICITY: Model = Model {
    name: "2-atomicity",
    summary: "a read returns the latest value or the one before it, and writes take effect one after another, in time",
    decide,
};

fn decide(history: &History, options: &Options) -> Report {
    let report = Report::new(TWO_ATOMICITY.name, Verdict::Valid, history.len());
    if super::is_linearizable(history, options) {
        return report;
    }
    if let Some(reason) = options.limit.exceeded() {
        return Report { verdict: Verdict::unknown(reason), ..report };
    }
    let max_anomalies = options.anomalies.max(1);
    let invalid = |anomalies, broken| Report { verdict: Verdict::Invalid, anomalies, broken, ..report.clone() };
    let (_, thin_air) = Sessions::from_history(history);
    if !thin_air.is_empty() {
        let anomalies = thin_air.iter().take(max_anomalies).map(|&i| thin_air_read(history, i)).collect();
        return invalid(anomalies, thin_air.len());
    }
    let keys = match clusters(history) {
        Ok(keys) => keys,
        Err(reason) => return Report { verdict: Verdict::unknown(reason), ..report },
    };
    let mut orders = BTreeMap::new();
    let mut violations = Vec::new();
    for (key, clusters) in keys {
        let mut writes = Writes::from_clusters(&clusters, &options.limit);
        match writes.order() {
            Some(order) => drop(orders.insert(key, order)),
            None if violations.len() < max_anomalies => violations.push((key, writes.small_witness())),
            None => violations.push((key, Vec::new())),
        }
    }
    let shown = violations.iter().take(max_anomalies);
    let anomalies: Vec<Anomaly> =
        shown.map(|(key, witness)| explain_violation(history, *key, witness, &options.limit)).collect();
    // A cancelled search finds no order either.
    if let Some(reason) = options.limit.exceeded() {
        return Report { verdict: Verdict::unknown(reason), ..report };
    }
    let explained = |anomaly: &Anomaly| contradicts(&history.operations, &anomaly.indices) == Some(false);
    let rejection = match violations.is_empty() {
        _ if !options.recheck => None,
        true => refute(&history.operations, &orders),
        false => anomalies.iter().any(explained).then(|| "an order explains the witness".to_string()),
    };
    match rejection {
        Some(rejection) => Report { verdict: Verdict::bug(rejection), ..report },
        None if violations.is_empty() => report,
        None => invalid(anomalies, violations.len()),
    }
}

/// The total number of operations that shrinking a witness may check.
const MAX_SHRINK_WORK: usize = 1_000_000;

/// The smallest contradiction among the operations on these values.
fn explain_violation(history: &History, key: u32, small_witness: &[Cluster], limit: &Limit) -> Anomaly {
    let mut witness_ops = witness(&history.operations, key, small_witness);
    witness_ops.sort_unstable();
    witness_ops.dedup();
    let contradict = |indices: &[u32]| {
        let operations: Vec<Operation> = indices.iter().map(|&i| history.operations.get(i as usize)).collect();
        let Ok(keys) = clusters(&History::from_operations(operations)) else { return false };
        // A read whose write is left out proves nothing.
        keys.into_values().any(|mut clusters| {
            clusters.retain(|cluster| cluster.written < u64::MAX);
            Writes::from_clusters(&clusters, limit).order().is_none()
        })
    };
    let mut work = MAX_SHRINK_WORK;
    let contradict = |indices: &[u32]| {
        if limit.exceeded().is_some() {
            return None;
        }
        work = work.checked_sub(indices.len())?;
        Some(contradict(indices))
    };
    let witness_ops = minimal(witness_ops, |indices| indices, contradict);
    let sentence =
        "However these writes are put in order, some read returns neither the latest value nor the one before it.";
    let title = "a read missed two writes";
    simple_anomaly(history, AnomalyType::StaleRead, title, sentence, &[], witness_ops.into_iter().map(|i| i as usize))
}

/// The values of a key that are not yet placed in the order.
struct Writes<'a> {
    all: &'a [Cluster],
    placed: Vec<bool>,
    /// Sorted descending by write invocation, latest read invocation and earliest completion.
    by: [Vec<u32>; 3],
    /// All entries before these positions are already placed.
    heads: [usize; 3],
    limit: &'a Limit,
}

const WRITTEN: usize = 0;
const READ: usize = 1;
const FIRST: usize = 2;

/// The result of choosing a last write.
enum Chain {
    /// These writes come last (in reverse order), and force nothing earlier.
    Ends(Vec<u32>),
    Fails,
    IsLonger,
}

impl<'a> Writes<'a> {
    fn from_clusters(all: &'a [Cluster], limit: &'a Limit) -> Writes<'a> {
        let by = |instant: &dyn Fn(&Cluster) -> u64| {
            let mut sorted: Vec<u32> = (0..all.len() as u32).collect();
            sort_by_key(&mut sorted, |&at| std::cmp::Reverse(instant(&all[at as usize])));
            sorted
        };
        let by = [by(&|cluster| cluster.written), by(&|cluster| cluster.read), by(&|cluster| cluster.first)];
        Writes { all, placed: vec![false; all.len()], by, heads: [0; 3], limit }
    }

    /// An order of the values that explains all reads, if one is found within the limit.
    fn order(&mut self) -> Option<Vec<u64>> {
        let mut order = Vec::with_capacity(self.all.len());
        while order.len() < self.all.len() {
            let chain = self.place_last_chain()?;
            order.extend(chain.iter().map(|&at| self.all[at as usize].value));
            for (sorted, head) in self.by.iter().zip(&mut self.heads) {
                *head += sorted[*head..].iter().take_while(|at| self.placed[**at as usize]).count();
            }
        }
        order.reverse();
        Some(order)
    }

    /// Finds and removes a chain of writes that can come last.
    fn place_last_chain(&mut self) -> Option<Vec<u32>> {
        let latest = self.first_unplaced(WRITTEN, &mut self.heads.clone()).map_or(0, |cluster| cluster.written);
        let unplaced = self.by[FIRST][self.heads[FIRST]..].iter().filter(|at| !self.placed[**at as usize]);
        let mut choices: Vec<u32> = unplaced.copied().take_while(|at| self.all[*at as usize].first >= latest).collect();
        // Follow all choices equally far, so that a long failing chain costs no extra time.
        let mut limit = 1;
        while !choices.is_empty() {
            let mut unfinished = Vec::new();
            for choice in choices {
                if self.limit.exceeded().is_some() {
                    return None;
                }
                match self.chain(choice, limit) {
                    Chain::Ends(chain) => return Some(chain),
                    Chain::Fails => {}
                    Chain::IsLonger => unfinished.push(choice),
                }
            }
            choices = unfinished;
            limit *= 2;
        }
        None
    }

    /// Follows the chain that one choice forces. Unless the chain ends, nothing is removed.
    fn chain(&mut self, choice: u32, limit: usize) -> Chain {
        let mut chain = vec![choice];
        let mut heads = self.heads;
        // The instants of the next write, and of the one after that.
        let mut next = u64::MAX;
        let mut second_next = u64::MAX;
        let outcome = loop {
            let at = chain[chain.len() - 1];
            self.placed[at as usize] = true;
            let Cluster { value, written, first, read, .. } = self.all[at as usize];
            let instant = first.min(next);
            let before = self.first_unplaced(WRITTEN, &mut heads).map(|cluster| cluster.written);
            // The initial value precedes every operation, even one at time 0.
            if written.max(before.unwrap_or(0)) > instant || read > second_next || value == NIL && before.is_some() {
                break Chain::Fails;
            }
            (next, second_next) = (instant, next);
            self.first_unplaced(READ, &mut heads);
            let unplaced = self.by[READ][heads[READ]..].iter().copied().filter(|at| !self.placed[*at as usize]);
            let mut later_reads = unplaced.take_while(|at| self.all[*at as usize].read > instant);
            match (later_reads.next(), later_reads.next()) {
                (None, _) => return Chain::Ends(chain),
                (Some(_), Some(_)) => break Chain::Fails,
                (Some(_), None) if chain.len() == limit => break Chain::IsLonger,
                (Some(forced), None) => chain.push(forced),
            }
        };
        chain.iter().for_each(|at| self.placed[*at as usize] = false);
        outcome
    }

    /// The greatest remaining value in the order `by`.
    fn first_unplaced(&self, by: usize, heads: &mut [usize; 3]) -> Option<&Cluster> {
        let sorted = &self.by[by][heads[by]..];
        heads[by] += sorted.iter().take_while(|at| self.placed[**at as usize]).count();
        self.by[by].get(heads[by]).map(|at| &self.all[*at as usize])
    }

    /// After a failure: a few of the remaining values that have no order either.
    fn small_witness(&self) -> Vec<Cluster> {
        let latest = |count: usize| {
            let unplaced = |sorted: &Vec<u32>| {
                let unplaced = sorted.iter().copied().filter(|at| !self.placed[*at as usize]);
                unplaced.take(count).collect::<Vec<u32>>()
            };
            let mut indices: Vec<u32> = self.by.iter().flat_map(unplaced).collect();
            indices.sort_unstable();
            indices.dedup();
            indices.into_iter().map(|at| self.all[at as usize]).collect::<Vec<Cluster>>()
        };
        let counts = (1..).map(|power| 1 << power).take_while(|count| *count < self.all.len());
        let small_witness =
            counts.map(latest).find(|small_witness| Writes::from_clusters(small_witness, self.limit).order().is_none());
        small_witness.unwrap_or_else(|| latest(self.all.len()))
    }
}
