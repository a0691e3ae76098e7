//! Checks that polls return only committed records. So no transaction polls an aborted send (G1a) or
//! one of its own, and "was polled by" has no cycle (G1c), also together with real time.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use history::verdicts::{AnomalyLocation, AnomalyType};

use super::{Findings, Logs, POLL, Record, SEND, records};

pub(super) fn check_polls(logs: &Logs<'_>, findings: &mut Findings) {
    let history = logs.history;
    // By operation: the committed operations that polled its sends.
    let mut readers: Vec<Vec<usize>> = vec![Vec::new(); history.len()];
    let mut reported = BTreeSet::new();
    let sends = LazyCell::new(|| only_sends(logs));
    for (call, operation) in history.calls.iter().enumerate() {
        let own_sends: BTreeSet<(i64, i64)> = records(history, call, SEND).map(|send| (send.log, send.value)).collect();
        for Record { log, offset, value, .. } in records(history, call, POLL) {
            let (kind, why, send) = match logs.senders.get(&(log, value)) {
                _ if own_sends.contains(&(log, value)) => {
                    (AnomalyType::PrecommittedRead, "its transaction had not yet committed", call)
                }
                Some(senders) if senders.possible == 1 && logs.is_committed(call) => {
                    readers[senders.call].push(call);
                    continue;
                }
                Some(senders) if senders.possible == 0 && operation.is_ok() => {
                    (AnomalyType::AbortedRead, "its send failed", senders.call)
                }
                None if operation.is_ok() => {
                    if reported.insert((log, value)) {
                        report_phantom(logs, Record { call, log, offset, value }, &sends, findings);
                    }
                    continue;
                }
                _ => continue,
            };
            if reported.insert((log, value)) {
                let mut because = format!("{value} was polled from log {log}, but {why}");
                if kind == AnomalyType::AbortedRead {
                    because += &describe_tear(logs, send).unwrap_or_default();
                }
                logs.report(findings, kind, log, because, &[send, call]);
            }
        }
    }
    check_flow(logs, &readers, findings);
}

/// By value: the log and the operation of its send. `None` if it was sent to several logs, as Jepsen's values are.
type OnlySends = BTreeMap<i64, Option<(i64, usize)>>;

fn only_sends(logs: &Logs<'_>) -> OnlySends {
    let mut sends = OnlySends::new();
    for (&(log, value), senders) in &logs.senders {
        sends.entry(value).and_modify(|only| *only = None).or_insert(Some((log, senders.call)));
    }
    sends
}

/// Reports a record that nobody has sent to its log. A client that reuses its buffers may have meant another one.
fn report_phantom(logs: &Logs<'_>, poll: Record, sends: &OnlySends, findings: &mut Findings) {
    let Record { call, log, value, .. } = poll;
    let (why, send) = match sends.get(&value).copied().flatten() {
        Some((other, send)) if logs.history.calls[send].is_ok() => {
            (format!("it was acknowledged for log {other}"), send)
        }
        Some((other, send)) => (format!("it was sent only to log {other}"), send),
        None => ("nobody sent it".into(), call),
    };
    let because = format!("{value} was polled from log {log}, but {why}");
    logs.report(findings, AnomalyType::PhantomValue, log, because, &[send, call]);
}

/// Names a send of a failed transaction that nobody has polled, although its log was polled after the transaction.
fn describe_tear(logs: &Logs<'_>, transaction: usize) -> Option<String> {
    let calls = &logs.history.calls;
    let is_read_past = |log: i64| {
        let last = logs.by_offset.range((log, i64::MIN)..=(log, i64::MAX)).next_back();
        let sent_at = last.and_then(|(_, record)| logs.senders.get(&(log, record.value)));
        sent_at.is_some_and(|sent| calls[sent.call].invoked > calls[transaction].completed)
    };
    let is_missing = |send: &Record| !logs.by_value.contains_key(&(send.log, send.value)) && is_read_past(send.log);
    let Record { log, value, .. } = records(logs.history, transaction, SEND).find(is_missing)?;
    Some(format!("; the transaction is torn, since it also sent {value} to log {log}, which nobody polled"))
}

/// Reports the first cycle, and the first operation that ended before one began whose send it
/// depends on. Real time is an interval order, so a cycle needs no more than one edge of it.
fn check_flow(logs: &Logs<'_>, readers: &[Vec<usize>], findings: &mut Findings) {
    let calls = &logs.history.calls;
    let mut report = |kind, because: &str, path: Vec<usize>| {
        let polls: Vec<usize> = path.iter().filter_map(|&call| logs.polled_by[call]).collect();
        findings.add(kind, AnomalyLocation::WholeHistory, because.to_string(), path.into_iter().chain(polls));
    };
    // A topological sort. `latest` is the last invoked of an operation and its dependencies.
    let mut in_degree = vec![0_usize; calls.len()];
    let mut latest: Vec<usize> = (0..calls.len()).collect();
    readers.iter().flatten().for_each(|&reader| in_degree[reader] += 1);
    let mut ready: Vec<usize> = (0..calls.len()).filter(|&call| in_degree[call] == 0).collect();
    while let Some(sender) = ready.pop() {
        for &reader in &readers[sender] {
            latest[reader] = std::cmp::max_by_key(latest[reader], latest[sender], |&call| calls[call].invoked);
            in_degree[reader] -= 1;
            ready.extend((in_degree[reader] == 0).then_some(reader));
        }
    }
    if let Some(early) = (0..calls.len()).find(|&call| calls[call].completed < calls[latest[call]].invoked) {
        let because = "a poll depends on a send that began only after it had ended";
        report(AnomalyType::ValueFromTheFuture, because, shortest_path(readers, latest[early], early));
    }
    // Every remaining operation waits for another remaining one, so a walk backwards ends in a
    // cycle.
    let remaining = (0..calls.len()).filter(|&call| in_degree[call] > 0);
    let mut senders: BTreeMap<usize, usize> =
        remaining.flat_map(|call| readers[call].iter().map(move |&it| (it, call))).collect();
    if let Some(mut call) = senders.keys().next().copied() {
        while let Some(sender) = senders.remove(&call) {
            call = sender;
        }
        let because =
            "each of these transactions polled a send of another, so one saw a record that was not yet committed";
        report(AnomalyType::PollCycle, because, shortest_path(readers, call, call));
    }
}

/// The operations on a shortest path that has at least one edge.
fn shortest_path(readers: &[Vec<usize>], from: usize, to: usize) -> Vec<usize> {
    let mut came_from = BTreeMap::new();
    let mut open = VecDeque::from([from]);
    while let Some(sender) = open.pop_front().filter(|_| !came_from.contains_key(&to)) {
        for &reader in &readers[sender] {
            came_from.entry(reader).or_insert_with(|| {
                open.push_back(reader);
                sender
            });
        }
    }
    let back = |call: &usize| came_from.get(call).copied().filter(|sender| *sender != from);
    std::iter::successors(Some(to), back).chain([from]).collect()
}
