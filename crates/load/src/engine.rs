//! The event loop of the load generator. It sends operations when they are due, collects responses,
//! and records both.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use balance::RequestInfo;
use base::{NodeId, Seed, Time};
use history::{Answer, Claim, ErrorKind, Phase, Recorder, Request};
use measure::{ClientStats, Histogram};
use proto::Target;
use proto::client::SETUP;
use workload::{Continuation, Generator, Profile};

use crate::filter::{DueOperation, OperationFilter};
use crate::machine::{PriorityGuard, SchedulerStats};
use crate::meter::MeterFeed;
use crate::network::Network;
use crate::operation_log::OperationLog;
use crate::options::{EngineOptions, Requester, TargetPolicy};
use crate::pauses::Pauses;
use crate::pools::PoolBalancer;
use crate::processes::{InFlight, Processes};
use crate::report::{ServerReport, StageReport, TICK, Tick, per_second};
use crate::shard::Shard;
use crate::sockets::Sockets;
use crate::source::{NextOperation, OperationOrigin};
use crate::sources::Sources;
use crate::stage::{Control, Stage};
use crate::traces::TraceIds;
use crate::transport::Transport;

mod completion;
mod waiting;

/// After a skipped operation, a process of a closed loop waits so long.
const SKIP_PAUSE: Duration = Duration::from_millis(10);

/// Drives clients over connections, on the thread that calls [`run`](Engine::run): over the
/// kernel's sockets, or over other [`Transport`].
///
/// Catch-up policy: an operation that is due while all processes are busy is queued, and sent in
/// order as soon as one is free. If its timeout expires first, it is recorded as never sent. A
/// generator that fell behind sends all overdue operations immediately.
pub struct Engine<W: Transport = Sockets> {
    network: Network<W>,
    pub(crate) processes: Processes,
    recorder: Option<Recorder>,
    /// Set in a load agent.
    pub(crate) log: Option<Box<dyn OperationLog>>,
    recording: bool,
    /// The answers to the last list, by position.
    answers: Vec<Option<Answer>>,
    /// The virtual users that were between two steps when the warm-up ended.
    paused: Pauses,
    nodes: usize,
    target: TargetPolicy,
    pub(crate) balancer: Option<PoolBalancer>,
    /// The last stage's results per server, if there is a balancer.
    pub(crate) servers: Vec<ServerReport>,
    redirects: bool,
    timeout: Duration,
    spin: Duration,
    rotation: Option<usize>,
    connection_lifetime: Option<Duration>,
    /// Set if operations get traces.
    traces: Option<TraceIds>,
    seed: Seed,
    /// This engine's share of the operations, processes and connections.
    shard: Shard,
    /// The index of the workload's next operation, over all engines and stages, so that values stay
    /// unique.
    pub(crate) next_index: u64,
    /// A function pointer, so that the loop over sockets is compiled in this crate, which is
    /// optimized for speed.
    run_stage: RunStage<W>,
}

type RunStage<W> = fn(&mut Engine<W>, Stage<'_>, Option<Time>, &[&Control], &mut OnTick<'_>) -> io::Result<StageReport>;

/// Progress callback. It also receives the latencies of the last window.
pub(crate) type OnTick<'t> = dyn FnMut(&Tick, &Histogram) + 't;

impl Engine {
    /// An engine that is not yet connected. Times count from `epoch`. Without a recorder, only
    /// statistics are kept.
    ///
    /// # Errors
    ///
    /// `InvalidInput` if there are no endpoints or processes, or too few connections for the
    /// processes. Otherwise an OS error.
    pub fn new(
        mut options: EngineOptions,
        recorder: impl Into<Option<Recorder>>,
        epoch: Instant,
    ) -> io::Result<Engine> {
        let endpoints = options.endpoints.clone();
        let programs = options.programs.take();
        let sockets = Sockets::new(endpoints, programs, options.timeout, epoch)?;
        Engine::with_transport(sockets, options, recorder)
    }
}

impl<W: Transport> Engine<W> {
    /// An engine over any transport. Only the number of endpoints matters: one per node.
    ///
    /// # Errors
    /// As [`new`](Engine::new); also `InvalidInput` when there are client programs, which only
    /// [`Sockets`] can start.
    pub fn with_transport(
        transport: W,
        mut options: EngineOptions,
        recorder: impl Into<Option<Recorder>>,
    ) -> io::Result<Engine<W>> {
        Engine::for_shard(transport, &mut options, recorder.into(), Shard::WHOLE)
    }

    /// One of several engines that share the processes and connections of `options`.
    pub(crate) fn for_shard(
        transport: W,
        options: &mut EngineOptions,
        recorder: Option<Recorder>,
        shard: Shard,
    ) -> io::Result<Engine<W>> {
        let clients = options.make_clients(shard)?;
        let endpoints = options.endpoints.len();
        let groups = clients.len();
        let nodes = endpoints.saturating_sub(clients[0].extra_endpoints()).max(1);
        let balance_seed = options.seed.derive("balance").nth(u64::from(shard.first));
        Ok(Engine {
            nodes,
            network: Network::new(transport, endpoints, clients, options.connect_timeout),
            processes: Processes::new(options.processes, groups, shard),
            recorder,
            log: None,
            recording: true,
            answers: Vec::new(),
            paused: Pauses::default(),
            target: options.target,
            balancer: options.balance.map(|rule| PoolBalancer::new(rule, nodes, balance_seed, shard)),
            servers: Vec::new(),
            redirects: options.redirects,
            timeout: options.timeout,
            spin: if W::REAL { options.spin.budget(shard.of) } else { Duration::ZERO },
            rotation: options.rotation,
            connection_lifetime: options.connection_lifetime,
            traces: options.traceparent.then(|| if W::REAL { TraceIds::random() } else { TraceIds::new(options.seed) }),
            seed: options.seed.derive("targets"),
            shard,
            next_index: 0,
            run_stage: Engine::run_stage,
        })
    }

    /// Runs one stage. `on_tick` is called on this thread every 250 ms, and must be quick because
    /// it delays the load.
    ///
    /// The thread's priority is raised meanwhile, if permitted. Child processes would inherit it,
    /// so start nodes from another thread.
    ///
    /// # Errors
    ///
    /// `InvalidInput` if a closed loop needs more processes than there are. Otherwise an OS error,
    /// or a failure of the recorder.
    pub fn run(
        &mut self,
        stage: Stage<'_>,
        control: &Control,
        mut on_tick: impl FnMut(&Tick),
    ) -> io::Result<StageReport> {
        (self.run_stage)(self, stage, None, &[control], &mut |tick, _| on_tick(tick))
    }

    /// Like `run`, with a start time that is shared with other engines, and several controls.
    pub(crate) fn run_from(
        &mut self,
        stage: Stage<'_>,
        start: Time,
        controls: &[&Control],
        on_tick: &mut OnTick<'_>,
    ) -> io::Result<StageReport> {
        (self.run_stage)(self, stage, Some(start), controls, on_tick)
    }

    fn run_stage(
        &mut self,
        stage: Stage<'_>,
        start: Option<Time>,
        controls: &[&Control],
        on_tick: &mut OnTick<'_>,
    ) -> io::Result<StageReport> {
        // A closed loop keeps a core busy; only an open one sleeps between arrivals and must wake
        // on time.
        let open = matches!(stage.work.profile(), Some(Profile::Open(_)));
        let _priority = W::REAL.then(|| PriorityGuard::new(open));
        // A closed loop needs each response immediately, to send the next operation.
        self.network.set_timestamps(W::REAL && open);
        let before = W::REAL.then(SchedulerStats::now);
        let start = start.unwrap_or_else(|| self.now());
        let mut feed = MeterFeed::new(controls.iter().find_map(|control| control.meter()), stage.phase);
        let mut running = ActiveStage::new(self, stage, start)?;
        if running.phase == Phase::Load {
            running.filter = controls.iter().find_map(|control| control.filter.clone());
        }
        let outcome = running.run(controls, &mut |tick, latency| {
            feed.add(&tick.counts, latency);
            on_tick(tick, latency);
        });
        // The last window may have been too short for a tick.
        feed.add(&running.report.counts, &running.window.latency);
        let mut report = running.report;
        let mut source = running.source;
        self.next_index += source.indices();
        if report.phase == Phase::Warmup {
            self.paused = source.take_pauses();
        }
        if let Some(before) = before {
            report.machine = SchedulerStats::now().since(before);
        }
        outcome.map(|()| report)
    }

    pub(crate) fn transport(&mut self) -> &mut W {
        &mut self.network.transport
    }

    /// The time on the run's clock.
    pub fn now(&self) -> Time {
        self.network.now()
    }

    /// The index of the workload's next operation.
    pub fn next_index(&self) -> u64 {
        self.next_index
    }

    /// The full answers to the last stage's list. [`StageReport::answers`] has only the
    /// completions.
    pub fn take_answers(&mut self) -> Vec<Option<Answer>> {
        std::mem::take(&mut self.answers)
    }

    /// What the clients have counted and timed in the last stage.
    pub fn client_stats(&self) -> &ClientStats {
        &self.network.stats
    }

    /// Leaves the operations of later stages out of the history.
    pub fn stop_recording(&mut self) {
        self.set_recording(false);
    }

    /// Sets whether the operations of later stages go into the history.
    pub fn set_recording(&mut self, is_on: bool) {
        self.recording = is_on;
    }

    /// The number of processes.
    pub fn processes(&self) -> usize {
        self.processes.count()
    }

    /// Closes all connections and returns the recorder.
    pub fn finish(self) -> Option<Recorder> {
        self.recorder
    }
}

/// The state of the stage that is running.
struct ActiveStage<'e, 's, W: Transport> {
    engine: &'e mut Engine<W>,
    source: Sources<'s>,
    shares_pacing: bool,
    generator: Option<&'s mut dyn Generator>,
    filter: Option<Arc<dyn OperationFilter>>,
    phase: Phase,
    drain: Duration,
    report: StageReport,
    window: TickWindow,
    /// Data that is read now cannot have arrived before this time.
    readable_since: Time,
    /// When the engine last woke up.
    awake_since: Time,
    /// The processes that the operation log delays, in completion order.
    held: VecDeque<HeldProcess>,
}

/// A process that has its response and may not send yet.
struct HeldProcess {
    until: Time,
    process: u32,
    done: Time,
    rest: Continuation,
}

/// The statistics since the last tick.
struct TickWindow {
    since: Time,
    offered: u64,
    answered: u64,
    latency: Histogram,
}

impl<'e, 's, W: Transport> ActiveStage<'e, 's, W> {
    fn new(engine: &'e mut Engine<W>, stage: Stage<'s>, start: Time) -> io::Result<Self> {
        let base = engine.next_index;
        let count = engine.processes.count();
        let phase = stage.phase;
        let drain = stage.drain;
        let (mut source, generator) = Sources::new(stage, start, base, count, engine.shard)?;
        source.limit_rotation(engine.rotation);
        // Each further pair of a process and a node may start a client program. Waiting is cheaper in virtual time.
        if !W::REAL && engine.target == TargetPolicy::Fixed {
            source.fix_nodes(engine.nodes);
        }
        let paused = std::mem::take(&mut engine.paused);
        if phase == Phase::Load {
            source.resume(paused, start);
        }
        engine.servers = vec![ServerReport::default(); if engine.balancer.is_some() { engine.nodes } else { 0 }];
        engine.answers = vec![None; source.length()];
        engine.network.stats = ClientStats::default();
        let window = TickWindow { since: start, offered: 0, answered: 0, latency: Histogram::new() };
        let report = StageReport::new(phase, start, source.length());
        Ok(ActiveStage {
            engine,
            source,
            shares_pacing: generator.as_ref().and_then(|it| it.sessions()).is_some_and(|it| it.shares_pacing()),
            generator,
            filter: None,
            phase,
            drain,
            report,
            window,
            readable_since: start,
            awake_since: start,
            held: VecDeque::new(),
        })
    }

    fn run(&mut self, controls: &[&Control], on_tick: &mut OnTick<'_>) -> io::Result<()> {
        let mut drain_deadline = Time::MAX;
        loop {
            let now = self.engine.network.now();
            if self.phase == Phase::Load {
                self.source.set_overtime(now, controls.iter().map(|control| control.overtime()).sum());
            }
            self.advance(now)?;
            if controls.iter().any(|control| control.is_stopped()) {
                self.source.stop(now);
            }
            if controls.iter().any(|control| control.is_aborted()) || now >= drain_deadline {
                self.abandon_all(now)?;
            }
            if drain_deadline == Time::MAX && self.source.is_over(now) {
                self.report.ended = self.source.end().min(now);
                drain_deadline = now + self.drain;
            }
            if self.engine.processes.in_flight() == 0 && self.held.is_empty() && drain_deadline < Time::MAX {
                break;
            }
            if now.since(self.window.since) >= TICK {
                self.tick(now, on_tick)?;
            }
            let wake = self.next_wake(now).min(drain_deadline);
            let events = self.wait(wake)?;
            // Read all responses before sending anything, so that writes do not delay their
            // timestamps.
            for event in 0..events {
                self.engine.network.handle(event)?;
                self.collect();
            }
        }
        let now = self.engine.network.now();
        self.report.drained = now;
        // Rates over a few milliseconds would be meaningless.
        if now.since(self.window.since) >= TICK / 5 { self.tick(now, on_tick) } else { self.check_recorder() }
    }

    /// Handles expired timers, then sends the operations that are due.
    fn advance(&mut self, now: Time) -> io::Result<()> {
        self.engine.network.fire(now)?;
        self.engine.network.settle()?;
        self.collect();
        while let Some(token) = self.engine.processes.expire(now) {
            self.abandon(token, now, ErrorKind::Timeout)?;
        }
        self.release_held(now);
        self.invoke_all(now)
    }

    /// Sends all due operations that have a free process, then flushes their bytes together.
    fn invoke_all(&mut self, now: Time) -> io::Result<()> {
        self.source.begin_waiting(now)?;
        let due = self.source.admit(now);
        self.count_offered(due);
        // A queued operation expires one timeout after it was due.
        let expired = now.0.checked_sub(self.engine.timeout.as_nanos() as u64).map(Time);
        while let Some(arrival) = expired.and_then(|at| self.source.pop_expired(at)) {
            self.never_sent(arrival, now);
        }
        while let Some(next) = self.source.take(now) {
            self.send(next)?;
        }
        self.report.most_queued = self.report.most_queued.max(self.source.queued());
        self.engine.network.settle()?;
        self.collect();
        Ok(())
    }

    fn send(&mut self, next: NextOperation) -> io::Result<()> {
        let (invocation, target, list_index) = match next.what {
            OperationOrigin::Scheduled(index) | OperationOrigin::Again(index) => {
                if let Some(log) = &mut self.engine.log {
                    log.reserve(index)?;
                }
                let number = self.engine.processes.get(next.process).number;
                let generator = self.generator.as_mut().expect("a load has a generator");
                if self.shares_pacing
                    && let Some(sessions) = generator.sessions_mut()
                {
                    let [of_load, all] = self.source.running(next.process, self.engine.network.now());
                    sessions.set_running(number, of_load, all);
                }
                if let Some(rest) = generator.prepare(index, number, next.ready) {
                    if generator.is_finished() {
                        self.source.stop(next.ready);
                    }
                    self.source.on_response(next.process, self.engine.network.now(), rest);
                    return Ok(());
                }
                let invocation = generator.invocation(index, number);
                let target = self.target(index, next.process, u64::from(invocation.request.key));
                if self.filter.is_some() && self.skip_if_filtered(&next, index, invocation.request, target) {
                    return Ok(());
                }
                (invocation, target, None)
            }
            OperationOrigin::Listed { place, request, target } => {
                (self.source.listed(place).unwrap_or_else(|| request.into()), target, Some(place))
            }
        };
        let engine = &mut *self.engine;
        let process = engine.processes.get(next.process);
        let group = process.group;
        let id = process.id;
        let free_since = process.free_since;
        engine.network.set_process(group, process.number);
        let token = engine.processes.token(next.process);
        if let Some(lifetime) = engine.connection_lifetime {
            engine.network.retire_old(group, lifetime)?;
        }
        let sent = engine.network.now();
        if let Some(traces) = engine.traces {
            engine.network.set_trace(group, traces.id(token, sent));
        }
        let scheduled = matches!(next.what, OperationOrigin::Scheduled(_));
        let due = if scheduled { next.ready } else { sent };
        let first_recipient = engine.network.invoke(group, sent, token, &invocation, target);
        let node = first_recipient.filter(|node| node.index() < engine.nodes).unwrap_or(target.node_or(NodeId(0)));
        let claim = Claim { process: id, node, request: invocation.request, due, sent, phase: self.phase };
        let is_setup = list_index.is_some() && invocation.object == SETUP;
        let recorder = engine.recorder.as_mut().filter(|_| engine.recording && !is_setup);
        let slot = recorder.map(|recorder| recorder.claim_with(&claim, &invocation.body));
        if let (Some(log), OperationOrigin::Scheduled(index) | OperationOrigin::Again(index)) =
            (&mut engine.log, next.what)
        {
            log.invoked(index, engine.processes.get(next.process).number, &claim, &invocation.body);
        }
        let needs_response = self.generator.as_ref().is_some_and(|generator| generator.listens());
        let invocation = needs_response.then(|| Box::new(invocation));
        let balanced = (list_index.is_none() && engine.balancer.is_some()).then(|| target.node_or(NodeId(0)));
        let function = claim.request.function;
        let first_byte = None;
        let deadline = sent + engine.timeout;
        let in_flight =
            InFlight { due, sent, node, slot, list_index, invocation, balanced, function, first_byte, deadline };
        engine.processes.begin(next.process, in_flight);
        engine.network.perform_effects(group, sent)?;
        let earliest_send = free_since.max(next.ready);
        self.report.lateness.record(sent.since(earliest_send).as_nanos() as u64);
        self.report.waiting.record(earliest_send.since(next.ready).as_nanos() as u64);
        self.count_offered(u64::from(!scheduled));
        Ok(())
    }

    /// Returns whether the operation was skipped.
    #[cold]
    fn skip_if_filtered(&mut self, next: &NextOperation, index: u64, request: Request, target: Target) -> bool {
        let now = self.engine.network.now();
        let node = match target {
            Target::Node(node) | Target::Only(node) => Some(node),
            Target::Leader => None,
        };
        let mut operation = DueOperation::new(now, self.engine.processes.get(next.process).number, request, node);
        // A balancer has counted it already.
        operation.is_required = self.engine.balancer.is_some()
            || self.generator.as_ref().is_some_and(|it| !it.can_skip() || index < it.preload());
        if self.filter.as_ref().is_none_or(|filter| filter.admits(&operation)) || operation.is_required {
            return false;
        }
        if matches!(next.what, OperationOrigin::Scheduled(_)) {
            self.report.asked -= 1;
            self.window.offered = self.window.offered.saturating_sub(1);
        }
        self.source.on_response(next.process, now, Continuation { pause: SKIP_PAUSE, then: None });
        true
    }

    fn count_offered(&mut self, count: u64) {
        self.report.asked += count;
        self.window.offered += count;
    }

    fn target(&mut self, index: u64, process: u32, key: u64) -> Target {
        let engine = &mut *self.engine;
        let process = engine.processes.get(process);
        if let Some(balancer) = &mut engine.balancer {
            let node = balancer.choose(RequestInfo { now: engine.network.now(), client: process.number, key });
            return if engine.redirects { Target::Node(node) } else { Target::Only(node) };
        }
        let requester = Requester { index, process: process.number, turn: process.turn };
        engine.target.target(engine.seed, requester, engine.nodes, engine.redirects)
    }

    fn check_recorder(&self) -> io::Result<()> {
        if let Some(failure) = self.engine.network.failure() {
            return Err(io::Error::other(format!("no client program has responded: {failure}")));
        }
        match self.engine.recorder.as_ref().and_then(Recorder::failure) {
            Some(failure) => Err(io::Error::new(failure.kind(), format!("operations were not recorded: {failure}"))),
            None => Ok(()),
        }
    }

    fn tick(&mut self, now: Time, on_tick: &mut OnTick<'_>) -> io::Result<()> {
        self.check_recorder()?;
        let window = now.since(self.window.since);
        let tick = Tick {
            phase: self.phase,
            at: now,
            elapsed: now.since(self.report.started),
            window,
            asked_per_s: per_second(self.window.offered, window),
            achieved_per_s: per_second(self.window.answered, window),
            p50: self.window.latency.percentile(0.5),
            p99: self.window.latency.percentile(0.99),
            counts: self.report.counts.with_latencies(&self.report.latency),
            in_flight: self.engine.processes.in_flight(),
            queued: self.source.queued(),
        };
        if let Some(log) = &mut self.engine.log {
            log.tick(&tick, &self.window.latency);
        }
        on_tick(&tick, &self.window.latency);
        (self.window.since, self.window.offered, self.window.answered) = (now, 0, 0);
        self.window.latency.clear();
        Ok(())
    }
}
