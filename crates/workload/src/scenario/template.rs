//! Texts of a plan with places for values: `/items/{item}`.

use std::collections::BTreeMap;

use history::Datum;
use plan::escape::{BodyFormat, Escape, is_json_literal};

/// The values of a user, by the names of their places.
pub(super) type Values = BTreeMap<String, Datum>;

/// A text with places in it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Text {
    parts: Vec<Part>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Part {
    Text(String),
    Place(String, Style),
}

/// Where a place stands, which decides how its value is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Style {
    /// One value among others.
    Escaped(Escape),
    /// A whole segment of a path. Without a value the path names something else.
    Segment,
    /// A whole address or path, as a server names it in `Location` or in a link.
    Address,
}

impl Text {
    /// Plain text.
    pub(super) fn plain(text: &str) -> Text {
        Text::parse(text, |_, _| Style::Escaped(Escape::None))
    }

    /// Header lines.
    pub(super) fn headers(lines: &str) -> Text {
        Text::parse(lines, |before, _| Style::Escaped(Escape::in_headers(before)))
    }

    /// A path. A place at its beginning holds a path itself.
    pub(super) fn path(text: &str) -> Text {
        let is_segment = |before: &str, after: &str| {
            before.ends_with('/') && !before.contains('?') && (after.is_empty() || after.starts_with(['/', '?']))
        };
        let style = |before: &str, after: &str| match before {
            "" => Style::Address,
            _ if is_segment(before, after) => Style::Segment,
            _ => Style::Escaped(Escape::Url),
        };
        Text::parse(text, style).with_texts(write_address)
    }

    /// A body that is sent with these header lines, and whether it is a JSON object or array.
    pub(super) fn body(text: &str, headers: &str) -> (Text, bool) {
        let sample = Text::plain(text).fill_with(&|_| Some(Filling::Verbatim("1".into())));
        let is_json = sample.trim_start().starts_with(['{', '[']) && Datum::parse(sample.trim()).is_ok();
        let format = BodyFormat::detect(headers, text, is_json);
        (Text::parse(text, |before, _| Style::Escaped(format.escape_after(before))), is_json)
    }

    /// The fields of a form: names and values.
    pub(super) fn form<'f>(fields: impl Iterator<Item = (&'f str, &'f str)>) -> Text {
        let escaped = |text| {
            Text::parse(text, |_, _| Style::Escaped(Escape::Url)).with_texts(|out, text| Escape::Url.write(out, text))
        };
        let mut form = Text::default();
        for (name, value) in fields {
            let separator = if form.parts.is_empty() { "" } else { "&" };
            form.parts.push(Part::Text(separator.to_string()));
            form.parts.extend(escaped(name).parts);
            form.parts.push(Part::Text("=".to_string()));
            form.parts.extend(escaped(value).parts);
        }
        form
    }

    /// `style` gets the text before and after a place. `{{name}}` stands for `{name}` itself.
    fn parse(text: &str, style: impl Fn(&str, &str) -> Style) -> Text {
        let (mut parts, mut kept, mut at) = (Vec::new(), 0, 0);
        while let Some(open) = text[at..].find('{').map(|found| at + found) {
            let Some(name) = name_at(&text[open + 1..]) else {
                at = open + 1;
                continue;
            };
            let end = open + name.len() + 2;
            if open > kept && text[..open].ends_with('{') && text[end..].starts_with('}') {
                parts.push(Part::Text(format!("{}{{{name}}}", &text[kept..open - 1])));
                (kept, at) = (end + 1, end + 1);
                continue;
            }
            parts.push(Part::Text(text[kept..open].to_string()));
            parts.push(Part::Place(name.to_string(), style(&text[..open], &text[end..])));
            (kept, at) = (end, end);
        }
        parts.push(Part::Text(text[kept..].to_string()));
        parts.retain(|part| !matches!(part, Part::Text(text) if text.is_empty()));
        Text { parts }
    }

    /// The same, with the text between the places rewritten.
    fn with_texts(mut self, write: impl Fn(&mut String, &str)) -> Text {
        for part in &mut self.parts {
            if let Part::Text(text) = part {
                let plain = std::mem::take(text);
                write(text, &plain);
            }
        }
        self
    }

    /// The names of all places.
    pub(super) fn places(&self) -> impl Iterator<Item = &str> {
        self.styled_places().map(|(name, _)| name)
    }

    /// The same with their styles.
    pub(super) fn styled_places(&self) -> impl Iterator<Item = (&str, Style)> {
        self.parts
            .iter()
            .filter_map(|part| if let Part::Place(name, style) = part { Some((&**name, *style)) } else { None })
    }

    /// The places that follow a name like `password=` or `"token":`, with that name.
    pub(super) fn named_places(&self) -> impl Iterator<Item = (String, &str)> {
        self.parts.iter().enumerate().filter_map(|(at, part)| {
            let Part::Place(place, _) = part else { return None };
            let before = Text { parts: self.parts[..at].to_vec() }.fill_with(&|_| Some(Filling::Verbatim("&".into())));
            let name =
                before.trim_end_matches(['"', '\'', ' ']).strip_suffix(['=', ':', '>'])?.trim_end_matches(['"', ' ']);
            let name = name.rsplit(|c: char| !c.is_alphanumeric() && !matches!(c, '_' | '-')).next()?;
            Some((name.to_string(), place.as_str()))
        })
    }

    /// The place that is all of it.
    pub(super) fn whole(&self) -> Option<&str> {
        if let [Part::Place(name, _)] = &self.parts[..] { Some(name) } else { None }
    }

    /// The value of a place that is all of it, in its own type; else the text, which is a number if
    /// it is written like one.
    pub(super) fn value(&self, lookup: Lookup<'_, '_>) -> Datum {
        match self.whole().map(lookup) {
            Some(Some(Filling::Value(value))) => value.clone(),
            Some(None) => Datum::Nil,
            _ => typed(&self.fill_with(lookup)),
        }
    }

    /// The text with its places filled.
    pub(super) fn fill_with(&self, lookup: Lookup<'_, '_>) -> String {
        let mut out = String::new();
        for part in &self.parts {
            match part {
                Part::Text(text) => out.push_str(text),
                Part::Place(name, style) => match lookup(name).unwrap_or(Filling::Value(&Datum::Nil)) {
                    Filling::Value(value) => put(&mut out, value, *style),
                    Filling::Verbatim(text) => out.push_str(&text),
                },
            }
        }
        out
    }
}

/// What goes into a place.
pub(super) enum Filling<'v> {
    /// A value, which is escaped.
    Value(&'v Datum),
    /// Text as it is: what the history shows instead of a secret.
    Verbatim(String),
}

/// Finds what goes into the place with a name.
pub(super) type Lookup<'l, 'v> = &'l dyn Fn(&str) -> Option<Filling<'v>>;

/// What is written like a number or a boolean is one; `007` is a text.
pub(super) fn typed(text: &str) -> Datum {
    match text.parse::<i64>() {
        Ok(number) if number.to_string() == text => number.into(),
        _ if is_json_literal(text) => Datum::Word(text.into()),
        _ => text.into(),
    }
}

/// A value as it stands in plain text.
pub(super) fn plain_text(value: &Datum) -> String {
    match value {
        Datum::Nil => String::new(),
        Datum::Text(text) | Datum::Word(text) => text.to_string(),
        value => value.to_string(),
    }
}

/// The name that ends with the next `}`, if one does.
fn name_at(text: &str) -> Option<&str> {
    let name = &text[..text.find('}')?];
    let (word, column) = name.split_once('.').unwrap_or((name, ""));
    // Columns are called as people call them: `customers.First name`.
    let is_column = column.chars().all(|c| !c.is_control() && !matches!(c, '"' | ':' | '{'));
    (is_name(word) && is_column).then_some(name)
}

/// Whether a value of this name can be written in braces.
pub(super) fn is_name(name: &str) -> bool {
    name.starts_with(|c: char| c.is_alphabetic() || c == '_')
        && name.chars().all(|c| c.is_alphanumeric() || matches!(c, '_' | '-'))
}

fn put(out: &mut String, value: &Datum, style: Style) {
    match style {
        Style::Escaped(Escape::JsonValue) => out.push_str(&value.to_string()),
        Style::Escaped(escape) => escape.write(out, &plain_text(value)),
        Style::Segment => Escape::Url.write(out, &plain_text(value)),
        Style::Address => write_address(out, plain_text(value).trim().split('#').next().unwrap_or_default()),
    }
}

/// Escapes what cannot stand in a request line.
fn write_address(out: &mut String, text: &str) {
    for c in text.chars() {
        if c.is_ascii_graphic() { out.push(c) } else { Escape::Url.write(out, c.encode_utf8(&mut [0; 4])) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(text: &Text, expected: &str) {
        let values = [("n", "7"), ("price", "19.90"), ("t", "a \"b\"&c"), ("lines", "a\r\nB: c"), ("next", "/ä?b=1#c")];
        let values: Values = values.map(|(name, value)| (name.to_string(), typed(value))).into();
        assert_eq!(text.fill_with(&|name| values.get(name).map(Filling::Value)), expected);
    }

    #[test]
    fn values_are_written_as_their_place_wants() {
        check(&Text::headers("X: {t}{n}{lines}"), "X: a \"b\"&c7a  B: c");
        check(&Text::path("/ö/{t}?n={n}"), "/%C3%B6/a%20%22b%22%26c?n=7");
        check(&Text::path("{next}"), "/%C3%A4?b=1");
        let names = "{customers.First name} {a b} {\"a.b\": 1}";
        assert_eq!(Text::plain(names).places().collect::<Vec<_>>(), ["customers.First name"]);
        check(&Text::form([("a&", "{t}")].into_iter()), "a%26=a%20%22b%22%26c");
        let body = |text, headers| Text::body(text, headers).0;
        check(&body(r#"["{t}", {n}, {price}, {t}]"#, ""), r#"["a \"b\"&c", 7, 19.90, "a \"b\"&c"]"#);
        check(&body("t=1&t={t}", "Content-Type: application/x-www-form-urlencoded\r\n"), "t=1&t=a%20%22b%22%26c");
        check(&body("<a b=\"{t}\"/>", ""), "<a b=\"a &quot;b&quot;&amp;c\"/>");
        check(&body("{ user { name } } {{n}} {n}", ""), "{ user { name } } {n} 7");
    }

    #[test]
    fn a_place_alone_keeps_the_type_of_its_value() {
        let seven = Datum::from(7i64);
        let value = |text| Text::plain(text).value(&|_| Some(Filling::Value(&seven)));
        assert_eq!([value("{n}"), value("x{n}")], [seven.clone(), "x7".into()]);
        assert_eq!((typed("12"), typed("012")), (12i64.into(), "012".into()));
    }

    #[test]
    fn places_know_the_field_that_they_fill() {
        let text = Text::plain(r#"?key={a}&{b} {"pin": {c}, "user" : "{d}"} <token>{e}</token>"#);
        let named: Vec<String> = text.named_places().map(|(name, place)| format!("{name} {place}")).collect();
        assert_eq!(named, ["key a", "pin c", "user d", "token e"]);
    }
}
