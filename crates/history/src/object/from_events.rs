//! Objects from events: what the functions of an imported history mean.
//!
//! - `broadcast` is an addition to a set; `inspect` answers `[leader term]`.
//! - `increment` and `decrement` are additions of 1 and -1; `subscribe` is an assignment; other
//!   functions are called like their [`Action`].
//! - A list of `[:r k v]` and `[:w k v]` (or `:read` and `:write`) is a transaction, one of
//!   `[:send k v]`, `[:send k [offset v]]` and `[:poll {k [[offset v] ...]}]` uses logs, whatever
//!   the function is called.
//! - A `write` beside locks is one with a fencing token: `[token value]`.
//! - Values that are no integers (words, tuples) become numbers of their own, counted from the
//!   least.
//! - Values `[key value]` throughout, as of `jepsen.independent`, are of several objects, as are
//!   keys beside the values.

use std::collections::BTreeMap;

use super::{Action, Call, NEVER, NOTHING, Objects};
use crate::event::{Events, Functions, Interner, Kind, Paired, Value, Wrong};
use crate::labels::Labels;
use crate::operation::{Outcome, Phase};

/// The operations of these events on objects.
pub fn from_events(events: &Events) -> Result<Objects, Wrong> {
    let operations = events.operations()?;
    let times = crate::register::times(events);
    let guarded = events.functions().any(|function| function == Action::Acquire.name());
    let mut reader =
        Reader { keyed: is_keyed(events), guarded, logs: logs_named_by_digits(events), ..Reader::default() };
    let (mut history, mut list) = (Objects::default(), Vec::new());
    history.calls.reserve(operations.len());
    for pair in operations.iter() {
        list.clear();
        let mut call = reader.call(&pair, &mut list)?;
        call.invoked = times[pair.invoked as usize];
        // What happened, nobody knows when, had happened at the end.
        call.completed = times.get(pair.completed as usize).copied().unwrap_or(NEVER - 1);
        if matches!(call.action, Action::Read | Action::Log) && is_final(&pair) {
            history.settled = Some(history.settled.unwrap_or(NEVER).min(call.invoked));
        }
        history.push(call, &list);
    }
    // What is put into a string and appended to it is the text itself, without quotes.
    let is_string = |call: &Call| matches!(call.action, Action::Get | Action::Put | Action::Append);
    let strings = history.calls.iter().any(is_string);
    history.names = if strings { reader.others.names() } else { reader.others.spelled() };
    history.keys = reader.keys.names();
    history.labels = Labels { lacks_keys: history.keys.is_empty(), ..events.labels() };
    Ok(history)
}

/// The logs that records are sent to under a text such as `"9"`, and never under that number. As the
/// key of a JSON object, in the answer to a poll, the same text is read as a number.
fn logs_named_by_digits(events: &Events) -> BTreeMap<i64, Value<'_>> {
    if !events.mention("send") {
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

/// Whether the source says that this was asked when all was quiet.
fn is_final(pair: &Paired<'_>) -> bool {
    let extra = pair.invoke.extra();
    !extra.is_nil() && extra.get("phase").and_then(|phase| phase.word()) == Some(Phase::Final.name())
}

/// Whether every value is a tuple of key and value. Then every invocation names its key:
/// `[key nil]` if there is nothing else to say.
pub fn is_keyed(events: &Events) -> bool {
    if events.keys_stand_beside {
        return false;
    }
    let mut functions = Functions::default();
    let mut tuples = 0;
    for event in events.iter() {
        if event.value().is_nil() {
            if event.kind() == Kind::Invoke {
                return false;
            }
            continue;
        }
        match event.value().tuple() {
            Some([key, inner]) if !key.is_sequence() => match event.meaning(&mut functions, action) {
                // These are tuples themselves.
                Some(Action::Assign) => return false,
                Some(Action::Inspect) if !inner.is_sequence() => return false,
                _ => tuples += 1,
            },
            _ => return false,
        }
    }
    tuples > 0
}

fn action(function: &str) -> Option<Action> {
    match function {
        "increment" | "inc" | "decrement" | "dec" | "broadcast" => Some(Action::Add),
        "subscribe" => Some(Action::Assign),
        "send" | "poll" => Some(Action::Log),
        "write" => Some(Action::Transact),
        name => Action::find(name),
    }
}

#[derive(Default)]
struct Reader<'a> {
    keyed: bool,
    /// Whether there are locks, which guard what is written.
    guarded: bool,
    /// See [`logs_named_by_digits`].
    logs: BTreeMap<i64, Value<'a>>,
    functions: Functions<Action>,
    keys: Interner<'a>,
    others: Interner<'a>,
}

impl<'a> Reader<'a> {
    fn call(&mut self, pair: &Paired<'a>, list: &mut Vec<i64>) -> Result<Call, Wrong> {
        let at = pair.invoke.at();
        let action = (pair.invoke)
            .meaning(&mut self.functions, action)
            .ok_or_else(|| Wrong::new(at, format!("expected an operation on an object, not `:{}`", pair.function())))?;
        let mut call = Call::new(pair.process, action, 0, 0);
        call.outcome = pair.outcome;
        let (key, asked) = self.split(pair.invoke.value());
        let key = key.or(Some(pair.invoke.key()).filter(|key| !key.is_nil()));
        let (completed_key, got) = self.split(pair.value());
        if let (Some(key), Some(other), Some(completion)) = (key, completed_key, pair.complete)
            && !key.is_nil()
            && !key.same(other)
        {
            return Err(Wrong::new(completion.value_at(), "expected the key that was invoked"));
        }
        if let Some(key) = key {
            call.key = self.keys.id(key);
        }
        if let Some(action) = self.micro_operations(got, list) {
            return Ok(Call { action, ..call });
        }
        let known = pair.outcome == Outcome::Ok;
        match action {
            Action::Add if pair.function().starts_with("dec") => call.argument = asked.integer().map_or(-1, |n| -n),
            Action::Add if pair.function().starts_with("inc") => call.argument = asked.integer().unwrap_or(1),
            Action::Add | Action::Remove | Action::Enqueue | Action::Push | Action::Put | Action::Append => {
                // The client may choose the value after the invocation was recorded.
                call.argument = self.number(if asked.is_nil() && got.integer().is_some() { got } else { asked });
            }
            Action::Contains => {
                call.argument = self.number(asked.tuple().map_or(asked, |[element, _]| element));
                let answer = got.tuple().map_or(got, |[_, answer]| answer);
                call.result = answer.integer().unwrap_or(i64::from(answer.to_string() == "true"));
            }
            Action::Transfer => self.transfer(asked, list),
            Action::Assign => {
                list.extend(asked.items().map(|item| self.number(item)));
                if known && got.is_map() {
                    call.result = list.len() as i64;
                    self.offsets(got, list);
                }
            }
            Action::Commit => self.offsets(asked, list),
            Action::Transact if self.guarded => {
                call.action = Action::Write;
                (call.result, call.argument) = match asked.tuple() {
                    Some([token, value]) => (self.number(token), self.number(value)),
                    None => (NOTHING, self.number(asked)),
                };
            }
            // A write of one value, which a watcher may see.
            Action::Transact => call.argument = self.number(asked),
            _ if !known => {}
            Action::Dequeue | Action::Pop | Action::Generate | Action::Get => call.result = self.number(got),
            Action::Acquire => call.result = got.integer().unwrap_or(NOTHING),
            Action::Inspect => {
                if let Some([leader, term]) = got.tuple() {
                    (call.argument, call.result) = (self.number(leader), self.number(term));
                }
            }
            Action::Read | Action::Drain | Action::Watch if got.is_sequence() || got.is_map() => {
                list.extend(got.items().map(|item| self.number(item)));
            }
            Action::Read => call.result = self.number(got),
            Action::Drain | Action::Release | Action::Log | Action::Watch | Action::Write => {}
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
        value.integer().unwrap_or_else(|| NOTHING + 1 + i64::from(self.others.id(value)))
    }

    /// The number of a log that is the key of a map.
    fn log(&mut self, log: Value<'a>) -> i64 {
        let named = log.integer().and_then(|number| self.logs.get(&number)).copied();
        self.number(named.unwrap_or(log))
    }

    fn transfer(&mut self, value: Value<'a>, list: &mut Vec<i64>) {
        for name in ["from", "to", "amount"] {
            list.push(value.get(name).map_or(NOTHING, |value| self.number(value)));
        }
    }

    /// `{log offset}` as pairs.
    fn offsets(&mut self, value: Value<'a>, list: &mut Vec<i64>) {
        for (log, offset) in value.pairs() {
            list.extend([self.log(log), self.number(offset)]);
        }
    }

    /// Reads a list of micro-operations; `None`: it is none.
    fn micro_operations(&mut self, value: Value<'a>, list: &mut Vec<i64>) -> Option<Action> {
        let kind = value.items().next().filter(|_| value.is_sequence())?.items().next()?.word()?;
        let action = match kind {
            "r" | "w" | "read" | "write" => Action::Transact,
            "send" | "poll" => Action::Log,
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

    fn record(&mut self, kind: i64, log: Value<'a>, record: Value<'a>, list: &mut Vec<i64>) {
        let (offset, value) = match record.tuple() {
            Some([offset, value]) => (self.number(offset), self.number(value)),
            None => (NOTHING, self.number(record)),
        };
        list.extend([kind, self.log(log), offset, value]);
    }
}
