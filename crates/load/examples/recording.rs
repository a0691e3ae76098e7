//! Benchmarks the cost of recording: the engine thread's CPU time per operation, alternately with
//! and without a recorder.
//!
//! `cargo run --release -p assize-load --example recording [PROCESSES] [PAIRS] [DIR]`
//!
//! The server responds immediately on its own thread, and the loop is closed, so the engine is
//! never idle.

#[path = "../tests/toy/mod.rs"]
mod toy;

use std::path::PathBuf;
use std::time::{Duration, Instant};

use history::{ClockDomain, Recorder};
use load::{Engine, EngineOptions, Limit};
use toy::{Reply, Server, ToyClient, load};
use workload::Profile;

const OPERATIONS: u64 = 60_000;

fn main() {
    let mut arguments = std::env::args().skip(1);
    let processes = arguments.next().map_or(16, |text| text.parse().expect("a number of processes"));
    let pairs = arguments.next().map_or(10, |text| text.parse().expect("a number of pairs"));
    let dir = arguments.next().map_or_else(std::env::temp_dir, PathBuf::from);
    let dir = tempfile::tempdir_in(dir).expect("a folder to record in");
    let mut ratios = Vec::new();
    for pair in 0..pairs {
        let with = || Some(Recorder::create(&dir.path().join(pair.to_string()), 0, &ClockDomain::default()).unwrap());
        // Alternate the order, so that a drift in machine speed favours neither variant.
        let (off, on) = if pair % 2 == 0 {
            let off = measure(processes, None);
            (off, measure(processes, with()))
        } else {
            let on = measure(processes, with());
            (measure(processes, None), on)
        };
        println!(
            "without {off:.3} us, with {on:.3} us of processor time per operation: {:+.1} %",
            100.0 * (on / off - 1.0)
        );
        ratios.push(on / off);
    }
    ratios.sort_by(f64::total_cmp);
    println!("median {:+.1} %", 100.0 * (ratios[ratios.len() / 2] - 1.0));
}

/// Microseconds of processor time per operation.
fn measure(processes: usize, recorder: Option<Recorder>) -> f64 {
    let server = Server::start(|_| Reply::After(Duration::ZERO), None);
    let mut options = EngineOptions::new(vec![server.address], |_| Box::new(ToyClient::new(1)));
    options.processes = processes;
    let mut engine = Engine::new(options, recorder, Instant::now()).unwrap();
    load(&mut engine, Profile::closed(processes), Limit::Operations(OPERATIONS / 10), Duration::from_secs(1));
    let report = load(&mut engine, Profile::closed(processes), Limit::Operations(OPERATIONS), Duration::from_secs(1));
    report.machine.cpu.as_secs_f64() * 1e6 / report.counts.ok as f64
}
