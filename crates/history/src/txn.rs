//! Transactional histories, stored in flat columns for the isolation checkers.
//!
//! - [`Transactions`]: the processes, intervals, outcomes and micro-operations of all transactions,
//!   and the lists that they read.
//! - [`Builder`]: builds them from input in any order, and gives keys and values dense numbers.
//! - [`from_events`]: converts an imported history.
//! - [`notation`]: parses a compact whiteboard notation, for tests and docs.
//!
//! A *version* is a pair of key and value. Each has one number, so its writer can be looked up in
//! an array instead of a map.

mod builder;
mod import;
mod notation;

use std::borrow::Cow;

use base::Time;

use crate::labels::Labels;
use crate::operation::Outcome;

pub use builder::{Builder, TooLarge};
pub use import::from_events;
pub use notation::notation;

/// The version of a read that is not known (the transaction did not end `ok`).
pub const UNREAD: u32 = u32::MAX;

/// The version that a register holds before anyone wrote to it.
pub const INITIAL: u32 = u32::MAX - 1;

/// The completion rank of a transaction that never completed.
pub const NEVER: u32 = u32::MAX;

/// The function of a micro-operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u8)]
pub enum MicroOpKind {
    /// Appends a value to a list.
    Append,
    /// Reads a whole list.
    ReadList,
    /// Sets a register.
    Write,
    /// Reads a register.
    Read,
}

impl MicroOpKind {
    /// Whether it reads a list or a register.
    #[inline(always)]
    pub fn is_read(self) -> bool {
        matches!(self, MicroOpKind::Read | MicroOpKind::ReadList)
    }

    /// Whether it appends or writes.
    #[inline(always)]
    pub fn is_write(self) -> bool {
        !self.is_read()
    }
}

/// One step of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MicroOp {
    /// The function.
    pub kind: MicroOpKind,
    /// The key.
    pub key: u32,
    /// The version that was written or read ([`INITIAL`] for nil). For a list read, the start of
    /// its elements in [`Transactions::elements`]. [`UNREAD`] if a read's result is unknown.
    pub value: u32,
    /// How many elements a list read returned.
    pub length: u32,
}

/// All transactions of a history, in order of invocation.
#[derive(Clone, Debug, Default)]
pub struct Transactions {
    /// The process of each transaction. A process runs one transaction at a time.
    pub process: Vec<u32>,
    /// The rank of its invocation among all invocations and completions. At equal times invocations
    /// come first, so transactions that touch are concurrent.
    pub invoked: Vec<u32>,
    /// The rank of its completion, or [`NEVER`] if the outcome is unknown.
    pub completed: Vec<u32>,
    /// Invocation times, for display.
    pub sent: Vec<Time>,
    /// Completion times, for display; [`Time::MAX`] if the outcome is unknown.
    pub done: Vec<Time>,
    /// Its outcome. Reads count only if it is `ok`.
    pub outcome: Vec<Outcome>,
    /// Where its micro-operations begin in `ops`; one more entry than transactions.
    pub first: Vec<u32>,
    /// The micro-operations of all transactions, one after another.
    pub ops: Vec<MicroOp>,
    /// The versions of all list reads, one after another.
    pub elements: Vec<u32>,
    /// The names of the keys.
    pub keys: Vec<String>,
    /// The key of each version.
    pub version_key: Vec<u32>,
    /// The value of each version, if it is a number; otherwise see `texts`.
    pub version_value: Vec<i64>,
    /// The values that are not numbers, by version.
    pub texts: std::collections::BTreeMap<u32, String>,
    /// Whether intervals were recorded. Without, only the order within a process is known.
    pub timed: bool,
    /// Whether some events had no process. Each transaction then has its own `process`, and session
    /// order is unknown.
    pub anonymous: bool,
    /// The source's process names, and whether it has times.
    pub labels: Labels,
    /// For a sub-history, each transaction's index in the whole history; otherwise empty.
    pub numbers: Vec<u32>,
}

impl Transactions {
    /// The number of transactions.
    pub fn len(&self) -> usize {
        self.process.len()
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.process.is_empty()
    }

    /// Makes the history anonymous: every transaction gets its own process.
    pub fn forget_processes(&mut self) {
        self.anonymous = true;
        self.labels.sessions = Vec::new();
        self.process = (0..self.len() as u32).collect();
    }

    /// The source's name for a number in the `process` column, such as `3` or `reader`. That column
    /// counts sessions: a process that continues after an unknown outcome gets a new number and
    /// keeps its name.
    pub fn process_name(&self, process: u32) -> Cow<'_, str> {
        self.labels.process_name(process)
    }

    /// Whether the source says when transactions began and ended.
    pub fn has_times(&self) -> bool {
        self.labels.has_times()
    }

    /// The name of a transaction in counterexamples, such as `T3`. It is its position in order of
    /// invocation in the whole history.
    pub fn name(&self, transaction: u32) -> String {
        format!("T{}", self.numbers.get(transaction as usize).unwrap_or(&transaction))
    }

    /// The micro-operations of a transaction.
    #[inline]
    pub fn ops(&self, transaction: u32) -> &[MicroOp] {
        let at = transaction as usize;
        &self.ops[self.first[at] as usize..self.first[at + 1] as usize]
    }

    /// What a list read returned; empty for other micro-operations and unknown results.
    #[inline]
    pub fn list(&self, op: &MicroOp) -> &[u32] {
        if op.kind != MicroOpKind::ReadList || op.value == UNREAD {
            return &[];
        }
        &self.elements[op.value as usize..op.value as usize + op.length as usize]
    }

    /// The number of keys and of versions.
    pub fn sizes(&self) -> (usize, usize) {
        (self.keys.len(), self.version_key.len())
    }

    /// A version's value as text.
    pub fn value(&self, version: u32) -> String {
        match version {
            UNREAD => "?".into(),
            INITIAL => self.texts.get(&INITIAL).cloned().unwrap_or_else(|| "nil".into()),
            _ => self.texts.get(&version).cloned().unwrap_or_else(|| self.version_value[version as usize].to_string()),
        }
    }

    /// A micro-operation as text: `append x 1`, `read x [1 2]`, `write x 3`, `read x nil`.
    pub fn show(&self, op: &MicroOp) -> String {
        let key = &self.keys[op.key as usize];
        match op.kind {
            MicroOpKind::Append => format!("append {key} {}", self.value(op.value)),
            MicroOpKind::Write => format!("write {key} {}", self.value(op.value)),
            MicroOpKind::Read => format!("read {key} {}", self.value(op.value)),
            MicroOpKind::ReadList if op.value == UNREAD => format!("read {key} ?"),
            MicroOpKind::ReadList => format!("read {key} {}", self.show_list(self.list(op))),
        }
    }

    /// A list as text. The middle of a long one is omitted.
    pub fn show_list(&self, list: &[u32]) -> String {
        let mut words: Vec<String> = list.iter().map(|version| self.value(*version)).collect();
        if words.len() > 12 {
            words.splice(3..words.len() - 6, [format!("({} more)", list.len() - 9)]);
        }
        format!("[{}]", words.join(" "))
    }
}
