//! Checks that tell a refusal from a success. Forms and GraphQL refuse with 200, or by a redirect, and quickly.

use std::collections::BTreeMap;

use base::names::is_id;
use serde_json::Value as Json;

use super::typed::VisitValue;
use crate::draft::Step;
use crate::har::Chain;
use crate::html::{self, Markup};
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
        // Otherwise a step counts GraphQL's errors as its own.
        if json.pointer("/errors/0/message").is_some() {
            check.set("present", "/errors");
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

/// For each write, the first sentence of its page that is on no page which was only read.
pub(super) fn own_sentences(chains: &[Chain], values: &[VisitValue]) -> Vec<Option<String>> {
    let is_read = |chain: &Chain| chain[0].request.method == "GET";
    let read = Vec::from_iter(chains.iter().filter(|chain| is_read(chain)).filter_map(|chain| chain.last()));
    let is_own = |text: &str| {
        !values.iter().any(|it| text.contains(&it.typed.text)) && !read.iter().any(|page| page.content.contains(text))
    };
    // Most sentences are on many pages.
    let mut known: BTreeMap<String, bool> = BTreeMap::new();
    let sentence = |chain: &Chain| {
        let page = chain.last().filter(|page| !is_read(chain) && page.is_html() && page.status < 300)?;
        let mut sentences = html::parse(&page.content).into_iter().filter_map(plain_sentence);
        sentences.find(|text| *known.entry(text.clone()).or_insert_with(|| is_own(text)))
    };
    chains.iter().map(sentence).collect()
}

fn plain_sentence(part: Markup) -> Option<String> {
    let Markup::Text(text) = part else { return None };
    let text = text.trim();
    let are_words = text.chars().all(|c| c.is_alphabetic() || " .,!?'-".contains(c));
    (are_words && SENTENCE_BYTES.contains(&text.len()) && text.ends_with(['.', '!'])).then(|| text.into())
}
