//! Checks that the replicas have converged, if the system can list each node's own copy.

use report::checks::REPLICAS;
use report::{Finding, FindingKind, Verdict};

use super::{Evidence, EvidenceSource};

pub(super) fn check(run: &EvidenceSource<'_>, evidence: &mut Evidence) {
    let Some(record) = run.end.and_then(|end| end.replicas.as_ref()) else { return };
    match (&record.error, record.examples.first()) {
        (Some(error), _) => evidence.fail(REPLICAS, Verdict::Unknown, error.clone()),
        (None, Some(example)) => {
            let (title, count) = ("replicas differ", format!("{} of {} keys", record.differing, record.keys));
            evidence.fail(REPLICAS, Verdict::Invalid, format!("{title} in {count}; {example}"));
            let summary = format!("{count} have not converged. If the system needs longer, raise `recovery.timeout`.");
            let lines = [vec![summary], record.examples.clone()].concat();
            let finding = Finding::new(FindingKind::ReplicasDiffer).with("count", record.differing);
            evidence.findings.push(finding.with("keys", record.keys).with_evidence(lines));
        }
        (None, None) if record.keys == 0 => {
            evidence.fail(REPLICAS, Verdict::Unknown, "`system.replica` lists no key on any node".into());
        }
        (None, None) => evidence.pass(REPLICAS),
    }
}
