//! Proposes the writes that may create an object, and their requests.

use std::collections::BTreeSet;

use import::openapi::paths::{ends_in_parameter, is_prefix, parameters, parent, shape};
use import::openapi::{Endpoint, has_word};
use serde_json::Value;

use super::bindings::{self, ANY_WORD, Binding, collection_path, path_field};
use super::bodies::{self, BodyMaker, Fullness};
use super::drafts::{RequestDraft, inputs};
use super::lookups::{self, Kinship};
use super::obstacles::Obstacle;
use super::paths::{self, PathMap};
use super::topics::PathVerb;
use crate::engine::file::template::{RequestTemplate, field_at};
use crate::engine::file::{ApiFile, ApiResource};
use crate::engine::judging::lists::{entries, is_list_envelope};

const OF_OWN_USER: [&str; 7] = ["me", "my", "self", "user", "profile", "account", "current"];
/// The supply of a second object. Beside an object with one unit, both an overdraft and a lost update can show.
const LARGE_SUPPLY: u64 = 100;

/// A write that may create an object.
#[derive(Clone, Copy)]
pub(crate) struct Creation<'a> {
    pub endpoint: &'a Endpoint,
    /// Whether the file has a request for one such object, by its path, a link or a name.
    pub has_item: bool,
    pub says_it_creates: bool,
    /// The path that such an object has if nothing reads it there.
    pub unread_item: Option<&'a Endpoint>,
}

/// Those that the policy allows: the likely ones first, and of those the ones without parents.
pub(crate) fn all<'a>(map: &PathMap<'a>) -> Vec<Creation<'a>> {
    let allowed = map.endpoints.iter().filter(|it| it.method != "GET" && map.policy.objection(it).is_none());
    let mut creations = Vec::from_iter(allowed.filter_map(|endpoint| creation(map, endpoint)));
    let api = ApiFile::default();
    let maker = BodyMaker { creates: true, ..BodyMaker::new(&api, map) };
    creations.sort_by_cached_key(|Creation { endpoint, has_item, .. }| {
        // What it may refer to should be known by then.
        let may_refer = inputs(endpoint).iter().any(|it| it.field.is_required && maker.may_refer_to_anything(it.field));
        let path = &endpoint.path;
        (
            may_refer && map.policy.is_disposable(),
            !has_item,
            parameters(path).len(),
            has_word(path, &["admin"]),
            path.len(),
        )
    });
    creations
}

fn creation<'a>(map: &PathMap<'a>, endpoint: &'a Endpoint) -> Option<Creation<'a>> {
    let path = endpoint.path.as_str();
    let has_other_verb = matches!(map.topic(endpoint).verb, Some(PathVerb::Update | PathVerb::Delete));
    let takes_list = endpoint.body.as_ref().is_some_and(|(_, body)| body.kind == "array");
    if !["POST", "PUT"].contains(&endpoint.method) || has_other_verb || takes_list || map.is_read(endpoint) {
        return None;
    }
    let proposed =
        map.routes.propose_creation((endpoint.method, path), &endpoint.summary, endpoint.answers_created).ok();
    let says_it_creates =
        proposed.as_ref().is_some_and(|it| it.says_it_creates) || map.verb(endpoint) == Some(PathVerb::Create);
    if ends_in_parameter(path) {
        let has_other_way = ["POST", "PUT"].iter().any(|method| map.find(method, collection_path(path)).is_some());
        let is_removable = map.find("DELETE", path).is_some() || map.policy.is_disposable();
        let has_content = endpoint.body.is_some() || endpoint.method == "POST" || parameters(path).len() == 1;
        let creates = says_it_creates || (has_content && (is_removable || endpoint.method == "PUT"));
        let creation = Creation { endpoint, has_item: true, says_it_creates, unread_item: None };
        return (creates && map.find("GET", path).is_some() && !has_other_way).then_some(creation);
    }
    let has_post = endpoint.method == "PUT" && map.find("POST", path).is_some();
    if has_post || (parameters(path).is_empty() && map.policy.may_overwrite(endpoint)) {
        return None;
    }
    let unread = proposed?.items.into_iter().find(|item| !item.is_readable);
    let unread_item = unread.and_then(|item| map.endpoints.iter().find(|it| it.path == item.path));
    let has_read = lookups::reads(map, endpoint).iter().any(|(kinship, _)| *kinship <= Kinship::SameNoun);
    let has_item = has_read || unread_item.is_some();
    let has_list = map.endpoints.iter().any(|it| lookups::is_list_of(map, endpoint, it));
    let has_deletion = || {
        let words = &map.topic(endpoint).words;
        map.endpoints.iter().any(|it| map.verb(it) == Some(PathVerb::Delete) && map.topic(it).words.starts_with(words))
    };
    let is_worth_a_try = if map.policy.is_disposable() {
        has_item || says_it_creates || (endpoint.body.is_some() && !is_server_command(endpoint))
    } else {
        // `POST /leases/revoke` creates nothing, although `POST /leases/revoke/{id}` stands beside it.
        has_read || (has_list && (says_it_creates || (has_item && has_deletion())))
    };
    is_worth_a_try.then_some(Creation { endpoint, has_item, says_it_creates, unread_item })
}

/// Like `POST /database {"operation": "reset"}`, after which nothing else may work.
fn is_server_command(endpoint: &Endpoint) -> bool {
    let mut required = inputs(endpoint);
    required.retain(|input| input.field.is_required);
    let [only] = &required[..] else { return false };
    parameters(&endpoint.path).is_empty() && has_word(&only.field.name, &["operation", "action", "command"])
}

/// Whether a write may create an object that is not below its path.
pub(crate) fn creates_elsewhere(map: &PathMap<'_>, endpoint: &Endpoint) -> bool {
    let has_name = inputs(endpoint).iter().any(|it| has_word(&it.field.name, &["name", "title"]));
    let is_elsewhere = |it: Creation<'_>| it.has_item && it.unread_item.is_none() && !has_item_below(map, endpoint);
    has_name && creation(map, endpoint).is_some_and(is_elsewhere)
}

fn has_item_below(map: &PathMap<'_>, endpoint: &Endpoint) -> bool {
    map.endpoints.iter().any(|it| ends_in_parameter(&it.path) && is_prefix(&endpoint.path, &it.path))
}

/// The requests to try in turn. There are none if the write is about a known object.
pub(crate) fn drafts<'a>(api: &ApiFile, map: &PathMap<'_>, creation: &Creation<'a>) -> Vec<RequestDraft<'a>> {
    let endpoint = creation.endpoint;
    let all = bindings::alternatives(api, map, endpoint);
    let is_action = !all[0].keys.is_empty() && !creation.has_item;
    if is_action || map.resources.iter().any(|known| known.address.is_at(&endpoint.path)) {
        return Vec::new();
    }
    let mut drafts =
        Vec::from_iter(all.into_iter().flat_map(|bound| bound_drafts(api, map, endpoint, bound)).flatten());
    if !creation.has_item && !creation.says_it_creates {
        // Only a fresh text could show its object. Below the own user, it may close the account.
        let has_text =
            |it: &RequestDraft<'_>| it.body.as_ref().is_some_and(|body| body.to_string().contains("{unique}"));
        drafts.retain(|it| has_text(it) && !it.path.iter().any(|value| value.starts_with("{login")));
    }
    drafts
}

fn bound_drafts<'a>(
    api: &ApiFile,
    map: &PathMap<'_>,
    endpoint: &'a Endpoint,
    mut bound: Binding<'_>,
) -> Result<Vec<RequestDraft<'a>>, Obstacle> {
    let is_named_in_path = ends_in_parameter(&endpoint.path);
    if is_named_in_path && let Some((own, name)) = bound.values.last_mut().zip(parameters(&endpoint.path).pop()) {
        let is_free = own.as_deref().is_none_or(|value| value == ANY_WORD) || bound.subject.is_none();
        let field = path_field(endpoint, name);
        let has_choices = field.is_some_and(|field| !field.choices.is_empty());
        let fresh = field.map_or(Some("{unique}".into()), |field| field.unique_text.clone());
        *own = if is_free && !has_choices && endpoint.path.starts_with('/') { fresh } else { None };
    }
    let values = bound.all_values(&endpoint.path)?;
    let maker = BodyMaker { near: bound.subject.map(|it| it.name.as_str()), creates: true, ..BodyMaker::new(api, map) };
    let mut drafts = maker.drafts(endpoint, &values);
    // Elsewhere, only a fresh text proves that an object is the run's own.
    if map.policy.is_disposable() && !is_named_in_path && has_item_below(map, endpoint) {
        drafts.push(maker.draft(endpoint, &values, Fullness::Links));
    }
    // A store of documents often declares no body.
    if endpoint.body.is_none() && (is_named_in_path || map.policy.is_disposable()) {
        drafts.push(RequestDraft { body: Some(bodies::free_form()), ..drafts[0].clone() });
    }
    Ok(drafts)
}

/// Whether what is read at the path of a write is one object with its fields, such as the server's settings.
pub(crate) fn would_overwrite(endpoint: &Endpoint, found: &Value) -> bool {
    let mut objects = vec![found];
    if !is_list_envelope(found) {
        objects.extend(found.as_object().into_iter().flat_map(|it| it.values()));
    }
    let all = inputs(endpoint);
    let present = all.iter().filter(|input| objects.iter().any(|object| field_at(object, &input.place).is_some()));
    let is_list = entries(found).is_some();
    present.count() > if is_list { all.len().div_ceil(2) } else { 0 }
}

/// Its reads are a guess, for a person to correct.
pub(crate) fn untried_resource(
    api: &ApiFile,
    map: &PathMap<'_>,
    endpoint: &Endpoint,
    create: &RequestTemplate,
) -> ApiResource {
    let topic = map.topic(endpoint);
    // It becomes a placeholder.
    let is_usable = topic.noun.is_ascii() && topic.noun.starts_with(char::is_alphabetic) && topic.noun != "login";
    let noun = if is_usable { topic.noun.as_str() } else { "object" };
    let with_parent = bindings::bind_subject(map, endpoint).subject.map(|parent| format!("{}_{noun}", parent.name));
    let mut names = [noun.to_string()].into_iter().chain(with_parent);
    let name = names.find(|name| api.is_free_name(name)).unwrap_or_else(|| api.unused_name(noun));
    let mut resource = ApiResource { name, create: create.clone(), ..ApiResource::default() };
    if parameters(&endpoint.path).is_empty() {
        let ids = [format!("{{{}.id}}", resource.name)];
        let item_path = format!("{}/{{}}", Vec::from_iter(shape(&endpoint.path)).join("/"));
        let on_item =
            |method| Some(RequestTemplate::new(method, &paths::filled(&map.find(method, &item_path)?.path, &ids)));
        resource.read = on_item("GET");
        resource.delete = on_item("DELETE");
    }
    resource.list = resource.read.is_none().then(|| RequestTemplate::new("GET", create.bare_path()));
    resource
}

/// The lists of the objects that were there before the run.
pub(crate) fn existing_lists(map: &PathMap<'_>) -> Vec<RequestTemplate> {
    let items =
        BTreeSet::from_iter(map.endpoints.iter().filter(|it| ends_in_parameter(&it.path)).map(|it| parent(&it.path)));
    let is_list = |it: &&Endpoint| {
        let is_collection = items.contains(it.path.trim_end_matches('/'))
            || map.find("POST", &it.path).is_some()
            || map.topic(it).verb == Some(PathVerb::Read);
        it.method == "GET" && parameters(&it.path).is_empty() && is_collection
    };
    let api = ApiFile::default();
    map.endpoints.iter().filter(is_list).flat_map(|list| BodyMaker::new(&api, map).request(list, &[], None)).collect()
}

/// The creation of a second object that has much of each supply; `None` if it has no supply.
pub(crate) fn with_large_supply(endpoint: &Endpoint, create: &RequestTemplate) -> Option<RequestTemplate> {
    let mut body: Value = serde_json::from_str(&create.body).ok()?;
    let before = body.clone();
    for field in endpoint.body.iter().flat_map(|(_, body)| &body.children).filter(|field| bodies::is_supply(field)) {
        body.get_mut(&field.name).into_iter().for_each(|value| *value = LARGE_SUPPLY.into());
    }
    (body != before).then(|| RequestTemplate { body: body.to_string(), ..create.clone() })
}

/// The reads like `GET /me`, each with the writes on its path.
pub(crate) fn profiles<'a>(map: &PathMap<'a>) -> Vec<(&'a Endpoint, Vec<&'a Endpoint>)> {
    let is_of_own_user = |it: &&Endpoint| {
        let has_items = map.endpoints.iter().any(|item| ends_in_parameter(&item.path) && parent(&item.path) == it.path);
        it.method == "GET" && parameters(&it.path).is_empty() && has_word(&it.path, &OF_OWN_USER) && !has_items
    };
    let with_writes = |read: &'a Endpoint| {
        let writes = ["PATCH", "PUT"].into_iter().filter_map(|method| map.find(method, &read.path));
        (read, Vec::from_iter(writes.filter(|write| write.body.is_some())))
    };
    let reads = map.endpoints.iter().filter(|_| map.policy.is_disposable()).filter(is_of_own_user);
    reads.map(with_writes).filter(|(_, writes)| !writes.is_empty()).collect()
}

/// The lists of the objects that writes name, and that the run may take as parents.
///
/// On a shared system these are only the ones that nobody can write, like `/servers/localhost`.
pub(crate) fn parent_lists<'a>(map: &PathMap<'a>) -> Vec<&'a Endpoint> {
    let writes = Vec::from_iter(map.endpoints.iter().filter(|it| it.method != "GET"));
    let names = BTreeSet::from_iter(writes.iter().flat_map(|write| inputs(write)).map(|input| &input.field.name));
    let referred = BTreeSet::from_iter(names.into_iter().map(|name| map.vocabulary.referred_noun(name)));
    let is_parent = |list: &&Endpoint| {
        let depth = shape(&list.path).count();
        let is_below_item =
            |it: &&Endpoint| shape(&it.path).nth(depth) == Some("{}") && shape(&it.path).count() > depth + 1;
        let below = Vec::from_iter(writes.iter().copied().filter(|it| is_prefix(&list.path, &it.path)));
        if map.policy.is_disposable() {
            below.iter().any(is_below_item) || referred.contains(&map.topic(list).noun)
        } else {
            !below.is_empty() && below.iter().all(is_below_item)
        }
    };
    let lists = map.endpoints.iter().filter(|it| it.method == "GET" && parameters(&it.path).is_empty());
    lists.filter(is_parent).collect()
}
