//! Shrinks suspects to a witness: operations that violate linearizability by themselves, and no
//! longer do if any is removed.
//!
//! An observed value keeps the writes that could have produced it; without them every read would be
//! a trivial violation. If a value repeats, those are its writes that were neither invoked after
//! the read nor certainly overwritten before it; the overwrite stays too. A compare-and-set counts
//! as a plain write unless its expected value is involved too, or each would pull in its whole chain.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};

use crate::report::{Anomaly, explain, picture};
use crate::search::{Budget, minimal};
use history::verdicts::sort::{sort_by_key, sort_nearly_sorted};
use history::verdicts::{AnomalyType, Limit, Verdict};
use history::{Columns, Function, History, NIL, Outcome};

use crate::register::exact::{self, Op, SearchOutcome, Step};

/// Configurations of one search.
const BUDGET: usize = 1_000_000;
/// The total number of operations that the searches for one witness may visit: enough to shrink
/// thousands of suspects in a second. When it runs out, the witness may not be minimal.
const MAX_SHRINK_WORK: usize = 1_000_000;
/// The search budget while shrinking. A piece stays if removing it makes the rest hard to decide.
const SHRINK_BUDGET: usize = 2_000;
/// So few suspects are confirmed and shrunk even if the check is stopped. That is quick, and it keeps
/// the violation of one key when the search of another key has used up the time.
const FEW_SUSPECTS: usize = 64;

/// Shrinks the suspects of one key, and confirms the result by the exact search, which shares no
/// reasoning with the zones. `Err`: it is not a violation; the key is undecided and assize has a
/// bug.
pub fn confirm(history: &History, kind: AnomalyType, suspects: &[u32], limit: &Limit) -> Result<Anomaly, Verdict> {
    let columns = &history.operations;
    let Some(&first) = suspects.first() else {
        return Err(Verdict::bug("a contradiction without operations"));
    };
    let key = columns.key[first as usize];
    let of_key = (0..columns.len() as u32).filter(|&i| columns.key[i as usize] == key);
    let (mut shrinker, start) = WitnessShrinker::with_suspects(columns, of_key, suspects, limit);
    if !shrinker.is_contradiction(&start) {
        let unconfirmed = format!("a suspected {} could not be confirmed by search", kind.title());
        return Err(Verdict::unknown(limit.exceeded().unwrap_or(&unconfirmed)));
    }
    shrinker.budget.configurations = SHRINK_BUDGET;
    let witness = shrinker.with_last_write(shrinker.shrink(start));
    if witness.len() > FEW_SUSPECTS
        && let Some(reason) = limit.exceeded()
    {
        return Err(Verdict::unknown(reason));
    }
    let mut indices: BTreeSet<u32> = witness.iter().map(|op| op.index).collect();
    let checked: Vec<u32> = indices.iter().copied().collect();
    if verifier::witness::register_contradicts(columns, &checked) == Some(false) {
        return Err(Verdict::bug(format!("the witness of a {} is not a contradiction", kind.title())));
    }
    indices.extend(failed_writes(columns, key, &witness));
    let indices: Vec<u32> = indices.into_iter().collect();
    let operations: Vec<_> = indices.iter().map(|&i| columns.get(i as usize)).collect();
    // The witness may be of a simpler kind than the original violation.
    let reads: BTreeSet<u64> = witness.iter().filter_map(|op| op.step.needs()).collect();
    let kind = match kind {
        AnomalyType::SplitBrain if reads.len() < 2 => AnomalyType::StaleRead,
        AnomalyType::NoOrder if shrinker.is_refused(&witness) => AnomalyType::FalseRefusal,
        kind => kind,
    };
    let anomaly = Anomaly::new(kind, crate::report::words::key_location(history, key));
    let mut story = explain::explain_anomaly_in(history, kind, &operations);
    let drawing = picture::of(history, &anomaly.title, &operations);
    let is_left_out = |writer: &Op| indices.binary_search(&writer.index).is_err();
    if witness.iter().any(|op| matches!(op.step, Step::Read(value) if shrinker.writers_of(value).any(is_left_out))) {
        story.push("Every other write of a value that was read had been overwritten by then, or came later.".into());
    }
    Ok(Anomaly { story, operations, indices, drawing, ..anomaly })
}

/// Whether a short search shows `suspects` to be a violation. `of_key`: all operations of the key.
pub fn is_contradiction(columns: &Columns, of_key: &[u32], suspects: &[u32], limit: &Limit) -> bool {
    let (shrinker, start) = WitnessShrinker::with_suspects(columns, of_key.iter().copied(), suspects, limit);
    shrinker.is_contradiction(&start)
}

/// A failed write of each value that the witness saw although nobody else wrote it.
fn failed_writes(columns: &Columns, key: u32, witness: &[Op]) -> Vec<u32> {
    let needed: BTreeSet<u64> = witness.iter().filter_map(|op| op.step.needs()).filter(|&value| value != NIL).collect();
    let written: BTreeSet<u64> = witness.iter().filter_map(|op| op.step.sets()).collect();
    let failed = |&i: &usize| {
        columns.key[i] == key
            && columns.function[i] != Function::Read
            && columns.outcome[i] == Outcome::Fail
            && needed.contains(&columns.argument[i])
            && !written.contains(&columns.argument[i])
    };
    let first: BTreeMap<u64, u32> =
        (0..columns.len()).rev().filter(failed).map(|i| (columns.argument[i], i as u32)).collect();
    first.into_values().collect()
}

/// Whether an operation began and ended between these two instants.
fn is_inside(op: &Op, seen: Option<&(u64, u64)>) -> bool {
    seen.is_some_and(|(f, s)| *f < op.sent && op.done < *s)
}

struct WitnessShrinker {
    /// The mutations of the key, in order of invocation.
    mutations: Vec<Op>,
    /// (value written, index of the mutation), sorted by value.
    by_value: Vec<(u64, u32)>,
    work: Cell<usize>,
    /// The budget of one search.
    budget: Budget,
}

impl WitnessShrinker {
    /// A shrinker for one key, and the suspects with the writes that they depend on.
    fn with_suspects(
        columns: &Columns,
        of_key: impl Iterator<Item = u32>,
        suspects: &[u32],
        limit: &Limit,
    ) -> (WitnessShrinker, Vec<Op>) {
        let mutations =
            of_key.filter_map(|i| Op::from_columns(columns, i)).filter(|op| op.step.sets().is_some()).collect();
        let limit = if suspects.len() <= FEW_SUSPECTS { Limit::default() } else { limit.clone() };
        let shrinker = WitnessShrinker::new(mutations, limit);
        let mut start: Vec<Op> = suspects.iter().filter_map(|&i| Op::from_columns(columns, i)).collect();
        let sources: Vec<Op> = start.iter().flat_map(|op| shrinker.sources(op)).collect();
        start.extend(sources);
        let start = shrinker.with_sources(start);
        (shrinker, start)
    }

    fn new(mut mutations: Vec<Op>, limit: Limit) -> WitnessShrinker {
        mutations.sort_unstable_by_key(|op| op.sent);
        let mut by_value: Vec<(u64, u32)> = mutations.iter().filter_map(|op| op.step.sets()).zip(0..).collect();
        sort_nearly_sorted(&mut by_value, |entry| *entry);
        let budget = Budget { configurations: BUDGET, limit };
        WitnessShrinker { mutations, by_value, work: Cell::new(MAX_SHRINK_WORK), budget }
    }

    /// The mutations that may have written a value.
    fn writers_of(&self, value: u64) -> impl Iterator<Item = &Op> {
        let from = self.by_value.partition_point(|(written, _)| *written < value);
        let entries = self.by_value[from..].iter().take_while(move |(written, _)| *written == value);
        entries.map(|(_, at)| &self.mutations[*at as usize])
    }

    /// Of the mutations that completed before an operation was invoked, the one invoked last. The
    /// operation cannot have seen a write that completed before that.
    fn last_before(&self, op: &Op) -> Option<&Op> {
        let invoked = &self.mutations[..self.mutations.partition_point(|mutation| mutation.sent < op.sent)];
        invoked.iter().rfind(|mutation| mutation.done < op.sent)
    }

    /// The writes that an operation can have seen, or else the nearest write of its value; and the
    /// mutation that rules out older ones. Empty once the check is stopped.
    fn sources(&self, op: &Op) -> Vec<Op> {
        if self.is_stopped() {
            return Vec::new();
        }
        let Some(value) = op.step.needs() else { return Vec::new() };
        if self.writers_of(value).nth(1).is_none() {
            return self.writers_of(value).copied().collect();
        }
        let last = self.last_before(op);
        let mut overwritten = None;
        let mut sources = Vec::new();
        let mut needs_last = false;
        for writer in self.writers_of(value).take_while(|writer| writer.sent <= op.done) {
            if last.is_some_and(|last| writer.done < last.sent) {
                overwritten = Some(writer);
                needs_last = true;
            } else if last.is_some_and(|last| self.cannot_succeed_between(writer, last, op)) {
                needs_last = true;
            } else if writer.index != op.index {
                sources.push(*writer);
            }
        }
        if sources.is_empty() {
            // Two of the later writes show that the value repeats.
            let later = self.writers_of(value).take(if overwritten.is_some() { 0 } else { 2 });
            sources.extend(overwritten.into_iter().chain(later));
        }
        sources.extend(last.filter(|_| needs_last));
        sources
    }

    /// Whether `cas` is a compare-and-set with unknown outcome whose expected value nobody can have
    /// written from `last` until `reader`.
    fn cannot_succeed_between(&self, cas: &Op, last: &Op, reader: &Op) -> bool {
        let Step::Cas(expected, _) = cas.step else { return false };
        let changes_nothing = |op: &Op| op.is_pending() && op.step == Step::Cas(expected, expected);
        let mut writers = self.writers_of(expected).take_while(|writer| writer.sent <= reader.done);
        cas.is_pending() && writers.all(|writer| writer.done < last.sent || changes_nothing(writer))
    }

    /// A smaller violation among `ops`, with the writes that it depends on.
    fn shrink(&self, ops: Vec<Op>) -> Vec<Op> {
        let contradicts = |ops: &[Op]| (self.work.get() > 0 && !self.is_stopped()).then(|| self.is_contradiction(ops));
        minimal(ops, |ops| self.with_sources(ops), contradicts)
    }

    /// A read of the empty register contradicts every earlier write; the last is the clearest.
    fn with_last_write(&self, witness: Vec<Op>) -> Vec<Op> {
        let read = witness.iter().find(|op| op.step == Step::Read(NIL)).filter(|_| witness.len() == 2).copied();
        let last = read.and_then(|read| {
            let before = self.mutations.iter().filter(|op| matches!(op.step, Step::Write(_)) && op.done < read.sent);
            Some(vec![*before.max_by_key(|op| op.done)?, read])
        });
        last.filter(|last| self.is_contradiction(last)).unwrap_or(witness)
    }

    /// Adds the writes of all observed values. For a failed compare-and-set, adds the writes that
    /// may have replaced its expected value, unless that was seen before and after. `O(n log n)`.
    fn with_sources(&self, ops: Vec<Op>) -> Vec<Op> {
        let missed = self.replacement_windows(&ops);
        let may_replace = |mutation: &&Op| {
            let before = missed.partition_point(|(since, _)| *since <= mutation.done);
            before > 0 && missed[before - 1].1 >= mutation.sent
        };
        let mut chosen = ops;
        if !missed.is_empty() {
            chosen.extend(self.mutations.iter().filter(may_replace));
        }
        let reads = chosen.iter().filter(|op| op.step.sets().is_none());
        let sources: Vec<Op> = reads.flat_map(|op| self.sources(op)).collect();
        chosen.extend(sources);
        sort_by_key(&mut chosen, |op| op.index);
        chosen.dedup_by_key(|op| op.index);
        chosen
    }

    /// The intervals in which expected values may have been replaced: sorted starts, each with the
    /// running maximum of the ends.
    fn replacement_windows(&self, ops: &[Op]) -> Vec<(u64, u64)> {
        let written = |value| match value {
            NIL => Some(0),
            _ => self.writers_of(value).next().map(|maker| maker.sent),
        };
        let seen = self.seen(ops);
        let missed = ops.iter().filter_map(|op| match op.step {
            Step::Not(value) if !is_inside(op, seen.get(&value)) => {
                Some((written(value)?.max(self.last_before(op).map_or(0, |last| last.sent)), op.done))
            }
            _ => None,
        });
        let mut missed: Vec<(u64, u64)> = missed.collect();
        missed.sort_unstable();
        let mut latest = 0;
        for (_, until) in &mut missed {
            latest = latest.max(*until);
            *until = latest;
        }
        missed
    }

    /// For each value written only once: the earliest completion and the latest invocation on it.
    fn seen(&self, ops: &[Op]) -> BTreeMap<u64, (u64, u64)> {
        let mut seen = BTreeMap::from([(NIL, (0, 0))]);
        // An operation that never returned may not have happened.
        for op in ops.iter().filter(|op| op.done != u64::MAX) {
            for value in [op.step.needs(), op.step.sets()].into_iter().flatten() {
                let (f, s) = seen.entry(value).or_insert((u64::MAX, 0));
                *f = (*f).min(op.done);
                *s = (*s).max(op.sent);
            }
        }
        seen.retain(|value, _| self.writers_of(*value).take(2).count() == usize::from(*value != NIL));
        seen
    }

    /// Whether a compare-and-set failed although its expected value was there throughout, because
    /// it was seen again or no other value could have replaced it.
    fn is_refused(&self, ops: &[Op]) -> bool {
        let seen = self.seen(ops);
        let is_only_value = |value| ops.iter().all(|op| op.step.sets().is_none_or(|set| set == value));
        let was_present = |op: &Op, value| seen.get(&value).is_some_and(|(f, _)| *f < op.sent) && is_only_value(value);
        let refused = |op: &Op, value| is_inside(op, seen.get(&value)) || was_present(op, value);
        ops.iter().any(|op| matches!(op.step, Step::Not(value) if refused(op, value)))
    }

    fn is_contradiction(&self, ops: &[Op]) -> bool {
        self.work.set(self.work.get().saturating_sub(ops.len()));
        let included: BTreeSet<u32> = ops.iter().map(|op| op.index).collect();
        let lacks_source = |op: &Op| self.sources(op).iter().any(|source| !included.contains(&source.index));
        let step = |op: &Op| match op.step {
            Step::Cas(_, value) if lacks_source(op) => Step::Write(value),
            step => step,
        };
        let ops: Vec<Op> = ops.iter().map(|op| Op { step: step(op), ..*op }).collect();
        !self.is_stopped() && matches!(exact::search(&ops, NIL, self.budget.clone()), SearchOutcome::None { .. })
    }

    fn is_stopped(&self) -> bool {
        self.budget.limit.exceeded().is_some()
    }
}

#[cfg(test)]
mod tests {
    use base::{Rng, Seed};
    use testkit::{Mix, brute, random_history};

    use super::*;

    #[test]
    fn no_part_of_a_linearizable_history_is_a_contradiction() {
        let mut rng = Rng::new(Seed(5).derive("witness"));
        let mix = Mix { operations: 10, keys: 1, unique: true, cas: 0.7, pending: 0.3, lies: 0.05 };
        let mut parts = 0;
        for round in 0..100_000 {
            let mix = [mix, Mix { pending: 0.1, ..mix }, Mix { unique: false, ..mix }][round % 3];
            let operations = random_history(&mut rng, mix);
            let columns = History::from_operations(operations.iter().copied()).operations;
            let all: Vec<u32> = (0..columns.len() as u32).collect();
            let suspects: Vec<u32> = all.iter().copied().filter(|_| rng.chance(0.4)).collect();
            if !suspects.is_empty() && brute::linearizable(&operations) {
                parts += 1;
                let said: Vec<_> = (0..columns.len() as u32).filter_map(|i| Op::from_columns(&columns, i)).collect();
                assert!(!is_contradiction(&columns, &all, &suspects, &Limit::default()), "{suspects:?} {said:#?}");
            }
        }
        assert!(parts > 30_000, "{parts}");
    }
}
