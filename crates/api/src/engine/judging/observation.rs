//! What the reads of one trial have returned, with all that it takes to compare that with another trial.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize, Serializer};
use serde_json::Value;

use super::view::View;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Observation {
    /// With this begin all texts that were made up for the trial.
    pub tag: String,
    /// The server's clock in seconds of the Unix epoch, if it sends one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub clock: Option<i64>,
    /// The objects of the trial, the oldest first.
    pub objects: Vec<OwnObject>,
    /// Whether a creation has returned no object, so that the trial may have more.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub may_have_more_objects: bool,
    /// Whether it has the changed rows of a database. Their values are compared as they are, and a view
    /// that is left out is empty.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_of_rows: bool,
    /// The fields of new rows that are made from generated keys, each with how.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub derived_fields: BTreeSet<(String, String)>,
    /// In the order of the reads. A view that says nothing, such as a full page without the object, is left out.
    pub readings: Vec<Reading>,
}

/// An object, and the fields that may refer to it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct OwnObject {
    /// The same for this object in every trial, like `post` or `new comment`.
    pub label: String,
    pub id: String,
    /// What the API calls such objects.
    pub noun: String,
    /// The fields in which requests send such an id.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub sent_as: Vec<String>,
    /// Whether an operation under test has created it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_result: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Reading {
    pub view: View,
    /// The status of a read that has failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<u16>,
    /// The objects that it has found.
    #[serde(serialize_with = "all_without_secrets")]
    pub found: Vec<Value>,
}

/// The run folder redacts the secrets that the run has sent. These are the ones that the server has made.
pub(super) fn without_secrets<S: Serializer>(value: &Value, serializer: S) -> Result<S::Ok, S::Error> {
    redacted("", value).serialize(serializer)
}

fn all_without_secrets<S: Serializer>(values: &[Value], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(values.iter().map(|value| redacted("", value)))
}

pub(crate) fn redacted(name: &str, value: &Value) -> Value {
    match value {
        Value::Object(fields) => {
            Value::Object(fields.iter().map(|(name, it)| (name.clone(), redacted(name, it))).collect())
        }
        Value::Array(items) => items.iter().map(|item| redacted(name, item)).collect(),
        Value::String(text) if !text.is_empty() && plan::secret::is_secret_name(name) => "<secret>".into(),
        other => other.clone(),
    }
}
