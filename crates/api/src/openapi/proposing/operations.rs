//! Proposes the operations of a write: one update for each field of an object, or one action.

use base::names::words;
use import::openapi::paths::{ends_in_parameter, is_prefix, parent, shape, singular};
use import::openapi::{Endpoint, has_word};
use serde_json::{Value, json};

use super::bindings::{self, Binding};
use super::bodies::{BodyMaker, Fullness};
use super::drafts::{RequestDraft, RequestInput, inputs, set_field};
use super::obstacles::Obstacle;
use super::paths::{PathMap, PlacedResource, common_segments};
use super::topics::PathVerb;
use super::{creations, safety, updates};
use crate::engine::file::template::{LOGIN_ID, RequestTemplate, field_at};
use crate::engine::file::{ApiFile, ApiOperation, OperationKind};
use crate::engine::judging::bookkeeping::is_named_like_bookkeeping;

const MAX_ACTION_FIELDS: usize = 4;
const MAX_ACTION_VARIANTS: usize = 8;
const MAX_PRECONDITIONS: usize = 3;
const MAX_FURTHER_READS: usize = 8;

/// The forms of one operation, of which the first that works is kept.
pub(crate) struct ProposedOperation<'e> {
    pub kind: OperationKind,
    /// The field that it sets; empty if it is the only operation of its write.
    pub field: String,
    pub drafts: Vec<RequestDraft<'e>>,
    /// Whether it may change objects that it does not name, and with them other trials.
    pub may_be_global: bool,
}

/// The operations to try, or why the write is skipped.
pub(crate) fn for_endpoint<'e>(
    api: &ApiFile,
    map: &PathMap<'_>,
    endpoint: &'e Endpoint,
) -> Result<Vec<ProposedOperation<'e>>, Obstacle> {
    if map.is_read(endpoint) && !map.policy.is_disposable() {
        return Err(Obstacle::ReadByPost);
    }
    if let Some(why) = map.policy.objection(endpoint) {
        return Err(Obstacle::Unsafe(why));
    }
    let mut results =
        bindings::alternatives(api, map, endpoint).into_iter().map(|it| for_binding(api, map, endpoint, it));
    let mut proposed = results.next().expect("the first binding is always there");
    for mut other in results.flatten() {
        match &mut proposed {
            Ok(known) => {
                known.iter_mut().zip(&mut other).for_each(|(it, other)| it.drafts.extend(other.drafts.drain(..1)))
            }
            Err(_) => proposed = Ok(other),
        }
    }
    proposed
}

fn for_binding<'e>(
    api: &ApiFile,
    map: &PathMap<'_>,
    endpoint: &'e Endpoint,
    bound: Binding<'_>,
) -> Result<Vec<ProposedOperation<'e>>, Obstacle> {
    let is_disposable = map.policy.is_disposable();
    let is_collection_of = |it: &PlacedResource<'_>| shape(&it.create.path).eq(shape(&endpoint.path));
    let is_bulk = !ends_in_parameter(&endpoint.path) && map.resources.iter().any(is_collection_of);
    if is_bulk && bound.keys.is_empty() && !is_disposable {
        return Err(Obstacle::Unsafe("it is a bulk write"));
    }
    let values = bound.all_values(&endpoint.path)?;
    let names_login = values.iter().any(|value| ["login", LOGIN_ID].contains(&value.trim_matches(['{', '}'])));
    if names_login && safety::may_harm_user(endpoint) {
        return Err(Obstacle::Unsafe("it concerns the login"));
    }
    let is_on_object = is_on_object(map, endpoint, &bound);
    if !is_disposable && !is_on_object && creations::creates_elsewhere(map, endpoint) {
        return Err(Obstacle::Unsafe("it may leave an object that cannot be found again"));
    }
    let subject = bound.subject.or_else(|| subject_in_body(api, map, endpoint));
    // A fixed parent is shared by all trials.
    let is_on_fixed_parent = bound.subject.is_none() && ends_in_parameter(&endpoint.path);
    if is_on_fixed_parent || (subject.is_none() && !is_disposable) {
        return Err(Obstacle::NoOwnObject);
    }
    let maker = BodyMaker { near: subject.map(|it| it.name.as_str()), ..BodyMaker::new(api, map) };
    let mut drafts = maker.drafts(endpoint, &values);
    for draft in &mut drafts {
        bound.keys.iter().for_each(|(place, value)| draft.pin(place, value.clone()));
    }
    let kind = if is_on_object { kind_on_object(map, endpoint, &bound) } else { OperationKind::Action };
    let by_field = match (kind, subject) {
        (OperationKind::Update, Some(subject)) => updates::drafts(&maker, subject, &drafts[0]),
        _ => action_drafts(&maker, drafts),
    };
    let may_be_global = is_disposable && (is_bulk || safety::may_be_global(endpoint) || bound.subject.is_none());
    proposals(kind, by_field, may_be_global)
}

fn proposals(
    kind: OperationKind,
    by_field: Vec<(String, Vec<RequestDraft<'_>>)>,
    may_be_global: bool,
) -> Result<Vec<ProposedOperation<'_>>, Obstacle> {
    if by_field.is_empty() {
        return Err(Obstacle::Unsafe("each of its fields would move the object, or may do harm"));
    }
    Ok(by_field.into_iter().map(|(field, drafts)| ProposedOperation { kind, field, drafts, may_be_global }).collect())
}

/// Whether a write is about its subject as a whole, like `PUT /notes/{id}` and `POST /note/update`.
pub(crate) fn is_on_object(map: &PathMap<'_>, endpoint: &Endpoint, bound: &Binding<'_>) -> bool {
    bound.subject.is_some_and(|subject| {
        let has_its_topic = [subject.create, subject.address.endpoint]
            .iter()
            .any(|it| map.topic(it).words == map.topic(endpoint).words);
        let says_so = matches!(map.verb(endpoint), Some(PathVerb::Update | PathVerb::Delete));
        subject.address.is_at(&endpoint.path)
            || (has_its_topic && says_so && bound.values.len() <= subject.address.path.len())
    })
}

fn kind_on_object(map: &PathMap<'_>, endpoint: &Endpoint, bound: &Binding<'_>) -> OperationKind {
    let takes_list = endpoint.body.as_ref().is_some_and(|(_, body)| body.kind == "array");
    let has_only_query = endpoint.body.is_none() && inputs(endpoint).len() > bound.keys.len();
    match map.verb(endpoint) {
        _ if bound.keys.iter().any(|(_, value)| value.is_array()) => OperationKind::Action,
        Some(PathVerb::Delete) => OperationKind::Delete,
        _ if has_only_query || (takes_list && !updates::takes_json_patch(endpoint)) => OperationKind::Action,
        _ => OperationKind::Update,
    }
}

/// The object that a request like `POST /likes {"post_id": 1}` is about.
fn subject_in_body<'a>(api: &ApiFile, map: &'a PathMap<'a>, endpoint: &Endpoint) -> Option<&'a PlacedResource<'a>> {
    let is_reference = |RequestInput { field, place }: &RequestInput<'_>| {
        if map.policy.is_disposable() {
            (field.is_required || base::names::is_id(place)) && field.kind != "boolean" && field.kind != "object"
        } else {
            let names_one = field.is_required && field.kind != "array" && !place.contains('.');
            endpoint.method == "POST" && names_one && base::names::is_id(place)
        }
    };
    inputs(endpoint).into_iter().filter(is_reference).find_map(|input| map.referred(api, &input.field.name, None))
}

/// A `PATCH` below an object, as of its settings, gets one operation for each field.
fn action_drafts<'e>(maker: &BodyMaker<'_>, mut drafts: Vec<RequestDraft<'e>>) -> Vec<(String, Vec<RequestDraft<'e>>)> {
    let base = drafts[0].clone();
    let body = base.endpoint.body.as_ref().map(|(_, body)| body).filter(|body| body.kind == "object");
    let mut fields = match body {
        Some(body) => updates::settable_fields(maker, body, ""),
        // On a shared system, `?force=true` or `?all=true` may do anything.
        None if maker.policy.is_disposable() => {
            inputs(base.endpoint).into_iter().map(|input| (input.place, maker.values(input.field))).collect()
        }
        None => Vec::new(),
    };
    fields.retain(|(place, values)| !values.is_empty() && !base.pinned.contains(place));
    let forms = |base: &RequestDraft<'e>, (place, values): &(String, Vec<Value>)| {
        Vec::from_iter(values.iter().map(|value| base.with(place, value.clone())))
    };
    let is_all_optional = base.pinned.is_empty() && body.is_some_and(|it| it.children.iter().all(|it| !it.is_required));
    if base.endpoint.method == "PATCH" && is_all_optional && !fields.is_empty() {
        let empty = RequestDraft { body: Some(json!({})), ..base };
        return fields.iter().take(MAX_ACTION_FIELDS).map(|field| (field.0.clone(), forms(&empty, field))).collect();
    }
    // It may need one particular field, or another value of it.
    drafts.extend(fields.iter().flat_map(|field| forms(&base, field)));
    drafts.truncate(MAX_ACTION_VARIANTS);
    vec![(String::new(), drafts)]
}

/// The updates of a user's own profile, each sent as the user that was made up for the trial.
pub(crate) fn for_profile<'e>(
    api: &ApiFile,
    map: &PathMap<'_>,
    profile: &PlacedResource<'_>,
    endpoint: &'e Endpoint,
) -> Result<Vec<ProposedOperation<'e>>, Obstacle> {
    let maker = BodyMaker { near: Some(&profile.name), ..BodyMaker::new(api, map) };
    let base = RequestDraft { user: profile.placeholder("unique"), ..maker.draft(endpoint, &[], Fullness::Required) };
    proposals(OperationKind::Update, updates::drafts(&maker, profile, &base), true)
}

impl ProposedOperation<'_> {
    /// The operation that sends one of its forms.
    pub fn with_request(
        &self,
        api: &ApiFile,
        map: &PathMap<'_>,
        draft: &RequestDraft<'_>,
        request: RequestTemplate,
    ) -> ApiOperation {
        let is_subject = |near: &&str| self.kind == OperationKind::Create || api.needs_resource(&request, near);
        let last_named = api.needs(&request).pop().map_or("", |it| api.original_name(&it.name));
        let resource = draft.near.as_deref().filter(is_subject).unwrap_or(last_named).to_string();
        let method = draft.endpoint.method.to_lowercase();
        let parts = match self.kind {
            OperationKind::Create => ["create", &resource, "with", &self.field],
            OperationKind::Action => [&method, &resource, &action_name(map, &resource, draft.endpoint), &*self.field],
            OperationKind::Delete => ["delete", &resource, "", ""],
            _ => [&method, &resource, "", &self.field],
        };
        let name = Vec::from_iter(parts.into_iter().filter(|part| !part.is_empty())).join(" ");
        let reads =
            if self.kind == OperationKind::Action { nearby_reads(api, map, &resource, draft) } else { Vec::new() };
        ApiOperation { name, resource, kind: self.kind, request, reads, ..ApiOperation::default() }
    }
}

fn action_name(map: &PathMap<'_>, resource: &str, endpoint: &Endpoint) -> String {
    let path = &endpoint.path;
    let item_path = map.resource(resource).map_or("", |it| it.address.item_path().unwrap_or(&it.address.endpoint.path));
    let rest = Vec::from_iter(shape(path).skip(common_segments(item_path, path)).flat_map(words)).join(" ");
    if ends_in_parameter(path) && is_prefix(item_path, path) { singular(&rest) } else { rest }
}

/// The reads of the action's own path, of its plural, and of the path above it.
fn nearby_reads(api: &ApiFile, map: &PathMap<'_>, resource: &str, draft: &RequestDraft<'_>) -> Vec<RequestTemplate> {
    let path = draft.endpoint.path.trim_end_matches('/');
    let endpoints = [path, &format!("{path}s"), parent(path)].map(|path| map.find("GET", path));
    let maker = BodyMaker::for_draft(api, map, draft);
    let reads = endpoints.into_iter().flatten().flat_map(|read| maker.request(read, &draft.path, None));
    reads.filter(|read| is_further_read(api, resource, read)).collect()
}

fn is_further_read(api: &ApiFile, resource: &str, read: &RequestTemplate) -> bool {
    let is_item = api.resource(resource).and_then(|it| it.read.as_ref()).is_some_and(|item| item.path == read.path);
    read.resource_names().contains(resource) && !is_item
}

/// The other reads of an operation's object, which may show its effect.
pub(crate) fn further_reads(
    api: &ApiFile,
    map: &PathMap<'_>,
    write: &Endpoint,
    operation: &ApiOperation,
) -> Vec<RequestTemplate> {
    // A log has an entry for each request, whatever that has done.
    let is_log = |noun: &str| is_named_like_bookkeeping(noun) || has_word(noun, &["event", "timeline", "feed"]);
    let reads = map.endpoints.iter().filter(|it| it.method == "GET" && map.is_read(it) && !is_log(&map.topic(it).noun));
    let mut reads = Vec::from_iter(reads.filter(|read| map.policy.objection(read).is_none()));
    let common_words =
        |read: &Endpoint| map.topic(read).words.iter().filter(|it| map.topic(write).words.contains(it)).count();
    reads.sort_by_key(|read| std::cmp::Reverse(common_words(read)));
    let maker = BodyMaker { near: Some(&operation.resource), ..BodyMaker::new(api, map) };
    let request = |read: &Endpoint| {
        let bound = bindings::bind(api, map, read);
        let mut draft = maker.draft(read, &bound.all_values(&read.path).ok()?, Fullness::Required);
        bound.keys.into_iter().for_each(|(place, value)| draft.pin(&place, value));
        draft.render(map).ok()
    };
    let is_useful = |read: &RequestTemplate| {
        let has_objects = read.resource_names().into_iter().all(|name| api.needs_resource(&operation.request, name));
        has_objects && is_further_read(api, &operation.resource, read) && !operation.reads.contains(read)
    };
    reads.into_iter().filter_map(request).filter(is_useful).take(MAX_FURTHER_READS).collect()
}

/// For each operation that names two objects of one resource, the same in the other direction.
pub(crate) fn reversed(api: &ApiFile) -> Vec<ApiOperation> {
    let reverse = |operation: ApiOperation| {
        let names = operation.request.resource_names();
        let copy = api.resources.iter().find(|it| it.copy_of.is_some() && names.contains(it.name.as_str()))?;
        let original = copy.copy_of.as_deref()?;
        let swap = |request: &RequestTemplate| request.with_swapped_resources(original, &copy.name);
        Some(ApiOperation {
            name: format!("{} back", operation.name),
            request: swap(&operation.request),
            reads: operation.reads.iter().map(swap).collect(),
            changes: Vec::new(),
            ..operation.clone()
        })
    };
    let is_directed = |it: &ApiOperation| matches!(it.kind, OperationKind::Create | OperationKind::Action);
    api.usable_operations().filter(is_directed).filter_map(reverse).collect()
}

/// The actions after which a dropped one may work: one that it undoes, or that comes before it.
pub(crate) fn preconditions<'a>(api: &'a ApiFile, dropped: &ApiOperation) -> Vec<&'a ApiOperation> {
    let path = dropped.request.bare_path();
    let has_two_objects = api.needs(&dropped.request).iter().any(|resource| resource.copy_of.is_some());
    let closeness = |other: &ApiOperation| {
        let other_path = other.request.bare_path();
        // Like `pay` and `refund`.
        let are_verbs = [dropped, other].iter().all(|it| it.request.method != "DELETE" && it.request.body.is_empty());
        let without_verb =
            |path: &str| Vec::from_iter(words(path).into_iter().filter(|it| PathVerb::from_word(it).is_none()));
        let is_opposite = path.replace("/un", "/") == other_path || without_verb(path) == without_verb(other_path);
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
    let mut body: Value = serde_json::from_str(&update.request.body).ok().filter(Value::is_object)?;
    if field_at(&body, field).is_some() {
        return None;
    }
    set_field(&mut body, field, Some(format!("{{{}.{source}}}", update.resource).into()));
    Some(RequestTemplate { body: body.to_string(), ..update.request.clone() })
}

/// For each optional link of a creation to another resource, a creation with that link.
pub(crate) fn linked_creations<'e>(
    api: &ApiFile,
    map: &PathMap<'_>,
    resource: &str,
    creation: &RequestDraft<'e>,
) -> Vec<ProposedOperation<'e>> {
    let base = RequestDraft { near: Some(resource.into()), ..creation.clone() };
    let maker = BodyMaker { creates: false, ..BodyMaker::for_draft(api, map, &base) };
    let objects = |draft: &RequestDraft<'_>| draft.render(map).map_or(0, |request| api.needs(&request).len());
    let with_link = |RequestInput { place, field }: RequestInput<'_>| {
        let mut draft = base.clone();
        draft.pin(&place, maker.values(field).into_iter().next()?);
        let field = field.name.clone();
        let is_link = objects(&draft) > objects(&base);
        is_link.then(|| ProposedOperation {
            kind: OperationKind::Create,
            field,
            drafts: vec![draft],
            may_be_global: false,
        })
    };
    unsent_inputs(&maker, creation).into_iter().filter_map(with_link).collect()
}

/// The optional fields that could be added to a body.
pub(crate) fn unsent_inputs<'e>(maker: &BodyMaker<'_>, draft: &RequestDraft<'e>) -> Vec<RequestInput<'e>> {
    let mut all = inputs(draft.endpoint);
    all.retain(|RequestInput { place, field }| {
        let has_its_object = place.rsplit_once('.').is_none_or(|(outer, _)| draft.get(outer).is_some());
        !place.starts_with('?') && has_its_object && draft.get(place).is_none() && maker.is_optional_input(field)
    });
    all
}
