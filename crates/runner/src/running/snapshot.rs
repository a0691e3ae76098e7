//! Snapshots of a prepared cluster. The first run that needs one starts the nodes, runs the setup,
//! stops them and keeps their data folders. Every run then starts from a copy.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::mem::take;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use base::io_error::at;
use base::{Fingerprint, NodeId};
use sut::RunError;

use self::input_files::{FileVersions, InputSearch};
use crate::backend::interface::Backend;
use crate::backend::journal::Journal;
use crate::plan::RunPlan;
use crate::run_folder::event::Event;
use crate::run_folder::folder::{Folder, short_path};
use crate::running::run_files;
use crate::stop::Stop;

mod input_files;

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
    let parent = fs::create_dir_all(parent).and_then(|()| parent.canonicalize()).map_err(|error| at(parent, error))?;
    let settings = Fingerprint::of(&inputs(plan));
    let before = file_versions(plan, &parent)?;
    // A file that the setup or a node writes is no input, or else each run would need a new snapshot.
    let outputs_file = parent.join(format!(".{settings:016x}.outputs"));
    let path_of_snapshot = || {
        let listed = fs::read_to_string(&outputs_file).unwrap_or_default();
        let outputs = BTreeSet::from_iter(listed.lines().map(Path::new));
        let files = Vec::from_iter(before.iter().filter(|(path, _)| !outputs.contains(path.as_path())));
        parent.join(format!("{:016x}", Fingerprint::of(&(settings, files))))
    };
    if let Some(snapshot) = Some(path_of_snapshot()).filter(|snapshot| snapshot.exists()) {
        return Ok(Some(snapshot));
    }
    // If several runs start at once, one creates the snapshot and the others wait.
    let lock = File::open(&parent).map_err(|error| at(&parent, error))?;
    lock.lock()?;
    if !path_of_snapshot().exists() {
        emit(&Event::Note { text: format!("preparing a snapshot in `{}`", short_path(&parent)) });
        // After a failure this folder stays, with the logs, until the next attempt.
        let scratch = parent.join(format!("{settings:016x}.partial"));
        let _ = fs::remove_dir_all(&scratch);
        let nodes = prepare(plan, backend, stop, &scratch)?;
        fs::write(&outputs_file, changed_files(&before, &file_versions(plan, &parent)?))?;
        let snapshot = path_of_snapshot();
        if !snapshot.exists() {
            fs::rename(nodes, &snapshot).map_err(|error| at(&snapshot, error))?;
        }
        let _ = fs::remove_dir_all(&scratch);
    }
    Ok(Some(path_of_snapshot()))
}

/// The files that the settings of a snapshot lead to.
fn file_versions(plan: &RunPlan, snapshots: &Path) -> std::io::Result<FileVersions> {
    let mut texts = plan.settings.texts();
    let is_unused = |setting: &str| setting.starts_with("fixture.teardown") || setting.starts_with("system.actions");
    texts.retain(|(setting, _)| depends_on(setting) && !is_unused(setting));
    versions_of_texts(&texts, snapshots)
}

/// A fingerprint of each program and file that a plan names, and that the project's scripts among them name in turn.
/// `results` is a folder that has no inputs.
///
/// # Errors
/// If the current folder is gone.
pub fn named_file_versions(plan: &plan::EffectivePlan, results: &Path) -> std::io::Result<FileVersions> {
    versions_of_texts(&plan.texts(), &std::path::absolute(results)?)
}

fn versions_of_texts(texts: &[(String, String)], snapshots: &Path) -> std::io::Result<FileVersions> {
    let of_plan = texts.iter().filter(|(setting, _)| setting.starts_with("system.path")).map(|(_, text)| text.into());
    let own_path = std::env::var_os("PATH").unwrap_or_default();
    let search = InputSearch {
        current_folder: std::env::current_dir()?,
        snapshots: snapshots.into(),
        program_folders: of_plan.chain(std::env::split_paths(&own_path)).collect(),
    };
    Ok(search.versions(texts.iter().map(|(_, text)| text.as_str())))
}

/// A line for each file that was created, changed or removed.
fn changed_files(before: &FileVersions, after: &FileVersions) -> String {
    let all = BTreeSet::from_iter(before.keys().chain(after.keys()));
    let changed = all.into_iter().filter(|path| before.get(*path) != after.get(*path));
    String::from_iter(changed.map(|path| path.display().to_string() + "\n"))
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

/// Runs the plan up to the end of its setup, in a new folder below `runs`, and emits its events.
///
/// # Errors
/// As [`Backend::run`].
pub fn run_setup(
    plan: &mut RunPlan,
    backend: &dyn Backend,
    stop: &Stop,
    runs: &Path,
    emit: &mut dyn FnMut(&Event),
) -> Result<Folder, RunError> {
    let saved = (take(&mut plan.schedule.faults), take(&mut plan.system.fixture.teardown));
    plan.fixture.stops_after_setup = true;
    let folder = run_files::create_folder(runs, plan)?;
    let result = backend.run(plan, stop, &mut Journal::open(plan, folder.clone(), Vec::new(), emit)?);
    plan.fixture.stops_after_setup = false;
    (plan.schedule.faults, plan.system.fixture.teardown) = saved;
    result.map(|()| folder)
}

/// Runs the setup, and returns the folder of the stopped nodes.
fn prepare(plan: &mut RunPlan, backend: &dyn Backend, stop: &Stop, runs: &Path) -> Result<PathBuf, RunError> {
    let folder = run_setup(plan, backend, stop, runs, &mut |_| {})?;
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
