//! Reads a replica's listing of its data as values by key, whatever their order.

use std::collections::BTreeMap;

use serde_json::Value;

/// The fields in which APIs wrap a list of records. Any other list is one value, whose order counts.
const LIST_FIELDS: [&str; 6] = ["items", "data", "results", "rows", "records", "keys"];
/// The fields that name a record.
const KEY_FIELDS: [&str; 4] = ["key", "id", "_id", "name"];

/// The values by key.
pub(crate) type Listing = BTreeMap<String, String>;

/// Reads a JSON object, a JSON list, or lines.
pub(crate) fn parse(text: &str) -> Listing {
    let text = text.trim_start_matches('\u{feff}');
    let mut entries: Vec<(String, String)> = match json(text) {
        Some(Value::Object(fields)) => fields.into_iter().flat_map(field_entries).collect(),
        Some(Value::Array(records)) => records.iter().map(record_entry).collect(),
        _ => text.lines().filter(|line| !line.is_empty()).map(line_entry).collect(),
    };
    entries.sort();
    let mut listing = Listing::new();
    for (key, value) in entries {
        listing.entry(key).and_modify(|earlier| earlier.extend([", ", &value])).or_insert(value);
    }
    listing
}

/// A JSON value with all its lists sorted. Other text stays as it is.
pub(crate) fn unordered(text: &str) -> String {
    let Some(mut value) = json(text) else { return text.to_string() };
    sort_lists(&mut value);
    value.to_string()
}

fn sort_lists(value: &mut Value) {
    match value {
        Value::Array(items) => {
            items.iter_mut().for_each(sort_lists);
            items.sort_by_cached_key(Value::to_string);
        }
        Value::Object(fields) => fields.values_mut().for_each(sort_lists),
        _ => {}
    }
}

/// An object or a list.
fn json(text: &str) -> Option<Value> {
    let mut value: Value = serde_json::from_str(text).ok()?;
    value.sort_all_objects();
    (value.is_object() || value.is_array()).then_some(value)
}

fn field_entries((name, value): (String, Value)) -> Vec<(String, String)> {
    match value {
        Value::Array(records) if LIST_FIELDS.contains(&&*name) && !records.is_empty() => {
            records.iter().map(record_entry).map(|(key, value)| (format!("{name}/{key}"), value)).collect()
        }
        value => vec![(name, value.to_string())],
    }
}

/// A record without a name is its own key.
fn record_entry(record: &Value) -> (String, String) {
    let key = KEY_FIELDS.iter().find_map(|field| record.get(field)).unwrap_or(record);
    (key.as_str().map_or_else(|| key.to_string(), String::from), record.to_string())
}

/// A record in JSON, or a key that ends at the first tab, or else at the first space.
fn line_entry(line: &str) -> (String, String) {
    if let Some(record) = json(line) {
        return record_entry(&record);
    }
    let (key, value) = line.split_once('\t').or_else(|| line.split_once(' ')).unwrap_or((line, ""));
    (key.into(), value.into())
}
