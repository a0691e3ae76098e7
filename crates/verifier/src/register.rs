//! Verifies registers, given the install time of each value or an order of all operations.
//!
//! Each value of a key holds from its `since` until the next value's. The key is linearizable if
//! every operation overlaps the time of the value that it sees (`sent <= until` and
//! `since <= done`), every mutation is open at its value's `since`, and every compare-and-set found
//! the previous value. Proof: order the operations by value, the mutation first. For values `a`
//! before `b`, an operation on `a` was sent before `a` ended, hence before one on `b` was done.

use std::collections::{BTreeMap, HashMap};
use std::hash::BuildHasherDefault;

use base::Fingerprint;
use history::verdicts::prefetch::{WORDS_PER_LINE, prefetch_operations};
use history::{Columns, ErrorKind, Function, History, NIL, Outcome};

use super::causes::SessionProgress;
use super::file::Flaw;

/// A value and the time at which it was installed. Rows are grouped by key and sorted by time; each
/// key's first row is `NIL` since 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InstalledValue {
    /// The key.
    pub key: u32,
    /// The value.
    pub value: u64,
    /// When it was written, ns.
    pub since: u64,
}

/// Why the rows do not prove the `certified` keys linearizable; `None` if they do. One pass.
pub fn refute(columns: &Columns, rows: &[InstalledValue], certified: impl Fn(u32) -> bool) -> Option<String> {
    let wrong_row = |pair: &[InstalledValue]| {
        let starts = pair[1].value == NIL && pair[1].since == 0;
        if pair[0].key == pair[1].key { starts || pair[1].since < pair[0].since } else { !starts }
    };
    if rows.windows(2).any(wrong_row) || rows.first().is_some_and(|row| row.value != NIL || row.since != 0) {
        return Some("the times of the values are not in order".to_string());
    }
    let Some(index) = RowIndex::from_rows(columns, rows) else {
        return Some("a value is there twice".to_string());
    };
    let mut replay = RowReplay { columns, rows, index, written: vec![false; rows.len()] };
    let misfit = (0..columns.len()).find(|&i| {
        if i % WORDS_PER_LINE == 0 {
            prefetch_operations(columns, i + 16 * WORDS_PER_LINE);
        }
        !replay.fits(i) && certified(columns.key[i])
    });
    if let Some(i) = misfit {
        return Some(format!("operation {i} does not fit the times of the values"));
    }
    let is_unwritten = |row: &usize| rows[*row].value != NIL && !replay.written[*row] && certified(rows[*row].key);
    (0..rows.len()).find(is_unwritten).map(|row| format!("nobody wrote {}", rows[row].value))
}

/// Finds the row of a value.
#[derive(Default)]
struct RowIndex {
    /// By value, if values are small and belong to one key each.
    dense: Vec<u32>,
    sparse: HashMap<(u32, u64), u32, BuildHasherDefault<Fingerprint>>,
    /// The first row of each key.
    first: HashMap<u32, u32, BuildHasherDefault<Fingerprint>>,
    small_keys: Vec<u32>,
}

const NONE: u32 = u32::MAX;

impl RowIndex {
    /// `None`: a value has two rows.
    fn from_rows(columns: &Columns, rows: &[InstalledValue]) -> Option<RowIndex> {
        let dense_limit = columns.len() as u64 * 4 + 1024;
        let greatest = rows.iter().filter(|row| row.value != NIL).map(|row| row.value).max().unwrap_or(0);
        let mut index = RowIndex::default();
        if greatest < dense_limit {
            index.dense = vec![NONE; greatest as usize + 1];
        }
        let keys = rows.iter().map(|row| u64::from(row.key)).max().unwrap_or(0);
        if keys < dense_limit {
            index.small_keys = vec![NONE; keys as usize + 1];
        }
        for (row, at) in rows.iter().zip(0..) {
            if row.value == NIL {
                if !index.small_keys.is_empty() {
                    index.small_keys[row.key as usize] = at;
                } else {
                    index.first.insert(row.key, at);
                }
                continue;
            }
            match index.dense.get_mut(row.value as usize) {
                Some(position) if *position == NONE => *position = at,
                // A value that several keys share is looked up by key after its first row.
                _ => {
                    if index.find(rows, row.key, row.value).is_some() {
                        return None;
                    }
                    index.sparse.insert((row.key, row.value), at);
                }
            }
        }
        Some(index)
    }

    #[inline]
    fn find(&self, rows: &[InstalledValue], key: u32, value: u64) -> Option<usize> {
        if value == NIL {
            let first =
                if self.small_keys.is_empty() { self.first.get(&key) } else { self.small_keys.get(key as usize) };
            return first.copied().filter(|at| *at != NONE).map(|at| at as usize);
        }
        let dense = self.dense.get(value as usize).copied().unwrap_or(NONE);
        if dense != NONE && rows[dense as usize].key == key {
            return Some(dense as usize);
        }
        if self.sparse.is_empty() { None } else { self.sparse.get(&(key, value)).map(|at| *at as usize) }
    }
}

struct RowReplay<'a> {
    columns: &'a Columns,
    rows: &'a [InstalledValue],
    index: RowIndex,
    /// Per row: whether a mutation has claimed it.
    written: Vec<bool>,
}

impl RowReplay<'_> {
    /// Whether an operation agrees with the rows.
    #[inline]
    fn fits(&mut self, i: usize) -> bool {
        let columns = self.columns;
        let key = columns.key[i];
        let outcome = columns.outcome[i];
        match columns.function[i] {
            Function::Read if outcome == Outcome::Ok => {
                let Some(row) = self.index.find(self.rows, key, columns.result[i]) else { return false };
                columns.sent[i] <= self.until(row) && self.rows[row].since <= columns.done[i]
            }
            Function::Read => true,
            Function::Write | Function::Cas if outcome == Outcome::Ok => self.mutates(i, key),
            Function::Write | Function::Cas if outcome == Outcome::Info => {
                // The operation need not have taken effect.
                self.index.find(self.rows, key, columns.argument[i]).is_none() || self.mutates(i, key)
            }
            Function::Cas if columns.error[i] == ErrorKind::Precondition => self.misses(i, key),
            _ => true,
        }
    }

    /// The time at which the value of a row was replaced.
    #[inline]
    fn until(&self, row: usize) -> u64 {
        match self.rows.get(row + 1) {
            Some(next) if next.key == self.rows[row].key => next.since,
            _ => u64::MAX,
        }
    }

    #[inline]
    fn mutates(&mut self, i: usize, key: u32) -> bool {
        let Some(row) = self.index.find(self.rows, key, self.columns.argument[i]) else { return false };
        let since = self.rows[row].since;
        let expected_matches = self.columns.function[i] == Function::Write
            || row > 0 && (self.rows[row - 1].key, self.rows[row - 1].value) == (key, self.columns.expected[i]);
        let is_first_write = row > 0 && self.rows[row].value != NIL && !std::mem::replace(&mut self.written[row], true);
        is_first_write && expected_matches && self.columns.sent[i] <= since && since <= self.columns.done[i]
    }

    /// Whether a compare-and-set could find another value than the one it expected.
    fn misses(&self, i: usize, key: u32) -> bool {
        let Some(row) = self.index.find(self.rows, key, self.columns.expected[i]) else { return true };
        let before = self.rows[row].value != NIL && self.columns.sent[i] <= self.rows[row].since;
        before || self.columns.done[i] >= self.until(row)
    }
}

/// Why an order does not prove the history linearizable; `None` if it does. Each key is checked
/// separately, so keys may be interleaved or not.
pub fn refute_order(history: &History, order: &[u32]) -> Option<String> {
    refute_orders(&history.operations, order, |_| true)
}

/// Like [`refute_order`], but only the `certified` keys must be complete.
pub(crate) fn refute_orders(columns: &Columns, order: &[u32], certified: impl Fn(u32) -> bool) -> Option<String> {
    flaw(columns, order, certified).map(|flaw| flaw.why)
}

/// Like `refute_orders`, with the position of the flaw.
pub(super) fn flaw(columns: &Columns, order: &[u32], certified: impl Fn(u32) -> bool) -> Option<Flaw> {
    // Per key: its value, and the latest invocation so far, which no later completion may precede.
    let mut registers = Registers::from_columns(columns);
    let mut seen = vec![false; columns.len()];
    for (position, &at) in order.iter().enumerate() {
        let i = at as usize;
        if i >= columns.len() || std::mem::replace(&mut seen[i], true) {
            return Some(Flaw::at(position, at, "is in the order twice, or does not exist"));
        }
        let (value, latest) = registers.of_key(columns.key[i]);
        let pending = columns.outcome[i] == Outcome::Info;
        let violates_real_time = !pending && columns.done[i] < *latest;
        let Some(next) = apply(columns, i, *value).filter(|_| !violates_real_time) else {
            return Some(Flaw::at(position, at, "does not fit after what came before it"));
        };
        *value = next;
        *latest = columns.sent[i].max(*latest);
    }
    let missing = |i: &usize| !seen[*i] && must_happen(columns, *i) && certified(columns.key[*i]);
    (0..columns.len()).find(missing).map(|i| Flaw::at(order.len(), i as u32, "is not in the order"))
}

/// Why an order does not prove sequential consistency (Lamport, 1979). The order must respect each
/// process, but not real time.
pub fn sequential(columns: &Columns, order: &[u32]) -> Option<Flaw> {
    let mut progress = SessionProgress::new(columns);
    let mut registers = Registers::from_columns(columns);
    for (position, &i) in order.iter().enumerate() {
        if progress.take(i).is_none() {
            return Some(Flaw::at(position, i, "is in the order twice, or after a later one of its process"));
        }
        let (value, _) = registers.of_key(columns.key[i as usize]);
        let Some(next) = apply(columns, i as usize, *value) else {
            return Some(Flaw::at(position, i, "does not fit after what came before it"));
        };
        *value = next;
    }
    progress.missing().map(|i| Flaw::at(order.len(), i, "is not in the order"))
}

/// By key: its value, and the latest invocation of the operations on it so far.
struct Registers {
    small_keys: Vec<(u64, u64)>,
    large_keys: BTreeMap<u32, (u64, u64)>,
}

impl Registers {
    fn from_columns(columns: &Columns) -> Registers {
        let greatest = columns.key.iter().max().map_or(0, |key| *key as usize);
        let small_keys = if greatest < columns.len() * 4 + 1024 { vec![(NIL, 0); greatest + 1] } else { Vec::new() };
        Registers { small_keys, large_keys: BTreeMap::new() }
    }

    fn of_key(&mut self, key: u32) -> &mut (u64, u64) {
        if self.small_keys.is_empty() {
            self.large_keys.entry(key).or_insert((NIL, 0))
        } else {
            &mut self.small_keys[key as usize]
        }
    }
}

/// The value after operation `i` finds `value`; `None` if it cannot have found it.
fn apply(columns: &Columns, i: usize, value: u64) -> Option<u64> {
    let argument = columns.argument[i];
    let expected = columns.expected[i];
    match (columns.function[i], columns.outcome[i]) {
        (Function::Read, Outcome::Ok) => (columns.result[i] == value).then_some(value),
        (Function::Write, Outcome::Ok | Outcome::Info) => Some(argument),
        (Function::Cas, Outcome::Ok | Outcome::Info) => (expected == value).then_some(argument),
        (Function::Cas, Outcome::Fail) if columns.error[i] == ErrorKind::Precondition => {
            (expected != value).then_some(value)
        }
        _ => None,
    }
}

/// Whether an order must contain the operation.
pub(super) fn must_happen(columns: &Columns, i: usize) -> bool {
    let failed_precondition = columns.function[i] == Function::Cas && columns.error[i] == ErrorKind::Precondition;
    match columns.outcome[i] {
        Outcome::Ok => true,
        Outcome::Fail => failed_precondition,
        Outcome::Info => false,
    }
}
