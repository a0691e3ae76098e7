//! The rule on recovery for what no probe has tried: the load must not end in a streak of failures.

use std::collections::BTreeMap;

use base::Time;
use history::{ErrorKind, Operation, Phase};
use report::{Finding, FindingKind};

use super::EvidenceSource;
use crate::checking::operation_tally::OperationKind;
use crate::run_folder::end_record::StepOutcome;

/// Fewer failures in a row than this, or than this share of the load phase, may be chance.
const MIN_FAILURES: u64 = 5;
const MIN_SHARE: f64 = 0.1;

/// Operations of one kind that have all failed since the last one was answered.
struct FailureStreak {
    since: Time,
    /// The failures of operations that were sent after the faults were healed.
    failures: u64,
    last: Operation,
}

/// The earliest streak of a kind that is not known to have recovered.
pub(super) fn finding(run: &EvidenceSource<'_>) -> Option<Finding> {
    let steps = run.plan.load.generator.steps();
    let min_length = run.span.length().mul_f64(MIN_SHARE);
    let mut streaks = final_streaks(run, !steps.is_empty());
    streaks.retain(|kind, streak| {
        let is_lasting = streak.failures >= MIN_FAILURES && streak.last.sent.since(streak.since) >= min_length;
        is_lasting && !is_excused(run, *kind, streak)
    });
    let (kind, FailureStreak { since, failures, last }) = streaks.into_iter().min_by_key(|(_, it)| it.since)?;
    let name = match kind {
        OperationKind::Function(function) => function.name(),
        OperationKind::Step(step) => &steps.get(step)?.step,
    };
    let detail = format!(
        "`{name}` has not succeeded since {:.1} s, and failed the last {failures} times ({})",
        since.seconds(),
        last.completion.error
    );
    Some(Finding::new(FindingKind::LoadEndsInFailures).with("operation", name).with_detail(detail))
}

/// Whether a probe has shown that a step works, or that its data has run out. Refusals that began with
/// a fault may as well come from a lock that is never released.
fn is_excused(run: &EvidenceSource<'_>, kind: OperationKind, streak: &FailureStreak) -> bool {
    let mut probes = run.end.iter().flat_map(|end| &end.steps);
    match probes.find(|probe| OperationKind::Step(probe.step) == kind).map(|probe| probe.outcome) {
        Some(StepOutcome::Recovered) => true,
        Some(StepOutcome::Refused) => !began_with_fault(run, streak),
        _ => false,
    }
}

fn began_with_fault(run: &EvidenceSource<'_>, streak: &FailureStreak) -> bool {
    let step = streak.last.request.key;
    let mut later = run.history.sent().filter(|it| it.request.key == step && it.sent >= streak.since);
    let first = later.find(|operation| operation.completion.error == ErrorKind::Other).unwrap_or(streak.last);
    run.faults.iter().any(|fault| streak.since <= Time(fault.end_ns) && Time(fault.start_ns) <= first.sent)
}

fn final_streaks(run: &EvidenceSource<'_>, has_steps: bool) -> BTreeMap<OperationKind, FailureStreak> {
    let settled = run.faults.iter().map(|fault| Time(fault.end_ns) + run.plan.phases.settle).max();
    let mut streaks = BTreeMap::new();
    for operation in run.history.sent() {
        let kind = OperationKind::from_request(&operation.request, has_steps);
        if operation.completion.is_answer() {
            streaks.insert(kind, FailureStreak { since: operation.done, failures: 0, last: operation });
        } else if let Some(streak) = streaks.get_mut(&kind)
            && operation.phase != Phase::Final
            && operation.sent >= settled.unwrap_or(Time::ZERO)
        {
            streak.failures += 1;
            streak.last = operation;
        }
    }
    streaks
}
