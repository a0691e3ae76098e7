//! Verifies 2-atomicity by its definition, sharing no algorithm with the checker.
//!
//! Given an order of a key's writes, each takes effect as early as it can: once it and all earlier
//! writes are invoked, as well as all reads of values older than the latest two. The order explains
//! all reads if no operation on the written value has completed by then.

use std::collections::BTreeMap;

use history::{Columns, NIL};

use super::staleness::{read, write};

/// The summary of one value: its write's invocation, the earliest completion, the latest read.
#[derive(Clone, Copy)]
struct ValueSummary {
    written: u64,
    first: u64,
    read: u64,
    happened: bool,
}

const UNKNOWN: ValueSummary = ValueSummary { written: u64::MAX, first: u64::MAX, read: 0, happened: false };

/// The state of one key during a replay.
#[derive(Clone, Copy, Default)]
struct WriteProgress {
    /// When the latest write took effect.
    instant: u64,
    /// The latest invocation of a read of the latest value, and of all before it.
    latest: u64,
    before: u64,
}

impl WriteProgress {
    /// The state after the next write. `None`: it completed, or was seen, too early.
    fn after(self, value: &ValueSummary) -> Option<WriteProgress> {
        let instant = self.instant.max(value.written).max(self.before);
        let next = WriteProgress { instant, latest: value.read, before: self.before.max(self.latest) };
        (instant <= value.first).then_some(next)
    }
}

/// Why these orders of values do not explain all reads; `None` if they do. `O(n log n)`.
pub fn refute(columns: &Columns, orders: &BTreeMap<u32, Vec<u64>>) -> Option<String> {
    for (key, values) in gather(columns) {
        let order = orders.get(&key).map_or(&[][..], |order| order);
        let mut progress = WriteProgress::default();
        let mut unplaced = values.clone();
        for (position, name) in order.iter().enumerate() {
            let value = unplaced.remove(name).filter(|_| *name != NIL || position == 0);
            let Some(next) = value.and_then(|value| progress.after(&value)) else {
                return Some(format!("value {name} of key {key} does not fit after those before it"));
            };
            progress = next;
        }
        if let Some((name, _)) = unplaced.iter().find(|(_, value)| value.happened) {
            return Some(format!("value {name} of key {key} has no place"));
        }
    }
    None
}

/// Whether no order of their writes explains these operations of one key. `None`: too many to try.
pub fn contradicts(columns: &Columns, indices: &[u32]) -> Option<bool> {
    const MAX_VALUES: usize = 9;
    let operations: Vec<_> = indices.iter().map(|&i| columns.get(i as usize)).collect();
    let keys = gather(&operations.as_slice().into());
    // A read whose write is not included proves nothing.
    let is_relevant = |value: &ValueSummary| value.happened && value.written < u64::MAX;
    let values =
        |values: BTreeMap<u64, ValueSummary>| values.into_iter().filter(|(_, value)| is_relevant(value)).collect();
    let keys: Vec<Vec<(u64, ValueSummary)>> = keys.into_values().map(values).collect();
    keys.iter()
        .all(|values| values.len() <= MAX_VALUES)
        .then(|| !keys.iter().all(|values| some_order(WriteProgress::default(), values)))
}

/// Whether some order of these values explains all reads. The initial one, if it is left, is next.
fn some_order(progress: WriteProgress, remaining: &[(u64, ValueSummary)]) -> bool {
    let initial = remaining.iter().any(|(name, _)| *name == NIL);
    remaining.is_empty()
        || remaining.iter().enumerate().filter(|(_, (name, _))| !initial || *name == NIL).any(|(at, (_, value))| {
            let rest: Vec<(u64, ValueSummary)> = [&remaining[..at], &remaining[at + 1..]].concat();
            progress.after(value).is_some_and(|progress| some_order(progress, &rest))
        })
}

fn gather(columns: &Columns) -> BTreeMap<u32, BTreeMap<u64, ValueSummary>> {
    let mut keys: BTreeMap<u32, BTreeMap<u64, ValueSummary>> = BTreeMap::new();
    for op in columns.iter() {
        let values = keys.entry(op.request.key).or_default();
        if let Some(read) = read(op, 0) {
            let value = values.entry(read.completion.result).or_insert(UNKNOWN);
            value.first = value.first.min(op.done.0);
            value.read = value.read.max(op.sent.0);
            value.happened = true;
            if read.completion.result == NIL {
                value.written = 0;
            }
        }
        if let Some(write) = write(op) {
            let value = values.entry(write.request.argument).or_insert(UNKNOWN);
            value.written = value.written.min(op.sent.0);
            value.first = value.first.min(op.done.0);
            value.happened |= op.completion.outcome == history::Outcome::Ok;
        }
    }
    keys
}
