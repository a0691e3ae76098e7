//! Tests that a run writes to no host outside itself, unless its plan allows that. The outside store
//! is a port of this machine.

use std::io::Read as _;
use std::net::TcpListener;
use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};

use crate::bench::{Bench, CommandOutput, with_settings};
use crate::compose::TestImage;

const PYTHON: &str = "/usr/bin/python3";

struct Store(TcpListener);

impl Store {
    fn new() -> Store {
        let listener = TcpListener::bind("0.0.0.0:0").expect("a port");
        listener.set_nonblocking(true).expect("a socket");
        Store(listener)
    }

    fn port(&self) -> u16 {
        self.0.local_addr().expect("bound").port()
    }

    /// What was written since the last call.
    fn writes(&self) -> Vec<String> {
        let read = |mut connection: std::net::TcpStream| {
            let mut text = String::new();
            connection.read_to_string(&mut text).expect("a text");
            text
        };
        self.0.incoming().map_while(Result::ok).map(read).filter(|text| !text.is_empty()).collect()
    }
}

/// A Compose project with one application, in the subnet `10.213.NUMBER.0/24`.
struct Project {
    bench: Bench,
    image: TestImage,
    store: Store,
    number: u8,
}

impl Project {
    fn new(test: &str, number: u8) -> Option<Project> {
        let image =
            testkit::available(test, &[PYTHON, "nft", "curl"], false).then(|| TestImage::with(test, &["sh"]))??;
        let bench = Bench::new();
        bench.write("app.py", include_str!("outside_hosts.py"));
        Some(Project { bench, image, store: Store::new(), number })
    }

    /// The address at which the application finds this machine.
    fn gateway(&self) -> String {
        format!("10.213.{}.1", self.number)
    }

    fn mounts(&self) -> Vec<String> {
        let folders = ["/usr", "/lib", "/lib64"].into_iter().filter(|folder| Path::new(folder).exists());
        let script = format!("{}:/app.py:ro", self.bench.path("app.py").display());
        folders.map(|folder| format!("{folder}:{folder}:ro")).chain([script]).collect()
    }

    /// Writes the Compose file. `service` has the settings that differ between tests.
    fn write(&self, mut service: Value) {
        service["image"] = self.image.name().into();
        service["command"] = format!("{PYTHON} -S /app.py 0.0.0.0 80").into();
        service["volumes"] = self.mounts().into();
        service["ports"] = json!(["127.0.0.1::80"]);
        service["stop_signal"] = "SIGKILL".into();
        service["environment"]["STORE_PORT"] = self.store.port().to_string().into();
        let network = json!({ "ipam": { "config": [{ "subnet": format!("10.213.{}.0/24", self.number) }] } });
        let file = json!({ "services": { "app": service }, "networks": { "default": network } });
        self.bench.write("compose.yaml", &file.to_string());
    }

    /// Runs a test command that makes the application write to each of these hosts.
    fn run(&self, set: &[&str], hosts: &[&str]) -> CommandOutput {
        let urls = Vec::from_iter(hosts.iter().map(|host| format!("http://{{addr}}/{host}")));
        let mut arguments = with_settings(&["run", "compose.yaml"], set);
        arguments.extend(["--", "curl", "-sS", "--noproxy", "*", "http://{addr}/"]);
        arguments.extend(urls.iter().map(String::as_str));
        self.bench.assize(&arguments)
    }

    fn notes(&self) -> String {
        let notes = self.bench.results()["notes"].take();
        Vec::from_iter(notes.as_array().into_iter().flatten().filter_map(Value::as_str)).join("\n")
    }
}

fn blocked(host: &str) -> String {
    format!("`app` tried to reach the outside host `{host}`, which was blocked")
}

fn allowing(host: &str) -> String {
    format!("system.allow_hosts=[\"{host}\"]")
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn a_container_reaches_an_address_only_if_it_is_allowed() {
    let Some(project) = Project::new("a_container_reaches_an_address_only_if_it_is_allowed", 21) else { return };
    let gateway = project.gateway();
    project.write(json!({ "environment": { "WANTED": gateway } }));

    // The clients use a published port, which an `internal` network would not have.
    project.run(&["system.publish=true"], &[&gateway]).expect(0).says(&["outside host"]);
    assert_eq!(project.store.writes(), [""; 0]);
    let notes = project.notes();
    assert!(notes.contains(&blocked(&gateway)) && notes.contains(&allowing(&gateway)), "{notes}");

    for setting in [&allowing(&gateway), "system.offline=false"] {
        project.run(&[setting], &[&gateway]).expect(0);
        assert_eq!(project.store.writes(), ["start", &gateway], "{setting}");
        assert!(!project.notes().contains("blocked"), "{setting}");
    }
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn a_service_that_cannot_start_without_a_host_names_it() {
    let Some(project) = Project::new("a_service_that_cannot_start_without_a_host_names_it", 22) else { return };
    let extra_hosts = ["staging:host-gateway"];
    project.write(json!({ "environment": { "NEEDED": "staging" }, "extra_hosts": extra_hosts }));
    project.run(&[], &[]).refuses(69, &["app ended with exit code 1", &blocked("staging"), &allowing("staging")]);
    assert_eq!(project.store.writes(), [""; 0]);
    project.run(&[&allowing("staging")], &[]).expect(0);
    assert_eq!(project.store.writes(), ["start"]);
}

/// A container in a network of its own, which gives every name the address of this machine.
struct NameServer(String);

impl NameServer {
    const ADDRESS: &str = "10.213.24.53";

    fn start(project: &Project) -> NameServer {
        let server = NameServer(project.image.name().into());
        let name = server.0.as_str();
        let docker = |command: &mut Command| CommandOutput::of(command.output().expect("it runs")).expect(0);
        docker(Command::new("docker").args(["network", "create", "--subnet=10.213.24.0/24", name]));
        let mut run = Command::new("docker");
        run.args(["run", "--detach", "--name", name, "--network", name, "--ip", NameServer::ADDRESS]);
        run.args(project.mounts().iter().map(|mount| format!("--volume={mount}")));
        docker(run.args([name, PYTHON, "-S", "/app.py", "names", &project.gateway()]));
        server
    }
}

impl Drop for NameServer {
    fn drop(&mut self) {
        let _ = Command::new("docker").args(["rm", "--force", &self.0]).output();
        let _ = Command::new("docker").args(["network", "rm", &self.0]).output();
    }
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn a_name_resolves_only_if_it_is_allowed() {
    let Some(project) = Project::new("a_name_resolves_only_if_it_is_allowed", 23) else { return };
    project.write(json!({}));
    project.run(&[], &["db.staging.test"]).expect(0);
    assert!(project.notes().contains(&blocked("db.staging.test")), "{}", project.notes());

    let _names = NameServer::start(&project);
    project.write(json!({ "dns": NameServer::ADDRESS }));
    project.run(&[&allowing("*.pay.test")], &["db.staging.test", "eu.api.pay.test"]).expect(0);
    assert_eq!(project.store.writes(), ["eu.api.pay.test"]);
    let notes = project.notes();
    assert!(notes.contains(r#"system.allow_hosts=["*.pay.test", "db.staging.test"]"#), "{notes}");
    assert!(!notes.contains("eu.api"), "{notes}");
}

const KILLED_AND_STARTED: &str = r#"
system = { kind = "compose", file = "compose.yaml", endpoints = ["app:80"] }
client.kind = "http"
workload = { kind = "scenario", scenario = [{ name = "visit", step = [{ request = "GET /" }] }] }
load.rate = "10/s"
phases = { warmup = "0s", load = "60s" }
faults.at = [{ at = "100ms", lasts = "100ms", kind = "kill", target = "app" }]
"#;

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn the_filter_outlasts_a_restart_and_assize_and_is_removed_with_the_containers() {
    let Some(project) = Project::new("the_filter_outlasts_a_restart", 25) else { return };
    project.write(json!({ "environment": { "WANTED": project.gateway() } }));
    project.bench.write("plan.toml", KILLED_AND_STARTED);
    let mut run = project.bench.start(&["plan.toml"], &[]);
    let note = run.wait_for("the project", |event| event["text"].as_str().is_some_and(|it| it.contains("project is")));
    let name = note["text"].as_str().and_then(|text| text.split('`').nth(1)).expect("a name").to_string();
    run.wait_for("the restart", |event| event["event"] == "fault-ended");
    run.kill_minus_nine();

    let container = format!("{name}-app");
    let script =
        format!("import socket; socket.create_connection(('{}', {}))", project.gateway(), project.store.port());
    let connected = Command::new("docker").args(["exec", &container, PYTHON, "-S", "-c", &script]).output();
    CommandOutput::of(connected.expect("it runs")).refuses(1, &["ConnectionRefusedError"]);
    assert_eq!(project.store.writes(), [""; 0]);

    // Only root can list the tables.
    let has_table =
        || Command::new("nft").args(["list", "table", "inet", &name]).output().is_ok_and(|it| it.status.success());
    assert_eq!(has_table(), rustix::process::geteuid().is_root());
    project.bench.assize(&["clean"]).expect(0);
    assert!(!has_table());
}

#[test]
#[ignore = "needs python3: cargo xtask test"]
fn on_loopback_an_outside_store_is_refused_until_it_is_allowed() {
    testkit::require!(&["python3", "curl"]);
    let store = Store::new();
    let bench = Bench::new();
    bench.write("app.py", include_str!("outside_hosts.py"));
    let system =
        format!("kind = 'command', start = 'python3 app.py {{ip}} {{port}}', env.STORE_PORT = {}", store.port());
    bench.write("plan.toml", &format!("testbed = 'loopback'\nsystem = {{ {system} }}"));
    let run = |options: &[&str], url: &str| {
        let test = ["--", "curl", "-sS", "--noproxy", "*", "http://{addr}/127.0.0.1"];
        let mut command = bench.command(&[&["run", "plan.toml"], options, &test].concat());
        CommandOutput::of(command.env("REDIS_URL", url).output().expect("it runs"))
    };
    let url = format!("redis://:hunter2@127.0.0.1:{}", store.port());

    for options in [&[][..], &["--record", "visit.har"]] {
        let refused = run(options, &url);
        assert!(!refused.err.contains("hunter2"), "{}", refused.err);
        refused
            .refuses(69, &["`REDIS_URL` in your environment points the nodes to `127.0.0.1`", &allowing("127.0.0.1")]);
    }
    bench.write(".env", "DATABASE_URL=postgres://db.invalid/shop\n");
    run(&[], "").refuses(69, &["`DATABASE_URL` in `.env` points the nodes to `db.invalid`"]);
    bench.write(".env", "");
    assert_eq!(store.writes(), [""; 0]);

    run(&["--set", &allowing("127.0.0.1")], &url).expect(0);
    assert_eq!(store.writes(), ["127.0.0.1"]);
    // Nothing listens at this port, so it is no outside store.
    run(&[], "redis://127.0.0.1:1").expect(0);
    let mut in_ci = bench.command(&["run", "plan.toml", "--", "true"]);
    CommandOutput::of(in_ci.env("ACTIONS_CACHE_URL", "https://cache.invalid/").output().expect("it runs")).expect(0);
    run(&["--set", &allowing("redis://cache")], "").refuses(65, &["`redis://cache` is not a host"]);
}
