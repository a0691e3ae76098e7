//! A request with placeholders, such as `{unique}` or `{repo.owner.login}`.

use std::collections::BTreeSet;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use plan::template::Placeholder;
use serde_json::Value;

pub(crate) const FORM: &str = "application/x-www-form-urlencoded";
pub(crate) const ETAG: &str = "etag";
pub(crate) const LOGIN_ID: &str = "login_id";
/// The start of the placeholder for a parent that the run has not created.
pub(crate) const EXISTING: &str = "existing_";
/// An object's entry in its list, as in `{note.listed.id}`.
pub(crate) const LISTED: &str = "listed";
/// As in `{note.last_segment.name}`, which is `17` for `notes/17`.
pub(crate) const LAST_SEGMENT: &str = "last_segment";
const URL_ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');

/// Returns the value of a placeholder, given without its braces.
pub(crate) type Lookup<'a> = &'a dyn Fn(&str) -> Option<Value>;

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct RequestTemplate {
    pub method: String,
    pub path: String,
    pub headers: Vec<String>,
    /// JSON, unless a header says otherwise.
    pub body: String,
    /// Who sends it; empty for the main user. A placeholder names a user who is made up for a trial.
    pub user: String,
}

impl RequestTemplate {
    pub fn new(method: &str, path: &str) -> RequestTemplate {
        RequestTemplate { method: method.into(), path: path.into(), ..RequestTemplate::default() }
    }

    /// `GET /notes?limit=100`.
    pub fn line(&self) -> String {
        format!("{} {}", self.method, self.path)
    }

    /// `GET /notes`.
    pub fn endpoint(&self) -> String {
        format!("{} {}", self.method, self.bare_path())
    }

    pub fn bare_path(&self) -> &str {
        self.path.split('?').next().unwrap_or_default()
    }

    pub fn placeholders(&self) -> impl Iterator<Item = &str> {
        [&self.path, &self.body, &self.user].into_iter().chain(&self.headers).flat_map(|text| placeholders(text))
    }

    pub fn has(&self, placeholder: &str) -> bool {
        self.placeholders().any(|name| name == placeholder)
    }

    pub fn has_idempotency_key(&self) -> bool {
        self.headers.iter().chain([&self.body]).any(|text| text.to_lowercase().contains("idempotency"))
    }

    pub fn has_unique_value(&self) -> bool {
        self.has("unique") || self.has("uuid")
    }

    /// The `repo` of each `{repo.name}`.
    pub fn resource_names(&self) -> BTreeSet<&str> {
        self.placeholders().filter_map(|name| Some(name.split_once('.')?.0)).filter(|name| *name != "login").collect()
    }

    /// The same request with the objects of two resources exchanged.
    pub fn with_swapped_resources(&self, one: &str, other: &str) -> RequestTemplate {
        let swap = |text: &String| {
            let swapped = replace(text, |placeholder| {
                Ok(match placeholder.name().split_once('.') {
                    Some((name, field)) if name == one => format!("{{{other}.{field}}}"),
                    Some((name, field)) if name == other => format!("{{{one}.{field}}}"),
                    _ => placeholder.as_str().into(),
                })
            });
            swapped.unwrap_or_default()
        };
        let headers = self.headers.iter().map(swap).collect();
        RequestTemplate { path: swap(&self.path), headers, body: swap(&self.body), ..self.clone() }
    }

    /// Replaces the placeholders. A value from the server stays one value: it cannot add a path
    /// segment, a field or a header.
    pub fn fill(&self, lookup: Lookup<'_>) -> Result<RequestTemplate, String> {
        let in_path = |value: &Value| match plain_text(value).as_str() {
            // These would turn the path of one object into that of all.
            "" | "." | ".." => None,
            text => (!value.is_null()).then(|| url_escaped(text)),
        };
        let in_header = |value: &Value| Some(plain_text(value).replace(char::is_control, " "));
        let body = if self.headers.iter().any(|line| line.contains(FORM)) {
            fill_text(&self.body, lookup, &|value| Some(url_escaped(&plain_text(value))))?
        } else {
            fill_json(&self.body, lookup)?
        };
        Ok(RequestTemplate {
            path: fill_text(&self.path, lookup, &in_path)?,
            headers: self.headers.iter().map(|line| fill_text(line, lookup, &in_header)).collect::<Result<_, _>>()?,
            body,
            user: fill_text(&self.user, lookup, &in_header)?,
            method: self.method.clone(),
        })
    }
}

/// The names between braces.
pub(crate) fn placeholders(text: &str) -> impl Iterator<Item = &str> {
    find_placeholders(text).map(|placeholder| placeholder.name())
}

/// Those of plans, without spaces and functions.
fn find_placeholders(text: &str) -> impl Iterator<Item = Placeholder<'_>> {
    let is_name = |name: &str| name.chars().all(|it| it.is_ascii_alphanumeric() || "_.@$-".contains(it));
    plan::template::placeholders(text).filter(move |placeholder| is_name(placeholder.name()))
}

/// The value at a path like `owner.login`.
pub(crate) fn field_at<'v>(value: &'v Value, path: &str) -> Option<&'v Value> {
    path.split('.').try_fold(value, |value, key| value.get(key).or_else(|| value.get(key.parse::<usize>().ok()?)))
}

/// `name` for `last_segment.name`.
pub(crate) fn whole_field(field: &str) -> &str {
    field.strip_prefix(LAST_SEGMENT).and_then(|rest| rest.strip_prefix('.')).unwrap_or(field)
}

/// The same object with only the last segments of its paths and URLs; `None` if it has none.
pub(crate) fn last_segments(value: &Value) -> Option<Value> {
    match value {
        Value::String(text) => Some(text.trim_end_matches('/').rsplit_once('/')?.1.into()),
        Value::Object(fields) => {
            let inner = fields.iter().filter_map(|(name, value)| Some((name.clone(), last_segments(value)?)));
            Some(serde_json::Map::from_iter(inner)).filter(|fields| !fields.is_empty()).map(Value::from)
        }
        _ => None,
    }
}

/// The texts and numbers of an object and of the objects in it, by paths like `owner.login`.
pub(crate) fn scalar_fields(object: &Value) -> Vec<(String, Value)> {
    let is_name = |name: &str| name.chars().all(|it| it.is_ascii_alphanumeric() || "_-@$".contains(it));
    let mut fields = Vec::new();
    for (name, value) in object.as_object().into_iter().flatten().filter(|(name, _)| is_name(name)) {
        if value.is_number() || value.as_str().is_some_and(|text| !text.is_empty()) {
            fields.push((name.clone(), value.clone()));
        }
        fields.extend(scalar_fields(value).into_iter().map(|(inner, value)| (format!("{name}.{inner}"), value)));
    }
    fields.sort_by_key(|(path, _)| path.matches('.').count());
    fields
}

/// A string without its quotes, and any other value as JSON.
pub(crate) fn plain_text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), String::from)
}

pub(crate) fn url_escaped(text: &str) -> String {
    utf8_percent_encode(text, URL_ESCAPED).to_string()
}

/// Escapes the text around the placeholders.
pub(crate) fn url_escaped_template(text: &str) -> String {
    url_escaped(text).replace("%7B", "{").replace("%7D", "}")
}

fn value_of(placeholder: &Placeholder<'_>, lookup: Lookup<'_>) -> Result<Value, String> {
    lookup(placeholder.name()).ok_or_else(|| format!("`{}` has no value", placeholder.as_str()))
}

fn replace(text: &str, value: impl Fn(&Placeholder<'_>) -> Result<String, String>) -> Result<String, String> {
    let mut filled = String::new();
    let mut end = 0;
    for placeholder in find_placeholders(text) {
        filled += &placeholder.before()[end..];
        filled += &value(&placeholder)?;
        end = text.len() - placeholder.after().len();
    }
    Ok(filled + &text[end..])
}

fn fill_text(text: &str, lookup: Lookup<'_>, encode: &dyn Fn(&Value) -> Option<String>) -> Result<String, String> {
    replace(text, |placeholder| {
        let value = value_of(placeholder, lookup)?;
        encode(&value).ok_or_else(|| format!("`{}` is {value}", placeholder.as_str()))
    })
}

/// A placeholder that is a whole string gets the JSON type of its value.
fn fill_json(text: &str, lookup: Lookup<'_>) -> Result<String, String> {
    let mut filled = String::new();
    let mut end = 0;
    for placeholder in find_placeholders(text) {
        let value = value_of(&placeholder, lookup)?;
        let before = &placeholder.before()[end..];
        end = text.len() - placeholder.after().len();
        match before.strip_suffix('"').filter(|before| !before.ends_with('\\') && placeholder.after().starts_with('"'))
        {
            Some(before) => {
                filled += &format!("{before}{value}");
                end += 1;
            }
            None => {
                let quoted = Value::from(plain_text(&value)).to_string();
                filled += &format!("{before}{}", &quoted[1..quoted.len() - 1]);
            }
        }
    }
    Ok(filled + &text[end..])
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn fill(value: Value) -> Result<RequestTemplate, String> {
        let mut request = RequestTemplate::new("PUT", "/notes/{note.id}");
        request.headers = vec!["X-Id: {note.id}".into()];
        request.body = r#"{"id":"{note.id}","text":"no {note.id}"}"#.into();
        request.fill(&|_| Some(value.clone()))
    }

    #[test]
    fn a_value_stays_one_value() {
        assert_eq!(fill(json!(7)).unwrap().body, r#"{"id":7,"text":"no 7"}"#);
        let filled = fill(json!("../\"\n")).unwrap();
        assert_eq!(filled.path, "/notes/..%2F%22%0A");
        assert_eq!(filled.headers, ["X-Id: ../\" "]);
        assert_eq!(filled.body, r#"{"id":"../\"\n","text":"no ../\"\n"}"#);
    }

    #[test]
    fn an_empty_id_never_names_the_whole_collection() {
        for id in [json!(""), json!("."), json!(".."), json!(null)] {
            assert!(fill(id).is_err());
        }
    }
}
