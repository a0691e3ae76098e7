//! Compares the objects that were on a server before the run with what they are now.

use std::collections::BTreeSet;

use base::names::is_id;
use serde_json::Value;

use super::observation::{Observation, Reading};
use super::state::{ApiState, FieldId, is_supply_name};

/// One field of an existing object that has changed, or the object itself if it is gone.
#[derive(Debug, PartialEq)]
pub(crate) struct ExistingChange {
    /// Like `id 1`.
    pub object: String,
    /// Empty if the object is gone.
    pub field: String,
    pub before: String,
    pub after: String,
}

/// The changes between two first pages of one list. The record of the user `login` counts what the run
/// does, and so does any number that only grows, unless it is a supply.
pub(crate) fn changes(before: &[Value], after: &[Value], login: Option<&str>) -> Vec<ExistingChange> {
    // New entries may have pushed an old one to the next page.
    let has_new_entries = after.iter().any(|entry| find(before, entry).is_none());
    let mut all = Vec::new();
    for old in before.iter().filter(|entry| !is_record_of(entry, login)) {
        let Some((name, value)) = key(old) else { continue };
        let change = |field: &str, before, after| ExistingChange {
            object: format!("{name} {value}"),
            field: field.into(),
            before,
            after,
        };
        let Some(new) = find(after, old) else {
            all.extend((!has_new_entries).then(|| change("", String::new(), String::new())));
            continue;
        };
        let [old, new] = [old, new].map(state);
        let fields = new.differences(&old, &BTreeSet::new());
        let fields = fields.iter().filter(|id| !is_bookkeeping(id, &old.show(id), &new.show(id)));
        all.extend(fields.map(|id| change(&id.field, old.show(id), new.show(id))));
    }
    all
}

fn state(entry: &Value) -> ApiState {
    let reading = Reading { found: vec![entry.clone()], ..Reading::default() };
    Observation { readings: vec![reading], ..Observation::default() }.into()
}

fn key(entry: &Value) -> Option<(&String, &Value)> {
    let fields = entry.as_object()?;
    let usual =
        ["id", "uuid", "uid", "pk", "_id", "key", "slug", "name"].iter().find_map(|it| fields.get_key_value(*it));
    usual.or_else(|| fields.iter().find(|(name, _)| is_id(name)))
}

fn find<'a>(list: &'a [Value], entry: &Value) -> Option<&'a Value> {
    list.iter().find(|other| key(other) == key(entry))
}

fn is_record_of(entry: &Value, login: Option<&str>) -> bool {
    login.is_some_and(|login| ["login", "username", "name", "email"].iter().any(|field| entry[field] == login))
}

fn is_bookkeeping(id: &FieldId, before: &str, after: &str) -> bool {
    let without_digits = |text: &str| text.replace(|it: char| it.is_ascii_digit(), "");
    match (before.parse::<f64>(), after.parse::<f64>()) {
        (Ok(before), Ok(after)) => after > before && !is_supply_name(&id.field),
        // Like `3 minutes ago`, or the time of the last use.
        _ => {
            after.contains("<time>") || (!is_supply_name(&id.field) && without_digits(before) == without_digits(after))
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[track_caller]
    fn check(before: Value, after: Value, expected: &str) {
        let found = changes(before.as_array().unwrap(), after.as_array().unwrap(), Some("ann"));
        let lines = found.iter().map(|it| format!("{} {} {} {}", it.object, it.field, it.before, it.after));
        assert_eq!(Vec::from_iter(lines).join("; ").trim_end(), expected);
    }

    #[test]
    fn a_changed_or_removed_object_is_named() {
        check(json!([{ "id": 1, "balance": 100 }]), json!([{ "id": 1, "balance": 101 }]), "id 1 balance 100 101");
        check(json!([{ "id": 1, "points": 9 }]), json!([{ "id": 1, "points": 8 }]), "id 1 points 9 8");
        check(json!([{ "key": 7, "main": true }]), json!([{ "key": 7, "main": false }]), "key 7 main true false");
        check(json!([{ "id": 1 }, { "id": 2 }]), json!([{ "id": 2 }]), "id 1");
    }

    #[test]
    fn counters_times_and_pages_are_bookkeeping() {
        check(json!([{ "id": 1, "hits": 1, "age": "3 days" }]), json!([{ "id": 1, "hits": 2, "age": "4 days" }]), "");
        check(json!([{ "id": 1, "used": null }]), json!([{ "id": 1, "used": "2030-01-01T10:00:00Z" }]), "");
        check(json!([{ "id": 1, "login": "ann", "stars": 1 }]), json!([{ "id": 1, "login": "ann", "stars": 0 }]), "");
        check(json!([{ "id": 2 }, { "id": 1 }]), json!([{ "id": 3 }, { "id": 2 }]), "");
    }
}
