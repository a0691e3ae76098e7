//! The body of a Maelstrom message, with its numbers as the sender wrote them.
//!
//! A [`Value`] rounds integers beyond 64 bits and may change the last digit of a float. Nodes,
//! clients and stores therefore get the text.

use std::collections::BTreeMap;

use serde_json::Value;
use serde_json::value::RawValue;

/// The fields of a JSON object, each as it was written.
pub(super) type RawFields<'a> = BTreeMap<String, &'a RawValue>;

/// A message body.
pub(super) struct MessageBody {
    /// JSON without white space and with sorted keys, so that equal values have equal texts.
    pub text: String,
    /// The parsed body, for field access.
    pub value: Value,
}

impl MessageBody {
    /// `None` unless it is a JSON object.
    pub(super) fn parse(json: &str) -> Option<MessageBody> {
        // This also bounds the depth that `write_canonical` recurses to.
        let value = serde_json::from_str::<Value>(json).ok().filter(Value::is_object)?;
        let mut text = String::with_capacity(json.len());
        write_canonical(json.trim(), &mut text).ok()?;
        Some(MessageBody { text, value })
    }

    /// The text of each field.
    pub(super) fn fields(&self) -> RawFields<'_> {
        serde_json::from_str(&self.text).unwrap_or_default()
    }
}

impl From<Value> for MessageBody {
    fn from(value: Value) -> MessageBody {
        MessageBody { text: value.to_string(), value }
    }
}

fn write_canonical(json: &str, out: &mut String) -> serde_json::Result<()> {
    if json.starts_with('{') {
        out.push('{');
        for (index, (name, value)) in serde_json::from_str::<RawFields<'_>>(json)?.into_iter().enumerate() {
            out.extend([if index > 0 { "," } else { "" }, &serde_json::to_string(&name)?, ":"]);
            write_canonical(value.get(), out)?;
        }
        out.push('}');
    } else if json.starts_with('[') {
        out.push('[');
        for (index, item) in serde_json::from_str::<Vec<&RawValue>>(json)?.into_iter().enumerate() {
            out.push_str(if index > 0 { "," } else { "" });
            write_canonical(item.get(), out)?;
        }
        out.push(']');
    } else if json.contains('\\') {
        // Normalize escapes: JSON has several ways to escape the same character.
        out.push_str(&serde_json::from_str::<Value>(json)?.to_string());
    } else {
        out.push_str(json);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_keep_every_digit() {
        let body = MessageBody::parse(
            r#"{"z": [1180591620717411303425, 1766686800.1234567], "a": {"y": "\u00e9", "x": 1.0}}"#,
        );
        assert_eq!(body.unwrap().text, r#"{"a":{"x":1.0,"y":"é"},"z":[1180591620717411303425,1766686800.1234567]}"#);
        assert!(MessageBody::parse("[1]").is_none());
    }
}
