//! Searches a response body as text, HTML or JSON, for the checks and extractions of a step.

use std::borrow::Cow;
use std::cell::OnceCell;

use history::Datum;
use html_escape::decode_html_entities;

/// A response body, parsed as JSON on demand.
pub(super) struct ResponseBody<'a> {
    pub text: Cow<'a, str>,
    /// HTML or XML, in which `&amp;` is `&`.
    is_markup: bool,
    json: OnceCell<Option<Datum>>,
}

impl<'a> ResponseBody<'a> {
    pub(super) fn new(body: &'a [u8], content_type: Option<&str>) -> ResponseBody<'a> {
        let kind = content_type.map(str::to_ascii_lowercase);
        let type_contains = |words: [&str; 2]| kind.as_ref().map(|kind| words.iter().any(|word| kind.contains(word)));
        let text = match str::from_utf8(body) {
            Ok(text) => text.trim_start_matches('\u{feff}').into(),
            Err(_) if type_contains(["iso-8859-1", "windows-1252"]) == Some(true) => {
                body.iter().copied().map(char::from).collect()
            }
            Err(_) => String::from_utf8_lossy(body),
        };
        let is_markup = type_contains(["html", "xml"]).unwrap_or_else(|| text.trim_start().starts_with('<'));
        ResponseBody { text, is_markup, json: OnceCell::new() }
    }

    /// Whether the text is in the page, as it is written or as a browser shows it.
    pub(super) fn contains(&self, text: &str) -> bool {
        self.text.contains(text) || (self.is_markup && decode_html_entities(&*self.text).contains(text))
    }

    /// Each text between two delimiters; without `after`, up to the next white space.
    pub(super) fn between(&self, before: &str, after: &str) -> impl Iterator<Item = Datum> {
        self.text.match_indices(before).map_while(move |(at, _)| self.text_from(at + before.len(), after))
    }

    fn text_from(&self, start: usize, after: &str) -> Option<Datum> {
        let (preceding, rest) = self.text.split_at(start);
        let end =
            if after.is_empty() { rest.find(char::is_whitespace).unwrap_or(rest.len()) } else { rest.find(after)? };
        let is_inside = |open, close| preceding.rfind(open) > preceding.rfind(close);
        // Scripts and CDATA sections have no entities.
        let has_entities = self.is_markup
            && rest[..end].contains('&')
            && !is_inside("<script", "</script")
            && !is_inside("<![CDATA[", "]]>");
        Some(if has_entities { Datum::from(&*decode_html_entities(&rest[..end])) } else { rest[..end].into() })
    }

    /// The JSON value, or else the text.
    pub(super) fn whole(&self) -> Datum {
        self.json().cloned().unwrap_or_else(|| self.text.trim().into())
    }

    /// What a JSON pointer (RFC 6901) points at. `*` stands for every item of a list, and for every
    /// value of an object that has no such key.
    pub(super) fn all_at(&self, pointer: &str) -> Vec<Datum> {
        let mut found = Vec::from_iter(self.json());
        for segment in pointer.split('/').skip(1) {
            for value in std::mem::take(&mut found) {
                match crate::text::json_child(value, segment) {
                    None if segment == "*" => {
                        found.extend(value.items().iter().chain(value.pairs().iter().map(|it| &it.1)))
                    }
                    child => found.extend(child),
                }
            }
        }
        found.into_iter().cloned().collect()
    }

    fn json(&self) -> Option<&Datum> {
        self.json.get_or_init(|| Datum::parse(self.text.trim()).ok()).as_ref()
    }
}

/// Whether a value of the answer is the expected one. A number may be written as a text, and in any
/// notation: `20.0` is `20`.
pub(super) fn alike(found: &Datum, expected: &Datum) -> bool {
    let plain = |datum: &Datum| datum.text().map_or_else(|| datum.to_string(), str::to_string);
    let (found_text, expected_text) = (plain(found), plain(expected));
    // Whole numbers are compared by their digits: a float cannot tell large ones apart.
    let has_fraction = [&found_text, &expected_text].iter().any(|text| text.contains(['.', 'e', 'E']));
    let is_number = matches!(found, Datum::Integer(_) | Datum::Word(_));
    let same_number = || matches!((found_text.parse::<f64>(), expected_text.parse::<f64>()), (Ok(a), Ok(b)) if a == b);
    found_text == expected_text || (is_number && has_fraction && same_number())
}
