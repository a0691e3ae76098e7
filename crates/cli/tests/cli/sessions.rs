//! Tests setup, `once` steps, loops, polls, uploads and further hosts, with `examples/sessions`.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;

use serde_json::Value;

use crate::bench::{Bench, root, with_settings};

const PLAN: &str = "examples/sessions/plan.toml";

/// The path of a copy of the example with one change.
fn changed_plan(bench: &Bench, from: &str, to: &str) -> String {
    let plan = std::fs::read_to_string(root().join(PLAN)).unwrap();
    let plan = plan.replace("picture.png", "examples/sessions/picture.png").replace("{plan_dir}", "examples/sessions");
    bench.write("changed.toml", &plan.replace(from, to));
    bench.path("changed.toml").display().to_string()
}

/// How often each step succeeded, and how many iterations were begun and completed.
fn counts(results: &Value) -> (Vec<u64>, [Option<u64>; 2]) {
    let steps = results["steps"].as_array().expect("steps").iter().filter_map(|step| step["operations"]["ok"].as_u64());
    (steps.collect(), ["begun", "completed"].map(|name| results["scenarios"][0][name].as_u64()))
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn users_log_in_once_on_threads_on_agents_and_in_virtual_time() {
    testkit::require!(&["python3"]);
    let bench = Bench::new();
    let mut digests = Vec::new();
    for setting in ["client.threads=2", "load.agents=['local', 'local']", "testbed=virtual", "testbed=virtual"] {
        let (code, results) = bench.run_example("sessions/plan", 1, &[setting]);
        assert_eq!(code, 0, "{setting}: {}", results["reasons"]);
        assert_eq!(counts(&results), (vec![4, 4, 12, 36, 12, 36], [Some(12); 2]), "{setting}");
        assert!(results["notes"].to_string().contains("never sent, and so not checked: `visit: report a shortage`"));
        digests.extend((setting == "testbed=virtual").then(|| bench.digest()));
    }
    assert_eq!(digests[0], digests[1]);
    let secrets = ["d41c0ffee5ecret", "c5rf-9a8b7c6d", "app-secret", "YXBwOmFwcC1zZWNyZXQ", "iVBORw0KGgo", "IHDR"];
    let mut grep = std::process::Command::new("grep");
    grep.args(["-rl", "--exclude-dir=nodes"]).args(secrets.iter().flat_map(|secret| ["-e", secret]));
    assert_eq!(String::from_utf8_lossy(&grep.arg(bench.path("runs")).output().unwrap().stdout), "");
}

#[test]
fn a_poll_that_never_holds_is_a_failed_check() {
    testkit::require!(virtual time);
    testkit::require!(&["python3"]);
    let bench = Bench::new();
    let plan = changed_plan(&bench, "every = \"20ms\"", "max_tries = 2");
    bench.assize_in_root(&["run", &plan, "--set", "testbed=virtual"]).expect(1);
    let results = bench.results();
    assert_eq!(counts(&results).1, [Some(12), Some(0)]);
    assert!(results["anomalies"].to_string().contains("`until` did not hold in 2 tries"), "{}", results["anomalies"]);
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn a_trial_shows_one_pass_and_a_failed_setup_ends_the_run() {
    testkit::require!(&["python3"]);
    let bench = Bench::new();
    bench.assize_in_root(&["try", PLAN]).expect(0).says(&[
        "step `setup: POST /token`",
        "took token = \"[redacted]\"",
        "took items = [\"tea\",\"mate\",\"cocoa\"]",
        "skipped `report a shortage`: `{stock} < 1` is false (`5` < `1`)",
        "not yet: json {\"/state\":\"done\"}",
        "checked json {\"/id\":\"tea\"}",
    ]);
    let wrong = changed_plan(&bench, "app-secret", "another-secret");
    bench.assize_in_root(&["run", &wrong]).refuses(69, &["`setup: POST /token` failed", "status 401"]);
}

/// Gives every request this response, and returns the server's origin.
fn serve(response: String) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let origin = format!("http://{}", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            BufReader::new(&stream).lines().map_while(Result::ok).find(String::is_empty);
            let _ = (&stream).write_all(response.as_bytes());
        }
    });
    origin
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn only_the_hosts_of_the_plan_are_contacted() {
    let host = serve("HTTP/1.0 200 OK\r\nContent-Length: 5\r\n\r\nhello".into());
    let node = serve(format!("HTTP/1.0 302 Found\r\nLocation: {host}/in\r\nContent-Length: 0\r\n\r\n"));
    let bench = Bench::new();
    let plan = format!(
        "system = {{ endpoints = ['{node}'], settle = '0s' }}\nload = {{ profile = 'closed', processes = 1, count = 2 }}\n\
         [workload]\nkind = 'scenario'\nhosts = ['{host}']\nvars.base = '{}'\n[[workload.scenario]]\n\
         step = [{{ request = 'GET /', check.text = 'hello' }}, {{ request = 'GET http://{{base}}/', check.text = 'hello' }}]",
        host.trim_start_matches("http://")
    );
    bench.write("plan.toml", &plan);
    bench.assize(&["run", "plan.toml"]).expect(0);
    let without = ["workload.hosts=[]", "workload.on_error=continue"];
    bench.assize(&with_settings(&["try", "plan.toml"], &without)).says(&["is neither a node nor in `workload.hosts`"]);
    bench.write("plan.toml", &plan.replace("http://{base}", &host));
    bench.assize(&with_settings(&["run", "plan.toml"], &without)).refuses(65, &["is neither an endpoint nor in"]);
}

/// A plan of one user with these steps, against a server that always answers with this JSON.
fn plan_with_steps(json: &str, steps: &str) -> String {
    let node = serve(format!("HTTP/1.0 201 Created\r\nContent-Length: {}\r\n\r\n{json}", json.len()));
    format!(
        "system = {{ endpoints = ['{node}'], settle = '0s' }}\nload = {{ profile = 'closed', processes = 1, count = 2 }}\n\
         [workload]\nkind = 'scenario'\ndata.rows.file = 'rows.csv'\n[[workload.scenario]]\nstep = [{steps}]"
    )
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn checks_see_the_size_absent_values_and_what_the_step_took() {
    let bench = Bench::new();
    bench.write("rows.csv", "password\nopen-sesame\n");
    for (check, said) in [
        (
            "min_size = 28, max_size = 28, absent = '/error', present = '/a', json.'/a' = '{taken.id}'",
            "took code = 201",
        ),
        ("text = ['id', ': {taken.id},']", "understood as: ok"),
        ("min_size = '1KiB'", "expected at least 1024 bytes, not 28"),
        ("max_size = 27", "expected at most 27 bytes, not 28"),
        ("absent = '/b'", "there is a value at `/b`"),
        ("present = '/c'", "there is no value at `/c`"),
        ("not_text = '\"a\": {taken.id}'", "the answer contains `\"a\": 7`"),
    ] {
        let take = "{ id = '/id', code = 'status', more = { json = '/more', optional = true } }";
        let step =
            format!("{{ request = 'GET /{{fn.base64({{rows.password}})}}', take = {take}, check = {{ {check} }} }}");
        bench.write("plan.toml", &plan_with_steps(r#"{"id": 7, "a": 7, "b": null}"#, &step));
        bench.assize(&["try", "plan.toml"]).says(&[said, "GET /[redacted] "]);
    }
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn rows_choose_the_files_to_upload() {
    let bench = Bench::new();
    bench.write("a.txt", "first");
    bench.write("b.csv", "second");
    bench.write("rows.csv", "name\na.txt\nb.csv\n");
    let steps =
        "{ request = 'POST /', multipart.p.file = '{rows.name}' }, { request = 'PUT /', body_file = '{rows.name}' }";
    bench.write("plan.toml", &plan_with_steps("{}", steps));
    bench.assize(&["try", "plan.toml"]).expect(0).says(&["filename=\"a.txt\"", "Content-Type: text/plain", "first"]);
    bench.write("rows.csv", "name\nb.csv\na.txt\n");
    bench.assize(&["try", "plan.toml"]).expect(0).says(&["filename=\"b.csv\"", "Content-Type: text/csv", "second"]);
    for (cell, said) in [("../a.txt", "may not lead out of the folder"), ("c.txt", "c.txt")] {
        bench.write("rows.csv", &format!("name\na.txt\n{cell}\n"));
        bench.assize(&["try", "plan.toml"]).refuses(65, &[said]);
    }
}
