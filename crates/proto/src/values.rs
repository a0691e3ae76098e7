//! Converts the value in a response to its form in the history. Servers write the same value in
//! many ways, and the checkers accept one.
//!
//! | object and function | what is expected | an empty response means |
//! | --- | --- | --- |
//! | `dequeue` | the value | the queue is empty |
//! | `drain`, `read` of a set | a list of values | there are none |
//! | `read` of a counter | a whole number | 0 |
//! | `read` of a bank | an object of balances, or a list of `[account, balance]` | |
//! | `acquire` | the fencing token, a whole number | |
//! | `generate` | the id, a number or a text | |
//! | `txn` | the steps that were sent, with what was read | |
//! | `send` | the offset | it is not known |
//! | `poll` | a list of `[offset, value]`; of several logs, an object of such lists | there are none |
//! | everything else | | it happened |

use history::{Datum, Function, Invocation};

mod fields;
mod log_steps;

pub use fields::OperationFields;

/// The result of an `ok` operation, from the value that was found in the response.
///
/// # Errors
/// If the value has the wrong form. The message says what was expected.
pub fn answer(fields: &OperationFields<'_>, one_log: bool, found: &Datum) -> Result<Datum, String> {
    let found = &normalize(found);
    let value = match (fields.invocation.object, fields.invocation.request.function) {
        (_, Function::Dequeue) => Some(found).filter(|found| is_scalar(found) || found.is_nil()).cloned(),
        (_, Function::Drain) | ("set", Function::Read) => list_of(found, is_scalar),
        ("counter", Function::Read) if found.is_nil() => Some(0i64.into()),
        ("counter", Function::Read) | (_, Function::Acquire) => found.integer().map(Datum::from),
        ("bank", Function::Read) => balances(found),
        (_, Function::Generate) => Some(found).filter(|found| is_scalar(found)).cloned(),
        (_, Function::Txn) => transaction(fields, found),
        (_, Function::Send) => sent(fields, found),
        (_, Function::Poll) => polled(fields, one_log, found),
        _ => Some(Datum::Nil),
    };
    value.ok_or_else(|| format!("expected {}, not {}", expected(fields, one_log), quoted(found)))
}

/// Like [`answer`], for a client program, whose responses already have the form of a history.
///
/// # Errors
/// If the value has the wrong form. The message says what was expected.
pub fn history_value(invocation: &Invocation, found: &Datum) -> Result<Datum, String> {
    let fields = OperationFields::new(invocation, "");
    let mismatch = |expected: &str| Err(format!("expected {expected}, not {}", quoted(found)));
    let step = |name: &str| match found.items() {
        [step] if step.items().first().and_then(Datum::text) == Some(name) => &step.items()[1..],
        _ => &[][..],
    };
    let is_write = |step: &Datum| step.items().first().and_then(Datum::text) != Some("r");
    match (invocation.object, invocation.request.function) {
        ("log", _) if log_steps::has_own_form(invocation) => log_steps::completed(invocation, found),
        // A transaction without reads needs no result.
        (_, Function::Txn) if found.is_nil() && invocation.body.items().iter().all(is_write) => Ok(Datum::Nil),
        (_, Function::Poll) if found.is_nil() => answer(&fields, false, found),
        (_, Function::Send | Function::Assign) if found.is_nil() => Ok(Datum::Nil),
        (_, Function::Send) => match step("send") {
            [_, Datum::List(record)] if record.len() == 2 => answer(&fields, true, &record[0]),
            [_, value] if is_scalar(value) => Ok(Datum::Nil),
            _ => mismatch("`[[\"send\", log, [offset, value]]]`"),
        },
        (_, Function::Poll) => match step("poll") {
            [logs] => answer(&fields, false, logs),
            _ => mismatch("`[[\"poll\", {log: [[offset, value], ...]}]]`"),
        },
        (_, Function::Assign) if matches!(found, Datum::Map(_)) || *found == invocation.body => Ok(found.clone()),
        (_, Function::Assign) => mismatch("the committed offset of each log"),
        // An id may be any value.
        (_, Function::Generate) if !found.is_nil() => Ok(found.clone()),
        ("set" | "counter" | "bank", Function::Read) => answer(&fields, false, found),
        (_, Function::Read) => match normalize(found) {
            value @ (Datum::Nil | Datum::Integer(0..)) => Ok(value),
            _ => mismatch("a value that was written, or `null`"),
        },
        _ => answer(&fields, false, found),
    }
}

/// Whether a successful response to this function carries a value.
pub fn has_value(function: Function) -> bool {
    use Function::{Acquire, Dequeue, Drain, Generate, Poll, Read, Send, Txn};
    matches!(function, Read | Dequeue | Drain | Acquire | Generate | Txn | Send | Poll)
}

fn expected(fields: &OperationFields<'_>, one_log: bool) -> &'static str {
    match (fields.invocation.object, fields.invocation.request.function) {
        (_, Function::Dequeue) => "a value or nothing",
        (_, Function::Drain) | ("set", _) => "a list of values",
        (_, Function::Acquire) => "a fencing token, which is a whole number",
        ("bank", _) => "a whole number for each account",
        (_, Function::Generate) => "an id",
        (_, Function::Txn) => "the steps of the transaction with what was read",
        (_, Function::Send) => "an offset",
        (_, Function::Poll) if one_log => "a list of `[offset, value]`",
        (_, Function::Poll) => "a list of `[offset, value]` for each log",
        _ => "a whole number",
    }
}

/// Formats a value for an error message, truncated because a server may send a whole page.
pub fn quoted(found: &Datum) -> String {
    const MAX_CHARS: usize = 80;
    let text = if found.is_nil() { "nothing".to_string() } else { format!("`{found}`") };
    match text.char_indices().nth(MAX_CHARS) {
        Some((end, _)) => format!("{}...`", &text[..end]),
        None => text,
    }
}

/// Converts `"5"` and `5.0` to the integer 5, recursively. Non-canonical text such as `"007"` stays
/// text.
fn normalize(found: &Datum) -> Datum {
    /// Beyond this, a float may stand for several whole numbers.
    const EXACT: f64 = (1_u64 << 53) as f64;
    match found {
        Datum::Text(text) => match text.parse::<i64>() {
            Ok(number) if number.to_string() == **text => number.into(),
            _ => found.clone(),
        },
        Datum::Word(word) => match word.parse::<f64>() {
            Ok(float) if float.fract() == 0.0 && float.abs() < EXACT => Datum::Integer(float as i64),
            _ => found.clone(),
        },
        Datum::List(items) => Datum::list(items.iter().map(normalize)),
        Datum::Map(pairs) => Datum::map(pairs.iter().map(|(key, value)| (key.clone(), normalize(value)))),
        Datum::Nil | Datum::Integer(_) => found.clone(),
    }
}

/// Whether the value is a number or a single word, as opposed to a collection or an HTML page.
fn is_scalar(found: &Datum) -> bool {
    match found {
        Datum::Integer(_) | Datum::Word(_) => true,
        Datum::Text(text) => !text.is_empty() && !text.contains(|c: char| c.is_whitespace() || c == '<'),
        Datum::Nil | Datum::List(_) | Datum::Map(_) => false,
    }
}

/// The list, if all its items are valid. `nil` counts as an empty list.
fn list_of(found: &Datum, is_valid: impl Fn(&Datum) -> bool) -> Option<Datum> {
    match found {
        Datum::Nil => Some(Datum::list([])),
        Datum::List(items) => items.iter().all(is_valid).then(|| found.clone()),
        _ => None,
    }
}

fn balances(found: &Datum) -> Option<Datum> {
    let pairs: Option<Vec<(Datum, Datum)>> = match found {
        Datum::Map(pairs) => Some(pairs.to_vec()),
        Datum::List(items) => items.iter().map(pair).collect(),
        _ => None,
    };
    let is_valid =
        |pairs: &Vec<(Datum, Datum)>| !pairs.is_empty() && pairs.iter().all(|(_, balance)| balance.integer().is_some());
    pairs.filter(is_valid).map(Datum::map)
}

fn pair(item: &Datum) -> Option<(Datum, Datum)> {
    let [first, second] = item.items() else { return None };
    Some((first.clone(), second.clone()))
}

/// The invoked micro-operations, with the values of their reads taken from the response.
fn transaction(fields: &OperationFields<'_>, found: &Datum) -> Option<Datum> {
    let steps = fields.invocation.body.items();
    let answers = found.items();
    let step = |(step, answer): (&Datum, &Datum)| {
        let ([function, key, _], [got_function, got_key, value]) = (step.items(), answer.items()) else { return None };
        let is_echo = function == got_function && *got_key == normalize(&fields.name(key));
        let is_read = function.text() == Some("r");
        let is_number = |value: &Datum| value.integer().is_some();
        let is_value =
            value.is_nil() || is_number(value) || matches!(value, Datum::List(items) if items.iter().all(is_number));
        (is_echo && (is_value || !is_read))
            .then(|| if is_read { [function.clone(), key.clone(), value.clone()].into() } else { step.clone() })
    };
    let merged: Option<Vec<Datum>> = steps.iter().zip(answers).map(step).collect();
    merged.filter(|merged| merged.len() == steps.len() && steps.len() == answers.len()).map(Datum::list)
}

fn sent(fields: &OperationFields<'_>, found: &Datum) -> Option<Datum> {
    let (log, value) = fields.log()?;
    let record = match found {
        Datum::Nil => value,
        Datum::Integer(_) => [found.clone(), value].into(),
        _ => return None,
    };
    Some([["send".into(), log, record].into()].into())
}

fn polled(fields: &OperationFields<'_>, one_log: bool, found: &Datum) -> Option<Datum> {
    let logs = if one_log {
        Datum::map([(fields.log()?.0, records(found)?)])
    } else {
        let log_of =
            |name: &Datum| fields.logs().iter().find(|(log, _)| normalize(&fields.name(log)) == normalize(name));
        let pairs: Option<Vec<(Datum, Datum)>> =
            found.pairs().iter().map(|(name, found)| Some((log_of(name)?.0.clone(), records(found)?))).collect();
        Datum::map(pairs.filter(|_| matches!(found, Datum::Map(_) | Datum::Nil))?)
    };
    Some([["poll".into(), logs].into()].into())
}

fn records(found: &Datum) -> Option<Datum> {
    list_of(found, |record| matches!(record.items(), [Datum::Integer(_), value] if is_scalar(value)))
}
