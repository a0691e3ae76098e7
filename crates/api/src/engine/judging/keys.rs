//! Makes readings from the keys of Redis that a trial has changed.
//!
//! Only keys of data count. A key that expires is a cache, a session or a limit.

use std::collections::BTreeMap;

use crate::stores::KeyChange;
use serde_json::{Value, json};

use super::observation::{Observation, Reading, redacted};
use super::state::without_times;
use super::view::ViewKind;

/// Whether a key fits a pattern like `cart:?`, where `?` stands for an id.
pub(crate) fn matches(pattern: &str, key: &str) -> bool {
    let mut parts = pattern.split('?');
    let Some(mut rest) = key.strip_prefix(parts.next().unwrap_or_default()) else { return false };
    let Some(last) = parts.next_back() else { return rest.is_empty() };
    for part in parts {
        let Some((_, after)) = rest.split_once(part) else { return false };
        rest = after;
    }
    rest.len() > last.len() && rest.ends_with(last)
}

/// One for each pattern of which a key has changed.
pub(crate) fn readings(patterns: &[String], changes: &[KeyChange], clock: Option<i64>) -> Vec<Reading> {
    let row = |change: &KeyChange| {
        let value = change.value.clone().map_or("<deleted>".into(), |value| comparable(value, clock));
        json!({ "key": change.key, "value": redacted(&change.key, &value) })
    };
    let reading = |pattern: &String| Reading {
        view: ViewKind::Keys.of(pattern),
        error: None,
        found: changes.iter().filter(|it| !it.expires && matches(pattern, &it.key)).map(row).collect(),
    };
    patterns.iter().map(reading).filter(|reading| !reading.found.is_empty()).collect()
}

/// The values of the keys that name a fresh object of a trial, by patterns like `likes:<post>`. Two objects may
/// have the same id, so one key may have several patterns.
pub(crate) fn of_trial(changes: &[KeyChange], trial: &Observation) -> BTreeMap<String, Vec<Value>> {
    let mut all: BTreeMap<String, Vec<Value>> = BTreeMap::new();
    for change in changes.iter().filter(|change| !change.expires) {
        let Some(value) = &change.value else { continue };
        for pattern in own_patterns(&change.key, trial) {
            let value = redacted(&change.key, &comparable(value.clone(), trial.clock));
            all.entry(pattern).or_default().push(json!({ "value": value }));
        }
    }
    all
}

fn own_patterns(key: &str, trial: &Observation) -> Vec<String> {
    let mut all = Vec::new();
    for object in trial.objects.iter().filter(|object| !object.id.is_empty()) {
        for (start, id) in key.match_indices(&object.id) {
            let before = &key[..start];
            let after = &key[start + id.len()..];
            if !before.ends_with(char::is_alphanumeric) && !after.starts_with(char::is_alphanumeric) {
                all.push(format!("{before}<{}>{after}", object.label));
            }
        }
    }
    all
}

fn comparable(value: Value, clock: Option<i64>) -> Value {
    let json = value.as_str().filter(|text| text.starts_with(['{', '['])).and_then(|it| serde_json::from_str(it).ok());
    match json.unwrap_or(value) {
        Value::Object(fields) => fields.into_iter().map(|(name, value)| (name, comparable(value, clock))).collect(),
        Value::Array(items) => items.into_iter().map(|item| comparable(item, clock)).collect(),
        scalar => without_times("", scalar, clock),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_belongs_to_the_object_whose_whole_id_it_has() {
        let trial = serde_json::from_value(json!({"objects": [{"label": "post", "id": "7"}]})).unwrap();
        assert_eq!(own_patterns("post:7:likes", &trial), ["post:<post>:likes"]);
        assert_eq!(own_patterns("post:17:likes", &trial), [""; 0]);
    }

    #[test]
    fn a_question_mark_stands_for_an_id() {
        for (pattern, key, expected) in [
            ("stock", "stock", true),
            ("stock", "stock:1", false),
            ("cart:?", "cart:17", true),
            ("cart:?", "cart:", false),
            ("user:?:cart:?", "user:1:cart:2", true),
            ("user:?:cart", "user:1:name", false),
        ] {
            assert_eq!(matches(pattern, key), expected, "{pattern} {key}");
        }
    }
}
