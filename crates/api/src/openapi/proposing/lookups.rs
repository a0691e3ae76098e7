//! Guesses where a new object can be read, and with which of its values. Names only order these guesses.

use base::names::{is_id, words};
use import::openapi::paths::{ends_in_parameter, is_prefix, parameters, parent, shape};
use import::openapi::{Endpoint, has_word};
use serde_json::{Value, json};

use super::bindings;
use super::bodies::{BodyMaker, Fullness};
use super::drafts::{RequestDraft, RequestInput, inputs, shaped_like};
use super::paths::{
    GENERIC_NAMES, ItemAddress, PathMap, PlacedResource, USER_WORDS, common_segments, is_unique, linked_field,
};
use super::topics::PathVerb;
use crate::engine::file::ApiFile;
use crate::engine::file::template::{RequestTemplate, field_at, plain_text, scalar_fields, whole_field};

const KEY_NAMES: [&str; 11] =
    ["id", "uuid", "uid", "pk", "number", "index", "slug", "key", "login", "username", "name"];
const PAGE_SIZES: [&str; 6] = ["limit", "perpage", "pagesize", "size", "maxresults", "itemsperpage"];
const MAX_KEYS: usize = 6;
/// For a read of which nothing suggests that it belongs to the creation.
const MAX_UNRELATED_KEYS: usize = 2;
const MAX_GUESSED_PARAMETERS: usize = 2;
const MAX_KEY_BYTES: usize = 200;
/// A schema that more reads return is an envelope.
const MAX_READS_OF_SCHEMA: usize = 4;

/// What suggests that a read returns the objects of a creation, the strongest sign first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kinship {
    Linked,
    Below,
    SameTopic,
    SameNoun,
    SameSchema,
    None,
}

/// Two objects of one creation, which have different parents.
pub(crate) struct NewObjects<'a, 'e> {
    pub api: &'a ApiFile,
    pub map: &'a PathMap<'e>,
    pub creation: &'a RequestDraft<'e>,
    pub resource: &'a str,
    pub samples: [&'a Value; 2],
}

/// The reads that may take the key of one object, the likeliest first.
pub(crate) fn reads<'a>(map: &PathMap<'a>, creation: &Endpoint) -> Vec<(Kinship, &'a Endpoint)> {
    let mut all = Vec::new();
    for read in map.endpoints.iter().filter(|it| it.path.starts_with('/') && map.is_read(it)) {
        let kinship = kinship(map, creation, read);
        let may_be_sent = read.method == "GET"
            || ((kinship <= Kinship::SameTopic || map.policy.is_disposable()) && map.policy.objection(read).is_none());
        let is_item = ends_in_parameter(&read.path);
        let has_own_parameter = parameters(&read.path).len() > parameters(&creation.path).len();
        let takes_key = match kinship {
            Kinship::Linked => true,
            Kinship::SameTopic => is_item || has_own_parameter || !key_inputs(map, read).is_empty(),
            Kinship::SameSchema | Kinship::None => {
                is_item || key_inputs(map, read).iter().any(|it| it.field.is_required)
            }
            _ => is_item,
        };
        if may_be_sent && takes_key {
            all.push((kinship, read));
        }
    }
    all.sort_by_cached_key(|(kinship, read)| {
        let is_filter = !ends_in_parameter(&read.path) && is_list_of(map, creation, read);
        // A list with a filter is the last resort among the related reads.
        let kinship = if is_filter { Kinship::SameSchema } else { *kinship };
        (kinship, is_filter, std::cmp::Reverse(common_segments(&creation.path, &read.path)), read.path.len())
    });
    all
}

fn kinship(map: &PathMap<'_>, creation: &Endpoint, read: &Endpoint) -> Kinship {
    let [ours, theirs] = [creation, read].map(|it| map.topic(it));
    // Like `/notes/{id}` and `/notes/by-name/{name}`.
    let is_key = |segment: &str| segment == "{}" || has_word(segment, &GENERIC_NAMES);
    let is_below =
        is_prefix(&creation.path, &read.path) && shape(&read.path).skip(shape(&creation.path).count()).all(is_key);
    let has_schema = |it: &Endpoint| !it.response_schema.is_empty() && it.response_schema == creation.response_schema;
    let reads_of_schema = || map.endpoints.iter().filter(|it| it.method == "GET" && has_schema(it)).count();
    if creation.links.iter().any(|link| read.link_names.contains(&link.target)) {
        Kinship::Linked
    } else if is_below && ends_in_parameter(&read.path) {
        Kinship::Below
    } else if ours.words == theirs.words {
        Kinship::SameTopic
    } else if ours.noun == theirs.noun {
        Kinship::SameNoun
    } else if has_schema(read) && reads_of_schema() <= MAX_READS_OF_SCHEMA {
        Kinship::SameSchema
    } else {
        Kinship::None
    }
}

/// The inputs of a read that may take a key. Many files mark none as required.
fn key_inputs<'a>(map: &PathMap<'_>, read: &'a Endpoint) -> Vec<RequestInput<'a>> {
    const MAX_INPUTS: usize = 3;
    let mut all = inputs(read);
    all.retain(|RequestInput { field, .. }| {
        let noun = map.vocabulary.referred_noun(&field.name);
        let is_named_so = GENERIC_NAMES.contains(&noun.as_str()) || noun == map.topic(read).noun;
        let is_few = map.topic(read).verb.is_some() && inputs(read).len() <= MAX_INPUTS;
        let takes_text = field.choices.is_empty() && !["boolean", "object"].contains(&field.kind.as_str());
        takes_text && !is_page_size(&field.name) && (field.is_required || is_named_so || is_few)
    });
    all.sort_by_key(|input| (!input.field.is_required, !is_id(&input.field.name)));
    all.truncate(MAX_INPUTS);
    all
}

fn is_page_size(name: &str) -> bool {
    PAGE_SIZES.contains(&words(name).concat().as_str())
}

pub(crate) fn is_list_of(map: &PathMap<'_>, creation: &Endpoint, read: &Endpoint) -> bool {
    let has_entries = !creation.response_schema.is_empty() && read.entry_schema == creation.response_schema;
    let is_related = map.topic(read).words == map.topic(creation).words;
    let last = shape(&read.path).last().unwrap_or_default();
    let says_one = map.topic(read).verb.is_some() && !has_word(last, &["list", "search", "query", "filter", "find"]);
    let is_listing = (is_related && !says_one) || (has_entries && parameters(&read.path) == parameters(&creation.path));
    is_listing && !ends_in_parameter(&read.path) && map.is_read(read)
}

impl<'e> NewObjects<'_, 'e> {
    /// The ways in which an endpoint may name them.
    pub fn addresses(&self, kinship: Kinship, endpoint: &'e Endpoint) -> Vec<ItemAddress<'e>> {
        let known = self.known_values(endpoint);
        let mut all = match known.iter().filter(|value| value.is_none()).count() {
            0 if ends_in_parameter(&endpoint.path) => Vec::new(),
            0 => self.addresses_by_inputs(endpoint, known.into_iter().flatten().collect()),
            1 => self.addresses_by_path(endpoint, &known),
            MAX_GUESSED_PARAMETERS if kinship < Kinship::None => self.addresses_by_path(endpoint, &known),
            _ => Vec::new(),
        };
        if endpoint.method == "POST" && !self.map.policy.is_disposable() {
            // It gets no guess that could be somebody's id.
            let likeliest = all.first().map(|address| address.key.clone()).filter(|key| is_id(key));
            all.retain(|it| Some(&it.key) == likeliest.as_ref() || self.has_unique_key(it));
        }
        if kinship == Kinship::None {
            all.truncate(MAX_UNRELATED_KEYS);
        }
        all
    }

    /// For objects that only a list shows. Writes may take their ids in queries and bodies.
    pub fn addresses_without_item(&self) -> Vec<ItemAddress<'e>> {
        let RequestDraft { endpoint, path, .. } = self.creation;
        let with_key = |key: String| {
            let name = key.rsplit('.').next().unwrap_or_default().to_string();
            ItemAddress { endpoint, path: path.clone(), inputs: vec![(name, self.placeholder(&key))], key }
        };
        self.keys(endpoint, "id", true).into_iter().map(with_key).collect()
    }

    pub fn has_unique_key(&self, address: &ItemAddress<'_>) -> bool {
        field_at(self.samples[0], &address.key).is_some_and(is_unique)
    }

    pub fn request(&self, address: &ItemAddress<'_>) -> Option<RequestTemplate> {
        let mut draft = self.read_draft(address.endpoint, &address.path);
        for RequestInput { place, field } in inputs(address.endpoint) {
            if let Some((_, value)) = address.inputs.iter().find(|(name, _)| *name == field.name) {
                draft.pin(&place, shaped_like(field, value.as_str().into()));
            }
        }
        draft.render(self.map).ok().filter(|request| self.needs_only_parents(request))
    }

    /// The requests that may list them, each first with larger pages.
    pub fn lists(&self, item_path: Option<&str>) -> Vec<RequestTemplate> {
        let creation = self.creation.endpoint;
        let may_be_sent = |it: &&Endpoint| it.method == "GET" || self.map.policy.is_disposable();
        let related = self.map.endpoints.iter().filter(may_be_sent).filter(|it| is_list_of(self.map, creation, it));
        let mut endpoints = Vec::from_iter(related);
        endpoints
            .sort_by_key(|it| (it.path != creation.path, self.map.topic(it).words != self.map.topic(creation).words));
        endpoints.extend(item_path.and_then(|path| self.map.find("GET", parent(path))));
        let mut all = Vec::new();
        for endpoint in endpoints {
            let Some(path) = Option::<Vec<_>>::from_iter(self.known_values(endpoint)) else { continue };
            let draft = self.read_draft(endpoint, &path);
            let Ok(list) = draft.render(self.map) else { continue };
            if list.resource_names().is_empty()
                && let Some(size) = inputs(endpoint).into_iter().find(|it| is_page_size(&it.field.name))
            {
                all.extend(draft.with(&size.place, 100.into()).render(self.map));
            }
            all.push(list);
        }
        all.retain(|list| self.needs_only_parents(list) && !list.has_unique_value());
        all
    }

    pub fn placed(&self, address: ItemAddress<'e>, copy: &str) -> PlacedResource<'e> {
        let create = self.creation.endpoint;
        let key_name =
            address.inputs.last().map(|(name, _)| name.as_str()).or(parameters(&address.endpoint.path).pop());
        let mut nouns = vec![self.map.topic(create).noun.clone()];
        let is_specific = |name: &&str| is_id(name) && words(name).len() > 1;
        let named = key_name.filter(is_specific).into_iter().chain([address.endpoint.response_schema.as_str()]);
        // Many files call the parameter of every path `item_id`.
        let others = named.map(|name| self.map.vocabulary.referred_noun(name));
        nouns.extend(others.filter(|noun| !noun.is_empty() && !self.is_used_elsewhere(noun, &address)));

        let whole_key = whole_field(&address.key);
        let beside_key = whole_key.rsplit_once('.').map(|(envelope, _)| format!("{envelope}.id"));
        let mut references = Vec::from_iter(beside_key.into_iter().chain(["id".into()]).find(|it| self.differs(it)));
        references.extend([whole_key.into(), address.key.clone()]);
        references.dedup();
        let placed = PlacedResource::new(self.resource.into(), create, address, self.samples[0].clone());
        PlacedResource { copy: copy.into(), nouns, references, ..placed }
    }

    fn is_used_elsewhere(&self, noun: &str, address: &ItemAddress<'_>) -> bool {
        let has_it = |it: &Endpoint| {
            let mut names = parameters(&it.path).pop().into_iter().chain([it.response_schema.as_str()]);
            names.any(|name| self.map.vocabulary.referred_noun(name) == noun)
        };
        let items = self.map.endpoints.iter().filter(|it| it.method == "GET" && ends_in_parameter(&it.path));
        self.map.names_collection(noun) || items.filter(|it| it.path != address.endpoint.path).any(has_it)
    }

    /// With only what is required, since anything else would filter.
    fn read_draft<'r>(&self, endpoint: &'r Endpoint, path: &[String]) -> RequestDraft<'r> {
        let maker = BodyMaker { near: self.creation.near.as_deref(), ..BodyMaker::new(self.api, self.map) };
        let mut draft = maker.draft(endpoint, path, Fullness::Required);
        if let Some(((_, declared), Value::Object(fields))) = endpoint.body.as_ref().zip(draft.body.as_mut()) {
            fields.retain(|name, _| declared.children.iter().any(|it| it.name == *name && it.is_required));
        } else if endpoint.method == "POST" {
            draft.body.get_or_insert(json!({}));
        }
        draft
    }

    fn needs_only_parents(&self, request: &RequestTemplate) -> bool {
        let Ok(create) = self.creation.render(self.map) else { return false };
        request.resource_names().into_iter().all(|name| name == self.resource || self.api.needs_resource(&create, name))
    }

    /// The parameters that name their parents.
    fn known_values(&self, endpoint: &Endpoint) -> Vec<Option<String>> {
        let mut values = bindings::bind_subject(self.map, endpoint).values;
        for value in &mut values {
            value.take_if(|value| !self.needs_only_parents(&RequestTemplate::new("GET", value)));
        }
        let own_path = &self.creation.endpoint.path;
        let common = shape(own_path).take(common_segments(own_path, &endpoint.path)).filter(|it| *it == "{}").count();
        let parents = self.creation.path.len() - usize::from(ends_in_parameter(own_path));
        let of_creation = &self.creation.path[..common.min(parents)];
        values.iter_mut().zip(of_creation).for_each(|(value, own)| *value = Some(own.clone()));
        values
    }

    fn addresses_by_path(&self, endpoint: &'e Endpoint, known: &[Option<String>]) -> Vec<ItemAddress<'e>> {
        // Below a parent of the run, both may be the first.
        let has_parent = known.iter().flatten().any(|value| value.contains('.'));
        let mut all = vec![ItemAddress { endpoint, path: Vec::new(), inputs: Vec::new(), key: String::new() }];
        for (index, (parameter, value)) in parameters(&endpoint.path).into_iter().zip(known).enumerate() {
            let is_last = known[index + 1..].iter().all(Option::is_some);
            let mut choices = Vec::from_iter(value.clone().map(|value| (value, None)));
            if choices.is_empty() {
                let fields = self.keys(endpoint, parameter, is_last && !has_parent);
                choices.extend(fields.into_iter().map(|field| (self.placeholder(&field), Some(field))));
                choices.extend((!is_last && has_word(parameter, &USER_WORDS)).then(|| ("{login}".into(), None)));
            }
            let extended = |start: &ItemAddress<'e>, (value, key): &(String, Option<String>)| ItemAddress {
                path: [&start.path[..], std::slice::from_ref(value)].concat(),
                key: key.as_ref().unwrap_or(&start.key).clone(),
                ..start.clone()
            };
            all = choices.iter().flat_map(|choice| all.iter().map(move |start| extended(start, choice))).collect();
        }
        all
    }

    fn addresses_by_inputs(&self, endpoint: &'e Endpoint, path: Vec<String>) -> Vec<ItemAddress<'e>> {
        let candidates = key_inputs(self.map, endpoint);
        let mut all = Vec::new();
        for input in &candidates {
            // A key may have several parts, like a name and a version.
            let others = candidates.iter().filter(|other| other.field.is_required && other.place != input.place);
            let others = Vec::from_iter(others.filter_map(|other| self.namesake(&other.field.name)));
            for key in self.keys(endpoint, &input.field.name, others.is_empty()) {
                let inputs = [&others[..], &[(input.field.name.clone(), self.placeholder(&key))]].concat();
                all.push(ItemAddress { endpoint, path: path.clone(), inputs, key });
            }
        }
        all
    }

    fn namesake(&self, name: &str) -> Option<(String, String)> {
        let mut fields = scalar_fields(self.samples[0]).into_iter().map(|(field, _)| field);
        Some((name.into(), self.placeholder(&fields.find(|field| field.rsplit('.').next() == Some(name))?)))
    }

    /// The fields to try as the value of a parameter.
    fn keys(&self, endpoint: &Endpoint, parameter: &str, must_differ: bool) -> Vec<String> {
        let is_sent = |placeholder: &str| self.creation.render(self.map).is_ok_and(|it| it.has(placeholder));
        let mut fields = scalar_fields(self.samples[0]);
        fields.retain(|(field, value)| {
            let is_unsent = field == "unique" && !is_sent(field);
            (self.differs(field) || !must_differ) && !is_unsent && plain_text(value).len() <= MAX_KEY_BYTES
        });
        let in_own_path = self.creation.path.last().map(|value| value.trim_matches(['{', '}']));
        let linked = linked_field(self.creation.endpoint, endpoint, parameter).or(in_own_path);
        fields.sort_by_cached_key(|(field, value)| {
            let is_awkward = plain_text(value).contains(['/', ' ', ':']);
            let rank = key_rank(field, parameter, self.resource);
            (Some(field.as_str()) != linked, self.names_parent(field), is_awkward, rank, !self.differs(field))
        });
        let mut seen = Vec::new();
        fields.retain(|(field, _)| {
            let values = self.samples.map(|sample| field_at(sample, field).map(plain_text));
            let is_new = !seen.contains(&values);
            seen.push(values);
            is_new
        });
        fields.into_iter().take(MAX_KEYS).map(|(field, _)| field).collect()
    }

    /// Whether the creation has sent another object's id in a field of this name.
    fn names_parent(&self, field: &str) -> bool {
        let sent = self.creation.get(field.rsplit('.').next().unwrap_or_default()).map(plain_text);
        sent.is_some_and(|value| !RequestTemplate::new("GET", &value).resource_names().is_empty())
    }

    fn differs(&self, field: &str) -> bool {
        field_at(self.samples[0], field) != field_at(self.samples[1], field)
    }

    fn placeholder(&self, field: &str) -> String {
        format!("{{{}.{field}}}", self.resource)
    }
}

/// How likely a field is the value of a parameter. The lowest is best.
fn key_rank(field: &str, parameter: &str, resource: &str) -> usize {
    let is_end_of_path = whole_field(field) != field;
    let field = whole_field(field);
    let (outer, name) = field.rsplit_once('.').unwrap_or(("", field));
    let [joined_name, joined_outer, joined_parameter, joined_resource] =
        [name, outer, parameter, resource].map(|text| words(text).concat());
    let after_resource = joined_name.strip_prefix(&joined_resource);
    let usual = KEY_NAMES.iter().position(|key| joined_name == *key || after_resource == Some(key));
    // Each level may be an envelope, or another object.
    let depth = field.matches('.').count() * 15 + usize::from(field.starts_with("sent.")) * 15;
    let depth = if joined_outer == joined_resource { 0 } else { depth };
    match usual {
        // A field of the response has the right type, and the header only a text.
        _ if field == "location" => 45,
        _ if joined_name == joined_parameter => depth,
        Some(usual) if joined_outer == joined_parameter => 2 + usual,
        _ if field == "unique" => 70,
        Some(usual) => 20 + usual + depth,
        None if is_id(name) || words(name).last() == words(parameter).last() => 40 + depth,
        None if is_end_of_path => 42 + depth,
        None => 50 + depth,
    }
}

/// The requests that may delete one object of a resource, the likeliest first.
pub(crate) fn deletions<'e>(api: &ApiFile, map: &PathMap<'e>, resource: &str) -> Vec<RequestDraft<'e>> {
    let mut all = Vec::new();
    for endpoint in map.endpoints.iter().filter(|it| it.method != "GET" && map.verb(it) == Some(PathVerb::Delete)) {
        let bound = bindings::bind(api, map, endpoint);
        let Some(subject) = bound.subject.filter(|subject| subject.name == resource) else { continue };
        let Ok(path) = bound.all_values(&endpoint.path) else { continue };
        let is_allowed = subject.address.is_at(&endpoint.path) || map.policy.objection(endpoint).is_none();
        if !is_allowed || !super::operations::is_on_object(map, endpoint, &bound) {
            continue;
        }
        let mut draft =
            BodyMaker { near: Some(resource), ..BodyMaker::new(api, map) }.draft(endpoint, &path, Fullness::Required);
        if inputs(endpoint).iter().all(|input| !input.field.is_required) {
            draft.body = None;
        }
        for (place, value) in &bound.keys {
            draft.pin(place, value.get(0).map_or(value.clone(), |first| json!([first])));
        }
        all.push(draft);
    }
    let is_at_read =
        |draft: &RequestDraft<'_>| map.resource(resource).is_some_and(|it| it.address.is_at(&draft.endpoint.path));
    all.sort_by_key(|draft| (!is_at_read(draft), !draft.pinned.is_empty()));
    all
}
