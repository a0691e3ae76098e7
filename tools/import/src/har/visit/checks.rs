//! Checks that tell a refusal from a success. Forms and GraphQL refuse with 200, or by a redirect, and quickly.

use serde_json::Value as Json;

use super::typed::TypedValue;
use crate::draft::Step;
use crate::har::Chain;
use crate::har::shape::is_id;
use crate::request::literal;
use crate::toml::{Settings, Value};

const MAX_FIELDS: usize = 3;
const SENTENCE_BYTES: std::ops::RangeInclusive<usize> = 6..=120;

/// A write must get the recorded redirect, or JSON of the recorded shape.
pub(super) fn add(step: &mut Step, chain: &Chain) {
    let last = &chain[chain.len() - 1];
    if chain[0].request.method == "GET" || last.status >= 400 || last.is_stream() {
        return;
    }
    let mut check = check_of(step);
    if last.redirect().is_some() {
        check.set("status", last.status);
    } else if let Ok(json @ Json::Object(_)) = serde_json::from_str(&last.content) {
        let mut fields = Vec::new();
        add_fields(&json, "", &mut fields);
        // What a refusal lacks lies deepest.
        let name = |pointer: &str| pointer.rsplit('/').next().unwrap_or_default().to_string();
        fields.sort_by_key(|(pointer, _)| (!is_id(&name(pointer)), std::cmp::Reverse(pointer.matches('/').count())));
        if !fields.is_empty() {
            check.set("present", Value::list(fields.iter().take(MAX_FIELDS).map(|(pointer, _)| &**pointer)));
        }
        if let Some((pointer, _)) =
            fields.iter().find(|(it, value)| **value == true && ["success", "ok"].contains(&&*name(it)))
        {
            check.set("json", Settings::of(pointer, true));
        }
        if json.get("data").is_some() && json.get("errors").is_none() {
            check.set("absent", "/errors");
        }
    }
    if !check.is_empty() {
        step.settings.set("check", check);
    }
}

pub(super) fn add_text(step: &mut Step, text: &str) {
    let mut check = check_of(step);
    check.append("text", literal(text));
    step.settings.set("check", check);
}

fn check_of(step: &Step) -> Settings {
    if let Some(Value::Table(check)) = step.settings.get("check") { check.clone() } else { Settings::default() }
}

/// The pointers of the values outside lists. A key with digits may be an id.
fn add_fields<'a>(json: &'a Json, pointer: &str, fields: &mut Vec<(String, &'a Json)>) {
    match json {
        Json::Object(object) => {
            let named = object.iter().filter(|(key, _)| key.chars().all(|c| c.is_ascii_alphabetic() || c == '_'));
            named.for_each(|(key, value)| add_fields(value, &format!("{pointer}/{key}"), fields));
        }
        Json::Null | Json::Array(_) => {}
        _ => fields.push((pointer.into(), json)),
    }
}

/// The first words of the page after a write that no page has which was only read.
pub(super) fn own_sentence(chains: &[Chain], index: usize, typed: &[TypedValue]) -> Option<String> {
    let page = chains[index].last().filter(|page| page.is_html() && page.status < 300)?;
    if chains[index][0].request.method == "GET" {
        return None;
    }
    let read = chains.iter().filter(|chain| chain[0].request.method == "GET").filter_map(|chain| chain.last());
    let is_plain = |text: &&str| {
        let are_words = text.chars().all(|c| c.is_alphabetic() || " .,!?'-".contains(c));
        are_words && SENTENCE_BYTES.contains(&text.len()) && text.ends_with(['.', '!'])
    };
    let is_own = |text: &&str| {
        !typed.iter().any(|it| text.contains(&it.value)) && !read.clone().any(|page| page.content.contains(text))
    };
    let texts = page.content.split('<').filter_map(|piece| Some(piece.split_once('>')?.1.trim()));
    texts.filter(is_plain).find(is_own).map(String::from)
}
