//! Tests the built-in products. A few quick ones run here; `cargo xtask accept products` runs all.

use run::registry::products::PRODUCTS;

use crate::bench::{Bench, root, with_settings};
use crate::redirects::answering_nodes;

/// Virtual time needs no privileges, and does not depend on how busy the machine is.
fn run(bench: &Bench, plan: &str, set: &[&str]) -> crate::bench::CommandOutput {
    bench.assize(&with_settings(&["run", plan, "--seed", "1", "--set", "testbed=virtual"], set))
}

#[test]
fn every_file_of_a_product_is_built_in_and_every_plan_parses() {
    let names = |folder: &str| {
        let entries = std::fs::read_dir(root().join("plans/products").join(folder)).expect("a folder").flatten();
        let names = entries.filter_map(|entry| entry.file_name().into_string().ok());
        names.filter(|name| name != "__pycache__" && name != "README.md").collect::<std::collections::BTreeSet<_>>()
    };
    assert_eq!(names(""), PRODUCTS.iter().map(|product| product.name.to_string()).collect());
    for product in PRODUCTS {
        assert_eq!(names(product.name), product.files.iter().map(|file| file.name.to_string()).collect());
        if product.name == "s3" {
            // It has no endpoint. MinIO's plans extend it.
            continue;
        }
        assert!(product.plans().any(|(_, plan)| plan.about().ends_with("`invalid`.")), "{} has no twin", product.name);
        for (name, file) in product.plans() {
            assert!(file.about().ends_with("`valid`.") || file.about().ends_with("`invalid`."), "{name}");
            let (source, text) = run::registry::plans::find_text(&name).expect("built in");
            let read = |name, text| run::read_plan(&run::PlanSource { name, text, ..Default::default() });
            let plan = read(&source, text).unwrap_or_else(|error| panic!("{error}"));
            assert_eq!((&plan.name, &plan.warnings), (&name, &Vec::new()));
            let stored = read("plan.toml", &plan.effective).unwrap_or_else(|error| panic!("{error}"));
            assert_eq!(stored.effective, plan.effective);
        }
    }
}

#[test]
#[ignore = "long: cargo xtask accept long-tests"]
fn redis_sentinel_loses_writes_only_without_wait() {
    testkit::require!(&["redis-server"]);
    let bench = Bench::new();
    run(&bench, "redis-sentinel", &["load.rate=20/s"]).expect(0);
    run(&bench, "redis-sentinel-async", &["load.rate=20/s"]).expect(1).says(&["lost"]);
}

#[test]
#[ignore = "needs redis-server: cargo xtask test"]
fn a_fault_that_the_sentinels_sit_out_proves_no_failover() {
    testkit::require!(&["redis-server"]);
    let set = ["load.rate=20/s", "phases.until=8s", "system.vars.down_after=60000"];
    let missing = ["no node took over from n1 after fault #1"];
    run(&Bench::new(), "redis-sentinel", &set).expect(2).says(&missing);
}

#[test]
#[ignore = "needs redis-server: cargo xtask test"]
fn replicas_of_a_redis_cluster_answer_reads_and_masters_get_the_credit_for_writes() {
    testkit::require!(&["redis-server", "redis-cli"]);
    let bench = Bench::new();
    let load = ["workload={ kind = 'register', keys = 30 }", "client.target=any", "client.processes=2"];
    let ended = run(&bench, "redis-cluster", &[&load[..], &["faults.at=[]", "phases.load=3s"]].concat());
    assert!(ended.code <= 1, "{}{}", ended.out, ended.err);
    assert_eq!(answering_nodes(&bench, "write"), ["n1", "n2", "n3"]);
    assert_eq!(answering_nodes(&bench, "read"), ["n1", "n2", "n3", "n4", "n5", "n6"]);
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn postgres_loses_writes_only_without_synchronous_commit() {
    testkit::require!(&["pg_createcluster"]);
    let bench = Bench::new();
    let set = ["load={ rate = '100/s' }", "phases.load=5s", "faults.at.0.at=1s"];
    run(&bench, "postgres", &set).expect(0);
    run(&bench, "postgres-async-commit", &set).expect(1).says(&["lost"]);
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn a_copy_of_zookeeper_has_stale_reads_only_without_sync() {
    testkit::require!(&[
        "java",
        "/usr/share/java/zookeeper.jar",
        "/usr/share/java/slf4j-simple.jar",
        "/usr/lib/python3/dist-packages/kazoo"
    ]);
    let bench = Bench::new();
    bench.assize(&["new", "system", "mine", "--from", "zookeeper"]).expect(0).says(&["assize try mine/plan.toml"]);
    bench.assize(&["new", "system", "mine", "--from", "zookeeper"]).refuses(64, &["`mine` exists already"]);
    let delay = "faults.at=[{ at = '0s', lasts = '2s', kind = 'delay', delay = '100ms', target = 'follower' }]";
    let set = [delay, "phases={ warmup = '1s', load = '5s', settle = '1s' }", "client.processes=3"];
    run(&bench, "mine/plan.toml", &set).expect(0).says(&["VALID · mine"]);
    run(&bench, "mine/stale-reads.toml", &set).expect(1).says(&["stale read"]);
}

#[test]
fn what_is_missing_is_named_with_the_command_that_installs_it() {
    testkit::require!(virtual time);
    testkit::require!(&["python3"]);
    let set = [
        "system.requires=[{ program = 'no-such-server', conda = 'a-server' }]",
        "client.requires=[{ module = 'no_such_sdk', pip = 'an-sdk' }]",
    ];
    let parts =
        ["`no-such-server` is missing", "-c conda-forge a-server", "`no_such_sdk` is missing", "pip install an-sdk"];
    run(&Bench::new(), "zookeeper", &set).refuses(69, &parts);
}
