//! Tests that every run ends the same way, whatever its workload. The store has its defect after a
//! restart at the very end of the load, so only the end of the run can see it.

use std::os::unix::fs::PermissionsExt;

use crate::bench::{Bench, with_settings};

const COMMON: &str = r#"
testbed = "virtual"
seed = 1
system.kind = "command"
system.start = "exec /usr/bin/python3 -S store.py {ip} {port} {dir} {vars.defect}"
system.ready = "GET /health"
phases = { warmup = "0s", load = "2s", settle = "0s" }
recovery.timeout = "6s"
faults.at = [{ at = "1800ms", lasts = "200ms", kind = "kill", target = "n1" }]
"#;

const REGISTERS: &str = r#"
load.rate = "20/s"
workload = { kind = "register", keys = 3 }
client.get = { request = "GET /register/{key}", missing = [404] }
client.put = { request = "POST /register/{key}", body = "{value}" }
"#;

const SET: &str = r#"
load.rate = "20/s"
workload = { kind = "set", keys = 2, mix = { add = "70%", read = "30%" } }
objectives.model = "jepsen"
client.add = { request = "POST /set/{key}", body = "{value}" }
client.read = { request = "GET /set/{key}" }
"#;

const QUEUE: &str = r#"
load.rate = "20/s"
workload = { kind = "total-queue", keys = 1, mix = { enqueue = "80%", dequeue = "20%" } }
client.enqueue = { request = "POST /queue/{key}", body = "{value}" }
client.dequeue = { request = "POST /dequeue/{key}", missing = [404] }
client.drain = { request = "POST /drain/{key}" }
"#;

const IDS: &str = r#"
load.rate = "20/s"
workload.kind = "unique-ids"
client.generate = { request = "POST /ids" }
"#;

const SCENARIOS: &str = r#"
load.rate = "20/s"
[workload]
kind = "scenario"
audit = [{ request = "GET /set", take.all = "body", means = { function = "read", set = "s", value = "{all}" } }]
[[workload.scenario]]
name = "order"
step = [{ request = "POST /set", body = "{unique}", means = { function = "add", set = "s", value = "{unique}" } }]
[[workload.scenario]]
name = "search"
step = [{ request = "GET /search" }]
"#;

const TESTS: &str = r#"
tests.first = { command = "echo {addr} >/tmp/address; main/first_write", when = "before" }
tests.api = { command = "main/serial_driver_read", may_fail = true }
tests.last = { command = "main/eventually_kept", when = "after" }
"#;

const TEMPLATE: &str = r#"
fixture.setup = ["echo {addr} >/tmp/address"]
tests.all = { template = "main", may_fail = true }
"#;

const JOB: &str = r#"
fixture.setup = ["echo {addr} >/tmp/address; main/first_write"]
workload.kind = "job"
client = { kind = "job", command = "main/serial_driver_read", timeout = "3s" }
"#;

fn bench() -> Bench {
    let bench = Bench::new();
    bench.write("store.py", include_str!("endings.py"));
    std::fs::create_dir(bench.path("main")).unwrap();
    let curl = "curl -fsS -m 1 --noproxy '*' http://$(cat /tmp/address)/set";
    for (name, rest) in
        [("first_write", "-d 7"), ("serial_driver_read", "&& sleep 0.3"), ("eventually_kept", "| grep 7")]
    {
        let name = format!("main/{name}");
        bench.write(&name, &format!("#!/bin/sh\n{curl} {rest}\n"));
        std::fs::set_permissions(bench.path(&name), PermissionsExt::from_mode(0o755)).unwrap();
    }
    bench
}

/// Runs a workload against a defect, and checks the exit code and a part of the output.
#[track_caller]
fn check(bench: &Bench, workload: &str, defect: &str, settings: &[&str], code: i32, part: &str) {
    bench.write("plan.toml", &format!("{COMMON}system.vars.defect = '{defect}'\n{workload}"));
    eprintln!("the defect `{defect}` under {workload}");
    let output = bench.assize(&with_settings(&["run", "plan.toml"], settings)).expect(code).out;
    let unwrapped = Vec::from_iter(output.split_whitespace()).join(" ");
    assert!(unwrapped.contains(part), "`{part}` is missing in:\n{output}");
    bench.assize(&["check", "runs/latest"]).expect(code);
}

fn scenario(fields: &str) -> String {
    format!("workload.kind = 'scenario'\n[[workload.scenario]]\nname = 'visit'\nload.rate = '10/s'\n{fields}")
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn neither_registers_nor_scenarios_pass_a_system_that_is_dead_hung_or_forgetful() {
    testkit::require!(&["curl"]);
    check_defects(&[REGISTERS, SCENARIOS]);
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn no_other_kind_of_workload_passes_a_system_that_is_dead_hung_or_forgetful() {
    testkit::require!(&["curl"]);
    check_defects(&[SET, QUEUE, IDS, TESTS, TEMPLATE, JOB]);
}

fn check_defects(workloads: &[&str]) {
    let bench = bench();
    for &workload in workloads {
        // A last job that differs from the first may just not be deterministic.
        let forgetful = if workload == JOB { 2 } else { 1 };
        for (defect, code) in [("none", 0), ("slow", 0), ("dead", 1), ("hung", 1), ("forgetful", forgetful)] {
            check(&bench, workload, defect, &[], code, ["VALID", "INVALID", "UNKNOWN"][code as usize]);
        }
    }
}

#[test]
fn each_scenario_must_recover_by_itself() {
    testkit::require!(virtual time);
    let bench = bench();
    check(&bench, SCENARIOS, "dead-search", &[], 1, "the scenario `search` did not recover");
    check(&bench, SCENARIOS, "gone-search", &[], 1, "status 404");
    check(&bench, SCENARIOS, "dead-search", &["recovery.required=false"], 0, "`recovery.required` is off");
    check(&bench, SCENARIOS, "dead-search", &["phases.final_reads=false"], 2, "`phases.final_reads` is off");
    let rare = scenario("step = [{ request = 'GET /set' }, { request = 'GET /search', chance = '30%' }]");
    check(&bench, &rare, "dead-search", &[], 1, "`GET /search` has not succeeded since");
}

#[test]
fn a_dead_worker_login_or_node_is_noticed_while_the_rest_works() {
    testkit::require!(virtual time);
    let bench = bench();
    let poll = "{ request = 'GET /job', take.state = '/state'";
    let polling =
        scenario(&format!("step = [{poll} }}, {poll}, name = 'wait', while = '{{state}} == open', think = '1s' }}]"));
    let polling = polling.replacen("take.state = '/state'", "set.state = 'open'", 1);
    check(&bench, &polling, "none", &[], 0, "VALID");
    check(&bench, &polling, "no-worker", &[], 1, "what it polls for no longer happens");
    let visit = scenario("step = [{ request = 'GET /login', once = true }, { request = 'GET /set' }]");
    check(&bench, &visit, "dead-login", &[], 1, "`GET /login` has not succeeded");
    check(&bench, &visit, "dead", &["system.nodes=2"], 1, "did not recover on n1");
    check(&bench, &visit, "dead", &["system.nodes=2", "recovery.nodes=any"], 0, "VALID");
}

#[test]
fn each_function_must_recover_by_itself() {
    testkit::require!(virtual time);
    let cas = "client.cas = { request = 'POST /cas/{key}', body = '{expected},{value}', fail = [412] }";
    let workload = REGISTERS.replace("\"register\"", "'cas-register'") + cas;
    let bench = bench();
    check(&bench, &workload, "none", &[], 0, "VALID");
    check(&bench, &workload, "dead-cas", &[], 1, "no cas has succeeded since");
}

#[test]
fn data_that_has_run_out_and_sessions_that_have_ended_are_no_failure_to_recover() {
    testkit::require!(virtual time);
    let bench = bench();
    let buy = scenario("step = [{ request = 'POST /buy', refused = 409 }]");
    check(&bench, &buy, "none", &[], 0, "as if their data had run out");
    check(&bench, &buy, "dead", &[], 1, "did not recover");
    check(&bench, &buy.replace(", refused = 409", ""), "none", &["phases.load=4s"], 0, "VALID");
    let signup =
        scenario("step = [{ request = 'POST /signup/{users.name}' }]\n[workload.data.users]\nfile = 'users.csv'");
    bench.write("users.csv", &(0..18).fold("name\n".to_string(), |rows, row| rows + &format!("u{row}\n")));
    let signup = signup.replace("load.rate", "load.processes = 2\nload.rate");
    check(&bench, &signup, "none", &[], 0, "as if their data had run out");
    let login = "{ request = 'GET /login', once = true, take.ticket = '/ticket' }";
    let account = scenario(&format!("step = [{login}, {{ request = 'GET /account/{{ticket}}' }}]"));
    check(&bench, &account, "none", &[], 0, "VALID");
    let registered = account.replace("step = [", "step = [{ request = 'POST /signup/{user}', once = true }, ");
    check(&bench, &registered, "none", &[], 0, "VALID");
    check(&bench, &account, "dead-login", &[], 1, "did not recover");
}

#[test]
fn without_faults_a_scenario_gets_no_probe() {
    testkit::require!(virtual time);
    let bench = bench();
    check(&bench, &scenario("step = [{ request = 'POST /set' }]"), "none", &["faults.at=[]"], 0, "VALID");
    let log = std::fs::read_to_string(bench.path("runs/latest/nodes/n1/log")).unwrap();
    assert_eq!(log.matches("POST /set").count(), 20);
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn a_write_is_late_and_not_lost_only_where_reads_may_lag() {
    testkit::require!(virtual time);
    let bench = bench();
    let eventual = format!("{REGISTERS}objectives.model = 'eventual-convergence'");
    for workload in [SET, QUEUE, SCENARIOS, &eventual] {
        check(&bench, workload, "late", &[], 0, "VALID");
        check(&bench, workload, "late", &["recovery.timeout=2s"], 1, "lost");
    }
    check(&bench, SET, "late", &["objectives.model=linearizable"], 1, "lost");
}

#[test]
fn a_key_that_stays_unreadable_fails_the_run() {
    testkit::require!(virtual time);
    let bench = bench();
    for workload in [REGISTERS, SET] {
        check(&bench, workload, "bad-key", &[], 1, "key 0 stays unreadable");
    }
}

#[test]
fn a_node_that_never_gets_ready_did_not_recover() {
    testkit::require!(virtual time);
    let bench = bench();
    let visit = scenario("step = [{ request = 'GET /set' }]");
    check(&bench, &visit, "never-ready", &["system.nodes=2"], 1, "n1 did not recover");
    check(&bench, &visit, "never-ready", &["system.nodes=2", "recovery.nodes=any"], 0, "VALID");
    check(&bench, SET, "none", &["system.ready=sleep 1; mkdir {dir}/once"], 0, "n1 is not ready");
}

#[test]
fn a_fault_that_meets_no_work_is_not_tested() {
    testkit::require!(virtual time);
    let bench = bench();
    let early = scenario("lasts = '1s'\nstep = [{ request = 'POST /set' }]\n");
    check(&bench, &early, "none", &[], 2, "(kill) was not tested");
    check(&bench, &early, "none", &["faults.optional=true"], 0, "VALID, WITHOUT");
    check(&bench, &early, "none", &["workload.audit=[{ request = 'GET /set' }]"], 0, "VALID");
}

#[test]
fn replicas_are_compared_byte_by_byte_also_without_a_load() {
    testkit::require!(virtual time);
    let bench = bench();
    let tests = "system.nodes = 2\nsystem.replica = 'cat {node}.dump'\ntests.api.command = 'sleep 1'";
    std::fs::write(bench.path("n1.dump"), b"a \x80").unwrap();
    for (copy, code, part) in [(b"a \x80", 0, "VALID"), (b"a \xff", 1, "replicas differ")] {
        std::fs::write(bench.path("n2.dump"), copy).unwrap();
        check(&bench, tests, "none", &["faults.at=[]"], code, part);
    }
}
