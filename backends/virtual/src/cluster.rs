//! The servers of the traced world, and what can be done to them.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

use base::{NodeId, Time};
use fault::{FaultAction, MachineRule};
use history::{Action, AdminOperation, Completion, ErrorKind};
use load::Solo;
use proto::{Target, Token};
use sut::LinkCounters;
use sut::{LeaderProbe, NodeStatus, Site, System};
use tracer::{Exit, Program, Running};

use crate::connections::{ConnectionOwner, SharedState};
use crate::probes::PendingProbe;
use crate::transport::{Dialer, OperatorWires};
use runner::leader::{self, LeaderTracker};
use runner::record::{LeaderRecord, NodeProblem};
use runner::{Cluster, FaultEvidence, Traffic};
use sut::RunError;

/// Unmodified programs as nodes.
pub(crate) struct VirtualCluster<'a> {
    pub(crate) system: &'a System,
    pub(crate) site: &'a Site,
    pub(crate) shared: Rc<RefCell<SharedState>>,
    /// The run folder as it is called outside.
    folder: PathBuf,
    running: Vec<Option<Running>>,
    view: LeaderTracker,
    /// Who is being asked who it is, and what the others of this round said.
    asking: Vec<(NodeId, PendingProbe<NodeStatus>)>,
    /// The leader commands of this round, each with its deadline.
    commands: Vec<(NodeId, Running, Time)>,
    heard: Vec<(NodeId, NodeStatus)>,
    next_round: Time,
    operator: Option<Solo<OperatorWires>>,
    /// What the operator has asked, and when that may be given up.
    asked: Option<(Token, AdminOperation, Time)>,
    orders: u32,
    /// Whose disks fail.
    failing: BTreeSet<NodeId>,
    /// Lines that nodes logged while a fault kept them from their disk: to give up then is right.
    without_disk: Vec<(NodeId, Range<u64>)>,
}

/// How long the operator's connections may take to be made.
const DIAL: Duration = Duration::from_millis(200);

impl<'a> VirtualCluster<'a> {
    pub(crate) fn new(
        system: &'a System,
        site: &'a Site,
        folder: &Path,
        shared: Rc<RefCell<SharedState>>,
    ) -> VirtualCluster<'a> {
        VirtualCluster {
            system,
            site,
            shared,
            folder: folder.to_path_buf(),
            running: vec![None; system.nodes()],
            view: LeaderTracker::default(),
            asking: Vec::new(),
            commands: Vec::new(),
            heard: Vec::new(),
            next_round: Time::ZERO,
            operator: None,
            asked: None,
            orders: 0,
            failing: BTreeSet::new(),
            without_disk: Vec::new(),
        }
    }

    /// Where a file is outside that programs know by another path.
    fn outside(&self, path: &Path) -> PathBuf {
        path.strip_prefix(tracer::HOME).map_or_else(|_| path.to_path_buf(), |inside| self.folder.join(inside))
    }

    fn node_folder(&self, node: NodeId) -> PathBuf {
        self.outside(&self.site.node_folder(node))
    }

    /// A program that runs beside the clients.
    pub(crate) fn bench_program(&self, program: PathBuf, args: Vec<String>, log: &str) -> Program {
        let dir = std::env::current_dir().unwrap_or_else(|_| "/".into());
        Program {
            program,
            env: runner::secrets::variables_of(&args),
            args,
            dir,
            log: self.folder.join("clients").join(log),
        }
    }

    /// Starts a node, first or again.
    pub(crate) fn start(&mut self, node: NodeId) -> Result<(), RunError> {
        let data = self.node_folder(node).join("data");
        std::fs::create_dir_all(&data).map_err(|error| base::trouble::at(&data, error))?;
        let spec = self.system.deployment.start_command(node, self.site);
        let log = self.outside(&spec.log);
        let env = [spec.env, runner::secrets::variables_of(&spec.args)].concat();
        let program = Program { program: spec.program, args: spec.args, env, dir: spec.dir, log };
        let shared = &mut *self.shared.borrow_mut();
        let started = match &mut shared.stdio {
            None => shared.world.start(node.index(), &program),
            Some(stdio) => shared.world.start_spoken_to(node.index(), &program).map(|(running, line)| {
                stdio.begin(shared.world.now(), node.index(), line);
                running
            }),
        };
        let running = started.map_err(|error| RunError::Unavailable(tracer::way_out(&error)))?;
        self.running[node.index()] = Some(running);
        Ok(())
    }

    /// A node that has ended by itself, and how.
    pub(crate) fn ended(&self) -> Option<(NodeId, Exit)> {
        let shared = self.shared.borrow();
        let exit = |node: NodeId| shared.world.exit(self.running[node.index()]?);
        NodeId::all(self.running.len()).find_map(|node| Some((node, exit(node)?)))
    }

    pub(crate) fn not_up(&self, node: NodeId, what: &str) -> RunError {
        local_backend::logs::not_up(node, what, &self.node_folder(node).join("log"))
    }

    /// When somebody is asked who it is, at the latest.
    pub(crate) fn next_look(&self) -> Time {
        if self.asking.is_empty() && self.commands.is_empty() { self.next_round } else { Time::MAX }
    }

    /// Looks who leads: asks every node in turn of a round, and takes in what they say once all
    /// have.
    pub(crate) fn watch(&mut self) {
        let now = self.now();
        // What breaks while nothing is asked must not be found out by the next action.
        if let Some(operator) = self.operator.as_mut().filter(|_| self.asked.is_none()) {
            let _ = operator.poll();
        }
        let heard = &mut self.heard;
        self.asking.retain_mut(|(node, asking)| match asking.poll() {
            None => true,
            Some(answer) => {
                heard.extend(answer.ok().map(|seen| (*node, seen)));
                false
            }
        });
        self.poll_leader_commands(now);
        if !self.asking.is_empty() || !self.commands.is_empty() {
            return;
        }
        if !self.heard.is_empty() {
            self.view.take_in(now, std::mem::take(&mut self.heard));
        }
        if now >= self.next_round {
            self.next_round = now + leader::period(self.system, self.site);
            for node in NodeId::all(self.running.len()).filter(|node| !self.view.is_away(*node)) {
                match self.system.deployment.leader_probe(node, self.site) {
                    Some(LeaderProbe::Request(probe)) => {
                        self.asking.push((node, PendingProbe::new(probe, &self.shared)))
                    }
                    Some(LeaderProbe::Command(line)) => {
                        let started = self.start_leader_command(line);
                        self.commands.extend(started.map(|running| (node, running, now + sut::LEADER_COMMAND_TIMEOUT)));
                    }
                    _ => {}
                }
            }
        }
    }

    fn start_leader_command(&self, line: String) -> Option<Running> {
        let arguments = vec!["-c".into(), line];
        let world = &mut self.shared.borrow_mut().world;
        world.start(world.bench(), &self.bench_program("/bin/sh".into(), arguments, "leader.log")).ok()
    }

    fn poll_leader_commands(&mut self, now: Time) {
        let world = &mut self.shared.borrow_mut().world;
        self.commands.retain(|&(node, running, deadline)| {
            match world.exit(running) {
                Some(exit) => {
                    self.heard.push((node, NodeStatus { leads: exit == Exit::Code(0), ..NodeStatus::default() }))
                }
                None if now >= deadline => _ = world.kill(running),
                None => return true,
            }
            false
        });
    }

    /// What each node last said of itself.
    pub(crate) fn gauges(&self) -> std::collections::BTreeMap<String, std::collections::BTreeMap<String, u64>> {
        self.view.gauges()
    }

    /// Nodes that ended although no fault ended them, and panics in their logs.
    pub(crate) fn problems(&self) -> Vec<NodeProblem> {
        let shared = self.shared.borrow();
        let problem = |node: NodeId| {
            let exit = shared.world.exit(self.running[node.index()]?).filter(|_| !self.view.is_away(node));
            let excused = |line| self.without_disk.iter().any(|(other, lines)| *other == node && lines.contains(&line));
            local_backend::logs::problem(node, &self.log(node), exit.map(told), excused)
        };
        let violation =
            |(node, text): (NodeId, String)| NodeProblem { node: node.to_string(), text, ..NodeProblem::default() };
        let breaches = shared.stdio.iter().flat_map(|stdio| stdio.router.violations());
        NodeId::all(self.running.len()).filter_map(problem).chain(breaches.map(violation)).collect()
    }

    fn log(&self, node: NodeId) -> PathBuf {
        self.node_folder(node).join("log")
    }

    /// A node cannot use its disk from now on, or can again.
    fn note_disk(&mut self, node: NodeId, usable: bool) {
        let lines = testbed::count_lines(&self.log(node)).unwrap_or(0);
        let open = self.without_disk.iter_mut().find(|(other, lines)| *other == node && lines.end == u64::MAX);
        match open {
            Some((_, excused)) if usable => excused.end = lines + 1,
            None if !usable => self.without_disk.push((node, lines + 1..u64::MAX)),
            _ => {}
        }
    }

    fn kill(&mut self, node: NodeId) -> usize {
        self.view.set_away(node, true);
        let shared = &mut *self.shared.borrow_mut();
        if let Some(stdio) = &mut shared.stdio {
            stdio.router.node_stopped(node.index());
        }
        self.running[node.index()].map_or(0, |running| shared.world.kill(running))
    }

    /// Changes a process or a machine, and says what is seen of that.
    fn strike(&mut self, change: &FaultAction) -> FaultEvidence {
        let seen = |holds, text: String| FaultEvidence { text, holds };
        match *change {
            FaultAction::Kill(node) => match self.kill(node) {
                0 => seen(false, format!("{node} was not running")),
                count => seen(true, format!("{node} is gone: {}", processes(count))),
            },
            FaultAction::Wipe(node) => {
                self.kill(node);
                self.shared.borrow_mut().world.new_disk(node.index());
                let data = self.node_folder(node).join("data");
                let wiped = std::fs::remove_dir_all(&data).and_then(|()| std::fs::create_dir_all(&data));
                seen(wiped.is_ok(), format!("{node} is down, its disk empty"))
            }
            FaultAction::Start(node) => {
                let started = self.start(node);
                self.view.set_away(node, false);
                match started {
                    Ok(()) => seen(true, format!("{node} runs again")),
                    Err(error) => seen(false, format!("{node} does not start: {error}")),
                }
            }
            FaultAction::Pause(node) | FaultAction::Resume(node) => {
                let paused = matches!(change, FaultAction::Pause(_));
                self.view.set_away(node, paused);
                let shared = &mut *self.shared.borrow_mut();
                shared.world.pause(node.index(), paused);
                let count = self.running[node.index()].map_or(0, |running| shared.world.processes(running));
                let what = if paused { "stands still" } else { "goes on" };
                seen(count > 0, format!("{node} {what}: {}", processes(count)))
            }
            FaultAction::Machine { node, rule } => self.change_machine(node, rule),
            _ => seen(false, format!("`{change}` is not possible here")),
        }
    }

    /// What the rule before did is the proof of it. A node that ended because its disk was full is
    /// started again when there is room, as an operator would.
    fn change_machine(&mut self, node: NodeId, rule: MachineRule) -> FaultEvidence {
        let struck = self.shared.borrow_mut().world.set_machine(node.index(), rule);
        self.note_disk(node, !rule.full);
        let exit = self.running[node.index()].and_then(|running| self.shared.borrow().world.exit(running));
        if exit.is_some() && !rule.full && !self.view.is_away(node) && struck.is_some_and(|struck| struck.failed > 0) {
            let started = self.start(node);
            let how = started.map_or_else(|error| format!("does not start: {error}"), |()| "was started again".into());
            return FaultEvidence {
                text: format!("{node} had ended because its disk was full, and {how}"),
                holds: true,
            };
        }
        match struck {
            None => FaultEvidence { text: format!("{node}: {rule}"), holds: true },
            Some(struck) => FaultEvidence { text: format!("{node}: {rule}; before, {struck}"), holds: struck.is_any() },
        }
    }

    /// A disk begins to fail, or works again. A node that ended over it is started again then, as
    /// an operator would.
    fn change_disk(&mut self, node: NodeId, fails: bool) -> FaultEvidence {
        self.shared.borrow_mut().world.fail_disk(node.index(), fails);
        self.note_disk(node, !fails);
        let exit = self.running[node.index()].and_then(|running| self.shared.borrow().world.exit(running));
        if fails || exit.is_none() || self.view.is_away(node) {
            let text = format!("{node}: its disk {}", if fails { "fails" } else { "works again" });
            return FaultEvidence { text, holds: true };
        }
        let started = self.start(node);
        let how = started.map_or_else(|error| format!("does not start: {error}"), |()| "was started again".into());
        FaultEvidence { text: format!("{node} had ended while its disk failed, and {how}"), holds: true }
    }

    fn operator(&mut self) -> &mut Solo<OperatorWires> {
        let (system, site, shared) = (self.system, self.site, &self.shared);
        self.operator.get_or_insert_with(|| {
            let endpoints = system.deployment.endpoints(site);
            let nodes = endpoints.len();
            let line = Dialer { shared: Rc::clone(shared), party: ConnectionOwner::Operator, endpoints };
            Solo::new(system.client(u32::MAX, site), nodes, OperatorWires(line), DIAL)
        })
    }
}

impl Cluster for VirtualCluster<'_> {
    fn now(&self) -> Time {
        self.shared.borrow().world.now()
    }

    fn nodes(&self) -> usize {
        self.running.len()
    }

    fn change(&mut self, changes: &[FaultAction]) -> Vec<FaultEvidence> {
        let mut seen = Vec::new();
        for change in changes {
            match *change {
                FaultAction::Link { from, to, rule } => {
                    let shared = &mut *self.shared.borrow_mut();
                    match &mut shared.stdio {
                        Some(stdio) => stdio.router.set_link(from.index(), to.index(), rule),
                        None => shared.world.set_link(from.index(), to.index(), rule),
                    }
                }
                _ => seen.push(self.strike(change)),
            }
        }
        seen
    }

    fn cut_power(&mut self, nodes: &[NodeId]) -> Vec<FaultEvidence> {
        let world = &mut self.shared.borrow_mut().world;
        let cut = |node: &NodeId| format!("{node} lost power: {}", world.cut_power(node.index()));
        nodes.iter().map(cut).map(|text| FaultEvidence { text, holds: true }).collect()
    }

    fn fail_disks(&mut self, nodes: &BTreeSet<NodeId>) -> Vec<FaultEvidence> {
        let before = std::mem::replace(&mut self.failing, nodes.clone());
        let changed = before.symmetric_difference(nodes);
        changed.map(|node| self.change_disk(*node, nodes.contains(node))).collect()
    }

    fn disk_errors(&self, node: NodeId) -> u64 {
        self.shared.borrow().world.disk_errors(node.index())
    }

    fn traffic(&mut self) -> Traffic {
        let shared = self.shared.borrow();
        let counted = |(from, to): (NodeId, NodeId)| {
            if let Some(stdio) = &shared.stdio {
                return ((from, to), stdio.router.counters(from.index(), to.index()));
            }
            let counts = shared.world.counts(from.index(), to.index());
            let counters = LinkCounters {
                forwarded: counts.passed,
                dropped: counts.lost,
                delayed: counts.delayed,
                held: counts.held,
                resets: counts.resets,
                ..LinkCounters::default()
            };
            ((from, to), counters)
        };
        let nodes = self.running.len();
        let links = NodeId::all(nodes).flat_map(|from| NodeId::all(nodes).map(move |to| (from, to)));
        links.filter(|(from, to)| from != to).map(counted).collect()
    }

    fn carries_messages(&self) -> bool {
        self.shared.borrow().stdio.is_some()
    }

    fn leader(&mut self) -> Option<NodeId> {
        self.view.leader()
    }

    fn expects_leader(&self) -> bool {
        self.system.info().reports_leader
    }

    fn elected(&mut self) -> Vec<LeaderRecord> {
        self.view.take_elected()
    }

    fn administer(&mut self, action: Action, limit: Time) {
        self.orders += 1;
        let (token, now) = (Token(self.orders), self.now());
        let begun = AdminOperation::begun(action, now);
        // A connection that cannot be made is told to the client, which says so in its answer.
        let _ = self.operator().administer(token, action, Target::Leader);
        self.asked = Some((token, begun, limit));
    }

    fn administered(&mut self) -> Option<AdminOperation> {
        let now = self.now();
        let answer = self.operator().poll().ok().flatten();
        let (token, mut operation, limit) = self.asked.take()?;
        let completion = match answer {
            Some((of, completion)) if of == token => completion,
            _ if now >= limit => {
                let _ = self.operator().abandon(token);
                Completion::info(ErrorKind::Timeout)
            }
            _ => {
                self.asked = Some((token, operation, limit));
                return None;
            }
        };
        operation.complete(completion, now);
        Some(operation)
    }
}

fn processes(count: usize) -> String {
    if count == 1 { "1 process".into() } else { format!("{count} processes") }
}

/// How a program ended, in words.
pub(crate) fn told(exit: Exit) -> String {
    match exit {
        Exit::Code(code) => format!("exit code {code}"),
        Exit::Signal(signal) => format!("signal {signal}"),
    }
}
