//! Tests `examples/redis`: a real Redis with Sentinels, in virtual time.

use crate::bench::Bench;

/// The same faults lose acknowledged writes only where a replica takes over.
#[test]
#[ignore = "needs redis-server: cargo xtask test"]
fn redis_loses_acknowledged_writes_when_a_replica_takes_over() {
    testkit::require!(&["redis-server", "python3"]);
    let (code, results) = Bench::new().run_example("redis/failover", 1, &[]);
    assert_eq!((code, &results["verdict"]), (1, &"invalid".into()), "{}", results["reasons"]);
    let objectives = results["objectives"].as_array().expect("objectives");
    let lost = objectives.iter().find(|objective| objective["name"] == "lost writes").expect("the plan has it");
    assert_eq!(lost["standing"], "missed", "{lost}");

    let (code, results) = Bench::new().run_example("redis/patient", 1, &[]);
    assert_eq!((code, &results["verdict"]), (0, &"valid".into()), "{}", results["reasons"]);
    assert!(results["operations"]["ok"].as_u64() > Some(200), "{}", results["operations"]);
}
