//! Tests systems from Compose files on the real Docker engine, with an image that is imported from
//! this machine's files.

use std::process::Command;

use serde_json::Value;

use crate::bench::{Bench, CommandOutput, read_lines, root, with_settings};

/// An image of this machine's programs. It is removed with the container and the volume of its name.
pub struct TestImage(String);

impl TestImage {
    /// One with etcd and a shell.
    fn import(test: &str) -> Option<TestImage> {
        testkit::available(test, &["nft"], false).then(|| TestImage::with(test, &["etcd", "sh", "cat"]))?
    }

    pub fn name(&self) -> &str {
        &self.0
    }

    /// `None` if the test must be skipped.
    pub fn with(test: &str, programs: &[&str]) -> Option<TestImage> {
        if !testkit::available(test, programs, false) || !testkit::docker_available(test) {
            return None;
        }
        let image = TestImage(format!("test-{test}-{}", std::process::id()).replace('_', "-"));
        let mut import = Command::new(root().join("examples/compose/import-image.sh"));
        CommandOutput::of(import.arg(&image.0).args(programs).output().expect("it runs")).expect(0);
        Some(image)
    }
}

impl Drop for TestImage {
    fn drop(&mut self) {
        for kind in ["container", "volume", "image"] {
            let _ = Command::new("docker").args([kind, "rm", "--force", &self.0]).output();
        }
    }
}

#[track_caller]
fn docker(arguments: &[&str]) -> String {
    CommandOutput::of(Command::new("docker").args(arguments).output().expect("it runs")).expect(0).out
}

/// The first number of the engine's version.
pub fn engine_version() -> u32 {
    let version = docker(&["version", "--format={{.Server.Version}}"]);
    version.split('.').next().and_then(|number| number.parse().ok()).expect("a version")
}

/// Makes a bench use `docker-compose` 1, by hiding the plugin behind a broken one. False if the test must be skipped.
pub fn use_compose_1(bench: &mut Bench, test: &str) -> bool {
    std::fs::create_dir_all(bench.path("state/docker/cli-plugins")).expect("a folder");
    std::os::unix::fs::symlink("/bin/false", bench.path("state/docker/cli-plugins/docker-compose")).expect("a link");
    bench.environment.push(("DOCKER_CONFIG", bench.path("state/docker")));
    let version = Command::new("docker-compose").args(["version", "--short"]).output();
    version.is_ok_and(|it| it.stdout.starts_with(b"1.")) || testkit::report_missing(test, &["Compose 1".into()])
}

/// False if the test must be skipped, because the Compose that assize finds is Compose 1.
pub fn has_todays_compose(test: &str) -> bool {
    let mut compose = deployments::compose::ComposeProgram::find().expect("Compose").command();
    let version = compose.args(["version", "--short"]).output().expect("it runs").stdout;
    !version.starts_with(b"1.") || testkit::report_missing(test, &["Compose 2 or later".into()])
}

/// The containers, volumes, networks, images and temporary files of the latest run.
fn remains(bench: &Bench) -> Vec<String> {
    let record = std::fs::read_to_string(bench.path("runs/latest/run.json")).expect("a run");
    let project = record.split("the Compose project is `").nth(1).and_then(|rest| rest.split('`').next());
    let lists = [&["ps", "--all"][..], &["volume", "ls"], &["network", "ls"], &["images"]].map(docker).concat();
    let files = bench.path("tmp").read_dir().expect("a folder").flatten().map(|it| it.path().display().to_string());
    let project = project.expect("a note names the project");
    lists.lines().filter(|line| line.contains(project)).map(String::from).chain(files).collect()
}

const SHORT: [&str; 3] = ["phases.warmup=300ms", "phases.settle=500ms", "system.settle=500ms"];

#[test]
#[ignore = "one at a time: cargo xtask test"]
fn etcd_is_valid_under_faults_and_its_run_can_be_checked_without_docker() {
    let Some(image) = TestImage::import("etcd_is_valid") else { return };
    let bench = Bench::exclusive();
    let faults = r#"faults.at=[
        { at = "300ms", lasts = "1500ms", kind = "partition", shape = "isolate", target = "etcd1" },
        { at = "900ms", lasts = "300ms", kind = "kill", target = "etcd1" },
        { at = "3s", lasts = "700ms", kind = "pause", target = "etcd2" },
        { at = "3s", lasts = "700ms", kind = "delay", delay = "50ms", target = "etcd3" },
    ]"#;
    let image = format!("system.env.ETCD_IMAGE={}", image.0);
    let under_docker = ["testbed=compose", "untested=['delay']"];
    let (code, results) = bench.run_example(
        "compose/etcd",
        1,
        &[&SHORT[..], &[&image, faults, "phases.load=5s"], &under_docker].concat(),
    );
    assert_eq!((code, &results["verdict"]), (0, &"valid".into()), "{}", results["reasons"]);
    let faults = Value::from(read_lines(&bench.path("runs/latest/faults.jsonl"))).to_string();
    for evidence in ["→ etcd1: cut ended", "ended with exit code 137", "etcd2 after `docker pause`: paused"] {
        assert!(faults.contains(evidence), "{evidence}: {faults}");
    }
    assert!(results.to_string().contains("can only be dropped"), "the delay is left out: {results}");
    assert!(std::fs::read_to_string(bench.path("runs/latest/nodes/etcd3/log")).expect("a log").contains("etcd"));
    assert_eq!(remains(&bench), [""; 0]);
    let checked = bench.command(&["check", "runs/latest"]).env("PATH", "/nowhere").output();
    CommandOutput::of(checked.expect("it runs")).expect(0).says(&["linearizable valid"]);
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn etcd_is_invalid_with_serializable_reads() {
    let Some(image) = TestImage::import("etcd_is_invalid") else { return };
    let image = format!("system.env.ETCD_IMAGE={}", image.0);
    let set = [&image, "faults.at.0.at=100ms", "phases.until=4s", "check.stop=first-violation"];
    let (code, results) = Bench::exclusive().run_example("compose/serializable", 1, &[&SHORT[..], &set].concat());
    assert_eq!((code, &results["verdict"]), (1, &"invalid".into()), "{}", results["reasons"]);
}

/// Every name in it is taken, and its job overwrites all that it mounts.
const GREEDY: &str = r#"
services:
  prepare:
    build: .
    image: IMAGE
    command: [sh, -c, 'cat /files/kept && echo new > /files/kept && echo new > /volume/kept && echo "pw=$$DB_PASSWORD"']
    environment: [DB_PASSWORD]
    volumes: ["./files:/files", "data:/volume", "./absent:/absent"]
  db:
    image: IMAGE
    container_name: IMAGE
    command: etcd --data-dir /data --listen-client-urls http://0.0.0.0:2379 --advertise-client-urls http://db:2379
    ports: ["PORT:2379"]
    volumes: ["data:/data"]
    depends_on: { prepare: { condition: service_completed_successfully } }
volumes:
  data: { name: IMAGE }
"#;

#[test]
#[ignore = "one at a time: cargo xtask test"]
fn what_exists_survives_and_nothing_is_left_after_kill_minus_nine() {
    let Some(image) = TestImage::import("what_exists_survives") else { return };
    let bench = Bench::exclusive();
    let name = image.0.as_str();
    let volume = format!("--volume={name}:/v");
    let taken = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    docker(&["run", "--network=none", "--name", name, &volume, name, "sh", "-c", "echo old > /v/kept"]);
    let before = docker(&["inspect", "--format={{.Id}}", "--type=image", name]);
    std::fs::create_dir(bench.path("files")).expect("a folder");
    bench.write("files/kept", "old\n");
    bench.write("Dockerfile", &format!("FROM {name}\nENV BUILT=1\n"));
    bench.write(".dockerignore", "*\n");
    bench.write(".env", "DB_PASSWORD=correct-horse\n");
    bench.write(
        "compose.yaml",
        &GREEDY.replace("IMAGE", name).replace("PORT", &taken.local_addr().expect("bound").to_string()),
    );
    bench.assize(&["new", "system", "mine", "--from", "compose.yaml"]).expect(0);

    let mut run = bench.start(&["mine.toml", "--set", "phases.warmup=100ms", "--set", "system.publish=true"], &[]);
    run.wait_for("it is ready", |event| event["event"] == "ready");
    run.kill_minus_nine();
    assert!(remains(&bench).len() >= 6, "{:#?}", remains(&bench));
    bench.assize(&["clean"]).expect(0).says(&["removed 2 containers, removed 1 volume, removed 1 network"]);
    assert_eq!(remains(&bench), [""; 0]);

    let read = ["run", "--rm", "--network=none", "--volumes-from", name, name, "sh", "-c", "cat /v/kept; echo /v/*"];
    assert_eq!(docker(&read), "old\n/v/kept\n");
    assert_eq!(docker(&["inspect", "--format={{.Id}}", "--type=image", name]), before);
    assert_eq!(std::fs::read_to_string(bench.path("files/kept")).expect("it is there"), "old\n");
    assert!(!bench.path("absent").exists());
    assert_eq!(std::fs::read_to_string(run.folder.join("nodes/prepare/log")).expect("a log"), "old\npw=[redacted]\n");
    let composed = std::fs::read_to_string(run.folder.join("compose.log")).expect("Compose's output");
    assert!(!composed.contains("Pull"), "a registry is asked for the built image: {composed}");
    let search = Command::new("grep").args(["-r", "correct-horse"]).arg(&run.folder).output();
    CommandOutput::of(search.expect("it runs")).expect(1);
}

#[test]
#[ignore = "needs Docker: cargo xtask test"]
fn a_run_that_cannot_start_says_why() {
    let Some(image) = TestImage::import("cannot_start") else { return };
    let bench = Bench::new();
    let services = "db: { image: IMAGE, expose: [2379], command: [sh, -c, 'echo no license; exit 3'] }";
    bench.write("compose.yaml", &format!("services:\n  {services}\n").replace("IMAGE", &image.0));
    bench.write("host.yaml", "services:\n  db: { pid: host }\n");
    let plan =
        "system = { kind = \"compose\", file = \"compose.yaml\" }\nclient.kind = \"etcd\"\nload.rate = \"10/s\"\n";
    bench.write("plan.toml", plan);
    bench.assize(&["run", "plan.toml"]).refuses(69, &["db ended with exit code 3", "| no license"]);
    assert_eq!(remains(&bench), [""; 0]);

    let with_host = with_settings(&["run", "plan.toml"], &[r#"system.file=["compose.yaml", "host.yaml"]"#]);
    bench.assize(&with_host).refuses(65, &["the service `db` shares a namespace with the host (`pid: host`)"]);
    let socket = format!("unix://{}", bench.path("no.sock").display());
    let no_engine = bench.command(&["run", "plan.toml"]).env("DOCKER_HOST", socket).output();
    CommandOutput::of(no_engine.expect("it runs")).refuses(69, &["no Docker engine answers"]);
}

const LATE_DATABASE: &str = "
services:
  app: { image: IMAGE, command: sleep 999, ports: [8000], profiles: [full] }
  db: { image: IMAGE, command: sleep 999, expose: [5432] }
";

#[test]
#[ignore = "needs Docker: cargo xtask test"]
fn a_draft_enables_the_profile_of_the_application_and_waits_for_its_database() {
    let Some(image) = TestImage::with("a_draft_enables", &["sleep"]) else { return };
    let bench = Bench::new();
    bench.write("compose.yaml", &LATE_DATABASE.replace("IMAGE", &image.0));
    let drafted = bench.assize(&["new", "system", "shop", "--from", "compose.yaml"]);
    drafted.expect(0).says(&["gets the load on port 8000"]);
    let settings = ["testbed=virtual", "system.ready=exit 0", "system.start_limit=2s"];
    let run = bench.assize(&with_settings(&["run", "shop.toml"], &settings));
    run.refuses(69, &["db did not come up in time", ":5432 refuses connections"]);
}
