//! Proposes how to log in: the requests that take credentials, and where a token goes.

use openapi::paths::{parameters, shape};
use openapi::{ApiDescription, Endpoint, InputField, has_word, words};
use serde_json::{Map, Value};

use super::bodies::{BodyMaker, Fullness};
use super::paths::PathMap;
use super::safety::{self, SafetyPolicy};
use crate::file::template::{RequestTemplate, plain_text, scalar_fields, url_escaped};
use crate::file::{ApiFile, LoginMethod};

pub(crate) const LOGIN_ENDS: [&str; 11] =
    ["login", "signin", "token", "tokens", "accesstoken", "session", "sessions", "auth", "authenticate", "pair", "jwt"];
pub(crate) const SIGN_UP_ENDS: [&str; 8] =
    ["register", "signup", "registration", "users", "user", "accounts", "account", "open"];
const OWN_USER_ENDS: [&str; 6] = ["me", "self", "user", "whoami", "profile", "current"];
const MAX_PROBES: usize = 12;

/// A few reads that probably need a login.
pub(crate) fn probes(description: &ApiDescription) -> Vec<RequestTemplate> {
    let map = PathMap::new(&description.endpoints, SafetyPolicy::default());
    let api = ApiFile::default();
    let maker = BodyMaker::new(&api, &map);
    let is_collection = |path: &str| {
        ["POST", "PUT"].iter().any(|method| map.find(method, path).is_some_and(|it| map.policy.objection(it).is_none()))
    };
    let is_probe = |it: &&Endpoint| {
        it.method == "GET"
            && parameters(&it.path).is_empty()
            && (is_about_own_user(&it.path) || is_collection(&it.path))
    };
    let mut reads = Vec::from_iter(description.endpoints.iter().filter(is_probe));
    reads.sort_by_key(|read| (!is_about_own_user(&read.path), has_word(&read.path, &["admin"]), read.path.len()));
    reads.into_iter().take(MAX_PROBES).flat_map(|read| maker.request(read, &[], None)).collect()
}

/// The ways to send a token, the likeliest first.
pub(crate) fn token_methods(description: &ApiDescription, base: &LoginMethod) -> Vec<LoginMethod> {
    let with_header = |header: String| LoginMethod { header, ..base.clone() };
    let parameters = description
        .endpoints
        .iter()
        .flat_map(|it| &it.parameters)
        .filter(|(place, it)| it.is_required && ["header", "cookie"].contains(place));
    let declared = description.keys.iter().map(|(place, name)| (place.as_str(), name));
    let undeclared =
        parameters.filter(|(_, it)| plan::secret::is_secret_name(&it.name)).map(|(place, it)| (*place, &it.name));
    let keys = std::collections::BTreeSet::from_iter(declared.chain(undeclared));
    let mut methods = Vec::new();
    for (place, name) in &keys {
        methods.push(match *place {
            "query" => LoginMethod { query: name.to_string(), ..base.clone() },
            "cookie" => with_header(format!("Cookie: {}={{token}}", url_escaped(name))),
            _ => with_header(format!("{}: {{token}}", url_escaped(name))),
        });
    }
    let usual = ["Bearer ", "Token ", ""].map(|prefix| with_header(format!("Authorization: {prefix}{{token}}")));
    let has_one_own_key = keys.len() == 1 && !keys.iter().any(|(_, name)| name.eq_ignore_ascii_case("authorization"));
    let position = usize::from(has_one_own_key);
    methods.splice(position..position, usual);
    methods
}

/// The requests with a password whose paths end so. The user's name may have to be an address.
pub(crate) fn credential_requests(description: &ApiDescription, ends: &[&str]) -> Vec<RequestTemplate> {
    let map = PathMap::new(&description.endpoints, SafetyPolicy::UNRESTRICTED.clone());
    let api = ApiFile::default();
    let maker = BodyMaker::new(&api, &map);
    let mut requests = Vec::new();
    for end in ends {
        let is_candidate =
            |it: &&Endpoint| it.method == "POST" && parameters(&it.path).is_empty() && last_word(&it.path) == *end;
        for endpoint in description.endpoints.iter().filter(is_candidate).filter(|it| !safety::changes_existing(it)) {
            for name in ["{login}", "{email}"] {
                let body = endpoint.body.as_ref().and_then(|(_, body)| credentials(&maker, body, name));
                requests
                    .extend(maker.request(endpoint, &[], body.as_ref()).ok().filter(|request| request.has("password")));
            }
        }
    }
    requests.dedup();
    requests
}

fn credentials(maker: &BodyMaker<'_>, field: &InputField, name: &str) -> Option<Value> {
    let is_text = matches!(field.kind.as_str(), "string" | "") && field.choices.is_empty();
    let joined = words(&field.name).concat();
    match joined.as_str() {
        _ if field.kind == "object" => {
            let fields = field.children.iter().filter_map(|it| Some((it.name.clone(), credentials(maker, it, name)?)));
            Some(Map::from_iter(fields)).filter(|fields| !fields.is_empty()).map(Value::from)
        }
        "granttype" => Some("password".into()),
        _ if is_text && (joined.contains("passw") || joined == "pass") => Some("{password}".into()),
        "email" | "emailaddress" if is_text => Some("{email}".into()),
        "username" | "user" | "login" | "name" | "identity" | "identifier" | "usernameoremail" if is_text => {
            Some(name.into())
        }
        _ if field.is_required => maker.value(field, Fullness::Required).ok(),
        _ => None,
    }
}

/// The field with the token, and its value.
pub(crate) fn token_in(response: &Value) -> Option<(String, String)> {
    const NAMES: [&str; 10] =
        ["accesstoken", "token", "access", "jwt", "authtoken", "idtoken", "sessiontoken", "apikey", "key", "bearer"];
    if let Some(token) = response.as_str() {
        return Some((".".into(), token.into()));
    }
    text_field(response, &NAMES)
}

pub(crate) fn own_name(response: &Value) -> Option<String> {
    text_field(response, &["login", "username", "name"]).map(|(_, name)| name)
}

fn text_field(response: &Value, names: &[&str]) -> Option<(String, String)> {
    let fields = scalar_fields(response);
    let named = |name: &&str| {
        fields.iter().find(|(path, value)| value.is_string() && last_word(&path.replace('.', "/")) == *name)
    };
    names.iter().find_map(named).map(|(path, value)| (path.clone(), plain_text(value)))
}

pub(crate) fn is_about_own_user(path: &str) -> bool {
    OWN_USER_ENDS.contains(&last_word(path).as_str())
}

/// `accesstoken` for `/login/access-token`.
fn last_word(path: &str) -> String {
    words(shape(path).last().unwrap_or_default()).concat()
}
