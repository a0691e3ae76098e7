//! Proposes where the response to a login has its token, and where a request takes it.

use std::collections::BTreeSet;

use base::names::mentions_csrf;
use import::openapi::{ApiDescription, has_word};
use plan::secret::is_secret_name;

use super::{distinct, field_word};
use crate::engine::file::LoginMethod;
use crate::engine::file::template::{field_at, plain_text, scalar_fields, url_escaped};
use crate::engine::judging::answers::ApiResponse;

const TOKEN_FIELDS: [&str; 10] =
    ["accesstoken", "token", "access", "jwt", "authtoken", "idtoken", "sessiontoken", "apikey", "key", "bearer"];
const USUAL_HEADERS: [&str; 3] =
    ["Authorization: Bearer {token}", "Authorization: Token {token}", "Authorization: {token}"];
const RARE_HEADERS: [&str; 5] = [
    "X-API-Key: {token}",
    "X-Auth-Token: {token}",
    "Authorization: JWT {token}",
    "Authorization: ApiKey {token}",
    "Authorization: Api-Key {token}",
];
/// For a key that the user has given. The last one may count as a wrong password.
pub(crate) const BASIC_HEADERS: [&str; 3] =
    ["Authorization: Basic {token}:", "Authorization: Basic {token}", "Authorization: Basic {login}:{token}"];
const MIN_TOKEN_BYTES: usize = 12;
const MAX_GUESSES: usize = 3;

/// The token in the response to a login. `source` is a [`LoginMethod::token`].
pub(crate) fn token_at(response: &ApiResponse, source: &str) -> Option<String> {
    match source.strip_prefix(LoginMethod::IN_HEADER) {
        Some(name) => response.headers(name).next().map(|value| value.trim_start_matches("Bearer ").into()),
        None if source == "." => Some(response.json.as_str().unwrap_or(response.text.trim()).into()),
        None => field_at(&response.json, source).map(plain_text),
    }
}

/// The places of a response whose names say that they have a token, as values of [`LoginMethod::token`].
pub(crate) fn named_sources(response: &ApiResponse) -> Vec<String> {
    let fields = text_fields(response);
    let usual = TOKEN_FIELDS.iter().find_map(|name| fields.iter().find(|field| field_word(field) == *name));
    let mut sources = Vec::from_iter(usual.cloned());
    let is_token = |name: &String| {
        let is_named_so = has_word(name, &["token", "authorization", "jwt"]);
        is_named_so && !has_word(name, &["refresh", "type", "expires", "debug"]) && !mentions_csrf(name)
    };
    sources.extend(header_sources(response).chain(fields).filter(is_token));
    sources.extend(response.json.is_string().then(|| ".".into()));
    distinct(sources).into_iter().take(MAX_GUESSES).collect()
}

/// The other places, whose values look like a token.
pub(crate) fn other_sources(response: &ApiResponse) -> Vec<String> {
    let is_token = |text: String| {
        text.len() >= MIN_TOKEN_BYTES && text.chars().all(|it| it.is_ascii_alphanumeric() || "-_.+/=|~".contains(it))
    };
    let named = named_sources(response);
    let headers = header_sources(response).filter(|it| is_secret_name(it) || has_word(it, &["x", "key"]));
    let mut sources = Vec::from_iter(text_fields(response).into_iter().chain([".".into()]).chain(headers));
    sources.retain(|it| !named.contains(it) && !mentions_csrf(it) && token_at(response, it).is_some_and(is_token));
    sources.sort_by_key(|source| !is_secret_name(source));
    sources.truncate(MAX_GUESSES);
    sources
}

/// The ways to send a token, the likeliest first. `refusal` is the response to a read without one.
pub(crate) fn methods(
    description: &ApiDescription,
    base: &LoginMethod,
    refusal: Option<&ApiResponse>,
) -> Vec<LoginMethod> {
    let with_header = |header: &str| LoginMethod { header: header.into(), ..base.clone() };
    let with_key = |(place, name): (&str, &str)| match place {
        "query" => LoginMethod { query: name.into(), ..base.clone() },
        "cookie" => with_header(&format!("Cookie: {}={{token}}", url_escaped(name))),
        _ => with_header(&format!("{}: {{token}}", url_escaped(name))),
    };
    let mut keys = declared_keys(description, true);
    keys.extend(base.token.strip_prefix(LoginMethod::IN_HEADER).map(|name| ("header", name)));
    keys.retain(|(_, name)| !mentions_csrf(name));
    let has_one_own_key = keys.len() == 1 && !keys.iter().any(|(_, name)| name.eq_ignore_ascii_case("authorization"));
    let mut methods = Vec::from_iter(keys.iter().copied().map(with_key));
    let position = usize::from(has_one_own_key);
    methods.splice(position..position, USUAL_HEADERS.map(with_header));
    methods.extend(refusal.into_iter().flat_map(requested_headers).map(|line| with_header(&line)));
    methods.extend(declared_keys(description, false).difference(&keys).copied().take(MAX_GUESSES).map(with_key));
    let own_headers = keys.iter().filter(|(place, _)| *place == "header");
    methods.extend(own_headers.map(|(_, name)| with_header(&format!("{}: Bearer {{token}}", url_escaped(name)))));
    methods.extend(RARE_HEADERS.map(with_header));
    distinct(methods)
}

/// The headers for a CSRF token that the file declares.
pub(crate) fn csrf_headers(description: &ApiDescription) -> Vec<String> {
    let keys = declared_keys(description, false).into_iter();
    keys.filter(|(place, name)| *place == "header" && mentions_csrf(name)).map(|(_, name)| url_escaped(name)).collect()
}

/// The places and names of the security schemes, and of the parameters that look like credentials.
fn declared_keys(description: &ApiDescription, only_required: bool) -> BTreeSet<(&str, &str)> {
    let mut keys = BTreeSet::from_iter(description.keys.iter().map(|(place, name)| (place.as_str(), name.as_str())));
    for (place, field) in description.endpoints.iter().flat_map(|it| &it.parameters) {
        let is_key =
            if only_required { field.is_required && is_secret_name(&field.name) } else { may_be_key(&field.name) };
        if is_key && ["header", "cookie"].contains(place) {
            keys.insert((place, &field.name));
        }
    }
    keys
}

/// The scheme of `WWW-Authenticate`, and the headers that the body names.
fn requested_headers(refusal: &ApiResponse) -> Vec<String> {
    let schemes = refusal.headers("www-authenticate").filter_map(|challenge| challenge.split([' ', ',']).next());
    let schemes = schemes.filter(|scheme| !scheme.eq_ignore_ascii_case("basic"));
    let names = refusal.text.split(|it: char| !it.is_ascii_alphanumeric() && it != '-');
    let names = names.filter(|name| name.contains('-') && (name.starts_with("X-") || may_be_key(name)));
    let lines = schemes.map(|scheme| format!("Authorization: {} {{token}}", url_escaped(scheme)));
    lines.chain(names.map(|name| format!("{name}: {{token}}"))).take(MAX_GUESSES).collect()
}

fn may_be_key(name: &str) -> bool {
    is_secret_name(name) || mentions_csrf(name) || (has_word(name, &["key"]) && !has_word(name, &["idempotency"]))
}

fn text_fields(response: &ApiResponse) -> Vec<String> {
    scalar_fields(&response.json).into_iter().filter(|(_, value)| value.is_string()).map(|(field, _)| field).collect()
}

fn header_sources(response: &ApiResponse) -> impl Iterator<Item = String> {
    let names = response.head.lines().filter_map(|line| Some(line.split_once(':')?.0));
    names
        .filter(|name| !name.eq_ignore_ascii_case("set-cookie"))
        .map(|name| format!("{}{name}", LoginMethod::IN_HEADER))
}
