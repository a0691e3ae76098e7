//! Describes the sections of a plan and their settings as data, and renders that as the Markdown of
//! the reference pages. Readers take constant defaults from the same declarations.

use crate::document::{Document, KeyRole, join};
use crate::tree::{self, Item};
use crate::value::FromValue;

pub use base::{Field, field};

/// Describes one plan section and its settings. A section whose settings depend on a choice has
/// several descriptions with the same path.
#[derive(Clone, Copy, Debug)]
pub struct Section {
    /// Its path: `load`, or `faults.at[]` for each element of a list.
    pub path: &'static str,
    /// The key and value under which these settings apply; `None` if they always apply.
    pub when: Option<(&'static str, &'static str)>,
    /// Its purpose, in one sentence.
    pub about: &'static str,
    /// Its settings.
    pub fields: &'static [Field],
}

/// The declared default of a setting: the text of [`Field::default`] up to a `;`, without
/// backticks. As with `--set`, what is not TOML is a string.
///
/// # Panics
/// If the setting is not among `fields`, or its default does not parse as `T`.
pub fn default_of<T: FromValue>(fields: &[Field], key: &str) -> T {
    T::from_value(&default_item(fields, key)).unwrap_or_else(|error| panic!("the default of `{key}`: {error:?}"))
}

fn default_item(fields: &[Field], key: &str) -> Item {
    let field = fields.iter().find(|field| field.key == key).unwrap_or_else(|| panic!("`{key}` is not declared"));
    let text = field.default.split(';').next().unwrap_or_default().trim_matches('`');
    tree::literal(text).or_else(|| tree::literal(&crate::toml_text::string(text))).expect("a string is TOML")
}

/// The reference of these sections, in Markdown.
pub fn markdown(sections: &[Section]) -> String {
    let mut out = String::new();
    for section in sections {
        let header = header(section.path);
        match section.when {
            None => out.push_str(&format!("## `{header}`\n\n")),
            Some((key, value)) => out.push_str(&format!("### `{header}` with `{key} = \"{value}\"`\n\n")),
        }
        out.push_str(&format!("{}\n\n{}", sentence(section.about), table(section.fields)));
    }
    out
}

/// The settings as a table in Markdown; nothing when there are none.
pub fn table(fields: &[Field]) -> String {
    if fields.is_empty() {
        return String::new();
    }
    let mut out = "| setting | takes | default | |\n| --- | --- | --- | --- |\n".to_owned();
    for Field { key, kind, default, about } in fields {
        out.push_str(&format!("| `{key}` | {kind} | {default} | {about} |\n"));
    }
    out.push('\n');
    out
}

/// Capitalizes a fragment and ends it with a full stop.
pub fn sentence(text: &str) -> String {
    let mut chars = text.chars();
    let mut out: String = chars.next().map_or(String::new(), |first| first.to_uppercase().chain(chars).collect());
    if !out.ends_with('.') {
        out.push('.');
    }
    out
}

/// `[load]`, `[[faults.at]]`; the top of the plan has none.
fn header(path: &str) -> String {
    match path.strip_suffix("[]") {
        // TOML headers of nested lists have no indices either.
        Some(list) => format!("[[{}]]", list.replace("[]", "")),
        None if path.is_empty() => "top of the plan".to_owned(),
        None => format!("[{}]", path.replace("[]", "")),
    }
}

/// The settings that readers looked up in this document and that no section describes. A test keeps
/// this empty.
pub fn undocumented(document: &Document, sections: &[Section]) -> Vec<String> {
    let known_keys = document.known_keys.borrow();
    let mut missing = Vec::new();
    for (path, keys) in known_keys.iter() {
        let path = without_indices(path);
        let described = |key: &str| {
            let mut matching = sections.iter().filter(|section| section.path == path);
            matching.any(|section| section.fields.iter().any(|field| field.key == key))
        };
        let undescribed = keys.iter().filter(|it| it.role == KeyRole::Value && !described(&it.key));
        missing.extend(undescribed.map(|it| join(&path, &it.key)));
    }
    missing.sort();
    missing.dedup();
    missing
}

/// Every look-up in this document as (section path, key, [kind](FromValue::kind) of the type). A
/// test compares them with the declarations.
pub fn kinds_read(document: &Document) -> Vec<(String, String, String)> {
    let mut read = Vec::new();
    for (path, keys) in document.known_keys.borrow().iter() {
        for known in keys {
            read.extend(known.kinds.iter().map(|kind| (without_indices(path), known.key.clone(), kind.clone())));
        }
    }
    read
}

/// `faults.at[3]` is described as `faults.at[]`.
fn without_indices(path: &str) -> String {
    let mut out = String::new();
    let mut inside = false;
    for c in path.chars() {
        inside = (inside || c == '[') && c != ']';
        if !inside || c == '[' {
            out.push(c);
        }
    }
    out
}
