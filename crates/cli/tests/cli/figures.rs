//! Tests the figures by which people decide: recovery, errors, CPU time, and latency on a busy machine.

use std::sync::atomic::{AtomicBool, Ordering};

use crate::bench::{Bench, CommandOutput, with_settings};

const PLAN: &str = r#"
testbed = "loopback"
seed = 1
system.kind = "command"
system.nodes = 1
system.start = "/usr/bin/python3 -S server.py {ip} {port} {vars.mode}"
client.timeout = "20s"
workload = { kind = "scenario", scenario = [{ name = "visit", step = [{ request = "GET /" }] }] }
load.rate = "4/s"
phases = { warmup = "0s", load = "5s", settle = "0s" }
"#;

fn run(bench: &Bench, settings: &[&str]) -> CommandOutput {
    bench.write("server.py", include_str!("figures.py"));
    bench.write("plan.toml", PLAN);
    bench.assize(&with_settings(&["run", "plan.toml"], settings))
}

#[test]
fn a_cache_does_not_hide_an_outage() {
    testkit::require!(virtual time);
    let bench = Bench::new();
    let system = "system={ kind = 'command', roles.app = { nodes = 1 }, roles.db = { nodes = 1, clients = false }, \
                  start = '/usr/bin/python3 -S server.py {ip} {port} caches {db.ip} {db.port}' }";
    let fault = "faults.at=[{ at = '3s', lasts = '7s', kind = 'kill', target = 'db' }]";
    let ended = run(&bench, &["testbed=virtual", system, fault, "phases.load=14s", "objectives.recovery=2s"]);
    ended.expect(1).says(&["recovery time"]);
    let seconds = bench.results()["faults"][0]["recovery"]["seconds"].as_f64();
    assert!(seconds.is_some_and(|seconds| (6.5..8.0).contains(&seconds)), "{seconds:?}");
}

#[test]
fn errors_stand_beside_the_latency() {
    testkit::require!(virtual time);
    let bench = Bench::new();
    let ended = run(&bench, &["testbed=virtual", "system.vars.mode=fails", "objectives.error_share=30%"]).expect(0);
    let verdict = ended.out.split("\n\n").find(|lines| lines.starts_with("VALID")).expect("a verdict");
    assert!(verdict.contains("5 of 20 operations (25 %) failed"), "{verdict}");
    ended.says(&["answered only"]);
    let results = bench.results();
    assert_eq!(results["latency_us"]["p99"], "never");
    assert!(results["answered_latency_us"]["p99"].is_number(), "{results}");
    run(&bench, &["testbed=virtual", "system.vars.mode=fails", "objectives.error_share=30%", "objectives.p99=10s"])
        .expect(1);
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn the_cpu_time_of_a_node_includes_its_ended_processes() {
    let bench = Bench::new();
    run(&bench, &["system.vars.mode=forks"]).expect(0);
    let micros = bench.results()["resources"]["cpu_us_per_ok"].as_f64();
    assert!(micros.is_some_and(|micros| (16_000.0..40_000.0).contains(&micros)), "{micros:?}");
}

/// Runs `work` beside four threads for each processor that only compute.
fn on_a_busy_machine<T>(work: impl FnOnce() -> T) -> T {
    let is_over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        for _ in 0..4 * std::thread::available_parallelism().map_or(1, usize::from) {
            scope.spawn(|| {
                while !is_over.load(Ordering::Relaxed) {
                    std::hint::spin_loop();
                }
            });
        }
        let result = std::panic::catch_unwind(std::panic::AssertUnwindSafe(work));
        is_over.store(true, Ordering::Relaxed);
        result.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

#[test]
#[ignore = "needs idle processors: cargo xtask test"]
fn a_busy_machine_excuses_only_the_misses_that_it_explains() {
    let bench = Bench::exclusive();
    // With `nice` it also waits where the scheduler groups threads by their session.
    let start = "system.start=nice /usr/bin/python3 -S server.py {ip} {port} {vars.mode}";
    let measure = |mode: &str, objective: &str| run(&bench, &[start, mode, objective, "load.rate=2/s"]);
    on_a_busy_machine(|| {
        let delayed = measure("system.vars.mode=computes", "objectives.p90=26ms");
        // A scheduler may favour the server so much that it meets the objective.
        if delayed.code != 0 {
            delayed.expect(2).says(&["the machine was busy"]);
            assert_eq!(bench.results()["trusted"], false);
        }
        run(&bench, &["system.vars.mode=sleeps", "objectives.p50=100ms"]).expect(1);
    });
    measure("system.vars.mode=computes", "objectives.p90=10ms").expect(1);
}
