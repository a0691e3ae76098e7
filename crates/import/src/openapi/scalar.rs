//! Makes up strings and numbers that fit a schema.

use base::names::words;
use regex::{Regex, RegexBuilder};
use serde_json::Value;

use crate::openapi::document::{items, text};
use crate::openapi::names::has_word;
use crate::openapi::schema::Schema;

pub(crate) const VALUE: &str = "{value}";
pub(crate) const UUID: &str = "{value.uuid}";
/// A template must fit with the shortest and the longest value of a run.
const EXTREME_VALUES: [&str; 2] = ["1", "9999999"];
const UUID_FORMATS: [&str; 3] = ["uuid", "uuid4", "guid"];
const MAX_TEXT_BYTES: usize = 1024;
const MAX_REGEX_BYTES: usize = 1 << 18;
const STEPS_PER_REGEX: usize = 200;

/// A template for a string that differs in each request, because the field may have to be unique.
pub(crate) fn unique_text(name: &str, schema: &Schema<'_>) -> Option<String> {
    let format = format_of(name, schema);
    let templates: &[&str] = match format {
        _ if UUID_FORMATS.contains(&format) => return Some(UUID.into()),
        "email" | "idn-email" => &["assize{value}@example.com"],
        // The server may fetch a URL, so it must lead nowhere.
        "uri" | "url" | "iri" => &["http://assize.invalid/{value}"],
        "hostname" | "idn-hostname" => &["assize{value}.invalid"],
        "password" => &["Pass-w0rd-{value}"],
        "binary" => &[],
        _ if formatted_text(format).is_some() => &[],
        _ => &["assize{value}", "a{value}", "A{value}", "1{value}"],
    };
    let rules = TextRules::from_schema(schema)?;
    let padded = |template: &&str| {
        let shortest = template.replace(VALUE, "1").len();
        template.replace(VALUE, &("0".repeat(rules.min_length.saturating_sub(shortest)) + VALUE))
    };
    templates.iter().map(padded).find(|it| EXTREME_VALUES.iter().all(|value| rules.allow(&it.replace(VALUE, value))))
}

/// A value that is the same in each request. `None` if none is known to fit.
pub(crate) fn constant(name: &str, schema: &Schema<'_>) -> Option<Value> {
    example(schema).or_else(|| made_up(name, schema).into_iter().next())
}

/// Constants that fit the schema, whatever its examples are.
pub(crate) fn made_up(name: &str, schema: &Schema<'_>) -> Vec<Value> {
    match schema.kind() {
        "boolean" => vec![false.into(), true.into()],
        "integer" | "number" => vec![number(schema, 1.0), number(schema, 3.0)],
        "string" | "" => Vec::from_iter(constant_text(name, schema).map(Value::from)),
        _ => Vec::new(),
    }
}

/// Like [`unique_text`], with `{unique}` for twelve random letters, or `{uuid}`.
pub(crate) fn text_with_letters(name: &str, schema: &Schema<'_>) -> Option<String> {
    const LETTERS: &str = "azqwertyuiop";
    let format = format_of(name, schema);
    let template = match format {
        _ if !matches!(schema.kind(), "string" | "") => return None,
        _ if UUID_FORMATS.contains(&format) => return Some("{uuid}".into()),
        _ if format == "binary" || formatted_text(format).is_some() => return None,
        "email" => "{unique}@example.com",
        "uri" | "url" => "http://assize.invalid/{unique}",
        "hostname" => "{unique}.invalid",
        "password" => "Pass-w0rd-{uuid}",
        _ => "{unique}",
    };
    let rules = TextRules::from_schema(schema)?;
    let padding = "x".repeat(rules.min_length.saturating_sub(template.replace("{unique}", LETTERS).len()));
    let padded = format!("{padding}{template}");
    rules.allow(&padded.replace("{unique}", LETTERS)).then_some(padded)
}

/// The value of `const`, or one of `enum`.
pub(crate) fn choice(schema: &Schema<'_>) -> Option<Value> {
    let first =
        [schema.get("const"), &schema.get("enum")[0], &schema.get("enum")[1]].into_iter().find(|it| is_small(it))?;
    let example = schema.examples().find(|example| items(schema.get("enum")).contains(example));
    Some(example.into_iter().chain([schema.get("default")]).find(|it| is_small(it)).unwrap_or(first).clone())
}

/// Whether every value of a run is a valid number for the schema.
pub(crate) fn takes_any_number(schema: &Schema<'_>) -> bool {
    let (low, high) = bounds(schema);
    matches!(schema.kind(), "integer" | "number") && low <= 1.0 && high >= 1e7 && schema.get("multipleOf").is_null()
}

pub(crate) fn example(schema: &Schema<'_>) -> Option<Value> {
    schema.examples().chain([schema.get("default")]).find_map(|value| fitting_example(value, schema))
}

/// The example, unless it has the wrong type, or is a URL that the server might fetch.
pub(crate) fn fitting_example(value: &Value, schema: &Schema<'_>) -> Option<Value> {
    let has_type = value.is_string() == (schema.kind() == "string");
    (is_small(value) && has_type && !text(value).contains("://")).then(|| value.clone())
}

/// The declared format, or the one that the name suggests.
pub(crate) fn format_of<'d>(name: &str, schema: &Schema<'d>) -> &'d str {
    let by_name = || ["password", "email", "url", "uri", "uuid", "date"].into_iter().find(|it| has_word(name, &[it]));
    schema.get("format").as_str().or_else(by_name).unwrap_or_default()
}

pub(crate) fn is_small(value: &Value) -> bool {
    value.is_number() || value.is_boolean() || value.as_str().is_some_and(|text| text.len() <= MAX_TEXT_BYTES)
}

/// A constant in the format of a string, if it has one.
pub(crate) fn text_in_format(name: &str, schema: &Schema<'_>) -> Option<String> {
    match format_of(name, schema) {
        _ if !matches!(schema.kind(), "string" | "") => None,
        format if UUID_FORMATS.contains(&format) => Some("00000000-0000-4000-8000-000000000001".into()),
        "email" => Some("assize@example.com".into()),
        "uri" | "url" => Some("http://assize.invalid/".into()),
        format => formatted_text(format).map(String::from),
    }
}

/// Whether a string keeps its example, because the server may know only some values, as of a currency.
/// Free text does not, nor what may have to be unique.
pub(crate) fn keeps_example(name: &str, schema: &Schema<'_>) -> bool {
    const VARIED: &str = "alias body comment content description email handle hostname identifier key label login \
        message name nickname note password reference sku slug subject summary text title username uuid";
    let last_word = words(name).pop().unwrap_or_default();
    let is_varied = VARIED.split(' ').any(|word| word == last_word || word == format_of(name, schema));
    !is_varied && name != "code" && example(schema).is_some_and(|example| example != "" && example != "string")
}

fn constant_text(name: &str, schema: &Schema<'_>) -> Option<String> {
    let format = format_of(name, schema);
    let rules = TextRules::from_schema(schema).filter(|_| format != "binary")?;
    let repeated = ["a", "A", "1"].map(|letter| letter.repeat(rules.min_length.max(1)));
    text_in_format(name, schema).into_iter().chain(repeated).find(|text| rules.allow(text))
}

fn formatted_text(format: &str) -> Option<&'static str> {
    Some(match format {
        "date" => "2020-01-01",
        "date-time" | "datetime" => "2020-01-01T00:00:00Z",
        "time" => "12:00:00Z",
        "duration" => "PT1H",
        "ipv4" | "ip" | "ipvanyaddress" => "192.0.2.1",
        "ipv6" => "2001:db8::1",
        "color" | "hex-color" => "#336699",
        "phone" | "e164" => "+12025550100",
        "cidr" | "ipv4network" | "ipvanynetwork" => "192.0.2.0/24",
        "json-pointer" => "/a",
        "byte" | "base64" => "YQ==",
        "decimal" | "int32" | "int64" | "uint64" => "1",
        _ => return None,
    })
}

/// The valid number that is closest to the wanted one.
fn number(schema: &Schema<'_>, wanted: f64) -> Value {
    let (low, high) = bounds(schema);
    let step = schema.get("multipleOf").as_f64().filter(|step| *step > 0.0).unwrap_or(1.0);
    let multiple = (low.max(wanted) / step).ceil().min((high / step).floor()) * step;
    let number = if multiple < low { low.midpoint(high) } else { multiple };
    if number.fract() == 0.0 { (number as i64).into() } else { number.into() }
}

/// The inclusive range. An exclusive bound is a flag up to OpenAPI 3.0, and a number since 3.1.
fn bounds(schema: &Schema<'_>) -> (f64, f64) {
    const MARGIN: f64 = 1.0 / 1024.0;
    let bound = |inclusive: &str, exclusive: &str, margin: f64| match schema.get(exclusive) {
        Value::Number(bound) => Some(bound.as_f64()? + margin),
        Value::Bool(true) => Some(schema.get(inclusive).as_f64()? + margin),
        _ => schema.get(inclusive).as_f64(),
    };
    let low = bound("minimum", "exclusiveMinimum", MARGIN).unwrap_or(f64::MIN);
    let high = bound("maximum", "exclusiveMaximum", -MARGIN).unwrap_or(f64::MAX);
    (low, high)
}

struct TextRules {
    min_length: usize,
    max_length: usize,
    pattern: Option<Regex>,
}

impl TextRules {
    /// `None` if the text would be too long, or the pattern is not understood.
    fn from_schema(schema: &Schema<'_>) -> Option<TextRules> {
        let length = |keyword: &str| schema.get(keyword).as_u64().map(|length| length as usize);
        let compile = |pattern: &str| {
            schema.document.spend(STEPS_PER_REGEX);
            RegexBuilder::new(pattern).size_limit(MAX_REGEX_BYTES).build()
        };
        let pattern = schema.get("pattern").as_str().map(compile).transpose().ok()?;
        let min_length = length("minLength").unwrap_or(0);
        let max_length = length("maxLength").unwrap_or(usize::MAX);
        (min_length <= MAX_TEXT_BYTES).then_some(TextRules { min_length, max_length, pattern })
    }

    fn allow(&self, text: &str) -> bool {
        (self.min_length..=self.max_length).contains(&text.len())
            && self.pattern.as_ref().is_none_or(|pattern| pattern.is_match(text))
    }
}
