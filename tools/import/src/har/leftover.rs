//! Lists the tokens that a request still has after correlation, although the server gave them.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use plan::template::{DoubledBraces, Template};
use regex_lite::Regex;

use super::correlate::{is_correlated_header, is_token};
use super::entry::Entry;
use crate::notes::Notes;
use crate::request::HttpRequest;

/// Tokens are compared by their last characters, so that escapes like `%2B` before them do not count.
const COMPARED_BYTES: usize = 12;

/// A shorter number is in a response by chance.
const MIN_ID_DIGITS: usize = 5;

/// A number in a path, or in a field whose name ends in `id`.
static NUMERIC_ID: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r#"(?i)(?:/|id["']?\s*[=:]\s*["']?)(\d+)(?:$|[^\w.-])"#).expect("a valid pattern"));

#[derive(Default)]
pub(super) struct LeftoverTokens {
    received: BTreeSet<String>,
    /// Those that the browser sent before it had received them.
    own: BTreeSet<String>,
    lacks_bodies: bool,
}

impl LeftoverTokens {
    pub(super) fn add_response(&mut self, entry: &Entry) {
        self.received.extend(tokens(&entry.content).chain(tokens(&entry.header_lines())));
        let numbers = entry.content.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| is_long_number(word));
        self.received.extend(numbers.map(String::from));
        self.lacks_bodies |= entry.lacks_content && !entry.is_asset() && matches!(entry.status, 200 | 201);
    }

    pub(super) fn check(&mut self, request: &HttpRequest, notes: &mut Notes) {
        let headers = request.headers.iter().filter(|(name, _)| is_correlated_header(name));
        let mut places = Vec::from_iter(headers.map(|(name, value)| (format!("the header `{name}`"), &**value)));
        places.push(("the URL".into(), &request.target));
        places.extend(request.body.texts().into_iter().map(|text| ("the body".into(), text)));
        let mut has_ids = request.target.split(['/', '?']).any(|segment| segment.parse::<u64>().is_ok());
        for (place, template) in places {
            let template = Template::parse(template, DoubledBraces::Escape, |_| Some(()));
            let ids = template.texts().flat_map(|text| NUMERIC_ID.captures_iter(text)).map(|it| it[1].to_string());
            for token in template.texts().flat_map(tokens).chain(ids.filter(|id| is_long_number(id))) {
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

fn is_long_number(word: &str) -> bool {
    (MIN_ID_DIGITS..COMPARED_BYTES).contains(&word.len()) && word.bytes().all(|byte| byte.is_ascii_digit())
}

fn tokens(text: &str) -> impl Iterator<Item = String> {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '-');
    let tokens = words.filter(|word| word.len() >= COMPARED_BYTES && is_token(word));
    tokens.map(|token| token[token.len() - COMPARED_BYTES..].into())
}
