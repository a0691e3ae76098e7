//! Finds acknowledged data that stays unreadable while the rest of the system works. Such data is as
//! good as lost.

use std::collections::BTreeSet;

use base::Time;
use history::{Outcome, Phase};
use report::{Finding, FindingKind};

use super::{EvidenceSource, answers};
use crate::run_folder::end_record::FailedRead;

const MAX_EXAMPLES: usize = 5;

pub(super) fn finding(run: &EvidenceSource<'_>) -> Option<Finding> {
    let end = run.end?;
    let steps = run.plan.load.generator.steps();
    let others_work = end.probes_succeeded() && (end.final_reads.complete > 0 || !steps.is_empty());
    if end.final_reads.failed.is_empty() || !others_work || run.disk_was_full() {
        return None;
    }
    // Without probes the whole system may have died meanwhile. Without faults, a large value may just
    // need more than `client.timeout`.
    let silence_counts = run.plan.checks.recovery.required && !run.faults.is_empty();
    let known = known_keys(run, !steps.is_empty());
    let counts = |read: &&FailedRead| known.contains(&read.key) && (read.is_refused || silence_counts);
    let unreadable = Vec::from_iter(end.final_reads.failed.iter().filter(counts));
    let first = unreadable.first()?;
    if end.probes.is_empty() && run.may_be_expired_token(first.response.as_ref(), &first.error, run.span.end) {
        return None;
    }
    let name = |read: &FailedRead| match steps.get(read.key as usize) {
        Some(name) => format!("`{}`", name.step),
        None if read.text.is_empty() => read.key.to_string(),
        None => format!("`{}`", read.text),
    };
    let examples = unreadable.iter().take(MAX_EXAMPLES).map(|read| format!("key {}: {}", name(read), read.error));
    let finding = Finding::new(FindingKind::UnreadableKey)
        .with("key", name(first))
        .with("count", unreadable.len())
        .with("error", &first.error)
        .with_detail(&first.error)
        .with_time(Time(end.ended_ns).seconds())
        .with_evidence(examples)
        .with_evidence(["Other requests succeed. If a repair needs longer, raise `recovery.timeout`."]);
    Some(finding.with_evidence(run.log_lines(|_| true)))
}

/// The keys with an acknowledged write, or the audit steps that always succeeded before the load.
fn known_keys(run: &EvidenceSource<'_>, has_steps: bool) -> BTreeSet<u32> {
    let mut known = BTreeSet::new();
    let mut failed_steps = BTreeSet::new();
    for operation in run.history.sent().filter(|operation| operation.phase != Phase::Final) {
        let is_ok = operation.completion.outcome == Outcome::Ok;
        if is_ok && (has_steps || operation.request.function.is_mutation()) {
            known.insert(operation.request.key);
        } else if has_steps {
            failed_steps.insert(operation.request.key);
        }
    }
    if run.plan.load.workload.is_of_registers() {
        return &known - &answers::possibly_misread_keys(run.columns);
    }
    &known - &failed_steps
}
