//! Tests `[tasks]` in virtual time, on a service that loses, delays or repeats single tasks.

use crate::bench::{Bench, CommandOutput, with_settings};

const PLAN: &str = r#"
testbed = "virtual"
seed = 1
system = { kind = "command", start = "exec /usr/bin/python3 -S service.py {ip} {port} {vars.defects}" }
client = { add = { request = "POST /{key}/{value}", ok = [202] }, read.request = "GET /{key}" }
load.rate = "10/s"
phases = { warmup = "0s", load = "2s", settle = "1s" }
faults.recover = "0s"
recovery.timeout = "5s"
"#;
const EXACTLY_ONCE: &str = "tasks={ done = 'exactly-once', within = '5s' }";

fn run(bench: &Bench, defects: &str, set: &[&str]) -> CommandOutput {
    bench.write("service.py", include_str!("tasks/service.py"));
    bench.write("plan.toml", PLAN);
    bench.assize(&with_settings(&["run", "plan.toml", "--set", &format!("system.vars.defects={defects}")], set))
}

/// Expects this exit code and these findings about tasks, from the run and from a later check.
fn check(defects: &str, set: &[&str], code: i32, kinds: &[&str]) {
    let bench = Bench::new();
    run(&bench, defects, set).expect(code);
    let results = bench.results();
    let findings = || results["findings"].as_array().into_iter().flatten().filter(|it| it["check"] == "tasks are done");
    assert_eq!(Vec::from_iter(findings().filter_map(|it| it["kind"].as_str())), kinds, "{defects}");
    let titles = Vec::from_iter(findings().filter_map(|it| it["title"].as_str()));
    bench.assize(&["check", "runs/latest"]).expect(code).says(&titles);
}

#[test]
fn lost_late_and_repeated_tasks_are_told_apart() {
    testkit::require!(virtual time);
    testkit::require!(&["/usr/bin/python3"], root = false);
    check("lost late repeated", &[EXACTLY_ONCE], 1, &["lost-tasks", "late-tasks", "repeated-tasks"]);
    check("backlog", &[EXACTLY_ONCE], 1, &["late-tasks"]);
    check("repeated", &[EXACTLY_ONCE], 1, &["repeated-tasks"]);
    check("late repeated", &["tasks.within=12s"], 0, &[]);
}

#[test]
fn the_time_for_a_task_counts_from_the_heal() {
    testkit::require!(virtual time);
    testkit::require!(&["/usr/bin/python3"], root = false);
    let pause = "faults.at=[{ at = '1s', lasts = '5s', kind = 'pause', target = 'n1' }]";
    check("late", &[EXACTLY_ONCE, "phases.load=7s", pause], 0, &[]);
}

#[test]
fn tasks_that_were_not_seen_in_time_are_undecided() {
    testkit::require!(virtual time);
    testkit::require!(&["/usr/bin/python3"], root = false);
    check("idle", &[EXACTLY_ONCE], 2, &["tasks-undecided"]);
    check("none", &["tasks.within=1s", "workload.mix={ add = 1.0 }"], 2, &["tasks-undecided"]);
}

#[test]
fn an_element_that_one_final_read_misses_is_not_lost() {
    testkit::require!(virtual time);
    testkit::require!(&["/usr/bin/python3"], root = false);
    check("flickers", &["workload={ kind = 'set-full', mix = { add = 1.0 } }", "objectives.lost_writes=0"], 0, &[]);
}

#[test]
fn settings_that_contradict_tasks_are_refused() {
    for setting in ["workload.kind=counter", "objectives.model=linearizable", "phases.final_reads=false"] {
        run(&Bench::new(), "none", &[EXACTLY_ONCE, setting]).refuses(65, &["`[tasks]`"]);
    }
}
