//! Converts between findings and [`NodeProblem`], the text in which `metrics.json` stores them.

use report::{Finding, FindingKind, Problem, Severity};

use super::NodeProblem;

impl NodeProblem {
    pub(crate) fn from_finding(finding: &Finding) -> NodeProblem {
        let node = finding.field("node").unwrap_or_default();
        let Problem { title, evidence, .. } = finding.to_problem();
        NodeProblem {
            node: node.into(),
            text: title.strip_prefix(node).unwrap_or(&title).trim_start().into(),
            survived: finding.kind == FindingKind::Exception,
            starved: finding.kind == FindingKind::DiskFull,
            evidence,
        }
    }

    /// For runs that have stored no findings of nodes. The flags decide the verdict.
    pub(crate) fn to_finding(&self) -> Finding {
        let title = format!("{} {}", self.node, self.text);
        let severity = if self.survived { Severity::Minor } else { Severity::Critical };
        let problem = Problem { title, severity, evidence: self.evidence.clone(), ..Problem::default() };
        let finding = Finding::from_problem(&problem);
        if !self.starved || finding.kind == FindingKind::DiskFull {
            return finding;
        }
        let starved = Finding::new(FindingKind::DiskFull).with("node", &self.node);
        starved.with_detail(&self.text).with_evidence(finding.evidence)
    }
}
