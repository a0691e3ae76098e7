//! Tests `virtual.shortcuts`: what a run of a search leaves out, and that its verdict stays.

use crate::aiming::{self, with_store};
use crate::bench::{Bench, CommandOutput, read_json};

const KILL: &str = "{ kind = 'kill', at = '1s', lasts = '10ms', target = 'n1' }";
const LATE_KILL: &str = "{ kind = 'kill', at = '50s', lasts = '10ms', target = 'n1' }";

fn run(bench: &Bench, faults: &[&str], set: &[&str]) -> CommandOutput {
    let faults = format!("faults.at=[{}]", faults.join(", "));
    aiming::run(bench, &[&["virtual.shortcuts=true", "phases.load=60s", &faults], set].concat())
}

fn load_seconds(bench: &Bench) -> f64 {
    read_json(&bench.path("runs/latest/run.json"))["load_length_ns"].as_f64().unwrap() / 1e9
}

/// The store, which at its second start runs a command first.
fn at_restart(command: &str) -> String {
    format!(
        "system.start=echo >>{{dir}}/starts; test $(wc -l <{{dir}}/starts) = 2 && {command}; ./store {{ip}} {{port}} {{dir}} none"
    )
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn the_load_ends_when_the_run_has_failed_or_has_no_fault_left() {
    testkit::require!(virtual time);
    testkit::require!(&["cc"], root = false);
    let bench = with_store(Bench::new());
    run(&bench, &[KILL], &[]).expect(0).says(&["no fault was left"]);
    assert!(load_seconds(&bench) < 5.0);
    let assertion = r#""message":"late","display_type":"Always","assert_type":"always","hit":true,"condition":false"#;
    bench.write("assertion", &format!("{{\"antithesis_assert\":{{{assertion}}}}}\n"));
    let asserts_later = "(sleep 2; cat assertion) >$ANTITHESIS_SDK_LOCAL_OUTPUT & true";
    for (command, reason, finding) in [
        ("exit 3", "a node had failed", "ended by itself"),
        ("rm {dir}/data", "a check had failed", "stale read"),
        (asserts_later, "a check had failed", "assertion failed: late"),
        ("echo corrupt", "a check had failed", "a log matches"),
    ] {
        let set = [&at_restart(command), "check.log_patterns=['corrupt']", "workload.keys=30"];
        let output = run(&bench, &[KILL, LATE_KILL], &set).expect(1).says(&[reason, finding]);
        assert!(load_seconds(&bench) < 5.0 && !output.out.contains("bug in assize"), "{}", output.out);
        bench.assize(&["check", "runs/latest"]).expect(1);
        bench.assize(&["replay", "runs/latest"]).expect(1).says(&["it did the same as the run"]);
    }
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn a_later_round_does_not_hide_that_the_system_has_not_recovered() {
    testkit::require!(virtual time);
    testkit::require!(&["cc"], root = false);
    let bench = with_store(Bench::new());
    let faults = [KILL, &KILL.replace("1s", "5s"), LATE_KILL];
    run(&bench, &faults, &[&at_restart("sleep 999"), "faults.optional=true"]).expect(1).says(&["did not recover"]);
    // A slow recovery is no failure, but a plan that needs all its faults cannot pass without them.
    let slow = [&at_restart("sleep 15"), "recovery.timeout=30s", "faults.optional=true"];
    run(&bench, &faults, &slow).expect(0);
    run(&bench, &faults, &slow[..2]).expect(2);
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn a_test_that_polls_without_sleeping_is_slowed_down_and_one_that_works_is_not() {
    testkit::require!(virtual time);
    testkit::require!(&["cc", "python3"], root = false);
    let bench = with_store(Bench::new());
    let script = "import socket, sys, time\n\
        connection = socket.create_connection((sys.argv[1], int(sys.argv[2])))\n\
        def seconds(path):\n \
            start = time.time()\n \
            for number in range(200):\n  \
                connection.send(f'GET /{path(number)} HTTP/1.1\\r\\n\\r\\n'.encode())\n  \
                connection.recv(1000)\n \
            return time.time() - start\n\
        assert seconds(lambda number: f'0?{number}') < 1\n\
        assert 5 < seconds(lambda number: 0) < 11\n";
    bench.write("poll.py", script);
    let test = "tests.poll={ command = 'python3 -S poll.py {ip} {port}', when = 'after' }";
    run(&bench, &[], &[test, "phases.load=1s"]).expect(0);
}
