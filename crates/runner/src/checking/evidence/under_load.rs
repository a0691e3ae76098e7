//! The rule on recovery under load: a system that served a steady load before the faults must serve
//! it again within `recovery.timeout` of a heal. The probes at the end cannot show that, because a
//! system that retries keep overloaded works again once the load has stopped.
//!
//! This file chooses the requests to compare, and [`service`] compares them.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use base::{NodeId, Time};
use history::event::EventPair;
use history::{ErrorKind, Operation, Phase};
use measure::Span;
use measure::recovery::HOLD;
use report::{Finding, FindingKind};
use workload::{LoadShape, Profile, Shape};

use self::service::{Baseline, RequestOutcome, RequestSample, Shortfall};
use super::EvidenceSource;
use crate::checking::operation_tally::{FaultPeriod, OperationKind, step_label};
use crate::plan::RunPlan;
use crate::run_folder::error_response::ErrorResponse;

mod service;

/// How much of the time before the first fault shows the usual service.
const BASELINE_LENGTH: Duration = Duration::from_secs(10);

/// Requests that must recover by themselves, so that the others cannot hide their failures.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum RequestGroup {
    All,
    Kind(OperationKind),
    Node(NodeId),
}

type GroupSamples = BTreeMap<RequestGroup, Vec<RequestSample>>;

pub(super) fn finding(run: &EvidenceSource<'_>) -> Option<Finding> {
    let faults = FaultPeriod::from_faults(run.faults)?;
    let periods = periods_after_heals(run);
    let has_lost_nodes = NodeId::all(run.plan.system.nodes()).any(|node| run.exemption(node).is_some());
    if periods.is_empty() || has_lost_nodes || run.disk_was_full() {
        return None;
    }
    let baselines = baselines(run, faults.start)?;
    periods.into_iter().find_map(|period| {
        let deadline = period.start + run.plan.checks.recovery.timeout;
        let groups = samples(run, |operation| period.contains(operation.due));
        let shortfall = |group: &RequestGroup| baselines.get(group)?.shortfall(&groups[group], deadline);
        let mut nodes = groups.keys().filter(|group| matches!(group, RequestGroup::Node(_)));
        if !run.plan.checks.recovery.every_node && nodes.any(|node| shortfall(node).is_none()) {
            return None;
        }
        groups.keys().find_map(|group| describe(run, *group, shortfall(group)?, period))
    })
}

/// The periods of load without a fault that are long enough to judge.
fn periods_after_heals(run: &EvidenceSource<'_>) -> Vec<Span> {
    let faults = || run.faults.iter().filter(|fault| fault.has_begun());
    let periods = faults().map(|fault| {
        let next = faults().filter(|other| other.end_ns > fault.end_ns).map(|other| Time(other.start_ns)).min();
        // The next fault also hits the requests that are under way.
        let end = next.map_or(run.span.end, |next| earlier(next, run.plan.load.client.timeout).min(run.span.end));
        Span { start: Time(fault.end_ns), end }
    });
    periods.filter(|period| period.start + run.plan.checks.recovery.timeout + HOLD <= period.end).collect()
}

/// `None` unless the system has kept up with the full load before the first fault.
fn baselines(run: &EvidenceSource<'_>, first_fault: Time) -> Option<BTreeMap<RequestGroup, Baseline>> {
    let rise = end_of_rise(run.plan)?;
    let full_load = if rise.is_zero() { Time::ZERO } else { run.span.start + rise };
    let start = full_load.max(earlier(first_fault, BASELINE_LENGTH));
    // An unknown outcome has no end. It counts if a later request has ended before the fault.
    let last_sent = run.history.iter().filter(|it| it.done < first_fault).map(|it| it.sent).max()?;
    let has_ended = |it: &Operation| it.done < first_fault || (it.done == Time::MAX && it.sent <= last_sent);
    let groups = samples(run, |operation| operation.due >= start && has_ended(operation));
    // Quick requests would hide the growing queue of the slow ones.
    if groups.values().any(|samples| service::is_falling_behind(samples)) {
        return None;
    }
    let baselines = groups.iter().filter_map(|(group, samples)| Some((*group, Baseline::from_samples(samples)?)));
    Some(BTreeMap::from_iter(baselines)).filter(|baselines| baselines.contains_key(&RequestGroup::All))
}

/// The time of the load phase from which the load never rises again, if that is known.
fn end_of_rise(plan: &RunPlan) -> Option<Duration> {
    let driver = plan.system.driver_properties();
    if !plan.schedule.admin.is_empty() || driver.runs_jobs || driver.has_script {
        return None;
    }
    let mut end = end_of_profile_rise(&plan.load.profile, &plan.load.shape)?;
    for load in plan.load.generator.sessions().map_or(&[][..], |sessions| sessions.loads()) {
        if !load.after.is_empty() {
            return None;
        }
        end = end.max(load.start + end_of_profile_rise(&load.profile, &load.shape)?);
    }
    Some(end)
}

fn end_of_profile_rise(profile: &Profile, shape: &LoadShape) -> Option<Duration> {
    let Profile::Open(arrivals) = profile else {
        let last_rise = shape.stages.windows(2).rposition(|pair| pair[0].users < pair[1].users);
        return Some(shape.stages.iter().take(last_rise.map_or(1, |at| at + 2)).map(|stage| stage.over).sum());
    };
    match &arrivals.shape {
        Shape::Ramp { from, to, over } if from < to => Some(*over),
        Shape::Constant { .. } | Shape::Ramp { .. } => Some(Duration::ZERO),
        Shape::Steps(steps) => {
            let last_rise = steps.windows(2).rposition(|pair| pair[0].rate < pair[1].rate);
            Some(steps.iter().take(last_rise.map_or(0, |at| at + 1)).map(|step| step.lasts).sum())
        }
        Shape::Sine { .. } | Shape::Listed(_) => None,
    }
}

fn samples(run: &EvidenceSource<'_>, is_wanted: impl Fn(&Operation) -> bool) -> GroupSamples {
    let has_steps = !run.plan.load.generator.steps().is_empty();
    let all = run.history.iter().chain(run.history.never_sent.iter());
    let server_errors = LazyCell::new(|| server_errors(run).unwrap_or_default());
    let is_rejected = |it: &Operation| has_steps && !server_errors.contains(&(it.sent, it.process.0));
    let mut groups = GroupSamples::new();
    for operation in all.filter(|operation| operation.phase != Phase::Final && is_wanted(operation)) {
        let sample = RequestSample {
            due: operation.due,
            latency: operation.done.since(operation.due),
            outcome: outcome(&operation, is_rejected),
        };
        let kind = RequestGroup::Kind(OperationKind::from_request(&operation.request, has_steps));
        let node = (!operation.was_never_sent()).then_some(RequestGroup::Node(operation.node));
        for group in [RequestGroup::All, kind].into_iter().chain(node) {
            groups.entry(group).or_default().push(sample);
        }
    }
    groups.values_mut().for_each(|samples| samples.sort_by_key(|sample| sample.due));
    groups
}

fn outcome(operation: &Operation, is_rejected: impl Fn(&Operation) -> bool) -> RequestOutcome {
    match operation.completion.error {
        _ if operation.completion.is_answer() => RequestOutcome::Answered,
        ErrorKind::Timeout | ErrorKind::NeverSent | ErrorKind::Abandoned => RequestOutcome::TimedOut,
        ErrorKind::Other if is_rejected(operation) => RequestOutcome::Rejected,
        _ => RequestOutcome::Failed,
    }
}

/// The time and the process of each step that got a status from 500 on.
fn server_errors(run: &EvidenceSource<'_>) -> Option<BTreeSet<(Time, u32)>> {
    let server_error = |step: EventPair<'_>| {
        let status = ErrorResponse::from_event(&step.complete?)?.status;
        (status >= 500).then_some((Time(step.invoke.time()?), step.invoke.process()?))
    };
    Some((run.events)()?.operations().ok()?.iter().filter_map(server_error).collect())
}

fn describe(run: &EvidenceSource<'_>, group: RequestGroup, shortfall: Shortfall, period: Span) -> Option<Finding> {
    let requests = match group {
        RequestGroup::All => "requests".into(),
        RequestGroup::Node(node) => format!("requests to {node}"),
        RequestGroup::Kind(OperationKind::Function(function)) => format!("`{function}` requests"),
        RequestGroup::Kind(OperationKind::Step(at)) => {
            format!("`{}` requests", run.plan.load.generator.steps().get(at)?.step)
        }
    };
    let (is_certain, what) = match shortfall {
        Shortfall::Failures { failed, of, are_timeouts } => {
            (!(are_timeouts && backlog_may_shrink(run, period)), format!("{failed} of {of} {requests} still failed"))
        }
        Shortfall::GrowingBacklog => (true, format!("the backlog of {requests} still grew")),
        // An open loop gets all its answers. A closed one sends less, which may hide an overload.
        Shortfall::Slow if matches!(run.plan.load.profile, Profile::Open(_)) => return None,
        Shortfall::Slow => (false, format!("{requests} still took over ten times as long")),
    };
    let healed = period.start.seconds();
    let deadline = (period.start + run.plan.checks.recovery.timeout).seconds();
    let detail = format!("under the load that it served before the faults, {what} after {deadline:.1} s");
    let hint = format!(
        "the fault was healed at {healed:.1} s. Retries, or work for clients that have given up, can keep a system \
         overloaded until the load stops. If it only needs longer, raise `recovery.timeout` and `phases.load`."
    );
    let finding = match group {
        _ if !is_certain => Finding::new(FindingKind::LoadEndsInFailures),
        RequestGroup::Kind(OperationKind::Step(at)) => {
            Finding::new(FindingKind::NoRecovery).with("step", step_label(run.plan.load.generator.steps().get(at)?))
        }
        _ => Finding::new(FindingKind::NoRecovery),
    };
    Some(finding.with_time(deadline).with_detail(detail).with_evidence([hint]))
}

/// Timeouts hide the length of a queue. Faults leave at most as much work as they have lasted, so the
/// queue has grown if the system needed longer than that to work again after the load.
fn backlog_may_shrink(run: &EvidenceSource<'_>, period: Span) -> bool {
    let outage: Duration = run.faults.iter().map(|fault| Time(fault.end_ns).since(Time(fault.start_ns))).sum();
    let end = if period.end == run.span.end { run.end } else { None };
    // The run waits so long however short the queue is.
    let usual_wait = run.plan.load.client.timeout + run.plan.phases.settle;
    end.is_none_or(|end| Time(end.ended_ns).since(run.span.end) < usual_wait + outage)
}

fn earlier(time: Time, by: Duration) -> Time {
    Time(time.nanos().saturating_sub(by.as_nanos() as u64))
}
