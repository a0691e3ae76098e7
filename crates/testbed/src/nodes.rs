//! Starts, signals, inspects and stops the processes of nodes. All local testbeds share this code.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::OpenOptions;
use std::io::Write;
use std::os::fd::OwnedFd;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use base::NodeId;
use rustix::process::Signal;

use crate::control_groups::{NodeGroups, NodeLimits};
use crate::cpu_account::CpuAccount;
use crate::error::{Error, IoContext, Result};
use crate::evidence::{Evidence, Exit};
use crate::process::{self, Process};
use crate::registry::{NODE_VARIABLE, RUN_VARIABLE, RunTag};
use crate::sandbox::Sandbox;
use crate::supervisor::{NodeIdentity, Supervisor};
use crate::user::User;
use sut::{NodeProgram, NodeSpec};

mod footprint;
mod limits;

pub use footprint::{Footprint, ProcessTreeMeter, proc_field};

/// How long a process may take to exit after SIGKILL or to stop after SIGSTOP. It can be slow in an
/// uninterruptible disk wait. After this time the action fails with an error.
const SIGNAL_TIMEOUT: Duration = Duration::from_secs(10);

/// The nodes of one testbed.
pub struct Nodes {
    tag: RunTag,
    supervisor: Arc<Supervisor>,
    slots: BTreeMap<NodeId, NodeProcess>,
    /// A node's own network namespace: handle and inode.
    networks: BTreeMap<NodeId, (Arc<OwnedFd>, u64)>,
    /// The network namespace of the nodes that have none of their own, if it is not the machine's.
    shared_network: Option<Arc<OwnedFd>>,
    /// The user that the nodes run as, if it is not assize's own.
    user: Option<User>,
    /// The processes that belonged to no node at the last scan, by pid and start time.
    unowned: BTreeSet<(u32, u64)>,
    /// Dropped before the groups that it changes.
    limits: NodeLimits,
    groups: NodeGroups,
}

#[derive(Default)]
struct NodeProcess {
    /// The programs of its latest start; at least one.
    programs: Vec<RunningProgram>,
    starts: u32,
    /// When the node's first process started. Older processes cannot belong to it, and are skipped.
    first_start: Option<u64>,
    account: CpuAccount,
}

struct RunningProgram {
    program: NodeProgram,
    /// It leads a session of its own.
    child: Child,
    /// Set once the child was reaped.
    exit: Option<Exit>,
}

impl Nodes {
    pub(crate) fn new(tag: RunTag) -> Result<Self> {
        let supervisor = Supervisor::new(Vec::new()).context(|| "start the supervisor thread".to_string())?;
        Ok(Nodes {
            tag,
            supervisor: Arc::new(supervisor),
            slots: BTreeMap::new(),
            networks: BTreeMap::new(),
            shared_network: None,
            user: None,
            unowned: BTreeSet::new(),
            limits: NodeLimits::default(),
            groups: NodeGroups::default(),
        })
    }

    /// Starts the node's future processes in this network namespace, which also identifies them.
    pub(crate) fn place(&mut self, node: NodeId, network: Arc<OwnedFd>, inode: u64) {
        self.networks.insert(node, (network, inode));
    }

    /// From now on nodes are started as this user, which only root can do.
    pub fn run_as(&mut self, user: User) {
        self.user = Some(user);
    }

    /// Starts the future processes of all nodes in one network namespace.
    pub(crate) fn place_together(&mut self, network: Arc<OwnedFd>) {
        self.shared_network = Some(network);
    }

    /// Starts the nodes in a sandbox. Call it before any node has started.
    pub fn confine(&mut self, sandbox: &Sandbox) {
        self.supervisor = Arc::clone(&sandbox.supervisor);
    }

    fn identity(&self, node: NodeId) -> Result<NodeIdentity> {
        let control_groups = self.groups.entrances(node).context(|| format!("open the control groups of {node}"))?;
        let network = self.networks.get(&node).map(|(network, _)| network).or(self.shared_network.as_ref()).cloned();
        Ok(NodeIdentity { network, user: self.user.clone(), control_groups })
    }

    pub(crate) fn start(&mut self, node: NodeId, spec: &NodeSpec) -> Result<Evidence> {
        self.start_programs(node, &[NodeProgram::only(spec.clone())])
    }

    /// Starts programs that run side by side on a node. The evidence names the first.
    pub fn start_programs(&mut self, node: NodeId, programs: &[NodeProgram]) -> Result<Evidence> {
        let starts = self.slots.get(&node).map_or(1, |slot| slot.starts + 1);
        self.launch(node, programs, starts)
    }

    /// Starts the command that prepares a node. It does not count as a start of the node.
    pub fn start_setup(&mut self, node: NodeId, spec: &NodeSpec) -> Result<Evidence> {
        self.launch(node, &[NodeProgram::only(spec.clone())], 0)
    }

    fn launch(&mut self, node: NodeId, programs: &[NodeProgram], starts: u32) -> Result<Evidence> {
        if self.is_running(node) {
            return Err(Error::State(format!("{node} is already running")));
        }
        if programs.is_empty() {
            return Err(Error::State(format!("{node} has no program")));
        }
        let commands = programs.iter().map(|it| self.command(node, &it.spec, starts)).collect::<Result<Vec<_>>>()?;
        for (index, (program, command)) in programs.iter().zip(commands).enumerate() {
            let spawned = self.supervisor.spawn_node(command, self.identity(node)?);
            let child = spawned.context(|| format!("start {node} with `{}`", program.spec.program.display()))?;
            let process = Process::look(child.id());
            let slot = self.slots.entry(node).or_default();
            slot.programs.truncate(index);
            slot.programs.push(RunningProgram { program: program.clone(), child, exit: None });
            slot.starts = starts;
            slot.first_start = slot.first_start.or(process.map(|process| process.start));
            if let Some(process) = process {
                let recorded = self.tag.record(|entry| entry.add_process(process));
                // The run was cleaned up meanwhile, so the process must not survive.
                recorded.inspect_err(|_| drop(self.kill(node)))?;
            }
        }
        Ok(Evidence::Started { node: node.into(), pid: self.slots[&node].programs[0].child.id() })
    }

    pub(crate) fn restart(&mut self, node: NodeId) -> Result<Evidence> {
        let slot = self.slots.get(&node).ok_or_else(|| Error::State(format!("{node} was never started")))?;
        let programs: Vec<NodeProgram> = slot.programs.iter().map(|running| running.program.clone()).collect();
        self.start_programs(node, &programs)
    }

    /// Sends SIGTERM to every process of the node, and returns how many there are.
    pub fn terminate(&mut self, node: NodeId) -> usize {
        self.update_cpu_times(node);
        let processes = self.find(node);
        for process in &processes {
            process.signal(Signal::TERM);
            // A stopped process gets the signal only once it goes on.
            process.signal(Signal::CONT);
        }
        processes.len()
    }

    /// The name and exit status of a program that has ended on a node with several.
    pub fn ended_program(&mut self, node: NodeId) -> Option<(String, Exit)> {
        self.reap(node);
        self.slots.get(&node)?.programs.iter().find_map(|running| running.program.name.clone().zip(running.exit))
    }

    pub(crate) fn kill(&mut self, node: NodeId) -> Result<Evidence> {
        self.update_cpu_times(node);
        let (pids, survivors) = process::kill_until_gone(|| self.find(node), SIGNAL_TIMEOUT);
        if let Some(process) = survivors.first() {
            return Err(Error::State(format!(
                "process {} of {node} survives SIGKILL in state {}",
                process.pid, process.state
            )));
        }
        // Its last thread may have left /proc before the process can be collected.
        let deadline = Instant::now() + SIGNAL_TIMEOUT;
        while self.is_running(node) && Instant::now() < deadline {
            std::thread::sleep(Duration::from_millis(1));
        }
        Ok(Evidence::Killed { node: node.into(), pids, exit: self.exit_status(node) })
    }

    pub(crate) fn pause(&mut self, node: NodeId) -> Result<Evidence> {
        let states = self.signal_until(node, Signal::STOP, |state| state == 'T');
        Ok(Evidence::Paused { node: node.into(), states })
    }

    pub(crate) fn resume(&mut self, node: NodeId) -> Result<Evidence> {
        let states = self.signal_until(node, Signal::CONT, |state| state != 'T');
        Ok(Evidence::Resumed { node: node.into(), states })
    }

    pub(crate) fn is_running(&mut self, node: NodeId) -> bool {
        self.reap(node);
        match self.slots.get(&node) {
            None => false,
            Some(slot) if slot.programs.iter().any(|running| running.exit.is_none()) => true,
            // The first process may have been a script that left a daemon behind.
            Some(_) => !self.find(node).is_empty(),
        }
    }

    /// The ids of the node's living processes.
    pub fn process_ids(&mut self, node: NodeId) -> Vec<u32> {
        self.find(node).iter().map(|process| process.pid).collect()
    }

    /// The ids of all nodes' processes when their resources were last measured. It scans nothing.
    pub fn sampled_process_ids(&self) -> Vec<u32> {
        self.slots.values().flat_map(|slot| slot.account.process_ids()).collect()
    }

    /// The same for one node.
    pub fn sampled_process_ids_of(&self, node: NodeId) -> Vec<u32> {
        self.slots.get(&node).into_iter().flat_map(|slot| slot.account.process_ids()).collect()
    }

    /// The node's own network namespace, if it has one.
    pub fn network(&self, node: NodeId) -> Option<crate::ClientNamespace> {
        Some(crate::ClientNamespace::of(&self.networks.get(&node)?.0))
    }

    /// The CPU time of all its processes so far.
    pub(crate) fn cpu(&mut self, node: NodeId) -> Duration {
        self.update_cpu_times(node);
        self.slots.get(&node).map_or(Duration::ZERO, |slot| slot.account.cpu())
    }

    fn update_cpu_times(&mut self, node: NodeId) {
        let processes = self.find(node);
        let Some(slot) = self.slots.get_mut(&node) else { return };
        slot.account.update(&processes);
    }

    pub(crate) fn exit_status(&mut self, node: NodeId) -> Option<Exit> {
        self.reap(node);
        self.slots.get(&node)?.programs[0].exit
    }

    pub(crate) fn stop_all(&mut self, grace: Duration) -> Result<Vec<Evidence>> {
        let nodes: Vec<NodeId> = self.slots.keys().copied().collect();
        nodes.iter().for_each(|node| _ = self.terminate(*node));
        let deadline = Instant::now() + grace;
        while Instant::now() < deadline && nodes.iter().any(|node| !self.find(*node).is_empty()) {
            std::thread::sleep(Duration::from_millis(5));
        }
        nodes.into_iter().map(|node| self.stopped(node)).collect()
    }

    fn stopped(&mut self, node: NodeId) -> Result<Evidence> {
        let Evidence::Killed { node, pids, exit } = self.kill(node)? else { unreachable!("kill answers with a kill") };
        Ok(Evidence::Stopped { node, exit, forced: !pids.is_empty() })
    }

    /// Every live process of the node: members of its session, processes with its tag (daemons
    /// leave the session), processes in its namespace (some overwrite their environment), and their
    /// descendants (PostgreSQL does both).
    fn find(&mut self, node: NodeId) -> Vec<Process> {
        self.reap(node);
        let Some(slot) = self.slots.get(&node) else { return Vec::new() };
        let first_start = slot.first_start;
        let inode = self.networks.get(&node).map(|(_, inode)| *inode);
        let run = format!("{RUN_VARIABLE}={}", self.tag.run());
        let name = format!("{NODE_VARIABLE}={node}");
        process::find(|process| {
            let is_recent = first_start.is_none_or(|first_start| process.start >= first_start);
            slot.has_session(process.session)
                || (inode.is_some() && process.network() == inode)
                || (is_recent && process.carries(&run) && process.carries(&name))
        })
    }

    /// Reaps the children that have ended.
    fn reap(&mut self, node: NodeId) {
        let Some(slot) = self.slots.get_mut(&node) else { return };
        for running in slot.programs.iter_mut().filter(|running| running.exit.is_none()) {
            // Its CPU time is lost once it is reaped.
            if let Some(zombie) = Process::look(running.child.id()).filter(|process| !process.is_alive()) {
                slot.account.update(&[zombie]);
            }
            running.exit = running.child.try_wait().ok().flatten().map(Exit::from);
        }
    }

    /// Signals every process of the node, including newly forked ones, until all are in a wanted
    /// state or the timeout expires. Returns their states from /proc.
    fn signal_until(&mut self, node: NodeId, signal: Signal, wanted: impl Fn(char) -> bool) -> Vec<(u32, char)> {
        let deadline = Instant::now() + SIGNAL_TIMEOUT;
        loop {
            let processes = self.find(node);
            processes.iter().filter(|process| !wanted(process.state)).for_each(|process| process.signal(signal));
            if processes.iter().all(|process| wanted(process.state)) || Instant::now() > deadline {
                return processes.iter().map(|process| (process.pid, process.state)).collect();
            }
            std::thread::sleep(Duration::from_micros(200));
        }
    }

    fn command(&self, node: NodeId, spec: &NodeSpec, starts: u32) -> Result<Command> {
        log::debug!("{node} runs `{}`", spec.program.display());
        let missing = || Error::MissingProgram {
            program: spec.program.display().to_string(),
            package: None,
            purpose: format!("needed to start {node}"),
        };
        // Unlike exec(2), this distinguishes a missing program from an unreadable folder in `PATH`.
        let program = spec.program.to_str().map_or(Some(spec.program.clone()), sut::find_program);
        let program = program.and_then(|path| std::path::absolute(path).ok()).filter(|path| path.is_file());
        let program = program.ok_or_else(missing)?;
        if !spec.dir.is_dir() {
            return Err(Error::State(format!(
                "cannot start {node}: its directory `{}` does not exist",
                spec.dir.display()
            )));
        }
        let log = open_log(&spec.log, node, starts).context(|| format!("open the log `{}`", spec.log.display()))?;
        let errors = log.try_clone().context(|| "duplicate the log's handle".to_string())?;
        let mut command = Command::new(program);
        command.envs(self.user.iter().flat_map(User::environment));
        command.args(&spec.args).current_dir(&spec.dir).envs(spec.env.iter().map(|(key, value)| (key, value)));
        self.tag.mark(command.env(NODE_VARIABLE, node.to_string()));
        command.stdin(Stdio::null()).stdout(log).stderr(errors);
        Ok(command)
    }
}

impl NodeProcess {
    fn has_session(&self, session: u32) -> bool {
        self.programs.iter().any(|running| running.child.id() == session)
    }
}

impl Drop for Nodes {
    fn drop(&mut self) {
        let nodes: Vec<NodeId> = self.slots.keys().copied().collect();
        for node in nodes {
            // The guard or the next sweep kills any survivors.
            let _ = self.kill(node);
        }
    }
}

/// Opens a log and marks a start in it. Start 0 is the setup.
fn open_log(path: &Path, node: NodeId, starts: u32) -> std::io::Result<std::fs::File> {
    path.parent().map_or(Ok(()), std::fs::create_dir_all)?;
    let mut log = OpenOptions::new().create(true).append(true).open(path)?;
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let what = if starts == 0 { "setup".to_string() } else { format!("start {starts}") };
    writeln!(log, "---- assize: {what} of {node}, unix time {}.{:03} ----", now.as_secs(), now.subsec_millis())?;
    Ok(log)
}
