//! Shows the rows and columns in which a trial differs from its serial runs.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::engine::file::template::plain_text;
use crate::engine::judging::model::Execution;
use crate::engine::judging::rows::KEY;
use crate::engine::judging::state::FieldId;
use crate::engine::judging::view::{View, ViewKind};
use crate::engine::text::excerpt;

const MAX_ROWS: usize = 10;
/// A row shows more only if they all differ.
const USUAL_COLUMNS: usize = 4;
const MAX_COLUMNS: usize = 12;
const MAX_VALUE_CHARACTERS: usize = 40;

/// One view of some executions.
pub(super) struct RowTable<'a> {
    pub view: &'a View,
    /// Each with its name.
    pub executions: &'a [(String, &'a Execution)],
    pub masks: &'a BTreeSet<String>,
    /// The columns that differ, or that the statement behind the violation has looked at.
    pub telling_columns: Vec<&'a str>,
    /// The values that the requests have sent.
    pub sent: &'a BTreeSet<String>,
}

impl RowTable<'_> {
    pub fn lines(&self) -> Vec<String> {
        self.executions.iter().flat_map(|(name, execution)| self.lines_of(name, execution)).collect()
    }

    fn lines_of(&self, name: &str, execution: &Execution) -> Vec<String> {
        let rows = execution.state.found(self.view);
        let differing = Vec::from_iter(rows.iter().filter(|row| self.differs(row)));
        let heading = match (rows, differing.len()) {
            ([], _) => return vec![format!("  {name}: none")],
            ([row], _) => return vec![format!("  {name}: {}", self.text(row))],
            (_, count) if count == rows.len() => format!("  {name}: {count} rows"),
            (_, 0) => format!("  {name}: {} rows, all of which the others have too", rows.len()),
            _ => format!("  {name}: {} rows, among them", rows.len()),
        };
        let shown = differing.iter().take(MAX_ROWS).map(|row| format!("    {}", self.text(row)));
        let more = (differing.len() > MAX_ROWS).then(|| format!("    and {} more", differing.len() - MAX_ROWS));
        [heading].into_iter().chain(shown).chain(more).collect()
    }

    /// Whether some execution has it more often than another.
    fn differs(&self, row: &Value) -> bool {
        let cells = self.unmasked(row);
        let count = |execution: &Execution| {
            execution.state.found(self.view).iter().filter(|other| self.unmasked(other) == cells).count()
        };
        BTreeSet::from_iter(self.executions.iter().map(|(_, execution)| count(execution))).len() > 1
    }

    fn unmasked<'r>(&self, row: &'r Value) -> Vec<(&'r String, &'r Value)> {
        let cells = row.as_object().into_iter().flatten();
        cells.filter(|(column, _)| !self.masks.contains(&FieldId::new(self.view, column).name())).collect()
    }

    /// Whether it has a value in one execution that it lacks in another, however many rows they have.
    fn has_other_values(&self, column: &str) -> bool {
        let tables = self.executions.iter().map(|(_, execution)| execution.state.found(self.view));
        let values = |rows: &[Value]| BTreeSet::from_iter(rows.iter().map(|row| row[column].to_string()));
        let is_masked = self.masks.contains(&FieldId::new(self.view, column).name());
        !is_masked && BTreeSet::from_iter(tables.filter(|rows| !rows.is_empty()).map(values)).len() > 1
    }

    /// The telling columns first, then what was sent, then the references, and last what says little.
    fn text(&self, row: &Value) -> String {
        let mut cells = Vec::from_iter(row.as_object().into_iter().flatten().filter(|(column, _)| *column != KEY));
        let empty = Value::from("<empty>");
        let others = self.executions.iter().flat_map(|(_, execution)| execution.state.found(self.view));
        let columns = BTreeSet::from_iter(others.filter_map(Value::as_object).flat_map(|other| other.keys()));
        let telling = BTreeSet::from_iter(self.telling_columns.iter().copied());
        // A telling name may also be that of a part of a column, or of several together.
        let telling_names = self.telling_columns.join("\n");
        if self.view.kind == ViewKind::New {
            let is_telling = |column: &str| telling.contains(column) || self.has_other_values(column);
            let is_lacking = |column: &&String| row.get(column).is_none() && is_telling(column);
            cells.extend(columns.into_iter().filter(is_lacking).map(|column| (column, &empty)));
        }
        cells.sort_by_cached_key(|(column, value)| {
            let is_telling =
                telling.contains(column.as_str()) || self.has_other_values(column) || telling_names.contains(*column);
            let says_little =
                matches!(value.as_str(), Some("<time>" | "<secret>")) || value.is_boolean() || **value == 0;
            (!is_telling, says_little, !self.sent.contains(&plain_text(value)), !base::names::is_id(column))
        });
        let show = |(column, value): &(&String, &Value)| format!("{column} = {}", short_cell(value));
        let key = row[KEY].as_str().map(|key| format!("({}) ", short(key))).unwrap_or_default();
        let differing = cells.iter().rposition(|(column, _)| self.has_other_values(column)).map_or(0, |last| last + 1);
        let count = differing.clamp(USUAL_COLUMNS, MAX_COLUMNS);
        let more = if cells.len() > count { ", …" } else { "" };
        format!("{key}{}{more}", Vec::from_iter(cells.iter().take(count).map(show)).join(", "))
    }
}

/// Long lists mostly begin alike, so their lengths tell them apart.
pub(super) fn short_cell(value: &Value) -> String {
    let text = plain_text(value);
    match value.as_array().filter(|_| text.chars().count() > MAX_VALUE_CHARACTERS) {
        Some(items) => format!("a list of {}: {}", items.len(), short(&text)),
        None => short(&text),
    }
}

pub(super) fn short(value: &str) -> String {
    base::draw::shorten(&excerpt(value), MAX_VALUE_CHARACTERS)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_list_that_is_cut_shows_its_length() {
        assert!(short_cell(&json!(vec!["acknowledged"; 9])).starts_with("a list of 9: [\"ack"));
        assert_eq!(short_cell(&json!(["storage"])), "[\"storage\"]");
    }

    #[test]
    fn a_differing_column_is_shown_also_if_the_numbers_of_rows_differ() {
        let row = |quantity: u32| json!({"a": 1, "b": 1, "c": 1, "d": 1, "quantity": quantity});
        let execution = |rows: Value| {
            let state = json!({"is_of_rows": true, "readings": [{"view": "new lines", "found": rows}]});
            serde_json::from_value::<Execution>(json!({ "state": state })).unwrap()
        };
        let trial = execution(json!([row(2), row(2)]));
        let mut whole = row(4);
        whole["order_id"] = 7.into();
        let serial = execution(json!([whole]));
        let table = RowTable {
            view: &"new lines".into(),
            executions: &[("at once".into(), &trial), ("in turn".into(), &serial)],
            masks: &BTreeSet::new(),
            telling_columns: Vec::new(),
            sent: &BTreeSet::new(),
        };
        assert_eq!(
            table.lines()[2..],
            [
                "    order_id = <empty>, quantity = 2, a = 1, b = 1, …",
                "  in turn: order_id = 7, quantity = 4, a = 1, b = 1, …"
            ]
        );
    }
}
