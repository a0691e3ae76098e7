//! Collects the line coverage of a run. Each node writes profiles into its `coverage/`.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

use crate::coverage::{CoverageSettings, profiles};
use base::NodeId;
use fault::{ClusterView, FaultAction, Injection};
use report::{LineCoverage, Review};

use crate::run_folder::folder::Folder;
use crate::run_folder::record::FaultRecord;

/// Creates each node's folder for profiles, which any `system.user` must be able to write.
pub(crate) fn create_folders(nodes: usize, run: &Folder) -> io::Result<()> {
    for node in NodeId::all(nodes) {
        fs::create_dir_all(folder(run, node))?;
        fs::set_permissions(folder(run, node), Permissions::from_mode(0o1777))?;
    }
    Ok(())
}

/// Writes the merged coverage into the run folder, and adds its table and gaps to the review. A
/// failure of the toolchain is a note, since it says nothing about the system.
pub(crate) fn collect(settings: &CoverageSettings, nodes: usize, faults: &[Injection], run: &Folder) -> io::Result<()> {
    let mut review: Review = run.read_json(Review::FILE).unwrap_or_default();
    let mut all = Vec::new();
    for node in NodeId::all(nodes) {
        let profiles = profiles(&folder(run, node))?;
        match if settings.survives_kills() { 0 } else { kills(faults, nodes, run, node) } {
            _ if profiles.is_empty() => review.notes.push(format!(
                "coverage lacks all of {node}: it wrote no profile; it must be instrumented, and exit normally on SIGTERM"
            )),
            0 => {}
            1 => review.notes.push(format!("coverage lacks what {node} ran before it was killed")),
            kills => review.notes.push(format!("coverage lacks what {node} ran before each of its {kills} kills")),
        }
        all.extend(profiles);
    }
    let scratch = run.file("coverage.merged");
    match (!all.is_empty()).then(|| settings.merge(&all, &scratch)) {
        Some(Ok(coverage)) => {
            run.write(LineCoverage::FILE, coverage.to_lcov().as_bytes())?;
            review.tables.push(coverage.to_table());
        }
        Some(Err(error)) => review.notes.push(format!("coverage was not merged: {error}")),
        None => {}
    }
    let _ = fs::remove_file(scratch);
    run.write(Review::FILE, &serde_json::to_vec(&review)?)
}

fn folder(run: &Folder, node: NodeId) -> PathBuf {
    run.file("nodes").join(node.to_string()).join("coverage")
}

/// How many faults have killed a node without warning.
fn kills(planned: &[Injection], nodes: usize, run: &Folder, node: NodeId) -> usize {
    let view = ClusterView::new(nodes, Some(NodeId(0)));
    let killing =
        planned.iter().filter(|it| it.actions(&view).iter().any(|action| matches!(action, FaultAction::Kill(_))));
    let unannounced = killing.map(|it| it.spec.kind).filter(|kind| kind.impact != fault::FaultImpact::OrderlyRestart);
    let kinds = Vec::from_iter(unannounced.map(|kind| kind.name));
    let faults: Vec<FaultRecord> = run.read_lines("faults.jsonl");
    faults.iter().filter(|fault| kinds.contains(&&*fault.kind) && fault.nodes.contains(&node.to_string())).count()
}
