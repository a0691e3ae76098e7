//! Tests trend detection in two-minute runs against three servers: one leaks 20 MB a minute, one
//! slows down by 20 %, and one does neither.

use std::thread;

use serde_json::Value;

use super::super::{Acceptance, FinishedRun};

/// Each plan, and the metrics that may grow in it. At least one of those listed must grow.
const PLANS: [(&str, &[&str]); 3] = [
    ("leaks", &["memory"]),
    ("slows", &["p50 latency", "latency of the fastest tenth", "p99 latency"]),
    ("quiet", &[]),
];
/// The metrics that the summary shows.
const REPORTED: &[&str] =
    &["memory", "open files", "threads", "p50 latency", "latency of the fastest tenth", "p99 latency"];
/// The maximum number of runs per plan; a run takes two minutes.
const MAX_RUNS: u64 = 10;

pub fn run(acceptance: &mut Acceptance) -> Result<(), String> {
    let folder = acceptance.folder("trends")?;
    let runs = acceptance.runs.min(MAX_RUNS);
    let mut detections = [0; PLANS.len()];
    let mut false_alarms = 0;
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
        for (index, ((plan, wanted), finished)) in PLANS.iter().zip(finished).enumerate() {
            let growing = growing(&finished?.results);
            let lines: Vec<&str> = growing.iter().map(|(_, lines)| lines.as_str()).collect();
            eprintln!("{seed:>4} {plan:8} {}", if lines.is_empty() { "nothing".into() } else { lines.join("; ") });
            let expected_count = growing.iter().filter(|(figure, _)| wanted.contains(&figure.as_str())).count();
            detections[index] += u64::from(expected_count > 0);
            false_alarms += growing.len() - expected_count;
        }
    }
    let [leaks, slows, _] = detections;
    let allowed_misses = acceptance.allowed_misses();
    acceptance.expect(leaks == runs, || format!("the leak is found in {leaks} of {runs} runs"));
    acceptance.expect(slows + allowed_misses >= runs, || format!("the slow-down is found in {slows} of {runs} runs"));
    acceptance.expect(false_alarms == 0, || format!("{false_alarms} constant metrics are reported as growing"));
    Ok(())
}

/// The name and a description of each metric that is reported as growing.
fn growing(results: &Value) -> Vec<(String, String)> {
    let trends = results["trends"].as_array().into_iter().flatten();
    let growing = trends.filter(|trend| trend["course"] == "grows");
    let lines = growing.filter_map(|trend| {
        let figure = trend["figure"].as_str().filter(|figure| REPORTED.contains(figure))?;
        let [slope, low, high] = ["per_minute", "low", "high"].map(|name| trend[name].as_f64().unwrap_or(f64::NAN));
        let (scale, unit) = if trend["unit"] == "bytes" { (1e6, "MB") } else { (1e-3, "ms") };
        Some((
            figure.to_string(),
            format!("{figure} by {:.2} {unit} ({:.2} to {:.2})", slope / scale, low / scale, high / scale),
        ))
    });
    lines.collect()
}
