//! Builds a JSON tree from the events of the YAML parser. The parser's own loader expands aliases
//! without a limit, and knows no merge keys.

use std::collections::BTreeMap;
use std::str::Chars;

use serde_json::{Map, Value};
use yaml_rust2::Yaml;
use yaml_rust2::parser::{Event, Parser};
use yaml_rust2::scanner::TScalarStyle;

/// The same as for JSON.
const MAX_DEPTH: usize = 128;
/// Limits what anchors and aliases copy.
const MAX_COPIED_BYTES: usize = 32 << 20;

pub(crate) fn parse(text: &str) -> Result<Value, String> {
    let mut builder = TreeBuilder { parser: Parser::new_from_str(text), anchors: BTreeMap::new(), copied_bytes: 0 };
    Ok(builder.next_value(0)?.unwrap_or_default())
}

struct TreeBuilder<'t> {
    parser: Parser<Chars<'t>>,
    anchors: BTreeMap<usize, Value>,
    copied_bytes: usize,
}

impl TreeBuilder<'_> {
    /// `None` at the end of a sequence, a mapping or the text.
    fn next_value(&mut self, depth: usize) -> Result<Option<Value>, String> {
        check_depth(depth)?;
        let (event, _) = self.parser.next_token().map_err(|error| error.to_string())?;
        let (value, anchor) = match event {
            Event::StreamStart | Event::DocumentStart => return self.next_value(depth),
            Event::Scalar(text, TScalarStyle::Plain, anchor, _) => (plain_scalar(text), anchor),
            Event::Scalar(text, _, anchor, _) => (text.into(), anchor),
            Event::SequenceStart(anchor, _) => (self.sequence(depth + 1)?, anchor),
            Event::MappingStart(anchor, _) => (self.mapping(depth + 1)?, anchor),
            Event::Alias(anchor) => {
                let value = self.anchors.get(&anchor).cloned().unwrap_or_default();
                self.count_copy(&value, depth)?;
                return Ok(Some(value));
            }
            _ => return Ok(None),
        };
        if anchor > 0 {
            self.count_copy(&value, depth)?;
            self.anchors.insert(anchor, value.clone());
        }
        Ok(Some(value))
    }

    fn sequence(&mut self, depth: usize) -> Result<Value, String> {
        std::iter::from_fn(|| self.next_value(depth).transpose()).collect()
    }

    fn mapping(&mut self, depth: usize) -> Result<Value, String> {
        let mut fields = Map::new();
        while let Some(key) = self.next_value(depth)? {
            let value = self.next_value(depth)?.unwrap_or_default();
            match key {
                Value::String(key) if key == "<<" => merge(&mut fields, value),
                Value::String(key) => _ = fields.insert(key, value),
                Value::Array(_) | Value::Object(_) => {}
                key => _ = fields.insert(key.to_string(), value),
            }
        }
        Ok(fields.into())
    }

    fn count_copy(&mut self, value: &Value, depth: usize) -> Result<(), String> {
        check_depth(depth)?;
        self.copied_bytes += size_of::<Value>() + value.as_str().map_or(0, str::len);
        if self.copied_bytes > MAX_COPIED_BYTES {
            return Err(format!("its aliases expand to more than {} MiB", MAX_COPIED_BYTES >> 20));
        }
        for (key, field) in value.as_object().into_iter().flatten() {
            self.copied_bytes += size_of::<String>() + key.len();
            self.count_copy(field, depth + 1)?;
        }
        value.as_array().into_iter().flatten().try_for_each(|item| self.count_copy(item, depth + 1))
    }
}

fn check_depth(depth: usize) -> Result<(), String> {
    if depth > MAX_DEPTH { Err(format!("it is nested more than {MAX_DEPTH} deep")) } else { Ok(()) }
}

fn plain_scalar(text: String) -> Value {
    match Yaml::from_str(&text) {
        Yaml::Null => Value::Null,
        Yaml::Boolean(flag) => flag.into(),
        Yaml::Integer(number) => number.into(),
        other => other.as_f64().map_or(Value::String(text), Value::from),
    }
}

fn merge(fields: &mut Map<String, Value>, defaults: Value) {
    match defaults {
        Value::Array(all) => all.into_iter().for_each(|defaults| merge(fields, defaults)),
        Value::Object(defaults) => defaults.into_iter().for_each(|(key, value)| _ = fields.entry(key).or_insert(value)),
        _ => {}
    }
}
