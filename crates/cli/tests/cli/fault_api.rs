//! Tests the HTTP API through which test commands start faults. `fault_api.sh` has the commands.

use crate::bench::{Bench, CommandOutput, read_lines, with_settings};
use crate::compose::TestImage;

const PROGRAMS: &[&str] = &["redis-server", "redis-cli", "curl", "sh", "sleep"];
const PLAN: &str = "seed = 1\ntestbed = 'virtual'\nphases = { load = '1s', settle = '0s' }\ntests.api.repeat = false\n";
const REDIS: &str =
    "system = { kind = 'command', start = 'redis-server --bind {ip} --port {port} --protected-mode no --dir {dir}' }";

fn prepare(bench: Bench, system: &str) -> Bench {
    bench.write("plan.toml", &format!("{PLAN}{system}"));
    bench.write("api.sh", include_str!("fault_api.sh"));
    bench
}

fn run(bench: &Bench, function: &str, set: &[&str]) -> CommandOutput {
    let command = format!("tests.api.command=sh api.sh {function}");
    bench.assize(&with_settings(&["run", "plan.toml", "--set", &command], set))
}

#[test]
#[ignore = "needs redis-server: cargo xtask test"]
fn requested_faults_repeat_in_virtual_time() {
    testkit::require!(PROGRAMS);
    let bench = prepare(Bench::new(), REDIS);
    let digest = || {
        run(&bench, "breaks_and_heals n1 {addr}", &[]).expect(0).says(&["under 2 faults"]);
        bench.digest()
    };
    assert_eq!(digest(), digest());
    run(&bench, "is_refused", &["system.nodes=2"]).expect(2).says(&["without a fault that it requested"]);
    run(&bench, "is_impossible false 0", &["system.nodes=2"]).expect(2).says(&["is not possible"]);
    run(&bench, "is_impossible true 0", &["system.nodes=2"]).expect(0);
    run(&bench, "is_impossible false 1", &["system.nodes=2"]).expect(2);
    run(&bench, "skips_after_refusals 1 1", &["system.nodes=2"]).expect(2).says(&["`kil`"]);
    run(&bench, "skips_after_refusals 1 2", &["system.nodes=2"]).expect(0);
    run(&bench, "meets_nothing false", &[]).expect(2);
    run(&bench, "meets_nothing true", &[]).expect(0);
}

#[test]
#[ignore = "needs redis-server: cargo xtask test"]
fn probes_neither_prove_a_fault_nor_use_it_up() {
    testkit::require!(virtual time);
    testkit::require!(PROGRAMS);
    let bench = prepare(Bench::new(), REDIS);
    let leader = r#"system.leader={ send = "ROLE\r\n", expect = "master" }"#;
    let ready = r#"system.ready={ send = "PING\r\n", expect = "PONG" }"#;
    run(&bench, "waits_beside_probes {addr}", &[leader, ready]).expect(0);
}

#[test]
#[ignore = "needs redis-server: cargo xtask test"]
fn a_command_that_dies_leaves_no_fault_and_no_address() {
    testkit::require!(PROGRAMS);
    let bench = prepare(Bench::new(), REDIS);
    let next = "tests.next={ command = 'sh api.sh follows {addr}', when = 'after' }";
    run(&bench, "dies", &[next, "tests.api.may_fail=true"]).expect(1).says(&["`api` failed", "#1 power"]);
    let runs = read_lines(&bench.path("runs/latest/test-runs.jsonl"));
    assert_eq!(runs[1]["outcome"], "passed", "{runs:?}");
}

#[test]
#[ignore = "needs redis-server: cargo xtask test"]
fn a_pause_heals_and_skips_the_faults_of_the_plan() {
    testkit::require!(PROGRAMS);
    let bench = prepare(Bench::new(), REDIS);
    let kills = [1, 3, 6].map(|at| format!("{{ at = '{at}s', lasts = '1500ms', kind = 'kill', target = 'n1' }}"));
    let faults = format!("faults.at=[{}]", kills.join(", "));
    run(&bench, "pauses {addr}", &[&faults, "phases.load=11s"]).expect(0).says(&["under 2 faults"]);
}

#[test]
#[ignore = "needs redis-server: cargo xtask test"]
fn a_call_waits_for_the_commands_of_a_fault() {
    testkit::require!(PROGRAMS);
    let bench = prepare(Bench::new(), REDIS);
    let mark = "faults.commands.mark={ inject = 'sleep 0.5; touch marked', heal = 'rm marked', prove = 'ls marked' }";
    run(&bench, "uses_commands", &[mark, "testbed=loopback"]).expect(0);
}

#[test]
#[ignore = "one at a time: cargo xtask test"]
fn faults_are_requested_on_namespaces() {
    testkit::require!(PROGRAMS, root = true);
    let bench = prepare(Bench::exclusive(), REDIS);
    run(&bench, "breaks_and_heals n1 {addr}", &["testbed=namespaces"]).expect(0).says(&["under 2 faults"]);
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn faults_are_requested_from_a_service() {
    testkit::require!(&["nft"]);
    let Some(image) = TestImage::with("requested_from_a_service", PROGRAMS) else { return };
    let system =
        "system = { kind = 'compose', file = 'compose.yaml', services = ['db', 'app'], endpoints = ['db:6379'] }";
    let bench = prepare(Bench::exclusive(), system);
    std::fs::copy("/bin/sh", bench.path("sh")).expect("a shell");
    let common =
        format!("image: {}, stop_signal: SIGKILL, dns: 127.0.0.1, dns_opt: ['timeout:1', 'attempts:1']", image.name());
    let app = "command: sleep 1000, volumes: ['./api.sh:/api.sh:ro', './sh:/bin/sh:ro']";
    let db = "command: redis-server --protected-mode no";
    bench.write("compose.yaml", &format!("services:\n  app: {{ {common}, {app} }}\n  db: {{ {common}, {db} }}\n"));
    for testbed in ["testbed=compose", "testbed=virtual"] {
        let output = run(&bench, "breaks_and_heals db db:6379", &[testbed, "tests.api.service=app"]);
        output.expect(0).says(&["under 2 faults"]);
    }
}
