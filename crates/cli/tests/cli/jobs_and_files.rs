//! Runs the workloads `job` and `files`: on a shell script and a plain folder, and on MooseFS.

use crate::bench::{Bench, with_settings};

/// The job copies a file of its node. The first job after a restart damages the copy.
const JOB: &str = r#"
[system]
kind = "command"
start = "if test -e {dir}/data; then touch {dir}/restarted; else seq 5 > {dir}/data; fi; sleep 1000 # {addr}"
ready = "test -s {dir}/data"
settle = "0s"
vars.damage = "cat"

[client]
kind = "job"
command = "sleep 0.05; if rm {dir}/restarted; then {vars.damage}; else cat; fi < {dir}/data > {output}"

[workload]
kind = "job"

[phases]
load = "1500ms"

[faults]
at = [{ at = "100ms", lasts = "50ms", kind = "kill", target = "n1" }]
"#;

#[test]
fn a_job_is_compared_with_its_baseline() {
    let bench = Bench::new();
    bench.write("plan.toml", JOB);
    let run = |set: &[&str]| bench.assize(&with_settings(&["run", "plan.toml"], set));
    run(&["system.vars.damage=tac"]).expect(0).says(&["exactly-once", "slowdown", "baseline"]);
    run(&["system.vars.damage=sed 2p"]).expect(1).says(&["duplicated records", "`2` is duplicated"]);
    bench.assize(&["check", "runs/latest", "--model", "at-least-once"]).expect(0);
    run(&["system.vars.damage=sed 3d", "objectives.model=at-least-once"]).expect(1).says(&["`3` is lost"]);
    run(&["client.command=sleep 0.1; date +%N"]).expect(2).says(&["also differs without faults"]);
    run(&["client.command=echo no such table >&2; exit 3"]).refuses(69, &["without any fault", "no such table"]);
    run(&["client.command=sleep 100", "client.timeout=200ms"]).refuses(69, &["`client.timeout`"]);
}

#[test]
fn folders_are_measured_checked_and_left_as_they_were() {
    let bench = Bench::new();
    for folder in ["mount/mine", "other/mine"] {
        std::fs::create_dir_all(bench.path(folder)).expect("a folder");
    }
    let plan = r#"
        system = { folders = ["mount", "mount/../mount"], settle = "0s" }
        workload = { kind = "files", file_size = "64KiB", seq_block = "16KiB", batch = 10, keys = 2 }
        phases = { warmup = "0s", load = "1s" }
        recovery.timeout = "500ms"
    "#;
    bench.write("plan.toml", plan);
    let run = |set: &[&str]| bench.assize(&with_settings(&["run", "plan.toml"], set));
    run(&[]).expect(0).says(&["close-to-open-consistent", "file I/O of one client"]);
    bench.assize(&["check", "runs/latest"]).expect(0);
    run(&["system.folders=['mount', 'other']"]).expect(2).says(&["mounts of the same"]);
    run(&["system.folders=['nowhere']"]).refuses(69, &["nowhere` is missing"]);
    run(&["system.folders=['/proc']"]).refuses(69, &["the client cannot start"]);
    for folder in ["mount", "other"] {
        assert_eq!(std::fs::read_dir(bench.path(folder)).expect("a folder").count(), 1);
    }
}

#[test]
fn moosefs_has_stale_files_only_if_its_mounts_cache_names() {
    testkit::require!(&["mfsmaster", "mfschunkserver", "mfsmount", "/dev/fuse"], root = true);
    let bench = Bench::exclusive();
    let set = ["phases={ warmup = '0s', load = '3s', settle = '0s' }", "faults.at=[]"];
    bench.assize(&with_settings(&["run", "moosefs"], &set)).expect(0);
    bench.assize(&with_settings(&["run", "moosefs-cached"], &set)).expect(1).says(&["stale file"]);
}
