//! Texts of the plan with places for the parts of an operation.

use std::fmt::{self, Write as _};

use history::Datum;
use plan::Table;
use plan::escape::{BodyFormat, Escape};

use crate::parts::Parts;
use crate::text;

/// A text with places in it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Template {
    parts: Vec<Part>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Part {
    Text(String),
    Place(Place, Escape),
    /// `{env.NAME}`, by its name.
    Variable(String, Escape),
    /// The escaped value of a variable.
    Value(String),
}

/// What is filled in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Place {
    /// Which register, set, queue, lock or log.
    Key,
    /// The argument.
    Value,
    /// Of a compare-and-set.
    Expected,
    /// Who asks.
    Process,
    /// What the process was answered when it last acquired a lock.
    Token,
    /// From where on a log is polled, or how far a consumer has come.
    Offset,
    /// Of a transfer.
    From,
    /// Of a transfer.
    To,
    /// Of a transfer.
    Amount,
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let found = PLACES.iter().find(|(_, place)| place == self);
        f.write_str(found.map_or("", |(name, _)| name.trim_matches(['{', '}'])))
    }
}

const PLACES: [(&str, Place); 9] = [
    ("{key}", Place::Key),
    ("{value}", Place::Value),
    ("{expected}", Place::Expected),
    ("{process}", Place::Process),
    ("{token}", Place::Token),
    ("{offset}", Place::Offset),
    ("{from}", Place::From),
    ("{to}", Place::To),
    ("{amount}", Place::Amount),
];

/// The template of a body, and what it is.
pub(crate) struct Body {
    pub template: Template,
    /// It is an object or an array of JSON.
    pub is_json: bool,
    /// It begins like one, and this is wrong with it.
    pub broken_json: Option<String>,
}

impl Template {
    /// A template that is plain text.
    pub fn text(text: &str) -> Template {
        Template::parse(text, |_| Escape::None)
    }

    /// The template of header lines.
    pub fn headers(lines: &str) -> Template {
        Template::parse(lines, Escape::in_headers)
    }

    /// The template of a path.
    pub fn path(text: &str) -> Template {
        Template::parse(text, |_| Escape::Url)
    }

    /// The template of a body that is sent with these header lines. In JSON, a place outside quotes
    /// takes a whole value: what is sent is JSON again.
    pub fn body(text: &str, headers: &str) -> Body {
        let sample_of = |part| if let Part::Text(text) = part { text } else { "1".to_string() };
        let sample: String = Template::text(text).parts.into_iter().map(sample_of).collect();
        let like_json = sample.trim_start().starts_with(['{', '[']);
        let broken_json = serde_json::from_str::<serde::de::IgnoredAny>(&sample).err().filter(|_| like_json);
        let is_json = like_json && broken_json.is_none();
        // Where it is in the sample says nothing about the plan.
        let reason =
            |error: serde_json::Error| error.to_string().split(" at line").next().unwrap_or_default().to_string();
        let format = BodyFormat::detect(headers, text, is_json);
        let template = Template::parse(text, |before| format.escape_after(before));
        Body { template, is_json, broken_json: broken_json.map(reason) }
    }

    /// `escape` gets the text before a place.
    fn parse(text: &str, escape: impl Fn(&str) -> Escape) -> Template {
        let mut found = Vec::new();
        for (name, place) in PLACES {
            let part = |at: usize| (at..at + name.len(), Part::Place(place, escape(&text[..at])));
            found.extend(text.match_indices(name).map(|(at, _)| part(at)));
        }
        for (range, name) in plan::variables(text) {
            found.push((range.clone(), Part::Variable(name.to_string(), escape(&text[..range.start]))));
        }
        found.sort_by_key(|(range, _)| range.start);
        let (mut parts, mut kept) = (Vec::new(), 0);
        for (range, part) in found {
            parts.extend([Part::Text(text[kept..range.start].to_string()), part]);
            kept = range.end;
        }
        parts.push(Part::Text(text[kept..].to_string()));
        Template { parts }
    }

    /// The same with the values that the plan has for `{env.NAME}`.
    pub fn with_variables(mut self, table: &Table<'_>) -> Template {
        for part in &mut self.parts {
            if let Part::Variable(name, escape) = part
                && let Some(value) = table.variable(name)
            {
                *part = Part::Value(escape.apply(value));
            }
        }
        self
    }

    /// Whether this place is in the text.
    pub fn names(&self, place: Place) -> bool {
        self.parts.iter().any(|part| matches!(part, Part::Place(found, _) if *found == place))
    }

    /// A word in braces that is not filled in: `{keys}`.
    pub fn unknown_place(&self) -> Option<&str> {
        self.parts.iter().find_map(|part| {
            let Part::Text(text) = part else { return None };
            let ends = text.match_indices('{').filter_map(|(start, _)| Some((start, start + text[start..].find('}')?)));
            let mut words = ends.map(|(start, end)| &text[start..=end]);
            words.find(|word| word.len() > 2 && word[1..word.len() - 1].bytes().all(|byte| byte.is_ascii_alphabetic()))
        })
    }

    /// What may have been meant by a word in braces that is not filled in.
    pub fn meant(name: &str) -> String {
        match plan::nearest(name, PLACES.map(|(name, _)| name)) {
            Some(near) => format!("did you mean `{near}`?"),
            None => format!("known: {}", PLACES.map(|(name, _)| format!("`{name}`")).join(", ")),
        }
    }

    /// Writes the text for one operation into `out`, replacing what is there.
    pub fn fill(&self, operation: &Parts<'_>, out: &mut String) {
        out.clear();
        for part in &self.parts {
            match part {
                Part::Text(text) | Part::Value(text) => out.push_str(text),
                Part::Variable(name, _) => _ = write!(out, "{{env.{name}}}"),
                Part::Place(Place::Key, Escape::JsonValue) => {
                    _ = write!(out, "\"{}{}\"", operation.prefix, operation.key())
                }
                Part::Place(Place::Key, _) => _ = write!(out, "{}{}", operation.prefix, operation.key()),
                Part::Place(place, escape) => put(out, &operation.part(*place), operation.size(), *escape),
            }
        }
    }
}

/// Up to this many bytes a value is its number alone. It is the default of `workload.value_size`,
/// so whoever does not ask for large values gets plain numbers.
const PLAIN: u32 = 16;

fn put(out: &mut String, value: &Datum, size: u32, escape: Escape) {
    match value {
        value if escape == Escape::JsonValue => _ = write!(out, "{value}"),
        Datum::Nil => {}
        Datum::Integer(number) if size > PLAIN => out.push_str(&text::value(*number as u64, size)),
        Datum::Integer(number) => _ = write!(out, "{number}"),
        Datum::Text(text) | Datum::Word(text) => escape.write(out, text),
        value => escape.write(out, &value.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use history::{NIL, Request};

    use super::*;

    #[track_caller]
    fn check(body: &str, request: Request, expected: &str) {
        let mut out = "old".to_string();
        Template::body(body, "").template.fill(&Parts::of(&request.into(), "r-"), &mut out);
        assert_eq!(out, expected, "{body}");
    }

    #[test]
    fn a_value_is_a_number_and_large_ones_are_filled_up() {
        let sized = |size| Request { size, ..Request::write(3, 42) };
        check("{value}", sized(16), "42");
        check("{value}", sized(20), "42..................");
        check("k={key}&v={value}", sized(16), "k=r-3&v=42");
        check(r#"{"v": "{value}"}"#, sized(20), r#"{"v": "42.................."}"#);
        check(r#"{"v": {value}}"#, sized(20), r#"{"v": 42}"#);
    }

    #[test]
    fn places_outside_quotes_keep_json_valid() {
        check(r#"{"k": {key}, "a\"b": [{value}]}"#, Request::write(3, 42), r#"{"k": "r-3", "a\"b": [42]}"#);
        let cas = r#"{"from": {expected}, "to": {value}, "text": "{expected}"}"#;
        check(cas, Request::cas(0, NIL, 7), r#"{"from": null, "to": 7, "text": ""}"#);
        check(cas, Request::cas(0, 6, 7), r#"{"from": 6, "to": 7, "text": "6"}"#);
    }

    #[test]
    fn what_only_begins_like_json_is_told() {
        let body = |text| {
            let Body { is_json, broken_json, .. } = Template::body(text, "");
            (is_json, broken_json.is_some())
        };
        assert_eq!(body(r#"{"v": {value}}"#), (true, false));
        assert_eq!(body(r#"[{key}, "{value}"]"#), (true, false));
        assert_eq!(body(r#"{"v": {value}"#), (false, true));
        assert_eq!(body("{value}"), (false, false));
        assert_eq!(body("<v>{value}</v>"), (false, false));
        assert_eq!(body(""), (false, false));
    }
}
