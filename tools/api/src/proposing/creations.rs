//! Proposes the writes that create an object, their requests, and the fields that may be its key.

use std::collections::BTreeSet;

use openapi::paths::{ends_in_parameter, is_prefix, noun, parameters, parent, shape};
use openapi::{Endpoint, has_word, words};
use serde_json::Value;

use super::bodies::{self, BodyMaker};
use super::paths::{self, PathMap};
use crate::file::template::{RequestTemplate, field_at, scalar_fields};
use crate::file::{ApiFile, ApiResource};

const KEY_NAMES: [&str; 12] =
    ["id", "uuid", "uid", "pk", "number", "index", "slug", "key", "login", "username", "name", "location"];
const OF_OWN_USER: [&str; 7] = ["me", "my", "self", "user", "profile", "account", "current"];
const MAX_KEYS_PER_PARAMETER: usize = 5;
const MAX_GUESSED_PARAMETERS: usize = 2;
/// The supply of a second object. Beside an object with one unit, both an overdraft and a lost update can show.
const LARGE_SUPPLY: u64 = 100;

/// A write that may create an object, and the path at which that would then be.
#[derive(Clone, Copy)]
pub(crate) struct Creation<'a> {
    pub endpoint: &'a Endpoint,
    /// Empty if the object is only in a list.
    pub item_path: &'a str,
}

/// Those that the policy allows, the ones without parents first.
pub(crate) fn all<'a>(map: &PathMap<'a>) -> Vec<Creation<'a>> {
    let allowed = map.endpoints.iter().filter(|endpoint| map.policy.objection(endpoint).is_none());
    let mut creations = Vec::from_iter(allowed.filter_map(|endpoint| creation(map, endpoint)));
    creations.sort_by_key(|it| {
        (parameters(&it.endpoint.path).len(), has_word(&it.endpoint.path, &["admin"]), it.endpoint.path.len())
    });
    creations
}

fn creation<'a>(map: &PathMap<'a>, endpoint: &'a Endpoint) -> Option<Creation<'a>> {
    let path = endpoint.path.as_str();
    if endpoint.body.as_ref().is_some_and(|(_, body)| body.kind == "array") {
        return None;
    }
    let proposed = map.routes.propose_creation((endpoint.method, path), &endpoint.summary, endpoint.answers_created);
    let proposed = proposed.ok()?;
    if ends_in_parameter(path) {
        let has_other_way = ["POST", "PUT"].iter().any(|method| map.find(method, parent(path)).is_some());
        let creates = proposed.says_it_creates || endpoint.body.is_some() || endpoint.method == "POST";
        let is_readable = map.find("GET", path).is_some();
        return (creates && is_readable && !has_other_way).then_some(Creation { endpoint, item_path: path });
    }
    let is_top_level = parameters(path).is_empty();
    let has_post = endpoint.method == "PUT" && map.find("POST", path).is_some();
    if has_post || (is_top_level && map.policy.may_overwrite(endpoint)) {
        return None;
    }
    let has_only_list =
        endpoint.method == "POST" && proposed.says_it_creates && is_top_level && map.find("GET", path).is_some();
    let item_path = proposed.items.first().map(|item| item.path).or(has_only_list.then_some(""))?;
    Some(Creation { endpoint, item_path })
}

/// Whether a write creates objects of a known resource, by another way than the known one.
pub(crate) fn is_other_creation(map: &PathMap<'_>, endpoint: &Endpoint) -> bool {
    let has_name =
        endpoint.body.iter().flat_map(|(_, body)| &body.children).any(|it| has_word(&it.name, &["name", "title"]));
    has_name && creation(map, endpoint).is_some_and(|it| !is_prefix(&endpoint.path, it.item_path))
}

/// The requests to try in turn, or why there is none yet.
pub(crate) fn requests(
    api: &ApiFile,
    map: &PathMap<'_>,
    creation: &Creation<'_>,
) -> Result<Vec<RequestTemplate>, String> {
    let Creation { endpoint, item_path } = creation;
    if map.resources.iter().any(|known| shape(known.item_path).eq(shape(item_path))) {
        return Err("its resource is known".into());
    }
    let mut bound = map.bind(api, endpoint);
    if ends_in_parameter(&endpoint.path)
        && let Some(own) = bound.values.last_mut()
    {
        let name = parameters(&endpoint.path).pop();
        let field = endpoint.parameters.iter().find(|(_, field)| Some(field.name.as_str()) == name);
        let is_free = own.as_deref().is_none_or(|value| value == "{word}");
        *own = if is_free { field.and_then(|(_, field)| field.unique_text.clone()) } else { None };
    }
    let values = bound.all_values(&endpoint.path)?;
    let maker = BodyMaker { near: bound.subject.map(|it| it.name.as_str()), creates: true, ..BodyMaker::new(api, map) };
    let by_names = maker.requests(endpoint, &values);
    let mut requests = by_names.clone().unwrap_or_default();
    let mut fields = endpoint.body.iter().flat_map(|(_, body)| &body.children);
    if fields.any(|field| field.is_required && maker.may_refer_to_anything(field)) {
        let guessing = map.guessed_targets().map(|target| BodyMaker { guessed_target: Some(target), ..maker });
        requests.extend(
            guessing.flat_map(|maker| maker.requests(endpoint, &values)).filter_map(|it| it.into_iter().next()),
        );
    }
    // Without a fresh name or a parent of the run, it may be a switch of the whole server.
    if !map.policy.is_disposable() {
        requests.retain(|request| request.has_unique_value() || !request.resource_names().is_empty());
    }
    match by_names {
        _ if !requests.is_empty() => Ok(requests),
        Ok(_) => Err("it carries no fresh name".into()),
        Err(why) => Err(why),
    }
}

/// Its reads are a guess, for a person to correct.
pub(crate) fn untried_resource(
    api: &ApiFile,
    map: &PathMap<'_>,
    creation: &Creation<'_>,
    create: &RequestTemplate,
) -> ApiResource {
    let noun = noun(&creation.endpoint.path);
    let with_parent = map.bind_subject(&creation.endpoint.path).subject.map(|parent| format!("{}_{noun}", parent.name));
    let mut names = [noun.clone()].into_iter().chain(with_parent);
    let name = names.find(|name| api.is_free_name(name)).unwrap_or_else(|| api.unused_name(&noun));
    let mut resource = ApiResource { name, create: create.clone(), ..ApiResource::default() };
    let ids = vec![format!("{{{}.id}}", resource.name); parameters(creation.item_path).len()];
    let on_item =
        |method| Some(RequestTemplate::new(method, &paths::filled(&map.find(method, creation.item_path)?.path, &ids)));
    if ids.len() == 1 {
        resource.read = on_item("GET");
        resource.delete = on_item("DELETE");
    }
    resource.list = resource.read.is_none().then(|| RequestTemplate::new("GET", create.bare_path()));
    resource
}

/// The requests that may list the objects, the one with the largest pages first.
pub(crate) fn lists(api: &ApiFile, map: &PathMap<'_>, creation: &Creation<'_>) -> Vec<RequestTemplate> {
    let own_path = &creation.endpoint.path;
    let path = if ends_in_parameter(own_path) { parent(own_path) } else { own_path };
    let Some(endpoint) = map.find("GET", path).or_else(|| map.find("GET", parent(creation.item_path))) else {
        return Vec::new();
    };
    let values = map.bind(api, endpoint).all_values(&endpoint.path);
    let Ok(list) = values.and_then(|values| BodyMaker::new(api, map).request(endpoint, &values, None)) else {
        return Vec::new();
    };
    let larger = if list.resource_names().is_empty() { bodies::with_large_pages(endpoint, &list) } else { None };
    larger.into_iter().chain([list]).collect()
}

/// The lists of the objects that were there before the run.
pub(crate) fn existing_lists(map: &PathMap<'_>) -> Vec<RequestTemplate> {
    let items =
        BTreeSet::from_iter(map.endpoints.iter().filter(|it| ends_in_parameter(&it.path)).map(|it| parent(&it.path)));
    let is_list = |it: &&Endpoint| {
        let is_collection = items.contains(it.path.trim_end_matches('/')) || map.find("POST", &it.path).is_some();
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

/// The lists that have writes below their objects, but none on themselves or on the objects.
pub(crate) fn read_only_lists(endpoints: &[Endpoint]) -> BTreeSet<String> {
    let is_parent = |list: &&Endpoint| {
        let item = format!("{}/{{}}", list.path);
        let below = Vec::from_iter(endpoints.iter().filter(|it| it.method != "GET" && is_prefix(&list.path, &it.path)));
        !below.is_empty()
            && below.iter().all(|it| is_prefix(&item, &it.path) && shape(&it.path).count() > shape(&item).count())
    };
    let lists = endpoints.iter().filter(|it| it.method == "GET" && !it.path.contains(['{', ' ', '\r', '\n']));
    lists.filter(is_parent).map(|list| list.path.clone()).collect()
}

/// The combinations to try, the likeliest first. Each gives the two objects different paths.
pub(crate) fn keys(map: &PathMap<'_>, item_path: &str, resource: &str, samples: [&Value; 2]) -> Vec<Vec<String>> {
    let known = map.bind_subject(item_path).values;
    if known.iter().filter(|value| value.is_none()).count() > MAX_GUESSED_PARAMETERS {
        return Vec::new();
    }
    let has_parent = known.iter().any(Option::is_some);
    let fields = scalar_fields(samples[0]);
    let mut combinations = vec![Vec::new()];
    for (index, (parameter, known)) in parameters(item_path).into_iter().zip(&known).enumerate() {
        let must_differ = !has_parent && index + 1 == parameters(item_path).len();
        let usable = fields.iter().filter(|(field, value)| !must_differ || field_at(samples[1], field) != Some(value));
        let mut ranked =
            Vec::from_iter(usable.filter_map(|(field, _)| Some((key_rank(field, parameter, resource)?, field))));
        ranked.sort();
        let guesses = ranked.iter().take(MAX_KEYS_PER_PARAMETER).map(|(_, field)| format!("{{{resource}.{field}}}"));
        let may_be_own_name = has_word(parameter, &paths::USER_WORDS) && !must_differ;
        let own_name = may_be_own_name.then(|| "{login}".to_string());
        let choices = known.clone().map_or_else(|| Vec::from_iter(guesses.chain(own_name)), |value| vec![value]);
        combinations = combinations
            .iter()
            .flat_map(|start| choices.iter().map(|key| [&start[..], std::slice::from_ref(key)].concat()))
            .collect();
    }
    combinations
}

/// How likely a field is the value of a parameter. The lowest is best.
fn key_rank(field: &str, parameter: &str, resource: &str) -> Option<usize> {
    const ENVELOPES: [&str; 9] = ["", "data", "payload", "response", "object", "value", "result", "item", "sent"];
    let (outer, name) = field.rsplit_once('.').unwrap_or(("", field));
    let joined = |text: &str| words(text).concat();
    let usual = KEY_NAMES.iter().position(|key| [key.to_string(), joined(resource) + key].contains(&joined(name)));
    let is_in_envelope = ENVELOPES.contains(&outer) || joined(outer) == joined(resource);
    match field {
        "unique" | "uuid" | "body" => Some(if parameter == field { 1 } else { 40 }),
        _ if is_in_envelope && joined(name) == joined(parameter) => Some(usize::from(outer == "sent")),
        _ if joined(outer) == joined(parameter) => Some(2 + usual?),
        _ if is_in_envelope => Some(20 + usual? + if outer == "sent" { 30 } else { 0 }),
        _ => None,
    }
}
