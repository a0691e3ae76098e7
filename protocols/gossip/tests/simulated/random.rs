//! Runs gossip under random faults with many seeds. No invariant may break, and afterwards all
//! members must agree and have every acknowledged update.

use std::collections::BTreeSet;

use crate::common::{added, assert_deterministic, bad_disks, lossy, member, ms, read, start_clients, world};
use base::NodeId;
use gossip::{MARKS, Settings, Spread};
use history::Outcome;
use sim::{FaultMix, Network, TwoPhaseRun};

fn settings(seed: u64, nodes: usize) -> Settings {
    let spread = Spread::ALL[(seed % 3) as usize].1;
    let checkpoint = [3, 50][(seed % 2) as usize];
    let lifeguard = !seed.is_multiple_of(4);
    Settings { spread, checkpoint, lifeguard, interest: 0.5, ..Settings::new(nodes) }
}

/// One trial; returns the rare paths that it took.
fn run(seed: u64, nodes: usize) -> u64 {
    let mut world = world(settings(seed, nodes), lossy(seed));
    start_clients(&mut world, 6, seed);
    let faults = match seed % 2 {
        0 => FaultMix { replay: (ms(300), (ms(0), ms(0))), ..FaultMix::rough() },
        _ => bad_disks(),
    };
    let trial = TwoPhaseRun { faults, storm: ms(6_000), progress_within: ms(4_000) };
    world.run_two_phase(&trial).unwrap_or_else(|failure| panic!("{nodes} nodes, seed {seed}: {failure}"));
    *world.network_mut() = Network::reliable();
    world.stop_load();
    world.run_until(ms(1_000), |world| world.pending_operations() == 0).expect("nothing is broken");
    world.check_at_rest().unwrap_or_else(|violation| panic!("{nodes} nodes, seed {seed}: {violation}"));
    let exchanges = world.exchanges();
    let [sure, perhaps] = [Outcome::Ok, Outcome::Info].map(|outcome| added(&exchanges, "counter", outcome).len());
    let elements: BTreeSet<i64> = added(&exchanges, "set", Outcome::Ok).into_iter().collect();
    assert!(sure > 20 && elements.len() > 20, "{nodes} nodes, seed {seed}: much is done in spite of faults");
    for node in NodeId::all(nodes) {
        assert_eq!(member(&world, node).view().members(), nodes, "{nodes} nodes, seed {seed}");
        let count = read(&mut world, node, "counter").integer().expect("a number") as usize;
        assert!((sure..=sure + perhaps).contains(&count), "seed {seed}: {count} of {sure} and perhaps {perhaps}");
        let seen: BTreeSet<i64> =
            read(&mut world, node, "set").items().iter().filter_map(|one| one.integer()).collect();
        assert!(elements.is_subset(&seen), "seed {seed}: {node} lacks {:?}", elements.difference(&seen));
    }
    world.marks()
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn members_agree_after_faults_and_have_all_that_was_acknowledged() {
    let marks = (0..150 * testkit::seed_factor())
        .fold(0, |marks, seed| marks | run(seed, [1, 2, 3, 4, 5, 5, 5][(seed % 7) as usize]));
    let missed: Vec<_> = MARKS.iter().enumerate().filter(|(mark, _)| marks & 1 << mark == 0).collect();
    assert!(missed.is_empty(), "no run takes {missed:?}");
}

#[test]
fn the_same_seed_gives_the_same_bytes() {
    assert_deterministic(|options| world(settings(1, 3), options));
}
