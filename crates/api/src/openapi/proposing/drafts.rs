//! A request whose values can still be changed one by one, wherever they are.

use std::collections::BTreeMap;

use import::openapi::{Endpoint, InputField};
use serde_json::{Map, Value, json};

use super::obstacles::Obstacle;
use super::paths::{PathMap, PlacedResource, filled};
use crate::engine::file::template::{FORM, RequestTemplate, field_at, plain_text, url_escaped, url_escaped_template};

const JSON: &str = "application/json";

/// A query parameter or a field of the body, which takes one value or a list of them.
#[derive(Clone)]
pub(crate) struct RequestInput<'a> {
    /// `?id` in the query, and like `lines.0.price` in the body.
    pub place: String,
    pub field: &'a InputField,
}

/// Null stands for a value that is needed, but not known.
#[derive(Clone)]
pub(crate) struct RequestDraft<'a> {
    pub endpoint: &'a Endpoint,
    /// The value of each parameter of the path.
    pub path: Vec<String>,
    pub query: BTreeMap<String, Value>,
    pub headers: Vec<String>,
    pub body: Option<Value>,
    pub media_type: &'a str,
    /// As in a [`RequestTemplate`].
    pub user: String,
    /// The resource that it is about, or below which it creates.
    pub near: Option<String>,
    pub creates: bool,
    /// The inputs that name its object, which no repair may change.
    pub pinned: Vec<String>,
    /// The input that an update is meant to change.
    pub changed: Option<String>,
    /// The inputs that repairs have changed, each with its earlier value.
    pub refused: Vec<(String, Option<Value>)>,
}

pub(crate) fn inputs(endpoint: &Endpoint) -> Vec<RequestInput<'_>> {
    fn add<'a>(field: &'a InputField, place: String, all: &mut Vec<RequestInput<'a>>) {
        let below = |name: &str| if place.is_empty() { name.to_string() } else { format!("{place}.{name}") };
        match (field.kind.as_str(), &field.children[..]) {
            ("array", [element]) if place.is_empty() || !element.children.is_empty() => add(element, below("0"), all),
            ("object", children @ [_, ..]) => {
                let addressable = children.iter().filter(|child| !child.name.contains('.'));
                addressable.for_each(|child| add(child, below(&child.name), all));
            }
            _ if place.is_empty() => {}
            _ => all.push(RequestInput { place, field }),
        }
    }
    let in_query = endpoint.parameters.iter().filter(|(location, _)| *location == "query");
    let mut all = Vec::from_iter(in_query.map(|(_, field)| RequestInput { place: format!("?{}", field.name), field }));
    if let Some((_, body)) = &endpoint.body {
        add(body, String::new(), &mut all);
    }
    all
}

/// The element of a list, or else the field itself.
pub(crate) fn element(field: &InputField) -> &InputField {
    match &field.children[..] {
        [element] if field.kind == "array" => element,
        _ => field,
    }
}

/// The value, in a list if the field is one.
pub(crate) fn shaped_like(field: &InputField, value: Value) -> Value {
    if field.kind == "array" { json!([value]) } else { value }
}

impl<'a> RequestDraft<'a> {
    pub fn new(endpoint: &'a Endpoint, path: &[String]) -> RequestDraft<'a> {
        RequestDraft {
            endpoint,
            path: path.to_vec(),
            query: BTreeMap::new(),
            headers: Vec::new(),
            body: None,
            media_type: endpoint.body.as_ref().map_or(JSON, |(media_type, _)| media_type),
            user: String::new(),
            near: None,
            creates: false,
            pinned: Vec::new(),
            changed: None,
            refused: Vec::new(),
        }
    }

    pub fn get(&self, place: &str) -> Option<&Value> {
        match place.strip_prefix('?') {
            Some(name) => self.query.get(name),
            None => field_at(self.body.as_ref()?, place),
        }
    }

    /// `None` takes the input out.
    pub fn set(&mut self, place: &str, value: Option<Value>) {
        match (place.strip_prefix('?'), value) {
            (Some(name), Some(value)) => _ = self.query.insert(name.into(), value),
            (Some(name), None) => _ = self.query.remove(name),
            (None, value) => set_field(self.body.get_or_insert_default(), place, value),
        }
    }

    pub fn with(&self, place: &str, value: Value) -> RequestDraft<'a> {
        let mut draft = self.clone();
        draft.set(place, Some(value));
        draft
    }

    pub fn pin(&mut self, place: &str, value: Value) {
        self.set(place, Some(value));
        self.pinned.push(place.into());
    }

    pub fn render(&self, map: &PathMap<'_>) -> Result<RequestTemplate, Obstacle> {
        let is_form = self.media_type.starts_with(FORM);
        if self.body.is_some() && !is_form && !self.media_type.contains("json") {
            return Err(Obstacle::UnknownBody(self.media_type.into()));
        }
        let is_lacking = |it: &RequestInput<'_>| self.get(&it.place) == Some(&Value::Null) && !it.field.is_nullable;
        if let Some(lacking) = inputs(self.endpoint).into_iter().find(is_lacking) {
            return Err(Obstacle::MissingId(lacking.field.name.clone()));
        }
        let mut request = RequestTemplate::new(self.endpoint.method, &filled(&self.endpoint.path, &self.path));
        if !self.query.is_empty() {
            let separator = if request.path.contains('?') { '&' } else { '?' };
            request.path += &format!("{separator}{}", form(&self.query));
        }
        request.user.clone_from(&self.user);
        request.headers.clone_from(&self.headers);
        let Some(mut body) = self.body.clone() else { return Ok(request) };
        SecondObjects { map, path: &request.path, named: Vec::new() }.add(&mut body, "");
        request.body = if is_form { form(body.as_object().into_iter().flatten()) } else { body.to_string() };
        if self.media_type != JSON {
            request.headers.push(format!("Content-Type: {}", self.media_type));
        }
        Ok(request)
    }
}

/// Makes `to_account` another object than `from_account`, or than the account in the path.
struct SecondObjects<'a> {
    map: &'a PathMap<'a>,
    path: &'a str,
    named: Vec<String>,
}

impl SecondObjects<'_> {
    fn add(&mut self, value: &mut Value, name: &str) {
        match value {
            Value::Object(fields) => {
                let mut fields = Vec::from_iter(fields);
                // The object's own `id` is the first one.
                fields.sort_by_key(|(name, value)| !is_same_field(name, &plain_text(value)));
                fields.into_iter().for_each(|(name, value)| self.add(value, name));
            }
            Value::Array(items) => items.iter_mut().for_each(|item| self.add(item, name)),
            Value::String(text) => {
                let is_named =
                    |it: &&PlacedResource<'_>| it.references.iter().any(|field| it.placeholder(field) == *text);
                let Some(resource) = self.map.resources.iter().find(is_named) else { return };
                let repeats_path = resource.nouns.contains(&self.map.vocabulary.referred_noun(name));
                let is_second = if self.path.contains(&format!("{{{}.", resource.name)) {
                    !repeats_path && !is_same_field(name, text)
                } else {
                    self.named.contains(text)
                };
                self.named.push(text.clone());
                if is_second {
                    *text = text.replacen(&resource.name, &resource.copy, 1);
                }
            }
            _ => {}
        }
    }
}

fn is_same_field(name: &str, placeholder: &str) -> bool {
    name == "id" || placeholder.ends_with(&format!(".{name}}}"))
}

/// Creates the objects and lists on the way. `None` removes the field.
pub(crate) fn set_field(outer: &mut Value, place: &str, value: Option<Value>) {
    let (name, rest) = place.split_once('.').unwrap_or((place, ""));
    let inner = if name == "0" {
        if outer.get(0).is_none() {
            *outer = json!([null]);
        }
        &mut outer[0]
    } else {
        if !outer.is_object() {
            *outer = Map::new().into();
        }
        if let (Value::Object(fields), "", None) = (&mut *outer, rest, &value) {
            fields.remove(name);
            return;
        }
        &mut outer[name]
    };
    if rest.is_empty() { *inner = value.unwrap_or_default() } else { set_field(inner, rest, value) }
}

/// A list gives its name once for each value.
fn form<'v>(fields: impl IntoIterator<Item = (&'v String, &'v Value)>) -> String {
    let mut pairs = Vec::new();
    for (name, value) in fields {
        for value in value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice) {
            pairs.push(format!("{}={}", url_escaped(name), url_escaped_template(&plain_text(value))));
        }
    }
    pairs.join("&")
}
