//! Tests the diagnosis of a load, and the gates on the number of calls.

use std::path::Path;

use serde_json::Value;

use crate::bench::{Bench, CommandOutput, with_settings};
use crate::compose::TestImage;

const LOAD: &str = r#"
seed = 1
client = { processes = 100, timeout = "20s" }
workload = { kind = "scenario", scenario = [{ name = "visit", step = [{ request = "GET /basket" }] }] }
load.rate = "30/s"
phases = { warmup = "0s", load = "4s", settle = "0s" }
objectives.p50 = "500ms"
"#;
const PROCESSES: &str = r#"
testbed = "namespaces"
[system]
kind = "command"
vars.mistake = "none"
roles.shop.start = "/usr/bin/python3 services.py {vars.mistake} {addr} {stock.addr}"
roles.stock = { start = "/usr/bin/python3 services.py {vars.mistake} {addr}", clients = false }
"#;
const CONTAINERS: &str = r#"
system = { kind = "compose", file = "compose.yaml", services = ["stock"], endpoints = ["shop:80"], ready = "GET /" }
"#;
const ONE_AT_A_TIME: [&str; 4] = ["testbed=virtual", "client.processes=1", "load.rate=3/s", "phases.load=2s"];

fn with_shop(bench: Bench, system: &str) -> Bench {
    bench.write("services.py", include_str!("bottlenecks/services.py"));
    bench.write("plan.toml", &[LOAD, system].concat());
    bench
}

fn run(bench: &Bench, mistake: &str, set: &[&str]) -> CommandOutput {
    let mistake = format!("system.vars.mistake={mistake}");
    bench.assize(&with_settings(&["run", "plan.toml", "--set", &mistake], set))
}

#[track_caller]
fn assert_bottleneck(bench: &Bench, kind: &str, node: &str) -> Value {
    let diagnosis = &bench.results()["diagnosis"];
    let found = &diagnosis["bottleneck"];
    assert!(found["kind"] == kind && found["node"] == node, "{diagnosis:#}");
    found.clone()
}

fn read(bench: &Bench, file: &str) -> String {
    std::fs::read_to_string(bench.path("runs/latest").join(file)).unwrap()
}

#[test]
#[ignore = "needs idle processors: cargo xtask test"]
fn planted_bottlenecks_are_named_and_a_healthy_shop_has_none() {
    testkit::require!(&["/usr/bin/python3"], root = true);
    let bench = with_shop(Bench::exclusive(), PROCESSES);
    for (kind, node) in [("pool", "shop"), ("workers", "shop"), ("cpu", "stock"), ("dependency", "stock")] {
        run(&bench, kind, &[]).says(&["bottleneck", "shop → stock: GET /items/?"]);
        assert_eq!(assert_bottleneck(&bench, kind, node)["call"], "GET /items/?");
    }
    let page = read(&bench, "report.html");
    let ids = ["bottleneck", "time", "outcomes", "services", "calls", "timeline"];
    assert!(ids.map(|id| page.find(&format!("id=\"{id}\"")).expect(id)).is_sorted());
    assert!(!read(&bench, "activity.jsonl").contains("/73519"), "values stay out");

    run(&bench, "none", &[]).expect(0);
    assert_eq!(bench.results()["diagnosis"]["bottleneck"], Value::Null);
    run(&bench, "pool", &["testbed=loopback"]).says(&["Requests queue at or behind `shop`", "no calls were seen"]);
}

#[test]
#[ignore = "needs idle processors: cargo xtask test"]
fn a_pool_is_named_in_containers() {
    testkit::require!(&["/usr/bin/python3"]);
    let Some(image) = TestImage::with("a_pool_is_named_in_containers", &["sh"]) else { return };
    let bench = with_shop(Bench::exclusive(), CONTAINERS);
    let mounts = ["/usr", "/lib", "/lib64"].into_iter().filter(|folder| Path::new(folder).exists());
    let mounts = Value::from_iter(mounts.map(|it| format!("{it}:{it}:ro")).chain(["./services.py:/app.py:ro".into()]));
    let image = image.name();
    let service = format!(
        "image: {image}, dns: 127.0.0.1, init: true, volumes: {mounts}, command: /usr/bin/python3 /app.py pool 0.0.0.0:80"
    );
    bench.write("compose.yaml", &format!("services:\n  shop: {{ {service} stock:80 }}\n  stock: {{ {service} }}\n"));
    bench.assize(&["run", "plan.toml"]).says(&["shop → stock: GET /items/?"]);
    assert_bottleneck(&bench, "pool", "shop");
}

#[test]
#[ignore = "one at a time: cargo xtask test"]
fn calls_are_counted_by_the_wall_clock_unless_the_plan_watches_nothing() {
    testkit::require!(&["/usr/bin/python3"], root = true);
    let bench = with_shop(Bench::exclusive(), PROCESSES);
    let set = ["client.processes=1", "load.rate=1/s", "phases.load=6s", "objectives={ calls = 1 }"];
    run(&bench, "loop", &set).expect(1).says(&["7 × `GET /prices/?`"]);
    run(&bench, "none", &["objectives={}", "phases.load=1s", "report.diagnosis=false"]).expect(0);
    assert!(!bench.path("runs/latest/activity.jsonl").exists());
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn an_objective_counts_only_the_calls_whose_request_is_known() {
    testkit::require!(virtual time);
    testkit::require!(&["/usr/bin/python3"]);
    let bench = with_shop(Bench::new(), PROCESSES);
    let limited = |mistake, limit| run(&bench, mistake, &[&ONE_AT_A_TIME[..], &[limit]].concat());
    limited("none", "objectives.calls=1").expect(0);
    limited("loop", "objectives.calls.visit=7")
        .expect(1)
        .says(&["calls of `visit: GET /basket`", "7 × `GET /prices/?`"]);
    limited("polls", "objectives.calls=1").expect(2).says(&["`GET /news` (also sent without a request)"]);
    limited("streams", "objectives.calls=0").expect(2).says(&["during the response"]);
    assert!(limited("none", "objectives.calls.vist=1").err.contains("there is no step or scenario `vist`"));
    let overlapping = ["testbed=virtual", "phases.load=1s", "objectives.calls=1"];
    run(&bench, "none", &overlapping).expect(2).says(&["send one at a time"]);
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn a_comparison_names_the_added_call() {
    testkit::require!(virtual time);
    testkit::require!(&["/usr/bin/python3"]);
    let bench = with_shop(Bench::new(), PROCESSES);
    let compare = |over| {
        let arguments = ["compare", "plan.toml", "--times", "1", "--fail-if", "calls > +0%", "--over", over];
        bench.assize(&with_settings(&arguments, &ONE_AT_A_TIME))
    };
    compare("system.vars.mistake=none,loop").expect(1).says(&["went from 1 to 8: +7 × `GET /prices/?`"]);
    compare("system.vars.mistake=none,pool").expect(0);
}

#[test]
fn a_fault_has_its_figures_before_during_and_after() {
    let bench = Bench::new();
    let fault = "faults={ at = [{ at = '2s', lasts = '2s', kind = 'pause', target = 'all' }] }";
    bench.assize(&with_settings(
        &["run", "raft-kv", "--seed", "1"],
        &["testbed=simulated", "load.rate=50/s", "phases.load=9s", fault],
    ));
    let results = bench.results();
    let rates = [0, 1, 2].map(|phase| results["fault_phases"][phase]["rate"].as_f64().unwrap());
    assert!(rates[0] > 20.0 && rates[1] < 5.0 && rates[2] > 20.0, "{rates:?}");
    assert!(read(&bench, "report.html").contains("Around each fault"));
}

#[test]
#[ignore = "needs idle processors: cargo xtask test"]
fn a_sample_of_a_busy_servers_connections_gives_the_number_of_its_calls() {
    testkit::require!(&["redis-server"], root = true);
    let bench = Bench::exclusive();
    let plan = crate::bench::root().join("suites/bottlenecks/cost-redis.toml").display().to_string();
    // Large values count as several segments, so a low rate is enough.
    let set = ["load={ rate = '2000/s' }", "client.processes=64", "workload.value_size=16KiB", "phases.load=4s"];
    bench.assize(&with_settings(&["run", &plan], &set)).says(&["estimated from a sample"]);
    let results = bench.results();
    let calls = results["diagnosis"]["calls"].as_array().unwrap();
    let per_request: f64 = calls.iter().filter_map(|call| call["per_request"].as_f64()).sum();
    assert!((0.5..1.5).contains(&per_request), "{calls:?}");
}
