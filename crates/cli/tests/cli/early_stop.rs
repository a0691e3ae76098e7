//! Tests `objectives.stop_early`.

use crate::bench::{Bench, CommandOutput, read_json, with_settings};

/// The pause delays far more than the 3 of 3000 operations that the objective allows.
const PLAN: &str = r#"
testbed = "simulated"
seed = 1
system = { kind = "raft-kv", nodes = 3 }
client.timeout = "500ms"
load.rate = "50/s"
phases = { warmup = "0s", load = "60s" }
objectives = { p999 = "400ms", p50 = "400ms", lost_writes = 0, stop_early = true }
faults.at = [
    { at = "2s", lasts = "10s", kind = "pause", target = "all" },
    { at = "40s", lasts = "1s", kind = "kill", target = "leader" },
]
"#;

const REAL_TIME: &str = "testbed=loopback";

fn run(bench: &Bench, set: &[&str]) -> CommandOutput {
    bench.write("plan.toml", PLAN);
    bench.assize(&with_settings(&["run", "plan.toml"], set))
}

fn stops_heals_and_checks(bench: &Bench, testbed: &str) {
    let output = run(bench, &[testbed]);
    let results = bench.results();
    // In real time, other work on the machine may explain the miss. The load stops all the same.
    let is_excused = testbed == REAL_TIME && output.out.contains("the machine was busy");
    let (code, p999) = if is_excused { (2, "unknown") } else { (1, "missed") };
    let output = output.expect(code).says(&["p99.9 latency could no longer be at most 400 ms", "load allows 3"]);
    assert!(!output.out.contains("not recovered"), "{}", output.out);
    assert_eq!(results["verdict"], "valid", "{}", results["reasons"]);
    let objectives = results["objectives"].as_array().unwrap();
    for (name, standing) in [("p99.9 latency", p999), ("p50 latency", "unknown"), ("lost writes", "met")] {
        assert!(objectives.iter().any(|it| it["name"] == name && it["standing"] == standing), "{objectives:?}");
    }
    assert!(results["operations"]["ok"].as_u64().unwrap() < 500);
    assert_eq!(results["faults"].as_array().unwrap().len(), 1);
    assert!(read_json(&bench.path("runs/latest/metrics.json"))["final_reads"][1].as_u64() > Some(0));
    bench.assize(&["report", "runs/latest"]).says(&["The load ended after"]);
    assert_eq!(bench.results()["reasons"], results["reasons"]);
}

#[test]
fn a_simulated_load_stops_once_an_objective_is_lost() {
    stops_heals_and_checks(&Bench::new(), "testbed=simulated");
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn a_load_in_virtual_time_stops_too() {
    testkit::require!(virtual time);
    stops_heals_and_checks(&Bench::new(), "testbed=virtual");
}

/// On a very busy machine the load could stop before the fault.
#[test]
#[ignore = "needs idle processors: cargo xtask test"]
fn a_load_in_real_time_stops_too() {
    stops_heals_and_checks(&Bench::exclusive(), REAL_TIME);
}

#[test]
fn a_bad_start_that_the_rest_makes_up_for_stops_nothing() {
    let bench = Bench::new();
    run(&bench, &["objectives={ p50 = '400ms', error_share = '25%', rate = '35/s', stop_early = true }"]).expect(0);
    assert_eq!(bench.results()["faults"].as_array().unwrap().len(), 2);
}

#[test]
fn a_stop_that_cannot_come_gets_a_note() {
    let closed = ["load={ profile = 'closed', processes = 1 }", "faults={}", "phases.load=1s"];
    run(&Bench::new(), &closed).expect(0).says(&["`objectives.stop_early` has no effect"]);
}
