//! Converts imported events to operations on objects, by interpreting their function names and
//! values.
//!
//! - `broadcast` adds to a set. `inspect` returns `[leader term]`.
//! - `increment` and `decrement` add 1 and -1, `subscribe` is an assignment, and `crash` one of no
//!   logs. Other functions have the name of their [`ObjectAction`].
//! - A list of `[:r k v]` and `[:w k v]` (or `:read` and `:write`) is a transaction. A list of
//!   `[:send k v]`, `[:send k [offset v]]` and `[:poll {k [[offset v] ...]}]` operates on logs. The
//!   function name is ignored for both.
//! - In a history with locks, a `write` carries a fencing token: `[token value]`.
//! - Values that are not integers (names, tuples) are numbered upwards from the smallest integer.
//! - If all values are `[key value]`, as with `jepsen.independent`, or events have a key field, the
//!   history covers several objects.

use std::collections::BTreeMap;

use super::{Call, KEEPS_POSITIONS, NEVER, NOTHING, ObjectAction, Objects, POLLS, SUBSCRIBES};
use crate::event::{EventError, EventKind, EventPair, Events, FunctionCache, Interner, Value};
use crate::labels::Labels;
use crate::operation::{Outcome, Phase};

/// Converts events to operations on objects.
pub fn from_events(events: &Events) -> Result<Objects, EventError> {
    let operations = events.operations()?;
    let times = crate::register::times(events);
    let has_locks = events.functions().any(|function| function == ObjectAction::Acquire.name());
    let mut reader = ObjectReader {
        keyed: is_keyed(events),
        has_locks,
        logs: logs_named_by_digits(events),
        polls_name_offsets: polls_name_offsets(events),
        ..ObjectReader::default()
    };
    let mut history = Objects::default();
    let mut list = Vec::new();
    history.calls.reserve(operations.len());
    for pair in operations.iter() {
        list.clear();
        let mut call = reader.call(&pair, &mut list)?;
        call.invoked = times[pair.invoked as usize];
        // Without real time, all that is known is that it completed by the end.
        call.completed = times.get(pair.completed as usize).copied().unwrap_or(NEVER - 1);
        if matches!(call.action, ObjectAction::Read | ObjectAction::Log) && is_final(&pair) {
            history.settled = Some(history.settled.unwrap_or(NEVER).min(call.invoked));
        }
        history.push(call, &list);
    }
    // The values of string objects are shown without quotes.
    let is_string = |call: &Call| matches!(call.action, ObjectAction::Get | ObjectAction::Put | ObjectAction::Append);
    let strings = history.calls.iter().any(is_string);
    history.names = if strings { reader.non_integers.names() } else { reader.non_integers.quoted_names() };
    history.keys = reader.keys.names();
    history.labels = Labels { lacks_keys: history.keys.is_empty(), ..events.labels() };
    Ok(history)
}

/// The logs whose name is a string of digits, such as `"9"`, and never that number. In a poll's
/// result the name is a JSON key, which is parsed as a number.
fn logs_named_by_digits(events: &Events) -> BTreeMap<i64, Value<'_>> {
    if !events.contains_text("send") {
        return BTreeMap::new();
    }
    let logs = || {
        let sends = events.iter().flat_map(|event| event.value().items()).filter_map(Value::tuple::<3>);
        sends.filter(|[function, ..]| function.word() == Some("send")).map(|[_, log, _]| log)
    };
    let mut named: BTreeMap<i64, Value<'_>> = logs().filter_map(|log| Some((log.word()?.parse().ok()?, log))).collect();
    if !named.is_empty() {
        logs().filter_map(Value::integer).for_each(|number| _ = named.remove(&number));
    }
    named
}

/// Whether polls name their start, as `[:poll {log offset}]`. The client then chooses its position
/// after an assignment.
fn polls_name_offsets(events: &Events) -> bool {
    let polls = events.iter().flat_map(|event| event.value().items()).filter_map(Value::tuple::<2>);
    let mut logs = polls.flat_map(|[_, logs]| logs.pairs());
    events.contains_text("assign") && logs.any(|(_, from)| from.integer().is_some())
}

/// Whether the source marks this as a final operation, made after all faults were healed.
fn is_final(pair: &EventPair<'_>) -> bool {
    let extra = pair.invoke.extra();
    !extra.is_nil() && extra.get("phase").and_then(|phase| phase.word()) == Some(Phase::Final.name())
}

/// Whether every value is a tuple `[key value]`. An invocation without an argument is `[key nil]`
/// then.
pub fn is_keyed(events: &Events) -> bool {
    if events.has_key_field {
        return false;
    }
    let mut functions = FunctionCache::default();
    let mut tuples = 0;
    for event in events.iter() {
        if event.value().is_nil() {
            if event.kind() == EventKind::Invoke {
                return false;
            }
            continue;
        }
        match event.value().tuple() {
            Some([key, inner]) if !key.is_sequence() => match event.parse_function(&mut functions, action) {
                // The values of these functions are pairs even without a key.
                Some(ObjectAction::Assign) => return false,
                Some(ObjectAction::Inspect) if !inner.is_sequence() => return false,
                _ => tuples += 1,
            },
            _ => return false,
        }
    }
    tuples > 0
}

fn action(function: &str) -> Option<ObjectAction> {
    match function {
        "increment" | "inc" | "decrement" | "dec" | "broadcast" => Some(ObjectAction::Add),
        "subscribe" | "crash" => Some(ObjectAction::Assign),
        "debug-topic-partitions" => Some(ObjectAction::Inspect),
        "send" | "poll" => Some(ObjectAction::Log),
        "write" => Some(ObjectAction::Transact),
        name => ObjectAction::find(name),
    }
}

#[derive(Default)]
struct ObjectReader<'a> {
    keyed: bool,
    /// Whether the history has locks, so that writes carry fencing tokens.
    has_locks: bool,
    /// See [`logs_named_by_digits`].
    logs: BTreeMap<i64, Value<'a>>,
    polls_name_offsets: bool,
    functions: FunctionCache<ObjectAction>,
    keys: Interner<'a>,
    non_integers: Interner<'a>,
}

impl<'a> ObjectReader<'a> {
    fn call(&mut self, pair: &EventPair<'a>, list: &mut Vec<i64>) -> Result<Call, EventError> {
        use ObjectAction::*;

        let at = pair.invoke.at();
        let action = (pair.invoke).parse_function(&mut self.functions, action).ok_or_else(|| {
            EventError::new(at, format!("expected an operation on an object, not `:{}`", pair.function()))
        })?;
        let mut call = Call::new(pair.process, action, 0, 0);
        call.outcome = pair.outcome;
        let (key, argument) = self.split(pair.invoke.value());
        let key = key.or(Some(pair.invoke.key()).filter(|key| !key.is_nil()));
        let (completed_key, result) = self.split(pair.value());
        if let (Some(key), Some(other), Some(completion)) = (key, completed_key, pair.complete)
            && !key.is_nil()
            && !key.same(other)
        {
            return Err(EventError::new(completion.value_at(), "expected the key that was invoked"));
        }
        if let Some(key) = key {
            call.key = self.keys.id(key);
        }
        if let Some(action) = self.micro_operations(result, list) {
            if action == Log {
                call.argument = self.complete_log(pair, result, list);
            }
            return Ok(Call { action, ..call });
        }
        let is_ok = pair.outcome == Outcome::Ok;
        match action {
            Add if pair.function().starts_with("dec") => call.argument = argument.integer().map_or(-1, |n| -n),
            Add if pair.function().starts_with("inc") => call.argument = argument.integer().unwrap_or(1),
            Add | Remove | Enqueue | Push | Put | Append => {
                // The client may choose the value after the invocation was recorded.
                call.argument =
                    self.number(if argument.is_nil() && result.integer().is_some() { result } else { argument });
            }
            Contains => {
                call.argument = self.number(argument.tuple().map_or(argument, |[element, _]| element));
                let answer = result.tuple().map_or(result, |[_, answer]| answer);
                call.result = answer.integer().unwrap_or(i64::from(answer.to_string() == "true"));
            }
            Transfer => {
                let fields = ["from", "to", "amount"].map(|name| argument.get(name));
                list.extend(fields.map(|field| field.map_or(NOTHING, |field| self.number(field))));
            }
            Assign => {
                list.extend(argument.items().map(|item| self.number(item)));
                if is_ok && result.is_map() {
                    call.result = list.len() as i64;
                    self.offsets(result, list);
                }
                let seeks = pair.invoke.extra().get("seek-to-beginning?").and_then(Value::word) == Some("true");
                if pair.function() == "subscribe" {
                    call.argument = SUBSCRIBES;
                } else if !seeks && !result.is_map() && !self.polls_name_offsets {
                    call.argument = KEEPS_POSITIONS;
                }
            }
            Commit => self.offsets(argument, list),
            Transact if self.has_locks => {
                call.action = Write;
                (call.result, call.argument) = match argument.tuple() {
                    Some([token, value]) => (self.number(token), self.number(value)),
                    None => (NOTHING, self.number(argument)),
                };
            }
            // A write of one value, which a watcher may see.
            Transact => call.argument = self.number(argument),
            _ if !is_ok => {}
            Dequeue | Pop | Generate | Get => call.result = self.number(result),
            Acquire => call.result = result.integer().unwrap_or(NOTHING),
            Inspect => {
                if let Some([leader, term]) = result.tuple() {
                    call.argument = self.number(leader);
                    call.result = self.number(term);
                }
            }
            Read | Drain | Watch if result.is_sequence() || result.is_map() => {
                list.extend(result.items().map(|item| self.number(item)));
            }
            Read => call.result = self.number(result),
            Drain | Release | Log | Watch | Write => {}
        }
        Ok(call)
    }

    fn split(&self, value: Value<'a>) -> (Option<Value<'a>>, Value<'a>) {
        match if self.keyed { value.tuple() } else { None } {
            Some([key, value]) => (Some(key), value),
            None => (None, value),
        }
    }

    fn number(&mut self, value: Value<'a>) -> i64 {
        if value.is_nil() {
            return NOTHING;
        }
        value.integer().unwrap_or_else(|| NOTHING + 1 + i64::from(self.non_integers.id(value)))
    }

    /// The number of a log that is the key of a map.
    fn log(&mut self, log: Value<'a>) -> i64 {
        let named = log.integer().and_then(|number| self.logs.get(&number)).copied();
        self.number(named.unwrap_or(log))
    }

    /// Appends `{log offset}` as pairs.
    fn offsets(&mut self, value: Value<'a>, list: &mut Vec<i64>) {
        for (log, offset) in value.pairs() {
            list.extend([self.log(log), self.number(offset)]);
        }
    }

    /// Parses a list of micro-operations; `None` if the value is something else.
    fn micro_operations(&mut self, value: Value<'a>, list: &mut Vec<i64>) -> Option<ObjectAction> {
        let kind = value.items().next().filter(|_| value.is_sequence())?.items().next()?.word()?;
        let action = match kind {
            "r" | "w" | "read" | "write" => ObjectAction::Transact,
            "send" | "poll" => ObjectAction::Log,
            _ => return None,
        };
        for operation in value.items() {
            let mut parts = operation.items();
            let kind = parts.next().and_then(Value::word);
            match (kind, parts.next(), parts.next()) {
                (Some("r" | "read"), Some(key), value) => {
                    list.extend([0, self.number(key), value.map_or(NOTHING, |value| self.number(value))]);
                }
                (Some("w" | "write"), Some(key), Some(value)) => list.extend([1, self.number(key), self.number(value)]),
                (Some("send"), Some(log), Some(sent)) => self.record(0, log, sent, list),
                (Some("poll"), Some(logs), _) => {
                    for (log, records) in logs.pairs() {
                        records.items().for_each(|record| self.record(1, log, record, list));
                    }
                }
                _ => {}
            }
        }
        Some(action)
    }

    /// Adds the polls of a failed operation on logs, and its rebalances. Returns its argument.
    fn complete_log(&mut self, pair: &EventPair<'a>, steps: Value<'a>, list: &mut Vec<i64>) -> i64 {
        if let Some(completion) = pair.complete {
            // A transaction that did not commit may still report what it polled.
            let reported = completion.value();
            let is_step = |step: Value<'_>| matches!(step.items().next().and_then(Value::word), Some("send" | "poll"));
            if pair.outcome != Outcome::Ok
                && reported.items().filter(|step| is_step(*step)).count() == steps.items().count()
            {
                list.clear();
                self.micro_operations(reported, list);
            }
            let rebalances = completion.extra().get("rebalance-log").into_iter().flat_map(Value::items);
            for log in rebalances.filter_map(|rebalance| rebalance.get("keys")).flat_map(Value::items) {
                list.extend([2, self.log(log), NOTHING, NOTHING]);
            }
        }
        let polls = steps.items().any(|step| step.items().next().and_then(Value::word) == Some("poll"));
        if polls { POLLS } else { NOTHING }
    }

    fn record(&mut self, kind: i64, log: Value<'a>, record: Value<'a>, list: &mut Vec<i64>) {
        let (offset, value) = match record.tuple() {
            Some([offset, value]) => (self.number(offset), self.number(value)),
            None => (NOTHING, self.number(record)),
        };
        list.extend([kind, self.log(log), offset, value]);
    }
}
