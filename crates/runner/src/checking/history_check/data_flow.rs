//! Reduces a history to the values that went into each key and came out of it. That is enough to see
//! whether writes come back at all, and whether data was there before the run.

use std::collections::{HashMap, HashSet};

use base::Time;
use history::event::{EventPair, Events, Value};
use history::{Columns, ErrorKind, Function, NIL, Outcome};

/// Stands for a value that is damaged, or is no number.
const UNREADABLE: i64 = i64::MIN;

/// One value that is read before it is written may be a miscalculation that happens to fit.
const MIN_FUTURE_VALUES: usize = 3;

/// The objects whose reads return what was written.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum DataKind {
    Register,
    Set,
    Queue,
    Counter,
    Transactions,
    Log,
    Watch,
}

impl DataKind {
    pub fn from_workload(workload: Option<&check::Workload>) -> Option<DataKind> {
        match workload.map(|workload| workload.name) {
            None => Some(DataKind::Register),
            Some("set" | "set-full") => Some(DataKind::Set),
            Some("fifo-queue" | "total-queue") => Some(DataKind::Queue),
            Some("counter" | "pn-counter") => Some(DataKind::Counter),
            Some("list-append" | "rw-register") => Some(DataKind::Transactions),
            Some("kafka") => Some(DataKind::Log),
            Some("watch") => Some(DataKind::Watch),
            Some(_) => None,
        }
    }
}

/// One write of a key, or one read that has succeeded.
struct KeyAccess {
    key: i64,
    sent: Time,
    /// `Time::MAX` unless it is `ok`.
    done: Time,
    /// What it writes or has found. Empty for a read of an empty key.
    values: Vec<i64>,
}

pub(super) struct DataFlow {
    pub kind: DataKind,
    writes: Vec<KeyAccess>,
    reads: Vec<KeyAccess>,
}

/// The first read of a key has found something that the run had not written.
pub(super) struct UnwrittenData {
    pub key: i64,
    pub value: Option<i64>,
    /// Whether it cannot be a write of this run that the system has garbled.
    pub predates_run: bool,
}

impl DataFlow {
    pub fn from_registers(columns: &Columns, initial: Option<u64>) -> DataFlow {
        let mut flow = DataFlow { kind: DataKind::Register, writes: Vec::new(), reads: Vec::new() };
        for operation in columns.iter() {
            let is_ok = operation.completion.outcome == Outcome::Ok;
            let access = |value: u64, done| {
                let values = Vec::from_iter((value != NIL && Some(value) != initial).then_some(value as i64));
                KeyAccess { key: operation.request.key.into(), sent: operation.sent, done, values }
            };
            if operation.request.function != Function::Read {
                flow.writes.push(access(operation.request.argument, if is_ok { operation.done } else { Time::MAX }));
            } else if is_ok {
                flow.reads.push(access(operation.completion.result, operation.done));
            } else if operation.completion.error == ErrorKind::CorruptValue {
                // An earlier run may have written values of another size.
                flow.reads.push(access(UNREADABLE as u64, operation.done));
            }
        }
        flow
    }

    pub fn from_events(events: &Events, kind: DataKind) -> Option<DataFlow> {
        DataFlow::from_events_until(events, kind, |_| false)
    }

    /// `None` as soon as a read has found something, which in most histories is early.
    pub fn with_only_empty_reads(events: &Events, kind: DataKind) -> Option<DataFlow> {
        DataFlow::from_events_until(events, kind, |read| !read.values.is_empty())
    }

    fn from_events_until(events: &Events, kind: DataKind, gives_up: fn(&KeyAccess) -> bool) -> Option<DataFlow> {
        let mut flow = DataFlow { kind, writes: Vec::new(), reads: Vec::new() };
        for operation in events.operations().ok()?.iter() {
            let reads_before = flow.reads.len();
            flow.add_operation(&operation);
            if flow.reads[reads_before..].iter().any(gives_up) {
                return None;
            }
        }
        Some(flow)
    }

    fn add_operation(&mut self, operation: &EventPair<'_>) {
        let key = operation.invoke.key();
        match operation.function() {
            "add" | "enqueue" => self.add_write(operation, key, operation.invoke.value()),
            "read" | "dequeue" | "drain" => self.add_read(operation, key, self.numbers(operation.value())),
            "send" | "poll" | "txn" if self.kind == DataKind::Log => self.add_log_steps(operation, key),
            "txn" => {
                for [function, key, value] in operation.value().items().filter_map(Value::tuple) {
                    match function.word() {
                        Some("r") => self.add_read(operation, key, self.numbers(value)),
                        _ => self.add_write(operation, key, value),
                    }
                }
            }
            "write" if self.kind == DataKind::Watch => self.add_write(operation, key, operation.invoke.value()),
            "poll" if self.kind == DataKind::Watch => self.add_watch(operation, key),
            _ => {}
        }
    }

    /// All logs count as one key.
    fn add_log_steps(&mut self, operation: &EventPair<'_>, key: Value<'_>) {
        for [_, _, value] in operation.invoke.value().items().filter_map(Value::tuple) {
            self.add_write(operation, key, value);
        }
        for [_, logs] in operation.value().items().filter_map(Value::tuple) {
            let records = logs.pairs().flat_map(|(_, records)| records.items()).filter_map(Value::tuple);
            self.add_read(operation, key, records.map(|[_, value]| number(value)).collect());
        }
    }

    /// A poll that only reports a compaction has read nothing.
    fn add_watch(&mut self, poll: &EventPair<'_>, key: Value<'_>) {
        if poll.value().is_sequence() {
            let events = poll.value().items().filter_map(Value::tuple);
            let values = events.flat_map(|[_revision, value]| self.numbers(value)).collect();
            self.add_read(poll, key, values);
        }
    }

    fn add_write(&mut self, operation: &EventPair<'_>, key: Value<'_>, value: Value<'_>) {
        self.writes.push(KeyAccess::new(operation, key, self.numbers(value)));
    }

    fn add_read(&mut self, operation: &EventPair<'_>, key: Value<'_>, values: Vec<i64>) {
        if operation.outcome == Outcome::Ok {
            self.reads.push(KeyAccess::new(operation, key, values));
        }
    }

    fn numbers(&self, value: Value<'_>) -> Vec<i64> {
        if value.is_sequence() {
            return value.items().map(number).collect();
        }
        let is_empty = value.is_nil() || (self.kind == DataKind::Counter && value.integer() == Some(0));
        if is_empty { Vec::new() } else { vec![number(value)] }
    }

    /// Whether a key was read after an acknowledged write to it, and before this time.
    pub fn has_read_after_write(&self, before: Time) -> bool {
        let writes = self.writes.iter().filter(|write| !write.values.is_empty());
        let written = earliest(writes.map(|write| (write.key, write.done)));
        let follows_write = |read: &KeyAccess| written.get(&read.key).is_some_and(|done| *done <= read.sent);
        self.reads.iter().any(|read| read.done < before && follows_write(read))
    }

    /// The clearest sign of data that was there before the run.
    pub fn unwritten_data(&self) -> Option<UnwrittenData> {
        let key_written = earliest(self.writes.iter().map(|write| (write.key, write.sent)));
        let value_written = earliest(self.writes.iter().filter_map(|it| Some((*it.values.first()?, it.sent))));
        let mut first_reads: HashMap<i64, HashSet<i64>> = HashMap::new();
        let mut signs = Vec::new();
        let mut invents_values = false;
        for read in &self.reads {
            let is_unwritten = |value: &i64| value_written.get(value).is_none_or(|sent| *sent >= read.done);
            let mut unwritten = read.values.iter().copied().filter(is_unwritten);
            if let Some(first) = first_reads.get(&read.key) {
                invents_values |= self.reads_all_values() && unwritten.any(|value| !first.contains(&value));
                continue;
            }
            first_reads.insert(read.key, read.values.iter().copied().collect());
            let unwritten = if self.kind == DataKind::Counter { self.excess(read) } else { unwritten.collect() };
            let Some(&value) = unwritten.first() else { continue };
            let is_untouched = key_written.get(&read.key).is_none_or(|sent| *sent >= read.done);
            let future_values = unwritten.iter().filter(|value| value_written.contains_key(value)).count();
            // A write replaces what a register held.
            if is_untouched || self.kind != DataKind::Register {
                let predates_run = is_untouched || future_values >= MIN_FUTURE_VALUES;
                let value = (value != UNREADABLE).then_some(value);
                signs.push(UnwrittenData { key: read.key, value, predates_run });
            }
        }
        let sign = signs.into_iter().min_by_key(|sign| !sign.predates_run)?;
        Some(UnwrittenData { predates_run: sign.predates_run && !invents_values, ..sign })
    }

    /// Whether the first read of a key shows every value that it has held from the start.
    fn reads_all_values(&self) -> bool {
        matches!(self.kind, DataKind::Register | DataKind::Set | DataKind::Transactions)
    }

    /// The value of a counter, if all additions to all counters so far cannot explain it.
    fn excess(&self, read: &KeyAccess) -> Vec<i64> {
        let Some(&value) = read.values.first() else { return Vec::new() };
        let mut left = value.unsigned_abs();
        for amount in self.writes.iter().take_while(|write| write.sent < read.done).flat_map(|write| &write.values) {
            left = left.saturating_sub(amount.unsigned_abs());
            if left == 0 {
                return Vec::new();
            }
        }
        vec![value]
    }
}

impl KeyAccess {
    fn new(operation: &EventPair<'_>, key: Value<'_>, values: Vec<i64>) -> KeyAccess {
        KeyAccess { key: key.integer().unwrap_or(0), sent: sent(operation), done: done(operation), values }
    }
}

pub(super) fn sent(operation: &EventPair<'_>) -> Time {
    operation.invoke.time().map_or(Time::ZERO, Time)
}

/// `Time::MAX` unless it is `ok`.
pub(super) fn done(operation: &EventPair<'_>) -> Time {
    match operation.complete {
        Some(event) if operation.outcome == Outcome::Ok => event.time().map_or(Time::MAX, Time),
        _ => Time::MAX,
    }
}

fn number(value: Value<'_>) -> i64 {
    value.integer().unwrap_or(UNREADABLE)
}

/// The earliest time of each number.
fn earliest(times: impl Iterator<Item = (i64, Time)>) -> HashMap<i64, Time> {
    let mut earliest = HashMap::new();
    for (number, time) in times {
        let first = earliest.entry(number).or_insert(time);
        *first = time.min(*first);
    }
    earliest
}
