//! Describes one operation on an object in a sentence, for counterexamples.

use crate::report::words::{client, short_time};
use history::Outcome;
use history::object::{Call, NOTHING, ObjectAction, Objects, SUBSCRIBES};

/// What a process did and when, in a sentence.
pub fn sentence(history: &Objects, call: &Call) -> String {
    let when = match call.outcome {
        Outcome::Info if !history.has_times() => ", outcome unknown".to_string(),
        Outcome::Info => format!(", invoked at {}, outcome unknown", short_time(call.invoked)),
        _ if !history.has_times() => String::new(),
        _ => format!(", from {} to {}", short_time(call.invoked), short_time(call.completed)),
    };
    let failed = if call.outcome == Outcome::Fail { " in vain" } else { "" };
    format!("{} {}{failed}{when}", client(&history.labels, call.process), describe_action(history, call))
}

fn describe_action(history: &Objects, call: &Call) -> String {
    let is_ok = call.is_ok();
    let argument = history.show(call.argument);
    let result = history.show(call.result);
    let elements = history.list(call);
    match call.action {
        ObjectAction::Read | ObjectAction::Watch | ObjectAction::Inspect | ObjectAction::Generate if !is_ok => {
            format!("tried to {}", call.action)
        }
        ObjectAction::Drain if !is_ok && elements.is_empty() => "tried to drain".into(),
        ObjectAction::Contains if !is_ok => format!("looked for {argument}"),
        ObjectAction::Read if is_bank(history) => format!("read {}", balances(history, elements)),
        ObjectAction::Read if call.list.len > 0 || call.result == NOTHING => {
            format!("read {}", list(history, elements))
        }
        ObjectAction::Read => format!("read {result}"),
        ObjectAction::Enqueue => format!("enqueued {argument}"),
        ObjectAction::Dequeue | ObjectAction::Pop if !is_ok => format!("tried to {} a value", call.action),
        ObjectAction::Dequeue | ObjectAction::Pop if call.result == NOTHING => {
            format!("found nothing to {}", call.action)
        }
        ObjectAction::Dequeue => format!("dequeued {result}"),
        ObjectAction::Pop => format!("popped {result}"),
        ObjectAction::Drain => format!("drained {}", list(history, elements)),
        ObjectAction::Push => format!("pushed {argument}"),
        ObjectAction::Add => format!("added {argument}"),
        ObjectAction::Remove if call.argument == NOTHING => format!("deleted the key{}", at_revision(call.result)),
        ObjectAction::Remove => format!("removed {argument}"),
        ObjectAction::Contains if call.result == 1 => format!("found {argument}"),
        ObjectAction::Contains => format!("did not find {argument}"),
        ObjectAction::Acquire if call.result != NOTHING => format!("acquired with token {result}"),
        ObjectAction::Acquire => "acquired".into(),
        ObjectAction::Write if call.result == NOTHING => format!("wrote {argument}"),
        ObjectAction::Write => format!("wrote {argument} with token {result}"),
        ObjectAction::Release => "released".into(),
        ObjectAction::Generate => format!("was given the id {result}"),
        ObjectAction::Transfer => format!("transferred (from, to, amount) {}", list(history, elements)),
        ObjectAction::Assign if call.result != NOTHING => {
            let (_, offsets) = elements.split_at(elements.len().min(call.result as usize));
            format!("began anew, and was to go on from {}", log_offsets(history, offsets))
        }
        ObjectAction::Assign if call.argument == SUBSCRIBES => format!("subscribed to {}", list(history, elements)),
        ObjectAction::Assign => format!("chose the logs {}", list(history, elements)),
        ObjectAction::Commit => format!("committed what comes before {}", log_offsets(history, elements)),
        ObjectAction::Inspect => format!("saw {argument} lead term {result}"),
        ObjectAction::Watch if call.result != NOTHING => format!("found the revisions before {result} compacted"),
        ObjectAction::Watch if call.argument != NOTHING => {
            let revisions = Vec::from_iter(elements.iter().copied().step_by(2));
            format!("watched from revision {argument}, and saw the revisions {}", list(history, &revisions))
        }
        ObjectAction::Watch => format!("saw {}", list(history, elements)),
        ObjectAction::Get if !is_ok => "tried to get the string".into(),
        ObjectAction::Get => format!("got `{result}`"),
        ObjectAction::Put => format!("put `{argument}`"),
        ObjectAction::Append => format!("appended `{argument}`"),
        ObjectAction::Log if elements.is_empty() => (if is_ok { "polled nothing" } else { "tried to poll" }).into(),
        ObjectAction::Log => log_entries(history, elements),
        ObjectAction::Transact if elements.is_empty() => format!("wrote {argument}{}", at_revision(call.result)),
        ObjectAction::Transact => register_accesses(history, elements, is_ok),
    }
}

/// Whether reads are of accounts. A history with transfers has one near its start.
fn is_bank(history: &Objects) -> bool {
    history.calls.iter().take(100).any(|call| call.action == ObjectAction::Transfer)
}

/// `1597 in all (0: 100, 1: 97, ...)`.
fn balances(history: &Objects, accounts: &[i64]) -> String {
    let show_one = |account: &[i64]| format!("{}: {}", history.show(account[0]), history.show(account[1]));
    let amounts = accounts.chunks_exact(2).map(|account| account[1]).filter(|balance| *balance != NOTHING);
    let total: i128 = amounts.map(i128::from).sum();
    let mut text: Vec<String> = accounts.chunks_exact(2).take(MAX_ELEMENTS_SHOWN).map(show_one).collect();
    if accounts.len() > 2 * MAX_ELEMENTS_SHOWN {
        text.push("...".into());
    }
    format!("{total} in all ({})", text.join(", "))
}

const MAX_ELEMENTS_SHOWN: usize = 12;

fn list(history: &Objects, elements: &[i64]) -> String {
    let mut words: Vec<String> =
        elements.iter().take(MAX_ELEMENTS_SHOWN).map(|&element| history.show(element)).collect();
    if elements.len() > MAX_ELEMENTS_SHOWN {
        words.push(format!("... ({} in all)", elements.len()));
    }
    format!("[{}]", words.join(" "))
}

fn at_revision(revision: i64) -> String {
    if revision == NOTHING { String::new() } else { format!(" at revision {revision}") }
}

/// Describes pairs of log and offset.
fn log_offsets(history: &Objects, pairs: &[i64]) -> String {
    let log_offset = |pair: &[i64]| format!("offset {} of log {}", history.show(pair[1]), history.show(pair[0]));
    let log_offsets: Vec<String> = pairs.chunks_exact(2).map(log_offset).collect();
    if log_offsets.is_empty() { "the beginning".into() } else { log_offsets.join(", ") }
}

fn log_entries(history: &Objects, elements: &[i64]) -> String {
    let show = |value: &i64| history.show(*value);
    let part = |quad: &[i64]| match quad {
        [0, log, offset, v] if *offset == NOTHING => format!("sent {} to log {}", show(v), show(log)),
        [0, log, offset, v] => format!("sent {} to log {} at offset {offset}", show(v), show(log)),
        [2, log, ..] => format!("saw a rebalance of log {}", show(log)),
        [_, log, offset, v] => format!("polled {} from log {} at offset {offset}", show(v), show(log)),
        _ => String::new(),
    };
    // Of records at consecutive offsets, the first and the last are shown.
    let log_entries: Vec<&[i64]> = elements.chunks_exact(4).collect();
    let run = |run: &[&[i64]]| match run {
        [first, _, _, .., last] => format!("{}, ..., {}", part(first), part(last)),
        _ => run.iter().map(|quad| part(quad)).collect::<Vec<_>>().join(", "),
    };
    let runs = log_entries.chunk_by(|a, b| a[..2] == b[..2] && a[2].checked_add(1) == Some(b[2]));
    runs.map(run).collect::<Vec<_>>().join(", ")
}

fn register_accesses(history: &Objects, elements: &[i64], is_ok: bool) -> String {
    let show = |value: &i64| history.show(*value);
    let part = |triple: &[i64]| match triple {
        [0, key, _] if !is_ok => format!("tried to read key {}", show(key)),
        [0, key, v] => format!("read key {}: {}", show(key), show(v)),
        [_, key, v] => format!("wrote key {}: {}", show(key), show(v)),
        _ => String::new(),
    };
    elements.chunks_exact(3).map(part).collect::<Vec<_>>().join(", ")
}
