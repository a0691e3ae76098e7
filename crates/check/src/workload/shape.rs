//! Validates that a history has only the functions and result types of its object. A checker would
//! skip unknown operations, and so call a history of something else valid.

use history::Outcome;
use history::event::{Event, EventError, EventKind, Events, Value};
use history::object::is_keyed;

/// The functions and result types of an object.
pub(super) struct Shape {
    /// All functions that it knows; `txn` stands for lists of operations.
    functions: &'static [&'static str],
    /// What an `ok` read must return: a description and a test. Nil is always allowed.
    reads: Option<(&'static str, ValueTest)>,
}

type ValueTest = fn(Value<'_>) -> bool;

const QUEUE: Shape = Shape { functions: &["enqueue", "dequeue", "drain"], reads: None };
/// A drain dequeues many values one by one, so it has no single linearization point.
const ORDERED_QUEUE: Shape = Shape { functions: &["enqueue", "dequeue"], reads: None };
const STACK: Shape = Shape { functions: &["push", "pop"], reads: None };
const LOCK: Shape = Shape { functions: &["acquire", "release"], reads: None };
const GUARDED: Shape = Shape { functions: &["acquire", "release", "write", "read"], reads: None };
const LOG: Shape = Shape {
    functions: &["send", "poll", "commit", "assign", "subscribe", "txn", "crash", "debug-topic-partitions"],
    reads: None,
};
const STRINGS: Shape = Shape { functions: &["get", "put", "append"], reads: None };
const REGISTERS: Shape = Shape { functions: &["txn", "read", "write"], reads: None };
const IDS: Shape = Shape { functions: &["generate"], reads: None };
const LEADER: Shape = Shape { functions: &["inspect"], reads: None };
const WATCH: Shape = Shape { functions: &["write", "watch", "poll"], reads: None };
const BANK: Shape =
    Shape { functions: &["transfer", "read"], reads: Some(("a map of accounts and balances", |value| value.is_map())) };
const ELEMENTS: Shape = Shape {
    functions: &["add", "broadcast", "remove", "contains", "write", "read"],
    reads: Some(("the list of all elements", |value| value.is_sequence())),
};
const COUNTER: Shape = Shape {
    functions: &["add", "increment", "inc", "decrement", "dec", "read"],
    reads: Some(("a number", |value| value.integer().is_some())),
};

impl Shape {
    /// The shape for a workload and model; registers and transactions have none.
    pub(super) fn for_workload(workload: &str, model: &str) -> Option<&'static Shape> {
        Some(match workload {
            "register" | "cas-register" | "list-append" | "rw-register" | "scenario" | "custom" => return None,
            "priority-queue" => &ORDERED_QUEUE,
            "fifo-queue" if model == "linearizable" => &ORDERED_QUEUE,
            "fifo-queue" | "at-least-once" | "total-queue" => &QUEUE,
            "stack" => &STACK,
            "files" => &Shape { functions: &["write", "read", "submit"], reads: None },
            "api" => &Shape { functions: &["visit", "submit"], reads: None },
            "job" => &Shape { functions: &["submit"], reads: None },
            "set" | "set-full" | "comments" | "broadcast" => &ELEMENTS,
            "counter" | "pn-counter" => &COUNTER,
            "kv" => &STRINGS,
            "bank" => &BANK,
            "unique-ids" => &IDS,
            "kafka" => &LOG,
            "leader" => &LEADER,
            "watch" => &WATCH,
            "guarded-file" => &GUARDED,
            "long-fork" | "multi-register" => &REGISTERS,
            _ => &LOCK,
        })
    }

    /// Fails at the first event that does not fit the object.
    pub(super) fn check(&self, events: &Events, workload: &str) -> Result<(), EventError> {
        let unknown = events.functions().find(|function| !self.functions.contains(function));
        if let Some(event) = unknown.and_then(|name| events.iter().find(|event| event.function() == name)) {
            let names = self.functions.join("`, `");
            let message = format!("`{}` is not an operation of a `{workload}`, which has `{names}`", event.function());
            return Err(EventError::new(event.at(), message));
        }
        self.check_arguments(events)?;
        let Some((expected, is_valid)) = self.reads else { return Ok(()) };
        let keyed = is_keyed(events);
        for event in events.iter().filter(|event| event.kind() == EventKind::Ok && event.function() == "read") {
            let value = event.value().tuple().filter(|_| keyed).map_or(event.value(), |[_, value]| value);
            if !value.is_nil() && !is_valid(value) {
                let message = format!("expected {expected}, which a `{workload}` is read as, not {}", value.describe());
                return Err(EventError::new(event.value_at(), message));
            }
        }
        Ok(())
    }

    /// Rejects an amount that is not a number, and nil in a queue or stack, where it means "empty".
    fn check_arguments(&self, events: &Events) -> Result<(), EventError> {
        let (function, expected, is_valid): (&str, &str, ValueTest) = match self.functions[0] {
            function @ ("enqueue" | "push") => (function, "a value", |value| !value.is_nil()),
            "add" if self.functions.contains(&"increment") => ("add", "a number", |value| value.integer().is_some()),
            _ => return Ok(()),
        };
        let keyed = is_keyed(events);
        let argument = |value| Value::tuple(value).filter(|_| keyed).map_or(value, |[_, value]| value);
        let is_suspect = |event: Event<'_>| event.kind() == EventKind::Invoke && event.function() == function;
        if events.iter().all(|event| !is_suspect(event) || is_valid(argument(event.value()))) {
            return Ok(());
        }
        let operations = events.operations()?;
        for operation in operations.iter().filter(|it| it.function() == function && it.outcome != Outcome::Fail) {
            let invoked = argument(operation.invoke.value());
            let completed = argument(operation.value());
            // A client may choose a number after its invocation was recorded.
            let is_chosen_late = invoked.is_nil() && completed.integer().is_some();
            if !is_valid(invoked) && !is_chosen_late {
                let message = format!("expected {expected} to {function}, not {}", invoked.describe());
                return Err(EventError::new(operation.invoke.value_at(), message));
            }
        }
        Ok(())
    }
}
