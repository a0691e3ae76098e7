//! Tests the entrypoint of the Dockerfile. A mount namespace stands in for the container.

use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, Stdio};

use rustix::process::{Pid, Signal, kill_process_group};
use testkit::eventually;

use crate::bench::{Bench, CommandOutput, root};

const PROGRAMS: &[&str] = &["rsync", "setpriv", "unshare"];

/// Its node stays in the start-up until the test ends it.
const ENDLESS_PLAN: &str = r#"
testbed = "virtual"
system = { kind = "command", nodes = 1, start_limit = "1h", start = "touch MARKS/started; while :; do :; done", allow_paths = ["MARKS"] }
client = { get.request = "GET /{key}", put.request = "PUT /{key}" }
load.rate = "1/s"
"#;

fn entrypoint(bench: &Bench, arguments: &str) -> Command {
    let programs = Path::new(env!("CARGO_BIN_EXE_assize")).parent().expect("a folder");
    let script = format!(r#"mount --bind . . && cd "$PWD" && exec "$0" {arguments}"#);
    let mut command = Command::new("unshare");
    command.args(["--map-root-user", "--mount", "sh", "-c", &script]).arg(root().join("xtask/entrypoint.sh"));
    command.env("HOME", bench.path("state")).env("PATH", format!("{}:/usr/bin:/bin", programs.display()));
    command.env("XDG_RUNTIME_DIR", bench.path("state"));
    command.current_dir(bench.path(".")).stdin(Stdio::null());
    command
}

fn assize(bench: &Bench, arguments: &str) -> CommandOutput {
    CommandOutput::of(entrypoint(bench, arguments).output().expect("it runs"))
}

#[test]
#[ignore = "needs rsync: cargo xtask test"]
fn runs_are_copied_out_seen_again_and_removed() {
    testkit::require!(PROGRAMS);
    let bench = Bench::new();
    assize(&bench, "run raft-kv --set testbed=simulated --set load.rate=20/s --seed 1").expect(0);
    assert!(bench.path("runs/latest/report.html").exists());
    let first = bench.path("runs/latest").canonicalize().expect("a run");

    assize(&bench, "run runs/latest/plan.toml --keep 1").expect(0);
    assert!(bench.path("runs/latest/report.html").exists());
    assert!(!first.exists());
}

#[test]
#[ignore = "needs rsync: cargo xtask test"]
fn a_run_that_is_stopped_or_killed_is_copied_out() {
    testkit::require!(PROGRAMS);
    for signal in [Signal::TERM, Signal::KILL] {
        let bench = Bench::new();
        let outside = Bench::outside_checkout();
        let mark = outside.path("started");
        bench.write("plan.toml", &ENDLESS_PLAN.replace("MARKS", &outside.path("").to_string_lossy()));
        let mut container = entrypoint(&bench, "run plan.toml --quiet").process_group(0).spawn().expect("it runs");
        eventually("the node runs", || mark.exists());
        let is_shared = bench.path("runs/latest").exists();
        let second = assize(&bench, "--version");
        bench.write("runs/notes", "written meanwhile");
        kill_process_group(Pid::from_child(&container), signal).expect("it is ours");
        let status = container.wait().expect("it ends");

        assert!(!is_shared, "the nodes' disks are on the volume");
        second.refuses(69, &["another container"]);
        if signal == Signal::KILL {
            assize(&bench, "--version").expect(0);
        } else {
            assert_eq!(status.code(), Some(130));
        }
        assert!(bench.path("runs/latest/plan.toml").exists());
        assert!(bench.path("runs/notes").exists());
    }
}
