//! The request template for an operation.

use plan::secret::is_secret_name;
use serde_json::Value;

use crate::openapi::login::ApiLogin;
use crate::openapi::operation::{ApiOperation, FORM, JSON, is_json};
use crate::openapi::sample::{RequestSampler, SampleValue, url_escaped};
use crate::openapi::schema::Schema;

/// The client sets these, whatever the parameters say.
const OWN_HEADERS: [&str; 5] = ["accept", "content-length", "content-type", "host", "transfer-encoding"];

pub(crate) struct RequestDraft<'d> {
    pub operation: ApiOperation<'d>,
    path: String,
    /// Pairs like `name=value`.
    query: Vec<String>,
    pub headers: Vec<String>,
    /// Pairs like `name=value`, without those of the login.
    pub cookies: Vec<String>,
    pub body: Option<String>,
}

impl<'d> RequestDraft<'d> {
    /// A request without a body. `id` is the template for a parameter that ends the path.
    pub fn new(operation: ApiOperation<'d>, id: &str, sampler: &mut RequestSampler<'d>) -> Self {
        let mut query = ApiLogin::from_operation(&operation).query;
        let mut parameters = operation.parameters("query");
        parameters.retain(|parameter| parameter.is_required);
        if !parameters.is_empty() {
            query.push(SampleValue::Object(sampler.all(&parameters, 0)).to_url_text());
        }
        let path = fill_path(&operation, id, sampler);
        RequestDraft {
            operation,
            path,
            query,
            headers: headers(&operation, sampler),
            cookies: cookies(&operation, sampler),
            body: None,
        }
    }

    pub fn with_body(mut self, sampler: &mut RequestSampler<'d>) -> Result<Self, &'static str> {
        let form = self.operation.parameters("formData");
        let (media_type, value) = match self.operation.body() {
            Some((media_type, schema)) if schema.kind() == "object" => (media_type, sampler.value("body", &schema, 0)),
            Some(_) => return Err("its body is not described as an object"),
            None if form.is_empty() => return Ok(self),
            None if form.iter().any(|field| field.schema.kind() == "file") => return Err("it uploads a file"),
            None => (FORM, SampleValue::Object(sampler.fields(form, 0))),
        };
        let media_type = media_type.split(';').next().unwrap_or_default();
        self.body = Some(match media_type {
            _ if sampler.is_too_large() => return Err("its body is too large"),
            FORM => value.to_url_text(),
            _ if is_json(media_type) => value.to_json(),
            _ => return Err("its body is neither JSON nor a URL-encoded form"),
        });
        let is_concrete = media_type.chars().all(|c| c.is_ascii_alphanumeric() || "/.+-".contains(c));
        if media_type != JSON && is_concrete {
            self.headers.push(format!("Content-Type: {media_type}"));
        }
        Ok(self)
    }

    /// The value of `request`.
    pub fn line(&self) -> String {
        let separator = if self.query.is_empty() { "" } else { "?" };
        format!("{} {}{separator}{}", self.operation.method, self.path, self.query.join("&"))
    }
}

fn fill_path<'d>(operation: &ApiOperation<'d>, id: &str, sampler: &mut RequestSampler<'d>) -> String {
    let parameters = operation.parameters("path");
    let undeclared = Schema::new(operation.document, &Value::Null);
    let mut path = url_escaped(&operation.base_path());
    for part in operation.path.split('{') {
        let (name, literal) = part.split_once('}').unwrap_or(("", part));
        if operation.id_parameter() == Some(name) {
            path += id;
        } else if !name.is_empty() {
            let schema = parameters.iter().find(|it| it.name == name).map_or(&undeclared, |it| &it.schema);
            path += &sampler.reference(name, schema).to_url_text();
        }
        path += &url_escaped(literal);
    }
    path
}

fn headers<'d>(operation: &ApiOperation<'d>, sampler: &mut RequestSampler<'d>) -> Vec<String> {
    let mut lines = Vec::new();
    for header in operation.parameters("header") {
        let name = header.name.to_lowercase();
        if !header.is_required || is_secret_name(header.name) || OWN_HEADERS.contains(&name.as_str()) {
            continue;
        }
        // With a constant key, the server would acknowledge requests that create nothing.
        let value = if name.contains("idempoten") || name.ends_with("request-id") {
            crate::openapi::scalar::UUID.into()
        } else {
            sampler.header_value(&header)
        };
        lines.push(format!("{}: {value}", url_escaped(header.name)));
    }
    lines
}

fn cookies<'d>(operation: &ApiOperation<'d>, sampler: &mut RequestSampler<'d>) -> Vec<String> {
    let required = operation.parameters("cookie").into_iter().filter(|it| it.is_required && !is_secret_name(it.name));
    required.map(|cookie| format!("{}={}", url_escaped(cookie.name), sampler.header_value(&cookie))).collect()
}
