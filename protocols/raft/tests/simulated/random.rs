//! Runs Raft under random faults with many seeds. No invariant may break, and progress must resume
//! after the faults end.

use std::collections::BTreeMap;

use crate::common::{
    actions, assert_valid, check_linearizable, for_seeds, load, lossy, ms, run_under_faults, settings, world,
};
use base::NodeId;
use history::{Outcome, Request};
use proto::Target;
use raft::Settings;
use sim::{Clock, FaultMix};

/// Runs one seed, and returns the outcome counts.
fn run(seed: u64, nodes: usize) -> BTreeMap<Outcome, usize> {
    let mut world = world(settings(nodes, None), lossy(seed));
    world.drive(5, (ms(0), ms(20)), load(seed, nodes));
    run_under_faults(&mut world, FaultMix::rough(), seed, check_linearizable)
}

/// Runs membership changes, transfers and frequent snapshots under faults. Returns how many admin
/// operations ended `ok`.
fn run_with_operator(seed: u64, settings: Settings) -> usize {
    let nodes = settings.nodes;
    let mut world = world(settings, lossy(seed));
    world.drive(5, (ms(0), ms(20)), load(seed, nodes));
    world.add_admin_client((ms(50), ms(400)), actions(seed, nodes, 1_000));
    world.start_faults(FaultMix::rough());
    world.run_for(ms(6_000)).unwrap_or_else(|violation| panic!("seed {seed}: {violation}"));
    world.stop_faults();
    // The current members must serve a write. Removed servers do not answer, so the client tries
    // several.
    world.run_for(ms(1_000)).unwrap_or_else(|violation| panic!("seed {seed}: {violation}"));
    world.stop_load();
    let client = world.add_client();
    let calm = world.now();
    let mut done = false;
    while !done && world.now().since(calm) < ms(4_000) {
        let token = world.invoke(client, Request::write(0, 1 << 40 | world.now().0), Target::Leader);
        world.run_until(ms(1_000), |world| !world.is_waiting(client)).expect("nothing is broken");
        done = token.and_then(|token| world.operation(token)).is_some_and(|op| op.completion.outcome == Outcome::Ok);
    }
    assert!(done, "seed {seed}: no write in the calm");
    assert_valid(&check_linearizable(&world), format_args!("seed {seed}"));
    world.admin_history().iter().filter(|action| action.completion.outcome == Outcome::Ok).count()
}

/// `SEEDS` multiplies the number of seeds.
fn for_seeds_with_operator(settings: &Settings, seeds: std::ops::Range<u64>) {
    let count = (seeds.end - seeds.start) * testkit::seed_factor();
    let ok: usize = (seeds.start..seeds.start + count).map(|seed| run_with_operator(seed, settings.clone())).sum();
    assert!(ok as u64 > count, "more than one action a run comes to something: {ok} in {count} runs");
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn members_come_and_go_and_snapshots_are_sent_under_faults() {
    let small = Settings { snapshot_entries: 10, snapshot_keep: 3, chunk_bytes: 64, ..settings(5, None) };
    for_seeds_with_operator(&small, 3000..3100);
    for_seeds_with_operator(&Settings { members: Some(3), snapshot_keep: 0, ..small }, 3100..3200);
    for_seeds_with_operator(&Settings { snapshot_entries: 3, ..settings(4, None) }, 3200..3250);
}

#[test]
fn leases_are_kept_while_clocks_differ_no_more_than_they_may() {
    let leases = Settings { lease_drift: Some(0.2), snapshot_entries: 50, ..settings(3, None) };
    for seed in 4000..4060 {
        let mut world = world(leases.clone(), lossy(seed));
        world.drive(8, (ms(0), ms(10)), load(seed, 3));
        world.add_admin_client((ms(100), ms(500)), actions(seed, 3, 100));
        for (node, drift_ppm) in [(0, 90_000), (1, -90_000), (2, 0)] {
            world.set_clock(NodeId(node), Clock { drift_ppm, ..Clock::default() });
        }
        world.start_faults(FaultMix::rough());
        world.run_for(ms(6_000)).unwrap_or_else(|violation| panic!("seed {seed}: {violation}"));
        assert_valid(&check_linearizable(&world), format_args!("seed {seed}"));
    }
}

#[test]
fn three_nodes_keep_their_promises_under_faults() {
    for_seeds(0..300, |seed| run(seed, 3));
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn five_nodes_keep_their_promises_under_faults() {
    for_seeds(1000..1200, |seed| run(seed, 5));
}

#[test]
fn one_node_keeps_its_promises_under_faults() {
    for_seeds(2000..2030, |seed| run(seed, 1));
}
