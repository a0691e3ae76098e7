//! Runs the lock service under random faults and paused holders with many seeds. No invariant may
//! break, and progress must resume afterwards. It also finds the planted server bugs; those that
//! only clients can see are covered by the seed-search tests of `run`.

use std::collections::BTreeMap;

use base::{Rng, Seed};
use history::{Answer, Datum, Function, Invocation, Outcome};
use locks::{ALL_MARKS, Locks, PlantedBug, Settings};
use proto::Target;
use sim::{Failure, FaultMix, Network, OperationGenerator, Options, TwoPhaseRun, World};
use testkit::ms;

/// Processes that acquire exclusive or shared locks, use the guarded files, and release them.
struct Processes {
    seed: u64,
    /// By process, the lock that it holds, its token, whether it shares it, and how often it will
    /// still use it.
    held: BTreeMap<u32, (u32, i64, bool, u32)>,
    /// How often a process continued under a new id.
    lives: BTreeMap<u32, u32>,
}

impl Processes {
    fn name(&self, process: u32) -> Datum {
        Datum::Text(format!("{process}.{}", self.lives.get(&process).copied().unwrap_or(0)).into())
    }
}

impl OperationGenerator for Processes {
    fn next(&mut self, index: u64, client: u32) -> Invocation {
        let name = self.name(client);
        let mut rng = Rng::new(Seed(self.seed).nth(index));
        let ask = |function, key, value: Datum| Invocation::new("guarded-file", function, key, value);
        match self.held.get_mut(&client) {
            Some((lock, _, _, 0)) => ask(Function::Release, *lock, name),
            Some((lock, token, shared, uses)) => {
                *uses -= 1;
                if *shared || rng.chance(0.5) {
                    return ask(Function::Read, *lock, (*token).into());
                }
                ask(Function::Write, *lock, [(*token).into(), (index as i64).into()].into())
            }
            None if rng.chance(0.2) => ask(Function::Read, rng.below(2) as u32, Datum::Nil),
            None if rng.chance(0.3) => ask(Function::Acquire, rng.below(2) as u32, [name, "shared".into()].into()),
            None => ask(Function::Acquire, rng.below(2) as u32, name),
        }
    }

    fn on_complete(&mut self, client: u32, asked: &Invocation, answer: &Answer) {
        match (asked.request.function, answer.completion.outcome) {
            (_, Outcome::Info) => {
                self.held.remove(&client);
                *self.lives.entry(client).or_default() += 1;
            }
            (Function::Acquire, Outcome::Ok) => {
                let token = answer.value().integer().expect("a token");
                self.held.insert(client, (asked.request.key, token, !asked.value().items().is_empty(), 4));
            }
            (Function::Read, _) | (Function::Write, Outcome::Ok) => {}
            _ => _ = self.held.remove(&client),
        }
    }
}

/// Leases that end within the time that an operation may take.
fn settings(seed: u64, bug: Option<PlantedBug>) -> Settings {
    let mut raft = raft::Settings { election_timeout: ms(100)..=ms(200), ..raft::Settings::new(3) };
    if seed.is_multiple_of(2) {
        raft.snapshot_entries = 20;
        raft.snapshot_keep = 5;
    }
    let (lease, stall, stalls) = if seed.is_multiple_of(3) { (ms(400), ms(50), 0.0) } else { (ms(100), ms(250), 0.05) };
    let grace = ms(300);
    let lock_delay = ms(50 * (seed % 3));
    let wait = ms(150);
    Settings { raft, lease, grace, lock_delay, wait, stalls, stall, bug, ..Settings::new(3) }
}

/// What a trial found, how operations ended, and which rare paths were taken.
fn trial(seed: u64, bug: Option<PlantedBug>, faults: FaultMix) -> (Option<Failure>, BTreeMap<Outcome, usize>, u64) {
    let options = Options {
        seed: Seed(seed),
        network: Network::lossy(),
        codec_share: 0.02,
        operation_timeout: ms(500),
        ..Options::default()
    };
    let mut world = World::new(Locks::new(settings(seed, bug)), 3, options);
    let (held, lives) = Default::default();
    world.drive_generator(6, (ms(0), ms(20)), Box::new(Processes { seed, held, lives }), |_| Target::Leader);
    let failure = world.run_two_phase(&TwoPhaseRun { faults, storm: ms(5_000), progress_within: ms(8_000) }).err();
    let mut outcomes = BTreeMap::new();
    world.history().iter().for_each(|op| *outcomes.entry(op.completion.outcome).or_default() += 1);
    (failure, outcomes, world.marks())
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn holders_keep_what_they_are_promised_under_faults() {
    let mut total = BTreeMap::new();
    let mut marks = 0;
    for seed in 0..100 * testkit::seed_factor() {
        let (failure, outcomes, taken) = trial(seed, None, FaultMix::rough());
        if let Some(failure) = failure {
            panic!("seed {seed}: {failure}");
        }
        outcomes.into_iter().for_each(|(outcome, count)| *total.entry(outcome).or_insert(0) += count);
        marks |= taken;
    }
    let ok = total[&Outcome::Ok] as f64 / total.values().sum::<usize>() as f64;
    assert!(ok > 0.4, "many operations happen in spite of faults and rivals: {total:?}");
    let own = ALL_MARKS.iter().enumerate().skip(raft::MARKS.len());
    let missed: Vec<_> = own.filter(|(mark, _)| marks & 1 << mark == 0).collect();
    assert!(missed.is_empty(), "no run takes {missed:?}");
}

#[test]
fn the_bugs_of_the_servers_are_caught_by_what_the_registry_says() {
    for bug in [PlantedBug::DeadWaiter, PlantedBug::LaggingClock] {
        let faults = || FaultMix { drift: (ms(300), (ms(200), ms(1_000))), ..FaultMix::none() };
        let unsafe_by = |seed| match trial(seed, Some(bug), faults()).0 {
            Some(Failure::Unsafe(violation)) => Some((seed, violation.oracle)),
            _ => None,
        };
        let Some((seed, by)) = (0..200).find_map(unsafe_by) else { panic!("{}: not caught", bug.about().name) };
        assert!(bug.about().caught_by.split(", ").any(|name| name == by), "{}: {by}, seed {seed}", bug.about().name);
    }
}
