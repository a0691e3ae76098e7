//! Reads a server's refusal: which fields it complains about, and what it wants there.
//!
//! No format is assumed. Each text in the answer is one complaint, together with the keys above it.

use std::sync::LazyLock;

use base::names::{is_id, words};
use import::openapi::has_word;
use regex::Regex;
use serde_json::{Value, json};

use crate::engine::file::template::plain_text;

const MAX_REFUSAL_BYTES: usize = 16 << 10;
const MAX_COMPLAINTS: usize = 32;
const MAX_NAME_BYTES: usize = 64;
const MAX_TEXT_LENGTH: u64 = 256;
/// The length of a `{unique}`.
const UNIQUE_LENGTH: u64 = 12;

/// In an object that describes one error, these say where it is.
const LOCATION_KEYS: [&str; 9] =
    ["loc", "field", "path", "pointer", "instancePath", "param", "property", "attr", "name"];
/// These repeat the request, or are about the server's code.
const NOISE_KEYS: [&str; 8] = ["input", "url", "value", "rejectedValue", "received", "stack", "trace", "traceback"];
/// These hold a message, and name no field.
const MESSAGE_WORDS: [&str; 8] = ["message", "messages", "msg", "detail", "details", "error", "errors", "reason"];

/// Words that ask for a format, with values that have it.
const FORMATS: [(&[&str], &[&str]); 11] = [
    (&["email", "mail"], &[r#""{unique}@example.com""#]),
    (&["uuid", "guid"], &[r#""{uuid}""#]),
    (&["url", "uri"], &[r#""http://assize.invalid/{unique}""#]),
    (&["date", "datetime", "time", "timestamp"], &[r#""2037-01-01T00:00:00Z""#, r#""2037-01-01""#, r#""2020-01-01""#]),
    (&["duration", "ttl"], &[r#""1h""#, r#""PT1H""#]),
    (&["color", "colour"], &[r##""#336699""##]),
    (&["password"], &[r#""Pw-9{unique}""#]),
    (&["integer", "int", "number", "numeric", "decimal", "float", "positive"], &["1"]),
    (&["boolean", "bool"], &["false"]),
    (&["array", "list"], &["[]", r#"["{unique}"]"#]),
    (&["dictionary", "dict", "object", "json"], &["{}", r#""{}""#]),
];

static QUOTED: LazyLock<Regex> = LazyLock::new(|| Regex::new(r#"['"`]([\w./:+-]+(?: \w+)?)['"`]"#).expect("valid"));
static CHOICES: LazyLock<Regex> = LazyLock::new(|| {
    let pattern = r"(?i)(?:one of|either|values|choices|options|allowed|expected|supported)(?: are| is| the following)?(?: values)?[: ]+";
    Regex::new(pattern).expect("valid")
});
/// The name of a field that the file may lack.
static MISSING_NAME: LazyLock<Regex> = LazyLock::new(|| {
    let before =
        r"missing(?: required)?(?: field| parameter| property| key)?:?|required (?:field|parameter|property):?";
    let after =
        r"(?:field |parameter )?(?:is (?:a )?required|is missing|should not be empty|must not be (?:empty|null))";
    Regex::new(&format!(r#"(?i)(\w+)['"`]? {after}|(?:{before}) ['"`]?(\w+)"#)).expect("valid")
});

#[derive(Debug, PartialEq)]
pub(crate) struct Complaint {
    /// The names on the way to its field, if the answer gives them apart from the text.
    pub location: Vec<String>,
    pub text: String,
}

pub(crate) fn complaints(answer: &str) -> Vec<Complaint> {
    let mut all = Vec::new();
    if answer.len() <= MAX_REFUSAL_BYTES {
        collect(&serde_json::from_str(answer).unwrap_or_else(|_| answer.into()), &[], &mut all);
    }
    all.truncate(MAX_COMPLAINTS);
    all
}

fn collect(value: &Value, location: &[String], all: &mut Vec<Complaint>) {
    match value {
        Value::String(text) => {
            let parts = text.split(['\n', ';']).filter(|part| !part.trim().is_empty());
            all.extend(parts.map(|part| Complaint { location: location.to_vec(), text: part.trim().into() }));
        }
        Value::Array(items) => {
            for item in items {
                match located_complaint(item) {
                    Some(complaint) => all.push(complaint),
                    None => collect(item, location, all),
                }
            }
        }
        Value::Object(_) if value["field"].is_string() => all.extend(located_complaint(value)),
        Value::Object(fields) => {
            for (name, inner) in
                fields.iter().filter(|(name, it)| it.is_array() || !NOISE_KEYS.contains(&name.as_str()))
            {
                // A `title` or a `type` at the top is that of the error, unless it has a list of messages.
                let is_of_error =
                    has_word(name, &MESSAGE_WORDS) || (location.is_empty() && inner.is_string() && is_error(value));
                let below =
                    if is_of_error { location.to_vec() } else { [location, std::slice::from_ref(name)].concat() };
                collect(inner, &below, all);
            }
        }
        _ => {}
    }
}

fn is_error(object: &Value) -> bool {
    object.as_object().into_iter().flatten().any(|(name, value)| has_word(name, &MESSAGE_WORDS) || value.is_number())
}

/// For an object like `{"loc": ["body", "name"], "msg": "Field required"}`.
fn located_complaint(error: &Value) -> Option<Complaint> {
    let place = LOCATION_KEYS.iter().find_map(|key| error.get(key).or_else(|| error["source"].get(key)))?;
    let parts = place.as_array().map_or(std::slice::from_ref(place), Vec::as_slice);
    let joined = Vec::from_iter(parts.iter().map(plain_text)).join(".");
    let is_text = |name: &str| !LOCATION_KEYS.contains(&name) && !NOISE_KEYS.contains(&name);
    let texts = error.as_object()?.iter().filter(|(name, _)| is_text(name)).map(|(_, value)| texts_in(value));
    Some(Complaint {
        location: joined.split(['.', '/', '[', ']']).filter(|part| !part.is_empty()).map(String::from).collect(),
        text: Vec::from_iter(texts).join("; "),
    })
}

fn texts_in(value: &Value) -> String {
    match value {
        Value::Object(fields) => Vec::from_iter(fields.values().map(texts_in)).join("; "),
        other => plain_text(other),
    }
}

impl Complaint {
    /// Whether its location ends with this field.
    pub fn is_at(&self, name: &str) -> bool {
        let is_it = |part: &String| [words(name), stem(name)].iter().any(|it| it.concat() == words(part).concat());
        self.location.iter().rfind(|part| part.parse::<usize>().is_err()).is_some_and(is_it)
    }

    /// Where among its words the text first names this field. "Tracker" names `tracker_id`.
    pub fn mention(&self, name: &str) -> Option<usize> {
        let wanted = stem(name).concat();
        let all = words(&self.text);
        let begins_at = |start: &usize| {
            let mut ends = start + 1..=all.len().min(start + wanted.len().min(6));
            ends.any(|end| all[*start..end].concat() == wanted) || (wanted == "mail" && all[*start] == "email")
        };
        (0..all.len()).find(begins_at)
    }

    pub fn says_missing(&self) -> bool {
        has_word(&self.text, &["missing", "required", "blank", "empty", "null", "provided", "specified", "mandatory"])
    }

    pub fn says_unwanted(&self) -> bool {
        let text = self.text.to_lowercase();
        ["extra", "additional", "unknown field", "unrecognized", "not allowed", "read-only", "should not exist"]
            .iter()
            .any(|phrase| text.contains(phrase))
    }

    /// The place of a missing input, for when the file does not have it.
    pub fn missing_place(&self) -> Option<String> {
        let is_name =
            |it: &String| it.len() <= MAX_NAME_BYTES && it.chars().all(|it| it.is_alphanumeric() || "_-".contains(it));
        if !self.says_missing() || !self.location.iter().all(is_name) {
            return None;
        }
        match &Vec::from_iter(self.location.iter().map(String::as_str))[..] {
            ["query", name] => Some(format!("?{name}")),
            [] | ["body"] => {
                let found = MISSING_NAME.captures(&self.text)?;
                let name = found.get(1).or(found.get(2))?.as_str();
                (!["this", "field", "parameter", "body", "value"].contains(&&*name.to_lowercase())).then(|| name.into())
            }
            ["header" | "path" | "cookie", _] => None,
            ["body", names @ ..] | names => (names.len() <= 4).then(|| names.join(".")),
        }
    }

    /// The values that it offers. `sent` was refused, and `name` is that of the field.
    pub fn choices(&self, name: &str, sent: &str) -> Vec<Value> {
        let start = CHOICES.find(&self.text).map(|found| found.end());
        let start = start.or_else(|| self.text.find(" be ").filter(|start| QUOTED.is_match(&self.text[*start..])));
        let Some(rest) = start.map(|start| &self.text[start..]) else { return Vec::new() };
        let mut offered = Vec::from_iter(QUOTED.captures_iter(rest).map(|found| Value::from(&found[1])));
        offered.retain(|value| value != name && !sent.contains(&value.to_string()));
        if offered.is_empty() {
            let list = rest.split([';', ']', ')']).next().unwrap_or_default().replace(" or ", ",");
            let separators: &[char] = if list.starts_with('[') && !list.contains(',') { &[' '] } else { &[',', '|'] };
            let items = list.split(separators).map(|item| item.trim_matches(|it: char| !it.is_alphanumeric()));
            let items = items.filter(|item| !item.is_empty() && !item.contains([' ', '{']));
            offered.extend(items.map(|item| item.parse::<i64>().map_or_else(|_| item.into(), Value::from)));
        }
        offered
    }

    /// Values in the format or within the bounds that it asks for.
    pub fn formats(&self, name: &str, is_text: bool) -> Vec<Value> {
        let numbers = words(&self.text).into_iter().filter_map(|word| word.parse::<u32>().ok()).map(u64::from).take(2);
        let mut all = Vec::new();
        if !is_text {
            all.extend(numbers.flat_map(|bound| [json!(bound), json!(bound + 1)]));
        } else if has_word(&self.text, &["characters", "chars", "length", "letters"]) {
            all.extend(numbers.filter(|length| (1..=MAX_TEXT_LENGTH).contains(length)).map(text_of_length));
        }
        let asked = FORMATS.iter().filter(|(words, _)| has_word(&self.text, words) || has_word(name, words));
        all.extend(
            asked.flat_map(|(_, values)| *values).map(|value| serde_json::from_str::<Value>(value).expect("valid")),
        );
        all
    }
}

fn text_of_length(length: u64) -> Value {
    match length.checked_sub(UNIQUE_LENGTH) {
        Some(padding) => format!("{{unique}}{}", "x".repeat(padding as usize)).into(),
        None => "A".repeat(length as usize).into(),
    }
}

/// The words of a name without its `id`.
fn stem(name: &str) -> Vec<String> {
    let mut words = words(name);
    if words.len() > 1 {
        words.pop_if(|last| is_id(last));
    }
    words
}

/// Gives a fuzzer all that is read from a refusal.
pub fn read_refusal(answer: &str) {
    for complaint in complaints(answer) {
        complaint.is_at("name");
        complaint.mention("owner_id");
        complaint.missing_place();
        complaint.choices("name", "{}");
        complaint.formats("name", complaint.says_unwanted());
    }
}
