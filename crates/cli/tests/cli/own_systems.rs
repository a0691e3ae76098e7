//! Tests systems that the user describes in a plan: the stores of `examples/`, started by commands,
//! and a store that is already running.

use std::net::TcpListener;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::bench::{Bench, exclusive, root};

fn store(plan: &str, seed: u64) -> (i32, Value) {
    Bench::new().run_example(plan, seed, &["phases.load=5s"])
}

#[test]
fn the_wrong_store_is_invalid_and_the_witness_says_why() {
    if !testkit::available("the_wrong_store_is_invalid_and_the_witness_says_why", &["python3"], false) {
        return;
    }
    let _exclusive = exclusive();
    let found = (1..=3).map(|seed| store("store/wrong", seed)).find(|(code, _)| *code == 1);
    let (_, results) = found.expect("invalid for one of three seeds");
    assert_eq!(results["verdict"], "invalid");
    assert!(results["anomalies"][0]["story"].as_array().is_some_and(|story| story.len() >= 2));
}

#[test]
fn the_right_store_is_valid() {
    if !testkit::available("the_right_store_is_valid", &["python3"], false) {
        return;
    }
    let _exclusive = exclusive();
    let (code, results) = store("store/right", 1);
    assert_eq!((code, &results["verdict"]), (0, &"valid".into()), "{}", results["reasons"]);
    assert_eq!(results["faults"][0]["proven"], true, "{}", results["faults"]);
}

/// Through a program of the user's own, which speaks JSON lines.
#[test]
fn transactions_on_sqlite_are_right_and_statements_alone_are_not() {
    if !testkit::available("transactions_on_sqlite_are_right_and_statements_alone_are_not", &["python3"], false) {
        return;
    }
    let _exclusive = exclusive();
    let (code, results) = store("sqlite/right", 1);
    assert_eq!((code, &results["verdict"]), (0, &"valid".into()), "{}", results["reasons"]);
    let found = (1..=5).map(|seed| store("sqlite/wrong", seed)).any(|(code, _)| code == 1);
    assert!(found, "invalid for one of five seeds");
}

/// Over HTTP templates for functions that no register has.
#[test]
fn a_broker_that_forgets_loses_values_and_gives_held_locks_away() {
    if !testkit::available("a_broker_that_forgets_loses_values_and_gives_held_locks_away", &["python3"], false) {
        return;
    }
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
fn a_system_that_runs_already_is_attached_to_and_left_running() {
    if !testkit::available("a_system_that_runs_already_is_attached_to_and_left_running", &["python3"], false) {
        return;
    }
    let _exclusive = exclusive();
    let bench = Bench::new();
    let mut store = Store::start(&bench);
    bench.write("attached.toml", &ATTACHED.replace("ADDRESS", &store.address));
    for _ in 0..2 {
        bench.assize(&["run", "attached.toml", "--quiet"]).expect(0);
        let results = bench.results();
        assert_eq!((&results["verdict"], &results["testbed"]), (&"valid".into(), &"attached".into()));
        assert!(results["operations"]["ok"].as_u64() > Some(200), "{}", results["operations"]);
        assert!(results["notes"].to_string().contains("no process or network faults"), "{}", results["notes"]);
    }
    assert!(store.process.try_wait().expect("our child").is_none(), "the store was not ours to stop");
}

#[test]
fn faults_need_a_system_that_was_deployed() {
    let bench = Bench::new();
    let plan = ATTACHED.replace("ADDRESS", "127.0.0.1:1");
    let fault = "[[faults.at]]\nat = \"500ms\"\nlasts = \"500ms\"\nkind = \"kill\"\ntarget = \"random\"\n";
    bench.write("attached.toml", &format!("{plan}\n{fault}"));
    let ended = bench.assize(&["run", "attached.toml", "--strict"]).expect(69);
    assert!(ended.err.contains("faults cannot be injected"), "{}", ended.err);
}

#[test]
fn a_system_that_does_not_answer_is_69() {
    let bench = Bench::new();
    bench.write("attached.toml", &ATTACHED.replace("ADDRESS", "127.0.0.1:1"));
    let ended = bench.assize(&["run", "attached.toml"]).expect(69);
    assert!(ended.err.contains("127.0.0.1:1"), "{}", ended.err);
}

/// The right store, started by the test itself.
struct Store {
    process: Child,
    address: String,
}

impl Store {
    fn start(bench: &Bench) -> Store {
        let free = TcpListener::bind("127.0.0.1:0").expect("a port");
        let address = free.local_addr().expect("its address").to_string();
        drop(free);
        let (program, folder) = (root().join("examples/store/right.py"), bench.path("data"));
        let mut command = Command::new("python3");
        command.arg(program).args([&address, &address]).arg(folder).stderr(Stdio::null());
        let store = Store { process: command.spawn().expect("python3 starts"), address };
        let began = Instant::now();
        while std::net::TcpStream::connect(&store.address).is_err() {
            assert!(began.elapsed() < Duration::from_secs(10), "the store does not come up");
            std::thread::sleep(Duration::from_millis(20));
        }
        store
    }
}

impl Drop for Store {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
