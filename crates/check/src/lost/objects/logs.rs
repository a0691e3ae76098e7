//! What logs have lost: acknowledged records, and committed offsets.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

use history::Outcome;
use history::event::{EventPair, Events, Value};

use super::{Keyed, Loss, is_final, is_final_read, is_ok, lost_values, node, steps, with_function};

/// As [`losses`](crate::losses), for logs that drop their oldest records. What lies before the first record
/// of the final polls is not lost.
pub fn losses_with_retention(events: &Events) -> Option<Vec<Loss>> {
    let operations = Vec::from_iter(events.operations().ok()?.iter());
    if operations.iter().any(is_final_read) { losses(&operations, true) } else { None }
}

/// What the final polls of one log have returned on one node.
#[derive(Default)]
struct FinalPolls {
    /// The offset of each value.
    offsets: BTreeMap<i64, i64>,
    /// Whether the last poll was answered, with no record.
    has_run_dry: bool,
}

/// An acknowledged record.
struct SentRecord<'o, 'e> {
    value: i64,
    offset: Option<i64>,
    send: &'o EventPair<'e>,
}

/// A record is lost if a node's final polls have gone past it, or if none has returned it and they have run dry.
pub(super) fn losses(operations: &[EventPair<'_>], has_retention: bool) -> Option<Vec<Loss>> {
    let final_polls = final_polls(operations);
    let mut losses = Vec::new();
    let mut is_known = true;
    for (log, records) in sent_records(operations, &final_polls) {
        let nodes = Vec::from_iter(final_polls.get(&log)?.values());
        let sends = LazyCell::new(|| BTreeMap::from_iter(records.iter().map(|record| (record.value, record.send))));
        let ranges = Vec::from_iter(nodes.iter().filter_map(|node| Some((node, node.first()?, node.last()?))));
        let is_in_head = |record: &SentRecord<'_, '_>, (value, offset): (i64, i64)| match record.offset {
            Some(own) => own < offset,
            None => sends.get(&value).is_none_or(|first| record.send.invoked < first.completed),
        };
        let mut lost = BTreeSet::new();
        for record in &records {
            let may_be_dropped = |first| has_retention && is_in_head(record, first);
            let is_skipped = ranges.iter().any(|&(node, first, last)| {
                let is_passed = record.offset.is_some_and(|offset| offset < last);
                is_passed && !node.offsets.contains_key(&record.value) && !may_be_dropped(first)
            });
            let is_missing = nodes.iter().all(|node| !node.offsets.contains_key(&record.value))
                && !ranges.iter().any(|&(_, first, _)| may_be_dropped(first));
            // A retention may have emptied the log.
            let is_read = nodes.iter().any(|node| node.has_run_dry) && !(has_retention && ranges.is_empty());
            if is_skipped || (is_missing && is_read) {
                lost.insert(record.value);
            } else if is_missing {
                is_known = false;
            }
        }
        if !lost.is_empty() {
            let is_torn = |value: &i64| {
                let send = sends[value];
                send.function() == "txn" && steps(send.invoke.value(), "send").any(|it| is_polled(&final_polls, it))
            };
            let tear = if lost.iter().any(is_torn) { ", which have another part of a torn transaction" } else { "" };
            losses.push(lost_values(&format!("log {log}"), &lost, &format!("missing from the final polls{tear}")));
        }
    }
    (is_known || !losses.is_empty()).then_some(losses)
}

impl FinalPolls {
    /// The value and the offset of the first record.
    fn first(&self) -> Option<(i64, i64)> {
        self.offsets.iter().map(|(value, offset)| (*value, *offset)).min_by_key(|(_, offset)| *offset)
    }

    /// The offset of the last.
    fn last(&self) -> Option<i64> {
        self.offsets.values().max().copied()
    }
}

/// A transaction with an unknown outcome counts too, if the final polls have a part of it.
fn sent_records<'o, 'e>(
    operations: &'o [EventPair<'e>],
    final_polls: &Keyed<BTreeMap<String, FinalPolls>>,
) -> Keyed<Vec<SentRecord<'o, 'e>>> {
    let has_committed = |operation: &&EventPair<'_>| match (operation.function(), operation.outcome) {
        ("send" | "txn", Outcome::Ok) => true,
        ("txn", Outcome::Info) => steps(operation.invoke.value(), "send").any(|it| is_polled(final_polls, it)),
        _ => false,
    };
    let mut logs: Keyed<Vec<SentRecord<'_, '_>>> = Keyed::new();
    for send in operations.iter().filter(has_committed) {
        let mut answers = steps(send.value(), "send");
        for (log, value) in steps(send.invoke.value(), "send") {
            let offset = answers.next().and_then(|(_, record)| record.items().next()?.integer());
            logs.entry(log).or_default().extend(value.integer().map(|value| SentRecord { value, offset, send }));
        }
    }
    logs
}

fn is_polled(final_polls: &Keyed<BTreeMap<String, FinalPolls>>, (log, value): (i64, Value<'_>)) -> bool {
    let mut nodes = final_polls.get(&log).into_iter().flat_map(BTreeMap::values);
    nodes.any(|node| value.integer().is_some_and(|value| node.offsets.contains_key(&value)))
}

/// By log and node.
fn final_polls(operations: &[EventPair<'_>]) -> Keyed<BTreeMap<String, FinalPolls>> {
    let mut logs: Keyed<BTreeMap<String, FinalPolls>> = Keyed::new();
    for poll in with_function(operations, "poll").filter(|poll| is_final(poll)) {
        let answered: Keyed<Value<'_>> = if is_ok(poll) { polled_logs(poll.value()).collect() } else { Keyed::new() };
        for (log, _) in polled_logs(poll.invoke.value()) {
            let polls = logs.entry(log).or_default().entry(node(poll)).or_default();
            let records = Vec::from_iter(answered.get(&log).into_iter().flat_map(|records| records.items()));
            polls.has_run_dry = is_ok(poll) && records.is_empty();
            let pairs = records.into_iter().filter_map(Value::tuple);
            polls.offsets.extend(pairs.filter_map(|[offset, value]| Some((value.integer()?, offset.integer()?))));
        }
    }
    logs
}

/// The map in `[["poll", {log: ...}]]`.
fn polled_logs(poll: Value<'_>) -> impl Iterator<Item = (i64, Value<'_>)> {
    let logs = poll.items().filter_map(|step| step.items().nth(1)).flat_map(Value::pairs);
    logs.filter_map(|(log, value)| Some((log.integer()?, value)))
}

/// The commits of one log that a consumer may be given.
#[derive(Default)]
struct Commits {
    /// The offset of each that no acknowledged one has replaced, and the rank of its completion.
    current: Vec<(i64, u32)>,
    /// The lowest offset of those that may take effect at any time.
    lowest_unknown: Option<i64>,
    is_acknowledged: bool,
}

impl Commits {
    fn lowest(&self) -> Option<i64> {
        if !self.is_acknowledged {
            return None;
        }
        self.current.iter().map(|(offset, _)| *offset).chain(self.lowest_unknown).min()
    }
}

/// A note, if consumers were sent back behind an acknowledged commit. The rules of logs allow that.
pub fn forgotten_commits(events: &Events) -> Option<String> {
    let operations = Vec::from_iter(events.operations().ok()?.iter());
    let commits = with_function(&operations, "commit").filter(|commit| commit.outcome != Outcome::Fail);
    let assigns = Vec::from_iter(with_function(&operations, "assign").filter(|assign| is_ok(assign)));
    let relevant = commits.chain(assigns.iter().copied());
    let mut moments = Vec::from_iter(relevant.flat_map(|it| [(it.invoked, it), (it.completed, it)]));
    moments.sort_by_key(|(rank, _)| *rank);

    let mut logs: Keyed<Commits> = Keyed::new();
    // For each `assign` that is under way, by its invocation: the lowest offset of each log that it may return.
    let mut open: BTreeMap<u32, Keyed<i64>> = BTreeMap::new();
    let mut forgotten = Vec::new();
    for (rank, operation) in moments {
        match (operation.function(), rank == operation.invoked) {
            ("commit", true) => {
                for (log, offset) in offsets(operation.invoke.value()) {
                    let commits = logs.entry(log).or_default();
                    if is_ok(operation) {
                        commits.current.push((offset, operation.completed));
                    } else {
                        commits.lowest_unknown = Some(commits.lowest_unknown.map_or(offset, |it| it.min(offset)));
                    }
                    open.values_mut().filter_map(|it| it.get_mut(&log)).for_each(|it| *it = offset.min(*it));
                }
            }
            ("commit", false) if !is_ok(operation) => {}
            ("commit", false) => {
                for (log, _) in offsets(operation.invoke.value()) {
                    let commits = logs.entry(log).or_default();
                    commits.current.retain(|(_, completed)| *completed > operation.invoked);
                    commits.is_acknowledged = true;
                }
            }
            (_, true) => {
                let asked = operation.invoke.value().items().filter_map(Value::integer);
                open.insert(rank, asked.filter_map(|log| Some((log, logs.get(&log)?.lowest()?))).collect());
            }
            (_, false) => {
                let found = Keyed::from_iter(offsets(operation.value()));
                let lowest = open.remove(&operation.invoked).unwrap_or_default().into_iter();
                let mut pairs = lowest.map(|(log, lowest)| (log, lowest, found.get(&log).copied().unwrap_or(0)));
                // Some systems keep the last offset that was processed, some the next.
                forgotten.extend(pairs.find(|(_, lowest, found)| found.saturating_add(1) < *lowest));
            }
        }
    }
    let (log, committed, found) = forgotten.first()?;
    Some(format!(
        "committed offsets: {} of {} times, a restarted consumer got a lower offset than was committed, and would read \
         those records again; the first was {found} instead of {committed} in log {log}",
        forgotten.len(),
        assigns.len()
    ))
}

/// The pairs of `{log: offset}`.
fn offsets(map: Value<'_>) -> impl Iterator<Item = (i64, i64)> {
    map.pairs().filter_map(|(log, offset)| Some((log.integer()?, offset.integer()?)))
}
