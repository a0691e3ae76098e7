//! Tests that a system must recover while its load goes on, and that the last requests get their time.

use crate::bench::{Bench, CommandOutput, with_settings};

const PLAN: &str = r#"
testbed = "virtual"
seed = 1
system.kind = "command"
system.start = "/usr/bin/python3 -S server.py {ip} {port} {vars.costs}"
client = { timeout = "2s", processes = 50 }
workload = { kind = "scenario", scenario = [{ step = [{ request = "GET /" }] }] }
load.rate = "5/s"
phases = { warmup = "0s", load = "20s", settle = "4s" }
recovery.timeout = "8s"
faults.at = [{ at = "4s", lasts = "2s", kind = "pause", target = "n1" }]
"#;

pub fn bench() -> Bench {
    let bench = Bench::new();
    bench.write("server.py", include_str!("recovery_under_load.py"));
    bench.write("plan.toml", PLAN);
    bench
}

fn run(settings: &[&str]) -> CommandOutput {
    bench().assize(&with_settings(&["run", "plan.toml"], settings))
}

#[test]
fn an_overload_that_outlasts_its_fault_fails() {
    testkit::require!(virtual time);
    let costs = "system.vars.costs=0.1 0.3";
    run(&[costs]).expect(1).says(&["did not recover: under the load"]);
    run(&[costs, "client.timeout=20s"]).expect(1).says(&["backlog"]);
    run(&[costs, "phases.load=10s"]).expect(1).says(&["did not recover: under the load", "the load lasted"]);
}

#[test]
fn only_errors_of_the_server_show_an_overload() {
    testkit::require!(virtual time);
    run(&["system.vars.costs=0.1 0.2 500"]).expect(1).says(&["did not recover: under the load"]);
    run(&["system.vars.costs=0.1 0.2 401"]).expect(2).says(&["requests are refused"]);
}

#[test]
fn a_shrinking_backlog_and_an_intended_overload_pass() {
    testkit::require!(virtual time);
    run(&["system.vars.costs=0.19 0.19", "client.timeout=5s"]).expect(0);
    let overload = "system.vars.costs=0.25 0.25";
    run(&[overload]).expect(1).says(&["error share after the faults"]);
    run(&[overload, "objectives.error_share=100%"]).expect(0);
}

#[test]
fn timeouts_that_hide_a_shrinking_backlog_are_undecided() {
    testkit::require!(virtual time);
    run(&["system.vars.costs=0.195 0.195", "client.timeout=1s"]).expect(2).says(&["while the load ran"]);
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn a_search_follows_an_overload_until_the_recovery_timeout() {
    testkit::require!(virtual time);
    let search = |costs| {
        let command = ["explore", "plan.toml", "--seed=1", "--times=8", "--until-invalid", "--minimize-for=0s"];
        bench().assize(&with_settings(&command, &[costs, "explore.faults=['pause']", "recovery.timeout=20s"]))
    };
    search("system.vars.costs=0.1 0.33 500").expect(1).says(&["did not recover: under the load"]);
    search("system.vars.costs=0.1 0.1 500").expect(0);
}

#[test]
fn the_last_requests_get_their_whole_timeout() {
    testkit::require!(virtual time);
    run(&["system.vars.costs=1 1", "faults={}", "phases.load=1s", "client.timeout=9s", "objectives.error_share=0%"])
        .expect(0);
}

#[test]
fn a_scenario_that_ends_before_the_load_gets_no_overtime() {
    testkit::require!(virtual time);
    let bench = Bench::new();
    bench.write(
        "plan.toml",
        "testbed = 'virtual'
        system = { kind = 'command', start = 'exec python3 -IS -m http.server --bind {ip} {port}' }
        workload.kind = 'scenario'
        workload.scenario = [{ lasts = '2s', load.rate = '5/s', step = [{ request = 'GET /plan.toml' }] }]
        phases = { warmup = '0s', load = '7s' }
        faults.at = [{ at = '4s', lasts = '400ms', kind = 'pause', target = 'n1' }]",
    );
    bench.assize(&["run", "plan.toml"]).expect(2);
    assert_eq!(bench.results()["scenarios"][0]["begun"], 10);
}
