//! Checks that the replicas have converged, if the system can list each node's own copy.

use report::checks::REPLICAS;
use report::{Check, Finding, FindingKind};

use super::{Evidence, EvidenceSource};

pub(super) fn check(run: &EvidenceSource<'_>, evidence: &mut Evidence) {
    let Some(record) = run.end.and_then(|end| end.replicas.as_ref()) else { return };
    let not_compared = |why: &str| Finding::new(FindingKind::ReplicasNotCompared).with_detail(why);
    match (&record.error, record.examples.first()) {
        (Some(error), _) => evidence.report(REPLICAS, vec![not_compared(error)]),
        (None, Some(example)) => {
            let count = format!("{} of {} keys", record.differing, record.keys);
            let summary = format!("{count} have not converged. If the system needs longer, raise `recovery.timeout`.");
            let finding =
                Finding::new(FindingKind::ReplicasDiffer).with("count", record.differing).with("keys", record.keys);
            let reason = format!("{} in {count}; {example}", finding.title());
            let mut findings = [finding.with_evidence([summary]).with_evidence(record.examples.clone())];
            // A system may not recover because of this, so it comes first.
            evidence.checks.insert(0, Check { reason, ..Check::from_findings(REPLICAS, &mut findings) });
            evidence.findings.splice(..0, findings);
        }
        (None, None) if record.keys == 0 => {
            evidence.report(REPLICAS, vec![not_compared("`system.replica` lists no key on any node")]);
        }
        (None, None) => evidence.report(REPLICAS, Vec::new()),
    }
}
