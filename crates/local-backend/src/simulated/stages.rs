//! The event loop of a simulated run. One thread advances the simulator until something is due or
//! an operation completes, then runs the fault scheduler and invokes the next operations.

use std::collections::BTreeMap;
use std::time::Duration;

use base::{NodeId, ProcessId, Seed, Time};
use history::{Answer, Claim, Completion, ErrorKind, Invocation, Phase, Recorder, Request, Slot};
use load::{NextOperation, OperationOrigin, OutcomeCounts, Requester, Source, TICK, Work};
use measure::Histogram;
use proto::{Target, Token};
use runner::{Cluster, EndRecord, FaultScheduler, Journal, POLL_INTERVAL, Stages, Stop};
use sut::RunError;
use workload::Generator;

use crate::simulated::cluster::SimulatedCluster;

/// The state of a run in progress.
pub(crate) struct SimulatedRun<'a, 'j> {
    pub(crate) nodes: SimulatedCluster,
    pub(crate) scheduler: FaultScheduler,
    pub(crate) journal: &'a mut Journal<'j>,
    pub(crate) stop: &'a Stop,
    pub(crate) recorder: Recorder,
    pub(crate) recording: bool,
    pub(crate) client: load::Settings,
    pub(crate) seed: Seed,
    /// Indexed by logical process. Each process is one client of the simulator.
    pub(crate) processes: Vec<SimulatedProcess>,
    pub(crate) pending: BTreeMap<Token, PendingOperation>,
    /// Index of the next operation of the workload.
    pub(crate) next_index: u64,
    pub(crate) next_tick: Time,
    pub(crate) window: TickWindow,
}

pub(crate) struct SimulatedProcess {
    pub(crate) client: u32,
    /// Counts unanswered operations; selects the node under the rotating target policy.
    pub(crate) turn: u64,
}

pub(crate) struct PendingOperation {
    process: u32,
    due: Time,
    slot: Option<Slot>,
    /// The operation's index, if the stage is a list of operations.
    list_index: Option<u32>,
    /// The invocation, kept only if the generator needs the response.
    invocation: Option<Invocation>,
}

/// Statistics since the last tick; `counts` are since the start of the stage.
#[derive(Default)]
pub(crate) struct TickWindow {
    offered: u64,
    answered: u64,
    latency: Histogram,
    counts: OutcomeCounts,
}

/// The state of one stage.
struct StageState<'s> {
    phase: Phase,
    start: Time,
    generator: Option<&'s mut dyn Generator>,
    /// The response to each operation, if the stage is a list of operations.
    answers: Vec<Option<Answer>>,
    /// The latencies up to the last tick.
    latency: Histogram,
}

impl Stages for SimulatedRun<'_, '_> {
    fn enter(&mut self, phase: &'static str) -> Result<(), RunError> {
        self.journal.set_now(self.nodes.now());
        self.journal.phase(phase)
    }

    fn begin_load(&mut self) -> Result<(), RunError> {
        let now = self.nodes.now();
        self.scheduler.begin(now);
        self.journal.set_now(now);
        self.journal.load_began(now)
    }

    fn run(&mut self, load::Stage { phase, work, .. }: load::Stage<'_>) -> Result<Vec<Option<Answer>>, RunError> {
        let start = self.nodes.now();
        let answers = self.run_stage(phase, work)?;
        if phase == Phase::Load {
            self.journal.load_lasted(self.nodes.now().since(start))?;
            self.journal.metrics.gauges = self.gauges();
        }
        Ok(answers)
    }

    fn wait_healed(&mut self) -> Result<(), RunError> {
        while !self.scheduler.is_over() {
            self.idle(POLL_INTERVAL)?;
        }
        Ok(())
    }

    fn idle(&mut self, span: Duration) -> Result<(), RunError> {
        let end = self.nodes.now() + span;
        while self.nodes.now() < end {
            self.poll_scheduler()?;
            self.advance(end.min(self.scheduler.next()));
        }
        self.poll_scheduler()
    }

    fn now(&self) -> Time {
        self.nodes.now()
    }

    fn next_index(&self) -> u64 {
        self.next_index
    }

    fn stop_recording(&mut self) {
        self.recording = false;
    }

    fn set_recording(&mut self, is_on: bool) -> bool {
        self.recording = is_on;
        true
    }

    fn ended(&mut self, record: EndRecord) -> Result<(), RunError> {
        self.journal.ended(record)
    }
}

impl SimulatedRun<'_, '_> {
    fn run_stage(&mut self, phase: Phase, work: Work<'_>) -> Result<Vec<Option<Answer>>, RunError> {
        self.nodes.world.set_phase(phase);
        self.window = TickWindow::default();
        let mut feed = load::MeterFeed::new(self.journal.meter(), phase);
        let start = self.nodes.now();
        self.next_tick = start + TICK;
        let (mut source, generator) = Source::for_work(work, start, self.next_index, self.processes.len())
            .map_err(|error| RunError::Unavailable(error.to_string()))?;
        let mut stage =
            StageState { phase, start, generator, answers: vec![None; source.length()], latency: Histogram::new() };
        loop {
            let now = self.nodes.now();
            self.poll_scheduler()?;
            self.invoke_due(&mut source, &mut stage, now);
            while let Some(token) = self.nodes.world.take_completed() {
                self.complete(token, &mut source, &mut stage);
            }
            self.invoke_due(&mut source, &mut stage, now);
            if self.nodes.world.has_completed() {
                continue;
            }
            if now >= self.next_tick {
                feed.add(&self.window.counts, &self.window.latency);
                self.tick(&mut source, &mut stage)?;
            }
            if source.is_over(now) && self.pending.is_empty() {
                break;
            }
            let timeout = self.client.timeout;
            let deadlines =
                [source.next(), source.oldest().map(|due| due + timeout), Some(source.end()).filter(|end| *end > now)];
            let wake = deadlines.into_iter().flatten().min().unwrap_or(Time::MAX);
            self.advance(wake.min(self.next_tick).min(self.scheduler.next()));
        }
        feed.add(&self.window.counts, &self.window.latency);
        self.next_index += source.indices();
        Ok(stage.answers)
    }

    /// Advances the simulator to `until`, or until an operation completes.
    fn advance(&mut self, until: Time) {
        let span = until.since(self.nodes.now());
        let result = self.nodes.world.run_until(span, sim::World::has_completed);
        debug_assert!(result.is_ok(), "a violation does not stop this world");
    }

    /// Checks for a stop request and runs the fault scheduler.
    pub(crate) fn poll_scheduler(&mut self) -> Result<(), RunError> {
        if self.stop.is_set() {
            self.scheduler.cancel(&mut self.nodes, self.journal)?;
            return Err(RunError::Interrupted { folder: self.journal.folder().path().display().to_string() });
        }
        self.journal.set_now(self.nodes.now());
        self.scheduler.run_due(&mut self.nodes, self.journal)
    }

    fn invoke_due(&mut self, source: &mut Source<'_>, stage: &mut StageState<'_>, now: Time) {
        self.window.offered += source.admit(now);
        let timeout = self.client.timeout.as_nanos() as u64;
        while let Some((index, due)) = now.0.checked_sub(timeout).and_then(|at| source.pop_expired(Time(at))) {
            self.record_never_sent(index, due, stage);
        }
        while let Some(next) = source.take(now) {
            self.invoke(next, source, stage);
        }
    }

    fn invoke(&mut self, next: NextOperation, source: &Source<'_>, stage: &mut StageState<'_>) {
        let now = self.nodes.now();
        let (invocation, target, list_index) = match next.what {
            OperationOrigin::Scheduled(index) | OperationOrigin::Again(index) => {
                (stage.invocation(index, next.process), self.target(index, next.process), None)
            }
            OperationOrigin::Listed { place, request, target } => {
                (source.listed(place).unwrap_or_else(|| request.into()), target, Some(place))
            }
        };
        let client = self.processes[next.process as usize].client;
        let Some(token) = self.nodes.world.invoke_any(client, &invocation, target) else { return };
        let Some(operation) = self.nodes.world.operation(token) else { return };
        let scheduled = matches!(next.what, OperationOrigin::Scheduled(_));
        let due = if scheduled { next.ready } else { now };
        self.window.offered += u64::from(!scheduled);
        let process = operation.process;
        let node = operation.node;
        let claim = Claim { process, node, request: invocation.request, due, sent: now, phase: stage.phase };
        let slot = self.recording.then(|| self.recorder.claim_with(&claim, &invocation.body));
        let invocation = stage.needs_responses().then_some(invocation);
        self.pending.insert(token, PendingOperation { process: next.process, due, slot, list_index, invocation });
    }

    fn target(&self, index: u64, process: u32) -> Target {
        let client = &self.client;
        // The same seed as in the load engine of a real run.
        let seed = self.seed.derive("targets").derive("targets");
        let requester = Requester { index, process, turn: self.processes[process as usize].turn };
        client.target.target(seed, requester, self.nodes.nodes(), client.redirects)
    }

    fn record_never_sent(&mut self, index: u64, due: Time, stage: &mut StageState<'_>) {
        let request = stage.unsent_request(index);
        // No process sent it, so the record gets an id that no process has.
        let process = ProcessId(u32::MAX);
        let node = NodeId(0);
        let sent = self.nodes.now();
        self.recorder.never_sent(&Claim { process, node, request, due, sent, phase: stage.phase });
        self.window.latency.record_infinite();
        self.window.counts.add(&Completion::fail(ErrorKind::NeverSent));
    }

    /// Records the completion of an operation and frees its process.
    fn complete(&mut self, token: Token, source: &mut Source<'_>, stage: &mut StageState<'_>) {
        let (Some(pending), Some(operation)) = (self.pending.remove(&token), self.nodes.world.operation(token)) else {
            return;
        };
        let completion = operation.completion;
        let now = self.nodes.now();
        let mut answer = self.nodes.world.answer(token).unwrap_or_else(|| completion.into());
        if let Some(slot) = pending.slot {
            self.recorder.set_node(slot, operation.node);
            self.recorder.complete_with(slot, now, &answer);
        }
        let answered = load::is_answered(&completion);
        self.processes[pending.process as usize].turn += u64::from(!answered);
        self.window.counts.add(&completion);
        if answered {
            self.window.answered += 1;
            self.window.latency.record(now.since(pending.due).as_nanos() as u64);
        } else {
            self.window.latency.record_infinite();
        }
        if let Some(index) = pending.list_index {
            stage.answers[index as usize] = Some(answer.clone());
        }
        if let (Some(generator), Some(invocation)) = (&mut stage.generator, &pending.invocation) {
            generator.on_complete(pending.process, invocation, &mut answer, None);
        }
        source.freed(pending.process, now);
    }

    fn tick(&mut self, source: &mut Source<'_>, stage: &mut StageState<'_>) -> Result<(), RunError> {
        stage.latency.merge(&self.window.latency);
        let now = self.nodes.now();
        let window = now.since(self.next_tick) + TICK;
        let per_second = |count: u64| count as f64 / window.as_secs_f64();
        let tick = load::Tick {
            phase: stage.phase,
            at: now,
            elapsed: now.since(stage.start),
            window,
            asked_per_s: per_second(self.window.offered),
            achieved_per_s: per_second(self.window.answered),
            p50: self.window.latency.percentile(0.5),
            p99: self.window.latency.percentile(0.99),
            counts: self.window.counts.with_latencies(&stage.latency),
            in_flight: self.pending.len(),
            queued: source.queued(),
        };
        self.window = TickWindow { counts: std::mem::take(&mut self.window.counts), ..TickWindow::default() };
        self.next_tick = now + TICK;
        self.journal.set_now(now);
        self.journal.tick(&tick, None)?;
        if stage.phase == Phase::Load {
            source.set_overtime(now, self.journal.overtime());
        }
        if self.scheduler.stops_early(&tick, self.journal)? {
            source.stop(now);
            self.scheduler.drop_schedule(&mut self.nodes, self.journal)?;
        }
        Ok(())
    }

    fn gauges(&self) -> BTreeMap<String, BTreeMap<String, u64>> {
        let status = NodeId::all(self.nodes.nodes()).filter_map(|node| Some((node, self.nodes.world.observe(node)?)));
        let gauges =
            |gauges: Vec<(&'static str, u64)>| gauges.into_iter().map(|(name, value)| (name.to_string(), value));
        status.map(|(node, status)| (node.to_string(), gauges(status.gauges).collect())).collect()
    }
}

impl StageState<'_> {
    fn unsent_request(&mut self, index: u64) -> Request {
        self.generator.as_mut().expect("a load has a generator").unsent_request(index)
    }

    fn invocation(&mut self, index: u64, process: u32) -> Invocation {
        self.generator.as_mut().expect("a load has a generator").invocation(index, process)
    }

    fn needs_responses(&self) -> bool {
        self.generator.as_ref().is_some_and(|generator| generator.listens())
    }
}
