//! Shows the values that a database has returned as hexadecimal digits.

/// The bytes as text if they are UTF-8, or else the digits in lower case.
pub(crate) fn readable(digits: &str) -> String {
    let text = hex::decode(digits).ok().and_then(|bytes| String::from_utf8(bytes).ok());
    text.unwrap_or_else(|| digits.to_ascii_lowercase())
}
