//! Tests the testbed `ssh` on throwaway hosts, each with a real sshd. The hosts are reachable only
//! below `with-hosts`, so each test is a shell script.

use std::process::Command;

use crate::bench::{Bench, CommandOutput, read_lines, root};

/// `left HOST` prints what a run has left there. `wait_for TEXT` waits for a line of the file `out`.
const PRELUDE: &str = r#"
left() { ssh "$1" 'ps -eo comm= | grep -e assize -e python; ls -A /tmp; nft list tables'; }
wait_for() { for _ in $(seq 600); do grep -qs "$1" out && return; sleep 0.1; done; cat out; exit 9; }
"#;

/// Runs a script beside `h1` and `h2`, with the binary as `$0`. `None` if the test must be skipped.
fn beside_hosts(bench: &Bench, test: &str, script: &str) -> Option<CommandOutput> {
    if !testkit::available(test, &["ssh", "/usr/sbin/sshd", "nft", "ip", "python3"], true) {
        return None;
    }
    let mut command = Command::new(root().join("examples/hosts/with-hosts"));
    command.args(["2", "bash", "-c", &format!("{PRELUDE}{script}"), env!("CARGO_BIN_EXE_assize")]);
    command.current_dir(bench.path("")).env("XDG_RUNTIME_DIR", bench.path("state"));
    Some(CommandOutput::of(command.output().expect("it runs")))
}

const RAFT: &str = r#"
extends = "raft-kv"
testbed = "ssh"
ssh = { hosts = ["h1", { host = "h2", address = "10.77.0.2" }], max_silence = "2s" }
system.nodes = 3
load.rate = "50/s"
phases = { warmup = "0s", load = "3s", settle = "1s" }
objectives = { p50 = "10s", error_share = "100%" }
"#;

#[test]
#[ignore = "one at a time: cargo xtask test"]
fn nodes_on_shared_hosts_are_partitioned_and_killed() {
    let bench = Bench::exclusive();
    let faults = r#"faults.at = [
      { at = "200ms", lasts = "1s", kind = "partition", target = "n1" },
      { at = "1500ms", lasts = "300ms", kind = "kill", target = "n2" },
    ]"#;
    bench.write("plan.toml", &format!("{RAFT}{faults}"));
    let script = r#""$0" run plan.toml --strict --quiet --seed 1 --set ssh.max_silence=30s && left h1 && left h2"#;
    let Some(output) = beside_hosts(&bench, "nodes_on_shared_hosts_are_partitioned_and_killed", script) else { return };
    assert_eq!(output.expect(0).out, "valid seed 1\n");
    let faults = read_lines(&bench.path("runs/latest/faults.jsonl"));
    assert!(faults.len() == 2 && faults.iter().all(|fault| fault["proven"] == true), "{faults:?}");
    // n1 and n3 share a host, and only the links of n1 are cut.
    let evidence = faults[0]["evidence"].to_string();
    assert!(evidence.contains("n1 → n3") && !evidence.contains("n3 → n2"), "{evidence}");
    assert!(std::fs::read_to_string(bench.path("runs/latest/nodes/n2/log")).unwrap().contains("start 2 of n2"));
    assert!(read_lines(&bench.path("runs/latest/footprints.jsonl")).iter().any(|it| it["disk"].as_u64() > Some(0)));
}

#[test]
#[ignore = "one at a time: cargo xtask test"]
fn a_lost_host_and_a_silent_controller_leave_nothing() {
    let bench = Bench::exclusive();
    let faults = r#"faults.at = [{ at = "0s", lasts = "50s", kind = "partition", target = "n1" }]"#;
    bench.write("plan.toml", &format!("{}{faults}", RAFT.replace("\"3s\"", "\"60s\"")));
    let script = r#"
        "$0" run plan.toml > out 2>&1 & wait_for 'fault: partition'
        left h1 | grep -c 'table inet assize'
        kill -STOP $!; kill -9 "$(cat /run/hosts/h2/pid)"
        for _ in $(seq 50); do [ "$(left h1)" ] || break; sleep 0.2; done
        left h1; kill -CONT $!; wait $!; echo "exit code $?"
        grep -c 'was lost' out; "$0" report runs/latest > /dev/null || true"#;
    let Some(output) = beside_hosts(&bench, "a_lost_host_and_a_silent_controller_leave_nothing", script) else {
        return;
    };
    assert_eq!(output.expect(0).out, "1\nexit code 69\n2\n");
    assert_eq!(bench.results()["verdict"], "unknown");
}

#[test]
#[ignore = "one at a time: cargo xtask test"]
fn paths_and_arguments_arrive_unchanged() {
    let bench = Bench::exclusive();
    std::fs::create_dir(bench.path("it's a \"plan\"")).unwrap();
    std::fs::copy(root().join("examples/store/right.py"), bench.path("it's a \"plan\"/my store.py")).unwrap();
    let plan = r#"
        ssh = { hosts = ["guest@h1"], folder = "/tmp/it's a \"folder\"" }
        testbed = "ssh"
        workload.kind = "register"
        load.rate = "50/s"
        phases = { warmup = "0s", load = "1s", settle = "0s" }
        [system]
        kind = "command"
        files."a b.conf" = "it's {node}"
        setup = '''printf '<%s>' "it's" '"$HOME" `id` \' '' {env.WORDS}; cat {dir}/a\ b.conf; hostname'''
        start = "python3 'my store.py' {addr} {peers} {dir}"
        ready = [{ command = "test -f {dir}/../log" }, { port = "client" }]
        [client]
        get = { request = "GET /kv/{key}", missing = [404] }
        put = { request = "PUT /kv/{key}", body = "{value}" }
    "#;
    bench.write("it's a \"plan\"/plan.toml", plan);
    let script = r#"
        mkdir -m 777 "/run/hosts/h1/tmp/it's a \"folder\""
        WORDS='x  "y' "$0" run it*/plan.toml --quiet --seed 1 && ls -A /run/hosts/h1/tmp/*"#;
    let Some(output) = beside_hosts(&bench, "paths_and_arguments_arrive_unchanged", script) else { return };
    assert_eq!(output.expect(0).out, "valid seed 1\n");
    let log = std::fs::read_to_string(bench.path("runs/latest/nodes/n1/log")).unwrap();
    assert!(log.contains(r#"<it's><"$HOME" `id` \><><x  "y>it's n1h1"#), "{log}");
}
