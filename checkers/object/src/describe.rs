//! Describes one operation on an object in a sentence, for counterexamples.

use base::Time;
use check_report::words::client;
use history::Outcome;
use history::object::{Action, Call, NOTHING, Objects};

/// What a process did and when, in a sentence.
pub fn sentence(history: &Objects, call: &Call) -> String {
    let when = match call.outcome {
        Outcome::Info if !history.has_times() => ", outcome unknown".to_string(),
        Outcome::Info => format!(", invoked at {}, outcome unknown", Time(call.invoked)),
        _ if !history.has_times() => String::new(),
        _ => format!(", from {} to {}", Time(call.invoked), Time(call.completed)),
    };
    let failed = if call.outcome == Outcome::Fail { " in vain" } else { "" };
    format!("{} {}{failed}{when}", client(&history.labels, call.process), describe_action(history, call))
}

fn describe_action(history: &Objects, call: &Call) -> String {
    let known = call.is_ok();
    let argument = history.show(call.argument);
    let result = history.show(call.result);
    let elements = history.list(call);
    match call.action {
        Action::Read if is_bank(history) => format!("read {}", balances(history, elements)),
        Action::Read if call.list.len > 0 || call.result == NOTHING => format!("read {}", list(history, elements)),
        Action::Read => format!("read {result}"),
        Action::Enqueue => format!("enqueued {argument}"),
        Action::Dequeue | Action::Pop if !known => format!("asked to {} a value", call.action),
        Action::Dequeue | Action::Pop if call.result == NOTHING => format!("found nothing to {}", call.action),
        Action::Dequeue => format!("dequeued {result}"),
        Action::Pop => format!("popped {result}"),
        Action::Drain => format!("drained {}", list(history, elements)),
        Action::Push => format!("pushed {argument}"),
        Action::Add => format!("added {argument}"),
        Action::Remove => format!("removed {argument}"),
        Action::Contains if call.result == 1 => format!("found {argument}"),
        Action::Contains => format!("did not find {argument}"),
        Action::Acquire if call.result != NOTHING => format!("acquired with token {result}"),
        Action::Acquire => "acquired".into(),
        Action::Write => format!("wrote {argument} with token {result}"),
        Action::Release => "released".into(),
        Action::Generate => format!("was given the id {result}"),
        Action::Transfer => format!("transferred (from, to, amount) {}", list(history, elements)),
        Action::Assign if call.result != NOTHING => {
            let (_, offsets) = elements.split_at(elements.len().min(call.result as usize));
            format!("began anew, and was to go on from {}", places(history, offsets))
        }
        Action::Assign => format!("chose the logs {}", list(history, elements)),
        Action::Commit => format!("committed what comes before {}", places(history, elements)),
        Action::Inspect => format!("saw {argument} lead term {result}"),
        Action::Watch => format!("saw {}", list(history, elements)),
        Action::Get if !known => "asked to get the string".into(),
        Action::Get => format!("got `{result}`"),
        Action::Put => format!("put `{argument}`"),
        Action::Append => format!("appended `{argument}`"),
        Action::Log => quads(history, elements),
        Action::Transact => triples(history, elements),
    }
}

/// Whether reads are of accounts. A history with transfers has one near its start.
fn is_bank(history: &Objects) -> bool {
    history.calls.iter().take(100).any(|call| call.action == Action::Transfer)
}

/// `1597 in all (0: 100, 1: 97, ...)`.
fn balances(history: &Objects, accounts: &[i64]) -> String {
    let of_one = |account: &[i64]| format!("{}: {}", history.show(account[0]), history.show(account[1]));
    let known = accounts.chunks_exact(2).map(|account| account[1]).filter(|balance| *balance != NOTHING);
    let total: i128 = known.map(i128::from).sum();
    let mut text: Vec<String> = accounts.chunks_exact(2).take(MAX_ELEMENTS_SHOWN).map(of_one).collect();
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

/// Pairs of a log and an offset.
fn places(history: &Objects, pairs: &[i64]) -> String {
    let place = |pair: &[i64]| format!("offset {} of log {}", history.show(pair[1]), history.show(pair[0]));
    let places: Vec<String> = pairs.chunks_exact(2).map(place).collect();
    if places.is_empty() { "the beginning".into() } else { places.join(", ") }
}

fn quads(history: &Objects, elements: &[i64]) -> String {
    let show = |value: &i64| history.show(*value);
    let part = |quad: &[i64]| match quad {
        [0, log, offset, v] if *offset == NOTHING => format!("sent {} to log {}", show(v), show(log)),
        [0, log, offset, v] => format!("sent {} to log {} at offset {offset}", show(v), show(log)),
        [_, log, offset, v] => format!("polled {} from log {} at offset {offset}", show(v), show(log)),
        _ => String::new(),
    };
    elements.chunks_exact(4).map(part).collect::<Vec<_>>().join(", ")
}

fn triples(history: &Objects, elements: &[i64]) -> String {
    let show = |value: &i64| history.show(*value);
    let part = |triple: &[i64]| match triple {
        [0, key, v] => format!("read key {}: {}", show(key), show(v)),
        [_, key, v] => format!("wrote key {}: {}", show(key), show(v)),
        _ => String::new(),
    };
    elements.chunks_exact(3).map(part).collect::<Vec<_>>().join(", ")
}
