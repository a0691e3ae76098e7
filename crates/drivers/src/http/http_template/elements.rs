//! Reads the elements of a set one by one, for `workload.by_element`.
//!
//! The answer to `add` carries the id that the server chose, and the workload hands it back with each
//! read. The element is present only if the response has the expected value: a database that has
//! lost a row may give its id to another. An element that two rows of a list have is returned twice, which
//! no set allows.

use std::collections::{BTreeMap, BTreeSet};

use history::{Datum, Function, Invocation};
use percent_encoding::percent_decode_str;
use plan::Table;
use proto::padding::Padding;
use proto::values::{OperationFields, quoted};

use super::Templates;
use super::request::{RequestTemplate, at, pointer};
use crate::http::http1::{self, Response};
use crate::http::template::{OperationField, TextTemplate};

/// `client.read.expect`, `client.add.id` and `client.list`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ElementSettings {
    expected: TextTemplate,
    id: Option<IdLocation>,
    pub list: Option<RequestTemplate>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum IdLocation {
    Json(String),
    /// The last segment of the path in this header.
    Header(String),
}

/// What the headers of a response say.
#[derive(Default)]
pub(super) struct ElementHeaders {
    id: Option<String>,
    has_next_page: bool,
}

impl ElementSettings {
    pub fn from_plan(client: &Table<'_>) -> Option<ElementSettings> {
        let id = client.table("add").and_then(|add| {
            let text: String = add.get("id")?;
            Some(match text.strip_prefix("header ") {
                Some(name) => IdLocation::Header(name.trim().into()),
                None => IdLocation::Json(pointer(&add, "id", text)),
            })
        });
        let expected: String = client.table("read").or_else(|| client.table("get"))?.get("expect")?;
        let list = client.table("list").and_then(|table| RequestTemplate::from_plan(&table));
        Some(ElementSettings { expected: TextTemplate::text(&expected), id, list })
    }

    pub fn read_headers(&self, response: &[u8]) -> ElementHeaders {
        let mut found = ElementHeaders::default();
        for (name, value) in http1::headers(http1::final_head(response)) {
            found.has_next_page |= name.eq_ignore_ascii_case("link") && value.replace('"', "").contains("rel=next");
            if matches!(&self.id, Some(IdLocation::Header(wanted)) if name.eq_ignore_ascii_case(wanted)) {
                let path = value.split(['?', '#']).next().unwrap_or_default();
                let segment = path.rsplit('/').find(|segment| !segment.is_empty());
                found.id = segment.map(|segment| percent_decode_str(segment).decode_utf8_lossy().into_owned());
            }
        }
        found
    }

    /// The result of a successful `add`. The history has the element in place of the id.
    pub fn added(&self, add: &Invocation, headers: &ElementHeaders, response: &Response) -> Result<Datum, String> {
        let id = match &self.id {
            None => return Ok(Datum::Nil),
            Some(IdLocation::Header(name)) => {
                Datum::from(headers.id.as_deref().ok_or_else(|| format!("the answer has no header `{name}`"))?)
            }
            Some(IdLocation::Json(pointer)) => {
                let text = String::from_utf8_lossy(response.body.trim_ascii());
                let parsed = if is_json(response) { Datum::parse(&text).ok() } else { None };
                let body = parsed.unwrap_or_else(|| Datum::from(&*text));
                let is_id = |id: &Datum| id.integer().is_some() || id.text().is_some_and(|text| !text.is_empty());
                at(&body, pointer)
                    .filter(is_id)
                    .ok_or_else(|| format!("there is no `id` at `{pointer}` in {}", quoted(&body)))?
            }
        };
        Ok(Datum::map([("id", id)]).recorded_as(add.value()))
    }

    /// The result of a successful `read`: a list with the element, or an empty one.
    pub fn found(
        &self,
        call: &RequestTemplate,
        read: &OperationFields<'_>,
        headers: &ElementHeaders,
        response: &Response,
    ) -> Result<Datum, String> {
        let mut expected = String::new();
        self.expected.fill(read, &Padding::default(), &mut expected);
        let returned = call.find(response)?;
        if contains(&returned, &expected) {
            // A list within one resource, such as its revisions, may repeat the value.
            let is_collection = !call.names(OperationField::AddedId);
            let copies = if is_collection && has_duplicate(&returned, &expected) { 2 } else { 1 };
            Ok(Datum::list(vec![Datum::from(read.key()); copies]))
        } else if headers.has_next_page {
            Err("the list has further pages; read the element by its id".into())
        } else if returned.is_nil() || is_json(response) {
            Ok(Datum::list([]))
        } else {
            Err(format!("expected `{expected}` or JSON, not {}", quoted(&returned)))
        }
    }
}

impl Templates {
    /// Reports the settings for single elements that do not fit each other or the workload.
    pub(crate) fn check_elements(&self, client: &Table<'_>, by_element: bool) {
        let uses_id = self.call(Function::Read).is_some_and(|read| read.names(OperationField::AddedId));
        let varying = [OperationField::Key, OperationField::Value, OperationField::ValueUuid];
        let (message, help) = match &self.elements {
            settings if !by_element && (uses_id || settings.is_some()) => {
                ("`client.read` looks for a single element", "set `workload.by_element = true`, with `kind = \"set\"`")
            }
            None if by_element => {
                ("`client.read` has no `expect`", "name a value that `add` sends: `expect = \"{value}\"`")
            }
            Some(settings) if uses_id && settings.id.is_none() => {
                ("nothing says what `{add.id}` is", "add `id = \"/id\"` to `client.add`")
            }
            Some(settings) if !varying.into_iter().any(|field| settings.expected.names(field)) => {
                ("`expect` is the same for every element", "write `{value}` in it, as in `client.add`")
            }
            _ => return,
        };
        client.error("read", message, help);
    }
}

fn is_json(response: &Response) -> bool {
    serde_json::from_slice::<serde::de::IgnoredAny>(&response.body).is_ok()
}

/// Whether two rows of a list have the value in the same field. A number may be there by chance.
fn has_duplicate(list: &Datum, expected: &str) -> bool {
    let Datum::List(rows) = list else { return false };
    let mut counts: BTreeMap<Vec<String>, usize> = BTreeMap::new();
    for field in rows.iter().flat_map(|row| fields_with(row, expected)) {
        *counts.entry(field).or_default() += 1;
    }
    // Deeper fields belong to other objects that a row refers to.
    let depth = counts.keys().map(Vec::len).min();
    expected.parse::<f64>().is_err() && counts.iter().any(|(field, count)| Some(field.len()) == depth && *count > 1)
}

/// The paths of the fields that have the value.
fn fields_with(value: &Datum, expected: &str) -> BTreeSet<Vec<String>> {
    let Datum::Map(pairs) = value else { return contains(value, expected).then(Vec::new).into_iter().collect() };
    let mut paths = BTreeSet::new();
    for (name, inner) in pairs.iter() {
        paths.extend(fields_with(inner, expected).into_iter().map(|rest| [vec![name.to_string()], rest].concat()));
    }
    paths
}

/// Servers may change the case of a name, and write 5 as `5.0`.
fn contains(value: &Datum, expected: &str) -> bool {
    match value {
        Datum::Nil => false,
        Datum::Integer(number) => expected.parse() == Ok(*number),
        Datum::Text(text) | Datum::Word(text) => {
            let whole = text.trim_end_matches('0').strip_suffix('.');
            text.trim().eq_ignore_ascii_case(expected) || whole == Some(expected)
        }
        Datum::List(items) => items.iter().any(|item| contains(item, expected)),
        Datum::Map(pairs) => pairs.iter().any(|(_, value)| contains(value, expected)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duplicate_is_in_the_same_field_of_two_rows() {
        let check = |list: &str, expected: &str| has_duplicate(&Datum::parse(list).unwrap(), expected);
        assert!(check(r#"[{"title": "a1", "slug": "a1"}, {"title": "a1", "slug": "a1-2"}]"#, "a1"));
        assert!(!check(r#"[{"title": "a1", "slug": "a1"}, {"title": "a2", "after": "a1"}]"#, "a1"));
        assert!(!check(r#"[{"title": "a1", "root": {"title": "a1"}}, {"root": {"title": "a1"}}]"#, "a1"));
        assert!(!check(r#"[{"count": 1, "owner": 1}, {"count": 2, "owner": 1}]"#, "1"));
    }
}
