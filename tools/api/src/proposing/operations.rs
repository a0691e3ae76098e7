//! Proposes the operations of a write: one update for each field of an object, or one action.

use openapi::paths::{ends_in_parameter, is_prefix, parent, shape, singular};
use openapi::{Endpoint, InputField, free_text_rank, words};
use serde_json::{Map, Value, json};

use super::bodies::{BodyMaker, Fullness, is_own_id};
use super::paths::{PathMap, PlacedResource};
use super::{creations, safety};
use crate::file::template::{RequestTemplate, field_at};
use crate::file::{ApiFile, ApiOperation, ApiResource, OperationKind};

const MAX_FIELDS_TRIED: usize = 16;
const MAX_ACTION_FIELDS: usize = 4;
const MAX_ACTION_VARIANTS: usize = 8;
const MAX_PRECONDITIONS: usize = 3;

/// The forms of one operation, of which the first that works is kept.
pub(crate) type Variants = Vec<ApiOperation>;

/// The operations of one write.
#[derive(Default)]
pub(crate) struct ProposedOperations {
    pub operations: Vec<Variants>,
    /// Whether it may change objects that it does not name, and with them other trials.
    pub may_be_global: bool,
}

/// A write whose path names a created object.
struct BoundWrite<'a> {
    endpoint: &'a Endpoint,
    values: Vec<String>,
    subject: &'a PlacedResource<'a>,
    resource: &'a ApiResource,
    maker: BodyMaker<'a>,
}

/// The operations to try, or why the write is skipped.
pub(crate) fn for_endpoint(
    api: &ApiFile,
    map: &PathMap<'_>,
    endpoint: &Endpoint,
) -> Result<ProposedOperations, String> {
    if let Some(why) = map.policy.objection(endpoint) {
        return Err(why.into());
    }
    let is_disposable = map.policy.is_disposable();
    let has_path = |path: &str| shape(path).eq(shape(&endpoint.path));
    let is_bulk = map.resources.iter().any(|it| has_path(&it.create.path) && !has_path(it.item_path));
    if is_bulk && !is_disposable {
        return Err("it is a bulk write".into());
    }
    let bound = map.bind(api, endpoint);
    let values = bound.all_values(&endpoint.path)?;
    if values.iter().any(|value| value == "{login}") && safety::may_harm_user(endpoint) {
        return Err("it concerns the login".into());
    }
    if creations::is_other_creation(map, endpoint) && !is_disposable {
        return Err("it may leave an object that cannot be found again".into());
    }
    let maker = BodyMaker { near: bound.subject.map(|it| it.name.as_str()), ..BodyMaker::new(api, map) };
    let write = |subject, maker| BoundWrite::new(endpoint, &values, subject, maker);
    let has_fields = endpoint.body.as_ref().is_some_and(|(_, body)| body.kind != "array");
    let operations = match bound.subject.or_else(|| subject_in_body(&maker, endpoint)) {
        Some(subject) if has_fields && has_path(subject.item_path) => write(subject, maker).all_updates()?,
        Some(subject) => {
            let guessing = BodyMaker { guessed_target: is_disposable.then_some(subject), ..maker };
            write(subject, maker).actions().or_else(|_| write(subject, guessing).actions())?
        }
        None => {
            let guessing = |subject| write(subject, BodyMaker { guessed_target: Some(subject), ..maker }).action();
            let mut variants = Vec::from_iter(guessed_subjects(map, endpoint).into_iter().flat_map(guessing).flatten());
            variants.retain(|variant| variant.request.resource_names().contains(variant.resource.as_str()));
            if variants.is_empty() {
                return Err("it names no object that the run has created".into());
            }
            vec![variants]
        }
    };
    let may_be_global = is_bulk || safety::may_be_global(endpoint) || bound.subject.is_none();
    Ok(ProposedOperations { operations, may_be_global: may_be_global && is_disposable })
}

/// The object that a request like `POST /likes {"post_id": 1}` is about.
fn subject_in_body<'a>(maker: &BodyMaker<'a>, endpoint: &Endpoint) -> Option<&'a PlacedResource<'a>> {
    if endpoint.method != "POST" && !maker.policy.is_disposable() {
        return None;
    }
    let fields = endpoint.body.iter().flat_map(|(_, body)| &body.children);
    let is_reference = |field: &&InputField| match maker.policy.is_disposable() {
        true => field.is_required && field.kind != "boolean" && field.kind != "object",
        false => field.is_required && field.kind != "array" && openapi::is_id(&field.name),
    };
    fields.filter(is_reference).find_map(|field| maker.map.referred(maker.api, &field.name, None))
}

/// For `POST /notes/batch` the notes, and for `POST /transfers` anything.
fn guessed_subjects<'a>(map: &'a PathMap<'a>, endpoint: &Endpoint) -> Vec<&'a PlacedResource<'a>> {
    let is_above = |it: &&PlacedResource<'_>| map.policy.is_disposable() && is_prefix(&it.create.path, &endpoint.path);
    match map.resources.iter().find(is_above) {
        Some(subject) => vec![subject],
        None => map.guessed_targets().collect(),
    }
}

/// The updates of a user's own profile, each sent as the user that was made up for the trial.
pub(crate) fn for_profile(
    api: &ApiFile,
    map: &PathMap<'_>,
    profile: &PlacedResource<'_>,
    endpoint: &Endpoint,
) -> Result<ProposedOperations, String> {
    let mut operations = BoundWrite::new(endpoint, &[], profile, BodyMaker::new(api, map)).all_updates()?;
    for variant in operations.iter_mut().flatten() {
        variant.request.user = format!("{{{}.unique}}", profile.name);
    }
    Ok(ProposedOperations { operations, may_be_global: true })
}

/// For each operation that names two objects of one resource, the same in the other direction.
pub(crate) fn reversed(api: &ApiFile) -> ProposedOperations {
    let reverse = |operation: ApiOperation| {
        let names = operation.request.resource_names();
        let copy = api.resources.iter().find(|it| it.copy_of.is_some() && names.contains(it.name.as_str()))?;
        let original = copy.copy_of.as_deref()?;
        let swap = |request: &RequestTemplate| request.with_swapped_resources(original, &copy.name);
        Some(vec![ApiOperation {
            name: format!("{} back", operation.name),
            request: swap(&operation.request),
            reads: operation.reads.iter().map(swap).collect(),
            changes: Vec::new(),
            ..operation.clone()
        }])
    };
    let is_directed = |it: &ApiOperation| matches!(it.kind, OperationKind::Create | OperationKind::Action);
    let operations = api.usable_operations().filter(is_directed).filter_map(reverse).collect();
    ProposedOperations { operations, may_be_global: false }
}

/// The actions after which a dropped one may work: one that it undoes, or that comes before it.
pub(crate) fn preconditions<'a>(api: &'a ApiFile, dropped: &ApiOperation) -> Vec<&'a ApiOperation> {
    let path = dropped.request.bare_path();
    let has_two_objects = api.needs(&dropped.request).iter().any(|resource| resource.copy_of.is_some());
    let closeness = |other: &ApiOperation| {
        let other_path = other.request.bare_path();
        // Like `pay` and `refund`.
        let are_verbs = [dropped, other].iter().all(|it| it.request.method != "DELETE" && it.request.body.is_empty());
        let is_opposite = path.replace("/un", "/") == other_path;
        let relations = [
            other_path == path || is_opposite,
            other_path == parent(path),
            are_verbs && parent(other_path) == parent(path),
            // A transfer needs a deposit.
            has_two_objects,
        ];
        relations.iter().position(|is_related| *is_related)
    };
    let works = |other: &&ApiOperation| {
        other.kind == OperationKind::Action && other.resource == dropped.resource && other.dropped.is_none()
    };
    let mut close = Vec::from_iter(api.operations.iter().filter(works).filter(|other| closeness(other).is_some()));
    close.sort_by_key(|other| closeness(other));
    close.truncate(MAX_PRECONDITIONS);
    close
}

/// An update that also sends back the value that it has read of a field, which may be a version.
pub(crate) fn with_read_value(update: &ApiOperation, field: &str, source: &str) -> Option<RequestTemplate> {
    let body: Value = serde_json::from_str(&update.request.body).ok()?;
    let value = format!("{{{}.{source}}}", update.resource);
    let body = field_at(&body, field).is_none().then(|| with_field(&body, field, value.into()))?;
    Some(RequestTemplate { body: body.to_string(), ..update.request.clone() })
}

/// For each optional link of a resource to another, a creation with that link.
pub(crate) fn linked_creations(api: &ApiFile, map: &PathMap<'_>) -> ProposedOperations {
    let mut all = Vec::new();
    for placed in &map.resources {
        let resource = api.resource(&placed.name).expect("a placed resource is in the file");
        let Ok(body @ Value::Object(_)) = serde_json::from_str(&resource.create.body) else { continue };
        let maker = BodyMaker { near: Some(&placed.name), ..BodyMaker::new(api, map) };
        let fields = placed.create.body.iter().flat_map(|(_, body)| &body.children);
        for field in fields.filter(|field| body.get(&field.name).is_none() && maker.is_optional_input(field)) {
            let Some(value) = maker.values(field).into_iter().next() else { continue };
            let request =
                RequestTemplate { body: with_field(&body, &field.name, value).to_string(), ..resource.create.clone() };
            if api.needs(&request).len() > api.needs(&resource.create).len() {
                all.push(vec![resource.operation(format!("create {} with {}", resource.name, field.name), request)]);
            }
        }
    }
    ProposedOperations { operations: all, may_be_global: false }
}

impl<'a> BoundWrite<'a> {
    fn new(
        endpoint: &'a Endpoint,
        values: &[String],
        subject: &'a PlacedResource<'a>,
        maker: BodyMaker<'a>,
    ) -> BoundWrite<'a> {
        let resource = maker.api.resource(&subject.name).expect("a placed resource is in the file");
        BoundWrite { endpoint, values: values.to_vec(), subject, resource, maker }
    }

    fn all_updates(&self) -> Result<Vec<Variants>, String> {
        let updates = Some(self.updates()?).filter(|updates| !updates.is_empty());
        updates.ok_or("each of its fields would move the object, or may do harm".into())
    }

    fn updates(&self) -> Result<Vec<Variants>, String> {
        let Some((_, body)) = self.endpoint.body.as_ref().filter(|(_, body)| body.kind != "array") else {
            return Ok(Vec::new());
        };
        let mut fields = self.settable_fields(body, "");
        fields.retain_mut(|(path, values)| {
            if !self.subject.keys.iter().any(|key| self.is_key(key, path)) {
                return true;
            }
            values.retain(|value| value == "{unique}");
            // A running server must not be left with an object whose path is not known.
            !self.maker.policy.is_attached && !openapi::is_id(path)
        });
        let is_set_at_creation =
            |path: &str| self.subject.create.body.iter().flat_map(|(_, it)| &it.children).any(|it| it.name == path);
        fields.sort_by_key(|(path, _)| {
            (field_at(&self.subject.sample, path).is_none(), !is_set_at_creation(path), free_text_rank(path))
        });
        let is_partial = self.endpoint.method == "PATCH";
        let mut bases = Vec::from_iter(is_partial.then(|| json!({})));
        bases.extend(self.unchanged(body, "", false));
        if !is_partial {
            bases.extend(self.unchanged(body, "", true));
        }
        // A `PUT` may clear what it leaves out.
        if self.endpoint.method == "PUT" {
            bases.reverse();
        }
        bases.dedup();
        let mut all = Vec::new();
        for (path, values) in fields.into_iter().take(MAX_FIELDS_TRIED) {
            let name = format!("{} {} {path}", self.endpoint.method.to_lowercase(), self.resource.name);
            let mut variants = Vec::new();
            for base in &bases {
                for value in values.iter().filter(|value| field_at(&self.subject.sample, &path) != Some(value)) {
                    let request = self.maker.request(
                        self.endpoint,
                        &self.values,
                        Some(&with_field(base, &path, value.clone())),
                    )?;
                    variants.push(self.resource.operation(name.clone(), request));
                }
            }
            all.extend((!variants.is_empty()).then_some(variants));
        }
        Ok(all)
    }

    /// Whether a key has the value that an update of this field would replace.
    fn is_key(&self, key: &str, path: &str) -> bool {
        let field =
            key.trim_matches(['{', '}']).strip_prefix(&self.resource.name).and_then(|rest| rest.strip_prefix('.'));
        field.is_some_and(|field| field.trim_start_matches("sent.") == path || (field == "unique" && path == "name"))
    }

    /// Each field by its path, with the values to try.
    fn settable_fields(&self, object: &InputField, prefix: &str) -> Vec<(String, Vec<Value>)> {
        if object.children.is_empty() {
            return Vec::from(["x", "y"].map(|key| (format!("{prefix}{key}"), vec!["{unique}".into()])));
        }
        let mut fields = Vec::new();
        for field in object.children.iter().filter(|field| self.maker.is_optional_input(field)) {
            let path = format!("{prefix}{}", field.name);
            let is_envelope = object.children.len() == 1;
            if field.kind != "object" {
                fields.push((path, self.maker.values(field)));
            } else if is_envelope || !self.maker.map.is_noun(&field.name) {
                fields.extend(self.settable_fields(field, &format!("{path}.")));
            }
        }
        fields
    }

    /// A body that leaves the object as it is: its required fields, or all that it has.
    fn unchanged(&self, object: &InputField, prefix: &str, is_whole: bool) -> Option<Value> {
        let mut fields = Map::new();
        for field in &object.children {
            let path = format!("{prefix}{}", field.name);
            let sources = [path.clone(), format!("data.{path}"), format!("sent.{path}")];
            let is_kept = |source: &String| field_at(&self.subject.sample, source).is_some_and(|it| !it.is_null());
            let is_name = path.chars().all(|it| it.is_ascii_alphanumeric() || "._-".contains(it));
            let current = sources
                .into_iter()
                .find(|source| is_name && is_kept(source))
                .map(|source| format!("{{{}.{source}}}", self.resource.name));
            let has_fields = field.kind == "object" && !field.children.is_empty();
            let value = match current {
                Some(_) if has_fields && (field.is_required || is_whole) => {
                    self.unchanged(field, &format!("{path}."), is_whole)?
                }
                Some(current) if field.is_required || is_whole || is_own_id(field) => current.into(),
                _ if !field.is_required => continue,
                _ if field.kind == "object" => self.unchanged(field, &format!("{path}."), is_whole)?,
                _ => self.maker.value(field, Fullness::Required).ok()?,
            };
            fields.insert(field.name.clone(), value);
        }
        Some(fields.into())
    }

    /// A `PATCH` below an object, as of its settings, gets one for each field.
    fn actions(&self) -> Result<Vec<Variants>, String> {
        let whole = self.action()?;
        let body =
            self.endpoint.body.as_ref().filter(|(_, body)| self.endpoint.method == "PATCH" && body.kind == "object");
        let Some((_, body)) = body.filter(|(_, body)| body.children.iter().all(|field| !field.is_required)) else {
            return Ok(vec![whole]);
        };
        let mut all = Vec::new();
        for (path, values) in
            self.settable_fields(body, "").into_iter().filter(|(_, values)| !values.is_empty()).take(MAX_ACTION_FIELDS)
        {
            let variant = |value| {
                let request =
                    self.maker.request(self.endpoint, &self.values, Some(&with_field(&json!({}), &path, value)))?;
                Ok(ApiOperation { name: format!("{} {path}", whole[0].name), request, ..whole[0].clone() })
            };
            all.push(values.into_iter().map(variant).collect::<Result<_, String>>()?);
        }
        Ok(if all.is_empty() { vec![whole] } else { all })
    }

    fn action(&self) -> Result<Variants, String> {
        let mut requests = self.maker.requests(self.endpoint, &self.values)?;
        // It may need one particular field, or another value of it.
        if let Some((_, body)) =
            self.endpoint.body.as_ref().filter(|(_, body)| !body.children.is_empty() && body.kind == "object")
        {
            let base = self.maker.value(body, Fullness::Required)?;
            for (path, values) in self.settable_fields(body, "") {
                for value in values {
                    let request =
                        self.maker.request(self.endpoint, &self.values, Some(&with_field(&base, &path, value)))?;
                    requests.extend((!requests.contains(&request)).then_some(request));
                }
            }
        }
        let path = &self.endpoint.path;
        let known = shape(self.subject.item_path).zip(shape(path)).take_while(|(one, other)| one == other).count();
        let rest = Vec::from_iter(shape(path).skip(known).flat_map(words)).join(" ");
        let rest =
            if ends_in_parameter(path) && is_prefix(self.subject.item_path, path) { singular(&rest) } else { rest };
        let name =
            format!("{} {} {rest}", self.endpoint.method.to_lowercase(), self.resource.name).trim_end().to_string();
        let reads = self.reads();
        let operation =
            |request| ApiOperation { reads: reads.clone(), ..self.resource.operation(name.clone(), request) };
        Ok(requests.into_iter().take(MAX_ACTION_VARIANTS).map(operation).collect())
    }

    /// The reads of the action's own path, of its plural, and of the path above it.
    fn reads(&self) -> Vec<RequestTemplate> {
        let path = self.endpoint.path.trim_end_matches('/');
        let endpoints = [path, &format!("{path}s"), parent(path)].map(|path| self.maker.map.find("GET", path));
        let reads = endpoints.into_iter().flatten().flat_map(|read| self.maker.request(read, &self.values, None));
        let is_new = |read: &RequestTemplate| self.resource.item().is_none_or(|item| item.path != read.path);
        reads.filter(|read| read.resource_names().contains(self.resource.name.as_str()) && is_new(read)).collect()
    }
}

fn with_field(body: &Value, path: &str, value: Value) -> Value {
    let mut fields = body.as_object().cloned().unwrap_or_default();
    match path.split_once('.') {
        Some((outer, inner)) => fields.insert(outer.into(), with_field(&body[outer], inner, value)),
        None => fields.insert(path.into(), value),
    };
    fields.into()
}
