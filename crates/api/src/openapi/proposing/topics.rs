//! What the words of a path suggest. That orders the guesses, and on a shared system it limits them.

use std::collections::{BTreeMap, BTreeSet};

use base::names::{is_id, words};
use import::openapi::Endpoint;
use import::openapi::paths::{is_prefix, shape};

use super::drafts::inputs;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum PathVerb {
    Create,
    Read,
    Update,
    Delete,
}

const VERBS: [(PathVerb, &[&str]); 4] = [
    (PathVerb::Create, &["add", "create", "new"]),
    (PathVerb::Delete, &["delete", "destroy", "remove"]),
    (PathVerb::Update, &["edit", "modify", "patch", "update"]),
    (PathVerb::Read, &["describe", "detail", "filter", "find", "get", "info", "list", "query", "search", "show"]),
];

/// The same for `/notes`, `/notes/{id}`, `/note/add` and `/GetNote`, but for the verb.
#[derive(Clone, Debug, Default)]
pub(crate) struct PathTopic {
    /// Those of its literal segments, in the singular.
    pub words: Vec<String>,
    /// Those of the last of them, like `access_rule`.
    pub noun: String,
    pub verb: Option<PathVerb>,
}

/// All words of an OpenAPI file. They decide between `movy` and `movie`.
pub(crate) struct Vocabulary(BTreeSet<String>);

impl PathVerb {
    pub fn from_word(word: &str) -> Option<PathVerb> {
        VERBS.iter().find(|(_, all)| all.contains(&word)).map(|(verb, _)| *verb)
    }
}

impl Vocabulary {
    pub fn new(endpoints: &[Endpoint]) -> Vocabulary {
        let mut names = BTreeSet::new();
        for endpoint in endpoints {
            names.extend([&endpoint.path, &endpoint.summary, &endpoint.response_schema]);
            names.extend(inputs(endpoint).into_iter().map(|input| &input.field.name));
        }
        Vocabulary(names.into_iter().flat_map(|name| words(name)).collect())
    }

    pub fn singular(&self, word: &str) -> String {
        const ENDINGS: [(&str, &str); 8] = [
            ("s", ""),
            ("ses", "s"),
            ("oes", "o"),
            ("ves", "f"),
            ("ses", "sis"),
            ("ices", "ex"),
            ("people", "person"),
            ("children", "child"),
        ];
        if word.ends_with("sis") || word == "alias" || (word.ends_with('s') && self.0.contains(&format!("{word}es"))) {
            return word.into();
        }
        let regular = import::openapi::paths::singular(word);
        if regular != word && self.0.contains(&regular) {
            return regular;
        }
        let mut others = ENDINGS.iter().filter_map(|(plural, one)| Some(word.strip_suffix(plural)?.to_string() + one));
        others.find(|other| self.0.contains(other)).unwrap_or(regular)
    }

    /// `label` for `labels`, `label_id` and `labelSlug`.
    pub fn referred_noun(&self, name: &str) -> String {
        let mut words = words(name);
        if words.len() > 1 {
            words.pop_if(|last| is_id(last) || ["slug", "href"].contains(&last.as_str()));
        }
        Vec::from_iter(words.iter().map(|word| self.singular(word))).join("_")
    }

    /// The topic of each path.
    pub fn topics<'a>(&self, endpoints: &'a [Endpoint]) -> BTreeMap<&'a str, PathTopic> {
        endpoints.iter().map(|it| (it.path.as_str(), self.topic(&it.path, endpoints))).collect()
    }

    fn topic(&self, path: &str, endpoints: &[Endpoint]) -> PathTopic {
        let mut segments = Vec::from_iter(shape(path).filter(|segment| !segment.contains('{')).map(words));
        let mut verb = None;
        if let Some(last) = segments.last_mut()
            && let Some(index) = last.iter().position(|word| PathVerb::from_word(word).is_some())
            && !is_collection(path, endpoints)
        {
            verb = PathVerb::from_word(&last.remove(index));
            // Like `GetNoteInfo`.
            if verb == Some(PathVerb::Read) && last.len() > 1 {
                last.pop_if(|word| ["info", "detail", "details"].contains(&word.as_str()));
            }
        }
        segments.iter_mut().flatten().for_each(|word| *word = self.singular(word));
        let noun = segments.iter().rfind(|words| !words.is_empty()).map(|words| words.join("_"));
        PathTopic { words: segments.concat(), noun: noun.unwrap_or_default(), verb }
    }
}

/// Whether a word like `list` or `filter` is a noun there, because several requests go below it.
fn is_collection(path: &str, endpoints: &[Endpoint]) -> bool {
    let mut start = path;
    while import::openapi::paths::ends_in_parameter(start) {
        start = import::openapi::paths::parent(start);
    }
    endpoints.iter().filter(|it| is_prefix(start, &it.path)).count() > 2
}
