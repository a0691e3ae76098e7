//! Proposes how to log in. This file has the reads that help to find it out.
//!
//! - `requests`: the sign-ups and logins, listed or not.
//! - `tokens`: where a response has its token, and where a request takes it.
//! - `csrf`: the same for CSRF tokens.
//! - `answers`: what a response says about a login, and about its user.

pub(crate) mod answers;
pub(crate) mod csrf;
pub(crate) mod requests;
pub(crate) mod tokens;

use base::names::mentions_csrf;
use base::names::words;
use import::openapi::paths::{parameters, shape};
use import::openapi::{ApiDescription, Endpoint, has_word};

use super::bodies::BodyMaker;
use super::paths::PathMap;
use super::safety::SafetyPolicy;
use crate::engine::file::ApiFile;
use crate::engine::file::template::RequestTemplate;

const OWN_USER_ENDS: [&str; 10] =
    ["me", "self", "myself", "user", "whoami", "profile", "current", "currentuser", "userinfo", "account"];
const CSRF_PATHS: [&str; 4] = ["/csrf", "/csrf/", "/csrf-token", "/auth/csrf"];
const MAX_PROBES: usize = 12;

/// A few reads that probably need a login.
pub(crate) fn probes(description: &ApiDescription) -> Vec<RequestTemplate> {
    let map = PathMap::new(&description.endpoints, SafetyPolicy::default());
    let is_collection = |path: &str| {
        ["POST", "PUT"].iter().any(|method| map.find(method, path).is_some_and(|it| map.policy.objection(it).is_none()))
    };
    reads(description, |path| is_about_own_user(path) || is_collection(path))
}

/// For an API without such reads: other lists, and reads of objects that do not exist.
pub(crate) fn further_probes(description: &ApiDescription) -> Vec<RequestTemplate> {
    let is_deletable = |path: &str| description.endpoints.iter().any(|it| it.method == "DELETE" && it.path == path);
    let missing_object = |read: &Endpoint| {
        if parameters(&read.path).len() != 1 {
            return None;
        }
        let (collection, _) = read.path.split_once('{')?;
        let (_, rest) = read.path.split_once('}')?;
        is_deletable(&read.path).then(|| RequestTemplate::new("GET", &format!("{collection}0{rest}")))
    };
    let objects = description.endpoints.iter().filter(|it| it.method == "GET").filter_map(missing_object);
    let lists = reads(description, |path| last_word(path) == "list");
    lists.into_iter().take(2).chain(objects.take(2)).collect()
}

pub(crate) fn own_user_reads(description: &ApiDescription) -> Vec<RequestTemplate> {
    reads(description, is_about_own_user)
}

pub(crate) fn listed_csrf_read(description: &ApiDescription) -> Option<RequestTemplate> {
    reads(description, mentions_csrf).into_iter().next()
}

/// The paths that may offer the CSRF token for a login.
pub(crate) fn csrf_paths(description: &ApiDescription, login: &RequestTemplate) -> Vec<String> {
    let mut paths = vec!["/sanctum/csrf-cookie".into()];
    for prefix in prefixes(description) {
        paths.extend(CSRF_PATHS.map(|path| format!("{prefix}{path}")));
    }
    paths.extend([login.bare_path(), "/login", "/"].map(String::from));
    paths
}

fn reads(description: &ApiDescription, is_wanted: impl Fn(&str) -> bool) -> Vec<RequestTemplate> {
    let map = PathMap::new(&description.endpoints, SafetyPolicy::default());
    let api = ApiFile::default();
    let maker = BodyMaker::new(&api, &map);
    let is_read = |it: &&Endpoint| it.method == "GET" && parameters(&it.path).is_empty() && is_wanted(&it.path);
    let mut reads = Vec::from_iter(description.endpoints.iter().filter(is_read));
    reads.sort_by_key(|read| (!is_about_own_user(&read.path), has_word(&read.path, &["admin"]), read.path.len()));
    reads.into_iter().take(MAX_PROBES).flat_map(|read| maker.request(read, &[], None)).collect()
}

/// `/api/v1`, `/api` and the root, if most paths begin so.
fn prefixes(description: &ApiDescription) -> Vec<&str> {
    let mut paths = Vec::from_iter(description.endpoints.iter().map(|it| it.path.as_str()));
    paths.sort_unstable();
    // What most paths begin with, the median begins with too.
    let median = paths.get(paths.len() / 2).copied().unwrap_or("/");
    let is_common = |prefix: &&str| {
        let is_collection = paths.iter().any(|path| path.trim_end_matches('/') == *prefix);
        let below = paths.iter().filter(|path| path.starts_with(prefix)).count();
        prefix.is_empty() || (below * 2 > paths.len() && !is_collection && !prefix.contains('{'))
    };
    median.rmatch_indices('/').map(|(end, _)| &median[..end]).filter(is_common).collect()
}

fn is_about_own_user(path: &str) -> bool {
    OWN_USER_ENDS.contains(&last_word(path).as_str())
}

/// `accesstoken` for `/login/access-token`.
fn last_word(path: &str) -> String {
    words(shape(path).last().unwrap_or_default()).concat()
}

/// `accesstoken` for `data.access_token`.
fn field_word(field: &str) -> String {
    words(field.rsplit('.').next().unwrap_or_default()).concat()
}

/// Keeps the first of equal items.
fn distinct<T: PartialEq>(items: impl IntoIterator<Item = T>) -> Vec<T> {
    let mut kept = Vec::new();
    for item in items {
        if !kept.contains(&item) {
            kept.push(item);
        }
    }
    kept
}

#[cfg(test)]
mod tests;
