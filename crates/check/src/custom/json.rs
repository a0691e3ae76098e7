//! The values of a history as JSON, and how answers are compared and shown.

use serde_json::{Value, json};

/// A keyword becomes a string.
pub(crate) fn from_history(value: history::event::Value<'_>) -> Value {
    if let Some(number) = value.integer() {
        return number.into();
    }
    if let Some(word) = value.word() {
        // Only `true`, `false` and numbers parse as something else than the word.
        return serde_json::from_str(&value.quoted()).unwrap_or_else(|_| word.into());
    }
    if value.is_map() {
        return Value::Object(value.pairs().map(|(key, value)| (key_name(key), from_history(value))).collect());
    }
    if value.is_sequence() { value.items().map(from_history).collect() } else { Value::Null }
}

/// The typed form of another tool's value, as `python/assize_model/_typed.py` defines it; `None` if its
/// JSON loses nothing. Without `has_typed_keys`, the keys of maps are texts, whatever they look like.
pub(crate) fn typed_form(value: history::event::Value<'_>, has_typed_keys: bool) -> Option<Value> {
    loses_type(value, has_typed_keys).then(|| tagged(value, "list", has_typed_keys))
}

fn loses_type(value: history::event::Value<'_>, has_typed_keys: bool) -> bool {
    let has_other_keys = || value.pairs().any(|(key, _)| !from_history(key).is_string());
    wide_integer(value).is_some()
        || (has_typed_keys && value.is_map() && has_other_keys())
        || value.items().any(|item| loses_type(item, has_typed_keys))
}

/// `sequence` is the tag for sequences. Those in a key must be tuples.
fn tagged(value: history::event::Value<'_>, sequence: &str, has_typed_keys: bool) -> Value {
    if let Some(digits) = wide_integer(value) {
        return json!(["int", digits]);
    }
    if value.is_sequence() {
        let items = value.items().map(|item| tagged(item, sequence, has_typed_keys));
        return std::iter::once(Value::from(sequence)).chain(items).collect();
    }
    if !value.is_map() {
        return from_history(value);
    }
    let mut parts = vec![Value::from("dict")];
    for (key, item) in value.pairs() {
        // Python has no map that can be a key.
        let keeps_type = has_typed_keys && !key.is_map();
        parts.push(if keeps_type { tagged(key, "tuple", has_typed_keys) } else { key_name(key).into() });
        parts.push(tagged(item, sequence, has_typed_keys));
    }
    parts.into()
}

/// The digits of a whole number beyond 64 bits, which [`from_history`] rounds.
fn wide_integer(value: history::event::Value<'_>) -> Option<&str> {
    let word = value.word()?;
    let number = word.strip_suffix('N').unwrap_or(word);
    let digits = number.strip_prefix('-').unwrap_or(number);
    let is_number = !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit()) && value.quoted() == word;
    (is_number && word.parse::<u64>().is_err()).then_some(number)
}

fn key_name(key: history::event::Value<'_>) -> String {
    key.word().map_or_else(|| key.to_string(), String::from)
}

/// Like `==`, but 1 equals 1.0, since languages differ in which they print.
pub(crate) fn are_equal(a: &Value, b: &Value) -> bool {
    match (a, b) {
        (Value::Number(a), Value::Number(b)) if a.is_f64() || b.is_f64() => a.as_f64() == b.as_f64(),
        (Value::Array(a), Value::Array(b)) => a.len() == b.len() && a.iter().zip(b).all(|(a, b)| are_equal(a, b)),
        (Value::Object(a), Value::Object(b)) => {
            a.len() == b.len() && a.iter().all(|(key, a)| b.get(key).is_some_and(|b| are_equal(a, b)))
        }
        _ => a == b,
    }
}

/// JSON with spaces, so that lines can wrap.
pub(crate) fn show(value: &Value) -> String {
    match value {
        Value::Array(items) => format!("[{}]", Vec::from_iter(items.iter().map(show)).join(", ")),
        Value::Object(fields) => {
            let fields = fields.iter().map(|(name, value)| format!("{name:?}: {}", show(value)));
            format!("{{{}}}", Vec::from_iter(fields).join(", "))
        }
        scalar => scalar.to_string(),
    }
}

/// The numbers and texts in a value.
pub(crate) fn scalars(value: &Value) -> Vec<&Value> {
    match value {
        Value::Array(items) => items.iter().flat_map(scalars).collect(),
        Value::Object(fields) => fields.values().flat_map(scalars).collect(),
        Value::Number(_) | Value::String(_) => vec![value],
        Value::Null | Value::Bool(_) => Vec::new(),
    }
}
