//! Checks watches in a history that has revisions. `O(n log n)` over all events.
//!
//! Acknowledged writes and received events together show a key's changes, by revision. A watch must
//! return all of those from its start revision to its last event. Each change needs a write of its
//! own, and revisions respect real time.
//!
//! | action | `argument` | `result` | list |
//! | --- | --- | --- | --- |
//! | `Transact`, a write | the value | the revision | |
//! | `Remove`, a delete | `NOTHING` | the revision | |
//! | `Watch` | the start revision | the compacted revision, if any | pairs of revision and value |

use std::collections::{BTreeMap, VecDeque};

use history::object::{Call, NOTHING, ObjectAction, Objects};
use history::verdicts::{AnomalyType, Options};

use crate::object::{Exactness, Findings, KeyHistory, Object, each_key};

#[cfg(test)]
mod tests;

/// Watchers of a key whose changes have revisions.
pub const WATCH_BY_REVISION: Object = Object {
    name: "watch",
    summary: "a watch returns every change from its start revision on, once and in order",
    exactness: Exactness::Exact,
    decide: |history: &Objects, options: &Options| each_key(history, options, &check_key),
};

/// What happened to a key at one revision.
#[derive(Clone, Copy)]
struct Change {
    /// `NOTHING` for a delete.
    value: i64,
    /// The write that was acknowledged with this revision.
    write: Option<usize>,
    /// Of the operations that show the change, the one that completed first.
    shown_by: usize,
}

/// By revision.
type Changes = BTreeMap<i64, Change>;

struct Contradiction {
    kind: AnomalyType,
    because: String,
    witness: Vec<usize>,
}

fn check_key(part: KeyHistory<'_>) -> Findings {
    let mut findings = Findings::default();
    if let Err(Contradiction { kind, because, witness }) = check_rules(part) {
        findings.add(kind, part.location(), because, witness);
    }
    findings
}

fn check_rules(part: KeyHistory<'_>) -> Result<(), Contradiction> {
    check_order(part)?;
    let changes = changes(part)?;
    check_gaps(part, &changes)?;
    check_writes(part, &changes)
}

/// The revision and the value of each event that a watch received.
fn events<'a>(history: &'a Objects, watch: &Call) -> impl Iterator<Item = (i64, i64)> + use<'a> {
    history.list(watch).chunks_exact(2).map(|event| (event[0], event[1]))
}

fn writes(part: KeyHistory<'_>) -> impl Iterator<Item = (usize, &Call)> {
    part.happened().filter(|(_, call)| call.action != ObjectAction::Watch)
}

fn describe(value: i64) -> String {
    if value == NOTHING { "a delete".into() } else { format!("the write of {value}") }
}

/// Within a watch, revisions grow from the start revision on.
fn check_order(part: KeyHistory<'_>) -> Result<(), Contradiction> {
    for (index, watch) in part.succeeded(ObjectAction::Watch) {
        let start = watch.argument;
        let mut received: Vec<i64> = Vec::new();
        for (revision, _) in events(part.history, watch) {
            let found = |kind, because| Err(Contradiction { kind, because, witness: vec![index] });
            if revision < start {
                let because = format!("a watch from revision {start} received the earlier revision {revision}");
                return found(AnomalyType::OutOfOrder, because);
            }
            if received.binary_search(&revision).is_ok() {
                let because = format!("a watch received revision {revision} twice");
                return found(AnomalyType::DuplicateNotification, because);
            }
            if let Some(later) = received.last().filter(|last| **last > revision) {
                return found(AnomalyType::OutOfOrder, format!("a watch received revision {revision} after {later}"));
            }
            received.push(revision);
        }
    }
    Ok(())
}

/// Collects the changes. All operations must agree on what a revision is.
fn changes(part: KeyHistory<'_>) -> Result<Changes, Contradiction> {
    let calls = &part.history.calls;
    let acknowledged = writes(part)
        .filter(|(_, write)| write.is_ok())
        .map(|(index, write)| (write.result, Change { value: write.argument, write: Some(index), shown_by: index }));
    let received = part.succeeded(ObjectAction::Watch).flat_map(|(shown_by, watch)| {
        events(part.history, watch).map(move |(revision, value)| (revision, Change { value, write: None, shown_by }))
    });
    let mut changes = Changes::new();
    for (revision, change) in acknowledged.chain(received) {
        let known = changes.entry(revision).or_insert(change);
        let is_second_write = change.write.is_some() && change.write != known.write;
        if known.value != change.value || is_second_write {
            return Err(Contradiction {
                kind: AnomalyType::DifferentOrder,
                because: format!(
                    "revision {revision} is {}, and also {}",
                    describe(known.value),
                    describe(change.value)
                ),
                witness: vec![known.shown_by, change.shown_by],
            });
        }
        if calls[change.shown_by].completed < calls[known.shown_by].completed {
            known.shown_by = change.shown_by;
        }
    }
    Ok(changes)
}

fn check_gaps(part: KeyHistory<'_>, changes: &Changes) -> Result<(), Contradiction> {
    for (index, watch) in part.succeeded(ObjectAction::Watch) {
        let start = watch.argument;
        for ((received, _), (&expected, change)) in events(part.history, watch).zip(changes.range(start..)) {
            if received != expected {
                return Err(Contradiction {
                    kind: AnomalyType::MissedNotification,
                    because: format!(
                        "a watch from revision {start} received revision {received}, but not {} at revision {expected}",
                        describe(change.value)
                    ),
                    witness: vec![change.write.unwrap_or(change.shown_by), index],
                });
            }
        }
    }
    Ok(())
}

/// Each change has its own write, which began before that change or any later one was shown.
///
/// That deadline grows with the revision. So among writes of one value with unknown outcomes, such
/// as deletes, it is best to use the earliest first.
fn check_writes(part: KeyHistory<'_>, changes: &Changes) -> Result<(), Contradiction> {
    let calls = &part.history.calls;
    let mut in_doubt: BTreeMap<i64, VecDeque<usize>> = BTreeMap::new();
    for (index, write) in writes(part).filter(|(_, write)| !write.is_ok()) {
        in_doubt.entry(write.argument).or_default().push_back(index);
    }
    // The write that began last so far, and its revision.
    let mut latest: Option<(usize, i64)> = None;
    for (&revision, change) in changes {
        let write = change.write.or_else(|| in_doubt.get_mut(&change.value)?.pop_front());
        let write = write.ok_or_else(|| unwritten(changes, revision))?;
        let shown_at = calls[change.shown_by].completed;
        if shown_at < calls[write].invoked {
            return Err(Contradiction {
                kind: AnomalyType::ValueFromTheFuture,
                because: format!("revision {revision} was received before {} began", describe(change.value)),
                witness: vec![change.shown_by, write],
            });
        }
        let (late_write, lower) = *latest.get_or_insert((write, revision));
        if shown_at < calls[late_write].invoked {
            return Err(Contradiction {
                kind: AnomalyType::OutOfOrder,
                because: format!("revision {revision} existed before the write that got revision {lower} began"),
                witness: vec![write, change.shown_by, late_write, changes[&lower].shown_by],
            });
        }
        if calls[write].invoked > calls[late_write].invoked {
            latest = Some((write, revision));
        }
    }
    Ok(())
}

/// Explains a change for which no write is left.
fn unwritten(changes: &Changes, revision: i64) -> Contradiction {
    let Change { value, shown_by, .. } = changes[&revision];
    match changes.iter().find(|(other, change)| **other != revision && change.value == value) {
        Some((other, change)) if value != NOTHING => Contradiction {
            kind: AnomalyType::DuplicateNotification,
            because: format!("one write of {value} has both revision {other} and revision {revision}"),
            witness: vec![change.shown_by, shown_by],
        },
        _ => Contradiction {
            kind: AnomalyType::PhantomValue,
            because: format!("revision {revision} is {}, which nobody made", describe(value)),
            witness: vec![shown_by],
        },
    }
}
