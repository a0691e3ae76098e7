//! Checks that a completion matches its invocation.
//!
//! A transaction must complete with the same number of micro-operations, each with the same
//! function and key, and each write with the same value. An update must not complete with a
//! different value. A mismatch means that the test mixed up two operations, so no verdict would be
//! meaningful.

use super::{Event, FunctionCache, Value};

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

fn micro_op_shape(name: &str) -> Option<MicroOpShape> {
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
pub(super) struct ReplyValidator(FunctionCache<MicroOpShape>);

impl ReplyValidator {
    /// The mismatch in an `ok` completion, if any.
    #[inline]
    pub(super) fn mismatch(&mut self, invocation: Event<'_>, completion: Event<'_>) -> Option<String> {
        let key = invocation.key();
        let other_key = completion.key();
        if !key.is_nil() && !other_key.is_nil() && !key.same(other_key) {
            return Some(format!("expected the key `{}` that was invoked, not `{}`", key.quoted(), other_key.quoted()));
        }
        let argument = invocation.value();
        let result = completion.value();
        if argument.is_nil() || argument.is_identical(result) {
            return None;
        }
        self.transaction_mismatch(argument, result).or_else(|| update_mismatch(invocation, result))
    }

    fn transaction_mismatch(&mut self, argument: Value<'_>, result: Value<'_>) -> Option<String> {
        if !argument.is_sequence() {
            return None;
        }
        let mut results = result.items();
        for (index, micro) in argument.items().enumerate() {
            let mut parts = micro.items();
            let name = parts.next().filter(|_| micro.is_sequence())?;
            let kind = name.symbol().and_then(|symbol| self.0.get_or_find(symbol, || micro_op_shape(name.word()?)))?;
            let Some(reply) = results.next().filter(|_| result.is_sequence()) else {
                return Some(count_mismatch(argument, if result.is_sequence() { index } else { 0 }));
            };
            let mut actual = reply.items();
            let key = parts.next();
            let value = parts.next();
            let is_match = reply.is_sequence()
                && actual.next().is_some_and(|it| it.same(name))
                && (kind == MicroOpShape::Poll || same(actual.next(), key))
                && match kind {
                    MicroOpShape::Write => same(actual.next(), value),
                    MicroOpShape::Send => actual
                        .next()
                        .is_some_and(|part| same(Some(part), value) || same(part.tuple().map(|[_, sent]| sent), value)),
                    MicroOpShape::Read | MicroOpShape::Poll => true,
                };
            if !is_match {
                return Some(format!("expected the answer to `{}`, not `{}`", micro.quoted(), reply.quoted()));
            }
        }
        results.next().map(|_| count_mismatch(argument, result.items().count()))
    }
}

fn update_mismatch(invocation: Event<'_>, result: Value<'_>) -> Option<String> {
    let function = invocation.function();
    let argument = invocation.value();
    // A run records whatever the system returned, such as the new total of a counter.
    let is_from_assize = || ["node", "phase"].iter().all(|field| invocation.extra().get(field).is_some());
    let was_present = ["add", "remove"].contains(&function) && result.word() == Some("false");
    (UPDATES.contains(&function) && !was_present && contradicts(argument, result) && !is_from_assize()).then(|| {
        format!("the {function} was invoked with `{}` but completed with `{}`", argument.quoted(), result.quoted())
    })
}

/// Whether the completion's value contradicts the argument. The argument itself, a part of it, a
/// value that contains it, and a bare acknowledgement do not.
fn contradicts(argument: Value<'_>, result: Value<'_>) -> bool {
    let is_acknowledgement = |word: &str| ACKNOWLEDGEMENTS.iter().any(|known| known.eq_ignore_ascii_case(word));
    // After a write of `false`, `true` is a value and not an acknowledgement.
    let acknowledges = result.word().is_some_and(is_acknowledgement) && argument.word() != Some("false");
    if argument.is_nil() || result.is_nil() || argument.same(result) || acknowledges {
        return false;
    }
    if argument.is_map() && result.is_map() {
        let differs = |(key, value): (Value<'_>, Value<'_>)| {
            result.pairs().any(|(other_key, other)| key.same(other_key) && contradicts(value, other))
        };
        return argument.pairs().any(differs);
    }
    if argument.is_sequence() && result.is_sequence() && argument.items().count() == result.items().count() {
        return argument.items().zip(result.items()).any(|(argument, result)| contradicts(argument, result));
    }
    !argument.items().any(|part| part.same(result)) && !result.items().any(|part| part.same(argument))
}

fn same(a: Option<Value<'_>>, b: Option<Value<'_>>) -> bool {
    match (a, b) {
        (Some(a), Some(b)) => a.same(b),
        (a, b) => a.or(b).is_none_or(Value::is_nil),
    }
}

fn count_mismatch(argument: Value<'_>, answered: usize) -> String {
    let argument = argument.items().count();
    let operations = if argument == 1 { "operation" } else { "operations" };
    format!("expected the answers to {argument} {operations}, not to {answered}")
}
