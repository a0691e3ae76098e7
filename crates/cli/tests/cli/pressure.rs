//! Tests `slow-cpu` and `low-memory` on the server of `pressure.py`, whose lease expires under pressure.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use base::thread::in_parallel;
use serde_json::json;

use crate::bench::{Bench, CommandOutput, exclusive, read_json, read_lines, root};
use crate::compose::TestImage;

const PYTHON: &str = "/usr/bin/python3";
const PLAN: &str = r#"
seed = 1
workload.kind = "unique-ids"
load.rate = "10/s"
client = { processes = 4, timeout = "5s", generate = { request = "POST /", fail = [409] } }
phases = { warmup = "500ms", settle = "0s" }
objectives.error_share = "100%"
faults.recover = "0s"
"#;
pub const SLOW_CPU: &str = "kind = 'slow-cpu'";
pub const LOW_MEMORY: &str = "kind = 'low-memory'";
/// More than the kernel can evict.
pub const NO_MEMORY: &str = "kind = 'low-memory', loss = '99%'";

/// Writes a plan in which the faults follow one another.
pub fn write_plan(bench: &Bench, testbed: &str, system: &str, faults: &[&str]) {
    let entry = |(index, fault)| format!("{{ at = '{}s', lasts = '1500ms', target = 'all', {fault} }}", 2 * index);
    let entries = Vec::from_iter(faults.iter().enumerate().map(entry)).join(", ");
    let load = 2 * faults.len() + 1;
    let plan = PLAN.replace("phases = {", &format!("phases = {{ load = '{load}s',"));
    bench.write("plan.toml", &format!("testbed = '{testbed}'\n{plan}faults.at = [{entries}]\n{system}"));
    bench.write("pressure.py", include_str!("pressure.py"));
}

/// The index must be on a disk, and the hosts of `ssh` have the nodes' folders in memory.
fn process_system(folder: &str, mode: &str) -> String {
    format!(
        "system = {{ kind = 'command', nodes = 1, start = '{PYTHON} -S pressure.py {{ip}} {{port}} {folder} {mode}' }}\n"
    )
}

pub fn evidence(bench: &Bench) -> Vec<String> {
    let faults = read_lines(&bench.path("runs/latest/faults.jsonl"));
    assert!(faults.iter().all(|fault| fault["proven"] == true), "{faults:?}");
    faults.iter().map(|fault| fault["evidence"].to_string()).collect()
}

/// `run` gets the server's mode and the faults.
fn only_the_fenced_server_passes(run: impl Fn(&Bench, &str, &[&str]) -> CommandOutput + Sync) {
    let _turn = exclusive();
    in_parallel([Some(SLOW_CPU), Some(LOW_MEMORY), None], |fault| {
        let bench = Bench::new();
        if let Some(fault) = fault {
            run(&bench, "trusting", &[fault]).expect(1).says(&["duplicate", "was short of"]);
            assert_eq!(evidence(&bench).len(), 1);
            return;
        }
        // With swap, no limit is sure to kill the server.
        let has_swap = std::fs::read_to_string("/proc/swaps").is_ok_and(|table| table.lines().count() > 1);
        let faults = if has_swap { &[SLOW_CPU, LOW_MEMORY][..] } else { &[SLOW_CPU, LOW_MEMORY, NO_MEMORY] };
        let output = run(&bench, "fenced", faults).expect(0);
        let evidence = evidence(&bench);
        assert!(evidence[0].contains("was throttled in"), "{evidence:?}");
        assert!(evidence[1].contains("evicted pages again"), "{evidence:?}");
        if !has_swap {
            output.says(&["for lack of memory"]);
            assert!(evidence[2].contains("for lack of memory"), "{evidence:?}");
        }
    });
}

fn has_control_groups(test: &str) -> bool {
    let may_limit = testbed::ControlGroup::may_limit_containers;
    let has_both = may_limit(testbed::Controller::Cpu) && may_limit(testbed::Controller::Memory);
    testkit::available(test, &[PYTHON], true) && (has_both || testkit::report_missing(test, &["control groups".into()]))
}

#[test]
#[ignore = "needs idle processors: cargo xtask test"]
fn a_lease_expires_under_pressure_in_namespaces() {
    if !has_control_groups("a_lease_expires_under_pressure_in_namespaces") {
        return;
    }
    only_the_fenced_server_passes(|bench, mode, faults| {
        write_plan(bench, "namespaces", &process_system("/var/tmp", mode), faults);
        bench.assize(&["run", "plan.toml", "--strict"])
    });
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn a_lease_expires_under_pressure_over_ssh() {
    let test = "a_lease_expires_under_pressure_over_ssh";
    if !has_control_groups(test) || !testkit::available(test, &["ssh", "/usr/sbin/sshd", "ip"], true) {
        return;
    }
    only_the_fenced_server_passes(|bench, mode, faults| {
        write_plan(bench, "ssh", &format!("ssh.hosts = ['h1']\n{}", process_system("/var/tmp", mode)), faults);
        let mut command = Command::new(root().join("examples/hosts/with-hosts"));
        command.args(["1", env!("CARGO_BIN_EXE_assize"), "run", "plan.toml", "--strict"]);
        command.current_dir(bench.path("")).env("XDG_RUNTIME_DIR", bench.path("state"));
        CommandOutput::of(command.output().expect("it runs"))
    });
}

#[test]
#[ignore = "needs idle processors: cargo xtask test"]
fn a_lease_expires_under_pressure_in_containers() {
    let test = "a_lease_expires_under_pressure_in_containers";
    let Some(image) = has_control_groups(test).then(|| TestImage::with("pressure", &["sh"])).flatten() else { return };
    only_the_fenced_server_passes(|bench, mode, faults| {
        let folders = ["/usr", "/lib", "/lib64"].into_iter().filter(|folder| Path::new(folder).exists());
        let mut volumes = Vec::from_iter(folders.map(|folder| format!("{folder}:{folder}:ro")));
        volumes.push("./pressure.py:/pressure.py:ro".into());
        let command = format!("{PYTHON} -S /pressure.py 0.0.0.0 7000 / {mode}");
        let service = json!({ "image": image.name(), "volumes": volumes, "command": command });
        bench.write("compose.yaml", &json!({ "services": { "ids": service } }).to_string());
        let system = "system = { kind = 'compose', file = 'compose.yaml', endpoints = ['ids:7000'] }";
        write_plan(bench, "compose", system, faults);
        bench.assize(&["run", "plan.toml", "--strict"])
    });
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn in_virtual_time_a_slow_cpu_repeats_and_a_search_draws_it() {
    testkit::require!(virtual time);
    testkit::require!(&[PYTHON], root = false);
    let bench = Bench::new();
    let run = |mode, fault| {
        write_plan(&bench, "virtual", &process_system("{dir}", mode), &[fault]);
        bench.assize(&["run", "plan.toml"])
    };
    run("fenced", SLOW_CPU).expect(0);
    run("trusting", SLOW_CPU).expect(1).says(&["duplicate", "was short of CPU time"]);
    let digest = bench.digest();
    run("trusting", SLOW_CPU).expect(1);
    assert_eq!(bench.digest(), digest);
    // This fault is left out, and without pressure the lease is long enough.
    run("trusting", LOW_MEMORY).expect(2).says(&["low-memory", "no mechanism"]);

    let search = [
        "explore",
        "plan.toml",
        "--until-invalid",
        "--times=20",
        "--minimize-for=0s",
        "--set",
        "explore.faults=['slow-cpu']",
    ];
    bench.assize(&search).expect(1).says(&["duplicate", "slow-cpu"]);
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn no_control_group_outlives_a_killed_assize() {
    if !has_control_groups("no_control_group_outlives_a_killed_assize") {
        return;
    }
    let bench = Bench::new();
    write_plan(&bench, "namespaces", &process_system("/var/tmp", "fenced"), &[SLOW_CPU, LOW_MEMORY]);
    let mut run = bench.start(&["plan.toml"], &[]);
    run.wait_for("the fault begins", |event| event["event"] == "fault-began");
    let mut files = bench.path("state/assize").read_dir().expect("the registry").flatten().map(|entry| entry.path());
    let state = read_json(&files.find(|file| file.extension().is_some_and(|it| it == "json")).expect("a state file"));
    let groups: Vec<PathBuf> = serde_json::from_value(state["control_groups"].clone()).expect("paths");
    assert!(!groups.is_empty() && groups.iter().all(|group| group.exists()), "{groups:?}");

    run.kill_minus_nine();
    let deadline = Instant::now() + Duration::from_secs(30);
    while groups.iter().any(|group| group.exists()) {
        assert!(Instant::now() < deadline, "{groups:?} are left");
        std::thread::sleep(Duration::from_millis(20));
    }
}

#[test]
#[ignore = "needs root: cargo xtask test"]
fn without_control_groups_pressure_is_not_tested() {
    testkit::require!(&[PYTHON, "unshare", "mount"], root = true);
    let bench = Bench::new();
    write_plan(&bench, "loopback", &process_system("/var/tmp", "fenced"), &[LOW_MEMORY]);
    let script = r#"mount -t tmpfs none /sys/fs/cgroup && exec "$0" run plan.toml --set phases.load=2s"#;
    let mut command = Command::new("unshare");
    command.args(["--mount", "sh", "-c", script, env!("CARGO_BIN_EXE_assize")]);
    command.current_dir(bench.path("")).env("XDG_RUNTIME_DIR", bench.path("state"));
    CommandOutput::of(command.output().expect("it runs")).expect(2).says(&["cannot get control groups of their own"]);
}
