//! Tests `system.restart`, in virtual and in real time, on the store of `aiming`.

use crate::aiming::{self, with_store};
use crate::bench::{Bench, CommandOutput};

/// After the kill, its next starts fail until it has had so many.
const START: &str = "system.start=echo >>{dir}/starts; starts=$(wc -l <{dir}/starts); \
    if [ $starts -gt 1 -a $starts -lt {vars.starts} ]; then echo the peer is not there; exit 3; fi; \
    exec ./store {ip} {port} {dir} none";
const KILL: &str = "faults.at=[{ at = '500ms', lasts = '200ms', kind = 'kill', target = 'n1' }]";

fn run(bench: &Bench, set: &[&str]) -> CommandOutput {
    aiming::run(bench, &[&[START, KILL, "recovery.timeout=3s", "phases.load=4s"], set].concat())
}

fn starts_again_until_it_keeps_exiting(testbed: &str) {
    testkit::require!(&["cc"], root = false);
    let bench = with_store(Bench::new());
    std::fs::copy(bench.path("app/store"), bench.path("store")).unwrap();
    let policy = "system.restart=on-failure";
    run(&bench, &[testbed, "system.vars.starts=4"]).expect(1).says(&["ended by itself with exit code 3"]);
    run(&bench, &[testbed, "system.vars.starts=4", policy]).expect(0);
    assert_eq!(std::fs::read_to_string(bench.path("runs/latest/said.jsonl")).unwrap().matches("policy").count(), 2);
    run(&bench, &[testbed, "system.vars.starts=999", policy]).expect(1).says(&["exit code 3", "the peer is not there"]);
}

#[test]
fn a_node_starts_again_in_virtual_time_until_it_keeps_exiting() {
    testkit::require!(virtual time);
    starts_again_until_it_keeps_exiting("testbed=virtual");
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn a_node_starts_again_in_real_time_until_it_keeps_exiting() {
    starts_again_until_it_keeps_exiting("testbed=loopback");
}

#[test]
fn an_exit_that_no_fault_explains_fails_the_run_although_the_node_is_back() {
    testkit::require!(virtual time);
    testkit::require!(&["cc"], root = false);
    let bench = with_store(Bench::new());
    std::fs::copy(bench.path("app/store"), bench.path("store")).unwrap();
    let start = "system.start=test -e {dir}/once && exec ./store {ip} {port} {dir} none; touch {dir}/once; \
                 ./store {ip} {port} {dir} none & sleep 1; exit 4";
    aiming::run(&bench, &[start, "system.restart=always"]).expect(1).says(&["exit code 4", "No fault was in force"]);
}
