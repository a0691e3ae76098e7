//! Tests faults that the testbed cannot inject. They are known before the run starts, and are
//! either left out, so that the run cannot pass, or, with `--strict`, make the run fail to start.

use std::os::unix::fs::PermissionsExt;

use crate::bench::{Bench, CommandOutput};

/// One fault that only the simulated world has, and one that any process can suffer.
const PLAN: &str = r#"
name = "reach"
testbed = "auto"
seed = 1
system = { kind = "raft-kv", nodes = 3 }
workload.keys = 4
load.rate = "200/s"
phases = { warmup = "300ms", load = "3s", settle = "500ms" }

[[faults.at]]
at = "300ms"
lasts = "300ms"
kind = "clock"
target = "leader"

[[faults.at]]
at = "1s"
lasts = "300ms"
kind = "kill"
target = "random"
"#;

#[test]
#[ignore = "one at a time: cargo xtask test"]
fn an_unsupported_fault_is_left_out_and_reported_everywhere() {
    let bench = Bench::exclusive();
    bench.write("reach.toml", PLAN);
    let ended = bench.assize(&["run", "reach.toml"]).expect(2);
    let (before, after) = ended.out.split_once("all nodes serve").expect("it starts");
    assert!(before.contains("fault #1 clock leader cannot be injected here and is left out"), "{before}");
    assert!(before.contains("--set testbed=simulated"), "the way out: {before}");
    assert!(after.contains("UNKNOWN, WITHOUT 1 OF 2 FAULTS") && after.contains(r#"untested = ["clock"]"#), "{after}");

    let results = bench.results();
    assert_eq!((&results["verdict"], &results["exit_code"]), (&"unknown".into(), &2.into()));
    assert_eq!(results["untested"][0]["kind"], "left-out-fault");
    assert_eq!((&results["left_out"][0]["id"], &results["left_out"][0]["kind"]), (&1.into(), &"clock".into()));
    assert_eq!(results["faults"].as_array().map(Vec::len), Some(1));
    let text = |name: &str| std::fs::read_to_string(bench.path("runs/latest").join(name)).expect("the report");
    assert!(text("junit.xml").contains("name=\"#1 clock leader\" time=\"0.000\"><skipped message="));
    assert!(text("report.html").contains("<h1>Unknown, without 1 of 2 faults</h1>"));

    let many =
        bench.assize(&["run", "reach.toml", "--times", "1", "--quiet", "--set", r#"untested = ["clock"]"#]).expect(0);
    assert!(many.out.contains("valid seed 1, without 1 of 2 faults"), "{}", many.out);
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn strict_refuses_before_anything_is_started() {
    let bench = Bench::new();
    bench.write("reach.toml", PLAN);
    for more in [&["--quiet"][..], &["--until-invalid"]] {
        bench
            .assize(&[&["run", "reach.toml", "--strict"], more].concat())
            .refuses(69, &["fault #1 clock leader cannot be injected here"]);
        assert!(!bench.path("runs/latest/nodes").exists(), "no node was started");
    }
}

#[test]
#[ignore = "wall clock: cargo xtask test"]
fn an_old_etcd_is_refused_with_its_version() {
    let bench = Bench::new();
    // In a folder of its own: `assize run etcd` would take a file of that name for the plan.
    std::fs::create_dir(bench.path("old")).expect("a folder");
    bench.write("old/etcd", "#!/bin/sh\necho 'etcd Version: 3.3.25'\n");
    std::fs::set_permissions(bench.path("old/etcd"), PermissionsExt::from_mode(0o755)).expect("executable");
    let mut command = bench.command(&["run", "etcd", "--set", "testbed=loopback"]);
    let path = format!("{}:{}", bench.path("old").display(), std::env::var("PATH").unwrap_or_default());
    CommandOutput::of(command.env("PATH", path).output().expect("it runs"))
        .refuses(69, &["etcd 3.4 or newer", "version 3.3.25"]);
}
