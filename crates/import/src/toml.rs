//! Writes TOML as a person would: settings in their given order, short values on one line.

use std::collections::HashMap;
use std::fmt::Write;

pub(crate) use plan::toml_text::key;
use plan::toml_text::{multiline_string, readable_string};

/// Longer lists get a line for each element, and longer tables a line for each key.
const MAX_LINE: usize = 110;

/// The value of a setting.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Value {
    Text(String),
    Number(u64),
    Bool(bool),
    List(Vec<Value>),
    Table(Settings),
}

impl From<&str> for Value {
    fn from(text: &str) -> Value {
        Value::Text(text.into())
    }
}

impl From<String> for Value {
    fn from(text: String) -> Value {
        Value::Text(text)
    }
}

impl From<u64> for Value {
    fn from(number: u64) -> Value {
        Value::Number(number.min(i64::MAX as u64))
    }
}

impl From<bool> for Value {
    fn from(value: bool) -> Value {
        Value::Bool(value)
    }
}

impl From<Settings> for Value {
    fn from(settings: Settings) -> Value {
        Value::Table(settings)
    }
}

impl Value {
    pub(crate) fn list<T: Into<Value>>(items: impl IntoIterator<Item = T>) -> Value {
        Value::List(items.into_iter().map(Into::into).collect())
    }

    /// Milliseconds as a duration.
    pub(crate) fn duration(ms: u64) -> Value {
        Value::Text(duration(ms))
    }

    fn inline(&self, edit: Edit<'_>) -> String {
        match self {
            Value::Text(text) => readable_string(&edit(text)),
            Value::Number(number) => number.to_string(),
            Value::Bool(value) => value.to_string(),
            Value::List(items) => format!("[{}]", Vec::from_iter(items.iter().map(|it| it.inline(edit))).join(", ")),
            Value::Table(settings) if settings.is_empty() => "{}".into(),
            Value::Table(settings) => {
                let pair = |(name, value): &(String, Value)| format!("{} = {}", key(&edit(name)), value.inline(edit));
                format!("{{ {} }}", Vec::from_iter(settings.0.iter().map(pair)).join(", "))
            }
        }
    }

    fn write(&self, out: &mut String, path: &str, edit: Edit<'_>) {
        let inline = self.inline(edit);
        let fits = path.len() + inline.len() <= MAX_LINE;
        match self {
            Value::Text(text) if text.trim_end().contains('\n') => {
                _ = writeln!(out, "{path} = {}", multiline_string(&edit(text)))
            }
            Value::List(items) if !fits && items.iter().all(|item| !matches!(item, Value::Number(_))) => {
                let lines: String = items.iter().map(|item| format!("  {},\n", item.inline(edit))).collect();
                _ = writeln!(out, "{path} = [\n{lines}]");
            }
            Value::Table(settings) if !fits && !path.contains('.') => {
                for (name, value) in &settings.0 {
                    value.write(out, &format!("{path}.{}", key(&edit(name))), edit);
                }
            }
            _ => _ = writeln!(out, "{path} = {inline}"),
        }
    }
}

/// Changes each text before it is quoted.
pub(crate) type Edit<'a> = &'a dyn Fn(&str) -> String;

/// The settings of a table, in order.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Settings(pub Vec<(String, Value)>);

impl Settings {
    pub(crate) fn of(name: &str, value: impl Into<Value>) -> Settings {
        Settings::default().with(name, value)
    }

    pub(crate) fn with(mut self, name: &str, value: impl Into<Value>) -> Settings {
        self.set(name, value);
        self
    }

    /// Adds a setting, or replaces its value.
    pub(crate) fn set(&mut self, name: &str, value: impl Into<Value>) {
        match self.0.iter_mut().find(|(known, _)| known == name) {
            Some((_, old)) => *old = value.into(),
            None => self.0.push((name.into(), value.into())),
        }
    }

    /// One setting for each name, which is a list if the name has several values.
    pub(crate) fn grouped<'a>(pairs: impl Iterator<Item = (&'a str, Value)>) -> Settings {
        let mut indices = HashMap::new();
        let mut groups: Vec<(&str, Vec<Value>)> = Vec::new();
        for (name, value) in pairs {
            let index = *indices.entry(name).or_insert(groups.len());
            groups.extend((index == groups.len()).then_some((name, Vec::new())));
            groups[index].1.push(value);
        }
        let one_or_all =
            |mut values: Vec<Value>| if values.len() == 1 { values.remove(0) } else { Value::List(values) };
        Settings(groups.into_iter().map(|(name, values)| (name.into(), one_or_all(values))).collect())
    }

    /// Adds a value to a setting, which becomes a list with the second.
    pub(crate) fn append(&mut self, name: &str, value: impl Into<Value>) {
        match self.0.iter_mut().find(|(known, _)| known == name) {
            Some((_, Value::List(items))) => items.push(value.into()),
            Some((_, first)) => *first = Value::List(vec![first.clone(), value.into()]),
            None => self.0.push((name.into(), value.into())),
        }
    }

    pub(crate) fn get(&self, name: &str) -> Option<&Value> {
        self.0.iter().find(|(known, _)| known == name).map(|(_, value)| value)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn write(&self, out: &mut String, edit: Edit<'_>) {
        self.0.iter().for_each(|(name, value)| value.write(out, &key(name), edit));
    }
}

/// Milliseconds in the largest unit that divides them.
pub(crate) fn duration(ms: u64) -> String {
    match ms {
        86_400_000 => "24h".into(),
        _ if ms > 0 && ms.is_multiple_of(60_000) => format!("{}m", ms / 60_000),
        _ if ms.is_multiple_of(1000) => format!("{}s", ms / 1000),
        _ => format!("{ms}ms"),
    }
}
