//! Builds [`Transactions`] one micro-operation at a time, and numbers their keys and versions.

use std::collections::HashMap;
use std::fmt;
use std::hash::BuildHasherDefault;

use base::{Fingerprint, Time};

use super::{INITIAL, MicroOp, MicroOpKind, NEVER, Transactions, UNREAD};
use crate::operation::Outcome;

/// Builds [`Transactions`]. For each, call `begin`, add its micro-operations, and call `end`.
/// `finish` sorts them by invocation.
#[derive(Default)]
pub struct Builder {
    transactions: Transactions,
    orders: Vec<(u64, u64)>,
    /// The number of each key, by name.
    known_keys: HashMap<String, u32>,
    small: SmallVersions,
    known_versions: HashMap<(u32, i64), u32, BuildHasherDefault<Fingerprint>>,
    known_texts: HashMap<(u32, String), u32>,
}

/// More micro-operations, elements or versions than 32 bits can count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TooLarge;

impl fmt::Display for TooLarge {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("more than 4 billion micro-operations or list elements in one history")
    }
}

impl std::error::Error for TooLarge {}

impl Builder {
    /// An empty builder. With `timed`, `order` is real time; otherwise it is only process order.
    pub fn new(timed: bool) -> Builder {
        let transactions = Transactions { timed, ..Transactions::default() };
        Builder { transactions, ..Builder::default() }
    }

    /// An empty builder with capacity for `count` transactions.
    pub(super) fn with_capacity(timed: bool, count: usize) -> Builder {
        let mut builder = Builder::new(timed);
        builder.small.last = vec![NONE; count * 4 + 1024];
        builder.orders.reserve(count);
        let transactions = &mut builder.transactions;
        transactions.ops.reserve(count * 4);
        transactions.first.reserve(count + 1);
        transactions.process.reserve(count);
        transactions.sent.reserve(count);
        transactions.done.reserve(count);
        transactions.outcome.reserve(count);
        builder
    }

    /// The number of a key.
    pub fn key(&mut self, name: &str) -> u32 {
        if let Some(known) = self.known_keys.get(name) {
            return *known;
        }
        let number = self.transactions.keys.len() as u32;
        self.transactions.keys.push(name.to_string());
        self.known_keys.insert(name.to_string(), number);
        number
    }

    /// Adds a key that is known to be new, without a lookup.
    pub(super) fn new_key(&mut self, name: String) -> u32 {
        self.transactions.keys.push(name);
        self.transactions.keys.len() as u32 - 1
    }

    /// The number of a version.
    pub fn version(&mut self, key: u32, value: i64) -> u32 {
        let transactions = &mut self.transactions;
        match self.small.find(transactions, key, value) {
            VersionLookup::Known(version) => version,
            VersionLookup::New => {
                let version = new_version(transactions, key, value);
                self.small.add(version, value);
                version
            }
            VersionLookup::Elsewhere => {
                *self.known_versions.entry((key, value)).or_insert_with(|| new_version(transactions, key, value))
            }
        }
    }

    /// The number of a version whose value is a text.
    pub fn text(&mut self, key: u32, value: &str) -> u32 {
        let transactions = &mut self.transactions;
        *self.known_texts.entry((key, value.to_string())).or_insert_with(|| {
            let version = new_version(transactions, key, 0);
            transactions.texts.insert(version, value.to_string());
            version
        })
    }

    /// Adds a version that is known to be new, without a lookup.
    pub fn fresh(&mut self, key: u32, value: i64) -> u32 {
        new_version(&mut self.transactions, key, value)
    }

    /// Begins a transaction. `order` is the position of its invocation among all events, and `time`
    /// is for display.
    pub fn begin(&mut self, process: u32, order: u64, time: Time) {
        self.transactions.process.push(process);
        self.transactions.sent.push(time);
        self.transactions.first.push(self.transactions.ops.len() as u32);
        self.orders.push((order, u64::MAX));
    }

    /// Adds an append of a version.
    pub fn append(&mut self, version: u32) {
        self.push(MicroOpKind::Append, self.transactions.version_key[version as usize], version, 0);
    }

    /// Adds a write of a version.
    pub fn write(&mut self, version: u32) {
        self.push(MicroOpKind::Write, self.transactions.version_key[version as usize], version, 0);
    }

    /// Adds a register read; `None` reads nil.
    pub fn read(&mut self, key: u32, version: Option<u32>) {
        self.push(MicroOpKind::Read, key, version.unwrap_or(INITIAL), 0);
    }

    /// Adds a list read.
    pub fn read_list(&mut self, key: u32, elements: &[u32]) {
        let at = self.transactions.elements.len() as u32;
        self.transactions.elements.extend_from_slice(elements);
        self.push(MicroOpKind::ReadList, key, at, elements.len() as u32);
    }

    /// Adds a list read of the `prefix_len` elements at `from`, followed by `rest`. Returns the start
    /// of its elements.
    pub(super) fn read_list_like(&mut self, key: u32, from: u32, prefix_len: usize, rest: &[u32]) -> u32 {
        let at = self.transactions.elements.len() as u32;
        let from = from as usize;
        self.transactions.elements.extend_from_within(from..from + prefix_len);
        self.transactions.elements.extend_from_slice(rest);
        self.push(MicroOpKind::ReadList, key, at, (prefix_len + rest.len()) as u32);
        at
    }

    /// Adds a read whose result is unknown.
    pub fn unread(&mut self, kind: MicroOpKind, key: u32) {
        self.push(kind, key, UNREAD, 0);
    }

    fn push(&mut self, kind: MicroOpKind, key: u32, value: u32, length: u32) {
        self.transactions.ops.push(MicroOp { kind, key, value, length });
    }

    /// Ends the transaction. With an unknown outcome, it has no completion.
    pub fn end(&mut self, order: u64, time: Time, outcome: Outcome) {
        let has_completion = outcome != Outcome::Info;
        self.transactions.outcome.push(outcome);
        self.transactions.done.push(if has_completion { time } else { Time::MAX });
        if let (true, Some(last)) = (has_completion, self.orders.last_mut()) {
            last.1 = order;
        }
    }

    /// All transactions, in order of invocation.
    pub fn finish(self) -> Result<Transactions, TooLarge> {
        let Builder { mut transactions, orders, .. } = self;
        let lengths = [transactions.elements.len(), transactions.ops.len(), transactions.version_key.len()];
        if lengths.iter().any(|length| *length >= INITIAL as usize) {
            return Err(TooLarge);
        }
        transactions.first.push(transactions.ops.len() as u32);
        let mut permutation: Vec<u32> = (0..transactions.len() as u32).collect();
        permutation.sort_by_key(|at| orders[*at as usize].0);
        if !permutation.is_sorted() {
            transactions = permuted(transactions, &permutation);
        }
        rank(&mut transactions, permutation.iter().map(|at| orders[*at as usize]).collect());
        Ok(transactions)
    }
}

const NONE: u32 = u32::MAX;
/// How many keys that share a value can be found through that value.
const MAX_CHAIN_LEN: usize = 8;

/// Versions with small values, indexed by value. This keeps versions that occur together adjacent,
/// where a hash table would scatter them.
#[derive(Default)]
struct SmallVersions {
    /// By value: the latest version with that value.
    last: Vec<u32>,
    /// By version: the previous version with the same value.
    before: Vec<u32>,
}

enum VersionLookup {
    Known(u32),
    New,
    /// Look in the hash table: the value is not small, or too many keys have it.
    Elsewhere,
}

impl SmallVersions {
    #[inline]
    fn find(&self, transactions: &Transactions, key: u32, value: i64) -> VersionLookup {
        let Some(&last) = usize::try_from(value).ok().and_then(|value| self.last.get(value)) else {
            return VersionLookup::Elsewhere;
        };
        let mut version = last;
        for _ in 0..MAX_CHAIN_LEN {
            if version == NONE {
                return VersionLookup::New;
            }
            if transactions.version_key[version as usize] == key {
                return VersionLookup::Known(version);
            }
            version = self.before[version as usize];
        }
        VersionLookup::Elsewhere
    }

    fn add(&mut self, version: u32, value: i64) {
        self.before.resize(version as usize + 1, NONE);
        self.before[version as usize] = std::mem::replace(&mut self.last[value as usize], version);
    }
}

fn new_version(transactions: &mut Transactions, key: u32, value: i64) -> u32 {
    transactions.version_key.push(key);
    transactions.version_value.push(value);
    transactions.version_key.len() as u32 - 1
}

fn permuted(mut transactions: Transactions, permutation: &[u32]) -> Transactions {
    let mut ops = Vec::with_capacity(transactions.ops.len());
    let mut first = Vec::with_capacity(transactions.first.len());
    for at in permutation {
        first.push(ops.len() as u32);
        ops.extend_from_slice(transactions.ops(*at));
    }
    first.push(ops.len() as u32);
    fn pick<T: Copy>(column: &[T], permutation: &[u32]) -> Vec<T> {
        permutation.iter().map(|at| column[*at as usize]).collect()
    }
    transactions.process = pick(&transactions.process, permutation);
    transactions.sent = pick(&transactions.sent, permutation);
    transactions.done = pick(&transactions.done, permutation);
    transactions.outcome = pick(&transactions.outcome, permutation);
    transactions.ops = ops;
    transactions.first = first;
    transactions
}

/// Turns event positions into dense ranks.
fn rank(transactions: &mut Transactions, orders: Vec<(u64, u64)>) {
    transactions.invoked = vec![0; orders.len()];
    transactions.completed = vec![NEVER; orders.len()];
    if rank_by_buckets(transactions, &orders) {
        return;
    }
    let mut events = Vec::with_capacity(orders.len() * 2);
    for (at, (invoked, completed)) in orders.iter().enumerate() {
        events.push((*invoked, false, at as u32));
        if *completed != u64::MAX {
            events.push(((*completed).max(*invoked), true, at as u32));
        }
    }
    events.sort_unstable();
    for (rank, (_, completion, at)) in events.into_iter().enumerate() {
        let column = if completion { &mut transactions.completed } else { &mut transactions.invoked };
        column[at as usize] = rank as u32;
    }
}

/// Ranks without sorting if all positions are small and distinct, as those in a file are. Returns
/// false otherwise.
fn rank_by_buckets(transactions: &mut Transactions, orders: &[(u64, u64)]) -> bool {
    const FREE: u32 = u32::MAX;
    let bucket_count = orders.len() as u64 * 4;
    let mut buckets = vec![FREE; bucket_count as usize];
    // An entry is `2 t` for an invocation and `2 t + 1` for a completion.
    let mut insert = |order: u64, event: u32| {
        let is_free = order < bucket_count && buckets[order as usize] == FREE;
        if is_free {
            buckets[order as usize] = event;
        }
        is_free
    };
    for (at, (invoked, completed)) in (0u32..).step_by(2).zip(orders) {
        let has_end = *completed != u64::MAX;
        if completed < invoked || at > u32::MAX - 4 || !insert(*invoked, at) || has_end && !insert(*completed, at + 1) {
            return false;
        }
    }
    for (rank, event) in (0..).zip(buckets.into_iter().filter(|event| *event != FREE)) {
        let column = if event & 1 == 1 { &mut transactions.completed } else { &mut transactions.invoked };
        column[event as usize / 2] = rank;
    }
    true
}
