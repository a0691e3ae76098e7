//! Checks that the sample of `workload.preload` was read back whole at the end.

use history::NIL;
use report::checks::PRELOAD;
use report::{Finding, FindingKind};

use super::{Evidence, EvidenceSource};
use crate::run_folder::end_record::{EndRecord, NodeFailure, PreloadRecord};

const MAX_EXAMPLES: usize = 5;

const SAVED_START_HINT: &str = "With `virtual.saved_start`, the nodes are stopped after the preload. A store that \
    keeps its data only in memory needs `virtual.saved_start = false`.";

pub(super) fn check(run: &EvidenceSource<'_>, evidence: &mut Evidence) {
    let Some(end) = run.end else { return };
    let Some(record) = &end.preload else { return };
    let finding = damage(run, record).or_else(|| unreadable_key(run, end, record));
    let finding = finding.or_else(|| failed_reads(run, end, record));
    evidence.report(PRELOAD, Vec::from_iter(finding));
}

fn damage(run: &EvidenceSource<'_>, record: &PreloadRecord) -> Option<Finding> {
    let first = record.damaged.first()?;
    let count = record.damaged.len() as u64;
    let is_total = count == record.reads.reads;
    // The plan may look for values in the wrong place.
    if is_total && run.history.sent().all(|operation| operation.completion.result == NIL) {
        return Some(undecided(record, count, first));
    }
    let may_be_restored = run.plan.settings.has("virtual.saved_start");
    let finding = Finding::new(FindingKind::PreloadDamaged)
        .with("count", count)
        .with("keys", record.reads.reads)
        .with_evidence(record.damaged.iter().take(MAX_EXAMPLES).cloned())
        .with_evidence((is_total && may_be_restored).then_some(SAVED_START_HINT));
    Some(finding)
}

/// A key that the system refuses to read while it otherwise works.
fn unreadable_key(run: &EvidenceSource<'_>, end: &EndRecord, record: &PreloadRecord) -> Option<Finding> {
    if !end.system_works() || end.probes.is_empty() || run.disk_was_full() {
        return None;
    }
    let refused = Vec::from_iter(record.reads.failed.iter().filter(|read| read.is_refused));
    let first = refused.first()?;
    let finding = Finding::new(FindingKind::UnreadableKey)
        .with("key", first.key)
        .with("count", refused.len())
        .with("error", &first.error)
        .with_detail(&first.error)
        .with_evidence(["`workload.preload` has written this key. Other requests succeed."]);
    Some(finding)
}

fn failed_reads(run: &EvidenceSource<'_>, end: &EndRecord, record: &PreloadRecord) -> Option<Finding> {
    if record.reads.unanswered > 0 {
        return Some(undecided(record, record.reads.unanswered, &record.reads.error));
    }
    // A node that has failed the workload's final reads too is reported or excused there.
    let is_new = |failure: &&NodeFailure| end.final_reads.nodes.iter().all(|known| known.node != failure.node);
    let failure = record.reads.nodes.iter().find(is_new)?;
    run.plan.checks.recovery.every_node.then(|| undecided(record, failure.reads, &failure.error))
}

fn undecided(record: &PreloadRecord, count: u64, error: &str) -> Finding {
    Finding::new(FindingKind::FinalReadsFailed)
        .with("count", count)
        .with("reads", record.reads.reads)
        .with("error", format!("in the preload: {error}"))
}
