//! Tests faults that commands of the plan inject into a server that runs already.

use rustix::process::Signal;
use testkit::{RedisServer, eventually, require};

use crate::bench::Bench;

/// The fault is a file, so that tests can see whether it is in force.
const PLAN: &str = r#"
name = "commands"
seed = 1
system = { endpoints = ["ADDRESS"], settle = "0s" }
client.kind = "resp"
load.rate = "100/s"
phases = { warmup = "0s", load = "1s" }
faults.recover = "0s"

[faults.commands.mark]
inject = "touch \"it's {node}\""
heal = "rm \"it's {node}\""
prove = "test -e \"it's {node}\""
timeout = "1s"

[[faults.at]]
at = "100ms"
lasts = "300ms"
kind = "mark"
target = "n1"
"#;
const MARK: &str = "it's n1";
const LONG: [&str; 5] = [
    "plan.toml",
    "--set",
    "phases.load=30s",
    "--set",
    "faults.at=[{ at = '0s', lasts = '25s', kind = 'mark', target = 'n1' }]",
];

fn bench() -> (Bench, RedisServer) {
    let bench = Bench::new();
    let server = RedisServer::start(&[]).unwrap();
    bench.write("plan.toml", &PLAN.replace("ADDRESS", &format!("127.0.0.1:{}", server.port)));
    (bench, server)
}

#[test]
#[ignore = "needs redis-server: cargo xtask test"]
fn a_fault_counts_only_with_proof() {
    require!(&["redis-server"]);
    let (bench, _server) = bench();
    bench.assize(&["run", "plan.toml"]).expect(0).says(&["commands: 1 server that runs already"]);
    let fault = &bench.results()["faults"][0];
    assert_eq!((&fault["kind"], &fault["proven"]), (&"mark".into(), &true.into()));
    for (prove, why) in [("true", "succeeds without the fault"), ("false", "no proof of the fault")] {
        bench.assize(&["run", "plan.toml", "--set", &format!("faults.commands.mark.prove='{prove}'")]).expect(2);
        assert!(bench.results()["faults"][0]["evidence"].to_string().contains(why));
    }
    assert!(!bench.path(MARK).exists());
    bench.assize(&["clean"]).expect(0).says(&["nothing to clean up"]);
}

#[test]
#[ignore = "needs redis-server: cargo xtask test"]
fn only_clean_runs_the_heal_of_a_killed_run() {
    require!(&["redis-server"]);
    let (bench, _server) = bench();
    let mut run = bench.start(&LONG, &[]);
    eventually("the fault is injected", || bench.path(MARK).exists());
    bench.assize(&["clean"]).expect(0).says(&["nothing to clean up"]);
    run.kill_minus_nine();
    bench.assize(&["run", "plan.toml"]).expect(2).says(&["has not healed mark of n1", "`assize clean` runs it"]);
    assert!(bench.path(MARK).exists());

    let elsewhere = bench.command(&["clean"]).current_dir("/").output().unwrap();
    crate::bench::CommandOutput::of(elsewhere).expect(0).says(&["rm \"it's n1\"", "healed"]);
    assert!(!bench.path(MARK).exists());
}

#[test]
#[ignore = "needs redis-server: cargo xtask test"]
fn ctrl_c_heals() {
    require!(&["redis-server"]);
    let (bench, _server) = bench();
    let mut run = bench.start(&LONG, &[]);
    eventually("the fault is injected", || bench.path(MARK).exists());
    run.signal(Signal::INT);
    assert_eq!(run.exit_code(), 130);
    assert!(!bench.path(MARK).exists());
}

#[test]
#[ignore = "needs redis-server: cargo xtask test"]
fn a_heal_that_fails_ends_the_run_and_stays_pending() {
    require!(&["redis-server"]);
    let (bench, _server) = bench();
    let ended = bench.assize(&["run", "plan.toml", "--set", "faults.commands.mark.heal='true'"]);
    ended.refuses(69, &["cannot heal mark of n1", "still succeeds", "`assize clean` runs it"]);
    bench.assize(&["clean"]).refuses(69, &["if you heal it by hand, remove"]);
}
