//! Tests HTTP scenarios with the correct and the faulty shop and bank of `examples/`.

use serde_json::Value;

use crate::bench::Bench;

/// In virtual time, which takes a moment and is the same every time.
fn run(plan: &str) -> (i32, Value) {
    Bench::new().run_example(plan, 1, &["testbed=virtual"])
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn stock_and_money_are_checked_from_the_same_steps() {
    testkit::require!(virtual time);
    testkit::require!(&["python3"]);
    for (plan, title) in [("shop", "oversold"), ("bank", "money ")] {
        let (code, results) = run(&format!("{plan}/right"));
        assert_eq!((code, &results["verdict"]), (0, &"valid".into()), "{plan}: {}", results["reasons"]);
        let steps = results["steps"].as_array().expect("steps");
        assert!(steps.iter().all(|step| step["operations"]["ok"].as_u64() > Some(10)), "{}", results["steps"]);
        let scenario = &results["scenarios"][0];
        assert!(scenario["completed"].as_u64() > Some(20) && scenario["duration_us"]["p50"].as_f64() > Some(1e3));
        let (code, results) = run(&format!("{plan}/wrong"));
        let found = results["anomalies"][0]["title"].as_str().unwrap_or_default();
        assert!(code == 1 && found.starts_with(title), "{plan}: {found}, {}", results["reasons"]);
    }
}
