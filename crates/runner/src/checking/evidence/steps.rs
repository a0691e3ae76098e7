//! Checks that every step of every HTTP scenario succeeded at least once in the load phase, so that
//! each of the plan's assertions has run. A `once` step may have done so in the warm-up. A step that
//! conditions skipped every time gets a note, and one whose failures faults explain is undecided.

use base::Time;
use history::{ErrorKind, Outcome, Phase};
use report::checks::STEPS;
use report::{Finding, FindingKind, NoteKind};
use workload::scenario::POLL_PENDING;

use super::credentials::EXPIRY_HINT;
use super::{Evidence, EvidenceSource};
use crate::checking::operation_tally::{OperationKind, is_success};
use crate::plan::step_names::step_label;

/// Fewer failures after a fault may be its aftermath, such as a broken connection in a pool.
const MIN_FAILURES_AFTER_FAULT: usize = 3;

#[derive(Clone, Copy, Default)]
struct StepCounts {
    sent: u64,
    succeeded: u64,
    /// Answered with a status that the plan lists as `refused`.
    refused: u64,
    /// Polling attempts whose condition was not met yet.
    pending: u64,
}

pub(super) fn check(run: &EvidenceSource<'_>, evidence: &mut Evidence) {
    let names = run.plan.load.generator.steps();
    if names.is_empty() {
        return;
    }
    let mut counts = vec![StepCounts::default(); names.len()];
    let is_scheduled = |step| run.plan.load.generator.sessions().is_none_or(|sessions| sessions.schedules_step(step));
    let schedule =
        |step| run.plan.load.generator.sessions().map(|sessions| sessions.schedule(step)).unwrap_or_default();
    for operation in run.history.sent() {
        let step = operation.request.key as usize;
        let Some(counts) = counts.get_mut(step) else { continue };
        if operation.phase != Phase::Load && !schedule(step).is_once {
            continue;
        }
        let outcome = operation.completion.outcome;
        let error = operation.completion.error;
        counts.sent += 1;
        let is_pending = outcome == Outcome::Ok && operation.completion.result == POLL_PENDING;
        counts.pending += u64::from(is_pending);
        counts.succeeded += u64::from(outcome == Outcome::Ok && error != ErrorKind::Unexpected && !is_pending);
        counts.refused += u64::from(error == ErrorKind::Precondition);
    }
    // If no step succeeds, the plan may point at the wrong server.
    let on_failure = if counts.iter().any(|counts| counts.succeeded > 0) {
        FindingKind::FailedStep
    } else {
        FindingKind::UntestedStep
    };
    let mut findings = Vec::new();
    let mut skipped = Vec::new();
    for (step, (name, counts)) in names.iter().zip(&counts).enumerate() {
        let untested = Finding::new(FindingKind::UntestedStep);
        let finding = match *counts {
            _ if counts.succeeded > 0 || !is_scheduled(step) => continue,
            StepCounts { sent: 0, .. } if schedule(step).is_optional => {
                skipped.push(format!("`{}: {}`", name.scenario, name.step));
                continue;
            }
            StepCounts { sent: 0, .. } => untested,
            StepCounts { sent, pending, .. } if pending == sent => untested.with("polls", sent),
            StepCounts { sent, refused: 0, .. } if faults_explain_failures(run, step) => {
                untested.with("attempts", sent).with_detail("a fault may have caused that")
            }
            StepCounts { sent, .. } if token_has_expired(run, step) => {
                untested.with("attempts", sent).with_detail(EXPIRY_HINT)
            }
            StepCounts { sent, refused: 0, .. } => Finding::new(on_failure).with("attempts", sent),
            StepCounts { sent, refused, .. } => untested.with("attempts", sent).with("refused", refused),
        };
        findings.push(finding.with("step", step_label(name)));
    }
    if !skipped.is_empty() {
        let text = format!("conditional steps that were never sent, and so not checked: {}", skipped.join(", "));
        evidence.notes.push(NoteKind::Exemption.note(text));
    }
    evidence.report(STEPS, findings);
}

/// Whether a step has worked in the warm-up, until its credential was refused.
fn token_has_expired(run: &EvidenceSource<'_>, step: usize) -> bool {
    run.credential().is_some_and(|it| it.refused_kinds(run.events).contains_key(&OperationKind::Step(step)))
}

/// Whether a step that never succeeded has failed only under faults. A fault counts until a request
/// that is sent after its heal is answered.
fn faults_explain_failures(run: &EvidenceSource<'_>, step: usize) -> bool {
    let recovered = |healed: Time| {
        let answered = run.history.sent().find(|it| it.sent >= healed && it.completion.is_answer());
        answered.map_or(Time::MAX, |operation| operation.done)
    };
    let faults = run.faults.iter().filter(|fault| fault.has_begun());
    let outages = Vec::from_iter(faults.map(|fault| Time(fault.start_ns)..recovered(Time(fault.end_ns))));
    let mut failures_after_fault = 0;
    for attempt in run.history.sent().filter(|it| it.request.key as usize == step) {
        if is_success(&attempt.completion) {
            continue;
        }
        // The history has no end for an unknown outcome, such as status 500.
        let end = attempt.done.min(attempt.sent + run.plan.load.client.timeout);
        if outages.iter().all(|outage| end < outage.start) {
            return false;
        }
        if outages.iter().all(|outage| end < outage.start || outage.end <= attempt.sent) {
            failures_after_fault += 1;
        }
    }
    !outages.is_empty() && failures_after_fault < MIN_FAILURES_AFTER_FAULT
}
