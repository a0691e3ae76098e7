//! A deployment, a driver, a backend, a fault and a tool that the core has never heard of, joined
//! in a registry of their own. The nodes are registers in memory: there are no processes, sockets or
//! real time.

use std::any::Any;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use base::{NodeId, Time};
use fault::{FaultAction, FaultContext, FaultEffect, FaultKind};
use history::{
    AdminAction, AdminOperation, Answer, ClockDomain, Completion, ErrorKind, Function, NIL, Phase, Recorder, Request,
};
use load::{Control, DialResult, Engine, Readiness, Stage, Transport};
use proto::client::{Client, Effects};
use proto::{Target, Token};
use report::{Check, Review, Verdict};
use runner::{
    Backend, BackendKind, Cluster, EndRecord, Extension, FaultEvidence, FaultMechanism, FaultMechanisms,
    FaultScheduler, HealResult, HookContext, HookStage, HookStatus, Journal, PhaseRunner, PlanSource, Registry,
    ResolvedFault, RunHook, RunPlan, RunRequest, Stages, Stop, TextKind,
};
use sut::{
    Deployment, DeploymentInfo, Driver, DriverKind, Launch, Layout, NodeSpec, ReadinessProbe, RunError, Servers, Site,
    System, SystemKind,
};

static SYSTEMS: &[SystemKind] = &[SystemKind::new("toy", "one register server", |_, client, drivers| {
    let info = DeploymentInfo::new("toy", 1, Launch::Processes { ports: Vec::new(), relayed: false });
    Some(System::new(Arc::new(ToyDeployment(info)), (drivers[0].read)(client?, false)?))
})];
static DRIVERS: &[DriverKind] = &[DriverKind::new("words", Vec::new, |_, _| Some(Arc::new(ToyDriver)))];
static BACKENDS: &[BackendKind] = &[
    {
        let mut kind = BackendKind::new("memory", "nodes in memory", read_backend);
        kind.faults = &[&AMNESIA];
        kind
    },
    BackendKind::new("plain", "the same, without faults of its own", read_backend),
];
static REGISTRY: Registry =
    Registry::new(SYSTEMS, DRIVERS, BACKENDS, &[BUDGET, WATCHER], |_, name| Err(format!("no plan `{name}`")));

#[test]
fn a_new_backend_and_a_new_driver_need_no_change_to_the_core() {
    let run = |durable: bool| {
        let text = format!(
            "durable = {durable}\nsystem.kind = 'toy'\nload.rate = '200/s'\n\
             workload = {{ kind = 'register', keys = 3 }}\nphases = {{ warmup = '0s', load = '4s' }}\n\
             faults.at = [{{ at = '1s', lasts = '1s', kind = 'kill', target = 'n1' }}]"
        );
        let source = PlanSource { name: "toy.toml", text: &text, set: &[], seed: Some(1) };
        let plan = REGISTRY.read_plan(&source).unwrap_or_else(|wrong| panic!("{wrong}"));
        let runs = tempfile::tempdir().unwrap();
        let stop = Stop::default();
        runner::execute(&REGISTRY, RunRequest::new(plan, runs.path(), &stop), &mut |_| {}).unwrap()
    };
    let durable = run(true);
    let volatile = run(false);
    assert_eq!((durable.verdict, durable.info.testbed.as_str()), (Verdict::Valid, "memory"), "{:?}", durable.reasons);
    assert!(durable.scope.faults[0].proven);
    assert_eq!(volatile.verdict, Verdict::Invalid, "the kill erases acknowledged writes");
}

/// A tool that limits how many operations a run may send.
const BUDGET: Extension = {
    let mut extension = Extension::new("budget", |input| {
        input.section.get::<String>("password");
        Box::new(Budget { operations: input.section.or("operations", 1000) })
    });
    extension.text_kind = |keys| (keys == ["password"]).then_some(TextKind::Password);
    extension.review = Some(|settings, folder| {
        let limit = settings.get::<Budget>().expect("it was read").operations;
        let sent = history::History::open(folder.path()).map_err(|error| io::Error::other(error.to_string()))?.len();
        let verdict = if sent <= limit { Verdict::Valid } else { Verdict::Invalid };
        let mut review = Review::default();
        review.checks.push(Check { model: "budget".into(), verdict, ..Check::default() });
        review.notes.push(format!("the budget is {limit} operations"));
        Ok(review)
    });
    extension
};

struct Budget {
    operations: usize,
}

#[test]
fn a_new_tool_brings_its_section_and_its_result() {
    let read = |budget: &str| {
        let text = format!(
            "system.kind = 'toy'\nload.rate = '100/s'\nworkload.kind = 'register'\n\
             phases = {{ warmup = '0s', load = '1s' }}\n[budget]\n{budget}"
        );
        REGISTRY.read_plan(&PlanSource { name: "toy.toml", text: &text, set: &[], seed: Some(1) })
    };
    let runs = tempfile::tempdir().unwrap();
    let stop = Stop::default();
    let run = |budget: &str| {
        let plan = read(budget).unwrap_or_else(|wrong| panic!("{wrong}"));
        runner::execute(&REGISTRY, RunRequest::new(plan, runs.path(), &stop), &mut |_| {}).unwrap()
    };

    let within = run("password = 'hunter22'");
    assert_eq!(within.verdict, Verdict::Valid, "{:?}", within.reasons);
    assert!(within.notes.contains(&"the budget is 1000 operations".to_string()), "{:?}", within.notes);
    assert!(
        within.reproduction.plan.contains("[budget]\npassword = \"[redacted]\"\noperations = 1000\n"),
        "{}",
        within.reproduction.plan
    );

    let beyond = run("operations = 10");
    let failed = beyond.checks.iter().filter(|check| check.verdict == Verdict::Invalid);
    assert_eq!(Vec::from_iter(failed.map(|check| check.model.as_str())), ["budget"]);
    let folder = runner::Folder::open(beyond.info.folder.as_ref()).unwrap();
    assert_eq!(runner::analysis::results(&REGISTRY, &folder).unwrap().verdict, Verdict::Invalid, "also later");

    let wrong = read("operation = 10").err().expect("no such setting").to_string();
    assert!(wrong.contains("did you mean `operations`?"), "{wrong}");
}

/// A tool that acts during the run: it takes some time for each stage, and reports what it sees.
const WATCHER: Extension = {
    let mut extension = Extension::new("watcher", |input| Box::new(input.section.get("span").map(Watcher::new)));
    extension.hook = Some(|input| Some(Box::new((*input.settings.get::<Option<Watcher>>()?)?)));
    extension
};

#[derive(Clone, Copy)]
struct Watcher {
    span: Duration,
    until: Option<Time>,
}

impl Watcher {
    fn new(span: Duration) -> Watcher {
        Watcher { span, until: None }
    }
}

impl RunHook for Watcher {
    fn phase_name(&self, _stage: HookStage) -> &'static str {
        "watching"
    }

    fn poll(&mut self, stage: Option<HookStage>, context: &mut HookContext<'_>) -> Result<HookStatus, RunError> {
        let Some(stage) = stage else { return Ok(HookStatus::Finished) };
        if context.now < *self.until.get_or_insert(context.now + self.span) {
            return Ok(HookStatus::Busy);
        }
        self.until = None;
        let is_down = context.outages.of_node(NodeId(0)) == Some(Time::MAX);
        context.progress.push(format!("{stage:?}: {}", if is_down { "down" } else { "up" }));
        Ok(HookStatus::Finished)
    }
}

#[test]
fn a_new_tool_acts_in_each_stage_and_any_registry_has_test_commands() {
    let run = |section: &str| {
        let text = format!(
            "system.kind = 'toy'\nload.rate = '100/s'\nphases = {{ warmup = '0s', load = '6s' }}\n\
             faults.at = [{{ at = '1s', lasts = '2s', kind = 'kill', target = 'n1' }}]\n{section}"
        );
        let plan = REGISTRY.read_plan(&PlanSource { name: "toy.toml", text: &text, set: &[], seed: Some(1) })?;
        let runs = tempfile::tempdir()?;
        let mut seen = Vec::new();
        runner::execute(&REGISTRY, RunRequest::new(plan, runs.path(), &Stop::default()), &mut |event| {
            if let runner::Event::Note { text } | runner::Event::Phase { phase: text, .. } = event {
                seen.push(text.clone());
            }
        })?;
        Ok::<_, RunError>(seen.join(", "))
    };
    assert_eq!(
        run("watcher.span = '2s'").unwrap(),
        "watching, Before: up, load, During: down, watching, Drain: up, settle, final reads, watching, After: up, check"
    );
    assert_eq!(run("").unwrap(), "load, settle, final reads, check");
    let error = run("tests.api.command = 'true'").unwrap_err().to_string();
    assert!(error.contains("this testbed runs no tests"), "{error}");
}

/// A fault that no action expresses: the server loses its values, and goes on.
static AMNESIA: FaultKind = FaultKind {
    name: "amnesia",
    about: "the node forgets all values",
    effect: "as the name says",
    reveals: "lost writes",
    evidence: "how many keys were forgotten",
    phrase: None,
    impact: fault::FaultImpact::Other,
    needs: &[],
    options: &[],
    read: |options| Some(Arc::new(Amnesia { restores: options.or("restores", false) })),
    draw: |_, _| None,
};

#[derive(Debug)]
struct Amnesia {
    restores: bool,
}

impl FaultEffect for Amnesia {
    fn actions(&self, context: &mut FaultContext<'_>) -> Vec<FaultAction> {
        context.mechanism_actions()
    }

    fn mechanism(&self) -> Option<&dyn Any> {
        Some(self)
    }
}

impl fmt::Display for Amnesia {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("amnesia")
    }
}

/// The values to restore, by the id of the fault.
#[derive(Default)]
struct Forgetting(BTreeMap<u32, BTreeMap<u64, u64>>);

impl FaultMechanism<Server> for Forgetting {
    fn inject(&mut self, server: &mut Server, fault: &ResolvedFault) -> Option<Vec<FaultEvidence>> {
        let options: &Amnesia = fault.spec.effect.mechanism()?.downcast_ref()?;
        let values = std::mem::take(&mut server.values);
        let evidence = FaultEvidence::new(!values.is_empty(), format!("{} forgot its keys", fault.named()[0]));
        self.0.extend(options.restores.then_some((fault.id, values)));
        Some(vec![evidence])
    }

    fn heal(&mut self, server: &mut Server, fault: &ResolvedFault) -> HealResult {
        let Some(values) = self.0.remove(&fault.id) else { return Ok(Some(Vec::new())) };
        server.values.extend(values);
        Ok(Some(vec![FaultEvidence::new(true, "they are back")]))
    }
}

#[test]
fn a_new_fault_brings_its_mechanism() {
    let run = |testbed: &str| {
        let text = format!(
            "testbed = '{testbed}'\nsystem.kind = 'toy'\nload.rate = '200/s'\n\
             workload = {{ kind = 'register', keys = 3 }}\nphases = {{ warmup = '0s', load = '4s' }}\n\
             faults.at = [{{ at = '1s', lasts = '1s', kind = 'amnesia', target = 'n1', restores = true }}]"
        );
        let source = PlanSource { name: "toy.toml", text: &text, set: &[], seed: Some(1) };
        let plan = REGISTRY.read_plan(&source).unwrap_or_else(|wrong| panic!("{wrong}"));
        let runs = tempfile::tempdir().unwrap();
        let stop = Stop::default();
        runner::execute(&REGISTRY, RunRequest::new(plan, runs.path(), &stop), &mut |_| {}).unwrap()
    };
    let injected = run("memory");
    let fault = &injected.scope.faults[0];
    assert!(fault.proven && fault.kind == "amnesia");
    assert_eq!(fault.evidence, ["n1 forgot its keys", "they are back"]);
    assert_eq!(injected.verdict, Verdict::Invalid);

    let left_out = run("plain");
    assert_eq!(left_out.verdict, Verdict::Unknown, "{:?}", left_out.reasons);
    assert_eq!(left_out.scope.left_out[0].why, "this testbed has no mechanism for it");
}

struct ToyDeployment(DeploymentInfo);

impl Deployment for ToyDeployment {
    fn info(&self) -> &DeploymentInfo {
        &self.0
    }

    fn start_command(&self, _: NodeId, _: &Site) -> NodeSpec {
        NodeSpec::default()
    }

    fn readiness_probe(&self, _: NodeId, _: &Site) -> Option<ReadinessProbe> {
        None
    }

    fn endpoints(&self, _: &Site) -> Vec<std::net::SocketAddr> {
        vec![([0, 0, 0, 0], 0).into()]
    }
}

/// Sends `KEY VALUE`, where the value of a read is nil, and gets the value that the key then has.
struct ToyDriver;

impl Driver for ToyDriver {
    fn client(&self, _: u32, _: &Servers<'_>) -> Box<dyn Client> {
        Box::new(ToyClient(None))
    }
}

struct ToyClient(Option<(Token, Function)>);

impl Client for ToyClient {
    fn invoke(&mut self, _: Time, token: Token, request: &Request, _: Target, effects: &mut Effects) {
        self.0 = Some((token, request.function));
        let value = if request.function == Function::Write { request.argument } else { NIL };
        effects.write(NodeId(0), |buffer| buffer.extend(format!("{} {value}", request.key).bytes()));
    }

    fn abandon(&mut self, _: Token, _: &mut Effects) {
        self.0 = None;
    }

    fn receive(&mut self, _: Time, _: NodeId, bytes: &[u8], effects: &mut Effects) -> usize {
        let (token, function) = self.0.take().unwrap();
        let value = if function == Function::Read { str::from_utf8(bytes).unwrap().parse().unwrap() } else { NIL };
        effects.complete(token, Completion::ok(value));
        bytes.len()
    }

    fn lost(&mut self, _: Time, _: NodeId, _: bool, effects: &mut Effects) {
        self.0
            .take()
            .into_iter()
            .for_each(|(token, _)| effects.complete(token, Completion::fail(ErrorKind::Disconnected)));
    }
}

struct ToyBackend {
    durable: bool,
}

fn read_backend(plan: &plan::Table<'_>, _: bool) -> Box<dyn Backend> {
    Box::new(ToyBackend { durable: plan.or("durable", true) })
}

impl Backend for ToyBackend {
    fn run(&self, plan: &mut RunPlan, _: &Stop, journal: &mut Journal<'_>) -> Result<(), RunError> {
        let left_out = runner::leave_out(plan, &|_, _| None)?;
        journal.started(plan, plan.backend.name, &[])?;
        journal.left_out(left_out)?;
        let site = Site { layout: Layout::default(), folder: "/".into(), prefix: String::new(), seed: plan.seed };
        let recorder = Recorder::create(&journal.folder().file("history"), 0, &ClockDomain::default())?;
        let mechanisms = FaultMechanisms::new(vec![Box::new(Forgetting::default())]);
        let server =
            Server { now: Time::ZERO, down: false, durable: self.durable, values: BTreeMap::new(), mechanisms };
        let faults = FaultScheduler::from_plan(plan);
        let state = Rc::new(RefCell::new(ToyRun { server, faults, journal }));
        let engine = Engine::with_transport(
            ToyNetwork { state: state.clone(), replies: BTreeMap::new(), ready: BTreeSet::new() },
            plan.engine_options(&site),
            recorder,
        )?;
        let mut stages = ToyStages { engine, state };
        PhaseRunner::new(plan).0.run_phases(&mut stages)?;
        stages.engine.finish().unwrap().finish().unwrap();
        Ok(())
    }
}

struct Server {
    now: Time,
    down: bool,
    durable: bool,
    values: BTreeMap<u64, u64>,
    mechanisms: FaultMechanisms<Self>,
}

impl Cluster for Server {
    fn now(&self) -> Time {
        self.now
    }

    fn nodes(&self) -> usize {
        1
    }

    fn apply(&mut self, actions: &[FaultAction]) -> Vec<FaultEvidence> {
        if actions.is_empty() {
            return Vec::new();
        }
        self.down = matches!(actions, [FaultAction::Kill(_)]);
        self.values.retain(|_, _| self.durable);
        vec![FaultEvidence::new(true, format!("down: {}", self.down))]
    }

    fn administer(&mut self, _: AdminAction, _: Time) {}

    fn take_admin_result(&mut self) -> Option<AdminOperation> {
        None
    }

    fn inject_fault(&mut self, fault: &ResolvedFault) -> Option<Vec<FaultEvidence>> {
        self.mechanisms.handle().inject(self, fault)
    }

    fn heal_fault(&mut self, fault: &ResolvedFault) -> HealResult {
        self.mechanisms.handle().heal(self, fault)
    }
}

struct ToyRun<'a, 'j> {
    server: Server,
    faults: FaultScheduler,
    journal: &'a mut Journal<'j>,
}

impl ToyRun<'_, '_> {
    fn advance(&mut self, span: Duration) -> Result<(), RunError> {
        self.server.now += span;
        self.journal.set_now(self.server.now);
        self.faults.run_due(&mut self.server, self.journal)
    }
}

struct ToyNetwork<'a, 'j> {
    state: Rc<RefCell<ToyRun<'a, 'j>>>,
    /// By connection.
    replies: BTreeMap<u64, String>,
    ready: BTreeSet<u64>,
}

impl Transport for ToyNetwork<'_, '_> {
    type End = u64;
    const REAL: bool = false;

    fn now(&self) -> Time {
        self.state.borrow().server.now
    }

    fn dial(&mut self, _: u32, _: NodeId, connection: u64) -> io::Result<DialResult<u64>> {
        Ok(DialResult::Up(connection))
    }

    fn is_up(&mut self, _: &u64) -> bool {
        true
    }

    fn send(&mut self, connection: &u64, bytes: &[u8]) -> io::Result<Option<usize>> {
        let server = &mut self.state.borrow_mut().server;
        if server.down {
            return Err(io::ErrorKind::BrokenPipe.into());
        }
        let (key, value) = str::from_utf8(bytes).unwrap().split_once(' ').unwrap();
        let stored = server.values.entry(key.parse().unwrap()).or_insert(NIL);
        *stored = value.parse().ok().filter(|value| *value != NIL).unwrap_or(*stored);
        self.replies.insert(*connection, stored.to_string());
        self.ready.insert(*connection);
        Ok(Some(bytes.len()))
    }

    fn receive(&mut self, connection: &u64, buffer: &mut [u8]) -> io::Result<Option<usize>> {
        self.replies.remove(connection).map(|reply| io::Read::read(&mut reply.as_bytes(), buffer)).transpose()
    }

    fn wait(&mut self, wait: Duration, ready: &mut Vec<Readiness>) -> io::Result<()> {
        let span = if self.ready.is_empty() { wait } else { Duration::from_micros(100) };
        ready.extend(std::mem::take(&mut self.ready).into_iter().map(|data| Readiness {
            data,
            readable: true,
            writable: true,
            gone: false,
        }));
        self.state.borrow_mut().advance(span).map_err(|error| io::Error::other(error.to_string()))
    }
}

struct ToyStages<'a, 'j> {
    engine: Engine<ToyNetwork<'a, 'j>>,
    state: Rc<RefCell<ToyRun<'a, 'j>>>,
}

impl Stages for ToyStages<'_, '_> {
    fn enter(&mut self, phase: &'static str) -> Result<(), RunError> {
        self.state.borrow_mut().journal.phase(phase)
    }

    fn begin_load(&mut self) -> Result<(), RunError> {
        let state = &mut *self.state.borrow_mut();
        state.faults.begin(state.server.now);
        state.journal.load_began(state.server.now)
    }

    fn run(&mut self, stage: Stage<'_>) -> Result<Vec<Option<Answer>>, RunError> {
        let phase = stage.phase;
        let report = self.engine.run(stage, &Control::new(), |_| {})?;
        if phase == Phase::Load {
            self.state.borrow_mut().journal.load_ended(&report)?;
        }
        Ok(self.engine.take_answers())
    }

    fn now(&self) -> Time {
        self.engine.now()
    }

    fn next_index(&self) -> u64 {
        self.engine.next_index()
    }

    fn stop_recording(&mut self) {
        self.engine.stop_recording();
    }

    fn wait_healed(&mut self) -> Result<(), RunError> {
        assert!(self.state.borrow().faults.is_over(), "the plan's fault ends before its load");
        Ok(())
    }

    fn idle(&mut self, span: Duration) -> Result<(), RunError> {
        self.state.borrow_mut().advance(span)
    }

    fn ended(&mut self, record: EndRecord) -> Result<(), RunError> {
        self.state.borrow_mut().journal.ended(record)
    }
}
