//! Applies the [`table`] of Compose's attributes to a project, and renders it for the manual.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use self::table::{AttributeRow, NETWORKS, SERVICES, Treatment, UNKNOWN, VOLUMES};
use crate::compose::project::ComposeProject;
use crate::compose::service::{items, scalar};

mod table;
#[cfg(test)]
mod tests;

/// What virtual time does not model of a project.
#[derive(Debug, Default)]
pub struct UnmodelledAttributes {
    /// Each names an attribute, its owner and the way out.
    pub refusals: Vec<String>,
    /// The notes on what is ignored.
    pub notes: Vec<String>,
}

impl UnmodelledAttributes {
    /// Looks up each attribute of the project's services, networks and volumes.
    pub fn from_project(project: &ComposeProject) -> UnmodelledAttributes {
        let mut unmodelled = UnmodelledAttributes::default();
        let mut invisible = BTreeSet::new();
        let mut ignored_by_reason: BTreeMap<&str, Vec<String>> = BTreeMap::new();
        for (owner, rows, definition) in definitions(project) {
            for (path, row) in find_rows(rows, "", definition) {
                let attribute = format!("`{path}` of {owner}");
                match row.treatment {
                    Treatment::Modelled => {}
                    Treatment::Invisible => _ = invisible.insert(format!("`{path}`")),
                    Treatment::Ignored => ignored_by_reason.entry(row.text).or_default().push(attribute),
                    Treatment::Refused | Treatment::Outside => {
                        unmodelled.refusals.push(format!("{attribute} ({})", row.text));
                    }
                }
            }
        }
        for (reason, attributes) in ignored_by_reason {
            unmodelled.notes.push(format!("not modelled in virtual time: {}; {reason}", attributes.join(", ")));
        }
        if !invisible.is_empty() {
            let paths = Vec::from_iter(invisible).join(", ");
            unmodelled.notes.push(format!("ignored in virtual time, without effect on any service: {paths}"));
        }
        unmodelled
    }
}

/// The table in Markdown, with a section each for services, networks and volumes.
pub fn attribute_reference() -> String {
    let section = |(title, rows): (&str, &[AttributeRow])| {
        let lines: String = rows.iter().map(markdown_row).collect();
        format!(
            "\n## {title}\n\n| attributes | treatment | what you get, or what to do |\n| --- | --- | --- |\n{lines}"
        )
    };
    [("Services", SERVICES), ("Networks", NETWORKS), ("Volumes", VOLUMES)].map(section).concat()
}

/// The attributes of a service that reach outside the project, whatever their value.
pub(crate) fn outside_attributes(spec: &Value) -> impl Iterator<Item = String> {
    let found = find_rows(SERVICES, "", spec).into_iter();
    found.filter(|(_, row)| row.treatment == Treatment::Outside).map(|(path, _)| path)
}

/// Each service, network and volume: its description, its part of the table, and its attributes.
fn definitions(project: &ComposeProject) -> Vec<(String, &'static [AttributeRow], &Value)> {
    let without_replicas = BTreeMap::from_iter(project.services.values().map(|it| (&it.written_as, &it.spec)));
    let services = without_replicas.into_iter().map(|(name, it)| (format!("the service `{name}`"), SERVICES, it));
    let networks = project.resources("networks").map(|(name, it)| (format!("the network `{name}`"), NETWORKS, it));
    let volumes = project.resources("volumes").map(|(name, it)| (format!("the volume `{name}`"), VOLUMES, it));
    services.chain(networks).chain(volumes).collect()
}

/// The row of each attribute that is set in `value`, by its path. `prefix` is empty or ends with a dot.
fn find_rows(rows: &'static [AttributeRow], prefix: &str, value: &Value) -> BTreeMap<String, &'static AttributeRow> {
    let has_rows_below = |prefix: &str| rows.iter().flat_map(paths).any(|path| path.starts_with(prefix));
    let row_of = |path: &str| rows.iter().find(|row| paths(row).any(|it| it == path));
    let fields = value.as_object().into_iter().flatten();
    let each_entry = format!("{prefix}*.");
    if has_rows_below(&each_entry) {
        let entries = fields.map(|(_, entry)| entry).chain(items(value));
        return entries.flat_map(|entry| find_rows(rows, &each_entry, entry)).collect();
    }
    let mut found = BTreeMap::new();
    for (key, value) in fields.filter(|(key, _)| !key.starts_with("x-")) {
        let path = format!("{prefix}{key}");
        let below = format!("{path}.");
        let with_value = format!("{path}={}", scalar(value).unwrap_or_default());
        if has_rows_below(&below) {
            found.extend(find_rows(rows, &below, value));
        } else if let Some(row) = row_of(&with_value) {
            found.insert(with_value, row);
        } else if is_set(value) {
            let row = row_of(&path).unwrap_or(&UNKNOWN);
            found.insert(path, row);
        }
    }
    found
}

fn is_set(value: &Value) -> bool {
    match value {
        Value::Null => false,
        Value::Bool(flag) => *flag,
        Value::Number(_) => true,
        Value::String(text) => !text.is_empty(),
        Value::Array(items) => !items.is_empty(),
        Value::Object(fields) => !fields.is_empty(),
    }
}

fn paths(row: &AttributeRow) -> impl Iterator<Item = &'static str> {
    row.paths.split(' ')
}

fn markdown_row(row: &AttributeRow) -> String {
    let treatment = match row.treatment {
        Treatment::Modelled => "modelled",
        Treatment::Invisible => "ignored, without effect",
        Treatment::Ignored => "ignored",
        Treatment::Refused => "refused",
        Treatment::Outside => "refused, also under Docker",
    };
    let attributes = row.paths.replace(' ', "`, `").replace('=', ": ");
    format!("| `{attributes}` | {treatment} | {} |\n", row.text)
}
