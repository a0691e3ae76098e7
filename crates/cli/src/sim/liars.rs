//! What becomes of each protocol when one of four servers lies: lie by lie, as a table and as a
//! page.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use ::sim::explore::{Case, Finding, Judgement, Level, Scope, Specimen};
use ::sim::{Failure, FaultMix, Network, Options, Trial, World};
use base::{Lie, Lies, NodeId, Rng, Seed, trouble};
use history::{Function, Request};
use proto::Target;
use system::specimen::{SPECIMENS, SpecimenInfo};

use crate::arguments::SimOptions;
use crate::exit::Exit;

use super::{Done, known};

/// Of so many one lies: the fewest among which one may, for whoever can bear it.
const NODES: usize = 4;
const RUNS: u64 = 20;
const CLIENTS: usize = 5;
const KEYS: u64 = 3;
/// How long the liar lies, and how long after it (it goes on) every client may wait for an answer.
const STORM: Duration = Duration::from_secs(5);
const PATIENCE: Duration = Duration::from_secs(8);

/// What came of the runs of one protocol under one lie.
#[derive(Default)]
struct Tally {
    runs: u64,
    holds: u64,
    /// Who says that it does not, how often, and the first sentence.
    broken: BTreeMap<String, (u64, String)>,
    /// Lies on which somebody acted.
    believed: u64,
}

/// Tries every lie on every protocol that serves registers, or on the one that is named.
pub fn liars(options: &SimOptions) -> Done {
    let chosen = options.specimen.as_deref().and_then(known);
    let is_chosen = move |info: &&SpecimenInfo| chosen.is_none_or(|chosen| chosen.name == info.name);
    // What is held against linearizability must promise it.
    let is_asked = |info: &&SpecimenInfo| {
        info.promise.is_none() && Function::OF_REGISTERS[..2].iter().all(|it| info.functions.contains(it))
    };
    let specimens = || SPECIMENS.iter().filter(is_chosen).filter(is_asked);
    if let (Some(chosen), None) = (chosen, specimens().next()) {
        return Err((
            Exit::Usage,
            format!("`--liars` needs linearizable registers, which `{}` does not serve", chosen.name),
        ));
    }
    let ways: Vec<Lies> = Lie::ALL.map(|lie| Lies::NONE.with(lie)).into_iter().chain([Lies::ALL]).collect();
    let mut tallies = Vec::new();
    println!("{:<16} {:<12} {:>10}  what breaks", "specimen", "lie", "holds in");
    for info in specimens() {
        for lies in &ways {
            let tally = Tally::of(info, *lies, options).map_err(|message| (Exit::Usage, message))?;
            println!(
                "{:<16} {:<12} {:>10}  {}",
                info.name,
                name(*lies),
                format!("{} of {}", tally.holds, tally.runs),
                tally.broken()
            );
            tallies.push((info, *lies, tally));
        }
    }
    if let Some(file) = &options.table {
        let page = page(&specimens().collect::<Vec<_>>(), &ways, &tallies);
        std::fs::write(file, page).map_err(|error| (Exit::Unavailable, trouble::at(file, error).to_string()))?;
    }
    Ok(Exit::Success)
}

fn name(lies: Lies) -> String {
    if lies == Lies::ALL { "all of them".into() } else { lies.to_string() }
}

impl Tally {
    fn of(info: &SpecimenInfo, lies: Lies, options: &SimOptions) -> Result<Tally, String> {
        let runs = options.runs.unwrap_or(RUNS);
        let mut tally = Tally { runs, ..Tally::default() };
        for seed in options.seed..options.seed + runs {
            match one(info, lies, seed, options)? {
                (None, believed) => {
                    tally.holds += 1;
                    tally.believed += believed;
                }
                (Some(Finding { by, sentence }), believed) => {
                    tally.broken.entry(by).or_insert((0, sentence)).0 += 1;
                    tally.believed += believed;
                }
            }
        }
        Ok(tally)
    }

    /// `linearizable (12), progress (3)`.
    fn broken(&self) -> String {
        let told: Vec<String> = self.broken.iter().map(|(by, (count, _))| format!("{by} ({count})")).collect();
        told.join(", ")
    }
}

/// One run: what was broken, and on how many lies somebody acted.
fn one(info: &SpecimenInfo, lies: Lies, seed: u64, options: &SimOptions) -> Result<(Option<Finding>, u64), String> {
    let mut scope = Scope { nodes: vec![NODES], level: Level::Clock, ..Scope::default() };
    let set = options.set.iter().filter_map(|text| text.split_once('='));
    scope.parameters.extend(set.map(|(name, value)| (name.trim().to_string(), value.trim().to_string())));
    let parameters = scope.parameters.clone();
    let case = Case { parameters, ..Case::draw(seed, &scope, info) };
    let surroundings = Options { seed: Seed(seed), network: Network::reliable(), ..Options::default() };
    let mut world = info.world(&case, surroundings)?;
    world.drive(CLIENTS, (Duration::ZERO, Duration::from_millis(20)), load(seed));
    let outcome = catch_unwind(AssertUnwindSafe(|| strike(&mut world, lies, seed)));
    let believed = world.lies_so_far().1;
    let finding = match outcome {
        Ok(Ok(())) => match info.judge_patiently(&world.history()) {
            Judgement::Broken(finding) => Some(finding),
            Judgement::Holds => None,
            Judgement::Undecided => Some(Finding { by: "undecided".into(), sentence: "nobody knows".into() }),
        },
        Ok(Err(Failure::Unsafe(violation))) => Some(Finding { by: violation.oracle, sentence: violation.sentence }),
        Ok(Err(stuck)) => Some(Finding { by: "progress".into(), sentence: stuck.to_string() }),
        Err(_) => Some(Finding { by: "panic".into(), sentence: "an honest server panicked".into() }),
    };
    Ok((finding, believed))
}

fn strike(world: &mut World, lies: Lies, seed: u64) -> Result<(), Failure> {
    world.run_for(Duration::from_secs(1))?;
    world.lie(NodeId((seed % NODES as u64) as u16), lies);
    world.trial(&Trial { faults: FaultMix::none(), storm: STORM, progress_within: PATIENCE })
}

fn load(seed: u64) -> impl Fn(u64) -> Option<(Request, Target)> {
    move |index| {
        let mut rng = Rng::new(Seed(seed).nth(index));
        let key = rng.below(KEYS) as u32;
        let request = if rng.chance(0.5) { Request::read(key) } else { Request::write(key, index + 1) };
        Some((request, Target::Leader))
    }
}

fn page(specimens: &[&SpecimenInfo], ways: &[Lies], tallies: &[(&SpecimenInfo, Lies, Tally)]) -> String {
    let tally = |info: &SpecimenInfo, lies: Lies| {
        let found = tallies.iter().find(|(other, of, _)| other.name == info.name && *of == lies);
        found.map(|(.., tally)| tally)
    };
    let mut text = format!(
        "# When a server lies\n\n\
         `assize sim --liars --table docs/internals/byzantine.md` measures and writes this page. Each protocol runs with {NODES} servers in the simulated world, on a network that \
         loses nothing; after a second one of the servers begins to lie (`kind = \"lie\"` in a plan, [faults](../reference/faults.md#lie)), and does not stop. A cell says in how many of {RUNS} \
         runs every promise held: what clients saw is linearizable, no oracle objects, and every client is served. Most protocols promise nothing when servers lie; \
         PBFT does, for one of four.\n\n| lie |"
    );
    specimens.iter().for_each(|info| text.push_str(&format!(" {} |", info.name)));
    text.push_str("\n| --- |");
    specimens.iter().for_each(|_| text.push_str(" ---: |"));
    for lies in ways {
        text.push_str(&format!("\n| {} |", name(*lies)));
        for info in specimens {
            text.push_str(&tally(info, *lies).map_or(" - |".into(), |tally| format!(" {} |", tally.holds)));
        }
    }
    text.push_str("\n\nWhat broke, how often, and the first case of each:\n");
    for info in specimens {
        let told = ways.iter().filter_map(|lies| Some((lies, tally(info, *lies)?)));
        let told: Vec<String> = told
            .flat_map(|(lies, tally)| {
                let line = move |(by, (count, sentence)): (&String, &(u64, String))| {
                    format!("- {}: {by} ({count} of {}): {}\n", name(*lies), tally.runs, sentence.replace('\n', " "))
                };
                tally.broken.iter().map(line)
            })
            .collect();
        let told = if told.is_empty() { "Nothing.\n".into() } else { told.concat() };
        text.push_str(&format!("\n## {}\n\n{told}", info.name));
    }
    text
}
