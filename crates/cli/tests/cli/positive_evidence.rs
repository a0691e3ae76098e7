//! Tests that a run is `valid` only with positive evidence that the system works. Every workload
//! runs against a store that breaks halfway; then the rules on recovery probes, final reads,
//! scenario steps and leaders are tested one by one. All runs are in virtual time.

use serde_json::Value;
use workload::{WORKLOADS, Workload};

use crate::bench::{Bench, CommandOutput, read_lines, with_settings};

const FLAWS: [&str; 5] = ["dies", "read-only", "forgets", "null", "garbage"];

/// 120 operations; the stub's flaw begins with the 60th.
const COMMON: &str =
    "testbed = 'virtual'\nseed = 1\nphases = { warmup = '0s', load = '3s' }\nrecovery.timeout = '2s'\n";

/// Leaves 20 operations after the flaw. With 60, the checkers of transactions search for half a minute.
const SHORT: &str = "phases.load=2s";

const SCENARIO: &str = r#"
[[workload.scenario]]
name = "shop"
[[workload.scenario.step]]
name = "add"
request = "POST /"
body = "{unique}"
means = { function = "add", set = "s", value = "{unique}" }
[[workload.scenario.step]]
name = "list"
request = "GET /"
take.all = "body"
means = { function = "read", set = "s", value = "{all}" }
"#;

fn bench() -> Bench {
    let bench = Bench::new();
    bench.write("stub.py", include_str!("stub.py"));
    bench
}

/// A plan of this workload against the stub.
fn plan(bench: &Bench, workload: &Workload, flaw: &str) -> String {
    let stub = format!("python3 -S stub.py {} {flaw}", workload.object);
    let kind = format!("workload.kind = '{}'\n", workload.name);
    let rate = "load.rate = '40/s'\n";
    let program = format!(
        "system = {{ kind = 'command', start = 'sleep 1000', ready = 'true' }}\n\
         client = {{ kind = 'stdio', processes = 1, command = '{stub}' }}\n"
    );
    let rest = match workload.name {
        "scenario" => {
            format!("system = {{ kind = 'command', start = '{stub} {{ip}} {{port}}' }}\nload.rate = '20/s'\n{SCENARIO}")
        }
        "trace" => {
            let line = |at: u32| format!("{},{},{}\n", f64::from(at) / 40.0, ["set", "get"][at as usize % 2], at % 7);
            bench.write("trace.csv", &(0..120).map(line).collect::<String>());
            format!("{program}workload.file = 'trace.csv'\n")
        }
        "ycsb" | "ycsb-e" => format!("{program}{rate}workload.records = 20\n"),
        _ => format!("{program}{rate}"),
    };
    format!("{COMMON}{kind}{rest}")
}

fn run(bench: &Bench, plan: &str, settings: &[&str]) -> (CommandOutput, Value) {
    bench.write("plan.toml", plan);
    let ended = bench.assize(&with_settings(&["run", "plan.toml", "--quiet"], settings));
    assert!(ended.code <= 2, "{plan}\n{}{}", ended.out, ended.err);
    (ended, bench.results())
}

fn run_stub(bench: &Bench, workload: &str, flaw: &str, settings: &[&str]) -> (CommandOutput, Value) {
    run(bench, &plan(bench, workload::find(workload).expect("a workload"), flaw), settings)
}

#[track_caller]
fn assert_has(value: &Value, part: &str) {
    assert!(value.to_string().contains(part), "no `{part}` in {value}");
}

/// The requests that the stub received.
fn requests(bench: &Bench) -> Vec<Value> {
    read_lines(&bench.path("runs/latest/clients/p0-n1.log"))
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn no_workload_passes_against_a_store_that_breaks_halfway() {
    testkit::require!(virtual time);
    let bench = bench();
    let mut wrong = Vec::new();
    for workload in WORKLOADS.iter().filter(|workload| !workload.has_own_driver() && !workload.is_custom()) {
        for flaw in ["none"].iter().chain(&FLAWS) {
            let (ended, results) = run(&bench, &plan(&bench, workload, flaw), &[SHORT]);
            let checked_again = bench.assize(&["check", "runs/latest"]).code;
            if [ended.code == 0, results["verdict"] == "valid"] != [*flaw == "none"; 2] || checked_again != ended.code {
                wrong.push(format!(
                    "{} with flaw `{flaw}`: exit {}, then {checked_again}: {}",
                    workload.name, ended.code, results["reasons"]
                ));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn no_workload_blames_a_correct_store_for_a_run_that_is_cut_short() {
    testkit::require!(virtual time);
    let bench = bench();
    for workload in WORKLOADS.iter().filter(|workload| !workload.has_own_driver() && !workload.is_custom()) {
        // Each answer takes time, so that a run can end between two of its final reads.
        let plan = plan(&bench, workload, "none") + "virtual.latency = '2ms'\n";
        let plan = if workload.name == "scenario" { plan.replace("virtual.latency = '2ms'\n", "") } else { plan };
        run(&bench, &plan, &[]).0.expect(0);
        let events = read_lines(&bench.path("runs/latest/events.jsonl"));
        let begin = |phase: &str| events.iter().find(|event| event["phase"] == phase).and_then(|it| it["at"].as_f64());
        let end = begin("check").expect("it was checked");
        let reads = begin("final reads").unwrap_or(0.0);
        for at in [1.5, reads + (end - reads) * 0.3, reads + (end - reads) * 0.7] {
            let stop = format!("virtual.stop_at={}us", (at * 1e6) as u64);
            bench.assize(&["run", "plan.toml", "--quiet", "--set", &stop]).expect(130);
            let results = bench.results();
            assert_eq!(results["exit_code"], 2, "{} at {at} s: {}", workload.name, results["reasons"]);
        }
    }
}

#[test]
fn check_shows_the_verdict_of_the_run_and_of_its_own_model() {
    testkit::require!(virtual time);
    let bench = bench();
    let dying = "system.start=sleep 1; exit 3";
    run_stub(&bench, "register", "none", &[dying]).0.expect(1);
    let checked = bench.assize(&["check", "runs/latest"]).expect(1);
    checked.says(&["the run is invalid", "exit code 3", "the recorded operations: linearizable valid"]);
    bench.assize(&["check", "runs/latest", "--model", "causal"]).expect(2).says(&["exit code 3"]);
    run_stub(&bench, "register", "none", &["objectives.model=sequential"]).0.expect(0);
    bench.assize(&["check", "runs/latest"]).expect(0).says(&["sequential valid"]);
    run_stub(&bench, "register", "none", &["objectives.rate=1000/s"]).0.expect(1);
    bench.assize(&["check", "runs/latest"]).expect(1).says(&["valid, but 1 objective missed"]);
}

#[test]
fn a_store_that_stays_read_only_did_not_recover() {
    testkit::require!(virtual time);
    let bench = bench();
    let (ended, results) =
        run_stub(&bench, "register", "read-only", &["system.start=echo disk is sad; exec sleep 1000"]);
    ended.expect(1);
    assert_has(&results["reasons"][0], "did not recover: no write has succeeded since 1.");
    assert_has(&results["reasons"][0], "the store is read-only");
    assert_has(&results["problems"][0]["evidence"], "n1 | disk is sad");
    run_stub(&bench, "register", "read-only", &["recovery.required=false", "objectives.error_share=30%"]).0.expect(0);
}

#[test]
fn probes_follow_the_final_reads_and_use_only_what_the_plan_sends() {
    testkit::require!(virtual time);
    let bench = bench();
    let functions = |settings: &[&str]| {
        run_stub(&bench, "set", "none", settings);
        requests(&bench)
            .iter()
            .skip(120)
            .map(|request| request["f"].as_str().unwrap()[..1].to_string())
            .collect::<String>()
    };
    assert_eq!(functions(&["workload.keys=3"]), "rrrar");
    assert!(requests(&bench).iter().all(|request| request["key"].is_number()), "key 0 is named too");
    assert_eq!(functions(&["workload.keys=3", "workload.mix={read='100%'}"]), "rrrr");
    assert_eq!(functions(&["workload.keys=3", "recovery.required=false"]), "rrr");
    assert_eq!(functions(&["phases.final_reads=false"]), "");
}

#[test]
fn without_final_reads_a_load_that_ends_in_failures_is_unknown() {
    testkit::require!(virtual time);
    let (ended, results) = run_stub(&bench(), "register", "dies", &["phases.final_reads=false"]);
    ended.expect(2);
    assert_has(&results["reasons"], "did not recover while the load ran");
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn lost_commits_are_reported_even_if_the_model_allows_them() {
    testkit::require!(virtual time);
    let bench = bench();
    let weak = "objectives.model=read-committed";
    let (ended, results) = run_stub(&bench, "rw-register", "forgets", &[weak, SHORT]);
    ended.expect(1);
    assert_has(&results["reasons"], "objective missed: lost writes");
    assert!(bench.assize(&["check", "runs/latest"]).expect(1).out.contains("acknowledged writes are lost"));
    let (ended, results) = run_stub(&bench, "rw-register", "forgets", &[weak, SHORT, "objectives.lost_writes=any"]);
    ended.expect(0);
    assert_has(&results["problems"], "acknowledged writes are lost");
    run_stub(&bench, "rw-register", "forgets", &[weak, SHORT, "objectives.lost_writes=0"]).0.expect(1);
    run_stub(&bench, "rw-register", "none", &[weak, "objectives.lost_writes=0"]).0.expect(0);
}

#[test]
fn an_answer_of_the_wrong_shape_names_its_node() {
    testkit::require!(virtual time);
    let (ended, results) = run_stub(&bench(), "counter", "garbage", &[]);
    ended.expect(2);
    assert_has(&results["reasons"], "answers from n1 were not understood: `read`: expected a whole number");

    let bench = bench();
    bench.write("stub.py", &include_str!("stub.py").replace("step[2] = data.get(key)", "step[2] = 7"));
    let (ended, results) = run_stub(&bench, "list-append", "none", &[]);
    ended.expect(2);
    assert_has(&results["reasons"], "an answer from n1 was not understood: expected a list");
}

#[test]
fn a_drain_of_unknown_outcome_may_have_hidden_lost_values() {
    testkit::require!(virtual time);
    let bench = bench();
    let drain = "return data.pop(key) and sys.exit() or []";
    bench.write("stub.py", &include_str!("stub.py").replace("return data.pop(key)", drain));
    run_stub(&bench, "total-queue", "none", &["workload.mix={enqueue='80%', dequeue='20%'}", "workload.keys=1"])
        .0
        .expect(2);
}

#[test]
fn initial_inserts_that_are_measured_are_named() {
    testkit::require!(virtual time);
    let (_, results) = run_stub(&bench(), "ycsb", "none", &["phases.warmup=250ms"]);
    assert_has(&results["notes"], "10 of the 20 initial inserts did not fit into the warm-up");
}

/// n2 says that it leads, `/pay` is broken, and `/buy` is quick only when it refuses.
const SERVER: &str = r#"
import sys, time
from http.server import *
ip, port, node = sys.argv[1:]
class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if self.path == "/buy" and int(time.time() * 20) % 10 == 0:
            time.sleep(0.2)
            status = 200
        else:
            status = {"/pay": 500, "/buy": 409}.get(self.path, 200)
        body = ('{"role": "%s"}' % ("leader" if node == "n2" else "follower")).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)
    do_POST = do_GET
ThreadingHTTPServer((ip, int(port)), Handler).serve_forever()
"#;

/// Runs one scenario of these steps against the server.
fn run_steps(bench: &Bench, steps: &[&str], settings: &[&str]) -> (CommandOutput, Value) {
    bench.write("server.py", SERVER);
    let steps: String = steps.iter().map(|step| format!("[[workload.scenario.step]]\n{step}\n")).collect();
    let plan = format!(
        "{COMMON}system = {{ kind = 'command', start = 'python3 -S server.py {{ip}} {{port}} {{node}}' }}\n\
         load.rate = '20/s'\nworkload.kind = 'scenario'\n[[workload.scenario]]\nname = 'shop'\n{steps}"
    );
    run(bench, &plan, settings)
}

#[test]
fn a_step_that_never_succeeds_or_is_never_sent_is_no_pass() {
    testkit::require!(virtual time);
    let bench = bench();
    let (ended, results) = run_steps(&bench, &["request = 'GET /'", "request = 'POST /pay'"], &[]);
    ended.expect(1);
    assert_has(&results["reasons"], "step `shop: POST /pay` never succeeded in 60 attempts");
    let junit = std::fs::read_to_string(bench.path("runs/latest/junit.xml")).unwrap();
    assert!(junit.contains("<failure message=\"invalid: step `shop: POST /pay`"), "{junit}");

    let (ended, results) = run_steps(&bench, &["request = 'GET /'\nthink = '5s'", "request = 'GET /last'"], &[]);
    ended.expect(2);
    assert_has(&results["reasons"], "step `shop: GET /last` was never sent");
    assert_has(&results["notes"], "`client.processes` limited the load: all 20 users were busy");
}

#[test]
fn quick_refusals_do_not_meet_a_latency_objective() {
    testkit::require!(virtual time);
    let (ended, results) =
        run_steps(&bench(), &["request = 'POST /buy'\nrefused = 409\np50 = '50ms'"], &["objectives.p50=50ms"]);
    ended.expect(1);
    let latencies =
        results["objectives"].as_array().unwrap().iter().filter(|objective| objective["target"] == "at most 50.0 ms");
    assert_eq!(latencies.map(|objective| objective["standing"].as_str().unwrap()).collect::<Vec<_>>(), ["missed"; 2]);
}

#[test]
fn users_go_on_when_the_warm_up_ends() {
    testkit::require!(virtual time);
    let steps = ["request = 'GET /a'\nthink = '900ms'", "request = 'GET /b'"];
    let (ended, results) = run_steps(&bench(), &steps, &["phases.warmup=1s", "client.processes=40"]);
    ended.expect(0);
    assert_eq!([0, 1].map(|step| results["steps"][step]["operations"]["ok"].as_u64()), [Some(60); 2]);
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn a_fault_hits_the_leader_that_the_plan_can_find_and_lasts_its_whole_time() {
    testkit::require!(virtual time);
    let bench = bench();
    let fault = |leader: &[&str]| {
        let common =
            ["system.nodes=3", "phases.load=6s", "faults.at=[{at='1s', lasts='1s', kind='pause', target='leader'}]"];
        let (_, results) = run_steps(&bench, &["request = 'GET /'"], &[&common, leader].concat());
        let fault = &results["faults"][0];
        let since = |time: &str| (fault[time].as_f64().unwrap() - results["load_start"].as_f64().unwrap()).round();
        (
            format!("{} from {} to {}", fault["target"].as_str().unwrap(), since("start"), since("end")),
            fault["nodes"][0].clone(),
        )
    };
    let by_request = ["system.leader=GET /", "system.leader_when={json={'/role'='leader'}}"];
    assert_eq!(fault(&by_request), ("leader from 1 to 2".into(), "n2".into()));
    assert_eq!(fault(&["system.leader=test {node} = n3"]), ("leader from 1 to 2".into(), "n3".into()));
    assert_eq!(fault(&[]).0, "random from 1 to 2");
    assert_eq!(fault(&["system.leader=GET /"]).0, "random from 3 to 4", "all three claim to lead");
}

#[test]
fn a_ready_command_that_never_succeeds_shows_its_output() {
    testkit::require!(virtual time);
    let bench = bench();
    bench.write("plan.toml", &plan(&bench, WORKLOADS[0], "none"));
    bench.write("ready.sh", "echo no quorum yet >&2; exit 1");
    bench
        .assize(&["run", "plan.toml", "--set", "system.ready=sh ready.sh", "--set", "system.start_limit=1s"])
        .refuses(69, &["no quorum yet"]);
}
