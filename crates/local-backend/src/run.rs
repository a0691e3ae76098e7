//! Coordinates the threads of a run with real processes, real sockets and the wall clock.
//!
//! The load, admin operations, leader probes, resource sampling and the online checker each have a
//! thread. They report to the main thread, which runs the fault scheduler and alone writes the
//! journal. However the run ends, the testbed is taken down and the registry's guard undoes the
//! rest.

use base::thread::{Scope, lock};
use report::{Note, NoteKind};
use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, Receiver, Sender};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant, SystemTime};

use base::{NodeId, Time};
use check::stream::OnlineChecker;
use history::{ClockDomain, InitialValue, Recorder};
use load::agents::AgentRecorder;
use load::{Control, EngineOptions, EngineTeam, StageReport};
use runner::logs::NodeExit;
use runner::online::{self, MergedTails, OnlineFinding, OnlineProgress, Violation};
use runner::record::Usage;
use runner::{
    Cluster as _, EndRecord, Event, FaultScheduler, Folder, Journal, LeaderTracker, LogFollower, OnlineCheck,
    PhaseRunner, RunPlan, Stop, fixture,
};
use sut::{RunError, System};
use testbed::{Gateway, Guard};

use crate::activity::{ActivityRecorder, SampledThreads};
use crate::cluster::LocalCluster;
use crate::commands::ChildCommands;
use crate::deploy::DeployedSystem;
use crate::load_agents::PlanAgents;
use crate::nodes::LocalNodes;
use crate::stages::LocalStages;
use crate::usage::UsageMeter;
use crate::{LocalBackend, NodeWork, sampler};

/// Prepares the testbed of a plan, lets `work` use it, and stops the nodes.
///
/// # Errors
/// If the nodes cannot be deployed or do not come up; if the load engine fails; if the user wants
/// to stop.
pub(crate) fn run(
    backend: &LocalBackend,
    plan: &mut RunPlan,
    guard: &Guard,
    journal: &mut Journal<'_>,
    work: NodeWork<'_>,
) -> Result<(), RunError> {
    let deployed = DeployedSystem::prepare(backend, plan, guard, journal.folder())?;
    for folder in plan.system.programs().created_folders(&plan.system.servers(&deployed.site)) {
        guard.tag().add_temporary(&folder)?;
    }
    journal.started(plan, deployed.name, &deployed.notes)?;
    journal.left_out(deployed.left_out.clone())?;
    let outcome = work(&deployed, plan, journal);
    let outcome = outcome.and(note_overruns(&deployed, journal));
    deployed.stop(&plan.system);
    let Some(sandbox) = &deployed.sandbox else { return outcome };
    if plan.makes_snapshot() {
        // That folder becomes the snapshot.
        sandbox.save(&journal.folder().file("nodes"))?;
    }
    let blocked = deployed.gateway.as_ref().map(Gateway::denials).unwrap_or_default();
    sandbox.denials(blocked).report(outcome, |text| journal.note(NoteKind::Denial.note(text)))
}

/// Warns if the testbed dropped packets because it was overloaded.
fn note_overruns(deployed: &DeployedSystem, journal: &mut Journal<'_>) -> Result<(), RunError> {
    match deployed.testbed().map_or(0, |testbed| testbed.overruns()) {
        0 => Ok(()),
        lost => journal.note(NoteKind::Event.note(format!(
            "the network lost {lost} packets without a fault: the traffic was more than its switch can carry"
        ))),
    }
}

fn client_programs(system: &System, deployed: &dyn LocalNodes) -> Option<load::Programs> {
    let make = system.client_programs(deployed.site())?;
    let tag = deployed.run_tag();
    let make = Box::new(move |process, node| {
        let mut command = make(process, node);
        tag.iter().for_each(|tag| tag.mark(&mut command));
        command
    });
    Some(load::Programs::new(make, deployed.load_namespace().spawner()))
}

/// Starts the nodes and takes them through the phases of a plan. The caller has announced the run,
/// and stops the nodes afterwards.
///
/// # Errors
/// If the nodes do not come up; if the load engine fails; if the user wants to stop.
pub fn run_nodes(
    deployed: &dyn LocalNodes,
    plan: &mut RunPlan,
    stop: &Stop,
    journal: &mut Journal<'_>,
) -> Result<(), RunError> {
    let _names = plan.system.use_node_names();
    let mut options = plan.engine_options(deployed.site());
    options.programs = client_programs(&plan.system, deployed);
    let agents = PlanAgents::from_plan(plan, deployed, journal.folder())?;
    let scheduler = FaultScheduler::from_plan(plan);
    let online_checker = plan.online_checker();
    let threads = if agents.is_some() { 1 } else { plan.load.client.threads as u16 };
    let check = plan.checks.online;
    let initial = plan.load.initial;
    let has_faults = !plan.schedule.faults.is_empty() || plan.may_request_faults();
    let records_activity = plan.is_diagnosed() && !deployed.is_attached() && deployed.as_tapped_network().is_some();
    let foreground = plan.execution.foreground.clone();
    let (phases, system) = PhaseRunner::new(plan);
    let leaders = LeaderTracker::default();
    let shared = LocalRun {
        system,
        check,
        initial,
        threads,
        online_progress: OnlineProgress::default(),
        deployed,
        leaders: &leaders,
        meter: UsageMeter::new(system, deployed, &leaders),
        has_faults,
        records_activity,
        hidden_exits: Mutex::default(),
        foreground,
        shutdown: AtomicBool::new(false),
        control: Control::with_meter(journal.meter().cloned()).with_filter(scheduler.operation_filter()),
        stop,
        epoch: journal.epoch(),
    };
    let outcome = shared.run_phases(options, agents, phases, scheduler, online_checker, journal);
    deployed.finish();
    journal.metrics.gauges = leaders.gauges();
    journal.metrics.leader_overlaps = leaders.overlaps();
    journal.nodes_ended(shared.findings());
    let site = deployed.site();
    let failures = match system.fixture.service.as_ref().zip(deployed.as_services()) {
        Some((service, services)) => {
            fixture::tear_down(system, site, &mut |line, limit| services.tear_down(service, line, limit))
        }
        None => deployed.clients().run_inside(|| fixture::tear_down(system, site, &mut fixture::run_here)),
    };
    outcome.and(journal.teardown_failed(failures))
}

/// The state that the threads of a run share.
struct LocalRun<'a> {
    system: &'a System,
    check: OnlineCheck,
    /// The initial value of registers.
    initial: Option<u64>,
    /// The number of load threads.
    threads: u16,
    online_progress: OnlineProgress,
    deployed: &'a dyn LocalNodes,
    leaders: &'a LeaderTracker,
    meter: UsageMeter<'a>,
    /// Faults may restart nodes, and with them their counters.
    has_faults: bool,
    records_activity: bool,
    /// The first exit of each node that no fault has caused, and that a later restart would hide.
    hidden_exits: Mutex<BTreeMap<NodeId, NodeExit>>,
    foreground: Option<Arc<dyn runner::Foreground>>,
    /// Tells the helper threads to exit.
    shutdown: AtomicBool,
    control: Control,
    stop: &'a Stop,
    epoch: Instant,
}

/// A message to the main thread.
pub(crate) enum RunMessage {
    Phase(&'static str),
    LoadBegan(Time),
    Tick(Box<load::Tick>),
    Note(Note),
    Load(Box<(StageReport, measure::ClientStats)>, Option<Usage>),
    Ended(Box<EndRecord>),
    Finding(OnlineFinding),
    Over(Result<(), RunError>),
}

/// Stops the threads when the main thread returns or panics, because the scope waits for them.
struct StopThreadsOnDrop<'a>(&'a LocalRun<'a>);

impl Drop for StopThreadsOnDrop<'_> {
    fn drop(&mut self) {
        self.0.control.abort();
        self.0.shutdown.store(true, Ordering::Relaxed);
    }
}

/// Reports a thread's panic to the main thread, which might otherwise wait forever.
struct PanicReporter<'a>(&'a Sender<RunMessage>);

impl Drop for PanicReporter<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let _ = self.0.send(RunMessage::Over(Err(thread_died())));
        }
    }
}

/// How often the main thread checks whether the user wants to stop.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

impl LocalRun<'_> {
    fn run_phases(
        &self,
        options: EngineOptions,
        mut agents: Option<PlanAgents>,
        mut phases: PhaseRunner<'_>,
        scheduler: FaultScheduler,
        online_checker: Option<OnlineChecker>,
        journal: &mut Journal<'_>,
    ) -> Result<(), RunError> {
        let (recorders, tails) = self.create_recorders(&journal.folder().file("history"), agents.as_mut())?;
        base::thread::scope(|scope| {
            let _stop_threads = StopThreadsOnDrop(self);
            if !self.deployed.is_attached() {
                let follower = LogFollower::new(journal.folder())?;
                scope.spawn(move || self.follow_logs(follower));
            }
            let samples = self.records_activity.then(|| self.spawn_activity_recorder(scope, journal)).transpose()?;
            journal.emit(Event::Ready { seconds: self.start_nodes()?.as_secs_f64() })?;
            if let Some(samples) = samples {
                scope.spawn(move || sampler::watch_threads(self.deployed, &samples, &|| self.is_over()));
            }
            let (sender, messages) = mpsc::channel();
            let (heal, healed) = mpsc::channel();
            if let Some(checker) = online_checker {
                self.spawn_online_checker(scope, checker, tails, sender.clone());
            }
            self.spawn_monitors(scope, sender.clone(), journal.folder())?;
            let mut nodes = self.spawn_admin(scope, sender.clone());
            scope.spawn(move || {
                let _reporter = PanicReporter(&sender);
                let outcome = self.load(options, recorders, agents, &mut phases, &sender, healed);
                let _ = sender.send(RunMessage::Over(outcome));
            });
            self.main_loop(&messages, &mut nodes, scheduler, &heal, journal)
        })
    }

    /// Starts the nodes from a thread in the clients' namespace, and returns how long they took to
    /// become ready.
    fn start_nodes(&self) -> Result<Duration, RunError> {
        let start = || {
            self.deployed.clients().enter()?;
            let began = Instant::now();
            self.deployed.start_all(self.system, self.stop, self.epoch)?;
            Ok(began.elapsed())
        };
        base::thread::scope(|scope| scope.spawn(start).join()).unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    }

    /// The recorder reports a full disk. Here it only costs the timeline some lines.
    fn follow_logs(&self, mut follower: LogFollower) {
        let delayed_logs = self.deployed.as_delayed_logs();
        let delay = delayed_logs.map_or(Some(Duration::ZERO), |logs| logs.log_delay());
        let nodes = delay.map_or(0, |_| self.system.nodes());
        let mut is_over = false;
        while !is_over {
            is_over = self.is_over();
            let _ = follower.look(Time::ZERO + self.epoch.elapsed(), nodes, delay.unwrap_or_default());
            std::thread::sleep(LogFollower::INTERVAL);
        }
        if let Some(logs) = delayed_logs {
            logs.timed_logs(self.epoch, &mut |line| drop(follower.push(&line)));
        }
    }

    /// Returns where the samples of the nodes go.
    fn spawn_activity_recorder<'s>(
        &'s self,
        scope: Scope<'s, '_>,
        journal: &mut Journal<'_>,
    ) -> Result<Sender<SampledThreads>, RunError> {
        let recorder = ActivityRecorder::open(self.deployed, journal)?;
        let (sender, samples) = mpsc::channel();
        scope.spawn(move || {
            // The history's recorder reports a full disk. Here it only ends the diagnosis early.
            if let Err(error) = recorder.record(&samples, &|| self.is_over()) {
                log::warn!("the nodes are no longer watched: {error}");
            }
        });
        Ok(sender)
    }

    fn spawn_online_checker<'s>(
        &'s self,
        scope: Scope<'s, '_>,
        checker: OnlineChecker,
        tails: MergedTails,
        sender: Sender<RunMessage>,
    ) {
        let initial = self.initial.map(InitialValue::number);
        scope.spawn(move || {
            let report = &mut |finding| drop(sender.send(RunMessage::Finding(finding)));
            online::watch(tails, checker, initial, &self.online_progress, &self.shutdown, report);
        });
    }

    /// Spawns the threads that watch the leader, the nodes' counters and their resources.
    fn spawn_monitors<'s>(
        &'s self,
        scope: Scope<'s, '_>,
        sender: Sender<RunMessage>,
        folder: &Folder,
    ) -> io::Result<()> {
        scope.spawn(move || {
            let _reporter = PanicReporter(&sender);
            self.monitor();
        });
        // Without faults nothing restarts, and probes would only load the system.
        if self.has_faults {
            scope.spawn(move || self.meter.watch(&|| self.is_over()));
        }
        if !self.deployed.is_attached() {
            let lines = folder.append("footprints.jsonl")?;
            scope.spawn(move || sampler::watch_nodes(self.deployed, self.epoch, lines, &|| self.is_over()));
            let lines = folder.append(measure::ProcessorSample::FILE)?;
            scope.spawn(move || sampler::watch_processors(self.deployed, self.epoch, lines, &|| self.is_over()));
        }
        Ok(())
    }

    /// Spawns the admin thread, and returns the cluster that sends it its operations.
    fn spawn_admin<'s>(&'s self, scope: Scope<'s, '_>, sender: Sender<RunMessage>) -> LocalCluster<'s> {
        let (admin_requests, requests) = mpsc::channel();
        let (results, admin_results) = mpsc::channel();
        let LocalRun { system, deployed, leaders, epoch, .. } = *self;
        scope.spawn(move || {
            let _reporter = PanicReporter(&sender);
            // If entering fails, the operations fail too and report that.
            let _ = deployed.clients().enter();
            let should_stop = || self.stop.is_set() || self.is_over();
            if let Err(error) = crate::admin::serve(system, deployed.site(), epoch, &requests, &results, &should_stop) {
                let _ = sender.send(RunMessage::Over(Err(error.into())));
            }
        });
        LocalCluster {
            system,
            deployed,
            leaders,
            epoch,
            admin_requests,
            admin_results,
            byzantine: BTreeMap::new(),
            readiness: BTreeMap::new(),
            scrapes: BTreeMap::new(),
            member_call: None,
            mechanisms: crate::cluster::mechanisms(deployed, system.nodes()),
            commands: ChildCommands::new(self.foreground.clone()),
            restarts: BTreeMap::new(),
            has_requests: false,
            hidden_exits: &self.hidden_exits,
        }
    }

    fn is_over(&self) -> bool {
        self.shutdown.load(Ordering::Relaxed)
    }

    /// Creates the recorders of this process and of the agents, and tails for those that record the
    /// load.
    fn create_recorders(
        &self,
        folder: &Path,
        agents: Option<&mut PlanAgents>,
    ) -> io::Result<(Vec<Recorder>, MergedTails)> {
        let clock = clock_domain(self.epoch);
        let recorders = (0..self.threads).map(|writer| Recorder::create(folder, writer, &clock));
        let recorders = recorders.collect::<io::Result<Vec<_>>>()?;
        let tails = match agents {
            Some(agents) => {
                agents.recorders = AgentRecorder::create_all(folder, agents.all_threads(), &clock)?;
                MergedTails::new(agents.recorders.iter().map(AgentRecorder::tail))
            }
            None => MergedTails::new(recorders.iter().map(Recorder::tail)),
        };
        Ok((recorders, tails))
    }

    /// Runs the fault scheduler and records the threads' messages, until all phases are over or the
    /// user stops the run.
    fn main_loop(
        &self,
        messages: &Receiver<RunMessage>,
        nodes: &mut LocalCluster<'_>,
        mut scheduler: FaultScheduler,
        healed: &Sender<()>,
        journal: &mut Journal<'_>,
    ) -> Result<(), RunError> {
        let mut load_finished = false;
        loop {
            if self.stop.is_set() {
                self.control.abort();
                scheduler.interrupt(nodes, journal)?;
                while !scheduler.is_over() {
                    std::thread::sleep(runner::POLL_INTERVAL);
                    scheduler.run_due(nodes, journal)?;
                }
                return Err(RunError::Interrupted { folder: journal.folder().path().display().to_string() });
            }
            scheduler.run_due(nodes, journal)?;
            if load_finished && scheduler.is_over() {
                // After a stop for an objective, the final reads still run.
                if !self.is_over() {
                    self.control.resume();
                }
                let _ = healed.send(());
                load_finished = false;
            }
            // A test that requests faults waits for the scheduler's polls.
            let next = if scheduler.has_had_requests() { scheduler.next() } else { scheduler.next_transition() };
            let timeout = next.since(nodes.now()).min(POLL_INTERVAL);
            let message = match messages.recv_timeout(timeout) {
                Ok(message) => message,
                Err(mpsc::RecvTimeoutError::Timeout) => continue,
                Err(mpsc::RecvTimeoutError::Disconnected) => return Err(thread_died()),
            };
            match message {
                RunMessage::Phase(name) => journal.phase(name)?,
                RunMessage::LoadBegan(at) => {
                    panic_if_requested("runner");
                    journal.load_began(at)?;
                    scheduler.begin(at);
                }
                RunMessage::Tick(tick) => self.record_tick(&tick, nodes, &mut scheduler, journal)?,
                RunMessage::Note(note) => journal.note(note)?,
                RunMessage::Finding(finding) => {
                    if self.record_finding(finding, journal)? {
                        self.control.stop();
                        scheduler.cancel(nodes, journal)?;
                        self.shutdown.store(true, Ordering::Relaxed);
                    }
                }
                RunMessage::Load(load, usage) => {
                    let (report, clients) = *load;
                    journal.load_ended(&report)?;
                    journal.clients_ended(&report, clients)?;
                    journal.metrics.usage = usage;
                    load_finished = true;
                }
                RunMessage::Ended(record) => journal.ended(*record)?,
                RunMessage::Over(outcome) => return outcome,
            }
        }
    }

    /// Records the progress of the load, and stops it if an objective can no longer be met.
    fn record_tick(
        &self,
        tick: &load::Tick,
        nodes: &mut LocalCluster<'_>,
        scheduler: &mut FaultScheduler,
        journal: &mut Journal<'_>,
    ) -> Result<(), RunError> {
        journal.tick(tick, self.check.online.then(|| self.online_progress.get()))?;
        self.control.set_overtime(journal.overtime());
        if scheduler.stops_early(tick, journal)? {
            self.control.stop();
            scheduler.drop_schedule(nodes, journal)?;
        }
        Ok(())
    }

    /// Records a finding of the online checker, and returns whether it stops the run
    /// (`check.stop`).
    fn record_finding(&self, finding: OnlineFinding, journal: &mut Journal<'_>) -> Result<bool, RunError> {
        let violation: Violation = match finding {
            OnlineFinding::GaveUp(reason) => {
                let text = format!("not checked while the load runs, only afterwards: {reason}");
                return journal.note(NoteKind::Setup.note(text)).map(|()| false);
            }
            OnlineFinding::Violation(violation) => violation,
        };
        journal.violation(&violation)?;
        let stops_run = self.check.stop && !self.is_over();
        if stops_run {
            journal.stopped(violation.at)?;
        }
        Ok(stops_run)
    }

    fn monitor(&self) {
        if self.deployed.clients().enter().is_ok() {
            let should_stop = || {
                panic_if_requested("monitor");
                self.is_over()
            };
            self.leaders.watch(self.system, self.deployed.site(), self.epoch, &should_stop);
        }
    }

    /// The load thread. Client programs die with the thread that started them.
    fn load(
        &self,
        mut options: EngineOptions,
        recorders: Vec<Recorder>,
        agents: Option<PlanAgents>,
        phases: &mut PhaseRunner<'_>,
        sender: &Sender<RunMessage>,
        healed: Receiver<()>,
    ) -> Result<(), RunError> {
        self.deployed.load_namespace().enter()?;
        if self.deployed.is_attached() {
            // The start has found out which address of each name answers.
            let answering = self.system.deployment.endpoints(self.deployed.site());
            options.endpoints.iter_mut().zip(answering).for_each(|(endpoint, address)| *endpoint = address);
        }
        options.endpoints.extend(runner::further_endpoints(self.system)?);
        for note in runner::addresses::notes_of_run(self.system, self.deployed.site(), &options.endpoints) {
            let _ = sender.send(RunMessage::Note(NoteKind::Setup.note(note)));
        }
        let engine = self.engine(options, recorders)?;
        let mut stages = LocalStages {
            engine,
            agents,
            system: self.system,
            deployed: self.deployed,
            epoch: self.epoch,
            control: &self.control,
            stops_gracefully: false,
            meter: &self.meter,
            sender,
            healed,
        };
        phases.run_phases(&mut stages)?;
        stages.finish()
    }

    fn engine(&self, options: EngineOptions, recorders: Vec<Recorder>) -> Result<EngineTeam, RunError> {
        let tls = runner::tls::handshake_as_driver(self.system, self.deployed.site(), &options.endpoints)?;
        let recorders = recorders.into_iter().map(Some).collect();
        let mut engine = EngineTeam::new(options, recorders, self.epoch, tls.as_ref())?;
        engine.use_unix_sockets(&self.system.deployment.unix_sockets());
        Ok(engine)
    }

    /// Finds exits that no fault caused, and panics in the logs.
    fn findings(&self) -> Vec<report::Finding> {
        let finding = |node: NodeId| {
            let log = self.deployed.site().node_folder(node).join("log");
            let exit = lock(&self.hidden_exits).remove(&node).or_else(|| self.deployed.node_exit(node));
            runner::logs::check_node(node, &log, exit, |_, _| false)
        };
        NodeId::all(self.system.nodes()).filter_map(finding).collect()
    }
}

/// This process' monotonic clock, counted from the run's epoch.
fn clock_domain(epoch: Instant) -> ClockDomain {
    let unix = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    let epoch_unix_ns = unix.saturating_sub(epoch.elapsed()).as_nanos() as u64;
    ClockDomain { epoch_unix_ns, ..ClockDomain::default() }
}

/// Panics if a clean-up test names this location (`ASSIZE_TEST_PANIC=load`). A release build has no
/// such hook.
pub(crate) fn panic_if_requested(location: &str) {
    if cfg!(debug_assertions) && std::env::var_os("ASSIZE_TEST_PANIC").is_some_and(|requested| requested == location) {
        panic!("asked to, in {location}");
    }
}

fn thread_died() -> RunError {
    RunError::Unavailable("a thread of the run died; please report this with what was printed above".into())
}
