//! Bytes as hexadecimal digits.

/// The bytes as text if they are UTF-8, or else the digits in lower case.
pub(crate) fn readable(digits: &str) -> String {
    let text = decode(digits).and_then(|bytes| String::from_utf8(bytes).ok());
    text.unwrap_or_else(|| digits.to_ascii_lowercase())
}

pub(crate) fn encode(bytes: &[u8]) -> String {
    let digit = |value: u8| char::from(b"0123456789abcdef"[usize::from(value)]);
    bytes.iter().flat_map(|byte| [digit(byte >> 4), digit(byte & 0xf)]).collect()
}

pub(crate) fn decode(digits: &str) -> Option<Vec<u8>> {
    let byte_at = |index: usize| u8::from_str_radix(digits.get(index..index + 2)?, 16).ok();
    (0..digits.len()).step_by(2).map(byte_at).collect()
}
