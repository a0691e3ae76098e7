//! The requests of a file as plain data, each field with values that may fit it.

use percent_encoding::percent_decode_str;
use serde_json::Value;

use crate::openapi::document::{ApiDocument, fields, items, text};
use crate::openapi::operation::{ApiOperation, FORM, RequestField, is_json};
use crate::openapi::scalar;
use crate::openapi::schema::Schema;
use crate::openapi::token_flows::{self, TokenFlow};

/// These two bound the body of a cyclic or huge schema.
const MAX_DEPTH: usize = 4;
const MAX_FIELDS: usize = 300;
const MAX_CHOICES: usize = 4;
const BOUNDS: [&str; 4] = ["minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum"];

/// What a file says about an API.
#[derive(Debug)]
pub struct ApiDescription {
    /// Its requests.
    pub endpoints: Vec<Endpoint>,
    /// Where it takes keys: `header`, `cookie` or `query`, and the name there.
    pub keys: Vec<(String, String)>,
    /// Whether it takes HTTP Basic authentication.
    pub has_basic_login: bool,
    /// Its logins by OAuth2.
    pub token_flows: Vec<TokenFlow>,
}

/// One method on one path.
#[derive(Debug)]
pub struct Endpoint {
    /// In upper case.
    pub method: &'static str,
    /// With the path of the file's first server, and never with its host. It begins with a parameter if
    /// the file's does.
    pub path: String,
    /// Its one-line summary, and its id.
    pub summary: String,
    /// Whether it declares the status 201.
    pub answers_created: bool,
    /// Whether it declares requests that the server will send.
    pub has_callbacks: bool,
    /// Each with its location: `path`, `query`, `header` or `cookie`.
    pub parameters: Vec<(&'static str, InputField)>,
    /// The media type and the fields.
    pub body: Option<(String, InputField)>,
    /// The name of its response's schema; empty if that has none.
    pub response_schema: String,
    /// The same for the entries of the first list in its response.
    pub entry_schema: String,
    /// The names by which a link may refer to it: its id, and its place in the file.
    pub link_names: [String; 2],
    /// Where the values of its response go.
    pub links: Vec<ResponseLink>,
}

/// One parameter of a Link Object.
#[derive(Debug)]
pub struct ResponseLink {
    /// One of the `link_names` of another endpoint.
    pub target: String,
    /// The name of that endpoint's parameter.
    pub parameter: String,
    /// The field of the response, like `data.id`.
    pub field: String,
}

/// A parameter, a body, or a part of a body.
#[derive(Clone, Debug, Default)]
pub struct InputField {
    /// The elements of a list have the list's name. A body has none.
    pub name: String,
    /// Whether the file says so.
    pub is_required: bool,
    /// The JSON type; empty if the file does not say.
    pub kind: String,
    /// The declared format, or the one that the name suggests.
    pub format: String,
    /// Its regular expression; empty if it has none.
    pub pattern: String,
    /// Whether it may be null.
    pub is_nullable: bool,
    /// Whether it is a number with a declared minimum or maximum.
    pub has_bounds: bool,
    /// The first values of its `enum`, or that of its `const` or discriminator.
    pub choices: Vec<Value>,
    /// Its example or default, or its part of the example of an enclosing object.
    pub example: Option<Value>,
    /// A text that fits, with `{unique}` for twelve letters or `{uuid}`.
    pub unique_text: Option<String>,
    /// Made-up values that fit.
    pub constants: Vec<Value>,
    /// The writable properties of an object, or the element of a list.
    pub children: Vec<InputField>,
}

/// Reads an OpenAPI 3 or Swagger 2 file, in JSON or YAML.
///
/// # Errors
/// Why it is no such file.
pub fn describe(file: &str) -> Result<ApiDescription, String> {
    let document = ApiDocument::parse(file)?;
    let operations =
        ["GET", "POST", "PUT", "PATCH", "DELETE"].map(|method| ApiOperation::all_with_hrefs(&document, method));
    let endpoints = operations.iter().flatten().take_while(|_| !document.is_exhausted()).map(endpoint).collect();
    if document.is_exhausted() {
        return Err("its references expand to too many fields".into());
    }
    let mut description =
        ApiDescription { endpoints, keys: Vec::new(), has_basic_login: false, token_flows: Vec::new() };
    for (_, scheme) in fields(document.security_schemes()) {
        let scheme = document.resolve(scheme);
        description.token_flows.extend(token_flows::from_scheme(scheme));
        if scheme["type"] == "apiKey" {
            description.keys.push((text(&scheme["in"]).into(), text(&scheme["name"]).into()));
        }
        description.has_basic_login |=
            scheme["type"] == "basic" || text(&scheme["scheme"]).eq_ignore_ascii_case("basic");
    }
    Ok(description)
}

fn endpoint(operation: &ApiOperation<'_>) -> Endpoint {
    let mut reader = FieldReader { count: 0 };
    let mut parameters = Vec::new();
    for location in ["path", "query", "header", "cookie"] {
        for parameter in operation.parameters(location) {
            let example = operation.parameter_example(location, parameter.name);
            parameters.push((location, reader.read(&parameter, example, 1)));
        }
    }
    let base_path = if operation.path.starts_with('/') { operation.base_path() } else { String::new() };
    let response = operation.response();
    let escaped_path = operation.path.replace('~', "~0").replace('/', "~1");
    let pointer = format!("#/paths/{escaped_path}/{}", operation.method.to_lowercase());
    Endpoint {
        method: operation.method,
        path: base_path + operation.path,
        summary: format!("{} {}", text(&operation.node["summary"]), text(&operation.node["operationId"])),
        answers_created: operation.success_statuses().contains(&201),
        has_callbacks: fields(&operation.node["callbacks"]).next().is_some(),
        parameters,
        body: reader.body(operation),
        response_schema: response.name().into(),
        entry_schema: entry_schema(response).into(),
        link_names: [text(&operation.node["operationId"]).into(), pointer],
        links: operation.links().into_iter().flat_map(link_parameters).take(MAX_FIELDS).collect(),
    }
}

fn entry_schema(response: Schema<'_>) -> &str {
    let properties = response.properties().into_iter().map(|(_, schema)| schema);
    let list = [response].into_iter().chain(properties).find(|schema| schema.kind() == "array");
    list.map_or("", |list| list.element().name())
}

fn link_parameters(link: &Value) -> impl Iterator<Item = ResponseLink> {
    fields(&link["parameters"]).filter_map(|(name, expression)| {
        let target = link["operationId"].as_str().or(link["operationRef"].as_str())?;
        Some(ResponseLink {
            target: percent_decode_str(target).decode_utf8_lossy().into(),
            parameter: name.trim_start_matches("path.").trim_start_matches("query.").into(),
            field: text(expression).strip_prefix("$response.body#/")?.replace('/', "."),
        })
    })
}

struct FieldReader {
    count: usize,
}

impl FieldReader {
    fn body(&mut self, operation: &ApiOperation<'_>) -> Option<(String, InputField)> {
        if let Some((media_type, schema)) = operation.body() {
            let body = self.read(&RequestField { name: "", is_required: true, schema }, operation.body_example(), 0);
            let is_vague = is_json(media_type) && media_type.contains('*');
            return Some((if is_vague { "application/json" } else { media_type }.into(), body));
        }
        let form = operation.parameters("formData");
        let children: Vec<InputField> = form.iter().map(|field| self.read(field, &Value::Null, 1)).collect();
        (!form.is_empty())
            .then(|| (FORM.into(), InputField { kind: "object".into(), children, ..InputField::default() }))
    }

    fn read(&mut self, field: &RequestField<'_>, example: &Value, depth: usize) -> InputField {
        let RequestField { name, is_required, schema } = field;
        self.count += 1;
        let choices = items(schema.get("enum")).iter().chain([schema.get("const")]);
        let mut read = InputField {
            name: name.to_string(),
            is_required: *is_required,
            kind: schema.kind().into(),
            format: scalar::format_of(name, schema).into(),
            pattern: text(schema.get("pattern")).into(),
            is_nullable: schema.is_nullable(),
            has_bounds: BOUNDS.iter().any(|bound| schema.get(bound).is_number()),
            choices: choices.filter(|value| scalar::is_small(value)).take(MAX_CHOICES).cloned().collect(),
            ..InputField::default()
        };
        if !matches!(schema.kind(), "object" | "array") {
            read.example = scalar::fitting_example(example, schema).or_else(|| scalar::example(schema));
            read.unique_text = scalar::text_with_letters(name, schema);
            read.constants = scalar::made_up(name, schema);
        } else if depth < MAX_DEPTH && self.count < MAX_FIELDS {
            let examples = [example, schema.get("example"), &schema.get("examples")[0]];
            let example = examples.into_iter().find(|it| !it.is_null()).unwrap_or(example);
            read.children = self.children(name, schema, example, depth + 1);
        }
        read
    }

    fn children(&mut self, name: &str, schema: &Schema<'_>, example: &Value, depth: usize) -> Vec<InputField> {
        if schema.kind() == "array" {
            let is_required = schema.get("minItems").as_u64() > Some(0);
            return vec![self.read(&RequestField { name, is_required, schema: schema.element() }, &example[0], depth)];
        }
        let required = schema.required();
        let writable = schema.properties().into_iter().filter(|(_, schema)| schema.get("readOnly") != true);
        let mut children = Vec::new();
        for (name, schema) in writable.take(MAX_FIELDS) {
            let field = RequestField { name, is_required: required.contains(name), schema };
            children.push(self.read(&field, &example[name], depth));
        }
        if let Some((name, value)) = schema.discriminator() {
            children.retain(|child| child.name != name);
            children.push(InputField {
                name: name.into(),
                is_required: true,
                choices: vec![value],
                ..InputField::default()
            });
        }
        children
    }
}
