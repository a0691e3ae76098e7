//! Tests power cuts and failing disks in virtual time, with two stores of `examples/`: one omits
//! `fsync`, the other does not.

use serde_json::Value;

use crate::bench::Bench;

/// Runs a plan of `examples/store` with faults of this kind, and returns the results.
fn run(plan: &str, fault: &str) -> Value {
    let kinds = [0, 1].map(|index| format!("faults.at.{index}.kind={fault}"));
    let (code, results) = Bench::new().run_example(&format!("store/{plan}"), 1, &[&kinds[0], &kinds[1]]);
    assert_ne!(code, 2, "{}", results["reasons"]);
    results
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn a_store_without_fsync_survives_kills_and_loses_writes_when_power_is_cut() {
    testkit::require!(virtual time);
    testkit::require!(&["python3"]);
    let killed = run("log-wrong", "kill");
    assert_eq!(killed["verdict"], "valid", "{}", killed["reasons"]);
    let cut = run("log-wrong", "power-cut");
    assert_eq!(cut["verdict"], "invalid");
    assert!(cut["faults"][0]["evidence"].to_string().contains("undone that no sync had covered"), "{}", cut["faults"]);
    let synced = run("log", "power-cut");
    assert_eq!(synced["verdict"], "valid", "{}", synced["reasons"]);
    assert_eq!(synced["faults"][0]["proven"], true, "{}", synced["faults"]);
    let failing = run("log", "failing-disk");
    assert_eq!(failing["verdict"], "valid", "{}", failing["reasons"]);
    assert!(failing["faults"][0]["evidence"].to_string().contains("failed with an I/O error"), "{}", failing["faults"]);
}
