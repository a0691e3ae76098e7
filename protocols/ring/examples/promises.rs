//! Prints which consistency models each choice of N, R and W satisfies, and how stale reads get:
//! `cargo run --release -p assize-ring --example promises [RUNS]`.
//!
//! Eight clients alternately read and write two keys on any of five servers, for eight simulated
//! seconds with kills, pauses and partitions. Then every server is read once more. Each history is
//! checked against each model, and a table row summarizes the runs of one configuration.

use std::time::Duration;

use base::{NodeId, Rng, Seed};
use check::consistency::staleness;
use check::{Model, Options as CheckOptions, Verdict};
use history::{History, Request};
use proto::Target;
use ring_kv::{Repair, RingKv, Settings};
use sim::{FaultMix, Network, Options, World};
use testkit::ms;

const NODES: usize = 5;
const KEYS: u32 = 2;
const MODELS: [&str; 5] = ["linearizable", "sequential", "monotonic-reads", "read-your-writes", "eventual-convergence"];

/// What clients saw in one run.
fn run(seed: u64, settings: &Settings) -> History {
    let options =
        Options { seed: Seed(seed), network: Network::lossy(), operation_timeout: ms(1_000), ..Options::default() };
    let mut world = World::new(RingKv::new(settings.clone()), NODES, options);
    world.drive(8, (ms(0), ms(20)), move |index| {
        let mut rng = Rng::new(Seed(seed).nth(index));
        let key = rng.below(u64::from(KEYS)) as u32;
        let request = if rng.chance(0.5) { Request::read(key) } else { Request::write(key, index + 1) };
        Some((request, Target::Node(NodeId(rng.below(NODES as u64) as u16))))
    });
    world.start_faults(FaultMix { crash_after_write: 0.0, ..FaultMix::rough() });
    let ended = world.run_for(ms(8_000)).and_then(|()| {
        world.stop_faults();
        world.stop_load();
        world.run_for(ms(4_000))
    });
    ended.expect("the protocol keeps its own promises");
    for (node, key) in NodeId::all(NODES).flat_map(|node| (0..KEYS).map(move |key| (node, key))) {
        let client = world.add_client();
        world.invoke(client, Request::read(key), Target::Only(node));
        world.run_until(ms(1_000), |world| !world.is_waiting(client)).expect("the protocol keeps its own promises");
    }
    History::from_operations(world.history())
}

fn main() {
    let runs: u64 = std::env::args().nth(1).and_then(|text| text.parse().ok()).unwrap_or(200);
    println!(
        "| N, R, W | quorums | read repair | {} | stale reads: half of the runs, 99 %, worst |",
        MODELS.join(" | ")
    );
    println!("| --- | --- | --- |{} ---: |", " ---: |".repeat(MODELS.len()));
    let choices = [
        (3, 2, 2, false, Repair::First),
        (3, 1, 3, false, Repair::First),
        (3, 3, 1, false, Repair::First),
        (5, 3, 3, false, Repair::First),
        (3, 2, 2, false, Repair::Later),
        (3, 2, 2, false, Repair::Never),
        (3, 1, 3, false, Repair::Never),
        (3, 2, 2, true, Repair::Later),
        (3, 1, 2, false, Repair::Later),
        (3, 2, 1, false, Repair::Later),
        (3, 1, 1, false, Repair::Later),
        (3, 1, 1, true, Repair::Later),
    ];
    for (n, r, w, sloppy, repair) in choices {
        let settings = Settings { n, r, w, sloppy, repair, ..Settings::new(NODES) };
        let histories: Vec<History> = (0..runs).map(|seed| run(seed, &settings)).collect();
        let kept = MODELS.map(|name| {
            let model = Model::find(name).expect("it is a model");
            let holds =
                |history: &&History| check::check(history, model, &CheckOptions::default()).verdict == Verdict::Valid;
            match histories.iter().filter(holds).count() as u64 {
                kept if kept == runs => "always".to_string(),
                kept => format!("{:.1} %", (kept as f64 * 1000.0 / runs as f64).floor() / 10.0),
            }
        });
        let mut stale: Vec<u64> =
            histories.iter().filter_map(|history| Some(staleness(history).ok()?.time_ns)).collect();
        stale.sort_unstable();
        let seconds = |share: f64| match stale[((stale.len() - 1) as f64 * share) as usize] {
            0 => "0".to_string(),
            nanos => base::units::show_duration(Duration::from_nanos(nanos)),
        };
        let quorums = if sloppy { "sloppy" } else { "strict" };
        let repair = format!("{repair:?}").to_lowercase();
        let staleness = format!("{}, {}, {}", seconds(0.5), seconds(0.99), seconds(1.0));
        println!("| {n}, {r}, {w} | {quorums} | {repair} | {} | {staleness} |", kept.join(" | "));
    }
}
