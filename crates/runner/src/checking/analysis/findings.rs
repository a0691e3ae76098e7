//! Collects the findings of a run.

use report::{Check, Finding, FindingKind, RecoveryState, RunResults, Severity, Verdict, checks};

use super::{CheckedModel, LostWrites, StoredRun, cut_short};
use crate::run_folder::record::{NODE_FINDINGS_FILE, NodeProblem};

impl StoredRun {
    /// Puts the lost writes before the anomalies, and the other findings after them.
    pub(super) fn add_findings(&self, results: &mut RunResults, lost: &LostWrites, of_evidence: Vec<Finding>) {
        let mut loss = lost.finding();
        if let Some(loss) = &mut loss
            && self.checker.is_of_logs()
        {
            loss.check = checks::RECORDS.into();
        }
        results.findings.splice(..0, loss);
        results.findings.extend(of_evidence);
        results.findings.extend(self.node_findings());
        // A run that was stopped early says nothing about recovery.
        if self.record.complete && self.record.stopped_ns.is_none() {
            results.findings.extend(results.scope.faults.iter().filter_map(slow_recovery));
        }
        if !self.plan.checks.shows_logs {
            results.findings.iter_mut().for_each(Finding::remove_quotes);
        }
    }

    /// Why a model is undecided; empty if it is decided.
    pub(super) fn undecided_model(&self, CheckedModel { report, .. }: &CheckedModel) -> Vec<Finding> {
        let check::Verdict::Unknown { reason, .. } = &report.verdict else { return Vec::new() };
        let mut findings = match self.uses_registers() {
            _ if report.verdict.is_bug() => vec![Finding::new(FindingKind::CheckerBug)],
            true => self.checker.gaps_of_registers(&self.history),
            false => self.events().map(|events| self.checker.gaps_of_events(events)).unwrap_or_default(),
        };
        if findings.is_empty() {
            findings.push(Finding::new(FindingKind::ModelUndecided).with("model", report.model));
        }
        for finding in &mut findings {
            finding.check = report.model.into();
            finding.detail.clone_from(reason);
        }
        findings
    }

    /// Checks that no node has exited or panicked.
    pub(super) fn nodes_check(&self) -> Check {
        let mut findings = self.node_findings();
        findings.retain(|finding| finding.severity != Severity::Minor);
        let mut check = Check::from_findings(checks::NODES, &mut findings);
        if self.metrics.is_none() {
            return Check { verdict: Verdict::Unknown, reason: "the run did not end".into(), ..check };
        }
        check.reason += match check.verdict {
            Verdict::Valid if self.record.testbed == "attached" => "not watched, because the run did not start them",
            Verdict::Unknown => "; make room on that disk, or choose another with `--runs`",
            _ => "",
        };
        check
    }

    fn node_findings(&self) -> Vec<Finding> {
        let from_text = || self.metrics.iter().flat_map(|it| &it.problems).map(NodeProblem::to_finding).collect();
        let mut findings: Vec<Finding> = self.folder.read_json(NODE_FINDINGS_FILE).unwrap_or_else(from_text);
        if !self.record.complete {
            return findings.into_iter().map(cut_short::without_blame).collect();
        }
        findings.iter_mut().for_each(|finding| finding.check = checks::NODES.into());
        findings
    }
}

/// Adds a reason for `unknown` that belongs to no check.
pub(super) fn add_reason(results: &mut RunResults, finding: Finding) {
    results.reasons.push(finding.sentence());
    results.findings.push(finding);
}

fn slow_recovery(fault: &report::Fault) -> Option<Finding> {
    if fault.recovery.as_ref()?.state != RecoveryState::NotRecovered {
        return None;
    }
    let finding = Finding::new(FindingKind::SlowRecovery)
        .with("id", fault.id)
        .with("fault", &fault.kind)
        .with("nodes", fault.nodes.join(", "))
        .with_time(fault.start)
        .with_evidence([format!("watched from {:.1} s to the end of the load", fault.start)]);
    Some(finding)
}
