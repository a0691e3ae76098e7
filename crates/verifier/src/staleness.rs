//! Verifies bounded staleness by its definition, sharing no algorithm with the checker.
//!
//! **Seconds**: no read was staler than Δ if the history is linearizable with every read invoked Δ
//! earlier. That history is built, with each successful compare-and-set as a read and a write, and
//! checked by [`values`] or refuted by a [`witness`](super::witness).
//!
//! **Versions**: a read missed the writes that were invoked after the first completion on its value
//! and completed before its own invocation. It missed more than `k` if `k + 1` of them did.

use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap, HashMap};

use base::Time;
use history::verdicts::Bound;
use history::{Columns, Completion, Function, History, NIL, Operation, Outcome, Request};

use super::evidence::no_proof;
use super::values;
use super::witness::register_contradicts;

/// Why the reads exceed the bound; `None` if they do not. `O(n log n)`.
pub fn refute(columns: &Columns, bound: Bound) -> Option<String> {
    let refute_time = |slack| {
        let reads = columns.iter().filter_map(|op| read(op, slack));
        let history = History::from_operations(reads.chain(columns.iter().filter_map(write)));
        values::refute(&history.operations, None, no_proof)
            .map(|why| format!("older reads do not explain everything: {why}"))
    };
    let refute_versions =
        |max| find_too_stale_read(columns, max).map(|read| format!("operation {read} missed more than {max} writes"));
    bound.time_ns.and_then(refute_time).or_else(|| bound.versions.and_then(refute_versions))
}

/// Whether no order explains these operations even with their reads invoked `slack` earlier.
/// `None`: too many to try. Possible writers are added, so that this holds for the whole history.
pub fn contradicts(columns: &Columns, indices: &[u32], slack: u64) -> Option<bool> {
    let reads: Vec<Operation> = indices.iter().filter_map(|&i| read(columns.get(i as usize), slack)).collect();
    let seen: BTreeSet<(u32, u64)> = reads.iter().map(|op| (op.request.key, op.completion.result)).collect();
    let chosen = |i: &usize| indices.contains(&(*i as u32)) || seen.contains(&(columns.key[*i], columns.argument[*i]));
    let writes = (0..columns.len()).filter(chosen).filter_map(|i| write(columns.get(i)));
    let part = History::from_operations(reads.iter().copied().chain(writes)).operations;
    register_contradicts(&part, &(0..part.len() as u32).collect::<Vec<u32>>())
}

/// How many writes a read certainly missed. Linear.
pub fn missed_by(columns: &Columns, read: u32) -> u64 {
    let read = read as usize;
    let key = columns.key[read];
    let value = columns.result[read];
    let sent = columns.sent[read];
    let of_key = || (0..columns.len()).filter(|&i| columns.key[i] == key);
    let first = of_key().filter(|&i| touched(columns, i).contains(&Some(value))).map(|i| columns.done[i]).min();
    // The initial value precedes every operation.
    let first = first.filter(|_| value != NIL);
    let newer = |&i: &usize| write(columns.get(i)).is_some() && Some(columns.sent[i]) > first;
    of_key().filter(newer).filter(|&i| columns.done[i] < sent).count() as u64
}

/// A read that missed more than `max` writes.
fn find_too_stale_read(columns: &Columns, max: u64) -> Option<usize> {
    let mut first: HashMap<(u32, u64), u64> = HashMap::new();
    for i in 0..columns.len() {
        for value in touched(columns, i).into_iter().flatten().filter(|value| *value != NIL) {
            let first = first.entry((columns.key[i], value)).or_insert(u64::MAX);
            *first = columns.done[i].min(*first);
        }
    }
    // Sweeps backwards over writes by invocation and reads by the first completion on their value.
    // On a tie, the read does not miss the write.
    let sweep_key = |i: usize| match (columns.function[i], columns.outcome[i]) {
        (_, Outcome::Fail) | (Function::Read, Outcome::Info) => None,
        (Function::Read, _) => Some((first.get(&(columns.key[i], columns.result[i])).copied(), false)),
        _ => Some((Some(columns.sent[i]), true)),
    };
    let event = |i: usize| sweep_key(i).map(|(at, writes)| (columns.key[i], Reverse(at), writes, i));
    let mut events: Vec<_> = (0..columns.len()).filter_map(event).collect();
    events.sort_unstable();
    let mut earliest = BinaryHeap::new();
    let mut of_key = 0;
    for (key, _, writes, i) in events {
        if std::mem::replace(&mut of_key, key) != key {
            earliest.clear();
        }
        if writes {
            earliest.push(columns.done[i]);
            if earliest.len() as u64 - 1 > max {
                earliest.pop();
            }
        } else if earliest.len() as u64 > max && earliest.peek().is_some_and(|done| *done < columns.sent[i]) {
            return Some(i);
        }
    }
    None
}

/// The values that an operation read and wrote.
fn touched(columns: &Columns, i: usize) -> [Option<u64>; 2] {
    let op = columns.get(i);
    [read(op, 0).map(|read| read.completion.result), write(op).map(|write| write.request.argument)]
}

/// The read half of an operation, invoked `slack` earlier.
pub(super) fn read(op: Operation, slack: u64) -> Option<Operation> {
    let value = match op.request.function {
        Function::Read => op.completion.result,
        Function::Cas => op.request.expected,
        _ => return None,
    };
    let request = Request::read(op.request.key);
    let sent = Time(op.sent.0.saturating_sub(slack));
    let read = Operation { request, sent, completion: Completion::ok(value), ..op };
    (op.completion.outcome == Outcome::Ok).then_some(read)
}

/// The write half of an operation.
pub(super) fn write(op: Operation) -> Option<Operation> {
    let request = Request::write(op.request.key, op.request.argument);
    let happened = op.request.function.is_mutation() && op.completion.outcome != Outcome::Fail;
    happened.then_some(Operation { request, ..op })
}
