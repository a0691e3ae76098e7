//! `cargo xtask search`: a seed search in the reference protocols, longer than that of their tests.

use std::time::{Duration, Instant};

use crate::accept::assize;
use crate::{json_output, step};

/// How many runs of each correct protocol must raise no alarm, if there is time.
const RUNS: u64 = 10_000;
/// The time for all searches together, however many protocols there are.
const TIME_BUDGET: Duration = Duration::from_secs(90);
/// Fewer runs of a protocol than this say little.
const MIN_RUNS: u64 = 2_000;

/// Searches seeds of every reference protocol. An alarm fails the search, and leaves its
/// counterexample in `runs/`.
///
/// This is no part of the tests, because it needs the release binary, which takes minutes to build.
/// In the profile of tests it would take several times as long.
pub fn run() -> Result<(), String> {
    step("cargo", &["build", "--release", "--quiet", "-p", "assize"], &[])?;
    let protocols = protocols()?;
    let began = Instant::now();
    for (place, protocol) in protocols.iter().enumerate() {
        // What one leaves of its share goes to those that follow.
        let share = TIME_BUDGET.saturating_sub(began.elapsed()) / (protocols.len() - place) as u32;
        search_in(protocol, share)?;
    }
    Ok(())
}

/// The names of the reference protocols.
fn protocols() -> Result<Vec<String>, String> {
    let listed = json_output(assize().args(["list", "protocols", "--json"]))?;
    let entries = listed["protocols"].as_array().into_iter().flatten();
    let names: Vec<String> = entries.filter_map(|entry| Some(entry["name"].as_str()?.into())).collect();
    if names.is_empty() { Err(format!("`assize list` names no protocols: {listed}")) } else { Ok(names) }
}

/// Prints how many runs there were, and whether they were too few to mean much.
fn search_in(protocol: &str, share: Duration) -> Result<(), String> {
    let runs = RUNS.to_string();
    let time = format!("{}ms", share.as_millis().max(1));
    eprintln!("\n== assize sim {protocol} --times {runs} --for {time} --whole");
    let result = json_output(assize().args(["sim", protocol, "--times", &runs, "--for", &time, "--whole", "--json"]))?;
    if result["verdict"] != "valid" {
        return Err(format!(
            "{protocol} is {}: {}; its counterexample is in `runs/`",
            result["verdict"], result["found"]
        ));
    }
    let done = result["runs"].as_u64().unwrap_or(0);
    eprintln!("{protocol}: {done} runs without an alarm");
    if done < MIN_RUNS {
        eprintln!("{protocol}: TOO FEW RUNS, {done} of {RUNS} in {time}: this says little; raise TIME_BUDGET");
    }
    Ok(())
}
