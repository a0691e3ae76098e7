//! A run in the simulated world: the same plan, workload, client actors, fault schedule, history
//! and judgement as a real run, in virtual time. One seed gives the same history, byte for byte.

use std::collections::BTreeMap;
use std::time::Duration;

use base::units::show_duration;
use base::{NodeId, Time};
use fault::Need;
use history::{ClockDomain, Recorder};
use load::TICK;
use plan::{DurationRange, Table};
use sim::{Disk, Network, Unsynced, World};

use self::nodes::Nodes;
use self::stages::{Process, Scene, Window};
use crate::course::Course;
use crate::error::RunError;
use crate::journal::Journal;
use crate::plan::Plan;
use crate::reach::Reach;
use crate::stop::Stop;
use crate::timetable::{LOOK, Timetable};
use crate::world::{Stages as _, World as _};

mod nodes;
mod stages;

/// The name of this testbed.
pub const NAME: &str = "simulated";

/// What faults may demand here.
const CAN: &[Need] = &[Need::ProcessControl, Need::LinkRules, Need::Clock, Need::Disk];

/// How the world behaves where no fault says otherwise: the section `[simulated]`.
#[derive(Clone, Debug, PartialEq)]
pub struct Surroundings {
    /// How long a message takes.
    pub latency: DurationRange,
    /// The share of messages that are lost.
    pub loss: f64,
    /// How long a sync takes.
    pub sync: DurationRange,
}

impl Default for Surroundings {
    /// A data centre: messages of 50 to 500 us, none lost, syncs of 0.2 to 2 ms.
    fn default() -> Self {
        let us = |min, max| DurationRange { min: Duration::from_micros(min), max: Duration::from_micros(max) };
        Surroundings { latency: us(50, 500), loss: 0.0, sync: us(200, 2_000) }
    }
}

impl Surroundings {
    /// Reads the section. What is wrong is reported to the table.
    pub fn from_plan(table: &Table<'_>) -> Surroundings {
        let Surroundings { latency, loss, sync } = Surroundings::default();
        Surroundings {
            latency: table.or("latency", latency),
            loss: table.or("loss", plan::Share(loss)).0,
            sync: table.or("sync", sync),
        }
    }

    /// Messages on a link keep their order, as on a connection; a crash loses power, and any of the
    /// writes that were not synced.
    fn options(&self, plan: &Plan) -> sim::Options {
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
fn world(plan: &Plan) -> Result<World, RunError> {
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
    match plan.system.world(plan.simulated.options(plan)) {
        Some(world) => Ok(world),
        None => refuse(format!("`{}`: only our own protocols are actors", plan.system.name()), "choose `loopback`"),
    }
}

/// How long servers may take to be ready.
const START_LIMIT: Duration = Duration::from_secs(20);

/// Carries a plan out, from the boot of its servers to the final reads.
///
/// # Errors
/// What has no meaning in the simulated world; if the servers do not come up; if the run folder
/// cannot be written.
pub fn carry_out(plan: &mut Plan, stop: &Stop, journal: &mut Journal<'_>) -> Result<(), RunError> {
    let left_out = Reach::Simulated.limit(plan)?;
    let mut world = world(plan)?;
    journal.set_now(Time::ZERO);
    journal.started(plan, NAME, &[plan.simulated.note()])?;
    journal.left_out(left_out)?;
    world.watch_completions();
    let clock = ClockDomain { name: NAME.into(), ..ClockDomain::default() };
    let recorder = Recorder::create(&journal.folder().file("history"), 0, &clock)?;
    let processes = (0..plan.client.processes).map(|_| Process { client: world.add_client(), turn: 0 }).collect();
    let mut scene = Scene {
        nodes: Nodes::new(world, plan.system.nodes()),
        timetable: Timetable::new(&plan.faults, &plan.admin),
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
    Course::new(plan).0.play(&mut scene)?;
    let Scene { nodes, journal, recorder, .. } = scene;
    journal.metrics.problems = nodes.problems();
    journal.metrics.oracles = Some(nodes.world.violation().map(ToString::to_string).unwrap_or_default());
    journal.set_now(nodes.now());
    recorder.finish().map(drop).map_err(|error| RunError::Unavailable(format!("records were lost: {error}")))
}

/// As a real run does: every server must say that it can be asked.
fn wait_ready(scene: &mut Scene<'_, '_>) -> Result<(), RunError> {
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
        scene.idle(LOOK)?;
    }
    let now = scene.nodes.now();
    scene.journal.set_now(now);
    scene.journal.tell(crate::Event::Ready { seconds: now.seconds() })
}

fn told(range: DurationRange) -> String {
    format!("{} to {}", show_duration(range.min), show_duration(range.max))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use fault::{Action, Change, Context, Fault, Injection, Kind, MachineRule, Selector};
    use history::Request;
    use proto::Target;

    use super::*;
    use crate::plan::{Source, read};

    fn plan(set: &[(&str, &str)]) -> Plan {
        let text = "[system]\nkind = 'raft-kv'\n[workload]\nkind = 'register'\n[load]\nrate = '10/s'\n[faults]\n";
        let set: Vec<(String, String)> = set.iter().map(|(key, value)| (key.to_string(), value.to_string())).collect();
        read(&Source { name: "my.toml", text, set: &set, seed: Some(1) }).unwrap_or_else(|wrong| panic!("{wrong}"))
    }

    fn refused(plan: &Plan) -> String {
        world(plan).map(drop).expect_err("it has no meaning here").to_string()
    }

    #[derive(Debug)]
    struct Quake;

    impl std::fmt::Display for Quake {
        fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            f.write_str("quake")
        }
    }

    impl Action for Quake {
        fn changes(&self, _context: &mut Context<'_>) -> Vec<Change> {
            Vec::new()
        }
    }

    static QUAKE: Kind = Kind {
        name: "quake",
        about: "",
        effect: "",
        reveals: "",
        evidence: "",
        needs: &[Need::Root],
        options: &[],
        read: |_| Some(Arc::new(Quake)),
        draw: |_, _| Some(Arc::new(Quake)),
    };

    #[test]
    fn what_has_no_meaning_here_is_refused_by_name() {
        let mut quaking = plan(&[]);
        assert!(world(&quaking).is_ok());
        let fault = Fault { kind: &QUAKE, action: Arc::new(Quake), target: Selector::All };
        let (at, lasts) = (Duration::ZERO, Duration::from_secs(1));
        quaking.faults.push(Injection { id: 1, at, lasts, fault, seed: base::Seed(1) });
        assert!(refused(&quaking).contains("cannot do `quake`"), "{}", refused(&quaking));
        assert!(refused(&plan(&[("check.stop", "first-violation")])).contains("`check.stop`"));
        assert!(refused(&plan(&[("system.kind", "etcd")])).contains("`etcd`"));
    }

    #[test]
    fn a_killed_server_stays_down_when_its_disk_has_room_again() {
        let mut world = world(&plan(&[])).unwrap_or_else(|refused| panic!("{refused}"));
        let (node, full) = (NodeId(0), MachineRule { full: true, ..MachineRule::CLEAR });
        let change = |world: &mut World, rule| world.apply(&Change::Machine { node, rule });
        for killed in [false, true] {
            change(&mut world, full);
            let stopped = world.run_until(Duration::from_secs(60), |world| world.halted(node).is_some());
            assert!(stopped.is_ok() && !world.is_up(node), "it needs its disk");
            if killed {
                world.apply(&Change::Kill(node));
            }
            change(&mut world, MachineRule::CLEAR);
            assert_eq!(world.is_up(node), !killed);
        }
        world.apply(&Change::Start(node));
        assert!(world.is_up(node));
    }

    #[test]
    fn a_volatile_disk_syncs_late() {
        let plan = plan(&[("system.disk", "volatile:50ms"), ("simulated.latency", "1ms")]);
        let mut world = world(&plan).unwrap_or_else(|refused| panic!("{refused}"));
        let client = world.add_client();
        world.run_until(Duration::from_secs(5), |world| world.leader().is_some()).expect("correct");
        world.invoke(client, Request::write(0, 1), Target::Leader);
        let asked = world.now();
        world.run_until(Duration::from_secs(5), |world| !world.is_waiting(client)).expect("correct");
        assert!(world.now().since(asked) > Duration::from_millis(50));
    }
}
