//! A run of real programs in virtual time: the same plan, clients, faults and judgement as a real
//! run, with unmodified servers whose clock, network and disk are ours. One seed gives the same
//! history, byte for byte.
//!
//! Conductor, clients and tracer take turns on one thread. The load engine gets its connections and
//! its clock from the [`Ground`](ground::Ground); whenever it waits, time passes for the servers,
//! and what is due beside the load happens at its exact moment.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use base::units::show_duration;
use base::{NodeId, Time};
use history::{ClockDomain, Recorder};
use load::{Control, Engine};
use plan::{DurationRange, Table};
use system::maelstrom::Speech;
use system::{Deployment, Site, System};
use testbed::{Layout, NodeAddress, PortSpec};
use tracer::Program;

use self::ground::{Ground, Party};
use self::nodes::Nodes;
use self::place::Place;
use self::post::Post;
use self::scene::Scene;
use self::stages::Asker;
use self::wires::{Dialler, LoadWires, MakeProgram};
use crate::courier::Courier;
use crate::course::Course;
use crate::error::RunError;
use crate::journal::Journal;
use crate::plan::{Plan, TestbedKind};
use crate::stop::Stop;
use crate::timetable::Timetable;

mod console;
mod digest;
mod doubt;
mod ground;
pub mod hunt;
mod nodes;
mod pipes;
mod place;
mod post;
mod questions;
mod scene;
mod stages;
mod wires;

/// The name of this testbed.
pub const NAME: &str = "virtual";

/// Where nodes that read and write lines run by this machine's clock.
const BY_THE_CLOCK: &str = "loopback";

/// How the world behaves where no fault says otherwise: the section `[virtual]`.
#[derive(Clone, Debug, PartialEq)]
pub struct Surroundings {
    /// How long bytes take from one node to another.
    pub latency: DurationRange,
    /// How long a disk takes to make writes durable.
    pub sync: DurationRange,
    /// Whether the seed says which thread goes on after any call, or they take turns.
    pub shuffle: bool,
}

impl Default for Surroundings {
    /// A data centre, as in the simulated world.
    fn default() -> Self {
        let us = |min, max| DurationRange { min: Duration::from_micros(min), max: Duration::from_micros(max) };
        Surroundings { latency: us(50, 500), sync: us(200, 2_000), shuffle: false }
    }
}

impl Surroundings {
    /// Reads the section. What is wrong is reported to the table.
    pub fn from_plan(table: &Table<'_>) -> Surroundings {
        let Surroundings { latency, sync, .. } = Surroundings::default();
        Surroundings {
            latency: table.or("latency", latency),
            sync: table.or("sync", sync),
            shuffle: table.choice_or("threads", &[("in-turn", false), ("drawn", true)], "in-turn"),
        }
    }

    /// What a reader of the report should know.
    fn note(&self, speech: Option<&Speech>, by_the_clock: bool) -> String {
        if let Some(Speech { latency, .. }) = speech {
            let clock =
                if by_the_clock { "by this machine's clock" } else { "virtual time, in which computing takes none" };
            return format!("{clock}: a message takes {} between nodes on average", show_duration(*latency));
        }
        let told = |range: DurationRange| format!("{} to {}", show_duration(range.min), show_duration(range.max));
        format!(
            "virtual time: latencies and rates are those that were asked for (`[virtual]`: {} between nodes, {} a sync), not this machine's; \
             computing takes no time",
            told(self.latency),
            told(self.sync)
        )
    }
}

/// Tries whether programs can run in virtual time on this machine. The process that asks is good
/// for nothing else afterwards.
///
/// # Errors
/// What is missing, and the way out.
pub fn try_here(folder: &Path) -> Result<(), String> {
    tracer::try_world(folder).map_err(|error| tracer::way_out(&error))
}

/// Runtimes that look around every few microseconds would cost most of the time.
const SHORTEST_SLEEP: Duration = Duration::from_millis(1);

/// Carries a plan out, from the start of its servers to the final reads.
///
/// # Errors
/// What this machine does not allow; if the servers do not come up; if the user wants to stop.
pub fn carry_out(plan: &mut Plan, stop: &Stop, journal: &mut Journal<'_>) -> Result<(), RunError> {
    let refuse =
        |what: &str, way_out: &str| Err(RunError::Unavailable(format!("testbed `{NAME}` cannot do {what}; {way_out}")));
    let by_the_clock = plan.testbed != TestbedKind::Virtual;
    let Deployment::Processes { ports, .. } = plan.system.deployment() else {
        return refuse("a system that runs already", "let the run start it (`kind = \"command\"`)");
    };
    if plan.check.stop {
        return refuse("`check.stop`: it checks when the load is over, which is soon", "take it out");
    }
    if plan.faults.iter().any(|injection| !injection.fault.action.lies().is_empty()) {
        return refuse("`lie`", "choose `simulated` or `loopback`");
    }
    const OF_MACHINES: &[&str] = &["clock", "full-disk", "slow-disk", "failing-disk", "power-cut"];
    if let Some(fault) = plan.faults.iter().find(|it| by_the_clock && OF_MACHINES.contains(&it.fault.kind.name)) {
        return Err(RunError::Unavailable(format!(
            "`{}` needs virtual time; take `testbed = \"{BY_THE_CLOCK}\"` out",
            fault.fault.kind.name
        )));
    }
    let missing = crate::deploy::missing(&*plan.system);
    if !missing.is_empty() {
        return Err(RunError::Unavailable(missing.join("\n")));
    }
    journal.set_now(Time::ZERO);
    journal.started(
        plan,
        if by_the_clock { BY_THE_CLOCK } else { NAME },
        &[plan.traced.note(plan.system.speech(), by_the_clock)],
    )?;
    let folder = journal.folder().path().canonicalize()?;
    let mut world = match by_the_clock {
        true => Place::by_the_clock(plan.system.nodes(), &journal.folder().id()),
        false => Place::Virtual(Box::new(world(plan, &folder)?)),
    };
    let site = Site {
        layout: layout(plan.system.nodes(), &ports),
        folder: if by_the_clock { folder.clone() } else { tracer::HOME.into() },
        prefix: String::new(),
        seed: plan.seed,
    };
    if plan.system.secured(&site).is_some() {
        return refuse("TLS, whose keys are drawn anew each time", "let the nodes speak plain HTTP there");
    }
    let clock = ClockDomain { name: NAME.into(), ..ClockDomain::default() };
    let recorder = Recorder::create(&journal.folder().file("history"), 0, &clock)?;
    let asked = stop.clone();
    world.stop_when(move || asked.is_set());
    let availability = plan.system.maelstrom_settings().availability;
    let courier = |speech| Courier::new(speech, availability, plan.client.timeout, plan.seed);
    let post = plan.system.speech().map(courier).map(Post::new);
    let ground = Rc::new(RefCell::new(Ground::new(world, post)));
    let played = play(plan, stop, journal, &site, &ground, recorder);
    // How far it came is worth knowing however it ended.
    let kept = doubt::write_down(&ground.borrow().world, plan.system.nodes(), journal);
    played.and(kept)?;
    if by_the_clock { Ok(()) } else { digest::write(journal.folder()) }
}

fn world(plan: &Plan, folder: &Path) -> Result<tracer::World, RunError> {
    let surroundings = &plan.traced;
    let world = tracer::World::new(tracer::Options {
        seed: plan.seed.derive(NAME),
        nodes: plan.system.nodes(),
        folder: folder.to_path_buf(),
        latency: (surroundings.latency.min, surroundings.latency.max),
        sync: (surroundings.sync.min, surroundings.sync.max),
        shuffle: surroundings.shuffle,
        shortest_sleep: SHORTEST_SLEEP,
        power_cuts: plan.faults.iter().any(|injection| injection.fault.action.cuts_power()),
    });
    let mut world = world.map_err(|error| RunError::Unavailable(tracer::way_out(&error)))?;
    if plan.system.speech().is_some() {
        world.start_as_children();
    }
    Ok(world)
}

/// From the start of the servers to the final reads.
fn play(
    plan: &mut Plan,
    stop: &Stop,
    journal: &mut Journal<'_>,
    site: &Site,
    ground: &Rc<RefCell<Ground>>,
    recorder: Recorder,
) -> Result<(), RunError> {
    let folder = journal.folder().path().canonicalize()?;
    let timetable = Timetable::new(&plan.faults, &plan.admin);
    let options = crate::deploy::engine_options(plan, site);
    let (mut course, system) = Course::new(plan);
    let nodes = Nodes::new(system, site, &folder, Rc::clone(ground));
    let scene = RefCell::new(Scene::new(nodes, timetable, journal, stop)?);
    scene.borrow_mut().start_all()?;
    let line = Dialler { ground: Rc::clone(ground), party: Party::Load, endpoints: system.endpoints(site) };
    let programs = client_programs(system, site, &folder);
    let wires = LoadWires { scene: &scene, line, programs, started: BTreeMap::new(), answered: false };
    let engine = Engine::over(wires, options, recorder)?;
    let mut asker = Asker { engine, control: Control::new(), scene: &scene, answered: 0, settling: false };
    let played = course.play(&mut asker);
    let answered = asker.answered;
    let ended = asker.finish();
    let scene = scene.into_inner();
    if let (Some(post), true) = (&ground.borrow().post, played.is_ok()) {
        post.courier.figures(answered).into_iter().try_for_each(|text| scene.journal.note(text))?;
    }
    scene.finish();
    played.and(ended)
}

/// The programs that clients speak to, if they speak to no sockets. They run on a node of their
/// own.
fn client_programs<'s>(system: &'s dyn System, site: &'s Site, folder: &'s Path) -> Option<MakeProgram<'s>> {
    system.client_command(0, NodeId(0), site)?;
    Some(Box::new(move |group, node| Program {
        program: "/bin/sh".into(),
        args: vec!["-c".into(), system.client_command(group, node, site).unwrap_or_default()],
        env: crate::secrets::variables_of(system.client_command(group, node, site).as_slice()),
        dir: std::env::current_dir().unwrap_or_else(|_| "/".into()),
        log: folder.join("clients").join(format!("p{group}-{node}.log")),
    }))
}

/// Every node has an address of its own, and the ports that its system is known by.
fn layout(nodes: usize, ports: &[PortSpec]) -> Layout {
    let port = |(place, spec): (usize, &PortSpec)| (spec.name.clone(), spec.usual.unwrap_or(8000 + place as u16));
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
