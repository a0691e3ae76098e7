//! Chooses the requests that show a failure, and the time in which it came about.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use base::{NodeId, Time};
use history::event::EventPair;
use history::{ErrorKind, Operation, Outcome, Phase};
use measure::Objective;
use report::{AnomalyType, BlamedRequest, Finding, FindingCategory, FindingKind, Recovery, RecoveryState};

use super::requests::{NamedRequest, RequestNamer};
use super::{LabelledCall, StoredRun};
use crate::plan::step_names::{objective_name, step_label};
use crate::run_folder::calls::CLIENTS;

/// Their counterexamples have only reads.
const WRONG_AMOUNTS: [AnomalyType; 5] = [
    AnomalyType::CounterTooLow,
    AnomalyType::CounterTooHigh,
    AnomalyType::WrongSum,
    AnomalyType::WrongTotal,
    AnomalyType::NegativeBalance,
];

/// In order of sending.
pub(super) fn requests(
    run: &StoredRun,
    namer: &RequestNamer<'_>,
    finding: &Finding,
    calls: &[LabelledCall<'_>],
) -> Vec<NamedRequest> {
    if is_unready_node(finding) {
        return Vec::new();
    }
    if let Some(index) = example(run, finding) {
        return Vec::from_iter(namer.request(index));
    }
    let letters = run.request_letters();
    let mut requests = Vec::new();
    for blamed in &finding.requests {
        match blamed {
            BlamedRequest::Operation(index) => {
                let letter = letters.get(index).copied();
                requests.extend(namer.request(*index as usize).map(|request| NamedRequest { letter, ..request }));
            }
            _ => requests.extend(calls.iter().filter(|it| it.call.from == CLIENTS).map(NamedRequest::from_call)),
        }
    }
    match finding.kind {
        FindingKind::LostTasks | FindingKind::RepeatedTasks => requests.extend(last_read(namer, &requests)),
        FindingKind::Anomaly(AnomalyType::Duplicate) => requests.extend(missing_write(namer, &requests)),
        FindingKind::Anomaly(anomaly) if WRONG_AMOUNTS.contains(&anomaly) => {
            requests.extend(latest_writes(namer, &requests));
        }
        kind if kind.category() == FindingCategory::Crash => {
            // In the history, those that timed out long before are still open.
            requests.retain(|it| finding.at <= Some((it.sent + run.plan.load.client.timeout).seconds()));
        }
        _ => {}
    }
    requests.sort_by_key(|request| request.sent);
    requests
}

/// Its probe has failed, and no request of a client.
fn is_unready_node(finding: &Finding) -> bool {
    finding.kind == FindingKind::NoRecovery && finding.field("node").is_some() && finding.field("scenario").is_none()
}

/// The index of one operation that stands for many slow or failed ones.
fn example(run: &StoredRun, finding: &Finding) -> Option<usize> {
    let (objective, step_of_objective) = missed_objective(run, finding).unzip();
    let named_step = run.steps.iter().position(|name| finding.field("step") == Some(&step_label(name)));
    let step = step_of_objective.flatten().or(named_step);
    let all = run.history.iter().enumerate().filter(|(_, it)| step.is_none_or(|step| step == it.request.key as usize));
    if finding.kind == FindingKind::NoRecovery && finding.field("test").is_none() {
        return start_of_outage(all);
    }
    if finding.kind.category() == FindingCategory::Crash && finding.requests.is_empty() {
        let node = NodeId::all(run.record.nodes).find(|node| finding.field("node") == Some(&node.to_string()))?;
        return first_after_last_response(all.filter(|(_, it)| it.node == node));
    }
    let has_failed = |(_, it): &(usize, Operation)| !it.completion.is_answer();
    let mut of_load = all.filter(|(_, it)| it.phase == Phase::Load);
    let found = match finding.kind {
        FindingKind::FailedStep => of_load.find(has_failed),
        FindingKind::ObjectiveMissed => match objective? {
            Objective::Latency(quantile, _) if answered_share(run, step) >= quantile => {
                of_load.filter(|it| !has_failed(it)).max_by_key(|(_, it)| it.done.since(it.sent))
            }
            Objective::Latency(..) | Objective::ErrorShare(_) | Objective::ErrorCount(_) => of_load.find(has_failed),
            _ => None,
        },
        FindingKind::UnreadableKey => {
            let has_key = |it: &Operation| finding.field("key") == Some(&*run.history.key_name(it.request.key));
            run.history.iter().enumerate().filter(|it| has_failed(it) && has_key(&it.1)).last()
        }
        _ => None,
    };
    found.map(|(index, _)| index)
}

/// The objective that a finding is about, with the index of its step if it has one.
fn missed_objective(run: &StoredRun, finding: &Finding) -> Option<(Objective, Option<usize>)> {
    let name = finding.field("objective")?;
    if let Some(objective) = run.plan.checks.objectives.iter().find(|objective| objective.name() == name) {
        return Some((objective.clone(), None));
    }
    run.steps.iter().enumerate().find_map(|(index, step)| {
        let mut objectives = step.objectives.iter().map(crate::plan::latency_objective);
        Some((objectives.find(|objective| objective_name(objective, step) == name)?, Some(index)))
    })
}

/// Of the operations of the load, or those of one step. Higher quantiles of the latency are infinite.
fn answered_share(run: &StoredRun, step: Option<usize>) -> f64 {
    let is_counted = |it: &Operation| it.phase == Phase::Load && step.is_none_or(|at| at == it.request.key as usize);
    let counted = || run.operations().all().filter(is_counted);
    counted().filter(|it| it.completion.is_answer()).count() as f64 / counted().count() as f64
}

/// The ids of the faults with the longest recovery, if the finding is that it took too long.
pub(super) fn slow_faults(run: &StoredRun, finding: &Finding, faults: &[report::Fault]) -> Vec<u32> {
    let Some((Objective::Recovery(limit), _)) = missed_objective(run, finding) else { return Vec::new() };
    let seconds = |recovery: &Recovery| match recovery.state {
        RecoveryState::NotRecovered => run.span().end.seconds() - recovery.start,
        _ => recovery.seconds.unwrap_or_default(),
    };
    let recoveries = faults.iter().filter_map(|fault| fault.recovery.as_ref());
    let longest = recoveries.max_by(|a, b| seconds(a).total_cmp(&seconds(b)));
    // Otherwise it was the recovery from an overload.
    longest.filter(|it| seconds(it) > limit.as_secs_f64()).map(|it| it.shared_by.clone()).unwrap_or_default()
}

/// The first failed operation after which its function never succeeded again.
fn start_of_outage(operations: impl Iterator<Item = (usize, Operation)>) -> Option<usize> {
    let mut failing_since = BTreeMap::new();
    for (index, operation) in operations {
        let function = operation.request.function.name();
        if operation.completion.is_answer() {
            failing_since.remove(function);
        } else {
            failing_since.entry(function).or_insert(index);
        }
    }
    failing_since.into_values().min()
}

/// The first operation after the last sign of life of its node. An error that the node has sent is such a sign,
/// since a follower may refuse clients all the time. A broken connection shows an exit better than a timeout does.
fn first_after_last_response(operations: impl Iterator<Item = (usize, Operation)>) -> Option<usize> {
    let mut first_break = None;
    let mut first_timeout = None;
    let mut last_error = None;
    for (index, operation) in operations {
        match operation.completion.error {
            ErrorKind::Unreachable | ErrorKind::Disconnected => _ = first_break.get_or_insert(index),
            ErrorKind::Timeout | ErrorKind::Abandoned | ErrorKind::NeverSent => _ = first_timeout.get_or_insert(index),
            _ => {
                first_break = None;
                first_timeout = None;
                last_error = (!operation.completion.is_answer()).then_some(index);
            }
        }
    }
    // A client program may report any failure as an error of the system.
    first_break.or(first_timeout).or(last_error)
}

/// The last read of what the first request has written to.
fn last_read(namer: &RequestNamer<'_>, requests: &[NamedRequest]) -> Option<NamedRequest> {
    let key = &requests.first()?.key;
    let reads = namer.operations.as_ref()?.iter().filter(|it| it.function() == "read" && it.outcome == Outcome::Ok);
    reads.filter(|it| it.invoke.key().to_string() == *key).last().map(|read| namer.of_object(&read))
}

/// The two writes before the last read, if the counterexample has none.
fn latest_writes(namer: &RequestNamer<'_>, requests: &[NamedRequest]) -> Vec<NamedRequest> {
    let (Some(read), Some(operations)) = (requests.last(), &namer.operations) else { return Vec::new() };
    if requests.iter().any(|request| request.is_write) {
        return Vec::new();
    }
    let earlier = operations.iter().take_while(|it| it.invoke.time() < Some(read.done.0)).count();
    let may_change_it = |it: &EventPair<'_>| {
        ["add", "transfer"].contains(&it.function())
            && it.outcome != Outcome::Fail
            && it.invoke.key().to_string() == read.key
    };
    let latest_first = (0..earlier).rev().map(|index| operations.get(index));
    latest_first.filter(may_change_it).take(2).map(|write| namer.of_object(&write)).collect()
}

/// The write of a repeated element, if the counterexample has only its reads.
fn missing_write(namer: &RequestNamer<'_>, requests: &[NamedRequest]) -> Option<NamedRequest> {
    let read = requests.last()?;
    let mut seen = BTreeSet::new();
    let repeated = read.elements.as_ref()?.iter().find(|element| !seen.insert(*element))?;
    if requests.iter().any(|request| request.written.as_ref() == Some(repeated)) {
        return None;
    }
    let number: i64 = repeated.parse().ok()?;
    let wrote_it =
        |it: &EventPair<'_>| it.invoke.value().integer() == Some(number) && it.invoke.key().to_string() == read.key;
    namer.operations.as_ref()?.iter().find(wrote_it).map(|write| namer.of_object(&write))
}

/// A request without a recorded end may have lasted for the clients' `timeout`.
pub(super) fn span(
    finding: &Finding,
    requests: &[NamedRequest],
    on_timeline: Option<(f64, f64)>,
    timeout: Duration,
) -> Option<(Time, Time)> {
    let in_nanos = |(from, to): (f64, f64)| (Time((from * 1e9).round() as u64), Time((to * 1e9).round() as u64));
    if let Some(BlamedRequest::Test(from, to)) = finding.requests.first() {
        return Some(in_nanos((*from, *to)));
    }
    let first = requests.iter().map(|request| request.sent).min();
    let last = match requests.last() {
        Some(request) if request.is_open() => Some(request.sent + timeout),
        _ => requests.iter().map(|request| request.done).max(),
    };
    match finding.kind {
        // Nothing says when those came about.
        FindingKind::LateTasks | FindingKind::UnreadableKey => None,
        _ if is_unready_node(finding) => None,
        // The log's last lines may be older than the fault.
        FindingKind::FailedRestart | FindingKind::NodeExit if finding.at.is_none() => {
            first.map(|first| (first, Time::MAX))
        }
        FindingKind::NoRecovery => first.map(|first| (first, Time::MAX)),
        kind if kind.category() == FindingCategory::Crash => on_timeline.map(|(_, end)| in_nanos((end, end))),
        _ => first.zip(last).or(on_timeline.map(in_nanos)),
    }
}
