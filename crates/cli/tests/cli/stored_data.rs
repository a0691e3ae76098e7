//! The runs and searches that earlier builds have stored still open. Each archive in `corpus/stored`
//! has the plan `stale.toml`, one failed run of it, and a search that ended at its first failure.

use std::process::Command;

use serde_json::Value;

use crate::bench::{Bench, CommandOutput, root};

/// For each archive, a bench with its contents.
fn unpacked_archives() -> Vec<Bench> {
    let mut benches = Vec::new();
    for archive in std::fs::read_dir(root().join("corpus/stored")).expect("the folder of archives") {
        let bench = Bench::new();
        let mut tar = Command::new("tar");
        tar.args(["--no-same-owner", "-xzf"]).arg(archive.expect("an archive").path()).current_dir(bench.path(""));
        CommandOutput::of(tar.output().expect("tar runs")).expect(0);
        benches.push(bench);
    }
    assert!(!benches.is_empty());
    benches
}

#[test]
fn a_stored_run_is_listed_checked_and_reported() {
    for bench in unpacked_archives() {
        // The first release stored no headline for the failure of a search.
        let summary = std::fs::read_to_string(bench.path("runs/explore/latest/summary.json")).expect("a summary");
        let failure = &serde_json::from_str::<Value>(&summary).expect("JSON")["failures"][0];
        let headline = if failure["headline"].is_null() { "the history breaks" } else { "a read returned older data" };
        bench.assize(&["runs"]).expect(0).says(&["stale read, key", "explore/", headline]);
        bench.assize(&["check", "runs/latest"]).expect(1).says(&["linearizable invalid", "stale read, key"]);

        let stored = bench.results();
        bench.assize(&["report", "runs/latest"]).expect(1).says(&["was cut off by a partition"]);
        assert!(bench.path("runs/latest/report.html").exists());
        let rewritten = bench.results();
        assert_eq!(rewritten["verdict"], stored["verdict"]);
        assert_eq!(rewritten["problems"][0]["title"], stored["problems"][0]["title"]);
    }
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn a_stored_search_resumes_with_its_runs_and_its_failure() {
    if !testkit::virtual_time_available("a_stored_search_resumes_with_its_runs_and_its_failure") {
        return;
    }
    for bench in unpacked_archives() {
        let stored = std::fs::read_to_string(bench.path("runs/explore/latest/summary.json")).expect("a summary");
        let stored: Value = serde_json::from_str(&stored).expect("JSON");
        let resume = "explore stale.toml --resume runs/explore/latest --for 1ms --minimize-for 0s --json";
        let output = bench.assize(&Vec::from_iter(resume.split(' '))).expect(1);
        let summary: Value = serde_json::from_str(&output.out).expect("a summary");
        assert!(summary["runs"].as_u64() > stored["runs"].as_u64(), "{summary}");
        assert!(!stored["failures"][0]["seed"].is_null(), "{stored}");
        assert_eq!(summary["failures"][0]["seed"], stored["failures"][0]["seed"], "{summary}");
    }
}
