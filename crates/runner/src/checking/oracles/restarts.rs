//! Finds the crashes that a restart policy has hidden.
//!
//! Many services exit on purpose when they lose a dependency, and leave the retry to their policy.
//! So any fault excuses an exit.

use std::collections::BTreeSet;
use std::io;
use std::time::Duration;

use base::Time;
use report::{EvidenceLine, Finding, FindingKind};

use super::test_results::read_faults;
use crate::plan::RunPlan;
use crate::run_folder::folder::Folder;
use crate::run_folder::node_text::excerpt;
use crate::run_folder::output_line::OutputLine;
use crate::run_folder::record::{FaultRecord, NODE_FINDINGS_FILE};

/// How long after a heal a service may still notice the fault.
const GRACE_PERIOD: Duration = Duration::from_secs(10);
const QUOTED_LINES: usize = 8;

/// Stores the hidden crashes of a run.
pub(super) fn check(plan: &RunPlan, folder: &Folder) -> io::Result<()> {
    let mut lines: Vec<OutputLine> = folder.read_lines(OutputLine::FILE);
    OutputLine::remove_logs_with_keys(&mut lines);
    lines.retain(|line| plan.checks.shows_logs || line.is_restart);
    add_to_node_findings(hidden_crashes(&lines, &read_faults(folder)), folder)
}

/// For each service, its first failure that no fault explains.
fn hidden_crashes(lines: &[OutputLine], faults: &[FaultRecord]) -> Vec<Finding> {
    let mut services = BTreeSet::new();
    let mut findings = Vec::new();
    for line in lines {
        let Some(exit) = &line.failure else { continue };
        let is_explained = !line.is_last_exit && faults.iter().any(|fault| explains(fault, line.at_ns));
        if is_explained || !services.insert(&line.node) {
            continue;
        }
        let outcome = if line.is_last_exit { "It keeps exiting." } else { "Its restart policy has started it again." };
        let finding = Finding::new(FindingKind::NodeExit)
            .with("node", &line.node)
            .with("exit", exit)
            .with_time(Time(line.at_ns).seconds())
            .with_evidence([format!("No fault was in force. {outcome}")])
            .with_evidence(log_before(line, lines));
        findings.push(finding);
    }
    findings
}

/// Stores the crashes of the nodes for which the backend has found no failure.
fn add_to_node_findings(mut crashes: Vec<Finding>, folder: &Folder) -> io::Result<()> {
    let mut findings: Vec<Finding> = folder.read_json(NODE_FINDINGS_FILE).unwrap_or_default();
    crashes
        .retain(|crash| !findings.iter().any(|known| known.is_failure() && known.field("node") == crash.field("node")));
    if crashes.is_empty() {
        return Ok(());
    }
    crashes.iter_mut().flat_map(Finding::texts_mut).for_each(|text| *text = excerpt(text));
    findings.extend(crashes);
    folder.write_json(NODE_FINDINGS_FILE, &findings)
}

/// Retries back off, so the next one after a heal may take as long as the fault has lasted.
fn explains(fault: &FaultRecord, at_ns: u64) -> bool {
    let length = Time(fault.end_ns).since(Time(fault.start_ns));
    fault.start_ns <= at_ns && Duration::from_nanos(at_ns.saturating_sub(fault.end_ns)) <= length + GRACE_PERIOD
}

fn log_before(exit: &OutputLine, lines: &[OutputLine]) -> Vec<EvidenceLine> {
    let is_earlier = |line: &&OutputLine| line.node == exit.node && line.at_ns <= exit.at_ns && !line.is_restart;
    let earlier = Vec::from_iter(lines.iter().filter(is_earlier));
    let last = &earlier[earlier.len().saturating_sub(QUOTED_LINES)..];
    last.iter().map(|line| EvidenceLine::log(line.node.as_str(), line.text.clone())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_failure_away_from_all_faults_is_a_crash() {
        const SECOND: u64 = 1_000_000_000;
        let faults = [FaultRecord { start_ns: 5 * SECOND, end_ns: 7 * SECOND, ..FaultRecord::default() }];
        for (second, crashes) in [(4, 1), (6, 0), (19, 0), (20, 1)] {
            let at = Time(second * SECOND);
            let failure = OutputLine::restart_after_failure(at, "app".into(), "exit code 3".into());
            let success = OutputLine::policy_restart(at, "worker".into(), None);
            assert_eq!(hidden_crashes(&[failure.clone(), failure, success], &faults).len(), crashes, "{second}");
        }
    }
}
