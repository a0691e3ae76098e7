//! Every step of every scenario succeeded at least once in the load phase, so each of the plan's
//! checks has run.

use history::{ErrorKind, Outcome};
use report::Verdict;
use report::checks::STEPS;

use super::{Evidence, Run};

#[derive(Clone, Copy, Default)]
struct Counts {
    sent: u64,
    succeeded: u64,
    /// Answered with a status that the plan lists as `refused`.
    refused: u64,
}

pub(super) fn check(run: &Run<'_>, evidence: &mut Evidence) {
    let names = run.plan.generator.steps();
    if names.is_empty() {
        return;
    }
    let mut counts = vec![Counts::default(); names.len()];
    for operation in run.load() {
        let Some(counts) = counts.get_mut(operation.request.key as usize) else { continue };
        let (outcome, error) = (operation.completion.outcome, operation.completion.error);
        counts.sent += 1;
        counts.succeeded += u64::from(outcome == Outcome::Ok && error != ErrorKind::Unexpected);
        counts.refused += u64::from(error == ErrorKind::Precondition);
    }
    // If nothing at all succeeds, the plan may be aimed at the wrong place.
    let broken = if counts.iter().any(|counts| counts.succeeded > 0) { Verdict::Invalid } else { Verdict::Unknown };
    let (mut verdict, mut reasons) = (Verdict::Valid, Vec::new());
    for (step, (name, counts)) in names.iter().zip(&counts).enumerate() {
        let (of_step, what) = match *counts {
            _ if counts.succeeded > 0 || !run.plan.generator.schedules_step(step) => continue,
            Counts { sent: 0, .. } => (Verdict::Unknown, "was never sent in the load phase".to_string()),
            Counts { sent, refused: 0, .. } => (broken, format!("never succeeded in {sent} attempts")),
            Counts { sent, refused, .. } => {
                (Verdict::Unknown, format!("never succeeded: {refused} of {sent} attempts were refused"))
            }
        };
        verdict = verdict.max(of_step);
        reasons.push(format!("step `{}: {}` {what}", name.scenario, name.step));
    }
    evidence.fail(STEPS, verdict, reasons.join("; "));
}
