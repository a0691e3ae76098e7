//! Reads `set`, the overrides of a case, into the arguments of `--set`.

use std::collections::BTreeMap;

use plan::{FromValue, Item, Table, ValueError};

/// One `--set KEY=VALUE`.
pub(crate) type Setting = (String, String);

/// Reads `set`. A table is merged into the plan key by key. A list has `KEY=VALUE` as on the command
/// line, and so can replace a whole table.
pub(crate) fn read(table: &Table<'_>) -> Vec<Setting> {
    let mut settings = Vec::new();
    match table.get::<TomlValue>("set") {
        None => {}
        Some(TomlValue::Table(entries)) => entries.iter().for_each(|(key, value)| value.flatten(key, &mut settings)),
        Some(_) => {
            for text in table.get::<Vec<String>>("set").unwrap_or_default() {
                match text.split_once('=') {
                    Some((key, value)) => settings.push((key.trim().into(), value.trim().into())),
                    None => table.error("set", format!("`{text}` has no value"), "write `KEY=VALUE`"),
                }
            }
        }
    }
    settings
}

/// A value without its quotes, if `--set` still reads it as a string: `raft-kv`, but not `"true"`.
pub(crate) fn unquoted(value: &str) -> &str {
    let is_word = |text: &&str| {
        text.starts_with(|c: char| c.is_ascii_alphabetic())
            && text.chars().all(|c| c.is_ascii_alphanumeric() || "-_./+".contains(c))
            && !["true", "false", "inf", "nan"].contains(text)
    };
    value.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')).filter(is_word).unwrap_or(value)
}

/// Any value of TOML but a date.
#[derive(Clone, Debug)]
pub(crate) enum TomlValue {
    /// A TOML literal.
    Scalar(String),
    Array(Vec<TomlValue>),
    Table(BTreeMap<String, TomlValue>),
}

impl TomlValue {
    fn flatten(&self, path: &str, settings: &mut Vec<Setting>) {
        match self {
            TomlValue::Table(entries) if !entries.is_empty() => {
                entries.iter().for_each(|(key, value)| value.flatten(&format!("{path}.{key}"), settings));
            }
            _ => settings.push((path.into(), self.literal())),
        }
    }
}

impl FromValue for TomlValue {
    fn kind() -> String {
        "a string, number, boolean, list or table".into()
    }

    fn from_value(item: &Item) -> Result<Self, ValueError> {
        fn scalar<T: FromValue>(item: &Item) -> Option<TomlValue> {
            T::from_value(item).ok().map(|value| TomlValue::Scalar(value.literal()))
        }
        [scalar::<String>, scalar::<bool>, scalar::<i64>, scalar::<u64>, scalar::<f64>]
            .iter()
            .find_map(|read| read(item))
            .or_else(|| FromValue::from_value(item).ok().map(TomlValue::Array))
            .or_else(|| FromValue::from_value(item).ok().map(TomlValue::Table))
            .ok_or_else(|| ValueError::kind::<Self>(item))
    }

    fn literal(&self) -> String {
        match self {
            TomlValue::Scalar(literal) => literal.clone(),
            TomlValue::Array(items) => items.literal(),
            TomlValue::Table(entries) => entries.literal(),
        }
    }
}
