//! Converts imported `read`, `write` and `cas` events to a register history.
//!
//! - The value of a `cas` is `[old new]`. With several keys, every value is a tuple `[key value]`,
//!   as in `jepsen.independent`. A list can also be a plain value, so [`is_keyed`] looks at the
//!   whole history to decide.
//! - nil and the keyword `:nil` mean that a key has no value, as before the first write.
//! - A `fail` did not take effect. A failed cas counts as having observed a different value only if
//!   its error says so (`precondition-failed`, `:precondition`). Other failed operations are
//!   dropped, as in Knossos.
//! - Events are ordered by their position, whatever their times, so a completion still precedes a
//!   later invocation in the same nanosecond.

use base::{NodeId, ProcessId, Time};

use crate::event::{Event, EventError, EventKind, EventPair, Events, FunctionCache, Interner, Value};
use crate::history::{Collector, History, Origin};
use crate::labels::{FIRST_WORD, Labels};
use crate::names::KeyNames;
use crate::operation::{Completion, ErrorKind, Function, NIL, Operation, Outcome, Phase, Request};

/// Converts events to a register history, keeping the names of keys and values.
pub fn from_events(events: &Events) -> Result<History, EventError> {
    from_events_with(events, is_keyed(events))
}

/// Like [`from_events`], when it is known whether pairs are `[key value]`. A read may then be
/// invoked without its key, which its completion supplies.
pub fn from_events_with(events: &Events, keyed: bool) -> Result<History, EventError> {
    let operations = events.operations()?;
    let times = times(events);
    let mut builder = RegisterBuilder { keyed, ..RegisterBuilder::default() };
    let mut converted = Collector::with_capacity(operations.len());
    for pair in operations.iter() {
        let operation = builder.operation(&pair, &times);
        converted.push(operation.map_err(|error| if builder.mixed { mixed_keys_error(events, error) } else { error })?);
    }
    let mut history = converted.finish();
    builder.names.apply(&mut history);
    history.origin = Origin::Edn;
    let lacks_keys = !keyed && !events.has_key_field;
    history.labels = Labels { values: builder.other_values.quoted_names(), lacks_keys, ..events.labels() };
    Ok(history)
}

/// A time for every event. Times never decrease, and increase strictly from a completion to the
/// next invocation.
pub(crate) fn times(events: &Events) -> Vec<u64> {
    let mut now = 0;
    let mut after_completion = false;
    let mut times = Vec::with_capacity(events.len());
    for event in events.iter() {
        let invokes = event.kind() == EventKind::Invoke;
        let earliest = now + u64::from(invokes && after_completion);
        now = event.time().map_or(now + 1, |time| time.max(earliest));
        after_completion = !invokes;
        times.push(now);
    }
    times
}

/// Whether pairs are `[key value]`. They are if a read is invoked with `[key nil]`, or if all
/// values are pairs and no read is invoked without a key.
pub fn is_keyed(events: &Events) -> bool {
    if events.has_key_field {
        return false;
    }
    let mut functions = FunctionCache::default();
    let mut tuples = 0;
    let mut has_unkeyed_read = false;
    for event in events.iter() {
        let function = event.parse_function(&mut functions, register_function);
        let invokes_read = function == Some(Function::Read) && event.kind() == EventKind::Invoke;
        if event.value().is_nil() {
            has_unkeyed_read |= invokes_read;
            continue;
        }
        let Some([_, inner]) = event.value().tuple() else { return false };
        if invokes_read && inner.is_nil() {
            return true;
        }
        if (function == Some(Function::Cas)) != inner.is_sequence() {
            return false;
        }
        tuples += 1;
    }
    tuples > 0 && !has_unkeyed_read
}

/// The error for the first value that is not a tuple, in a history where a read is invoked with
/// `[key nil]`.
fn mixed_keys_error(events: &Events, error: EventError) -> EventError {
    let non_tuple = events.iter().find(|event| !event.value().is_nil() && event.value().tuple::<2>().is_none());
    non_tuple.map_or(error, |event| EventError::new(event.value_at(), EXPECTED_TUPLE))
}

fn register_function(name: &str) -> Option<Function> {
    Function::OF_REGISTERS.iter().copied().find(|function| function.name() == name)
}

const EXPECTED_TUPLE: &str = "expected a tuple `[key value]` as elsewhere in this history";

#[derive(Default)]
struct RegisterBuilder<'a> {
    keyed: bool,
    /// Whether a read was invoked with `[key nil]` although `keyed` is false.
    mixed: bool,
    functions: FunctionCache<Function>,
    names: KeyNames,
    /// Values that are not natural numbers.
    other_values: Interner<'a>,
}

impl<'a> RegisterBuilder<'a> {
    fn operation(&mut self, pair: &EventPair<'a>, times: &[u64]) -> Result<Operation, EventError> {
        let event = &pair.invoke;
        let function = event.parse_function(&mut self.functions, register_function).ok_or_else(|| {
            EventError::new(event.at(), format!("expected `:read`, `:write` or `:cas`, not `:{}`", pair.function()))
        })?;
        let (key, value) = match &pair.complete {
            Some(answer) if self.keyed && function == Function::Read && event.value().is_nil() => {
                self.key_and_value(answer)?
            }
            _ => self.key_and_value(event)?,
        };
        let mut request = Request { function, key, argument: NIL, expected: NIL, size: 0 };
        match function {
            Function::Read if !self.keyed && value.tuple().is_some_and(|[_, nothing]| nothing.is_nil()) => {
                self.mixed = true;
                let message = "expected a read without a key as elsewhere in this history";
                return Err(EventError::new(event.value_at(), message));
            }
            Function::Write if event.value_at() == event.at() => {
                return Err(EventError::new(event.at(), "expected `:value`: what is written"));
            }
            // The client chose the value after the invocation was recorded.
            Function::Write if value.is_nil() && pair.outcome == Outcome::Ok => {
                let written = pair.complete.and_then(|completion| self.key_and_value(&completion).ok());
                let written = written.map(|(_, written)| written).filter(|written| written.integer().is_some());
                request.argument = self.value(written.unwrap_or(value));
            }
            Function::Write => request.argument = self.value(value),
            Function::Cas => (request.expected, request.argument) = self.pair(event, value)?,
            _ => {}
        }
        let sent = times[pair.invoked as usize];
        let completion = self.completion(pair, &request)?;
        let is_open = completion.outcome == Outcome::Info || completion.error == ErrorKind::NeverSent;
        // Without times, two operations without a process have no order.
        let is_anonymous = pair.completed != pair.ended && event.process().is_none();
        let mut operation = Operation {
            process: ProcessId(if is_anonymous { pair.invoked } else { pair.process }),
            node: NodeId(0),
            request,
            due: Time(sent),
            sent: Time(sent),
            done: if is_open { Time::MAX } else { Time(times.get(pair.ended as usize).copied().unwrap_or(u64::MAX)) },
            completion,
            phase: Phase::default(),
        };
        if !event.extra().is_nil() {
            apply_extra_fields(event.extra(), &mut operation);
        }
        Ok(operation)
    }

    fn completion(&mut self, pair: &EventPair<'a>, request: &Request) -> Result<Completion, EventError> {
        let Some(event) = &pair.complete else { return Ok(Completion::info(ErrorKind::Abandoned)) };
        let error = error_kind(event.error());
        Ok(match pair.outcome {
            Outcome::Fail => Completion::fail(error),
            Outcome::Info => Completion::info(error),
            Outcome::Ok if request.function == Function::Read => {
                let (key, value) = self.key_and_value(event)?;
                if key != request.key {
                    return Err(EventError::new(event.value_at(), "expected the key that was invoked"));
                }
                Completion::ok(self.value(value))
            }
            Outcome::Ok => Completion::ok(NIL),
        })
    }

    fn key_and_value(&mut self, event: &Event<'a>) -> Result<(u32, Value<'a>), EventError> {
        if !event.key().is_nil() {
            return Ok((self.key(event, event.key())?, event.value()));
        }
        if !self.keyed {
            return Ok((0, event.value()));
        }
        match event.value().tuple() {
            Some([key, value]) => Ok((self.key(event, key)?, value)),
            None => Err(EventError::new(event.value_at(), EXPECTED_TUPLE)),
        }
    }

    fn key(&mut self, event: &Event<'_>, key: Value<'_>) -> Result<u32, EventError> {
        match (key.integer(), key.word()) {
            (Some(key), _) => Ok(self.names.number(key)),
            (_, Some(name)) => Ok(self.names.name(name)),
            _ => Err(EventError::new(event.value_at(), format!("expected a key, not {}", key.describe()))),
        }
    }

    #[inline]
    fn value(&mut self, value: Value<'a>) -> u64 {
        if let Some(number) = value.integer().and_then(|number| u64::try_from(number).ok()) {
            return number;
        }
        if value.is_nil() || !value.is_text() && value.word() == Some("nil") {
            return NIL;
        }
        // Other values, including lists and maps, are numbered above all integers.
        FIRST_WORD + u64::from(self.other_values.id(value))
    }

    fn pair(&mut self, event: &Event<'a>, value: Value<'a>) -> Result<(u64, u64), EventError> {
        match value.tuple() {
            Some([old, new]) => Ok((self.value(old), self.value(new))),
            None => Err(EventError::new(event.value_at(), format!("expected `[old new]`, not {}", value.describe()))),
        }
    }
}

/// Adds the fields that only assize's own histories have.
fn apply_extra_fields(extra: Value<'_>, operation: &mut Operation) {
    let natural = |name: &str| extra.get(name).and_then(Value::integer).and_then(|n| u64::try_from(n).ok());
    let text = |name: &str| extra.get(name).and_then(Value::word).unwrap_or("");
    operation.request.size = natural("size").unwrap_or(0) as u32;
    operation.due = natural("due").map_or(operation.due, Time);
    operation.node = text("node").parse().unwrap_or(operation.node);
    let phase = Phase::ALL.iter().copied().find(|phase| phase.name() == text("phase"));
    operation.phase = phase.unwrap_or_default();
}

/// Parses an error. Jepsen tests write `precondition` for `precondition-failed`.
fn error_kind(value: Value<'_>) -> ErrorKind {
    match value.word() {
        None if value.is_nil() => ErrorKind::None,
        Some("precondition") => ErrorKind::Precondition,
        Some(text) => ErrorKind::find(text).unwrap_or(ErrorKind::Other),
        None => ErrorKind::Other,
    }
}
