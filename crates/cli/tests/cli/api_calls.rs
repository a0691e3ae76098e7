//! Tests the faults that the workload `api` aims at the calls of a request.

use crate::bench::{Bench, CommandOutput, read_json, with_settings};

const PLAN: &str = r#"
testbed = "virtual"
workload.kind = "api"
client.kind = "api"
api.file = "api.toml"
phases.load = "5s"
[system]
kind = "command"
vars.mistake = "none"
roles.app.start = "python3 -S {plan_dir}/folders.py app {ip} {port} {store.addr} {vars.mistake}"
roles.store = { start = "python3 -S {plan_dir}/folders.py store {ip} {port}", clients = false }
"#;

const API: &str = r#"
operation = [
    { name = "rename", request = "PATCH /folders/{folder.name}", body = '{"name": "{unique}"}' },
    { name = "paint", request = "PATCH /folders/{folder.name}", body = '{"color": "{unique}"}' },
    { name = "hide", request = "PATCH /folders/{folder.name}", body = '{"hidden": true}' },
    { name = "like", request = "POST /folders/{folder.name}/likes" },
]
[[resource]]
name = "folder"
create = { request = "POST /folders", body = '{"name": "{unique}"}' }
read = "GET /folders/{folder.name}"
list = "GET /folders"
delete = "DELETE /folders/{folder.name}"
"#;

pub fn project() -> Bench {
    let bench = Bench::new();
    bench.write("plan.toml", PLAN);
    bench.write("api.toml", API);
    bench.write("folders.py", include_str!("api_calls.py"));
    bench
}

fn run(bench: &Bench, mistake: &str, setting: &str) -> CommandOutput {
    let mistake = format!("system.vars.mistake={mistake}");
    bench.assize(&with_settings(&["run", "plan.toml", "--seed", "1"], &[&mistake, setting, "phases.load=1h"]))
}

/// The rename takes two steps, and a second try completes it.
#[test]
fn requests_that_are_whole_or_can_be_repeated_pass() {
    testkit::require!(virtual time);
    let bench = project();
    run(&bench, "none", "api.calls.operations=['create folder', 'rename', 'like', 'delete folder']").expect(0);
    let record = read_json(&bench.path("runs/latest/api.json"));
    // Three at each of its writes, and a reset before its read.
    assert_eq!(record["call_faults"]["rename"].as_array().unwrap().len(), 7, "{record}");
    assert_eq!(record["notes"].to_string(), "[]");
}

#[test]
fn an_acknowledged_request_must_happen_once() {
    testkit::require!(virtual time);
    let bench = project();
    for (mistake, operation, fault) in [
        ("swallows", "create folder", "a reset before `POST /set`"),
        ("blind-retry", "like", "a lost reply to `POST /add`"),
    ] {
        let output = run(&bench, mistake, &format!("api.calls.operations=['{operation}']"));
        output.expect(1).says(&["lost or repeated request", fault]);
    }
}

#[test]
fn a_failed_creation_must_not_keep_its_name() {
    testkit::require!(virtual time);
    let bench = project();
    let output = run(&bench, "reserves", "api.calls.operations=['create folder']");
    output.expect(1).says(&["half-done request", "A got 500, then 409"]);
}

#[test]
fn one_of_a_pair_waits_at_its_write_and_is_let_go() {
    testkit::require!(virtual time);
    let bench = project();
    let pair = "api.pairs=[['paint', 'hide']]";
    run(&bench, "no-lock", pair).expect(1).says(&["undoes a concurrent change", "a delay of `POST /set`"]);
    run(&bench, "none", pair).expect(0);
    let record = read_json(&bench.path("runs/latest/api.json"));
    assert_eq!(record["call_faults"].as_object().unwrap().len(), 2, "{record}");
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn a_search_finds_a_rename_that_stays_half_done() {
    testkit::require!(virtual time);
    let bench = project();
    let search = ["explore", "plan.toml", "--seed", "1", "--for", "5m", "--until-invalid"];
    let settings = ["system.vars.mistake=rename", "explore.faults=['reset']"];
    let output = bench.assize(&with_settings(&search, &settings));
    output.expect(1).says(&["half-done request", "a reset before `POST /set` number 2", "A got 500, then 409"]);
}
