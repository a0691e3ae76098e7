//! Checks that every step of every HTTP scenario succeeded at least once in the load phase, so that
//! each of the plan's assertions has run.

use history::{ErrorKind, Outcome};
use report::Verdict;
use report::checks::STEPS;

use super::{Evidence, EvidenceSource};

#[derive(Clone, Copy, Default)]
struct StepCounts {
    sent: u64,
    succeeded: u64,
    /// Answered with a status that the plan lists as `refused`.
    refused: u64,
}

pub(super) fn check(run: &EvidenceSource<'_>, evidence: &mut Evidence) {
    let names = run.plan.generator.steps();
    if names.is_empty() {
        return;
    }
    let mut counts = vec![StepCounts::default(); names.len()];
    for operation in run.load() {
        let Some(counts) = counts.get_mut(operation.request.key as usize) else { continue };
        let (outcome, error) = (operation.completion.outcome, operation.completion.error);
        counts.sent += 1;
        counts.succeeded += u64::from(outcome == Outcome::Ok && error != ErrorKind::Unexpected);
        counts.refused += u64::from(error == ErrorKind::Precondition);
    }
    // If nothing at all succeeds, the plan may be aimed at the wrong place.
    let on_failure = if counts.iter().any(|counts| counts.succeeded > 0) { Verdict::Invalid } else { Verdict::Unknown };
    let (mut verdict, mut reasons) = (Verdict::Valid, Vec::new());
    for (step, (name, counts)) in names.iter().zip(&counts).enumerate() {
        let (of_step, what) = match *counts {
            _ if counts.succeeded > 0 || !run.plan.generator.schedules_step(step) => continue,
            StepCounts { sent: 0, .. } => (Verdict::Unknown, "was never sent in the load phase".to_string()),
            StepCounts { sent, refused: 0, .. } => (on_failure, format!("never succeeded in {sent} attempts")),
            StepCounts { sent, refused, .. } => {
                (Verdict::Unknown, format!("never succeeded: {refused} of {sent} attempts were refused"))
            }
        };
        verdict = verdict.max(of_step);
        reasons.push(format!("step `{}: {}` {what}", name.scenario, name.step));
    }
    evidence.fail(STEPS, verdict, reasons.join("; "));
}
