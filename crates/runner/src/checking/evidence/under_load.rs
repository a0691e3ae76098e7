//! The rule on recovery under load: a system that served a steady load before the faults must serve
//! it again within `recovery.timeout` of a heal. The probes at the end cannot show that, because a
//! system that retries keep overloaded works again once the load has stopped.
//!
//! This file chooses the periods to compare, [`samples`] collects their requests, and [`service`] compares them.

use std::collections::BTreeMap;
use std::time::Duration;

use base::{NodeId, Time};
use history::Operation;
use measure::Span;
use measure::recovery::HOLD;
use report::{Finding, FindingKind};
use workload::{LoadShape, Profile, Shape};

use self::samples::{RequestGroup, Sampler};
use self::service::{Baseline, Shortfall};
use super::EvidenceSource;
use crate::checking::operation_tally::{FaultPeriod, OperationKind};
use crate::plan::RunPlan;
use crate::plan::step_names::step_label;

mod samples;
mod service;

/// How much of the time before the first fault shows the usual service.
const BASELINE_LENGTH: Duration = Duration::from_secs(10);
/// How much of the time after a deadline shows whether the system is catching up.
const MAX_LATE_LENGTH: Duration = Duration::from_secs(120);

pub(super) fn finding(run: &EvidenceSource<'_>) -> Option<Finding> {
    let faults = FaultPeriod::from_faults(run.faults)?;
    let periods = periods_after_heals(run);
    let has_lost_nodes = NodeId::all(run.plan.system.nodes()).any(|node| run.exemption(node).is_some());
    if periods.is_empty() || has_lost_nodes || run.disk_was_full() {
        return None;
    }
    let judged = |period: &Span| {
        let end = period.start + run.plan.checks.recovery.timeout + MAX_LATE_LENGTH;
        Span { start: period.start, end: period.end.min(end) }
    };
    let before_faults = Span { start: earlier(faults.start, BASELINE_LENGTH), end: faults.start };
    let spans = Vec::from_iter([before_faults].into_iter().chain(periods.iter().map(judged)));
    let mut sampler = Sampler::new(run, &spans);
    let baselines = baselines(run, &mut sampler, before_faults)?;
    periods.into_iter().find_map(|period| {
        let deadline = period.start + run.plan.checks.recovery.timeout;
        let groups = sampler.take(judged(&period), |_| true);
        let shortfall = |group: &RequestGroup| baselines.get(group)?.shortfall(&groups[group], deadline);
        let mut nodes = groups.keys().filter(|group| matches!(group, RequestGroup::Node(_)));
        if !run.plan.checks.recovery.every_node && nodes.any(|node| shortfall(node).is_none()) {
            return None;
        }
        groups.keys().find_map(|group| describe(run, *group, shortfall(group)?, period))
    })
}

/// The periods of load without a fault that are long enough to judge, in order.
fn periods_after_heals(run: &EvidenceSource<'_>) -> Vec<Span> {
    let faults = || run.faults.iter().filter(|fault| fault.has_begun());
    let periods = faults().map(|fault| {
        let next = faults().filter(|other| other.end_ns > fault.end_ns).map(|other| Time(other.start_ns)).min();
        // The next fault also hits the requests that are under way.
        let end = next.map_or(run.span.end, |next| earlier(next, run.plan.load.client.timeout).min(run.span.end));
        Span { start: Time(fault.end_ns), end }
    });
    let is_long = |period: &Span| period.start + run.plan.checks.recovery.timeout + HOLD <= period.end;
    let mut periods = Vec::from_iter(periods.filter(is_long));
    periods.sort_by_key(|period| period.start);
    periods.dedup();
    periods
}

/// `None` unless the system has kept up with the full load before the first fault.
fn baselines(
    run: &EvidenceSource<'_>,
    sampler: &mut Sampler<'_, '_>,
    before_faults: Span,
) -> Option<BTreeMap<RequestGroup, Baseline>> {
    let first_fault = before_faults.end;
    let rise = end_of_rise(run.plan)?;
    let full_load = if rise.is_zero() { Time::ZERO } else { run.span.start + rise };
    let start = full_load.max(before_faults.start);
    // An unknown outcome has no end. It counts if a later request has ended before the fault.
    let last_sent = run.history.sent().filter(|it| it.done < first_fault).map(|it| it.sent).max()?;
    let has_ended = |it: &Operation| it.done < first_fault || (it.done == Time::MAX && it.sent <= last_sent);
    let groups = sampler.take(Span { start, end: first_fault }, has_ended);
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
    let may_move_load = !plan.schedule.admin.is_empty() || plan.system.info().members.is_some();
    if may_move_load || driver.runs_jobs || driver.has_script {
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
        Shape::Constant { .. } => Some(Duration::ZERO),
        Shape::Stages(stages) => {
            let end_of = |count: usize| stages.iter().take(count).map(|stage| stage.over).sum::<Duration>();
            let last_jump = stages.windows(2).rposition(|pair| pair[0].to < pair[1].from);
            let last_ramp = stages.iter().rposition(|stage| stage.from < stage.to);
            Some(end_of(last_jump.max(last_ramp).map_or(0, |at| at + 1)))
        }
        Shape::Sine { .. } | Shape::Listed(_) => None,
    }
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
