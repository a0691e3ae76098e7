//! The backend that runs a reference protocol as state machines in the deterministic simulator
//! (`testbed = "simulated"`). The plan, workload, clients, fault schedule and checks are those of a
//! real run. One seed gives the same history, byte for byte.

use std::collections::BTreeMap;
use std::time::Duration;

use base::units::show_duration;
use base::{NodeId, Time};
use fault::{Injection, Requirement};
use history::{ClockDomain, Recorder};
use load::TICK;
use plan::reference::{Section, field};
use plan::{DurationRange, Table};
use runner::{
    Backend, BackendKind, Cluster as _, FaultScheduler, Journal, POLL_INTERVAL, PhaseRunner, RunPlan, Stages as _,
    Stop, Unsupported,
};
use sim::{CrashRetention, Disk, Network, Transcript, World};
use sut::RunError;

use self::cluster::SimulatedCluster;
use self::stages::{SimulatedProcess, SimulatedRun, TickWindow};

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
    kind.sections = &[SECTION];
    kind.virtual_time = true;
    kind.simulates_nodes = true;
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

/// The requirements of faults that the simulator meets.
const SUPPORTED: &[Requirement] =
    &[Requirement::ProcessControl, Requirement::LinkRules, Requirement::Clock, Requirement::Disk];

/// The simulated backend, with the settings of `[simulated]`: network and disks without faults.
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
    /// Defaults that resemble a data centre.
    fn default() -> Self {
        SimulatedBackend::from_plan(&plan::EffectivePlan::default().document().root())
    }
}

impl SimulatedBackend {
    /// Reads the section, and reports errors to the table.
    pub fn from_plan(table: &Table<'_>) -> SimulatedBackend {
        SimulatedBackend {
            latency: table.or_declared(SECTION.fields, "latency"),
            loss: table.or_declared::<plan::Share>(SECTION.fields, "loss").0,
            sync: table.or_declared(SECTION.fields, "sync"),
        }
    }

    /// Links keep messages in order, like TCP. A crash loses power, and with it any subset of the
    /// unsynced writes.
    fn options(&self, plan: &RunPlan) -> sim::Options {
        let range = |range: DurationRange| (range.min, range.max);
        sim::Options {
            seed: plan.seed.derive("world"),
            network: Network { latency: range(self.latency), loss: self.loss, fifo: true, ..Network::reliable() },
            disk: Disk { sync: range(self.sync), unsynced: CrashRetention::Any },
            operation_timeout: plan.load.client.timeout,
            stop_at_violation: false,
            transcript: if plan.system.info().reviews_logs { Transcript::Story } else { Transcript::Off },
            ..sim::Options::default()
        }
    }

    /// A note for the report.
    fn note(&self) -> String {
        format!(
            "virtual time: latencies and rates are of a simulated network ({} a message, {:.1} % lost) and simulated disks \
             ({} a sync), not of this machine; computing takes no time",
            show_range(self.latency),
            self.loss * 100.0,
            show_range(self.sync)
        )
    }
}

/// Builds the simulator for a plan.
///
/// # Errors
/// If the plan needs something that the simulator does not support.
pub fn world(settings: &SimulatedBackend, plan: &RunPlan) -> Result<World, RunError> {
    let refuse =
        |what: String, hint: &str| Err(RunError::Unavailable(format!("testbed `{NAME}` cannot do {what}; {hint}")));
    let kinds = || plan.schedule.faults.iter().map(|injection| injection.spec.kind);
    if let Some(kind) = kinds().find(|kind| kind.needs.iter().any(|need| !SUPPORTED.contains(need))) {
        return refuse(format!("`{}`", kind.name), "take the fault out, or choose another testbed");
    }
    if let Some(injection) =
        plan.schedule.faults.iter().find(|injection| injection.spec.effect.damages_file().is_some())
    {
        return refuse(format!("`{}`: its nodes have no files", injection.spec.kind.name), "choose `virtual`");
    }
    if plan.checks.online.stop {
        return refuse("`check.stop`: it checks when the load is over, which is soon".into(), "take it out");
    }
    let factory = plan.system.deployment.state_machines().and_then(|any| any.downcast_ref::<sim::WorldFactory>());
    match factory.and_then(|build| build(settings.options(plan))) {
        Some(world) => Ok(world),
        None => refuse(
            format!("`{}`: only the reference protocols can be simulated", plan.system.info().name),
            "choose `loopback`",
        ),
    }
}

/// Why the simulator does not support a fault; `None` if it does.
fn unsupported(injection: &Injection, plan: &RunPlan) -> Option<Unsupported> {
    if !injection.link_faults(plan.system.nodes()).packets.is_clear() {
        let hint = "run it in network namespaces: `--set testbed=namespaces`";
        return Some(Unsupported::new("the simulated network carries messages, not packets", hint));
    }
    let reason = "simulated disks can be slow or full, but do not fail";
    let hint = "run it in virtual time: `--set testbed=virtual`";
    if injection.spec.effect.damages_file().is_some() {
        return Some(Unsupported::new("simulated nodes have no files", hint));
    }
    injection.spec.effect.fails_disks().then(|| Unsupported::new(reason, hint))
}

const START_TIMEOUT: Duration = Duration::from_secs(20);

impl Backend for SimulatedBackend {
    fn run(&self, plan: &mut RunPlan, stop: &Stop, journal: &mut Journal<'_>) -> Result<(), RunError> {
        let _guard = crate::claim(journal)?;
        let left_out = runner::leave_out(plan, &unsupported)?;
        let mut world = world(self, plan)?;
        journal.set_now(Time::ZERO);
        journal.started(plan, NAME, &[self.note()])?;
        journal.left_out(left_out)?;
        world.watch_completions();
        let clock = ClockDomain { name: NAME.into(), ..ClockDomain::default() };
        let recorder = Recorder::for_virtual_time(&journal.folder().file("history"), 0, &clock)?;
        let processes =
            (0..plan.load.client.processes).map(|_| SimulatedProcess { client: world.add_client(), turn: 0 }).collect();
        let mut run = SimulatedRun {
            nodes: SimulatedCluster::new(world, plan.system.nodes()),
            scheduler: FaultScheduler::from_plan(plan),
            journal,
            stop,
            recorder,
            recording: true,
            client: plan.load.client,
            seed: plan.seed,
            processes,
            pending: BTreeMap::new(),
            next_index: 0,
            next_tick: Time::ZERO + TICK,
            window: TickWindow::default(),
        };
        wait_ready(&mut run)?;
        PhaseRunner::new(plan).0.run_phases(&mut run)?;
        let SimulatedRun { mut nodes, journal, recorder, .. } = run;
        if plan.system.info().reviews_logs {
            write_logs(&mut nodes, journal.folder())?;
        }
        journal.nodes_ended(nodes.findings());
        journal.metrics.oracles = Some(nodes.world.violation().map(ToString::to_string).unwrap_or_default());
        journal.set_now(nodes.now());
        recorder.finish().map(drop).map_err(|error| RunError::Unavailable(format!("records were lost: {error}")))
    }
}

/// Writes each node's lines of the transcript as its log, in the format of a real node.
fn write_logs(cluster: &mut SimulatedCluster, folder: &runner::folder::Folder) -> std::io::Result<()> {
    let transcript = cluster.world.take_transcript();
    for node in NodeId::all(cluster.nodes()) {
        let prefix = format!("{node}: ");
        let folder = folder.file(&format!("nodes/{node}"));
        let lines = transcript.iter().filter_map(|line| {
            let text = line.text.strip_prefix(&prefix)?;
            Some(format!("{:.6} {} {text}\n", line.at.seconds(), line.at.nanos() / 1_000_000))
        });
        std::fs::create_dir_all(&folder)?;
        std::fs::write(folder.join("log"), lines.collect::<String>())?;
    }
    Ok(())
}

/// Waits until every node is ready, as a real run does.
fn wait_ready(run: &mut SimulatedRun<'_, '_>) -> Result<(), RunError> {
    let deadline = run.nodes.now() + START_TIMEOUT;
    let member =
        |status: &proto::Observation| status.gauges.iter().find(|(name, _)| *name == "member").map(|gauge| gauge.1);
    let serves = |world: &World, node| {
        world.observe(node).is_some_and(|status| proto::serves(status.role, status.epoch, member(&status)))
    };
    while let Some(node) = NodeId::all(run.nodes.nodes()).find(|node| !serves(&run.nodes.world, *node)) {
        if run.nodes.now() >= deadline {
            let why = run.nodes.world.halted(node).unwrap_or("it knows of no leader");
            return Err(RunError::Unavailable(format!("{node} did not come up in {START_TIMEOUT:?}: {why}")));
        }
        run.idle(POLL_INTERVAL)?;
    }
    let now = run.nodes.now();
    run.journal.set_now(now);
    run.journal.emit(runner::Event::Ready { seconds: now.seconds() })
}

fn show_range(range: DurationRange) -> String {
    format!("{} to {}", show_duration(range.min), show_duration(range.max))
}
