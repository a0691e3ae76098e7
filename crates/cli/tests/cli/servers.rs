//! Tests plans against ordinary servers: a JSON store that speaks HTTP/1.0, and a server that is
//! started through a shell pipeline.

use std::sync::{Arc, Mutex};

use serde_json::{Value, json};
use testkit::http::{HttpRequest, Server, Store, Then};

use crate::bench::{Bench, read_json, root};

/// A store that keeps JSON and closes after each answer, as HTTP/1.0 has it, and what it was asked.
fn json_store() -> (Server, Arc<Mutex<Vec<HttpRequest>>>) {
    let store = Store::default();
    let asked = Arc::new(Mutex::new(Vec::new()));
    let seen = asked.clone();
    let server = Server::start(move |asked| {
        seen.lock().expect("no panic").push(asked.clone());
        let (status, body) = store.handle(asked);
        let head = format!("HTTP/1.0 {status} X\r\nContent-Length: {}\r\n\r\n", body.len());
        ((head + &body).into_bytes(), Then::Close)
    });
    (server, asked)
}

/// A plan for a server that listens on 127.0.0.1 alone, though the name `localhost` may stand for
/// `::1`, too.
fn plan(server: &Server, client: &str, mix: &str) -> String {
    let port = server.address.port();
    format!(
        "seed = 1\nsystem.endpoints = ['localhost:{port}']\n[client]\n{client}\n[workload]\nkeys = 4\nmix = {mix}\n\
        [load]\nrate = '200/s'\n[phases]\nwarmup = '0s'\nload = '1s'\nsettle = '0s'\n"
    )
}

const GET: &str = "get = { request = 'GET /{key}', missing = [404], json = '/value' }";
const PUT: &str = "put = { request = 'PUT /{key}', body = '{\"value\": {value}}' }";

#[test]
#[ignore = "one at a time: cargo xtask test"]
fn values_are_numbers_in_json_and_the_host_is_the_one_of_the_plan() {
    let bench = Bench::exclusive();
    let (server, asked) = json_store();
    bench.write("plan.toml", &plan(&server, &format!("{GET}\n{PUT}"), "{ read = '50%', write = '50%' }"));
    bench.assize(&["run", "plan.toml", "--quiet"]).expect(0);
    let operations = &bench.results()["operations"];
    assert_eq!((&operations["fail"], &operations["info"]), (&json!(0), &json!(0)), "{operations}");
    let asked = asked.lock().expect("no panic");
    let host = format!("localhost:{}", server.address.port());
    assert!(asked.iter().all(|asked| asked.headers.get("host") == Some(&host)), "{:?}", asked[0]);
    let written: Vec<Value> = asked
        .iter()
        .filter(|asked| asked.method == "PUT")
        .map(|asked| serde_json::from_str(&asked.body).expect("JSON"))
        .collect();
    assert!(written.len() > 50 && written.iter().all(|body| body["value"].is_u64()), "{written:?}");
}

#[test]
#[ignore = "one at a time: cargo xtask test"]
fn a_client_needs_to_do_only_what_is_asked() {
    let bench = Bench::exclusive();
    let (server, asked) = json_store();
    for (client, mix, method) in [(GET, "{ read = '100%' }", "GET"), (PUT, "{ write = '100%' }", "PUT")] {
        bench.write("plan.toml", &plan(&server, client, mix));
        let ended = bench.assize(&["run", "plan.toml", "--quiet"]);
        // Where nothing was written or nothing was read there may be nothing to judge.
        assert!([0, 2].contains(&ended.code), "{}{}", ended.out, ended.err);
        let asked = std::mem::take(&mut *asked.lock().expect("no panic"));
        assert!(asked.len() > 100 && asked.iter().all(|asked| asked.method == method), "{client}");
        bench.write("plan.toml", &plan(&server, client, "{ read = '50%', write = '50%' }"));
        let refused = bench.assize(&["run", "plan.toml", "--quiet"]).expect(65);
        assert_eq!(refused.err.matches("error:").count(), 1, "{}", refused.err);
    }
}

/// Through a pipe the shell stays; what is killed and paused is the server all the same, or it
/// would go on answering.
#[test]
#[ignore = "one at a time: cargo xtask test"]
fn faults_reach_the_server_behind_a_shell() {
    testkit::require!(&["python3"]);
    let bench = Bench::exclusive();
    let folder = root().join("examples/store").display().to_string();
    for start in [
        "cd 'FOLDER' && LEVEL=debug python3 right.py {addr} {peers} {dir}",
        "LEVEL='a b' python3 'FOLDER/right.py' {addr} {peers} \"{dir}\" 2>&1 | cat",
    ] {
        let start = format!("system.start={}", start.replace("FOLDER", &folder));
        let faults = "faults.at=[{ at = '300ms', lasts = '500ms', kind = 'kill', target = 'n1' }, \
            { at = '1500ms', lasts = '500ms', kind = 'pause', target = 'n1' }]";
        let plan = root().join("examples/store/right.toml").display().to_string();
        let runs = bench.path("my runs");
        let runs = runs.display().to_string();
        let arguments = ["run", &plan, "--quiet", "--runs", &runs, "--set", &start, "--set", faults];
        let phases = ["--set", "phases.warmup=0s", "--set", "phases.load=3s"];
        bench.assize(&[&arguments[..], &phases].concat()).expect(0);
        let results = read_json(&bench.path("my runs/latest/results.json"));
        let faults = results["faults"].as_array().expect("faults");
        assert!(faults.len() == 2 && faults.iter().all(|fault| fault["proven"] == true), "{faults:#?}");
    }
}
