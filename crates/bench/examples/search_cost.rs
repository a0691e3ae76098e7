//! Measures the exact linearizability search on histories with repeated values, and prints the time
//! and the verdict.

use bench::{LargeObject, ObjectKind, RepeatedValues, Usage};
use check::{LINEARIZABLE, Object, Options, check, check_object};

fn main() {
    let wanted: Vec<String> = std::env::args().skip(1).collect();
    let is_selected = |name: &str| wanted.is_empty() || wanted.iter().any(|part| name.contains(part.as_str()));
    for seed in 1..=3 {
        registers(seed, &is_selected);
        objects(seed, &is_selected);
    }
}

fn registers(seed: u64, is_selected: &dyn Fn(&str) -> bool) {
    let base = RepeatedValues { seed, ..RepeatedValues::REGISTER };
    let cases = [
        ("register 0-4", base),
        ("register 0-4, 5 % unknown", RepeatedValues { pending: 0.05, ..base }),
        ("cas register 0-4, 35 % failing", RepeatedValues { cas: 0.45, ..base }),
        ("cas register 0-4, nearly all cas", RepeatedValues { cas: 0.9, ..base }),
        ("cas register 0-99", RepeatedValues { cas: 0.4, values: 100, ..base }),
    ];
    for (name, hard) in cases.into_iter().filter(|(name, _)| is_selected(name)) {
        let history = hard.history();
        let (report, usage) = Usage::with_result(|| check(&history, &LINEARIZABLE, &Options::default()));
        println!("{name}, seed {seed}: {} in {:.2} s", report.verdict, usage.cpu);
        if is_selected("lies") {
            falsified_read(name, &history, seed);
        }
    }
}

/// Checks the history again, after falsifying the result of one read in its middle.
fn falsified_read(name: &str, history: &history::History, seed: u64) {
    let mut operations: Vec<_> = history.iter().collect();
    let is_read = |op: &history::Operation| {
        op.request.function == history::Function::Read && op.completion.outcome == history::Outcome::Ok
    };
    let at = operations.len() / 2;
    let values: Vec<u64> = operations.iter().filter(|op| is_read(op)).map(|op| op.completion.result).collect();
    let least = (0..5).min_by_key(|value| values.iter().filter(|seen| *seen == value).count()).unwrap_or(0);
    let offset = operations[at..].iter().position(|op| is_read(op) && op.completion.result != least).unwrap_or(0);
    operations[at + offset].completion.result = least;
    let history = history::History::from_operations(operations);
    let (report, usage) = Usage::with_result(|| check(&history, &LINEARIZABLE, &Options::default()));
    println!("{name} with a lie, seed {seed}: {} in {:.2} s", report.verdict, usage.cpu);
}

fn objects(seed: u64, is_selected: &dyn Fn(&str) -> bool) {
    let base = |kind| LargeObject { operations: 10_000, pending: 0.01, seed, ..LargeObject::million(kind) };
    let repeated = |kind| LargeObject { values: 5, ..base(kind) };
    let cases = [
        ("queue, unknown dequeues and empties", "fifo-queue", base(ObjectKind::Queue)),
        ("queue, values 0-4", "fifo-queue", repeated(ObjectKind::Queue)),
        ("stack", "stack", base(ObjectKind::Stack)),
        ("stack, values 0-4", "stack", repeated(ObjectKind::Stack)),
        ("priority queue", "priority-queue", base(ObjectKind::PriorityQueue)),
        ("priority queue, values 0-4", "priority-queue", repeated(ObjectKind::PriorityQueue)),
        ("set", "linearizable-set", base(ObjectKind::Set)),
        ("set, elements 0-4", "linearizable-set", repeated(ObjectKind::Set)),
        ("growing set", "linearizable-set", LargeObject { operations: 3_000, ..base(ObjectKind::GrowingSet) }),
        ("counter of ones", "linearizable-counter", base(ObjectKind::Counter)),
        ("counter", "linearizable-counter", base(ObjectKind::Amounts)),
        ("lock", "mutex", base(ObjectKind::Lock)),
        ("owned lock", "owned-mutex", base(ObjectKind::Lock)),
        ("semaphore", "semaphore", base(ObjectKind::Lock)),
    ];
    for (name, object, large) in cases.into_iter().filter(|(name, ..)| is_selected(name)) {
        let history = large.history();
        let object = Object::find(object).expect("the object is in the registry");
        let (report, usage) = Usage::with_result(|| check_object(&history, object, &Options::default()));
        println!("{name}, seed {seed}: {} in {:.2} s", report.verdict, usage.cpu);
    }
}
