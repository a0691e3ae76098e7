//! Tests that `kill -9` of assize loses no recorded operation: the history of the killed run is
//! readable, and is part of the history of the same run when it is not killed.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::bench::Bench;

const PLAN: &str = r#"
name = "killed"
seed = 3
testbed = "simulated"
workload.kind = "list-append"
system = { kind = "raft-kv", nodes = 3 }
load.rate = "2000/s"
phases = { warmup = "0s", load = "1s", final_reads = false }
"#;

const KILLS: u64 = 20;

/// The events of a run's transactions as they were recorded, without their places in the history.
/// What was under way has no end of its own, and is not yet credited to the node that answers.
fn events(bench: &Bench, folder: &str) -> BTreeSet<String> {
    let exported = bench.assize(&["export", folder]).expect(0).json();
    let known = exported.into_iter().filter(|event| event["type"] != "info");
    let without_place = |mut event: Value| {
        let is_invocation = event["type"] == "invoke";
        event
            .as_object_mut()
            .expect("an object")
            .retain(|name, _| name != "index" && !(is_invocation && name == "node"));
        event.to_string()
    };
    known.map(without_place).collect()
}

/// How many bytes each of these has in the side file: what was asked, and what was answered, behind
/// its length.
fn sizes(events: &BTreeSet<String>) -> impl Iterator<Item = u64> + '_ {
    let events = events.iter().map(|event| serde_json::from_str::<Value>(event).expect("JSON"));
    events.filter(|event| event["type"] != "fail").map(|event| event["value"].to_string().len() as u64 + 4)
}

/// The run folder below `runs`, once a transaction is recorded there.
fn recording(bench: &Bench, runs: &str) -> Option<PathBuf> {
    let mut folders = std::fs::read_dir(bench.path(runs)).ok()?.flatten().map(|folder| folder.path());
    folders.find(|folder| written(folder) > 0)
}

/// How many bytes of transactions are recorded.
fn written(folder: &Path) -> u64 {
    std::fs::metadata(folder.join("history/000.bodies")).map_or(0, |file| file.len())
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn at_any_moment_every_recorded_transaction_reads_back_whole() {
    let bench = Bench::new();
    bench.write("plan.toml", PLAN);
    bench.assize(&["run", "plan.toml", "--quiet", "--runs", "whole"]).expect(0);
    let whole = events(&bench, "whole/latest");
    let length = written(&bench.path("whole/latest"));
    assert_eq!(sizes(&whole).sum::<u64>(), length, "every transaction is in the side file");
    let longest = sizes(&whole).max().expect("there are some");
    for kill in 0..KILLS {
        let runs = format!("killed-{kill}");
        let mut command = bench.command(&["run", "plan.toml", "--quiet", "--runs", &runs]);
        let mut run = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("the binary runs");
        // All over the records: parts of a whole that multiples of the golden ratio leave.
        let moment = (length as f64 * (kill as f64 * 0.618_034).fract()) as u64;
        let began = Instant::now();
        let folder = loop {
            if let Some(folder) = recording(&bench, &runs).filter(|folder| written(folder) >= moment) {
                break folder;
            }
            assert!(began.elapsed() < Duration::from_secs(60), "it does not get to {moment} of {length} bytes");
            std::thread::sleep(Duration::from_micros(200));
        };
        run.kill().expect("our child");
        run.wait().expect("our child");
        let recorded = events(&bench, &folder.display().to_string());
        let strange: Vec<&String> = recorded.difference(&whole).take(3).collect();
        assert!(strange.is_empty(), "killed after {moment} of {length} bytes: {strange:#?}");
        // Of what was written, only the last may have no record yet.
        let read = sizes(&recorded).sum::<u64>();
        let written = written(&folder);
        assert!(read + longest >= written, "killed after {written} bytes, of which {read} are left");
        std::fs::remove_dir_all(bench.path(&runs)).expect("removed");
    }
}
