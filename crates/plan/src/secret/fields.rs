//! Finds secrets by the names that stand before them in a text, such as `"refresh_token": "..."` in a
//! response or `--password=...` in a command.
//!
//! The text may be cut off, or be quoted in another one, so it is scanned and not parsed.

use std::ops::Range;
use std::sync::LazyLock;

use aho_corasick::AhoCorasick;

use super::names::{STEMS, Secrecy, looks_random};
use super::{MIN_BYTES, REDACTED, password_in_url, redact, register_token};

/// A secret in a text.
pub(crate) struct SecretField<'t> {
    pub name: &'t str,
    pub span: Range<usize>,
}

/// A response without the registered secrets, and without the values of fields with secret names.
pub fn redact_response(text: &str) -> String {
    redact_fields(&redact(text))
}

/// The text without the values of fields with secret names. It may end in the middle of one.
pub fn redact_fields(text: &str) -> String {
    replace_fields(text, &mut |_, _| REDACTED.into())
}

/// Registers the values of the secret fields in a response, because logs may quote them too.
pub fn register_fields(response: &str) {
    secret_fields(response).into_iter().for_each(|field| register_token(&response[field.span]));
}

/// Whether this value of a field in a response is a secret. A sentence is none: it explains why
/// the field was refused.
pub fn is_secret_field(name: &str, value: &str) -> bool {
    let value = value.strip_prefix("Bearer ").unwrap_or(value);
    if value.len() < MIN_BYTES || value.contains(char::is_whitespace) || value.starts_with(['{', '[', '$']) {
        return false;
    }
    let is_json_web_token = value.starts_with("eyJ") && value.matches('.').count() == 2;
    let secrecy = Secrecy::from_name(name);
    let is_code = secrecy == Secrecy::Certain && value.contains(|c: char| c.is_ascii_digit()) && !value.contains('/');
    is_json_web_token || is_code || secrecy.is_confirmed_by(value)
}

/// The text with `replace(name, value)` in place of each secret field's value.
pub fn replace_fields(text: &str, replace: &mut dyn FnMut(&str, &str) -> String) -> String {
    let mut out = String::with_capacity(text.len());
    let mut done = 0;
    for SecretField { name, span } in secret_fields(text) {
        out.push_str(&text[done..span.start]);
        done = span.end;
        out.push_str(&replace(name, &text[span]));
    }
    out + &text[done..]
}

/// The secret fields, in the order of the text. They do not overlap.
pub(crate) fn secret_fields(text: &str) -> Vec<SecretField<'_>> {
    let mut fields: Vec<SecretField<'_>> = Vec::new();
    for at in separators_near_hints(text) {
        let separator = &text[at..=at];
        if fields.last().is_some_and(|field| at < field.span.end) {
            continue;
        }
        if text[at..].starts_with("://") {
            fields.extend(url_password(text, at));
            continue;
        }
        let Some(name) = field_name(&text[..at], separator) else { continue };
        let start = text.len() - text[at + 1..].trim_start().len();
        if text[start..].starts_with(['[', '{']) {
            let is_secret = Secrecy::from_name(name) >= Secrecy::Likely;
            fields.extend(
                is_secret.then(|| items(text, start)).into_iter().flatten().map(|span| SecretField { name, span }),
            );
            continue;
        }
        let span = value_span(text, start);
        if is_secret_field(name, &text[span.clone()]) {
            fields.push(SecretField { name, span });
        }
    }
    fields
}

/// Where `:`, `=`, `>` or a space stands near a secret name, a JSON Web Token or a URL, in order.
fn separators_near_hints(text: &str) -> impl Iterator<Item = usize> {
    /// Room for white space and `"Bearer ` before a token, and for the rest of a tag after a name.
    const BYTES_BEFORE: usize = 64;
    const BYTES_AFTER: usize = 256;
    static HINTS: LazyLock<AhoCorasick> = LazyLock::new(|| {
        let hints = STEMS.into_iter().chain(["eyJ", "://"]);
        let mut builder = AhoCorasick::builder();
        builder.ascii_case_insensitive(true).build(hints).expect("a few short texts")
    });
    let mut examined = 0;
    let near = HINTS.find_iter(text).flat_map(move |hint| {
        let start = hint.start().saturating_sub(BYTES_BEFORE).max(examined);
        examined = text.len().min(hint.end() + BYTES_AFTER);
        start..examined
    });
    near.filter(|at| matches!(text.as_bytes()[*at], b':' | b'=' | b'>' | b' '))
}

/// The name at the end of `before`, as in `"name":`, `name=`, `<name>`, `--name ` or `<input name="name" value=`.
fn field_name<'t>(before: &'t str, separator: &str) -> Option<&'t str> {
    let is_of_name = |c: char| c.is_ascii_alphanumeric() || "_-.".contains(c);
    let before =
        if matches!(separator, ":" | "=") { before.trim_end_matches(['"', '\'', '\\', ' ', ']']) } else { before };
    let (earlier, name) = before.split_at(before.trim_end_matches(is_of_name).len());
    match separator {
        " " => name.strip_prefix("--"),
        ">" => earlier.ends_with('<').then_some(name),
        "=" if name == "value" => input_name(earlier),
        _ => Some(name.trim_start_matches('-')),
    }
    .filter(|name| !name.is_empty())
}

/// The attribute `name` of the HTML tag that is open at the end of `before`.
fn input_name(before: &str) -> Option<&str> {
    const MAX_TAG_CHARACTERS: usize = 200;
    let (start, _) = before.char_indices().rev().take(MAX_TAG_CHARACTERS).find(|(_, c)| *c == '<')?;
    before[start..].split_once("name=\"")?.1.split('"').next()
}

/// The value that begins at `start`, without its quotes.
fn value_span(text: &str, start: usize) -> Range<usize> {
    /// Keeps the time linear for a text without delimiters.
    const MAX_VALUE_BYTES: usize = 8 << 10;
    let rest = &text[start..];
    let quote = ["\"", "'", "\\\""].into_iter().find(|quote| rest.starts_with(quote));
    let start = start + quote.map_or(0, str::len);
    let mut previous = ' ';
    for (offset, c) in text[start..].char_indices() {
        let has_ended = match quote {
            Some(quote) => previous != '\\' && text[start + offset..].starts_with(quote),
            None => c.is_whitespace() || "&;,<>)]}\"'`\\".contains(c),
        };
        if has_ended || offset > MAX_VALUE_BYTES {
            return start..start + offset;
        }
        previous = c;
    }
    start..text.len()
}

/// The random strings in the JSON list or object that begins at `start`, up to the first closing bracket.
fn items(text: &str, start: usize) -> Vec<Range<usize>> {
    let mut items = Vec::new();
    let mut at = start + 1;
    while let Some(offset) = text[at..].find(['"', '[', '{', ']', '}'])
        && text[at + offset..].starts_with('"')
    {
        let span = value_span(text, at + offset);
        let item = &text[span.clone()];
        let is_closed = text[span.end..].starts_with('"');
        at = span.end + 1;
        if looks_random(item) && !item.contains(char::is_whitespace) {
            items.push(span);
        }
        if !is_closed {
            break;
        }
    }
    items
}

/// The password of the URL whose `://` is at `at`.
fn url_password(text: &str, at: usize) -> Option<SecretField<'_>> {
    let url = text[at..].split(|c: char| c.is_whitespace() || "\"'<".contains(c)).next()?;
    let password =
        password_in_url(url).filter(|password| !password.is_empty() && !password.contains(['{', '[', '$']))?;
    let start = at + url.find(&format!(":{password}@"))? + 1;
    Some(SecretField { name: "password", span: start..start + password.len() })
}
