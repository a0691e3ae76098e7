//! Checks that the run could have noticed a lost write: every node that serves clients must have
//! answered every final read completely.

use std::collections::BTreeSet;

use base::NodeId;
use history::{Outcome, Phase};
use load::TargetPolicy;
use report::checks::FINAL_READS;
use report::{Finding, FindingKind, NoteKind};

use super::{Evidence, EvidenceSource, unreadable_keys};
use crate::checking::operation_tally::is_refusal;
use crate::run_folder::end_record::{FinalReadsRecord, NodeFailure};

pub(super) fn check(run: &EvidenceSource<'_>, evidence: &mut Evidence) {
    // Older run folders have only the two counts.
    let (sent, complete) = run.metrics.final_reads;
    let unanswered = if complete == 0 { sent } else { 0 };
    let legacy_record = FinalReadsRecord { sent, complete, reads: sent, unanswered, ..FinalReadsRecord::default() };
    let record = run.end.map_or(&legacy_record, |end| &end.final_reads);
    if record.reads == 0 {
        return;
    }
    let mut findings = Vec::from_iter(unreadable_keys::finding(run));
    if record.unanswered > 0 && findings.is_empty() {
        let finding = Finding::new(FindingKind::FinalReadsFailed).with("count", record.unanswered);
        findings.push(finding.with("reads", record.reads).with("error", &record.error));
    }
    for failure in &record.nodes {
        let node = NodeId(failure.node).to_string();
        let text =
            format!("{node} did not answer {} of {} final reads ({})", failure.reads, record.reads, failure.error);
        if let Some(excuse) = excuse(run, failure) {
            evidence.notes.push(NoteKind::Exemption.note(format!("{text}; other nodes did, and {excuse}")));
            continue;
        }
        let hint =
            "If it needs longer, raise `recovery.timeout`. If it need not serve reads, set `recovery.nodes = \"any\"`.";
        let finding = Finding::new(FindingKind::NodeServesNoReads).with("node", &node).with_detail(text);
        findings.push(finding.with_evidence([hint]).with_evidence(run.log_lines(|name| name == node)));
    }
    evidence.report(FINAL_READS, findings);
}

/// Why a node is exempt from the final reads that other nodes answered; `None` if it is not.
fn excuse(run: &EvidenceSource<'_>, failure: &NodeFailure) -> Option<&'static str> {
    let node = NodeId(failure.node);
    if !run.plan.checks.recovery.every_node {
        Some("`recovery.nodes` is `any`")
    } else if let Some(exemption) = run.exemption(node) {
        Some(exemption)
    } else if !run.plan.system.driver_properties().is_user_defined {
        None
    } else if !is_target(&run.plan.load.client, node) && !run.load().any(|operation| operation.node == node) {
        Some("the plan's clients never use it")
    } else {
        (failure.refused && has_standby(run)).then_some("this system had nodes that refuse reads from the start")
    }
}

/// Whether the load targets a node. A node that redirected every request is not in the history.
fn is_target(client: &load::Settings, node: NodeId) -> bool {
    match client.target {
        _ if client.balance.is_some() => true,
        TargetPolicy::Any => true,
        TargetPolicy::Fixed | TargetPolicy::Rotating => node.index() < client.processes,
        TargetPolicy::Leader => false,
    }
}

/// Whether some node refused all reads before the first fault. Then only some nodes serve reads by
/// design, and a failover changes which.
fn has_standby(run: &EvidenceSource<'_>) -> bool {
    let first_fault = run.first_fault();
    let mut refused = BTreeSet::new();
    let mut served = BTreeSet::new();
    let early = run.history.sent().filter(|operation| operation.phase != Phase::Final && operation.sent < first_fault);
    for read in early.filter(|operation| !operation.request.function.is_mutation()) {
        if read.completion.outcome == Outcome::Ok {
            served.insert(read.node);
        } else if is_refusal(read.completion.error) {
            refused.insert(read.node);
        }
    }
    !refused.is_subset(&served)
}
