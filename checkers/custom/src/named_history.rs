//! A history as models and rules see it: operations with the user's names, and JSON values.
//!
//! A run of ours has the name in the argument of `visit` or `submit`. In another tool's history the
//! function is the name, and the values of invocation and completion are argument and answer.

use std::collections::{BTreeMap, BTreeSet};

use base::Time;
use history::event::{EventError, EventPair, Events};
use history::{ErrorKind, Outcome, Phase};
use serde_json::Value;

use crate::json;
use crate::protocol::ModelAnswer;

/// All operations of a history, in order of invocation.
pub struct NamedHistory {
    pub(crate) operations: Vec<NamedOperation>,
    /// The functions whose completion always repeats the argument, as Jepsen's updates do.
    pub(crate) echoing: BTreeSet<String>,
    pub(crate) has_real_time: bool,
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
    pub(crate) answer: Option<ModelAnswer>,
    /// Whether it has no answer, and may have had an effect.
    pub(crate) is_unknown: bool,
    pub(crate) error: String,
    pub(crate) is_final: bool,
    /// The ranks of its events. Only an answer has the second.
    pub(crate) invoked: u64,
    pub(crate) completed: Option<u64>,
    pub(crate) start: Option<Time>,
    pub(crate) end: Option<Time>,
}

impl NamedHistory {
    /// With `has_tuples`, each value is `[key, value]`, as with Jepsen's independent keys.
    ///
    /// # Errors
    /// If the events do not pair up, or a value is no such tuple.
    pub fn from_events(events: &Events, has_tuples: bool) -> Result<NamedHistory, EventError> {
        let mut operations = Vec::new();
        let mut always_echoes = BTreeMap::new();
        for (index, pair) in (0..).zip(events.operations()?.iter()) {
            let mut operation = NamedOperation::from_pair(index, &pair);
            if has_tuples {
                let no_tuple = || EventError::new(pair.invoke.value_at(), "expected `[key value]`");
                operation.split_tuples().ok_or_else(no_tuple)?;
            }
            if let Some(ModelAnswer::Value(result)) = &operation.answer {
                let echoes = own_name(&pair).is_none() && *result == operation.arguments;
                *always_echoes.entry(operation.name.clone()).or_insert(true) &= echoes;
            }
            operations.push(operation);
        }
        let echoing = always_echoes.into_iter().filter_map(|(name, echoes)| echoes.then_some(name)).collect();
        Ok(NamedHistory { operations, echoing, has_real_time: events.real_time })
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
        let error = pair.error().word().unwrap_or_default();
        let answer = match (pair.outcome, pair.complete) {
            (Outcome::Ok, Some(event)) => Some(ModelAnswer::Value(content(event.value(), "value"))),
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
            Some(ModelAnswer::Value(_)) => "ok",
            Some(ModelAnswer::Refused(_)) => "refused",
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

    fn split_tuples(&mut self) -> Option<()> {
        let split = |tuple: &Value| <[Value; 2]>::try_from(tuple.as_array()?.clone()).ok();
        [self.key, self.arguments] = split(&self.arguments)?;
        if let Some(ModelAnswer::Value(result)) = &mut self.answer {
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
