//! What a run in virtual time and one by the wall clock have in common: the start of the nodes, and the phases.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::Path;
use std::rc::Rc;

use base::{NodeId, Time};
use history::{ClockDomain, Recorder};
use load::Engine;
use report::NoteKind;
use runner::{FaultScheduler, Journal, PhaseRunner, RunPlan, Stop};
use sut::{Launch, Layout, NodeAddress, PortSpec, RunError, Site, System, Transport};
use tracer::{Program, World};

use crate::cluster::VirtualCluster;
use crate::connections::{ConnectionOwner, SharedState};
use crate::cost::CostPart;
use crate::early_end::EarlyEnd;
use crate::event_loop::VirtualRun;
use crate::host::ProgramHost;
use crate::settings::VirtualSettings;
use crate::stages::VirtualStages;
use crate::stdio::StdioLinks;
use crate::transport::{Dialer, LoadTransport, MakeProgram};
use crate::{NAME, real_time_hint, saved_start, tls};

/// Starts the nodes and the load engine, and runs the phases.
pub(crate) fn run(
    settings: &VirtualSettings,
    plan: &mut RunPlan,
    stop: &Stop,
    journal: &mut Journal<'_>,
    site: &Site,
    shared: &Rc<RefCell<SharedState>>,
) -> Result<(), RunError> {
    let folder = journal.folder().path().canonicalize()?;
    let clock = ClockDomain { name: NAME.into(), ..ClockDomain::default() };
    let recorder = Recorder::for_virtual_time(&journal.folder().file("history"), 0, &clock)?;
    shared.borrow_mut().record_calls(journal.folder())?;
    let scheduler = FaultScheduler::from_plan(plan);
    let options = plan.engine_options(site);
    // Such a fault does not wait until the leader is known.
    let hits_follower = plan.schedule.faults.iter().any(|fault| fault.spec.target == fault::FaultTarget::Follower);
    let early_end = settings.takes_shortcuts.then(|| EarlyEnd::from_plan(plan, settings.failover));
    let (mut phases, system) = PhaseRunner::new(plan);
    let mut nodes = VirtualCluster::new(system, site, &folder, Rc::clone(shared));
    nodes.probes_on_demand = settings.takes_shortcuts && !hits_follower;
    nodes.limits_polling = settings.takes_shortcuts;
    nodes.test_variables = settings.tests.variables();
    let run_state = RefCell::new(VirtualRun::new(nodes, scheduler, journal, stop.clone(), settings.max_calls)?);
    run_state.borrow_mut().early_end = early_end;
    take_shortcut(settings, shared, World::limit_reconnects);
    let started = if settings.tests.are_alone { Ok(()) } else { run_state.borrow_mut().start_all() };
    shared.borrow_mut().stopwatch.charge(CostPart::Boot);
    if let Err(error) = started {
        let mut run_state = run_state.into_inner();
        run_state.blame_fault(error).and(run_state.tear_down())?;
        run_state.finish();
        return recorder.finish().map(drop).map_err(|error| RunError::Unavailable(error.to_string()));
    }
    if system.fixture.saves_start && system.fixture.preloaded_keys == 0 {
        let run_state = run_state.into_inner();
        return saved_start::save(&run_state.nodes, run_state.journal.folder());
    }
    take_shortcut(settings, shared, World::limit_local_loops);
    let tls = system.tls().settings(&system.servers(site));
    let dialer = Dialer {
        shared: Rc::clone(shared),
        owner: ConnectionOwner::Load,
        endpoints: options.endpoints.clone(),
        tls: tls.map(|settings| tls::handshake(&mut run_state.borrow_mut(), &settings)).transpose()?,
    };
    let programs = client_programs(system, site, &folder);
    let transport =
        LoadTransport { run_state: &run_state, dialer, programs, started: BTreeMap::new(), answered: false };
    let engine = Engine::with_transport(transport, options, recorder)?;
    let mut stages = VirtualStages { engine, run_state: &run_state, answered: 0, settling: false, settings };
    let outcome = phases.run_phases(&mut stages).or_else(|error| run_state.borrow_mut().blame_fault(error));
    let answered = stages.answered;
    let finished = stages.finish();
    let mut run_state = run_state.into_inner();
    if system.fixture.saves_start {
        outcome.and(finished)?;
        return saved_start::save(&run_state.nodes, run_state.journal.folder());
    }
    run_state.tear_down()?;
    if let (Some(stdio), true) = (&shared.borrow().stdio, outcome.is_ok()) {
        run_state.journal.notes(NoteKind::Figure, stdio.router.statistics(answered))?;
    }
    run_state.finish();
    outcome.and(finished)
}

fn take_shortcut(settings: &VirtualSettings, shared: &RefCell<SharedState>, shortcut: fn(&mut World)) {
    if settings.takes_shortcuts
        && let Some(world) = shared.borrow_mut().world.world_mut()
    {
        shortcut(world);
    }
}

/// Registers the run, so that what it changes on this machine is undone.
pub(crate) fn claim(journal: &mut Journal<'_>) -> Result<testbed::Guard, RunError> {
    testbed::claim(journal.folder().path().to_owned(), |text| journal.note(NoteKind::Setup.note(text)))
}

/// The ports of the nodes, or which part of the plan this backend cannot run.
pub(crate) fn supported_ports(plan: &RunPlan) -> Result<Vec<PortSpec>, RunError> {
    let (what, hint) = match &plan.system.info().launch {
        Launch::Attached(_) => ("a system that runs already", "let the run start it (`kind = \"command\"`)"),
        _ if plan.checks.online.stop => ("`check.stop`: it checks when the load is over, which is soon", "take it out"),
        _ if plan.schedule.regions.is_some() && plan.system.transport() == Transport::Stdio => {
            ("regions for nodes without sockets", "take `[regions]` out")
        }
        Launch::Processes { ports, .. } => return Ok(ports.clone()),
    };
    Err(real_time_hint::add(RunError::Unavailable(format!("testbed `{NAME}` cannot do {what}; {hint}")), plan))
}

/// Fails if a program of the system is missing.
pub(crate) fn require_programs(plan: &RunPlan) -> Result<(), RunError> {
    let missing = plan.system.missing();
    if missing.is_empty() { Ok(()) } else { Err(RunError::Unavailable(missing.join("\n"))) }
}

pub(crate) fn shared_state(
    mut world: ProgramHost,
    settings: &VirtualSettings,
    plan: &RunPlan,
    stop: &Stop,
) -> SharedState {
    let requested = stop.clone();
    world.stop_when(move || requested.is_set());
    let router =
        plan.system.driver.stdio_protocol().map(|protocol| protocol.router(plan.load.client.timeout, plan.seed));
    let mut shared = SharedState::new(world, router.map(StdioLinks::new));
    shared.events.borrow_mut().nodes = plan.system.nodes();
    shared.events.borrow_mut().spared.clone_from(&plan.system.info().spared_nodes);
    shared.fork = settings.fork.map(|(at, seed)| (Time::ZERO + at, base::Seed(seed)));
    shared.client_round_trip = plan.client_round_trip();
    shared.stop_at = settings.stop_at.map_or(Time::MAX, |span| Time::ZERO + span);
    shared
}

/// Builds the client programs, if the driver uses any. They run on the clients' node.
fn client_programs<'s>(system: &'s System, site: &'s Site, folder: &'s Path) -> Option<MakeProgram<'s>> {
    let servers = system.servers(site);
    let command = move |group, node| system.programs().command(group, node, &servers);
    command(0, NodeId(0))?;
    Some(Box::new(move |group, node| Program {
        program: "/bin/sh".into(),
        args: vec!["-c".into(), command(group, node).unwrap_or_default()],
        env: runner::secrets::required_variables(command(group, node).as_slice()),
        dir: std::env::current_dir().unwrap_or_else(|_| "/".into()),
        log: folder.join("clients").join(format!("p{group}-{node}.log")),
    }))
}

/// Gives every node its own address, with the system's conventional ports.
pub(crate) fn layout(nodes: usize, ports: &[PortSpec]) -> Layout {
    let port = |(index, spec): (usize, &PortSpec)| (spec.name.clone(), spec.usual.unwrap_or(8000 + index as u16));
    let mut layout = Layout::default();
    layout.nodes = NodeId::all(nodes)
        .map(|node| NodeAddress {
            node,
            ip: (*tracer::address(node.index(), 0).ip()).into(),
            ports: ports.iter().enumerate().map(port).collect(),
        })
        .collect();
    layout
}
