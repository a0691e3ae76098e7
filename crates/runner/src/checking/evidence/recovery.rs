//! Checks that the system has recovered: its nodes are ready, and the probes of its functions and
//! scenarios have succeeded. What got no probe must not end the load in a streak of failures.

use std::collections::{BTreeMap, BTreeSet};

use base::{NodeId, Time};
use history::{Function, Outcome};
use report::checks::RECOVERY;
use report::{EvidenceLine, Finding, FindingKind, NoteKind};
use sut::Launch;

use super::credentials::EXPIRY_HINT;
use super::{Evidence, EvidenceSource, answers, failover, failure_streaks, under_load};
use crate::backend::logs::STACKS_FILE;
use crate::checking::operation_tally::{is_pending_poll, is_success};
use crate::plan::step_names::step_label;
use crate::run_folder::end_record::{EndRecord, ProbeRecord, StepOutcome, StepProbeRecord, UnreadyNode};
use crate::run_folder::node_text::excerpt;
use crate::run_folder::output_line::OutputLine;

pub(super) fn check(run: &EvidenceSource<'_>, evidence: &mut Evidence) {
    if !run.plan.checks.recovery.required {
        return;
    }
    let no_end = EndRecord::default();
    let end = run.end.unwrap_or(&no_end);
    let mut findings = Vec::from_iter(failed_functions(run, end));
    findings.extend(failed_scenarios(run, end));
    if !findings.iter().any(Finding::is_failure) {
        for unready in &end.unready {
            let node = NodeId(unready.node);
            match readiness_excuse(run, end, node) {
                Some(excuse) => evidence
                    .notes
                    .push(NoteKind::Exemption.note(format!("{node} is not ready ({}), but {excuse}", unready.error))),
                None => findings.push(unready_node(run, end, unready)),
            }
        }
    }
    if findings.is_empty() {
        findings.extend(under_load::finding(run));
    }
    if findings.is_empty() && end.probes.is_empty() {
        findings.extend(failure_streaks::finding(run));
    }
    if !matches!(run.plan.system.info().launch, Launch::Attached(_)) {
        findings.extend(answers::unreachable_nodes(run.history.sent().map(|it| it.completion.error)));
    }
    if let Some(why) = run.unfinished_action().filter(|_| findings.iter().any(Finding::is_failure)) {
        findings = vec![Finding::new(FindingKind::RecoveryNotShown).with_detail(why)];
    }
    if !findings.is_empty() || !end.probes.is_empty() || !end.steps.is_empty() {
        evidence.report(RECOVERY, findings);
    }
}

fn failed_functions(run: &EvidenceSource<'_>, end: &EndRecord) -> Option<Finding> {
    let failed: Vec<(&ProbeRecord, Option<Time>)> =
        end.probes.iter().filter(|probe| !probe.succeeded).map(|probe| (probe, last_success(run, probe))).collect();
    let (first, first_since) = failed.first()?;
    let describe = |(probe, since): &(&ProbeRecord, Option<Time>)| match since {
        Some(since) => format!("no {} has succeeded since {:.1} s ({})", probe.access, since.seconds(), probe.error),
        None => format!("no {} ever succeeded ({})", probe.access, probe.error),
    };
    let mut failures = failed.iter().map(describe).collect::<Vec<_>>().join("; ");
    // A probe that never worked or cannot be parsed may be a mistake in the plan.
    let suspects = failed.iter().filter(|(probe, _)| !probe.malformed);
    let suspects = Vec::from_iter(suspects.filter_map(|(probe, since)| Some((*probe, (*since)?))));
    let finding = if suspects.is_empty() {
        Finding::new(FindingKind::RecoveryNotShown)
    } else if suspects.iter().all(|(it, since)| run.may_be_expired_token(it.response.as_ref(), &it.error, *since)) {
        failures = format!("{failures}; {EXPIRY_HINT}");
        Finding::new(FindingKind::RecoveryNotShown)
    } else {
        let earliest = failed.iter().filter_map(|(_, since)| *since).min().unwrap_or(Time::ZERO);
        with_last_success(no_recovery(run, end, earliest), "access", &first.access, *first_since)
    };
    let function = if failed.len() == 1 { first.function.as_str() } else { "" };
    Some(finding.with("function", function).with_detail(failures))
}

/// A finding for each scenario that has a failing step.
fn failed_scenarios(run: &EvidenceSource<'_>, end: &EndRecord) -> Vec<Finding> {
    let names = run.plan.load.generator.steps();
    let mut failed = Vec::from_iter(end.steps.iter().filter(|probe| probe.outcome.is_failure()));
    failed.retain(|probe| probe.node.is_none_or(|node| run.exemption(NodeId(node)).is_none()));
    failed.sort_by_key(|probe| probe.outcome != StepOutcome::Failed);
    let mut scenarios = BTreeSet::new();
    let mut findings = Vec::new();
    for probe in failed {
        let Some(name) = names.get(probe.step) else { continue };
        if !scenarios.insert(&name.scenario) {
            continue;
        }
        let since = last_success_of_step(run, probe);
        let detail = format!("`{}` has not succeeded since {:.1} s ({})", name.step, since.seconds(), probe.error);
        let has_failed = probe.outcome == StepOutcome::Failed;
        let finding = if has_failed && run.may_be_expired_token(probe.response.as_ref(), &probe.error, since) {
            Finding::new(FindingKind::RecoveryNotShown).with_detail(format!("{detail}; {EXPIRY_HINT}"))
        } else if has_failed {
            with_last_success(no_recovery(run, end, since), "step", &step_label(name), Some(since)).with_detail(detail)
        } else {
            let hint = "its data may have run out, or a session of `workload.setup` may have ended";
            Finding::new(FindingKind::RecoveryNotShown).with_detail(format!("{detail}; {hint}"))
        };
        let node = probe.node.map(|node| NodeId(node).to_string()).unwrap_or_default();
        findings.push(finding.with("scenario", &name.scenario).with("node", node));
    }
    findings
}

/// Why a node need not be ready at the end. A probe may hold only for the first start, or for a role.
fn readiness_excuse(run: &EvidenceSource<'_>, end: &EndRecord, node: NodeId) -> Option<&'static str> {
    let healed = run.faults.iter().map(|fault| Time(fault.end_ns)).max().unwrap_or(Time::ZERO);
    let mut successes = run.history.sent().filter(|operation| is_success(&operation.completion));
    if !run.plan.checks.recovery.every_node && end.unready.len() < run.plan.system.nodes() {
        Some("`recovery.nodes` is `any`")
    } else if successes.any(|operation| operation.node == node && operation.sent >= healed) {
        Some("it serves its clients")
    } else if failover::has_changed_role(run, node) {
        Some("a failover has changed its role, and its probe is that of the old one")
    } else {
        run.exemption(node)
    }
}

/// A node that no fault has hit may only be waiting for another.
fn unready_node(run: &EvidenceSource<'_>, end: &EndRecord, unready: &UnreadyNode) -> Finding {
    let node = NodeId(unready.node);
    let finding = match run.faults.iter().find(|fault| fault.nodes.contains(&node.to_string())) {
        Some(fault) if !run.may_be_expired_token(unready.response.as_ref(), &unready.error, Time(fault.start_ns)) => {
            no_recovery(run, end, Time(fault.start_ns))
        }
        _ => Finding::new(FindingKind::RecoveryNotShown),
    };
    let detail = format!("it is not ready ({}); if it need not be, set `recovery.nodes = \"any\"`", unready.error);
    finding.with("node", node).with_detail(detail)
}

/// The finding for something that has not worked since this time, with the nodes' logs and stacks.
fn no_recovery(run: &EvidenceSource<'_>, end: &EndRecord, since: Time) -> Finding {
    if run.disk_was_full() {
        return Finding::new(FindingKind::RecoveryNotShown);
    }
    let ended = Time(end.ended_ns).seconds();
    let healed = run.faults.iter().map(|fault| Time(fault.end_ns)).max();
    let healed = healed.map(|at| format!("the last fault was healed at {:.1} s; ", at.seconds())).unwrap_or_default();
    let mut lines = vec![EvidenceLine::from(format!(
        "{healed}the last attempt failed at {ended:.1} s. If the system needs longer, raise `recovery.timeout`."
    ))];
    let new_lines = new_log_lines(run, since);
    lines.extend(if new_lines.is_empty() { run.log_lines(|_| true) } else { new_lines });
    let stacks = std::fs::read_to_string(run.folder.file(STACKS_FILE)).unwrap_or_default();
    lines.extend(stacks.lines().map(EvidenceLine::stack));
    Finding::new(FindingKind::NoRecovery).with_time(ended).with_evidence(lines)
}

/// Says in a `no-recovery` what fails, and when that has last worked.
fn with_last_success(finding: Finding, field: &str, name: &str, since: Option<Time>) -> Finding {
    if finding.kind != FindingKind::NoRecovery {
        return finding;
    }
    finding.with(field, name).with("since", since.map(|at| format!("{:.1}", at.seconds())).unwrap_or_default())
}

fn last_success_of_step(run: &EvidenceSource<'_>, probe: &StepProbeRecord) -> Time {
    let of_step = run.history.sent().filter(|operation| operation.request.key as usize == probe.step);
    let of_step = of_step.filter(|operation| probe.node.is_none_or(|node| node == operation.node.0));
    let succeeded = of_step.filter(|it| is_success(&it.completion) && !is_pending_poll(&it.completion));
    succeeded.map(|operation| operation.done).max().unwrap_or(Time::ZERO)
}

/// The last log lines of each node that, apart from their numbers, it had not written before this time.
fn new_log_lines(run: &EvidenceSource<'_>, since: Time) -> Vec<EvidenceLine> {
    const MAX_LINES: usize = 8;
    let mut seen = BTreeSet::new();
    let mut new = BTreeMap::<String, Vec<String>>::new();
    let mut all: Vec<OutputLine> = run.folder.read_lines(OutputLine::FILE);
    OutputLine::remove_logs_with_keys(&mut all);
    for OutputLine { at_ns, node, text, .. } in
        all.into_iter().filter(|it| run.plan.checks.shows_logs && !it.is_restart)
    {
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
        lines.extend(last.iter().map(|text| EvidenceLine::log(&node, excerpt(text))));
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
    let same_function = run.history.sent().filter(|operation| operation.request.function == function);
    same_function.filter(|operation| operation.completion.outcome == Outcome::Ok).map(|operation| operation.done).max()
}
