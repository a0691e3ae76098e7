//! Finds acknowledged register writes that the final reads show to be lost.
//!
//! The final reads run after faults are healed and the load has ended. An acknowledged write of `v`
//! is *lost* if a final read of its key returned a value `u` that `v` had certainly replaced (an
//! operation on `u` completed before the write was invoked, or the key was still empty), and
//! nothing can have written `u` again. Every order then has `v` after `u`, yet the final read shows
//! `u`.
//!
//! Overwriting is not losing: if the final value may have been written after `v`, then `v` is not
//! lost. Final reads that disagree are each taken at face value. Values that were written more than
//! once are left out, except nil: an empty key has lost the writes that followed all its deletes.

use std::collections::BTreeMap;

use history::{Function, History, NIL, Outcome, Phase};

mod objects;

pub use objects::logs::{forgotten_commits, losses_with_retention};
pub use objects::{Loss, losses};

/// One acknowledged write that the final reads contradict.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LostWrite {
    /// The key.
    pub key: u32,
    /// The write, as an index into the history.
    pub write: u32,
    /// The final read that contradicts it, as an index into the history.
    pub read: u32,
}

/// The writes and observations of the value that a final read returned.
#[derive(Clone, Copy)]
struct FinalValue {
    read: u32,
    /// The earliest completion of an operation that wrote or saw it. For nil, the latest completion
    /// of a delete, or 0.
    established: u64,
    /// The number of mutations that may have written it.
    writes: u32,
}

/// The lost writes in order of key and invocation. `O(n log n)`; empty without final reads.
pub fn lost_writes(history: &History) -> Vec<LostWrite> {
    let columns = &history.operations;
    let mut last: BTreeMap<(u32, u64), FinalValue> = BTreeMap::new();
    for i in 0..columns.len() {
        let read = columns.function[i] == Function::Read && columns.outcome[i] == Outcome::Ok;
        if read && columns.phase[i] == Phase::Final {
            let established = if columns.result[i] == NIL { 0 } else { u64::MAX };
            let unwritten = FinalValue { read: i as u32, established, writes: 0 };
            last.entry((columns.key[i], columns.result[i])).or_insert(unwritten);
        }
    }
    establish(history, &mut last);
    let mut by_key: BTreeMap<u32, Vec<(u64, FinalValue)>> = BTreeMap::new();
    for ((key, value), last) in last {
        by_key.entry(key).or_default().push((value, last));
    }
    let mut lost = Vec::new();
    for i in 0..columns.len() {
        let acknowledged = columns.function[i].is_mutation() && columns.outcome[i] == Outcome::Ok;
        let Some(finals) = by_key.get(&columns.key[i]).filter(|_| acknowledged) else { continue };
        let contradicts = |(value, last): &&(u64, FinalValue)| {
            let before_the_read = columns.done[i] < columns.sent[last.read as usize];
            *value != columns.argument[i] && before_the_read && last.established < columns.sent[i]
        };
        if let Some((_, last)) = finals.iter().find(contradicts) {
            lost.push(LostWrite { key: columns.key[i], write: i as u32, read: last.read });
        }
    }
    lost.sort_unstable();
    lost
}

/// Finds when each final value was certainly written. A repeated number is never certain.
fn establish(history: &History, last: &mut BTreeMap<(u32, u64), FinalValue>) {
    let columns = &history.operations;
    for i in 0..columns.len() {
        let (value, writes) = match (columns.function[i], columns.outcome[i]) {
            (Function::Read, Outcome::Ok) => (columns.result[i], 0),
            (Function::Write | Function::Cas, Outcome::Ok | Outcome::Info) => (columns.argument[i], 1),
            _ => continue,
        };
        let done = if columns.outcome[i] == Outcome::Info { u64::MAX } else { columns.done[i] };
        if let Some(last) = last.get_mut(&(columns.key[i], value)) {
            if value != NIL {
                last.established = last.established.min(done);
            } else if writes > 0 {
                last.established = last.established.max(done);
            }
            last.writes += writes;
        }
    }
    for ((_, value), last) in last.iter_mut() {
        if *value != NIL && last.writes > 1 {
            last.established = u64::MAX;
        }
    }
}
