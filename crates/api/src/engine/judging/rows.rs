//! Makes an observation from the rows that a trial has changed.
//!
//! A table has up to three views: its new, its changed and its deleted rows. A time is only set or
//! unset. The generated key of a new row is left out, and a reference to it becomes `<new TABLE>`.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use crate::stores::{Row, RowChange, Table};
use base::names::is_id;
use import::values::noun;
use serde_json::Value;

use super::observation::{Observation, Reading};
use super::state::{FieldId, looks_like_id, without_times};
use super::view::{View, ViewKind};
use crate::engine::file::template::plain_text;

pub(crate) mod alignment;
mod derived_columns;

/// The field that names a row which was there before.
pub(crate) const KEY: &str = "(row)";

/// A row in which only masked columns have changed is no changed row.
/// `None` if that leaves the observation as it is.
pub(super) fn without_masked_updates(observation: &Observation, masks: &BTreeSet<String>) -> Option<Observation> {
    let is_kept = |view: &View, row: &Value| {
        let is_compared = |column: &String| column != KEY && !masks.contains(&FieldId::new(view, column).name());
        view.kind != ViewKind::Changed || row.as_object().is_some_and(|cells| cells.keys().any(is_compared))
    };
    let is_whole =
        |Reading { view, found, .. }: &Reading| !found.is_empty() && found.iter().all(|row| is_kept(view, row));
    if observation.readings.iter().all(is_whole) {
        return None;
    }
    let mut observation = observation.clone();
    for Reading { view, found, .. } in &mut observation.readings {
        found.retain(|row| is_kept(view, row));
    }
    observation.readings.retain(|reading| !reading.found.is_empty());
    Some(observation)
}

pub(crate) struct RowReader<'a> {
    pub tables: &'a BTreeMap<String, Table>,
    /// Tables, and columns like `users.last_seen`.
    pub ignore: &'a [String],
    /// The server's clock in seconds of the Unix epoch.
    pub clock: Option<i64>,
}

/// The generated keys of the new rows, each with its tables.
type NewKeys<'a> = BTreeMap<String, BTreeSet<&'a str>>;

impl RowReader<'_> {
    pub fn is_compared(&self, change: &RowChange) -> bool {
        !self.ignore.contains(&change.table)
    }

    pub fn observation(&self, changes: &[RowChange]) -> Observation {
        let mut new_keys = NewKeys::new();
        for change in changes.iter().filter(|change| change.before.is_none()) {
            if let Some((_, key)) = change.after.as_ref().and_then(|row| self.generated_key(&change.table, row)) {
                new_keys.entry(plain_text(key)).or_default().insert(&change.table);
            }
        }
        let mut seen = BTreeSet::new();
        let mut readings = Vec::new();
        let mut derived_fields = BTreeSet::new();
        for first in changes.iter().filter(|it| self.is_compared(it) && seen.insert(&it.table)) {
            readings.extend(self.readings(&first.table, changes, &new_keys));
            derived_fields.extend(self.derived_fields(&first.table, changes, &new_keys));
        }
        Observation { readings, derived_fields, is_of_rows: true, ..Observation::default() }
    }

    /// The fields of a table's new rows that are made from their own keys, or from those of other new rows.
    fn derived_fields(&self, table: &str, changes: &[RowChange], new_keys: &NewKeys<'_>) -> Vec<(String, String)> {
        let inserts = changes.iter().filter(|change| change.table == table && change.before.is_none());
        let rows = Vec::from_iter(inserts.filter_map(|change| change.after.as_ref()));
        let Some(first) = rows.first() else { return Vec::new() };
        let own_key = self.generated_key(table, first).map(|(column, _)| column);
        let is_key = |(column, value): &(&String, &Value)| {
            let mut owners = new_keys.get(&plain_text(value)).into_iter().flatten();
            Some(*column) == own_key || owners.any(|owner| self.refers_to(table, column, owner))
        };
        let keys = Vec::from_iter(first.iter().filter(is_key).map(|(column, _)| column));
        let view = ViewKind::New.of(table);
        let derived = derived_columns::find(&rows, &keys).into_iter();
        derived.map(|(column, rule)| (FieldId::new(&view, &column).name(), rule)).collect()
    }

    /// Like `posts.views`.
    pub fn updated_columns(&self, changes: &[RowChange]) -> BTreeSet<String> {
        let mut all = BTreeSet::new();
        for change in changes.iter().filter(|change| self.is_compared(change)) {
            if let (Some(before), Some(after)) = (&change.before, &change.after) {
                let [before, after] = [before, after].map(|row| self.cells(&change.table, row, &NewKeys::new()));
                all.extend(changed_cells(&before, after).keys().map(|column| format!("{}.{column}", change.table)));
            }
        }
        all
    }

    fn readings(&self, table: &str, changes: &[RowChange], new_keys: &NewKeys<'_>) -> Vec<Reading> {
        let cells = |row: &Row| self.cells(table, row, new_keys);
        let mut new = Vec::new();
        let mut changed = Vec::new();
        let mut deleted = Vec::new();
        for change in changes.iter().filter(|change| change.table == table) {
            match (&change.before, &change.after) {
                (None, Some(after)) => new.push(cells(after)),
                (Some(before), None) => deleted.push(cells(before)),
                (Some(before), Some(after)) => {
                    let mut row = changed_cells(&cells(before), cells(after));
                    if !row.is_empty() {
                        row.insert(KEY.into(), self.shown_key(table, before).into());
                        changed.push(row);
                    }
                }
                (None, None) => {}
            }
        }
        // Applications often delete the rows of a list, and insert them again.
        let (new, deleted) = (without(&new, &deleted), without(&deleted, &new));
        let reading = |(kind, rows): (ViewKind, Vec<Row>)| Reading {
            view: kind.of(table),
            error: None,
            found: rows.into_iter().map(|row| super::observation::redacted("", &row.into())).collect(),
        };
        let views = [(ViewKind::New, new), (ViewKind::Changed, changed), (ViewKind::Deleted, deleted)];
        views.into_iter().filter(|(_, rows)| !rows.is_empty()).map(reading).collect()
    }

    /// The values that are compared. Each field of a JSON object is one.
    fn cells(&self, table: &str, row: &Row, new_keys: &NewKeys<'_>) -> Row {
        let generated = self.generated_key(table, row).map(|(column, _)| column);
        let mut open = Vec::from_iter(row.clone().into_iter().filter(|(column, _)| Some(column) != generated));
        let mut cells = Row::new();
        while let Some((column, value)) = open.pop() {
            match parsed(value) {
                _ if self.ignore.contains(&format!("{table}.{column}")) || is_version(&column) => {}
                Value::Null => {}
                // A form turns null into an empty text.
                Value::String(text) if text.is_empty() => {}
                Value::Object(fields) => {
                    let name = |name: String| if new_keys.contains_key(&name) { "<new>".into() } else { name };
                    open.extend(fields.into_iter().map(|(field, value)| (format!("{column}.{}", name(field)), value)));
                }
                value => {
                    let text = plain_text(&value);
                    let mut owners = new_keys.get(&text).into_iter().flatten();
                    let cell = match owners.find(|owner| looks_like_id(&text) || self.refers_to(table, &column, owner))
                    {
                        Some(owner) => format!("<new {owner}>").into(),
                        None => without_times(&column, value, self.clock),
                    };
                    cells.insert(column, cell);
                }
            }
        }
        cells
    }

    fn generated_key<'r>(&self, table: &str, row: &'r Row) -> Option<(&'r String, &'r Value)> {
        let table = self.tables.get(table)?;
        let [column] = &table.key[..] else { return None };
        let (column, value) = row.get_key_value(column)?;
        let is_generated = value.is_number() || value.as_str().is_some_and(looks_like_id);
        (is_generated && !table.references.contains_key(column)).then_some((column, value))
    }

    /// By a foreign key, or without one by the name of the column.
    pub fn refers_to(&self, table: &str, column: &str, parent: &str) -> bool {
        match self.tables.get(table).and_then(|table| table.references.get(column)) {
            Some(declared) => declared == parent,
            None => is_id(column) && noun(column) == noun(parent),
        }
    }

    /// The table to which a column refers. Of several that fit its name, `users` is likelier than `groups_users`.
    pub fn parent_of(&self, table: &str, column: &str) -> Option<&String> {
        self.tables.keys().filter(|parent| self.refers_to(table, column, parent)).min_by_key(|parent| parent.len())
    }

    /// The values of its primary key.
    pub fn key_values(&self, table: &str, row: &Row) -> Vec<String> {
        self.key_cells(table, row).map(|(_, value)| plain_text(value)).collect()
    }

    /// The same as one text.
    pub fn key(&self, table: &str, row: &Row) -> String {
        self.key_values(table, row).join(", ")
    }

    /// `id 7`.
    fn shown_key(&self, table: &str, row: &Row) -> String {
        let show = |(column, value): (&String, &Value)| {
            format!("{column} {}", plain_text(&super::observation::redacted(column, value)))
        };
        Vec::from_iter(self.key_cells(table, row).map(show)).join(", ")
    }

    fn key_cells<'r>(&self, table: &str, row: &'r Row) -> impl Iterator<Item = (&'r String, &'r Value)> {
        self.tables.get(table).into_iter().flat_map(|table| &table.key).filter_map(|column| row.get_key_value(column))
    }
}

/// The difference of two multisets.
fn without(rows: &[Row], others: &[Row]) -> Vec<Row> {
    let mut counts: HashMap<&Row, usize> = HashMap::new();
    others.iter().for_each(|row| *counts.entry(row).or_default() += 1);
    let mut rest = Vec::new();
    for row in rows {
        match counts.get_mut(row) {
            Some(count @ 1..) => *count -= 1,
            _ => rest.push(row.clone()),
        }
    }
    rest
}

fn changed_cells(before: &Row, mut after: Row) -> Row {
    for column in before.keys() {
        after.entry(column).or_insert_with(|| "<empty>".into());
    }
    after.retain(|column, value| before.get(column) != Some(value));
    after
}

/// Many applications keep JSON in columns of text.
fn parsed(value: Value) -> Value {
    let json = value.as_str().filter(|text| text.starts_with(['{', '[']));
    json.and_then(|text| serde_json::from_str(text).ok()).unwrap_or(value)
}

/// Whether a repeated write counts as a new version is the application's choice.
pub(crate) fn is_version(column: &str) -> bool {
    matches!(column, "version" | "lock_version" | "row_version" | "etag")
}

#[cfg(test)]
mod tests;
