//! Shows the rows and columns in which a trial differs from its serial runs.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::file::template::plain_text;
use crate::judging::model::Execution;
use crate::judging::rows::KEY;
use crate::judging::state::FieldId;
use crate::judging::view::{View, ViewKind};
use crate::text::excerpt;

const MAX_ROWS: usize = 3;
const MAX_COLUMNS: usize = 4;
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
            (_, 0) => format!("  {name}: {} rows, which all have", rows.len()),
            _ => format!("  {name}: {} rows, among them", rows.len()),
        };
        let shown = differing.iter().take(MAX_ROWS).map(|row| format!("    {}", self.text(row)));
        [heading].into_iter().chain(shown).collect()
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

    /// The telling columns first, then what was sent, then the references, and last what says little.
    fn text(&self, row: &Value) -> String {
        let mut cells = Vec::from_iter(row.as_object().into_iter().flatten().filter(|(column, _)| *column != KEY));
        let empty = Value::from("<empty>");
        let others = self.executions.iter().flat_map(|(_, execution)| execution.state.found(self.view));
        let columns = BTreeSet::from_iter(others.filter_map(Value::as_object).flat_map(|other| other.keys()));
        if self.view.kind == ViewKind::New {
            let is_lacking =
                |column: &&String| row.get(column).is_none() && self.telling_columns.contains(&column.as_str());
            cells.extend(columns.into_iter().filter(is_lacking).map(|column| (column, &empty)));
        }
        cells.sort_by_key(|(column, value)| {
            let is_telling = self.telling_columns.iter().any(|it| it.contains(*column));
            let says_little =
                matches!(value.as_str(), Some("<time>" | "<secret>")) || value.is_boolean() || **value == 0;
            (!is_telling, says_little, !self.sent.contains(&plain_text(value)), !openapi::is_id(column))
        });
        let show = |(column, value): &(&String, &Value)| format!("{column} = {}", short(&plain_text(value)));
        let key = row[KEY].as_str().map(|key| format!("({}) ", short(key))).unwrap_or_default();
        let more = if cells.len() > MAX_COLUMNS { ", …" } else { "" };
        format!("{key}{}{more}", Vec::from_iter(cells.iter().take(MAX_COLUMNS).map(show)).join(", "))
    }
}

pub(super) fn short(value: &str) -> String {
    draw::shorten(&excerpt(value), MAX_VALUE_CHARACTERS)
}
