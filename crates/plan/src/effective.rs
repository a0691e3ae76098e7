//! The effective plan: the settings after `extends` and `--set`, and the defaults that were used.
//! It is stored in the run folder as TOML, so that the run can be repeated.

use crate::document::{Document, KeyRole, KnownKey, element, join};
use crate::toml_text::{key, string};
use crate::tree::{self, Entry, Item, Span, TableNode, Value};
use std::collections::BTreeMap;

/// The settings of a plan that was read. As in the stored plan, secrets are placeholders.
#[derive(Clone, Debug, Default)]
pub struct EffectivePlan {
    root: TableNode,
}

impl EffectivePlan {
    pub(crate) fn new(root: &TableNode, known_keys: &BTreeMap<String, Vec<KnownKey>>) -> Self {
        let writer = EffectivePlanWriter { known_keys, out: String::new() };
        EffectivePlan { root: writer.tree(Some(root), "").unwrap_or_default() }
    }

    /// A copy to read or edit.
    pub fn document(&self) -> Document {
        Document::from_tree(self.root.clone())
    }

    /// A copy that has only these top-level settings and sections.
    pub fn only(&self, keys: &[&str]) -> Document {
        let mut document = self.document();
        document.root.entries.retain(|entry| keys.contains(&entry.key.as_str()));
        document
    }

    /// Whether there is a setting or a section at this dotted path.
    pub fn has(&self, path: &str) -> bool {
        self.root.find(path).is_some()
    }

    /// Every string as (setting path, value). A path looks like `faults.at[0].bin`.
    pub fn texts(&self) -> Vec<(String, String)> {
        let mut texts = Vec::new();
        self.document().edit_strings(&mut |setting, _, text| texts.push((setting.to_string(), text.clone())));
        texts
    }

    /// Every setting by its path. A string stands for itself, and any other value is TOML.
    pub fn values(&self) -> BTreeMap<String, String> {
        let mut values = BTreeMap::new();
        for entry in &self.root.entries {
            collect_values(&entry.item, key(&entry.key), &mut values);
        }
        values
    }
}

fn collect_values(item: &Item, path: String, values: &mut BTreeMap<String, String>) {
    match &item.value {
        Value::Table(table) => {
            for entry in &table.entries {
                collect_values(&entry.item, join(&path, &entry.key), values);
            }
        }
        Value::Array(items) if is_section(item) => {
            for (index, item) in items.iter().enumerate() {
                collect_values(item, element(&path, index), values);
            }
        }
        Value::Text(text) => _ = values.insert(path, text.clone()),
        _ => _ = values.insert(path, inline(item)),
    }
}

/// Writes the explicit settings and then the defaults, with values before sections as TOML
/// requires.
pub(crate) fn write(root: &TableNode, known_keys: &BTreeMap<String, Vec<KnownKey>>) -> String {
    let mut writer = EffectivePlanWriter { known_keys, out: String::new() };
    writer.table(Some(root), "", "", false);
    writer.out
}

/// Its tables are many and short, so each is written on one line, without its defaults.
const LIST_OF_ROWS: &str = "faults.moves.steps";

struct EffectivePlanWriter<'a> {
    known_keys: &'a BTreeMap<String, Vec<KnownKey>>,
    out: String,
}

impl<'a> EffectivePlanWriter<'a> {
    /// Writes one table. `path` is its key in `known_keys`, with array indices; `header` is its
    /// TOML header, without them.
    fn table(&mut self, branch: Option<&'a TableNode>, path: &str, header: &str, is_array_element: bool) {
        let lines = self.values(branch, path);
        let mut sections = self.sections(branch, path);
        let rows = sections.extract_if(.., |(name, _)| join(header, name) == LIST_OF_ROWS).next();
        if !header.is_empty() && (is_array_element || !lines.is_empty() || (sections.is_empty() && branch.is_some())) {
            let (open, close) = if is_array_element { ("[[", "]]") } else { ("[", "]") };
            self.out.push_str(&format!("\n{open}{header}{close}\n"));
        }
        for (name, value) in lines {
            self.out.push_str(&format!("{} = {value}\n", key(name)));
        }
        if let Some((name, Some(item))) = rows {
            self.out.push_str(&format!("{name} = {}\n", as_rows(item)));
        }
        for (name, item) in sections {
            self.section(item, &join(path, name), &join(header, name));
        }
    }

    fn section(&mut self, item: Option<&'a Item>, path: &str, header: &str) {
        match item.map(|it| &it.value) {
            Some(Value::Array(items)) => {
                for (i, item) in items.iter().enumerate() {
                    self.table(item.as_table(), &element(path, i), header, true);
                }
            }
            _ => self.table(item.and_then(Item::as_table), path, header, false),
        }
    }

    /// One table as a tree, in the order of the text. `None` if the text leaves it out.
    fn tree(&self, branch: Option<&'a TableNode>, path: &str) -> Option<TableNode> {
        let span = Span { source: 0, start: 0, end: 0 };
        let entry = |key: &str, value| Entry { key: key.to_owned(), key_span: span, item: Item { span, value } };
        let mut table = TableNode::default();
        for (name, literal) in self.values(branch, path) {
            table.entries.extend(tree::literal(&literal).map(|item| entry(name, item.value)));
        }
        let sections = self.sections(branch, path);
        for (name, item) in &sections {
            let path = join(path, name);
            let value = match item.map(|it| &it.value) {
                Some(Value::Array(items)) => {
                    let tree = |(i, item): (usize, &'a Item)| self.tree(item.as_table(), &element(&path, i));
                    let tables = items.iter().enumerate().map(|it| Value::Table(tree(it).unwrap_or_default()));
                    Some(Value::Array(tables.map(|value| Item { span, value }).collect()))
                }
                _ => self.tree(item.and_then(Item::as_table), &path).map(Value::Table),
            };
            table.entries.extend(value.map(|value| entry(name, value)));
        }
        (!table.entries.is_empty() || (sections.is_empty() && branch.is_some())).then_some(table)
    }

    /// The keys of a table other than sections, with their values as TOML.
    fn values(&self, branch: Option<&'a TableNode>, path: &str) -> Vec<(&'a str, String)> {
        let explicit = branch.into_iter().flat_map(|branch| &branch.entries).filter(|entry| !is_section(&entry.item));
        let known_keys = self.known_keys.get(path).into_iter().flatten();
        let value = |entry: &'a Entry| {
            let pinned = known_keys.clone().find(|known| known.key == entry.key).and_then(|known| known.pinned.clone());
            (entry.key.as_str(), pinned.unwrap_or_else(|| inline(&entry.item)))
        };
        let absent = known_keys.clone().filter(|known| is_absent(branch, &known.key));
        explicit
            .map(value)
            .chain(absent.filter_map(|known| Some((known.key.as_str(), known.default.clone()?))))
            .collect()
    }

    /// The subsections of a table: explicit ones first, then those that only have defaults.
    fn sections(&self, branch: Option<&'a TableNode>, path: &str) -> Vec<(&'a str, Option<&'a Item>)> {
        let explicit = branch.into_iter().flat_map(|branch| &branch.entries).filter(|entry| is_section(&entry.item));
        let known_keys = self.known_keys.get(path).into_iter().flatten();
        let absent = known_keys.filter(|it| it.role == KeyRole::Section && is_absent(branch, &it.key));
        explicit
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

fn as_rows(list: &Item) -> String {
    let Value::Array(items) = &list.value else { return inline(list) };
    format!("[\n{}]", String::from_iter(items.iter().map(|item| format!("  {},\n", inline(item)))))
}

pub(crate) fn inline(item: &Item) -> String {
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
