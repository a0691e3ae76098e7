//! Tests priority queues whose values are unique and whose dequeues may have unknown outcomes.

use std::collections::BTreeSet;

use base::{Rng, Seed};
use check::{Anomaly, Options, Report, Verdict, check_object};
use history::Outcome;
use history::object::{Call, NOTHING, ObjectAction, Objects};
use testkit::brute_objects as brute;

use crate::common::{decided, find_object, sample};
use crate::objects::show;
use crate::work::Work;

fn check(history: &Objects) -> Report {
    check_object(history, find_object("priority-queue"), &Options { recheck: true, ..Options::default() })
}

fn enqueue(value: i64, invoked: u64, completed: u64) -> Call {
    Call { argument: value, ..Call::new(0, ObjectAction::Enqueue, invoked, completed) }
}

fn dequeue(value: i64, invoked: u64, completed: u64) -> Call {
    Call { result: value, ..Call::new(0, ObjectAction::Dequeue, invoked, completed) }
}

fn unknown(call: Call) -> Call {
    Call { outcome: Outcome::Info, result: NOTHING, ..call }
}

fn history(mut calls: Vec<Call>) -> Objects {
    calls.sort_by_key(|call| call.invoked);
    let mut history = Objects::default();
    calls.into_iter().for_each(|call| history.push(call, &[]));
    history
}

/// The slow dequeue of 9 could use the first unknown dequeue to remove 8. But the dequeue of 2 needs
/// it to remove 1, so the slow one must wait for the second.
fn slow_dequeue(second_unknown_invoked: u64) -> Vec<Call> {
    vec![
        enqueue(8, 0, 1),
        enqueue(9, 0, 1),
        unknown(dequeue(NOTHING, 2, 3)),
        dequeue(9, 4, 20),
        enqueue(1, 5, 6),
        enqueue(2, 5, 6),
        dequeue(2, 7, 8),
        unknown(dequeue(NOTHING, second_unknown_invoked, 30)),
    ]
}

#[test]
fn a_slow_dequeue_leaves_an_unknown_one_to_a_more_urgent_dequeue() {
    assert_eq!(check(&history(slow_dequeue(20))).verdict, Verdict::Valid);
    assert_eq!(check(&history(slow_dequeue(21))).verdict, Verdict::Invalid);
}

/// Changes a few times and values of a history in which the dequeues compete for the unknown ones.
#[test]
fn competing_dequeues_agree_with_brute_force() {
    let mut rng = Rng::new(Seed(1).derive("competing dequeues"));
    let mut counts = [0; 2];
    for _ in sample(3_000, 1) {
        let mut calls = slow_dequeue(12);
        let (value, at) = (*rng.pick(&[0, 3, 7, 10]), rng.below(15));
        match rng.below(4) {
            0 => calls.extend([enqueue(value, at, at + 1), unknown(dequeue(NOTHING, rng.below(22), 30))]),
            1 => calls.extend([enqueue(value, at, at + 1), dequeue(value, at + rng.below(4), at + 4 + rng.below(9))]),
            2 => calls.push(dequeue(NOTHING, at, at + rng.below(12))),
            _ => calls.push(enqueue(value, at, at + 1)),
        }
        for call in &mut calls {
            if rng.chance(0.2) {
                call.invoked = (call.invoked + rng.below(9)).saturating_sub(4);
                call.completed = (call.completed + rng.below(9)).saturating_sub(4).max(call.invoked);
            }
        }
        let history = history(calls);
        let expected = brute::linearizable(&history, brute::priority_queue);
        assert_eq!(decided(&check(&history).verdict), Some(expected), "{}", show(&history));
        counts[usize::from(expected)] += 1;
    }
    assert!(counts.iter().all(|count| *count > 300), "{counts:?}");
}

/// The calls of a correct queue, in the order in which they took effect. All unknown ones took effect.
fn simulate(rng: &mut Rng, operations: u64, unknown_share: f64, overlap: u64) -> Vec<Call> {
    let mut queue = BTreeSet::new();
    let mut calls = Vec::new();
    for index in 0..operations {
        let now = (index + overlap) * 2;
        let invoked = now - rng.below(overlap);
        let completed = now + rng.below(overlap);
        let call = if rng.chance(0.55) {
            let value = (rng.below(1_000_000) * operations + index) as i64;
            queue.insert(value);
            enqueue(value, invoked, completed)
        } else {
            dequeue(queue.pop_first().unwrap_or(NOTHING), invoked, completed)
        };
        calls.push(if rng.chance(unknown_share) { unknown(call) } else { call });
    }
    calls
}

#[test]
fn scattered_values_agree_with_brute_force() {
    let mut rng = Rng::new(Seed(1).derive("scattered values"));
    let mut counts = [0; 2];
    for _ in sample(5_000, 1) {
        let mut calls = simulate(&mut rng, 10, 0.25, 5);
        let moved = &mut calls[rng.below(10) as usize];
        moved.invoked = rng.below(30);
        moved.completed = moved.invoked + rng.below(8);
        let history = history(calls);
        let expected = brute::linearizable(&history, brute::priority_queue);
        assert_eq!(decided(&check(&history).verdict), Some(expected), "{}", show(&history));
        counts[usize::from(expected)] += 1;
    }
    assert!(counts.iter().all(|count| *count > 300), "{counts:?}");
}

#[test]
fn unknown_outcomes_cost_little() {
    let mut rng = Rng::new(Seed(1).derive("unknown outcomes"));
    let certain = history(simulate(&mut rng, 10_000, 0.0, 8));
    let (_, usual) = Work::measure(|| check(&certain));
    let longer = history(simulate(&mut rng, 40_000, 0.0, 8));
    let (_, work) = Work::measure(|| check(&longer));
    assert!(!work.exceeds(usual), "four times the operations: {work} instead of {usual}");
    for (share, overlap) in [(0.01, 8), (0.1, 8), (0.5, 8), (0.01, 200), (0.2, 200)] {
        let mut calls = simulate(&mut rng, 10_000, share, overlap);
        let valid = history(calls.clone());
        let (report, work) = Work::measure(|| check(&valid));
        assert_eq!(report.verdict, Verdict::Valid, "{share} {overlap}");
        assert!(!work.exceeds(usual), "{share} {overlap}: {work} instead of {usual}");
        // More values are lost than all unknown dequeues can explain.
        let lost = calls.iter().filter(|call| call.outcome == Outcome::Info).count() as i64 + 1;
        calls.extend((1..=lost).map(|value| enqueue(-value, 19_000, 19_001)));
        let report = check(&history(calls));
        assert_eq!(report.verdict, Verdict::Invalid, "{share} {overlap}");
        let Anomaly { indices, story, .. } = &report.anomalies[0];
        assert!(indices.len() == 3 && story[3].contains("more values are missing"), "{share} {overlap}: {story:?}");
    }
}
