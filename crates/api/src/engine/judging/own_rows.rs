//! Tells the rows of one trial from those of others: they have its tag, or refer to a row that is its own.

use std::collections::{BTreeMap, BTreeSet};

use crate::stores::{Row, RowChange, Table};
use serde_json::Value;

use super::observation::Observation;
use super::rows::RowReader;
use super::state::looks_like_id;
use crate::engine::file::template::plain_text;

/// By their tables. Rows that were there before belong to no trial.
pub(crate) fn select(
    tables: &BTreeMap<String, Table>,
    changes: &[RowChange],
    trial: &Observation,
) -> BTreeMap<String, Vec<Value>> {
    let reader = RowReader { tables, ignore: &[], clock: None };
    let inserted = changes.iter().filter(|change| change.before.is_none());
    let mut open = Vec::from_iter(inserted.filter_map(|change| Some((change.table.as_str(), change.after.as_ref()?))));
    // With the ids of its objects, a row is also found after its parent was deleted.
    let mut keys = BTreeSet::from_iter(trial.objects.iter().map(|object| (object.noun.as_str(), object.id.clone())));
    let mut own: BTreeMap<String, Vec<Value>> = BTreeMap::new();
    loop {
        let is_own = |(table, row): &mut (&str, &Row)| {
            row.iter().any(|(column, value)| {
                let text = plain_text(value);
                let mut parents = keys.iter().filter(|(_, key)| *key == text);
                text.contains(&trial.tag)
                    || parents.any(|(parent, _)| looks_like_id(&text) || reader.refers_to(table, column, parent))
            })
        };
        let found = Vec::from_iter(open.extract_if(.., is_own));
        if found.is_empty() {
            return own;
        }
        for (table, row) in found {
            keys.insert((table, reader.key(table, row)));
            own.entry(table.into()).or_default().push(row.clone().into());
        }
    }
}
