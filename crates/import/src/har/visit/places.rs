//! The places in the template of a request at which a typed value may stand.

use std::ops::Range;

use crate::har::correlate::{XML_VALUE, is_correlated_header};
use crate::har::json;
use crate::request::{Body, FORM_TYPE, HttpRequest};
use crate::values::{MAX_NESTING, PartEncoding, ValueContext, ValuePart, is_uuid, parts, query_parts, url_parts};

/// A value in a request, or a part of one.
pub(super) struct Place {
    /// The index of its text among the [`texts`] of the request, and where it is in that.
    pub text: usize,
    pub range: Range<usize>,
    pub context: ValueContext,
    /// Decoded, but still a template.
    pub value: String,
    /// Whether a write may be the first to send a value here: in a field of its body, or as the key of a new object.
    pub may_be_typed: bool,
}

/// The templates of a request: its target, its body, its user and its headers. Adding a header changes no index.
pub(super) fn texts(request: &mut HttpRequest) -> Vec<&mut String> {
    let mut texts = vec![&mut request.target];
    match &mut request.body {
        Body::Text(text) => texts.push(text),
        Body::Form(fields) => texts.extend(fields.iter_mut().map(|(_, value)| value)),
        Body::Multipart(parts) => texts.extend(parts.iter_mut().map(|part| &mut part.text)),
        Body::None | Body::File(_) => {}
    }
    texts.extend(request.basic_auth.iter_mut().map(|(user, _)| user));
    texts.extend(request.headers.iter_mut().map(|(_, value)| value));
    texts
}

/// Those of the body come first, then those of the headers and of the target. A value comes before its parts.
pub(super) fn find(request: &HttpRequest) -> Vec<Place> {
    let mut finder = PlaceFinder { places: Vec::new(), text: 0 };
    finder.add_body(request);
    if let Some((user, _)) = &request.basic_auth {
        finder.add_text(ValueContext::default().field("user"), user, false);
    }
    for (name, value) in &request.headers {
        let has_values = is_correlated_header(name);
        finder.add_text(ValueContext::default().field(name), if has_values { value } else { "" }, is_uuid(value));
    }
    finder.text = 0;
    let path_end = request.target.find('?').unwrap_or(request.target.len());
    for part in url_parts(&request.target) {
        let is_key = part.range.end == path_end && (request.method == "PUT" || is_uuid(&part.text));
        finder.add_part(&request.target, 0, part, is_key, MAX_NESTING);
    }
    finder.places
}

struct PlaceFinder {
    places: Vec<Place>,
    /// The index of the current text.
    text: usize,
}

impl PlaceFinder {
    fn add_body(&mut self, request: &HttpRequest) {
        let body = ValueContext::of_target(&request.target);
        let is_form = request.header("content-type").is_some_and(|kind| kind.starts_with(FORM_TYPE));
        match &request.body {
            Body::Form(fields) => fields.iter().for_each(|(name, value)| self.add_text(body.field(name), value, true)),
            Body::Multipart(parts) => {
                for part in parts {
                    let is_field = part.filename.is_none();
                    self.add_text(body.field(&part.name), if is_field { &part.text } else { "" }, is_field);
                }
            }
            Body::Text(text) if text.trim_start().starts_with(['{', '[']) => {
                self.text += 1;
                self.add_json(&body, text, true);
            }
            Body::Text(text) if text.trim_start().starts_with('<') => {
                self.text += 1;
                for found in XML_VALUE.captures_iter(text) {
                    let range = found.get(3).map_or(0..0, |value| value.range());
                    let part = plain(body.field(&found[2]), &found[3], range);
                    self.add_part(text, 0, part, false, MAX_NESTING);
                }
            }
            Body::Text(text) if is_form => {
                self.text += 1;
                query_parts(&body, text, 0)
                    .into_iter()
                    .for_each(|part| self.add_part(text, 0, part, true, MAX_NESTING));
            }
            Body::Text(text) => self.add_text(ValueContext::default(), text, false),
            Body::None | Body::File(_) => {}
        }
    }

    /// Goes on to the next text, which is one value.
    fn add_text(&mut self, context: ValueContext, text: &str, may_be_typed: bool) {
        self.text += 1;
        if text.starts_with("{\"") {
            self.add_json(&context, text, may_be_typed);
        } else if !text.is_empty() {
            self.add_part(text, 0, plain(context, text, 0..text.len()), may_be_typed, MAX_NESTING);
        }
    }

    fn add_json(&mut self, outer: &ValueContext, text: &str, may_be_typed: bool) {
        for scalar in json::scalars(text) {
            let part = plain(outer.field(scalar.name), &text[scalar.range.clone()], scalar.range);
            self.add_part(text, 0, part, may_be_typed && scalar.follows_key, MAX_NESTING);
        }
    }

    /// `outer` is the text that has the part, and begins at `start` in the current text.
    fn add_part(&mut self, outer: &str, start: usize, part: ValuePart, may_be_typed: bool, depth: usize) {
        // A placeholder cannot stand inside Base64, or inside an escaped text.
        if part.encoding == PartEncoding::Base64 {
            return;
        }
        let has_parts = depth > 0 && outer[part.range.clone()] == part.text;
        let inner = if has_parts { parts(&part.context, &part.text) } else { Vec::new() };
        let range = start + part.range.start..start + part.range.end;
        self.places.push(Place {
            text: self.text,
            range: range.clone(),
            context: part.context,
            value: part.text,
            may_be_typed,
        });
        for inner in inner {
            self.add_part(&outer[part.range.clone()], range.start, inner, false, depth - 1);
        }
    }
}

fn plain(context: ValueContext, text: &str, range: Range<usize>) -> ValuePart {
    ValuePart { context, text: text.into(), range, encoding: PartEncoding::Plain }
}
