//! Tests that a search tells two bugs with one symptom apart.

use std::collections::BTreeSet;

use crate::bench::{Bench, read_json};

/// With the engine `a` any restart does damage, and with `b` only one after a compaction.
const NODE: &str = r#"
cd $1
[ -e started ] && [ $2 = a ] && echo 'the index is stale' >damage
[ -e compacted ] && [ $2 = b ] && echo 'a segment is missing' >damage
touch started
exec python3 -IS -m http.server --bind $3 $4"#;

/// Runs that draw their settings have the engine `b`.
const PLAN: &str = r#"
testbed = 'virtual'
phases = { warmup = '0s', load = '5s', settle = '0s' }
load.rate = '2/s'
workload = { kind = 'scenario', scenario = [{ step = [{ request = 'GET /started' }] }] }
check.command = '! cat {run_dir}/nodes/*/data/damage 2>/dev/null'
explore = { faults = ['kill', 'action'], settings.system.vars.engine = ['b'] }
[system]
kind = 'command'
nodes = 1
start = 'sh node.sh {dir} {vars.engine} {ip} {port}'
vars.engine = 'a'
actions.compact = 'touch {dir}/compacted'"#;

#[test]
#[ignore = "slow: cargo xtask test"]
fn a_bug_that_needs_a_further_fault_is_not_swallowed() {
    testkit::require!(virtual time);
    testkit::require!(&["python3"]);
    let bench = Bench::new();
    bench.write("node.sh", NODE);
    bench.write("plan.toml", PLAN);
    let search = bench.assize(&["explore", "plan.toml", "--seed=1", "--jobs=1", "--times=12"]);
    search.expect(1).says(&["2 distinct failures"]);
    for (number, damage) in [(1, "the index is stale"), (2, "a segment is missing")] {
        let report = std::fs::read_to_string(bench.path(&format!("runs/explore/latest/failures/{number}.md"))).unwrap();
        assert!(report.contains(damage), "{report}");
    }

    let summary = read_json(&bench.path("runs/explore/latest/summary.json"));
    let runs = summary["failed_runs"].as_array().unwrap();
    let numbers = BTreeSet::from_iter(runs.iter().map(|run| run["number"].as_u64()));
    assert!(summary["failed"] == runs.len() && numbers.len() == runs.len(), "{summary}");
    assert!(runs.iter().all(|run| run["failures"].as_array().unwrap().len() == 1), "{runs:?}");
    bench.assize(&["run", runs.last().unwrap()["plan"].as_str().unwrap()]).expect(1);
}
