//! Runs every workload against the Raft store in the simulator, with a kill and a partition of the
//! leader, and checks each history again from its export.

use crate::bench::Bench;

const PLAN: &str = r#"
name = "objects"
seed = 3
testbed = "simulated"
system = { kind = "raft-kv", nodes = 5 }
load.rate = "300/s"
phases = { warmup = "0s", load = "8s" }

[[faults.at]]
at = "1s"
lasts = "1s"
kind = "kill"
target = "leader"

[[faults.at]]
at = "4s"
lasts = "1s"
kind = "partition"
target = "leader"
"#;

#[test]
#[ignore = "slow: cargo xtask test"]
fn every_workload_runs_and_is_checked_again_from_its_export() {
    let bench = Bench::new();
    bench.write("plan.toml", PLAN);
    for workload in workload::WORKLOADS.iter().filter(|workload| workload.stands_alone()) {
        let kind = format!("workload.kind={}", workload.name);
        bench.assize(&["run", "plan.toml", "--quiet", "--runs", "runs", "--set", &kind]).expect(0);
        let line = &bench.assize(&["check", "--json", "runs/latest"]).expect(0).json()[0];
        let checker = check::Workload::find(workload.checked_as()).expect("every workload has a judge");
        assert_eq!((&line["workload"], &line["verdict"]), (&checker.name.into(), &"valid".into()));
        assert!(line["operations"].as_u64() > Some(1_000), "{line}");
        let exported = bench.assize(&["export", "runs/latest", "--format", "edn"]).expect(0);
        bench.write("again.edn", &exported.out);
        bench.assize(&["check", "again.edn", "--workload", workload.checked_as()]).expect(0);
    }
    bench.assize(&["run", "plan.toml", "--quiet", "--runs", "runs", "--set", "workload.kind=unique-ids"]).expect(0);
    bench.assize(&["check", "runs/latest", "--workload", "register"]).refuses(65, &["runs/latest: ", "generate"]);
}

#[test]
fn a_trace_is_replayed_at_its_own_times_and_checked_without_its_file() {
    let bench = Bench::new();
    bench.write(
        "trace.csv",
        "\u{feff}Time;Op;Key;Size\r\n100,5;SET;a;64\r\n101;get;a;\r\n101,25;del;b;\r\n102,5;get;b;\r\n",
    );
    let plan = "seed = 1\ntestbed = 'simulated'\nsystem = { kind = 'raft-kv', nodes = 3 }\n\
                workload = { kind = 'trace', file = 'trace.csv', speed = 2 }\n";
    bench.write("plan.toml", plan);
    bench.assize(&["run", "plan.toml", "--quiet", "--runs", "runs"]).expect(0);
    let asked = bench.assize(&["export", "runs/latest"]).expect(0).json();
    let load: Vec<_> = asked.iter().filter(|line| line["phase"] == "load").collect();
    let due = |line: &serde_json::Value| line["due"].as_u64().expect("a time");
    let told =
        load.iter().map(|line| format!("{} {} {}", (due(line) - due(load[0])) / 1_000_000, line["f"], line["key"]));
    let expected = ["0 \"write\" 0", "250 \"read\" 0", "375 \"write\" 1", "1000 \"read\" 1"];
    assert_eq!(told.collect::<Vec<_>>(), expected);
    bench.assize(&["run", "runs/latest/plan.toml", "--quiet", "--runs", "again"]).expect(0);
    std::fs::remove_file(bench.path("trace.csv")).expect("it was there");
    bench.assize(&["report", "runs/latest"]).expect(0);
    bench.assize(&["check", "runs/latest"]).expect(0);
    bench.assize(&["run", "plan.toml", "--quiet"]).refuses(65, &["trace.csv", "plan.toml:4:"]);
    bench.assize(&["run", "plan.toml", "--quiet", "--set", "load.rate=5/s"]).refuses(65, &["trace.csv"]);
}
