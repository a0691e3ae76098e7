//! Checks that a completion matches its invocation.
//!
//! A transaction must complete with the same number of micro-operations, each with the same
//! function and key, and each write with the same value. An update must not complete with a
//! different value. A mismatch means that the test mixed up two operations, so no verdict would be
//! meaningful.

use super::{Event, Functions, Value};

/// Functions whose completion repeats the argument. `append` and `increment` may return the state.
const UPDATES: [&str; 9] = ["write", "cas", "put", "add", "remove", "broadcast", "enqueue", "push", "transfer"];

/// The values that a client may record instead of repeating the argument.
const ACKNOWLEDGEMENTS: [&str; 5] = ["", "ok", "true", "done", "success"];

/// The meaning of a micro-operation's second part and value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum MicroOpShape {
    /// The value is the argument: `[:append key value]`.
    Write,
    /// The value is a result: `[:r key value]`.
    Read,
    /// `[:send log value]` is answered by `[:send log [offset value]]`.
    Send,
    /// `[:poll]` is answered by `[:poll {log [[offset value] ...]}]`.
    Poll,
}

fn micro(name: &str) -> Option<MicroOpShape> {
    match name {
        "append" | "w" | "write" | "cas" | "inc" | "add" => Some(MicroOpShape::Write),
        "r" | "read" => Some(MicroOpShape::Read),
        "send" => Some(MicroOpShape::Send),
        "poll" => Some(MicroOpShape::Poll),
        _ => None,
    }
}

/// Validates completions, and caches the micro-operation functions seen so far.
#[derive(Debug, Default)]
pub(super) struct ReplyValidator(Functions<MicroOpShape>);

impl ReplyValidator {
    /// The mismatch in an `ok` completion, if any.
    #[inline]
    pub(super) fn mistake(&mut self, invocation: Event<'_>, completion: Event<'_>) -> Option<String> {
        let (key, other_key) = (invocation.key(), completion.key());
        if !key.is_nil() && !other_key.is_nil() && !key.same(other_key) {
            return Some(format!(
                "expected the key `{}` that was invoked, not `{}`",
                key.spelled(),
                other_key.spelled()
            ));
        }
        let (asked, answer) = (invocation.value(), completion.value());
        if asked.is_nil() || asked.is_identical(answer) {
            return None;
        }
        self.transaction_mistake(asked, answer).or_else(|| update_mistake(invocation, answer))
    }

    fn transaction_mistake(&mut self, asked: Value<'_>, answer: Value<'_>) -> Option<String> {
        if !asked.is_sequence() {
            return None;
        }
        let mut answers = answer.items();
        for (done, micro) in asked.items().enumerate() {
            let mut parts = micro.items();
            let name = parts.next().filter(|_| micro.is_sequence())?;
            let kind = name.symbol().and_then(|symbol| self.0.of(symbol, || self::micro(name.word()?)))?;
            let Some(answered) = answers.next().filter(|_| answer.is_sequence()) else {
                return Some(counted(asked, if answer.is_sequence() { done } else { 0 }));
            };
            let mut got = answered.items();
            let (key, value) = (parts.next(), parts.next());
            let fits = answered.is_sequence()
                && got.next().is_some_and(|it| it.same(name))
                && (kind == MicroOpShape::Poll || same(got.next(), key))
                && match kind {
                    MicroOpShape::Write => same(got.next(), value),
                    MicroOpShape::Send => got
                        .next()
                        .is_some_and(|got| same(Some(got), value) || same(got.tuple().map(|[_, sent]| sent), value)),
                    MicroOpShape::Read | MicroOpShape::Poll => true,
                };
            if !fits {
                return Some(format!("expected the answer to `{}`, not `{}`", micro.spelled(), answered.spelled()));
            }
        }
        answers.next().map(|_| counted(asked, answer.items().count()))
    }
}

fn update_mistake(invocation: Event<'_>, answer: Value<'_>) -> Option<String> {
    let (function, asked) = (invocation.function(), invocation.value());
    // A run records whatever the system returned, such as the new total of a counter.
    let is_of_a_run = || ["node", "phase"].iter().all(|field| invocation.extra().get(field).is_some());
    let was_present = ["add", "remove"].contains(&function) && answer.word() == Some("false");
    (UPDATES.contains(&function) && !was_present && contradicts(asked, answer) && !is_of_a_run()).then(|| {
        format!("the {function} was invoked with `{}` but completed with `{}`", asked.spelled(), answer.spelled())
    })
}

/// Whether the completion's value is neither the argument, nor a part of it, nor the argument with
/// more beside it, nor a bare acknowledgement.
fn contradicts(asked: Value<'_>, answer: Value<'_>) -> bool {
    let is_acknowledgement = |word: &str| ACKNOWLEDGEMENTS.iter().any(|known| known.eq_ignore_ascii_case(word));
    // Where booleans are written, `true` is a value.
    let acknowledges = answer.word().is_some_and(is_acknowledgement) && asked.word() != Some("false");
    if asked.is_nil() || answer.is_nil() || asked.same(answer) || acknowledges {
        return false;
    }
    if asked.is_map() && answer.is_map() {
        let differs = |(key, value): (Value<'_>, Value<'_>)| {
            answer.pairs().any(|(other_key, other)| key.same(other_key) && contradicts(value, other))
        };
        return asked.pairs().any(differs);
    }
    if asked.is_sequence() && answer.is_sequence() && asked.items().count() == answer.items().count() {
        return asked.items().zip(answer.items()).any(|(asked, answer)| contradicts(asked, answer));
    }
    !asked.items().any(|part| part.same(answer)) && !answer.items().any(|part| part.same(asked))
}

fn same(a: Option<Value<'_>>, b: Option<Value<'_>>) -> bool {
    match (a, b) {
        (Some(a), Some(b)) => a.same(b),
        (a, b) => a.or(b).is_none_or(Value::is_nil),
    }
}

fn counted(asked: Value<'_>, answered: usize) -> String {
    let asked = asked.items().count();
    let operations = if asked == 1 { "operation" } else { "operations" };
    format!("expected the answers to {asked} {operations}, not to {answered}")
}
