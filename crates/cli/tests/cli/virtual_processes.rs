//! Tests that processes in virtual time have no bug that a real machine would not give them.

use crate::bench::{Bench, CommandOutput, with_settings};

const PLAN: &str = "
testbed = 'virtual'
seed = 1
phases = { load = '3s', settle = '100ms' }
system = { kind = 'command', nodes = 1, start = 'sh node.sh {dir} {addr}', ready = 'true' }
tests.idle = { command = 'true', when = 'after' }";

/// Runs a script as the node, and returns its log too.
fn run(script: &str, set: &[&str]) -> (CommandOutput, String) {
    let bench = Bench::new();
    bench.write("plan.toml", PLAN);
    bench.write("node.sh", script);
    let output = bench.assize(&with_settings(&["run", "plan.toml"], set));
    (output, std::fs::read_to_string(bench.path("runs/latest/nodes/n1/log")).unwrap_or_default())
}

#[test]
fn a_pid_file_is_stale_after_a_restart() {
    testkit::require!(virtual time);
    let script = r#"
        for pid in $(cat $1/pids 2>/dev/null); do kill -0 $pid 2>/dev/null && echo "$pid lives"; done
        sleep 100 &
        echo $$ $! >$1/pids
        echo started; wait"#;
    let (_, log) = run(script, &["faults.at=[{ at = '1s', lasts = '1s', kind = 'kill', target = 'n1' }]"]);
    assert!(log.matches("started").count() == 2 && !log.contains("lives"), "{log}");
}

#[test]
#[ignore = "needs python3: cargo xtask test"]
fn a_loop_spins_whichever_harmless_calls_it_makes() {
    testkit::require!(virtual time);
    testkit::require!(&["python3"]);
    let script = r#"python3 -IS -c '
import os, resource, select, time
def work():
    resource.getrusage(resource.RUSAGE_SELF), os.urandom(1), os.kill(os.getpid(), 0), os.path.exists("absent")
    with open("/proc/self/stat") as file: file.read()
for poll in lambda: select.poll().poll(0), lambda: None:
    end, passes = time.monotonic() + 1, 0
    while time.monotonic() < end and passes < 20_000:
        poll(), work()
        passes += 1
    print(passes, flush=True), time.sleep(0.1)
time.sleep(100)'"#;
    let (_, log) = run(script, &[]);
    let passes = Vec::from_iter(log.lines().filter_map(|line| line.parse::<u32>().ok()));
    assert!(passes.len() == 2 && passes.iter().all(|passes| *passes < 5_000), "{log}");
}

#[test]
fn a_test_command_has_our_home_folder_in_the_user_database() {
    testkit::require!(virtual time);
    let command = "getent passwd $(id -u) | cut -d: -f6";
    let ours = std::process::Command::new("sh").args(["-c", command]).output().unwrap();
    let test = format!("tests.idle.command=test \"$({command})\" = '{}'", String::from_utf8_lossy(&ours.stdout).trim());
    let has_entry = !ours.stdout.is_empty();
    run("sleep 100", &[&test]).0.expect(i32::from(!has_entry));
}

#[test]
fn a_program_in_the_path_of_the_plan_wins_over_an_installed_one() {
    testkit::require!(virtual time);
    let bench = Bench::new();
    std::os::unix::fs::symlink("/bin/sh", bench.path("date")).expect("a link");
    let path = format!("system.path=['{}']", bench.path(".").display());
    let script = "date -c 'echo own build'; sleep 100";
    bench.write("plan.toml", PLAN);
    bench.write("node.sh", script);
    bench.assize(&with_settings(&["run", "plan.toml"], &[&path])).expect(0);
    let log = std::fs::read_to_string(bench.path("runs/latest/nodes/n1/log")).expect("a log");
    assert!(log.contains("own build"), "{log}");
}

#[test]
fn settings_without_their_usual_effect_get_a_warning() {
    testkit::require!(virtual time);
    let (output, _) = run("sleep 100", &["system.user=nobody"]);
    let output = output.expect(0);
    let text = output.out + &output.err;
    assert_eq!(text.contains("only root can run nodes as `nobody`"), !rustix::process::geteuid().is_root(), "{text}");
}

#[test]
fn an_action_may_take_as_long_as_its_fault() {
    testkit::require!(virtual time);
    let replace = |lasts: &str| {
        let fault = format!("faults.at=[{{ at = '1s', lasts = '{lasts}', kind = 'action', target = 'n1' }}]");
        let action = "system.actions.replace=touch {dir}/out; sleep 25; rm {dir}/out";
        let test = "tests.idle={ command = 'test ! -e {dir}/out', may_fail = true, pause = '1s' }";
        let set = ["phases.load=35s", "recovery.timeout=2s", "system.ready=test ! -e {dir}/out", action, test, &fault];
        run("sleep 1000", &set).0
    };
    replace("30s").expect(0);
    replace("2s").expect(2).says(&["`replace` was cut off on n1"]);
}

#[test]
fn a_full_disk_shows_no_free_space() {
    testkit::require!(virtual time);
    let script = "sleep 0.5; for _ in 1 2 3; do stat -f -c 'free %a' $1; sleep 1; done; sleep 100";
    let fault = "faults.at=[{ at = '1s', lasts = '1s', kind = 'full-disk', target = 'n1' }]";
    let (_, log) = run(script, &[fault, "system.settle=0s"]);
    let is_full = log.lines().filter(|line| line.starts_with("free ")).map(|line| line == "free 0");
    assert_eq!(Vec::from_iter(is_full), [false, true, false], "{log}");
}
