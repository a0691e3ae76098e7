//! Records what each run has changed on this machine, so that it can always be cleaned up.
//!
//! Each run has a state file that names its owner (pid and start time) and everything it changes,
//! written *before* the change. Cleanup needs only that file, so the same code serves a normal end,
//! a panic, and the next start after a `kill -9`.

use std::collections::BTreeSet;
use std::fmt;
use std::fs::{self, DirBuilder, File};
use std::hash::{BuildHasher, RandomState};
use std::io;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock, Mutex, MutexGuard};
use std::time::Duration;

use rustix::fs::FlockOperation;
use serde::{Deserialize, Serialize};
use sut::RunError;

use crate::docker::DockerProject;
use crate::error::{Error, IoContext, Result};
use crate::process::{self, Process};

/// In the environment of every process that a run starts.
pub(crate) const RUN_VARIABLE: &str = "ASSIZE_RUN";
/// Which node of the run the process belongs to.
pub(crate) const NODE_VARIABLE: &str = "ASSIZE_NODE";
/// Where named network namespaces are kept, as `ip netns` does.
const NAMESPACES: &str = "/run/netns";

/// Version of the state file.
const FORMAT: u32 = 1;
/// How long processes may take to end after SIGKILL.
const KILL_TIMEOUT: Duration = Duration::from_secs(10);

/// Our user id on the machine. In the user namespace of a run, every user has the same id. It is read
/// once, because a process may later nest several of those.
static MACHINE_UID: LazyLock<u32> = LazyLock::new(|| {
    let map = fs::read_to_string("/proc/self/uid_map").unwrap_or_default();
    let outside = match Vec::from_iter(map.split_whitespace())[..] {
        [_inside, outside, "1"] => outside.parse().ok(),
        _ => None,
    };
    outside.unwrap_or(rustix::process::geteuid().as_raw())
});

/// Cleans up after killed runs on this machine, with a `note` for each, and registers the run in
/// `folder`. Its changes are undone when the guard is dropped, or by the next run after a `kill
/// -9`.
///
/// # Errors
/// If the registry of runs cannot be read or written, or `note` fails.
pub fn claim(folder: PathBuf, mut note: impl FnMut(String) -> Result<(), RunError>) -> Result<Guard, RunError> {
    let registry = Registry::open()?;
    for swept in registry.sweep()? {
        note(format!("cleaned up after an earlier run: {swept}"))?;
    }
    Ok(registry.register_unique(&folder.file_name().unwrap_or_default().to_string_lossy(), &folder)?)
}

/// The state files of this user's runs.
#[derive(Clone, Debug)]
pub struct Registry {
    dir: PathBuf,
    /// Other places where an earlier run of this user may have put its state file.
    fallback_dirs: Vec<PathBuf>,
}

impl Registry {
    /// The registry of this user: `$XDG_RUNTIME_DIR/assize`, else `/tmp/assize-<uid>`.
    pub fn open() -> Result<Self> {
        let uid = *MACHINE_UID;
        let runtime = std::env::var_os("XDG_RUNTIME_DIR").map(PathBuf::from);
        let runtime = runtime.filter(|dir| is_own_folder(dir));
        let fallback = PathBuf::from(format!("/tmp/assize-{uid}"));
        match runtime {
            Some(dir) => Ok(Registry { fallback_dirs: vec![fallback], ..Registry::at(&dir.join("assize"))? }),
            None => Registry::at(&fallback),
        }
    }

    /// A registry in this directory, which is created if necessary and must belong to this user.
    pub fn at(dir: &Path) -> Result<Self> {
        let mut builder = DirBuilder::new();
        builder
            .mode(0o700)
            .recursive(true)
            .create(dir)
            .context(|| format!("make the directory `{}`", dir.display()))?;
        let metadata = fs::symlink_metadata(dir).context(|| format!("look at `{}`", dir.display()))?;
        if !metadata.is_dir() || metadata.uid() != rustix::process::geteuid().as_raw() {
            return Err(Error::State(format!("`{}` is not a directory of this user; remove it", dir.display())));
        }
        Ok(Registry { dir: dir.to_path_buf(), fallback_dirs: Vec::new() })
    }

    /// Registers a run of this process, before it changes the machine. Dropping the guard undoes
    /// every change.
    pub fn register(&self, run: &str, run_dir: &Path) -> Result<Guard> {
        check_run_id(run)?;
        let _lock = lock(&self.dir)?;
        let path = self.dir.join(format!("{run}.json"));
        if path.exists() {
            return Err(Error::State(format!(
                "run `{run}` is already registered in `{}`; clean up first",
                self.dir.display()
            )));
        }
        let entry = StateFile::new(run, run_dir)?;
        write_entry(&path, &entry)?;
        let shared = Arc::new(RunRecord {
            run: run.to_string(),
            registry: self.dir.clone(),
            path,
            entry: Mutex::new(Some(entry)),
        });
        Ok(Guard { tag: RunTag { shared }, _name: None })
    }

    /// Like [`register`](Self::register), but adds a suffix if a live run has this name. Two runs
    /// of one plan and seed can start in the same second.
    pub fn register_unique(&self, run: &str, run_dir: &Path) -> Result<Guard> {
        // The name of a folder may be longer than a run's, and have dots and letters of any script.
        let run: String = run.replace(|c: char| c == '.' || !c.is_ascii(), "_").chars().take(60).collect();
        let mut name = run.clone();
        let mut copy = 1;
        loop {
            match reserve_name(&name) {
                Err(error) if error.kind() == io::ErrorKind::AddrInUse => {}
                reserved => match self.register(&name, run_dir) {
                    Err(_) if self.living()?.iter().any(|(other, ..)| *other == name) => {}
                    Err(error) => return Err(error),
                    Ok(mut guard) => {
                        guard._name = reserved.ok();
                        return Ok(guard);
                    }
                },
            }
            copy += 1;
            name = format!("{run}-{copy}");
        }
    }

    /// Cleans up after dead owners, and leaves live ones alone. Returns a report per run.
    pub fn sweep(&self) -> Result<Vec<SweepReport>> {
        let mut swept = sweep_dir(&self.dir)?;
        for dir in self.fallback_dirs.iter().filter(|dir| is_own_folder(dir)) {
            swept.extend(sweep_dir(dir)?);
        }
        Ok(swept)
    }

    /// The runs whose owner is alive: run id, owner's pid and run folder.
    pub fn living(&self) -> Result<Vec<(String, u32, PathBuf)>> {
        let entries = entries(&self.dir)?.into_iter().filter_map(|(_, entry)| entry.ok());
        let living = entries.filter(|entry| entry.owner.status() != OwnerStatus::Dead);
        Ok(living.map(|entry| (entry.run, entry.owner.pid, entry.run_dir)).collect())
    }
}

/// In a user namespace, the folder with our id in its name may be that of another user.
fn is_own_folder(dir: &Path) -> bool {
    fs::metadata(dir).is_ok_and(|metadata| metadata.is_dir() && metadata.uid() == rustix::process::geteuid().as_raw())
}

/// What was cleaned up for one run whose owner is dead.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SweepReport {
    /// The run, or the state file's name if it cannot be read.
    pub run: String,
    /// A description of each change that was undone.
    pub done: Vec<String>,
    /// The changes that could not be undone; the state file stays for the next attempt.
    pub left: Vec<String>,
}

impl fmt::Display for SweepReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "run `{}` was killed: ", self.run)?;
        let done =
            if self.done.is_empty() { "there was nothing to clean up".to_string() } else { self.done.join(", ") };
        f.write_str(&done)?;
        if self.left.is_empty() { Ok(()) } else { write!(f, "; could not undo: {}", self.left.join(", ")) }
    }
}

/// Owns a run's entry. Undoes everything the run changed when it is dropped: at the normal end, on
/// an error and on a panic.
#[derive(Debug)]
pub struct Guard {
    tag: RunTag,
    _name: Option<UnixDatagram>,
}

impl Guard {
    /// The handle with which testbeds record their changes.
    pub fn tag(&self) -> RunTag {
        self.tag.clone()
    }

    /// Undoes everything now. Callable from any thread, any number of times; later calls find
    /// nothing to do.
    pub fn undo(&self) -> SweepReport {
        self.tag.shared.undo()
    }
}

impl Drop for Guard {
    fn drop(&mut self) {
        self.undo();
    }
}

/// A handle on a run's entry in the registry.
#[derive(Clone, Debug)]
pub struct RunTag {
    shared: Arc<RunRecord>,
}

impl RunTag {
    /// The run's id.
    pub fn run(&self) -> &str {
        &self.shared.run
    }

    /// The name and value of the environment variable that marks a process as the run's.
    pub fn variable(&self) -> (String, String) {
        (RUN_VARIABLE.to_string(), self.run().to_string())
    }

    /// Marks a command's processes as the run's, also those that replace their environment.
    pub fn mark(&self, command: &mut std::process::Command) {
        command.env(RUN_VARIABLE, self.run());
        self.shared.entry().iter().for_each(|entry| process::set_mark(command, entry.mark()));
    }

    /// The prefix of the run's keys, unique even among machines that share the system under test.
    /// It contains no slash, because servers route by slashes.
    pub fn key_prefix(&self) -> String {
        format!("{}-{:06x}-", self.run(), RandomState::new().hash_one(self.run()) >> 40)
    }

    /// Registers a directory to be removed recursively when the run ends.
    pub fn add_temporary(&self, dir: &Path) -> Result<()> {
        self.record(|entry| entry.temporary.push(dir.to_path_buf()))
    }

    /// Registers a mount to be unmounted when the run ends.
    pub fn add_mount(&self, target: &Path) -> Result<()> {
        self.record(|entry| entry.mounts.push(target.to_path_buf()))
    }

    /// Changes the entry and writes it before returning.
    pub(crate) fn record(&self, change: impl FnOnce(&mut StateFile)) -> Result<()> {
        let mut entry = self.shared.entry();
        let Some(entry) = entry.as_mut() else {
            return Err(Error::State(format!("run `{}` was cleaned up already", self.run())));
        };
        change(entry);
        write_entry(&self.shared.path, entry)
    }

    /// Reserves free ports of 127.0.0.1, which stay free while a killed node is down.
    pub fn reserve_free_ports(&self, count: usize) -> Result<Vec<u16>> {
        let salt = base::Seed(std::process::id().into()).derive(self.run()).0;
        self.reserve_ports(|taken| crate::ports::choose(count, salt, taken))
    }

    /// Chooses ports that no living run has reserved, and reserves them.
    pub(crate) fn reserve_ports(&self, choose: impl FnOnce(&BTreeSet<u16>) -> Result<Vec<u16>>) -> Result<Vec<u16>> {
        let _lock = lock(&self.shared.registry)?;
        let others = entries(&self.shared.registry)?;
        let taken = others.into_iter().filter_map(|(_, entry)| entry.ok()).flat_map(|entry| entry.ports).collect();
        let ports = choose(&taken)?;
        self.record(|entry| entry.ports.extend(&ports))?;
        Ok(ports)
    }
}

#[derive(Debug)]
struct RunRecord {
    run: String,
    registry: PathBuf,
    path: PathBuf,
    /// `None` once everything was undone.
    entry: Mutex<Option<StateFile>>,
}

impl RunRecord {
    fn entry(&self) -> MutexGuard<'_, Option<StateFile>> {
        // A panic while the entry was being changed must not keep it from being undone.
        base::thread::lock(&self.entry)
    }

    fn undo(&self) -> SweepReport {
        let mut slot = self.entry();
        let Some(entry) = slot.as_ref() else {
            return SweepReport { run: self.run.clone(), done: Vec::new(), left: Vec::new() };
        };
        let swept = undo(entry, &self.path);
        if swept.left.is_empty() {
            *slot = None;
        }
        swept
    }
}

/// The contents of a run's state file.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct StateFile {
    format: u32,
    run: String,
    owner: Owner,
    run_dir: PathBuf,
    /// Names below /run/netns. Only the runs of earlier versions have any.
    pub namespaces: Vec<String>,
    processes: Vec<ProcessIdentity>,
    pub mounts: Vec<PathBuf>,
    pub temporary: Vec<PathBuf>,
    pub ports: Vec<u16>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub docker: Vec<DockerProject>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub control_groups: Vec<PathBuf>,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct ProcessIdentity {
    pid: u32,
    start: u64,
}

impl StateFile {
    fn new(run: &str, run_dir: &Path) -> Result<Self> {
        Ok(StateFile {
            format: FORMAT,
            run: run.to_string(),
            owner: Owner::this()?,
            run_dir: run_dir.to_path_buf(),
            namespaces: Vec::new(),
            processes: Vec::new(),
            mounts: Vec::new(),
            temporary: Vec::new(),
            ports: Vec::new(),
            docker: Vec::new(),
            control_groups: Vec::new(),
        })
    }

    /// The number that [`RunTag::mark`] gives the run's processes: far above any limit in use.
    fn mark(&self) -> u64 {
        let Owner { pid, start, boot, .. } = &self.owner;
        (base::Seed(*start).derive(&format!("{boot} {pid} {}", self.run)).0 >> 3) | (1 << 61)
    }

    /// Records a process, and drops those that have ended, so that restarts do not grow the file.
    pub fn add_process(&mut self, process: Process) {
        self.processes.retain(|recorded_process| {
            Process::look(recorded_process.pid).is_some_and(|found| found.start == recorded_process.start)
        });
        self.processes.push(ProcessIdentity { pid: process.pid, start: process.start });
    }
}

/// The assize process that owns a run.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Owner {
    pid: u32,
    /// The start time (field 22 of /proc/PID/stat), which distinguishes reused pids.
    start: u64,
    /// The boot id, because pids are meaningless after a reboot.
    boot: String,
    /// The pid namespace, because another container may share the directory.
    pid_namespace: String,
}

#[derive(Debug, PartialEq, Eq)]
enum OwnerStatus {
    Living,
    Dead,
    /// The owner is in another pid namespace, so its state is unknown.
    Unknown,
}

impl Owner {
    fn this() -> Result<Self> {
        let process = Process::own().ok_or_else(|| Error::State("/proc is not mounted".to_string()))?;
        Ok(Owner { pid: process.pid, start: process.start, boot: boot(), pid_namespace: pid_namespace() })
    }

    fn status(&self) -> OwnerStatus {
        if self.boot != boot() {
            return OwnerStatus::Dead;
        }
        if self.pid_namespace != pid_namespace() {
            return OwnerStatus::Unknown;
        }
        match Process::look(self.pid) {
            Some(process) if process.start == self.start && process.is_alive() => OwnerStatus::Living,
            _ => OwnerStatus::Dead,
        }
    }
}

fn sweep_dir(dir: &Path) -> Result<Vec<SweepReport>> {
    let _lock = lock(dir)?;
    let mut swept = Vec::new();
    for (path, entry) in entries(dir)? {
        match entry {
            Ok(entry) if entry.owner.status() == OwnerStatus::Dead => swept.push(undo(&entry, &path)),
            Ok(_) => {}
            Err(problem) => swept.push(unreadable(&path, problem)),
        }
    }
    remove_stale_temporaries(dir)?;
    Ok(swept)
}

/// Undoes every recorded change. Processes are killed first, because they keep the other resources
/// busy. The state file is removed last, and only if nothing failed.
fn undo(entry: &StateFile, path: &Path) -> SweepReport {
    let mut swept = SweepReport { run: entry.run.clone(), done: Vec::new(), left: Vec::new() };
    kill_processes(entry, &mut swept);
    entry.docker.iter().for_each(|project| project.remove(&mut swept));
    for group in &entry.control_groups {
        swept.note(format!("removed the control group `{}`", group.display()), ignore_not_found(fs::remove_dir(group)));
    }
    for name in &entry.namespaces {
        swept.note(format!("deleted namespace `{name}`"), delete_namespace(name));
    }
    for target in entry.mounts.iter().chain(&crate::fuse_mounts_in(&entry.run_dir.join("nodes"))) {
        swept.note(format!("unmounted `{}`", target.display()), unmount(target));
    }
    for dir in &entry.temporary {
        swept.note(format!("removed `{}`", dir.display()), remove_tree(dir));
    }
    if swept.left.is_empty() {
        swept.note(String::new(), ignore_not_found(fs::remove_file(path)));
    }
    swept
}

impl SweepReport {
    /// Records an outcome: undone (`Ok(true)`), nothing to undo (`Ok(false)`), or failed.
    fn note(&mut self, what: String, outcome: io::Result<bool>) {
        match outcome {
            Ok(true) if !what.is_empty() => self.done.push(what),
            Ok(_) => {}
            Err(error) => self.left.push(format!("{what}: {error}")),
        }
    }
}

fn kill_processes(entry: &StateFile, swept: &mut SweepReport) {
    let inodes: Vec<u64> = entry.namespaces.iter().filter_map(|name| namespace_inode(name)).collect();
    let tag = format!("{RUN_VARIABLE}={}", entry.run);
    let mark = entry.mark();
    // Recorded numbers mean nothing after a reboot.
    let recorded: &[ProcessIdentity] = if entry.owner.boot == boot() { &entry.processes } else { &[] };
    let is_ours = |process: &Process| {
        recorded.iter().any(|recorded| (recorded.pid, recorded.start) == (process.pid, process.start))
            || process.network().is_some_and(|inode| inodes.contains(&inode))
            || process.carries(&tag)
            || (process.start >= entry.owner.start && process.mark() == Some(mark))
    };
    let (killed, left) = process::kill_until_gone(|| process::find(is_ours), KILL_TIMEOUT);
    if !killed.is_empty() {
        let plural = if killed.len() == 1 { "process" } else { "processes" };
        swept.done.push(format!("killed {} {plural}", killed.len()));
    }
    swept.left.extend(left.iter().map(|process| format!("process {} survives SIGKILL", process.pid)));
}

/// The inode of a named namespace; `None` if the name is not (or no longer) a namespace.
fn namespace_inode(name: &str) -> Option<u64> {
    let metadata = fs::metadata(Path::new(NAMESPACES).join(name)).ok()?;
    // A name whose mount is gone is an empty file on the directory's own device, with an inode that
    // means something else.
    let device = fs::metadata("/proc/self/ns/net").ok()?.dev();
    (metadata.dev() == device).then_some(metadata.ino())
}

/// Removes the name. The namespace ends with its last process.
fn delete_namespace(name: &str) -> io::Result<bool> {
    let path = Path::new(NAMESPACES).join(name);
    unmount(&path)?;
    ignore_not_found(fs::remove_file(&path))
}

fn unmount(target: &Path) -> io::Result<bool> {
    match rustix::mount::unmount(target, rustix::mount::UnmountFlags::DETACH) {
        Ok(()) => Ok(true),
        // Not a mount point (any more), or not there.
        Err(rustix::io::Errno::INVAL | rustix::io::Errno::NOENT) => Ok(false),
        // Without the privilege to mount, this run cannot have mounted it.
        Err(rustix::io::Errno::PERM | rustix::io::Errno::ACCESS) if !is_mounted(target) => Ok(false),
        Err(error) => Err(error.into()),
    }
}

fn is_mounted(target: &Path) -> bool {
    let mounts = fs::read_to_string("/proc/self/mountinfo").unwrap_or_default();
    mounts.lines().any(|line| line.split(' ').nth(4).is_some_and(|mount_point| Path::new(mount_point) == target))
}

fn remove_tree(dir: &Path) -> io::Result<bool> {
    ignore_not_found(fs::remove_dir_all(dir))
}

/// Maps "not found" to `Ok(false)`.
fn ignore_not_found(outcome: io::Result<()>) -> io::Result<bool> {
    match outcome {
        Ok(()) => Ok(true),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(error) => Err(error),
    }
}

fn unreadable(path: &Path, problem: String) -> SweepReport {
    let name = path.file_stem().map_or(String::new(), |name| name.to_string_lossy().into_owned());
    SweepReport { run: name, done: Vec::new(), left: vec![format!("`{}`: {problem}", path.display())] }
}

/// The state files of a directory in order of name; one that cannot be read has its reason.
fn entries(dir: &Path) -> Result<Vec<(PathBuf, std::result::Result<StateFile, String>)>> {
    let listed = fs::read_dir(dir).context(|| format!("read the directory `{}`", dir.display()))?;
    let mut paths: Vec<PathBuf> = listed.flatten().map(|entry| entry.path()).collect();
    paths.retain(|path| path.extension().is_some_and(|extension| extension == "json"));
    paths.sort();
    Ok(paths.into_iter().map(|path| (path.clone(), read_entry(&path))).collect())
}

fn read_entry(path: &Path) -> std::result::Result<StateFile, String> {
    let text = fs::read_to_string(path).map_err(|error| error.to_string())?;
    let entry: StateFile = serde_json::from_str(&text).map_err(|error| error.to_string())?;
    if entry.format == FORMAT { Ok(entry) } else { Err(format!("format {} is not known", entry.format)) }
}

/// Writes a temporary file and renames it, so that readers never see a partial file.
fn write_entry(path: &Path, entry: &StateFile) -> Result<()> {
    let temporary = path.with_extension(format!("half-{}", std::process::id()));
    let text =
        serde_json::to_vec_pretty(entry).map_err(io::Error::from).context(|| "write the state file".to_string())?;
    fs::write(&temporary, text).context(|| format!("write `{}`", temporary.display()))?;
    fs::rename(&temporary, path).context(|| format!("write `{}`", path.display()))
}

/// Removes the temporary files of writers that died before renaming.
fn remove_stale_temporaries(dir: &Path) -> Result<()> {
    let listed = fs::read_dir(dir).context(|| format!("read the directory `{}`", dir.display()))?;
    for path in listed.flatten().map(|entry| entry.path()) {
        let writer = path.extension().and_then(|extension| extension.to_str()?.strip_prefix("half-")?.parse().ok());
        if writer.is_some_and(|pid: u32| Process::look(pid).is_none_or(|process| !process.is_alive())) {
            let _ = fs::remove_file(path);
        }
    }
    Ok(())
}

/// Held while state files are made or swept, so that two starts at the same time do not undo each
/// other's work.
fn lock(dir: &Path) -> Result<File> {
    let file = File::create(dir.join("lock")).context(|| format!("open the lock of `{}`", dir.display()))?;
    rustix::fs::flock(&file, FlockOperation::LockExclusive).context(|| format!("lock `{}`", dir.display()))?;
    Ok(file)
}

/// Processes are found by the name of their run, so it must be unique beyond one registry. An
/// abstract socket holds it until it is closed, however its owner ends.
fn reserve_name(run: &str) -> io::Result<UnixDatagram> {
    UnixDatagram::bind_addr(&SocketAddr::from_abstract_name(format!("assize-run/{run}"))?)
}

fn check_run_id(run: &str) -> Result<()> {
    let is_valid =
        (1..=64).contains(&run.len()) && run.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
    if is_valid {
        Ok(())
    } else {
        Err(Error::State(format!("`{run}` cannot name a run; use letters, digits, `-` and `_`")))
    }
}

fn boot() -> String {
    fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default().trim().to_string()
}

fn pid_namespace() -> String {
    fs::read_link("/proc/self/ns/pid").map_or(String::new(), |link| link.to_string_lossy().into_owned())
}
