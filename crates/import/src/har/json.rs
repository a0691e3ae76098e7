//! Finds the strings and numbers of a JSON body with their positions, so that one can be replaced and all other bytes
//! stay. The body may be a template, which a parser of JSON would refuse.

use std::ops::Range;

/// A string or a number that is no key.
pub(super) struct JsonScalar<'a> {
    /// Its key, or that of its list. Empty if it has none.
    pub name: &'a str,
    /// Whether the key stands right before it, or before a list that begins with it.
    pub follows_key: bool,
    /// Without the quotes of a string.
    pub range: Range<usize>,
    pub is_string: bool,
}

impl JsonScalar<'_> {
    /// Its value in the text in which it was found, without escapes.
    pub(super) fn value(&self, json: &str) -> String {
        let written = &json[self.range.clone()];
        if written.contains('\\') {
            serde_json::from_str(&format!("\"{written}\"")).unwrap_or_default()
        } else {
            written.into()
        }
    }
}

pub(super) fn scalars(json: &str) -> Vec<JsonScalar<'_>> {
    let bytes = json.as_bytes();
    let mut all = Vec::new();
    let mut name = "";
    let mut follows_key = false;
    let mut at = 0;
    while let Some(&first) = bytes.get(at) {
        let start = at;
        if first == b'"' {
            let Some(end) = end_of_string(bytes, start + 1) else { break };
            at = end + 1;
            if json[at..].trim_start().starts_with(':') {
                name = &json[start + 1..end];
                follows_key = true;
                continue;
            }
            all.push(JsonScalar { name, follows_key, range: start + 1..end, is_string: true });
            follows_key = false;
        } else if is_in_word(first) {
            at += bytes[start..].iter().take_while(|byte| is_in_word(**byte)).count();
            // Other words are `true`, `null`, or the name of a placeholder.
            if first == b'-' || first.is_ascii_digit() {
                all.push(JsonScalar { name, follows_key, range: start..at, is_string: false });
            }
            follows_key = false;
        } else {
            at += 1;
        }
    }
    all
}

fn is_in_word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"_.+-".contains(&byte)
}

/// The position of the closing quote.
fn end_of_string(bytes: &[u8], mut at: usize) -> Option<usize> {
    loop {
        at += memchr::memchr2(b'"', b'\\', bytes.get(at..)?)?;
        if bytes[at] == b'"' {
            return Some(at);
        }
        at += 2;
    }
}
