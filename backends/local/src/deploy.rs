//! Deploys a system on this machine: chooses the testbed (loopback or network namespaces), starts
//! the nodes, waits until they are ready, and stops them.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use base::NodeId;
use report::SkippedFault;
use runner::{Folder, RunPlan, Stop, Unsupported, leave_out};
use sut::{Launch, Layout, PortSpec, RunError, Site, System};
use testbed::{ClientNamespace, Framing, Guard, Loopback, LoopbackOptions, Namespaces, Testbed, User};

use crate::logs::start_error;
use crate::support::unsupported;
use crate::{LocalBackend, Network};

/// A system on its testbed.
pub(crate) struct DeployedSystem {
    /// `None` for a system that was already running.
    testbed: Option<Arc<Mutex<Box<dyn Testbed>>>>,
    /// Addresses and folders.
    pub site: Site,
    /// The network namespace of its clients.
    pub clients: ClientNamespace,
    /// The testbed's name.
    pub name: &'static str,
    /// Notes about the testbed, for the report.
    pub notes: Vec<String>,
    /// The faults of the plan that cannot be injected here.
    pub left_out: Vec<SkippedFault>,
    /// The user that nodes run as, if it differs from ours.
    user: Option<User>,
}

const STOP_GRACE_PERIOD: Duration = Duration::from_secs(2);

impl DeployedSystem {
    /// Creates the testbed and the addresses, and takes the unsupported faults out of the plan.
    /// Starts nothing yet.
    ///
    /// # Errors
    /// What is missing, with a hint.
    pub(crate) fn prepare(
        backend: &LocalBackend,
        plan: &mut RunPlan,
        guard: &Guard,
        folder: &Folder,
    ) -> Result<DeployedSystem, RunError> {
        let seed = plan.seed;
        let site = |layout| Site {
            layout,
            folder: folder.path().to_path_buf(),
            // One segment of a path: servers route by slashes.
            prefix: format!("{}-", guard.tag().run()),
            seed,
        };
        let (ports, framed) = match plan.system.info().launch.clone() {
            Launch::Attached(_) => {
                let hint = "let the run start the system (`kind = \"command\"`), or take the faults out";
                let unsupported = Unsupported::new("faults cannot be injected into a system that runs already", hint);
                return Ok(DeployedSystem {
                    testbed: None,
                    left_out: leave_out(plan, &|_, _| Some(unsupported.clone()))?,
                    site: site(Layout::default()),
                    clients: ClientNamespace::default(),
                    name: "attached",
                    user: None,
                    notes: vec!["attached to a running system: no process or network faults".into()],
                });
            }
            Launch::Processes { ports, relayed } => (ports, relayed),
        };
        let prepared = PreparedTestbed::make(backend.network, framed && backend.relays, plan, guard, &ports);
        let supported = prepared.and_then(|prepared| {
            let (capabilities, bypassed) = (prepared.testbed.capabilities(), framed && !backend.relays);
            let supported = leave_out(plan, &|injection, plan| unsupported(&capabilities, bypassed, injection, plan));
            let left_out = supported.map_err(|refused| match refused {
                RunError::Unavailable(text) => {
                    RunError::Unavailable([&prepared.notes[..], &[text]].concat().join("\n"))
                }
                other => other,
            })?;
            Ok((prepared, left_out))
        });
        refuse_missing(&plan.system, &supported)?;
        let (PreparedTestbed { mut testbed, layout, mut notes }, left_out) = supported?;
        let user = other_user(&plan.system, folder)?;
        match (&user, &plan.system.info().user) {
            (Some(user), _) => testbed.nodes().run_as(user.clone()),
            (None, Some(name)) => {
                notes.push(format!("only root can run nodes as `{name}`: they run as the user who started assize"))
            }
            (None, None) => {}
        }
        let clients = testbed.client_namespace();
        let name = testbed.name();
        let testbed = Some(Arc::new(Mutex::new(testbed)));
        Ok(DeployedSystem { testbed, site: site(layout), clients, name, notes, left_out, user })
    }

    /// The testbed, if the system runs on one.
    pub(crate) fn testbed(&self) -> Option<MutexGuard<'_, Box<dyn Testbed>>> {
        self.testbed.as_ref().map(|testbed| testbed.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Starts or restarts a node. Does nothing for an attached system.
    pub(crate) fn start(&self, system: &System, node: NodeId) -> Result<Vec<testbed::Evidence>, RunError> {
        let Some(mut testbed) = self.testbed() else { return Ok(Vec::new()) };
        let data = self.site.node_folder(node).join("data");
        let made = std::fs::create_dir_all(&data).and_then(|()| self.user.iter().try_for_each(|user| user.give(&data)));
        made.map_err(|error| base::io_error::at(&data, error))?;
        Ok(vec![testbed.start(node, &system.deployment.start_command(node, &self.site))?])
    }

    /// Starts every node and waits until all are ready. Call it from the clients' network
    /// namespace.
    ///
    /// # Errors
    /// Which node does not come up, why, and the end of its log.
    pub(crate) fn start_all(&self, system: &System, stop: &Stop) -> Result<Duration, RunError> {
        let began = Instant::now();
        for node in NodeId::all(system.nodes()) {
            self.start(system, node)?;
        }
        for node in NodeId::all(system.nodes()) {
            self.wait_ready(system, node, began + system.info().start_timeout, stop)?;
        }
        Ok(began.elapsed())
    }

    fn wait_ready(&self, system: &System, node: NodeId, deadline: Instant, stop: &Stop) -> Result<(), RunError> {
        loop {
            let Err(reason) = system.deployment.poll_ready(node, &self.site) else { return Ok(()) };
            if let Some((ended, exit)) = self.ended(system, node) {
                return Err(self.start_error(ended, &format!("ended with {exit}{}", hint(exit))));
            }
            if Instant::now() > deadline {
                return Err(self.start_error(node, &format!("did not come up in time: {reason}")));
            }
            if stop.is_set() {
                return Err(RunError::Interrupted { folder: self.site.folder.display().to_string() });
            }
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    /// A node whose exit explains why `node` is not ready: itself, or a peer that it may wait for.
    /// A peer that has left a process in the background may still serve.
    fn ended(&self, system: &System, node: NodeId) -> Option<(NodeId, testbed::Exit)> {
        let mut testbed = self.testbed()?;
        if let Some(exit) = testbed.exit_status(node) {
            return Some((node, exit));
        }
        let gone = |other| testbed.exit_status(other).filter(|_| !testbed.is_running(other)).map(|exit| (other, exit));
        NodeId::all(system.nodes()).find_map(gone)
    }

    fn start_error(&self, node: NodeId, what: &str) -> RunError {
        start_error(node, what, &self.site.node_folder(node).join("log"))
    }

    /// Heals all links and resumes every paused node.
    pub(crate) fn heal(&self) {
        if let Some(mut testbed) = self.testbed() {
            let _ = testbed.heal_links(true);
        }
    }

    /// Stops every node, with the system's own command first if it has one.
    pub(crate) fn stop(&self, system: &System) {
        for node in NodeId::all(system.nodes()) {
            if let Some((program, arguments)) = system.deployment.stop_command(node, &self.site) {
                let _ = std::process::Command::new(program).args(arguments).stdin(std::process::Stdio::null()).status();
            }
        }
        if let Some(mut testbed) = self.testbed() {
            let _ = testbed.stop_all(STOP_GRACE_PERIOD);
        }
    }
}

/// A testbed with its addresses.
struct PreparedTestbed {
    testbed: Box<dyn Testbed>,
    layout: Layout,
    /// Why it is not the first choice, if it is not.
    notes: Vec<String>,
}

impl PreparedTestbed {
    fn make(
        network: Network,
        relays: bool,
        plan: &RunPlan,
        guard: &Guard,
        ports: &[PortSpec],
    ) -> Result<PreparedTestbed, RunError> {
        let namespaces = || PreparedTestbed::with(Namespaces::new(guard)?, plan, ports);
        let loopback = || {
            let relay = relays.then_some(Framing::Frames);
            Loopback::new(guard, LoopbackOptions { seed: plan.seed.derive("links"), relay })
        };
        match network {
            Network::Loopback => Ok(PreparedTestbed::with(loopback()?, plan, ports)?),
            Network::Namespaces => namespaces().map_err(|error| {
                RunError::Unavailable(format!("{error}; or choose `--set testbed=auto`, which falls back to loopback"))
            }),
            // Making them is the only proof: a container may grant namespaces and forbid the mounts
            // that keep them.
            Network::Auto => namespaces().or_else(|refused| {
                let prepared = PreparedTestbed::with(loopback()?.instead_of_namespaces(&refused), plan, ports)?;
                Ok(PreparedTestbed {
                    notes: vec![format!("on loopback instead of network namespaces: {refused}")],
                    ..prepared
                })
            }),
        }
    }

    fn with(
        mut testbed: impl Testbed + 'static,
        plan: &RunPlan,
        ports: &[PortSpec],
    ) -> Result<PreparedTestbed, testbed::Error> {
        let layout = testbed.layout(plan.system.nodes(), ports)?;
        Ok(PreparedTestbed { testbed: Box::new(testbed), layout, notes: Vec::new() })
    }
}

/// The user that nodes run as, if the plan names one and assize runs as root.
///
/// # Errors
/// If that user cannot reach the run folder.
fn other_user(system: &System, folder: &Folder) -> Result<Option<User>, RunError> {
    let Some(user) = system.info().user.as_deref().filter(|_| testbed::is_root()).and_then(User::find) else {
        return Ok(None);
    };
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

/// Reports all missing dependencies at once: those of the system and those of its faults.
fn refuse_missing(
    system: &System,
    supported: &Result<(PreparedTestbed, Vec<SkippedFault>), RunError>,
) -> Result<(), RunError> {
    let mut lines = system.missing();
    if lines.is_empty() {
        return Ok(());
    }
    match supported {
        Ok((_, left_out)) => lines.extend(report::skipped::refusal_reasons(left_out)),
        Err(error) => lines.push(error.to_string()),
    }
    Err(RunError::Unavailable(lines.join("\n")))
}

/// A hint for the exit codes that a shell gives a meaning.
fn hint(exit: testbed::Exit) -> &'static str {
    match exit {
        testbed::Exit::Code(127) => " (the program of `system.start` was not found: is it installed, and on PATH?)",
        testbed::Exit::Code(126) => " (the program of `system.start` cannot be executed: is it `chmod +x`?)",
        testbed::Exit::Code(0) => " (it must stay in the foreground: leave out `&`, `--daemon` and the like)",
        _ => "",
    }
}
