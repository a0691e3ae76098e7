//! Tests the product `kafka`, on the jars that `cargo xtask test --install` fetches. CI has one short run.

use crate::bench::{Bench, CommandOutput, root, with_settings};

fn home() -> String {
    root().join("target/tools/kafka").display().to_string()
}

macro_rules! require_kafka {
    () => {
        testkit::require!(virtual time);
        testkit::require!(&["javac", &format!("{}/libs", home())]);
    };
}

fn assize(bench: &Bench, arguments: &[&str], set: &[&str]) -> CommandOutput {
    let mut command = bench.command(&with_settings(arguments, set));
    CommandOutput::of(command.env("KAFKA_HOME", home()).output().unwrap())
}

fn run(bench: &Bench, plan: &str, set: &[&str]) -> CommandOutput {
    assize(bench, &["run", plan, "--seed", "1", "--set", "testbed=virtual"], set)
}

#[test]
fn a_missing_or_old_kafka_is_named_with_the_way_to_get_one() {
    let bench = Bench::new();
    let run =
        || CommandOutput::of(bench.command(&["run", "kafka"]).env("KAFKA_HOME", bench.path("old")).output().unwrap());
    run().refuses(69, &["Kafka 4 is missing", "kafka.apache.org"]);
    std::fs::create_dir_all(bench.path("old/libs")).unwrap();
    bench.write("old/libs/kafka_2.13-3.9.0.jar", "");
    run().refuses(69, &["has 3.9.0"]);
}

#[test]
#[ignore = "needs Kafka: cargo xtask test"]
fn transactions_and_groups_outlast_the_kill_of_a_leader() {
    require_kafka!();
    let bench = Bench::new();
    let fault = "faults.at=[{ at = '1s', lasts = '5s', kind = 'kill', target = 'leader', failover = true }]";
    let set = [fault, "phases.load=8s", "workload.record_size=100B"];
    run(&bench, "kafka", &set).expect(0).says(&["from send to poll", "kB/s", "write cycles"]);
    assert!(bench.results()["log_traffic"]["records_per_s"].as_f64() > Some(1.0));
    let calls = std::fs::read_to_string(bench.path("runs/latest/calls.jsonl")).unwrap();
    assert!(calls.contains("EndTxn") && calls.contains("JoinGroup"));
}

#[test]
#[ignore = "takes minutes: cargo xtask accept kafka"]
fn a_pasted_setting_works_or_is_refused_by_name() {
    require_kafka!();
    let bench = Bench::new();
    let with =
        |option: &str| run(&bench, "kafka", &["faults.at=[]", "phases.load=3s", &format!("client.options.{option}")]);
    with("request_timeout_ms=30000").expect(0);
    with("enable_auto_commit=true").refuses(69, &["cannot have `enable.auto.commit=true`"]);
    with("compression_type=zip").refuses(69, &["compression.type"]);
}

#[test]
#[ignore = "takes minutes: cargo xtask accept kafka"]
fn each_variant_fails_and_its_control_passes() {
    require_kafka!();
    let bench = Bench::new();
    for (plan, finding, control) in [
        ("kafka-acks-1", "acknowledged records are lost", "client.options.acks=all"),
        ("kafka-last-replica", "lost power", "system.vars.eligible_leaders=1"),
        ("kafka-late-end-txn", "torn", "system.vars.transaction_version=2"),
    ] {
        run(&bench, plan, &[]).expect(1).says(&[finding]);
        run(&bench, plan, &[control]).expect(0);
    }
}

#[test]
#[ignore = "takes minutes: cargo xtask accept kafka"]
fn searches_find_the_last_replica_and_the_late_commit_without_a_hint() {
    require_kafka!();
    let bench = Bench::new();
    let search = ["explore", "kafka", "--seed", "1001", "--jobs", "1", "--until-invalid", "--minimize-for", "0s"];
    assize(&bench, &search, &["system.vars.eligible_leaders=0"]).expect(1).says(&["lost power"]);
    assize(&bench, &search, &["system.vars.transaction_version=1"]).expect(1).says(&["EndTxn"]);
}

/// The outer run is the cluster that runs already. Its test command aims a second run at it.
#[test]
#[ignore = "takes minutes: cargo xtask accept kafka"]
fn a_running_cluster_is_left_as_it_was() {
    require_kafka!();
    let bench = Bench::exclusive();
    let script = format!(
        "{} run kafka-load --runs inner --set \"system={{ endpoints = ['$1'] }}\" --set load.rate=10/s \\\n\
         --set 'phases={{ warmup = \"3s\", load = \"3s\" }}'\nls \"$2/logs\" > folders",
        env!("CARGO_BIN_EXE_assize")
    );
    bench.write("inner.sh", &script);
    bench.write(
        "outer.toml",
        "extends = 'kafka-load'\ntestbed = 'loopback'\nload.rate = '2/s'\nphases = { warmup = '0s', load = '3s' }\n\
         tests.inner = { when = 'after', command = 'sh -e inner.sh {n1.addr} {n1.dir}' }",
    );
    assize(&bench, &["run", "outer.toml"], &[]).expect(0);
    let folders = std::fs::read_to_string(bench.path("folders")).unwrap();
    let of_inner = Vec::from_iter(folders.lines().filter(|name| name.starts_with("assize-")));
    assert!(!of_inner.is_empty() && of_inner.iter().all(|name| name.ends_with("-delete")), "{folders}");
}
