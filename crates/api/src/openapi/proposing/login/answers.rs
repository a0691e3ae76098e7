//! What a response says about a login, and about its user.

use base::names::words;
use import::openapi::has_word;
use serde_json::Value;

use super::{csrf, field_word};
use crate::engine::file::template::{plain_text, scalar_fields};
use crate::engine::judging::answers::{ApiResponse, admits_failure};
use crate::openapi::proposing::server::path_of;

/// With these a server refuses the form of a request, before it looks at the password.
const MALFORMED_WORDS: [&str; 7] = ["required", "missing", "unsupported", "parse", "json", "scope", "dictionary"];
const ID_FIELDS: [&str; 6] = ["userid", "id", "pk", "uuid", "uid", "sub"];
const NAME_FIELDS: [&str; 3] = ["login", "username", "name"];

/// Whether it clearly asks for a login.
pub(crate) fn demands_login(response: &ApiResponse) -> bool {
    let is_code = |(name, value): (&String, &Value)| {
        has_word(name, &["code", "status"]) && matches!(plain_text(value).as_str(), "401" | "403")
    };
    let has_code = response.json.as_object().is_some_and(|fields| fields.iter().any(is_code));
    matches!(response.meaning, 401 | 403) || has_code || login_page(response).is_some()
}

/// The path of the login page, if the response redirects to one.
pub(crate) fn login_page(response: &ApiResponse) -> Option<String> {
    let path = path_of(response.redirect()?.split(['?', ';']).next()?)?;
    let name = words(path.trim_end_matches(".html").trim_end_matches(".php")).concat();
    (name.ends_with("login") || name.ends_with("signin")).then_some(path)
}

/// Whether it is a success, also by its body.
pub(crate) fn is_served(response: &ApiResponse) -> bool {
    response.is_success() && !demands_login(response) && !admits_failure(&response.json)
}

/// Whether a read gives more with a session than it gave without one.
pub(crate) fn is_opened(anonymous: &ApiResponse, response: &ApiResponse) -> bool {
    is_served(response) && (!is_served(anonymous) || filled_parts(&response.json) > filled_parts(&anonymous.json))
}

/// The length of a list does not count, because others may write to it.
fn filled_parts(value: &Value) -> usize {
    match value {
        Value::Null | Value::Bool(false) => 0,
        Value::String(text) => usize::from(!text.is_empty()),
        Value::Array(items) => 1 + usize::from(!items.is_empty()),
        Value::Object(fields) => 1 + fields.values().map(filled_parts).sum::<usize>(),
        _ => 1,
    }
}

/// Whether a login was sent to a path that has none. A single-page application has its page everywhere.
pub(crate) fn is_wrong_path(response: &ApiResponse) -> bool {
    let is_page = response.is_success() && response.text.trim_start().starts_with('<');
    matches!(response.status, 301 | 307 | 308 | 404 | 405 | 501) || (is_page && !response.text.contains("password"))
}

/// Whether a login was refused before its password was checked.
pub(crate) fn is_malformed(response: &ApiResponse) -> bool {
    let names_mistake = matches!(response.status, 400 | 422) && has_word(&response.text, &MALFORMED_WORDS);
    names_mistake || matches!(response.status, 406 | 415) || csrf::is_refusal(response)
}

/// Whether two refusals are the same, apart from times, ids and paths.
pub(crate) fn is_same_refusal(one: &ApiResponse, other: &ApiResponse) -> bool {
    let wording = |response: &ApiResponse| {
        let parts = response.text.split([' ', '"']);
        String::from_iter(parts.filter(|part| !part.contains(|it: char| it.is_ascii_digit() || it == '/')))
    };
    one.status == other.status && wording(one) == wording(other)
}

pub(crate) fn own_name(record: &Value) -> Option<String> {
    let fields = scalar_fields(record);
    let named = |name: &&str| fields.iter().find(|(field, value)| value.is_string() && field_word(field) == *name);
    NAME_FIELDS.iter().find_map(named).map(|(_, value)| plain_text(value))
}

/// The field with the user's id, in the response from `path`. `names` are those that the user is known to have.
///
/// An id counts beside such a name. It also counts if the field, its object or the path is called after a user.
/// Without an id, the name is the key.
pub(crate) fn own_id_field(path: &str, body: &Value, names: &[String]) -> Option<String> {
    let fields = scalar_fields(body);
    let is_own_name = |(field, value): &&(String, Value)| match names {
        [] => ["login", "username"].contains(&field_word(field).as_str()),
        _ => names.iter().any(|name| name.eq_ignore_ascii_case(&plain_text(value))),
    };
    let own_names = Vec::from_iter(fields.iter().filter(is_own_name).map(|(field, _)| field));
    let rank = |field: &String| {
        let kind = ID_FIELDS.iter().position(|id| *id == field_word(field))?;
        let object = enclosing(field);
        let is_beside_name =
            own_names.iter().any(|name| enclosing(name) == object || enclosing(name) == format!("{object}.attributes"));
        let is_called_so = kind == 0 || field_word(object) == "user";
        let is_subject = ["", "data", "result"].contains(&object) && is_path_of_user(path);
        (is_beside_name || is_called_so || is_subject).then_some((!is_beside_name, field.matches('.').count(), kind))
    };
    let id = fields.iter().filter_map(|(field, _)| Some((rank(field)?, field))).min().map(|(_, field)| field);
    id.or(own_names.into_iter().min_by_key(|field| field.contains("mail"))).cloned()
}

/// `/api/v1/me` and `/users/current`, but not `/teams/current`.
fn is_path_of_user(path: &str) -> bool {
    let mut words = words(path);
    words.retain(|word| {
        !["api", "auth", "json"].contains(&word.as_str()) && !word.ends_with(|it: char| it.is_ascii_digit())
    });
    match Vec::from_iter(words.iter().map(String::as_str))[..] {
        ["me" | "self" | "profile"] | [.., "user" | "users", "me" | "self" | "current"] => true,
        [.., last] => ["user", "users", "myself", "whoami", "userinfo", "register", "signup"].contains(&last),
        [] => false,
    }
}

fn enclosing(field: &str) -> &str {
    field.rsplit_once('.').map_or("", |(object, _)| object)
}
