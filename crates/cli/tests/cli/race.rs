//! Tests that virtual time finds the race between the threads of the server in `examples/race`.

use crate::bench::Bench;

#[test]
#[ignore = "slow: cargo xtask test"]
fn a_race_shows_only_where_the_order_of_threads_is_drawn() {
    testkit::require!(virtual time);
    testkit::require!(&["python3"]);
    let in_turn = ["virtual.threads=in-turn"];
    // Which seeds show it depends on the machine's Python.
    let mut runs = (1..=20).map(|seed| (seed, run("racy", seed, &[])));
    let (seed, found) = runs.find(|(_, (code, _))| *code == 1).expect("some seed shows the race");
    assert_eq!(run("racy", seed, &[]), found, "the same seed has the same end");
    assert_eq!(run("racy", seed, &in_turn).0, 0, "threads that take turns hide it");
    assert_eq!(run("locked", seed, &[]).0, 0, "a lock repairs it");
}

/// Runs a plan of the example, and returns its exit code and digest.
fn run(plan: &str, seed: u64, settings: &[&str]) -> (i32, String) {
    let bench = Bench::new();
    (bench.run_example(&format!("race/{plan}"), seed, settings).0, bench.digest())
}
