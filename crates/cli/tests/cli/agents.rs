//! Tests load agents: their shares, what is checked when one or the controller is lost, and what
//! reaches an agent on another host.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;
use std::sync::{Arc, Mutex};

use rustix::process::{Pid, Signal};
use serde_json::Value;
use testkit::http::{HttpRequest, Server, Store, Then};

use crate::bench::{BackgroundRun, Bench, CommandOutput, read_json, root};

const AGENTS: &str = r#"agents = [{ host = "local", region = "eu" }, { host = "local", region = "eu" }]"#;

fn response(status: u16, body: &str) -> (Vec<u8>, Then) {
    (format!("HTTP/1.1 {status} X\r\nContent-Length: {}\r\n\r\n{body}", body.len()).into(), Then::Keep)
}

/// A server that keeps the requests that it gets.
fn recording_server() -> (Server, Arc<Mutex<Vec<HttpRequest>>>) {
    let requests = Arc::new(Mutex::new(Vec::new()));
    let kept = Arc::clone(&requests);
    let server = Server::start(move |request| {
        kept.lock().unwrap().push(request.clone());
        response(200, "ok")
    });
    (server, requests)
}

/// Starts a run against a correct store, and returns when its load is under way, with the agents'
/// process ids. The store must outlive the run.
fn start_on_store(bench: &Bench) -> (Server, BackgroundRun, Vec<Pid>) {
    let store = Store::default();
    let server = Server::start(move |request| {
        let (status, body) = store.handle(request);
        response(status, &body)
    });
    let plan = format!(
        "system = {{ endpoints = ['{}'] }}\n\
         client.get = {{ request = 'GET /{{key}}', missing = [404] }}\n\
         client.put = {{ request = 'PUT /{{key}}', body = '{{value}}' }}\n\
         workload = {{ kind = 'register', keys = 2 }}\n\
         phases = {{ warmup = '0s', load = '1500ms', settle = '0s' }}\n\
         [load]\nprofile = 'closed'\nprocesses = 4\nthink = '1ms'\n{AGENTS}",
        server.address
    );
    bench.write("plan.toml", &plan);
    let mut run = bench.start(&["plan.toml"], &[]);
    run.wait_for("load", |event| event["event"] == "tick");
    let owner = std::fs::read_to_string(run.folder.join("owner")).unwrap();
    let children = CommandOutput::of(Command::new("pgrep").args(["--parent", &owner]).output().unwrap()).out;
    (server, run, children.lines().map(|pid| Pid::from_raw(pid.parse().unwrap()).unwrap()).collect())
}

fn has_ended(pid: &Pid) -> bool {
    std::fs::read(format!("/proc/{}/cmdline", pid.as_raw_nonzero())).unwrap_or_default().is_empty()
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn the_writes_of_a_lost_agent_are_unknown() {
    testkit::require!(&["pgrep"]);
    let bench = Bench::exclusive();
    let (_server, mut run, agents) = start_on_store(&bench);
    rustix::process::kill_process(agents[0], Signal::KILL).unwrap();
    assert_eq!(run.exit_code(), 2);
    assert!(agents.iter().all(has_ended));
    let results = bench.results();
    assert_eq!(results["checks"][0]["verdict"], "valid", "{}", results["reasons"]);
    let reason = results["reasons"][0].as_str().unwrap();
    assert!(reason.contains("1/2 of the load is missing") && reason.contains("possible writes"), "{reason}");
    bench.assize(&["check", "runs/latest"]).expect(2).says(&["was lost"]);
    bench.assize(&["report", "runs/latest"]).expect(2);
    assert_eq!(bench.results()["load_agents"], results["load_agents"]);

    let history = bench.assize(&["export", "runs/latest", "--format", "jsonl"]).json();
    let mut last_done = BTreeMap::new();
    for operation in history.iter().filter(|operation| operation["outcome"] == "ok") {
        let before = last_done.insert(operation["process"].as_u64(), operation["done"].as_u64());
        assert!(before.flatten() < operation["sent"].as_u64(), "it overlaps in its process: {operation}");
    }
}

#[test]
#[ignore = "one at a time: cargo xtask test"]
fn agents_end_with_their_controller_and_its_history_raises_no_alarm() {
    testkit::require!(&["pgrep"]);
    let bench = Bench::exclusive();
    let (_server, mut run, agents) = start_on_store(&bench);
    run.kill_minus_nine();
    testkit::eventually("the agents end", || agents.iter().all(has_ended));
    bench.assize(&["check", "runs/latest"]).expect(2).says(&["is checked only up to"]);
}

#[test]
#[ignore = "one at a time: cargo xtask test"]
fn agents_share_arrivals_and_rows_and_get_secrets() {
    let bench = Bench::exclusive();
    let (server, requests) = recording_server();
    bench.write("users.csv", "name\na\nb\nc\nd\n");
    let plan = format!(
        "system = {{ endpoints = ['{}'] }}\n\
         client = {{ processes = 4, headers = ['Authorization: Bearer open-sesame'] }}\n\
         phases = {{ warmup = '0s', load = '500ms', settle = '0s' }}\n\
         [load]\nrate = '40/s'\n{AGENTS}\n\
         [workload]\nkind = 'scenario'\ndata.users.file = 'users.csv'\n\
         [[workload.scenario]]\nname = 'visit'\n\
         step = [{{ request = 'GET /{{user}}/{{users.name}}/{{unique}}' }}]",
        server.address
    );
    bench.write("plan.toml", &plan);
    bench.assize(&["run", "plan.toml"]).expect(0).says(&["local#2 (eu)", "region eu"]);
    let mut agent_of_row = BTreeMap::new();
    let mut unique = BTreeSet::new();
    for request in requests.lock().unwrap().iter() {
        let parts: Vec<String> = request.path.split('/').map(String::from).collect();
        let agent = parts[1].parse::<u32>().unwrap() % 2;
        assert_eq!(*agent_of_row.entry(parts[2].clone()).or_insert(agent), agent, "two agents use one row");
        assert!(unique.insert(parts[3].clone()));
        assert_eq!(request.headers["authorization"], "Bearer open-sesame");
    }
    assert_eq!((agent_of_row.len(), unique.len()), (4, 20));
    let results = bench.results();
    let region = &results["load_agents"]["regions"][0];
    assert_eq!(region["operations"], 20);
    assert_eq!(region["latency_us"]["p50"], results["latency_us"]["p50"], "latencies are not widened");
}

#[test]
#[ignore = "one at a time: cargo xtask test"]
fn the_agents_of_a_url_get_its_options_and_files() {
    let bench = Bench::exclusive();
    let (server, requests) = recording_server();
    bench.write("it's a \"body\"", "content");
    let url = format!("http://{}/", server.address);
    let options = "--agents local,local=eu --threads 2 --rate 80/s --for 500ms --warmup 100ms --json".split(' ');
    let arguments = ["load", &url, "-d", "@it's a \"body\"", "-H", "X-Note: it's \"$HOME\""];
    let figures = bench.assize(&Vec::from_iter(arguments.into_iter().chain(options))).expect(0).json().remove(0);
    assert_eq!((&figures["statuses"]["200"], &figures["bytes"]), (&40.into(), &80.into()), "{figures}");
    assert_eq!(figures["load_agents"]["regions"][0]["answered"], 20);
    let is_unchanged = |it: &HttpRequest| it.body == "content" && it.headers["x-note"] == "it's \"$HOME\"";
    assert!(requests.lock().unwrap().iter().all(is_unchanged));
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn agents_that_cannot_work_are_refused() {
    let bench = Bench::new();
    let run = |more: &[&str]| bench.assize(&[&["run", "--set", "load.agents=['local', 'local']"], more].concat());
    run(&["--set", "testbed=simulated"]).says(&["has its own time"]);
    run(&["--set", "client.processes=1"]).says(&["cannot share 1 processes"]);
    run(&["--set", "load.agents=[{ host = 'local', zone = 'eu' }]"]).says(&["no setting `zone`"]);
    run(&["--set", "load.agents=['agent.invalid']"]).says(&["cannot reach nodes on this machine's loopback"]);
}

#[test]
#[ignore = "one at a time: cargo xtask test"]
fn a_client_and_its_files_reach_another_host() {
    testkit::require!(&["ssh", "/usr/sbin/sshd", "ip", "python3"], root = true);
    let _exclusive = crate::bench::exclusive();
    let bench = Bench::outside_checkout();
    std::fs::create_dir(bench.path("it's a \"plan\"")).unwrap();
    let write = |name: &str, text: &str| bench.write(&format!("it's a \"plan\"/{name}"), text);
    write("my key.txt", "open-sesame");
    write("helper.py", "NOTE = 'it\\'s \"$HOME\"'");
    write(
        "my client.py",
        "import json, os, socket, sys, helper\n\
         assert open(sys.argv[1]).read() == os.environ['KEY'] and sys.argv[2] == helper.NOTE\n\
         assert os.path.islink(sys.argv[1]) == (socket.gethostname() == 'h1')\n\
         for n, line in enumerate(sys.stdin):\n    \
             print(json.dumps({'outcome': 'ok', 'value': f'{socket.gethostname()} {os.getpid()} {n}'}), flush=True)",
    );
    write(
        "plan.toml",
        r#"system = { endpoints = ["10.77.0.1:22"] }
           client.kind = "stdio"
           client.command = '''KEY={env.PHRASE} python3 -B 'my client.py' "my key.txt" it\'s\ '"$HOME"' '''
           client.processes = 1
           workload.kind = "unique-ids"
           load = { rate = "20/s", agents = ["h1"] }
           phases = { warmup = "0s", load = "500ms", settle = "0s" }"#,
    );
    let mut command = Command::new(root().join("examples/hosts/with-hosts"));
    command.args(["1", "sh", "-c", r#""$0" run it*/plan.toml && ! ls /run/hosts/h1/tmp/assize*"#]);
    command.arg(env!("CARGO_BIN_EXE_assize")).current_dir(bench.path("")).env("PHRASE", "open-sesame");
    CommandOutput::of(command.output().unwrap()).expect(0);
    let agents: Value = read_json(&bench.path("runs/latest/agents.json"));
    assert_eq!(agents["agents"][0]["answered"], 10);
    bench.assize(&["export", "runs/latest", "--format", "jsonl"]).says(&["\"h1 "]);
}
