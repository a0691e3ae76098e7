//! Draws a witness on an object as a timeline, with a short label for each operation.

use crate::report::picture::{Bar, draw_in};
use base::Time;
use history::Outcome;
use history::object::{Call, NEVER, NOTHING, ObjectAction, Objects};

use super::describe::sentence;

const MAX_LABEL_CHARS: usize = 26;

/// Draws the calls with these indices, in order of invocation.
pub(super) fn svg(history: &Objects, title: &str, indices: &[u32]) -> String {
    let calls = indices.iter().filter_map(|&i| history.calls.get(i as usize));
    let bars: Vec<Bar> = calls.map(|call| bar(history, call)).collect();
    draw_in(&history.labels, title, &bars, &[])
}

fn bar(history: &Objects, call: &Call) -> Bar {
    let argument =
        if matches!(call.action, ObjectAction::Log | ObjectAction::Assign) { NOTHING } else { call.argument };
    let value = [argument, call.result].into_iter().find(|value| *value != NOTHING);
    // An operation that took effect at an unknown time ends with the history.
    let is_pending = call.completed >= NEVER - 1;
    Bar {
        process: call.process,
        node: String::new(),
        begin: Time(call.invoked),
        end: if is_pending { Time::MAX } else { Time(call.completed) },
        label: label(history, call),
        tip: sentence(history, call),
        value: value.map(|value| value as u64),
    }
}

/// `enqueue 4`, `dequeue 4`, `read [1 2]`; with `?` for unknown and `✗` for failed.
fn label(history: &Objects, call: &Call) -> String {
    let show = |value: i64| if value == NOTHING { "∅".to_string() } else { history.show(value) };
    let list = history.list(call);
    let what = match call.action {
        ObjectAction::Transact if !list.is_empty() => joined(list.chunks_exact(3).map(|part| access(part, &show))),
        ObjectAction::Commit => format!("commit {}", offsets(list, &show)),
        ObjectAction::Assign if call.result != NOTHING => {
            format!("assign {}", offsets(&list[list.len().min(call.result as usize)..], &show))
        }
        ObjectAction::Log if list.is_empty() => "poll ∅".to_string(),
        ObjectAction::Log => joined(list.chunks_exact(4).filter(|part| part[0] <= 1).map(|part| record(part, &show))),
        ObjectAction::Contains if call.result == 1 => format!("has {}", show(call.argument)),
        ObjectAction::Contains => format!("has not {}", show(call.argument)),
        ObjectAction::Transact => format!("write {}", show(call.argument)),
        ObjectAction::Assign if list.is_empty() => call.action.to_string(),
        ObjectAction::Release => call.action.to_string(),
        ObjectAction::Acquire if call.result == NOTHING => call.action.to_string(),
        action if !list.is_empty() => format!("{action} [{}]", joined(list.iter().map(|value| show(*value)))),
        action if call.argument != NOTHING => format!("{action} {}", show(call.argument)),
        action if call.is_ok() => format!("{action} {}", show(call.result)),
        action => action.to_string(),
    };
    let what = if what.chars().count() > MAX_LABEL_CHARS {
        what.chars().take(MAX_LABEL_CHARS - 1).chain(['…']).collect()
    } else {
        what
    };
    match call.outcome {
        Outcome::Ok => what,
        Outcome::Fail => format!("{what} ✗"),
        Outcome::Info => format!("{what} ?"),
    }
}

fn joined(parts: impl Iterator<Item = String>) -> String {
    parts.collect::<Vec<_>>().join(" ")
}

/// `0@3 1@7`: logs and their offsets.
fn offsets(pairs: &[i64], show: &dyn Fn(i64) -> String) -> String {
    joined(pairs.chunks_exact(2).map(|pair| format!("{}@{}", show(pair[0]), show(pair[1]))))
}

/// `w x=1`
fn access(part: &[i64], show: &dyn Fn(i64) -> String) -> String {
    format!("{} {}={}", if part[0] == 0 { "r" } else { "w" }, show(part[1]), show(part[2]))
}

/// `poll 0@3=7`: the log, the offset and the value.
fn record(part: &[i64], show: &dyn Fn(i64) -> String) -> String {
    format!("{} {}@{}={}", if part[0] == 0 { "send" } else { "poll" }, show(part[1]), show(part[2]), show(part[3]))
}
