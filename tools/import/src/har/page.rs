//! Finds the form controls and `meta` tags of a recorded page.

use std::sync::LazyLock;

use regex_lite::Regex;

use super::entry::Entry;
use super::multipart::substitute_file;
use crate::request::{Pairs, Part, literal};

static TAG: LazyLock<Regex> = LazyLock::new(|| {
    let pattern = r#"(?i)^<(/?form|input|meta|button|textarea|select|option)\b((?:[^<>"']|"[^"]*"|'[^']*')*)>([^<]*)"#;
    Regex::new(pattern).expect("a valid pattern")
});
static ATTRIBUTE: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r#"([^\s=/]+)(?:\s*=\s*(?:"([^"]*)"|'([^']*)'|(\S+)))?"#).expect("a valid pattern"));

/// Longer tags are not looked at. It bounds the search for the end of one that has none.
const MAX_TAG_BYTES: usize = 1 << 20;

pub(super) struct Tag {
    pub name: String,
    attributes: Pairs,
    /// The text up to the next tag.
    text: String,
}

impl Tag {
    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.attributes.iter().find(|(known, _)| known.eq_ignore_ascii_case(name)).map(|(_, value)| &**value)
    }
}

pub(super) fn tags(html: &str) -> Vec<Tag> {
    let decode = |text: &str| html_escape::decode_html_entities(text).into_owned();
    let tag = |(at, _)| {
        let rest: &str = &html[at..];
        let found = TAG.captures(rest.get(..MAX_TAG_BYTES).unwrap_or(rest))?;
        let attributes = ATTRIBUTE.captures_iter(&found[2]).map(|pair| {
            (pair[1].to_string(), decode((2..=4).find_map(|group| pair.get(group)).map_or("", |it| it.as_str())))
        });
        Some(Tag { name: found[1].to_ascii_lowercase(), attributes: attributes.collect(), text: decode(&found[3]) })
    };
    html.match_indices('<').filter_map(tag).collect()
}

/// The text between the `title` tags, as the page has it.
pub(super) fn title(html: &str) -> Option<&str> {
    Some(html.split_once("<title>")?.1.split_once("</title>")?.0.trim())
}

/// What the page's multipart form for `url` would send, with made-up texts and files.
pub(super) fn submitted_form(page: &Entry, url: &str) -> Option<Vec<Part>> {
    let tags = tags(&page.content);
    let is_the_form = |tag: &Tag| {
        let is_multipart = tag.get("enctype") == Some("multipart/form-data");
        is_multipart && page.resolve(tag.get("action").unwrap_or_default()).as_deref() == Some(url)
    };
    let controls = &tags[tags.iter().position(is_the_form)? + 1..];
    let (mut parts, mut has_button) = (Vec::new(), false);
    for (at, tag) in controls.iter().enumerate().take_while(|(_, tag)| tag.name != "/form") {
        let Some(name) = tag.get("name").filter(|_| tag.get("disabled").is_none()) else { continue };
        let value = tag.get("value").unwrap_or(if tag.name == "textarea" { tag.text.trim() } else { "" });
        let value = match tag.get("type").unwrap_or(if tag.name == "button" { "submit" } else { &tag.name }) {
            "file" => {
                parts.push(substitute_file(name));
                continue;
            }
            "submit" if !std::mem::replace(&mut has_button, true) => value,
            "checkbox" | "radio" if tag.get("checked").is_some() => tag.get("value").unwrap_or("on"),
            "submit" | "button" | "reset" | "checkbox" | "radio" => continue,
            "select" => chosen_option(&controls[at + 1..]),
            _ if !value.is_empty() => value,
            "hidden" => value,
            "number" => "1",
            "email" => "test@example.com",
            "text" | "input" | "textarea" => "test",
            _ => value,
        };
        parts.push(Part::field(name.into(), literal(value)));
    }
    Some(parts)
}

/// The selected option, or else the first that has a value.
fn chosen_option(tags: &[Tag]) -> &str {
    let options = tags.iter().take_while(|tag| tag.name == "option");
    let values = options.map(|tag| (tag.get("selected").is_none(), tag.get("value").unwrap_or(tag.text.trim())));
    values.filter(|(_, value)| !value.is_empty()).min_by_key(|(is_other, _)| *is_other).map_or("", |(_, value)| value)
}
