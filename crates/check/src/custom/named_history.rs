//! A history as models and rules see it: operations with the user's names, and JSON values.
//!
//! A run of ours has the name in the argument of `visit` or `submit`. In another tool's history the
//! function is the name, and the values of invocation and completion are argument and answer.

use std::collections::{BTreeMap, BTreeSet};

use base::Time;
use history::event::{EventError, EventPair, Events};
use history::import::{Format, Import};
use history::{ErrorKind, Outcome, Phase};
use serde_json::Value;

use crate::custom::json;
use crate::custom::protocol::ModelAnswer;

/// All operations of a history, in order of invocation.
#[derive(Default)]
pub struct NamedHistory {
    pub(crate) operations: Vec<NamedOperation>,
    /// The functions whose completion always repeats the argument, as Jepsen's updates do.
    pub(crate) echoing: BTreeSet<String>,
    pub(crate) has_real_time: bool,
    /// Whether it is of a run of ours.
    pub(crate) is_own: bool,
    /// What the Python library has put before the number of each key.
    pub(crate) key_prefix: String,
    /// The operations that it has seen answered without a look at their key.
    pub(crate) keyless: BTreeSet<String>,
}

/// One operation.
pub struct NamedOperation {
    /// What the user calls it.
    pub name: String,
    pub(crate) index: u32,
    pub(crate) process: u32,
    pub(crate) node: String,
    pub(crate) key: Value,
    pub(crate) arguments: Value,
    /// The arguments with the types that JSON lacks. Only the model's program can read them.
    pub(crate) typed_arguments: Option<Value>,
    pub(crate) answer: Option<ModelAnswer>,
    /// Whether it has no answer, and may have had an effect.
    pub(crate) is_unknown: bool,
    /// Whether its outcome is `info`, also if it only reads.
    pub(crate) is_info: bool,
    pub(crate) error: String,
    pub(crate) is_final: bool,
    /// The ranks of its events. Only an answer has the second.
    pub(crate) invoked: u64,
    pub(crate) completed: Option<u64>,
    pub(crate) start: Option<Time>,
    pub(crate) end: Option<Time>,
}

/// How another tool writes its values.
#[derive(Clone, Copy)]
struct ValueNotation {
    has_tuples: bool,
    has_typed_keys: bool,
}

impl NamedHistory {
    /// With `has_tuples`, each value is `[key, value]`, as with Jepsen's independent keys.
    ///
    /// # Errors
    /// If the events do not pair up, or a value is no such tuple.
    pub fn from_events(events: &Events, has_tuples: bool) -> Result<NamedHistory, EventError> {
        NamedHistory::read(events, ValueNotation { has_tuples, has_typed_keys: false })
    }

    /// Like [`from_events`](Self::from_events), but the keys of EDN's maps keep their types.
    ///
    /// # Errors
    /// The same.
    pub fn from_import(import: &Import, has_tuples: bool) -> Result<NamedHistory, EventError> {
        let has_typed_keys = matches!(import.format, Format::JepsenEdn | Format::JepsenTable | Format::JepsenLog);
        NamedHistory::read(&import.events, ValueNotation { has_tuples, has_typed_keys })
    }

    fn read(events: &Events, notation: ValueNotation) -> Result<NamedHistory, EventError> {
        let mut history = NamedHistory { has_real_time: events.real_time, ..NamedHistory::default() };
        let mut always_echoes = BTreeMap::new();
        for (index, pair) in (0..).zip(events.operations()?.iter()) {
            let mut operation = NamedOperation::from_pair(index, &pair);
            let is_own = own_name(&pair).is_some();
            if is_own {
                history.is_own = true;
                history.add_client_news(&pair);
            } else {
                operation.add_typed_forms(&pair, notation);
            }
            if notation.has_tuples {
                let no_tuple = || EventError::new(pair.invoke.value_at(), "expected `[key value]`");
                operation.split_tuples().ok_or_else(no_tuple)?;
            }
            if let Some(ModelAnswer::Value { value: result, .. }) = &operation.answer {
                let echoes = !is_own && *result == operation.arguments;
                *always_echoes.entry(operation.name.clone()).or_insert(true) &= echoes;
            }
            history.operations.push(operation);
        }
        history.echoing = always_echoes.into_iter().filter_map(|(name, echoes)| echoes.then_some(name)).collect();
        Ok(history)
    }

    /// The Python library sends these facts along with its next answer.
    fn add_client_news(&mut self, pair: &EventPair<'_>) {
        let Some(news) = pair.complete.and_then(|event| event.value().get("client")) else { return };
        if let Some(prefix) = news.get("key_prefix").and_then(|prefix| prefix.word()) {
            self.key_prefix = prefix.into();
        }
        let names = news.get("keyless").into_iter().flat_map(|names| names.items());
        self.keyless.extend(names.filter_map(|name| name.word()).map(String::from));
    }

    /// The operations, in order of invocation.
    pub fn operations(&self) -> &[NamedOperation] {
        &self.operations
    }
}

impl NamedOperation {
    /// The operation at this index of its history.
    pub fn from_pair(index: u32, pair: &EventPair<'_>) -> NamedOperation {
        let own_name = own_name(pair);
        let content = |value: history::event::Value<'_>, field| match own_name {
            Some(_) => value.get(field).map(json::from_history).unwrap_or_default(),
            None => json::from_history(value),
        };
        let typed =
            |value: history::event::Value<'_>| own_name.and_then(|_| value.get("typed")).map(json::from_history);
        let error = pair.error().word().unwrap_or_default();
        let answer = match (pair.outcome, pair.complete) {
            (Outcome::Ok, Some(event)) => {
                Some(ModelAnswer::Value { value: content(event.value(), "value"), typed: typed(event.value()) })
            }
            (Outcome::Fail, _) if error.starts_with(ErrorKind::Precondition.name()) => Some(ModelAnswer::REFUSED),
            _ => None,
        };
        let extra = |name| pair.invoke.extra().get(name).and_then(|value| value.word()).unwrap_or_default();
        let key = json::from_history(pair.invoke.key());
        let is_own_read = own_name.is_some() && pair.function() == "visit";
        let completion = if pair.outcome == Outcome::Info { None } else { pair.complete };
        NamedOperation {
            name: own_name.unwrap_or(pair.function()).into(),
            index,
            process: pair.process,
            node: extra("node").into(),
            // A run with one key leaves it out.
            key: if own_name.is_some() && key.is_null() { 0.into() } else { key },
            arguments: content(pair.invoke.value(), "arguments"),
            typed_arguments: typed(pair.invoke.value()),
            is_info: pair.outcome == Outcome::Info,
            is_unknown: pair.outcome == Outcome::Info && !is_own_read,
            error: error.trim_start_matches("other: ").into(),
            is_final: is_own_read && extra("phase") == Phase::Final.name(),
            invoked: pair.invoked.into(),
            completed: answer.as_ref().map(|_| pair.completed.into()),
            answer,
            start: pair.invoke.time().map(Time),
            end: completion.and_then(|event| event.time()).map(Time),
        }
    }

    /// `ok`, `refused`, `fail` or `info`.
    pub fn outcome(&self) -> &'static str {
        match self.answer {
            Some(ModelAnswer::Value { .. }) => "ok",
            Some(ModelAnswer::Refused { .. }) => "refused",
            None if self.is_unknown => "info",
            None => "fail",
        }
    }

    /// `book(hour=9) -> 17`.
    pub fn describe(&self) -> String {
        format!("{} -> {}", self.call(), self.result())
    }

    /// `17`, `refused`, `unknown` or `failed`.
    pub fn result(&self) -> String {
        match &self.answer {
            Some(answer) => answer.to_string(),
            None if self.is_unknown => "unknown".into(),
            None => "failed".into(),
        }
    }

    /// `book(hour=9)`.
    pub fn call(&self) -> String {
        let arguments = match &self.arguments {
            Value::Null => Vec::new(),
            Value::Object(fields) => fields.iter().map(|(name, it)| format!("{name}={}", json::show(it))).collect(),
            value => vec![json::show(value)],
        };
        format!("{}({})", self.name, arguments.join(", "))
    }

    /// It with its process and its times.
    pub(crate) fn line(&self) -> String {
        let times = match (self.start, self.end) {
            (Some(start), Some(end)) => format!(", {start} to {end}"),
            (Some(start), None) => format!(", from {start}"),
            (None, _) => String::new(),
        };
        let is_final = if self.is_final { ", at the end" } else { "" };
        format!("{} (p{}{times}{is_final})", self.describe(), self.process)
    }

    /// ` on key 3`, or nothing.
    pub(crate) fn on_key(&self) -> String {
        if self.key.is_null() { String::new() } else { format!(" on key {}", self.key) }
    }

    fn add_typed_forms(&mut self, pair: &EventPair<'_>, notation: ValueNotation) {
        let typed_form = |value: history::event::Value<'_>| {
            let value = if notation.has_tuples { value.items().nth(1)? } else { value };
            json::typed_form(value, notation.has_typed_keys)
        };
        self.typed_arguments = typed_form(pair.invoke.value());
        if let Some(ModelAnswer::Value { typed, .. }) = &mut self.answer {
            *typed = pair.complete.and_then(|event| typed_form(event.value()));
        }
    }

    fn split_tuples(&mut self) -> Option<()> {
        let split = |tuple: &Value| <[Value; 2]>::try_from(tuple.as_array()?.clone()).ok();
        [self.key, self.arguments] = split(&self.arguments)?;
        if let Some(ModelAnswer::Value { value: result, .. }) = &mut self.answer {
            [_, *result] = split(result)?;
        }
        Some(())
    }
}

fn own_name<'a>(pair: &EventPair<'a>) -> Option<&'a str> {
    let value = pair.invoke.value();
    let is_own = matches!(pair.function(), "visit" | "submit") && value.get("arguments").is_some();
    if !is_own {
        return None;
    }
    value.get("name")?.word()
}
