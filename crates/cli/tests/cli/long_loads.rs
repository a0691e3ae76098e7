//! Tests the report of a load that is too long to be read whole.

use std::sync::atomic::{AtomicU64, Ordering};

use testkit::http::{Server, Then};

use crate::bench::Bench;

const PLAN: &str = r#"
system = { endpoints = ["ADDRESS"], settle = "0s" }
load = { profile = "closed", processes = 4, count = 24000 }
phases = { warmup = "0s", load = "5m", settle = "0s" }
objectives.error_share = "50%"
workload.kind = "scenario"
workload.scenario = [{ name = "visit", step = [{ request = "GET /", check = { text = "fine" } }] }]
"#;

/// Runs the plan on a server that answers its requests by their numbers.
fn run(exit_code: i32, answer: fn(u64) -> (u16, &'static str)) -> serde_json::Value {
    let requests = AtomicU64::new(0);
    let server = Server::start(move |_| {
        let (status, body) = answer(requests.fetch_add(1, Ordering::Relaxed));
        (format!("HTTP/1.1 {status} X\r\nContent-Length: {}\r\n\r\n{body}", body.len()).into(), Then::Keep)
    });
    let bench = Bench::outside_checkout();
    bench.write("plan.toml", &PLAN.replace("ADDRESS", &server.address.to_string()));
    bench.assize(&["run", "plan.toml"]).expect(exit_code);
    bench.results()
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn every_error_of_a_long_load_is_counted() {
    let results = run(0, |number| if number % 10 == 3 { (500, "sorry") } else { (200, "fine") });
    assert_eq!(results["operations"]["ok"], 21_600);
    assert_eq!(results["checks"][0]["operations"], 24_000);
    assert_eq!(results["error_messages"][0]["count"], 2_400, "{}", results["error_messages"]);
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn rare_wrong_answers_in_a_long_load_are_found_and_counted() {
    let results = run(1, |number| if number % 4001 == 4000 { (200, "odd") } else { (200, "fine") });
    assert!(results.to_string().contains("so it was 5 times"), "{}", results["problems"]);
}
