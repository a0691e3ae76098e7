//! The values in a response's body that a later request may send: in JSON, HTML and XML.

use std::collections::BTreeMap;

use serde_json::Value as Json;

use super::entry::Entry;
use crate::html::{self, Tag};
use crate::request::split_url;
use crate::toml::{Settings, Value};

/// An extractor for the match with this index.
pub(super) fn nth(kind: &str, pattern: &str, index: usize) -> Value {
    match index {
        0 => format!("{kind} {pattern}").into(),
        _ => Settings::of(kind, pattern).with("match", index as u64 + 1).into(),
    }
}

/// `(value, name, extractor)` of the values in a body. Of equal values, the best comes last.
pub(super) fn body_values(entry: &Entry) -> Vec<(String, String, Value)> {
    let text = &entry.content;
    match serde_json::from_str::<Json>(text) {
        Ok(json) => json_values(&json, &entry.request.origin),
        Err(_) if entry.is_html() => {
            let tags = Vec::from_iter(html::tags(text));
            escaped_attributes(text, &tags).into_iter().chain(hidden_values(&tags).into_iter().rev()).collect()
        }
        Err(_) if entry.content_type.contains("xml") && !entry.is_asset() => {
            xml_values(text).into_iter().rev().collect()
        }
        Err(_) => Vec::new(),
    }
}

fn json_values(json: &Json, origin: &str) -> Vec<(String, String, Value)> {
    let mut leaves = Vec::new();
    // Only the items of a bare list keep this name.
    json_leaves(json, "", "id", &mut leaves);
    // A link with a query, such as that to the next page, is taken as a whole.
    let link = |(value, name, pointer): &(String, String, String)| {
        let (its_origin, target, _) = split_url(value)?;
        (its_origin == origin && target.contains('?')).then(|| (target, name.clone(), pointer.clone()))
    };
    leaves.extend(Vec::from_iter(leaves.iter().filter_map(link)));
    // The best is the least nested, and of those the first.
    leaves.sort_by_key(|(_, _, pointer)| pointer.matches('/').count());
    leaves.into_iter().rev().map(|(value, name, pointer)| (value, name, pointer.into())).collect()
}

/// The elements without attributes that have only text.
fn xml_values(xml: &str) -> Vec<(String, String, Value)> {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    let elements = xml.split('<').filter_map(|element| element.split_once('>'));
    let elements = elements.filter(|(tag, _)| tag.split(':').all(plan::template::is_name));
    let values = elements.map(|(tag, text)| {
        let index = *counts.entry(tag).and_modify(|count| *count += 1).or_default();
        let name = tag.rsplit(':').next().unwrap_or_default();
        (html_escape::decode_html_entities(text).into_owned(), name.into(), nth("text", &format!("<{tag}>*<"), index))
    });
    values.collect()
}

/// `(value, name, extractor)` of each hidden input and `meta` tag.
fn hidden_values(tags: &[Tag]) -> Vec<(String, String, Value)> {
    let mut counts: BTreeMap<String, u64> = BTreeMap::new();
    let value = |tag: &Tag| {
        let name = tag.get("name").filter(|name| !name.contains(['"', '\\']))?;
        let is_word = name.chars().all(|c| c.is_ascii_alphabetic() || c == '_');
        let selector = format!("{}[name={}]", tag.name, if is_word { name.clone() } else { format!("\"{name}\"") });
        let count = *counts.entry(selector.clone()).and_modify(|count| *count += 1).or_insert(1);
        let attribute = tag.hidden_attribute()?;
        let value = tag.get(attribute)?;
        let extractor = match count {
            1 => format!("css {selector} @{attribute}").into(),
            _ => Settings::of("css", selector).with("attribute", attribute).with("match", count).into(),
        };
        Some((value, name, extractor))
    };
    tags.iter().filter_map(value).collect()
}

/// `(value, name, extractor)` of each `data-` attribute that a regular expression would not decode.
fn escaped_attributes(html: &str, tags: &[Tag]) -> Vec<(String, String, Value)> {
    const MAX_ATTRIBUTES: usize = 100;
    let value = |(attribute, written): &(String, String)| {
        let name = attribute.strip_prefix("data-").filter(|_| written.contains('&'))?;
        // The extractor counts in the text of the page, so its index is found there.
        let before = format!("{attribute}=\"");
        let mut starts = memchr::memmem::find_iter(html.as_bytes(), &before).map(|start| start + before.len());
        let index =
            starts.position(|start| html[start..].strip_prefix(&**written).is_some_and(|it| it.starts_with('"')))?;
        let value = html_escape::decode_html_entities(written).into_owned();
        Some((value, name.into(), nth("text", &format!("{before}*\""), index)))
    };
    tags.iter().flat_map(|tag| &tag.attributes).filter_map(value).take(MAX_ATTRIBUTES).collect()
}

/// Value, key and pointer of each string and number.
fn json_leaves(json: &Json, pointer: &str, name: &str, out: &mut Vec<(String, String, String)>) {
    match json {
        Json::Object(fields) => {
            for (key, value) in fields {
                json_leaves(value, &format!("{pointer}/{}", key.replace('~', "~0").replace('/', "~1")), key, out);
            }
        }
        Json::Array(items) => {
            items.iter().enumerate().for_each(|(at, item)| json_leaves(item, &format!("{pointer}/{at}"), name, out));
        }
        _ if pointer.is_empty() => {}
        Json::String(text) => out.push((text.clone(), name.into(), pointer.into())),
        Json::Number(number) => out.push((number.to_string(), name.into(), pointer.into())),
        _ => {}
    }
}
