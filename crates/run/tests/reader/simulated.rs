//! Tests of the simulated backend that need a real protocol.

use std::sync::Arc;
use std::time::Duration;

use base::NodeId;
use fault::{
    FaultAction, FaultContext, FaultEffect, FaultKind, FaultSpec, FaultTarget, Injection, MachineRule, Requirement,
};
use history::Request;
use local_backend::simulated::SimulatedBackend;
use proto::Target;
use runner::{PlanSource, RunPlan};
use sim::World;

use super::read;

fn world(plan: &RunPlan) -> Result<World, sut::RunError> {
    let document = plan.settings.document();
    local_backend::simulated::world(&SimulatedBackend::from_plan(&document.root().section("simulated")), plan)
}

fn plan(set: &[(&str, &str)]) -> RunPlan {
    let text = "[system]\nkind = 'raft-kv'\n[workload]\nkind = 'register'\n[load]\nrate = '10/s'\n[faults]\n";
    let set: Vec<(String, String)> = set.iter().map(|(key, value)| (key.to_string(), value.to_string())).collect();
    read(&PlanSource { name: "my.toml", text, set: &set, seed: Some(1) }).unwrap_or_else(|error| panic!("{error}"))
}

fn refused(plan: &RunPlan) -> String {
    world(plan).map(drop).expect_err("it has no meaning here").to_string()
}

#[derive(Debug)]
struct Quake;

impl std::fmt::Display for Quake {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("quake")
    }
}

impl FaultEffect for Quake {
    fn actions(&self, _context: &mut FaultContext<'_>) -> Vec<FaultAction> {
        Vec::new()
    }
}

static QUAKE: FaultKind = FaultKind {
    name: "quake",
    about: "",
    effect: "",
    reveals: "",
    evidence: "",
    phrase: None,
    impact: fault::FaultImpact::Other,
    needs: &[Requirement::Root],
    options: &[],
    read: |_| Some(Arc::new(Quake)),
    draw: |_, _| Some(Arc::new(Quake)),
};

#[test]
fn what_has_no_meaning_here_is_refused_by_name() {
    let mut quaking = plan(&[]);
    assert!(world(&quaking).is_ok());
    let spec = FaultSpec::new(&QUAKE, Arc::new(Quake), FaultTarget::All);
    let at = Duration::ZERO;
    let lasts = Duration::from_secs(1);
    quaking.schedule.faults.push(Injection { id: 1, at, lasts, spec, seed: base::Seed(1) });
    assert!(refused(&quaking).contains("cannot do `quake`"), "{}", refused(&quaking));
    assert!(refused(&plan(&[("check.stop", "first-violation")])).contains("`check.stop`"));
    assert!(refused(&plan(&[("system.kind", "etcd")])).contains("`etcd`"));
}

#[test]
fn a_killed_server_stays_down_when_its_disk_has_room_again() {
    let mut world = world(&plan(&[])).unwrap_or_else(|refused| panic!("{refused}"));
    let node = NodeId(0);
    let full = MachineRule { full: true, ..MachineRule::CLEAR };
    let change = |world: &mut World, rule| world.inject(&FaultAction::Machine { node, rule });
    for killed in [false, true] {
        change(&mut world, full);
        let stopped = world.run_until(Duration::from_secs(60), |world| world.halted(node).is_some());
        assert!(stopped.is_ok() && !world.is_up(node), "it needs its disk");
        if killed {
            world.inject(&FaultAction::Kill(node));
        }
        change(&mut world, MachineRule::CLEAR);
        assert_eq!(world.is_up(node), !killed);
    }
    world.inject(&FaultAction::Start(node));
    assert!(world.is_up(node));
}

#[test]
fn a_volatile_disk_syncs_late() {
    let plan = plan(&[("system.disk", "volatile:50ms"), ("simulated.latency", "1ms")]);
    let mut world = world(&plan).unwrap_or_else(|refused| panic!("{refused}"));
    let client = world.add_client();
    world.run_until(Duration::from_secs(5), |world| world.leader().is_some()).expect("correct");
    world.invoke(client, Request::write(0, 1), Target::Leader);
    let sent = world.now();
    world.run_until(Duration::from_secs(5), |world| !world.is_waiting(client)).expect("correct");
    assert!(world.now().since(sent) > Duration::from_millis(50));
}
