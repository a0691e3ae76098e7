//! Converts the numeric keys and values of register workloads to and from text, for systems that
//! store strings.

use history::Datum;
use history::NIL;
use proto::padding::{BadValue, Filler, Padding};
use serde_json::Value;

/// The key's name: the run's prefix and the number.
pub fn key(prefix: &str, key: u32) -> String {
    format!("{prefix}{key}")
}

/// The value as decimal digits, padded with dots to `size` bytes.
pub fn value(number: u64, size: u32) -> String {
    let mut text = String::new();
    Filler::Dots.write(&mut text, number, size as usize);
    text
}

/// The number in front of the padding; `None` if there is none.
pub fn number(text: &[u8]) -> Option<u64> {
    let text = std::str::from_utf8(text).ok()?.trim().trim_end_matches('.');
    text.parse().ok()
}

/// The number in a JSON number or string; [`NIL`] for `null` and an empty text, `None` for
/// everything else.
pub fn json_number(value: &Value) -> Option<u64> {
    /// Beyond this, a float may stand for several whole numbers.
    const EXACT: f64 = (1_u64 << 53) as f64;
    match value {
        Value::Null => Some(NIL),
        Value::String(text) if text.trim().is_empty() => Some(NIL),
        Value::String(text) => number(text.as_bytes()),
        Value::Number(number) => {
            let float = number.as_f64().filter(|float| float.fract() == 0.0 && (0.0..EXACT).contains(float));
            number.as_u64().or(float.map(|float| float as u64))
        }
        Value::Bool(_) | Value::Array(_) | Value::Object(_) => None,
    }
}

/// Like [`json_number`], but verifies the padding.
pub(crate) fn verified_json_number(value: &Value, padding: &Padding) -> Result<u64, BadValue> {
    match value {
        Value::String(text) if !text.trim().is_empty() => padding.read(text.trim().as_bytes()),
        _ => match json_number(value).ok_or(BadValue::Foreign)? {
            NIL => Ok(NIL),
            number => padding.read_number(number),
        },
    }
}

/// The name that one token of a JSON pointer stands for.
pub(crate) fn pointer_token(token: &str) -> String {
    token.replace("~1", "/").replace("~0", "~")
}

/// The element or member that one token of a JSON pointer names.
pub(crate) fn json_child<'a>(parent: &'a Datum, token: &str) -> Option<&'a Datum> {
    let name = pointer_token(token);
    match parent {
        Datum::List(items) => items.get(name.parse::<usize>().ok()?),
        // A key that looks like a number was parsed as one.
        Datum::Map(pairs) => {
            Some(&pairs.iter().find(|(key, _)| key.text() == Some(&name) || key.to_string() == name)?.1)
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_padded_value_reads_back() {
        assert_eq!(value(42, 6), "42....");
        assert_eq!(number(b"42...."), Some(42));
        assert_eq!(number(b"42"), Some(42));
        assert_eq!(number(b""), None);
        assert_eq!(number(b"4x"), None);
    }
    #[test]
    fn numbers_and_texts_of_json_are_read_alike() {
        let read = |json: &str| json_number(&serde_json::from_str(json).expect("JSON"));
        for json in ["42", "\"42\"", "42.0", "\"42....\"", "4.2e1"] {
            assert_eq!(read(json), Some(42), "{json}");
        }
        assert_eq!((read("null"), read("\"\"")), (Some(NIL), Some(NIL)));
        for json in ["4.5", "-1", "true", "[42]", "\"4x\"", "1e30"] {
            assert_eq!(read(json), None, "{json}");
        }
    }
}
