//! Compares the register checker with brute force: no false alarm, no miss, and a proof for every
//! verdict.

use base::{Rng, Seed};
use check::{AnomalyType, LINEARIZABLE, Options, Verdict, check};
use history::{ErrorKind, Function, History, NIL, Operation, Outcome};
use testkit::{Mix, Small, brute, every_history, random_history};

use crate::common::{show, with_deletes};

/// Compares one history; returns whether it is valid.
fn compare(operations: &[Operation], options: &Options) -> bool {
    let history = History::from_operations(operations.iter().copied());
    let report = check(&history, &LINEARIZABLE, options);
    let expected = brute::linearizable(operations);
    for (recheck, threads) in [(false, 1), (false, 2), (true, 1)] {
        let options = Options { certificate: false, recheck, threads, ..options.clone() };
        let other = check(&history, &LINEARIZABLE, &options);
        assert_eq!(other.verdict, report.verdict, "{}", show(operations));
    }
    match &report.verdict {
        Verdict::Valid => {
            assert!(expected, "missed:\n{}", show(operations));
            let order = report.order.expect("a valid verdict carries an order");
            assert_eq!(check::certificate::register::refute_order(&history, &order), None, "{}", show(operations));
        }
        Verdict::Invalid => {
            assert!(!expected, "false alarm {:?}:\n{}", report.anomalies[0].story, show(operations));
            for anomaly in &report.anomalies {
                assert!(!brute::linearizable(&anomaly.operations), "the witness is not a contradiction: {anomaly:#?}");
                assert!(!anomaly.story.is_empty());
            }
        }
        Verdict::Unknown { reason, .. } => panic!("undecided, {reason}:\n{}", show(operations)),
    }
    expected
}

fn options() -> Options {
    Options { certificate: true, ..Options::default() }
}

fn exhaust(small: Small) -> (u64, u64) {
    let mut valid = 0;
    let mut invalid = 0;
    every_history(small, &mut |operations| {
        *if compare(operations, &options()) { &mut valid } else { &mut invalid } += 1;
    });
    println!("{small:?}: {valid} valid, {invalid} invalid, all as brute force says");
    (valid, invalid)
}

#[test]
fn agrees_on_every_history_of_three_operations() {
    let (valid, invalid) = exhaust(Small { operations: 3, cas: true, failures: true, pending: true });
    assert!(valid > 10_000 && invalid > 10_000, "{valid} {invalid}");
}

#[test]
#[ignore = "half a minute: cargo xtask accept truth"]
fn agrees_on_every_history_of_four_reads_and_writes() {
    let (valid, invalid) = exhaust(Small { operations: 4, cas: false, failures: false, pending: true });
    assert!(valid > 10_000 && invalid > 10_000, "{valid} {invalid}");
}

#[test]
#[ignore = "tens of millions of histories: cargo xtask accept truth"]
fn accept_agrees_on_every_history_of_four_and_five_operations() {
    exhaust(Small { operations: 4, cas: true, failures: true, pending: true });
    exhaust(Small { operations: 5, cas: false, failures: false, pending: true });
}

/// Every kind of mix, `rounds` histories each.
fn fuzz(rounds: u64) {
    let base = Mix { operations: 8, keys: 1, unique: true, cas: 0.0, pending: 0.15, lies: 0.15 };
    let mixes = [
        base,
        Mix { keys: 2, ..base },
        Mix { cas: 0.4, ..base },
        Mix { cas: 0.8, lies: 0.05, ..base },
        Mix { cas: 0.4, pending: 0.5, lies: 0.1, ..base },
        Mix { unique: false, ..base },
        Mix { unique: false, cas: 0.4, pending: 0.3, ..base },
    ];
    for (i, mix) in mixes.into_iter().enumerate() {
        let mut rng = Rng::new(Seed(i as u64).derive("brute force"));
        let mut valid = 0u64;
        let mut invalid = 0u64;
        for _ in 0..rounds {
            let history = random_history(&mut rng, mix);
            *if compare(&history, &options()) { &mut valid } else { &mut invalid } += 1;
        }
        println!("{mix:?}: {valid} valid, {invalid} invalid, all as brute force says");
        assert!(valid.min(invalid) > rounds / 20, "{mix:?} is one-sided: {valid} {invalid}");
    }
}

#[test]
#[ignore = "slow: cargo xtask test"]
fn agrees_on_random_histories() {
    fuzz(if cfg!(debug_assertions) { 5_000 } else { 150_000 });
}

#[test]
#[ignore = "more than a million histories: cargo xtask accept truth"]
fn accept_agrees_on_a_million_random_histories() {
    fuzz(200_000);
}

#[test]
fn agrees_on_histories_with_deletes() {
    let mix = Mix { operations: 8, keys: 1, unique: true, cas: 0.0, pending: 0.15, lies: 0.15 };
    let mut rng = Rng::new(Seed(1).derive("deletes"));
    let mut invalid = 0;
    for _ in 0..3_000 {
        let operations = with_deletes(random_history(&mut rng, mix));
        invalid += u32::from(!compare(&operations, &options()));
    }
    assert!((100..2_900).contains(&invalid), "{invalid}");
}

/// Whether every value that is seen and not the initial one has a write in the history.
fn closed(operations: &[Operation]) -> bool {
    let made: Vec<u64> = operations.iter().map(|op| op.request.argument).collect();
    let seen = operations.iter().flat_map(|op| [op.completion.result, op.request.expected]);
    seen.filter(|value| *value != NIL).all(|value| made.contains(&value))
}

#[test]
fn a_witness_is_minimal_and_small() {
    let mix = Mix { operations: 8, keys: 1, unique: true, cas: 0.0, pending: 0.15, lies: 0.3 };
    let mut rng = Rng::new(Seed(3));
    let mut witnesses = 0;
    while witnesses < 2_000 {
        let operations = random_history(&mut rng, mix);
        let report = check(&History::from_operations(operations.iter().copied()), &LINEARIZABLE, &options());
        let Some(anomaly) = report.anomalies.first().filter(|anomaly| closed(&anomaly.operations)) else { continue };
        witnesses += 1;
        let witness = &anomaly.operations;
        // Two writes and at most four operations that decide, two of which may be the writes.
        assert!(witness.len() <= 6, "{witness:#?}");
        for left_out in 0..witness.len() {
            let mut rest = witness.clone();
            rest.remove(left_out);
            assert!(!closed(&rest) || brute::linearizable(&rest), "operation {left_out} is not needed: {witness:#?}");
        }
    }
}

#[test]
fn threads_and_scattered_keys_change_nothing() {
    let mix = Mix { operations: 12, keys: 5, unique: true, cas: 0.2, pending: 0.1, lies: 0.02 };
    let mut rng = Rng::new(Seed(9));
    for round in 0..500 {
        let mut operations = random_history(&mut rng, mix);
        let one = check(&History::from_operations(operations.clone()), &LINEARIZABLE, &options());
        let history = History::from_operations(operations.clone());
        let three = check(&history, &LINEARIZABLE, &Options { threads: 3, ..options() });
        assert_eq!(one, three, "round {round}");
        for op in &mut operations {
            op.request.key = 4_000_000_000 - op.request.key * 7;
            let scatter = |value: u64| if value == NIL { NIL } else { value << 40 };
            op.request.argument = scatter(op.request.argument);
            op.request.expected = scatter(op.request.expected);
            op.completion.result = scatter(op.completion.result);
        }
        let scattered = check(&History::from_operations(operations), &LINEARIZABLE, &options());
        assert_eq!(one.verdict, scattered.verdict, "round {round}");
        assert_eq!(one.broken, scattered.broken, "round {round}");
    }
}

/// In histories that are long enough to be looked at in two halves.
#[test]
#[ignore = "slow: cargo xtask test"]
fn two_threads_find_what_one_does() {
    let mix = Mix { operations: 60_000, keys: 3, unique: true, cas: 0.0, pending: 0.01, lies: 0.00003 };
    let mut rng = Rng::new(Seed(10));
    let verdict_of =
        |history: &History, threads| check(history, &LINEARIZABLE, &Options { threads, ..Options::default() }).verdict;
    let mut valid = 0;
    for round in 0..100 {
        let history = History::from_operations(random_history(&mut rng, mix));
        let one = verdict_of(&history, 1);
        assert_eq!(verdict_of(&history, 2), one, "round {round}");
        valid += u32::from(one == Verdict::Valid);
    }
    assert!((20..80).contains(&valid), "{valid}");
}

/// Makes a compare-and-set fail on a value that was read before and after, if there is one.
fn refuse_falsely(operations: &mut [Operation]) -> bool {
    let read = |op: &Operation| op.completion.outcome == Outcome::Ok && op.request.function == Function::Read;
    let around = |&i: &usize| {
        let refused = &operations[i];
        let near = &operations[i.saturating_sub(40)..operations.len().min(i + 40)];
        let seen = |op: &&Operation| read(op) && op.done < refused.sent;
        let again =
            |value: &u64| near.iter().any(|op| read(op) && op.completion.result == *value && op.sent > refused.done);
        let value = near.iter().filter(seen).map(|op| op.completion.result).find(again)?;
        (refused.completion.error == ErrorKind::Precondition).then_some((i, value))
    };
    let found = (operations.len() / 2..operations.len()).find_map(|i| around(&i));
    found.is_some_and(|(i, value)| {
        operations[i].request.expected = value;
        true
    })
}

/// Install times decide these; the search alone gives up on thousands of overlapping operations.
#[test]
fn long_histories_with_failed_compare_and_sets_are_decided() {
    let mix = Mix { operations: 30_000, keys: 1, unique: true, cas: 0.6, pending: 0.01, lies: 0.0 };
    let mut rng = Rng::new(Seed(11));
    let mut planted = 0;
    for round in 0..50 {
        let mut operations = random_history(&mut rng, mix);
        let options = Options { recheck: round % 2 == 0, certificate: round % 3 == 0, ..Options::default() };
        let verdict_of = |operations: &[Operation]| {
            check(&History::from_operations(operations.iter().copied()), &LINEARIZABLE, &options)
        };
        assert_eq!(verdict_of(&operations).verdict, Verdict::Valid, "round {round}");
        if !refuse_falsely(&mut operations) {
            continue;
        }
        planted += 1;
        let report = verdict_of(&operations);
        assert_eq!(report.verdict, Verdict::Invalid, "round {round}");
        assert_eq!(report.anomalies[0].kind, AnomalyType::FalseRefusal);
        assert!(report.anomalies[0].operations.len() <= 4, "{:#?}", report.anomalies[0]);
    }
    assert!(planted > 30, "{planted}");
}
