//! Brings a cluster up, in the same order on every backend: the setup and start of the nodes, the
//! command that forms the cluster, readiness, and the setup of the clients and of the plan.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use base::{NodeId, Time};
use sut::{CLIENT_PORT, InitOutput, NodeCall, Probe, ProbeError, ReadinessProbe, RunError, Site, StartContext, System};

use crate::backend::fixture::{self, ServiceLauncher};
use crate::backend::listeners;
use crate::run_folder::secrets;

/// The pause between two probes. They back off, because each may start a program.
const MIN_POLL_INTERVAL: Duration = Duration::from_millis(10);
const MAX_POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The same for the steps of a fixture, each of which may load a whole application.
const MAX_STEP_PAUSE: Duration = Duration::from_secs(4);

/// The exit code with which the clients' setup command wants to be retried (`EX_TEMPFAIL`).
const TRY_AGAIN: i32 = 75;

/// What the error of a node that never gets ready says after the node's name.
pub const NOT_READY: &str = "did not come up in time";

/// The backend operations that [`start_cluster`] needs.
pub trait NodeLauncher {
    /// The run's clock.
    fn now(&self) -> Time;

    /// Lets time pass.
    ///
    /// # Errors
    /// If the user stops the run.
    fn sleep(&mut self, span: Duration) -> Result<(), RunError>;

    /// Sets these nodes up in parallel, and starts their programs.
    ///
    /// # Errors
    /// If a setup fails or is not done at `deadline`, or a program cannot be started.
    fn start(&mut self, nodes: &[NodeId], deadline: Time) -> Result<(), RunError>;

    /// What to add to the system's start timeout, for waits that the plan could not know.
    fn extra_start_time(&self) -> Duration {
        Duration::ZERO
    }

    /// Sends a node's readiness probe once, or else `other` from the clients' network.
    ///
    /// # Errors
    /// If the run cannot go on. A failed probe is the inner `Err`.
    fn probe(&mut self, node: NodeId, other: Option<ReadinessProbe>) -> Result<Result<(), NotReady>, RunError>;

    /// Runs a shell command from where the clients are, by default on the calling thread.
    ///
    /// # Errors
    /// If the run cannot go on. A failed command is the inner `Err`, with the end of its output.
    fn run_command(&mut self, line: &str, limit: Duration) -> Result<Result<(), String>, RunError> {
        let result = fixture::run_until(line, limit, &mut || self.sleep(Duration::ZERO).is_err());
        self.sleep(Duration::ZERO).map(|()| result)
    }

    /// Makes a call from where the clients are, by default on the calling thread.
    ///
    /// # Errors
    /// If the run cannot go on. A failed call is the inner `Err`.
    fn call(&mut self, call: NodeCall) -> Result<Result<String, String>, RunError> {
        let result = call.run(&mut || self.sleep(Duration::ZERO).is_err());
        self.sleep(Duration::ZERO).map(|()| result)
    }

    /// The error for a node whose exit explains why `awaited` is not ready, if there is one.
    fn exit_error(&mut self, awaited: NodeId) -> Option<RunError>;

    /// The error for a node that does not come up, with the end of its log.
    fn start_error(&self, node: NodeId, what: &str) -> RunError;

    /// Is told of a node that runs, but has not got ready in time.
    fn note_late(&mut self, _node: NodeId) {}

    /// The node's processes on this machine. A start error says where they listen.
    fn process_ids(&self, _node: NodeId) -> Vec<u32> {
        Vec::new()
    }

    /// Makes all that the nodes have written durable, if the backend can lose unsynced writes.
    ///
    /// # Errors
    /// If the run cannot go on.
    fn sync_disks(&mut self) -> Result<(), RunError> {
        Ok(())
    }

    /// `None` unless it can run a fixture inside a service.
    fn as_service_launcher(&mut self) -> Option<&mut dyn ServiceLauncher> {
        None
    }
}

/// Why a probe failed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NotReady {
    /// The reason in words.
    pub reason: String,
    /// The exit code, if the probe is a command that has one.
    pub code: Option<i32>,
    /// The status of the response, if that is what has failed a request.
    pub status: Option<u16>,
}

impl NotReady {
    /// A reason, and the exit code of a command.
    pub fn new(reason: String, code: Option<i32>) -> NotReady {
        NotReady { reason, code, status: None }
    }
}

impl From<ProbeError> for NotReady {
    fn from(error: ProbeError) -> NotReady {
        let reason = error.to_string();
        match error {
            ProbeError::Exit { status, .. } => NotReady::new(reason, status.code()),
            ProbeError::Status { status, .. } => NotReady { reason, code: None, status: Some(status) },
            _ => NotReady::new(reason, None),
        }
    }
}

/// Starts every node, and returns when the system serves.
///
/// # Errors
/// Which node does not come up, why, and the end of its log.
pub fn start_cluster(system: &System, site: &Site, launcher: &mut dyn NodeLauncher) -> Result<(), RunError> {
    let info = system.info();
    let nodes = Vec::from_iter(NodeId::all(system.nodes()));
    // A spare node runs too, but may not be ready before it joins.
    let members = &nodes[..info.first_members()];
    let mut startup = Startup { system, site, launcher, deadline: Time::ZERO };
    let has_early_fixture = startup.run_early_fixture()?;
    // Otherwise the next node would wait for one that cannot get ready.
    let has_early_hooks = info.starts_sequentially && system.lifecycle().cluster_init(site).is_none();
    for group in nodes.chunks(if info.starts_sequentially { 1 } else { nodes.len().max(1) }) {
        startup.deadline = startup.launcher.now() + info.start_timeout;
        group.iter().for_each(|node| log::debug!("starting {node}"));
        startup.launcher.start(group, startup.deadline)?;
        startup.deadline += startup.launcher.extra_start_time();
        if info.starts_sequentially && members.contains(&group[0]) {
            startup.run_after_start(if has_early_hooks { group } else { &[] })?;
            startup.wait_ready(group[0])?;
        }
    }
    let init = if system.fixture.is_saved_start { None } else { system.lifecycle().cluster_init(site) };
    if let Some(command) = &init {
        for &node in members.iter().take(info.serving_nodes()) {
            let port = || Probe::open_port(site.address(node, CLIENT_PORT), Duration::from_secs(1));
            startup.wait(node, &|| Some(ReadinessProbe::Request(port())), Awaited::Readiness, &|_| true)?;
        }
        if info.init_output.values().is_empty() {
            startup.run(NodeId(0), command, "`system.init`", &is_installed)?
        } else {
            startup.capture_init(command, &info.init_output)?
        }
    }
    startup.run_after_start(if has_early_hooks { &[] } else { members })?;
    members.iter().try_for_each(|node| startup.wait_ready(*node))?;
    // It belongs to the workload, so each run has its own. Only a fixture or a preload needs it earlier.
    let writes_data = !system.fixture.setup.is_empty() || system.fixture.preloaded_keys > 0;
    let skips_clients = system.fixture.saves_start && !writes_data;
    let client_setup = if skips_clients { None } else { system.programs().prepare_command(&system.servers(site)) };
    if let Some(command) = &client_setup {
        startup.deadline = startup.launcher.now() + info.start_timeout;
        startup.run(NodeId(0), command, "the setup of the clients", &|code| code == TRY_AGAIN)?;
    }
    if !has_early_fixture {
        startup.run_fixture()?;
    }
    let has_setup = nodes.iter().any(|node| system.node_setup(*node, site).command.is_some());
    let has_setup = has_setup || !system.fixture.setup.is_empty();
    if has_setup || init.is_some() || client_setup.is_some() { startup.launcher.sync_disks() } else { Ok(()) }
}

/// Whether one of these processes of this machine accepts connections of other hosts on a port.
pub fn is_listening(processes: &[u32], port: u16) -> bool {
    listeners::addresses(processes).iter().any(|it| it.port() == port && !it.ip().to_canonical().is_loopback())
}

/// The TCP ports on which these processes of this machine accept connections, in ascending order.
pub fn listening_ports(processes: &[u32]) -> Vec<u16> {
    BTreeSet::from_iter(listeners::addresses(processes).iter().map(|address| address.port())).into_iter().collect()
}

/// The shell has these exit codes for a program that is missing or not executable.
fn is_installed(code: i32) -> bool {
    !matches!(code, 126 | 127)
}

struct Startup<'a> {
    system: &'a System,
    site: &'a Site,
    launcher: &'a mut dyn NodeLauncher,
    deadline: Time,
}

impl Startup<'_> {
    /// A service may get ready only after its migrations, so a fixture inside one comes first, unless
    /// the cluster has yet to be formed. Returns whether it has run.
    fn run_early_fixture(&mut self) -> Result<bool, RunError> {
        let Startup { system, site, .. } = *self;
        let Some(service) = &system.fixture.service else { return Ok(false) };
        let has_steps = !system.fixture.setup.is_empty() && system.fixture.restore.is_none();
        if !has_steps || system.lifecycle().cluster_init(site).is_some() {
            return Ok(false);
        }
        let deadline = self.launcher.now() + system.info().start_timeout;
        self.services()?.start_for_fixture(service, deadline).map_err(|error| match error {
            RunError::Unavailable(why) => RunError::Unavailable(format!(
                "{why}\n`fixture.setup` has not run yet; if the start depends on it, make it a job of the Compose file"
            )),
            other => other,
        })?;
        self.run_fixture().map(|()| true)
    }

    fn run_fixture(&mut self) -> Result<(), RunError> {
        let Startup { system, site, .. } = *self;
        let Some(service) = &system.fixture.service else {
            return fixture::set_up(system, site, |line, limit| self.launcher.run_command(line, limit));
        };
        self.deadline = self.launcher.now() + system.info().start_timeout;
        fixture::set_up(system, site, |line, limit| self.run_in_service(service, line, limit))?;
        self.services()?.end_fixture()
    }

    /// Repeats a step while its database is still starting.
    fn run_in_service(&mut self, service: &str, line: &str, limit: Duration) -> Result<Result<(), String>, RunError> {
        let mut pause = MAX_POLL_INTERVAL;
        loop {
            let Err(failure) = self.services()?.run_in_service(service, line, limit)? else { return Ok(Ok(())) };
            if !failure.is_transient || self.launcher.now() >= self.deadline {
                return Ok(Err(failure.message));
            }
            if let Some(error) = self.launcher.exit_error(NodeId(0)) {
                return Err(error);
            }
            self.launcher.sleep(pause)?;
            pause = MAX_STEP_PAUSE.min(2 * pause);
        }
    }

    fn services(&mut self) -> Result<&mut dyn ServiceLauncher, RunError> {
        let unsupported = || RunError::Unavailable("this testbed cannot run commands in `fixture.service`".into());
        self.launcher.as_service_launcher().ok_or_else(unsupported)
    }

    fn wait_ready(&mut self, node: NodeId) -> Result<(), RunError> {
        self.wait(node, &|| None, Awaited::Readiness, &|_| true)
    }

    /// Runs a command until it succeeds.
    fn run(
        &mut self,
        node: NodeId,
        command: &str,
        name: &str,
        is_transient: &dyn Fn(i32) -> bool,
    ) -> Result<(), RunError> {
        let probe = || Some(ReadinessProbe::Command(command.to_string()));
        self.wait(node, &probe, Awaited::Command(name), is_transient)
    }

    fn run_after_start(&mut self, nodes: &[NodeId]) -> Result<(), RunError> {
        let Startup { system, site, .. } = *self;
        let mut commands = nodes.iter().filter_map(|node| Some((*node, system.lifecycle().after_start(*node, site)?)));
        commands.try_for_each(|(node, command)| self.run(node, &command, "`system.after_start`", &is_installed))
    }

    /// Runs `init` until it succeeds, and keeps its standard output out of all logs.
    fn capture_init(&mut self, command: &str, output: &InitOutput) -> Result<(), RunError> {
        let attempt = |launcher: &mut dyn NodeLauncher| {
            Ok(launcher.call(NodeCall::Command(command.into()))?.map_err(|reason| NotReady::new(reason, None)))
        };
        let printed = self.retry(NodeId(0), &attempt, Awaited::Command("`system.init`"), &|_| true)?;
        output.set(&printed).map_err(|why| RunError::Unavailable(format!("`system.init` {why}")))
    }

    /// Repeats a probe until it succeeds.
    fn wait(
        &mut self,
        node: NodeId,
        probe: &dyn Fn() -> Option<ReadinessProbe>,
        awaited: Awaited<'_>,
        is_transient: &dyn Fn(i32) -> bool,
    ) -> Result<(), RunError> {
        self.retry(node, &|launcher| launcher.probe(node, probe()), awaited, is_transient)
    }

    fn address_hint(&self, node: NodeId) -> Option<String> {
        if node.index() >= self.system.info().serving_nodes() {
            return None;
        }
        let found = listeners::addresses(&self.launcher.process_ids(node));
        if self.system.deployment.containers().is_some() {
            return listeners::hint_for_container(&found);
        }
        listeners::hint_for_process(&found, self.site.layout.address(node, CLIENT_PORT)?)
    }

    fn retry<T>(
        &mut self,
        node: NodeId,
        attempt: Attempt<'_, T>,
        awaited: Awaited<'_>,
        is_transient: &dyn Fn(i32) -> bool,
    ) -> Result<T, RunError> {
        let mut pause = MIN_POLL_INTERVAL;
        loop {
            let NotReady { reason, code, .. } = match attempt(self.launcher)? {
                Ok(result) => return Ok(result),
                Err(failure) => failure,
            };
            // The reason may quote a secret of `system.init` that is not known yet.
            log::debug!("a probe or a setup command of {node} has failed; exit code: {code:?}");
            if let Some(error) = self.launcher.exit_error(node) {
                return Err(error);
            }
            if self.launcher.now() >= self.deadline || code.is_some_and(|code| !is_transient(code)) {
                let hint = self.address_hint(node).map(|hint| format!("; {hint}")).unwrap_or_default();
                let failure = match awaited {
                    Awaited::Readiness => {
                        self.launcher.note_late(node);
                        NOT_READY.into()
                    }
                    Awaited::Command(name) => format!("runs, but {name} fails"),
                };
                return Err(self.launcher.start_error(node, &format!("{failure}: {reason}{hint}")));
            }
            self.launcher.sleep(pause)?;
            pause = MAX_POLL_INTERVAL.min(pause + pause / 2);
        }
    }
}

/// What the start of a node waits for.
#[derive(Clone, Copy)]
enum Awaited<'a> {
    Readiness,
    /// The success of the command with this name.
    Command(&'a str),
}

type Attempt<'a, T> = &'a dyn Fn(&mut dyn NodeLauncher) -> Result<Result<T, NotReady>, RunError>;

/// Remembers how each node is to be started next.
#[derive(Debug, Default)]
pub struct StartHistory {
    contexts: BTreeMap<NodeId, StartContext>,
}

impl StartHistory {
    /// The context of a start that happens now.
    pub fn next_start(&mut self, node: NodeId) -> StartContext {
        let context = self.contexts.entry(node).or_default();
        let current = context.clone();
        context.is_restart = true;
        current
    }

    /// Records that the node has lost its disk.
    pub fn mark_wiped(&mut self, node: NodeId) {
        self.contexts.entry(node).or_default().was_wiped = true;
    }

    /// From now on the node starts with this binary.
    pub fn upgrade(&mut self, node: NodeId, bin: &str) {
        self.contexts.entry(node).or_default().bin = Some(bin.to_string());
    }
}

/// Writes files below a folder. Returns the paths of the files and of their parent folders up to
/// `folder`. Only the owner can read a file with a secret or a private key.
///
/// # Errors
/// Which path cannot be written.
pub fn write_files(folder: &Path, files: &[(PathBuf, String)]) -> io::Result<Vec<PathBuf>> {
    std::fs::create_dir_all(folder).map_err(|error| base::io_error::at(folder, error))?;
    let mut written = vec![folder.to_path_buf()];
    for (name, text) in files {
        let file = folder.join(name);
        let write = || {
            std::fs::create_dir_all(file.parent().unwrap_or(folder))?;
            // The mode is set at the creation, so that nobody can open the file before it is filled.
            let mode = if secrets::is_private(text) { 0o600 } else { 0o666 };
            let mut out = std::fs::File::options().write(true).create(true).truncate(true).mode(mode).open(&file)?;
            io::Write::write_all(&mut out, text.as_bytes())
        };
        write().map_err(|error| base::io_error::at(&file, error))?;
        written.extend(file.ancestors().take_while(|path| *path != folder).map(Path::to_path_buf));
    }
    Ok(written)
}
