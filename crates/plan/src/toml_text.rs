//! Writes the keys and strings of TOML, for all that composes plans.

use toml_writer::{ToTomlKey, ToTomlValue, TomlKeyBuilder, TomlStringBuilder};

/// A key, quoted only if necessary.
pub fn key(name: &str) -> String {
    let builder = TomlKeyBuilder::new(name);
    builder.as_unquoted().unwrap_or_else(|| builder.as_basic()).to_toml_key()
}

/// A string in double quotes.
pub fn string(text: &str) -> String {
    TomlStringBuilder::new(text).as_basic().to_toml_value()
}

/// A list of strings on one line.
pub fn list(texts: &[impl AsRef<str>]) -> String {
    format!("[{}]", Vec::from_iter(texts.iter().map(|text| string(text.as_ref()))).join(", "))
}

/// A string on one line, in single quotes if that saves escapes.
pub fn readable_string(text: &str) -> String {
    if !text.contains(['"', '\\']) || text.contains(char::is_control) {
        return string(text);
    }
    let builder = TomlStringBuilder::new(text);
    builder.as_literal().or_else(|| builder.as_ml_literal()).unwrap_or_else(|| builder.as_basic()).to_toml_value()
}

/// A string whose lines stay lines.
pub fn multiline_string(text: &str) -> String {
    let builder = TomlStringBuilder::new(text);
    builder.as_ml_literal().unwrap_or_else(|| builder.as_ml_basic()).to_toml_value()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Document;

    #[test]
    fn every_form_is_read_back() {
        for text in ["", "a.b", "it's \"x\"'", "'''\\", "\"\"\"\n", "\na\r\nb\t", "\0\u{7f}\u{9b}é"] {
            for form in [string, readable_string, multiline_string] {
                let document = Document::parse("plan.toml", &format!("{} = {}", key(text), form(text))).unwrap();
                assert_eq!(document.root().get::<String>(text).as_deref(), Some(text));
            }
        }
    }
}
