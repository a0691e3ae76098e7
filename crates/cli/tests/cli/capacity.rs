//! Tests `assize capacity` against a server whose limit is known.

use std::time::Duration;

use serde_json::Value;
use testkit::http::slow_store;

use crate::bench::Bench;

mod recordings;

/// The server takes 2 ms for each request, so it answers 500 a second at most.
#[test]
#[ignore = "one at a time: cargo xtask test"]
fn the_limit_of_a_server_lies_in_the_bracket() {
    let bench = Bench::exclusive();
    let server = slow_store(Duration::from_millis(2));
    let plan = format!(
        "system.endpoints = ['{}']\n[client]\nprocesses = 50\nget = {{ request = 'GET /{{key}}', missing = [404] }}\n\
         put = {{ request = 'PUT /{{key}}', body = '{{value}}' }}\n[workload]\nkeys = 4\n[load]\nrate = '300/s'\n\
         [phases]\nwarmup = '100ms'\nsettle = '0s'\nload = '5s'\n",
        server.address
    );
    bench.write("plan.toml", &plan);
    let ended = bench.assize(&["capacity", "plan.toml", "--each", "800ms", "--json"]);
    let found: Value = serde_json::from_str(&ended.out).unwrap_or_else(|_| panic!("{}{}", ended.out, ended.err));
    // Neighbours on the machine may make the generator late; what was found until then holds all
    // the same.
    assert!(ended.code == 0 || ended.code == 2 && found["undecided"].is_object(), "{found}");
    let side = |name: &str| found[name].as_f64();
    assert!(side("passed").is_none_or(|rate| rate < 560.0), "{found}");
    assert!(side("failed").is_none_or(|rate| rate > 420.0), "{found}");
    assert!(side("saturated").is_some_and(|rate| rate < 560.0), "{found}");
    assert!(found["attempts"].as_array().is_some_and(|attempts| attempts.len() >= 3), "{found}");
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn a_graceful_stop_waits_for_slow_answers() {
    let bench = Bench::new();
    let server = slow_store(Duration::from_secs(3));
    let plan = format!(
        "system.endpoints = ['{}']
         client.timeout = '20s'
         workload.kind = 'scenario'
         workload.scenario = [{{ name = 'visit', step = [{{ request = 'PUT /1', body = '1' }}] }}]
         load = {{ rate = '1/s', graceful_stop = '20s' }}
         phases = {{ warmup = '0s', settle = '0s' }}
         objectives.p50 = '15s'",
        server.address
    );
    bench.write("plan.toml", &plan);
    let ended = bench.assize(&["capacity", "plan.toml", "--each", "900ms", "--to", "1/s"]);
    assert!(ended.out.contains("1/s  passed") && !ended.out.contains("never"), "{}{}", ended.out, ended.err);
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn each_rate_is_measured_for_a_whole_visit() {
    let bench = Bench::new();
    let server = slow_store(Duration::ZERO);
    let plan = format!(
        "system.endpoints = ['{}']
         workload.kind = 'scenario'
         workload.scenario = [{{ step = [{{ request = 'PUT /1', body = '1', think = '1s', repeat = 2 }}] }}]
         load.rate = '1/s'
         phases = {{ warmup = '0s', settle = '0s' }}
         objectives.p50 = '15s'",
        server.address
    );
    bench.write("plan.toml", &plan);
    bench.assize(&["capacity", "plan.toml", "--each", "500ms", "--to", "1/s"]).says(&["a visit pauses for up to 2"]);
    let stored = std::fs::read_to_string(bench.path("runs/latest/plan.toml")).unwrap();
    // The last run is the confirmation, which lasts four times as long.
    assert!(stored.contains(r#"warmup = "2000000us""#) && stored.contains(r#"load = "8000000us""#), "{stored}");
}

#[test]
fn plans_without_a_rate_or_in_virtual_time_are_refused_with_a_hint() {
    let bench = Bench::new();
    bench.assize(&["capacity", "bench/raft-kv"]).refuses(69, &["closed loop", "load={rate="]);
    for testbed in ["virtual", "simulated"] {
        bench
            .assize(&["capacity", "raft-kv", "--set", &format!("testbed={testbed}")])
            .refuses(69, &["--set testbed=auto"]);
    }
    bench.assize(&["capacity", "raft-kv", "--from", "0/s"]).expect(64);
    bench.assize(&["capacity", "raft-kv", "--from", "9/s", "--to", "8/s"]).refuses(64, &["not below `--from`"]);
    bench.assize(&["capacity", "raft-kv", "--each", "fast"]).expect(64);
}
