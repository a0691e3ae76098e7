//! Histories of objects other than registers: queues, stacks, sets, counters, locks, logs and
//! banks.
//!
//! [`Objects`] holds one fixed-size [`Call`] per operation, in order of invocation, and one arena
//! for all lists. Each [`ObjectAction`] documents what the argument, the result and the list mean
//! for it. [`from_events`] builds them from an imported history.

use std::borrow::Cow;

use crate::labels::Labels;
use crate::operation::Outcome;

mod from_events;

pub use from_events::{from_events, is_keyed};

/// No value: an empty queue, no token, a missing balance or argument.
pub const NOTHING: i64 = i64::MIN;

/// The argument of an [`ObjectAction::Assign`] that subscribes: the system may move the logs between
/// its subscribers at any time.
pub const SUBSCRIBES: i64 = 1;

/// The argument of an [`ObjectAction::Assign`] that keeps the positions in logs which the consumer
/// already had.
pub const KEEPS_POSITIONS: i64 = 2;

/// The argument of an [`ObjectAction::Log`] that polls, perhaps without getting a record.
pub const POLLS: i64 = 1;

/// The time of a completion that never came.
pub const NEVER: u64 = u64::MAX;

base::named_enum! {
    /// The function that an operation calls on its object.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
    pub enum ObjectAction {
        /// Reads the whole object: `result` for a counter, the list for a set, and pairs (account,
        /// balance) for a bank.
        Read => "read",
        /// Puts `argument` at the end of a queue, or into a priority queue.
        Enqueue => "enqueue",
        /// Takes the first value of a queue: `result`, or [`NOTHING`] if it was empty.
        Dequeue => "dequeue",
        /// Drains a queue; the list holds the values.
        Drain => "drain",
        /// Puts `argument` on a stack.
        Push => "push",
        /// Takes the top of a stack: `result`, or [`NOTHING`] if it was empty.
        Pop => "pop",
        /// Puts `argument` into a set, or adds it to a counter.
        Add => "add",
        /// Takes `argument` out of a set.
        Remove => "remove",
        /// Whether `argument` is in a set: `result` 1 or 0.
        Contains => "contains",
        /// Takes a lock or a permit; `result` is the fencing token, if there is one.
        Acquire => "acquire",
        /// Writes `argument` to a file that a lock guards, with the fencing token `result`.
        Write => "write",
        /// Gives a lock or a permit back.
        Release => "release",
        /// Moves money: the list is from, to, amount.
        Transfer => "transfer",
        /// Requests a new id, which is the `result`.
        Generate => "generate",
        /// Reads a string: `result`.
        Get => "get",
        /// Overwrites a string with `argument`.
        Put => "put",
        /// Adds `argument` at the end of a string.
        Append => "append",
        /// Appends to and reads from logs. The list holds (0 send | 1 poll, log, offset, value); an
        /// unacknowledged send has the offset [`NOTHING`]. An entry (2, log, [`NOTHING`],
        /// [`NOTHING`]) says that the log was rebalanced during the operation. See also [`POLLS`].
        Log => "log",
        /// Assigns the logs in the list to a consumer. Its position may be anywhere afterwards,
        /// unless the argument is [`KEEPS_POSITIONS`]; see also [`SUBSCRIBES`]. If it learned their
        /// committed offsets, `result` is the number of logs, and pairs of (log, offset) follow them.
        Assign => "assign",
        /// Commits a consumer's position. The list holds pairs of (log, next offset).
        Commit => "commit",
        /// Reports that `argument` leads in the term `result`, or [`NOTHING`] if no leader is
        /// known.
        Inspect => "inspect",
        /// The list holds the events that a watcher received, in order.
        Watch => "watch",
        /// Reads and writes several registers atomically. The list holds (0 read | 1 write, key,
        /// value).
        Transact => "txn",
    }
    with all, find, display
}

/// A list, as a part of [`Objects::elements`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Span {
    /// Its first element.
    pub start: u32,
    /// Its length.
    pub len: u32,
}

/// One operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Call {
    /// The invoking process.
    pub process: u32,
    /// The object, numbered densely from 0.
    pub key: u32,
    /// The function.
    pub action: ObjectAction,
    /// The outcome.
    pub outcome: Outcome,
    /// The argument, or [`NOTHING`].
    pub argument: i64,
    /// The result, or [`NOTHING`].
    pub result: i64,
    /// The list in the result or in the argument.
    pub list: Span,
    /// The invocation, in nanoseconds or as a rank.
    pub invoked: u64,
    /// The completion; [`NEVER`] if the outcome is unknown.
    pub completed: u64,
}

impl Call {
    /// An operation that is `ok`, with neither argument nor result.
    pub fn new(process: u32, action: ObjectAction, invoked: u64, completed: u64) -> Call {
        Call {
            process,
            key: 0,
            action,
            outcome: Outcome::Ok,
            argument: NOTHING,
            result: NOTHING,
            list: Span::default(),
            invoked,
            completed,
        }
    }

    /// Whether it certainly happened.
    #[inline]
    pub fn is_ok(&self) -> bool {
        self.outcome == Outcome::Ok
    }

    /// Whether it may have happened.
    #[inline]
    pub fn may_have_happened(&self) -> bool {
        self.outcome != Outcome::Fail
    }
}

/// All operations of a history, in order of invocation.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Objects {
    /// The operations.
    pub calls: Vec<Call>,
    /// The elements of all lists.
    pub elements: Vec<i64>,
    /// The names of non-integer values. The first has the number `NOTHING + 1`.
    pub names: Vec<String>,
    /// The names of keys. Keys without one are shown by number.
    pub keys: Vec<String>,
    /// The source's process names, and whether it has times.
    pub labels: Labels,
    /// When the final reads began, if the source marks them.
    pub settled: Option<u64>,
}

impl Objects {
    /// Adds an operation and its list. An operation of unknown outcome never completes.
    pub fn push(&mut self, call: Call, list: &[i64]) {
        let span = Span { start: self.elements.len() as u32, len: list.len() as u32 };
        self.elements.extend_from_slice(list);
        let completed = if call.outcome == Outcome::Info { NEVER } else { call.completed };
        self.calls.push(Call { list: span, completed, ..call });
    }

    /// Puts the operations in order of invocation.
    pub fn sort(&mut self) {
        self.calls.sort_by_key(|call| call.invoked);
    }

    /// The list of an operation.
    pub fn list(&self, call: &Call) -> &[i64] {
        let start = call.list.start as usize;
        self.elements.get(start..start + call.list.len as usize).unwrap_or(&[])
    }

    /// A value's name in the history.
    pub fn show(&self, value: i64) -> String {
        let name = usize::try_from(value.wrapping_sub(NOTHING)).ok().filter(|_| value < 0);
        match name {
            Some(0) => "nothing".into(),
            Some(index) => self.names.get(index - 1).cloned().unwrap_or_else(|| value.to_string()),
            None => value.to_string(),
        }
    }

    /// A key's name in the history.
    pub fn key_name(&self, key: u32) -> String {
        self.keys.get(key as usize).cloned().unwrap_or_else(|| key.to_string())
    }

    /// A process's name in the history: `3`, `reader`.
    pub fn process_name(&self, process: u32) -> Cow<'_, str> {
        self.labels.process_name(process)
    }

    /// Whether the history has invocation and completion times. If not, times only give the order.
    pub fn has_times(&self) -> bool {
        self.labels.has_times()
    }

    /// The number of operations.
    pub fn len(&self) -> usize {
        self.calls.len()
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.calls.is_empty()
    }

    /// The operations at these indices, with all lists.
    pub fn part(&self, indices: &[u32]) -> Objects {
        let names = self.names.clone();
        let keys = self.keys.clone();
        let labels = self.labels.clone();
        let mut part = Objects { names, keys, labels, settled: self.settled, ..Objects::default() };
        for call in indices.iter().filter_map(|&i| self.calls.get(i as usize)) {
            part.push(*call, self.list(call));
        }
        part
    }
}
