//! Finds the columns that are made from the generated keys of new rows, such as the code `T7-12` of ticket 12.
//!
//! Which request gets which key is a matter of chance. Most databases go on counting after an undo, so such a column
//! differs between equal runs, and is masked. SQLite gives the keys of undone rows again, so it would not.

use std::collections::BTreeSet;

use crate::stores::Row;
use serde_json::Value;

use crate::engine::file::template::plain_text;

/// Each column in which a number rises and falls with one of the `keys` in all these rows, with how it does.
pub(super) fn find(rows: &[&Row], keys: &[&String]) -> BTreeSet<(String, String)> {
    let mut found = BTreeSet::new();
    let columns = rows.first().into_iter().flat_map(|row| row.keys()).filter(|column| !keys.contains(column));
    for column in columns {
        for key in keys {
            let rules = rows.iter().map(|row| offsets(row.get(column), row.get(*key)));
            let common = rules.reduce(|common, next| &common & &next).unwrap_or_default();
            // With one key, any constant would fit.
            if rows.iter().any(|row| row.get(*key) != rows[0].get(*key)) {
                let rule = |(index, offset)| (column.clone(), format!("number {index} is {key}{offset:+}"));
                found.extend(common.into_iter().map(rule));
            }
        }
    }
    found
}

/// For each number in a cell, its index and its distance from the key.
fn offsets(cell: Option<&Value>, key: Option<&Value>) -> BTreeSet<(usize, i128)> {
    let Some(key) = key.and_then(Value::as_i64) else { return BTreeSet::new() };
    let text = cell.map(plain_text).unwrap_or_default();
    let numbers = text.split(|it: char| !it.is_ascii_digit()).filter_map(|digits| digits.parse::<u64>().ok());
    numbers.map(|number| i128::from(number) - i128::from(key)).enumerate().collect()
}
