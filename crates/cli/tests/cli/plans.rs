//! Runs a shortened version of every built-in plan. Plans of correct systems must end `valid`, and
//! plans with a planted bug `invalid`, with a witness.
//!
//! Planted bugs are looked for in the simulator, which takes one second instead of twenty; `cargo
//! xtask accept` runs the same plans on real nodes.

use std::path::PathBuf;

use serde_json::Value;

use crate::bench::{Bench, CommandOutput, exclusive, read_json, read_lines, with_settings};

/// Every built-in plan and the test that runs it.
const RUN_BY: &[(&str, fn())] = &[
    ("raft-kv", raft_kv_is_valid),
    ("raft-kv-stale-read", raft_kv_with_stale_reads_is_invalid),
    ("raft-kv-lost-write", raft_kv_that_loses_writes_is_invalid),
    ("raft-kv-forgets", raft_kv_that_forgets_is_invalid),
    ("raft-kv-transactions", raft_kv_keeps_transactions_apart),
    ("raft-kv-write-skew", raft_kv_with_write_skew_is_invalid),
    ("raft-kv-queue", raft_kv_delivers_every_element),
    ("raft-kv-lost-element", raft_kv_that_loses_an_element_is_invalid),
    ("raft-kv-members", raft_kv_whose_members_change_is_valid),
    ("raft-kv-machines", raft_kv_on_bad_machines_is_valid),
    ("paxos-register", paxos_register_is_valid),
    ("pbft-kv", pbft_kv_tolerates_a_byzantine_node_where_raft_kv_does_not),
    ("commit-kv", commit_kv_is_valid),
    ("commit-kv-3pc", commit_kv_that_takes_silence_for_death_is_invalid),
    ("commit-kv-blocking", commit_kv_waits_only_for_a_single_coordinator),
    ("locks", locks_keep_late_writes_out),
    ("locks-unfenced", locks_without_fencing_are_invalid),
    ("ring-kv", ring_kv_is_valid),
    ("ring-kv-stale", ring_kv_whose_quorums_do_not_meet_is_invalid),
    ("gossip", gossip_is_valid),
    ("gossip-rumours-only", gossip_without_anti_entropy_is_invalid),
    ("mapreduce", mapreduce_outlasts_a_worker_and_its_master),
    ("etcd", etcd_is_valid),
    ("etcd-pause", etcd_survives_a_pause_or_is_caught),
    ("etcd-serializable", etcd_with_serializable_reads_is_invalid),
    ("etcd-regions", etcd_in_three_regions_needs_a_round_trip_to_a_majority),
    ("etcd-members", etcd_stays_valid_while_its_members_change),
    ("soak", a_soak_shows_what_each_node_takes),
    ("stress", a_stress_test_says_what_remains),
    ("spike", a_spike_is_distinguished_from_even_load),
    ("choice", every_store_of_ours_can_be_chosen),
    ("bench/raft-kv", raft_kv_can_be_measured),
    ("bench/etcd", etcd_can_be_measured),
    ("bench/etcd-grpc", etcd_can_be_measured_over_grpc),
];

#[test]
fn every_built_in_plan_is_run_by_a_test_here_or_by_the_suite_of_audits() {
    let audits = include_str!("../../../../suites/security.toml");
    let is_audited = |name: &&str| audits.contains(&format!("audit = \"{name}\""));
    let built_in: Vec<&str> =
        run::registry::plans::PLANS.iter().map(|plan| plan.name).filter(|it| !is_audited(it)).collect();
    let tested: Vec<&str> = RUN_BY.iter().map(|(name, _)| *name).collect();
    assert_eq!(built_in, tested);
}

#[test]
fn a_file_in_the_current_folder_does_not_replace_the_base_of_a_built_in_plan() {
    let bench = Bench::new();
    bench.write("raft-kv.toml", "not a plan");
    let set = [SIMULATED, "faults.at=[]", "admin.at=[]", "phases.load=1s"];
    bench.assize(&with_settings(&["run", "raft-kv-members"], &set)).expect(0);
}

#[test]
#[ignore = "one at a time: cargo xtask test"]
fn raft_kv_is_valid() {
    let results =
        run("raft-kv", 1, &["phases.warmup=500ms", "phases.load=9s", &faults(&[KILL_LEADER, CUT_LEADER])]).results;
    assert_valid(&results);
    assert_eq!(results["nodes"].as_array().map(Vec::len), Some(5));
    assert!(results["elections"].as_u64() >= Some(2), "{}", results["elections"]);
}

#[test]
fn raft_kv_with_stale_reads_is_invalid() {
    let schedule = faults(&[
        "{ at = '500ms', lasts = '2s', kind = 'partition', shape = 'isolate', target = 'follower' }",
        CUT_LEADER,
    ]);
    assert_invalid("raft-kv-stale-read", &[SIMULATED, "phases.warmup=500ms", "phases.load=7s", &schedule]);
}

#[test]
fn raft_kv_that_loses_writes_is_invalid() {
    assert_invalid("raft-kv-lost-write", &[SIMULATED, "phases.warmup=500ms", "phases.load=7s", &faults(&[CUT_LEADER])]);
}

#[test]
fn raft_kv_that_forgets_is_invalid() {
    let all = "{ at = '1s', lasts = '500ms', kind = 'kill', target = 'all' }";
    let again = "{ at = '3s', lasts = '500ms', kind = 'kill', target = 'all' }";
    assert_invalid("raft-kv-forgets", &[SIMULATED, "phases.warmup=500ms", "phases.load=6s", &faults(&[all, again])]);
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn raft_kv_keeps_transactions_apart() {
    assert_valid(
        &run("raft-kv-transactions", 1, &["phases.warmup=0s", "phases.load=6s", &faults(&[KILL_LEADER, CUT_LEADER])])
            .results,
    );
}

#[test]
fn raft_kv_with_write_skew_is_invalid() {
    assert_invalid("raft-kv-write-skew", &[SIMULATED, "phases.warmup=0s", "phases.load=3s", &faults(&[KILL_LEADER])]);
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn raft_kv_delivers_every_element() {
    assert_valid(&run("raft-kv-queue", 1, &["phases.warmup=0s", "phases.load=4s", &faults(&[KILL_LEADER])]).results);
}

#[test]
fn raft_kv_that_loses_an_element_is_invalid() {
    let kill = "{ at = '1500ms', lasts = '800ms', kind = 'kill', target = 'leader' }";
    assert_invalid("raft-kv-lost-element", &[SIMULATED, "phases.warmup=0s", "phases.load=4s", &faults(&[kill])]);
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn raft_kv_whose_members_change_is_valid() {
    let admin = "admin.at=[{ at = '300ms', do = 'members n1 n2 n3 n4 n5' }, { at = '3500ms', do = 'transfer n4' }, \
        { at = '4s', do = 'members n1 n4 n5' }, { at = '5s', do = 'members n2 n3 n4 n5' }]";
    let set = ["phases.warmup=500ms", "phases.load=10s", &faults(&[KILL_LEADER]), admin];
    let results = run("raft-kv-members", 1, &set).results;
    assert_valid(&results);
    let notes = results["notes"].to_string();
    for action in ["members n1 n2 n3 n4 n5", "transfer n4", "members n1 n4 n5", "members n2 n3 n4 n5"] {
        assert!(notes.contains(&format!("{action}: ok")), "{action}: {notes}");
    }
}

/// Real processes share the clocks and disks of this machine, which are not to be broken: that
/// takes a world of virtual time.
#[test]
#[ignore = "wall clock: cargo xtask test"]
fn raft_kv_on_bad_machines_is_valid() {
    let bench = Bench::new();
    bench.assize(&["run", "raft-kv-machines", "--seed", "1", "--quiet"]).expect(0);
    let faults = read_lines(&bench.path("runs/latest/faults.jsonl"));
    let kinds: Vec<&str> = faults.iter().filter_map(|fault| fault["kind"].as_str()).collect();
    assert_eq!(kinds, ["clock", "clock", "slow-disk", "full-disk", "wipe"]);
    assert!(faults.iter().all(|fault| fault["proven"] == true), "{faults:#?}");
    bench
        .assize(&["run", "raft-kv-machines", "--strict", "--set", "testbed=loopback"])
        .refuses(69, &["needs control of the nodes' clocks"]);
}

#[test]
#[ignore = "one at a time: cargo xtask test"]
fn paxos_register_is_valid() {
    let kill = "{ at = '1s', lasts = '1s', kind = 'kill', target = 'random' }";
    let cut = "{ at = '4s', lasts = '1s', kind = 'partition', shape = 'isolate', target = 'minority' }";
    assert_valid(&run("paxos-register", 1, &["phases.warmup=500ms", "phases.load=9s", &faults(&[kill, cut])]).results);
}

#[test]
#[ignore = "one at a time: cargo xtask test"]
fn pbft_kv_tolerates_a_byzantine_node_where_raft_kv_does_not() {
    let schedule = faults(&["{ at = '1s', lasts = '3s', kind = 'lie', target = 'leader' }"]);
    // Signatures are dear for a machine that tests other things as well.
    let cheaper = ["system.signatures=fingerprints", "load.rate=100/s"];
    let set = ["phases.warmup=500ms", "phases.load=5s", &schedule, cheaper[0], cheaper[1]];
    let results = run("pbft-kv", 1, &set).results;
    assert_valid(&results);
    assert_eq!(results.pointer("/faults/0/proven"), Some(&Value::Bool(true)), "{}", results["faults"]);
    let answers = "{ at = '500ms', lasts = '2s', kind = 'lie', how = ['answer'], target = 'leader' }";
    let believing = run("raft-kv", 1, &[SIMULATED, "phases.warmup=0s", "phases.load=3s", &faults(&[answers])]);
    assert_eq!(believing.results["verdict"], "invalid", "{}", believing.results["reasons"]);
}

#[test]
fn every_store_of_ours_can_be_chosen() {
    for store in ["system.kind=raft-kv", "system.kind=paxos-register", "system.kind=pbft-kv"] {
        assert_valid(&run("choice", 1, &[store, SIMULATED]).results);
    }
}

#[test]
#[ignore = "one at a time: cargo xtask test"]
fn commit_kv_is_valid() {
    let kill = "{ at = '500ms', lasts = '800ms', kind = 'kill', target = 'random' }";
    let cut = "{ at = '2500ms', lasts = '800ms', kind = 'partition', shape = 'isolate', target = 'random' }";
    assert_valid(&run("commit-kv", 1, &["phases.warmup=0s", "phases.load=5s", &faults(&[kill, cut])]).results);
}

#[test]
fn commit_kv_that_takes_silence_for_death_is_invalid() {
    assert_invalid("commit-kv-3pc", &[SIMULATED, "phases.warmup=0s"]);
}

#[test]
fn commit_kv_waits_only_for_a_single_coordinator() {
    let longest = |coordinators: &str| {
        let ran = run("commit-kv-blocking", 1, &[SIMULATED, "phases.warmup=0s", coordinators]);
        assert_valid(&ran.results);
        let metrics = read_json(&ran.folder.join("metrics.json"));
        let gauges = metrics["gauges"].as_object().expect("gauges of nodes").values();
        gauges.filter_map(|gauges| gauges["longest_blocked_ms"].as_u64()).max().expect("a gauge")
    };
    let one = longest("system.coordinators=1");
    let three = longest("system.coordinators=3");
    assert!((2_500..4_000).contains(&one) && three < 1_000, "dead for three seconds: {one} and {three} ms");
}

#[test]
#[ignore = "one at a time: cargo xtask test"]
fn locks_keep_late_writes_out() {
    assert_valid(&run("locks", 1, &["phases.warmup=0s", "phases.load=7s", &faults(&[KILL_LEADER])]).results);
}

#[test]
fn locks_without_fencing_are_invalid() {
    assert_invalid("locks-unfenced", &[SIMULATED, "phases.warmup=0s", "phases.load=10s", &faults(&[KILL_LEADER])]);
}

#[test]
#[ignore = "one at a time: cargo xtask test"]
fn ring_kv_is_valid() {
    let kill = "{ at = '500ms', lasts = '1s', kind = 'kill', target = 'random' }";
    let cut = "{ at = '3s', lasts = '1s', kind = 'partition', shape = 'isolate', target = 'random' }";
    assert_valid(&run("ring-kv", 1, &["phases.warmup=500ms", "phases.load=6s", &faults(&[kill, cut])]).results);
}

#[test]
fn ring_kv_whose_quorums_do_not_meet_is_invalid() {
    assert_invalid("ring-kv-stale", &[SIMULATED, "phases.warmup=0s", "phases.load=12s"]);
    // How stale its reads are has no bound, so that is told and not judged.
    let measured = [SIMULATED, "phases.warmup=0s", "phases.load=12s", "objectives.model=bounded-staleness"];
    let results = run("ring-kv-stale", 1, &measured).results;
    assert!(results["reasons"].to_string().contains(" stale and missed up to "), "{}", results["reasons"]);
}

#[test]
#[ignore = "one at a time: cargo xtask test"]
fn mapreduce_outlasts_a_worker_and_its_master() {
    let worker = "{ at = '300ms', lasts = '600ms', kind = 'kill', target = 'follower' }";
    let master = "{ at = '1500ms', lasts = '300ms', kind = 'kill', target = 'leader' }";
    for testbed in ["testbed=loopback", SIMULATED] {
        let ran = run("mapreduce", 1, &[testbed, "phases.load=3s", &faults(&[worker, master])]);
        assert_valid(&ran.results);
        let tasks = ran.results["tasks"].as_array().expect("tasks");
        assert!(tasks.iter().any(|task| task["task"] == "reduce 2" && task["outcome"] == "done"), "{tasks:?}");
        let page = std::fs::read_to_string(ran.folder.join("report.html")).expect("a report");
        assert!(page.contains("<span>n2 map</span>"), "{testbed}");
    }
}

#[test]
#[ignore = "one at a time: cargo xtask test"]
fn gossip_is_valid() {
    let kill = "{ at = '500ms', lasts = '800ms', kind = 'kill', target = 'random' }";
    let cut = "{ at = '2s', lasts = '1500ms', kind = 'partition', shape = 'isolate', target = 'minority' }";
    assert_valid(&run("gossip", 1, &["phases.warmup=0s", "phases.load=5s", &faults(&[kill, cut])]).results);
}

#[test]
fn gossip_without_anti_entropy_is_invalid() {
    assert_invalid("gossip-rumours-only", &[SIMULATED, "phases.warmup=0s"]);
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn etcd_stays_valid_while_its_members_change() {
    testkit::require!(virtual time);
    testkit::require!(&["etcd", "curl"]);
    let set = ["testbed=virtual", "load.rate=10/s", "client.processes=5"];
    let output = Bench::new().assize(&with_settings(&["run", "etcd-members", "--seed=1"], &set)).expect(0);
    assert_eq!(output.out.matches("admin operation members").count(), 3, "{}", output.out);
}

#[test]
#[ignore = "one at a time: cargo xtask test"]
fn a_soak_shows_what_each_node_takes() {
    let ran = run("soak", 1, &["phases.warmup=0s", "phases.load=3s"]);
    assert_valid(&ran.results);
    let seen = read_lines(&ran.folder.join("footprints.jsonl"));
    for node in ["n1", "n2", "n3"] {
        let seen: Vec<&Value> = seen.iter().filter(|seen| seen["node"] == node).collect();
        assert!((2..=7).contains(&seen.len()), "{node} is looked at about once a second: {seen:?}");
        let least = |figure: &str, least: u64| seen.iter().all(|seen| seen[figure].as_u64() >= Some(least));
        assert!(least("memory", 1 << 20) && least("files", 4) && least("threads", 1) && least("disk", 1), "{seen:?}");
    }
    assert!(ran.results["trends"].as_array().is_some_and(|trends| trends.iter().all(|it| it["course"] == "too-short")));
    let growth = ran.results["objectives"].as_array().expect("objectives").iter();
    let growth: Vec<&Value> = growth.filter(|objective| objective["name"] == "growth of memory").collect();
    assert_eq!(growth[0]["standing"], "unknown", "three seconds say nothing");
}

/// In virtual time, where a node computes as fast as it is asked: what remains of a real one shows
/// `cargo xtask accept`.
#[test]
fn a_stress_test_says_what_remains() {
    let steps = "load.steps=['200/s', '400/s', '800/s', '200/s']";
    let results = run("stress", 1, &[SIMULATED, "phases.warmup=500ms", "phases.load=12s", steps]).results;
    assert_valid(&results);
    assert_eq!((&results["stress"]["asked"], &results["stress"]["overload"]), (&800.0.into(), &Value::Null));
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn a_spike_is_distinguished_from_even_load() {
    let results = run("spike", 1, &[SIMULATED, "phases.warmup=500ms", "phases.load=14s", "load.peak=2k/s"]).results;
    assert_valid(&results);
    assert_eq!(results["stress"]["asked"], 2000.0);
}

#[test]
#[ignore = "one at a time: cargo xtask test"]
fn raft_kv_can_be_measured() {
    measured("bench/raft-kv");
}

#[test]
#[ignore = "one at a time: cargo xtask test"]
fn etcd_is_valid() {
    testkit::require!(&["etcd"], root = true);
    let kill = "{ at = '500ms', lasts = '500ms', kind = 'kill', target = 'leader' }";
    let cut = "{ at = '4s', lasts = '1s', kind = 'partition', shape = 'isolate', target = 'leader' }";
    let results = run("etcd", 1, &["phases.warmup=500ms", "phases.load=9s", &faults(&[kill, cut])]).results;
    assert_valid(&results);
    assert_eq!(results["testbed"], "namespaces");
    assert!(results["elections"].as_u64() >= Some(1), "{}", results["elections"]);
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn etcd_on_loopback_leaves_network_faults_out() {
    testkit::require!(&["etcd"]);
    let kill = faults(&["{ at = '500ms', lasts = '500ms', kind = 'kill', target = 'follower' }"]);
    let set = ["testbed=loopback", "phases.warmup=500ms", "phases.load=5s", "phases.settle=1s", &kill];
    assert_valid(&run("etcd", 1, &set).results);
    let cut = faults(&[CUT_LEADER]);
    Bench::new()
        .assize(&with_settings(&["run", "etcd", "--strict"], &["testbed=loopback", &cut]))
        .refuses(69, &["fault #1 partition leader cannot be injected here"]);
}

/// This version of etcd has a bug that a pause may reveal: an `invalid` here is a find, and must be
/// argued.
#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn etcd_survives_a_pause_or_is_caught() {
    testkit::require!(&["etcd"]);
    let pause = faults(&["{ at = '500ms', lasts = '1500ms', kind = 'pause', target = 'leader' }"]);
    let results = run("etcd-pause", 1, &["phases.warmup=500ms", "phases.load=6s", &pause]).results;
    match results["verdict"].as_str() {
        Some("invalid") => assert_witness(&results),
        _ => assert_valid(&results),
    }
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn etcd_with_serializable_reads_is_invalid() {
    testkit::require!(&["etcd"], root = true);
    let cut = "{ at = '500ms', lasts = '2s', kind = 'partition', shape = 'isolate', target = 'follower' }";
    assert_invalid("etcd-serializable", &["phases.warmup=500ms", "phases.load=6s", &faults(&[cut])]);
}

#[test]
#[ignore = "needs etcd: cargo xtask test"]
fn etcd_in_three_regions_needs_a_round_trip_to_a_majority() {
    testkit::require!(&["etcd"]);
    let results = run("etcd-regions", 1, &["testbed=virtual", "phases.until=6s"]).results;
    assert_valid(&results);
    assert!(results["latency_us"]["p50"].as_f64() >= Some(80e3), "{}", results["latency_us"]);
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn etcd_can_be_measured() {
    testkit::require!(&["etcd"]);
    measured("bench/etcd");
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn etcd_can_be_measured_over_grpc() {
    testkit::require!(&["etcd"]);
    measured("bench/etcd-grpc");
}

const SIMULATED: &str = "testbed=simulated";
const KILL_LEADER: &str = "{ at = '500ms', lasts = '800ms', kind = 'kill', target = 'leader' }";
const CUT_LEADER: &str = "{ at = '3500ms', lasts = '2s', kind = 'partition', shape = 'isolate', target = 'leader' }";

fn faults(entries: &[&str]) -> String {
    format!("faults.at=[{}]", entries.join(", "))
}

/// A run that came to an end, in a folder that lives as long.
struct PlanRun {
    bench: Bench,
    ended: CommandOutput,
    folder: PathBuf,
    results: Value,
}

#[track_caller]
fn run(plan: &str, seed: u64, set: &[&str]) -> PlanRun {
    let is_wall_clock = !set.contains(&SIMULATED) && !set.contains(&"testbed=virtual");
    let _exclusive = is_wall_clock.then(exclusive);
    let bench = Bench::new();
    let ended = bench.assize(&with_settings(&["run", plan, "--seed", &seed.to_string(), "--quiet"], set));
    assert!([0, 1, 2].contains(&ended.code), "exit code {}: {}{}", ended.code, ended.out, ended.err);
    let folder = bench.path("runs/latest").canonicalize().expect("the run folder");
    let results = read_json(&folder.join("results.json"));
    assert_eq!(results["exit_code"], ended.code);
    PlanRun { bench, ended, folder, results }
}

/// Nothing is wrong with the system. Figures may miss their objectives: whoever runs the tests may
/// do other things beside.
#[track_caller]
fn assert_valid(results: &Value) {
    assert_eq!(results["verdict"], "valid", "{}", results["reasons"]);
    let checks = results["checks"].as_array().expect("checks");
    assert!(checks.iter().all(|check| check["verdict"] == "valid"), "{checks:#?}");
    let objectives = results["objectives"].as_array().expect("objectives");
    for objective in objectives.iter().filter(|objective| objective["name"] == "lost writes") {
        assert_eq!(objective["standing"], "met", "{objective}");
    }
    let faults = results["faults"].as_array().expect("faults");
    assert!(faults.iter().all(|fault| fault["proven"] == true), "{faults:#?}");
}

#[track_caller]
fn assert_witness(results: &Value) {
    let anomaly = &results["anomalies"][0];
    assert!(anomaly["title"].as_str().is_some_and(|title| !title.is_empty()), "{anomaly}");
    assert!(anomaly["story"].as_array().is_some_and(|story| story.len() >= 2), "{anomaly}");
    assert!(anomaly["svg"].as_str().is_some_and(|svg| svg.starts_with("<svg")), "{anomaly}");
}

/// Must be `invalid`, with a witness, and `assize check` must say the same. A race may miss once:
/// three seeds are tried.
#[track_caller]
fn assert_invalid(plan: &str, set: &[&str]) {
    let tries = (1..=3).map(|seed| run(plan, seed, set));
    let mut told = Vec::new();
    for ran in tries {
        if ran.results["verdict"] == "invalid" {
            assert_eq!(ran.ended.code, 1);
            assert_witness(&ran.results);
            let folder = ran.folder.display().to_string();
            let again = &ran.bench.assize(&["check", "--json", &folder]).expect(1).json()[0];
            assert_eq!(again["verdict"], "invalid");
            assert_eq!(again["witness"]["anomaly"], ran.results["anomalies"][0]["title"]);
            return;
        }
        told.push(ran.ended.out);
    }
    panic!("never invalid: {told:?}");
}

/// A benchmark plan: closed loop, no faults, everything answered.
#[track_caller]
fn measured(plan: &str) {
    let results = run(plan, 1, &["phases.warmup=500ms", "phases.load=2s"]).results;
    assert_valid(&results);
    assert!(results["operations"]["ok"].as_u64() > Some(200), "{}", results["operations"]);
    assert!(results["rate"]["achieved"].as_f64() > Some(100.0), "{}", results["rate"]);
    assert!(results["latency_us"]["p50"].as_f64() > Some(1.0), "{}", results["latency_us"]);
}
