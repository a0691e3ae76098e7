//! Makes requests for an endpoint: its required parameters, and bodies with values that may fit.

use base::names::{is_id, words};
use import::openapi::paths::singular;
use import::openapi::{Endpoint, InputField, free_text_rank, has_word};
use serde_json::{Map, Value, json};

use super::drafts::{RequestDraft, element};
use super::obstacles::Obstacle;
use super::paths::{PathMap, USER_WORDS};
use super::safety::{self, SafetyPolicy};
use crate::engine::file::ApiFile;
use crate::engine::file::template::{RequestTemplate, plain_text, url_escaped, url_escaped_template};
use crate::engine::judging::state::is_supply_name;

const NAME_WORDS: [&str; 10] =
    ["name", "title", "username", "slug", "key", "email", "text", "body", "message", "description"];
/// Whole numbers that count or measure something, beside the supplies.
const QUANTITIES: [&str; 14] = [
    "age", "cents", "cost", "count", "duration", "minutes", "price", "priority", "rating", "score", "seconds", "total",
    "weight", "year",
];
const MAX_VALUES: usize = 5;

/// Which fields a body has, from the fewest to the most.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Fullness {
    /// The required fields and the links to other objects, for a server that refuses or drops made-up texts.
    Links,
    /// The required fields, and a text if none of them is one.
    Required,
    /// The same, but a made-up value where that has an example, and the reverse.
    OtherValues,
    /// Many files mark nothing as required. This adds the texts and the links to other objects.
    Texts,
    All,
}

pub(crate) const FULLNESSES: [Fullness; 4] =
    [Fullness::Required, Fullness::OtherValues, Fullness::Texts, Fullness::All];

#[derive(Clone, Copy)]
pub(crate) struct BodyMaker<'a> {
    pub api: &'a ApiFile,
    pub map: &'a PathMap<'a>,
    /// The resource near which others are looked for.
    pub near: Option<&'a str>,
    /// Whether the request creates an object, whose own id may be made up.
    pub creates: bool,
    pub policy: &'a SafetyPolicy,
}

impl<'a> BodyMaker<'a> {
    pub fn new(api: &'a ApiFile, map: &'a PathMap<'a>) -> BodyMaker<'a> {
        BodyMaker { api, map, near: None, creates: false, policy: &map.policy }
    }

    pub fn for_draft(api: &'a ApiFile, map: &'a PathMap<'a>, draft: &'a RequestDraft<'_>) -> BodyMaker<'a> {
        BodyMaker { near: draft.near.as_deref(), creates: draft.creates, ..BodyMaker::new(api, map) }
    }

    /// The request with its required parameters, and `values` for those of its path.
    pub fn request(
        &self,
        endpoint: &Endpoint,
        values: &[String],
        body: Option<&Value>,
    ) -> Result<RequestTemplate, Obstacle> {
        RequestDraft { body: body.cloned(), ..self.draft(endpoint, values, Fullness::Required) }.render(self.map)
    }

    /// One for each fullness.
    pub fn drafts<'e>(&self, endpoint: &'e Endpoint, values: &[String]) -> Vec<RequestDraft<'e>> {
        let mut drafts = Vec::from(FULLNESSES.map(|fullness| self.draft(endpoint, values, fullness)));
        drafts.dedup_by(|one, other| one.body == other.body);
        drafts
    }

    pub fn draft<'e>(&self, endpoint: &'e Endpoint, values: &[String], fullness: Fullness) -> RequestDraft<'e> {
        let mut draft = RequestDraft::new(endpoint, values);
        draft.near = self.near.map(String::from);
        draft.creates = self.creates;
        if endpoint.method != "GET" {
            draft.body = endpoint.body.as_ref().map(|(_, body)| self.value(body, fullness));
        }
        let policy = if endpoint.method == "GET" { SafetyPolicy::UNRESTRICTED } else { self.policy };
        let is_sent = |field: &InputField| field.is_required || has_word(&field.name, &["idempotency"]);
        for (place, field) in endpoint.parameters.iter().filter(|(place, it)| is_sent(it) && *place != "path") {
            let name = url_escaped(&field.name);
            match (*place, name.to_lowercase().as_str()) {
                (_, "if-match") => draft.headers.push("If-Match: {etag}".into()),
                (_, "accept" | "content-type") => {}
                _ if plan::secret::is_secret_name(&name) => {}
                ("query", _) => {
                    let value = BodyMaker { policy, ..*self }.value(field, Fullness::Required);
                    draft.query.insert(field.name.clone(), value);
                }
                ("cookie", _) => {
                    let line = |value: String| format!("Cookie: {name}={}", url_escaped_template(&value));
                    draft.headers.extend(self.header_value(field).map(line));
                }
                _ => draft.headers.extend(self.header_value(field).map(|value| format!("{name}: {value}"))),
            }
        }
        draft
    }

    fn header_value(&self, field: &InputField) -> Option<String> {
        if let Some(parent) = self.map.referred_parent(&field.name) {
            return Some(parent.id.clone());
        }
        let is_for_one_request = has_word(&field.name, &["idempotency", "request", "correlation", "nonce"]);
        let unique = field.unique_text.clone().map(Value::from);
        // A tenant or a version must be the same in all requests.
        let constant =
            field.choices.iter().chain(&field.example).chain(&field.constants).find(|value| is_plain(value)).cloned();
        let fixed_uuid = (unique == Some("{uuid}".into())).then(|| "a5512e00-0000-4000-8000-000000000000".into());
        let constant =
            if field.choices.is_empty() && field.example.is_none() { fixed_uuid.or(constant) } else { constant };
        let value = if is_for_one_request { unique.or(constant) } else { constant };
        value.as_ref().map(plain_text)
    }

    /// Null if nothing fits.
    pub fn value(&self, field: &InputField, fullness: Fullness) -> Value {
        match field.kind.as_str() {
            "object" => self.object(field, fullness),
            "" if field.name.is_empty() => self.object(field, fullness),
            "array" => {
                let may_be_empty = matches!(fullness, Fullness::Links | Fullness::Required);
                let elements = field.children.iter().filter(|it| it.is_required || !may_be_empty);
                elements.map(|element| self.value(element, fullness)).filter(is_complete).collect()
            }
            _ => {
                let values = self.values(field);
                let takes_other = fullness == Fullness::OtherValues && (field.example.is_some() || !is_name(field));
                values.get(usize::from(takes_other)).or(values.first()).cloned().unwrap_or_default()
            }
        }
    }

    fn object(&self, object: &InputField, fullness: Fullness) -> Value {
        if object.children.is_empty() {
            return free_form();
        }
        let mut fields = Map::new();
        for field in object.children.iter().filter(|field| field.is_required) {
            fields.insert(field.name.clone(), self.value(field, fullness));
        }
        let mut optional =
            Vec::from_iter(object.children.iter().filter(|it| !it.is_required && self.is_optional_input(it)));
        optional.sort_by_key(|field| (free_text_rank(&field.name), field.kind == "object"));
        for field in optional {
            let value = self.value(field, fullness);
            let is_wanted = match fullness {
                // An envelope, like `{"note": {...}}`.
                _ if object.children.len() == 1 && !field.children.is_empty() && field.kind == "object" => true,
                _ if !is_complete(&value) => false,
                _ if self.creates && is_supply(field) => true,
                Fullness::Links => self.references(field).contains(&value),
                Fullness::All if field.kind != "object" => true,
                Fullness::Texts if field.kind != "object" && field.kind != "array" => value.is_string(),
                _ => has_unique(&value) && !fields.values().any(has_unique),
            };
            if is_wanted {
                fields.insert(field.name.clone(), value);
            }
        }
        fields.into()
    }

    /// Whether a field is worth sending although it is not required.
    pub fn is_optional_input(&self, field: &InputField) -> bool {
        let is_of_server = has_word(&field.name, &["created", "updated", "modified", "version", "revision", "etag"]);
        // A server may create what `queue_name` names, and the run would not know.
        let names_other = field.name.strip_suffix("_name").is_some_and(|noun| self.map.has_top_level(noun));
        let names_other = names_other && !self.policy.is_disposable();
        // A risky field may make a creation fail, and with it all that needs its object.
        let is_allowed = if self.creates { safety::is_harmless(field) } else { self.policy.allows_field(field) };
        is_allowed && !names_other && !is_of_server && !is_own_id(field) && !field.name.contains(['{', '.', '$'])
    }

    /// The values to try for a field, the likeliest first. None of them is the id of somebody's object.
    pub fn values(&self, field: &InputField) -> Vec<Value> {
        if field.kind == "array" {
            let elements = field.children.iter().flat_map(|element| self.values(element));
            return elements.map(|element| json!([element])).collect();
        }
        if field.kind == "object" {
            return Vec::from_iter(Some(self.object(field, Fullness::Required)).filter(is_complete));
        }
        if !field.choices.is_empty() {
            return field
                .choices
                .iter()
                .filter(|value| is_plain(value) && self.may_send(field, value))
                .cloned()
                .collect();
        }
        if let Some(date) = future_date(field) {
            return vec![date.into()];
        }
        let unique = field.unique_text.clone().map(Value::from);
        let mut values = self.references(field);
        if is_id(&field.name) || (self.map.is_noun(&field.name) && is_number(field)) {
            if self.creates {
                values.extend(unique);
            }
            return values;
        }
        if is_supply(field) {
            return field.constants.clone();
        }
        let is_name = is_name(field);
        // The example of a name may be the name of somebody's object.
        let example = field
            .example
            .clone()
            .filter(|it| is_plain(it) && !(it.is_string() && (is_name || self.map.is_noun(&field.name))));
        if !safety::is_contact(field) {
            values.extend(example.filter(|example| self.may_send(field, example)));
        }
        if unique.is_some() && !is_name && !(self.creates && field.name == "login") {
            values.extend(self.guessed_texts(&field.name));
        }
        match unique {
            Some(unique) => values.push(unique),
            None => values.extend(self.constants(field)),
        }
        values.truncate(MAX_VALUES);
        values
    }

    fn constants(&self, field: &InputField) -> Vec<Value> {
        let others = field.constants.iter().filter(|it| Some(*it) != field.example.as_ref());
        let allowed = Vec::from_iter(others.filter(|value| self.may_send(field, value)).cloned());
        if allowed.is_empty() && field.kind == "integer" && !field.has_bounds { vec![0.into()] } else { allowed }
    }

    pub fn may_send(&self, field: &InputField, value: &Value) -> bool {
        self.policy.allows_value(field, value, is_quantity(field))
    }

    /// Placeholders for the object that the field refers to.
    pub fn references(&self, field: &InputField) -> Vec<Value> {
        if field.kind == "boolean" {
            return Vec::new();
        }
        let resource = self.map.referred(self.api, &field.name, self.near);
        let mut values = resource.map(|it| it.references_for(field)).unwrap_or_default();
        values.extend(self.reference_by_name(field));
        if is_id(&field.name) || is_number(field) || field.is_required {
            values.extend(self.map.referred_parent(&field.name).map(|parent| parent.id.as_str().into()));
        }
        values
    }

    /// For `queue_name`, if a read has found the queue by its name.
    fn reference_by_name(&self, field: &InputField) -> Option<Value> {
        let mut words = words(&field.name);
        let last = words.pop()?;
        let resource = self.map.referred(self.api, &words.join("_"), self.near)?;
        let is_own_field = !self.creates && self.near == Some(&resource.name);
        let is_key = resource.address.key.ends_with(&last) || (last == "name" && resource.address.key == "unique");
        (is_key && !is_id(&last) && !is_own_field).then(|| resource.key().into())
    }

    /// Whether a field may hold an object, although its name does not say which.
    pub fn may_refer_to_anything(&self, field: &InputField) -> bool {
        let field = element(field);
        if is_own_id(field) && self.creates {
            return false;
        }
        let is_plain_number = field.kind == "integer" && !field.has_bounds && !is_quantity(field);
        let may_be_key = is_plain_number || field.unique_text.as_deref() == Some("{uuid}");
        let may_refer = is_id(&field.name) || self.map.is_noun(&field.name) || may_be_key;
        let is_user = USER_WORDS.contains(&self.map.vocabulary.referred_noun(&field.name).as_str());
        let is_known = is_user || self.map.names_collection(&field.name) || !self.references(field).is_empty();
        may_refer && field.choices.is_empty() && !is_known
    }

    /// For a text that the file does not constrain, although the application probably does.
    fn guessed_texts(&self, name: &str) -> Vec<Value> {
        if words(name).iter().any(|word| USER_WORDS.contains(&singular(word).as_str())) {
            return vec!["{login}".into()];
        }
        if has_word(name, &["color", "colour"]) {
            return vec!["#336699".into(), "336699".into()];
        }
        let mut choices = Vec::new();
        for endpoint in self.map.endpoints {
            let in_body = endpoint.body.iter().flat_map(|(_, body)| &body.children);
            let namesakes =
                endpoint.parameters.iter().map(|(_, field)| field).chain(in_body).filter(|it| it.name == name);
            choices.extend(namesakes.flat_map(|field| &field.choices).filter(|value| is_plain(value)));
        }
        let count = |value: &Value| choices.iter().filter(|other| **other == value).count();
        let mut common = choices.clone();
        common.sort_by_cached_key(|value| (std::cmp::Reverse(count(value)), value.to_string()));
        common.dedup();
        common.into_iter().take(3).cloned().collect()
    }
}

/// For an object whose fields the file does not give.
pub(super) fn free_form() -> Value {
    json!({ "name": "{unique}" })
}

fn is_complete(value: &Value) -> bool {
    !value.is_null() && value.as_object().is_none_or(|fields| fields.values().all(is_complete))
}

pub(crate) fn is_own_id(field: &InputField) -> bool {
    is_id(&field.name) && words(&field.name).len() == 1
}

/// For the end of a period. Other dates are in the past, and so are most examples.
fn future_date(field: &InputField) -> Option<&'static str> {
    const ENDS: [&str; 10] =
        ["end", "ends", "until", "to", "due", "deadline", "expires", "expire", "expiry", "expiration"];
    let has_dated_example =
        field.example.as_ref().and_then(Value::as_str).is_some_and(|it| it.starts_with("20") && it.contains('T'));
    match field.format.as_str() {
        _ if field.kind != "string" || !has_word(&field.name, &ENDS) => None,
        "date" if !has_dated_example => Some("2037-01-01"),
        format => (format == "date-time" || has_dated_example).then_some("2037-01-01T00:00:00Z"),
    }
}

fn is_number(field: &InputField) -> bool {
    matches!(field.kind.as_str(), "integer" | "number")
}

/// It begins at 1, so that two requests compete for the last unit.
pub(crate) fn is_supply(field: &InputField) -> bool {
    is_number(field) && is_supply_name(&field.name)
}

fn is_quantity(field: &InputField) -> bool {
    is_supply(field) || has_word(&field.name, &QUANTITIES)
}

pub(super) fn is_name(field: &InputField) -> bool {
    has_word(&field.name, &NAME_WORDS)
}

fn has_unique(value: &Value) -> bool {
    value.to_string().contains("{unique}")
}

/// A brace from the file must not begin a placeholder.
pub(super) fn is_plain(value: &Value) -> bool {
    !plain_text(value).contains('{') && *value != ""
}
