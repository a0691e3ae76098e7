//! What a response means. Many APIs answer 200 to everything, so the status is only the default.

use std::time::Duration;

use base::Time;
use import::openapi::has_word;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::observation::without_secrets;
use super::pages::has_same_outcome;
use crate::engine::file::SuccessField;

/// With these an application marks the record of an attempt that it has given up.
pub(super) const FAILURE_WORDS: &[&str] =
    &["aborted", "canceled", "cancelled", "declined", "error", "errors", "failed", "failure", "rejected"];
/// Larger numbers are data, and no codes.
const MAX_CODE: i64 = 1_000_000;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ApiResponse {
    /// The request's `n` in the history.
    pub number: i64,
    /// 0 without a response.
    pub status: u16,
    /// The status, or the one that its body stands for.
    pub meaning: u16,
    #[serde(skip)]
    pub head: String,
    #[serde(skip)]
    pub text: String,
    /// Null if the body is not JSON.
    #[serde(serialize_with = "without_secrets")]
    pub json: Value,
    /// The start of an error's body, or why there is no response.
    pub error: String,
    /// Whether the request may have had an effect although it has failed.
    pub is_uncertain: bool,
    /// Whether the response is no HTTP, or has too long a body.
    #[serde(skip)]
    pub is_malformed: bool,
    #[serde(skip)]
    pub sent: Time,
    #[serde(skip)]
    pub took: Duration,
}

impl ApiResponse {
    pub fn from_parts(status: u16, head: String, text: String) -> ApiResponse {
        let json = serde_json::from_str(&text).unwrap_or_default();
        ApiResponse { status, meaning: status, head, text, json, ..ApiResponse::default() }
    }

    pub fn is_success(&self) -> bool {
        (200..300).contains(&self.meaning)
    }

    /// Whether it says nothing about the object.
    pub fn is_inconclusive(&self) -> bool {
        matches!(self.meaning, 0 | 401 | 408 | 429 | 502..=504)
    }

    /// Whether it is like the answer for an object that does not exist, which has this outline.
    pub fn is_missing(&self, missing: &str) -> bool {
        matches!(self.meaning, 404 | 410) || (!missing.is_empty() && self.outline() == missing)
    }

    /// What the answers for two objects have in common: `404`, or for a success `200 {id: number, title: text}`.
    pub fn outline(&self) -> String {
        match &self.json {
            _ if !self.is_success() => self.meaning.to_string(),
            Value::Null if !matches!(self.text.trim(), "" | "null") => format!("{} text", self.meaning),
            json => format!("{} {}", self.meaning, outline(json, 2)),
        }
    }

    pub fn headers(&self, name: &str) -> impl Iterator<Item = &str> {
        let lines = self.head.lines().filter_map(|line| line.split_once(':'));
        lines.filter(move |(other, _)| other.eq_ignore_ascii_case(name)).map(|(_, value)| value.trim())
    }

    /// Where it redirects to.
    pub fn redirect(&self) -> Option<&str> {
        if (300..400).contains(&self.status) { self.headers("location").next() } else { None }
    }

    /// The wait that it asks for.
    pub fn retry_after(&self) -> Option<Duration> {
        self.headers("retry-after").find_map(|seconds| seconds.parse().ok()).map(Duration::from_secs)
    }

    /// The names and values of the cookies that it sets.
    pub fn cookies(&self) -> impl Iterator<Item = (&str, &str)> {
        self.headers("set-cookie").filter_map(|line| line.split(';').next()?.split_once('='))
    }

    /// `422 {"detail": ...}`.
    pub fn describe(&self) -> String {
        match self.status {
            0 => format!("no response ({})", self.error),
            status => format!("{status} {}", self.error).trim_end().into(),
        }
    }
}

/// How an application refuses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum AnswerStyle {
    /// By a status, or by what the API file says of its bodies.
    #[default]
    Api,
    /// By any answer that is unlike the usual one, as forms and GraphQL do.
    Recorded,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Answer {
    Acknowledged,
    /// A success of another form, which may be a refusal.
    Unusual,
    Refused,
}

impl AnswerStyle {
    /// Takes the responses that the same request has got as the first of a serial run, and in any turn.
    pub fn read(self, response: &ApiResponse, as_first: &[&ApiResponse], in_any_turn: &[&ApiResponse]) -> Answer {
        let usual = as_first.first();
        let successes = Vec::from_iter(in_any_turn.iter().copied().filter(|it| it.is_success()));
        match self {
            AnswerStyle::Recorded if usual.is_none_or(|it| has_same_outcome(response, it)) => Answer::Acknowledged,
            AnswerStyle::Recorded => Answer::Refused,
            AnswerStyle::Api if !response.is_success() => Answer::Refused,
            AnswerStyle::Api if admits_failure(&response.json) && usual.is_some_and(|it| !admits_failure(&it.json)) => {
                Answer::Unusual
            }
            AnswerStyle::Api if lacks_result(response, as_first) => Answer::Refused,
            AnswerStyle::Api if is_unlike(response, &successes) => Answer::Unusual,
            AnswerStyle::Api => Answer::Acknowledged,
        }
    }
}

fn outline(value: &Value, depth: usize) -> String {
    match value {
        Value::Object(fields) if depth > 0 => {
            let set = fields.iter().filter(|(_, value)| !is_empty(value));
            let fields = Vec::from_iter(set.map(|(name, value)| format!("{name}: {}", outline(value, depth - 1))));
            format!("{{{}}}", fields.join(", "))
        }
        _ if is_empty(value) => "{}".into(),
        Value::Object(_) => "object".into(),
        Value::Array(_) => "list".into(),
        Value::String(_) => "text".into(),
        Value::Number(_) if *value != 0 => "number".into(),
        _ => value.to_string(),
    }
}

fn is_empty(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::Object(fields) => fields.is_empty(),
        _ => false,
    }
}

impl SuccessField {
    /// Compares the bodies of some successes with that for a missing object. `marker` is the text
    /// that only their object has.
    pub fn infer(successes: &[&Value], missing: &Value, marker: &str) -> Option<SuccessField> {
        // Beside the object's own fields, a `status` is one of them.
        let is_own_field = |value: &Value| value.as_str().is_some_and(|text| text.contains(marker));
        let is_enveloped = !successes.iter().filter_map(|it| it.as_object()).flatten().any(|(_, it)| is_own_field(it));
        let candidate = |(field, in_refusal): (&String, &Value)| {
            let value = &successes.first()?[field];
            let is_constant = successes.iter().all(|success| success[field] == *value);
            let rank = match (value, in_refusal) {
                _ if !is_constant || value == in_refusal || is_empty(in_refusal) => return None,
                (Value::Bool(_), Value::Bool(_)) => 0,
                (Value::Number(_), Value::Number(_)) if is_enveloped => 1,
                _ if is_empty(value) && has_word(field, FAILURE_WORDS) => 2,
                (Value::String(_), Value::String(_)) if is_enveloped => 3,
                _ => return None,
            };
            let value = if rank == 2 { Value::Null } else { value.clone() };
            Some((rank, SuccessField { field: field.clone(), value, missing: in_refusal.clone() }))
        };
        missing.as_object()?.iter().filter_map(candidate).min_by_key(|(rank, _)| *rank).map(|(_, found)| found)
    }

    /// The status that the body of a response with a status of 2xx stands for; `None` for a success.
    pub fn refusal(&self, body: &Value) -> Option<u16> {
        let found = body.get(&self.field).filter(|found| **found != self.value)?;
        let code = found.as_u64().and_then(|code| u16::try_from(code).ok());
        match (found, code) {
            (_, Some(200..300)) if self.value.as_u64().is_some_and(|usual| (200..300).contains(&usual)) => None,
            (_, Some(status @ 400..600)) => Some(status),
            (Value::Number(_), _) if *found == self.missing => Some(404),
            // Another text may be that of another success, like `deleted`.
            (Value::String(_), _) if self.value.is_string() && *found != self.missing => None,
            _ => (!is_empty(found)).then_some(400),
        }
    }
}

/// Whether a success differs in a flag, a code or a missing part from all usual answers to its request.
/// It may then be a refusal. Fewer than two of them do not show what is usual.
fn is_unlike(response: &ApiResponse, usual: &[&ApiResponse]) -> bool {
    let token = |value: &Value| match value {
        _ if is_empty(value) => String::new(),
        Value::Bool(_) => value.to_string(),
        Value::Number(number) if number.as_i64().is_some_and(|code| code.abs() < MAX_CODE) => value.to_string(),
        _ => "set".into(),
    };
    let [first, _, ..] = usual else { return false };
    let mut fields = [&response.json, &first.json].into_iter().filter_map(Value::as_object).flat_map(|it| it.keys());
    fields.any(|field| {
        let expected = token(&first.json[field]);
        usual.iter().all(|it| token(&it.json[field]) == expected) && token(&response.json[field]) != expected
    })
}

/// Whether a success lacks a part that all usual answers have, or has a flag the other way round.
/// Unlike a number, that cannot be data which another write has changed.
pub(crate) fn lacks_result(response: &ApiResponse, usual: &[&ApiResponse]) -> bool {
    let Some(first) = usual.first().and_then(|first| first.json.as_object()) else { return false };
    let is_only_flag = first.values().filter(|value| !value.is_string()).count() == 1;
    first.iter().any(|(field, expected)| {
        let found = &response.json[field];
        match expected {
            Value::Bool(_) => is_only_flag && usual.iter().all(|it| it.json[field] == *expected) && found != expected,
            _ => usual.iter().all(|it| !is_empty(&it.json[field])) && is_empty(found),
        }
    })
}

/// Whether a body says that the work has failed, like an order with `"status": "payment_failed"`.
pub(crate) fn admits_failure(body: &Value) -> bool {
    let is_negative = |name: &&str| body[*name] == false;
    let names_failure = |name: &&str| body[*name].as_str().is_some_and(|text| has_word(text, FAILURE_WORDS));
    ["ok", "success"].iter().any(is_negative) || ["status", "state", "result"].iter().any(names_failure)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ok(text: &str) -> ApiResponse {
        let json = serde_json::from_str(text).unwrap_or_default();
        ApiResponse { status: 200, meaning: 200, text: text.into(), json, ..ApiResponse::default() }
    }

    /// Learns from a success for the object `azone` and the answer for a missing one, and reads a third.
    fn meaning(success: &str, missing: &str, other: &str) -> u16 {
        let field = SuccessField::infer(&[&ok(success).json], &ok(missing).json, "azone");
        field.and_then(|field| field.refusal(&ok(other).json)).unwrap_or(200)
    }

    #[test]
    fn a_field_of_the_envelope_tells_a_refusal() {
        let coded = |other| meaning(r#"{"code":0,"msg":"ok","data":{"a":"azone"}}"#, r#"{"code":7,"msg":"no"}"#, other);
        assert_eq!(coded(r#"{"code":0,"msg":"deleted"}"#), 200);
        assert_eq!([r#"{"code":409}"#, r#"{"code":7}"#, r#"{"code":-1}"#, "[]"].map(coded), [409, 404, 400, 200]);
        let as_http = |other| meaning(r#"{"code":200,"data":{"a":"azone"}}"#, r#"{"code":404}"#, other);
        assert_eq!([r#"{"code":201}"#, r#"{"code":500}"#].map(as_http), [200, 500]);
        assert_eq!(meaning(r#"{"ok":true,"a":"azone"}"#, r#"{"ok":false}"#, r#"{"ok":false}"#), 400);
        assert_eq!(meaning(r#"{"data":{"a":"azone"}}"#, r#"{"errors":[1]}"#, r#"{"data":null,"errors":[2]}"#), 400);
        let worded = |other| meaning(r#"{"is":"fine","data":{"a":"azone"}}"#, r#"{"is":"bad"}"#, other);
        assert_eq!([r#"{"is":"bad"}"#, r#"{"is":"deleted"}"#].map(worded), [400, 200]);
    }

    #[test]
    fn a_field_of_the_object_or_a_message_does_not() {
        assert_eq!(meaning(r#"{"status":1,"a":"azone"}"#, r#"{"status":404}"#, r#"{"status":3,"a":"azone"}"#), 200);
        assert_eq!(meaning(r#"{"a":"azone"}"#, r#"{"message":"no such note"}"#, r#"{"message":"deleted"}"#), 200);
    }

    #[test]
    fn a_missing_object_is_known_by_its_outline() {
        let is_missing = |missing: &str, other: &str| ok(other).is_missing(&ok(missing).outline());
        assert!(is_missing("", "null") && is_missing("{}", "") && !is_missing("", r#"{"id":1}"#));
        assert!(is_missing(r#"{"message":"no note 7"}"#, r#"{"message":"no note 8"}"#));
        assert!(!is_missing(r#"{"id":0,"title":""}"#, r#"{"id":3,"title":""}"#));
        assert!(!is_missing(r#"{"code":0,"data":null}"#, r#"{"code":0,"data":{"id":3}}"#));
    }

    #[test]
    fn only_what_all_usual_answers_share_makes_another_unlike() {
        let is_unlike = |one: &str, two: &str, other: &str| is_unlike(&ok(other), &[&ok(one), &ok(two)]);
        assert!(is_unlike(r#"{"code":0}"#, r#"{"code":0}"#, r#"{"code":9}"#));
        assert!(is_unlike(r#"{"id":1}"#, r#"{"id":2}"#, r#"{"error":"busy"}"#));
        assert!(!is_unlike(r#"{"likes":1}"#, r#"{"likes":2}"#, r#"{"likes":1}"#));
        assert!(!is_unlike(
            r#"{"id":1,"at":1900000000}"#,
            r#"{"id":2,"at":1900000000}"#,
            r#"{"id":9,"at":1900000005}"#
        ));
    }

    #[test]
    fn a_refusal_lacks_the_result() {
        let lacks = |usual: &str, other: &str| lacks_result(&ok(other), &[&ok(usual)]);
        assert!(lacks(r#"{"code":0,"data":{"id":1}}"#, r#"{"code":9,"data":null}"#));
        assert!(lacks(r#"{"ok":true}"#, r#"{"ok":false}"#));
        assert!(!lacks(r#"{"id":1,"hidden":false,"version":2}"#, r#"{"id":1,"hidden":true,"version":3}"#));
    }

    #[test]
    fn a_body_can_admit_a_failure() {
        let admits = |text| admits_failure(&ok(text).json);
        assert!(admits(r#"{"status":"payment_failed"}"#) && admits(r#"{"ok":false}"#));
        assert!(!admits(r#"{"status":"paid","hidden":false}"#) && !admits("[]"));
    }
}
