//! Tests `assize capacity` against a server whose limit is known.

use std::sync::Mutex;
use std::time::{Duration, Instant};

use serde_json::Value;
use testkit::http::{Server, Store, Then};

use crate::bench::{Bench, exclusive};

/// Serves one request at a time and takes 2 ms for each: 500 a second at most.
fn slow_store() -> Server {
    let (store, free_from) = (Store::default(), Mutex::new(Instant::now()));
    Server::start(move |asked| {
        // A sleep that is too long by chance is made up for by the next one, so the limit is exact.
        let done = {
            let mut free_from = free_from.lock().expect("no panic");
            *free_from = (*free_from).max(Instant::now()) + Duration::from_millis(2);
            *free_from
        };
        std::thread::sleep(done.saturating_duration_since(Instant::now()));
        let (status, body) = store.carry_out(asked);
        let head = format!("HTTP/1.1 {status} X\r\nContent-Length: {}\r\n\r\n", body.len());
        ((head + &body).into_bytes(), Then::Keep)
    })
}

#[test]
fn the_limit_of_a_server_lies_in_the_bracket() {
    let _exclusive = exclusive();
    let (bench, server) = (Bench::new(), slow_store());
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
fn plans_without_a_rate_or_in_virtual_time_are_refused_with_a_hint() {
    let bench = Bench::new();
    let refused = bench.assize(&["capacity", "bench/raft-kv"]).expect(69);
    assert!(refused.err.contains("closed loop") && refused.err.contains("load={rate="), "{}", refused.err);
    for testbed in ["virtual", "simulated"] {
        let refused = bench.assize(&["capacity", "raft-kv", "--set", &format!("testbed={testbed}")]).expect(69);
        assert!(refused.err.contains("--set testbed=loopback"), "{}", refused.err);
    }
    bench.assize(&["capacity", "raft-kv", "--from", "0/s"]).expect(64);
    bench.assize(&["capacity", "raft-kv", "--each", "fast"]).expect(64);
}
