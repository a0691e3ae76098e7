//! The workload `watch`. Its histories have either `watch`, which returns bare values, or `poll`,
//! which starts at a revision and returns revisions.

use crate::object::check_object;
use crate::object::watch::{self, WATCH_BY_REVISION};
use history::event::{EventError, EventPair, Events, Value};
use history::object::{Call, NOTHING, ObjectAction, Objects, from_events};

use super::Workload;
use super::object::with_evidence;

pub(super) const WATCH: Workload = Workload {
    name: "watch",
    aliases: &[],
    summary: "`write` of values and `watch` of what was written",
    models: &["watch-order"],
    settings: &[],
    decide: |events, _, request| {
        let has_revisions = events.functions().any(|function| function == "poll");
        let history = if has_revisions { with_revisions(events)? } else { from_events(events)? };
        let object = if has_revisions { &WATCH_BY_REVISION } else { &watch::WATCH };
        Ok(with_evidence(check_object(&history, object, &request.options), &history, object.name, request))
    },
};

/// The operations in the form that [`WATCH_BY_REVISION`] takes.
fn with_revisions(events: &Events) -> Result<Objects, EventError> {
    let mut history = from_events(events)?;
    let calls = std::mem::take(&mut history.calls);
    let operations = events.operations()?;
    for (call, operation) in calls.into_iter().zip(operations.iter()) {
        let mut list = Vec::new();
        let call = match operation.function() {
            "write" => {
                read_write(call, &operation).ok_or("a `write` of a number or nil that returns `[revision value]`")
            }
            "poll" => read_poll(call, &operation, &mut list)
                .ok_or("a `poll` from a revision that returns a list of `[revision value]`, or `compacted`"),
            _ => Err("`poll` or `watch` in one history, not both"),
        };
        let call = call.map_err(|expected| EventError::new(operation.invoke.at(), format!("expected {expected}")))?;
        history.push(call, &list);
    }
    Ok(history)
}

fn read_write(call: Call, operation: &EventPair<'_>) -> Option<Call> {
    let argument = read_value(operation.invoke.value())?;
    let action = if argument == NOTHING { ObjectAction::Remove } else { ObjectAction::Transact };
    let result = if call.is_ok() { read_event(operation.value())?[0] } else { NOTHING };
    Some(Call { action, argument, result, ..call })
}

fn read_poll(call: Call, operation: &EventPair<'_>, list: &mut Vec<i64>) -> Option<Call> {
    let call = Call { action: ObjectAction::Watch, argument: operation.invoke.value().integer()?, ..call };
    if !call.is_ok() {
        return Some(call);
    }
    let result = operation.value();
    if !result.is_sequence() {
        return Some(Call { result: result.get("compacted")?.integer()?, ..call });
    }
    for event in result.items() {
        list.extend(read_event(event)?);
    }
    Some(call)
}

fn read_event(event: Value<'_>) -> Option<[i64; 2]> {
    let [revision, value] = event.tuple()?;
    Some([revision.integer()?, read_value(value)?])
}

fn read_value(value: Value<'_>) -> Option<i64> {
    if value.is_nil() { Some(NOTHING) } else { value.integer() }
}
