//! Implements [`Cluster`] for programs under the tracer: starts them, applies fault actions, probes
//! for the leader and sends admin operations, all without blocking.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

use base::{NodeId, Time};
use fault::{EventKind, FaultAction, Injection, MachineRule, Trigger, TriggerHit};
use history::{AdminAction, AdminOperation, Completion, ErrorKind};
use load::AdminClient;
use proto::{Target, Token};
use report::{EvidenceLine, Finding, FindingKind};
use runner::calls::CallLog;
use runner::leader::{self, LeaderTracker};
use runner::logs::NodeExit;
use runner::record::{LeaderOverlap, LeaderRecord};
use runner::startup::{NotReady, StartHistory};
use runner::{
    Cluster, EventSource, FaultEvidence, FaultMechanisms, HealResult, PacketTraffic, ResolvedFault, Restartable,
    ScrapeSender, ScrapedValue, Traffic, Unsupported,
};
use sut::{LeaderProbe, LinkCounters, NodeStatus, RunError, Site, System};
use tracer::{Exit, Program, ProgramId};

use self::programs::NodePrograms;
use crate::compose::Supervisor;
use crate::connections::{ConnectionOwner, SharedState};
use crate::host::ProgramHost;
use crate::probes::{PendingCall, PendingProbe, PendingReadiness};
use crate::saved_start::DESTRUCTIVE_FAULTS;
use crate::transport::{AdminTransport, Dialer};

mod action;
mod commands;
mod damaged_file;
mod dns;
mod failing_disk;
mod flows;
mod hold;
mod kill_process;
mod members;
mod new_address;
pub(crate) mod power_cut;
mod programs;
mod replicas;
mod reset;
mod sandbox;
mod scrapes;
mod slow_cpu;

/// The nodes of a virtual run.
pub(crate) struct VirtualCluster<'a> {
    pub(crate) system: &'a System,
    pub(crate) site: &'a Site,
    pub(crate) shared: Rc<RefCell<SharedState>>,
    /// The run folder's real path; programs see it as [`tracer::HOME`].
    folder: PathBuf,
    running: Vec<NodePrograms>,
    starts: StartHistory,
    /// The pending readiness probes of rolling restarts.
    readiness: BTreeMap<NodeId, PendingReadiness>,
    /// The pending scrapes of the nodes' metrics.
    scrapes: BTreeMap<NodeId, PendingProbe<Vec<ScrapedValue>>>,
    replica_reads: Vec<(NodeId, PendingCall)>,
    member_call: Option<PendingCall>,
    leaders: LeaderTracker,
    /// The pending leader probes of this round.
    probes: Vec<(NodeId, PendingProbe<NodeStatus>)>,
    /// The leader commands of this round, each with its deadline.
    commands: Vec<(NodeId, ProgramId, Time)>,
    statuses: Vec<(NodeId, NodeStatus)>,
    /// When the last round of leader probes began.
    last_round: Option<Time>,
    /// Whether the leader is probed often only while a fault waits for it.
    pub(crate) probes_on_demand: bool,
    /// Whether the plan's commands are slowed down when they poll.
    pub(crate) limits_polling: bool,
    /// What the commands beside the clients get in addition.
    pub(crate) test_variables: Vec<(String, String)>,
    /// When the last round ended, and whether a fault has asked for the leader since.
    leader_seen: Time,
    is_leader_wanted: bool,
    /// The faults that wait for a change of leader.
    awaiting_election: BTreeSet<u32>,
    leader_period: Duration,
    admin_client: Option<AdminClient<AdminTransport>>,
    /// The pending admin operation and its deadline.
    pending_admin: Option<(Token, AdminOperation, Time)>,
    admin_count: u32,
    /// The warnings about nodes that have stopped on damage, and have a new disk by now.
    past_damage: BTreeMap<NodeId, Finding>,
    /// The nodes whose disks fail.
    failing: BTreeSet<NodeId>,
    /// The nodes whose disks are full, with the calls that failed under earlier rules of the fault.
    full: BTreeMap<NodeId, u64>,
    /// The ranges of log lines written during a disk fault, when a panic is legitimate.
    disk_fault_lines: Vec<(PathBuf, Range<u64>)>,
    /// The first failure of each node that no fault caused, and that a later restart would hide.
    hidden_exits: BTreeMap<NodeId, Finding>,
    /// The nodes that have lost a worker since their last start.
    may_exit_until: BTreeMap<NodeId, Time>,
    actions: Vec<action::RunningAction>,
    /// The plan's commands by their ids.
    host_commands: Vec<ProgramId>,
    restarts: BTreeMap<NodeId, u64>,
    resets: reset::NodeResets,
    /// Set for a Compose project.
    pub(crate) supervisor: Option<Supervisor>,
    mechanisms: FaultMechanisms<Self>,
}

/// With shortcuts, the leader is probed this often for the report.
const IDLE_LEADER_PERIOD: Duration = Duration::from_secs(3);

/// The connect timeout of the admin client.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(200);

impl<'a> VirtualCluster<'a> {
    pub(crate) fn new(
        system: &'a System,
        site: &'a Site,
        folder: &Path,
        shared: Rc<RefCell<SharedState>>,
    ) -> VirtualCluster<'a> {
        let supervisor = shared.borrow().project.clone().map(|project| Supervisor::new(project, folder));
        VirtualCluster {
            supervisor,
            system,
            site,
            shared,
            folder: folder.to_path_buf(),
            running: vec![NodePrograms::default(); system.nodes()],
            starts: StartHistory::default(),
            readiness: BTreeMap::new(),
            scrapes: BTreeMap::new(),
            replica_reads: Vec::new(),
            member_call: None,
            leaders: LeaderTracker::default(),
            probes: Vec::new(),
            commands: Vec::new(),
            statuses: Vec::new(),
            last_round: None,
            probes_on_demand: false,
            limits_polling: false,
            test_variables: Vec::new(),
            leader_seen: Time::ZERO,
            is_leader_wanted: false,
            awaiting_election: BTreeSet::new(),
            leader_period: leader::period(system, site),
            admin_client: None,
            pending_admin: None,
            admin_count: 0,
            past_damage: BTreeMap::new(),
            failing: BTreeSet::new(),
            full: BTreeMap::new(),
            disk_fault_lines: Vec::new(),
            hidden_exits: BTreeMap::new(),
            may_exit_until: BTreeMap::new(),
            actions: Vec::new(),
            host_commands: Vec::new(),
            restarts: BTreeMap::new(),
            resets: reset::NodeResets::default(),
            mechanisms: FaultMechanisms::new(vec![
                Box::new(action::Actions),
                Box::new(hold::Holds),
                Box::new(slow_cpu::SlowCpus),
                Box::new(kill_process::ProcessKills),
                Box::new(runner::FlowFaults::default()),
                Box::new(failing_disk::FailingDisks::default()),
                Box::new(dns::DnsFaults),
                Box::new(new_address::NewAddresses),
                Box::new(power_cut::PowerCuts),
                Box::new(damaged_file::DamagedFiles),
            ]),
        }
    }

    /// Translates a path as programs see it into the real one.
    pub(crate) fn real_path(&self, path: &Path) -> PathBuf {
        path.strip_prefix(tracer::HOME).map_or_else(|_| path.to_path_buf(), |inside| self.folder.join(inside))
    }

    pub fn node_folder(&self, node: NodeId) -> PathBuf {
        self.real_path(&self.site.node_folder(node))
    }

    /// A helper program, which runs on the clients' node.
    pub(crate) fn helper_program(&self, program: PathBuf, args: Vec<String>, log: &str) -> Program {
        let dir = std::env::current_dir().unwrap_or_else(|_| "/".into());
        Program {
            program,
            env: runner::secrets::required_variables(&args),
            args,
            dir,
            log: self.folder.join("clients").join(log),
        }
    }

    pub(crate) fn start_error(&self, node: NodeId, what: &str) -> RunError {
        runner::logs::start_error(node, what, &self.node_folder(node).join("log"))
    }

    /// The time of the next round of leader probes; never while a round is pending.
    pub(crate) fn next_probe(&self) -> Time {
        if self.probes.is_empty() && self.commands.is_empty() { self.next_round() } else { Time::MAX }
    }

    fn next_round(&self) -> Time {
        let is_needed = !self.probes_on_demand || self.is_leader_wanted || !self.awaiting_election.is_empty();
        let period = if is_needed { self.leader_period } else { IDLE_LEADER_PERIOD };
        self.last_round.map_or(Time::ZERO, |last| last + period)
    }

    /// Advances the leader probes: starts a round when it is due, and records it once it is
    /// complete.
    pub(crate) fn poll_leader(&mut self) {
        let now = self.now();
        // Notices broken connections now, so that they do not fail the next admin operation.
        if let Some(admin_client) = self.admin_client.as_mut().filter(|_| self.pending_admin.is_none()) {
            let _ = admin_client.poll();
        }
        let statuses = &mut self.statuses;
        self.probes.retain_mut(|(node, probe)| match probe.poll() {
            None => true,
            Some(answer) => {
                statuses.extend(answer.ok().map(|status| (*node, status)));
                false
            }
        });
        self.poll_leader_commands(now);
        if !self.probes.is_empty() || !self.commands.is_empty() {
            return;
        }
        if !self.statuses.is_empty() {
            self.leaders.record_round(now, std::mem::take(&mut self.statuses));
            self.leader_seen = now;
            self.is_leader_wanted = false;
        }
        if now >= self.next_round() {
            self.last_round = Some(now);
            let is_probed = |node: &NodeId| !self.leaders.is_down(*node) && !self.leaders.is_suspended(*node);
            for node in NodeId::all(self.running.len()).filter(is_probed) {
                match self.system.deployment.leader_probe(node, self.site) {
                    Some(LeaderProbe::Request(probe)) => {
                        self.probes.push((node, PendingProbe::new(probe, &self.shared)))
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

    fn start_leader_command(&self, line: String) -> Option<ProgramId> {
        let arguments = vec!["-c".into(), line];
        let world = &mut self.shared.borrow_mut().world;
        world.start(world.client_node(), &self.helper_program("/bin/sh".into(), arguments, "leader.log")).ok()
    }

    fn poll_leader_commands(&mut self, now: Time) {
        let world = &mut self.shared.borrow_mut().world;
        self.commands.retain(|&(node, running, deadline)| {
            match world.exit(running) {
                Some(exit) => {
                    self.statuses.push((node, NodeStatus { leads: exit == Exit::Code(0), ..NodeStatus::default() }))
                }
                None if now >= deadline => _ = world.kill(running),
                None => return true,
            }
            false
        });
    }

    /// The times with several leaders.
    pub(crate) fn leader_overlaps(&self) -> Vec<LeaderOverlap> {
        self.leaders.overlaps()
    }

    /// The latest gauges of each node.
    pub(crate) fn gauges(&self) -> BTreeMap<String, BTreeMap<String, u64>> {
        self.leaders.gauges()
    }

    /// Finds crashes, exits that no fault caused, panics in the logs, and violations of the stdio protocol.
    pub(crate) fn findings(&self) -> Vec<Finding> {
        let shared = self.shared.borrow();
        let finding =
            |node| self.crash(node).or_else(|| self.hidden_exits.get(&node).cloned()).or_else(|| self.finding(node));
        let violation = |(node, text): (NodeId, String)| {
            Finding::new(FindingKind::ProtocolViolation).with("node", node).with("violation", text)
        };
        let violations = shared.stdio.iter().flat_map(|stdio| stdio.router.violations());
        let of_nodes = NodeId::all(self.running.len()).filter_map(finding).chain(self.past_damage.values().cloned());
        of_nodes.chain(violations.map(violation)).collect()
    }

    /// Whether a node has crashed, or has ended without a fault to excuse it.
    pub(crate) fn has_failed_node(&self) -> bool {
        let has_usable_disk =
            |node| !self.failing.contains(&node) && !self.full.contains_key(&node) && !self.may_stop_on_damage(node);
        let stays_down = |node| self.unexpected_exit(node).is_some() && !self.awaits_restart(node);
        let has_ended = |node| has_usable_disk(node) && !self.is_in_setup(node) && stays_down(node);
        !self.hidden_exits.is_empty()
            || NodeId::all(self.running.len()).any(|node| has_ended(node) || self.crash(node).is_some())
    }

    fn finding(&self, node: NodeId) -> Option<Finding> {
        let exit = self.unexpected_exit(node).map(|(name, exit)| node_exit(exit).with_program(name.as_deref()));
        if let Some(warning) = self.detected_damage(node, exit.clone()) {
            return Some(warning);
        }
        let excused =
            |log: &Path, line| self.disk_fault_lines.iter().any(|(other, lines)| other == log && lines.contains(&line));
        let mut finding = runner::logs::check_node(node, &self.log(node), exit, excused)?;
        if let Some(world) = self.shared.borrow().world.world() {
            let programs = self.running[node.index()].programs.iter();
            finding
                .evidence
                .extend(programs.clone().flat_map(|(_, program)| world.abort_stack(*program)).map(EvidenceLine::stack));
            if let Some(time) = programs.filter_map(|(_, program)| world.exit_time(*program)).min()
                && finding.kind == FindingKind::NodeExit
            {
                finding.fields.insert(runner::logs::EXIT_TIME.into(), time.nanos().to_string());
            }
        }
        Some(finding)
    }

    /// The first crash of any process of a node. No fault excuses it.
    fn crash(&self, node: NodeId) -> Option<Finding> {
        let shared = self.shared.borrow();
        let crash = shared.world.world()?.crashes().iter().find(|crash| crash.node == node.index())?;
        let logged = self.hidden_exits.get(&node).cloned().or_else(|| self.finding(node));
        let exit = logged.as_ref().filter(|it| it.kind == FindingKind::NodeExit).and_then(|it| it.field("exit"));
        let finding = match exit {
            Some(exit) => Finding::new(FindingKind::NodeExit).with("exit", exit),
            None => Finding::new(FindingKind::ProcessCrash).with("cause", crash.cause),
        };
        let finding = finding
            .with("node", node)
            .with_time(crash.at.seconds())
            .with_evidence([format!("`{}` had {} at {:.3} s", crash.program, crash.cause, crash.at.seconds())])
            .with_evidence(crash.stack.iter().map(EvidenceLine::stack))
            .with_evidence(logged.into_iter().flat_map(|logged| logged.evidence));
        Some(finding)
    }

    /// Ends a node that has this finding.
    pub(crate) fn give_up(&mut self, node: NodeId, finding: Finding) {
        // A service beside the nodes has no entry of its own, but the finding has its name.
        self.hidden_exits.entry(NodeId(node.0.min(self.running.len() as u16 - 1))).or_insert(finding);
        if node.index() < self.running.len() {
            self.kill(node);
        } else {
            self.supervised(|it, world| it.programs(node).into_iter().for_each(|(_, program)| _ = world.kill(program)));
        }
    }

    /// The first of a node's programs that has ended, unless a fault holds the node down.
    pub(crate) fn unexpected_exit(&self, node: NodeId) -> Option<(Option<String>, Exit)> {
        self.exit(node).filter(|_| !self.leaders.is_down(node))
    }

    /// Whether a node has ended, and `system.restart` covers that.
    fn awaits_restart(&self, node: NodeId) -> bool {
        self.exit(node).is_some_and(|(_, exit)| self.system.info().restart_policy(node).covers(exit == Exit::Code(0)))
    }

    /// Records a node's unexpected exit before a fault stops it or fails its disk, which would hide
    /// that exit. An exit during an earlier disk fault is expected.
    fn note_hidden_exit(&mut self, node: NodeId) {
        let log = self.log(node);
        let in_disk_fault = self.disk_fault_lines.iter().any(|(other, lines)| *other == log && lines.end == u64::MAX);
        if self.exit(node).is_some()
            && !self.leaders.is_down(node)
            && !in_disk_fault
            && !self.awaits_restart(node)
            && !self.may_stop_on_damage(node)
            && !self.hidden_exits.contains_key(&node)
        {
            self.hidden_exits.extend(self.finding(node).map(|finding| (node, finding)));
        }
    }

    pub(crate) fn log(&self, node: NodeId) -> PathBuf {
        self.node_folder(node).join("log")
    }

    /// Opens or closes a node's ranges in `disk_fault_lines`. Call it after each change to its
    /// disk.
    fn note_disk(&mut self, node: NodeId) {
        let usable = !self.failing.contains(&node) && !self.full.contains_key(&node);
        if !usable {
            self.note_hidden_exit(node);
        }
        for log in runner::folder::node_logs(&self.log(node)) {
            let lines = sut::log_scan::count_lines(&log).unwrap_or(0);
            let open = self.disk_fault_lines.iter_mut().find(|(other, lines)| *other == log && lines.end == u64::MAX);
            match open {
                Some((_, excused)) if usable => excused.end = lines + 1,
                None if !usable => self.disk_fault_lines.push((log, lines + 1..u64::MAX)),
                _ => {}
            }
        }
    }

    /// Applies an action to a process or a machine, and returns the evidence.
    fn apply_to_node(&mut self, action: &FaultAction) -> FaultEvidence {
        match *action {
            FaultAction::Kill(node) => match (self.exit(node), self.kill(node)) {
                (_, 0) => FaultEvidence::new(false, format!("{node} was not running")),
                (Some((Some(name), exit)), _) => FaultEvidence::program_had_ended(node, &name, &describe_exit(exit)),
                (_, count) => FaultEvidence::new(true, format!("{node} is gone: {}", processes(count))),
            },
            FaultAction::Wipe(node) => {
                self.close_damage(node);
                self.starts.mark_wiped(node);
                self.kill(node);
                FaultEvidence::new(self.wipe(node).is_ok(), format!("{node} is down, its disk empty"))
            }
            FaultAction::Start(node) => {
                let started = self.start(node);
                self.leaders.set_down(node, false);
                match started {
                    Ok(()) => FaultEvidence::new(true, format!("{node} runs again")),
                    Err(error) => FaultEvidence::new(false, format!("{node} does not start: {error}")),
                }
            }
            FaultAction::Pause(node) | FaultAction::Resume(node) => {
                let paused = matches!(action, FaultAction::Pause(_));
                self.leaders.set_down(node, paused);
                self.shared.borrow_mut().world.pause(node.index(), paused);
                let count = self.process_count(node);
                let what = if paused { "stands still" } else { "goes on" };
                FaultEvidence::new(count > 0, format!("{node} {what}: {}", processes(count)))
            }
            FaultAction::Machine { node, rule } => self.change_machine(node, rule),
            _ => FaultEvidence::new(false, format!("`{action}` is not possible here")),
        }
    }

    /// Sets a machine's rule; the evidence is what the previous rule did. A node that exited
    /// because its disk was full is restarted once there is room, as an operator would do.
    fn change_machine(&mut self, node: NodeId, rule: MachineRule) -> FaultEvidence {
        let stats = self.shared.borrow_mut().world.world_mut().and_then(|it| it.set_machine(node.index(), rule));
        // An overlapping fault replaces the rule while the disk stays full.
        let failed = self.full.remove(&node).unwrap_or(0) + stats.map_or(0, |stats| stats.failed);
        self.full.extend(rule.full.then_some((node, failed)));
        self.note_disk(node);
        let exit = self.exit(node);
        if exit.is_some() && !rule.full && !self.leaders.is_down(node) && failed > 0 {
            let started = self.start(node);
            let how = started.map_or_else(|error| format!("does not start: {error}"), |()| "was started again".into());
            return FaultEvidence::new(true, format!("{node} had ended because its disk was full, and {how}"));
        }
        match stats {
            None => FaultEvidence::new(true, format!("{node}: {rule}")),
            Some(stats) => FaultEvidence::new(stats.is_any(), format!("{node}: {rule}; before, {stats}")),
        }
    }

    fn admin_client(&mut self) -> &mut AdminClient<AdminTransport> {
        let system = self.system;
        let site = self.site;
        let shared = &self.shared;
        self.admin_client.get_or_insert_with(|| {
            let endpoints = system.deployment.endpoints(site);
            let nodes = endpoints.len();
            let dialer = Dialer { shared: Rc::clone(shared), owner: ConnectionOwner::Admin, endpoints, tls: None };
            let timeout = CONNECT_TIMEOUT + shared.borrow().client_round_trip;
            AdminClient::new(system.client(u32::MAX, site), nodes, AdminTransport(dialer), timeout)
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

    fn apply(&mut self, actions: &[FaultAction]) -> Vec<FaultEvidence> {
        actions.iter().for_each(|action| log::debug!("applying {action:?}"));
        let mut evidence = Vec::new();
        for action in actions {
            match *action {
                FaultAction::Link { from, to, rule } => {
                    let shared = &mut *self.shared.borrow_mut();
                    if let Some(stdio) = &mut shared.stdio {
                        stdio.router.set_link(from.index(), to.index(), rule);
                    } else if let Some(world) = shared.world.world_mut() {
                        world.set_link(from.index(), to.index(), rule);
                    }
                }
                FaultAction::Packets { from, to, rule } => {
                    if let Some(world) = self.shared.borrow_mut().world.world_mut() {
                        world.set_packet_rule(from.index(), to.index(), rule);
                    }
                }
                _ => evidence.push(self.apply_to_node(action)),
            }
        }
        evidence
    }

    fn prepare_fault(&mut self, injection: &Injection) -> Option<Unsupported> {
        if self.system.fixture.is_saved_start && DESTRUCTIVE_FAULTS.contains(&injection.spec.kind.name) {
            return Some(Unsupported::new("the nodes began with saved disks", "set `virtual.saved_start = false`"));
        }
        crate::network::unsupported(injection, self.system)
    }

    fn inject_fault(&mut self, fault: &ResolvedFault) -> Option<Vec<FaultEvidence>> {
        self.awaiting_election.remove(&fault.id);
        self.is_leader_wanted = false;
        self.shared.borrow_mut().mark_calls(fault);
        self.mechanisms.handle().inject(self, fault)
    }

    fn heal_fault(&mut self, fault: &ResolvedFault) -> HealResult {
        self.mechanisms.handle().heal(self, fault)
    }

    fn as_scrape_sender(&mut self) -> Option<&mut dyn ScrapeSender> {
        Some(self)
    }

    fn as_command_host(&mut self) -> Option<&mut dyn runner::CommandHost> {
        Some(self)
    }

    fn as_member_caller(&mut self) -> Option<&mut dyn runner::MemberCaller> {
        Some(self)
    }

    fn as_replica_reader(&mut self) -> Option<&mut dyn runner::ReplicaReader> {
        Some(self)
    }

    fn as_restartable(&mut self) -> Option<&mut dyn Restartable> {
        Some(self)
    }

    fn as_event_source(&mut self) -> Option<&mut dyn EventSource> {
        Some(self)
    }

    fn call_log(&self) -> Option<Rc<RefCell<CallLog>>> {
        self.shared.borrow().calls.as_ref().map(|calls| Rc::clone(&calls.log))
    }

    fn traffic(&mut self) -> Traffic {
        let shared = self.shared.borrow();
        let counted = |(from, to): (NodeId, NodeId)| {
            if let Some(stdio) = &shared.stdio {
                return ((from, to), stdio.router.counters(from.index(), to.index()));
            }
            let counts = shared.world.world().map(|it| it.link_stats(from.index(), to.index())).unwrap_or_default();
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
        NodeId::pairs(self.running.len()).map(counted).collect()
    }

    fn packet_traffic(&mut self) -> PacketTraffic {
        let shared = self.shared.borrow();
        let nodes = self.running.len();
        let links = NodeId::all(nodes).flat_map(|from| NodeId::all(nodes).map(move |to| (from, to)));
        let counted = |(from, to): (NodeId, NodeId)| {
            Some(((from, to), shared.world.world()?.packet_counters(from.index(), to.index())))
        };
        links.filter_map(counted).collect()
    }

    fn stopped_by_damage(&self) -> Vec<NodeId> {
        NodeId::all(self.nodes()).filter(|node| self.may_stop_on_damage(*node) && self.has_stopped(*node)).collect()
    }

    fn routes_messages(&self) -> bool {
        self.shared.borrow().stdio.is_some()
    }

    fn leader(&mut self) -> Option<NodeId> {
        // A fault that needs the leader waits until it is known.
        let is_current = !self.probes_on_demand || self.now().since(self.leader_seen) <= self.leader_period;
        let leader = self.leaders.leader().filter(|node| is_current || self.leaders.is_suspended(*node));
        self.is_leader_wanted = leader.is_none();
        leader
    }

    fn expects_leader(&self) -> bool {
        self.system.info().reports_leader
    }

    fn leader_changes(&mut self) -> Vec<LeaderRecord> {
        self.leaders.take_changes()
    }

    fn suspend_probes(&mut self, nodes: &BTreeSet<NodeId>) -> bool {
        self.leaders.suspend_probes(nodes);
        let requests = self.probes.iter().map(|(node, _)| node);
        let commands = self.commands.iter().map(|(node, ..)| node);
        requests.chain(commands).all(|node| !nodes.contains(node))
    }

    fn administer(&mut self, action: AdminAction, deadline: Time) {
        self.admin_count += 1;
        let token = Token(self.admin_count);
        let now = self.now();
        let operation = AdminOperation::invoked(action, now);
        // The client learns of a failed connect and reports it in its completion.
        let _ = self.admin_client().administer(token, action, Target::Leader);
        self.pending_admin = Some((token, operation, deadline));
    }

    fn take_admin_result(&mut self) -> Option<AdminOperation> {
        let now = self.now();
        let answer = self.admin_client().poll().ok().flatten();
        let (token, mut operation, deadline) = self.pending_admin.take()?;
        let completion = match answer {
            Some((completed, completion)) if completed == token => completion,
            _ if now >= deadline => {
                let _ = self.admin_client().abandon(token);
                Completion::info(ErrorKind::Timeout)
            }
            _ => {
                self.pending_admin = Some((token, operation, deadline));
                return None;
            }
        };
        operation.complete(completion, now);
        Some(operation)
    }
}

impl Restartable for VirtualCluster<'_> {
    fn begin_stop(&mut self, node: NodeId) -> Vec<FaultEvidence> {
        vec![FaultEvidence::terminated(node, self.stop(node, ProgramHost::terminate))]
    }

    fn has_process(&mut self, node: NodeId) -> bool {
        self.process_count(node) > 0
    }

    fn start_again(&mut self, node: NodeId, bin: Option<&str>) -> Vec<FaultEvidence> {
        let upgraded = match (bin, &mut self.supervisor) {
            (Some(image), Some(supervisor)) => supervisor.upgrade(node, image),
            (Some(bin), None) => {
                self.starts.upgrade(node, bin);
                Ok(())
            }
            (None, _) => Ok(()),
        };
        let mut evidence = vec![self.apply_to_node(&FaultAction::Start(node))];
        evidence.extend(upgraded.err().map(|why| FaultEvidence::new(false, why)));
        evidence
    }

    fn poll_readiness(&mut self, node: NodeId) -> Option<Result<(), NotReady>> {
        let mut pending = self.readiness.remove(&node).unwrap_or_else(|| PendingReadiness::new(self, node, None));
        let result = pending.poll(self);
        self.readiness.extend(result.is_none().then_some((node, pending)));
        result
    }

    fn own_exit(&mut self, node: NodeId) -> Option<NodeExit> {
        // A node that refuses damaged files would only refuse them again.
        if self.is_in_setup(node) || self.may_stop_on_damage(node) {
            return None;
        }
        let (name, exit) = self.unexpected_exit(node)?;
        Some(node_exit(exit).with_program(name.as_deref()))
    }
}

impl EventSource for VirtualCluster<'_> {
    fn watch(&mut self, id: u32, trigger: &Trigger) -> bool {
        if trigger.event == EventKind::LeaderChange {
            self.awaiting_election.insert(id);
        }
        let shared = self.shared.borrow();
        let is_traced = shared.world.world().is_some() && trigger.event != EventKind::LeaderChange;
        if is_traced {
            shared.events.borrow_mut().armed.arm(id, trigger.clone());
        }
        is_traced
    }

    fn unwatch(&mut self, id: u32) {
        self.awaiting_election.remove(&id);
        self.shared.borrow().events.borrow_mut().armed.disarm(id);
    }

    fn take_event(&mut self) -> Option<TriggerHit> {
        let shared = &mut *self.shared.borrow_mut();
        let now = shared.world.now();
        let mut events = shared.events.borrow_mut();
        let id = shared.world.world_mut()?.take_breakpoint().or_else(|| events.take_postponed(now))?;
        events.hits.remove(&id)
    }
}

fn processes(count: usize) -> String {
    if count == 1 { "1 process".into() } else { format!("{count} processes") }
}

fn node_exit(exit: Exit) -> NodeExit {
    let signal = match exit {
        Exit::Signal(signal) => Some(signal),
        Exit::Code(_) => None,
    };
    let mut described = NodeExit::new(describe_exit(exit), signal);
    described.is_success = exit == Exit::Code(0);
    described
}

/// Describes an exit status.
pub(crate) fn describe_exit(exit: Exit) -> String {
    match exit {
        Exit::Code(code) => format!("exit code {code}"),
        Exit::Signal(signal) => format!("signal {signal}"),
    }
}
