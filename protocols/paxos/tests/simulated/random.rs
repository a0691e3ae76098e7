//! Runs Paxos under random faults with many seeds. No invariant may break, and progress must resume
//! after the faults end.

use std::collections::BTreeMap;

use crate::common::{
    assert_deterministic, bad_disks, check_linearizable, for_seeds, load, lossy, ms, run_under_faults, settings, world,
};
use history::Outcome;
use paxos::Settings;
use sim::FaultMix;

/// Runs one seed, and returns the outcome counts.
fn run(seed: u64, settings: Settings) -> BTreeMap<Outcome, usize> {
    let nodes = settings.nodes;
    let mut world = world(settings, lossy(seed));
    world.drive(5, (ms(0), ms(20)), load(seed, nodes, 3));
    // A third of the runs also wipe disks, and another third fail writes.
    let faults = match seed % 3 {
        0 => FaultMix::rough(),
        1 => FaultMix {
            wipe: (ms(1_000), (ms(10), ms(500))),
            rot: (ms(1_500), (ms(50), ms(500))),
            replay: (ms(300), (ms(0), ms(0))),
            ..FaultMix::rough()
        },
        _ => bad_disks(),
    };
    run_under_faults(&mut world, faults, seed, check_linearizable)
}

#[test]
fn three_servers_keep_their_promises_under_faults() {
    for_seeds(0..200, |seed| run(seed, settings(3)));
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn five_servers_with_flexible_quorums_keep_their_promises_under_faults() {
    for_seeds(1000..1100, |seed| run(seed, Settings { prepare_quorum: 4, accept_quorum: 2, ..settings(5) }));
    for_seeds(1100..1200, |seed| run(seed, Settings { prepare_quorum: 2, accept_quorum: 4, ..settings(5) }));
}

#[test]
fn one_server_keeps_its_promises_under_faults() {
    for_seeds(2000..2030, |seed| run(seed, settings(1)));
}

#[test]
fn the_same_seed_gives_the_same_bytes() {
    assert_deterministic(|options| world(settings(3), options));
}
