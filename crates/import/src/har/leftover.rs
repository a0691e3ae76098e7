//! Lists the tokens that a request still has after correlation, although the server gave them.
//! It knows no format: it compares the odd words of each request with those of all earlier responses.

use std::collections::BTreeSet;

use plan::template::{DoubledBraces, Template};

use super::correlate::is_correlated_header;
use super::entry::Entry;
use crate::credentials::basic_auth;
use crate::notes::Notes;
use crate::request::{Body, HttpRequest, decode};
use crate::values::{file_contents, is_code, is_redacted, is_route, is_token};

/// Tokens are compared by their last characters, so that a prefix does not count.
const COMPARED_BYTES: usize = 12;

#[derive(Default)]
pub(super) struct LeftoverTokens {
    received: BTreeSet<String>,
    /// Those that the browser sent before it had received them.
    own: BTreeSet<String>,
    lacks_bodies: bool,
    /// Whether a recorder has replaced a value in a response's body.
    has_redacted_body: bool,
}

impl LeftoverTokens {
    pub(super) fn add_response(&mut self, entry: &Entry) {
        self.received.extend([&entry.content, &entry.header_lines()].into_iter().flat_map(|text| tokens(text)));
        self.lacks_bodies |= entry.lacks_content && !entry.is_asset() && matches!(entry.status, 200 | 201);
        self.has_redacted_body |= entry.request.method == "POST" && is_redacted(&entry.content);
    }

    /// Adds an entry that is no step, such as a login at another origin.
    pub(super) fn add_left_out(&mut self, entry: &Entry) {
        let sent = places(&entry.request).into_iter().flat_map(|(_, text)| tokens(&text));
        self.own.extend(sent.filter(|token| !self.received.contains(token)));
        self.received.extend([&entry.content, &entry.header_lines()].into_iter().flat_map(|text| tokens(text)));
    }

    pub(super) fn check(&mut self, request: &HttpRequest, notes: &mut Notes) {
        let mut has_ids = request.target.split(['/', '?']).any(|segment| segment.parse::<u64>().is_ok());
        for (place, text) in places(request) {
            if self.has_redacted_body && is_redacted(&text) {
                let message = format!("{place} is redacted; if its value is from an earlier response, `take` it there");
                notes.approximate(request.line, message);
            }
            for token in tokens(&text) {
                if !self.received.contains(&token) {
                    has_ids |= self.own.insert(token);
                } else if !self.own.contains(&token) {
                    let message =
                        format!("{place} has a value from an earlier response, which stays as it was recorded");
                    notes.approximate(request.line, message);
                }
            }
        }
        if has_ids && self.lacks_bodies {
            let message = "ids and tokens may stay as they were recorded, because earlier responses lack their bodies";
            notes.approximate(request.line, message);
        }
    }
}

/// The parts of a request that may have a token, each with its text outside placeholders.
fn places(request: &HttpRequest) -> Vec<(String, String)> {
    let text = |template: &str| {
        Vec::from_iter(Template::parse(template, DoubledBraces::Escape, |_| Some(())).texts()).join(" ")
    };
    let header = |(name, value): &(String, String)| {
        let decoded = basic_auth(value).map(|(user, password)| format!("{user} {password}"));
        (format!("the header `{name}`"), text(decoded.as_ref().unwrap_or(value)))
    };
    let headers =
        request.headers.iter().filter(|(name, _)| is_correlated_header(name) || name.eq_ignore_ascii_case("referer"));
    // Some forms have their token as the name of a field.
    let names = if let Body::Form(fields) = &request.body { &fields[..] } else { &[] };
    let body = request.body.texts().into_iter().chain(names.iter().map(|(name, _)| &**name).filter(|it| is_code(it)));
    let body = body.map(|template| ("the body".into(), text(template)));
    [("the URL".into(), text(&request.target))].into_iter().chain(headers.map(header)).chain(body).collect()
}

/// The odd words of a text, whatever escapes of URLs and JSON stand around them.
fn tokens(text: &str) -> Vec<String> {
    let text = shortened(text);
    let text = decode(&decode(&text.replace("\\u00", "%").replace("\\n", " ")));
    let words = text.as_bytes().split(|byte| !byte.is_ascii_alphanumeric() && !matches!(byte, b'-' | b'_'));
    let mut tokens = Vec::new();
    for word in words.filter(|word| may_have_token(word)).flat_map(std::str::from_utf8) {
        tokens.extend(word.split(['-', '_']).filter(|part| is_code(part)));
        if word.len() >= 16 && is_token(word) && !is_route(word) {
            tokens.push(word);
        }
    }
    tokens.into_iter().map(|token| token[token.len().saturating_sub(COMPARED_BYTES)..].into()).collect()
}

/// Rules out most words of a page at little cost: one without a digit needs ten letters to look random.
fn may_have_token(word: &[u8]) -> bool {
    word.len() >= 10 || (word.len() >= 5 && word.iter().any(u8::is_ascii_digit))
}

/// The text with only the end of each file in it. The state of a page looks like a file, and is a token.
fn shortened(text: &str) -> String {
    const KEPT_BYTES: usize = 64;
    let mut out = String::new();
    let mut copied = 0;
    for file in file_contents(text) {
        out += &text[copied..file.start];
        copied = file.end - KEPT_BYTES;
    }
    out + &text[copied..]
}
