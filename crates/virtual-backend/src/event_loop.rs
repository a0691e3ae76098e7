//! The event loop of a virtual run: advances servers, clients and scheduled faults, and writes the
//! nodes' log lines and messages into the run folder.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use base::{NodeId, Time};
use report::{EvidenceLine, Finding, FindingKind, NoteKind};
use runner::fixture::ServiceLauncher as _;
use runner::folder::JsonLinesFile;
use runner::startup::NodeLauncher as _;
use runner::{Cluster as _, FaultScheduler, Journal, LogFollower, OutputLine, Stop};
use sut::{MessageRecord, RunError, StartContext};

use crate::cluster::VirtualCluster;
use crate::compose::TrafficBaseline;
use crate::connections::{ConnectionOwner, SharedState};
use crate::console::Console;
use crate::early_end::{EarlyEnd, EndReason, LoadProgress};
use crate::livelock::LivelockDetector;

/// The limit of `messages.jsonl`, so that the run folder stays small.
const MAX_MESSAGE_LOG_BYTES: usize = 64 << 20;

/// How often replicas that run by the real clock are probed for convergence.
const PROBE_INTERVAL: Duration = Duration::from_millis(150);

/// The state of a run in progress.
pub(crate) struct VirtualRun<'a, 'j> {
    pub(crate) nodes: VirtualCluster<'a>,
    pub(crate) scheduler: FaultScheduler,
    pub(crate) journal: &'a mut Journal<'j>,
    stop: Stop,
    shared: Rc<RefCell<SharedState>>,
    output_log: LogFollower,
    /// For nodes without sockets: `messages.jsonl`, and how many more bytes it may take.
    message_log: Option<(JsonLinesFile, usize)>,
    console: Console,
    pub(crate) livelock: LivelockDetector,
    /// Set with `virtual.shortcuts`.
    pub(crate) early_end: Option<EarlyEnd>,
    /// The last time at which a fault was in force.
    last_fault: Option<Time>,
    /// From `fixture.setup` until its writes are durable. A search must not crash a node then.
    pub(crate) is_in_fixture: bool,
    /// The node that did not get ready at the start, if one did not.
    pub(crate) late_node: Cell<Option<NodeId>>,
    traffic: Option<TrafficBaseline>,
    /// The error that ended the run while the load engine was waiting.
    pub(crate) error: Option<RunError>,
}

impl<'a, 'j> VirtualRun<'a, 'j> {
    pub(crate) fn new(
        nodes: VirtualCluster<'a>,
        scheduler: FaultScheduler,
        journal: &'a mut Journal<'j>,
        stop: Stop,
        max_calls: Option<u64>,
    ) -> Result<VirtualRun<'a, 'j>, RunError> {
        let output_log = LogFollower::new(journal.folder())?;
        let shared = Rc::clone(&nodes.shared);
        let open_log = || journal.folder().append(MessageRecord::FILE);
        let has_router = shared.borrow().stdio.is_some();
        let message_log = has_router.then(open_log).transpose()?.map(|lines| (lines, MAX_MESSAGE_LOG_BYTES));
        let console = Console::new(nodes.system, journal.folder());
        Ok(VirtualRun {
            nodes,
            scheduler,
            journal,
            stop,
            shared,
            output_log,
            message_log,
            console,
            livelock: LivelockDetector::new(max_calls),
            early_end: None,
            last_fault: None,
            is_in_fixture: false,
            late_node: Cell::new(None),
            traffic: None,
            error: None,
        })
    }

    /// Advances time to `until`. With `wake_load`, returns as soon as the load has an event.
    pub(crate) fn advance(&mut self, until: Time, wake_load: bool) -> Result<(), RunError> {
        loop {
            let stop_at = self.shared.borrow().stop_at;
            if self.stop.is_set() || self.nodes.now() >= stop_at {
                let folder = self.journal.folder().path().display().to_string();
                return Err(RunError::Interrupted { folder });
            }
            self.journal.set_now(self.nodes.now());
            let fork_at = self.fork_if_due();
            for node in self.nodes.restart_after_lost_workers()? {
                self.journal.note(
                    NoteKind::Event.note(format!("{node} has exited after `kill-process`, and is started again")),
                )?;
            }
            self.nodes.finish_setups()?;
            self.nodes.poll_services()?;
            self.nodes.poll_reset();
            self.nodes.poll_leader();
            self.nodes.poll_actions();
            // A hook may read them.
            self.write_traced_lines()?;
            self.shared.borrow_mut().update_calls()?;
            self.scheduler.run_due(&mut self.nodes, self.journal)?;
            self.follow_faults()?;
            let now = self.nodes.now();
            if now >= until || (wake_load && self.shared.borrow().has_ready(ConnectionOwner::Load)) {
                self.write_messages()?;
                return self.write_output();
            }
            let next = until
                .min(self.scheduler.next())
                .min(self.nodes.next_probe())
                .min(stop_at.min(fork_at))
                .max(Time(now.0 + 1));
            let mut shared = self.shared.borrow_mut();
            shared.run_until(next)?;
            if let Some(why) = shared.stdio.as_ref().and_then(|stdio| stdio.router.fatal_error()) {
                return Err(RunError::Unavailable(why));
            }
            if let Some(world) = shared.world.world() {
                self.console.warn_of_spinning(world, self.journal)?;
            }
        }
    }

    /// Returns the time of a fork that is still to come.
    fn fork_if_due(&mut self) -> Time {
        let shared = &mut *self.shared.borrow_mut();
        if let Some((_, seed)) = shared.fork.take_if(|(at, _)| *at <= shared.world.now()) {
            shared.world.world_mut().into_iter().for_each(|world| world.fork(seed));
            shared.events.borrow_mut().delays = Some(seed.derive("delays").rng());
        }
        shared.fork.map_or(Time::MAX, |(at, _)| at)
    }

    /// Tells the event watcher which nodes may go down, and ends a livelock. No fault follows one,
    /// because a restart would only repeat it.
    fn follow_faults(&mut self) -> Result<(), RunError> {
        let shared = self.shared.borrow();
        let is_healed = self.scheduler.is_healed();
        let Some(world) = shared.world.world() else { return Ok(()) };
        self.last_fault = if is_healed { self.last_fault } else { Some(world.now()) };
        let protected =
            NodeId::all(self.nodes.nodes()).filter(|node| self.is_in_fixture || !self.scheduler.may_take_down(*node));
        shared.events.borrow_mut().protected = protected.collect();
        let expects_progress = is_healed && !self.nodes.is_resetting() && !self.scheduler.withholds_writes();
        let Some((node, mut problem)) = self.livelock.check(world, expects_progress) else {
            return Ok(());
        };
        if let Some(line) = runner::logs::repeated_line(&self.nodes.log(node)) {
            problem = problem.with("line", line);
        }
        problem.evidence.extend(world.thread_stacks(node.index()).into_iter().map(EvidenceLine::stack));
        drop(shared);
        self.nodes.give_up(node, problem);
        self.scheduler.cancel(&mut self.nodes, self.journal)
    }

    /// Ends the faults if more load would show nothing more. Returns whether the load is to end.
    pub(crate) fn ends_load_early(&mut self, tick: &load::Tick) -> Result<bool, RunError> {
        if self.scheduler.stops_early(tick, self.journal)? {
            self.shared.borrow().events.borrow_mut().load_is_over = true;
            self.scheduler.drop_schedule(&mut self.nodes, self.journal)?;
            return Ok(true);
        }
        let Some(early_end) = self.early_end.as_mut().filter(|it| it.reason.is_none()) else { return Ok(false) };
        let progress = LoadProgress {
            now: self.nodes.now(),
            start: self.shared.borrow().events.borrow().load_start.unwrap_or_default(),
            last_fault: self.last_fault,
            has_faults_left: !self.scheduler.is_over() || self.scheduler.has_had_requests(),
            has_few_errors: self.journal.has_load_recovered(),
        };
        early_end.reason = if self.nodes.has_failed_node() {
            Some(EndReason::NodeFailed)
        } else {
            early_end.decide(&progress, self.journal.folder())
        };
        self.scheduler.set_suspended(early_end.is_stalled);
        let Some(reason) = early_end.reason else { return Ok(false) };
        self.shared.borrow().events.borrow_mut().load_is_over = true;
        self.journal.load_ends_early(reason.text())?;
        self.scheduler.end_faults(&mut self.nodes, self.journal)?;
        if reason == EndReason::NodeFailed {
            self.journal.stopped_by_node();
            self.scheduler.cancel(&mut self.nodes, self.journal)?;
        }
        Ok(true)
    }

    /// An error before the load is a failure of the system if a fault has left a node broken.
    /// Returns the error otherwise: the plan's `init` or setup need not survive a crash.
    pub(crate) fn blame_fault(&mut self, error: RunError) -> Result<(), RunError> {
        let system = self.nodes.system;
        let site = self.nodes.site;
        // An operator would repeat the arguments of a first start that has failed.
        let starts_anew = |node| {
            let mut context = StartContext::default();
            let first = system.node_programs(node, site, &StartContext::default());
            context.is_restart = true;
            first.iter().zip(system.node_programs(node, site, &context)).any(|(a, b)| a.spec.args != b.spec.args)
        };
        let is_early = self.last_fault.is_some() && self.shared.borrow().events.borrow().load_start.is_none();
        let RunError::Unavailable(text) = &error else { return Err(error) };
        let failed_setup = |node| self.nodes.is_in_setup(node) && self.nodes.unexpected_exit(node).is_some();
        let is_early = is_early && self.nodes.supervisor.is_none();
        if !is_early || NodeId::all(system.nodes()).any(|node| starts_anew(node) || failed_setup(node)) {
            return Err(error);
        }
        if let Some(node) = self.late_node.get()
            && !self.gets_ready_after_faults(node)?
        {
            // The further lines of the error quote the log.
            let finding =
                Finding::new(FindingKind::FailedRestart).with("node", node).with_evidence(text.lines().take(1));
            let log_lines = runner::logs::tails(&node.to_string(), &self.nodes.log(node));
            self.nodes.give_up(node, finding.with_evidence(log_lines));
        }
        if self
            .nodes
            .findings()
            .iter()
            .all(|finding| matches!(finding.kind, FindingKind::Exception | FindingKind::DamageDetected))
        {
            return Err(error);
        }
        self.scheduler.cancel(&mut self.nodes, self.journal)?;
        self.journal.note(NoteKind::Event.note("there was no load, because a fault before it left a node broken"))
    }

    /// Gives a node its whole start time again, from the end of the last fault.
    fn gets_ready_after_faults(&mut self, node: NodeId) -> Result<bool, RunError> {
        let timeout = self.nodes.system.info().start_timeout;
        while self.last_fault.is_some_and(|last| self.nodes.now() < last + timeout) {
            if self.probe(node, None)?.is_ok() {
                return Ok(true);
            }
            self.sleep(timeout / 20)?;
        }
        Ok(false)
    }

    /// Runs the settle phase. By the wall clock it ends early once all replicas have converged.
    pub(crate) fn settle(&mut self, until: Time) -> Result<(), RunError> {
        if self.shared.borrow().world.world().is_some() {
            return self.advance(until, false);
        }
        loop {
            let now = self.nodes.now();
            let converged =
                self.shared.borrow_mut().stdio.as_mut().is_some_and(|stdio| stdio.router.probe_convergence(now));
            if converged || now >= until {
                return Ok(());
            }
            self.advance(until.min(now + PROBE_INTERVAL), false)?;
        }
    }

    fn write_messages(&mut self) -> Result<(), RunError> {
        let messages = self.shared.borrow_mut().stdio.as_mut().map(|stdio| stdio.router.take_log());
        self.console.print_messages(messages.as_deref().unwrap_or_default(), self.journal)?;
        if let (Some((lines, bytes_left)), Some(messages)) =
            (&mut self.message_log, messages.filter(|messages| !messages.is_empty()))
            && *bytes_left > 0
        {
            let messages: Vec<_> = messages.into_iter().map(runner::secrets::Redact::redacted).collect();
            *bytes_left = bytes_left.saturating_sub(lines.push_all(&messages)?);
        }
        Ok(())
    }

    fn write_traced_lines(&mut self) -> Result<(), RunError> {
        let lines = self.shared.borrow_mut().world.world_mut().map(tracer::World::take_log_lines).unwrap_or_default();
        let nodes = self.shared.borrow().world.client_node();
        for line in lines {
            let node = tracer::name(line.node, nodes);
            self.output_log.push(&OutputLine::new(line.at, node, &line.text))?;
        }
        Ok(())
    }

    fn write_output(&mut self) -> Result<(), RunError> {
        self.console.print_stderr(self.nodes.now(), self.journal)?;
        self.write_traced_lines()?;
        let nodes = self.shared.borrow().world.client_node();
        for restart in self.nodes.supervisor.iter_mut().flat_map(|supervisor| supervisor.new_restarts.drain(..)) {
            self.output_log.push(&restart)?;
        }
        if self.output_log.is_due(self.nodes.now()) {
            // The tracer has the logs with their exact times.
            let is_traced = self.shared.borrow().world.world().is_some();
            self.output_log.look(self.nodes.now(), if is_traced { 0 } else { nodes }, Duration::ZERO)?;
        }
        Ok(())
    }

    /// Starts every node and waits until all are ready.
    pub(crate) fn start_all(&mut self) -> Result<(), RunError> {
        // Entrypoints are not written to survive a crash during their first start, or to sync what it writes.
        self.is_in_fixture = self.nodes.supervisor.is_some();
        runner::startup::start_cluster(self.nodes.system, self.nodes.site, self)
            .map_err(|error| self.with_start_order(error))?;
        self.traffic = self.nodes.supervised(|_, world| TrafficBaseline::take(self.nodes.system, world)).flatten();
        if let Some(supervisor) = &mut self.nodes.supervisor {
            supervisor.is_ready = true;
            self.is_in_fixture = false;
            self.nodes.supervised(|_, world| world.sync_disks());
        }
        let now = self.nodes.now();
        self.journal.set_now(now);
        self.journal.emit(runner::Event::Ready { seconds: now.seconds() })
    }

    fn with_start_order(&self, error: RunError) -> RunError {
        let hint = self.nodes.supervised(|supervisor, world| supervisor.start_order_hint(world, self.late_node.get()));
        match (error, hint.flatten()) {
            (RunError::Unavailable(text), Some(hint)) => RunError::Unavailable(format!("{text}\n{hint}")),
            (error, _) => error,
        }
    }

    /// Heals the faults that an interrupt has left active, and runs the plan's teardown.
    pub(crate) fn tear_down(&mut self) -> Result<(), RunError> {
        if self.stop.is_set() {
            // Clear the stop request: healing and teardown need time to advance.
            self.stop = Stop::default();
            self.shared.borrow_mut().world.stop_when(|| false);
            self.scheduler.interrupt(&mut self.nodes, self.journal)?;
            while !self.scheduler.is_over() {
                self.sleep(runner::POLL_INTERVAL)?;
            }
        }
        let system = self.nodes.system;
        let site = self.nodes.site;
        let mut run = |line: &str, limit| {
            let result = match &system.fixture.service {
                Some(service) => {
                    self.run_in_service(service, line, limit).map(|it| it.map_err(|failure| failure.message))
                }
                None => self.run_command(line, limit),
            };
            result.unwrap_or_else(|error| Err(error.to_string()))
        };
        let failures = runner::fixture::tear_down(system, site, &mut run);
        self.journal.teardown_failed(failures)
    }

    /// Flushes the logs and records the problems of the nodes.
    pub(crate) fn finish(mut self) {
        let _ = self.write_messages();
        let _ = self.write_output();
        self.journal.set_now(self.nodes.now());
        let notes = self.nodes.supervised(|supervisor, world| supervisor.notes(world)).unwrap_or_default();
        let _ = self.journal.notes(NoteKind::Setup, notes);
        let failed = self.nodes.supervised(|supervisor, world| supervisor.failed_helpers(world)).unwrap_or_default();
        let _ = failed.iter().try_for_each(|(service, exit)| self.journal.service_ended(service, exit));
        self.journal.metrics.leader_overlaps = self.nodes.leader_overlaps();
        self.journal.nodes_ended(self.nodes.findings());
        if let Some((traffic, world)) = self.traffic.as_ref().zip(self.shared.borrow().world.world()) {
            let _ = self.journal.folder().write_json(runner::record::IDLE_NODES_FILE, &traffic.idle_services(world));
        }
        let end: Option<runner::EndRecord> = self.journal.folder().read_json(runner::EndRecord::FILE);
        let is_stuck = end.is_some_and(|end| end.probes.iter().any(|probe| !probe.succeeded));
        if let Some(world) = self.shared.borrow().world.world().filter(|_| is_stuck) {
            let stacks = Vec::from_iter((0..self.nodes.nodes()).flat_map(|node| world.thread_stacks(node))).join("\n");
            let _ = self.journal.folder().write(runner::logs::STACKS_FILE, stacks.as_bytes());
        }
    }
}
