//! GraphQL reports a failure with status 200, and a list `errors` in the body.

use memchr::memmem;
use serde::Deserialize;
use serde::de::IgnoredAny;

/// The specification allows no other keys.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct GraphqlResponse {
    #[serde(default)]
    errors: Option<Vec<GraphqlError>>,
    #[serde(rename = "data")]
    _data: Option<IgnoredAny>,
    #[serde(rename = "extensions")]
    _extensions: Option<IgnoredAny>,
}

#[derive(Deserialize)]
struct GraphqlError {
    #[serde(rename = "message")]
    _message: String,
}

/// Whether these bytes of a request may have a query, so that the whole response is worth reading.
pub fn may_be_query(request: &[u8]) -> bool {
    ["\"query\"", "query=", "persistedQuery", "graphql"]
        .iter()
        .any(|sign| memmem::find(request, sign.as_bytes()).is_some())
}

/// Whether the body is a response in GraphQL's form that has errors, or a batch with such a response.
pub fn has_errors(body: &[u8]) -> bool {
    if memmem::find(body, b"\"errors\"").is_none() {
        return false;
    }
    let responses: serde_json::Result<Vec<GraphqlResponse>> = match body.trim_ascii_start().first() {
        Some(b'[') => serde_json::from_slice(body),
        _ => serde_json::from_slice(body).map(|response| vec![response]),
    };
    responses.into_iter().flatten().filter_map(|response| response.errors).any(|errors| !errors.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_errors_in_the_form_of_the_specification_count() {
        let table = [
            (r#"{"data": null, "errors": [{"message": "no database", "path": ["order"]}]}"#, true),
            (r#"[{"data": {"a": 1}}, {"errors": [{"message": "denied"}], "extensions": {}}]"#, true),
            (r#"{"data": {"order": 1}, "errors": []}"#, false),
            (r#"{"data": {"order": 1}, "errors": null}"#, false),
            (r#"{"data": {"import": {"errors": [{"message": "line 3"}]}}}"#, false),
            (r#"{"id": 7, "errors": [{"message": "a row of a log"}]}"#, false),
            (r#"<p>"errors"</p>"#, false),
        ];
        for (body, expected) in table {
            assert_eq!(has_errors(body.as_bytes()), expected, "{body}");
        }
    }
}
