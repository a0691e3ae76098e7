//! Tests trend detection in two-minute runs against three servers: one leaks 20 MB a minute, one
//! slows down by 20 %, and one does neither.

use std::thread;

use serde_json::Value;

use super::super::{Acceptance, FinishedRun};

/// Plan, and the figures of which one has to grow in it, and no other.
const PLANS: [(&str, &[&str]); 3] = [
    ("leaks", &["memory"]),
    ("slows", &["p50 latency", "latency of the fastest tenth", "p99 latency"]),
    ("quiet", &[]),
];
/// The figures that the summary shows.
const REPORTED: &[&str] =
    &["memory", "open files", "threads", "p50 latency", "latency of the fastest tenth", "p99 latency"];
/// Of each kind; a run takes two minutes.
const MAX_RUNS: u64 = 10;

pub fn run(acceptance: &mut Acceptance) -> Result<(), String> {
    let folder = acceptance.folder("trends")?;
    let runs = acceptance.runs.min(MAX_RUNS);
    let (mut found, mut claimed) = ([0; PLANS.len()], 0);
    eprintln!("{:>4} {:8} what grows, and by how much a minute (95 %)", "seed", "server");
    for seed in 1..=runs {
        // Side by side: the servers sleep most of the time.
        let finished = thread::scope(|scope| {
            let started = PLANS.map(|(plan, _)| {
                let runs = folder.join(plan);
                scope.spawn(move || FinishedRun::from_plan(&format!("examples/soak/{plan}.toml"), seed, &[], &runs))
            });
            started.map(|run| run.join().unwrap_or_else(|_| Err("a run panicked".into())))
        });
        for (place, ((plan, wanted), finished)) in PLANS.iter().zip(finished).enumerate() {
            let growing = growing(&finished?.results);
            let lines: Vec<&str> = growing.iter().map(|(_, lines)| lines.as_str()).collect();
            eprintln!("{seed:>4} {plan:8} {}", if lines.is_empty() { "nothing".into() } else { lines.join("; ") });
            let right = growing.iter().filter(|(figure, _)| wanted.contains(&figure.as_str())).count();
            found[place] += u64::from(right > 0);
            claimed += growing.len() - right;
        }
    }
    let [leaks, slows, _] = found;
    let spare = acceptance.allowed_misses();
    acceptance.expect(leaks == runs, || format!("the leak is found in {leaks} of {runs} runs"));
    acceptance.expect(slows + spare >= runs, || format!("the slow-down is found in {slows} of {runs} runs"));
    acceptance.expect(claimed == 0, || format!("{claimed} constant metrics are reported as growing"));
    Ok(())
}

/// Each figure that is said to grow, and how.
fn growing(results: &Value) -> Vec<(String, String)> {
    let trends = results["trends"].as_array().into_iter().flatten();
    let growing = trends.filter(|trend| trend["course"] == "grows");
    let lines = growing.filter_map(|trend| {
        let figure = trend["figure"].as_str().filter(|figure| REPORTED.contains(figure))?;
        let [by, low, high] = ["per_minute", "low", "high"].map(|name| trend[name].as_f64().unwrap_or(f64::NAN));
        let (one, unit) = if trend["unit"] == "bytes" { (1e6, "MB") } else { (1e-3, "ms") };
        Some((
            figure.to_string(),
            format!("{figure} by {:.2} {unit} ({:.2} to {:.2})", by / one, low / one, high / one),
        ))
    });
    lines.collect()
}
