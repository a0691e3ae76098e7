//! Tests that `try` and `run` blame a mistake in the plan on the plan, in the same words.

use crate::bench::{Bench, with_settings};

const KINDS: [&str; 3] = ["register", "set", "counter"];

const PLAN: &str = r#"
testbed = "virtual"
seed = 1
system.kind = "command"
system.start = "/usr/bin/python3 -S store.py {vars.address} {vars.folder} {vars.lag}"
system.vars = { address = "{ip} {port}", folder = "{dir}", lag = 0 }
load.rate = "40/s"
phases = { warmup = "0s", load = "2s" }
workload = { kind = "KIND", keys = 4 }
client.read.request = "GET /KIND/{key}"
client.WRITE.request = "POST /KIND/{key}/{value}"
"#;

fn bench(kind: &str) -> Bench {
    let bench = Bench::new();
    let write = if kind == "register" { "write" } else { "add" };
    bench.write("store.py", include_str!("plan_mistakes.py"));
    bench.write("plan.toml", &PLAN.replace("KIND", kind).replace("WRITE", write));
    bench
}

#[track_caller]
fn check(bench: &Bench, commands: &[&str], settings: &[&str], code: i32, part: &str) {
    for command in commands {
        let output = bench.assize(&with_settings(&[command, "plan.toml"], settings)).expect(code);
        let text = Vec::from_iter(output.out.split_whitespace().chain(output.err.split_whitespace())).join(" ");
        assert!(text.contains(part), "`{part}` is missing in:\n{text}");
    }
}

#[test]
fn a_read_in_the_wrong_place_is_no_lost_write() {
    testkit::require!(virtual time);
    for kind in KINDS {
        let typo = format!("client.read.request=GET /{kind}/x{{key}}");
        check(&bench(kind), &["try", "run"], &[&typo], 2, "look at `client.");
    }
}

#[test]
fn a_trial_waits_for_reads_that_lag() {
    testkit::require!(virtual time);
    for kind in KINDS {
        check(&bench(kind), &["try"], &["system.vars.lag=2"], 0, "a later read has found a write");
    }
    check(&bench("set"), &["try"], &["system.vars.lag=12", "objectives.model=jepsen"], 0, "a later read");
}

#[test]
fn data_of_an_earlier_run_is_no_anomaly() {
    testkit::require!(virtual time);
    for kind in KINDS {
        let bench = bench(kind);
        check(&bench, &["run"], &["system.vars.folder=."], 0, "VALID");
        check(&bench, &["run", "try"], &["system.vars.folder=."], 2, "`[system]` has no `{dir}`");
    }
}

#[test]
fn a_plan_without_a_folder_excuses_no_stale_read() {
    testkit::require!(virtual time);
    check(&bench("register"), &["run"], &["system.vars.folder=.", "system.vars.lag=1"], 1, "stale read");
}

#[test]
fn missing_and_misspelt_placeholders_are_named() {
    testkit::require!(virtual time);
    let bench = bench("register");
    let one_key = ["client.read.request=GET /register/a", "client.write.request=POST /register/a/{value}"];
    check(&bench, &["try", "run"], &one_key, 2, "`client.write` has no `{key}`");
    check(&bench, &["try"], &[one_key[0], one_key[1], "workload.keys=1"], 0, "every operation was answered");
    check(&bench, &["try"], &["system.files.config=log {name} port {prot}"], 0, "warning: `{prot}` is not a");
}

#[test]
fn a_start_error_says_where_the_server_listens() {
    testkit::require!(virtual time);
    let bench = bench("register");
    check(&bench, &["try"], &["system.vars.address=127.0.0.1 {port}"], 69, "it listens on 127.0.0.1:");
    check(&bench, &["run"], &["system.vars.address=0.0.0.0 4321"], 69, "it listens on 0.0.0.0:4321");
    let with_own_probe = ["system.vars.address=127.0.0.1 {port}", "system.ready=sleep 1"];
    check(&bench, &["try", "run"], &with_own_probe, 2, "must listen on `{addr}`");
}
