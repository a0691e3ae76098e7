//! Counts the simulated runs in which the guarantees of a protocol hold although one of four
//! servers is Byzantine.

use std::collections::BTreeMap;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use base::{ByzantineModes, NodeId, Rng, Seed};
use history::Request;
use proto::Target;
use sim::explore::{Case, Finding, HistoryVerdict, Level, Scope, SearchSubject};
use sim::{Failure, FaultMix, Network, Options, TwoPhaseRun, World};

use crate::ReferenceProtocol;

/// 3f + 1 for f = 1: the smallest cluster that can tolerate a Byzantine node.
pub const NODES: usize = 4;
const CLIENTS: usize = 5;
const KEYS: u64 = 3;
/// The load runs under the fault for `FAULT_DURATION`. Then every client must get a response within
/// `PROGRESS_TIMEOUT`, though the node stays Byzantine.
const FAULT_DURATION: Duration = Duration::from_secs(5);
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(8);

/// The results of one protocol under one behaviour.
#[derive(Default)]
pub struct ByzantineTally {
    /// How many seeds ran.
    pub runs: u64,
    /// In how many runs every guarantee held.
    pub holds: u64,
    /// For each oracle or model that was violated: how often, and the first message.
    pub broken: BTreeMap<String, (u64, String)>,
}

impl ByzantineTally {
    /// Runs the protocol once for each seed, with one node that misbehaves in these ways.
    pub fn measure(
        info: &ReferenceProtocol,
        modes: ByzantineModes,
        parameters: &[(String, String)],
        seeds: Range<u64>,
    ) -> Result<ByzantineTally, String> {
        let mut tally = ByzantineTally { runs: seeds.end - seeds.start, ..ByzantineTally::default() };
        for seed in seeds {
            match run_seed(info, modes, seed, parameters)? {
                None => tally.holds += 1,
                Some(Finding { by, sentence }) => tally.broken.entry(by).or_insert((0, sentence)).0 += 1,
            }
        }
        Ok(tally)
    }
}

/// Runs one seed, and returns the violation if there is one.
fn run_seed(
    info: &ReferenceProtocol,
    modes: ByzantineModes,
    seed: u64,
    parameters: &[(String, String)],
) -> Result<Option<Finding>, String> {
    let mut scope = Scope { nodes: vec![NODES], level: Level::Clock, ..Scope::default() };
    scope.parameters.extend(parameters.iter().cloned());
    let parameters = scope.parameters.clone();
    let case = Case { parameters, ..Case::draw(seed, &scope, info) };
    let options = Options { seed: Seed(seed), network: Network::reliable(), ..Options::default() };
    let mut world = info.world(&case, options)?;
    world.drive(CLIENTS, (Duration::ZERO, Duration::from_millis(20)), load(seed));
    let outcome = catch_unwind(AssertUnwindSafe(|| inject(&mut world, modes, seed)));
    let finding = match outcome {
        Ok(Ok(())) => match info.judge_patiently(&world.history()) {
            HistoryVerdict::Broken(finding) => Some(finding),
            HistoryVerdict::Holds => None,
            HistoryVerdict::Undecided => {
                Some(Finding { by: "undecided".into(), sentence: "the checker could not decide".into() })
            }
        },
        Ok(Err(Failure::Unsafe(violation))) => Some(Finding { by: violation.oracle, sentence: violation.sentence }),
        Ok(Err(stuck)) => Some(Finding { by: "progress".into(), sentence: stuck.to_string() }),
        Err(_) => Some(Finding { by: "panic".into(), sentence: "an honest server panicked".into() }),
    };
    Ok(finding)
}

fn inject(world: &mut World, modes: ByzantineModes, seed: u64) -> Result<(), Failure> {
    world.run_for(Duration::from_secs(1))?;
    world.set_byzantine(NodeId((seed % NODES as u64) as u16), modes);
    world.run_two_phase(&TwoPhaseRun {
        faults: FaultMix::none(),
        storm: FAULT_DURATION,
        progress_within: PROGRESS_TIMEOUT,
    })
}

fn load(seed: u64) -> impl Fn(u64) -> Option<(Request, Target)> {
    move |index| {
        let mut rng = Rng::new(Seed(seed).nth(index));
        let key = rng.below(KEYS) as u32;
        let request = if rng.chance(0.5) { Request::read(key) } else { Request::write(key, index + 1) };
        Some((request, Target::Leader))
    }
}
