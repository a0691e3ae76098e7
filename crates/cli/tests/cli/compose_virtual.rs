//! Tests Compose projects in virtual time, with images of this machine's programs.

use std::process::Command;

use crate::bench::{Bench, CommandOutput, exclusive, read_lines, with_settings};
use crate::compose::{TestImage, engine_version, has_todays_compose, use_compose_1};

const PROGRAMS: &str = "/bin/sh cat chmod chown chroot cut getent grep id ln ls mkdir redis-server rm setpriv sleep sort stat \
    sync touch paste seq timeout tty";

const DOCKERFILE: &str = r#"
FROM IMAGE
RUN mkdir -p /etc /owned /volume /deleted && echo 'root:x:0:0::/root:/bin/sh' >/etc/passwd \
 && echo 'other:x:70:71::/owned:/bin/sh' >>/etc/passwd && printf 'root:x:0:\nother:x:71:\nmore:x:72:other\n' >/etc/group \
 && touch /owned/file /root-only /deleted/file && chmod 600 /root-only && echo seed >/volume/seed \
 && chown -R other:other /owned /volume
RUN rm -r /deleted
ENV FROM_IMAGE=image FROM_FILE=image
WORKDIR /owned
ENTRYPOINT ["/bin/sh", "/project/probe.sh"]
CMD ["argument"]
"#;

const PROBES: &str = r#"
x-idle: &idle { image: IMAGE, command: redis-server, dns: 127.0.0.1, stop_signal: SIGKILL }
services:
  probe:
    build: .
    hostname: own-name
    dns_opt: ["timeout:1", "attempts:1"]
    dns: 127.0.0.1
    environment: { FROM_FILE: file }
    extra_hosts: ["listed:192.0.2.1"]
    volumes: [".:/project", "./notes:/read-only:ro", "./notes:/writable", "./theirs:/theirs:ro", "data:/volume"]
    tmpfs: ["/scratch:uid=70,mode=0750"]
    secrets: [key]
    networks: [front]
    depends_on: [peer, stranger]
  below-init:
    image: IMAGE
    init: true
    command: [/bin/sh, -c, 'trap "echo forwarded" USR1; kill -USR1 1; sleep 0.3; (sleep 0.1 &); sleep 0.3; grep -l ^State:.Z /proc/[0-9]*/status; cat /proc/1/comm']
  peer: { <<: *idle, networks: { front: { aliases: [alias] } } }
  stranger: *idle
networks: { front: {} }
volumes: { data: {} }
secrets: { key: { file: ./key } }
"#;

const PLAN: &str = "seed = 1\nphases = { load = '300ms', settle = '100ms' }\n\
    [system]\nkind = 'compose'\nfile = 'compose.yaml'\n";

fn project(test: &str, file: &str, plan: &str) -> Option<(Bench, TestImage)> {
    let image = TestImage::with(test, &Vec::from_iter(PROGRAMS.split(' ')))?;
    let bench = Bench::new();
    bench.write("compose.yaml", &file.replace("IMAGE", image.name()));
    bench.write("plan.toml", &[PLAN, plan].concat());
    Some((bench, image))
}

fn run(bench: &Bench, set: &[&str]) -> CommandOutput {
    bench.assize(&with_settings(&["run", "plan.toml"], &[&["testbed=virtual"], set].concat()))
}

fn read(bench: &Bench, path: &str) -> String {
    std::fs::read_to_string(bench.path(path)).expect(path)
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn a_service_sees_what_it_sees_under_docker() {
    let _exclusive = exclusive();
    let plan = "endpoints = ['peer:6379']\nservices = ['peer']\njobs = ['probe', 'below-init']\n[tests.idle]\ncommand = 'true'\n";
    let Some((bench, image)) = project("a_service_sees", PROBES, plan) else { return };
    bench.write("Dockerfile", &DOCKERFILE.replace("IMAGE", image.name()));
    bench.write(".dockerignore", "*");
    bench.write("probe.sh", include_str!("compose_virtual/probe.sh"));
    bench.write("key", "a key\n");
    std::fs::create_dir(bench.path("notes")).expect("a folder");
    bench.write("notes/note", "a note\n");
    add_probes_of_owners(&bench);
    let logs = || ["probe", "below-init"].map(|name| read(&bench, &format!("runs/latest/nodes/{name}/log"))).concat();
    run(&bench, &[]).expect(0);
    let in_virtual_time = logs();
    let digest = bench.digest();
    run(&bench, &[]).expect(0);
    assert_eq!((logs(), bench.digest()), (in_virtual_time.clone(), digest));
    bench.assize(&["clean", "--images"]).expect(0).says(&["2 from the cache"]);
    assert_eq!(read(&bench, "notes/note"), "a note\n");
    // The Compose testbed copies the project to the temporary folder, which must be outside it.
    let mut command = bench.command(&["run", "plan.toml"]);
    CommandOutput::of(command.env_remove("TMPDIR").output().expect("it runs")).expect(0);
    assert!(in_virtual_time.contains("a child ends with 143"), "{in_virtual_time}");
    assert_eq!(Vec::from_iter(in_virtual_time.lines()), Vec::from_iter(logs().lines()));
}

fn add_probes_of_owners(bench: &Bench) {
    bench.write("theirs", "of another user\n");
    for path in ["notes", "notes/note", "theirs", "key"] {
        // Without root they stay ours.
        let _ = std::os::unix::fs::chown(bench.path(path), Some(70), Some(72));
    }
    bench.write("calls.c", include_str!("compose_virtual/calls.c"));
    let compiled = Command::new("cc").arg(bench.path("calls.c")).arg("-o").arg(bench.path("calls")).output();
    CommandOutput::of(compiled.expect("a C compiler, which Rust needs for linking")).expect(0);
}

const IDLE_PEER: &str = "endpoints = ['peer:6379']\nservices = ['peer']\n[tests.idle]\ncommand = 'true'\n";

/// What these services print, which must be the same in virtual time and under Docker.
fn logs_on_both_testbeds(bench: &Bench, services: &[&str]) -> String {
    logs_of_runs_that_end_with(0, bench, services)
}

fn logs_of_runs_that_end_with(exit_code: i32, bench: &Bench, services: &[&str]) -> String {
    let logs = |testbed: &str| {
        bench.assize(&with_settings(&["run", "plan.toml"], &[testbed])).expect(exit_code);
        let all = services.iter().map(|name| read(bench, &format!("runs/latest/nodes/{name}/log")));
        // A terminal ends its lines with CRLF.
        all.collect::<String>().replace('\r', "")
    };
    let in_virtual_time = logs("testbed=virtual");
    assert_eq!(in_virtual_time, logs("testbed=compose"));
    in_virtual_time
}

const HEALTHCHECKS: &str = r#"
x-idle: &idle { image: IMAGE, command: sleep 100, dns: 127.0.0.1, stop_signal: SIGKILL }
services:
  peer:
    <<: *idle
    command: redis-server
    healthcheck: { test: '(sleep 0.3; echo outlived >/proc/1/fd/1) >/dev/null 2>&1 &', interval: 1s }
  without-curl: { <<: *idle, healthcheck: { test: [CMD, absent-curl], interval: 1s } }
"#;

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn a_healthcheck_may_leave_a_process_behind_or_lack_its_program() {
    testkit::require!(virtual time);
    let Some((bench, _image)) = project("a_healthcheck_may_leave", HEALTHCHECKS, IDLE_PEER) else { return };
    // A stall at each of these checks would exceed the time of a test.
    run(&bench, &["phases.load=40s"]).expect(0);
    assert!(read(&bench, "runs/latest/nodes/peer/log").contains("outlived"));
    run(&bench, &["system.services=['peer', 'without-curl']", "system.start_limit=3s"])
        .refuses(69, &["cannot execute `absent-curl`: the container has no such program"]);
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn limits_terminals_and_restarts_are_those_of_docker() {
    let _exclusive = exclusive();
    let jobs = ["limited", "open-input", "terminal", "retried", "after-batches"];
    let plan = format!("jobs = {jobs:?}\nkeep_restart_policy = true\n{IDLE_PEER}");
    let file = include_str!("compose_virtual/attributes.yaml");
    let Some((bench, _image)) = project("limits_terminals", file, &plan) else { return };
    let logs = logs_on_both_testbeds(&bench, &jobs);
    for expected in ["Too many open files", "reading ends with 124\n/dev/pts/0\n", "20000\n3\na job runs once\n"] {
        assert!(logs.contains(expected), "{expected}");
    }
}

#[test]
#[ignore = "needs Docker: cargo xtask test"]
fn an_image_is_not_copied_to_a_noexec_folder() {
    let file = "services: { peer: { image: IMAGE, command: redis-server } }";
    let Some((bench, _image)) = project("an_image_is_not_copied", file, IDLE_PEER) else { return };
    // No overlay can be mounted on a ramfs.
    let change = "mkdir runs && mount -t ramfs -o noexec none runs";
    crate::virtual_limits::after(&bench, change, &["run", "plan.toml", "--quiet", "--set", "testbed=virtual"])
        .refuses(69, &["is mounted `noexec`", "`--runs`"]);
}

/// `peer` is healthy only after the fixture, and `reader` waits for that.
const UNMIGRATED: &str = r#"
services:
  peer:
    image: IMAGE
    command: redis-server
    stop_signal: SIGKILL
    environment: { WORD: migrated }
    volumes: ["data:/data"]
    healthcheck: { test: cat /data/schema, interval: 200ms, retries: 1 }
  reader:
    image: IMAGE
    command: cat /data/schema
    volumes: ["data:/data"]
    depends_on: { peer: { condition: service_healthy } }
volumes: { data: {} }
"#;

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn a_fixture_runs_inside_a_service_before_that_is_healthy() {
    let _exclusive = exclusive();
    let fixture = "[fixture]\nservice = 'peer'\nsetup = 'sleep 0.5; echo $WORD >/data/schema'\n";
    let plan = format!("jobs = ['reader']\n{IDLE_PEER}{fixture}");
    let Some((bench, _image)) = project("a_fixture_runs_inside", UNMIGRATED, &plan) else { return };
    assert_eq!(logs_on_both_testbeds(&bench, &["reader"]), "migrated\n");
    run(&bench, &["fixture.setup=cat /missing"]).refuses(69, &["in `peer` ended with exit code 1", "No such file"]);
    run(&bench, &["fixture.service=reader"]).refuses(65, &["write one of `peer`"]);
}

const OPTIONAL: &str = r#"
services:
  peer:
    image: IMAGE
    command: redis-server
    depends_on:
      unhealthy: { condition: service_healthy, required: false }
      failing: { condition: service_completed_successfully, required: false }
  unhealthy: { image: IMAGE, command: sleep 600, healthcheck: { test: exit 1, interval: 100ms } }
  failing: { image: IMAGE, command: /bin/sh -c 'echo start; exit 3', restart: "on-failure:2" }
"#;

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn optional_dependencies_may_fail_as_under_docker() {
    let _exclusive = exclusive();
    let Some((bench, _image)) = project("optional_dependencies", OPTIONAL, IDLE_PEER) else { return };
    if has_todays_compose("optional_dependencies") {
        // The peer starts and passes its test, but a service that ends with an error fails the run.
        assert_eq!(logs_of_runs_that_end_with(1, &bench, &["failing"]), "start\n".repeat(3));
        assert_eq!(bench.results()["reasons"], serde_json::json!(["the service `failing` ended with exit code 3"]));
    }
}

const WRITERS: &str = r#"
services:
  store:
    image: IMAGE
    command: redis-server
    restart: on-failure
    volumes: ["data:/data"]
    healthcheck: { test: "sleep 1", interval: 2s }
    shm_size: 1m
volumes: { data: {} }
"#;

const WRITES: &str = "endpoints = ['store:6379']\nimages = ['saved.tar']\nkeep_restart_policy = true\n\
    [tests.write]\nservice = 'store'\nwhen = 'before'\n\
    command = 'for n in 1 2 3 4 5 6 7 8; do echo $n >/data/$n; echo $n >/$n; done; $SYNC'\n\
    [tests.read]\nservice = 'store'\nwhen = 'after'\ncommand = 'for n in 1 2 3 4 5 6 7 8; do grep $n /data/$n; grep $n /$n; done'\n\
    [faults]\nrecover = '0s'\nat = [{ at = '100ms', lasts = '100ms', kind = 'power-cut', target = 'store' }]\n";

#[test]
#[ignore = "needs Docker: cargo xtask test"]
fn a_power_cut_loses_what_a_service_of_an_archive_has_not_synced() {
    let Some((bench, image)) = project("a_power_cut_loses", WRITERS, WRITES) else { return };
    let saved =
        Command::new("docker").args(["save", "--output"]).arg(bench.path("saved.tar")).arg(image.name()).output();
    CommandOutput::of(saved.expect("it runs")).expect(0);
    drop(image);
    run(&bench, &[]).expect(1).says(&["the test `read` failed", "not modelled in virtual time: `shm_size`"]);
    let cut = read_lines(&bench.path("runs/latest/faults.jsonl"))[0]["start_ns"].as_u64().expect("a time");
    let before = format!("{}ms", cut / 1_000_000 - 10);
    let shown = bench.assize(&["replay", "runs/latest", "--until", &before]).expect(0).out;
    let data = shown.split_whitespace().find(|word| word.ends_with("/data")).expect("a folder").replace('*', "store");
    let replayed = |path: &str| read(&bench, &format!("{data}/{path}"));
    assert_eq!([replayed("volumes/data/8"), replayed("root/8")], ["8\n"; 2]);
    bench.write("plan.toml", &read(&bench, "plan.toml").replace("$SYNC", "sync"));
    run(&bench, &[]).expect(0).says(&["restarts of `store` by its restart policy `on-failure`: 0"]);
    bench.write("compose.yaml", &read(&bench, "compose.yaml").replace("shm_size: 1m", "runtime: other"));
    run(&bench, &[]).expect(69).says(&["cannot model `runtime` of the service `store`", "--real-time"]);
}

#[test]
#[ignore = "needs Docker: cargo xtask test"]
fn a_restart_by_a_policy_is_on_the_timeline_also_without_logs() {
    let crashes_once = "command: sh -c 'test -e /data/ran && exec redis-server; echo >/data/ran; exit 3'";
    let file = WRITERS.replace("command: redis-server", crashes_once);
    let plan = "endpoints = ['store:6379']\n\
        [tests.ran]\nservice = 'store'\nwhen = 'after'\ncommand = 'test -e /data/ran'\n[report]\nlogs = false\n";
    let Some((bench, _image)) = project("a_restart_by_a_policy", &file, plan) else { return };
    run(&bench, &[]).expect(0);
    let row = r#""restart","store","store","","","has ended with exit code 3, and its restart policy"#;
    assert_eq!(read(&bench, "runs/latest/report.html").matches(row).count(), 1);
}

/// As process 1, the shell ignores SIGTERM.
const UPGRADED: &str = r#"
services:
  db:
    image: IMAGE
    command: [/bin/sh, -c, 'echo found: /old* /named/* /anonymous/*; touch /old /named/a /anonymous/b; redis-server; true']
    stop_grace_period: 1s
    volumes: ["named:/named", "/anonymous"]
volumes: { named: {} }
"#;

fn upgrade_plan(image: &TestImage) -> String {
    format!(
        "endpoints = ['db:6379']\n[tests.idle]\ncommand = 'sleep 2'\n[faults]\nrecover = '0s'\n[[faults.at]]\n\
         at = '100ms'\nlasts = '200ms'\noptional = true\nkind = 'rolling-restart'\ntarget = 'db'\nimage = '{}'\n",
        image.name()
    )
}

fn assert_upgraded(bench: &Bench, testbed: &str) {
    run(bench, &[testbed]).expect(0).says(&["db did not stop within 1.00 s, and was killed"]);
    let log = read(bench, "runs/latest/nodes/db/log");
    let starts = Vec::from_iter(log.lines().filter_map(|line| line.strip_prefix("found: ")));
    assert_eq!(starts, ["/old* /named/* /anonymous/*", "/old* /named/a /anonymous/b"], "{testbed}");
    assert_eq!(log.matches("touch: not found").count(), 1, "only the new image lacks it");
}

/// Compose copies these when it starts a container, and not when it creates one.
const STARTED_BY_COMPOSE: &str = r#"
services:
  db:
    configs: [{ source: motto, target: /motto }]
    secrets: [word]
    post_start: [{ command: [/bin/sh, -c, 'read a </motto; read b </run/secrets/word; echo hook: $$a $${#b} >/proc/1/fd/1'] }]
configs: { motto: { content: fair } }
secrets: { word: { environment: WORD } }
"#;

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn an_upgrade_gives_a_new_container_the_old_volumes_its_configs_and_its_hooks() {
    let _exclusive = exclusive();
    let Some(new) = TestImage::with("upgrade_new", &["/bin/sh", "redis-server"]) else { return };
    let Some((bench, _image)) = project("upgrade_old", UPGRADED, &upgrade_plan(&new)) else { return };
    assert_upgraded(&bench, "testbed=virtual");
    if !has_todays_compose("an_upgrade_gives_a_new_container") {
        return;
    }
    bench.write("more.yaml", STARTED_BY_COMPOSE);
    bench.write(".env", "WORD=seven77\n");
    bench.write("plan.toml", &read(&bench, "plan.toml").replace("'compose.yaml'", "['compose.yaml', 'more.yaml']"));
    assert_upgraded(&bench, "testbed=compose");
    assert_eq!(read(&bench, "runs/latest/nodes/db/log").matches("hook: fair 7\n").count(), 2);
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn compose_1_builds_an_image_and_upgrades_it_or_says_beforehand_that_it_cannot() {
    let _exclusive = exclusive();
    let Some(new) = TestImage::with("compose_1_new", &["/bin/sh", "redis-server"]) else { return };
    let file = UPGRADED.replace("image: IMAGE", "build: db");
    let Some((mut bench, image)) = project("compose_1_old", &file, &upgrade_plan(&new)) else { return };
    if !use_compose_1(&mut bench, "compose_1_builds") {
        return;
    }
    write_dockerfile(&bench, "db", &format!("FROM {}\nENV BUILT=1\n", image.name()));
    if engine_version() < 26 {
        return assert_upgraded(&bench, "testbed=compose");
    }
    run(&bench, &["testbed=compose"]).says(&["is left out: Compose 1 cannot recreate", "WITHOUT ITS FAULT"]);
}

fn write_dockerfile(bench: &Bench, folder: &str, text: &str) {
    std::fs::create_dir(bench.path(folder)).expect("a folder");
    bench.write(&format!("{folder}/Dockerfile"), text);
}

/// `base` has no container, and its image has never been built.
const BUILT_ON_OTHERS: &str = r#"
services:
  peer: { image: IMAGE, command: redis-server, stop_signal: SIGKILL }
  base: { build: base, image: IMAGE-base, scale: 0 }
  by-context: { build: { context: by-context, additional_contexts: { first: "service:base" } } }
  by-name: { build: by-name }
"#;

#[test]
#[ignore = "needs BuildKit: cargo xtask accept docker"]
fn a_build_may_use_the_image_of_another_service() {
    let _exclusive = exclusive();
    let jobs = ["by-context", "by-name"];
    let plan = format!("jobs = {jobs:?}\n{IDLE_PEER}");
    let Some((bench, image)) = project("a_build_may_use", BUILT_ON_OTHERS, &plan) else { return };
    let image = image.name();
    write_dockerfile(&bench, "base", &format!("FROM {image}\nRUN echo base >/layers\nCMD [\"cat\", \"/layers\"]\n"));
    write_dockerfile(&bench, "by-context", "FROM first\nRUN echo context >>/layers\n");
    write_dockerfile(&bench, "by-name", &format!("FROM {image}-base\nRUN echo name >>/layers\n"));
    assert_eq!(logs_on_both_testbeds(&bench, &jobs), "base\ncontext\nbase\nname\n");
    bench.assize(&["clean", "--images"]).expect(0);
    let names = Command::new("docker").args(["images", "--format={{.Repository}}"]).output();
    let names = CommandOutput::of(names.expect("it runs")).expect(0).out;
    assert!(!names.contains(&format!("{image}-base")) && !names.contains("assize-built"), "{names}");
}
