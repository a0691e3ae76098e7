//! Makes requests for an endpoint: its required parameters, and bodies with values that may fit.

use openapi::paths::singular;
use openapi::{Endpoint, InputField, free_text_rank, has_word, is_id, words};
use serde_json::{Map, Value, json};

use super::paths::{self, PathMap, PlacedResource, USER_WORDS, referred_noun};
use super::safety::{self, SafetyPolicy};
use crate::file::ApiFile;
use crate::file::template::{FORM, RequestTemplate, plain_text, url_escaped, url_escaped_template};
use crate::judging::state::is_supply_name;

const PAGE_SIZES: [&str; 6] = ["limit", "perpage", "pagesize", "size", "maxresults", "itemsperpage"];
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
    /// The resource for references whose names do not say what they refer to, such as `ids` or `payer`.
    pub guessed_target: Option<&'a PlacedResource<'a>>,
    pub policy: &'a SafetyPolicy,
}

impl<'a> BodyMaker<'a> {
    pub fn new(api: &'a ApiFile, map: &'a PathMap<'a>) -> BodyMaker<'a> {
        BodyMaker { api, map, near: None, creates: false, guessed_target: None, policy: &map.policy }
    }

    /// The request with its required parameters, and `values` for those of its path.
    pub fn request(
        &self,
        endpoint: &Endpoint,
        values: &[String],
        body: Option<&Value>,
    ) -> Result<RequestTemplate, String> {
        let mut request = RequestTemplate::new(endpoint.method, &paths::filled(&endpoint.path, values));
        let is_sent = |field: &InputField| field.is_required || has_word(&field.name, &["idempotency"]);
        for (place, field) in endpoint.parameters.iter().filter(|(place, it)| is_sent(it) && *place != "path") {
            let name = url_escaped(&field.name);
            if name.eq_ignore_ascii_case("if-match") {
                request.headers.push("If-Match: {etag}".into());
            } else if !plan::secret::is_secret_name(&name)
                && !["accept", "content-type"].contains(&&*name.to_lowercase())
            {
                let policy = if endpoint.method == "GET" { SafetyPolicy::UNRESTRICTED } else { self.policy };
                let value = plain_text(&BodyMaker { policy, ..*self }.parameter_value(place, field)?);
                match *place {
                    "query" => add_query(&mut request, &name, &url_escaped_template(&value)),
                    "cookie" => request.headers.push(format!("Cookie: {name}={}", url_escaped_template(&value))),
                    _ => request.headers.push(format!("{name}: {value}")),
                }
            }
        }
        if let (Some(body), Some((media_type, _))) = (body, &endpoint.body) {
            let mut body = body.clone();
            self.add_second_objects(&mut body, "", &request.path, &mut Vec::new());
            set_body(&mut request, media_type, &body)?;
        }
        Ok(request)
    }

    /// Makes `to_account` another object than `from_account`, or than the account in the path.
    fn add_second_objects(&self, value: &mut Value, name: &str, path: &str, named: &mut Vec<String>) {
        match value {
            Value::Object(fields) => {
                fields.iter_mut().for_each(|(name, it)| self.add_second_objects(it, name, path, named))
            }
            Value::Array(items) => items.iter_mut().for_each(|it| self.add_second_objects(it, name, path, named)),
            Value::String(text) => {
                let is_named = |it: &&PlacedResource<'_>| it.reference_placeholders().contains(text);
                let Some(resource) = self.map.resources.iter().find(is_named) else { return };
                let repeats_path = referred_noun(name) == resource.noun || text.ends_with(&format!(".{name}}}"));
                let is_in_path = path.contains(&format!("{{{}.", resource.name));
                let is_second = if is_in_path { !repeats_path } else { named.contains(&resource.name) };
                named.push(resource.name.clone());
                if let Some(copy) = self.api.copy_of(&resource.name).filter(|_| is_second) {
                    *text = text.replacen(&resource.name, &copy.name, 1);
                }
            }
            _ => {}
        }
    }

    /// The different requests with each fullness, or why there is none.
    pub fn requests(&self, endpoint: &Endpoint, values: &[String]) -> Result<Vec<RequestTemplate>, String> {
        let mut requests = Vec::new();
        for fullness in FULLNESSES {
            let body = endpoint.body.as_ref().map(|(_, body)| self.value(body, fullness)).transpose()?;
            let request = self.request(endpoint, values, body.as_ref())?;
            if !requests.contains(&request) {
                requests.push(request);
            }
        }
        Ok(requests)
    }

    fn parameter_value(&self, place: &str, field: &InputField) -> Result<Value, String> {
        if place == "query" {
            return self.value(field, Fullness::Required);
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
        value.ok_or_else(|| format!("no value fits its `{}`", field.name))
    }

    pub fn value(&self, field: &InputField, fullness: Fullness) -> Result<Value, String> {
        match field.kind.as_str() {
            "object" => self.object(field, fullness),
            "" if field.name.is_empty() => self.object(field, fullness),
            "array" => match field.children.first().filter(|it| self.fills_list(it, fullness)) {
                Some(element) => {
                    let value = self.value(element, fullness).ok();
                    // A batch of one would be an ordinary request.
                    let is_batch = self.guessed_target.is_some() && is_own_id(element);
                    Ok(value.iter().cycle().take(if is_batch { 2 } else { 1 }).cloned().collect())
                }
                None => Ok(json!([])),
            },
            _ => {
                let values = self.values(field);
                let takes_other = fullness == Fullness::OtherValues && (field.example.is_some() || !is_name(field));
                let value = values.get(usize::from(takes_other)).or(values.first());
                value.cloned().ok_or_else(|| format!("no created object or made-up value fits its `{}`", field.name))
            }
        }
    }

    fn fills_list(&self, element: &InputField, fullness: Fullness) -> bool {
        element.is_required || fullness != Fullness::Required || (self.guessed_target.is_some() && !self.creates)
    }

    fn object(&self, object: &InputField, fullness: Fullness) -> Result<Value, String> {
        if object.children.is_empty() {
            return Ok(json!({ "name": "{unique}" }));
        }
        let mut fields = Map::new();
        let names_subject = |field: &InputField| self.guessed_target.is_some() && !self.creates && is_own_id(field);
        for field in object.children.iter().filter(|field| field.is_required || names_subject(field)) {
            fields.insert(field.name.clone(), self.value(field, fullness)?);
        }
        let mut optional =
            Vec::from_iter(object.children.iter().filter(|it| !it.is_required && self.is_optional_input(it)));
        optional.sort_by_key(|field| (free_text_rank(&field.name), field.kind == "object"));
        for field in optional {
            let Ok(value) = self.value(field, fullness) else { continue };
            let is_wanted = match fullness {
                _ if self.creates && is_supply(field) => true,
                Fullness::All if field.kind != "object" => true,
                Fullness::Texts if field.kind != "object" && field.kind != "array" => value.is_string(),
                _ => has_unique(&value) && !fields.values().any(has_unique),
            };
            if is_wanted {
                fields.insert(field.name.clone(), value);
            }
        }
        Ok(fields.into())
    }

    /// Whether a field is worth sending although it is not required.
    pub fn is_optional_input(&self, field: &InputField) -> bool {
        let is_of_server = has_word(&field.name, &["created", "updated", "modified", "version", "revision", "etag"]);
        // A server may create what `queue_name` names, and the run would not know.
        let names_other = field.name.strip_suffix("_name").is_some_and(|noun| self.map.has_top_level(noun));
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
            return Vec::from_iter(self.object(field, Fullness::Required));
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
        if unique.is_some() && !is_name {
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

    fn may_send(&self, field: &InputField, value: &Value) -> bool {
        self.policy.allows_value(field, value, is_quantity(field))
    }

    /// Placeholders for the object that the field refers to.
    fn references(&self, field: &InputField) -> Vec<Value> {
        if field.kind == "boolean" {
            return Vec::new();
        }
        let guessed = self.guessed_target.filter(|_| self.may_refer_to_anything(field));
        let Some(resource) = self.map.referred(self.api, &field.name, self.near).or(guessed) else {
            return Vec::new();
        };
        let id =
            resource.sample.get("id").filter(|id| field.kind.is_empty() || id.is_string() == (field.kind == "string"));
        let mut placeholders = Vec::from_iter(id.map(|_| format!("{{{}.id}}", resource.name)));
        let fits = !is_number(field) || resource.key_value().is_some_and(Value::is_number);
        if id.is_none() && fits {
            placeholders.extend(resource.keys.last().cloned());
        }
        placeholders.into_iter().map(Value::from).collect()
    }

    /// Whether a field may hold an object, although its name is that of no collection.
    pub fn may_refer_to_anything(&self, field: &InputField) -> bool {
        if is_own_id(field) {
            return !self.creates;
        }
        let is_plain_number = field.kind == "integer" && !field.has_bounds && !is_quantity(field);
        let may_be_key = is_plain_number || field.unique_text.as_deref() == Some("{uuid}");
        let is_user = USER_WORDS.contains(&referred_noun(&field.name).as_str());
        let may_refer = is_id(&field.name) || self.map.is_noun(&field.name) || (field.is_required && may_be_key);
        may_refer && field.choices.is_empty() && !is_user && !self.map.names_collection(&field.name)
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

/// The same list with larger pages, if it has a parameter for that.
pub(crate) fn with_large_pages(endpoint: &Endpoint, list: &RequestTemplate) -> Option<RequestTemplate> {
    let is_page_size =
        |field: &InputField| !field.is_required && PAGE_SIZES.contains(&words(&field.name).concat().as_str());
    let (_, field) = endpoint.parameters.iter().find(|(place, field)| *place == "query" && is_page_size(field))?;
    let mut list = list.clone();
    add_query(&mut list, &url_escaped(&field.name), "100");
    Some(list)
}

fn add_query(request: &mut RequestTemplate, name: &str, value: &str) {
    let separator = if request.path.contains('?') { '&' } else { '?' };
    request.path += &format!("{separator}{name}={value}");
}

fn set_body(request: &mut RequestTemplate, media_type: &str, body: &Value) -> Result<(), String> {
    if media_type.starts_with(FORM) {
        let field = |(name, value): (&String, &Value)| {
            format!("{}={}", url_escaped(name), url_escaped_template(&plain_text(value)))
        };
        request.body = Vec::from_iter(body.as_object().into_iter().flatten().map(field)).join("&");
    } else if media_type.contains("json") {
        request.body = body.to_string();
    } else {
        return Err(format!("its body is `{media_type}`"));
    }
    if media_type != "application/json" {
        request.headers.push(format!("Content-Type: {media_type}"));
    }
    Ok(())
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

fn is_name(field: &InputField) -> bool {
    has_word(&field.name, &NAME_WORDS)
}

fn has_unique(value: &Value) -> bool {
    value.to_string().contains("{unique}")
}

/// A brace from the file must not begin a placeholder.
fn is_plain(value: &Value) -> bool {
    !plain_text(value).contains('{') && *value != ""
}
