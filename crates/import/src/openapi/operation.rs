//! One method on one path, read alike from OpenAPI 3 and Swagger 2.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::openapi::document::{ApiDocument, fields, items, plain_text, text};
use crate::openapi::schema::Schema;

pub(crate) const JSON: &str = "application/json";
pub(crate) const FORM: &str = "application/x-www-form-urlencoded";
pub(crate) const ACCEPTED: u16 = 202;

#[derive(Clone, Copy)]
pub(crate) struct ApiOperation<'d> {
    pub document: &'d ApiDocument,
    pub method: &'static str,
    pub path: &'d str,
    pub node: &'d Value,
    path_item: &'d Value,
}

/// A parameter, or a property of a body.
#[derive(Clone)]
pub(crate) struct RequestField<'d> {
    pub name: &'d str,
    pub is_required: bool,
    pub schema: Schema<'d>,
}

impl<'d> ApiOperation<'d> {
    pub fn all(document: &'d ApiDocument, method: &'static str) -> Vec<Self> {
        Self::all_with_hrefs(document, method).into_iter().filter(|it| it.path.starts_with('/')).collect()
    }

    /// Against the standard, some files begin a path with a parameter that is a path itself.
    pub fn all_with_hrefs(document: &'d ApiDocument, method: &'static str) -> Vec<Self> {
        let on_path = |(path, item): (&'d str, &'d Value)| {
            let path_item = document.resolve(item);
            let node = document.resolve(path_item.get(method.to_lowercase())?);
            path.starts_with(['/', '{']).then_some(ApiOperation { document, method, path, node, path_item })
        };
        fields(document.resolve(&document.root["paths"])).filter_map(on_path).collect()
    }

    pub fn title(&self) -> String {
        format!("`{} {}`", self.method, self.path)
    }

    /// A setting of the operation, or else of its path or of the file.
    pub fn inherited(&self, key: &str) -> &'d Value {
        let levels = [self.node, self.path_item, &self.document.root];
        levels.into_iter().find_map(|level| level.get(key)).unwrap_or(&Value::Null)
    }

    /// The path of the first server. Its host is dropped: requests go to the plan's endpoints.
    pub fn base_path(&self) -> String {
        let server = &self.inherited("servers")[0];
        let template = server["url"].as_str().unwrap_or(text(self.inherited("basePath")));
        let mut url = String::new();
        for part in template.split('{') {
            let (variable, literal) = part.rsplit_once('}').unwrap_or(("", part));
            url.extend(server["variables"][variable].get("default").map(plain_text));
            url.push_str(literal);
        }
        let has_host = url.contains("//") || url.split('/').next().is_some_and(|first| first.contains(['.', ':']));
        let without_scheme = url.split_once("//").map_or(url.as_str(), |(_, rest)| rest);
        let segments = without_scheme.split('/').skip(usize::from(has_host));
        segments.filter(|segment| !segment.is_empty()).flat_map(|segment| ["/", segment]).collect()
    }

    /// The name of the parameter that is the last segment of the path.
    pub fn id_parameter(&self) -> Option<&'d str> {
        let last = self.path.trim_end_matches('/').trim_end_matches(".json").rsplit('/').next()?;
        last.strip_prefix('{')?.strip_suffix('}').filter(|name| !name.contains('{'))
    }

    /// The parameters `in` a location. Those of the operation replace those of its path.
    pub fn parameters(&self, location: &str) -> Vec<RequestField<'d>> {
        let nodes = self.parameter_nodes().into_iter().filter(|node| node["in"] == location);
        let by_name = BTreeMap::from_iter(nodes.map(|node| (text(&node["name"]), node)));
        let field = |(name, node): (&'d str, &'d Value)| RequestField {
            name,
            is_required: node["required"] == true,
            schema: Schema::new(self.document, node.get("schema").unwrap_or(node)).with_example(self.example_in(node)),
        };
        by_name.into_iter().map(field).collect()
    }

    /// The example beside a parameter's schema, or null.
    pub fn parameter_example(&self, location: &str, name: &str) -> &'d Value {
        let node = self.parameter_nodes().into_iter().rfind(|node| node["in"] == location && node["name"] == name);
        node.map_or(&Value::Null, |node| self.example_in(node))
    }

    /// The example beside the body's schema, or null.
    pub fn body_example(&self) -> &'d Value {
        let contents = fields(&self.document.resolve(&self.node["requestBody"])["content"]);
        contents.min_by_key(|(name, _)| media_rank(name)).map_or(&Value::Null, |(_, content)| self.example_in(content))
    }

    fn example_in(&self, node: &'d Value) -> &'d Value {
        let first = fields(&node["examples"]).next().map(|(_, example)| &self.document.resolve(example)["value"]);
        node.get("example").or(first).unwrap_or(&node["x-example"])
    }

    pub fn has_unknown_parameters(&self) -> bool {
        self.parameter_nodes().iter().any(|node| node["$ref"].is_string())
    }

    fn parameter_nodes(&self) -> Vec<&'d Value> {
        let all = items(&self.path_item["parameters"]).iter().chain(items(&self.node["parameters"]));
        all.map(|node| self.document.resolve(node)).collect()
    }

    /// The media type and schema of the body: JSON if possible, or else a form.
    pub fn body(&self) -> Option<(&'d str, Schema<'d>)> {
        if let Some(parameter) = self.parameters("body").pop() {
            let media_types = items(self.inherited("consumes")).iter().map(text);
            return Some((media_types.min_by_key(|it| media_rank(it)).unwrap_or(JSON), parameter.schema));
        }
        let (media_type, schema) = self.content(self.document.resolve(&self.node["requestBody"]))?;
        Some((media_type, schema.with_example(self.body_example())))
    }

    /// The declared statuses from 200 to 299.
    pub fn success_statuses(&self) -> Vec<u16> {
        let statuses = fields(&self.node["responses"]).filter_map(|(status, _)| status.parse::<u16>().ok());
        statuses.filter(|status| (200..300).contains(status)).collect()
    }

    /// The schema of a successful response. It is empty if the file has none.
    pub fn response(&self) -> Schema<'d> {
        let schema_of = |response: &'d Value| match response.get("schema") {
            Some(node) => Some(Schema::new(self.document, node)),
            None => self.content(response).map(|(_, schema)| schema),
        };
        self.successes().into_iter().find_map(schema_of).unwrap_or_else(|| Schema::new(self.document, &Value::Null))
    }

    /// The Link Objects of its successful responses.
    pub fn links(&self) -> Vec<&'d Value> {
        let links = self.successes().into_iter().flat_map(|response| fields(&response["links"]));
        links.map(|(_, link)| self.document.resolve(link)).collect()
    }

    pub fn response_headers(&self) -> Vec<&'d str> {
        self.successes().into_iter().flat_map(|response| fields(&response["headers"])).map(|(name, _)| name).collect()
    }

    /// What the file says about the operation and its response in prose.
    pub fn description(&self) -> String {
        let nodes = self.successes().into_iter().chain([self.node]);
        nodes.flat_map(|node| [text(&node["summary"]), " ", text(&node["description"]), " "]).collect()
    }

    fn successes(&self) -> Vec<&'d Value> {
        let responses = &self.node["responses"];
        let mut found = Vec::from_iter(["201", "200", "2XX", "202", "204"].iter().filter_map(|it| responses.get(it)));
        if found.is_empty() {
            found.extend(responses.get("default"));
        }
        found.into_iter().map(|response| self.document.resolve(response)).collect()
    }

    fn content(&self, message: &'d Value) -> Option<(&'d str, Schema<'d>)> {
        let (media_type, content) = fields(&message["content"]).min_by_key(|(name, _)| media_rank(name))?;
        Some((media_type, Schema::new(self.document, &content["schema"])))
    }
}

pub(crate) fn is_json(media_type: &str) -> bool {
    media_type.contains("json") || media_type == "*/*"
}

/// The lowest is best.
fn media_rank(media_type: &str) -> [bool; 3] {
    [media_type != JSON, !is_json(media_type), !media_type.starts_with(FORM)]
}
