//! The released forms of exits and findings, which are only text.

use std::path::Path;

use base::NodeId;
use report::{Finding, FindingKind, Problem, Severity};
use signal_hook::consts::SIGSEGV;

use super::{NodeExit, check_node};
use crate::run_folder::record::NodeProblem;

/// Like [`problem_in_logs`], but only lines of the main log can be excused.
pub fn problem(node: NodeId, log: &Path, exit: Option<String>, excused: impl Fn(u64) -> bool) -> Option<NodeProblem> {
    problem_in_logs(node, log, exit, |file, line| file == log && excused(line))
}

/// [`node_finding`] as text.
pub fn problem_in_logs(
    node: NodeId,
    log: &Path,
    exit: Option<String>,
    excused: impl Fn(&Path, u64) -> bool,
) -> Option<NodeProblem> {
    node_finding(node, log, exit, excused).as_ref().map(NodeProblem::from_finding)
}

/// [`check_node`] for an exit of which only the description is known.
pub fn node_finding(
    node: NodeId,
    log: &Path,
    exit: Option<String>,
    excused: impl Fn(&Path, u64) -> bool,
) -> Option<Finding> {
    check_node(node, log, exit.map(NodeExit::from_description), excused)
}

impl NodeExit {
    /// For released backends, which report an exit only as text.
    #[doc(hidden)]
    pub fn from_description(description: String) -> NodeExit {
        let is_segfault = description.contains("signal 11") || description.contains("SIGSEGV");
        NodeExit::new(description, is_segfault.then_some(SIGSEGV))
    }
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
