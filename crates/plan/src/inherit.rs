//! Merges a plan into its base plan (`extends`) and applies `remove`.

use std::collections::BTreeSet;

use crate::cascade::{ErrorSubject, ancestors};
use crate::diagnostic::Severity;
use crate::document::{Document, join};
use crate::tree::{Entry, Item, TableNode, Value};
use crate::value::FromValue;

/// Keys whose value selects the other valid settings of their section.
pub(crate) const KIND_KEYS: [&str; 3] = ["kind", "profile", "distribution"];

impl Document {
    /// The paths of inherited settings that are invalid because an extending plan changed the kind
    /// of their section. Call it after all sections are read. For each `(section, source)` in
    /// `kind_sources`, a change of kind in `source` also counts as one in `section`.
    pub fn settings_of_other_kinds(&self, kind_sources: &[(&str, &str)]) -> Vec<String> {
        let errors = self.all_reports();
        let error_paths = errors.iter().filter_map(|error| match &error.about {
            ErrorSubject::Value(path) | ErrorSubject::Unknown { path, .. } | ErrorSubject::Missing { path, .. } => {
                Some(path)
            }
            ErrorSubject::Text | ErrorSubject::Constraint(_) => None,
        });
        let error_paths =
            error_paths.flat_map(|path| ancestors(path)).flat_map(|path| [path, without_index(path)]).collect();
        let mut stale_paths = Vec::new();
        for entry in &self.root.entries {
            let kind_source = kind_sources.iter().find(|(section, _)| *section == entry.key);
            let kind_changed_in =
                match kind_source.and_then(|(_, kind_source)| self.root.get(kind_source)).map(|it| &it.item.value) {
                    Some(Value::Table(kind_source)) => kind_source.kind_changed_in,
                    _ => None,
                };
            self.collect_stale_settings(entry, "", kind_changed_in, &error_paths, &mut stale_paths);
        }
        stale_paths
    }

    /// Collects the invalid settings at or below `entry` that come from a base of the file
    /// that changed the kind. `kind_changed_in` is that file's index; its bases have higher ones.
    fn collect_stale_settings(
        &self,
        entry: &Entry,
        parent_path: &str,
        kind_changed_in: Option<usize>,
        error_paths: &BTreeSet<&str>,
        stale_paths: &mut Vec<String>,
    ) {
        let path = join(parent_path, &entry.key);
        let predates_change =
            kind_changed_in.is_some_and(|source| (source + 1..self.files).contains(&entry.key_span.source));
        match &entry.item.value {
            _ if !error_paths.contains(&*path) => {}
            _ if predates_change => stale_paths.push(path),
            Value::Table(subtable) => {
                let kind_changed_in = kind_changed_in.into_iter().chain(subtable.kind_changed_in).min();
                subtable
                    .entries
                    .iter()
                    .for_each(|it| self.collect_stale_settings(it, &path, kind_changed_in, error_paths, stale_paths));
            }
            _ => {}
        }
    }

    /// Deletes the paths in the plan's `remove` list from `base`.
    pub(crate) fn remove_inherited(&self, base: &mut TableNode, list: &Item) {
        let error = |span, message, help: &str| {
            self.report(Severity::Error, ErrorSubject::Text, span, message, help.to_owned());
        };
        let (Value::Array(items), Ok(paths)) = (&list.value, Vec::<String>::from_value(list)) else {
            let message = format!("`remove` wants a list of settings, not {}", list.found());
            return error(list.span, message, "write it like `remove = [\"faults\", \"client.get\"]`");
        };
        let original_base = base.clone();
        for (path, item) in paths.iter().zip(items) {
            if original_base.find(path).is_none() {
                let help = "name a section or a setting, like `client.get`; a list can only be replaced as a whole";
                error(item.span, format!("`remove`: this plan inherits no `{path}`"), help);
            }
            base.remove(path);
        }
    }

    /// Merges `overrides` into `base`, the table at `path`. Tables are merged key by key; other
    /// values are replaced, and so is a table by `{}`.
    pub(crate) fn overlay(&self, base: &mut TableNode, overrides: TableNode, path: &str) {
        for entry in overrides.entries {
            let inherited = base.get(&entry.key).and_then(|base_entry| base_entry.item.as_str());
            if KIND_KEYS.contains(&&*entry.key) && inherited != entry.item.as_str() {
                base.kind_changed_in = Some(entry.key_span.source);
            }
            let Some(base_entry) = base.get_mut(&entry.key) else {
                base.entries.push(entry);
                continue;
            };
            let is_inline = self.text_at(entry.item.span).starts_with('{');
            match (&mut base_entry.item.value, entry.item.value) {
                (value, Value::Table(table)) if is_inline && table.entries.is_empty() => *value = Value::Table(table),
                (Value::Table(inherited), Value::Table(table)) => {
                    let path = join(path, &entry.key);
                    if table.entries.is_empty() && !inherited.entries.is_empty() {
                        let line = self.file_and_line(entry.key_span);
                        let message = format!("the empty section `[{path}]` at {line} keeps all that it inherits");
                        let help = format!("to take that out, write `remove = ['{path}']` beside `extends`");
                        self.report(Severity::Warning, ErrorSubject::Text, entry.key_span, message, help);
                    }
                    self.overlay(inherited, table, &path);
                }
                (value, new_value) => *value = new_value,
            }
            base_entry.key_span = entry.key_span;
            base_entry.item.span = entry.item.span;
        }
    }
}

/// Strips the array index: `steps[2]` becomes `steps`.
fn without_index(path: &str) -> &str {
    path.split('[').next().unwrap_or(path)
}
