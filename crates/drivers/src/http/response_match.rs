//! Matches an HTTP response against conditions from the plan: its status, a text in its body,
//! values in its JSON. `classify` rules and `leader_when` use it.

use std::collections::BTreeMap;

use plan::{Scalar, Table};
use serde_json::Value as Json;

use crate::http::http1::Response;

/// A response matches if it meets every condition that the plan gives.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ResponseMatch {
    status: Vec<u16>,
    text: Option<String>,
    /// JSON pointer and expected value.
    json: BTreeMap<String, String>,
}

impl ResponseMatch {
    /// Reads `status`, `text` and `json`.
    pub fn from_plan(table: &Table<'_>) -> ResponseMatch {
        let json = table.get::<BTreeMap<String, Scalar>>("json").unwrap_or_default();
        for pointer in json.keys().filter(|pointer| !pointer.is_empty() && !pointer.starts_with('/')) {
            table.error("json", format!("`{pointer}` is not a JSON pointer"), format!("write `\"/{pointer}\" = ...`"));
        }
        let json = json.into_iter().map(|(pointer, value)| (pointer, value.0)).collect();
        ResponseMatch { status: table.get("status").unwrap_or_default(), text: table.get("text"), json }
    }

    /// Whether there is no condition, so that everything matches.
    pub(crate) fn is_empty(&self) -> bool {
        *self == ResponseMatch::default()
    }

    /// Whether it lists statuses.
    pub fn names_status(&self) -> bool {
        !self.status.is_empty()
    }

    /// Whether the response meets every condition.
    pub fn matches(&self, response: &Response) -> bool {
        let has_text = |text: &String| String::from_utf8_lossy(&response.body).contains(text);
        (self.status.is_empty() || self.status.contains(&response.status))
            && self.text.as_ref().is_none_or(has_text)
            && (self.json.is_empty() || self.has_values(&response.body))
    }

    fn has_values(&self, body: &[u8]) -> bool {
        let Ok(body) = serde_json::from_slice::<Json>(body) else { return false };
        // A value that is left out counts as `null`.
        self.json.iter().all(|(pointer, expected)| match body.pointer(pointer).unwrap_or(&Json::Null) {
            Json::String(text) => text == expected,
            Json::Number(number) => number.as_f64() == expected.parse().ok(),
            other => serde_json::from_str::<Json>(expected).is_ok_and(|expected| expected == *other),
        })
    }
}
