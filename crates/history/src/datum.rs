//! A JSON-like value, for arguments and results that are more than one number.

use std::fmt::{self, Write as _};
use std::sync::Arc;

use crate::event::{EventError, ShortText, Sink};
use crate::import::notation::{Notation, Scanner};
use crate::quote;

/// A JSON-like value. Clones share their contents.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Datum {
    /// `null`.
    #[default]
    Nil,
    /// An integer.
    Integer(i64),
    /// A literal, such as `true` or `1.5`.
    Word(Arc<str>),
    /// A string.
    Text(Arc<str>),
    /// An array.
    List(Arc<[Datum]>),
    /// An object, in insertion order.
    Map(Arc<[(Datum, Datum)]>),
}

impl Datum {
    /// A list of `items`.
    pub fn list(items: impl IntoIterator<Item = Datum>) -> Datum {
        Datum::List(items.into_iter().collect())
    }

    /// An object of `pairs`.
    pub fn map<K: Into<Datum>>(pairs: impl IntoIterator<Item = (K, Datum)>) -> Datum {
        Datum::Map(pairs.into_iter().map(|(key, value)| (key.into(), value)).collect())
    }

    /// Parses exactly one JSON value.
    ///
    /// # Errors
    /// If the text is not valid JSON; the error has the byte offset.
    pub fn parse(json: &str) -> Result<Datum, EventError> {
        let mut scanner = Scanner::new(json, Notation::Json);
        let mut stack = DatumBuilder::default();
        scanner.value(&mut stack)?;
        if scanner.peek()?.is_some() {
            return Err(EventError::new(scanner.at, "expected the end of the value"));
        }
        Ok(stack.values.pop().unwrap_or_default())
    }

    /// Whether it is `null`.
    pub fn is_nil(&self) -> bool {
        *self == Datum::Nil
    }

    /// The number, if it is one.
    pub fn integer(&self) -> Option<i64> {
        if let Datum::Integer(number) = self { Some(*number) } else { None }
    }

    /// The text or word, if it is one.
    pub fn text(&self) -> Option<&str> {
        if let Datum::Text(text) | Datum::Word(text) = self { Some(text) } else { None }
    }

    /// The elements of a list; empty for other values.
    pub fn items(&self) -> &[Datum] {
        if let Datum::List(items) = self { items } else { &[] }
    }

    /// The pairs of an object; empty for other values.
    pub fn pairs(&self) -> &[(Datum, Datum)] {
        if let Datum::Map(pairs) = self { pairs } else { &[] }
    }

    /// The value of an object's field.
    pub fn get(&self, name: &str) -> Option<&Datum> {
        self.pairs().iter().find(|(key, _)| key.text() == Some(name)).map(|(_, value)| value)
    }
}

impl From<i64> for Datum {
    fn from(number: i64) -> Datum {
        Datum::Integer(number)
    }
}

impl From<u32> for Datum {
    fn from(number: u32) -> Datum {
        Datum::Integer(i64::from(number))
    }
}

impl From<&str> for Datum {
    fn from(text: &str) -> Datum {
        Datum::Text(text.into())
    }
}

impl<const N: usize> From<[Datum; N]> for Datum {
    fn from(items: [Datum; N]) -> Datum {
        Datum::List(items.into())
    }
}

/// Writes JSON, without white space.
impl fmt::Display for Datum {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Datum::Nil => f.write_str("null"),
            Datum::Integer(number) => write!(f, "{number}"),
            Datum::Word(word) => f.write_str(word),
            Datum::Text(text) => quoted(text, f),
            Datum::List(items) => {
                f.write_char('[')?;
                for (index, item) in items.iter().enumerate() {
                    write!(f, "{}{item}", if index > 0 { "," } else { "" })?;
                }
                f.write_char(']')
            }
            Datum::Map(pairs) => {
                f.write_char('{')?;
                for (index, (key, value)) in pairs.iter().enumerate() {
                    f.write_str(if index > 0 { "," } else { "" })?;
                    // JSON keys are strings. The parser turns integer-like keys back into integers.
                    match key {
                        Datum::Text(text) | Datum::Word(text) => quoted(text, f)?,
                        key => quoted(&key.to_string(), f)?,
                    }
                    write!(f, ":{value}")?;
                }
                f.write_char('}')
            }
        }
    }
}

fn quoted(text: &str, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    if !text.bytes().any(|byte| byte < b' ' || byte == b'"' || byte == b'\\') {
        return ["\"", text, "\""].into_iter().try_for_each(|part| f.write_str(part));
    }
    let mut out = String::with_capacity(text.len() + 2);
    quote::put(&mut out, text);
    f.write_str(&out)
}

/// Builds values from a scanner's tokens. The items of a list stay on a stack until the list is
/// closed.
#[derive(Default)]
struct DatumBuilder {
    values: Vec<Datum>,
}

impl Sink for DatumBuilder {
    fn nil(&mut self) {
        self.values.push(Datum::Nil);
    }
    fn integer(&mut self, number: i64) {
        self.values.push(Datum::Integer(number));
    }
    fn word(&mut self, word: &str) {
        self.values.push(Datum::Word(word.into()));
    }
    fn string(&mut self, text: &str) {
        self.values.push(Datum::Text(text.into()));
    }
    fn short(&mut self, short: ShortText, is_text: bool) {
        let text = short.text();
        if is_text { self.string(&text) } else { self.word(&text) }
    }
    fn open(&mut self) -> usize {
        self.values.len()
    }
    fn close(&mut self, open: usize, map: bool) {
        let mut items = self.values.drain(open..);
        let value = if map {
            let mut pairs = Vec::with_capacity(items.len() / 2);
            while let (Some(key), Some(value)) = (items.next(), items.next()) {
                pairs.push((key, value));
            }
            Datum::Map(pairs.into())
        } else {
            Datum::List(items.by_ref().collect())
        };
        drop(items);
        self.values.push(value);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_round_trip_through_json() {
        for json in [
            "null",
            "-7",
            "true",
            "1.5",
            r#""a \"b\"\n""#,
            r#"[["append","x",1],["r","x",[1,2]],[]]"#,
            r#"{"from":0,"to":[],"3":{"é":null}}"#,
        ] {
            let datum = Datum::parse(json).unwrap_or_else(|error| panic!("{json}: {}", error.message));
            assert_eq!(datum.to_string(), json);
            assert_eq!(Datum::parse(&datum.to_string()), Ok(datum));
        }
        assert!(Datum::parse("[1,2").is_err() && Datum::parse("1 2").is_err());
    }

    #[test]
    fn parts_are_found() {
        let datum = Datum::map([("from", Datum::from(3i64)), ("to", Datum::from("x"))]);
        assert_eq!(datum.get("from").and_then(Datum::integer), Some(3));
        assert_eq!(datum.get("to").and_then(Datum::text), Some("x"));
        assert_eq!(datum.get("amount"), None);
    }
}
