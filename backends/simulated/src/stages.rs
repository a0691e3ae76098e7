//! The load in the simulated world. One thread does in turn what the threads of a real run do side
//! by side: it lets the world go on until the next thing is due or an operation ends, then sees to
//! faults, to who leads, and to the load.

use std::collections::BTreeMap;
use std::time::Duration;

use base::{NodeId, ProcessId, Seed, Time};
use history::{Answer, Claim, Completion, ErrorKind, Invocation, Phase, Recorder, Request, Slot};
use load::{Ask, Asker, Counts, Source, TICK, What, Work};
use measure::Histogram;
use proto::{Target, Token};
use workload::Generator;

use crate::cluster::SimulatedCluster;
use runner::EndRecord;
use runner::Journal;
use runner::Stop;
use runner::{Cluster, Stages};
use runner::{FaultScheduler, POLL_INTERVAL};
use sut::RunError;

/// One run under way.
pub(crate) struct SimulatedRun<'a, 'j> {
    pub(crate) nodes: SimulatedCluster,
    pub(crate) scheduler: FaultScheduler,
    pub(crate) journal: &'a mut Journal<'j>,
    pub(crate) stop: &'a Stop,
    pub(crate) recorder: Recorder,
    pub(crate) recording: bool,
    pub(crate) client: load::Settings,
    pub(crate) seed: Seed,
    /// By place: what the load calls a process is a client of the world.
    pub(crate) processes: Vec<Process>,
    pub(crate) under_way: BTreeMap<Token, UnderWay>,
    /// Index of the next operation of the workload.
    pub(crate) next_index: u64,
    pub(crate) next_tick: Time,
    pub(crate) window: Window,
}

pub(crate) struct Process {
    pub(crate) client: u32,
    /// Which node it asks, under a rotating policy.
    pub(crate) turn: u64,
}

pub(crate) struct UnderWay {
    process: u32,
    due: Time,
    slot: Option<Slot>,
    /// Its place in the list that is being asked, if one is.
    place: Option<u32>,
    /// What was asked, if the workload wants to be told of the answer.
    asked: Option<Invocation>,
}

/// What happened since the last tick, and since the stage began.
#[derive(Default)]
pub(crate) struct Window {
    asked: u64,
    answered: u64,
    latency: Histogram,
    counts: Counts,
}

/// What a stage asks, and what came of it.
struct Stage<'s> {
    phase: Phase,
    start: Time,
    generator: Option<&'s mut dyn Generator>,
    /// Of each entry of a list.
    answers: Vec<Option<Answer>>,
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
        let answers = self.stage(phase, work)?;
        if phase == Phase::Load {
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
            self.look()?;
            self.pass(end.min(self.scheduler.next()));
        }
        self.look()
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

    fn ended(&mut self, record: EndRecord) -> Result<(), RunError> {
        self.journal.ended(record)
    }
}

impl SimulatedRun<'_, '_> {
    fn stage(&mut self, phase: Phase, work: Work<'_>) -> Result<Vec<Option<Answer>>, RunError> {
        self.nodes.world.set_phase(phase);
        self.window = Window::default();
        let start = self.nodes.now();
        self.next_tick = start + TICK;
        let (mut source, generator) = Source::of(work, start, self.next_index, self.processes.len())
            .map_err(|error| RunError::Unavailable(error.to_string()))?;
        let mut stage = Stage { phase, start, generator, answers: vec![None; source.length()] };
        loop {
            let now = self.nodes.now();
            self.look()?;
            self.ask_all(&mut source, &mut stage, now);
            while let Some(token) = self.nodes.world.take_completed() {
                self.end(token, &mut source, &mut stage);
            }
            self.ask_all(&mut source, &mut stage, now);
            if self.nodes.world.has_completed() {
                continue;
            }
            if now >= self.next_tick {
                self.tick(&source, &stage)?;
            }
            if source.is_over(now) && self.under_way.is_empty() {
                break;
            }
            let timeout = self.client.timeout;
            let due =
                [source.next(), source.oldest().map(|due| due + timeout), Some(source.end()).filter(|end| *end > now)];
            let wake = due.into_iter().flatten().min().unwrap_or(Time::MAX);
            self.pass(wake.min(self.next_tick).min(self.scheduler.next()));
        }
        self.next_index += source.indices();
        Ok(stage.answers)
    }

    /// Lets time pass until then, or until an operation ends.
    fn pass(&mut self, until: Time) {
        let span = until.since(self.nodes.now());
        let passed = self.nodes.world.run_until(span, sim::World::has_completed);
        debug_assert!(passed.is_ok(), "a violation does not stop this world");
    }

    /// Sees to what is due beside the load.
    pub(crate) fn look(&mut self) -> Result<(), RunError> {
        if self.stop.is_set() {
            return Err(RunError::Interrupted { folder: self.journal.folder().path().display().to_string() });
        }
        self.journal.set_now(self.nodes.now());
        self.scheduler.run_due(&mut self.nodes, self.journal)
    }

    fn ask_all(&mut self, source: &mut Source<'_>, stage: &mut Stage<'_>, now: Time) {
        self.window.asked += source.admit(now);
        let timeout = self.client.timeout.as_nanos() as u64;
        while let Some((index, due)) = now.0.checked_sub(timeout).and_then(|at| source.give_up(Time(at))) {
            self.never_sent(index, due, stage);
        }
        while let Some(ask) = source.take(now) {
            self.ask(ask, source, stage);
        }
    }

    fn ask(&mut self, ask: Ask, source: &Source<'_>, stage: &mut Stage<'_>) {
        let now = self.nodes.now();
        let (invocation, target, place) = match ask.what {
            What::Scheduled(index) | What::Again(index) => {
                (stage.invocation(index, ask.process), self.target(index, ask.process), None)
            }
            What::Listed { place, request, target } => {
                (source.listed(place).unwrap_or_else(|| request.into()), target, Some(place))
            }
        };
        let client = self.processes[ask.process as usize].client;
        let Some(token) = self.nodes.world.invoke_any(client, &invocation, target) else { return };
        let Some(operation) = self.nodes.world.operation(token) else { return };
        let scheduled = matches!(ask.what, What::Scheduled(_));
        let due = if scheduled { ask.ready } else { now };
        self.window.asked += u64::from(!scheduled);
        let (process, node) = (operation.process, operation.node);
        let claim = Claim { process, node, request: invocation.request, due, sent: now, phase: stage.phase };
        let slot = self.recording.then(|| self.recorder.claim_with(&claim, &invocation.body));
        let asked = stage.listens().then_some(invocation);
        self.under_way.insert(token, UnderWay { process: ask.process, due, slot, place, asked });
    }

    fn target(&self, index: u64, process: u32) -> Target {
        let client = &self.client;
        // The seed that a real run's engine takes.
        let seed = self.seed.derive("targets").derive("targets");
        let asker = Asker { index, process, turn: self.processes[process as usize].turn };
        client.target.target(seed, asker, self.nodes.nodes(), client.redirects)
    }

    fn never_sent(&mut self, index: u64, due: Time, stage: &mut Stage<'_>) {
        let request = stage.request(index);
        // Nobody asked it: the record carries an id that no process has.
        let (process, node, sent) = (ProcessId(u32::MAX), NodeId(0), self.nodes.now());
        self.recorder.never_sent(&Claim { process, node, request, due, sent, phase: stage.phase });
        self.window.latency.record_infinite();
        self.window.counts.add(&Completion::fail(ErrorKind::NeverSent));
    }

    /// Writes down how an operation ended; its process is free again.
    fn end(&mut self, token: Token, source: &mut Source<'_>, stage: &mut Stage<'_>) {
        let (Some(under_way), Some(operation)) = (self.under_way.remove(&token), self.nodes.world.operation(token))
        else {
            return;
        };
        let (completion, now) = (operation.completion, self.nodes.now());
        let answer = self.nodes.world.answer(token).unwrap_or_else(|| completion.into());
        if let Some(slot) = under_way.slot {
            self.recorder.complete_with(slot, now, &answer);
        }
        let answered = load::is_answered(&completion);
        self.processes[under_way.process as usize].turn += u64::from(!answered);
        self.window.counts.add(&completion);
        if answered {
            self.window.answered += 1;
            self.window.latency.record(now.since(under_way.due).as_nanos() as u64);
        } else {
            self.window.latency.record_infinite();
        }
        if let Some(place) = under_way.place {
            stage.answers[place as usize] = Some(answer.clone());
        }
        if let (Some(generator), Some(asked)) = (&mut stage.generator, &under_way.asked) {
            generator.heard(under_way.process, asked, &answer);
        }
        source.freed(under_way.process, now);
    }

    fn tick(&mut self, source: &Source<'_>, stage: &Stage<'_>) -> Result<(), RunError> {
        let now = self.nodes.now();
        let window = now.since(self.next_tick) + TICK;
        let per_second = |count: u64| count as f64 / window.as_secs_f64();
        let tick = load::Tick {
            phase: stage.phase,
            at: now,
            elapsed: now.since(stage.start),
            window,
            asked_per_s: per_second(self.window.asked),
            achieved_per_s: per_second(self.window.answered),
            p50: self.window.latency.percentile(0.5),
            p99: self.window.latency.percentile(0.99),
            counts: self.window.counts.clone(),
            in_flight: self.under_way.len(),
            queued: source.queued(),
        };
        self.window = Window { counts: std::mem::take(&mut self.window.counts), ..Window::default() };
        self.next_tick = now + TICK;
        self.journal.set_now(now);
        self.journal.tick(&tick, None)
    }

    fn gauges(&self) -> BTreeMap<String, BTreeMap<String, u64>> {
        let seen = NodeId::all(self.nodes.nodes()).filter_map(|node| Some((node, self.nodes.world.observe(node)?)));
        let gauges =
            |gauges: Vec<(&'static str, u64)>| gauges.into_iter().map(|(name, value)| (name.to_string(), value));
        seen.map(|(node, seen)| (node.to_string(), gauges(seen.gauges).collect())).collect()
    }
}

impl Stage<'_> {
    fn request(&mut self, index: u64) -> Request {
        self.generator.as_mut().expect("a load has a generator").request(index)
    }

    fn invocation(&mut self, index: u64, process: u32) -> Invocation {
        self.generator.as_mut().expect("a load has a generator").invocation(index, process)
    }

    fn listens(&self) -> bool {
        self.generator.as_ref().is_some_and(|generator| generator.listens())
    }
}
