//! Tests that the simulated queues agree with queueing theory.

use balance::{Queues, Rule, theory};

const LOAD: f64 = 0.8;

#[test]
fn simulated_queues_are_as_long_as_theory_says() {
    // The formula for two choices holds for very many servers.
    for (rule, servers) in [(Rule::Random, 10), (Rule::RoundRobin, 10), (Rule::TwoChoices, 100)] {
        let waited = Queues { requests: 500_000, ..Queues::equal(servers, LOAD) }.run(rule);
        for part in [0.5, 0.9, 0.99] {
            let found = 1000.0 * waited.percentile(part).as_secs_f64();
            let expected = theory::percentile(rule, servers, LOAD, part).unwrap();
            assert!((found / expected - 1.0).abs() < 0.08, "{}, {part}: {found:.2} and not {expected:.2}", rule.name());
        }
    }
}

#[test]
fn the_more_a_rule_knows_the_shorter_are_the_queues_and_none_beats_a_common_one() {
    let queues = Queues::equal(10, LOAD);
    let p99 = |rule| 1000.0 * queues.run(rule).percentile(0.99).as_secs_f64();
    let order = [Rule::LeastLoaded, Rule::TwoChoices, Rule::RoundRobin, Rule::Random, Rule::Dns].map(p99);
    assert!(order.is_sorted(), "{order:?}");
    assert!(order[0] > theory::common_queue(10, LOAD, 0.99));
}

#[test]
fn the_moving_average_spares_a_slow_server() {
    let mut queues = Queues::equal(5, 0.6);
    queues.work[0] *= 4;
    let share = |rule| {
        let shares = queues.run(rule).shares;
        shares[0] as f64 / shares.iter().sum::<usize>() as f64
    };
    assert!(share(Rule::Fastest) < 0.13, "{}", share(Rule::Fastest));
    assert!(share(Rule::RoundRobin) > 0.19);
}

#[test]
fn the_same_seed_gives_the_same_queues() {
    let queues = Queues { requests: 1000, ..Queues::equal(4, 0.9) };
    let one = queues.run(Rule::Fastest);
    let other = queues.run(Rule::Fastest);
    assert_eq!((one.times, one.course), (other.times, other.course));
}
