//! Runs the commit protocols under random faults with many seeds. No invariant may break, and
//! progress must resume after the faults end.

use std::collections::BTreeMap;

use crate::common::{
    assert_deterministic, bad_disks, check_linearizable, check_transactions, for_seeds, load, lossy, ms,
    run_under_faults, settings, start_transactions, world,
};
use base::NodeId;
use commit::Settings;
use history::Outcome;
use sim::{FaultMix, World};

/// The gauge of a server that is up.
fn gauge(world: &World, node: NodeId, name: &str) -> u64 {
    let seen = world.observe(node).expect("it is up");
    seen.gauges.iter().find(|(gauge, _)| *gauge == name).map(|gauge| gauge.1).expect("there is such a gauge")
}

/// Runs one seed, and returns the outcome counts.
fn run(seed: u64, settings: Settings) -> BTreeMap<Outcome, usize> {
    let nodes = settings.nodes;
    let mut world = world(settings, lossy(seed));
    let transactions = seed.is_multiple_of(3);
    if transactions {
        start_transactions(&mut world, 8, 3, seed)
    } else {
        world.drive(5, (ms(0), ms(20)), load(seed, nodes, 3))
    }
    let faults = match seed % 2 {
        0 => FaultMix { replay: (ms(300), (ms(0), ms(0))), ..FaultMix::rough() },
        _ => bad_disks(),
    };
    let outcomes = if transactions {
        run_under_faults(&mut world, faults, seed, check_transactions)
    } else {
        run_under_faults(&mut world, faults, seed, check_linearizable)
    };
    // No lock is held for ever.
    world.stop_load();
    world.run_for(ms(3_000)).expect("nothing is broken");
    for node in NodeId::all(nodes) {
        let left = ["in_doubt", "locked_keys"].map(|name| gauge(&world, node, name));
        assert_eq!(left, [0, 0], "{nodes} nodes, seed {seed}: {node} keeps locks");
    }
    outcomes
}

#[test]
fn two_phase_commit_keeps_its_promises_under_faults() {
    for_seeds(0..100, |seed| run(seed, settings(3)));
    for_seeds(100..150, |seed| run(seed, Settings { copies: 3, ..settings(4) }));
    for_seeds(150..180, |seed| run(seed, Settings { copies: 1, ..settings(4) }));
}

#[test]
fn replicated_coordinators_keep_their_promises_under_faults() {
    for_seeds(1000..1100, |seed| run(seed, Settings { coordinators: 3, ..settings(3) }));
    for_seeds(1100..1150, |seed| {
        run(seed, Settings { coordinators: 3, copies: 3, silence: ms(60), repeat: ms(20), ..settings(5) })
    });
}

#[test]
fn the_same_seed_gives_the_same_bytes() {
    assert_deterministic(|options| world(settings(3), options));
}
