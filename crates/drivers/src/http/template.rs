//! Fills the placeholders of a client template, such as `{key}` and `{value}`, with the fields of
//! an operation. Each value is escaped for its position in the request.

use std::fmt::{self, Write as _};

use history::{Datum, Function};
use plan::Table;
use plan::escape::{BodyFormat, Escape};
use plan::template::{self, DoubledBraces, Placeholder, Template};
use proto::padding::Padding;
use proto::values::OperationFields;

/// The path, the header lines or the body of a request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct TextTemplate(Template<Slot>);

#[derive(Clone, Debug, PartialEq, Eq)]
enum Slot {
    Field(OperationField, Escape),
    /// The text for `{env.NAME}`: its escaped value, or the placeholder if it has none.
    Variable(String),
}

/// The fields of an operation that a template can name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OperationField {
    /// Which register, set, queue, lock or log.
    Key,
    /// The argument.
    Value,
    /// The value that a compare-and-set expects.
    Expected,
    /// The version of that value. It is passed as the operation's token.
    Version,
    /// The process that invokes the operation.
    Process,
    /// The fencing token from the process's last acquire.
    Token,
    /// The offset from which a log is polled, or that a consumer commits.
    Offset,
    /// The account that a transfer debits.
    From,
    /// The account that a transfer credits.
    To,
    /// The amount of a transfer.
    Amount,
    /// The argument in the form of a UUID.
    ValueUuid,
    /// The id that the server gave to the element that is read.
    AddedId,
}

impl OperationField {
    /// Its value in an operation; nil if the operation has no such field.
    fn value_in(self, operation: &OperationFields<'_>) -> Datum {
        let of_body = |name| operation.invocation.body.get(name).cloned().unwrap_or_default();
        let reads_set = operation.invocation.request.function == Function::Read && operation.invocation.object == "set";
        match self {
            OperationField::Key => operation.key().into(),
            // With `by_element`, the key of a set is its element.
            OperationField::Value if reads_set => operation.key().into(),
            OperationField::Value => operation.value(),
            OperationField::ValueUuid => {
                let number = OperationField::Value.value_in(operation).integer().unwrap_or_default();
                Datum::from(&*format!("a5512e00-0000-4000-8000-{number:012}"))
            }
            OperationField::AddedId => of_body("id"),
            OperationField::Expected => operation.expected(),
            OperationField::Process if operation.invocation.object == "lock" => operation.value(),
            OperationField::Process => operation.process.into(),
            OperationField::Token | OperationField::Version => operation.token.clone(),
            OperationField::Offset => operation.log().map(|(_, offset)| offset).unwrap_or_default(),
            OperationField::From => of_body("from"),
            OperationField::To => of_body("to"),
            OperationField::Amount => of_body("amount"),
        }
    }
}

impl fmt::Display for OperationField {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let entry = PLACEHOLDERS.iter().find(|(_, field)| field == self);
        f.write_str(entry.map_or("", |(name, _)| name.trim_matches(['{', '}'])))
    }
}

const PLACEHOLDERS: [(&str, OperationField); 12] = [
    ("{key}", OperationField::Key),
    ("{value}", OperationField::Value),
    ("{expected}", OperationField::Expected),
    ("{version}", OperationField::Version),
    ("{process}", OperationField::Process),
    ("{token}", OperationField::Token),
    ("{offset}", OperationField::Offset),
    ("{from}", OperationField::From),
    ("{to}", OperationField::To),
    ("{amount}", OperationField::Amount),
    ("{value.uuid}", OperationField::ValueUuid),
    ("{add.id}", OperationField::AddedId),
];

/// The template of a body, and whether it is JSON.
pub(crate) struct BodyTemplate {
    pub template: TextTemplate,
    /// It is an object or an array of JSON.
    pub is_json: bool,
    /// The syntax error, if it begins like JSON and is not.
    pub broken_json: Option<String>,
}

impl TextTemplate {
    /// Plain text, without the values of variables.
    pub fn text(text: &str) -> TextTemplate {
        TextTemplate::parse(text, None, |_| Escape::None)
    }

    /// Header lines. `table` has the values of variables.
    pub fn headers(lines: &str, table: &Table<'_>) -> TextTemplate {
        TextTemplate::parse(lines, Some(table), Escape::in_headers)
    }

    /// A path, whose placeholders are URL-escaped.
    pub fn path(text: &str, table: &Table<'_>) -> TextTemplate {
        TextTemplate::parse(text, Some(table), |_| Escape::Url)
    }

    /// A body that is sent with these header lines. In JSON, a placeholder outside quotes takes a
    /// whole value, so that the result is JSON again.
    pub fn body(text: &str, headers: &str, table: &Table<'_>) -> BodyTemplate {
        let sample = TextTemplate::text(text).0.sample();
        let like_json = sample.trim_start().starts_with(['{', '[']);
        let broken_json = serde_json::from_str::<serde::de::IgnoredAny>(&sample).err().filter(|_| like_json);
        let is_json = like_json && broken_json.is_none();
        // Drop the error's position: it refers to the sample, not to the plan.
        let reason =
            |error: serde_json::Error| error.to_string().split(" at line").next().unwrap_or_default().to_string();
        let format = BodyFormat::detect(headers, text, is_json);
        let template = TextTemplate::parse(text, Some(table), |before| format.escape_after(before));
        BodyTemplate { template, is_json, broken_json: broken_json.map(reason) }
    }

    /// `escape` gets the text before a placeholder.
    fn parse(text: &str, table: Option<&Table<'_>>, escape: impl Fn(&str) -> Escape) -> TextTemplate {
        let resolve = |placeholder: Placeholder<'_>| {
            if let Some(name) = placeholder.variable() {
                let value = table.and_then(|table| table.variable(name));
                let escaped = value.map(|value| escape(placeholder.before()).apply(value));
                return Some(Slot::Variable(escaped.unwrap_or_else(|| placeholder.as_str().to_string())));
            }
            let (_, field) = PLACEHOLDERS.iter().find(|(name, _)| *name == placeholder.as_str())?;
            Some(Slot::Field(*field, escape(placeholder.before())))
        };
        TextTemplate(Template::parse(text, DoubledBraces::Literal, resolve))
    }

    /// Whether the text has a placeholder for this field.
    pub fn names(&self, field: OperationField) -> bool {
        self.0.placeholders().any(|slot| matches!(slot, Slot::Field(found, _) if *found == field))
    }

    /// For each `{value}`, whether it gets padding.
    pub fn padded_values(&self) -> impl Iterator<Item = bool> {
        self.0.placeholders().filter_map(|slot| match slot {
            Slot::Field(field @ OperationField::Value, escape) => Some(is_padded(*field, *escape)),
            _ => None,
        })
    }

    /// The text, if it has no placeholder.
    pub fn constant(&self) -> Option<String> {
        self.0.placeholders().next().is_none().then(|| self.0.texts().collect())
    }

    /// The first word in braces that is not filled in: `{keys}`.
    pub fn unknown_placeholder(&self) -> Option<&str> {
        let is_word = |found: &Placeholder<'_>| found.name().bytes().all(|byte| byte.is_ascii_alphabetic());
        self.0.texts().flat_map(template::placeholders).find(is_word).map(|found| found.as_str())
    }

    /// The hint for a word in braces that is not filled in.
    pub fn placeholder_hint(name: &str) -> String {
        plan::did_you_mean(name, PLACEHOLDERS.map(|(name, _)| name))
            .unwrap_or_else(|| format!("known: {}", PLACEHOLDERS.map(|(name, _)| format!("`{name}`")).join(", ")))
    }

    /// Writes the text for one operation into `out`, replacing what is there.
    pub fn fill(&self, operation: &OperationFields<'_>, padding: &Padding, out: &mut String) {
        out.clear();
        self.0.render(out, |out, slot| match slot {
            Slot::Variable(text) => out.push_str(text),
            Slot::Field(OperationField::Key, Escape::JsonValue) => {
                _ = write!(out, "\"{}{}\"", operation.prefix, operation.key())
            }
            Slot::Field(OperationField::Key, _) => _ = write!(out, "{}{}", operation.prefix, operation.key()),
            Slot::Field(OperationField::Version, _) if operation.token.is_nil() => out.push_str("{version}"),
            Slot::Field(OperationField::Version, escape) => put(out, &operation.token, *escape),
            Slot::Field(field, escape) => match field.value_in(operation) {
                Datum::Integer(number @ 0..) if is_padded(*field, *escape) => {
                    padding.write(out, number as u64, operation.size())
                }
                value => put(out, &value, *escape),
            },
        });
    }
}

/// Outside the quotes of JSON, a value stays a number.
fn is_padded(field: OperationField, escape: Escape) -> bool {
    matches!(field, OperationField::Value | OperationField::Expected) && escape != Escape::JsonValue
}

fn put(out: &mut String, value: &Datum, escape: Escape) {
    match value {
        value if escape == Escape::JsonValue => _ = write!(out, "{value}"),
        Datum::Nil => {}
        Datum::Integer(number) => _ = write!(out, "{number}"),
        Datum::Text(text) | Datum::Word(text) => escape.write(out, text),
        value => escape.write(out, &value.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use history::{NIL, Request};

    use super::*;

    fn parse(body: &str) -> BodyTemplate {
        TextTemplate::body(body, "", &plan::Document::parse("plan.toml", "").unwrap().root())
    }

    #[track_caller]
    fn check(body: &str, request: Request, expected: &str) {
        let mut out = "old".to_string();
        parse(body).template.fill(&OperationFields::new(&request.into(), "r-"), &Padding::default(), &mut out);
        assert_eq!(out, expected, "{body}");
    }

    #[test]
    fn a_value_is_a_number_and_large_ones_are_filled_up() {
        let sized = |size| Request { size, ..Request::write(3, 42) };
        check("{value}", sized(16), "42");
        check("{value}", sized(20), "42..................");
        check("{{key}} {{env.A}} {env.A} {keys}", sized(16), "{r-3} {{env.A}} {env.A} {keys}");
        check("k={key}&v={value}", sized(16), "k=r-3&v=42");
        check(r#"{"v": "{value}"}"#, sized(20), r#"{"v": "42.................."}"#);
        check(r#"{"v": {value}}"#, sized(20), r#"{"v": 42}"#);
    }

    #[test]
    fn placeholders_outside_quotes_keep_json_valid() {
        check(r#"{"k": {key}, "a\"b": [{value}]}"#, Request::write(3, 42), r#"{"k": "r-3", "a\"b": [42]}"#);
        let cas = r#"{"from": {expected}, "to": {value}, "text": "{expected}"}"#;
        check(cas, Request::cas(0, NIL, 7), r#"{"from": null, "to": 7, "text": ""}"#);
        check(cas, Request::cas(0, 6, 7), r#"{"from": 6, "to": 7, "text": "6"}"#);
    }

    #[test]
    fn what_only_begins_like_json_is_reported() {
        let body = |text| {
            let BodyTemplate { is_json, broken_json, .. } = parse(text);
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
