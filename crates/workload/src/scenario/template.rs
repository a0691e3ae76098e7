//! Fills the placeholders of a scenario step, as in `/items/{item}`, with the values of a virtual
//! user. Each value is escaped for its position in the request.

use std::collections::BTreeMap;

use history::Datum;
use plan::escape::{BodyFormat, Escape, is_json_literal};
use plan::template::{DoubledBraces, Placeholder, Template, placeholders};

use super::functions::{Call, pack_calls};

/// The values of a user, by the names of their placeholders.
pub(super) type Values = BTreeMap<String, Datum>;

/// A text of a step, with the name and the position of each placeholder.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct StepTemplate(Template<(Term, PlaceholderStyle)>);

/// What stands in the braces of a placeholder.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Term {
    Name(String),
    Call(Box<Call>),
}

impl Term {
    pub(super) fn text(&self) -> &str {
        match self {
            Term::Name(name) => name,
            Term::Call(call) => &call.text,
        }
    }

    /// Its name, or the names in the arguments of its call.
    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        let (name, arguments) = match self {
            Term::Name(name) => (Some(name.as_str()), Vec::new()),
            Term::Call(call) => (None, Vec::from_iter(call.arguments.iter().flat_map(StepTemplate::placeholders))),
        };
        name.into_iter().chain(arguments)
    }
}

/// Where a placeholder stands, which decides how its value is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PlaceholderStyle {
    /// A value embedded in other text, with the escaping for that position.
    Escaped(Escape),
    /// A whole segment of a path. Without a value the path names something else.
    Segment,
    /// A whole address or path, as a server names it in `Location` or in a link.
    Address,
    /// A part of an address, with `escape = false`.
    InAddress,
    /// A name in quotes in the head of a part of an upload.
    Quoted,
}

fn parse(text: &str, style: impl Fn(Placeholder<'_>) -> PlaceholderStyle) -> Template<(Term, PlaceholderStyle)> {
    let term = |name: &str| Call::unpack(name).map_or_else(|| Term::Name(name.into()), |call| Term::Call(call.into()));
    Template::parse(&normalized(text), DoubledBraces::Escape, |found| Some((term(found.name()), style(found))))
}

/// Spells `{random 1..9}` as `{random.1..9}`, and packs calls: both then have the syntax of a
/// placeholder.
pub(super) fn normalized(text: &str) -> String {
    let text = &pack_calls(text);
    let mut normalized = text.to_string();
    for found in placeholders(text).filter(|found| found.name().starts_with("random ")) {
        if !(found.before().ends_with('{') && found.after().starts_with('}')) {
            let space = found.before().len() + "{random".len();
            normalized.replace_range(space..=space, ".");
        }
    }
    normalized
}

impl StepTemplate {
    pub(super) fn plain(text: &str) -> StepTemplate {
        StepTemplate(parse(text, |_| PlaceholderStyle::Escaped(Escape::None)))
    }

    /// Text without placeholders.
    pub(super) fn literal(text: &str) -> StepTemplate {
        let mut template = Template::default();
        template.push_text(text);
        StepTemplate(template)
    }

    /// The name of a part of an upload, or of its file.
    pub(super) fn quoted(text: &str) -> StepTemplate {
        StepTemplate(parse(text, |_| PlaceholderStyle::Quoted).escape_texts(write_quoted))
    }

    /// The name of a file, without placeholders.
    pub(super) fn quoted_literal(text: &str) -> StepTemplate {
        StepTemplate(StepTemplate::literal(text).0.escape_texts(write_quoted))
    }

    /// Header lines.
    pub(super) fn headers(lines: &str) -> StepTemplate {
        StepTemplate(parse(lines, |found| PlaceholderStyle::Escaped(Escape::in_headers(found.before()))))
    }

    /// A path. A placeholder at its beginning or in the host of a URL holds an address itself.
    pub(super) fn path(text: &str, escapes: bool) -> StepTemplate {
        let is_segment = |before: &str, after: &str| {
            before.ends_with('/') && !before.contains('?') && (after.is_empty() || after.starts_with(['/', '?']))
        };
        let is_in_host = |before: &str| {
            before.split_once("://").is_some_and(|(_, host)| !host.contains(['/', '?'])) && !before.starts_with('/')
        };
        let style = |found: Placeholder<'_>| match found.before() {
            "" => PlaceholderStyle::Address,
            before if is_in_host(before) => PlaceholderStyle::Address,
            _ if !escapes && found.variable().is_none() => PlaceholderStyle::InAddress,
            before if is_segment(before, found.after()) => PlaceholderStyle::Segment,
            _ => PlaceholderStyle::Escaped(Escape::Url),
        };
        StepTemplate(parse(text, style).escape_texts(write_address))
    }

    /// A body that is sent with these header lines, and whether it is a JSON object or array.
    pub(super) fn body(text: &str, headers: &str, escapes: bool) -> (StepTemplate, bool) {
        let sample = StepTemplate::plain(text).0.sample();
        let is_json = sample.trim_start().starts_with(['{', '[']) && Datum::parse(sample.trim()).is_ok();
        let format = BodyFormat::detect(headers, &pack_calls(text), is_json);
        let style = |found: Placeholder<'_>| {
            let is_escaped = escapes || found.variable().is_some();
            PlaceholderStyle::Escaped(if is_escaped { format.escape_after(found.before()) } else { Escape::None })
        };
        (StepTemplate(parse(text, style)), is_json)
    }

    /// The fields of a form: names and values.
    pub(super) fn form<'f>(fields: impl Iterator<Item = (&'f str, &'f str)>) -> StepTemplate {
        let escaped = |text| {
            parse(text, |_| PlaceholderStyle::Escaped(Escape::Url))
                .escape_texts(|out, text| Escape::Url.write(out, text))
        };
        let mut form = Template::default();
        for (number, (name, value)) in fields.enumerate() {
            form.push_text(if number == 0 { "" } else { "&" });
            form.append(escaped(name));
            form.push_text("=");
            form.append(escaped(value));
        }
        StepTemplate(form)
    }

    /// The names of the values that it uses, also in the arguments of calls.
    pub(super) fn placeholders(&self) -> impl Iterator<Item = &str> {
        self.styled_placeholders().map(|(name, _)| name)
    }

    /// The name and style of each placeholder.
    pub(super) fn styled_placeholders(&self) -> impl Iterator<Item = (&str, PlaceholderStyle)> {
        self.0.placeholders().flat_map(|(term, style)| {
            let style = if matches!(term, Term::Name(_)) { *style } else { PlaceholderStyle::Escaped(Escape::None) };
            term.names().map(move |name| (name, style))
        })
    }

    /// Its calls, and those in their arguments.
    pub(super) fn calls(&self) -> Vec<&Call> {
        let calls =
            self.0.placeholders().filter_map(|(term, _)| if let Term::Call(it) = term { Some(&**it) } else { None });
        calls.flat_map(|call| call.arguments.iter().flat_map(StepTemplate::calls).chain([call])).collect()
    }

    pub(super) fn is_literal(&self) -> bool {
        self.0.placeholders().next().is_none()
    }

    /// The texts between the placeholders.
    pub(super) fn texts(&self) -> impl Iterator<Item = &str> {
        self.0.texts()
    }

    /// The placeholders that follow a field name like `password=` or `"token":`, with that name.
    pub(super) fn named_placeholders(&self) -> impl Iterator<Item = (&str, &str)> {
        let named = self.0.texts().zip(self.0.placeholders()).filter_map(|(before, (term, _))| {
            let name =
                before.trim_end_matches(['"', '\'', ' ']).strip_suffix(['=', ':', '>'])?.trim_end_matches(['"', ' ']);
            Some((name.rsplit(|c: char| !c.is_alphanumeric() && !matches!(c, '_' | '-')).next()?, term))
        });
        named.flat_map(|(field, term)| term.names().map(move |name| (field, name)))
    }

    /// The name of the placeholder, if the template consists of nothing else.
    pub(super) fn only_placeholder(&self) -> Option<&str> {
        self.0.only_placeholder().map(|(term, _)| term.text())
    }

    /// A single placeholder keeps the type of its value. Anything else is rendered, and is a number
    /// if it is written like one.
    pub(super) fn value(&self, lookup: Lookup<'_, '_>) -> Datum {
        match self.0.only_placeholder().map(|(term, _)| lookup(term)) {
            Some(Some(Replacement::Value(value))) => value.clone(),
            Some(Some(Replacement::Generated(value))) => value,
            Some(None) => Datum::Nil,
            _ => typed(&self.render(lookup)),
        }
    }

    /// The text in pieces, with a list of one name for each placeholder that `deferred` gives a name.
    pub(super) fn render_pieces(&self, lookup: Lookup<'_, '_>, deferred: impl Fn(&str) -> Option<Datum>) -> Datum {
        let values = self.0.placeholders().map(|(term, style)| {
            deferred(term.text()).map(|name| Datum::from([name])).unwrap_or_else(|| {
                let mut out = String::new();
                write_term(&mut out, term, *style, lookup);
                Datum::from(&*out)
            })
        });
        let pairs = self.texts().zip(values.map(Some).chain([None]));
        Datum::list(pairs.flat_map(|(text, value)| Some(Datum::from(text)).into_iter().chain(value)))
    }

    /// The text with its placeholders filled in.
    pub(super) fn render(&self, lookup: Lookup<'_, '_>) -> String {
        let mut out = String::new();
        self.render_into(&mut out, lookup);
        out
    }

    /// Renders the template and appends the text to `out`.
    pub(super) fn render_into(&self, out: &mut String, lookup: Lookup<'_, '_>) {
        self.0.render(out, |out, (term, style)| write_term(out, term, *style, lookup));
    }
}

/// What replaces a placeholder.
pub(super) enum Replacement<'v> {
    /// A value, which is escaped.
    Value(&'v Datum),
    /// A built-in value, which is escaped too.
    Generated(Datum),
    /// Unescaped text, which the history shows instead of a secret.
    Verbatim(String),
}

/// Finds the replacement of a placeholder.
pub(super) type Lookup<'l, 'v> = &'l dyn Fn(&Term) -> Option<Replacement<'v>>;

/// Parses numbers and booleans. Anything else, including `007`, is text.
pub(super) fn typed(text: &str) -> Datum {
    match text.parse::<i64>() {
        Ok(number) if number.to_string() == text => number.into(),
        _ if is_json_literal(text) => Datum::Word(text.into()),
        _ => text.into(),
    }
}

/// Coerces a value to a list: nil is empty, a text may be a JSON list, and anything else is one
/// item.
pub(super) fn as_list(value: Datum) -> Datum {
    match (&value, value.text().map(Datum::parse)) {
        (Datum::List(_), _) => value,
        (_, Some(Ok(list @ Datum::List(_)))) => list,
        _ if value.is_nil() || value.text() == Some("") => Datum::list([]),
        _ => Datum::list([value]),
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

fn write_term(out: &mut String, term: &Term, style: PlaceholderStyle, lookup: Lookup<'_, '_>) {
    match lookup(term).unwrap_or(Replacement::Value(&Datum::Nil)) {
        Replacement::Value(value) => write_value(out, value, style),
        Replacement::Generated(value) => write_value(out, &value, style),
        Replacement::Verbatim(text) => out.push_str(&text),
    }
}

fn write_value(out: &mut String, value: &Datum, style: PlaceholderStyle) {
    match style {
        PlaceholderStyle::Escaped(Escape::JsonValue) => out.push_str(&value.to_string()),
        PlaceholderStyle::Escaped(escape) => escape.write(out, &plain_text(value)),
        PlaceholderStyle::Segment => Escape::Url.write(out, &plain_text(value)),
        PlaceholderStyle::InAddress => write_address(out, &plain_text(value)),
        PlaceholderStyle::Quoted => write_quoted(out, &plain_text(value)),
        PlaceholderStyle::Address => write_address(out, plain_text(value).trim().split('#').next().unwrap_or_default()),
    }
}

/// Escapes as browsers do.
fn write_quoted(out: &mut String, text: &str) {
    out.push_str(&text.replace('"', "%22").replace('\r', "%0D").replace('\n', "%0A"));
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
    fn check(text: &StepTemplate, expected: &str) {
        let values = [("n", "7"), ("price", "19.90"), ("t", "a \"b\"&c"), ("lines", "a\r\nB: c"), ("next", "/ä?b=1#c")];
        let values: Values = values.map(|(name, value)| (name.to_string(), typed(value))).into();
        assert_eq!(text.render(&|term| values.get(term.text()).map(Replacement::Value)), expected);
    }

    #[test]
    fn values_are_written_as_their_place_wants() {
        check(&StepTemplate::headers("X: {t}{n}{lines}"), "X: a \"b\"&c7a  B: c");
        check(&StepTemplate::path("/ö/{t}?n={n}", true), "/%C3%B6/a%20%22b%22%26c?n=7");
        check(&StepTemplate::path("{next}", true), "/%C3%A4?b=1");
        check(&StepTemplate::path("/a?{t}{lines}", false), "/a?a%20\"b\"&ca%0D%0AB:%20c");
        check(&StepTemplate::body("[{t}]", "", false).0, "[a \"b\"&c]");
        let names = "{customers.First name} {a b} {\"a.b\": 1}";
        assert_eq!(StepTemplate::plain(names).placeholders().collect::<Vec<_>>(), ["customers.First name"]);
        check(&StepTemplate::form([("a&", "{t}")].into_iter()), "a%26=a%20%22b%22%26c");
        let body = |text, headers| StepTemplate::body(text, headers, true).0;
        check(&body(r#"["{t}", {n}, {price}, {t}]"#, ""), r#"["a \"b\"&c", 7, 19.90, "a \"b\"&c"]"#);
        check(&body("t=1&t={t}", "Content-Type: application/x-www-form-urlencoded\r\n"), "t=1&t=a%20%22b%22%26c");
        check(&body("<a b=\"{t}\"/>", ""), "<a b=\"a &quot;b&quot;&amp;c\"/>");
        check(&body("{ user { name } } {{n}} {n}", ""), "{ user { name } } {n} 7");
    }

    #[test]
    fn a_place_alone_keeps_the_type_of_its_value() {
        let seven = Datum::from(7i64);
        let value = |text| StepTemplate::plain(text).value(&|_| Some(Replacement::Value(&seven)));
        assert_eq!([value("{n}"), value("x{n}")], [seven.clone(), "x7".into()]);
        assert_eq!((typed("12"), typed("012")), (12i64.into(), "012".into()));
    }

    #[test]
    fn places_know_the_field_that_they_fill() {
        let text = StepTemplate::plain(r#"?key={a}&{b} {"pin": {c}, "user" : "{d}"} <token>{e}</token>"#);
        let named: Vec<String> = text.named_placeholders().map(|(name, place)| format!("{name} {place}")).collect();
        assert_eq!(named, ["key a", "pin c", "user d", "token e"]);
    }
}
