//! Rewrites unusual spellings of paths, so that each parameter is one segment that names an object.

use std::collections::BTreeSet;

use base::names::words;
use import::openapi::Endpoint;
use import::openapi::paths::{ends_in_parameter, noun, parameters};

use crate::engine::file::template::{plain_text, url_escaped};

/// `base_path` goes in front of the paths that lack it.
pub(crate) fn normalize(endpoints: &mut [Endpoint], base_path: &str) {
    for endpoint in endpoints.iter_mut() {
        if endpoint.path.starts_with('/') && !endpoint.path.starts_with(base_path) {
            endpoint.path.insert_str(0, base_path);
        }
        let written = endpoint.path.clone();
        for name in parameters(&written) {
            if let Some(text) = constant(endpoint, name).or_else(|| segments(endpoint, name)) {
                endpoint.path = endpoint.path.replacen(&format!("{{{name}}}"), &text, 1);
            }
        }
    }
    place_hrefs(endpoints);
}

/// For `/notes.{format}`, and for a version with one value.
fn constant(endpoint: &Endpoint, name: &str) -> Option<String> {
    let (_, field) = endpoint.parameters.iter().find(|(place, field)| *place == "path" && field.name == name)?;
    let is_extension = endpoint.path.ends_with(&format!(".{{{name}}}"));
    match &field.choices[..] {
        [only] => Some(url_escaped(&plain_text(only))),
        choices => (is_extension && (name == "format" || choices.contains(&"json".into()))).then(|| "json".into()),
    }
}

/// `shelves/{shelf}/books/{book}` for `{name=shelves/*/books/*}`, or for a parameter with such a pattern.
fn segments(endpoint: &Endpoint, name: &str) -> Option<String> {
    let field = endpoint.parameters.iter().find(|(place, field)| *place == "path" && field.name == name);
    let pattern = match name.split_once('=') {
        Some((_, pattern)) => pattern.to_string(),
        None => field?.1.pattern.trim_matches(['^', '$']).replace("[^/]+", "*"),
    };
    let is_plain = pattern.chars().all(|it| it.is_ascii_alphanumeric() || "/*_-".contains(it));
    let with_parameter = |part: &str| match part.strip_suffix('*') {
        Some(collection) => format!("{collection}{{{}}}", noun(collection)),
        None => part.into(),
    };
    (is_plain && pattern.contains("/*")).then(|| pattern.split_inclusive('*').map(with_parameter).collect())
}

/// Puts each `{note_href}` below the collection of such objects. A read confirms that later.
fn place_hrefs(endpoints: &mut [Endpoint]) {
    let leading = |it: &Endpoint| Some(it.path.strip_prefix('{')?.split_once('}')?.0.to_string());
    let mut open = BTreeSet::from_iter(endpoints.iter().filter_map(leading));
    // A collection may itself be below an href.
    while let Some((name, collection)) = open.iter().find_map(|it| Some((it.clone(), collection_of(endpoints, it)?))) {
        let parameter = format!("{{{name}}}");
        let slash = if collection.ends_with('/') { "/" } else { "" };
        let item = format!("{}/{parameter}{slash}", collection.trim_end_matches('/'));
        for endpoint in endpoints.iter_mut().filter(|it| it.path.starts_with(&parameter)) {
            endpoint.path = endpoint.path.replacen(&parameter, &item, 1);
        }
        open.remove(&name);
    }
}

fn collection_of(endpoints: &[Endpoint], href: &str) -> Option<String> {
    let read = endpoints.iter().find(|it| it.method == "GET" && it.path == format!("{{{href}}}"));
    let schema = read.map_or("", |read| &read.response_schema);
    let has_such_objects = |it: &&Endpoint| match it.method {
        "POST" if schema.is_empty() => words(href).join("_").starts_with(&format!("{}_", noun(&it.path))),
        "POST" => it.response_schema == schema,
        "GET" => !schema.is_empty() && it.entry_schema == schema,
        _ => false,
    };
    let collections = endpoints.iter().filter(|it| it.path.starts_with('/') && !ends_in_parameter(&it.path));
    collections.filter(has_such_objects).min_by_key(|it| it.path.len()).map(|it| it.path.clone())
}
