//! Runs the plan's `check.command` on the data that the nodes have left.

use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::ExitStatus;
use std::time::{Duration, Instant};

use base::NodeId;
use report::{EvidenceLine, Finding, FindingKind};
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use sut::ProbeError;

use crate::run_folder::folder::Folder;

/// The last lines of a command's output that are shown.
const MAX_OUTPUT_LINES: usize = 12;

/// Runs the command. Returns its failure with evidence, if any, and a reason if it is undecided.
pub(super) fn run(line: &str, limit: Duration, nodes: usize, folder: &Folder) -> Vec<Finding> {
    let is_for_each_node = line.contains("{dir}") || line.contains("{node}");
    let mut evidence = Vec::new();
    let mut undecided = None;
    for node in NodeId::all(if is_for_each_node { nodes } else { 1 }) {
        let placeholders = [
            ("{node}", node.to_string()),
            ("{dir}", folder.node(node).join("data").display().to_string()),
            ("{run_dir}", folder.path().display().to_string()),
        ];
        let start = Instant::now();
        match sut::run_command_in(Path::new("."), &sut::shell::fill(line, &placeholders), limit) {
            Ok(_) => {}
            Err(_) if start.elapsed() >= limit => {
                undecided = Some(Finding::new(FindingKind::DataNotChecked));
            }
            Err(ProbeError::Exit { status, output, .. }) if is_verdict(status) => {
                let heading = if is_for_each_node { format!("{node}: {status}") } else { status.to_string() };
                evidence.push(EvidenceLine::from(heading));
                let skipped = output.lines().count().saturating_sub(MAX_OUTPUT_LINES);
                evidence.extend(output.lines().skip(skipped).map(EvidenceLine::output));
            }
            Err(error) => undecided = Some(Finding::new(FindingKind::DataNotChecked).with("error", error)),
        }
    }
    let failure = (!evidence.is_empty()).then(|| Finding::new(FindingKind::DataRejected).with_evidence(evidence));
    failure.into_iter().chain(undecided).collect()
}

/// Whether an exit status is the command's verdict. It is not if the shell could not run the
/// program (126, 127), or if a signal stopped it.
fn is_verdict(status: ExitStatus) -> bool {
    let signal = status.signal().or(status.code().map(|code| code - 128));
    !matches!(status.code(), Some(126 | 127)) && !matches!(signal, Some(SIGHUP | SIGINT | SIGTERM))
}
