//! Escapes a value for its position in an HTTP request (URL, header, cookie, JSON or XML), so that
//! it cannot change the structure of the request.

use std::fmt::Write as _;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

/// Everything but the unreserved characters of RFC 3986.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// The escaping that a placeholder needs where it stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Escape {
    /// Plain text.
    None,
    /// A path segment, or a name or value in a query or a form.
    Url,
    /// A header value. HTTP cannot escape line breaks, so they become spaces.
    Header,
    /// The value of one cookie in a `Cookie` header.
    Cookie,
    /// Inside a JSON string.
    JsonString,
    /// A whole JSON value: a number or a boolean if it is written like one, else a string.
    JsonValue,
    /// XML text or an attribute value.
    Xml,
    /// Inside an XML `CDATA` section.
    Cdata,
}

impl Escape {
    /// The escaping for a placeholder in header lines, given the text before it.
    pub fn in_headers(before: &str) -> Escape {
        let line = before.rsplit('\n').next().unwrap_or_default();
        let is_cookie = line.split_once(':').is_some_and(|(name, _)| name.eq_ignore_ascii_case("cookie"));
        let in_value = line.rsplit(';').next().is_some_and(|pair| pair.contains('='));
        if is_cookie && in_value { Escape::Cookie } else { Escape::Header }
    }

    /// Appends the escaped text.
    pub fn write(self, out: &mut String, text: &str) {
        match self {
            Escape::None => out.push_str(text),
            Escape::Url => out.extend(utf8_percent_encode(text, RESERVED)),
            Escape::Header => out.extend(text.chars().map(|c| if c.is_ascii_control() { ' ' } else { c })),
            Escape::Cookie => Escape::Header.write(out, &text.replace(';', "%3B")),
            Escape::JsonString => text.chars().for_each(|c| write_json(out, c)),
            Escape::JsonValue if is_json_literal(text) => out.push_str(text),
            Escape::JsonValue => _ = write!(out, "\"{}\"", Escape::JsonString.apply(text)),
            Escape::Xml => base::escape::xml_lossless(out, text),
            Escape::Cdata => out.push_str(&text.replace("]]>", "]]]]><![CDATA[>")),
        }
    }

    /// The escaped text.
    pub fn apply(self, text: &str) -> String {
        let mut out = String::with_capacity(text.len());
        self.write(&mut out, text);
        out
    }
}

/// The syntax of a request body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BodyFormat {
    /// Plain text, or an unknown format.
    Text,
    /// JSON, or JSON Lines.
    Json,
    /// `application/x-www-form-urlencoded`.
    Form,
    /// XML or HTML.
    Xml,
}

impl BodyFormat {
    /// The format given by `Content-Type` in `headers`, or else guessed from the body. `is_json`
    /// says that the body is a JSON object or array. A body that is a single placeholder is plain
    /// text.
    pub fn detect(headers: &str, body: &str, is_json: bool) -> BodyFormat {
        let headers = headers.to_ascii_lowercase();
        let body = body.trim();
        let content_type = headers.lines().find_map(|line| line.strip_prefix("content-type:")).unwrap_or_default();
        let content_type = content_type.split(';').next().unwrap_or_default();
        let name = body.strip_prefix('{').and_then(|rest| rest.strip_suffix('}'));
        match content_type {
            _ if is_json => BodyFormat::Json,
            _ if name.is_some_and(|name| !name.contains(['{', '}', '"'])) => BodyFormat::Text,
            _ if content_type.contains("json") => BodyFormat::Json,
            _ if content_type.contains("x-www-form-urlencoded") => BodyFormat::Form,
            _ if content_type.contains("xml") || (body.starts_with('<') && body.ends_with('>')) => BodyFormat::Xml,
            _ => BodyFormat::Text,
        }
    }

    /// The escaping for a placeholder in a body of this format, given the text before it.
    pub fn escape_after(self, before: &str) -> Escape {
        match self {
            BodyFormat::Text => Escape::None,
            BodyFormat::Form => Escape::Url,
            BodyFormat::Json if ends_in_json_string(before) => Escape::JsonString,
            BodyFormat::Json => Escape::JsonValue,
            BodyFormat::Xml if before.rfind("<![CDATA[") > before.rfind("]]>") => Escape::Cdata,
            BodyFormat::Xml => Escape::Xml,
        }
    }
}

/// Whether JSON reads this as a boolean or a decimal number. `007` and `12e45` are more likely ids.
pub fn is_json_literal(text: &str) -> bool {
    let digits = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
    let unsigned = text.strip_prefix('-').unwrap_or(text);
    let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, "0"));
    matches!(text, "true" | "false") || (digits(whole) && digits(fraction) && (whole == "0" || !whole.starts_with('0')))
}

fn ends_in_json_string(json: &str) -> bool {
    let mut inside = false;
    let mut escaped = false;
    for byte in json.bytes() {
        inside ^= byte == b'"' && !escaped;
        escaped = byte == b'\\' && !escaped;
    }
    inside
}

fn write_json(out: &mut String, c: char) {
    match c {
        '"' | '\\' => out.extend(['\\', c]),
        '\n' => out.push_str("\\n"),
        '\r' => out.push_str("\\r"),
        '\t' => out.push_str("\\t"),
        ..' ' => _ = write!(out, "\\u{:04x}", u32::from(c)),
        _ => out.push(c),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_cannot_end_its_place() {
        let in_body = |headers, before: &str, value| {
            BodyFormat::detect(headers, &format!("{before}{{v}}>"), false).escape_after(before).apply(value)
        };
        assert_eq!(in_body("Content-Type: application/x-www-form-urlencoded", "a=", "R&D+1"), "R%26D%2B1");
        assert_eq!(in_body("", "<a b='", "<'&\n"), "&lt;&#39;&amp;&#10;");
        assert_eq!(in_body("", "<a><![CDATA[", "&]]>"), "&]]]]><![CDATA[>");
        assert_eq!(in_body("content-type: application/x-ndjson", "{\"a\\\"\": \"", "\"\u{1}"), "\\\"\\u0001");
        assert_eq!(in_body("Content-Type: text/plain", "a=", "R&D"), "R&D");
        assert_eq!(BodyFormat::detect("Content-Type: text/xml", "{rows.document}", false), BodyFormat::Text);
        assert_eq!(Escape::in_headers("Cookie: a=1\r\nX: a=").apply("1;\r\nY: 2"), "1;  Y: 2");
        assert_eq!(Escape::in_headers("Cookie: a=").apply("1; admin=1"), "1%3B admin=1");
        assert_eq!(Escape::in_headers("Cookie: ").apply("a=1; b=2"), "a=1; b=2");
    }

    #[test]
    fn only_plain_numbers_and_booleans_go_without_quotes() {
        let written = ["19.99", "-0.5", "true", "007", "12e45", "1.", "1,5", ""].map(|it| Escape::JsonValue.apply(it));
        assert_eq!(written.join(" "), r#"19.99 -0.5 true "007" "12e45" "1." "1,5" """#);
    }
}
