//! Verifies eventual convergence by its definition: after all writes to a key ended, every read saw
//! the same value, and no acknowledged write was invoked after that value's last write completed. A
//! read of a value whose write has unknown outcome proves nothing.

use std::collections::{BTreeSet, HashMap};
use std::hash::BuildHasherDefault;

use base::Fingerprint;
use history::{Columns, Function, NIL, Outcome, Phase};

/// Returns `None` if exactly the `broken` keys fail to converge, and otherwise why not. Linear.
pub fn refute(columns: &Columns, broken: impl Fn(u32) -> bool) -> Option<String> {
    let keys = gather(columns);
    let mismatches = keys.iter().filter(|(key, facts)| facts.converges() == Some(broken(**key)));
    let key = mismatches.map(|(key, _)| *key).min()?;
    Some(format!("by the definition, key {key} {}", if broken(key) { "converges" } else { "does not converge" }))
}

/// The facts about one key that the definition needs.
#[derive(Default)]
struct KeyFacts {
    /// The latest completion and the latest invocation of the acknowledged writes.
    last_completion: u64,
    last_invocation: Option<u64>,
    /// The values of writes with unknown outcome.
    unknown_writes: BTreeSet<u64>,
    /// Whether a final read overlapped a write, which the definition does not cover.
    overlaps_write: bool,
    /// What final reads saw: the first value, and whether there is another.
    seen: Option<u64>,
    disagrees: bool,
    /// The latest completion of an acknowledged write of that value.
    seen_written: Option<u64>,
}

impl KeyFacts {
    fn converges(&self) -> Option<bool> {
        let Some(seen) = self.seen.filter(|_| !self.overlaps_write) else {
            return (!self.overlaps_write).then_some(true);
        };
        Some(
            !self.disagrees
                && (seen == NIL || self.seen_written.is_some())
                && self.last_invocation <= self.seen_written,
        )
    }
}

fn gather(columns: &Columns) -> HashMap<u32, KeyFacts, BuildHasherDefault<Fingerprint>> {
    let all = || 0..columns.len();
    let mut keys: HashMap<u32, KeyFacts, BuildHasherDefault<Fingerprint>> = HashMap::default();
    for i in all().filter(|&i| columns.function[i].is_mutation()) {
        let key = keys.entry(columns.key[i]).or_default();
        match columns.outcome[i] {
            Outcome::Ok => {
                key.last_completion = key.last_completion.max(columns.done[i]);
                key.last_invocation = key.last_invocation.max(Some(columns.sent[i]));
            }
            Outcome::Info => _ = key.unknown_writes.insert(columns.argument[i]),
            Outcome::Fail => {}
        }
    }
    let is_read = |i: &usize| columns.function[*i] == Function::Read && columns.outcome[*i] == Outcome::Ok;
    let has_phase = all().filter(is_read).any(|i| columns.phase[i] == Phase::Final);
    for i in all().filter(is_read) {
        let key = keys.entry(columns.key[i]).or_default();
        let overlaps_write = columns.sent[i] < key.last_completion;
        if if has_phase { columns.phase[i] != Phase::Final } else { overlaps_write } {
            continue;
        }
        key.overlaps_write |= overlaps_write;
        if !key.unknown_writes.contains(&columns.result[i]) {
            key.disagrees |= *key.seen.get_or_insert(columns.result[i]) != columns.result[i];
        }
    }
    for i in all().filter(|&i| columns.function[i].is_mutation() && columns.outcome[i] == Outcome::Ok) {
        let key = keys.entry(columns.key[i]).or_default();
        if key.seen == Some(columns.argument[i]) {
            key.seen_written = key.seen_written.max(Some(columns.done[i]));
        }
    }
    keys
}
