//! Searches the nodes' logs for the plan's `check.log_patterns`.

use base::NodeId;
use regex::Regex;
use report::{EvidenceLine, Finding, FindingKind};

use crate::run_folder::folder::{Folder, node_logs, short_path};
use crate::run_folder::node_text::lines;

/// The matching lines that are shown for each pattern.
const MAX_MATCHES: usize = 5;

/// Returns each matching pattern with its first lines, and a reason if the search is incomplete.
pub(super) fn search(patterns: &[Regex], nodes: usize, folder: &Folder) -> Vec<Finding> {
    let mut matches = vec![Vec::new(); patterns.len()];
    let mut undecided = None;
    for node in NodeId::all(nodes) {
        for log in node_logs(&folder.node(node).join("log")) {
            let Ok(lines) = lines(&log) else {
                undecided = Some(Finding::new(FindingKind::MissingLog).with("node", node));
                continue;
            };
            for (number, line) in (1..).zip(lines) {
                let unfilled = patterns.iter().zip(&mut matches).filter(|(_, hits)| hits.len() < MAX_MATCHES);
                for (_, hits) in unfilled.filter(|(pattern, _)| pattern.is_match(&line)) {
                    hits.push(EvidenceLine::log(node, &line).with_location(&short_path(&log), number));
                }
            }
        }
    }
    let matched = patterns.iter().zip(matches).filter(|(_, hits)| !hits.is_empty());
    let finding = |(pattern, hits)| Finding::new(FindingKind::LogMatch).with("pattern", pattern).with_evidence(hits);
    matched.map(finding).chain(undecided).collect()
}
