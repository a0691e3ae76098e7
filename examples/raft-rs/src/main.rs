//! Searches seeds for an invariant violation in raft-rs, and prints a shrunk counterexample.
//!
//! ```text
//! cargo run --release -- [--seconds 60] [--seed 1] [--save case.json] [--json]
//! cargo run --release -- --replay case.json
//! ```
//!
//! It exits with 0 if nothing was found, 1 if something was, and 2 if it could not start.
//! `--seconds` is CPU time. With `--json` it prints a one-line summary and does not shrink.

#![forbid(unsafe_code)]

use std::process::ExitCode;

use raft_rs_in_the_world::subject::RaftRsSubject;
use serde_json::json;
use sim::Transcript;
use sim::explore::{Case, Run, Scope, search_seeds, shrink};

/// How many simulated events shrinking may use: a few seconds' worth.
const SHRINK_BUDGET_EVENTS: u64 = 4_000_000;

fn main() -> ExitCode {
    match command() {
        Ok(valid) => ExitCode::from(u8::from(!valid)),
        Err(message) => {
            eprintln!("error: {message}");
            ExitCode::from(2)
        }
    }
}

/// Runs the search or the replay. Returns whether no violation was found.
fn command() -> Result<bool, String> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let value = |name: &str| arguments.iter().position(|word| word == name).and_then(|at| arguments.get(at + 1));
    if let Some(file) = value("--replay") {
        let text = std::fs::read_to_string(file).map_err(|error| format!("`{file}`: {error}"))?;
        let case: Case = serde_json::from_str(&text).map_err(|error| format!("`{file}`: {error}"))?;
        let run = case.run(&RaftRsSubject, Transcript::Kinds)?;
        return Ok(print_counterexample(&run));
    }
    let number = |name: &str, default: u64| match value(name) {
        Some(text) => text.parse().map_err(|_| format!("`{name}` wants a number, not `{text}`")),
        None => Ok(default),
    };
    let seconds = number("--seconds", 60)? as f64;
let seed = number("--seed", 1)?;
    let totals = search_seeds(&RaftRsSubject, &Scope::default(), seed, &mut |_| cpu_seconds() < seconds)?;
    if arguments.iter().any(|word| word == "--json") {
        let found = totals.found.as_ref().map(|(_, finding)| json!({ "by": finding.by, "sentence": finding.sentence }));
        println!(
            "{}",
            json!({ "runs": totals.runs, "events": totals.events, "cpu_seconds": cpu_seconds(), "found": found })
        );
        return Ok(found.is_none());
    }
    println!(
        "{} runs and {} futures, {} events, {:.0} simulated seconds, {} edges, {} undecided, in {:.1} CPU-seconds",
        totals.runs,
        totals.futures,
        totals.events,
        totals.simulated.as_secs_f64(),
        totals.edges,
        totals.undecided,
        cpu_seconds(),
    );
    let Some((case, finding)) = totals.found else {
        println!("VALID · nothing was found");
        return Ok(true);
    };
    println!("found {}: {}", finding.by, finding.sentence);
    let shrunk = shrink(&case, &finding, &RaftRsSubject, SHRINK_BUDGET_EVENTS, &|| false)?;
    if let Some(file) = value("--save") {
        let text = serde_json::to_string_pretty(&shrunk.case).map_err(|error| error.to_string())?;
        std::fs::write(file, text).map_err(|error| format!("`{file}`: {error}"))?;
    }
    Ok(print_counterexample(&shrunk.run))
}

/// Prints the transcript and the verdict. Returns whether the run passed.
fn print_counterexample(run: &Run) -> bool {
    run.story.iter().for_each(|line| println!("{line}"));
    match &run.finding {
        Some(finding) => println!("INVALID · {}: {}", finding.by, finding.sentence),
        None => println!("VALID · nothing was found"),
    }
    run.finding.is_none()
}

/// Processor time of this process: fields 14 and 15 of /proc/self/stat, in ticks of 10 ms.
fn cpu_seconds() -> f64 {
    let stat = std::fs::read_to_string("/proc/self/stat").unwrap_or_default();
    let after_name = stat.rsplit_once(')').map_or("", |(_, rest)| rest);
    let ticks = after_name.split_whitespace().skip(11).take(2).filter_map(|word| word.parse::<f64>().ok());
    ticks.sum::<f64>() / 100.0
}
