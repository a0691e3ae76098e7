//! Tests what operators of a cluster rely on: changes of members, probes and actions, and what a summary says of them.

use crate::bench::{Bench, CommandOutput, with_settings};

const PLAN: &str = r#"
testbed = "virtual"
workload = { kind = "register", keys = 2 }
load.rate = "10/s"
phases = { warmup = "0s", load = "9s" }
recovery.timeout = "3s"

[client]
processes = 3
get = { request = "GET /kv/{key}", missing = [404], fail = [503] }
put = { request = "PUT /kv/{key}={value}", fail = [503] }

[system]
kind = "command"
nodes = 3
vars.reaction = "none"
start = "python3 -S node.py {addr} {index} {dir} {vars.reaction} {peers}"
start_limit = "5s"
ready = { log = "node is up" }
leader = "GET /leader"
"#;

/// n3 is spare, and is ready only while it has a file.
const MEMBERS: [&str; 4] = [
    "system.members=2",
    "system.ready=GET /member",
    "system.join=test {member} != {addr}; touch {dir}/joined",
    "system.leave=rm -f {dir}/joined",
];

fn cluster(command: &str, set: &[&str]) -> CommandOutput {
    let bench = Bench::new();
    bench.write("node.py", include_str!("operators.py"));
    bench.write("plan.toml", PLAN);
    bench.assize(&with_settings(&[command, "plan.toml", "--set=seed=1"], set))
}

/// Without its line breaks.
fn text(output: &CommandOutput) -> String {
    Vec::from_iter(output.out.split_whitespace()).join(" ")
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn a_trial_tries_the_probes_and_the_actions() {
    testkit::require!(virtual time);
    let actions = "system.actions={ flush = 'true', compact = 'echo no room >&2; false' }";
    cluster("try", &[actions, "untested=['compact']"]).expect(0);
    cluster("try", &["system.replica=GET /dump", actions]).expect(2).says(&[
        "leader: n1",
        "`system.replica` works on n3",
        "the action `flush` works on n1",
        "warning: the action `compact` has failed on n3",
        "no room",
    ]);
    cluster("try", &["system.replica=exit 1"]).expect(2).says(&["`system.replica` has failed on every node"]);
    cluster("try", &["system.leader=GET /nobody"]).expect(2).says(&["no node has passed `system.leader`"]);
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn a_node_is_ready_once_it_has_logged_its_line_since_its_start() {
    testkit::require!(virtual time);
    let kill = "faults.at=[{ at = '1s', lasts = '1s', kind = 'kill', target = 'n3' }]";
    cluster("run", &[kill]).expect(0).says(&["all nodes serve after 1."]);
    let silent = "system.start=test ! -e {dir}/started && touch {dir}/started || exec sleep 999; \
        exec python3 -S node.py {addr} {index} {dir} none {peers}";
    assert!(text(&cluster("run", &[kill, silent]).expect(1)).contains("it has not logged `node is up`"));
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn the_partition_in_which_a_refusing_follower_exits_is_not_later() {
    testkit::require!(virtual time);
    let partition = "faults.at=[{ at = '2s', lasts = '4s', kind = 'partition', target = 'n3' }]";
    let output = text(&cluster("run", &[partition, "system.vars.reaction=exit"]).expect(1));
    assert!(output.contains("Before that, `n3` was cut off") && !output.contains("Later"), "{output}");
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn a_second_leader_is_named_and_counts_as_a_failover() {
    testkit::require!(virtual time);
    let partition = "faults.at=[{ at = '1s', lasts = '4s', kind = 'partition', target = 'leader', failover = true }]";
    let output = text(&cluster("run", &[partition, "system.vars.reaction=lead"]).expect(1));
    assert!(output.contains("n1 and n2 led at the same time") && !output.contains("no node took over"), "{output}");
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn only_the_current_members_must_be_ready_and_get_faults() {
    testkit::require!(virtual time);
    let faults = "faults.at=[{ at = '1s', lasts = '1s', kind = 'pause', target = 'all' }, \
        { at = '3s', lasts = '1s', kind = 'members', change = 'grow', target = 'n3' }, \
        { at = '3s', lasts = '2s', kind = 'members', change = 'shrink', target = 'n3' }]";
    let output = cluster("run", &[&MEMBERS[..], &[faults]].concat()).expect(0);
    output.says(&["pause all (n1, n2)", "members n1 n2 n3: ok", "members n1 n2: ok"]);
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn a_change_that_never_succeeds_leaves_the_run_unknown_and_shows_its_error() {
    testkit::require!(virtual time);
    let grow = "faults.at=[{ at = '1s', lasts = '1s', kind = 'members', change = 'grow', target = 'n3' }]";
    let output = cluster("run", &[&MEMBERS[..], &[grow, "system.join=echo no licence >&2; false"]].concat());
    output.expect(2).says(&["n3 cannot join", "no licence"]);
    cluster("run", &[grow]).expect(2).says(&["the members of this system cannot change"]);
    cluster("run", &MEMBERS[..3]).says(&["`system.members` needs `system.leave`"]);
}

const RETRYING_CLIENT: &str = r#"
import socket, sys
def append(line, timeout):
    with socket.create_connection((sys.argv[1], int(sys.argv[2]))) as connection:
        connection.settimeout(timeout)
        connection.sendall(line)
        return connection.makefile().read()
for line in sys.stdin.buffer:
    try:
        try:
            print(append(line, float(sys.argv[3])), flush=True)
        except TimeoutError:
            print(append(line, None), flush=True)
    except OSError:
        print('{"outcome": "info"}', flush=True)
"#;

const COUNTER: &str = r#"
import json, socket, sys
server, counters = socket.create_server((sys.argv[1], int(sys.argv[2]))), {}
while True:
    with server.accept()[0] as connection:
        for request in map(json.loads, connection.recv(4096).splitlines()):
            is_add = request["f"] == "add"
            counters[request["key"]] = counters.get(request["key"], 0) + (request["value"] if is_add else 0)
            connection.sendall(json.dumps({"outcome": "ok", "value": request["value"] if is_add else counters[request["key"]]}).encode())
"#;

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn a_search_finds_that_a_library_repeats_a_write_on_a_slow_link() {
    testkit::require!(virtual time);
    let bench = Bench::new();
    bench.write("client.py", RETRYING_CLIENT);
    bench.write("counter.py", COUNTER);
    let search = |timeout_seconds: &str| {
        let plan = format!(
            "system = {{ kind = 'command', start = 'python3 -S counter.py {{ip}} {{port}}' }}
            client = {{ kind = 'stdio', command = 'python3 -S client.py {{ip}} {{port}} {timeout_seconds}', processes = 1 }}
            workload.kind = 'counter'
            load.rate = '10/s'
            phases = {{ warmup = '0s', load = '6s' }}
            explore.faults = ['delay']"
        );
        bench.write("plan.toml", &plan);
        bench.assize(&[
            "explore",
            "plan.toml",
            "--seed=1",
            "--jobs=1",
            "--times=5",
            "--until-invalid",
            "--minimize-for=0s",
        ])
    };
    search("0.2").expect(1).says(&["clients"]);
    search("999").expect(0);
}
