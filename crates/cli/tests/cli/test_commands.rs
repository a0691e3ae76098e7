//! Tests `[tests]`: commands and Antithesis test templates, in virtual time and in containers.

use std::os::unix::fs::PermissionsExt as _;

use rustix::process::Signal;
use serde_json::json;

use crate::bench::{Bench, CommandOutput, with_settings};
use crate::compose::TestImage;

const SERVER: &str = "seed = 1\ntestbed = 'virtual'\nphases = { load = '3s', settle = '200ms' }\nrecovery.timeout = '1s'\n\
    faults.at = [{ at = '1s', lasts = '500ms', kind = 'kill', target = 'n1' }]\n\
    system = { kind = 'command', start = 'redis-server --bind {ip} --port {port} --protected-mode no --dir {dir}' }\n";
const PING: &str = "tests.ping.command=redis-cli -h {ip} -p {port} ping";
const FAILED_ASSERTION: &str = r#"{"antithesis_assert": {"message": "sums agree", "display_type": "Always", "assert_type": "always", "hit": true, "condition": false}}"#;
const PASSED_XML: &str = "<testsuite name='shop'><testcase name='login'/></testsuite>";
const FAILED_XML: &str = "<testsuite name='shop'><testcase name='login' time='0.5'/>\
    <testcase name='refund' time='1.4'><failure message='paid twice'/></testcase></testsuite>";

fn run(bench: &Bench, set: &[&str]) -> CommandOutput {
    bench.assize(&with_settings(&["run", "plan.toml"], set))
}

fn write_program(bench: &Bench, path: &str, script: &str) {
    std::fs::create_dir_all(bench.path(path).parent().expect("a folder")).expect("a folder");
    bench.write(path, &format!("#!/bin/sh\n{script}\n"));
    std::fs::set_permissions(bench.path(path), std::fs::Permissions::from_mode(0o755)).expect("a file");
}

/// The name, start and end of each run of a command, in the order of their starts.
fn test_runs(bench: &Bench) -> Vec<(String, u64, u64)> {
    let lines = std::fs::read_to_string(bench.path("runs/latest/test-runs.jsonl")).expect("runs");
    let run = |line| {
        let run: serde_json::Value = serde_json::from_str(line).expect("JSON");
        let [start, end] = ["start_ns", "end_ns"].map(|key| run[key].as_u64().expect("a time"));
        (run["command"].as_str().expect("a name").trim_start_matches("main/").to_string(), start, end)
    };
    let mut runs = Vec::from_iter(lines.lines().map(run));
    runs.sort_by_key(|(_, start, _)| *start);
    runs
}

#[test]
#[ignore = "needs redis-server: cargo xtask test"]
fn a_command_passes_only_with_evidence() {
    testkit::require!(&["redis-server", "redis-cli"]);
    let bench = Bench::new();
    bench.write("plan.toml", SERVER);
    run(&bench, &[PING]).expect(1).says(&["the test `ping` failed", "during #1 kill n1", "Connection refused"]);
    let may_fail = [PING, "tests.ping.may_fail=true"];
    run(&bench, &may_fail).expect(0).says(&["test commands pass under 1 fault"]);
    let with = |more: &[&str]| run(&bench, &[&may_fail[..], more].concat());
    with(&["tests.ping.repeat=false"]).expect(2).says(&["no test ran during a fault"]);
    with(&["tests.ping.log_patterns=['PONG']"]).expect(1).says(&["it printed `PONG`"]);
    with(&["tests.other.command=no-such-program"]).expect(2).says(&["`other` never passed", "not found"]);
    with(&["tests.last={ command = 'sleep 9', when = 'after', timeout = '1s' }"]).expect(1).says(&["`timeout` of 1"]);
    let forgotten = [
        "tests.fill={ command = 'redis-cli -h {ip} -p {port} set a 1', when = 'before' }",
        "tests.read={ command = 'redis-cli -h {ip} -p {port} get a | grep 1', may_fail = true }",
    ];
    run(&bench, &forgotten).expect(1).says(&["`read` does not pass again after the faults"]);
    with(&["objectives.p99=1s"]).refuses(65, &["rate"]);
}

#[test]
#[ignore = "needs redis-server: cargo xtask test"]
fn a_command_must_work_again_after_the_faults() {
    testkit::require!(&["redis-server", "redis-cli"]);
    let bench = Bench::new();
    bench.write("plan.toml", SERVER);
    // The server forgets the key when it is killed.
    let then = |command: &str, more: &[&str]| {
        let fill = "tests.fill={ command = 'redis-cli -h {ip} -p {port} set a 1', when = 'before' }";
        let read = format!("tests.read.command=redis-cli -h {{ip}} -p {{port}} get a | grep 1 || {command}");
        run(&bench, &[&[fill, &read, "tests.read.may_fail=true", "tests.read.pause=300ms"], more].concat())
    };
    then("sleep 1000", &[]).expect(1).says(&["`read` does not pass again", "still hung"]);
    assert!(test_runs(&bench).iter().all(|(_, _, end)| *end < 10_000_000_000));
    then("echo 1 passed, 1 skipped in 0.1s", &[]).expect(2).says(&["`read` has shown nothing since the faults"]);
    then("false", &["recovery.required=false"]).expect(0);
    let once = "tests.once={ command = 'sleep 1.2', repeat = false }";
    run(&bench, &[once]).expect(2).says(&["no test has passed since the faults"]);
    run(&bench, &[once, PING, "tests.ping.when=after"]).expect(0).says(&["not tried again after the faults: `once`"]);
}

#[test]
#[ignore = "needs redis-server: cargo xtask test"]
fn the_output_of_a_runner_counts() {
    testkit::require!(&["redis-server"]);
    let bench = Bench::new();
    bench.write("plan.toml", &format!("{SERVER}tests.api = {{ command = 'sh suite', pause = '400ms' }}\n"));
    let printing = |output: &str, code: i32| {
        bench.write("suite", &format!("echo '{output}'; exit {code}"));
        run(&bench, &[])
    };
    printing("\x1b[33m== \x1b[1m2 skipped\x1b(B\x1b[m in 0.01s ==", 0).expect(2).says(&["it ran no test"]);
    printing("no tests ran in 0.01s", 5).expect(2);
    printing("checks_failed...: 50.00% 1 out of 2\niterations...: 1", 0).expect(2).says(&["checks of k6 failed"]);
    printing("No tests found, exiting with code 1", 1).expect(2);
    printing("> Task :test FAILED\nBUILD FAILED in 2s", 0).expect(1).says(&["it reports a failed build"]);
    printing("> Task :test UP-TO-DATE", 0).expect(2).says(&["`api` was not tested", "--rerun"]);
    assert_eq!(bench.results()["untested"][0]["kind"], "no-tests");
    run(&bench, &["untested=['api']", "tests.other={ command = 'true', pause = '400ms' }"]).expect(0);
    printing("FAILED a.py::pay[7] - twice\nFAILED a.py::pay[8]\nFAILED a.py::login\n3 failed in 0.1s", 0).expect(1);
    let results = bench.results();
    let tests = results["findings"].as_array().expect("findings").iter().map(|it| &it["fields"]["test"]);
    assert_eq!(Vec::from_iter(tests), ["a.py::pay[N]", "a.py::login"]);
}

#[test]
#[ignore = "needs redis-server: cargo xtask test"]
fn a_junit_file_shows_each_test_with_its_faults() {
    testkit::require!(&["redis-server"]);
    let bench = Bench::new();
    bench.write("plan.toml", SERVER);
    bench.write("passed.xml", PASSED_XML);
    bench.write("failed.xml", FAILED_XML);
    let copies = ["tests.api={ command = 'sleep 2; cat failed.xml >{junit}', copies = 2, repeat = false }"];
    run(&bench, &copies).expect(1).says(&["the test `api` failed: shop::refund", "paid twice", "api: shop::login"]);
    let tests = bench.results()["tests"].clone();
    let row = |test: &serde_json::Value| json!([test["name"], test["passed"], test["failed"], test["faults"]]);
    assert_eq!(
        [row(&tests[0]), row(&tests[1])],
        [json!(["shop::refund", 0, 2, [1]]), json!(["shop::login", 2, 0, []])]
    );

    let named = ["tests.api.junit=the report.xml", "tests.api.pause=400ms"];
    let with = |command: &str| run(&bench, &[named[0], named[1], &format!("tests.api.command={command}")]);
    with("cp passed.xml 'the report.xml' # a comment").expect(0);
    with("echo stale").expect(2).says(&["it wrote no JUnit file"]);
    with("head -c 20 passed.xml >'the report.xml'").expect(2).says(&["not well-formed"]);
    with("cp passed.xml 'the report.xml'; exit 3").expect(1).says(&["exit code 3"]);
    run(&bench, &[named[0], "tests.api.command=ls", "tests.api.copies=2"]).refuses(65, &["{junit}"]);
}

#[test]
#[ignore = "needs redis-server: cargo xtask test"]
fn a_signal_keeps_the_failures_and_the_output() {
    testkit::require!(&["redis-server"]);
    let assertion = format!("echo '{FAILED_ASSERTION}' >$ANTITHESIS_SDK_LOCAL_OUTPUT");
    let fails_once = "[ -e failed ] || { touch failed; exit 1; }";
    for (script, signal, verdict) in [
        ("true", Signal::INT, "unknown"),
        (fails_once, Signal::INT, "invalid"),
        (fails_once, Signal::KILL, "invalid"),
        ("echo '--- FAIL: TestPay (0.01s)'", Signal::HUP, "invalid"),
        ("echo 'panic: torn page' >>$2/../log", Signal::INT, "invalid"),
        (&assertion, Signal::TERM, "invalid"),
    ] {
        let bench = Bench::new();
        bench.write("plan.toml", &format!("{SERVER}tests.api.command = 'sh suite {{env.SHOP_TOKEN}} {{dir}}'\n"));
        bench.write("suite", &format!("echo waiting with $1; {script}; touch hangs; exec sleep 30"));
        let arguments = with_settings(&["plan.toml"], &["testbed=loopback", "faults.at=[]", "phases.load=30s"]);
        let mut running = bench.start(&arguments, &[("SHOP_TOKEN", "made-up-4k2x9")]);
        running.wait_for("the test hangs", |_| bench.path("hangs").exists());
        if signal == Signal::KILL {
            running.kill_minus_nine();
            bench.assize(&["clean"]).expect(0);
            bench.assize(&["check", "runs/latest"]).expect(1);
        } else {
            running.signal(signal);
            running.exit_code();
            assert_eq!(bench.results()["verdict"], verdict, "{script}");
        }
        let log = std::fs::read_to_string(running.folder.join("tests/api.log")).expect("a log");
        assert!(log.contains("waiting with") && !log.contains("made-up"), "{log}");
    }
}

#[test]
#[ignore = "needs Docker: cargo xtask test"]
fn a_test_in_a_service_needs_no_port() {
    let Some(image) = TestImage::with("needs_no_port", &["sh", "sleep", "cat"]) else { return };
    let bench = Bench::new();
    bench.write("passed.xml", PASSED_XML);
    std::fs::copy("/bin/sh", bench.path("sh")).expect("a shell");
    let worker =
        "command: sleep 1000, stop_signal: SIGKILL, volumes: ['./passed.xml:/passed.xml:ro', './sh:/bin/sh:ro']";
    bench.write("compose.yaml", &format!("services:\n  worker: {{ image: {}, {worker} }}\n", image.name()));
    bench.write(
        "plan.toml",
        "system = { kind = 'compose', file = 'compose.yaml', settle = '0s' }\nphases = { load = '500ms', settle = '0s' }\n\
         tests.api = { command = 'cat /passed.xml >/out.xml', junit = '/out.xml', service = 'worker' }\n",
    );
    run(&bench, &[]).expect(0).says(&["api: shop::login"]);
    run(&bench, &["testbed=virtual"]).expect(0).says(&["api: shop::login"]);
    run(&bench, &["tests.api.command=echo {addr}"]).refuses(65, &["no port for clients"]);
    run(&bench, &["load.rate=5/s"]).refuses(65, &["no port for clients"]);
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn the_seed_chooses_a_timeline_of_a_template() {
    testkit::require!(&["redis-server"]);
    let bench = Bench::new();
    bench.write("plan.toml", &format!("{SERVER}tests.all.template = 'main'\n"));
    let names = ["first_a", "first_b", "parallel_driver_a", "serial_driver_a", "singleton_driver_a", "anytime_a"];
    for name in names.into_iter().chain(["eventually_a", "finally_a", "helper_a"]) {
        write_program(
            &bench,
            &format!("main/{name}"),
            if name.starts_with("singleton") { "sleep 2" } else { "sleep 0.2" },
        );
    }
    let mut seen = std::collections::BTreeSet::new();
    for seed in 1..=8 {
        run(&bench, &[&format!("seed={seed}")]).expect(0).says(&["left to other seeds"]);
        let runs = test_runs(&bench);
        let count = |prefix: &str| runs.iter().filter(|(name, ..)| name.starts_with(prefix)).count();
        assert_eq!((count("first"), count("eventually") + count("finally")), (1, 1), "{runs:?}");
        assert_eq!(count("singleton"), usize::from(count("parallel") + count("serial") == 0), "{runs:?}");
        for (index, (one, _, end)) in runs.iter().enumerate() {
            for (other, ..) in runs[index + 1..].iter().filter(|(_, start, _)| start < end) {
                let pair = [one, other].map(|name| name.split('_').next().expect("a prefix"));
                let is_driver = |kind: &&str| ["parallel", "serial", "singleton"].contains(kind);
                assert!(
                    pair == ["parallel"; 2] || (pair.contains(&"anytime") && pair.iter().any(is_driver)),
                    "{pair:?}"
                );
                seen.extend((one == other).then(|| "two at once".to_string()));
            }
        }
        seen.extend(runs.into_iter().map(|(name, ..)| name));
    }
    assert_eq!(seen.len(), 9, "{seen:?}");
    let last = test_runs(&bench);
    run(&bench, &["seed=8"]).expect(0);
    assert_eq!(test_runs(&bench), last);

    write_program(
        &bench,
        "main/anytime_a",
        &format!("echo '{FAILED_ASSERTION}' >>\"$ANTITHESIS_OUTPUT_DIR/sdk.jsonl\""),
    );
    run(&bench, &[]).expect(1).says(&["assertion failed: sums agree"]);
}

#[test]
#[ignore = "one at a time: cargo xtask test"]
fn a_template_runs_in_its_service_after_setup_complete() {
    let Some(image) = TestImage::with("in_its_service", &["sh", "sleep", "redis-server"]) else { return };
    let bench = Bench::exclusive();
    let setup =
        r#"sleep 3; : >/ready; echo '{"antithesis_setup": {"status": "complete"}}' >>$ANTITHESIS_OUTPUT_DIR/sdk.jsonl"#;
    write_program(&bench, "start", &format!("{setup}; exec sleep 1000"));
    write_program(&bench, "main/first_ready", "test -e /ready");
    write_program(
        &bench,
        "main/parallel_driver_hangs",
        "[ -e /passed ] || { : >/passed; exit; }; while :; do echo $$ >/pid; sleep 0.1; done",
    );
    let is_alone = ": >/pid; sleep 1; test ! -s /pid";
    write_program(
        &bench,
        "main/eventually_alone",
        &format!("{is_alone} && echo '{FAILED_ASSERTION}' >$ANTITHESIS_SDK_LOCAL_OUTPUT"),
    );
    for name in ["start", "main/first_ready", "main/parallel_driver_hangs", "main/eventually_alone"] {
        let script = std::fs::read_to_string(bench.path(name)).expect("a script");
        bench.write(name, &script.replace("#!/bin/sh", "#!/usr/bin/sh"));
    }
    let volumes = "['./main:/opt/antithesis/test/v1/main:ro', './start:/start:ro']";
    bench.write(
        "compose.yaml",
        &format!(
            "services:\n  db: {{ image: {0}, command: redis-server }}\n  client: {{ image: {0}, command: /start, volumes: {volumes} }}\n",
            image.name()
        ),
    );
    bench.write(
        "plan.toml",
        "system = { kind = 'compose', file = 'compose.yaml', services = ['db'], endpoints = ['db:6379'], settle = '0s' }\n\
         phases.load = '2s'\ntests.all = { template = 'main', service = ['client', 'db'], copies = 1 }\n",
    );
    run(&bench, &[]).expect(1).says(&["assertion failed: sums agree"]);
    let checks = bench.results()["checks"].clone();
    let tests = checks.as_array().expect("checks").iter().find(|check| check["model"] == "test commands pass");
    assert_eq!(tests.expect("a check")["verdict"], "valid", "{checks}");
}
