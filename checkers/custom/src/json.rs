//! The values of a history as JSON, and how answers are compared and shown.

use serde_json::Value;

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
        let name = |key: history::event::Value<'_>| key.word().map_or_else(|| key.to_string(), String::from);
        return Value::Object(value.pairs().map(|(key, value)| (name(key), from_history(value))).collect());
    }
    if value.is_sequence() { value.items().map(from_history).collect() } else { Value::Null }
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
