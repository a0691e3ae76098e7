//! Snapshots of a prepared cluster. The first run that needs one starts the nodes, runs the setup,
//! stops them and keeps their data folders. Every run then starts from a copy.

use std::fs::{self, File};
use std::mem::take;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use base::io_error::at;
use base::{NodeId, Seed};
use sut::RunError;

use crate::backend::interface::Backend;
use crate::backend::journal::Journal;
use crate::backend::stop::Stop;
use crate::plan::RunPlan;
use crate::run_folder::event::Event;
use crate::run_folder::folder::{Folder, short_path};
use crate::running::run_files;

/// The parts of a plan that decide what the nodes hold after the setup.
const INPUTS: [&str; 4] = ["testbed", "system", "fixture", "data"];

/// The snapshot for a plan, if it wants one. It has a folder for each node.
pub(crate) fn find_or_make(
    plan: &mut RunPlan,
    backend: &dyn Backend,
    stop: &Stop,
    emit: &mut dyn FnMut(&Event),
) -> Result<Option<PathBuf>, RunError> {
    let Some(parent) = &plan.fixture.snapshots else { return Ok(None) };
    let snapshot = std::path::absolute(parent)?.join(format!("{:016x}", fingerprint(plan)));
    if snapshot.exists() {
        return Ok(Some(snapshot));
    }
    // If several runs start at once, one creates the snapshot and the others wait.
    let lock = fs::create_dir_all(parent).and_then(|()| File::open(parent)).map_err(|error| at(parent, error))?;
    lock.lock()?;
    if !snapshot.exists() {
        emit(&Event::Note { text: format!("preparing the snapshot `{}`", short_path(&snapshot)) });
        // After a failure this folder stays, with the logs, until the next attempt.
        let scratch = snapshot.with_extension("partial");
        let _ = fs::remove_dir_all(&scratch);
        fs::rename(prepare(plan, backend, stop, &scratch)?, &snapshot).map_err(|error| at(&snapshot, error))?;
        let _ = fs::remove_dir_all(&scratch);
    }
    Ok(Some(snapshot))
}

fn fingerprint(plan: &RunPlan) -> u64 {
    Seed(0).derive(&inputs(plan)).0
}

/// The settings and versions on which a snapshot depends, as text.
pub fn inputs(plan: &RunPlan) -> String {
    let build = plan.system.info().build_placeholder().map(|(_, folder)| folder).unwrap_or_default();
    format!("{}{:?}{build}", plan.settings.only(&INPUTS).effective(), plan.system.deployment.versions())
}

/// Whether a snapshot depends on the setting with this path.
pub fn depends_on(setting: &str) -> bool {
    setting.split('.').next().is_some_and(|section| INPUTS.contains(&section))
}

/// Runs the plan up to the end of its setup, in a new folder below `runs`.
///
/// # Errors
/// As [`Backend::run`].
pub fn run_setup(plan: &mut RunPlan, backend: &dyn Backend, stop: &Stop, runs: &Path) -> Result<Folder, RunError> {
    run_setup_with(plan, backend, stop, runs, &mut |_| {})
}

/// Like [`run_setup`], and emits the events of that run.
///
/// # Errors
/// As [`Backend::run`].
pub fn run_setup_with(
    plan: &mut RunPlan,
    backend: &dyn Backend,
    stop: &Stop,
    runs: &Path,
    emit: &mut dyn FnMut(&Event),
) -> Result<Folder, RunError> {
    let saved = (take(&mut plan.faults), take(&mut plan.system.fixture.teardown));
    plan.fixture.stops_after_setup = true;
    let folder = run_files::create_folder(runs, plan)?;
    let result = backend.run(plan, stop, &mut Journal::open(plan, folder.clone(), Vec::new(), emit)?);
    plan.fixture.stops_after_setup = false;
    (plan.faults, plan.system.fixture.teardown) = saved;
    result.map(|()| folder)
}

/// Runs the setup, and returns the folder of the stopped nodes.
fn prepare(plan: &mut RunPlan, backend: &dyn Backend, stop: &Stop, runs: &Path) -> Result<PathBuf, RunError> {
    let folder = run_setup(plan, backend, stop, runs)?;
    // Each run writes the plan's `files` and its certificates itself, with its own addresses and paths.
    for node in NodeId::all(plan.system.nodes()) {
        let data = folder.file("nodes").join(node.to_string()).join("data");
        plan.system.lifecycle().node_files(node).iter().for_each(|file| drop(fs::remove_file(data.join(file))));
    }
    let nodes = folder.file("nodes");
    restrict_to_owner(&nodes, &folder.node(NodeId(0)).join("data")).map_err(|error| at(&nodes, error))?;
    Ok(nodes)
}

/// Makes a snapshot accessible only to the owner of the nodes' data, who copies it.
fn restrict_to_owner(snapshot: &Path, data: &Path) -> std::io::Result<()> {
    let owner = fs::symlink_metadata(data).ok().map(|data| data.uid());
    fs::set_permissions(snapshot, fs::Permissions::from_mode(0o700))?;
    std::os::unix::fs::chown(snapshot, owner, None)
}
