//! Converts between findings and the released [`NodeProblem`], which is only text.

use std::path::Path;

use base::NodeId;
use report::{Finding, FindingKind, Problem, Severity};

use crate::run_folder::record::NodeProblem;

/// Like [`problem_in_logs`], but only lines of the main log can be excused.
pub fn problem(node: NodeId, log: &Path, exit: Option<String>, excused: impl Fn(u64) -> bool) -> Option<NodeProblem> {
    problem_in_logs(node, log, exit, |file, line| file == log && excused(line))
}

/// [`node_finding`](super::node_finding) as text.
pub fn problem_in_logs(
    node: NodeId,
    log: &Path,
    exit: Option<String>,
    excused: impl Fn(&Path, u64) -> bool,
) -> Option<NodeProblem> {
    super::node_finding(node, log, exit, excused).as_ref().map(NodeProblem::from_finding)
}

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

    /// For stored runs, and backends that report only this type. The flags decide the verdict.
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
