//! Tests `assize suite` and `assize evaluate`, with short simulated cases.

use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use crate::bench::{Bench, read_json};

const DEFAULTS: &str = "[defaults]\nplan = 'raft-kv'\n\
    set = { testbed = 'simulated', phases = { warmup = '0s', load = '2s' }, load.rate = '50/s', faults.at = [] }\n";

/// Each case of the latest execution as `id status`.
fn statuses(bench: &Bench) -> String {
    let line = |case: &Value| format!("{} {}", case["id"].as_str().unwrap(), case["status"].as_str().unwrap());
    cases(bench).iter().map(line).collect::<Vec<_>>().join(", ")
}

fn cases(bench: &Bench) -> Vec<Value> {
    let file = bench.path("runs/suites/latest/suite.json");
    if file.exists() { read_json(&file)["cases"].as_array().unwrap().clone() } else { Vec::new() }
}

fn wait_until(what: &str, is_so: impl Fn() -> bool) {
    let began = Instant::now();
    while !is_so() {
        assert!(began.elapsed() < Duration::from_secs(60), "waited in vain until {what}");
        std::thread::sleep(Duration::from_millis(20));
    }
}

#[test]
fn a_suite_compares_verdicts_and_repeats_what_failed() {
    let bench = Bench::new();
    let cases = "[[case]]\nid = 'good'\n\
                 [[case]]\nid = 'caught'\nset.system.bug = 'lost-write'\nexpect = 'invalid'\n\
                 [[case]]\nid = 'bug'\nset.system.bug = 'lost-write'\n\
                 [[case]]\nid = 'calm'\nrequire = ['faults >= 1']\n\
                 [[case]]\nid = 'search'\nsim = 'raft-kv'\nset.heartbeat = '40ms'\nargs = ['--times', '1']\n";
    bench.write("suite.toml", &format!("\u{feff}{DEFAULTS}{cases}").replace('\n', "\r\n"));
    let output = bench.assize(&["suite", "suite.toml", "--seed", "5"]).expect(1);
    output.says(&[
        "3 passed, 2 failed",
        "bug: expected valid, but it is invalid",
        "`faults >= 1` is required, but it is 0",
    ]);
    for case in self::cases(&bench) {
        assert!(bench.path("runs").join(case["run"].as_str().unwrap()).join("report.html").exists(), "{case}");
    }
    let junit = std::fs::read_to_string(bench.path("runs/suites/latest/junit.xml")).unwrap();
    assert!(junit.contains(r#"tests="5" failures="2" errors="0""#), "{junit}");

    bench.write("suite.toml", &format!("{DEFAULTS}{}", cases.replace(">= 1", "== 0")));
    bench.assize(&["suite", "suite.toml", "--failed"]).expect(1);
    assert_eq!((statuses(&bench).as_str(), &self::cases(&bench)[0]["seed"]), ("bug failed, calm passed", &5.into()));
    bench.assize(&["suite", "suite.toml", "typo"]).refuses(64, &["match no case"]);
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn a_case_that_cannot_run_or_never_ends_does_not_pass() {
    let bench = Bench::new();
    let system = "{ kind = 'command', start = 'no-such-db', requires = [{ program = 'no-such-db', apt = 'db' }] }";
    bench.write("db.toml", &format!("system = {system}\nclient.kind = 'resp'\nload.rate = '10/s'"));
    let cases = "[[case]]\nid = 'endless'\nsim = 'raft-kv'\nargs = ['--for', '1h']\ntimeout = '200ms'\n\
                 [[case]]\nid = 'db'\nplan = 'db.toml'\nexpect = 'invalid'";
    bench.write("suite.toml", cases);
    bench.assize(&["suite", "suite.toml", "--dry-run"]).expect(0).says(&["packages (apt): db", "`no-such-db`"]);
    bench.assize(&["suite", "suite.toml"]).expect(69).says(&["endless: timed out after 0.2 s", "1 failed, 1 error"]);
    bench.assize(&["suite", "suite.toml", "db", "--skip-missing"]).expect(2).says(&["1 skipped"]);
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn a_killed_suite_takes_its_cases_along_and_resumes() {
    let bench = Bench::new();
    let suite = |limit: &str| {
        format!("{DEFAULTS}[[case]]\nid = 'first'\n[[case]]\nid = 'second'\nsim = 'raft-kv'\nargs = [{limit}]")
    };
    bench.write("suite.toml", &suite("'--for', '987s'"));
    let mut parent = bench.command(&["suite", "suite.toml", "-j1"]).stdout(Stdio::null()).spawn().unwrap();
    wait_until("the second case runs", || statuses(&bench) == "first passed, second running");
    let first = cases(&bench)[0].clone();
    let children = std::fs::read_to_string(format!("/proc/{0}/task/{0}/children", parent.id())).unwrap();
    let command_line = || std::fs::read(format!("/proc/{}/cmdline", children.trim())).unwrap_or_default();
    wait_until("the child is seen", || !command_line().is_empty());
    parent.kill().and_then(|()| parent.wait()).unwrap();
    wait_until("the child is dead", || command_line().is_empty());

    bench.write("suite.toml", &suite("'--times', '1'"));
    bench.assize(&["suite", "suite.toml", "--resume"]).expect(0).says(&["resuming, 1 left of 2 cases", "2 passed"]);
    assert_eq!(cases(&bench)[0], first);
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn a_resumed_suite_repeats_a_case_whose_program_has_changed() {
    let bench = Bench::new();
    bench.write("job.sh", "echo 1\n");
    let plan = "workload.kind = 'job'\nphases.load = '100ms'\nclient = { kind = 'job', command = 'sh job.sh' }\n\
                system = { kind = 'command', start = 'sleep 1000', ready = 'true', settle = '0s' }";
    bench.write("job.toml", plan);
    let cases = "[defaults]\nplan = 'job.toml'\n[[case]]\nid = 'first'\n[[case]]\nid = 'second'\n";
    bench.write("suite.toml", &format!("{cases}set.client.command = 'sleep 987'"));
    let mut parent = bench.command(&["suite", "suite.toml", "-j1"]).stdout(Stdio::null()).spawn().unwrap();
    wait_until("the second case runs", || statuses(&bench) == "first passed, second running");
    parent.kill().and_then(|()| parent.wait()).unwrap();

    bench.write("job.sh", "echo 22\n");
    bench.write("suite.toml", cases);
    bench.assize(&["suite", "suite.toml", "--resume"]).expect(0).says(&["(1/2) first", "2 passed"]);
}

#[test]
fn a_retry_excuses_no_violation_and_an_expectation_no_other_anomaly() {
    let bench = Bench::new();
    let cases = "retries = 1\n[[case]]\nid = 'bug'\nset.system.bug = 'lost-write'\n\
                 [[case]]\nid = 'named'\nset.system.bug = 'lost-write'\nexpect.invalid = 'committed-on-quorum'\n\
                 [[case]]\nid = 'other'\nset.system.bug = 'lost-write'\nexpect.invalid = 'G0'\n\
                 [[case]]\nid = 'slow'\nset.objectives.p50 = '1us'\n\
                 [[case]]\nid = 'hidden'\nexpect = 'invalid'";
    bench.write("suite.toml", &format!("{DEFAULTS}{cases}"));
    bench.assize(&["suite", "suite.toml"]).expect(1).says(&["other: expected invalid with `G0`, but it is invalid: "]);
    assert_eq!(statuses(&bench), "bug failed, named passed, other failed, slow failed, hidden failed");
    let retries = self::cases(&bench).into_iter().map(|case| case["retried"].as_array().unwrap().len());
    assert_eq!(retries.collect::<Vec<_>>(), [0, 0, 0, 1, 1]);
}

#[test]
fn failures_belong_to_the_file_of_their_suite() {
    let bench = Bench::new();
    std::fs::create_dir(bench.path("other")).unwrap();
    for file in ["suite.toml", "other/suite.toml"] {
        bench.write(file, &format!("{DEFAULTS}[[case]]\nid = 'only'"));
    }
    bench.assize(&["suite", "suite.toml", "--set", "objectives.p50=1us"]).expect(1);
    bench.assize(&["suite", "other/suite.toml", "--failed"]).refuses(66, &["needs an earlier execution"]);
    bench.assize(&["suite", "other/suite.toml", "--shard", "2/2"]).expect(0);
    let summary = std::fs::read_to_string(bench.path("runs/suites/latest/summary.md")).unwrap();
    assert!(summary.starts_with("### suite: no cases to run"), "{summary}");
    bench.assize(&["suite", "./suite.toml", "--failed"]).expect(1).says(&["objective missed: p50"]);
}

/// A suite of one case, whose run has a stale read at once and then goes on for a minute.
fn start_with_violation(bench: &Bench, timeout: &str) -> std::process::Child {
    let server = "import sys, http.server as h
kept = []
class Store(h.BaseHTTPRequestHandler):
    protocol_version, wbufsize = 'HTTP/1.1', -1
    def do_GET(s):
        if s.command == 'PUT': kept.append(s.rfile.read(int(s.headers['Content-Length'])))
        body = b''.join(kept[:1])
        s.send_response(200 if kept else 404); s.send_header('Content-Length', len(body)); s.end_headers()
        s.wfile.write(body)
    do_PUT = do_GET
host, port = sys.argv[1].split(':')
h.ThreadingHTTPServer((host, int(port)), Store).serve_forever()";
    bench.write("forgets.py", server);
    let plan = "testbed = 'loopback'\nsystem = { kind = 'command', start = 'python3 -S forgets.py {addr}' }\n\
        client = { processes = 1, get = { request = 'GET /{key}', missing = [404] }, put = { request = 'PUT /{key}', body = '{value}' } }\n\
        workload = { kind = 'register', keys = 1 }\nload.rate = '40/s'\nphases = { warmup = '0s', load = '60s' }";
    bench.write("forgets.toml", plan);
    bench.write(
        "suite.toml",
        &format!("[[case]]\nid = 'long-{timeout}'\nplan = 'forgets.toml'\nretries = 1\ntimeout = '{timeout}'"),
    );
    let suite =
        bench.command(&["suite", "suite.toml", "--set", "load.rate=50/s"]).stdout(Stdio::null()).spawn().unwrap();
    let events = || std::fs::read_to_string(bench.path("runs/latest/events.jsonl")).unwrap_or_default();
    wait_until("the violation is seen", || events().contains("\"violation\"") && cases(bench)[0]["run"].is_string());
    suite
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn a_violation_outlasts_the_interrupt_or_kill_of_its_suite() {
    for (signal, timeout) in [(Signal::TERM, "4m"), (Signal::KILL, "5m")] {
        let bench = Bench::new();
        let mut suite = start_with_violation(&bench, timeout);
        kill_process(Pid::from_child(&suite), signal).unwrap();
        assert_eq!(suite.wait().unwrap().code(), (signal == Signal::TERM).then_some(130));
        let run = cases(&bench)[0]["run"].clone();
        bench.assize(&["suite", "suite.toml", "--resume"]).expect(1).says(&["--set load.rate=50/s", "stale read"]);
        assert_eq!(cases(&bench)[0]["run"], run);
    }
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn a_timeout_shows_the_violation_of_its_run() {
    let bench = Bench::new();
    assert_eq!(start_with_violation(&bench, "5s").wait().unwrap().code(), Some(1));
    let case = cases(&bench).remove(0);
    assert!(
        case["message"].as_str().unwrap().starts_with("timed out after 5.0 s, and is invalid: stale read"),
        "{case}"
    );
    assert!(case["retried"] == serde_json::json!([]) && bench.path("runs/latest/report.html").exists(), "{case}");
}

#[test]
fn a_command_fails_if_its_output_is_lost_but_not_if_nobody_reads_it() {
    let bench = Bench::new();
    bench.write("suite.toml", &format!("{DEFAULTS}[[case]]\nid = 'only'"));
    let commands: [&[&str]; 6] = [
        &["suite", "suite.toml"],
        &["runs", "--format", "csv"],
        &["export"],
        &["check", "runs/latest"],
        &["list"],
        &["--help"],
    ];
    for arguments in commands {
        let full = std::fs::File::options().write(true).open("/dev/full").unwrap();
        let output = bench.command(arguments).stdout(full).output().unwrap();
        crate::bench::CommandOutput::of(output).refuses(69, &["the output cannot be written: No space left"]);
        assert_eq!(bench.unread(arguments).expect(0).err, "", "{arguments:?}");
    }
}

#[test]
fn an_evaluation_says_which_planted_bugs_are_caught_and_by_what() {
    let bench = Bench::new();
    let cases = "[[case]]\nid = 'alone'\nset.system.nodes = 1\n[[case]]\nid = 'five'\n\
                 [[case]]\nid = 'broken'\nrequire = ['faults > 0']";
    bench.write("suite.toml", &format!("{DEFAULTS}{cases}"));
    let arguments = ["evaluate", "suite.toml", "--rounds", "1", "--bug", "lost-write", "--bug", "lease-by-ticks"];
    bench.assize(&arguments).expect(1).says(&["1 of 2 caught (50 %)", "five: invalid", "broken is broken"]);
    let evaluation = read_json(&bench.path("runs/evaluations/latest/evaluation.json"));
    assert_eq!(evaluation["mutants"][1]["status"], "missed");
}

#[test]
fn patches_are_built_and_tested_in_a_copy() {
    let bench = Bench::new();
    assert!(Command::new("git").args(["init", "-q"]).current_dir(bench.path("")).status().unwrap().success());
    // The "source" of the system is the line of its plan that the build appends.
    bench.write(".gitignore", "state\ntmp\n");
    bench.write("source", "system.bug = 'none'\n");
    bench.write("suite.toml", &format!("{}[[case]]\nid = 'only'", DEFAULTS.replace("'raft-kv'", "'built.toml'")));
    for (name, line) in [("a-bug", "'lost-write'"), ("b-harmless", "'none' # same"), ("c-typo", "typo")] {
        let patch = format!("--- a/source\n+++ b/source\n@@ -1 +1 @@\n-system.bug = 'none'\n+system.bug = {line}\n");
        bench.write(&format!("{name}.patch"), &patch);
    }
    let build = "! grep typo source && (echo \"extends = 'raft-kv'\"; cat source) > built.toml";
    let output = bench.assize(&["evaluate", "suite.toml", "--rounds", "2", "--patch", ".", "--build", build]).expect(1);
    output.says(&["caught       a-bug", "missed       b-harmless", "it does not build", "1 of 2 caught"]);
    assert_eq!(std::fs::read_to_string(bench.path("source")).unwrap(), "system.bug = 'none'\n");
    assert!(!bench.path("built.toml").exists());
    assert_eq!(std::fs::read_dir(bench.path("tmp")).unwrap().count(), 0);
}
