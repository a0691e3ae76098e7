//! Generates small register histories, exhaustively or at random, for comparison with brute force.

use base::{Rng, Time};
use history::{Completion, ErrorKind, Function, NIL, Operation, Outcome, Request};

/// When an operation is invoked and when it completes.
type Span = (u64, u64);

/// Which small histories to make.
#[derive(Clone, Copy, Debug)]
pub struct Small {
    /// Operations in each.
    pub operations: usize,
    /// With compare-and-set.
    pub cas: bool,
    /// With failures: of writes, and of compare-and-sets that found another value.
    pub failures: bool,
    /// With unknown outcomes.
    pub pending: bool,
}

/// Calls `visit` with every history of one key in which the i-th operation to be invoked writes
/// only the value i + 1, if any: every order of invocations and completions (none at the same
/// instant), every function, outcome and value read.
pub fn every_history(small: Small, visit: &mut dyn FnMut(&[Operation])) {
    let candidates: Vec<Vec<Operation>> = (0..small.operations).map(|i| choices(small, i)).collect();
    let mut spans = vec![(0, 0); small.operations];
    arrange(small.operations, 0, 0, &mut Vec::new(), &mut spans, &mut |spans| {
        let mut history: Vec<Operation> = candidates.iter().map(|choices| choices[0]).collect();
        fill(&candidates, spans, 0, &mut history, visit);
    });
}

fn fill(
    candidates: &[Vec<Operation>],
    spans: &[Span],
    at: usize,
    history: &mut Vec<Operation>,
    visit: &mut dyn FnMut(&[Operation]),
) {
    let Some(choices) = candidates.get(at) else { return visit(history) };
    for choice in choices {
        history[at] = with_span(*choice, spans[at]);
        fill(candidates, spans, at + 1, history, visit);
    }
}

/// Visits every interleaving of `count` intervals that begin in order.
fn arrange(
    count: usize,
    begun: usize,
    now: u64,
    open: &mut Vec<usize>,
    spans: &mut Vec<Span>,
    visit: &mut dyn FnMut(&[Span]),
) {
    if begun == count && open.is_empty() {
        return visit(spans);
    }
    if begun < count {
        spans[begun].0 = now + 1;
        open.push(begun);
        arrange(count, begun + 1, now + 1, open, spans, visit);
        open.retain(|i| *i != begun);
    }
    for i in open.clone() {
        spans[i].1 = now + 1;
        open.retain(|j| *j != i);
        arrange(count, begun, now + 1, open, spans, visit);
        open.push(i);
    }
}

fn choices(small: Small, i: usize) -> Vec<Operation> {
    let own_value = i as u64 + 1;
    let others: Vec<u64> =
        std::iter::once(NIL).chain((1..=small.operations as u64).filter(|v| *v != own_value)).collect();
    let mut choices = Vec::new();
    let mut add = |request, completion| choices.push(operation(i as u32, request, completion));
    let outcomes = |failure| {
        let mut outcomes = vec![Completion::ok(NIL)];
        if small.pending {
            outcomes.push(Completion::info(ErrorKind::Timeout));
        }
        if small.failures {
            outcomes.push(Completion::fail(failure));
        }
        outcomes
    };
    others.iter().for_each(|value| add(Request::read(0), Completion::ok(*value)));
    outcomes(ErrorKind::Other).into_iter().for_each(|outcome| add(Request::write(0, own_value), outcome));
    if small.cas {
        for expected in &others {
            outcomes(ErrorKind::Precondition).into_iter().for_each(|o| add(Request::cas(0, *expected, own_value), o));
        }
    }
    choices
}

fn operation(process: u32, request: Request, completion: Completion) -> Operation {
    Operation::new(process, request, (Time::MAX, Time::MAX), completion)
}

fn with_span(mut op: Operation, (sent, done): (u64, u64)) -> Operation {
    op.due = Time(sent);
    op.sent = Time(sent);
    op.done = if op.completion.outcome == Outcome::Info { Time::MAX } else { Time(done) };
    op
}

/// The parameters of [`random_history`].
#[derive(Clone, Copy, Debug)]
pub struct Mix {
    /// Operations, at most.
    pub operations: u64,
    /// Keys.
    pub keys: u64,
    /// Written values are unique; otherwise they are drawn from a few.
    pub unique: bool,
    /// Share of compare-and-sets.
    pub cas: f64,
    /// Share of unknown outcomes.
    pub pending: f64,
    /// Share of results that are falsified after the execution.
    pub lies: f64,
}

/// A random history: a sequential execution with an interval around each operation. It is
/// linearizable unless a result is falsified. The range of times is small, so that events coincide.
pub fn random_history(rng: &mut Rng, mix: Mix) -> Vec<Operation> {
    let count = rng.within(2..=mix.operations);
    let mut registers = vec![NIL; mix.keys as usize];
    let mut history = Vec::new();
    for i in 0..count {
        let key = rng.below(mix.keys) as u32;
        let value = if mix.unique { i + 1 } else { rng.below(3) + 1 };
        let op = execute(rng, mix, i as u32, key, value, &mut registers[key as usize]);
        let at = i * 3 + 4;
        let span = (at.saturating_sub(rng.within(0..=8)), at + rng.within(0..=8));
        history.push(with_span(op, span));
    }
    for op in &mut history {
        if rng.chance(mix.lies) {
            falsify(rng, op, count);
        }
    }
    history.sort_by_key(|op| op.sent);
    history
}

fn execute(rng: &mut Rng, mix: Mix, process: u32, key: u32, value: u64, register: &mut u64) -> Operation {
    let old = *register;
    if rng.chance(mix.cas) {
        // Often expect a recently written value.
        let max_age = if rng.chance(0.5) { value.min(6) } else { value };
        let expected = if rng.chance(0.6) { old } else { value - rng.within(1..=max_age) };
        let expected = if expected == 0 { NIL } else { expected };
        let request = Request::cas(key, expected, value);
        let info = rng.chance(mix.pending);
        let takes_effect = expected == old && (!info || rng.chance(0.5));
        if takes_effect {
            *register = value;
        }
        let completion = match (info, takes_effect) {
            (true, _) => Completion::info(ErrorKind::Timeout),
            (false, true) => Completion::ok(NIL),
            (false, false) => Completion::fail(ErrorKind::Precondition),
        };
        return operation(process, request, completion);
    }
    if rng.chance(0.5) {
        return operation(process, Request::read(key), Completion::ok(old));
    }
    let request = Request::write(key, value);
    if rng.chance(mix.pending) {
        if rng.chance(0.5) {
            *register = value;
        }
        return operation(process, request, Completion::info(ErrorKind::Timeout));
    }
    if rng.chance(0.05) {
        return operation(process, request, Completion::fail(ErrorKind::Other));
    }
    *register = value;
    operation(process, request, Completion::ok(NIL))
}

fn falsify(rng: &mut Rng, op: &mut Operation, count: u64) {
    let false_value = rng.below(count + 1);
    let false_value = if false_value == 0 { NIL } else { false_value };
    match op.request.function {
        Function::Read => op.completion.result = false_value,
        Function::Cas if false_value != op.request.argument => op.request.expected = false_value,
        _ if op.done != Time::MAX => {
            let delay = rng.within(0..=6);
            op.sent = Time(op.sent.0 + delay);
            op.done = Time(op.done.0 + delay);
        }
        _ => {}
    }
}
