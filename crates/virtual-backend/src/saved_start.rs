//! `virtual.saved_start`: the nodes start once, are set up, preloaded and stopped. Runs begin with
//! those disks.
//!
//! That first start has a fixed seed and the default world, so it is the same for every run, and on a
//! machine without the cache. Its folder has `start.json`, the disk of each machine by its index, what
//! the nodes have changed in the project, and the values of `{init.NAME}`, which belong to those disks.

use std::collections::BTreeMap;
use std::hash::{Hash as _, Hasher as _};
use std::io::Write as _;
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};
use std::{fs, io};

use base::{Fingerprint, NodeId, Seed};
use runner::{Backend, CachedSnapshot, Event, Folder, InterimCheck, RunPlan, SnapshotCache, Stop};
use serde::{Deserialize, Serialize};
use sut::{InitOutput, RunError, Transport};
use testbed::sandbox::file_copy::{FileCopier, is_folder, sorted_names};
use testbed::sandbox::project::project_folders;
use tracer::{BYTECODE_FOLDER, HostFileUse, World};

use crate::cluster::VirtualCluster;
use crate::replays::has_recording;
pub use crate::replays::may_fill_redis;

/// Where the run that makes it puts it, in its own folder.
const FOLDER: &str = "saved";
const DESCRIPTION: &str = "start.json";
/// It has secrets, so only its owner can read it.
const INIT_VALUES: &str = "init-values";

/// The faults that destroy synced data. They need a disk that a first start has written in the same run.
pub const DESTRUCTIVE_FAULTS: [&str; 3] = ["wipe", "flip-bit", "truncate-file"];

/// A search draws these, so the preload of a first start has one process and its own timeout.
const DRAWN_CLIENT_SETTINGS: [&str; 3] = ["client.timeout", "client.processes", "client.connections"];
const PRELOAD_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Serialize, Deserialize)]
struct StartDescription {
    /// How long the first start took, in virtual time.
    seconds: u64,
    /// The files of this machine that its programs have used.
    inputs: BTreeMap<PathBuf, InputFile>,
}

#[derive(PartialEq, Serialize, Deserialize)]
struct InputFile {
    was_opened: bool,
    /// `None` if it did not exist.
    version: Option<u64>,
}

/// Why a plan's runs cannot start from saved disks, if they cannot.
pub fn obstacle(plan: &RunPlan) -> Option<&'static str> {
    let has_preload = plan.system.fixture.preloaded_keys > 0;
    let is_input = |path: &str| runner::snapshot::depends_on(path) || (has_preload && affects_preload(path));
    let has_own_values = plan.settings.texts().iter().any(|(path, text)| is_input(path) && differs_in_each_run(text));
    if plan.system.transport() == Transport::Stdio {
        Some("nodes without sockets have no disks")
    } else if has_own_values {
        Some("`{secret.NAME}`, `{tls.NAME}` and `{seed}` differ in each run")
    } else if plan.settings.has("fixture.snapshots") {
        Some("the plan has `fixture.snapshots`")
    } else if plan.schedule.faults.iter().any(|fault| DESTRUCTIVE_FAULTS.contains(&fault.spec.kind.name)) {
        Some("a fault destroys stored data")
    } else {
        None
    }
}

fn differs_in_each_run(text: &str) -> bool {
    let mut names = plan::template::placeholders(text).map(|placeholder| placeholder.name());
    names.any(|name| matches!(name.split_once('.'), Some(("secret" | "tls", _))))
}

fn affects_preload(setting: &str) -> bool {
    setting.starts_with("client.") && !DRAWN_CLIENT_SETTINGS.contains(&setting)
}

/// The key of a plan's first start in the cache. `project` is the fingerprint of a Compose project.
pub(crate) fn key(plan: &RunPlan, date: Option<SystemTime>, project: Option<u64>) -> u64 {
    let mut key = Fingerprint::new();
    let inputs = inputs(plan);
    let credentials = plan::secret::hidden_credentials();
    for name in plan::template::placeholders(&inputs).filter_map(|it| Some(it.name().strip_prefix("env.")?.to_string()))
    {
        credentials.get(&name).cloned().or_else(|| std::env::var(name).ok()).hash(&mut key);
    }
    (inputs, date, project, plan.test_services(), has_recording(plan)).hash(&mut key);
    plan.system.info().init_output.values().iter().for_each(|(placeholder, _)| placeholder.hash(&mut key));
    plan.settings.only(&["regions", "coverage"]).effective().hash(&mut key);
    plan.settings.document().root().section("check").get::<Vec<String>>("log_patterns").hash(&mut key);
    if !plan.system.fixture.setup.is_empty() || plan.system.fixture.preloaded_keys > 0 {
        plan.system.programs().files().hash(&mut key);
    }
    (std::env::current_dir().ok(), std::env::var_os("PATH")).hash(&mut key);
    std::env::current_dir().ok().map(|current| project_folders(&plan.settings.texts(), &current)).hash(&mut key);
    InputFile::read(Path::new("/proc/self/exe"), true).version.hash(&mut key);
    key.finish()
}

/// The settings and versions on which a first start depends, as text.
fn inputs(plan: &RunPlan) -> String {
    let of_nodes = runner::snapshot::inputs(plan);
    let keys = plan.system.fixture.preloaded_keys;
    if keys == 0 {
        return of_nodes;
    }
    let mut client = plan.settings.values();
    client.retain(|path, _| affects_preload(path));
    let preload =
        (keys, plan.load.workload.name, plan.system.padding.filler, plan.load.initial, Vec::from_iter(client));
    format!("{of_nodes}{preload:?}")
}

/// The saved start with this key. If it is missing or out of date, `backend` runs the first start.
pub(crate) fn find_or_make(
    key: u64,
    plan: &mut RunPlan,
    backend: &dyn Backend,
    stop: &Stop,
    emit: &mut dyn FnMut(&Event),
) -> Result<CachedSnapshot, RunError> {
    let no_cache = || RunError::Unavailable("`virtual.saved_start` needs a cache; set `XDG_CACHE_HOME`".into());
    SnapshotCache::of_user().ok_or_else(no_cache)?.find_or_make(key, stop, &is_current, &mut |scratch| {
        emit(&Event::Note { text: "running the first start, to save its disks".into() });
        let folder = run_first_start(plan, backend, stop, scratch, emit)?;
        if InterimCheck::from_plan(plan).has_failed(&folder) {
            return Err(failed_start("an assertion or a log pattern"));
        }
        Ok(folder.file(FOLDER))
    })
}

/// Runs the plan without what differs between its runs. Emits only the progress of a preload.
fn run_first_start(
    plan: &mut RunPlan,
    backend: &dyn Backend,
    stop: &Stop,
    scratch: &Path,
    emit: &mut dyn FnMut(&Event),
) -> Result<Folder, RunError> {
    let seed = std::mem::replace(&mut plan.seed, Seed(0));
    let client = plan.load.client;
    plan.load.client.processes = 1;
    plan.load.client.connections = None;
    plan.load.client.timeout = PRELOAD_TIMEOUT;
    plan.system.fixture.saves_start = true;
    let folder = runner::snapshot::run_setup(plan, backend, stop, scratch, &mut |event| {
        if let Event::Phase { phase, .. } = event
            && phase.starts_with("preload")
        {
            emit(&Event::Note { text: phase.clone() });
        }
    });
    plan.system.fixture.saves_start = false;
    plan.load.client = client;
    plan.seed = seed;
    folder
}

/// Stops the nodes, which are ready, and keeps their disks.
pub(crate) fn save(nodes: &VirtualCluster<'_>, run: &Folder) -> Result<(), RunError> {
    if let Some(failure) = nodes.findings().iter().find(|finding| finding.is_failure()) {
        return Err(failed_start(&failure.title()));
    }
    nodes.shut_down()?;
    let shared = &mut *nodes.shared.borrow_mut();
    let world = shared.world.world_mut().expect("nodes with sockets run in virtual time");
    if world.nondeterminism().is_some() {
        return Err(failed_start("it would not repeat exactly"));
    }
    let folder = run.file(FOLDER);
    fs::create_dir(&folder)?;
    save_init_values(&nodes.system.info().init_output, &folder)?;
    match &shared.project {
        Some(project) => project.save(world, &folder)?,
        None => {
            for node in NodeId::all(nodes.system.nodes()) {
                fs::rename(run.node(node).join("data"), folder.join(node.index().to_string()))?;
                copy_if_present(&run.node(node).join(BYTECODE_FOLDER), &saved_bytecode(&folder, node))?;
            }
        }
    }
    let hidden = shared.sandbox.as_ref().map(|copies| copies.save(&folder)).transpose()?;
    let began = run.file("plan.toml").metadata()?;
    let input = |(path, used): (&PathBuf, &HostFileUse)| (path.clone(), InputFile::after_use(path, *used, &began));
    let mut used = world.host_files().clone();
    // No node has written to those, and a later change of one must not stay hidden.
    let hidden = hidden.into_iter().flatten();
    used.extend(hidden.filter(|path| path.to_str().is_some()).map(|path| (path, HostFileUse::Content)));
    let seconds = world.now().seconds().ceil() as u64;
    let description = StartDescription { seconds, inputs: used.iter().map(input).collect() };
    Ok(fs::write(folder.join(DESCRIPTION), serde_json::to_vec(&description).map_err(io::Error::from)?)?)
}

/// Writes the values that the plan uses as `init` could have printed them.
fn save_init_values(output: &InitOutput, folder: &Path) -> io::Result<()> {
    let mut file = fs::File::options().write(true).create_new(true).mode(0o600).open(folder.join(INIT_VALUES))?;
    for (placeholder, value) in output.values() {
        let name = placeholder.trim_start_matches(InitOutput::PREFIX).trim_end_matches('}');
        writeln!(file, "{name}={value}")?;
    }
    Ok(())
}

/// Sets the clocks and `{init.NAME}` to after the first start, and gives nodes that are commands their data.
pub(crate) fn restore(folder: &Path, plan: &RunPlan, world: &mut World, run: &Folder) -> io::Result<()> {
    world.set_start_date(world.start_date() + Duration::from_secs(StartDescription::read(folder)?.seconds));
    plan.system.info().init_output.set(&fs::read_to_string(folder.join(INIT_VALUES))?).map_err(io::Error::other)?;
    if plan.system.transport() == Transport::Containers {
        return Ok(());
    }
    for node in NodeId::all(plan.system.nodes()) {
        fs::create_dir_all(run.node(node))?;
        FileCopier::default().copy_missing(&folder.join(node.index().to_string()), &run.node(node).join("data"))?;
        copy_if_present(&saved_bytecode(folder, node), &run.node(node).join(BYTECODE_FOLDER))?;
    }
    Ok(())
}

fn saved_bytecode(folder: &Path, node: NodeId) -> PathBuf {
    folder.join(format!("{}{BYTECODE_FOLDER}", node.index()))
}

fn copy_if_present(from: &Path, to: &Path) -> io::Result<()> {
    if is_folder(from) { FileCopier::default().copy_missing(from, to) } else { Ok(()) }
}

fn failed_start(why: &str) -> RunError {
    RunError::Unavailable(format!(
        "the first start cannot be saved: {why}\nto see it, set `virtual.saved_start = false`"
    ))
}

fn is_current(folder: &Path) -> bool {
    let is_unchanged = |(path, saved): (&PathBuf, &InputFile)| InputFile::read(path, saved.was_opened) == *saved;
    StartDescription::read(folder).is_ok_and(|description| description.inputs.iter().all(is_unchanged))
}

impl StartDescription {
    fn read(folder: &Path) -> io::Result<StartDescription> {
        Ok(serde_json::from_slice(&fs::read(folder.join(DESCRIPTION))?)?)
    }
}

impl InputFile {
    /// If somebody else has changed the file since the run `began`, no version matches.
    fn after_use(path: &Path, used: HostFileUse, began: &fs::Metadata) -> InputFile {
        let changed = |file: &fs::Metadata| (file.ctime(), file.ctime_nsec());
        let is_newer = path.metadata().is_ok_and(|file| file.is_file() && changed(&file) > changed(began));
        if used == HostFileUse::Content && is_newer {
            return InputFile { was_opened: true, version: Some(0) };
        }
        InputFile::read(path, used != HostFileUse::Status)
    }

    fn read(path: &Path, was_opened: bool) -> InputFile {
        let version = path.metadata().ok().map(|file| match file.is_dir() {
            true if was_opened => Fingerprint::of(&sorted_names(path)),
            true => 0,
            false => Fingerprint::of(&(file.len(), file.ino(), file.ctime(), file.ctime_nsec())),
        });
        InputFile { was_opened, version }
    }
}

#[cfg(test)]
mod tests {
    use super::differs_in_each_run;

    #[test]
    fn only_secrets_and_certificates_differ_in_each_run() {
        for text in ["{secret.root}", "--key={tls.key}"] {
            assert!(differs_in_each_run(text), "{text}");
        }
        for text in ["serve --join {seed.addr}", "serve --peers {seeds}"] {
            assert!(!differs_in_each_run(text), "{text}");
        }
    }
}
