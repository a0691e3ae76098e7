//! Tests what a search says about a mistaken plan, and what is known of it before it ends.

use std::io::{BufRead, BufReader};
use std::process::Stdio;

use crate::bench::{Bench, CommandOutput, read_json, root, with_settings};

/// All keys are one.
const WITHOUT_KEYS: [&str; 3] = ["client.get.request=GET /one", "client.put.request=PUT /one", "phases.load=2s"];

fn plan() -> String {
    root().join("examples/compaction/right.toml").display().to_string()
}

fn explore(bench: &Bench, times: &str, set: &[&str]) -> CommandOutput {
    bench.assize(&with_settings(&["explore", &plan(), "--times", times, "--minimize-for=0s"], set))
}

#[test]
fn a_search_shows_the_warnings_of_its_plan() {
    testkit::require!(virtual time);
    testkit::require!(&["python3"]);
    explore(&Bench::new(), "1", &WITHOUT_KEYS).says(&["warning: ", "{key}"]);
}

#[test]
fn a_search_stops_if_no_run_can_have_a_verdict() {
    testkit::require!(virtual time);
    testkit::require!(&["python3"]);
    let bench = Bench::new();
    let search = explore(&bench, "9", &["client.get.request=GET /typo/{key}", "phases.load=2s"]);
    search.expect(2).says(&["no verdict even without faults", "client.get"]);
    assert_eq!(read_json(&bench.path("runs/explore/latest/summary.json"))["runs"], 1);
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn a_search_does_not_blame_the_data_of_its_earlier_runs() {
    testkit::require!(virtual time);
    testkit::require!(&["python3"]);
    let bench = Bench::new();
    let store = root().join("examples/compaction/store.py");
    let outside = Bench::outside_checkout();
    let start = format!("system.start=python3 -S '{}' {{addr}} {}", store.display(), outside.path("").display());
    let allowed = format!("system.allow_paths=['{}']", outside.path("").display());
    explore(&bench, "12", &[&start, &allowed]).expect(2).says(&["no verdict even without faults", "{dir}"]);
}

#[test]
fn real_time_is_advised_only_where_it_can_help() {
    testkit::require!(virtual time);
    let bench = Bench::new();
    let error = explore(&bench, "1", &["system.start=exit 1"]).expect(69).err;
    assert!(!error.contains("--real-time"), "{error}");
    let server = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let attached = format!("system={{ kind = 'endpoints', endpoints = ['{}'] }}", server.local_addr().unwrap());
    explore(&bench, "1", &[&attached, "explore={}"]).refuses(69, &["runs already", "--real-time"]);
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn a_search_is_listed_with_its_findings_while_it_runs_and_after_a_kill() {
    testkit::require!(virtual time);
    testkit::require!(&["python3"]);
    let bench = Bench::new();
    let set = ["check.log_patterns=['compacted']", "phases.load=2s"];
    let mut command = bench.command(&with_settings(&["explore", &plan(), "--for=2m"], &set));
    let mut search = command.stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(search.stdout.take().unwrap()).lines().map_while(Result::ok);
    let has_found = lines.any(|line| line.contains("found: "));
    let repeat = lines.find(|line| line.contains("repeat it")).unwrap_or_default();
    let while_running = bench.assize(&["runs"]);
    let live_page = overview(&bench);
    search.kill().unwrap();
    search.wait().unwrap();
    assert!(has_found);
    while_running.says(&["running", "a log matches"]);
    bench.assize(&["runs", "--failures"]).says(&["found/1.toml", "a log matches"]);
    bench.assize(&["runs"]).says(&["unfinished", "invalid"]);
    for part in ["Searches in progress", " left", "found/1.toml", "<svg"] {
        assert!(live_page.contains(part), "{part}: {live_page}");
    }
    assert!(!overview(&bench).contains("Searches in progress"));
    let (_, saved) = repeat.split_once("repeat it: assize run ").unwrap();
    bench.assize(&["run", saved]).expect(1).says(&["a log matches"]);
}

/// The first page of the site; empty if it cannot be exported.
fn overview(bench: &Bench) -> String {
    bench.assize(&["serve", "--export", "site"]);
    std::fs::read_to_string(bench.path("site/index.html")).unwrap_or_default()
}
