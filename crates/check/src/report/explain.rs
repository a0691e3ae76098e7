//! Explains a counterexample on one register in plain sentences.

use std::collections::BTreeMap;

use base::Time;
use history::verdicts::AnomalyType;
use history::{Function, History, NIL, Operation, Outcome};

use crate::report::words::Words;

/// Explains why the operations (of one key, in order of invocation) contradict each other.
pub fn explain_anomaly(kind: AnomalyType, operations: &[Operation]) -> Vec<String> {
    explain_anomaly_in(&History::default(), kind, operations)
}

/// Like [`explain_anomaly`], but with the names that `history` gives to values and processes.
pub fn explain_anomaly_in(history: &History, kind: AnomalyType, operations: &[Operation]) -> Vec<String> {
    let words = Words::of(history);
    match kind {
        AnomalyType::PhantomRead => phantom(words, operations),
        AnomalyType::AbortedRead => aborted(words, operations),
        AnomalyType::ReadFromTheFuture => future(words, operations),
        AnomalyType::LostUpdate => lost_update(words, operations),
        AnomalyType::StaleRead | AnomalyType::SplitBrain => two_values(words, operations),
        AnomalyType::FalseRefusal => false_refusal(words, operations),
        _ => None,
    }
    .unwrap_or_else(|| no_order(words, operations))
}

/// Formats a value for people.
pub fn show_value(value: u64) -> String {
    Words::of(&History::default()).value(value)
}

/// What an operation did: `read 4`, `wrote 5`, `replaced 4 by 5`, `found something else than 4`.
pub fn describe(operation: &Operation) -> String {
    Words::of(&History::default()).describe(operation)
}

fn value_read(operation: &Operation) -> Option<u64> {
    match (operation.request.function, operation.completion.outcome) {
        (Function::Read, Outcome::Ok) => Some(operation.completion.result),
        (Function::Cas, Outcome::Ok | Outcome::Info) => Some(operation.request.expected),
        _ => None,
    }
}

fn value_written(operation: &Operation) -> Option<u64> {
    let mutation = operation.request.function.is_mutation() && operation.completion.outcome != Outcome::Fail;
    mutation.then_some(operation.request.argument)
}

fn phantom(words: Words<'_>, operations: &[Operation]) -> Option<Vec<String>> {
    let reader = operations.iter().find(|op| value_read(op).is_some())?;
    let value = words.value(value_read(reader)?);
    Some(vec![format!("{}, but nobody ever wrote {value}.", words.describe_with_times(reader))])
}

fn aborted(words: Words<'_>, operations: &[Operation]) -> Option<Vec<String>> {
    let reader = operations.iter().find(|op| value_read(op).is_some())?;
    let value = value_read(reader)?;
    let failed = operations.iter().find(|op| {
        op.completion.outcome == Outcome::Fail && op.request.argument == value && op.request.function.is_mutation()
    })?;
    Some(vec![
        format!("{}, so that value {} must never be seen.", words.describe_with_times(failed), words.value(value)),
        format!("But {}.", words.describe_with_times(reader)),
    ])
}

fn future(words: Words<'_>, operations: &[Operation]) -> Option<Vec<String>> {
    let reader = operations.iter().find(|op| value_read(op).is_some())?;
    let value = value_read(reader)?;
    let writer = operations.iter().find(|op| value_written(op) == Some(value))?;
    let value = words.value(value);
    let process = words.process(writer);
    let later = if words.has_times() { format!("later, at {}", words.instant(writer.sent)) } else { "later".into() };
    Some(vec![
        format!("{}.", words.describe_with_times(reader)),
        format!("But the only write of {value} was invoked by {process} {later}."),
    ])
}

fn false_refusal(words: Words<'_>, operations: &[Operation]) -> Option<Vec<String>> {
    let refused = operations.iter().find(|op| op.completion.outcome == Outcome::Fail)?;
    let value = refused.request.expected;
    let on_value = |op: &&Operation| {
        op.completion.outcome == Outcome::Ok && (value_read(op) == Some(value) || value_written(op) == Some(value))
    };
    let before = operations.iter().filter(on_value).min_by_key(|op| op.done).filter(|op| op.done < refused.sent);
    let after = operations.iter().filter(on_value).max_by_key(|op| op.sent).filter(|op| op.sent > refused.done);
    let opening = before.map_or(format!("At first the key held {}.", words.initial()), |before| {
        format!("{}.", words.describe_with_times(before))
    });
    let value = words.value(value);
    let continuity = match after.map(|after| words.describe_with_times(after)) {
        Some(after) => format!("Later {after}. Nothing is written twice, so {value} was there all the time."),
        None => format!("Nobody wrote anything that can have replaced {value} by then."),
    };
    Some(vec![opening, continuity, format!("But {}.", words.describe_with_times(refused))])
}

fn lost_update(words: Words<'_>, operations: &[Operation]) -> Option<Vec<String>> {
    let mut by_expected: BTreeMap<u64, Vec<&Operation>> = BTreeMap::new();
    for op in operations.iter().filter(|op| op.request.function == Function::Cas && value_written(op).is_some()) {
        by_expected.entry(op.request.expected).or_default().push(op);
    }
    let (value, pair) = by_expected.into_iter().find(|(_, ops)| ops.len() >= 2)?;
    let uniqueness = if value == NIL { words.only_at_first() } else { format!("{value} was written only once") };
    Some(vec![
        format!("{}.", words.describe_with_times(pair[0])),
        format!("{}.", words.describe_with_times(pair[1])),
        format!("Both replaced {}, but {uniqueness}: one of the two updates was lost.", words.value(value)),
    ])
}

/// Two values, or two chains of compare-and-sets, each of which must precede the other.
pub(crate) struct Clash<'a> {
    /// The first value of each chain.
    values: (u64, u64),
    /// Why the first value came before the second.
    forth: Pair<'a>,
    /// Why the second came before the first. Ends with the later invocation, which is the anomaly.
    back: Pair<'a>,
}

/// An operation that completed before another was invoked. `None` stands for the initial value,
/// which precedes every operation.
type Pair<'a> = (Option<&'a Operation>, &'a Operation);

impl<'a> Clash<'a> {
    /// The clash in a witness, if it is of that kind.
    pub(crate) fn of(operations: &'a [Operation]) -> Option<Clash<'a>> {
        Clash::between(operations, |value| value).or_else(|| {
            let clash = Clash::between(operations, |value| first_of_chain(operations, value))?;
            (clash.values.0 != NIL && clash.values.1 != NIL).then_some(clash)
        })
    }

    /// The clash between two chains; `head_of` maps a value to the head of its chain.
    fn between(operations: &'a [Operation], head_of: impl Fn(u64) -> u64) -> Option<Clash<'a>> {
        let seen = operations.iter().flat_map(|op| [value_read(op), value_written(op)]).flatten();
        let mut values: Vec<u64> = seen.map(&head_of).collect();
        values.sort_unstable();
        values.dedup();
        let pairs = values.iter().flat_map(|&a| values.iter().filter(move |&&b| b != a).map(move |&b| (a, b)));
        let clash = |(a, b)| {
            let forth = precedence(operations, &head_of, a, b)?;
            let back = precedence(operations, &head_of, b, a)?;
            (forth.1.sent <= back.1.sent).then_some(Clash { values: (a, b), forth, back })
        };
        pairs.into_iter().find_map(clash)
    }

    /// The two precedences between operations, the anomalous one last.
    pub(crate) fn arrows(&self) -> impl Iterator<Item = (&'a Operation, &'a Operation)> {
        [self.forth, self.back].into_iter().filter_map(|(early, late)| Some((early?, late)))
    }
}

fn two_values(words: Words<'_>, operations: &[Operation]) -> Option<Vec<String>> {
    Clash::of(operations).map(|clash| contradiction(words, operations, &clash))
}

/// An operation of value `a` that had ended before one of value `b` was invoked. The initial value
/// precedes all others.
fn precedence(operations: &[Operation], head_of: impl Fn(u64) -> u64, a: u64, b: u64) -> Option<Pair<'_>> {
    let ops_on =
        |value: u64| operations.iter().filter(|op| sole_value(op).map(&head_of) == Some(value)).collect::<Vec<_>>();
    let late = ops_on(b).into_iter().max_by_key(|op| op.sent)?;
    if a == NIL {
        return Some((None, late));
    }
    let early = ops_on(a).into_iter().min_by_key(|op| op.done)?;
    (early.done < late.sent).then_some((Some(early), late))
}

/// Follows compare-and-sets backwards from `value` to the head of its chain.
fn first_of_chain(operations: &[Operation], mut value: u64) -> u64 {
    for _ in operations {
        let replaced = |op: &&Operation| op.request.function == Function::Cas && value_written(op) == Some(value);
        value = operations.iter().find(replaced).map_or(value, |op| op.request.expected);
    }
    value
}

/// The value whose cluster an operation belongs to: what it read, or what it wrote.
fn sole_value(operation: &Operation) -> Option<u64> {
    value_written(operation).or_else(|| value_read(operation))
}

fn contradiction(words: Words<'_>, operations: &[Operation], Clash { forth, back, .. }: &Clash<'_>) -> Vec<String> {
    let value = |op: &Operation| words.value(sole_value(op).unwrap_or(NIL));
    let conclusion = |late: &Operation, early: &Operation| match value(late) {
        nothing if nothing == words.value(NIL) => {
            format!("so the key held {nothing} after it had held {}", value(early))
        }
        late => format!("so {late} came after {}", value(early)),
    };
    let first = match forth.0 {
        None => format!("At first the key held {}; then {}.", words.initial(), words.describe_with_times(forth.1)),
        Some(early) => format!(
            "{}. After that {}: {}.",
            words.describe_with_times(early),
            words.describe_with_times(forth.1),
            conclusion(forth.1, early)
        ),
    };
    let second = match back.0 {
        None => format!("But {}, when the key had held {} before.", words.describe_with_times(back.1), value(back.1)),
        Some(early) => format!("But {}: {}.", describe_precedence(words, early, back.1), conclusion(back.1, early)),
    };
    let mut story = vec![first, second];
    let (Some(one), Some(other)) = (forth.0, back.0) else {
        story.push(words.why_only_at_first());
        return story;
    };
    if sole_value(one) == sole_value(back.1) && sole_value(other) == sole_value(forth.1) {
        let one = value(one);
        let other = value(other);
        story.push(format!("Each value was written once, so {one} cannot come both before and after {other}."));
        return story;
    }
    let replaced = |op: &&Operation| {
        op.request.function == Function::Cas
            && operations.iter().any(|other| sole_value(other) == Some(op.request.expected))
    };
    let replaced = operations.iter().filter(replaced);
    story.extend(replaced.map(|op| {
        let before = words.value(op.request.expected);
        let after = words.value(op.request.argument);
        format!("But {}: nothing can have come between {before} and {after}.", words.describe_with_times(op))
    }));
    story
}

/// `at 0.017000 s p2 queried n1 and read 4 (returned at 0.018000 s), 10.0 ms after p0's write of 5
/// had returned`; parts that the history lacks are left out.
fn describe_precedence(words: Words<'_>, early: &Operation, late: &Operation) -> String {
    let process = words.process(late);
    let invocation = describe_invocation(words, late);
    let completed = describe_completed(words, early);
    if !words.has_times() {
        return format!("after {completed}, {process} {invocation}");
    }
    let gap = base::units::show_duration(late.sent.since(early.done));
    let returned = match late.done {
        Time::MAX => "never answered".into(),
        done => format!("returned at {}", words.instant(done)),
    };
    format!("at {} {process} {invocation} ({returned}), {gap} after {completed}", words.instant(late.sent))
}

/// `queried n1 and read 4`, `wrote 5 on n1`: an invocation and its result.
fn describe_invocation(words: Words<'_>, operation: &Operation) -> String {
    let describe = words.describe(operation);
    match (operation.request.function, words.node(operation)) {
        (Function::Read, Some(node)) => format!("queried {node} and {describe}"),
        (Function::Read, None) => format!("sent a query and {describe}"),
        (_, Some(node)) => format!("{describe} on {node}"),
        (_, None) => describe,
    }
}

/// `p0's write of 5 had returned`, `p1 had read 5`.
fn describe_completed(words: Words<'_>, operation: &Operation) -> String {
    let process = words.process(operation);
    match operation.request.function {
        Function::Write => format!("{process}'s write of {} had returned", words.value(operation.request.argument)),
        _ => format!("{process} had {}", words.describe(operation)),
    }
}

fn no_order(words: Words<'_>, operations: &[Operation]) -> Vec<String> {
    let mut story: Vec<String> = operations.iter().map(|op| format!("{}.", words.describe_with_times(op))).collect();
    story.push("No order of these operations that respects their times explains what they returned.".to_string());
    story
}
