//! Tests the limits of virtual time and their error messages: machines that forbid namespaces,
//! programs that never block, and subcommands that need real time. Also tests `check --same-as`.

use std::process::{Command, Stdio};

use rustix::process::Signal;
use testkit::{available, eventually};

use crate::bench::{Bench, CommandOutput};

/// Runs assize as root of a user namespace, after a shell has changed something there.
pub fn after(bench: &Bench, change: &str, arguments: &[&str]) -> CommandOutput {
    wrapped(bench, &["unshare", "--user", "--map-root-user", "--mount"], change, arguments)
}

/// Runs a shell command and then assize, both below a program like `unshare`.
fn wrapped(bench: &Bench, wrapper: &[&str], change: &str, arguments: &[&str]) -> CommandOutput {
    let assize = bench.command(arguments);
    let mut shell = Command::new(wrapper[0]);
    shell.args(&wrapper[1..]).args(["sh", "-c", &format!("{change} && exec \"$0\" \"$@\"")]);
    shell.arg(assize.get_program()).args(assize.get_args()).current_dir(bench.path(".")).stdin(Stdio::null());
    shell.envs(assize.get_envs().filter_map(|(name, value)| Some((name, value?))));
    CommandOutput::of(shell.output().expect("it runs"))
}

#[test]
#[ignore = "needs mount: cargo xtask test"]
fn what_a_machine_does_not_allow_is_named_with_a_hint() {
    testkit::require!(virtual time);
    if !available("what_a_machine_does_not_allow_is_named_with_a_hint", &["unshare"], false) {
        return;
    }
    let bench = Bench::new();
    let cases = [
        ("echo 0 > /proc/sys/user/max_user_namespaces", "no further user namespace; `sysctl user.max_user_namespaces"),
        ("echo 0 > /proc/sys/user/max_net_namespaces", "no further network namespace; `sysctl user.max_net_namespaces"),
        ("mount --bind /dev/null /proc/uptime", "no new `/proc`: Operation not permitted"),
    ];
    for (change, told) in cases {
        let listed = after(&bench, change, &["list", "testbeds"]).expect(0);
        assert!(listed.out.contains("`virtual` cannot be used here") && listed.out.contains(told), "{}", listed.out);
        let run = ["run", "raft-kv", "--set", "testbed=virtual", "--quiet"];
        let refused = after(&bench, change, &run).expect(69);
        assert!(refused.err.contains(told), "{}", refused.err);
    }
    let listed = bench.assize(&["list", "testbeds"]).expect(0);
    assert!(!listed.out.contains("`virtual` cannot"), "{}", listed.out);
    assert_eq!(std::fs::read_dir(bench.path("tmp")).expect("it is there").count(), 0, "the trial cleans up");
}

#[test]
fn an_old_kernel_is_refused() {
    testkit::require!(virtual time);
    testkit::require!(&["setarch"]);
    let run = ["run", "raft-kv", "--set", "testbed=virtual", "--quiet"];
    wrapped(&Bench::new(), &["setarch", "--uname-2.6"], "true", &run).refuses(69, &["Linux 2.6", "5.12 or later"]);
}

#[test]
#[ignore = "needs the user mode of QEMU: cargo xtask accept emulator"]
fn an_emulator_is_refused() {
    let emulator = format!("qemu-{}", std::env::consts::ARCH);
    testkit::require!(&[&emulator]);
    let emulate = format!("exec {emulator} \"$0\" \"$@\"");
    let run = ["run", "raft-kv", "--set", "testbed=virtual", "--quiet"];
    wrapped(&Bench::new(), &["env"], &emulate, &run).refuses(69, &["QEMU's user mode", "for the real processor"]);
}

#[test]
#[ignore = "needs mount: cargo xtask test"]
fn a_noexec_folder_is_named() {
    testkit::require!(virtual time);
    testkit::require!(&["unshare"]);
    let bench = Bench::new();
    plan_of(&bench, "cp /bin/true {dir}/server && {dir}/server");
    let cases = [
        ("mkdir runs && mount -t tmpfs -o noexec none runs", "`--runs`"),
        ("mount -t tmpfs -o noexec none runs && cp own.toml runs && cd runs", "move the project"),
    ];
    for (change, remedy) in cases {
        after(&bench, change, &["run", "own.toml", "--quiet"]).refuses(69, &["is mounted `noexec`", remedy]);
    }
}

#[test]
#[ignore = "needs root: cargo xtask test"]
fn proc_may_treat_access_times_in_any_way() {
    testkit::require!(virtual time);
    testkit::require!(&["unshare"], root = true);
    let bench = Bench::new();
    for options in ["noatime", "strictatime", "relatime,nodiratime"] {
        let change = format!("mount -o remount,bind,{options} /proc");
        wrapped(&bench, &["unshare", "--mount"], &change, &["try-virtual", &bench.path(options).to_string_lossy()])
            .expect(0);
    }
}

#[test]
fn latencies_that_were_asked_for_are_not_compared() {
    testkit::require!(virtual time);
    let bench = Bench::new();
    let refused = bench.assize(&["compare", "raft-kv", "raft-kv", "--set", "testbed=virtual"]).expect(69);
    assert!(refused.err.contains("virtual time") && refused.err.contains("--set testbed=auto"), "{}", refused.err);
    assert!(!bench.path("runs").exists(), "nothing was run");
}

/// One node that is started like this, and asked over HTTP.
fn plan_of(bench: &Bench, start: &str) {
    let text = format!(
        "name = \"own\"\nseed = 1\ntestbed = \"virtual\"\nload.rate = \"50/s\"\n\
         system = {{ kind = \"command\", nodes = 1, start_limit = \"2s\", start = '''{start}''' }}\n\
         client.get = {{ request = \"GET /kv/{{key}}\", missing = [404] }}\n\
         client.put = {{ request = \"PUT /kv/{{key}}\", body = \"{{value}}\" }}\n\
         phases = {{ warmup = \"100ms\", load = \"2s\", settle = \"100ms\" }}\n"
    );
    bench.write("own.toml", &text);
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn a_program_that_misbehaves_is_named_with_what_it_did() {
    testkit::require!(virtual time);
    let bench = Bench::new();
    let cases = [
        ("exit 3", "n1 ended with exit code 3"),
        ("sleep 1000 & exit 0", "let it stay in the foreground"),
        ("trap \"\" TERM INT; while :; do sleep 1; done", "n1 did not come up in time: 10.0.0.1:8000 refuses"),
        ("while :; do :; done", "refuses connections; a thread "),
    ];
    for (start, told) in cases {
        plan_of(&bench, start);
        let ended = bench.assize(&["run", "own.toml", "--quiet"]).expect(69);
        assert!(ended.err.contains(told), "`{start}`: {}", ended.err);
    }
}

/// Counts a run's programs, which see its folder as a mount of their own.
fn processes_of(run: &str) -> usize {
    let processes = std::fs::read_dir("/proc").expect("it is mounted").flatten();
    let mounts = processes.filter_map(|entry| std::fs::read_to_string(entry.path().join("mountinfo")).ok());
    mounts.filter(|mounts| mounts.contains(run)).count()
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn ctrl_c_ends_it_while_a_server_that_never_calls_starts() {
    testkit::require!(virtual time);
    let bench = Bench::new();
    plan_of(&bench, "while :; do :; done");
    let mut run = bench.start(&["own.toml", "--set", "system.start_limit=1h", "--set", "name=ctrl-c"], &[]);
    eventually("the server runs", || processes_of(&run.run) > 0);
    run.signal(Signal::INT);
    assert_eq!(run.exit_code(), 130);
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn kill_minus_nine_leaves_no_process() {
    testkit::require!(virtual time);
    let bench = Bench::new();
    plan_of(&bench, "sleep 100000 & while :; do :; done");
    // Processes are counted by the run's id, which no test that starts in the same second may share.
    let mut run = bench.start(&["own.toml", "--set", "system.start_limit=1h", "--set", "name=kill-9"], &[]);
    eventually("both processes run", || processes_of(&run.run) >= 2);
    run.kill_minus_nine();
    eventually("no process is left", || processes_of(&run.run) == 0);
    bench.assize(&["clean"]).expect(0);
    assert_eq!(std::fs::read_dir(bench.path("tmp")).expect("it is there").count(), 0);
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn two_runs_are_the_same_or_differ_at_a_node_and_a_moment() {
    testkit::require!(virtual time);
    let bench = Bench::new();
    let own = |seed: &str, runs: &str| {
        let arguments = ["run", "raft-kv", "--seed", seed, "--runs", runs, "--quiet", "--set", "testbed=virtual"];
        let short = ["--set", "phases.load=1s", "--set", "phases.settle=500ms", "--set", "faults={}"];
        let ended = bench.assize(&[&arguments[..], &short, &["--set", "load.rate=50/s"]].concat());
        assert!(ended.code <= 2, "{}", ended.err);
        format!("{runs}/latest")
    };
    let a = own("1", "a");
    let b = own("1", "b");
    let c = own("2", "c");
    let same = bench.assize(&["check", &a, "--same-as", &b]).expect(0);
    assert!(same.out.starts_with("the same: "), "{}", same.out);
    let differ = bench.assize(&["check", &a, "--same-as", &c]).expect(1);
    assert!(differ.out.contains("n1") && differ.out.contains("seeds are not the same"), "{}", differ.out);
    std::fs::remove_file(bench.path(&a).join("trail")).expect("there is one");
    let none = bench.assize(&["check", &a, "--same-as", &b]).expect(66);
    assert!(none.err.contains("has no checkpoints"), "{}", none.err);
}
