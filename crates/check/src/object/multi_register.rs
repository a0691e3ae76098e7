//! Checks transactions over several registers for linearizability, by one search over the whole
//! history. Unless a setting says otherwise, a register's initial value is whatever its first read
//! finds.

use std::collections::BTreeMap;

use crate::search::{Interval, Linearization, SequentialModel, linearize};
use history::object::{Call, NEVER, ObjectAction, Objects};
use history::verdicts::{AnomalyLocation, Limit, Options};

use super::needs::{possible_sources, shrink_with_needs};
use super::search::conclude;
use super::{Exactness, Findings, Object};

/// Registers that are read and written atomically.
pub const MULTI_REGISTER: Object = Object {
    name: "multi-register",
    summary: "transactions over several registers take effect one at a time, each between its invocation and its completion",
    exactness: Exactness::Exact,
    decide: |history, options| decide(history, options, None),
};

/// Checks strict serializability. `initial` is the initial value of every register.
pub fn decide(history: &Objects, options: &Options, initial: Option<i64>) -> Findings {
    let transactions = MultiRegisterHistory::new(history);
    let model = MultiRegisterModel { count: transactions.keys.len(), initial };
    let indices: Vec<usize> = (0..history.len()).filter(|&i| transactions.has(i)).collect();
    let intervals: Vec<Transaction> = indices.iter().map(|&i| transactions.interval(i)).collect();
    options.limit.expect(indices.len() as u64);
    // Transaction `i` has two parts: `2i` is its writes, and `2i + 1` adds its reads. A transaction
    // that is kept only for its writes then does not pull in the writers of its reads.
    let contradicts = |parts: &[u32]| {
        let transaction = |parts: &[u32]| {
            let mut transaction = intervals[parts[0] as usize / 2].clone();
            transaction.answer = transaction.answer.map(|seen| if parts.len() == 2 { seen } else { Vec::new() });
            // With some writes left out, any read may be the first.
            transaction.call.first = true;
            transaction
        };
        let subset: Vec<Transaction> = parts.chunk_by(|a, b| a / 2 == b / 2).map(transaction).collect();
        matches!(linearize(&model, &subset, options), Linearization::Contradiction { .. })
    };
    let shrink = || {
        let parts =
            |(i, sources): (u32, Vec<u32>)| [Vec::new(), sources.into_iter().chain([i]).map(|i| 2 * i).collect()];
        let needs: Vec<Vec<u32>> = (0..).zip(transactions.sources(&indices, &options.limit)).flat_map(parts).collect();
        shrink_with_needs(&needs, &options.limit, contradicts).into_iter().map(|part| part / 2).collect()
    };
    conclude(history, linearize(&model, &intervals, options), &indices, AnomalyLocation::WholeHistory, shrink)
}

/// One access of a transaction: the register, and the value if it is a write.
type Access = (u32, Option<i64>);

/// The input of a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct TxnCall {
    accesses: Vec<Access>,
    /// Whether it may be the first to read a register, and so reveal its initial value.
    first: bool,
}

type Transaction = Interval<TxnCall, Vec<i64>>;

struct MultiRegisterHistory<'a> {
    history: &'a Objects,
    keys: BTreeMap<i64, u32>,
    /// By register: the earliest completion of a write.
    written: Vec<u64>,
}

impl<'a> MultiRegisterHistory<'a> {
    fn new(history: &'a Objects) -> MultiRegisterHistory<'a> {
        let mut keys = BTreeMap::new();
        let mut written = Vec::new();
        for call in history.calls.iter().filter(|call| call.action == ObjectAction::Transact) {
            for access in history.list(call).chunks_exact(3) {
                let next = keys.len() as u32;
                let key = *keys.entry(access[1]).or_insert(next) as usize;
                written.resize(keys.len(), NEVER);
                if access[0] == 1 && call.is_ok() {
                    written[key] = call.completed.min(written[key]);
                }
            }
        }
        MultiRegisterHistory { history, keys, written }
    }

    /// Whether the operation matters: it happened, or may have and writes.
    fn has(&self, i: usize) -> bool {
        let call = &self.history.calls[i];
        call.action == ObjectAction::Transact && call.may_have_happened()
    }

    fn accesses(&self, call: &Call) -> impl Iterator<Item = (bool, u32, i64)> {
        self.history.list(call).chunks_exact(3).map(|access| (access[0] == 1, self.keys[&access[1]], access[2]))
    }

    fn interval(&self, i: usize) -> Transaction {
        let call = &self.history.calls[i];
        let accesses = self.accesses(call).map(|(writes, key, value)| (key, writes.then_some(value))).collect();
        let first = self.accesses(call).any(|(writes, key, _)| !writes && call.invoked <= self.written[key as usize]);
        let seen = self.accesses(call).filter(|(writes, ..)| !writes).map(|(_, _, value)| value);
        Interval {
            process: call.process,
            call: TxnCall { accesses, first },
            answer: call.is_ok().then(|| seen.collect()),
            invoked: call.invoked,
            completed: (call.completed != NEVER).then_some(call.completed),
        }
    }

    /// Per transaction: the transactions that may have written the values that it read.
    fn sources(&self, indices: &[usize], limit: &Limit) -> Vec<Vec<u32>> {
        let mut writers: BTreeMap<(u32, i64), Vec<u32>> = BTreeMap::new();
        for (at, &i) in indices.iter().enumerate() {
            for (_, key, value) in self.accesses(&self.history.calls[i]).filter(|(writes, ..)| *writes) {
                writers.entry((key, value)).or_default().push(at as u32);
            }
        }
        let sources_of = |&i: &usize| {
            if limit.exceeded().is_some() {
                return Vec::new();
            }
            let reads = self.accesses(&self.history.calls[i]).filter(|(writes, ..)| !writes);
            let call = |at: u32| &self.history.calls[indices[at as usize]];
            let writes = reads.filter_map(|(_, key, value)| writers.get(&(key, value)));
            writes.flat_map(|writes| possible_sources(&self.history.calls[i], writes, call, |_| true)).collect()
        };
        indices.iter().map(sources_of).collect()
    }
}

struct MultiRegisterModel {
    count: usize,
    initial: Option<i64>,
}

impl SequentialModel for MultiRegisterModel {
    /// The value of each register; `None` while it is unknown.
    type State = Box<[Option<i64>]>;
    type Call = TxnCall;
    type Answer = Vec<i64>;

    fn initial(&self) -> Self::State {
        vec![self.initial; self.count].into()
    }

    fn step(&self, state: &Self::State, call: &TxnCall, answer: Option<&Vec<i64>>) -> Option<Self::State> {
        let mut next = state.clone();
        let mut seen = answer.into_iter().flatten();
        for (key, written) in &call.accesses {
            let register = &mut next[*key as usize];
            if written.is_some() {
                *register = *written;
            } else if let Some(value) = seen.next() {
                match register {
                    Some(held) if held == value => {}
                    None if call.first => *register = Some(*value),
                    _ => return None,
                }
            }
        }
        Some(next)
    }

    fn is_read(&self, call: &TxnCall, _answer: Option<&Vec<i64>>) -> bool {
        (!call.first || self.initial.is_some()) && call.accesses.iter().all(|(_, written)| written.is_none())
    }
}
