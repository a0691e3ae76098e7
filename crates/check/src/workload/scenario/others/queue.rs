//! Finds the values that a queue held before the run, and those that it may still hold after it.

use std::collections::{BTreeMap, BTreeSet};

use history::{ErrorKind, Outcome};

use super::{Inferred, ObjectOperation};

pub(super) fn infer<'a>(operations: &mut [&mut ObjectOperation<'a>], inferred: &mut Inferred<'a>) {
    find_existing(operations, inferred);
    excuse_backlog(operations, inferred);
}

/// Old values come out before the queue is empty, and before any value of the run.
fn find_existing<'a>(operations: &[&mut ObjectOperation<'a>], inferred: &mut Inferred<'a>) {
    let mut first_sent = BTreeMap::new();
    for enqueue in operations.iter().filter(|it| it.function == "enqueue") {
        first_sent.entry(&enqueue.value).or_insert(enqueue.sent);
    }
    let is_new = |it: &ObjectOperation| first_sent.get(&it.value).is_some_and(|sent| *sent < it.done);
    let past_old_values = operations.iter().filter(|it| finds_empty(it) || (it.is_ok("dequeue") && is_new(it)));
    let end = past_old_values.map(|it| it.done).min().unwrap_or(u64::MAX);
    for dequeue in operations.iter().filter(|it| it.is_ok("dequeue") && it.sent < end) {
        if !finds_empty(dequeue) && !is_new(dequeue) {
            inferred.existing.push(dequeue.existing("enqueue", &dequeue.value));
        }
    }
}

/// Nothing drains the queue of a scenario, so a value is lost only if the queue was empty later.
fn excuse_backlog(operations: &mut [&mut ObjectOperation<'_>], inferred: &mut Inferred<'_>) {
    let delivered = BTreeSet::from_iter(operations.iter().filter(|it| it.is_ok("dequeue")).map(|it| it.value.clone()));
    let is_missing = |it: &ObjectOperation| it.is_ok("enqueue") && !delivered.contains(&it.value);
    let unknown_dequeues = operations.iter().filter(|it| it.function == "dequeue" && it.outcome == Outcome::Info);
    if operations.iter().filter(|it| is_missing(it)).count() <= unknown_dequeues.count() {
        return;
    }
    let last_empty = operations.iter().rfind(|it| finds_empty(it)).map_or(0, |it| it.sent);
    for enqueue in operations.iter_mut().filter(|it| is_missing(it) && it.done > last_empty) {
        enqueue.outcome = Outcome::Info;
        let reason = format!("values that never came out may still be in queue {}", enqueue.key);
        inferred.undecided = Some(format!("{reason}; dequeue until it is empty"));
    }
}

fn finds_empty(operation: &ObjectOperation<'_>) -> bool {
    let is_refused = operation.function == "dequeue" && operation.step.error() == Some(ErrorKind::Precondition);
    is_refused || (operation.is_ok("dequeue") && operation.value.is_nil())
}
