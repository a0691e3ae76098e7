//! Tests network faults and regions from the command line: as an ordinary user, in virtual time,
//! and where they are not possible.

use std::os::unix::process::CommandExt;
use std::process::Command;

use serde_json::Value;

use crate::bench::{Bench, CommandOutput, exclusive, read_json, with_settings};

const NOBODY: u32 = 65534;

/// Every kind of network fault at once, and then a partition.
const PLAN: &str = r#"
name = "network"
testbed = "namespaces"
seed = 1
system = { kind = "raft-kv", nodes = 3 }
workload.keys = 4
load.rate = "100/s"
phases = { warmup = "300ms", load = "2500ms", settle = "500ms" }
faults.recover = "500ms"
faults.at = [
    { at = "200ms", lasts = "1s", target = "all", kind = "delay", delay = "2ms", jitter = "1ms" },
    { at = "200ms", lasts = "1s", target = "all", kind = "duplicate" },
    { at = "200ms", lasts = "1s", target = "all", kind = "reorder", hold = "20ms" },
    { at = "200ms", lasts = "1s", target = "all", kind = "bandwidth", bandwidth = "10Mbit/s" },
    { at = "1300ms", lasts = "500ms", target = "follower", kind = "partition", shape = "isolate" },
]
"#;

const REGIONS: &str = r#"
[regions]
nodes = { eu = ["n1"], us = ["n2", "n3"] }
clients = "asia"
round_trip = { eu.us = "10ms", asia = { eu = "300ms", us = "300ms" } }
"#;

fn proven_faults(results: &Value) -> Vec<&str> {
    let faults = results["faults"].as_array().expect("faults").iter().filter(|fault| fault["proven"] == true);
    faults.map(|fault| fault["kind"].as_str().expect("a kind")).collect()
}

/// Runs the binary as `nobody`, in a folder that this user may enter. `wrapper` comes before it.
fn as_nobody(wrapper: &[&str], plan: &str, arguments: &[&str]) -> (CommandOutput, tempfile::TempDir) {
    let folder = tempfile::tempdir_in("/tmp").expect("a folder");
    std::os::unix::fs::chown(&folder, Some(NOBODY), Some(NOBODY)).expect("root may");
    std::fs::write(folder.path().join("plan.toml"), plan).expect("written");
    // A file that this process writes could still be open in another test's fork when it is run.
    let copied = Command::new("install").arg(env!("CARGO_BIN_EXE_assize")).arg(folder.path().join("binary")).status();
    assert!(copied.expect("install runs").success());
    let mut command = Command::new("env");
    command.args(wrapper).arg("./binary").args(arguments).current_dir(&folder).env("XDG_RUNTIME_DIR", folder.path());
    (CommandOutput::of(command.uid(NOBODY).gid(NOBODY).output().expect("it runs")), folder)
}

#[test]
#[ignore = "one at a time: cargo xtask test"]
fn an_ordinary_user_gets_every_network_fault_and_regions() {
    testkit::require!(&[], root = true);
    let _alone = exclusive();
    let (ended, folder) = as_nobody(&[], &format!("{PLAN}{REGIONS}"), &["run", "plan.toml", "--strict"]);
    ended.expect(0).says(&["regions: asia (clients), eu (n1), us (n2, n3)"]);
    let results = read_json(&folder.path().join("runs/latest/results.json"));
    assert_eq!(proven_faults(&results), ["delay", "duplicate", "reorder", "bandwidth", "partition"]);
    assert!(results["latency_us"]["p50"].as_f64() >= Some(300e3), "{}", results["latency_us"]);
}

#[test]
#[ignore = "needs root: cargo xtask test"]
fn the_nodes_of_an_ordinary_user_keep_the_uid_and_have_no_capabilities() {
    testkit::require!(&[], root = true);
    let plan = r#"
        testbed = "namespaces"
        load.rate = "1/s"
        system = { kind = "command", nodes = 1, start = "echo uid $(id -u) at {addr}; grep CapEff /proc/self/status; exit 3" }
        client = { get.request = "GET /{key}", put = { request = "PUT /{key}", body = "{value}" } }
    "#;
    let (ended, _folder) = as_nobody(&[], plan, &["run", "plan.toml"]);
    ended.refuses(69, &["uid 65534 at 10.77.0.1", "0000000000000000"]);
}

#[test]
#[ignore = "needs root: cargo xtask test"]
fn where_user_namespaces_are_forbidden_the_remedy_is_named() {
    testkit::require!(&["unshare", "setpriv"], root = true);
    // The limit is that of a user namespace of the test's own.
    let forbid =
        "echo 0 > /proc/sys/user/max_user_namespaces && exec setpriv --inh-caps=-all --ambient-caps=-all \"$@\"";
    let wrapper = ["unshare", "--map-current-user", "--keep-caps", "sh", "-c", forbid, "sh"];
    let hint = "sysctl user.max_user_namespaces";
    as_nobody(&wrapper, PLAN, &["run", "plan.toml"]).0.refuses(69, &["need a user namespace", hint, "testbed=auto"]);
    let (ended, _folder) = as_nobody(&wrapper, PLAN, &["run", "plan.toml", "--strict", "--set", "testbed=auto"]);
    ended.refuses(69, &["on loopback instead of network namespaces", "#2 duplicate all", hint]);
    let (ended, _folder) =
        as_nobody(&wrapper, &format!("{PLAN}{REGIONS}"), &["run", "plan.toml", "--set", "testbed=auto"]);
    ended.refuses(69, &["`[regions]` needs network namespaces", hint]);
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn virtual_time_has_regions_duplicates_and_reordering_and_repeats() {
    testkit::require!(virtual time);
    let bench = Bench::new();
    bench.write("plan.toml", &format!("{PLAN}{REGIONS}"));
    let digests = [(); 2].map(|()| {
        let ended = bench
            .assize(&["run", "plan.toml", "--set", "testbed=virtual", "--set", "untested=['bandwidth']"])
            .expect(0);
        ended.says(&["fault #4 bandwidth all cannot be injected here", "round trips: asia–eu 300 ms"]);
        bench.digest()
    });
    assert_eq!(digests[0], digests[1]);
    let results = bench.results();
    assert_eq!(proven_faults(&results), ["delay", "duplicate", "reorder", "partition"]);
    assert!(results["latency_us"]["p50"].as_f64() >= Some(300e3), "{}", results["latency_us"]);
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn other_testbeds_refuse_regions_and_packet_faults() {
    let bench = Bench::new();
    bench.write("faults.toml", PLAN);
    bench.write("regions.toml", &format!("{PLAN}{REGIONS}"));
    for testbed in ["testbed=loopback", "testbed=simulated"] {
        let run = |plan| bench.assize(&with_settings(&["run", plan, "--strict"], &[testbed]));
        run("faults.toml").refuses(69, &["#2 duplicate", "#3 reorder", "#4 bandwidth", "not packets"]);
        run("regions.toml").refuses(65, &["cannot place nodes in regions", "`auto`, `namespaces`, `virtual`"]);
    }
}
