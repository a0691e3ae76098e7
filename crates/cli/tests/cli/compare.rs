//! Tests `assize compare`: alternating runs, baselines, and mistakes in its command line.

use std::path::Path;
use std::process::{Command, Output};

use crate::bench::exclusive;

fn compare(arguments: &[&str], runs: &Path) -> Output {
    let plans = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../plans/bench");
    let mut command = Command::new(env!("CARGO_BIN_EXE_assize"));
    command.current_dir(plans).arg("compare").args(arguments).arg("--runs").arg(runs);
    command.output().expect("assize starts")
}

const SHORT: [&str; 8] = [
    "--set",
    "phases.load=400ms",
    "--set",
    "phases.warmup=100ms",
    "--set",
    "phases.settle=100ms",
    "--set",
    "workload.keys=10",
];

#[test]
#[ignore = "one at a time: cargo xtask test"]
fn two_plans_run_in_turn_and_their_cost_is_counted() {
    let _exclusive = exclusive();
    let runs = tempfile::tempdir().expect("a folder");
    let page = runs.path().join("page.html");
    let page = page.to_str().expect("a readable path");
    let arguments = ["raft-kv.toml", "raft-kv.toml", "--times", "2", "--seed", "7", "--json", "--html", page];
    let arguments = [&arguments[..], &["--fail-if", "p50 > +10%"], &SHORT[..]].concat();
    let output = compare(&arguments, runs.path());
    let text = String::from_utf8_lossy(&output.stdout);
    assert_eq!(output.status.code(), Some(2), "{text}{}", String::from_utf8_lossy(&output.stderr));
    let found: serde_json::Value = serde_json::from_str(&text).expect("one JSON object");
    assert_eq!(found["gates"][0]["standing"], "unknown", "two pairs tell nothing");
    assert!(std::fs::read_to_string(page).is_ok_and(|page| page.contains("p50 &gt; +10%")));
    assert_eq!(
        (&found["pairs"], &found["baseline"]["valid"], &found["candidate"]["valid"]),
        (&2.into(), &2.into(), &2.into())
    );
    let names: Vec<&str> =
        found["figures"].as_array().into_iter().flatten().filter_map(|f| f["name"].as_str()).collect();
    assert_eq!(names, ["ok rate", "p50", "p99", "CPU per ok", "syncs per acknowledged write"]);
    for figure in found["figures"].as_array().into_iter().flatten() {
        assert!(figure["found"]["ratio"].as_f64().is_some_and(|ratio| ratio > 0.0), "{figure}");
        assert_eq!(figure["found"]["resolved"], false, "two pairs resolve nothing");
    }
    let row = |nth: usize| (&found["rows"][nth]["name"], &found["rows"][nth]["side"]["valid"]);
    assert_eq!([row(0), row(1)], [(&"raft-kv.toml".into(), &2.into()); 2], "plans of one name are told by their files");
    let ran = std::fs::read_dir(runs.path()).expect("run folders").flatten();
    assert_eq!(
        ran.filter(|entry| entry.path().join("results.json").is_file() && !entry.path().is_symlink()).count(),
        4
    );
    kept_runs_are_a_baseline(runs.path());
}

/// With the runs of the comparison above.
fn kept_runs_are_a_baseline(runs: &Path) {
    let before = runs.join("before");
    let kept: Vec<_> = std::fs::read_dir(runs).expect("run folders").flatten().map(|entry| entry.path()).collect();
    for (nth, run) in kept.iter().filter(|path| path.join("results.json").is_file() && !path.is_symlink()).enumerate() {
        // Two new runs take eight old ones.
        for copy in ["a", "b"] {
            let folder = before.join(format!("{nth}{copy}"));
            std::fs::create_dir_all(&folder).expect("a folder");
            std::fs::copy(run.join("results.json"), folder.join("results.json")).expect("copied");
        }
    }
    let before = before.to_str().expect("a readable path");
    let against = |more: &[&str]| {
        let arguments = [&["raft-kv.toml", "--baseline", before, "--json"], &SHORT[..], more].concat();
        let output = compare(&arguments, runs);
        (output.status.code(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
    };
    let (code, refused) = against(&["--times", "1"]);
    assert!(code == Some(66) && refused.contains("it takes more `--times`"), "{refused}");
    let (code, refused) = against(&["--set", "system.nodes=5"]);
    assert!(code == Some(66) && refused.contains("`system.nodes` is `3` and here `5`"), "{refused}");
    let (code, text) = against(&["--times", "2"]);
    let found: serde_json::Value = serde_json::from_str(&text).expect("one JSON object");
    assert_eq!((code, &found["method"]), (Some(0), &"apart".into()), "{text}");
    let runs = |nth: usize| found["rows"][nth]["figures"][0]["runs"].as_array().map(Vec::len);
    assert_eq!((runs(0), runs(1)), (Some(8), Some(2)));
    assert!(found["rows"][1]["figures"][0]["found"]["interval"].is_array(), "eight and two runs have an interval");
}

#[test]
fn a_bad_second_plan_is_reported_before_the_first_one_runs() {
    let runs = tempfile::tempdir().expect("a folder");
    let output = compare(&["raft-kv.toml", "raft-kw.toml"], runs.path());
    assert_eq!(output.status.code(), Some(66));
    assert_eq!(std::fs::read_dir(runs.path()).expect("no run folders").count(), 0);
}

#[test]
fn mistakes_are_reported_before_anything_runs() {
    let runs = tempfile::tempdir().expect("a folder");
    for (arguments, code, told) in [
        (&["raft-kv.toml"][..], 64, "one plan alone cannot be compared"),
        (&["raft-kv.toml", "etcd.toml", "--over", "system.nodes=1,3"], 64, "name only one"),
        (&["old.json", "new.json"], 64, "--baseline before"),
        (&["raft-kv.toml", "--over", "system.nodes=3"], 64, "one value"),
        (&["raft-kv.toml", "etcd.toml", "--fail-if", "p98 > 1%"], 64, "there is no metric `p98`"),
        (&["raft-kv.toml", "--baseline", "nowhere"], 66, "assize run raft-kv.toml --times 10 --runs nowhere"),
        (&["etcd.toml", "--over", "system.bin=/bin/true,./nothing"], 69, "./nothing"),
        (&["raft-kv.toml", "--over", "system.nodez=1,3"], 65, "nodez"),
        (&["raft-kv.toml", "--over", "system.nodes=1,x"], 65, "x"),
    ] {
        let output = compare(arguments, runs.path());
        let errors = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(code), "{arguments:?}: {errors}");
        assert!(errors.contains(told), "{arguments:?}: {errors}");
    }
    assert_eq!(std::fs::read_dir(runs.path()).expect("no run folders").count(), 0);
}
