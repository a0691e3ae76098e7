//! Tests the verdicts on a log that loses its head, its tail or its committed offsets.

use crate::bench::{Bench, CommandOutput, with_settings};

/// The load ends with the restart, so only the final polls can show what is lost.
const PLAN: &str = "
testbed = 'virtual'
seed = 1
system = { kind = 'command', nodes = 1, start = 'python3 -IS logs.py serve {ip} {port} {dir} {vars.mistake}' }
client = { kind = 'stdio', command = 'python3 -IS logs.py client {ip} {port}', processes = 1 }
workload = { kind = 'kafka', keys = 1, mix = { send = '60%', poll = '40%' } }
load.rate = '10/s'
phases = { warmup = '0s', load = '5s' }
faults.at = [{ at = '3950ms', lasts = '1s', kind = 'kill', target = 'n1' }]
recovery.timeout = '2s'";

fn run(bench: &Bench, mistake: &str, set: &[&str]) -> CommandOutput {
    bench.write("logs.py", include_str!("logs.py"));
    bench.write("plan.toml", PLAN);
    bench.assize(&with_settings(&["run", "plan.toml"], &[&[&*format!("system.vars.mistake={mistake}")], set].concat()))
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn lost_records_are_invalid_and_a_retention_excuses_only_the_head() {
    testkit::require!(virtual time);
    testkit::require!(&["python3"]);
    let bench = Bench::new();
    for (mistake, set) in [("head", &[][..]), ("tail", &[]), ("tail", &["workload.retention=true"])] {
        let output = run(&bench, mistake, set).expect(1).says(&["5 acknowledged writes are lost"]);
        assert!(!output.out.contains("allows") && !output.out.contains("may be lost"), "{}", output.out);
    }
    run(&bench, "head", &["workload.retention=true", "objectives.lost_writes=0"]).expect(0);
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn a_loss_is_the_headline_with_the_crash_that_has_caused_it() {
    testkit::require!(virtual time);
    testkit::require!(&["python3"]);
    let output = run(&Bench::new(), "tail", &["phases.load=8s"]).expect(1);
    output.says(&["acknowledged records are lost: client 0 polled", "the server was killed"]);
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn forgotten_commits_get_a_note() {
    testkit::require!(virtual time);
    testkit::require!(&["python3"]);
    let bench = Bench::new();
    let set = ["workload.mix={ send = '30%', poll = '30%', commit = '20%', assign = '20%' }", "phases.load=9s"];
    assert!(!run(&bench, "none", &set).expect(0).out.contains("committed offsets"));
    run(&bench, "offsets", &set).expect(0).says(&["committed offsets: "]);
}
