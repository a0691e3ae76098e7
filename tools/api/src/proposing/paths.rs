//! Fills the parameters of an OpenAPI path with the objects of the resources that are known so far.

use std::collections::BTreeSet;

use openapi::paths::{ends_in_parameter, is_prefix, noun, parameters, shape, singular};
use openapi::{Endpoint, RouteMap, has_word, is_id, words};

use super::safety::SafetyPolicy;
use crate::file::ApiFile;
use crate::file::template::{RequestTemplate, field_at, placeholders, plain_text, url_escaped};

/// Parameters and fields that take a user's name.
pub(crate) const USER_WORDS: [&str; 7] = ["user", "username", "owner", "login", "collaborator", "assignee", "member"];
/// Names that say nothing about what they identify.
const GENERIC_NAMES: [&str; 10] = ["id", "uuid", "uid", "pk", "name", "key", "slug", "index", "number", "code"];
/// Names that say what an object is for, and not of which kind it is.
const ROLES: [&str; 9] = ["parent", "author", "creator", "into", "target", "source", "from", "to", "other"];
const MAX_GUESSED_TARGETS: usize = 3;

/// The endpoints of an OpenAPI file, and where the known resources are among them.
pub(crate) struct PathMap<'a> {
    pub endpoints: &'a [Endpoint],
    pub routes: RouteMap<'a>,
    pub resources: Vec<PlacedResource<'a>>,
    pub policy: SafetyPolicy,
    /// The nouns of the paths that end in a parameter.
    collections: BTreeSet<String>,
}

pub(crate) struct PlacedResource<'a> {
    pub name: String,
    /// What the path calls it. Two resources may have one noun.
    pub noun: String,
    pub create: &'a Endpoint,
    /// The path of one object, as in the file.
    pub item_path: &'a str,
    /// The placeholder for each parameter of that path.
    pub keys: Vec<String>,
    /// One of its objects.
    pub sample: serde_json::Value,
}

/// The value of each parameter of a path, as far as it is known.
pub(crate) struct BoundPath<'m> {
    pub values: Vec<Option<String>>,
    /// The resource that the path is about.
    pub subject: Option<&'m PlacedResource<'m>>,
}

impl<'a> PathMap<'a> {
    pub fn new(endpoints: &'a [Endpoint], policy: SafetyPolicy) -> PathMap<'a> {
        let routes = RouteMap::new(endpoints.iter().map(|endpoint| (endpoint.method, endpoint.path.as_str())));
        let collections = endpoints.iter().filter(|it| ends_in_parameter(&it.path)).map(|it| noun(&it.path)).collect();
        PathMap { endpoints, routes, resources: Vec::new(), policy, collections }
    }

    pub fn find(&self, method: &str, path: &str) -> Option<&'a Endpoint> {
        self.endpoints.iter().find(|endpoint| endpoint.method == method && shape(&endpoint.path).eq(shape(path)))
    }

    /// Binds only the parameters that name the subject: those of a prefix, or those with its names.
    pub fn bind_subject(&self, path: &str) -> BoundPath<'_> {
        let names = parameters(path);
        let mut values = vec![None; names.len()];
        let by_prefix = self.resources.iter().filter(|it| is_prefix(it.item_path, path));
        if let Some(subject) = by_prefix.max_by_key(|it| shape(it.item_path).count()) {
            values.iter_mut().zip(&subject.keys).for_each(|(value, key)| *value = Some(key.clone()));
            return BoundPath { values, subject: Some(subject) };
        }
        let shares_names = |resource: &&PlacedResource<'_>| {
            let own = parameters(resource.item_path);
            resource.has_unique_key()
                && own.last().is_some_and(|last| !GENERIC_NAMES.contains(last))
                && own.iter().all(|name| names.contains(name))
        };
        let subject = self.resources.iter().filter(shares_names).max_by_key(|it| it.keys.len());
        for (name, key) in subject.iter().flat_map(|it| parameters(it.item_path).into_iter().zip(&it.keys)) {
            names
                .iter()
                .position(|other| *other == name)
                .into_iter()
                .for_each(|index| values[index] = Some(key.clone()));
        }
        BoundPath { values, subject }
    }

    /// Binds all parameters that it can.
    pub fn bind(&self, api: &ApiFile, endpoint: &Endpoint) -> BoundPath<'_> {
        let mut bound = self.bind_subject(&endpoint.path);
        let segments = Vec::from_iter(endpoint.path.split('/'));
        for (index, name) in parameters(&endpoint.path).into_iter().enumerate() {
            if bound.values[index].is_some() {
                continue;
            }
            let before =
                segments.windows(2).find(|pair| parameters(pair[1]).contains(&name)).map_or("", |pair| pair[0]);
            let near = bound.subject.map(|subject| subject.name.as_str());
            // Without a subject, `/other/labels/{id}` need not be about our kind of label.
            let by_segment = || self.referred(api, before, Some(near?));
            let field =
                endpoint.parameters.iter().find(|(place, it)| *place == "path" && it.name == name).map(|(_, it)| it);
            // `/shop/tags/{tag_id}` has other tags than `/blog/tags/{tag_id}`, but `/favorites/{tag_id}` has none.
            let is_ours =
                |it: &&PlacedResource<'_>| near.is_some() || it.has_unique_key() || !noun(before).ends_with(&it.noun);
            bound.values[index] =
                if let Some(resource) = self.referred(api, name, near).filter(is_ours).or_else(by_segment) {
                    bound.subject.get_or_insert(resource);
                    resource.keys.last().cloned()
                } else if let Some(choice) = field.and_then(|field| field.choices.first()) {
                    Some(url_escaped(&plain_text(choice)))
                } else if is_id(name) || field.is_some_and(|field| field.kind != "string") {
                    None
                } else if has_word(name, &USER_WORDS) {
                    Some("{login}".into())
                } else {
                    near.map(|_| "{word}".into())
                };
        }
        bound
    }

    /// The resource that a name like `label_ids` refers to. Of several, the one with the most parents in
    /// common with `near`.
    pub fn referred(&self, api: &ApiFile, name: &str, near: Option<&str>) -> Option<&PlacedResource<'a>> {
        let family = |name: &str| {
            let needs = api.needs(&RequestTemplate::new("GET", &format!("{{{name}.id}}")));
            BTreeSet::from_iter(needs.into_iter().map(|resource| resource.name.clone()))
        };
        let candidates = self.resources.iter().filter(|it| refers_to(name, &it.noun));
        candidates.min_by_key(|it| family(&it.name).difference(&near.map(family).unwrap_or_default()).count())
    }

    /// Whether objects with this noun are created without a parent.
    pub fn has_top_level(&self, wanted: &str) -> bool {
        self.endpoints
            .iter()
            .any(|it| it.method == "POST" && parameters(&it.path).is_empty() && noun(&it.path) == wanted)
    }

    /// Whether a name says that its field holds an object, so that a made-up value would be somebody's id.
    pub fn is_noun(&self, name: &str) -> bool {
        let wanted = referred_noun(name);
        ROLES.contains(&wanted.as_str()) || USER_WORDS.contains(&wanted.as_str()) || self.names_collection(name)
    }

    pub fn names_collection(&self, name: &str) -> bool {
        self.collections.iter().any(|noun| refers_to(name, noun))
    }

    /// The resources that a field may refer to although its name does not say so. Only a disposable
    /// system can be asked: elsewhere the id of our object may be that of somebody's in another table.
    pub fn guessed_targets(&self) -> impl Iterator<Item = &PlacedResource<'a>> {
        let is_top_level = |it: &&PlacedResource<'a>| self.policy.is_disposable() && it.keys.len() == 1;
        self.resources.iter().filter(is_top_level).take(MAX_GUESSED_TARGETS)
    }
}

impl PlacedResource<'_> {
    /// The value of the last parameter of the sample's path.
    pub fn key_value(&self) -> Option<&serde_json::Value> {
        field_at(&self.sample, placeholders(self.keys.last()?).next()?.split_once('.')?.1)
    }

    /// The placeholders by which a body refers to one of its objects.
    pub fn reference_placeholders(&self) -> Vec<String> {
        [format!("{{{}.id}}", self.name)].into_iter().chain(self.keys.last().cloned()).collect()
    }

    /// Whether its keys are made-up texts or UUIDs, which name nobody's object in another collection.
    fn has_unique_key(&self) -> bool {
        const MIN_LENGTH: usize = 12;
        self.key_value().and_then(|key| key.as_str()).is_some_and(|key| key.len() >= MIN_LENGTH)
    }
}

impl BoundPath<'_> {
    /// The values, or else why one is missing.
    pub fn all_values(&self, path: &str) -> Result<Vec<String>, String> {
        let named = parameters(path).into_iter().zip(&self.values);
        named
            .map(|(name, value)| value.clone().ok_or_else(|| format!("no created object gives its `{name}`")))
            .collect()
    }
}

pub(crate) fn title(endpoint: &Endpoint) -> String {
    format!("{} {}", endpoint.method, endpoint.path)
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

/// Whether a name like `label_ids` or `debit_account` refers to objects with this noun.
fn refers_to(name: &str, noun: &str) -> bool {
    let referred = referred_noun(name);
    // `max_posts` counts them.
    let is_one = is_id(name) || words(name).last().is_some_and(|last| singular(last) == *last);
    referred == noun || (is_one && referred.strip_suffix(noun).is_some_and(|start| start.ends_with('_')))
}

/// `label` for `labels`, `label_id` and `labelSlug`.
pub(crate) fn referred_noun(name: &str) -> String {
    let mut words = words(name);
    if words.len() > 1 && (is_id(name) || words.last().is_some_and(|last| last == "slug")) {
        words.pop();
    }
    singular(&words.join("_"))
}
