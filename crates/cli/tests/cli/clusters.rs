//! Tests the plan language for clusters: roles, files, setup, several programs, paths and upgrades.
//! Each plan runs by the wall clock and in virtual time.

use std::os::unix::fs::PermissionsExt;

use crate::bench::{Bench, root, with_settings};

const TESTBEDS: [&str; 2] = ["testbed=loopback", "testbed=virtual"];

/// A store whose nodes write down in their logs what they were given.
const PLAN: &str = r#"
client = { get = { request = "GET /kv/{key}", missing = [404] }, put = { request = "PUT /kv/{key}", body = "{value}" } }
load.rate = "50/s"
phases = { warmup = "0s", load = "2s", settle = "100ms" }
faults = { recover = "500ms", at = [{ at = "200ms", lasts = "200ms", kind = "kill", target = "n2" }] }

[system]
kind = "command"
bin = "./old.sh"
ports = { client = 8080, admin = 9090 }
start_order = "sequential"
vars.greeting = "hello"
files."conf/node.conf" = { template = "node.conf" }
setup = "echo set up; cat {dir}/conf/node.conf"
start.store = "{bin} {addr} {owner.addr} {dir} {first_start}"
start.admin = "python3 -m http.server --bind {ip} --directory {dir} {port.admin}"
ready = [{ port = "client" }, { port = "admin", get = "/conf/node.conf", expect = "{node} is" }]
leader = { port = "admin", send = "GET /conf/node.conf HTTP/1.0\r\n\r\n", expect = "is the owner" }
init = "echo {for proxy join '+'}{node}{end} >> {dir}/../initialized"

[system.roles.owner]
first_start = "--bootstrap"

[system.roles.proxy]
nodes = 2
vars.greeting = "good day"
"#;

/// A bench with the plan and its files in the folder `my plan`.
fn with_plan(bench: Bench) -> Bench {
    std::fs::create_dir(bench.path("my plan")).unwrap();
    bench.write("my plan/plan.toml", PLAN);
    bench.write(
        "my plan/node.conf",
        "{vars.greeting}: {node} is the {role}, beside {for others join ' and '}{index}{end}\n",
    );
    let store = root().join("examples/store/right.py");
    for (name, command) in [
        ("old", format!("exec python3 '{}' \"$@\"", store.display())),
        ("new", format!("exec python3 '{}' \"$@\"", store.display())),
        ("forgetful", format!("rm -f \"$3\"/_kv*; exec python3 '{}' \"$@\"", store.display())),
        ("broken", "echo cannot read the old format; exit 3".to_string()),
    ] {
        let file = format!("my plan/{name}.sh");
        bench.write(&file, &format!("#!/bin/sh\necho \"{name} starts with [$4]\"\n{command}\n"));
        std::fs::set_permissions(bench.path(&file), std::fs::Permissions::from_mode(0o755)).unwrap();
    }
    bench
}

fn arguments<'a>(set: &[&'a str]) -> Vec<&'a str> {
    with_settings(&["run", "my plan/plan.toml", "--seed", "1"], set)
}

/// The lines of a node's log that the plan and its scripts have written.
fn log(bench: &Bench, node: &str) -> Vec<String> {
    let text = std::fs::read_to_string(bench.path(&format!("runs/latest/nodes/{node}/log"))).unwrap();
    let is_ours = |line: &&str| ["set up", " is the ", " starts with "].iter().any(|part| line.contains(part));
    text.lines().filter(is_ours).map(String::from).collect()
}

fn upgrade(bin: &str) -> String {
    format!(
        "faults.at=[{{ at = '100ms', lasts = '5s', kind = 'rolling-restart', target = 'all', pause = '10ms', bin = './{bin}.sh' }}]"
    )
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn nodes_are_set_up_once_and_upgraded_in_turn() {
    testkit::require!(&["python3"]);
    let bench = with_plan(Bench::exclusive());
    for testbed in TESTBEDS {
        bench.assize(&arguments(&[testbed, "phases.load=6s", &upgrade("new")])).expect(0);
        let first =
            ["set up", "hello: n1 is the owner, beside 2 and 3", "old starts with [--bootstrap]", "new starts with []"];
        assert_eq!(log(&bench, "n1"), first);
        assert_eq!(
            log(&bench, "n3")[1..],
            ["good day: n3 is the proxy, beside 1 and 2", "old starts with []", "new starts with []"]
        );
        assert_eq!(std::fs::read_to_string(bench.path("runs/latest/nodes/n1/initialized")).unwrap(), "n2+n3\n");
        let results = bench.results();
        assert_eq!(results["leaders"][0]["node"], "n1");
        let evidence: Vec<&str> =
            results["faults"][0]["evidence"].as_array().unwrap().iter().flat_map(|it| it.as_str()).collect();
        let position = |start: &str| evidence.iter().position(|line| line.starts_with(start)).expect(start);
        assert!(position("n1 is ready") < position("n2 got SIGTERM") && position("n2 is ready") < position("n3 got"));
    }
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn an_upgrade_that_loses_data_or_does_not_start_fails() {
    testkit::require!(virtual time);
    testkit::require!(&["python3"]);
    let bench = with_plan(Bench::new());
    let run =
        |bin| bench.assize(&arguments(&["testbed=virtual", "phases.load=6s", "recovery.timeout=1s", &upgrade(bin)]));
    run("forgetful").expect(1).says(&["INVALID  linearizable"]);
    run("broken").expect(1).says(&["exit code 3 of its program `store`", "cannot read the old format"]);
    assert_eq!(log(&bench, "n2").len(), 3, "the upgrade stops at the first node");
    run("missing").refuses(69, &["missing.sh` of the upgrade is missing"]);
}

#[test]
fn the_setup_survives_a_power_cut_and_is_repeated_after_a_wipe() {
    testkit::require!(virtual time);
    testkit::require!(&["python3"]);
    let bench = with_plan(Bench::new());
    let faults = "faults.at=[{ at = '0s', lasts = '100ms', kind = 'power-cut', target = 'n2' }, \
        { at = '500ms', lasts = '100ms', kind = 'wipe', target = 'n3' }]";
    let setup = "system.setup=echo set up; echo kept > {dir}/state";
    let check = "system.start.check=grep -q kept {dir}/state && sleep 1000";
    bench.assize(&arguments(&["testbed=virtual", faults, setup, check])).expect(0);
    assert_eq!(log(&bench, "n2"), ["set up", "old starts with []", "old starts with []"]);
    assert_eq!(log(&bench, "n3"), ["set up", "old starts with []", "set up", "old starts with []"]);
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn what_does_not_come_up_is_named_with_its_output() {
    testkit::require!(&["python3"]);
    let bench = with_plan(Bench::new());
    for testbed in TESTBEDS {
        let refuses =
            |set: &[&str], parts: &[&str]| bench.assize(&arguments(&[&[testbed], set].concat())).refuses(69, parts);
        refuses(&["system.setup=echo no room; false\ntrue"], &["n1 was not set up", "exit code 1", "| no room"]);
        refuses(&["system.start.admin=echo no licence; exit 4"], &["n1 lost its program `admin`", "| no licence"]);
        refuses(&["system.init=no-such-tool"], &["`system.init` fails", "no-such-tool: not found"]);
    }
    let requires = "system.requires=[{ program = 'no-such-server', apt = 'a' }, { file = '/no/such.jar', apt = 'b' }]";
    bench
        .assize(&arguments(&[requires]))
        .refuses(69, &["`no-such-server` (and file `/no/such.jar`) is missing", " a b"]);
}

#[test]
fn a_program_that_dies_shows_its_log_in_short_output_too() {
    testkit::require!(virtual time);
    testkit::require!(&["python3"]);
    let bench = with_plan(Bench::new());
    let set =
        ["testbed=virtual", "faults.at=[]", "phases.load=5s", "system.start.other=sleep 4; echo out of memory; exit 5"];
    let output = bench.assize(&[&arguments(&set)[..], &["--quiet"]].concat());
    output.refuses(1, &["n1 ended by itself with exit code 5 of its program `other`", "out of memory"]);
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn the_stored_plan_runs_from_any_folder() {
    testkit::require!(virtual time);
    testkit::require!(&["python3"]);
    let bench = with_plan(Bench::new());
    bench.assize(&arguments(&["testbed=virtual"])).expect(0);
    let stored = bench.path("runs/latest/plan.toml").canonicalize().unwrap();
    let digest = bench.digest();
    bench.assize(&["run", stored.to_str().unwrap()]).expect(0);
    assert_eq!(bench.digest(), digest);
    bench.assize_in_root(&["run", stored.to_str().unwrap()]).expect(0);
    std::fs::remove_dir_all(bench.path("my plan")).unwrap();
    bench.assize(&["check", "runs/latest"]).expect(0);
}

#[test]
fn mistakes_in_a_cluster_are_named() {
    let bench = with_plan(Bench::new());
    for (setting, message) in [
        ("system.start.admin=x {port.admn}", "did you mean `admin`?"),
        ("system.roles.proxy.setup=echo {for proxies}{ip}{end}", "there is no group of nodes `proxies`"),
        ("system.files={ '../x' = '' }", "not a path inside the node's folder"),
        ("system.files={ a = { template = 'gone.conf' } }", "gone.conf"),
        ("system.files.zoo.cfg=text", "put a name with a dot in quotes"),
        ("system.nodes=5", "the roles have 3 nodes together"),
        ("system.roles.owner.clients=false", "must come first"),
        ("system.ports.admin=8080", "no number of its own"),
        ("system.ready={ port = 'peer' }", "there is no port `peer`"),
        ("system.ready={ send = 'PING' }", "do not make one probe"),
        ("system.start.store=exec {bin} {addr}", "`start` does not use it"),
    ] {
        bench.assize(&arguments(&[setting])).refuses(65, &[message]);
    }
}

#[test]
fn nodes_without_clients_get_no_requests() {
    testkit::require!(virtual time);
    testkit::require!(&["python3"]);
    let bench = with_plan(Bench::new());
    let witness = "system.roles.witness={ clients = false, start = 'sleep 1000', ready = 'true', leader = 'false' }";
    bench.assize(&arguments(&["testbed=virtual", witness])).expect(0);
    let results = bench.results();
    assert_eq!(results["nodes"].as_array().map(Vec::len), Some(4));
    assert!(!results["notes"].to_string().contains("n4"), "{}", results["notes"]);
}
