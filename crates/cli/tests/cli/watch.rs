//! Tests the workload `watch` on a client with planted bugs, and on etcd.

use crate::bench::{Bench, with_settings};

const IN_MEMORY: &str = "
testbed = 'virtual'
seed = 1
system = { kind = 'command', start = 'sleep 1000', ready = 'true' }
client = { kind = 'python', script = 'client.py', processes = 1, deletes = true, options.bug = 'none' }
workload = { kind = 'watch', keys = 1, deletes = '50%' }
load.rate = '40/s'
phases = { warmup = '0s', load = '3s' }
recovery.timeout = '2s'
objectives.lost_writes = 0
";

const ETCD: &str = "
testbed = 'virtual'
seed = 1
system.kind = 'etcd'
client = { processes = 6, target = 'any' }
workload = { kind = 'watch', keys = 1 }
load.rate = '10/s'
phases = { warmup = '0s', load = '12s' }
objectives.lost_writes = 0
faults.at = [
  { at = '1s', lasts = '200ms', kind = 'action', name = 'compact', target = 'n1' },
  { at = '2s', lasts = '200ms', kind = 'action', name = 'transfer-leader', target = 'follower' },
  { at = '3s', lasts = '200ms', kind = 'action', name = 'transfer-leader', target = 'leader' },
  { at = '5s', lasts = '200ms', kind = 'wipe', target = 'n2' },
]
";

#[test]
#[ignore = "slow: cargo xtask test"]
fn planted_bugs_are_found_and_a_compaction_is_none() {
    testkit::require!(virtual time);
    let bench = Bench::new();
    bench.write("client.py", include_str!("watch_client.py"));
    bench.write("plan.toml", IN_MEMORY);
    bench.assize(&["run", "plan.toml"]).expect(0);
    bench.write("again.edn", &bench.assize(&["export", "runs/latest", "--format", "edn"]).expect(0).out);
    bench.assize(&["check", "again.edn"]).expect(0).says(&["watch"]);
    for (bug, finding) in [
        ("compacts-delete", "but not a delete at revision"),
        ("hides-compaction", "missed notification"),
        ("repeats", "duplicate notification"),
        ("reorders", "out of order"),
        ("reuses-revision", "revision 20 is"),
        ("stalls", "missing from the final polls"),
    ] {
        let setting = format!("client.options.bug={bug}");
        bench.assize(&["run", "plan.toml", "--set", &setting]).expect(1).says(&[finding]);
    }
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn a_trial_notices_polls_that_are_always_empty() {
    testkit::require!(virtual time);
    let bench = Bench::new();
    bench.write("client.py", include_str!("watch_client.py"));
    bench.write("plan.toml", IN_MEMORY);
    bench.assize(&["try", "plan.toml"]).expect(0);
    let blind = ["try", "plan.toml", "--set", "client.options.bug=sees-nothing"];
    bench.assize(&blind).expect(2).says(&["nothing that was written ever came out"]);
}

#[test]
fn a_client_without_watches_is_refused() {
    Bench::new().assize(&["run", "raft-kv", "--set", "workload.kind=watch"]).refuses(65, &["this client cannot"]);
}

#[test]
#[ignore = "needs etcd: cargo xtask test"]
fn etcd_serves_watches_after_a_compaction_and_on_a_replaced_member() {
    testkit::require!(virtual time);
    testkit::require!(&["etcd", "curl"]);
    let bench = Bench::new();
    bench.write("plan.toml", ETCD);
    let deletes_over_grpc = ["system.api=grpc", "workload.deletes=30%", "faults.at=[]", "phases.load=3s"];
    bench.assize(&with_settings(&["run", "plan.toml"], &deletes_over_grpc)).expect(0);
    bench.assize(&["run", "plan.toml"]).expect(0);
    assert!(bench.results()["elections"].as_u64() >= Some(2));
    let log = std::fs::read_to_string(bench.path("runs/latest/nodes/n2/log")).expect("a log");
    assert!(log.contains("assize has replaced this member"));
    bench.assize(&["export", "runs/latest", "--format", "edn"]).expect(0).says(&["compacted"]);
}
