//! Runs several load engines in parallel, each on its own thread.
//!
//! The engines share nothing during a stage. Operations, processes and connections are divided by
//! index ([`Shard`]), so the schedule needs no lock. Each engine has its own recorder and
//! histograms, which are merged when the stage ends.

use std::io;
use std::iter;
use std::panic::resume_unwind;
use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use base::Time;
use history::{Answer, Recorder};
use measure::{ClientStats, Histogram};

use crate::engine::{Engine, OnTick};
use crate::operation_log::OperationLog;
use crate::options::EngineOptions;
use crate::report::{ServerReport, StageReport, Tick};
use crate::shard::Shard;
use crate::sockets::Sockets;
use crate::stage::{Control, Stage, Work};
use crate::tls::Tls;

/// Several engines that together send what one [`Engine`] would.
///
/// With one thread it is just that engine. With several, a load needs one generator each
/// ([`Generator::shards`](workload::Generator::shards)), and only the first engine sends lists.
pub struct EngineTeam {
    /// Invariant: at least one.
    engines: Vec<Engine>,
}

/// The time that threads get to start. No operation is due earlier.
const START_DELAY: Duration = Duration::from_millis(2);

impl EngineTeam {
    /// Creates one unconnected engine per entry of `recorders`; `None` means that its operations
    /// are not recorded. `tls` configures TLS for the endpoints.
    ///
    /// # Errors
    /// As [`Engine::new`]; also when there are more threads than processes, or client programs for
    /// several threads.
    pub fn new(
        options: EngineOptions,
        recorders: Vec<Option<Recorder>>,
        epoch: Instant,
        tls: Option<&Tls>,
    ) -> io::Result<EngineTeam> {
        EngineTeam::for_shard(Shard::WHOLE, options, recorders, epoch, tls)
    }

    /// The engines of one load agent, one for each of `logs`. All agents have the same number.
    /// `options` describe the whole load.
    ///
    /// # Errors
    /// As [`new`](EngineTeam::new).
    pub fn for_agent(
        agent: Shard,
        options: EngineOptions,
        logs: Vec<Box<dyn OperationLog>>,
        epoch: Instant,
        tls: Option<&Tls>,
    ) -> io::Result<EngineTeam> {
        let mut team = EngineTeam::for_shard(agent, options, logs.iter().map(|_| None).collect(), epoch, tls)?;
        team.engines.iter_mut().zip(logs).for_each(|(engine, log)| engine.log = Some(log));
        Ok(team)
    }

    fn for_shard(
        team: Shard,
        mut options: EngineOptions,
        recorders: Vec<Option<Recorder>>,
        epoch: Instant,
        tls: Option<&Tls>,
    ) -> io::Result<EngineTeam> {
        let threads = recorders.len() as u32;
        let mut programs = options.programs.take();
        if threads == 0 || (threads > 1 && programs.is_some()) {
            let text = "client programs are processes of their own already: choose `client.threads = 1`";
            return Err(io::Error::new(io::ErrorKind::InvalidInput, text));
        }
        let engine = |(first, recorder)| {
            let sockets = Sockets::new(options.endpoints.clone(), programs.take(), options.timeout, epoch)?;
            let shard = team.split(Shard { first, of: threads });
            Engine::for_shard(sockets.secured(tls.cloned()), &mut options, recorder, shard)
        };
        let engines = (0..).zip(recorders).map(engine).collect::<io::Result<_>>()?;
        Ok(EngineTeam { engines })
    }

    /// As [`Engine::run`]. `on_tick` is called on this thread, which is that of the first engine.
    ///
    /// # Errors
    ///
    /// The first engine's error, which stops the others, as in [`Engine::run`]. Also if there are
    /// fewer generators than engines.
    pub fn run(&mut self, stage: Stage<'_>, control: &Control, on_tick: impl FnMut(&Tick)) -> io::Result<StageReport> {
        let delay = if self.engines.len() > 1 && stage.work.profile().is_some() { START_DELAY } else { Duration::ZERO };
        self.run_from(self.now() + delay, stage, control, on_tick)
    }

    /// Like `run`, with a start time that is shared with other agents.
    ///
    /// # Errors
    /// As [`run`](EngineTeam::run).
    pub fn run_from(
        &mut self,
        start: Time,
        stage: Stage<'_>,
        control: &Control,
        mut on_tick: impl FnMut(&Tick),
    ) -> io::Result<StageReport> {
        let Stage { phase, work, drain } = stage;
        let shape = work.shape();
        match work {
            Work::Load { profile, generator, limit } | Work::ShapedLoad { profile, generator, limit, .. }
                if self.engines.len() > 1 =>
            {
                let generators = generator.shards();
                if generators.len() < self.engines.len() {
                    let text = "this workload cannot be split across threads: choose `client.threads = 1`";
                    return Err(io::Error::new(io::ErrorKind::InvalidInput, text));
                }
                let stages = generators.iter_mut().map(|generator| {
                    let generator = &mut **generator;
                    Stage { phase, work: Work::load(profile, generator, limit, shape), drain }
                });
                self.run_parallel(start, stages.collect(), control, on_tick)
            }
            work => {
                self.engines[0].run_from(Stage { phase, work, drain }, start, &[control], &mut |tick, _| on_tick(tick))
            }
        }
    }

    fn run_parallel(
        &mut self,
        start: Time,
        stages: Vec<Stage<'_>>,
        control: &Control,
        mut on_tick: impl FnMut(&Tick),
    ) -> io::Result<StageReport> {
        let shared = &SharedStage { start, control, halt: Control::new() };
        let windows: Vec<Window> = self.engines[1..].iter().map(|_| Window::default()).collect();
        let mut parts = self.engines.iter_mut().zip(stages);
        let (first, stage) = parts.next().expect("a team has an engine");
        let reports: Vec<io::Result<StageReport>> = base::thread::scope(|scope| {
            let start = |((engine, stage), window)| scope.spawn(move || shared.run_secondary(engine, stage, window));
            let others: Vec<_> = parts.zip(&windows).map(start).collect();
            let report = shared.run(first, stage, &mut |tick, latency| on_tick(&merged(tick, latency, &windows)));
            let others = others.into_iter().map(|thread| thread.join().unwrap_or_else(|panic| resume_unwind(panic)));
            iter::once(report).chain(others).collect()
        });
        // The next stage starts after the highest index that any engine used.
        self.set_next_index(self.engines.iter().map(|engine| engine.next_index).max().unwrap_or(0));
        let mut reports = reports.into_iter();
        let mut total = reports.next().expect("a team has an engine")?;
        for report in reports {
            total.merge(&report?);
        }
        Ok(total)
    }

    /// Continues at this index, because other agents have used the earlier ones.
    pub fn set_next_index(&mut self, next: u64) {
        self.engines.iter_mut().for_each(|engine| engine.next_index = next);
    }

    /// Gives the processes new ids from `first` on, because agents have used those before it.
    pub fn rename_processes(&mut self, first: u32) {
        self.engines.iter_mut().for_each(|engine| engine.processes.rename(first));
    }

    /// The time on the run's clock.
    pub fn now(&self) -> Time {
        self.engines[0].now()
    }

    /// As [`Engine::next_index`].
    pub fn next_index(&self) -> u64 {
        self.engines[0].next_index()
    }

    /// As [`Engine::take_answers`].
    pub fn take_answers(&mut self) -> Vec<Option<Answer>> {
        self.engines[0].take_answers()
    }

    /// The last stage's results per server. It is empty without a balancer.
    pub fn servers(&self) -> Vec<ServerReport> {
        ServerReport::merge_all(self.engines.iter().map(|engine| &engine.servers[..]))
    }

    /// As [`Engine::client_stats`], for a stage with a load.
    pub fn client_stats(&self) -> ClientStats {
        ClientStats::sum(self.engines.iter().map(Engine::client_stats))
    }

    /// Balances only among the nodes that have the same label. Each such pool gets requests in
    /// proportion to its size. `labels` has one entry for each node, or none for a single pool.
    pub fn use_pools(&mut self, labels: &[usize]) {
        if labels.is_empty() {
            return;
        }
        for balancer in self.engines.iter_mut().filter_map(|engine| engine.balancer.as_mut()) {
            balancer.divide(labels);
        }
    }

    /// Connects to these Unix sockets instead of the endpoints at the same positions.
    pub fn use_unix_sockets(&mut self, paths: &[Option<PathBuf>]) {
        self.engines.iter_mut().for_each(|engine| engine.transport().unix_sockets = paths.to_vec());
    }

    /// As [`Engine::stop_recording`].
    pub fn stop_recording(&mut self) {
        self.set_recording(false);
    }

    /// As [`Engine::set_recording`].
    pub fn set_recording(&mut self, is_on: bool) {
        self.engines.iter_mut().for_each(|engine| engine.set_recording(is_on));
    }

    /// Closes all connections and returns the recorders.
    pub fn finish(self) -> Vec<Recorder> {
        self.engines.into_iter().filter_map(Engine::finish).collect()
    }
}

/// An engine's last tick and its latencies.
type Window = Mutex<Option<(Tick, Histogram)>>;

/// The state that the engines share during a stage.
struct SharedStage<'c> {
    start: Time,
    control: &'c Control,
    /// Ends all engines when one fails.
    halt: Control,
}

impl SharedStage<'_> {
    fn run(&self, engine: &mut Engine, stage: Stage<'_>, on_tick: &mut OnTick<'_>) -> io::Result<StageReport> {
        let _guard = PanicGuard(&self.halt);
        let done = engine.run_from(stage, self.start, &[self.control, &self.halt], on_tick);
        done.inspect_err(|_| self.halt.abort())
    }

    /// Runs a secondary engine, and publishes its ticks in `window`.
    fn run_secondary(&self, engine: &mut Engine, stage: Stage<'_>, window: &Window) -> io::Result<StageReport> {
        self.run(engine, stage, &mut |tick, latency| {
            *window.lock().unwrap_or_else(PoisonError::into_inner) = Some((tick.clone(), latency.clone()));
        })
    }
}

/// Aborts all engines when one panics.
struct PanicGuard<'c>(&'c Control);

impl Drop for PanicGuard<'_> {
    fn drop(&mut self) {
        if thread::panicking() {
            self.0.abort();
        }
    }
}

/// Merges the last tick of every engine.
fn merged(tick: &Tick, latency: &Histogram, windows: &[Window]) -> Tick {
    let mut tick = tick.clone();
    let mut latency = latency.clone();
    for window in windows {
        let window = window.lock().unwrap_or_else(PoisonError::into_inner);
        let Some((other, other_latency)) = &*window else { continue };
        latency.merge(other_latency);
        tick.asked_per_s += other.asked_per_s;
        tick.achieved_per_s += other.achieved_per_s;
        tick.counts.merge(&other.counts);
        tick.in_flight += other.in_flight;
        tick.queued += other.queued;
    }
    Tick { p50: latency.percentile(0.5), p99: latency.percentile(0.99), ..tick }
}
