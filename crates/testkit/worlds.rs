//! Helpers that the simulation tests of all protocols share. This is not a module of `testkit`,
//! because it needs `check` and `sim`, whose own tests use `testkit`. A test includes it with
//! `#[path = "../../../../crates/testkit/worlds.rs"]`.

use std::collections::BTreeMap;
use std::ops::Range;

use base::{NodeId, Rng, Seed};
use check::Verdict;
use history::{History, Outcome, Request};
use proto::Target;
use sim::{CrashRetention, Disk, Failure, FaultMix, Network, Options, TwoPhaseRun, World};

pub use testkit::ms;

/// Options with lost and duplicated messages, and crashes that keep any part of unsynced writes.
pub fn lossy(seed: u64) -> Options {
    Options {
        seed: Seed(seed),
        network: Network { remembered: 0.05, ..Network::lossy() },
        disk: Disk { unsynced: CrashRetention::Any, ..Disk::default() },
        codec_share: 0.02,
        operation_timeout: ms(500),
        ..Options::default()
    }
}

/// Reads, writes and compare-and-sets of `keys` keys, sent to all servers.
pub fn load(seed: u64, nodes: usize, keys: u64) -> impl Fn(u64) -> Option<(Request, Target)> {
    move |index| {
        let mut rng = Rng::new(Seed(seed).nth(index));
        let key = rng.below(keys) as u32;
        let request = match rng.below(10) {
            0..=3 => Request::read(key),
            4..=7 => Request::write(key, index + 1),
            _ => Request::cas(key, rng.within(index.saturating_sub(10)..=index), index + 1),
        };
        let node = NodeId(rng.below(nodes as u64) as u16);
        let target = match rng.below(3) {
            0 => Target::Leader,
            1 => Target::Node(node),
            _ => Target::Only(node),
        };
        Some((request, target))
    }
}

/// Checks a world's history for linearizability.
pub fn check_linearizable(world: &World) -> check::Report {
    let history = History::from_operations(world.history());
    check::check(&history, &check::LINEARIZABLE, &check::Options::default())
}

/// Panics unless the checker found the history valid.
#[track_caller]
pub fn assert_valid(report: &check::Report, run: impl std::fmt::Display) {
    assert_eq!(report.verdict, Verdict::Valid, "{run}: {:#?}", report.anomalies);
}

/// Runs ten seconds of faults, and names the oracle or model that finds a violation.
pub fn violation_under(world: &mut World, faults: FaultMix) -> Option<String> {
    match world.run_two_phase(&TwoPhaseRun { faults, storm: ms(10_000), progress_within: ms(1) }) {
        Err(Failure::Unsafe(violation)) => Some(violation.oracle),
        _ => (check_linearizable(world).verdict == Verdict::Invalid).then(|| "linearizable".into()),
    }
}

/// Adds failing, full and slow disks to the usual faults.
pub fn bad_disks() -> FaultMix {
    FaultMix {
        fail_disk: (ms(1_000), (ms(10), ms(500))),
        fill_disk: (ms(2_000), (ms(50), ms(500))),
        slow_disk: (ms(1_000), (ms(50), ms(500))),
        flaky_link: (ms(1_000), (ms(50), ms(500))),
        ..FaultMix::rough()
    }
}

/// Runs six seconds of faults, requires progress, and checks the history. Returns the outcome
/// counts.
pub fn run_under_faults(
    world: &mut World,
    faults: FaultMix,
    seed: u64,
    checker: impl Fn(&World) -> check::Report,
) -> BTreeMap<Outcome, usize> {
    let nodes = world.servers();
    let trial = TwoPhaseRun { faults, storm: ms(6_000), progress_within: ms(4_000) };
    world.run_two_phase(&trial).unwrap_or_else(|failure| panic!("{nodes} nodes, seed {seed}: {failure}"));
    assert_valid(&checker(world), format_args!("{nodes} nodes, seed {seed}"));
    let mut outcomes = BTreeMap::new();
    world.history().iter().for_each(|op| *outcomes.entry(op.completion.outcome).or_default() += 1);
    outcomes
}

/// Runs every seed, and requires most operations to succeed. `SEEDS=20` runs twenty times as many.
pub fn for_seeds(seeds: Range<u64>, run: impl Fn(u64) -> BTreeMap<Outcome, usize>) {
    let mut total = BTreeMap::new();
    for (outcome, count) in
        (seeds.start..seeds.start + (seeds.end - seeds.start) * testkit::seed_factor()).flat_map(run)
    {
        *total.entry(outcome).or_insert(0) += count;
    }
    let ok = total[&Outcome::Ok] as f64 / total.values().sum::<usize>() as f64;
    assert!(ok > 0.5, "many operations happen in spite of faults and rivals: {total:?}");
}

/// Checks that equal seeds give equal runs, and different seeds different ones.
pub fn assert_deterministic(world: impl Fn(Options) -> World) {
    let trace = |seed| {
        let mut world = world(lossy(seed));
        world.drive(5, (ms(0), ms(20)), load(seed, world.servers(), 3));
        world.start_faults(FaultMix::rough());
        world.run_for(ms(3_000)).expect("nothing is broken");
        world.trace_hash()
    };
    assert_eq!(trace(7), trace(7));
    assert_ne!(trace(7), trace(8));
}

/// Checks that the oracle or model in the registry catches each planted bug within the seed limit.
/// `BUG=NAME` searches for only that one.
pub fn assert_all_caught<B: Copy>(
    bugs: impl IntoIterator<Item = B>,
    about: fn(B) -> &'static proto::Bug,
    seeds: impl Fn(B) -> u64,
    catch: impl Fn(B, u64) -> Option<String>,
) {
    let only = std::env::var("BUG").ok();
    let mut wrong = Vec::new();
    for bug in bugs {
        let name = about(bug).name;
        let expected = about(bug).caught_by;
        if only.as_ref().is_some_and(|only| only != name) {
            continue;
        }
        let caught = (0..seeds(bug)).find_map(|seed| Some((seed, catch(bug, seed)?)));
        println!("{name}: {caught:?}");
        if !caught.as_ref().is_some_and(|(_, by)| expected.split(", ").any(|name| name == by)) {
            wrong.push(format!("{name}: {caught:?}, not {expected}"));
        }
    }
    assert_eq!(wrong, [""; 0]);
}
