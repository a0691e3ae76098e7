//! Checks that the replicas have converged, if the system can list each node's own copy or its log.

use base::NodeId;
use report::checks::REPLICAS;
use report::{Check, Finding, FindingKind};

use super::{Evidence, EvidenceSource};
use crate::run_folder::end_record::{LogDivergence, LogLag, ReplicasRecord};
use crate::run_folder::node_text::{last_error, repeated_line};
use crate::run_folder::output_line::OutputLine;

pub(super) fn check(run: &EvidenceSource<'_>, evidence: &mut Evidence) {
    let Some(record) = run.end.and_then(|end| end.replicas.as_ref()) else { return };
    let not_compared = |why: String| Finding::new(FindingKind::ReplicasNotCompared).with_detail(why);
    if let Some((finding, reason)) = failure(run, record) {
        if let Some(why) = run.unfinished_action().filter(|_| finding.kind == FindingKind::ReplicasDiffer) {
            return evidence.report(REPLICAS, vec![not_compared(why)]);
        }
        let mut findings = [finding];
        // A system may not recover because of this, so it comes first.
        evidence.checks.insert(0, Check { reason, ..Check::from_findings(REPLICAS, &mut findings) });
        evidence.findings.splice(..0, findings);
        return;
    }
    evidence.report(REPLICAS, Vec::from_iter(doubt(record).map(not_compared)));
}

/// With the reason for the verdict.
fn failure(run: &EvidenceSource<'_>, record: &ReplicasRecord) -> Option<(Finding, String)> {
    if let Some(LogDivergence { index, entries, count }) = &record.divergence {
        let finding = Finding::new(FindingKind::LogsDiverge).with("index", index).with("count", count);
        let reason = format!("{}: {entries}", finding.title());
        let later = (*count > 1).then(|| format!("{} later indexes differ too", count - 1));
        return Some((finding.with_evidence([format!("index {index}: {entries}")]).with_evidence(later), reason));
    }
    if record.error.is_some() {
        return None;
    }
    let example = record.examples.first()?;
    let count = format!("{} of {} keys", record.differing, record.keys);
    let summary = format!("{count} have not converged. If the system needs longer, raise `recovery.timeout`.");
    let (finding, reason) = match &record.lag {
        Some(lag) => {
            let finding = lagging_replica(run, lag);
            let reason = finding.title();
            (finding, reason)
        }
        None => {
            let finding = Finding::new(FindingKind::ReplicasDiffer).with("count", record.differing);
            let reason = format!("{} in {count}; {example}", finding.title());
            (finding.with("keys", record.keys), reason)
        }
    };
    Some((finding.with_evidence([summary]).with_evidence(record.examples.clone()), reason))
}

fn lagging_replica(run: &EvidenceSource<'_>, lag: &LogLag) -> Finding {
    let node = NodeId(lag.node).to_string();
    let mut lines: Vec<OutputLine> = run.folder.read_lines(OutputLine::FILE);
    OutputLine::remove_logs_with_keys(&mut lines);
    let own = lines.into_iter().filter(|line| run.plan.checks.shows_logs && line.node == node).map(|line| line.text);
    let own = Vec::from_iter(own);
    let finding = Finding::new(FindingKind::ReplicaLags).with("node", node);
    let finding = finding.with("index", lag.index).with("latest", lag.latest);
    match repeated_line(&own) {
        Some(line) => finding.with("line", line),
        None => finding.with("error", last_error(&own).unwrap_or_default()),
    }
}

/// Why the comparison proves too little, if it does.
fn doubt(record: &ReplicasRecord) -> Option<String> {
    match (&record.error, &record.lag) {
        (Some(error), _) => Some(error.clone()),
        (None, Some(LogLag { node, index, latest })) => Some(format!(
            "the log of {} ends at index {index} of {latest}. It lags, or has got a snapshot; to tell which, \
             let `system.replica` list the data too",
            NodeId(*node)
        )),
        (None, None) if record.keys == 0 && !record.has_logs => {
            Some("`system.replica` lists no key on any node".into())
        }
        (None, None) => None,
    }
}
