//! Chooses the fields of a request and their values.

use std::collections::BTreeSet;

use base::names::{is_id, words};
use percent_encoding::{AsciiSet, CONTROLS, NON_ALPHANUMERIC, utf8_percent_encode};
use plan::secret::is_secret_name;
use serde_json::Value;

use crate::openapi::document::{items, plain_text};
use crate::openapi::names::{free_text_rank, is_same};
use crate::openapi::operation::RequestField;
use crate::openapi::scalar;
use crate::openapi::schema::Schema;

/// These two bound the body of a cyclic or huge schema.
const MAX_DEPTH: usize = 6;
const MAX_VALUES: usize = 100;
/// Many files mark nothing as required. Of such an object with few fields, all plain ones are sent.
const MAX_FIELDS_SENT_UNASKED: usize = 8;
const HEADER_ESCAPED: &AsciiSet = &CONTROLS.add(b'{').add(b'}');
const URL_ESCAPED: &AsciiSet =
    &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~').remove(b'/').remove(b':').remove(b'@');

/// A value in a request. Only `Text` and `Number` have placeholders, and neither has text from the file.
pub(crate) enum SampleValue<'d> {
    Constant(Value),
    Text(String),
    Number,
    List(Vec<SampleValue<'d>>),
    Object(Vec<(&'d str, SampleValue<'d>)>),
}

/// A field whose value differs in each request, so that it tells the created resources apart.
#[derive(Clone)]
pub(crate) struct UniqueField<'d> {
    pub name: &'d str,
    pub template: String,
}

/// Which fields get a different value in each request.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Varied {
    #[default]
    Nothing,
    /// Those that do not keep their example.
    FreeTexts,
    Texts,
    /// The last resort, because a server may refuse a large quantity.
    TextsAndNumbers,
}

#[derive(Default)]
pub(crate) struct RequestSampler<'d> {
    pub varied: Varied,
    /// The name of the resource's own id, which refers to nothing else.
    pub id_name: &'d str,
    pub unique: Vec<UniqueField<'d>>,
    /// The fields whose values the user must check.
    pub unknown: BTreeSet<&'d str>,
    pub value_count: usize,
}

impl<'d> RequestSampler<'d> {
    /// Values for the required fields, and for optional ones if those may not be enough.
    pub fn fields(&mut self, fields: Vec<RequestField<'d>>, depth: usize) -> Vec<(&'d str, SampleValue<'d>)> {
        let is_small = fields.len() <= MAX_FIELDS_SENT_UNASKED;
        let is_envelope = fields.len() == 1 && depth == 0;
        let writable = fields.into_iter().filter(|field| field.schema.get("readOnly") != true);
        let (required, mut optional): (Vec<_>, Vec<_>) = writable.partition(|field| field.is_required || is_envelope);
        let mut values = self.all(&required, depth);
        optional.retain(|field| field.schema.is_scalar() && !is_id(field.name));
        if required.is_empty() && is_small {
            optional.retain(|field| self.can_vary(field) || scalar::constant(field.name, &field.schema).is_some());
            return self.all(&optional, depth);
        }
        if self.unique.is_empty() {
            let best = optional.into_iter().filter(|it| self.can_vary(it)).min_by_key(|it| free_text_rank(it.name));
            values.extend(self.all(best.as_slice(), depth));
        }
        values
    }

    pub fn all(&mut self, fields: &[RequestField<'d>], depth: usize) -> Vec<(&'d str, SampleValue<'d>)> {
        fields.iter().map(|field| (field.name, self.value(field.name, &field.schema, depth + 1))).collect()
    }

    pub fn value(&mut self, name: &'d str, schema: &Schema<'d>, depth: usize) -> SampleValue<'d> {
        self.value_count += 1;
        if depth > MAX_DEPTH || self.is_too_large() || schema.is_incomplete() {
            self.unknown.insert(name);
            return SampleValue::Constant(Value::Null);
        }
        match schema.kind() {
            "object" => self.object(schema, depth),
            "array" => {
                let examples = schema.examples().next().map_or(&[][..], items);
                let min_length = schema.get("minItems").as_u64().unwrap_or(0).min(MAX_VALUES as u64) as usize;
                let length = min_length.max(usize::from(!examples.is_empty() && !is_id(name)));
                let element = |index: usize| schema.element().with_example(examples.get(index).unwrap_or(&Value::Null));
                SampleValue::List((0..length).map(|index| self.value(name, &element(index), depth + 1)).collect())
            }
            _ => self.scalar(name, schema, depth),
        }
    }

    fn object(&mut self, schema: &Schema<'d>, depth: usize) -> SampleValue<'d> {
        let required = schema.required();
        let discriminator = schema.discriminator();
        // An example of another variant does not fit.
        let fits = |example: &&Value| {
            discriminator.iter().all(|(name, value)| example.get(name).is_none_or(|other| other == value))
        };
        let example = schema.examples().find(fits).unwrap_or(&Value::Null);
        let mut fields = Vec::new();
        for (name, schema) in schema.properties() {
            // The server may need more than the schema requires.
            let is_in_example = scalar::fitting_example(&example[name], &schema).is_some() && !is_id(name);
            let is_required = required.contains(name) || is_in_example;
            fields.push(RequestField { name, is_required, schema: schema.with_example(&example[name]) });
        }
        fields.retain(|field| discriminator.iter().all(|(name, _)| *name != field.name));
        let mut values = Vec::from_iter(discriminator.map(|(name, value)| (name, SampleValue::Constant(value))));
        values.extend(self.fields(fields, depth));
        SampleValue::Object(values)
    }

    pub fn is_too_large(&self) -> bool {
        self.value_count > MAX_VALUES
    }

    /// A value for the id of something that must exist.
    pub fn reference(&mut self, name: &'d str, schema: &Schema<'d>) -> SampleValue<'d> {
        SampleValue::Constant(scalar::choice(schema).unwrap_or_else(|| {
            self.unknown.insert(name);
            let known = scalar::example(schema).or_else(|| scalar::text_in_format(name, schema).map(Value::from));
            known.unwrap_or_else(|| if schema.kind() == "integer" { 1.into() } else { "TODO".into() })
        }))
    }

    /// The value of a header or a cookie, without what could end it or begin a placeholder.
    pub fn header_value(&mut self, field: &RequestField<'d>) -> String {
        let RequestField { name, schema, .. } = field;
        let known = scalar::choice(schema).or_else(|| scalar::example(schema));
        match known.map(|value| plain_text(&value)) {
            Some(text) => utf8_percent_encode(&text, HEADER_ESCAPED).to_string(),
            None => self.reference(name, schema).to_url_text(),
        }
    }

    fn scalar(&mut self, name: &'d str, schema: &Schema<'d>, depth: usize) -> SampleValue<'d> {
        let is_own_id = depth == 1 && (is_same(name, self.id_name) || (is_id(name) && words(name).len() == 1));
        if scalar::choice(schema).is_some() || (is_id(name) && !is_own_id) {
            return self.reference(name, schema);
        }
        let Some(template) = self.template(name, schema, is_own_id) else {
            return scalar::constant(name, schema).map_or_else(|| self.reference(name, schema), SampleValue::Constant);
        };
        if !is_secret_name(name) && schema.get("writeOnly") != true {
            self.unique.push(UniqueField { name, template: template.clone() });
        }
        if template == scalar::VALUE { SampleValue::Number } else { SampleValue::Text(template) }
    }

    fn can_vary(&self, field: &RequestField<'d>) -> bool {
        scalar::choice(&field.schema).is_none() && self.template(field.name, &field.schema, false).is_some()
    }

    fn template(&self, name: &str, schema: &Schema<'d>, is_own_id: bool) -> Option<String> {
        let varies_number = is_own_id || self.varied == Varied::TextsAndNumbers;
        match schema.kind() {
            _ if self.varied == Varied::Nothing => None,
            _ if self.varied == Varied::FreeTexts && !is_own_id && scalar::keeps_example(name, schema) => None,
            "string" | "" => scalar::unique_text(name, schema),
            _ => (varies_number && scalar::takes_any_number(schema)).then(|| scalar::VALUE.into()),
        }
    }
}

impl SampleValue<'_> {
    pub fn to_json(&self) -> String {
        // A brace from the file must not begin a placeholder, such as `{env.NAME}`.
        let literal = |value: &Value| value.to_string().replace('{', "\\u007b");
        match self {
            SampleValue::Constant(value) => literal(value),
            SampleValue::Text(template) => format!("\"{template}\""),
            SampleValue::Number => scalar::VALUE.into(),
            SampleValue::List(items) => format!("[{}]", Vec::from_iter(items.iter().map(Self::to_json)).join(", ")),
            SampleValue::Object(fields) => {
                let pairs =
                    fields.iter().map(|(name, it)| format!("{}: {}", literal(&Value::from(*name)), it.to_json()));
                format!("{{{}}}", Vec::from_iter(pairs).join(", "))
            }
        }
    }

    /// Its form in a path, a query, a form or a header.
    pub fn to_url_text(&self) -> String {
        match self {
            SampleValue::Constant(value) => url_escaped(&plain_text(value)),
            SampleValue::Text(template) => template.clone(),
            SampleValue::Number => scalar::VALUE.into(),
            SampleValue::List(items) => Vec::from_iter(items.iter().map(Self::to_url_text)).join(","),
            SampleValue::Object(fields) => {
                let pairs = fields.iter().map(|(name, it)| format!("{}={}", url_escaped(name), it.to_url_text()));
                Vec::from_iter(pairs).join("&")
            }
        }
    }
}

pub(crate) fn url_escaped(text: &str) -> String {
    utf8_percent_encode(text, URL_ESCAPED).to_string()
}
