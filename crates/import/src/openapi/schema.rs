//! A JSON Schema with its `$ref` and `allOf` merged, and the first choice of `oneOf` and `anyOf` taken.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use serde_json::Value;

use crate::openapi::bundle::schema_name;
use crate::openapi::document::{ApiDocument, fields, items, text};

const MAX_PARTS: usize = 32;
/// Deep enough for an envelope like `/data/attributes/name`.
const MAX_FIELD_DEPTH: usize = 3;
const MAX_FIELDS: usize = 300;

#[derive(Clone)]
pub(crate) struct Schema<'d> {
    pub document: &'d ApiDocument,
    /// A value must fit all of these.
    parts: Vec<&'d Value>,
    /// Its part of the example of a parameter, a body or an enclosing object; or null.
    outer_example: &'d Value,
}

/// A property at any depth of a response.
pub(crate) struct ResponseField<'d> {
    pub name: &'d str,
    pub pointer: String,
    pub schema: Schema<'d>,
}

impl<'d> Schema<'d> {
    pub fn new(document: &'d ApiDocument, node: &'d Value) -> Self {
        Schema::from_parts(document, vec![node])
    }

    fn from_parts(document: &'d ApiDocument, nodes: Vec<&'d Value>) -> Self {
        let mut pending = VecDeque::from(nodes);
        let mut parts: Vec<&Value> = Vec::new();
        while let Some(node) = pending.pop_front() {
            document.spend(1);
            if parts.len() == MAX_PARTS || document.is_exhausted() {
                break;
            }
            if parts.iter().any(|part| std::ptr::eq(*part, node)) {
                continue;
            }
            parts.push(node);
            pending.extend(document.target(node));
            pending.extend(items(&node["allOf"]).iter().take(MAX_PARTS));
            let mut choices = items(&node["oneOf"]).iter().chain(items(&node["anyOf"]));
            pending.extend(choices.find(|choice| choice["type"] != "null"));
        }
        Schema { document, parts, outer_example: &Value::Null }
    }

    pub fn with_example(self, outer_example: &'d Value) -> Self {
        Schema { outer_example, ..self }
    }

    /// Its examples, the outermost first.
    pub fn examples(&self) -> impl Iterator<Item = &'d Value> + use<'d> {
        [self.outer_example, self.get("example"), &self.get("examples")[0]].into_iter().filter(|it| !it.is_null())
    }

    /// The value of a keyword, or null.
    pub fn get(&self, keyword: &str) -> &'d Value {
        self.parts.iter().find_map(|&part| part.get(keyword)).unwrap_or(&Value::Null)
    }

    /// The JSON type; empty if the schema does not say.
    pub fn kind(&self) -> &'d str {
        match self.get("type") {
            Value::String(kind) => kind,
            Value::Array(kinds) => kinds.iter().map(text).find(|kind| *kind != "null").unwrap_or_default(),
            _ if self.get("properties").is_object() => "object",
            _ if self.get("items").is_object() => "array",
            _ => "",
        }
    }

    /// The last part of its `$ref`; empty without one.
    pub fn name(&self) -> &'d str {
        text(self.get("$ref")).rsplit('/').next().unwrap_or_default()
    }

    pub fn is_nullable(&self) -> bool {
        let choices = items(self.get("oneOf")).iter().chain(items(self.get("anyOf"))).map(|choice| &choice["type"]);
        self.get("nullable") == true || choices.chain(items(self.get("type"))).any(|kind| kind == "null")
    }

    pub fn is_scalar(&self) -> bool {
        matches!(self.kind(), "string" | "integer" | "number" | "boolean")
    }

    /// Whether a part of it is behind a reference that cannot be followed.
    pub fn is_incomplete(&self) -> bool {
        self.parts.iter().any(|part| part["$ref"].is_string() && self.document.target(part).is_none())
    }

    /// The property that says which of the choices a value is, and its value for the one taken.
    pub fn discriminator(&self) -> Option<(&'d str, Value)> {
        let discriminator = self.get("discriminator");
        let name = discriminator.as_str().or(discriminator["propertyName"].as_str())?;
        let choice = [self.get("oneOf"), self.get("anyOf")].into_iter().find_map(|choices| choices[0]["$ref"].as_str());
        let taken = choice.or(self.get("$ref").as_str()).map(schema_name);
        if let Some((value, _)) = fields(&discriminator["mapping"]).find(|(_, it)| Some(schema_name(text(it))) == taken)
        {
            return Some((name, value.into()));
        }
        let property = self.properties().into_iter().find(|(other, _)| *other == name).map(|(_, schema)| schema);
        let allowed = property.iter().flat_map(|it| items(it.get("enum")).iter().chain([it.get("const")]));
        let allowed: Vec<&str> = allowed.filter_map(Value::as_str).collect();
        let named = allowed.iter().find(|value| taken.is_some_and(|taken| taken.eq_ignore_ascii_case(value)));
        Some((name, named.or(allowed.first()).copied().or(taken)?.into()))
    }

    pub fn element(&self) -> Schema<'d> {
        Schema::new(self.document, self.get("items"))
    }

    pub fn required(&self) -> BTreeSet<&'d str> {
        self.parts.iter().flat_map(|&part| items(&part["required"])).map(text).take(MAX_FIELDS).collect()
    }

    pub fn properties(&self) -> Vec<(&'d str, Schema<'d>)> {
        let mut by_name: BTreeMap<&str, Vec<&Value>> = BTreeMap::new();
        for (name, node) in self.parts.iter().flat_map(|&part| fields(&part["properties"])) {
            by_name.entry(name).or_default().push(node);
        }
        by_name.into_iter().map(|(name, nodes)| (name, Schema::from_parts(self.document, nodes))).collect()
    }

    /// Its properties and those of nested objects, the outermost first.
    pub fn response_fields(&self) -> Vec<ResponseField<'d>> {
        let mut found = Vec::new();
        let mut pending = VecDeque::from([(String::new(), self.clone())]);
        while let Some((parent, object)) = pending.pop_front().filter(|_| found.len() < MAX_FIELDS) {
            for (name, schema) in object.properties() {
                // In a plan, braces would be a placeholder.
                if name.contains('{') || schema.get("writeOnly") == true {
                    continue;
                }
                let pointer = format!("{parent}/{}", name.replace('~', "~0").replace('/', "~1"));
                let field = ResponseField { name, pointer, schema };
                if field.depth() < MAX_FIELD_DEPTH {
                    pending.push_back((field.pointer.clone(), field.schema.clone()));
                }
                found.push(field);
            }
        }
        found
    }
}

impl ResponseField<'_> {
    pub fn depth(&self) -> usize {
        self.pointer.matches('/').count()
    }
}
