//! Helpers that the comparisons with brute force share.

use check::{Model, Object, Verdict, explain};
use history::object::ObjectAction;
use history::{NIL, Operation};

pub const QUEUE: &[ObjectAction] = &[ObjectAction::Enqueue, ObjectAction::Dequeue];
pub const STACK: &[ObjectAction] = &[ObjectAction::Push, ObjectAction::Pop];
pub const SET: &[ObjectAction] = &[ObjectAction::Add, ObjectAction::Remove, ObjectAction::Contains];
pub const ADD_AND_READ: &[ObjectAction] = &[ObjectAction::Add, ObjectAction::Read];
pub const LOCK: &[ObjectAction] = &[ObjectAction::Acquire, ObjectAction::Release];

/// How many random histories a comparison takes: `usual`, or `ASSIZE_HISTORIES`.
pub fn rounds_or(usual: u64) -> u64 {
    std::env::var("ASSIZE_HISTORIES").ok().and_then(|text| text.parse().ok()).unwrap_or(usual)
}

/// Turns the writes of even values into deletes, and their reads into reads of nothing.
pub fn with_deletes(mut operations: Vec<Operation>) -> Vec<Operation> {
    let replace = |value: u64| if value.is_multiple_of(2) { NIL } else { value };
    for operation in &mut operations {
        operation.request.argument = replace(operation.request.argument);
        operation.completion.result = replace(operation.completion.result);
    }
    operations
}

pub fn rounds() -> u64 {
    rounds_or(USUAL_ROUNDS)
}

pub const USUAL_ROUNDS: u64 = 20_000;
const MAX_CPU_SECONDS: f64 = 120.0;

/// The rounds for one of the `parts` of a comparison. Together they take [`rounds_or`] histories, or
/// two minutes. That is CPU time, so a busy machine takes the same sample.
pub fn sample(usual: u64, parts: usize) -> impl Iterator<Item = u64> {
    let deadline = testkit::cpu_seconds() + MAX_CPU_SECONDS / parts as f64;
    let rounds = rounds_or(usual).div_ceil(parts as u64);
    // Reading the clock costs more than some comparisons.
    (0..rounds).take_while(move |round| round % 256 != 0 || testkit::cpu_seconds() < deadline)
}

pub fn find_model(name: &str) -> &'static Model {
    Model::find(name).expect("the model is in the registry")
}

pub fn find_object(name: &str) -> &'static Object {
    Object::find(name).expect("the object is in the registry")
}

/// Whether a verdict is `valid`; `None` if it is `unknown`.
pub fn decided(verdict: &Verdict) -> Option<bool> {
    (!matches!(verdict, Verdict::Unknown { .. })).then(|| *verdict == Verdict::Valid)
}

/// One line per operation.
pub fn show(operations: &[Operation]) -> String {
    let line = |op: &Operation| {
        let sent = op.sent.0;
        let done = op.done.0 as i64;
        format!("{} [{sent}, {done}] key {}: {}\n", op.process, op.request.key, explain::describe(op))
    };
    operations.iter().map(line).collect()
}
