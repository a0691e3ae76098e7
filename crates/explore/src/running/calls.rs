//! Reduces the calls that a run has recorded to one entry for each link and name.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use base::Time;
use run::Folder;
use runner::calls::{CallKind, CallProtocol, CallRecord, TlsContent};

use crate::coverage::calls::{ALL_NODES, ANY_TURN, CLIENTS, CallImpact, CallOrigin, CallProfile, LinkCall};
use crate::search_run::SearchRun;
use crate::space::{BasePlan, PlanNodes};
use crate::strategies::calls::CALLS;

/// A request also causes what follows its response this closely, such as a late commit or a task.
const AFTER_RESPONSE_MS: u64 = 20;
/// For so long after its restart, the calls of a node are those of its start.
const START_MS: u64 = 2_000;
/// A poller's constants may equal a value of the clients, but not so many different ones.
const MIN_CLIENT_VALUES: usize = 3;
/// One of so many gaps is ignored: a record that is too long lacks its middle.
const GAPS_PER_OUTLIER: usize = 100;

/// The calls of a run's load. A record is large, so it is read only if it may have something new.
pub(super) fn read(run: &SearchRun, plan: &BasePlan, folder: &Folder, load_start: Time) -> Vec<CallProfile> {
    let is_between_roles = |from: &String, to: &String| {
        plan.nodes.roles.get(from).zip(plan.nodes.roles.get(to)).is_some_and(|(caller, callee)| caller != callee)
    };
    let has_faults = !run.case.faults.is_empty();
    let may_show_more = !has_faults || plan.load.has_tests || run.case.strategy.kind().name == CALLS.name;
    let has_links = run.reach.links.iter().any(|(from, to)| is_between_roles(from, to));
    if !may_show_more || !(has_links || plan.load.workload.has_client_programs) {
        return Vec::new();
    }
    let records = runner::calls::read(folder);
    let load = millis(load_start)..millis(load_start) + run.work.load_ms;
    let requests = records.iter().filter(|record| is_client(&record.from, &plan.nodes));
    let spans = requests.map(|it| millis(it.sent)..millis(it.replied.unwrap_or(it.sent)) + AFTER_RESPONSE_MS);
    // The probes at both ends of a run are no load.
    let has_requests = spans.clone().any(|span| load.contains(&span.start));
    let busy = BusyTimes::new(spans, records.last().map_or(0, |last| millis(last.sent)));
    let mut all = BTreeMap::<(LinkCall, CallImpact), Occurrences<'_>>::new();
    // A library may repeat a commit by itself, while the first is still on its way.
    let is_commit_of_client =
        |it: &CallRecord| plan.load.workload.has_client_programs && it.from == CLIENTS && it.kind == CallKind::Commit;
    for record in records.iter().filter(|it| is_between_roles(&it.from, &it.to) || is_commit_of_client(it)) {
        let Some(impact) = impact(record.kind) else { continue };
        if !is_starting(&record.from, millis(record.sent).saturating_sub(load.start), run) {
            let occurrences = all.entry((link_call(record), impact)).or_default();
            occurrences.times_ms.push(millis(record.sent));
            occurrences.values.insert(&record.values);
            occurrences.tls = occurrences.tls.or(record.tls);
        }
    }
    let profiles = all.into_iter().filter_map(|((call, impact), seen)| {
        let origin = if has_requests { seen.origin(&busy) } else { CallOrigin::Request };
        Some(CallProfile { call, impact, origin, wait_ms: seen.longest_wait_ms(&load)?, tls: seen.tls })
    });
    // Drivers ask for versions and settings when they reconnect.
    let is_of_reconnect = |it: &CallProfile| has_faults && it.impact == CallImpact::Read && !it.is_frequent();
    profiles.filter(|profile| !is_of_reconnect(profile)).collect()
}

fn millis(time: Time) -> u64 {
    time.since(Time::ZERO).as_millis() as u64
}

/// A service in which tests run during the load is a client, unless the plan has others.
fn is_client(node: &str, nodes: &PlanNodes) -> bool {
    let has_endpoints = !nodes.applications.is_empty() || !nodes.load_targets.is_empty();
    node == CLIENTS || (nodes.runs_tests(node) && !has_endpoints)
}

fn is_starting(node: &String, at_ms: u64, run: &SearchRun) -> bool {
    let mut restarts = run.case.effective_faults().filter(|fault| fault.kind.restarts && fault.nodes.contains(node));
    restarts.any(|fault| fault.began_ms < Some(at_ms) && at_ms < fault.end_ms() + START_MS)
}

fn impact(kind: CallKind) -> Option<CallImpact> {
    match kind {
        CallKind::Commit | CallKind::Write => Some(CallImpact::Write),
        CallKind::TransactionWrite => Some(CallImpact::TransactionWrite),
        CallKind::Read => Some(CallImpact::Read),
        CallKind::Unknown => Some(CallImpact::Unknown),
        _ => None,
    }
}

fn link_call(record: &CallRecord) -> LinkCall {
    let name = if record.protocol == CallProtocol::Turns { ANY_TURN } else { &record.name };
    let to = if record.from == CLIENTS { ALL_NODES } else { &record.to };
    LinkCall { from: record.from.clone(), to: to.into(), name: name.into() }
}

/// The milliseconds in which some request of a client is under way.
struct BusyTimes {
    /// Invariant: sorted and disjoint.
    spans: Vec<Range<u64>>,
    idle_share: f64,
}

impl BusyTimes {
    /// `requests` are sorted by their starts.
    fn new(requests: impl Iterator<Item = Range<u64>>, end_ms: u64) -> BusyTimes {
        let mut spans: Vec<Range<u64>> = Vec::new();
        for request in requests {
            match spans.last_mut() {
                Some(last) if request.start <= last.end => last.end = last.end.max(request.end),
                _ => spans.push(request),
            }
        }
        let busy_ms: u64 = spans.iter().map(|span| span.end - span.start).sum();
        BusyTimes { spans, idle_share: end_ms.saturating_sub(busy_ms) as f64 / end_ms.max(1) as f64 }
    }

    fn contains(&self, at_ms: u64) -> bool {
        let next = self.spans.partition_point(|span| span.end <= at_ms);
        self.spans.get(next).is_some_and(|span| span.contains(&at_ms))
    }
}

/// Of one call, in a whole run.
#[derive(Default)]
struct Occurrences<'a> {
    times_ms: Vec<u64>,
    values: BTreeSet<&'a [String]>,
    tls: Option<TlsContent>,
}

impl Occurrences<'_> {
    /// A poller keeps its rate while no request is under way. A third is enough: its timer may be in step
    /// with a constant load, and then only the time before the load gives it away.
    fn origin(&self, busy: &BusyTimes) -> CallOrigin {
        let idle_calls = self.times_ms.iter().filter(|at_ms| !busy.contains(**at_ms)).count();
        let keeps_rate = 3.0 * idle_calls as f64 > busy.idle_share * self.times_ms.len() as f64;
        if keeps_rate && self.values.len() < MIN_CLIENT_VALUES { CallOrigin::Background } else { CallOrigin::Request }
    }

    /// The longest part of the load without this call; `None` if that is all of it.
    fn longest_wait_ms(&self, load: &Range<u64>) -> Option<u64> {
        let times = Vec::from_iter(self.times_ms.iter().copied().filter(|at_ms| load.contains(at_ms)));
        let before_first = times.first()? - load.start;
        let after_last = load.end - times.last()?;
        // One burst, as from a test that runs once, says nothing about the next.
        if after_last > (load.end - load.start) / 2 {
            return Some(u64::MAX);
        }
        let mut gaps = Vec::from_iter(times.windows(2).map(|pair| pair[1] - pair[0]).chain([before_first, after_last]));
        gaps.sort_unstable();
        gaps.iter().nth_back(gaps.len() / GAPS_PER_OUTLIER).copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(times_ms: impl IntoIterator<Item = u64>) -> Occurrences<'static> {
        Occurrences { times_ms: times_ms.into_iter().collect(), ..Occurrences::default() }
    }

    #[test]
    fn a_poller_is_told_from_a_request_under_a_light_and_a_full_load() {
        for request_ms in [25, 300] {
            let busy = BusyTimes::new((0..30).map(|index| 100 * index..100 * index + request_ms), 4_000);
            assert_eq!(at((3..3_000).step_by(200)).origin(&busy), CallOrigin::Request);
            assert_eq!(at((0..4_000).step_by(330)).origin(&busy), CallOrigin::Background);
        }
    }

    #[test]
    fn a_poller_in_step_with_the_load_is_known_from_before_it() {
        let busy = BusyTimes::new((30..70).map(|index| 100 * index..100 * index + 35), 7_000);
        assert_eq!(at((1_010..7_000).step_by(1_000)).origin(&busy), CallOrigin::Background);
    }

    #[test]
    fn a_late_task_belongs_to_requests_by_their_values() {
        let busy = BusyTimes::new([0..30, 100..130, 200..230].into_iter(), 4_000);
        let values = ["1", "2", "3"].map(|value| [value.to_string()]);
        let mut task = at([1_000, 2_000, 3_000]);
        assert_eq!(task.origin(&busy), CallOrigin::Background);
        task.values.extend(values.iter().map(|it| &it[..]));
        assert_eq!(task.origin(&busy), CallOrigin::Request);
    }

    #[test]
    fn the_wait_for_a_call_is_its_longest_gap_in_the_load() {
        assert_eq!(at([100, 500, 900, 5_000]).longest_wait_ms(&(0..1_000)), Some(400));
        assert_eq!(at([10, 20, 30]).longest_wait_ms(&(0..1_000)), Some(u64::MAX));
        assert_eq!(at([5_000]).longest_wait_ms(&(0..1_000)), None);
    }
}
