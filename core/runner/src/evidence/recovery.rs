//! Checks that the system has recovered: a write probe and a read probe must succeed after the
//! final reads. If no probes were sent, the load itself must not end in a streak of failures.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use base::Time;
use history::{Function, Operation, Outcome, Phase};
use report::checks::RECOVERY;
use report::{EvidenceLine, Finding, FindingKind, Verdict};

use super::{Evidence, EvidenceSource};
use crate::end_record::{EndRecord, ProbeRecord};
use crate::timeline::OutputLine;

/// Fewer failures in a row than this, or than this share of the load phase, may be chance.
const MIN_FAILURES: u64 = 5;
const MIN_SHARE: f64 = 0.1;

pub(super) fn check(run: &EvidenceSource<'_>, evidence: &mut Evidence) {
    match run.end {
        _ if !run.plan.recovery.required => {}
        Some(end) if !end.probes.is_empty() => check_probes(run, end, evidence),
        _ => check_end_of_load(run, evidence),
    }
}

fn check_probes(run: &EvidenceSource<'_>, end: &EndRecord, evidence: &mut Evidence) {
    let failed: Vec<(&ProbeRecord, Option<Time>)> =
        end.probes.iter().filter(|probe| !probe.succeeded).map(|probe| (probe, last_success(run, probe))).collect();
    if failed.is_empty() {
        return evidence.pass(RECOVERY);
    }
    let describe = |(probe, since): &(&ProbeRecord, Option<Time>)| match since {
        Some(since) => format!("no {} has succeeded since {:.1} s ({})", probe.access, since.seconds(), probe.error),
        None => format!("no {} ever succeeded ({})", probe.access, probe.error),
    };
    let failures = failed.iter().map(describe).collect::<Vec<_>>().join("; ");
    // A probe that never worked or cannot be parsed may be a mistake in the plan, and a full disk
    // is this machine's fault.
    let may_be_plan_error = failed.iter().all(|(probe, since)| since.is_none() || probe.malformed);
    if may_be_plan_error || run.metrics.problems.iter().any(|problem| problem.starved) {
        return evidence.fail(RECOVERY, Verdict::Unknown, failures);
    }
    let healed = run.faults.iter().map(|fault| Time(fault.end_ns)).max();
    let healed = healed.map(|at| format!("the last fault was healed at {:.1} s; ", at.seconds())).unwrap_or_default();
    let mut lines = vec![EvidenceLine::from(format!(
        "{healed}the last attempt failed at {:.1} s. If the system needs longer, raise `recovery.timeout`.",
        Time(end.ended_ns).seconds()
    ))];
    let new_lines = new_log_lines(run, failed.iter().filter_map(|(_, since)| *since).min().unwrap_or(Time::ZERO));
    lines.extend(if new_lines.is_empty() { run.log_lines(|_| true) } else { new_lines });
    let stacks = std::fs::read_to_string(run.folder.file(crate::logs::STACKS_FILE)).unwrap_or_default();
    lines.extend(stacks.lines().map(EvidenceLine::from));
    let finding = Finding::new(FindingKind::NoRecovery).with_detail(failures).with_time(Time(end.ended_ns).seconds());
    evidence.report(RECOVERY, vec![finding.with_evidence(lines)]);
}

/// The last log lines of each node that, apart from their numbers, it had not written before this time.
fn new_log_lines(run: &EvidenceSource<'_>, since: Time) -> Vec<EvidenceLine> {
    const MAX_LINES: usize = 8;
    let (mut seen, mut new) = (BTreeSet::new(), BTreeMap::<String, Vec<String>>::new());
    let mut all: Vec<OutputLine> = run.folder.read_lines(OutputLine::FILE);
    OutputLine::remove_logs_with_keys(&mut all);
    for OutputLine { at_ns, node, text, .. } in all.into_iter().filter(|it| run.plan.shows_logs && !it.is_restart) {
        if seen.insert((node.clone(), report::signature::without_numbers(&text))) && at_ns > since.0 {
            new.entry(node).or_default().push(text);
        }
    }
    let mut lines = Vec::new();
    for (node, mut texts) in new {
        // The frames of a stack trace would push its message out.
        let is_frame = |text: &String| text.starts_with("  ") || text.starts_with('\t');
        if texts.len() > MAX_LINES && !texts.iter().all(is_frame) {
            texts.retain(|text| !is_frame(text));
        }
        let last = &texts[texts.len().saturating_sub(MAX_LINES)..];
        lines.extend(last.iter().map(|text| EvidenceLine::log(&node, crate::oracles::excerpt(text))));
    }
    lines.splice(..0, (!lines.is_empty()).then(|| "log lines that are new since the last success:".into()));
    lines
}

/// When an operation like the probe last succeeded.
fn last_success(run: &EvidenceSource<'_>, probe: &ProbeRecord) -> Option<Time> {
    let function = Function::find(&probe.function)?;
    if function == Function::Txn && probe.access == "write" {
        let writes = |step: history::event::Value<'_>| step.items().next().and_then(|name| name.word()) != Some("r");
        let committed = (run.events)()?.iter().filter(|event| event.kind() == history::event::EventKind::Ok);
        return committed
            .filter(|event| event.value().items().any(writes))
            .filter_map(|event| event.time())
            .max()
            .map(Time);
    }
    let same_function = run.history.iter().filter(|operation| operation.request.function == function);
    same_function.filter(|operation| operation.completion.outcome == Outcome::Ok).map(|operation| operation.done).max()
}

/// Operations of one kind that have all failed since the last one was answered.
struct FailureStreak {
    since: Time,
    /// The failures of operations that were sent after the faults were healed.
    failures: u64,
    last: Operation,
}

fn check_end_of_load(run: &EvidenceSource<'_>, evidence: &mut Evidence) {
    let healed = run.faults.iter().map(|fault| Time(fault.end_ns) + run.plan.phases.settle).max().unwrap_or(Time::ZERO);
    let steps = run.plan.generator.steps();
    let mut streaks: BTreeMap<(Function, u32), FailureStreak> = BTreeMap::new();
    for operation in run.history.iter().filter(|operation| operation.phase != Phase::Final) {
        let kind = (operation.request.function, if steps.is_empty() { 0 } else { operation.request.key });
        if operation.completion.is_answer() {
            streaks.insert(kind, FailureStreak { since: operation.done, failures: 0, last: operation });
        } else if let Some(streak) = streaks.get_mut(&kind).filter(|_| operation.sent >= healed) {
            (streak.failures, streak.last) = (streak.failures + 1, operation);
        }
    }
    let min_length: Duration = run.span.length().mul_f64(MIN_SHARE);
    let is_lasting =
        |streak: &FailureStreak| streak.failures >= MIN_FAILURES && streak.last.sent.since(streak.since) >= min_length;
    let lasting = streaks.into_iter().filter(|(_, streak)| is_lasting(streak));
    if let Some(((function, key), FailureStreak { since, failures, last })) =
        lasting.min_by_key(|(_, streak)| streak.since)
    {
        let name = steps.get(key as usize).map_or(function.name(), |name| &name.step);
        let reason = format!(
            "did not recover while the load ran: `{name}` has not succeeded since {:.1} s, and failed the last {failures} times ({})",
            since.seconds(),
            last.completion.error
        );
        evidence.fail(RECOVERY, Verdict::Unknown, reason);
    }
}
