//! Tests how long each commit protocol blocks when its coordinator crashes, and that three-phase
//! commit fails under a partition.

use std::time::Duration;

use crate::common::{assert_valid, check_transactions, ms, start_transactions, world};
use base::{NodeId, Seed};
use check::Verdict;
use commit::{Commitment, Settings};
use sim::{Failure, FaultMix, Network, Options, TwoPhaseRun, Violation, World};

/// How long the first node is down.
const DOWN: Duration = Duration::from_secs(5);

fn three_phase(nodes: usize) -> Settings {
    Settings { protocol: Commitment::ThreePhase, ..Settings::new(nodes) }
}

/// Transactions at all nodes, with a reliable network and slow disks.
fn busy(settings: Settings, seed: u64) -> World {
    let mut options = Options { seed: Seed(seed), operation_timeout: ms(500), ..Options::default() };
    options.disk.sync = (ms(1), ms(5));
    let mut world = world(settings, options);
    start_transactions(&mut world, 20, 40, seed);
    world
}

/// The longest time that a transaction was blocked anywhere because a node was dead, in
/// milliseconds.
fn longest_blocked(settings: Settings) -> u64 {
    let longest = |seed| -> Result<u64, Violation> {
        let mut world = busy(settings.clone(), seed);
        world.run_for(ms(500))?;
        world.crash(NodeId(0));
        world.run_for(DOWN)?;
        world.restart(NodeId(0));
        world.run_for(ms(1_000))?;
        let gauges = NodeId::all(settings.nodes).filter_map(|node| world.observe(node)).flat_map(|seen| seen.gauges);
        Ok(gauges.filter(|(name, _)| *name == "longest_blocked_ms").map(|gauge| gauge.1).max().unwrap_or(0))
    };
    (0..5).map(|seed| longest(seed).expect("nothing is broken")).max().unwrap_or(0)
}

#[test]
fn only_two_phase_commit_waits_for_a_dead_coordinator() {
    let settings = Settings::new(4);
    let two = longest_blocked(settings.clone());
    let three = longest_blocked(three_phase(4));
    let replicated = longest_blocked(Settings { coordinators: 3, ..settings });
    println!("blocked at most: 2pc {two} ms, 3pc {three} ms, 3 coordinators {replicated} ms");
    let down = DOWN.as_millis() as u64;
    assert!(two >= down && two < down + 500, "until it comes back: {two} ms");
    assert!(three < 2_000 && replicated < 1_500, "{three} and {replicated} ms");
}

/// One server at a time crashes, and restarts long after the others have decided. None is slow.
#[test]
#[ignore = "slow: cargo xtask test"]
fn three_phase_commit_is_right_if_servers_only_die() {
    for seed in 0..40 {
        let mut world = busy(three_phase(4), seed);
        let faults = FaultMix { crash: (ms(1_500), (ms(1_500), ms(3_000))), most_down: 1, ..FaultMix::none() };
        let trial = TwoPhaseRun { faults, storm: ms(10_000), progress_within: ms(4_000) };
        world.run_two_phase(&trial).unwrap_or_else(|failure| panic!("seed {seed}: {failure}"));
        assert_valid(&check_transactions(&world), format_args!("seed {seed}"));
    }
}

#[test]
fn three_phase_commit_breaks_under_a_partition() {
    let broken = |seed: &u64| {
        let mut world = busy(three_phase(4), *seed);
        let faults = FaultMix { partition: (ms(1_000), (ms(1_000), ms(2_000))), ..FaultMix::none() };
        let failure = world.run_two_phase(&TwoPhaseRun { faults, storm: ms(10_000), progress_within: ms(4_000) });
        matches!(failure, Err(Failure::Unsafe(violation)) if violation.oracle == "agreement")
    };
    let broken = (0..20).filter(broken).count();
    assert!(broken >= 10, "{broken} of 20");
    // Two-phase commit waits instead.
    let mut world = busy(Settings::new(4), 0);
    let faults = FaultMix { partition: (ms(1_000), (ms(1_000), ms(2_000))), ..FaultMix::none() };
    world
        .run_two_phase(&TwoPhaseRun { faults, storm: ms(10_000), progress_within: ms(4_000) })
        .expect("nothing is broken");
    assert_eq!(check_transactions(&world).verdict, Verdict::Valid);
}

/// Every network fault except partitions.
#[test]
fn replicated_coordinators_need_no_good_network() {
    let mut world = busy(Settings { coordinators: 3, ..Settings::new(4) }, 1);
    *world.network_mut() = Network::lossy();
    let trial = TwoPhaseRun { faults: FaultMix::rough(), storm: ms(10_000), progress_within: ms(4_000) };
    world.run_two_phase(&trial).expect("nothing is broken");
    assert_eq!(check_transactions(&world).verdict, Verdict::Valid);
}
