//! An object and its entry in a list must go on agreeing, in the fields in which they did at first.

use serde_json::Value;

use super::state::{ApiState, FOUND, FieldId, Fields, MISSING, STATUS};

/// What envelopes call their list.
const LIST_NAMES: [&str; 5] = ["data", "items", "results", "result", "content"];

/// The fields that no longer agree, each in the object and in its entry.
pub(super) fn mismatches(before: &ApiState, after: &ApiState) -> Vec<[FieldId; 2]> {
    let [before, after] = [before, after].map(|state| Vec::from_iter(state.views()));
    let (&[(item_view, old_item), (entry_view, old_entry)], &[(_, item), (_, entry)]) = (&before[..], &after[..])
    else {
        return Vec::new();
    };
    let ids = |in_item: &str, in_entry: &str| [FieldId::new(item_view, in_item), FieldId::new(entry_view, in_entry)];
    let has_status = |fields: &Fields, status: &str| fields[STATUS] == [status];
    // An entry that has changed may be a tombstone.
    if has_status(item, MISSING) && has_status(entry, FOUND) && entry == old_entry {
        return vec![ids(STATUS, STATUS)];
    }
    // Its object has not changed, so the list was stale.
    if has_status(old_item, FOUND) && has_status(old_entry, MISSING) && has_status(entry, FOUND) && item == old_item {
        return vec![ids(STATUS, STATUS)];
    }
    // A list may leave out what is closed or archived.
    if !has_status(item, FOUND) || !has_status(entry, FOUND) {
        return Vec::new();
    }
    let mut found = Vec::new();
    for (field, old) in old_item {
        // The object may be in an envelope, which its entry is not.
        let unwrapped = field.split_once('.').map(|(_, inner)| inner).filter(|inner| !old_item.contains_key(*inner));
        let listed = if old_entry.contains_key(field) { field } else { unwrapped.unwrap_or(field) };
        // Lists often leave long texts empty.
        let has_agreed = old_entry.get(listed) == Some(old) && *old != ["\"\""];
        if has_agreed && item.get(field) != entry.get(listed) {
            found.push(ids(field, listed));
        }
    }
    found
}

/// The list in a response, which may be in an envelope like `{"data": {"items": [...]}}`.
pub(crate) fn entries(response: &Value) -> Option<&Vec<Value>> {
    let Value::Object(envelope) = response else { return response.as_array() };
    let usual = LIST_NAMES.iter().find_map(|name| entries(envelope.get(*name)?));
    // Beside the objects, there may be their ids or the names of their columns.
    let merits = |list: &&Vec<Value>| (list.iter().any(Value::is_object), list.len());
    usual.or_else(|| envelope.values().filter_map(entries).max_by_key(merits))
}

/// Whether it has a list under a usual name, so that its other fields only describe that list.
pub(crate) fn is_list_envelope(response: &Value) -> bool {
    LIST_NAMES.iter().any(|name| response[name].is_array())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::engine::judging::observation::{Observation, Reading};

    /// Each state is the object and its entry, with null for one that is missing.
    #[track_caller]
    fn check(before: [Value; 2], after: [Value; 2], expected: &[&str]) {
        let reading = |(view, value): (&str, Value)| Reading {
            view: view.into(),
            error: None,
            found: Vec::from_iter(Some(value).filter(|value| !value.is_null())),
        };
        let state = |values: [Value; 2]| {
            let readings = ["post", "listed post"].into_iter().zip(values).map(reading).collect();
            ApiState::from(Observation { readings, ..Observation::default() })
        };
        let found = mismatches(&state(before), &state(after));
        assert_eq!(Vec::from_iter(found.iter().map(|[item, _]| &item.field)), expected);
    }

    #[test]
    fn the_entries_are_found_beside_other_lists() {
        for (response, expected) in [
            (json!({ "columns": ["id"], "result": [] }), json!([])),
            (json!({ "columns": ["id", "name"], "pets": [{ "id": 1 }] }), json!([{ "id": 1 }])),
            (json!({ "keys": ["a"], "warnings": [] }), json!(["a"])),
        ] {
            assert_eq!(entries(&response), expected.as_array(), "{response}");
        }
    }

    #[test]
    fn an_entry_follows_its_object() {
        let [old, new, none] = [json!({ "a": 1 }), json!({ "a": 2 }), Value::Null];
        check([old.clone(), old.clone()], [new.clone(), new.clone()], &[]);
        check([old.clone(), old.clone()], [new.clone(), old.clone()], &["a"]);
        check([old.clone(), old.clone()], [none.clone(), old.clone()], &[STATUS]);
        check([old.clone(), old.clone()], [new.clone(), none.clone()], &[]);
        check([old.clone(), none.clone()], [old.clone(), old], &[STATUS]);
        check([json!({ "a": 1 }), none], [new.clone(), new], &[]);
    }
}
