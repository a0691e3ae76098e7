//! Checks watches: all watchers receive the same values in the same order, without gaps or
//! duplicates. `O(n)` over all notifications.
//!
//! A key's writes have one order, and each process must receive a contiguous part of it. So the
//! successor of a value is the same for all watchers.

use std::collections::BTreeMap;

use check_types::Options;
use history::object::{NOTHING, ObjectAction, Objects};

use super::{Exactness, Findings, KeyHistory, Object, each_key};

/// Watchers of a key.
pub static WATCH: Object = Object {
    name: "watch",
    summary: "every watcher receives the writes in one order, none left out, none twice, none that nobody wrote",
    exactness: Exactness::Exact,
    decide: |history: &Objects, options: &Options| each_key(history, options, &check_key),
};

/// A received value, and the operation that returned it.
type Notification = (i64, usize);

/// By value: its neighbour, and the operation that shows it.
type Neighbours = BTreeMap<i64, (Notification, usize)>;

fn check_key(part: KeyHistory<'_>) -> Findings {
    let mut findings = Findings::default();
    let logs = logs(part);
    phantoms(part, &logs, &mut findings);
    // The successor and the predecessor of each value.
    let (mut after, mut before) = (Neighbours::new(), Neighbours::new());
    for log in logs.values() {
        let mut seen: BTreeMap<i64, usize> = BTreeMap::new();
        for &(value, i) in log {
            if let Some(&first) = seen.get(&value) {
                findings.add(
                    "duplicate notification",
                    part.name(),
                    format!("a watcher received {value} twice"),
                    [first, i],
                );
                return findings;
            }
            seen.insert(value, i);
        }
        for pair in log.windows(2) {
            let ((a, i), (b, j)) = (pair[0], pair[1]);
            let (next, from) = *after.entry(a).or_insert(((b, j), i));
            if next.0 != b {
                let because = format!("one watcher received {} after {a}, another {b}", next.0);
                findings.add("different order", part.name(), because, [from, next.1, i, j]);
                return findings;
            }
            let (previous, to) = *before.entry(b).or_insert(((a, i), j));
            if previous.0 != a {
                let because = format!("one watcher received {b} after {}, another after {a}", previous.0);
                findings.add("different order", part.name(), because, [previous.1, to, i, j]);
                return findings;
            }
        }
    }
    cycle(part, &after, &mut findings);
    findings
}

/// The values that each process received, in order.
fn logs(part: KeyHistory<'_>) -> BTreeMap<u32, Vec<Notification>> {
    let mut logs: BTreeMap<u32, Vec<Notification>> = BTreeMap::new();
    for (i, call) in part.happened().filter(|(_, call)| call.action == ObjectAction::Watch && call.is_ok()) {
        let received = part.history.list(call).iter().map(|&value| (value, i));
        logs.entry(call.process).or_default().extend(received);
    }
    logs
}

/// Reports values that nobody wrote (if the history has writes), or received before their write.
fn phantoms(part: KeyHistory<'_>, logs: &BTreeMap<u32, Vec<Notification>>, findings: &mut Findings) {
    let writes = part.happened().filter(|(_, call)| call.action == ObjectAction::Transact && call.argument != NOTHING);
    let mut written: BTreeMap<i64, usize> = BTreeMap::new();
    for (i, call) in writes {
        written.entry(call.argument).or_insert(i);
    }
    if written.is_empty() {
        return;
    }
    for &(value, i) in logs.values().flatten() {
        let received = &part.history.calls[i];
        match written.get(&value) {
            None => {
                findings.add("phantom value", part.name(), format!("{value} was received, but nobody wrote it"), [i])
            }
            Some(&write) if received.completed < part.history.calls[write].invoked => {
                let because = format!("{value} was received before anybody began to write it");
                findings.add("value from the future", part.name(), because, [i, write]);
            }
            Some(_) => {}
        }
    }
}

/// Reports a cycle of successors, in which several watchers together contradict each other.
fn cycle(part: KeyHistory<'_>, after: &BTreeMap<i64, (Notification, usize)>, findings: &mut Findings) {
    let mut walked: BTreeMap<i64, i64> = BTreeMap::new();
    for &start in after.keys() {
        let mut at = start;
        while let Some(((next, _), _)) = after.get(&at) {
            if let Some(&walk) = walked.get(&at) {
                if walk == start {
                    let because =
                        format!("going from each value to the next that a watcher received, {at} comes again");
                    findings.add("different order", part.name(), because, ring(after, at));
                    return;
                }
                break;
            }
            walked.insert(at, start);
            at = *next;
        }
    }
}

/// The operations that make up a cycle.
fn ring(after: &BTreeMap<i64, (Notification, usize)>, start: i64) -> Vec<usize> {
    let (mut places, mut at) = (Vec::new(), start);
    while let Some(&((next, j), i)) = after.get(&at) {
        places.extend([i, j]);
        at = next;
        if at == start {
            break;
        }
    }
    places
}
