//! Tests the commands around the workload `api`, on a running server: `try`, `serve` during a search,
//! the limits, and the script of a finding.

use std::collections::BTreeMap;
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use base::thread::lock;
use rustix::process::{Pid, Signal};
use serde_json::{Value, json};
use testkit::KillOnDrop;
use testkit::http::{HttpRequest, Server, Then};

use crate::bench::{Bench, CommandOutput, read_json, with_settings};
use crate::site::Served;

const OPENAPI: &str = r#"
openapi: 3.0.3
paths:
  /cards:
    post:
      requestBody: &card
        content:
          application/json:
            schema: { type: object, properties: { title: { type: string }, text: { type: string } } }
  /cards/{id}:
    parameters: [{ name: id, in: path, required: true, schema: { type: integer } }]
    get: {}
    delete: {}
    patch: { requestBody: *card }
"#;

const API_FILE: &str = r#"
[[resource]]
name = "card"
create = { request = "POST /cards", body = '{"title": "{unique}"}' }
read = "GET /cards/{card.id}"
delete = "DELETE /cards/{card.id}"

[[operation]]
name = "rename"
request = "PATCH /cards/{card.id}"
body = '{"title": "{unique}"}'
changes = ["title"]
"#;

#[derive(Default)]
struct CardsState {
    cards: BTreeMap<String, Value>,
    created: u64,
    /// The requests that begin with this text get this status.
    broken: Option<(&'static str, u16)>,
    is_fixed: bool,
    /// While set, updates get no response.
    holds_updates: bool,
}

/// An API whose updates overwrite each other, until it is fixed.
struct CardsApi {
    server: Server,
    state: Arc<Mutex<CardsState>>,
    bench: Bench,
}

impl CardsApi {
    fn start() -> CardsApi {
        let state = Arc::new(Mutex::new(CardsState::default()));
        let shared = Arc::clone(&state);
        let server = Server::start(move |request| {
            if request.path == "/huge.json" {
                return (format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n", 65 << 20).into(), Then::Keep);
            }
            let (status, body) = respond(&shared, request);
            let body = body.to_string();
            (format!("HTTP/1.1 {status} -\r\nContent-Length: {}\r\n\r\n{body}", body.len()).into(), Then::Keep)
        });
        let bench = Bench::new();
        bench.write("openapi.yaml", OPENAPI);
        bench.write("api.toml", API_FILE);
        let system = format!("system = {{ endpoints = ['{}'], settle = '0s' }}", server.address);
        bench.write("plan.toml", &format!("{system}\nworkload.kind = 'api'\nclient.kind = 'api'\n"));
        CardsApi { server, state, bench }
    }

    fn url(&self) -> String {
        format!("http://{}", self.server.address)
    }

    fn try_plan(&self, set: &[&str]) -> CommandOutput {
        self.bench.assize(&with_settings(&["try", "plan.toml"], set))
    }

    fn start_search(&self, options: &[&str]) -> KillOnDrop {
        let mut search = self.bench.command(&["explore", &self.url(), "--openapi", "openapi.yaml", "--until-invalid"]);
        search.args(["--set", "api.settle=200ms", "--set", "client.timeout=2m"]).args(options);
        KillOnDrop(search.stdout(Stdio::null()).spawn().unwrap())
    }
}

fn respond(state: &Mutex<CardsState>, request: &HttpRequest) -> (u16, Value) {
    let line = format!("{} {}", request.method, request.path);
    if let Some((_, status)) = lock(state).broken.filter(|(start, _)| line.starts_with(start)) {
        return (status, json!({}));
    }
    let sent = serde_json::from_str(&request.body).unwrap_or_default();
    if line == "POST /cards" {
        let mut state = lock(state);
        state.created += 1;
        let card = merged(json!({ "id": state.created, "title": "", "text": "" }), sent);
        state.cards.insert(format!("/cards/{}", card["id"]), card.clone());
        return (201, card);
    }
    let Some(mut card) = lock(state).cards.get(&request.path).cloned() else { return (404, json!({})) };
    if request.method == "DELETE" {
        lock(state).cards.remove(&request.path);
    } else if request.method == "PATCH" {
        while lock(state).holds_updates {
            std::thread::sleep(Duration::from_millis(10));
        }
        if !lock(state).is_fixed {
            std::thread::sleep(Duration::from_millis(50));
        }
        let mut state = lock(state);
        let is_fixed = state.is_fixed;
        let Some(stored) = state.cards.get_mut(&request.path) else { return (404, json!({})) };
        card = merged(if is_fixed { stored.clone() } else { card }, sent);
        stored.clone_from(&card);
    }
    (200, card)
}

fn merged(mut card: Value, fields: serde_json::Map<String, Value>) -> Value {
    card.as_object_mut().unwrap().extend(fields);
    card
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn a_trial_sends_each_operation_and_approves_only_what_works() {
    let api = CardsApi::start();
    let openapi = "api.openapi=openapi.yaml";
    let file = "api.file=api.toml";
    api.try_plan(&[openapi]).expect(0).says(&["works      patch card title: PATCH /cards/", "ready for a run"]);
    api.try_plan(&[file]).expect(0).says(&["works      rename"]);
    assert!(lock(&api.state).created > 0 && lock(&api.state).cards.is_empty());
    api.try_plan(&["api.openapi=/absent.json"]).expect(2).says(&["there is no file `/absent.json`"]);
    api.try_plan(&[file, "api.pairs=[['renam']]"]).expect(2).says(&["no operation `renam`"]);

    lock(&api.state).broken = Some(("PATCH", 500));
    api.try_plan(&[file]).expect(2).says(&["`rename`: ", "500"]);
    api.try_plan(&[openapi]).expect(0).says(&["fails      patch card"]);
    lock(&api.state).broken = Some(("DELETE", 405));
    api.try_plan(&[file]).expect(2).says(&["`delete card`: 405"]);
    lock(&api.state).broken = Some(("", 401));
    api.try_plan(&[openapi, "api.token=wrong-token"]).expect(2).says(&["not ready for a run", "401"]);
}

#[test]
fn every_command_refuses_too_large_a_description() {
    let api = CardsApi::start();
    let huge = api.bench.path("huge.json");
    std::fs::File::create(&huge).unwrap().set_len(8 << 30).unwrap();
    let absolute = format!("api.openapi={}", huge.display());
    for command in ["run", "try"] {
        for setting in ["api.openapi=huge.json", &absolute] {
            api.bench.assize(&[command, "plan.toml", "--set", setting]).refuses(65, &["at most 64 MiB"]);
        }
    }
    api.bench.assize(&["explore", &api.url(), "--openapi", "huge.json"]).refuses(65, &["at most 64 MiB"]);
    api.try_plan(&["api.openapi=/huge.json"]).expect(2).says(&["more than the 64 MiB"]);
}

#[test]
fn numbers_out_of_range_are_refused() {
    let api = CardsApi::start();
    api.try_plan(&["api.file=api.toml", "api.rate=0/s"]).refuses(65, &["nothing would be sent"]);
    api.bench.write("bad.toml", "writes = 'many'");
    api.try_plan(&["api.file=bad.toml"]).refuses(65, &["bad.toml:1: "]);
    api.bench.assize(&["load", &api.url(), "--timeout", "0s"]).refuses(64, &["no time for an answer"]);
    api.bench.assize(&["load", &api.url(), "-t", "1025", "-c", "2000"]).refuses(64, &["at most 1024"]);
    api.bench.assize(&["load", &api.url(), "-c", "2000000"]).refuses(64, &["at most 1048576"]);
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn the_site_is_there_before_the_first_search_and_lists_it_while_it_learns() {
    let api = CardsApi::start();
    let site = Served::start(&api.bench, &["serve"]);
    let empty = site.get("/");
    assert!(empty.contains("There are no runs yet") && empty.contains("id=\"live\""), "{empty}");
    lock(&api.state).holds_updates = true;
    let search = api.start_search(&[]);
    testkit::eventually("the search is listed", || site.get("/searches.html").contains("learning the API"));
    drop(search);
    lock(&api.state).holds_updates = false;
    testkit::eventually("it no longer runs", || site.get("/searches.html").contains("unfinished"));
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn a_bug_that_is_seen_while_learning_needs_a_fresh_run() {
    let api = CardsApi::start();
    let search = ["explore", &api.url(), "--openapi", "openapi.yaml", "--set", "api.settle=200ms", "--times", "1"];
    api.bench.assize(&search).expect(2).says(&["seen only while learning: an update of the card"]);
    api.bench.assize(&[&search[..], &["--resume", "runs/explore/latest"]].concat()).expect(1);
    api.bench.assize(&["run", "runs/explore/latest/failures/1.toml"]).expect(1);
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn an_interrupt_keeps_what_is_learnt_and_a_resumed_search_learns_the_rest() {
    let api = CardsApi::start();
    let slowly = ["--set", "api.rate=20/s", "--minimize-for", "0s"];
    lock(&api.state).is_fixed = true;
    let mut search = api.start_search(&slowly);
    let folder = api.bench.path("runs/explore/latest");
    testkit::eventually("a step is saved", || folder.join("runs/latest/api.toml").exists());
    rustix::process::kill_process(Pid::from_child(&search.0), Signal::INT).unwrap();
    assert_eq!(search.0.wait().unwrap().code(), Some(130));
    assert!(std::fs::read_to_string(folder.join("api.toml")).unwrap().contains("POST /cards"));
    assert_eq!(read_json(&folder.join("api.json"))["learning"]["is_unfinished"], true);
    assert!(lock(&api.state).cards.is_empty());

    let one_more_run = ["--times", "1", "--set", "untested=['out-of-time']", "--resume", "runs/explore/latest"];
    let mut resumed = api.start_search(&[&slowly[..], &one_more_run].concat());
    assert_eq!(resumed.0.wait().unwrap().code(), Some(0));
    assert_eq!(read_json(&folder.join("api.json"))["learning"]["is_unfinished"], false);
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn minimizing_ends_on_time_even_during_a_run() {
    let api = CardsApi::start();
    let mut search = api.start_search(&["--minimize-for", "3s", "--set", "api.settle=5s"]);
    let progress = api.bench.path("runs/explore/latest/progress.json");
    let is_minimizing = || std::fs::read_to_string(&progress).is_ok_and(|text| text.contains("\"minimizing\": \""));
    while !is_minimizing() {
        assert!(search.0.try_wait().unwrap().is_none(), "the search has ended without minimising");
        std::thread::sleep(Duration::from_millis(10));
    }
    lock(&api.state).holds_updates = true;
    let began = Instant::now();
    assert_eq!(search.0.wait().unwrap().code(), Some(1));
    lock(&api.state).holds_updates = false;
    // A cancelled run has 15 s to clean up. This one would wait two minutes for a response.
    assert!(began.elapsed() < Duration::from_secs(40), "{:?}", began.elapsed());
    assert!(api.bench.path("runs/explore/latest/failures/1.py").exists());
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn the_script_of_a_finding_tells_a_bug_from_a_test_that_was_not_possible() {
    testkit::require!(&["python3"]);
    let api = CardsApi::start();
    assert_eq!(api.start_search(&["--minimize-for", "0s"]).0.wait().unwrap().code(), Some(1));
    let file = api.bench.path("runs/explore/latest/failures/1.py");
    let script =
        |arguments: &[&str]| CommandOutput::of(Command::new("python3").arg(&file).args(arguments).output().unwrap());
    let url = api.url();
    script(&[&url]).expect(1).says(&["at once, in attempt"]);
    for arguments in [&[][..], &["127.0.0.1"], &[&url, "no header"]] {
        script(arguments).refuses(125, &["usage:"]);
    }
    lock(&api.state).is_fixed = true;
    script(&[&url]).expect(0).says(&["it did not show"]);
    for broken in [("", 500), ("", 401), ("PATCH", 500), ("PATCH", 404), ("GET", 404), ("GET", 500)] {
        lock(&api.state).broken = Some(broken);
        script(&[&url]).refuses(125, &["could not test", &broken.1.to_string()]);
    }
    lock(&api.state).broken = Some(("POST", 201));
    script(&[&url]).refuses(125, &["no response had the {card.id}"]);
    drop(api.server);
    script(&[&url]).refuses(125, &["ConnectionRefusedError"]);
}
