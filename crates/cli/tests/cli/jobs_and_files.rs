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
#[ignore = "long: cargo xtask accept long-tests"]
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
#[ignore = "wall clock: cargo xtask test"]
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
#[ignore = "one at a time: cargo xtask test"]
fn moosefs_has_stale_files_only_if_its_mounts_cache_names() {
    testkit::require!(&["mfsmaster", "mfschunkserver", "mfsmount", "/dev/fuse"], root = true);
    let bench = Bench::exclusive();
    let set = ["phases={ warmup = '0s', load = '3s', settle = '0s' }", "faults.at=[]"];
    bench.assize(&with_settings(&["run", "moosefs"], &set)).expect(0);
    bench.assize(&with_settings(&["run", "moosefs-cached"], &set)).expect(1).says(&["stale file"]);
}

/// A FUSE daemon that reads a request of a client and one of its own thread, and answers neither.
const STUCK_DAEMON: &str = r#"
import ctypes, os, struct, subprocess, sys, threading, time
folder, device = sys.argv[1], os.open("/dev/fuse", os.O_RDWR)
os.makedirs(f"{folder}/mnt")
options = f"fd={device},rootmode=40000,user_id=0,group_id=0"
assert ctypes.CDLL(None).mount(b"stuck", f"{folder}/mnt".encode(), b"fuse", 0, options.encode()) == 0
unique = os.read(device, 1 << 20)[8:16]
os.write(device, struct.pack("<Ii8sII56x", 80, 0, unique, 7, 31))
client = subprocess.Popen(["stat", "--file-system", f"{folder}/mnt"])
os.read(device, 1 << 20)
threading.Thread(target=os.statvfs, args=[f"{folder}/mnt"]).start()
os.read(device, 1 << 20)
open("pids", "w").write(f"{os.getpid()} {client.pid}")
time.sleep(600)
"#;

#[test]
#[ignore = "needs root: cargo xtask test"]
fn a_fuse_daemon_that_waits_for_itself_is_ended_with_its_clients() {
    testkit::require!(&["python3", "/dev/fuse"], root = true);
    let bench = Bench::new();
    bench.write("daemon.py", STUCK_DAEMON);
    let plan = "system = { kind = 'command', start = 'exec python3 daemon.py {dir} # {addr}', ready = 'test -s pids', \
        allow_paths = ['.'] }\n\
        client = { kind = 'files', folder = '{dir}' }\nworkload = { kind = 'files', file_size = '1MiB' }\n\
        phases = { warmup = '0s', load = '1s', settle = '0s' }";
    bench.write("plan.toml", plan);
    let check = || {
        let pids = std::fs::read_to_string(bench.path("pids")).expect("the daemon has started");
        for pid in pids.split(' ') {
            let threads = std::fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
            let mut states = threads.filter_map(|thread| std::fs::read_to_string(thread.path().join("stat")).ok());
            assert!(states.all(|state| state.contains(") Z ")), "process {pid} is left");
        }
        let mounts = std::fs::read_to_string("/proc/self/mountinfo").expect("the mounts");
        assert!(!mounts.contains(&*bench.path("runs").to_string_lossy()), "{mounts}");
        std::fs::remove_file(bench.path("pids")).expect("it was read");
    };
    bench.assize(&["run", "plan.toml"]).expect(0);
    check();
    let mut run = bench.start(&["plan.toml", "--set", "phases.load=60s"], &[]);
    run.wait_for("it serves", |event| event["ok"].as_u64() > Some(0));
    run.kill_minus_nine();
    bench.assize(&["clean"]).expect(0);
    check();
}
