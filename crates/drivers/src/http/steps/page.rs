//! Searches a response body as text, HTML or JSON, for the checks and extractions of a step.

use std::borrow::Cow;
use std::cell::OnceCell;

use encoding_rs::{Encoding, UTF_8};
use history::{Datum, LazyJson, Member};
use html_escape::decode_html_entities;
use memchr::{memchr, memmem};

/// A response body as text.
pub(super) struct BodyText<'a> {
    text: Cow<'a, str>,
    /// In bytes, before it became text.
    size: usize,
    /// HTML or XML, in which `&amp;` is `&`.
    is_markup: bool,
    /// A message of gRPC, whose fields also go by their names in lowerCamelCase.
    is_protobuf: bool,
}

impl<'a> BodyText<'a> {
    pub(super) fn decode(body: &'a [u8], content_type: Option<&str>) -> BodyText<'a> {
        let kind = content_type.map(str::to_ascii_lowercase);
        let type_contains = |words: [&str; 2]| kind.as_ref().map(|kind| words.iter().any(|word| kind.contains(word)));
        let is_markup = type_contains(["html", "xml"]);
        let in_page = || declared_charset(&String::from_utf8_lossy(&body[..body.len().min(1024)]).to_ascii_lowercase());
        let charset = kind.as_deref().and_then(declared_charset);
        // A page whose declaration can be read as ASCII is not in UTF-16.
        let charset =
            charset.or_else(|| is_markup.filter(|it| *it).and_then(|_| in_page()).map(Encoding::output_encoding));
        // A byte order mark wins, as in browsers.
        let text = charset.unwrap_or(UTF_8).decode(body).0;
        let is_markup = is_markup.unwrap_or_else(|| text.trim_start().starts_with('<'));
        let is_protobuf = kind.is_some_and(|kind| kind.starts_with("application/grpc"));
        BodyText { text, size: body.len(), is_markup, is_protobuf }
    }
}

/// A response body that remembers what has been parsed of it.
pub(super) struct ResponseBody<'a> {
    pub text: &'a str,
    body: &'a BodyText<'a>,
    json: OnceCell<Option<LazyJson<'a>>>,
    /// The text as a browser shows it, if that differs.
    shown: OnceCell<Option<Cow<'a, str>>>,
}

impl<'a> ResponseBody<'a> {
    pub(super) fn new(body: &'a BodyText<'a>) -> ResponseBody<'a> {
        ResponseBody { text: &body.text, body, json: OnceCell::new(), shown: OnceCell::new() }
    }

    /// In bytes, before it became text.
    pub(super) fn size(&self) -> usize {
        self.body.size
    }

    /// Whether the text is in the page, as it is written or as a browser shows it.
    pub(super) fn contains(&self, text: &str) -> bool {
        let is_in = |page: &str| memmem::find(page.as_bytes(), text.as_bytes()).is_some();
        let has_entities = || self.body.is_markup && memchr(b'&', self.text.as_bytes()).is_some();
        let shown = || has_entities().then(|| decode_html_entities(self.text));
        is_in(self.text) || self.shown.get_or_init(shown).as_deref().is_some_and(is_in)
    }

    /// Each text between two delimiters; without `after`, up to the next white space.
    pub(super) fn between(&self, before: &str, after: &str) -> impl Iterator<Item = Datum> {
        let starts = memmem::find_iter(self.text.as_bytes(), before).filter(|at| self.text.is_char_boundary(*at));
        starts.map_while(move |at| self.text_from(at + before.len(), after))
    }

    fn text_from(&self, start: usize, after: &str) -> Option<Datum> {
        let (preceding, rest) = self.text.split_at(start);
        let end =
            if after.is_empty() { rest.find(char::is_whitespace).unwrap_or(rest.len()) } else { rest.find(after)? };
        let is_inside = |open, close| preceding.rfind(open) > preceding.rfind(close);
        // Scripts and CDATA sections have no entities.
        let has_entities = self.body.is_markup
            && rest[..end].contains('&')
            && !is_inside("<script", "</script")
            && !is_inside("<![CDATA[", "]]>");
        Some(if has_entities { Datum::from(&*decode_html_entities(&rest[..end])) } else { rest[..end].into() })
    }

    /// The JSON value, or else the text.
    pub(super) fn whole(&self) -> Datum {
        self.json().and_then(LazyJson::to_datum).unwrap_or_else(|| self.text.trim().into())
    }

    /// What a JSON pointer (RFC 6901) points at. `*` stands for every item of a list, and for every
    /// value of an object that has no such key. `**` stands for a value and all inside it, outer ones first.
    pub(super) fn all_at(&self, pointer: &str) -> Vec<Datum> {
        let mut found = Vec::from_iter(self.json());
        for segment in pointer.split('/').skip(1) {
            let name = crate::http::text::pointer_token(segment);
            for value in std::mem::take(&mut found) {
                match value.member(&name) {
                    None if segment == "*" => found.extend(value.members().iter().map(|member| &member.value)),
                    None if segment == "**" => {
                        let mut pending = vec![value];
                        while let Some(value) = pending.pop() {
                            found.push(value);
                            pending.extend(value.members().iter().map(|member| &member.value).rev());
                        }
                    }
                    None if self.body.is_protobuf => {
                        let letters = |name: &str| name.replace('_', "").to_ascii_lowercase();
                        let is_named = |member: &&Member<'_>| {
                            member.name.as_ref().is_some_and(|it| letters(it) == letters(segment))
                        };
                        found.extend(value.members().iter().find(is_named).map(|member| &member.value));
                    }
                    child => found.extend(child),
                }
            }
        }
        found.into_iter().filter_map(LazyJson::to_datum).collect()
    }

    pub(super) fn is_json(&self) -> bool {
        self.json().is_some()
    }

    fn json(&self) -> Option<&LazyJson<'a>> {
        self.json.get_or_init(|| LazyJson::parse(self.text.trim())).as_ref()
    }
}

/// The encoding that `charset=` or XML's `encoding=` names in a text of lower case.
fn declared_charset(text: &str) -> Option<&'static Encoding> {
    let key = if text.starts_with("<?xml") { "encoding" } else { "charset" };
    text.split(key).skip(1).find_map(|rest| {
        let label = rest.trim_start().strip_prefix('=')?.trim_start_matches([' ', '"', '\'']);
        Encoding::for_label_no_replacement(label.split(['"', '\'', ';', ' ', '>', '/']).next()?.as_bytes())
    })
}

/// Whether a value of the answer is the expected one. A number may be written as a text, and in any
/// notation: `20.0` is `20`.
pub(super) fn alike(found: &Datum, expected: &Datum) -> bool {
    let plain = |datum: &Datum| datum.text().map_or_else(|| datum.to_string(), str::to_string);
    let found_text = plain(found);
    let expected_text = plain(expected);
    // Whole numbers are compared by their digits: a float cannot tell large ones apart.
    let has_fraction = [&found_text, &expected_text].iter().any(|text| text.contains(['.', 'e', 'E']));
    let is_number = matches!(found, Datum::Integer(_) | Datum::Word(_));
    let same_number = || matches!((found_text.parse::<f64>(), expected_text.parse::<f64>()), (Ok(a), Ok(b)) if a == b);
    found_text == expected_text || (is_number && has_fraction && same_number())
}
