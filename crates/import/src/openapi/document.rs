//! An OpenAPI file as a tree. Only references within the file are followed; `bundle` makes all so.

use std::cell::Cell;

use percent_encoding::percent_decode_str;
use serde_json::Value;

/// Limits the visits of nodes, which references can multiply. It allows a few seconds of work.
const MAX_STEPS: usize = 2_000_000;
/// A longer chain of references is taken for a cycle.
const MAX_REFERENCE_CHAIN: usize = 16;

pub(crate) struct ApiDocument {
    pub root: Value,
    steps: Cell<usize>,
    /// Whether a reference to another file or to a URL was needed.
    pub met_external_reference: Cell<bool>,
}

impl ApiDocument {
    pub fn parse(text: &str) -> Result<ApiDocument, String> {
        let root = parse_tree(text)?;
        let has_version = |key: &str, major: char| plain_text(&root[key]).starts_with(major);
        if !has_version("openapi", '3') && !has_version("swagger", '2') {
            return Err("it has neither `openapi: 3.x` nor `swagger: 2.0`".into());
        }
        Ok(ApiDocument { root, steps: Cell::new(0), met_external_reference: Cell::new(false) })
    }

    /// What the `$ref` of a node points to.
    pub fn target(&self, node: &Value) -> Option<&Value> {
        let Some(pointer) = node["$ref"].as_str()?.strip_prefix('#') else {
            self.met_external_reference.set(true);
            return None;
        };
        let pointer = percent_decode_str(pointer).decode_utf8_lossy();
        self.root.pointer(&pointer).or_else(|| self.behind_reference(&pointer))
    }

    /// For a pointer that leads through a reference, as with `schemas: {$ref: schemas.yaml}`.
    fn behind_reference(&self, pointer: &str) -> Option<&Value> {
        pointer.match_indices('/').take(MAX_REFERENCE_CHAIN).find_map(|(index, _)| {
            let (outer, inner) = pointer.split_at(index);
            let moved = self.root.pointer(outer)?["$ref"].as_str()?.strip_prefix('#')?;
            self.root.pointer(moved)?.pointer(inner)
        })
    }

    /// By their names.
    pub fn security_schemes(&self) -> &Value {
        let components = self.resolve(&self.root["components"]);
        self.resolve(self.root.get("securityDefinitions").unwrap_or(&components["securitySchemes"]))
    }

    /// The end of a chain of references. It still has a `$ref` if that cannot be followed.
    pub fn resolve<'d>(&'d self, node: &'d Value) -> &'d Value {
        self.spend(1);
        let chain = std::iter::successors(Some(node), |node| self.target(node));
        chain.take(MAX_REFERENCE_CHAIN).last().unwrap_or(node)
    }

    pub fn spend(&self, steps: usize) {
        self.steps.set(self.steps.get().saturating_add(steps));
    }

    pub fn is_exhausted(&self) -> bool {
        self.steps.get() > MAX_STEPS
    }
}

/// Reads JSON or YAML.
pub(crate) fn parse_tree(text: &str) -> Result<Value, String> {
    let text = text.trim_start_matches('\u{feff}');
    match serde_json::from_str(text) {
        Ok(root) => Ok(root),
        Err(error) if text.trim_start().starts_with('{') => {
            crate::openapi::yaml::parse(text).map_err(|_| error.to_string())
        }
        Err(_) => crate::openapi::yaml::parse(text),
    }
}

pub(crate) fn items(node: &Value) -> &[Value] {
    node.as_array().map_or(&[], Vec::as_slice)
}

pub(crate) fn fields(node: &Value) -> impl Iterator<Item = (&str, &Value)> {
    node.as_object().into_iter().flatten().map(|(name, value)| (name.as_str(), value))
}

/// The string, or else an empty one.
pub(crate) fn text(node: &Value) -> &str {
    node.as_str().unwrap_or_default()
}

/// A string without its quotes, and any other value as JSON.
pub(crate) fn plain_text(node: &Value) -> String {
    node.as_str().map_or_else(|| node.to_string(), String::from)
}
