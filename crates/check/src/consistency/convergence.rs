//! Checks eventual convergence: after writes stop, all reads agree on one of the last writes.
//!
//! The *final reads* of a key are those of a run's final phase or, without such a phase, those
//! invoked after every acknowledged mutation of the key completed. They must agree, and no
//! acknowledged write may be invoked after their value's write completed. A write with unknown
//! outcome may land at any time, so a final read may see its value whatever the others see.

use std::collections::{BTreeMap, HashMap};
use std::hash::BuildHasherDefault;

use crate::report::{Anomaly, Report};
use base::Fingerprint;
use history::verdicts::{AnomalyType, Options, Verdict};
use history::{Columns, Function, History, NIL, Outcome, Phase};

use super::counterexample::simple_anomaly;
use crate::consistency::model::Model;

/// Eventual convergence. Linear; exact. `unknown` without final reads.
pub const CONVERGENCE: Model = Model {
    name: "eventual-convergence",
    summary: "when writing has ended, all reads of a key agree on one of its last writes",
    decide,
};

fn decide(history: &History, options: &Options) -> Report {
    let columns = &history.operations;
    let keys = KeyWrites::from_columns(columns);
    let final_reads: Vec<usize> =
        (0..columns.len()).filter(|&i| is_read(columns, i) && keys.is_final(columns, i)).collect();
    let report = Report::new("eventual-convergence", Verdict::Valid, history.len());
    if final_reads.is_empty() {
        return Report { verdict: Verdict::unknown("no read was invoked after all writing had ended"), ..report };
    }
    let mut violations: BTreeMap<u32, LazyAnomaly<'_>> = BTreeMap::new();
    let mut first_reads: BTreeMap<u32, usize> = BTreeMap::new();
    for i in final_reads {
        let key = columns.key[i];
        if let std::collections::btree_map::Entry::Vacant(entry) = violations.entry(key)
            && let Some(anomaly) = keys.anomaly_of(history, i, &mut first_reads)
        {
            entry.insert(anomaly);
        }
    }
    if options.recheck
        && let Some(rejection) = verifier::convergence::refute(columns, |key| violations.contains_key(&key))
    {
        return Report { verdict: Verdict::bug(rejection), ..report };
    }
    let verdict = if violations.is_empty() { Verdict::Valid } else { Verdict::Invalid };
    let count = violations.len();
    let anomalies = violations.into_values().take(options.anomalies.max(1)).map(|explain| explain()).collect();
    Report { verdict, anomalies, broken: count, ..report }
}

fn is_read(columns: &Columns, i: usize) -> bool {
    columns.function[i] == Function::Read && columns.outcome[i] == Outcome::Ok
}

/// Explains an anomaly lazily, because only a few are shown.
type LazyAnomaly<'a> = Box<dyn FnOnce() -> Anomaly + 'a>;

/// The writes of one value.
#[derive(Clone, Copy)]
struct ValueWrites {
    /// The latest completion of its writes; `u64::MAX` if one has unknown outcome.
    completed_by: u64,
    /// One of its writes.
    write: usize,
}

type Map<K, V> = HashMap<K, V, BuildHasherDefault<Fingerprint>>;

/// The writes of each key.
struct KeyWrites {
    /// Whether the run has a final phase.
    phase: bool,
    /// Per key: the latest completion of an acknowledged mutation, and the one invoked last.
    last_acknowledged: Map<u32, (u64, usize)>,
    written: Map<(u32, u64), ValueWrites>,
}

impl KeyWrites {
    fn from_columns(columns: &Columns) -> KeyWrites {
        let mut keys = KeyWrites { phase: false, last_acknowledged: Map::default(), written: Map::default() };
        for i in 0..columns.len() {
            keys.phase |= is_read(columns, i) && columns.phase[i] == Phase::Final;
            if !columns.function[i].is_mutation() || columns.outcome[i] == Outcome::Fail {
                continue;
            }
            let completed_by = if columns.outcome[i] == Outcome::Info { u64::MAX } else { columns.done[i] };
            let first = ValueWrites { completed_by, write: i };
            let written = keys.written.entry((columns.key[i], columns.argument[i])).or_insert(first);
            written.completed_by = written.completed_by.max(completed_by);
            if columns.outcome[i] == Outcome::Ok {
                let last_acknowledged = keys.last_acknowledged.entry(columns.key[i]).or_insert((completed_by, i));
                last_acknowledged.0 = last_acknowledged.0.max(completed_by);
                if columns.sent[i] >= columns.sent[last_acknowledged.1] {
                    last_acknowledged.1 = i;
                }
            }
        }
        keys
    }

    fn is_final(&self, columns: &Columns, i: usize) -> bool {
        let last_acknowledged = self.last_acknowledged.get(&columns.key[i]);
        if self.phase {
            columns.phase[i] == Phase::Final
        } else {
            last_acknowledged.is_none_or(|(last_acknowledged, _)| *last_acknowledged <= columns.sent[i])
        }
    }

    /// The anomaly of a final read, if any. `first_reads` holds each key's first final read.
    fn anomaly_of<'a>(
        &self,
        history: &'a History,
        i: usize,
        first_reads: &mut BTreeMap<u32, usize>,
    ) -> Option<LazyAnomaly<'a>> {
        let columns = &history.operations;
        let key = columns.key[i];
        let value = columns.result[i];
        let written = self.written.get(&(key, value)).copied();
        if written.is_none() && value != NIL {
            return Some(Box::new(move || super::thin_air_read(history, i as u32)));
        }
        let completed_by = written.map_or(0, |written| written.completed_by);
        if completed_by == u64::MAX {
            return None;
        }
        let source_write = written.map(|written| written.write);
        if let Some(&(_, last)) = self
            .last_acknowledged
            .get(&key)
            .filter(|(_, last)| columns.sent[*last] > completed_by || source_write.is_none())
            && columns.done[last] <= columns.sent[i]
        {
            let template = "When all writing had ended, {1} was not seen: {0} saw what it had replaced.";
            let operations = source_write.into_iter().chain([last, i]);
            let kind = AnomalyType::LastWriteUnseen;
            return Some(Box::new(move || {
                simple_anomaly(history, kind, kind.title(), template, &[i, last], operations)
            }));
        }
        let first = *first_reads.entry(key).or_insert(i);
        if columns.result[first] != value {
            let write_read_by = |i: usize| self.written.get(&(key, columns.result[i])).map(|written| written.write);
            let template = "When all writing had ended, {0} and {1} saw different values.";
            let operations = write_read_by(first).into_iter().chain(write_read_by(i)).chain([first, i]);
            let kind = AnomalyType::FinalReadsDisagree;
            return Some(Box::new(move || {
                simple_anomaly(history, kind, kind.title(), template, &[first, i], operations)
            }));
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use base::{Rng, Seed};
    use history::History;
    use testkit::{Mix, random_history};

    use super::*;
    use crate::consistency::model::check;
    use verifier::convergence::refute;

    /// With and without a final phase, values that are written twice, and compare-and-sets.
    #[test]
    fn the_checker_is_right_and_the_contrary_refused() {
        let mut rng = Rng::new(Seed(1));
        let mut seen = [0; 2];
        for round in 0..20_000 {
            let mix = Mix { operations: 9, keys: 2, unique: round % 3 > 0, cas: 0.2, pending: 0.1, lies: 0.1 };
            let mut operations = random_history(&mut rng, mix);
            let last = rng.below(4) as usize * (round % 2);
            operations.iter_mut().rev().take(last).for_each(|op| op.phase = Phase::Final);
            let history = History::from_operations(operations);
            let report = check(&history, &CONVERGENCE, &Options { recheck: true, ..Options::default() });
            assert!(!report.verdict.is_bug(), "{} {history:#?}", report.verdict);
            let columns = &history.operations;
            let broken = |key| report.anomalies.iter().any(|anomaly| anomaly.operations[0].request.key == key);
            for key in columns.key.iter().copied().filter(|_| last == 0) {
                assert!(refute(columns, |other| broken(other) != (other == key)).is_some(), "{key} {history:#?}");
                seen[usize::from(broken(key))] += 1;
            }
        }
        assert!(seen.iter().all(|count| *count > 1_000), "{seen:?}");
    }
}
