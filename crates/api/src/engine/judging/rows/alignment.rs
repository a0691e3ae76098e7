//! Makes the rows of two starts of a system comparable.
//!
//! The same steps give their rows other random keys and codes after each start, and may insert them in
//! another order. So each row of the later start is laid beside the most similar row of the first, and
//! its key and its codes are replaced by those.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::stores::{Row, RowChange};
use import::values::is_variable;
use serde_json::Value;

use super::RowReader;
use crate::engine::judging::state::without_times;

/// A shorter text may be a part of another by chance.
const MIN_CODE_BYTES: usize = 8;
/// A row is compared with so many of the oldest rows of its table that have no partner yet.
const MAX_CANDIDATES: usize = 100;

/// For values of a later start, those of the first.
#[derive(Default)]
pub(crate) struct RowAlignment {
    /// These are replaced anywhere, also inside a text.
    codes: BTreeMap<String, String>,
    /// By table. These are replaced only in its key and in references to it.
    ids: BTreeMap<String, BTreeMap<i64, i64>>,
}

impl RowAlignment {
    /// Takes what the same steps have written after each of the two starts.
    pub fn new(reader: &RowReader<'_>, first: &[RowChange], later: &[RowChange]) -> RowAlignment {
        let mut unpaired: BTreeMap<&str, VecDeque<&Row>> = BTreeMap::new();
        written_rows(first).for_each(|(table, row)| unpaired.entry(table).or_default().push_back(row));
        let first_values = written_rows(first).flat_map(|(_, row)| row.values());
        let first_texts = BTreeSet::from_iter(first_values.filter_map(Value::as_str));
        let mut alignment = RowAlignment::default();
        for (table, row) in written_rows(later) {
            let candidates = unpaired.entry(table).or_default();
            let Some(partner) = alignment.take_partner(reader, table, row, candidates) else { continue };
            alignment.add_id(reader, table, row, partner);
            for (column, value) in row {
                let Some(code) = code_in(reader, column, value).filter(|it| !first_texts.contains(it)) else {
                    continue;
                };
                if let Some(first_code) = partner.get(column).and_then(Value::as_str) {
                    alignment.codes.entry(code.into()).or_insert_with(|| first_code.into());
                }
            }
        }
        alignment.ids.values_mut().for_each(keep_distinct);
        alignment
    }

    pub fn apply(&self, reader: &RowReader<'_>, changes: &mut [RowChange]) {
        for change in changes {
            for (column, value) in change.before.iter_mut().chain(&mut change.after).flatten() {
                let whole = self.first_value(reader, &change.table, column, value);
                *value = whole.unwrap_or_else(|| self.with_first_codes(value));
            }
        }
    }

    /// The row with the most equal values, and of those the oldest.
    fn take_partner<'r>(
        &self,
        reader: &RowReader<'_>,
        table: &str,
        row: &Row,
        candidates: &mut VecDeque<&'r Row>,
    ) -> Option<&'r Row> {
        let key = reader.generated_key(table, row).map(|(column, _)| column);
        let mut cells = Vec::new();
        for (column, value) in row.iter().filter(|(column, _)| Some(*column) != key) {
            cells.push((column, self.first_value(reader, table, column, value).unwrap_or_else(|| value.clone())));
        }
        let likeness = |other: &Row| cells.iter().filter(|(column, value)| other.get(*column) == Some(value)).count();
        let best =
            (0..candidates.len().min(MAX_CANDIDATES)).min_by_key(|index| Reverse(likeness(candidates[*index])))?;
        candidates.remove(best)
    }

    fn add_id(&mut self, reader: &RowReader<'_>, table: &str, row: &Row, partner: &Row) {
        let ids = [row, partner].map(|row| reader.generated_key(table, row)?.1.as_i64());
        if let [Some(later), Some(first)] = ids
            && later != first
        {
            self.ids.entry(table.into()).or_default().insert(later, first);
        }
    }

    /// `None` unless the whole value is a known id or code.
    fn first_value(&self, reader: &RowReader<'_>, table: &str, column: &str, value: &Value) -> Option<Value> {
        let Some(id) = value.as_i64() else { return Some(self.codes.get(value.as_str()?)?.as_str().into()) };
        let is_key = reader.tables.get(table).is_some_and(|it| it.key == [column]);
        let is_owner = |owner: &str| (is_key && owner == table) || reader.refers_to(table, column, owner);
        let (_, ids) = self.ids.iter().find(|(owner, ids)| ids.contains_key(&id) && is_owner(owner))?;
        Some(ids[&id].into())
    }

    fn with_first_codes(&self, value: &Value) -> Value {
        match value {
            Value::String(text) => self.replace_codes(text).into(),
            Value::Array(items) => items.iter().map(|item| self.with_first_codes(item)).collect(),
            Value::Object(fields) => {
                fields.iter().map(|(name, it)| (self.replace_codes(name), self.with_first_codes(it))).collect()
            }
            other => other.clone(),
        }
    }

    fn replace_codes(&self, text: &str) -> String {
        let found = self.codes.iter().filter(|(code, _)| text.contains(*code));
        found.fold(text.into(), |text, (code, first)| text.replace(code, first))
    }
}

fn written_rows(changes: &[RowChange]) -> impl Iterator<Item = (&str, &Row)> {
    changes.iter().filter_map(|change| Some((change.table.as_str(), change.after.as_ref()?)))
}

/// The text of a value that may be random.
fn code_in<'v>(reader: &RowReader<'_>, column: &str, value: &'v Value) -> Option<&'v str> {
    let text = value.as_str().filter(|text| text.len() >= MIN_CODE_BYTES && is_variable(text))?;
    (without_times(column, value.clone(), reader.clock) == *value).then_some(text)
}

/// If 4 becomes 5, then a new row with the id 5 must become something else.
fn keep_distinct(ids: &mut BTreeMap<i64, i64>) {
    for first in ids.clone().into_values() {
        ids.entry(first).or_insert(first.wrapping_neg());
    }
}
