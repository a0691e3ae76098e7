//! Where the resources that are known so far stand among the endpoints, and which names refer to them.

use std::collections::{BTreeMap, BTreeSet};

use base::names::{is_id, words};
use import::openapi::paths::{ends_in_parameter, parameters, shape};
use import::openapi::{Endpoint, InputField, RouteMap};
use serde_json::Value;

use super::safety::SafetyPolicy;
use super::topics::{PathTopic, PathVerb, Vocabulary};
use crate::engine::file::ApiFile;
use crate::engine::file::template::{RequestTemplate, field_at};

/// Parameters and fields that take a user's name.
pub(crate) const USER_WORDS: [&str; 7] = ["user", "username", "owner", "login", "collaborator", "assignee", "member"];
/// Names that say nothing about what they identify.
pub(crate) const GENERIC_NAMES: [&str; 11] =
    ["id", "uuid", "uid", "pk", "name", "key", "slug", "index", "number", "code", "path"];
/// Names that say what an object is for, and not of which kind it is.
pub(crate) const ROLES: [&str; 9] = ["parent", "author", "creator", "into", "target", "source", "from", "to", "other"];
const MAX_GUESSED_TARGETS: usize = 8;

pub(crate) struct PathMap<'a> {
    pub endpoints: &'a [Endpoint],
    pub routes: RouteMap<'a>,
    pub vocabulary: Vocabulary,
    /// A resource that has several paths is here once for each, first with that of its `read`.
    pub resources: Vec<PlacedResource<'a>>,
    pub fixed_parents: Vec<FixedParent>,
    pub policy: SafetyPolicy,
    topics: BTreeMap<&'a str, PathTopic>,
    /// The nouns of the paths that end in a parameter.
    collections: BTreeSet<String>,
}

#[derive(Clone)]
pub(crate) struct PlacedResource<'a> {
    pub name: String,
    /// The name of its second object.
    pub copy: String,
    /// What paths, parameters and fields call it. Two resources may have one noun.
    pub nouns: Vec<String>,
    /// The other names of fields that an experiment has shown to refer to it, like `payer`.
    pub roles: Vec<String>,
    pub create: &'a Endpoint,
    pub address: ItemAddress<'a>,
    /// The fields by which a request may refer to one of its objects, the likeliest first.
    pub references: Vec<String>,
    /// One of its objects.
    pub sample: Value,
}

/// How requests name one object.
#[derive(Clone)]
pub(crate) struct ItemAddress<'a> {
    /// Its read, or without one a write.
    pub endpoint: &'a Endpoint,
    /// The placeholder for each parameter of that path.
    pub path: Vec<String>,
    /// If the key is not in the path: the names of the inputs that have it, with their placeholders.
    pub inputs: Vec<(String, String)>,
    /// The field of the object that tells it from others.
    pub key: String,
}

/// An object that the run does not create. Requests may name it, but none is about it.
pub(crate) struct FixedParent {
    /// Its path in the file; empty if any parameter with its noun names it.
    pub item_path: String,
    pub noun: String,
    /// A placeholder.
    pub id: String,
}

impl<'a> PathMap<'a> {
    pub fn new(endpoints: &'a [Endpoint], policy: SafetyPolicy) -> PathMap<'a> {
        let routes = RouteMap::new(endpoints.iter().map(|endpoint| (endpoint.method, endpoint.path.as_str())));
        let vocabulary = Vocabulary::new(endpoints);
        let topics = vocabulary.topics(endpoints);
        let items = topics.iter().filter(|(path, it)| ends_in_parameter(path) || it.verb == Some(PathVerb::Create));
        let collections =
            items.map(|(_, topic)| topic.noun.clone()).filter(|noun| !is_id(noun) && noun != "name").collect();
        PathMap {
            endpoints,
            routes,
            vocabulary,
            resources: Vec::new(),
            fixed_parents: Vec::new(),
            policy,
            topics,
            collections,
        }
    }

    pub fn find(&self, method: &str, path: &str) -> Option<&'a Endpoint> {
        self.endpoints.iter().find(|endpoint| endpoint.method == method && shape(&endpoint.path).eq(shape(path)))
    }

    pub fn topic(&self, endpoint: &Endpoint) -> &PathTopic {
        &self.topics[endpoint.path.as_str()]
    }

    /// What its path says that it does, or else its method.
    pub fn verb(&self, endpoint: &Endpoint) -> Option<PathVerb> {
        match endpoint.method {
            "DELETE" => Some(PathVerb::Delete),
            "GET" => self.topic(endpoint).verb.or(Some(PathVerb::Read)),
            "POST" => self.topic(endpoint).verb.or_else(|| summary_verb(endpoint)),
            _ => self.topic(endpoint).verb.filter(|verb| *verb != PathVerb::Read).or(Some(PathVerb::Update)),
        }
    }

    pub fn is_read(&self, endpoint: &Endpoint) -> bool {
        let writes = |word: &String| PathVerb::from_word(word).is_some_and(|verb| verb != PathVerb::Read);
        // Like "get or create".
        let may_write = || endpoint.answers_created || words(&endpoint.summary).iter().any(writes);
        self.verb(endpoint) == Some(PathVerb::Read) && (endpoint.method == "GET" || !may_write())
    }

    pub fn resource(&self, name: &str) -> Option<&PlacedResource<'a>> {
        self.resources.iter().find(|resource| resource.name == name)
    }

    /// The resource that a name like `label_ids` refers to. Of several, the one with the most parents in
    /// common with `near`.
    pub fn referred(&self, api: &ApiFile, name: &str, near: Option<&str>) -> Option<&PlacedResource<'a>> {
        let refers_to = self.refers_to(name);
        let candidates =
            self.resources.iter().filter(|it| it.nouns.iter().chain(&it.roles).any(|noun| refers_to(noun)));
        candidates.min_by_key(|it| distance(api, &it.name, near))
    }

    pub fn referred_parent(&self, name: &str) -> Option<&FixedParent> {
        let refers_to = self.refers_to(name);
        self.fixed_parents.iter().find(|parent| refers_to(&parent.noun))
    }

    /// Whether objects with this noun are created without a parent.
    pub fn has_top_level(&self, noun: &str) -> bool {
        self.endpoints
            .iter()
            .any(|it| it.method == "POST" && parameters(&it.path).is_empty() && self.topic(it).noun == noun)
    }

    /// Whether a name says that its field holds an object, so that a made-up value would be somebody's id.
    pub fn is_noun(&self, name: &str) -> bool {
        let wanted = self.vocabulary.referred_noun(name);
        ROLES.contains(&wanted.as_str()) || USER_WORDS.contains(&wanted.as_str()) || self.names_collection(name)
    }

    pub fn names_collection(&self, name: &str) -> bool {
        let refers_to = self.refers_to(name);
        self.collections.iter().any(|noun| refers_to(noun))
    }

    /// The resources that a value may refer to although its name does not say so. Only a disposable
    /// system can be asked: elsewhere the id of our object may be that of somebody's in another table.
    pub fn guessed_targets(&self, api: &ApiFile, endpoint: &Endpoint, near: Option<&str>) -> Vec<&PlacedResource<'a>> {
        if !self.policy.is_disposable() {
            return Vec::new();
        }
        let mut all = Vec::from_iter(&self.resources);
        all.dedup_by_key(|resource| resource.name.clone());
        all.sort_by_cached_key(|it| {
            (std::cmp::Reverse(common_segments(&it.create.path, &endpoint.path)), distance(api, &it.name, near))
        });
        all.truncate(MAX_GUESSED_TARGETS);
        all
    }

    /// Tests whether a name like `label_ids` or `debit_account` refers to objects with some noun.
    fn refers_to(&self, name: &str) -> impl Fn(&str) -> bool + use<> {
        let referred = self.vocabulary.referred_noun(name);
        // `max_posts` counts them.
        let is_one = is_id(name) || words(name).last().is_some_and(|last| self.vocabulary.singular(last) == *last);
        move |noun| {
            referred == noun || (is_one && referred.strip_suffix(noun).is_some_and(|start| start.ends_with('_')))
        }
    }
}

/// `POST /lists` with the id `lists_post` says nothing.
fn summary_verb(endpoint: &Endpoint) -> Option<PathVerb> {
    let first = words(&endpoint.summary).into_iter().next()?;
    if words(&endpoint.path).contains(&first) { None } else { PathVerb::from_word(&first) }
}

/// How many objects a resource needs that `near` does not.
fn distance(api: &ApiFile, resource: &str, near: Option<&str>) -> usize {
    let family = |name: &str| {
        let needs = api.needs(&RequestTemplate::new("GET", &format!("{{{name}.id}}")));
        BTreeSet::from_iter(needs.into_iter().map(|resource| resource.name.clone()))
    };
    family(resource).difference(&near.map(family).unwrap_or_default()).count()
}

impl<'a> ItemAddress<'a> {
    /// The path up to its key, if that is in the path.
    pub fn item_path(&self) -> Option<&'a str> {
        let path = self.endpoint.path.as_str();
        if self.inputs.is_empty() { Some(&path[..=path.rfind('}')?]) } else { None }
    }

    pub fn is_at(&self, path: &str) -> bool {
        self.item_path().is_some_and(|own| shape(own).eq(shape(path)))
    }
}

impl<'a> PlacedResource<'a> {
    /// Nothing refers to it yet.
    pub fn new(name: String, create: &'a Endpoint, address: ItemAddress<'a>, sample: Value) -> PlacedResource<'a> {
        let copy = String::new();
        PlacedResource {
            name,
            copy,
            nouns: Vec::new(),
            roles: Vec::new(),
            create,
            address,
            references: Vec::new(),
            sample,
        }
    }

    pub fn placeholder(&self, field: &str) -> String {
        format!("{{{}.{field}}}", self.name)
    }

    pub fn key(&self) -> String {
        self.placeholder(&self.address.key)
    }

    /// The placeholders by which an input may refer to one of its objects.
    pub fn references_for(&self, input: &InputField) -> Vec<Value> {
        let misfit = |field: &String| {
            let value = field_at(&self.sample, field)?;
            let is_link = value.as_str().is_some_and(|text| text.contains('/'));
            match input.kind.as_str() {
                "integer" | "number" => value.is_number().then_some((false, false)),
                "string" | "" => {
                    Some((is_link != (input.format == "uri"), input.kind == "string" && value.is_number()))
                }
                _ => None,
            }
        };
        let mut fitting = Vec::from_iter(self.references.iter().filter(|field| misfit(field).is_some()));
        fitting.sort_by_key(|field| misfit(field));
        fitting.into_iter().map(|field| self.placeholder(field).into()).collect()
    }

    pub fn has_unique_key(&self) -> bool {
        field_at(&self.sample, &self.address.key).is_some_and(is_unique)
    }
}

/// Whether it is a made-up text or a UUID, which names nobody's object in another collection.
pub(crate) fn is_unique(key: &Value) -> bool {
    const MIN_LENGTH: usize = 12;
    key.as_str().is_some_and(|key| key.len() >= MIN_LENGTH)
}

pub(crate) fn title(endpoint: &Endpoint) -> String {
    format!("{} {}", endpoint.method, endpoint.path)
}

pub(crate) fn common_segments(one: &str, other: &str) -> usize {
    shape(one).zip(shape(other)).take_while(|(one, other)| one == other).count()
}

/// The field of a creation's response that the file links to a parameter of another endpoint.
pub(crate) fn linked_field<'a>(creation: &'a Endpoint, target: &Endpoint, parameter: &str) -> Option<&'a str> {
    let link = creation.links.iter().find(|it| target.link_names.contains(&it.target) && it.parameter == parameter);
    link.map(|link| link.field.as_str())
}

/// The path with these values for its parameters.
pub(crate) fn filled(path: &str, values: &[String]) -> String {
    let path =
        path.split('#').next().unwrap_or_default().replace(|it: char| it.is_whitespace() || it.is_control(), "%20");
    let mut parts = path.split('{');
    let start = parts.next().unwrap_or_default().to_string();
    parts
        .zip(values)
        .fold(start, |path, (part, value)| path + value + part.split_once('}').map_or("", |(_, rest)| rest))
}
