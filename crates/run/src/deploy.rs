//! Brings a system up on a testbed, and takes it down.

use std::io::{Read as _, Seek as _, SeekFrom};
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use base::NodeId;
use load::EngineOptions;
use report::LeftOut;
use system::{Deployment, Site, System};
use testbed::{
    ClientNamespace, Framing, Guard, Layout, Loopback, LoopbackOptions, Namespaces, PortSpec, Testbed, User,
};

use crate::error::RunError;
use crate::folder::Folder;
use crate::plan::{Plan, TestbedKind};
use crate::reach::Reach;
use crate::record::NodeProblem;
use crate::stop::Stop;

/// A system that runs.
pub struct Deployed {
    /// Where it runs; none for a system that ran already.
    testbed: Option<Arc<Mutex<Box<dyn Testbed>>>>,
    /// Addresses and folders.
    pub site: Site,
    /// Where its clients live.
    pub clients: ClientNamespace,
    /// The testbed's name.
    pub name: &'static str,
    /// What a reader should know of where it runs.
    pub notes: Vec<String>,
    /// Faults of the plan that cannot be inflicted here.
    pub left_out: Vec<LeftOut>,
    /// As whom nodes run, if not as assize does.
    user: Option<User>,
}

const GRACE: Duration = Duration::from_secs(2);

impl Deployed {
    /// Makes the testbed and the addresses, and takes the faults out of the plan that cannot be
    /// inflicted there; starts nothing yet.
    ///
    /// # Errors
    /// What is missing, and the way out.
    pub fn prepare(plan: &mut Plan, guard: &Guard, folder: &Folder) -> Result<Deployed, RunError> {
        let seed = plan.seed;
        let site = |layout| Site {
            layout,
            folder: folder.path().to_path_buf(),
            // One segment of a path: servers route by slashes.
            prefix: format!("{}-", folder.id()),
            seed,
        };
        let ports = match plan.system.deployment() {
            Deployment::Attached(_) => {
                return Ok(Deployed {
                    testbed: None,
                    left_out: Reach::Attached.limit(plan)?,
                    site: site(Layout::default()),
                    clients: ClientNamespace::default(),
                    name: "attached",
                    user: None,
                    notes: vec!["attached to a running system: no process or network faults".into()],
                });
            }
            Deployment::Processes { ports, .. } => ports,
        };
        let ground = Ground::make(plan, guard, &ports);
        let limited = ground.and_then(|ground| {
            let limited = Reach::Testbed(ground.testbed.capabilities()).limit(plan);
            let left_out = limited.map_err(|refused| refused.after(&ground.notes))?;
            Ok((ground, left_out))
        });
        refuse_missing(&*plan.system, &limited)?;
        let (Ground { mut testbed, layout, mut notes }, left_out) = limited?;
        let user = other_user(&*plan.system, folder)?;
        match (&user, plan.system.user()) {
            (Some(user), _) => testbed.nodes().run_as(user.clone()),
            (None, Some(name)) => {
                notes.push(format!("only root can run nodes as `{name}`: they run as the user who started assize"))
            }
            (None, None) => {}
        }
        let clients = testbed.client_namespace();
        let name = testbed.name();
        let testbed = Some(Arc::new(Mutex::new(testbed)));
        Ok(Deployed { testbed, site: site(layout), clients, name, notes, left_out, user })
    }

    /// The testbed, if the system runs on one.
    pub fn testbed(&self) -> Option<MutexGuard<'_, Box<dyn Testbed>>> {
        self.testbed.as_ref().map(|testbed| testbed.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Starts a node, first or again. A system that ran already has none to start.
    pub fn start(&self, system: &dyn System, node: NodeId) -> Result<Vec<testbed::Evidence>, RunError> {
        let Some(mut testbed) = self.testbed() else { return Ok(Vec::new()) };
        let data = self.site.node_folder(node).join("data");
        let made = std::fs::create_dir_all(&data).and_then(|()| self.user.iter().try_for_each(|user| user.give(&data)));
        made.map_err(|error| base::trouble::at(&data, error))?;
        Ok(vec![testbed.start(node, &system.spec(node, &self.site))?])
    }

    /// Starts every node and waits until all serve. Call it from a thread that may reach them.
    ///
    /// # Errors
    /// Which node does not come up, why, and the end of its log.
    pub fn start_all(&self, system: &dyn System, stop: &Stop) -> Result<Duration, RunError> {
        let began = Instant::now();
        for node in NodeId::all(system.nodes()) {
            self.start(system, node)?;
        }
        for node in NodeId::all(system.nodes()) {
            self.wait_ready(system, node, began + system.start_limit(), stop)?;
        }
        Ok(began.elapsed())
    }

    fn wait_ready(&self, system: &dyn System, node: NodeId, limit: Instant, stop: &Stop) -> Result<(), RunError> {
        loop {
            let Err(reason) = system.ready(node, &self.site) else { return Ok(()) };
            if let Some((ended, exit)) = self.ended(system, node) {
                return Err(self.not_up(ended, &format!("ended with {exit}{}", hint(exit))));
            }
            if Instant::now() > limit {
                return Err(self.not_up(node, &format!("did not come up in time: {reason}")));
            }
            if stop.is_set() {
                return Err(RunError::Interrupted { folder: self.site.folder.display().to_string() });
            }
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    /// Why a node does not come up: it ended, or it waits for another that did. What another leaves
    /// in the background may serve.
    fn ended(&self, system: &dyn System, node: NodeId) -> Option<(NodeId, testbed::Exit)> {
        let mut testbed = self.testbed()?;
        if let Some(exit) = testbed.exit_status(node) {
            return Some((node, exit));
        }
        let gone = |other| testbed.exit_status(other).filter(|_| !testbed.is_running(other)).map(|exit| (other, exit));
        NodeId::all(system.nodes()).find_map(gone)
    }

    fn not_up(&self, node: NodeId, what: &str) -> RunError {
        not_up(node, what, &self.site.node_folder(node).join("log"))
    }

    /// Opens all links and lets every paused node go on.
    pub fn heal(&self) {
        if let Some(mut testbed) = self.testbed() {
            let _ = testbed.heal_links(true);
        }
    }

    /// Stops every node, with the system's own command first if it has one.
    pub fn stop(&self, system: &dyn System) {
        for node in NodeId::all(system.nodes()) {
            if let Some((program, arguments)) = system.stop(node, &self.site) {
                let _ = std::process::Command::new(program).args(arguments).stdin(std::process::Stdio::null()).status();
            }
        }
        if let Some(mut testbed) = self.testbed() {
            let _ = testbed.stop_all(GRACE);
        }
    }
}

/// Why a node does not come up, with the end of its log.
pub fn not_up(node: NodeId, what: &str, log: &Path) -> RunError {
    let starved = testbed::tells_of_full_disk(log);
    let why = if starved { " because the disk was full: make room, or choose another with `--runs`" } else { "" };
    let tail: String = log_tail(log, 0, 8).iter().map(|line| format!("\n  | {line}")).collect();
    let tail = if tail.is_empty() { " (its log is empty)".into() } else { format!("; the end of its log:{tail}") };
    RunError::Unavailable(format!("{node} {what}{why}{tail}"))
}

/// The last lines of a log, of those after byte `start`. A log may be huge, or no UTF-8.
pub fn log_tail(log: &Path, start: u64, count: usize) -> Vec<String> {
    const MAX_BYTES: u64 = 16 << 10;
    const MAX_LINE_CHARACTERS: usize = 400;
    let read = || {
        let (mut file, mut bytes) = (std::fs::File::open(log)?, Vec::new());
        let length = file.metadata()?.len();
        file.seek(SeekFrom::Start(length.saturating_sub(MAX_BYTES).max(start)))?;
        file.take(MAX_BYTES).read_to_end(&mut bytes).map(|_| bytes)
    };
    let bytes = read().unwrap_or_default();
    let text = plan::secret::redact(&String::from_utf8_lossy(&bytes));
    let lines: Vec<&str> = text.lines().filter(|line| !line.trim().is_empty()).collect();
    lines[lines.len().saturating_sub(count)..]
        .iter()
        .map(|line| line.chars().take(MAX_LINE_CHARACTERS).collect())
        .collect()
}

/// What is wrong with a node when a run is over: it ended although no fault ended it (`exit` says
/// how), or its log tells of a panic, in a line that no fault excuses.
pub fn problem(node: NodeId, log: &Path, exit: Option<String>, excused: impl Fn(u64) -> bool) -> Option<NodeProblem> {
    let mut findings = testbed::scan_log(log).unwrap_or_default();
    findings.retain(|found| !excused(found.line));
    let told = |found: &testbed::Finding| format!("{}:{}: {}", crate::judge::short_path(log), found.line, found.text);
    let evidence: Vec<String> = findings.iter().map(told).collect();
    let node = node.to_string();
    if let Some(exit) = exit {
        let starved = testbed::tells_of_full_disk(log);
        let why = if starved { ", when the disk was full" } else { "" };
        let text = format!("ended by itself with {exit}{why}");
        return Some(NodeProblem { node, text, evidence, survived: false, starved });
    }
    let survived = findings.iter().all(|found| found.kind == testbed::FindingKind::Exception);
    let what = if survived { "an exception" } else { "a panic" };
    let text = format!("has {what} in its log");
    (!evidence.is_empty()).then_some(NodeProblem { node, text, evidence, survived, starved: false })
}

/// A testbed with its addresses.
struct Ground {
    testbed: Box<dyn Testbed>,
    layout: Layout,
    /// Why it is not the first choice, if it is not.
    notes: Vec<String>,
}

impl Ground {
    fn make(plan: &Plan, guard: &Guard, ports: &[PortSpec]) -> Result<Ground, RunError> {
        let namespaces = || Ground::with(Namespaces::new(guard)?, plan, ports);
        let loopback = || {
            let relay = (is_framed(plan) && plan.relays).then_some(Framing::Frames);
            Loopback::new(guard, LoopbackOptions { seed: plan.seed.derive("links"), relay })
        };
        match plan.testbed {
            // Worlds in virtual time deploy their nodes themselves; who asks for some all the same
            // gets real ones.
            TestbedKind::Loopback | TestbedKind::Simulated | TestbedKind::Virtual => {
                Ok(Ground::with(loopback()?, plan, ports)?)
            }
            TestbedKind::Namespaces => namespaces().map_err(|error| {
                RunError::Unavailable(format!("{error}; or choose `--set testbed=auto`, which takes what can be had"))
            }),
            // Making them is the only proof: a container may grant namespaces and forbid the mounts
            // that keep them.
            TestbedKind::Auto => namespaces().or_else(|refused| {
                let ground = Ground::with(loopback()?.instead_of_namespaces(&refused), plan, ports)?;
                Ok(Ground { notes: vec![format!("on loopback instead of network namespaces: {refused}")], ..ground })
            }),
        }
    }

    fn with(mut testbed: impl Testbed + 'static, plan: &Plan, ports: &[PortSpec]) -> Result<Ground, testbed::Error> {
        let layout = testbed.layout(plan.system.nodes(), ports)?;
        Ok(Ground { testbed: Box::new(testbed), layout, notes: Vec::new() })
    }
}

/// The load engine of a plan, for the system at that site.
pub fn engine_options(plan: &Plan, site: &Site) -> EngineOptions {
    let settings = &plan.client;
    // Made ahead: the engine's factory may not borrow the system. It takes as many as it needs.
    let groups = settings.connections.unwrap_or(settings.processes).min(settings.processes) as u32;
    let mut clients: Vec<_> = (0..groups).map(|group| Some(plan.system.client(group, site))).collect();
    let make = move |group: usize| clients[group].take().expect("each group's client is made once");
    let mut options = EngineOptions::new(plan.system.endpoints(site), make);
    settings.apply(&mut options);
    options.seed = plan.seed.derive("targets");
    options
}

/// Whether the nodes speak frames that relays know.
pub fn is_framed(plan: &Plan) -> bool {
    matches!(plan.system.deployment(), Deployment::Processes { relayed: true, .. })
}

/// As whom the nodes of a system run, if that is for assize to say.
///
/// # Errors
/// If that user cannot reach the run folder.
fn other_user(system: &dyn System, folder: &Folder) -> Result<Option<User>, RunError> {
    let Some(user) = system.user().filter(|_| testbed::is_root()).and_then(User::find) else { return Ok(None) };
    let barrier = user
        .barred_by(folder.path())
        .map_err(|error| RunError::Unavailable(format!("nothing can be started as `{}`: {error}", user.name())))?;
    match barrier {
        None => Ok(Some(user)),
        Some(barrier) => Err(RunError::Unavailable(format!(
            "`{}` (`system.user`) may not enter `{}`, in which its data would be; choose another place: `--runs /var/tmp/runs`",
            user.name(),
            barrier.display()
        ))),
    }
}

/// Tells everything that has to be installed at once: what the system needs, and what its faults
/// do.
fn refuse_missing(system: &dyn System, limited: &Result<(Ground, Vec<LeftOut>), RunError>) -> Result<(), RunError> {
    let mut lines = missing(system);
    if lines.is_empty() {
        return Ok(());
    }
    match limited {
        Ok((_, left_out)) => lines.extend(report::left_out::refused(left_out)),
        Err(error) => lines.push(error.to_string()),
    }
    Err(RunError::Unavailable(lines.join("\n")))
}

/// What the system needs and is not here, each with the way out.
pub fn missing(system: &dyn System) -> Vec<String> {
    let told = |missing: &system::Missing| format!("{} is missing; {}", missing.what, missing.way_out);
    system.missing().iter().map(told).collect()
}

/// What the exit codes of a shell say.
fn hint(exit: testbed::Exit) -> &'static str {
    match exit {
        testbed::Exit::Code(127) => " (the program of `system.start` was not found: is it installed, and on PATH?)",
        testbed::Exit::Code(126) => " (the program of `system.start` cannot be executed: is it `chmod +x`?)",
        testbed::Exit::Code(0) => " (it must stay in the foreground: leave out `&`, `--daemon` and the like)",
        _ => "",
    }
}
