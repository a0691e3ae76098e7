//! Replaces the values that differ between equal trials: tags, ids, times and secrets.

use std::sync::LazyLock;

use base::names::{is_id, words};
use import::openapi::has_word;
use import::openapi::paths::singular;
use regex::Regex;
use serde_json::Value;

use super::TAG;
use crate::engine::file::template::plain_text;
use crate::engine::judging::observation::{Observation, OwnObject};

/// A number this close to the server's clock is a time. That includes what expires in a year.
const MAX_CLOCK_DISTANCE_SECONDS: f64 = 400.0 * 86_400.0;
/// Without a clock: the seconds of the Unix epoch from 2020 to 2040.
const RECENT_SECONDS: std::ops::Range<f64> = 1.577e9..2.209e9;

static TIME: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"(\d{4}-\d\d-\d\d[T ])?\d\d:\d\d:\d\d([.,]\d+)?(Z|[+-]\d\d(:?\d\d)?)?").expect("valid")
});

pub(super) struct ValueReader<'a> {
    pub observation: &'a Observation,
}

impl ValueReader<'_> {
    /// The name of a field, which may be an id itself.
    pub fn key(&self, name: &str) -> String {
        if looks_like_id(name) || name.parse::<u64>().is_ok() { "<id>".into() } else { self.untagged(name) }
    }

    /// `names` are those of the enclosing field and of the value's own.
    pub fn scalar(&self, names: [&str; 2], is_in_list: bool, value: &Value) -> String {
        let name = names[1];
        let text = value.as_str().unwrap_or_default();
        // Whether a repeated write counts as a new version is the application's choice.
        let is_version =
            || words(name).last().is_some_and(|word| ["version", "revision", "rev", "etag"].contains(&word.as_str()));
        if self.observation.is_of_rows || value.is_boolean() || *value == "" || *value == 0 {
            value.to_string()
        } else if value.is_string() && plan::secret::is_secret_name(name) {
            "<secret>".into()
        } else if self.has_tag(text) && !text.contains('/') {
            self.untagged(&value.to_string())
        } else if let Some(object) = self.referred(names, is_in_list, value) {
            format!("<{}>", object.label)
        } else if is_id(name) || is_version() || looks_like_id(text) || has_word(name, &["url", "href"]) {
            "<id>".into()
        } else if value.as_f64().is_some_and(|number| is_time(name, number, self.observation.clock)) {
            "<time>".into()
        } else if text.contains(':') {
            self.untagged(&TIME.replace_all(&value.to_string(), "<time>"))
        } else {
            self.untagged(&value.to_string())
        }
    }

    /// A UUID names its object anywhere. A number may be that of any table, so its field must say of which.
    fn referred(&self, [outer, name]: [&str; 2], is_in_list: bool, value: &Value) -> Option<&OwnObject> {
        let text = plain_text(value);
        let is_named = |object: &OwnObject| {
            let mut words = words(name);
            let is_reference = words.pop_if(|_| is_id(name)).is_some();
            let words = if words.is_empty() { base::names::words(outer) } else { words };
            // `comments: 3` counts them.
            let noun = words.last().map(|last| if is_reference || is_in_list { singular(last) } else { last.clone() });
            noun.is_some_and(|noun| noun == object.noun) || object.sent_as.iter().any(|field| field == name)
        };
        // A database may give the id of a deleted object to the next one.
        let mut newest_first = self.observation.objects.iter().rev();
        newest_first.find(|object| object.id == text && (looks_like_id(&text) || is_named(object)))
    }

    fn has_tag(&self, text: &str) -> bool {
        !self.observation.tag.is_empty() && text.contains(&self.observation.tag)
    }

    fn untagged(&self, text: &str) -> String {
        if self.has_tag(text) { text.replace(&self.observation.tag, TAG) } else { text.into() }
    }
}

/// Whether a number with this name is something that requests use up.
pub(crate) fn is_supply_name(name: &str) -> bool {
    has_word(name, &["stock", "capacity", "balance", "seats", "inventory", "quantity", "amount"])
}

/// A UUID, a hash, or the like.
pub(crate) fn looks_like_id(text: &str) -> bool {
    text.len() >= 16 && text.bytes().all(|byte| byte.is_ascii_hexdigit() || byte == b'-')
}

/// In seconds, or in thousandths, millionths or billionths of them.
fn is_time(name: &str, number: f64, clock: Option<i64>) -> bool {
    let is_recent = |seconds: f64| match clock {
        Some(clock) => (seconds - clock as f64).abs() < MAX_CLOCK_DISTANCE_SECONDS,
        None => RECENT_SECONDS.contains(&seconds),
    };
    [1.0, 1e3, 1e6, 1e9].into_iter().any(|unit| is_recent(number / unit)) && !is_supply_name(name)
}

/// The value of a column with `<time>` for each time in it.
pub(crate) fn without_times(name: &str, value: Value, clock: Option<i64>) -> Value {
    let number = value.as_f64().or_else(|| value.as_str()?.parse().ok());
    match value {
        _ if number.is_some_and(|number| is_time(name, number, clock)) => "<time>".into(),
        Value::String(text) if text.contains(':') => TIME.replace_all(&text, "<time>").into(),
        Value::Array(items) => items.into_iter().map(|item| without_times(name, item, clock)).collect(),
        other => other,
    }
}
