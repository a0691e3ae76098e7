//! Writes the effective plan as TOML: the settings after `extends` and `--set`, and the defaults
//! that were used. It is stored in the run folder, so that the run can be repeated.

use crate::document::{KeyRole, KnownKey, element, join};
use crate::tree::{Item, TableNode, Value};
use std::collections::BTreeMap;

/// Writes the explicit settings and then the defaults, with values before sections as TOML
/// requires.
pub(crate) fn write(root: &TableNode, known_keys: &BTreeMap<String, Vec<KnownKey>>) -> String {
    let mut writer = EffectivePlanWriter { known_keys, out: String::new() };
    writer.table(Some(root), "", "", false);
    writer.out
}

/// A key as TOML: bare where it may be.
pub(crate) fn key(key: &str) -> String {
    let bare = !key.is_empty() && key.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'_' || b == b'-');
    if bare { key.to_owned() } else { string(key) }
}

/// A basic string of TOML.
pub(crate) fn string(text: &str) -> String {
    let mut out = String::with_capacity(text.len() + 2);
    out.push('"');
    for c in text.chars() {
        match c {
            '"' => out.push_str("\\\""),
            '\\' => out.push_str("\\\\"),
            '\n' => out.push_str("\\n"),
            '\t' => out.push_str("\\t"),
            c if c.is_control() => out.push_str(&format!("\\u{:04X}", u32::from(c))),
            c => out.push(c),
        }
    }
    out.push('"');
    out
}

struct EffectivePlanWriter<'a> {
    known_keys: &'a BTreeMap<String, Vec<KnownKey>>,
    out: String,
}

impl<'a> EffectivePlanWriter<'a> {
    /// One table. `path` names it in `known_keys` (elements have an index), `header` in TOML (they have
    /// none).
    fn table(&mut self, branch: Option<&'a TableNode>, path: &str, header: &str, element: bool) {
        let lines = self.values(branch, path);
        let sections = self.sections(branch, path);
        if !header.is_empty() && (element || !lines.is_empty() || (sections.is_empty() && branch.is_some())) {
            let (open, close) = if element { ("[[", "]]") } else { ("[", "]") };
            self.out.push_str(&format!("\n{open}{header}{close}\n"));
        }
        for line in lines {
            self.out.push_str(&line);
        }
        for (name, item) in sections {
            self.section(item, &join(path, name), &join(header, name));
        }
    }

    fn section(&mut self, item: Option<&'a Item>, path: &str, header: &str) {
        match item.map(|it| &it.value) {
            Some(Value::Array(items)) => {
                for (i, item) in items.iter().enumerate() {
                    if let Value::Table(branch) = &item.value {
                        self.table(Some(branch), &element(path, i), header, true);
                    }
                }
            }
            Some(Value::Table(branch)) => self.table(Some(branch), path, header, false),
            _ => self.table(None, path, header, false),
        }
    }

    /// The lines `key = value` of a table.
    fn values(&self, branch: Option<&TableNode>, path: &str) -> Vec<String> {
        let written = branch.into_iter().flat_map(|branch| &branch.entries).filter(|entry| !is_section(&entry.item));
        let known_keys = self.known_keys.get(path).into_iter().flatten();
        let value = |name: &str, item| {
            let pinned = known_keys.clone().find(|known| known.key == name).and_then(|known| known.pinned.clone());
            pinned.unwrap_or_else(|| inline(item))
        };
        let mut lines: Vec<String> =
            written.map(|entry| format!("{} = {}\n", key(&entry.key), value(&entry.key, &entry.item))).collect();
        for known in known_keys {
            if let (Some(default), true) = (&known.default, is_absent(branch, &known.key)) {
                lines.push(format!("{} = {default}\n", key(&known.key)));
            }
        }
        lines
    }

    /// The sections below a table: those written, then those that only have defaults.
    fn sections(&self, branch: Option<&'a TableNode>, path: &str) -> Vec<(&'a str, Option<&'a Item>)> {
        let written = branch.into_iter().flat_map(|branch| &branch.entries).filter(|entry| is_section(&entry.item));
        let known_keys = self.known_keys.get(path).into_iter().flatten();
        let absent = known_keys.filter(|it| it.role == KeyRole::Section && is_absent(branch, &it.key));
        written
            .map(|entry| (entry.key.as_str(), Some(&entry.item)))
            .chain(absent.map(|it| (it.key.as_str(), None)))
            .collect()
    }
}

fn is_absent(branch: Option<&TableNode>, key: &str) -> bool {
    branch.is_none_or(|branch| branch.get(key).is_none())
}

fn is_section(item: &Item) -> bool {
    match &item.value {
        Value::Table(_) => true,
        Value::Array(items) => !items.is_empty() && items.iter().all(|item| matches!(item.value, Value::Table(_))),
        _ => false,
    }
}

fn inline(item: &Item) -> String {
    match &item.value {
        Value::Boolean(value) => value.to_string(),
        Value::Integer { written, .. } | Value::Float { written, .. } | Value::Datetime(written) => written.clone(),
        Value::Text(text) => string(text),
        Value::Array(items) => format!("[{}]", items.iter().map(inline).collect::<Vec<_>>().join(", ")),
        Value::Table(table) => {
            let pairs: Vec<String> =
                table.entries.iter().map(|entry| format!("{} = {}", key(&entry.key), inline(&entry.item))).collect();
            format!("{{{}}}", pairs.join(", "))
        }
    }
}
