//! Redacts whole files and terminal output, and leaves their structure intact.
//!
//! The password `postgres` or `valid` must not rename a node or change a verdict. So only
//! [distinctive](super::is_distinctive) secrets are replaced everywhere, and the others in the files
//! and fields that hold quoted text.

use std::borrow::Cow;
use std::io;
use std::path::Path;

use super::registry::{any_registered, redact, redact_own};

/// Foreign text as one printable line without secrets, cut after `max_chars`. It is redacted first, because a
/// secret that is cut or escaped would no longer be recognised.
pub fn printable_excerpt(text: &str, max_chars: usize) -> String {
    base::text::shortened(&base::escape::printable_line(&redact(text)), max_chars)
}

/// The JSON fields that quote other programs.
const QUOTING_FIELDS: [&str; 10] =
    ["detail", "error", "evidence", "logs", "may_differ", "message", "notes", "output", "text", "versions"];
/// The JSON fields by which runs are found, compared and repeated. They come from the plan or from us.
const IDENTIFYING_FIELDS: [&str; 9] = ["digest", "folder", "node", "nodes", "plan", "run", "runs", "set", "testbed"];

/// Writes a file without the registered secrets: see [`redact_file`].
///
/// # Errors
/// If it cannot be written.
pub fn write_file(path: &Path, content: impl AsRef<[u8]>) -> io::Result<()> {
    std::fs::write(path, redact_file(path, content.as_ref()))
}

/// The content for a file, or whole lines of it, without the registered secrets. The extension gives
/// the format. Plans stay as they are, because they have placeholders and must run again, and so do
/// files without an extension, which hold hashes.
pub fn redact_file<'c>(path: &Path, content: &'c [u8]) -> Cow<'c, [u8]> {
    if !any_registered() {
        return content.into();
    }
    let text = String::from_utf8_lossy(content);
    let redacted = match path.extension().and_then(|extension| extension.to_str()) {
        None | Some("toml") => return content.into(),
        Some("json" | "jsonl" | "sarif") => redact_json(&text),
        Some("html" | "svg" | "xml") => redact_markup(&text),
        Some("log" | "txt") => text.split_inclusive('\n').map(redact).collect(),
        Some(_) => text.split_inclusive('\n').map(redact_own).collect(),
    };
    if redacted == text { content.into() } else { redacted.into_bytes().into() }
}

/// Text or JSON for the terminal, without the registered secrets.
pub fn redact_output(text: &str) -> Cow<'_, str> {
    if !any_registered() {
        return text.into();
    }
    let is_json = text.starts_with(['{', '[']) && serde_json::from_str::<serde_json::Value>(text).is_ok();
    if is_json { redact_json(text).into() } else { redact_own(text).into() }
}

/// Changes only strings, so the layout, the order of fields and the numbers stay.
fn redact_json(json: &str) -> String {
    let mut out = String::with_capacity(json.len());
    // The current field of each open object.
    let mut fields = vec![String::new()];
    let mut rest = json;
    while let Some(at) = memchr::memchr3(b'"', b'{', b'}', rest.as_bytes()) {
        out.push_str(&rest[..at]);
        rest = &rest[at..];
        if !rest.starts_with('"') {
            if rest.starts_with('{') {
                fields.push(String::new())
            } else {
                drop(fields.pop())
            }
            out.push_str(&rest[..1]);
            rest = &rest[1..];
            continue;
        }
        let mut strings = serde_json::Deserializer::from_str(rest).into_iter::<String>();
        let Some(Ok(text)) = strings.next() else { return out + &redact_own(rest) };
        let (literal, after) = rest.split_at(strings.byte_offset());
        let is_key = after.trim_start().starts_with(':');
        let field = if is_key { "" } else { fields.last().map_or("", String::as_str) };
        match redact_field(field, &text) {
            redacted if redacted == text => out.push_str(literal),
            redacted => out.push_str(&serde_json::Value::from(redacted).to_string()),
        }
        if is_key && let Some(field) = fields.last_mut() {
            *field = text;
        }
        rest = after;
    }
    out + rest
}

fn redact_field<'t>(field: &str, text: &'t str) -> Cow<'t, str> {
    /// No name of a field or a variant is longer.
    const MAX_KEYWORD_BYTES: usize = 30;
    let is_keyword =
        text.len() <= MAX_KEYWORD_BYTES && text.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'-' | b'_'));
    if QUOTING_FIELDS.contains(&field) {
        redact(text).into()
    } else if is_keyword || IDENTIFYING_FIELDS.contains(&field) {
        text.into()
    } else {
        redact_own(text).into()
    }
}

/// Changes text, attribute values and embedded JSON. It relies on `draw`, which escapes `<`, `>` and
/// `"` in all text.
fn redact_markup(markup: &str) -> String {
    let mut out = String::with_capacity(markup.len());
    let mut rest = markup;
    while !rest.is_empty() {
        let tag_length = if rest.starts_with('<') { rest.find('>').map_or(rest.len(), |end| end + 1) } else { 0 };
        let (tag, after) = rest.split_at(tag_length);
        for (index, part) in tag.split_inclusive('"').enumerate() {
            match part.strip_suffix('"') {
                Some(value) if index % 2 == 1 => out.push_str(&(redact_own(value) + "\"")),
                _ => out.push_str(part),
            }
        }
        let is_code = tag.starts_with("<script") || tag.starts_with("<style");
        let end = if is_code { after.find("</s") } else { after.find('<') };
        let (content, after) = after.split_at(end.unwrap_or(after.len()));
        match is_code {
            true if tag.contains("application/json") => out.push_str(&redact_json(content).replace('<', "\\u003c")),
            true => out.push_str(content),
            false => out.push_str(&redact_own(content)),
        }
        rest = after;
    }
    out
}
