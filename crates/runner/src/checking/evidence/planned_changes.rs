//! Checks that a rollout or an eviction has lost no request through a Service, and says why it has.
//!
//! Kubernetes stops a pod and removes it from its Services independently, and adds a new pod as soon
//! as that counts as ready. So each lost request is put down to what a pod did at that moment.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use base::Time;
use base::units::show_duration;
use history::{ErrorKind, Operation, Outcome};
use report::checks::PLANNED_CHANGES;
use report::{Finding, FindingKind};

use super::{Evidence, EvidenceSource};
use crate::run_folder::planned_change::{PlannedChangeRecord, StartedPod, StoppedPod};
use crate::run_folder::record::FaultRecord;

/// How late we may see what a pod does.
const OBSERVATION_DELAY: Duration = Duration::from_millis(500);
/// How long a Service may go on sending connections to a pod that is being deleted.
const REMOVAL_DELAY: Duration = Duration::from_secs(3);

/// The errors with which a request ends that finds no server, or loses it, or whose server has lost
/// a server behind it.
const LOSSES: [ErrorKind; 5] =
    [ErrorKind::Unreachable, ErrorKind::Disconnected, ErrorKind::Timeout, ErrorKind::Unavailable, ErrorKind::Other];

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum LossCause {
    TrafficAfterSigterm,
    IgnoresSigterm,
    NoDraining,
    ReadyTooEarly,
    Unknown,
}

/// A period in which a pod explains lost requests.
struct SuspectPeriod {
    cause: LossCause,
    from: Time,
    until: Time,
    /// What was observed.
    text: String,
}

pub(super) fn check(run: &EvidenceSource<'_>, evidence: &mut Evidence) {
    let changes: Vec<PlannedChangeRecord> = run.folder.read_lines(PlannedChangeRecord::FILE);
    if changes.is_empty() || run.history.sent().next().is_none() {
        return;
    }
    let mut findings = Vec::new();
    for change in &changes {
        let Some(fault) = run.faults.iter().find(|fault| fault.id == change.fault) else { continue };
        let (lost, doubt) = lost_requests(run, change, fault);
        findings.extend(explain(change, fault, &lost));
        let late = change.stopped.iter().find(|pod| Time(pod.deleted_ns) > run.span.end);
        let late =
            late.map(|late| format!("the load had ended before `{}` was replaced; raise `phases.load`", late.pod));
        if let Some(doubt) = late.or(doubt.map(String::from))
            && !run.plan.is_optional_fault(fault.id)
        {
            let finding = Finding::new(FindingKind::UntestedFault).with("id", fault.id).with("fault", &fault.kind);
            findings.push(finding.with_detail(doubt));
        }
    }
    evidence.report(PLANNED_CHANGES, findings);
}

/// When each request was sent and ended that the change has lost, unless something else may explain
/// it. The text says why further ones that have failed leave a doubt.
fn lost_requests(
    run: &EvidenceSource<'_>,
    change: &PlannedChangeRecord,
    fault: &FaultRecord,
) -> (Vec<(Time, Time)>, Option<&'static str>) {
    let settle = run.plan.system.info().settle;
    let overlaps = |operation: &Operation, fault: &FaultRecord| {
        operation.done >= Time(fault.start_ns) && operation.sent <= Time(fault.end_ns) + settle
    };
    let is_loss = |operation: &Operation| {
        change.services.contains(&operation.node.0)
            && operation.completion.outcome != Outcome::Ok
            && LOSSES.contains(&operation.completion.error)
    };
    let first_fault = run.first_fault();
    let mut usual_errors = BTreeSet::new();
    let mut failed = Vec::new();
    let mut doubt = None;
    for operation in run.history.sent().filter(is_loss) {
        if operation.sent >= run.span.start && operation.done < first_fault {
            usual_errors.insert(operation.completion.error as u8);
        } else if run.faults.iter().all(|other| overlaps(&operation, other) == (other.id == fault.id)) {
            failed.push(operation);
        } else if operation.done >= Time(fault.start_ns) && operation.sent <= Time(fault.end_ns) {
            doubt = Some("requests failed during it, but another fault may explain that; leave time between them");
        }
    }
    let timeout = run.plan.load.client.timeout;
    let lost = failed.iter().filter(|operation| !usual_errors.contains(&(operation.completion.error as u8)));
    let lost = Vec::from_iter(lost.map(|operation| (operation.sent, operation.done.min(operation.sent + timeout))));
    if lost.len() < failed.len() {
        doubt = Some("requests failed during it, but did so before any fault too");
    }
    (lost, doubt)
}

/// One finding for each cause.
fn explain(change: &PlannedChangeRecord, fault: &FaultRecord, lost: &[(Time, Time)]) -> Vec<Finding> {
    let stops = change.stopped.iter().filter_map(SuspectPeriod::of_stop);
    let periods = Vec::from_iter(change.started.iter().filter_map(SuspectPeriod::of_start).chain(stops));
    let mut by_cause: BTreeMap<LossCause, (usize, Time, BTreeSet<&str>)> = BTreeMap::new();
    for &(sent, done) in lost {
        let period = periods.iter().find(|period| done >= period.from && sent <= period.until);
        let cause = period.map_or(LossCause::Unknown, |period| period.cause);
        let (count, _, observations) = by_cause.entry(cause).or_insert((0, sent, BTreeSet::new()));
        *count += 1;
        observations.extend(period.map(|period| period.text.as_str()));
    }
    let finding = |(cause, (count, first, observations)): (LossCause, (usize, Time, BTreeSet<&str>))| {
        let mut finding = Finding::new(FindingKind::LostInPlannedChange)
            .with("count", count)
            .with("change", if fault.kind == fault::EVICT.name { "an eviction" } else { "a rollout" })
            .with("workload", &change.workload);
        if let Some(name) = cause.name() {
            finding = finding.with("cause", name);
        }
        let observations = observations.into_iter().map(String::from);
        finding.with_time(first.seconds()).with_detail(cause.suggestion()).with_evidence(observations)
    };
    by_cause.into_iter().map(finding).collect()
}

impl SuspectPeriod {
    fn of_stop(pod: &StoppedPod) -> Option<SuspectPeriod> {
        let deleted = Time(pod.deleted_ns);
        let closed = Time(pod.closed_ns?);
        let after = closed.since(deleted);
        let (cause, what) = if pod.was_killed {
            (LossCause::IgnoresSigterm, "was still listening when it was killed,")
        } else if after < REMOVAL_DELAY {
            (LossCause::TrafficAfterSigterm, "stopped listening")
        } else {
            (LossCause::NoDraining, "stopped")
        };
        let hook = if pod.has_pre_stop { "" } else { "; it has no `preStop` hook" };
        Some(SuspectPeriod {
            cause,
            from: just_before(closed),
            until: closed.max(deleted + REMOVAL_DELAY) + OBSERVATION_DELAY,
            text: format!("`{}` {what} {} after its deletion began{hook}", pod.pod, show_duration(after)),
        })
    }

    fn of_start(pod: &StartedPod) -> Option<SuspectPeriod> {
        let ready = Time(pod.ready_ns);
        let until = Time(pod.refused_until_ns?);
        let probe = if pod.has_readiness_probe { "" } else { "; it has no readiness probe" };
        let length = show_duration(until.since(ready));
        Some(SuspectPeriod {
            cause: LossCause::ReadyTooEarly,
            from: just_before(ready),
            until: until + OBSERVATION_DELAY,
            text: format!("`{}` refused connections for {length} after it was ready{probe}", pod.pod),
        })
    }
}

fn just_before(time: Time) -> Time {
    Time::ZERO + time.since(Time::ZERO + OBSERVATION_DELAY)
}

impl LossCause {
    fn name(self) -> Option<&'static str> {
        match self {
            LossCause::TrafficAfterSigterm => Some("traffic after SIGTERM"),
            LossCause::IgnoresSigterm => Some("a process that ignores SIGTERM"),
            LossCause::NoDraining => Some("connections that were closed while in use"),
            LossCause::ReadyTooEarly => Some("traffic before a pod could serve"),
            LossCause::Unknown => None,
        }
    }

    fn suggestion(self) -> &'static str {
        match self {
            LossCause::TrafficAfterSigterm => {
                "let the container serve until the Service has dropped it: add `lifecycle: {preStop: {sleep: {seconds: 5}}}`"
            }
            LossCause::IgnoresSigterm => {
                "start the server with `exec` or as the `command` itself, and let it finish its requests on SIGTERM"
            }
            LossCause::NoDraining => "on SIGTERM, let the server finish its requests and close idle connections",
            LossCause::ReadyTooEarly => "add a `readinessProbe` that succeeds only when the server answers requests",
            LossCause::Unknown => "no pod was seen to start or stop at that moment; look at the timeline",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = 1_000_000_000;

    /// The titles for requests that were lost at these seconds.
    fn titles(stopped: &[StoppedPod], started: &[StartedPod], lost: &[u64]) -> Vec<String> {
        let change = PlannedChangeRecord {
            workload: "web".into(),
            stopped: stopped.into(),
            started: started.into(),
            ..PlannedChangeRecord::default()
        };
        let lost = Vec::from_iter(lost.iter().map(|second| (Time(second * SECOND), Time(second * SECOND + 1))));
        explain(&change, &FaultRecord::default(), &lost).iter().map(Finding::title).collect()
    }

    fn stopped(deleted: u64, closed: u64, was_killed: bool) -> StoppedPod {
        let closed_ns = Some(closed * SECOND);
        StoppedPod { deleted_ns: deleted * SECOND, closed_ns, was_killed, ..StoppedPod::default() }
    }

    #[test]
    fn each_lost_request_is_put_down_to_the_pod_of_its_moment() {
        let slow = StartedPod { ready_ns: 60 * SECOND, refused_until_ns: Some(62 * SECOND), ..StartedPod::default() };
        let pods = [stopped(10, 10, false), stopped(20, 30, true), stopped(40, 45, false)];
        let expected = [
            "a rollout of `web` lost 2 requests: traffic after SIGTERM",
            "a rollout of `web` lost 1 request: a process that ignores SIGTERM",
            "a rollout of `web` lost 1 request: connections that were closed while in use",
            "a rollout of `web` lost 1 request: traffic before a pod could serve",
            "a rollout of `web` lost 1 request",
        ];
        assert_eq!(titles(&pods, &[slow], &[10, 11, 25, 30, 45, 61]), expected);
    }

    #[test]
    fn a_pod_that_stops_at_once_is_no_finding_without_a_lost_request() {
        assert_eq!(titles(&[stopped(10, 10, false)], &[], &[]), [""; 0]);
    }
}
