//! Tests systems that the user describes in a plan: the stores of `examples/`, started by commands,
//! and a store that is already running.

use std::net::TcpListener;
use std::process::{Command, Stdio};

use serde_json::Value;
use testkit::KillOnDrop;

use crate::bench::{Bench, exclusive, root};

fn store(plan: &str, seed: u64) -> (i32, Value) {
    Bench::new().run_example(plan, seed, &["phases.load=5s"])
}

#[test]
#[ignore = "one at a time: cargo xtask test"]
fn the_wrong_store_is_invalid_and_the_witness_says_why() {
    testkit::require!(&["python3"]);
    let _exclusive = exclusive();
    let found = (1..=3).map(|seed| store("store/wrong", seed)).find(|(code, _)| *code == 1);
    let (_, results) = found.expect("invalid for one of three seeds");
    assert_eq!(results["verdict"], "invalid");
    assert!(results["anomalies"][0]["story"].as_array().is_some_and(|story| story.len() >= 2));
}

#[test]
#[ignore = "one at a time: cargo xtask test"]
fn the_right_store_is_valid() {
    testkit::require!(&["python3"]);
    let _exclusive = exclusive();
    let (code, results) = store("store/right", 1);
    assert_eq!((code, &results["verdict"]), (0, &"valid".into()), "{}", results["reasons"]);
    assert_eq!(results["faults"][0]["proven"], true, "{}", results["faults"]);
}

/// As a library, on loopback.
#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn transactions_on_sqlite_are_right_and_statements_alone_are_not() {
    testkit::require!(&["python3"]);
    let _exclusive = exclusive();
    let (code, results) = store("sqlite/right", 1);
    assert_eq!((code, &results["verdict"]), (0, &"valid".into()), "{}", results["reasons"]);
    let found = (1..=5).map(|seed| store("sqlite/wrong", seed)).any(|(code, _)| code == 1);
    assert!(found, "invalid for one of five seeds");
}

/// Over HTTP templates for functions that no register has.
#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn a_broker_that_forgets_loses_values_and_gives_held_locks_away() {
    testkit::require!(&["python3"]);
    let _exclusive = exclusive();
    let run = |plan: &str, seed| Bench::new().run_example(plan, seed, &["phases.load=3s"]);
    for object in ["queue", "lock"] {
        let (code, results) = run(&format!("broker/{object}"), 1);
        assert_eq!((code, &results["verdict"]), (0, &"valid".into()), "{}", results["reasons"]);
        let wrong = format!("broker/{object}-wrong");
        let found = (1..=3).map(|seed| run(&wrong, seed)).any(|(code, _)| code == 1);
        assert!(found, "{object}: invalid for one of three seeds");
    }
}

const ATTACHED: &str = r#"
name = "attached"
seed = 1

[system]
endpoints = ["ADDRESS"]

[client]
kind = "http"
processes = 8
get = { request = "GET /kv/{key}", missing = [404] }
put = { request = "PUT /kv/{key}", body = "{value}" }

[workload]
keys = 4

[load]
rate = "150/s"

[phases]
warmup = "300ms"
load = "2s"
settle = "200ms"

[objectives]
model = "linearizable"
lost_writes = 0
"#;

/// Twice against the same store: each run asks under a prefix of its own, so what the first left
/// does not confuse the second.
#[test]
#[ignore = "one at a time: cargo xtask test"]
fn a_system_that_runs_already_is_attached_to_and_left_running() {
    testkit::require!(&["python3"]);
    let bench = Bench::exclusive();
    let (mut store, address) = start_store(&bench);
    bench.write("attached.toml", &ATTACHED.replace("ADDRESS", &address));
    for _ in 0..2 {
        bench.assize(&["run", "attached.toml", "--quiet"]).expect(0);
        let results = bench.results();
        assert_eq!((&results["verdict"], &results["testbed"]), (&"valid".into(), &"attached".into()));
        assert!(results["operations"]["ok"].as_u64() > Some(200), "{}", results["operations"]);
        assert!(
            results["notes"].to_string().contains("only commands of the plan can break it"),
            "{}",
            results["notes"]
        );
    }
    assert!(store.0.try_wait().expect("our child").is_none(), "the store was not ours to stop");
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn faults_need_a_system_that_was_deployed() {
    let bench = Bench::new();
    let plan = ATTACHED.replace("ADDRESS", "127.0.0.1:1");
    let fault = "[[faults.at]]\nat = \"500ms\"\nlasts = \"500ms\"\nkind = \"kill\"\ntarget = \"random\"\n";
    bench.write("attached.toml", &format!("{plan}\n{fault}"));
    bench.assize(&["run", "attached.toml", "--strict"]).refuses(69, &["faults cannot be injected"]);
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn a_system_that_does_not_answer_is_69() {
    let bench = Bench::new();
    bench.write("attached.toml", &ATTACHED.replace("ADDRESS", "127.0.0.1:1"));
    bench.assize(&["run", "attached.toml"]).refuses(69, &["127.0.0.1:1"]);
}

/// Starts the right store; returns it and its address.
fn start_store(bench: &Bench) -> (KillOnDrop, String) {
    let address = TcpListener::bind("127.0.0.1:0").and_then(|free| free.local_addr()).expect("a port").to_string();
    let program = root().join("examples/store/right.py");
    let folder = bench.path("data");
    let mut command = Command::new("python3");
    command.arg(program).args([&address, &address]).arg(folder).stderr(Stdio::null());
    (KillOnDrop::listening(command, &address).expect("the store comes up"), address)
}
