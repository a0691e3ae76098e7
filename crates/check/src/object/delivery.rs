//! Checks queues that may deliver twice: every acknowledged value comes out, and no unknown one.

use std::collections::BTreeMap;

use crate::report::words::client;
use history::Outcome;
use history::object::{NOTHING, ObjectAction};
use history::verdicts::{AnomalyLocation, AnomalyType, Options};

use super::{Exactness, Findings, KeyHistory, Object, each_key};

/// A queue that may deliver a value more than once, in the order of each producer.
pub const AT_LEAST_ONCE_QUEUE: Object = Object {
    name: "at-least-once-queue",
    summary: "every acknowledged value is delivered at least once, nothing else is, and first deliveries keep each producer's order",
    exactness: Exactness::Conditions,
    decide: |history, options: &Options| each_key(history, options, &|part| check_key(part, true)),
};

/// Jepsen's `total-queue`: after a final drain, every enqueued value has been dequeued.
pub const TOTAL_QUEUE: Object = Object {
    name: "total-queue",
    summary: "every acknowledged value is dequeued, and no value that nobody tried to enqueue (Jepsen's total-queue)",
    exactness: Exactness::Conditions,
    decide: |history, options: &Options| each_key(history, options, &|part| check_key(part, false)),
};

#[derive(Default)]
struct ValueOperations {
    /// The acknowledged enqueue, or else one that may have happened, or else one that failed.
    enqueues: Vec<usize>,
    deliveries: Vec<usize>,
}

fn check_key(part: KeyHistory<'_>, in_order: bool) -> Findings {
    let history = part.history;
    let mut findings = Findings::default();
    let values = gather(part);
    let acknowledged = |value: &ValueOperations| value.enqueues.iter().any(|&i| history.calls[i].is_ok());
    let lost = values.values().filter(|value| acknowledged(value) && value.deliveries.is_empty()).count();
    // Each dequeue with unknown outcome may have taken one value.
    let mut explained = lost <= count(part, ObjectAction::Dequeue, Outcome::Info);
    let drains =
        || part.indices.iter().map(|&i| i as usize).filter(|&i| history.calls[i].action == ObjectAction::Drain);
    let last_drain = drains().rfind(|&i| history.calls[i].is_ok());
    if !explained && last_drain.is_none() && drains().next().is_some() {
        findings.undecided("no drain succeeded: what never came out may still be in the queue".into());
        explained = true;
    } else if !explained && count(part, ObjectAction::Drain, Outcome::Info) > 0 {
        findings.undecided("a drain has an unknown outcome: it may have taken what never came out".into());
        explained = true;
    }
    for (value, ValueOperations { enqueues, deliveries }) in &values {
        let acknowledged = enqueues.iter().find(|&&i| history.calls[i].is_ok());
        let attempted = enqueues.iter().any(|&i| history.calls[i].may_have_happened());
        match (acknowledged, deliveries.first()) {
            (Some(_), None) if explained => {}
            (Some(&enqueue), None) => {
                let because = format!("{value} was acknowledged, but never came out");
                findings.add(AnomalyType::LostValue, part.location(), because, [enqueue].into_iter().chain(last_drain));
            }
            (None, Some(&delivery)) if !attempted => {
                let because = format!("{value} came out, but nobody put it there");
                findings.add(
                    AnomalyType::PhantomValue,
                    part.location(),
                    because,
                    enqueues.iter().copied().take(1).chain([delivery]),
                );
            }
            _ => {}
        }
    }
    if in_order {
        check_producer_order(part, &values, &mut findings);
    }
    findings
}

fn count(part: KeyHistory<'_>, action: ObjectAction, outcome: Outcome) -> usize {
    let calls = part.indices.iter().map(|&i| &part.history.calls[i as usize]);
    calls.filter(|call| call.action == action && call.outcome == outcome).count()
}

fn gather(part: KeyHistory<'_>) -> BTreeMap<i64, ValueOperations> {
    let history = part.history;
    let mut values: BTreeMap<i64, ValueOperations> = BTreeMap::new();
    for i in part.indices.iter().map(|&i| i as usize) {
        let call = &history.calls[i];
        match call.action {
            ObjectAction::Enqueue => values.entry(call.argument).or_default().enqueues.push(i),
            ObjectAction::Dequeue if call.is_ok() && call.result != NOTHING => {
                values.entry(call.result).or_default().deliveries.push(i);
            }
            ObjectAction::Drain => {
                for &value in history.list(call) {
                    values.entry(value).or_default().deliveries.push(i);
                }
            }
            _ => {}
        }
    }
    values
}

/// Checks each producer's order: no delivery of a value may end before every delivery of the
/// producer's previous value begins.
fn check_producer_order(part: KeyHistory<'_>, values: &BTreeMap<i64, ValueOperations>, findings: &mut Findings) {
    let calls = &part.history.calls;
    let mut producers: BTreeMap<u32, Vec<ProducedValue>> = BTreeMap::new();
    for ValueOperations { enqueues, deliveries } in values.values() {
        let &[enqueue] = enqueues.as_slice() else { continue };
        let begun = deliveries.iter().copied().min_by_key(|&i| calls[i].invoked);
        let ended = deliveries.iter().copied().min_by_key(|&i| calls[i].completed);
        if let (Some(begun), Some(ended), true) = (begun, ended, calls[enqueue].is_ok()) {
            producers.entry(calls[enqueue].process).or_default().push(ProducedValue { enqueue, begun, ended });
        }
    }
    for (producer, mut sent) in producers {
        sent.sort_unstable_by_key(|sent| calls[sent.enqueue].invoked);
        let mut latest: Option<ProducedValue> = None;
        for next in sent {
            if let Some(late) = latest.filter(|late| calls[next.ended].completed < calls[late.begun].invoked) {
                let producer = client(&part.history.labels, producer);
                let because = format!("{producer} sent these in one order, and they were first delivered in the other");
                let location = AnomalyLocation::Other(match part.location() {
                    AnomalyLocation::WholeHistory => format!("producer {producer}"),
                    key => format!("{key}, producer {producer}"),
                });
                findings.add(
                    AnomalyType::Reordered,
                    location,
                    because,
                    [late.enqueue, late.begun, next.enqueue, next.ended],
                );
                break;
            }
            if latest.is_none_or(|late| calls[late.begun].invoked < calls[next.begun].invoked) {
                latest = Some(next);
            }
        }
    }
}

/// A produced value: its enqueue, its first delivery to begin, and its first to end.
#[derive(Clone, Copy)]
struct ProducedValue {
    enqueue: usize,
    begun: usize,
    ended: usize,
}
