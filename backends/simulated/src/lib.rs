//! A run in the simulated world: the same plan, workload, client actors, fault schedule, history
//! and judgement as a real run, in virtual time. One seed gives the same history, byte for byte.

#![forbid(unsafe_code)]

use std::collections::BTreeMap;
use std::time::Duration;

use base::units::show_duration;
use base::{NodeId, Time};
use fault::Requirement;
use history::{ClockDomain, Recorder};
use load::TICK;
use plan::{DurationRange, Table};
use sim::{Disk, Network, Unsynced, World};

use plan::reference::{Section, field};
use runner::{
    Backend, BackendKind, Cluster as _, FaultScheduler, Journal, POLL_INTERVAL, PhaseRunner, RunPlan, Stages as _,
    Stop, Unsupported,
};
use sut::RunError;

use self::cluster::SimulatedCluster;
use self::stages::{Process, SimulatedRun, Window};

mod cluster;
pub mod search;
mod stages;

/// The name of this testbed.
pub const NAME: &str = "simulated";

/// The registry entry.
pub const BACKEND: BackendKind = {
    let mut kind = BackendKind::new(NAME, "our own protocols as state machines in virtual time", |plan, chosen| {
        let section = if chosen { Some(plan.section(NAME)) } else { plan.table(NAME) };
        Box::new(section.map(|table| SimulatedBackend::from_plan(&table)).unwrap_or_default())
    });
    (kind.sections, kind.virtual_time) = (&[SECTION], true);
    kind
};

const SECTION: Section = Section {
    when: None,
    path: NAME,
    about: "How the simulated world behaves where no fault says otherwise (`testbed = \"simulated\"`).",
    fields: &[
        field("latency", "range of durations", "`\"50us..500us\"`", "how long a message takes"),
        field("loss", "share", "`\"0%\"`", "the share of messages that are lost"),
        field("sync", "range of durations", "`\"200us..2ms\"`", "how long a disk takes to make writes durable"),
    ],
};

/// What faults may demand here.
const CAN: &[Requirement] =
    &[Requirement::ProcessControl, Requirement::LinkRules, Requirement::Clock, Requirement::Disk];

/// How the world behaves where no fault says otherwise: the section `[simulated]`.
#[derive(Clone, Debug, PartialEq)]
pub struct SimulatedBackend {
    /// How long a message takes.
    pub latency: DurationRange,
    /// The share of messages that are lost.
    pub loss: f64,
    /// How long a sync takes.
    pub sync: DurationRange,
}

impl Default for SimulatedBackend {
    /// A data centre: messages of 50 to 500 us, none lost, syncs of 0.2 to 2 ms.
    fn default() -> Self {
        let us = |min, max| DurationRange { min: Duration::from_micros(min), max: Duration::from_micros(max) };
        SimulatedBackend { latency: us(50, 500), loss: 0.0, sync: us(200, 2_000) }
    }
}

impl SimulatedBackend {
    /// Reads the section. What is wrong is reported to the table.
    pub fn from_plan(table: &Table<'_>) -> SimulatedBackend {
        let SimulatedBackend { latency, loss, sync } = SimulatedBackend::default();
        SimulatedBackend {
            latency: table.or("latency", latency),
            loss: table.or("loss", plan::Share(loss)).0,
            sync: table.or("sync", sync),
        }
    }

    /// Messages on a link keep their order, as on a connection; a crash loses power, and any of the
    /// writes that were not synced.
    fn options(&self, plan: &RunPlan) -> sim::Options {
        let range = |range: DurationRange| (range.min, range.max);
        sim::Options {
            seed: plan.seed.derive("world"),
            network: Network { latency: range(self.latency), loss: self.loss, fifo: true, ..Network::reliable() },
            disk: Disk { sync: range(self.sync), unsynced: Unsynced::Any },
            operation_timeout: plan.client.timeout,
            stop_at_violation: false,
            ..sim::Options::default()
        }
    }

    /// What a reader of the report should know.
    fn note(&self) -> String {
        format!(
            "virtual time: latencies and rates are of a simulated network ({} a message, {:.1} % lost) and simulated disks \
             ({} a sync), not of this machine; computing takes no time",
            told(self.latency),
            self.loss * 100.0,
            told(self.sync)
        )
    }
}

/// The world of a plan, before anything was asked.
///
/// # Errors
/// What of the plan has no meaning here, and the way out.
pub fn world(settings: &SimulatedBackend, plan: &RunPlan) -> Result<World, RunError> {
    let refuse = |what: String, way_out: &str| {
        Err(RunError::Unavailable(format!("testbed `{NAME}` cannot do {what}; {way_out}")))
    };
    let kinds = || plan.faults.iter().map(|injection| injection.fault.kind);
    if let Some(kind) = kinds().find(|kind| kind.needs.iter().any(|need| !CAN.contains(need))) {
        return refuse(format!("`{}`", kind.name), "take the fault out, or choose another testbed");
    }
    if plan.check.stop {
        return refuse("`check.stop`: it checks when the load is over, which is soon".into(), "take it out");
    }
    let factory = plan.system.deployment.state_machines().and_then(|any| any.downcast_ref::<sim::WorldFactory>());
    match factory.and_then(|build| build(settings.options(plan))) {
        Some(world) => Ok(world),
        None => {
            refuse(format!("`{}`: only our own protocols are actors", plan.system.info().name), "choose `loopback`")
        }
    }
}

/// How long servers may take to be ready.
const START_LIMIT: Duration = Duration::from_secs(20);

impl Backend for SimulatedBackend {
    fn run(&self, plan: &mut RunPlan, stop: &Stop, journal: &mut Journal<'_>) -> Result<(), RunError> {
        let left_out = runner::leave_out(plan, &|injection, _| {
            let (reason, hint) = (
                "simulated disks can be slow or full, but do not fail",
                "run it in virtual time: `--set testbed=virtual`",
            );
            injection.fault.action.fails_disks().then(|| Unsupported::new(reason, hint))
        })?;
        let mut world = world(self, plan)?;
        journal.set_now(Time::ZERO);
        journal.started(plan, NAME, &[self.note()])?;
        journal.left_out(left_out)?;
        world.watch_completions();
        let clock = ClockDomain { name: NAME.into(), ..ClockDomain::default() };
        let recorder = Recorder::create(&journal.folder().file("history"), 0, &clock)?;
        let processes = (0..plan.client.processes).map(|_| Process { client: world.add_client(), turn: 0 }).collect();
        let mut scene = SimulatedRun {
            nodes: SimulatedCluster::new(world, plan.system.nodes()),
            scheduler: FaultScheduler::new(&plan.faults, &plan.admin),
            journal,
            stop,
            recorder,
            recording: true,
            client: plan.client,
            seed: plan.seed,
            processes,
            under_way: BTreeMap::new(),
            next_index: 0,
            next_tick: Time::ZERO + TICK,
            window: Window::default(),
        };
        wait_ready(&mut scene)?;
        PhaseRunner::new(plan).0.play(&mut scene)?;
        let SimulatedRun { nodes, journal, recorder, .. } = scene;
        journal.metrics.problems = nodes.problems();
        journal.metrics.oracles = Some(nodes.world.violation().map(ToString::to_string).unwrap_or_default());
        journal.set_now(nodes.now());
        recorder.finish().map(drop).map_err(|error| RunError::Unavailable(format!("records were lost: {error}")))
    }
}

/// As a real run does: every server must say that it can be asked.
fn wait_ready(scene: &mut SimulatedRun<'_, '_>) -> Result<(), RunError> {
    let limit = scene.nodes.now() + START_LIMIT;
    let member =
        |seen: &proto::Observation| seen.gauges.iter().find(|(name, _)| *name == "member").map(|gauge| gauge.1);
    let serves = |world: &World, node| {
        world.observe(node).is_some_and(|seen| proto::serves(seen.role, seen.epoch, member(&seen)))
    };
    while let Some(node) = NodeId::all(scene.nodes.nodes()).find(|node| !serves(&scene.nodes.world, *node)) {
        if scene.nodes.now() >= limit {
            let why = scene.nodes.world.halted(node).unwrap_or("it knows of no leader");
            return Err(RunError::Unavailable(format!("{node} did not come up in {START_LIMIT:?}: {why}")));
        }
        scene.idle(POLL_INTERVAL)?;
    }
    let now = scene.nodes.now();
    scene.journal.set_now(now);
    scene.journal.tell(runner::Event::Ready { seconds: now.seconds() })
}

fn told(range: DurationRange) -> String {
    format!("{} to {}", show_duration(range.min), show_duration(range.max))
}
