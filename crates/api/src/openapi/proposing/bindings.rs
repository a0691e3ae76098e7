//! Finds the object that an endpoint is about, and the values for the parameters of its path.

use base::names::is_id;
use import::openapi::paths::{is_prefix, parameters, parent, shape};
use import::openapi::{Endpoint, InputField, has_word};
use serde_json::{Value, json};

use super::bodies::is_own_id;
use super::drafts::{RequestInput, element, inputs, shaped_like};
use super::obstacles::Obstacle;
use super::paths::{FixedParent, GENERIC_NAMES, PathMap, PlacedResource, USER_WORDS, linked_field};
use super::topics::PathVerb;
use crate::engine::file::ApiFile;
use crate::engine::file::template::{LOGIN_ID, plain_text, url_escaped};

/// For a parameter that takes any text.
pub(super) const ANY_WORD: &str = "{word}";
const MAX_GUESSED_SUBJECTS: usize = 4;

#[derive(Clone)]
pub(crate) struct Binding<'m> {
    /// The value of each parameter of the path, as far as it is known.
    pub values: Vec<Option<String>>,
    /// The resource that the request is about.
    pub subject: Option<&'m PlacedResource<'m>>,
    /// The inputs that name the subject, if the path does not.
    pub keys: Vec<(String, Value)>,
}

impl Binding<'_> {
    pub fn all_values(&self, path: &str) -> Result<Vec<String>, Obstacle> {
        let named = parameters(path).into_iter().zip(&self.values);
        named.map(|(name, value)| value.clone().ok_or_else(|| Obstacle::MissingId(id_name(path, name)))).collect()
    }
}

/// `dag_id` for the parameter of `/dags/{id}`.
pub(crate) fn id_name(path: &str, parameter: &str) -> String {
    if GENERIC_NAMES.contains(&parameter) {
        format!("{}_id", import::openapi::paths::noun(collection_path(up_to(path, parameter))))
    } else {
        parameter.into()
    }
}

/// `/notes` for `/notes/{id}` and `/notes/id/{id}`.
pub(super) fn collection_path(item_path: &str) -> &str {
    let above = parent(item_path);
    let repeats_parameter = shape(above).last().is_some_and(|it| ["id", "name"].contains(&it));
    if repeats_parameter { parent(above) } else { above }
}

/// Whether something is stored at this path, so that its key is no reference to another collection.
fn has_own_objects(map: &PathMap<'_>, path: &str) -> bool {
    let stores = ["POST", "PUT"].iter().any(|method| map.find(method, path).is_some_and(|it| it.body.is_some()));
    stores && map.find("GET", path).is_some()
}

/// The start of a path, with one of its parameters at the end.
pub(crate) fn up_to<'p>(path: &'p str, parameter: &str) -> &'p str {
    let written = format!("{{{parameter}}}");
    path.find(&written).map_or(path, |start| &path[..start + written.len()])
}

pub(super) fn path_field<'e>(endpoint: &'e Endpoint, name: &str) -> Option<&'e InputField> {
    endpoint.parameters.iter().find(|(place, field)| *place == "path" && field.name == name).map(|(_, field)| field)
}

/// Binds only the parameters that name the subject: those of a prefix, or those with its names.
pub(crate) fn bind_subject<'m>(map: &'m PathMap<'_>, endpoint: &Endpoint) -> Binding<'m> {
    let names = parameters(&endpoint.path);
    let mut bound = Binding { values: vec![None; names.len()], subject: None, keys: Vec::new() };
    let with_paths = || map.resources.iter().filter_map(|it| Some((it, it.address.item_path()?)));
    let is_above = |(it, item_path): &(&PlacedResource<'_>, &str)| {
        let topic = map.topic(endpoint);
        // Like `/notes/update/{id}` beside `/notes/get/{id}`.
        let is_beside = topic.verb.is_some() && topic.words == map.topic(it.address.endpoint).words;
        is_prefix(item_path, &endpoint.path) || (is_beside && parameters(item_path) == names)
    };
    if let Some((subject, _)) = with_paths().filter(is_above).max_by_key(|(_, path)| shape(path).count()) {
        bound.values.iter_mut().zip(&subject.address.path).for_each(|(value, key)| *value = Some(key.clone()));
        return Binding { subject: Some(subject), ..bound };
    }
    let shares_names = |(resource, item_path): &(&PlacedResource<'_>, &str)| {
        let own = parameters(item_path);
        resource.has_unique_key()
            && own.last().is_some_and(|last| !GENERIC_NAMES.contains(last))
            && own.iter().all(|name| names.contains(name))
            && own.last().is_some_and(|last| !has_own_objects(map, up_to(&endpoint.path, last)))
    };
    if let Some((subject, item_path)) = with_paths().filter(shares_names).max_by_key(|(it, _)| it.address.path.len()) {
        let own = parameters(item_path);
        let key = |name: &&str| Some(subject.address.path[own.iter().position(|it| it == name)?].clone());
        return Binding { values: names.iter().map(key).collect(), subject: Some(subject), ..bound };
    }
    bound
}

/// Binds all parameters that it can.
pub(crate) fn bind<'m>(api: &ApiFile, map: &'m PathMap<'_>, endpoint: &Endpoint) -> Binding<'m> {
    let mut bound = bind_subject(map, endpoint);
    if !endpoint.path.starts_with('/') {
        return Binding { values: vec![None; bound.values.len()], subject: None, ..bound };
    }
    for (index, name) in parameters(&endpoint.path).into_iter().enumerate() {
        if bound.values[index].is_some() {
            continue;
        }
        let near = bound.subject.map(|subject| subject.name.as_str());
        bound.values[index] = match named_resource(api, map, endpoint, name, near) {
            Some(resource) => {
                bound.subject.get_or_insert(resource);
                Some(resource.key())
            }
            None => fixed_id(map, endpoint, name).or_else(|| plain_value(endpoint, name, near)),
        };
    }
    if let Some((subject, keys)) = subject_in_inputs(api, map, endpoint, bound.subject) {
        return Binding { subject: Some(subject), keys, ..bound };
    }
    bound
}

/// That binding, and then those with another object in the first parameter.
pub(crate) fn alternatives<'m>(api: &ApiFile, map: &'m PathMap<'_>, endpoint: &Endpoint) -> Vec<Binding<'m>> {
    let bound = bind(api, map, endpoint);
    let mut all = vec![bound.clone()];
    let Some(&name) = parameters(&endpoint.path).first() else { return all };
    let with_first = |value: String, subject| {
        let mut other = Binding { subject, ..bound.clone() };
        other.values[0] = Some(value);
        other
    };
    // An application may let a user write only below their own name.
    if bound.subject.is_some_and(|subject| Some(subject.key()) == bound.values[0]) {
        all.extend(fixed_id(map, endpoint, name).map(|id| with_first(id, None)));
    }
    let item_path = up_to(&endpoint.path, name);
    if bound.values[0].is_none() && item_path.starts_with('/') && map.find("GET", item_path).is_none() {
        let targets = map.guessed_targets(api, endpoint, None).into_iter().take(MAX_GUESSED_SUBJECTS);
        all.extend(targets.map(|target| with_first(target.key(), Some(target))));
    }
    all
}

fn named_resource<'m>(
    api: &ApiFile,
    map: &'m PathMap<'_>,
    endpoint: &Endpoint,
    name: &str,
    near: Option<&str>,
) -> Option<&'m PlacedResource<'m>> {
    let before = up_to(&endpoint.path, name).rsplit('/').nth(1).unwrap_or_default();
    // `/shop/tags/{tag_id}` has other tags than `/blog/tags/{tag_id}`, but `/favorites/{tag_id}` has none.
    let is_ours = |it: &&PlacedResource<'_>| {
        let is_namesake = map.vocabulary.referred_noun(before).ends_with(&it.nouns[0]);
        let is_reference = it.has_unique_key() && !has_own_objects(map, up_to(&endpoint.path, name));
        near.is_some() || is_reference || !is_namesake
    };
    // Without a subject, `/other/labels/{id}` need not be about our kind of label.
    let by_segment = || map.referred(api, before, Some(near?));
    let linked = map.resources.iter().find(|it| is_linked(it, endpoint, name));
    linked.or_else(|| map.referred(api, name, near).filter(is_ours)).or_else(by_segment)
}

fn is_linked(resource: &PlacedResource<'_>, endpoint: &Endpoint, parameter: &str) -> bool {
    linked_field(resource.create, endpoint, parameter) == Some(&resource.address.key)
}

fn fixed_id(map: &PathMap<'_>, endpoint: &Endpoint, name: &str) -> Option<String> {
    let at_path = map.fixed_parents.iter().find(|it| shape(&it.item_path).eq(shape(up_to(&endpoint.path, name))));
    // `{owner}` takes a user's name, and `{owner_id}` their id.
    let fits = |it: &&FixedParent| it.item_path.is_empty() && (is_id(name) || !it.id.contains(LOGIN_ID));
    let by_name = || map.referred_parent(&id_name(&endpoint.path, name)).filter(fits);
    at_path.or_else(by_name).map(|parent| parent.id.clone())
}

fn plain_value(endpoint: &Endpoint, name: &str, near: Option<&str>) -> Option<String> {
    let field = path_field(endpoint, name);
    if let Some(choice) = field.and_then(|field| field.choices.first()) {
        Some(url_escaped(&plain_text(choice)))
    } else if is_id(name) || field.is_some_and(|field| field.kind != "string") {
        None
    } else if has_word(name, &USER_WORDS) {
        Some("{login}".into())
    } else {
        near.map(|_| ANY_WORD.into())
    }
}

/// The object that `PUT /notes {"id": 1}` or `POST /note/delete?id=1` is about, with those inputs.
fn subject_in_inputs<'m>(
    api: &ApiFile,
    map: &'m PathMap<'_>,
    endpoint: &Endpoint,
    in_path: Option<&PlacedResource<'_>>,
) -> Option<(&'m PlacedResource<'m>, Vec<(String, Value)>)> {
    let is_below_path = |resource: &PlacedResource<'_>| {
        let create = api.resource(&resource.name).map(|it| &it.create);
        in_path.is_none_or(|parent| create.is_some_and(|create| api.needs_resource(create, &parent.name)))
    };
    let all = inputs(endpoint);
    let with_keys = |resource: &'m PlacedResource<'m>| {
        let linked = all.iter().find(|input| is_linked(resource, endpoint, &input.field.name));
        let key = linked.or_else(|| key_input(map, endpoint, resource, &all))?;
        let value = key_value(map, resource, key.field)?;
        let further = |(name, value): &(String, String)| {
            let input = all.iter().find(|input| input.field.name == *name && input.place != key.place)?;
            Some((input.place.clone(), Value::from(value.as_str())))
        };
        let keys = resource.address.inputs.iter().filter_map(further).chain([(key.place.clone(), value)]);
        is_below_path(resource).then(|| (resource, keys.collect()))
    };
    map.resources.iter().rev().filter_map(with_keys).max_by_key(|(it, _)| map.topic(it.create).words.len())
}

fn key_input<'i, 'e>(
    map: &PathMap<'_>,
    endpoint: &Endpoint,
    resource: &PlacedResource<'_>,
    all: &'i [RequestInput<'e>],
) -> Option<&'i RequestInput<'e>> {
    let topic = map.topic(endpoint);
    let further_words = topic.words.strip_prefix(&map.topic(resource.create).words[..])?;
    // The `id` of `/note/comment/delete` is not that of a note, but that of `/note/archive` is.
    let is_own_topic = further_words.is_empty()
        || (topic.verb.is_none() && map.endpoints.iter().filter(|it| map.topic(it).words == topic.words).count() == 1);
    let may_take_any_id = is_own_topic && (further_words.len() <= 1 || map.policy.is_disposable());
    let key_name = resource.address.key.rsplit('.').next();
    let is_key = |input: &&RequestInput<'_>| {
        let name = input.field.name.as_str();
        let is_as_in_read =
            resource.address.inputs.last().is_some_and(|(own, _)| own == name) || key_name == Some(name);
        let has_noun = resource.nouns.contains(&map.vocabulary.referred_noun(name));
        has_noun || (may_take_any_id && (is_as_in_read || is_own_id(input.field) || name.is_empty()))
    };
    let key = all.iter().filter(is_key).min_by_key(|it| (it.place.matches('.').count(), !it.field.is_required))?;
    // A server that ignores an optional filter would change the whole collection.
    let is_on_collection = shape(&endpoint.path).eq(shape(&resource.create.path));
    let names_one = key.field.is_required && key.field.kind != "array" && !key.place.split('.').any(|it| it == "0");
    let is_other_creation = further_words.is_empty() && map.verb(endpoint) == Some(PathVerb::Create);
    // `PUT /projects/settings {"project_id": 1}` may be about the whole server.
    let is_safe = match further_words {
        [] => names_one || !is_on_collection,
        _ => names_one && endpoint.method == "POST",
    };
    (!is_other_creation && (is_safe || map.policy.is_disposable())).then_some(key)
}

fn key_value(map: &PathMap<'_>, resource: &PlacedResource<'_>, field: &InputField) -> Option<Value> {
    let as_in_read = resource.address.inputs.iter().find(|(name, _)| *name == field.name);
    let value = match as_in_read {
        Some((_, value)) => value.as_str().into(),
        None if resource.address.key.rsplit('.').next() == Some(&field.name) => resource.key().into(),
        None => resource.references_for(element(field)).into_iter().next()?,
    };
    // A batch of one would be an ordinary request.
    let is_batch = field.kind == "array" && map.policy.is_disposable();
    Some(if is_batch { json!([value, value]) } else { shaped_like(field, value) })
}
