//! Tests searches with the workload `api`: what becomes of a saved failure, and when the application is killed.

use std::net::TcpListener;
use std::process::Command;

use serde_json::Value;
use testkit::KillOnDrop;

use crate::bench::{Bench, CommandOutput, read_json, read_lines, root, with_settings};
use crate::compose::TestImage;

const PLAN: &str = r#"
[system]
kind = "command"
vars.options = "none"
roles.app.start = "python3 -S {plan_dir}/app.py app {ip} {port} {store.addr} {vars.options}"
roles.store = { start = "python3 -S {plan_dir}/app.py store {ip} {port} {dir}", clients = false }
"#;

/// In a plan, `{env.name}` would be a variable.
const ENVS: &str = r#"
[[resource]]
name = "env"
create = { request = "POST /envs", body = '{"name": "{unique}"}' }
read = "GET /envs/{env.name}"
"#;
const CARTS: &str = r#"
[[resource]]
name = "cart"
create = { request = "POST /carts", body = '{"name": "{unique}"}' }
read = "GET /carts/{cart.name}"
"#;
const UPDATES: &str = r#"
[[operation]]
name = "paint"
request = "PATCH /envs/{env.name}"
body = '{"color": "{unique}"}'
[[operation]]
name = "hide"
request = "PATCH /envs/{env.name}"
body = '{"hidden": true}'
"#;
const SEAL: &str = r#"
[[operation]]
name = "seal"
request = "POST /envs/{env.name}/seal"
"#;

const SAVED: &str = "tests/regressions/saved.toml";
const QUICK: [&str; 2] = ["api.settle=1s", "phases.load=4s"];

fn project(api: &[&str]) -> Bench {
    let bench = Bench::new();
    bench.write("app.py", include_str!("api_search.py"));
    bench.write("plan.toml", PLAN);
    bench.write("api.toml", &api.concat());
    bench
}

fn search(bench: &Bench, target: &str, runs: &str, set: &[&str]) -> CommandOutput {
    let search = ["explore", target, "--openapi", "api.toml", "--jobs", "1", "--until-invalid", "--times", runs];
    bench.assize(&with_settings(&search, &[&QUICK, set].concat()))
}

/// A folder with another path, which has only these files and the first failure of the search.
fn checkout(bench: &Bench, files: &[&str]) -> Bench {
    let checkout = Bench::new();
    std::fs::create_dir_all(checkout.path("tests/regressions")).unwrap();
    std::fs::copy(bench.path("runs/explore/latest/failures/1.toml"), checkout.path(SAVED)).unwrap();
    for file in files {
        std::fs::rename(bench.path(file), checkout.path(file)).unwrap();
    }
    std::fs::remove_dir_all(bench.path("runs")).unwrap();
    checkout
}

/// What each run of the latest search has had for a setting, as JSON.
fn drawn(bench: &Bench, setting: &str) -> Vec<Value> {
    let trials = read_lines(&bench.path("runs/explore/latest/trials.jsonl"));
    let value = |trial: &Value| serde_json::from_str(trial["case"]["settings"][setting].as_str()?).ok();
    trials.iter().map(|trial| value(trial).unwrap_or_default()).collect()
}

fn summary(bench: &Bench) -> Value {
    read_json(&bench.path("runs/explore/latest/summary.json"))
}

fn has_learnt(bench: &Bench) -> bool {
    !read_json(&bench.path("runs/explore/latest/api.json"))["learnt"].is_null()
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn a_saved_race_is_one_file_and_a_search_from_it_begins_with_its_pair() {
    testkit::require!(virtual time);
    let bench = project(&[ENVS, UPDATES]);
    search(&bench, "plan.toml", "4", &["explore.faults=[]"]).expect(1).says(&["commit a copy of that one file"]);
    assert!(has_learnt(&bench));
    let checkout = checkout(&bench, &["app.py"]);
    checkout.assize(&["run", SAVED]).expect(1).says(&["undoes a concurrent change"]);

    let fixed = ["system.vars.options=fixed"];
    checkout.assize(&with_settings(&["run", SAVED], &fixed)).expect(0);
    let search = ["explore", SAVED, "--jobs", "1", "--times", "3", "--set=untested=['out-of-time']"];
    checkout.assize(&with_settings(&search, &fixed)).expect(0);
    let saved_pairs = Value::from(vec![vec!["paint", "hide"]; 5]);
    assert_eq!(drawn(&checkout, "api.pairs"), [Value::Null, saved_pairs.clone(), saved_pairs]);
    assert!(!has_learnt(&checkout));
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn a_saved_race_of_a_running_server_needs_no_other_file_either() {
    let bench = Bench::new();
    let address = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
    let mut server = Command::new("python3");
    server.arg(root().join("examples/forum/forum.py")).args(["127.0.0.1", &address.port().to_string(), "."]);
    server.current_dir(bench.path(".")).env("MISTAKE", "like-twice");
    let _server = KillOnDrop::listening(server, &address.to_string()).unwrap();
    let url = format!("http://{address}");
    let search = ["explore", &url, "--openapi", "/openapi.yaml", "--until-invalid", "--set", "api.settle=1s"];
    bench.assize(&search).expect(1);

    let page = std::fs::read_to_string(bench.path("runs/explore/latest/report.html")).unwrap();
    assert!(!page.contains("<dd>0</dd>") && !page.contains("Where the faults went"), "{page}");
    let checkout = checkout(&bench, &[]);
    checkout.assize(&["explore", SAVED, "--times", "5", "--until-invalid"]).expect(1).says(&["around the saved"]);
    assert!(!has_learnt(&checkout));
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn an_application_of_a_plan_is_not_killed_if_it_keeps_all_in_memory() {
    testkit::require!(virtual time);
    let bench = project(&[ENVS]);
    let start = "python3 -S app.py app {ip} {port} nowhere memory=envs";
    bench.write("plan.toml", &format!("system = {{ kind = 'command', nodes = 1, start = '{start}' }}"));
    search(&bench, "plan.toml", "2", &[]).says(&["the application (n1) is not killed: the effect of `POST /envs`"]);
    assert_eq!(summary(&bench)["failed"], 0);
    assert_eq!(summary(&bench)["fault_kinds"], Value::from(["pause", "slow-disk", "hold"]));
    search(&bench, "plan.toml", "1", &["explore.nodes=['n1']"]);
    assert_eq!(summary(&bench)["fault_kinds"][0], "kill");
}

/// `None` if the test must be skipped.
fn compose_project(test: &str, api: &[&str], options: &str) -> Option<(Bench, TestImage)> {
    let image = testkit::available(test, &["/usr/bin/python3"], false).then(|| TestImage::with(test, &["sh"]))??;
    let bench = project(api);
    let mounts = ["/usr", "/lib", "/lib64"].into_iter().filter(|folder| std::path::Path::new(folder).exists());
    let mounts = Value::from_iter(mounts.map(|it| format!("{it}:{it}:ro")).chain(["./app.py:/app.py:ro".into()]));
    let service = format!("image: {}, volumes: {mounts}, command: '/usr/bin/python3 -S /app.py", image.name());
    let app = format!("{service} app 0.0.0.0 8000 db:6379 {options}', ports: [8000], depends_on: [db]");
    let db = format!("{service} store 0.0.0.0 6379 /', expose: [6379]");
    bench.write("compose.yaml", &format!("services:\n  app: {{ {app} }}\n  db: {{ {db} }}\n"));
    Some((bench, image))
}

/// A saved start would copy all of `/usr`.
const ONLY_KILLS: [&str; 2] = ["explore.faults=['kill']", "virtual.saved_start=false"];

fn kills_of_application(bench: &Bench) -> u64 {
    let summary = summary(bench);
    let is_application = |part: &&Value| part["node"] == "app" && part["from"].is_null();
    summary["services"].as_array().unwrap().iter().find(is_application).unwrap()["faults"]["kill"].as_u64().unwrap_or(0)
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn a_container_is_killed_in_the_writes_that_survive_and_the_failure_can_be_committed() {
    testkit::require!(virtual time);
    let Some((bench, _image)) = compose_project("kills", &[ENVS, CARTS, SEAL], "memory=carts") else { return };
    let known = "explore.known=[{ kind = 'request-race', place = 'env' }]";
    let output = search(&bench, "compose.yaml", "8", &[&ONLY_KILLS[..], &[known]].concat());
    output.expect(1).says(&["a kill of app after", "killed only in writes to some resources", "`POST /carts`"]);

    let checkout = checkout(&bench, &["app.py", "compose.yaml"]);
    checkout.assize(&["run", SAVED]).expect(1).says(&["half-done request"]);
    checkout.assize(&["explore", SAVED, "--jobs", "1", "--times", "2", "--minimize-for", "0s"]).expect(1);
    assert_eq!(drawn(&checkout, "api.calls.operations"), [Value::Null, vec!["seal"; 5].into()]);
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn a_saved_kill_of_a_container_leaves_a_request_half_done() {
    testkit::require!(virtual time);
    let Some((bench, _image)) = compose_project("saved_kill", &[], "memory=carts") else { return };
    bench.write("saved.toml", include_str!("api_search/killed_container.toml"));
    bench.assize(&["run", "saved.toml"]).expect(1).says(&["half-done request", "a kill of app after"]);
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn a_container_is_killed_unless_it_loses_its_objects_or_the_user_spares_it() {
    testkit::require!(virtual time);
    let Some((bench, _image)) = compose_project("spares", &[ENVS], "memory=carts") else { return };
    let set = [&ONLY_KILLS[..], &["untested=['out-of-time']"]].concat();
    let search = |more: &[&str]| search(&bench, "compose.yaml", "5", &[&set[..], more].concat());
    search(&[]).expect(0);
    assert!(kills_of_application(&bench) > 0);
    search(&["system.services=['db']"]).expect(0);
    assert_eq!(kills_of_application(&bench), 0);
    bench.write("api.toml", CARTS);
    search(&[]).says(&["the application (app) is not killed: the effect of `POST /carts`"]);
    assert_eq!(kills_of_application(&bench), 0);
    assert_eq!(summary(&bench)["failed"], 0);
}
