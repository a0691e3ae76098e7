//! A real run: nodes that are processes, under a load that is sockets, on this machine's clock.
//!
//! Threads beside the conductor: the load, the operator, the monitor that watches who leads, and
//! the check that goes on meanwhile. They tell the conductor what happens; it sees to the timetable
//! and alone writes the event stream. Whatever ends the run, the testbed is taken down, and the
//! registry's guard undoes the rest.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, Receiver, Sender};
use std::time::{Duration, Instant, SystemTime};

use base::{NodeId, Time};
use check::stream::Recorded;
use history::{Action, AdminOperation, ClockDomain, InitialValue, Recorder};
use load::{Control, EngineOptions, EngineTeam, StageReport};
use runner::online::{self, Finding, Standing, Tails, Violation};
use runner::record::{NodeProblem, Usage};
use runner::{
    Cluster as _, EndRecord, Event, FaultScheduler, Journal, LeaderTracker, OnlineCheck, PhaseRunner, RunPlan, Stop,
};
use sut::{RunError, System};
use testbed::Guard;

use crate::LocalBackend;
use crate::admin::AdminClient;
use crate::cluster::LocalCluster;
use crate::deploy::Deployed;
use crate::stages::LocalStages;
use crate::usage::UsageMeter;

/// Carries a plan out, from the start of its nodes to the final reads.
///
/// # Errors
/// If the nodes cannot be deployed or do not come up; if the load engine fails; if the user wants
/// to stop.
pub(crate) fn run(
    backend: &LocalBackend,
    plan: &mut RunPlan,
    guard: &Guard,
    stop: &Stop,
    journal: &mut Journal<'_>,
) -> Result<(), RunError> {
    let deployed = Deployed::prepare(backend, plan, guard, journal.folder())?;
    journal.started(plan, deployed.name, &deployed.notes)?;
    journal.left_out(deployed.left_out.clone())?;
    let mut options = plan.engine_options(&deployed.site);
    options.programs = plan.system.client_programs(&deployed.site).map(load::Programs::new);
    let scheduler = FaultScheduler::new(&plan.faults, &plan.admin);
    let followed = plan.online_checker();
    let (check, initial, threads, restarts) =
        (plan.check, plan.initial, plan.client.threads as u16, !plan.faults.is_empty());
    let (phases, system) = PhaseRunner::new(plan);
    let view = LeaderTracker::default();
    let scene = LocalRun {
        system,
        check,
        initial,
        threads,
        standing: Standing::default(),
        deployed: &deployed,
        view: &view,
        meter: UsageMeter::new(system, &deployed, &view),
        restarts,
        over: AtomicBool::new(false),
        control: Control::new(),
        stop,
        epoch: journal.epoch(),
    };
    let done = scene.play(options, phases, scheduler, followed, journal);
    deployed.heal();
    journal.metrics.gauges = view.gauges();
    journal.metrics.problems = scene.problems();
    deployed.stop(scene.system);
    done
}

/// What the threads of a run share.
struct LocalRun<'a> {
    system: &'a System,
    check: OnlineCheck,
    /// What registers hold at first.
    initial: Option<u64>,
    /// How many threads ask.
    threads: u16,
    /// What the check that goes on meanwhile knows.
    standing: Standing,
    deployed: &'a Deployed,
    view: &'a LeaderTracker,
    meter: UsageMeter<'a>,
    /// Faults may restart nodes, and with them their counters.
    restarts: bool,
    /// The threads beside the load may end.
    over: AtomicBool,
    control: Control,
    stop: &'a Stop,
    epoch: Instant,
}

/// What the threads tell the conductor.
pub(crate) enum RunMessage {
    Phase(&'static str),
    LoadBegan(Time),
    Tick(Box<load::Tick>),
    Load(Box<StageReport>, Option<Usage>),
    Ended(EndRecord),
    Found(Finding),
    Over(Result<(), RunError>),
}

/// Ends the threads of a run when the conductor leaves the scene, also by a panic: the scope waits
/// for them.
struct StopThreadsOnDrop<'a>(&'a LocalRun<'a>);

impl Drop for StopThreadsOnDrop<'_> {
    fn drop(&mut self) {
        self.0.control.abort();
        self.0.over.store(true, Ordering::Relaxed);
    }
}

/// Tells the conductor when a thread panics; it would wait for the others until the load is over,
/// or for ever.
struct PanicReporter<'a>(&'a Sender<RunMessage>);

impl Drop for PanicReporter<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let _ = self.0.send(RunMessage::Over(Err(died())));
        }
    }
}

/// How often the conductor looks whether the user wants to stop.
const PERIOD: Duration = Duration::from_millis(50);

impl LocalRun<'_> {
    fn play(
        &self,
        options: EngineOptions,
        mut phases: PhaseRunner<'_>,
        scheduler: FaultScheduler,
        followed: Option<Recorded>,
        journal: &mut Journal<'_>,
    ) -> Result<(), RunError> {
        let (folder, clock) = (journal.folder().file("history"), clock_domain(self.epoch));
        let recorders = (0..self.threads).map(|writer| Recorder::create(&folder, writer, &clock));
        let recorders = recorders.collect::<Result<Vec<_>, _>>()?;
        std::thread::scope(|scope| {
            let _halt = StopThreadsOnDrop(self);
            let starting = scope.spawn(|| {
                self.deployed.clients.enter()?;
                self.deployed.start_all(self.system, self.stop)
            });
            let took = starting.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))?;
            journal.tell(Event::Ready { seconds: took.as_secs_f64() })?;
            let (tell, messages) = mpsc::channel();
            let (heal, healed) = mpsc::channel();
            let (to_monitor, to_operator, found) = (tell.clone(), tell.clone(), tell.clone());
            if let Some(object) = followed {
                let tails = Tails::new(recorders.iter().map(Recorder::tail));
                let initial = self.initial.map(InitialValue::number);
                scope.spawn(move || {
                    let told = &mut |finding| drop(found.send(RunMessage::Found(finding)));
                    online::watch(tails, object, initial, &self.standing, &self.over, told);
                });
            }
            scope.spawn(move || {
                let _alarm = PanicReporter(&to_monitor);
                self.monitor();
            });
            let ((orders, ordered), (answer, answers)) = (mpsc::channel(), mpsc::channel());
            scope.spawn(move || {
                let _alarm = PanicReporter(&to_operator);
                self.administer(&ordered, &answer);
            });
            scope.spawn(move || self.watch_meter());
            if self.deployed.testbed().is_some() {
                let lines = journal.folder().append("footprints.jsonl")?;
                let over = || self.over.load(Ordering::Relaxed);
                scope.spawn(move || crate::sampler::watch(self.deployed, self.epoch, lines, &over));
            }
            scope.spawn(move || {
                let _alarm = PanicReporter(&tell);
                let done = self.load(options, recorders, &mut phases, &tell, healed);
                let _ = tell.send(RunMessage::Over(done));
            });
            let (system, deployed, view, epoch) = (self.system, self.deployed, self.view, self.epoch);
            let mut nodes = LocalCluster { system, deployed, view, epoch, orders, answers, liars: BTreeMap::new() };
            self.listen(&messages, &mut nodes, scheduler, &heal, journal)
        })
    }

    /// Sees to the timetable and writes down what the threads tell, until the load is over or the
    /// user wants to stop.
    fn listen(
        &self,
        messages: &Receiver<RunMessage>,
        nodes: &mut LocalCluster<'_>,
        mut scheduler: FaultScheduler,
        healed: &Sender<()>,
        journal: &mut Journal<'_>,
    ) -> Result<(), RunError> {
        let mut loaded = false;
        loop {
            if self.stop.is_set() {
                return Err(RunError::Interrupted { folder: journal.folder().path().display().to_string() });
            }
            scheduler.run_due(nodes, journal)?;
            if loaded && scheduler.is_over() {
                let _ = healed.send(());
                loaded = false;
            }
            let patience = scheduler.next_moment().since(nodes.now()).min(PERIOD);
            let message = match messages.recv_timeout(patience) {
                Ok(message) => message,
                Err(mpsc::RecvTimeoutError::Timeout) => continue,
                Err(mpsc::RecvTimeoutError::Disconnected) => return Err(died()),
            };
            match message {
                RunMessage::Phase(name) => journal.phase(name)?,
                RunMessage::LoadBegan(at) => {
                    panic_if_asked("conductor");
                    journal.load_began(at)?;
                    scheduler.begin(at);
                }
                RunMessage::Tick(tick) => journal.tick(&tick, self.check.online.then(|| self.standing.get()))?,
                RunMessage::Found(finding) => {
                    if self.found(finding, journal)? {
                        self.control.stop();
                        scheduler.cancel(nodes, journal)?;
                        self.over.store(true, Ordering::Relaxed);
                    }
                }
                RunMessage::Load(report, usage) => {
                    journal.load_ended(&report);
                    journal.metrics.usage = usage;
                    loaded = true;
                }
                RunMessage::Ended(record) => journal.ended(record)?,
                RunMessage::Over(done) => return done,
            }
        }
    }

    /// The check that goes on meanwhile says something. Whether that ends the run: the first
    /// violation does if the plan wants it.
    fn found(&self, finding: Finding, journal: &mut Journal<'_>) -> Result<bool, RunError> {
        let violation: Violation = match finding {
            Finding::GaveUp(reason) => {
                let text = format!("not checked while the load runs, only afterwards: {reason}");
                return journal.note(text).map(|()| false);
            }
            Finding::Violation(violation) => violation,
        };
        journal.violation(&violation)?;
        let ends = self.check.stop && !self.control.is_stopped();
        if ends {
            journal.stopped(violation.at)?;
        }
        Ok(ends)
    }

    fn monitor(&self) {
        if self.deployed.clients.enter().is_ok() {
            let over = || {
                panic_if_asked("monitor");
                self.over.load(Ordering::Relaxed)
            };
            self.view.watch(self.system, &self.deployed.site, self.epoch, &over);
        }
    }

    fn watch_meter(&self) {
        // Without faults nothing restarts, and asking would only cost the system time.
        if self.restarts && self.deployed.clients.enter().is_ok() {
            self.meter.watch(&|| self.over.load(Ordering::Relaxed));
        }
    }

    /// Asks for what the conductor orders, one action after another.
    fn administer(&self, orders: &Receiver<(Action, Time)>, answer: &Sender<AdminOperation>) {
        let over = || self.stop.is_set() || self.over.load(Ordering::Relaxed);
        let Ok(mut order) = orders.recv() else { return };
        let mut operator = self.operator();
        while !over() {
            let (action, limit) = order;
            let _ = answer.send(operator.perform(action, limit, &over));
            order = loop {
                match orders.recv_timeout(Duration::from_millis(10)) {
                    Ok(order) => break order,
                    Err(mpsc::RecvTimeoutError::Timeout) => operator.idle(),
                    Err(mpsc::RecvTimeoutError::Disconnected) => return,
                }
            };
        }
    }

    fn operator(&self) -> AdminClient {
        // Where clients cannot live, no node can be asked, and the answer says so.
        let _ = self.deployed.clients.enter();
        let client = self.system.client(u32::MAX, &self.deployed.site);
        AdminClient::new(client, self.system.deployment.endpoints(&self.deployed.site), self.epoch)
    }

    /// The load, on a thread of its own: its programs die with the thread that started them.
    fn load(
        &self,
        options: EngineOptions,
        recorders: Vec<Recorder>,
        phases: &mut PhaseRunner<'_>,
        tell: &Sender<RunMessage>,
        healed: Receiver<()>,
    ) -> Result<(), RunError> {
        self.deployed.clients.enter()?;
        let engine = self.engine(options, recorders)?;
        let mut asker = LocalStages { engine, control: &self.control, meter: &self.meter, tell, healed };
        phases.play(&mut asker)?;
        asker.finish()
    }

    fn engine(&self, options: EngineOptions, recorders: Vec<Recorder>) -> Result<EngineTeam, RunError> {
        let secured = self.system.driver.tls(&self.system.servers(&self.deployed.site));
        let tls = secured.map(|secured| runner::tls::shake_hands(&secured, &options.endpoints)).transpose()?;
        let recorders = recorders.into_iter().map(Some).collect();
        Ok(EngineTeam::new(options, recorders, self.epoch, tls.as_ref())?)
    }

    /// Nodes that ended although no fault ended them, and panics in their logs.
    fn problems(&self) -> Vec<NodeProblem> {
        let problem = |node: NodeId| {
            let mut testbed = self.deployed.testbed()?;
            let exit = testbed.exit_status(node).filter(|_| !testbed.is_running(node));
            let log = self.deployed.site.node_folder(node).join("log");
            crate::logs::problem(node, &log, exit.map(|exit| exit.to_string()), |_| false)
        };
        NodeId::all(self.system.nodes()).filter_map(problem).collect()
    }
}

/// This process' monotonic clock, counted from the run's epoch.
fn clock_domain(epoch: Instant) -> ClockDomain {
    let unix = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    let epoch_unix_ns = unix.saturating_sub(epoch.elapsed()).as_nanos() as u64;
    ClockDomain { epoch_unix_ns, ..ClockDomain::default() }
}

/// Panics where a test of the clean-up asks for it (`ASSIZE_TEST_PANIC=load`). A release build has
/// no such hook.
pub(crate) fn panic_if_asked(place: &str) {
    if cfg!(debug_assertions) && std::env::var_os("ASSIZE_TEST_PANIC").is_some_and(|asked| asked == place) {
        panic!("asked to, in {place}");
    }
}

fn died() -> RunError {
    RunError::Unavailable("a thread of the run died; please report this with what was printed above".into())
}
