//! Deploys a system on a testbed of this machine, and starts and stops the nodes.

use std::fs::File;
use std::io;
use std::process::{Command, ExitStatus, Stdio};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use base::NodeId;
use report::SkippedFault;
use runner::logs::NodeExit;
use runner::startup::StartHistory;
use runner::{Folder, RunPlan, leave_out};
use sut::{Launch, Layout, RunError, Site, System};
use testbed::sandbox::Sandbox;
use testbed::{ClientNamespace, Gateway, Guard, RunTag, Testbed, User};

use crate::LocalBackend;
use crate::assertion_terminals::AssertionTerminals;
use crate::launcher::node_exit;
use crate::preparation::{PreparedTestbed, TestbedRequest};
use crate::support::{NodeControllers, unsupported_when_attached};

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
    /// Whether the nodes could use relays, and the plan has turned them off.
    pub bypasses_relays: bool,
    pub controllers: NodeControllers,
    /// The user that nodes run as, if it differs from ours.
    pub user: Option<User>,
    pub tag: RunTag,
    starts: Mutex<StartHistory>,
    /// Set if the nodes have a network of their own.
    pub gateway: Option<Gateway>,
    /// By these, the nodes trust the certificates of the recorder or of a stand-in.
    trust_variables: Vec<(String, String)>,
    terminals: Mutex<AssertionTerminals>,
    /// `None` for a system that was already running. It is dropped after the nodes.
    pub sandbox: Option<Sandbox>,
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
        let prefix = guard.tag().key_prefix();
        let site = Site { layout: Layout::default(), folder: folder.path().to_path_buf(), prefix, seed: plan.seed };
        let Launch::Processes { ports, relayed } = plan.system.info().launch.clone() else {
            return DeployedSystem::attach(plan, site, guard.tag());
        };
        let bypasses_relays = relayed && !backend.relays;
        let user = crate::node_users::admit(plan, folder)?;
        let relays = relayed && backend.relays;
        let request = TestbedRequest { plan, guard, folder, ports: &ports, relays, user: user.as_ref() };
        let supported = request
            .prepare(backend.network)
            .and_then(|prepared| Ok((prepared.leave_out(plan, bypasses_relays)?, prepared)));
        refuse_missing(&plan.system, supported.as_ref().map(|(left_out, _)| &left_out[..]))?;
        let (left_out, prepared) = supported?;
        let PreparedTestbed { mut testbed, layout, mut notes, controllers, sandbox, gateway, trust_variables } =
            prepared;
        if let Some(user) = &user {
            testbed.nodes().run_as(user.clone());
        } else if let Some(name) = &plan.system.info().user {
            notes.push(format!("only root can run nodes as `{name}`: they run as the user who started assize"));
        }
        Ok(DeployedSystem {
            site: Site { layout, ..site },
            clients: testbed.client_namespace().in_sandbox(Some(&sandbox)),
            name: testbed.name(),
            testbed: Some(Arc::new(Mutex::new(testbed))),
            notes,
            left_out,
            bypasses_relays,
            controllers,
            user,
            tag: guard.tag(),
            gateway,
            sandbox: Some(sandbox),
            trust_variables,
            starts: Mutex::default(),
            terminals: Mutex::default(),
        })
    }

    /// A system that runs already. It has no testbed, so only commands of the plan can break it.
    fn attach(plan: &mut RunPlan, site: Site, tag: RunTag) -> Result<DeployedSystem, RunError> {
        if plan.schedule.regions.is_some() {
            let text = "a system that runs already cannot be placed in regions; take `[regions]` out";
            return Err(RunError::Unavailable(text.into()));
        }
        refuse_missing(&plan.system, Ok(&[]))?;
        Ok(DeployedSystem {
            testbed: None,
            left_out: leave_out(plan, &|_, _| Some(unsupported_when_attached()))?,
            bypasses_relays: false,
            controllers: NodeControllers::default(),
            site,
            clients: ClientNamespace::default(),
            name: "attached",
            user: None,
            tag,
            gateway: None,
            sandbox: None,
            trust_variables: Vec::new(),
            starts: Mutex::default(),
            terminals: Mutex::default(),
            notes: vec!["attached to a running system: only commands of the plan can break it".into()],
        })
    }

    /// Whether the system was already running.
    pub(crate) fn is_attached(&self) -> bool {
        self.testbed.is_none()
    }

    /// The testbed, if the system runs on one.
    pub(crate) fn testbed(&self) -> Option<MutexGuard<'_, Box<dyn Testbed>>> {
        self.testbed.as_ref().map(|testbed| base::thread::lock(testbed))
    }

    /// Starts or restarts a node's programs. Does nothing for an attached system.
    pub(crate) fn start(&self, system: &System, node: NodeId) -> Result<Vec<testbed::Evidence>, RunError> {
        let Some(mut testbed) = self.testbed() else { return Ok(Vec::new()) };
        let context = self.starts().next_start(node);
        let mut programs = system.node_programs(node, &self.site, &context);
        let mut terminals = base::thread::lock(&self.terminals);
        for (index, program) in programs.iter_mut().enumerate() {
            let file = self.site.folder.join(runner::oracles::create_assertion_file(&self.site.folder, node)?);
            let file = terminals.output((node, index), &program.spec, file);
            program.spec.env.push((runner::oracles::ASSERTION_VARIABLE.into(), file.display().to_string()));
            program.spec.env.extend(self.trust_variables.iter().cloned());
        }
        Ok(vec![testbed.nodes().start_programs(node, &programs)?])
    }

    /// How each node is to be started next.
    pub(crate) fn starts(&self) -> MutexGuard<'_, StartHistory> {
        base::thread::lock(&self.starts)
    }

    /// How a node, or one of its programs, has ended without a fault.
    pub(crate) fn unexpected_exit(&self, node: NodeId) -> Option<NodeExit> {
        let mut testbed = self.testbed()?;
        if let Some((name, exit)) = testbed.nodes().ended_program(node) {
            return Some(node_exit(exit, Some(&name)));
        }
        let exit = testbed.exit_status(node)?;
        (!testbed.is_running(node)).then(|| node_exit(exit, None))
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
            if let Some((program, arguments)) = system.lifecycle().node_stop(node, &self.site) {
                let mut command = Command::new(program);
                command.args(arguments);
                let _ = self.clients.run_inside(|| self.run_for_node(command, node));
            }
        }
        if let Some(mut testbed) = self.testbed() {
            let _ = testbed.stop_all(STOP_GRACE_PERIOD);
        }
    }

    /// The output goes to the node's log. On the terminal, no secret would be redacted from it.
    fn run_for_node(&self, mut command: Command, node: NodeId) -> io::Result<ExitStatus> {
        let log = File::options().append(true).open(self.site.node_folder(node).join("log"))?;
        command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
        sut::spawning::spawn(command)?.wait()
    }
}

/// Reports all missing dependencies at once: those of the system and those of its faults.
fn refuse_missing(system: &System, left_out: Result<&[SkippedFault], &RunError>) -> Result<(), RunError> {
    let mut lines = system.missing();
    if lines.is_empty() {
        return Ok(());
    }
    match left_out {
        Ok(left_out) => lines.extend(report::skipped::refusal_reasons(left_out)),
        Err(error) => lines.push(error.to_string()),
    }
    Err(RunError::Unavailable(lines.join("\n")))
}
