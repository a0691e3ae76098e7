//! Splits a value into its parts, and says where each of them stands.
//!
//! A value may have parts, as a URL or `Bearer TOKEN` does. Their positions are kept, so that replacing one leaves all
//! other bytes as they are.

use std::ops::Range;

use base::names::is_id;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use percent_encoding::percent_decode_str;

use super::names::{names_password, noun};
use super::shape::{is_file_content, is_variable};

/// These enclose objects of any kind.
const ENVELOPES: [&str; 9] = ["data", "node", "nodes", "edges", "items", "results", "result", "input", "variables"];
/// Enough for a token in a URL in a query in a header.
pub const MAX_NESTING: usize = 5;

/// Where a value stands.
#[derive(Clone, Debug, Default)]
pub struct ValueContext {
    /// Its field, or the path before it. Empty for a word in a text.
    pub name: String,
    /// The kind of object that it names, if it is an id.
    pub noun: String,
    /// Whether it is a segment of a path, or its field is named like an id.
    pub is_id: bool,
    /// Whether it is a part of the credentials of Basic authentication.
    pub is_basic_credentials: bool,
}

/// A value inside another.
pub struct ValuePart {
    /// Where it stands.
    pub context: ValueContext,
    /// Its text, decoded.
    pub text: String,
    /// Its position in the outer value.
    pub range: Range<usize>,
    /// How the outer value has it.
    pub encoding: PartEncoding,
}

/// How a part is written.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum PartEncoding {
    /// As it is.
    Plain,
    /// With percent escapes.
    Url,
    /// In Base64.
    Base64,
}

impl ValueContext {
    /// The context of a whole body, which belongs to this path.
    pub fn of_target(target: &str) -> ValueContext {
        let segment = bare_path(target).rsplit('/').find(|it| !it.is_empty() && !is_variable(it)).unwrap_or_default();
        ValueContext { noun: noun(segment.trim_end_matches(".json")), ..ValueContext::default() }
    }

    /// The context of a field in this one.
    #[must_use]
    pub fn field(&self, name: &str) -> ValueContext {
        let own = noun(name);
        let inherits = own.is_empty() || ENVELOPES.contains(&name);
        let noun = if inherits { self.noun.clone() } else { own };
        ValueContext { name: name.into(), noun, is_id: is_id(name), is_basic_credentials: false }
    }

    /// Whether the value is a segment of a path, or a part of one.
    pub fn is_in_path(&self) -> bool {
        self.name.contains('/')
    }

    /// Whether the field is named like a password, a token or a key.
    pub fn is_secret(&self) -> bool {
        self.is_password() || (!self.is_in_path() && plan::secret::is_secret_name(&self.name))
    }

    /// Whether the field is named like a password.
    pub fn is_password(&self) -> bool {
        !self.is_in_path() && names_password(&self.name)
    }
}

/// The largest parts of a value. None if it is one word or a file.
pub fn parts(context: &ValueContext, text: &str) -> Vec<ValuePart> {
    if is_file_content(text) {
        return Vec::new();
    }
    if text.contains(is_separator) {
        return text_parts(context, text);
    }
    if let Some(decoded) = base64_decoded(text) {
        return vec![ValuePart {
            context: context.clone(),
            text: decoded,
            range: 0..text.len(),
            encoding: PartEncoding::Base64,
        }];
    }
    if without_origin(text).starts_with('/') || text.contains('?') {
        return url_parts(text);
    }
    let words = split(text, 0, |it| !it.is_alphanumeric() && it != '-' && it != '_');
    let part = |(range, word): (Range<usize>, &str)| {
        // As in `7.json`.
        let context =
            if context.is_id || context.is_basic_credentials { context.clone() } else { ValueContext::default() };
        ValuePart { context, text: word.into(), range, encoding: PartEncoding::Plain }
    };
    words.filter(|(_, word)| *word != text).map(part).collect()
}

/// Whether a character ends a token in HTML, a script or a GraphQL query.
pub fn is_separator(it: char) -> bool {
    it.is_whitespace() || matches!(it, '"' | '\'' | '\\' | '<' | '>' | '(' | ')' | '{' | '}' | '[' | ']' | ',' | ';')
}

/// In `id: 7` and `"id": 7`, the word before the colon is the name.
fn text_parts(outer: &ValueContext, text: &str) -> Vec<ValuePart> {
    let mut all = Vec::new();
    let mut before = ["", ""];
    for (range, word) in split(text, 0, is_separator) {
        let name = if before[1] == ":" { Some(before[0]) } else { before[1].strip_suffix(':') };
        let name = name.filter(|name| !name.starts_with('$') && !word.starts_with('$'));
        let mut context = name.map(|name| outer.field(name)).unwrap_or_default();
        context.is_basic_credentials = before[1] == "Basic";
        all.push(ValuePart { context, text: word.into(), range, encoding: PartEncoding::Plain });
        before = [before[1], word];
    }
    all
}

/// The segments of the path of a URL or a target, and the values of its query.
pub fn url_parts(url: &str) -> Vec<ValuePart> {
    /// Beyond these, the text is no URL.
    const MAX_SEGMENTS: usize = 32;
    let target = without_origin(url);
    let start = url.len() - target.len();
    let path = bare_path(target);
    let mut all = Vec::new();
    for (range, segment) in split(path, start, |it| it == '/').take(MAX_SEGMENTS) {
        let before = &url[start..range.start];
        let context = ValueContext { name: path_shape(before), is_id: true, ..ValueContext::of_target(before) };
        all.push(ValuePart { context, text: percent_decoded(segment), range, encoding: PartEncoding::Url });
    }
    if let Some(query) = target.get(path.len() + 1..) {
        all.extend(query_parts(&ValueContext::of_target(path), query, url.len() - query.len()));
    }
    all
}

/// The values of a query or a form that begins at `start` in the outer value.
pub fn query_parts(outer: &ValueContext, query: &str, start: usize) -> Vec<ValuePart> {
    let part = |context, text: &str, range| ValuePart {
        context,
        text: percent_decoded(&text.replace('+', " ")),
        range,
        encoding: PartEncoding::Url,
    };
    let mut all = Vec::new();
    for (range, pair) in split(query, start, |it| it == '&' || it == '#') {
        let (name, value) = pair.split_once('=').unwrap_or(("", pair));
        // A token or an id may be the name of a field.
        if is_variable(name) {
            all.push(part(ValueContext::default(), name, range.start..range.start + name.len()));
        }
        all.push(part(outer.field(&percent_decoded(name)), value, range.end - value.len()..range.end));
    }
    all
}

/// The pieces that are not empty, with their ranges in a text in which this one begins at `start`.
fn split(text: &str, mut start: usize, is_end: fn(char) -> bool) -> impl Iterator<Item = (Range<usize>, &str)> {
    text.split_inclusive(is_end).filter_map(move |with_end| {
        let piece = with_end.trim_end_matches(is_end);
        let range = start..start + piece.len();
        start += with_end.len();
        (!piece.is_empty()).then_some((range, piece))
    })
}

/// Credentials and the global ids of GraphQL are words with colons between them, in Base64.
pub fn base64_decoded(text: &str) -> Option<String> {
    String::from_utf8(BASE64.decode(text).ok()?)
        .ok()
        .filter(|text| text.contains(':') && !text.contains(char::is_control))
}

/// The text without its percent escapes.
pub fn percent_decoded(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}

/// A target without its query.
pub fn bare_path(target: &str) -> &str {
    target.split(['?', '#']).next().unwrap_or_default()
}

/// The path and query of a URL.
pub fn without_origin(url: &str) -> &str {
    let rest = url.strip_prefix("http://").or(url.strip_prefix("https://"));
    rest.map_or(url, |rest| &rest[rest.find(['/', '?']).unwrap_or(rest.len())..])
}

/// A path without its ids, like `/orders/?/pay`.
pub fn path_shape(target: &str) -> String {
    Vec::from_iter(bare_path(target).split('/').map(|it| if is_variable(it) { "?" } else { it })).join("/")
}
