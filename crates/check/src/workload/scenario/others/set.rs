//! Finds the elements that a set had before the run, and the additions that came too late for its
//! last read.

use std::collections::BTreeSet;

use history::Outcome;

use super::{Inferred, ObjectOperation};
use crate::workload::scenario::AUDIT_HINT;

pub(super) fn infer<'a>(operations: &mut [&mut ObjectOperation<'a>], inferred: &mut Inferred<'a>) {
    find_existing(operations, inferred);
    excuse_late_additions(operations, inferred);
}

/// The elements of the first read that nobody had tried to add.
fn find_existing<'a>(operations: &[&mut ObjectOperation<'a>], inferred: &mut Inferred<'a>) {
    let Some(read) = operations.iter().filter(|it| it.is_ok("read")).min_by_key(|it| it.done) else { return };
    let mut existing = BTreeSet::from_iter(read.value.items());
    for add in operations.iter().filter(|it| it.function == "add" && it.sent < read.done) {
        existing.remove(&add.value);
    }
    let follows_change = operations.iter().any(|it| it.is_ok("add") && it.done < read.sent);
    if follows_change && !existing.is_empty() {
        let reason = format!("set {} has elements that nobody added, which may be older than the run", read.key);
        inferred.undecided = Some(format!("{reason}; {AUDIT_HINT}"));
    }
    inferred.existing.extend(existing.into_iter().map(|element| read.existing("add", element)));
}

fn excuse_late_additions(operations: &mut [&mut ObjectOperation<'_>], inferred: &mut Inferred<'_>) {
    let Some(last_read) = operations.iter().rfind(|it| it.is_ok("read")) else { return };
    let sent = last_read.sent;
    let done = last_read.done;
    let seen = BTreeSet::from_iter(last_read.value.items().iter().cloned());
    for operation in operations {
        if operation.is_ok("read") && operation.done > done {
            // The checker would take this one for the last, although it may have seen less.
            operation.outcome = Outcome::Info;
        } else if operation.is_ok("add") && operation.done > sent && !seen.contains(&operation.value) {
            operation.outcome = Outcome::Info;
            inferred.undecided = Some(format!("nobody read set {} after its last change; {AUDIT_HINT}", operation.key));
        }
    }
}
