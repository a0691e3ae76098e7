//! Proposes the requests that take credentials, the likeliest first.

use base::names::words;
use import::openapi::paths::{parameters, shape};
use import::openapi::{ApiDescription, Endpoint, InputField, TokenFlow, has_word};
use serde_json::{Map, Value};

use super::{distinct, last_word, prefixes};
use crate::engine::file::template::{FORM, RequestTemplate, url_escaped, url_escaped_template};
use crate::engine::file::{ApiFile, LoginMethod};
use crate::openapi::proposing::bodies::{BodyMaker, Fullness};
use crate::openapi::proposing::paths::PathMap;
use crate::openapi::proposing::safety::{self, SafetyPolicy};
use crate::openapi::proposing::server::path_of;

const LOGIN_ENDS: [&str; 11] =
    ["login", "signin", "token", "tokens", "accesstoken", "session", "sessions", "auth", "authenticate", "pair", "jwt"];
const SIGN_UP_ENDS: [&str; 8] = ["register", "signup", "registration", "users", "user", "accounts", "account", "open"];
/// Requests with these words take a password, but for another purpose.
const OTHER_PURPOSES: [&str; 13] = [
    "register", "signup", "up", "setup", "reset", "change", "set", "update", "delete", "remove", "disable", "enable",
    "confirm",
];
const NAME_FIELDS: [&str; 7] = ["username", "user", "login", "name", "identity", "identifier", "usernameoremail"];
/// Where frameworks put a login: below any prefix of the API, and as a page at the root.
const USUAL_PATHS: [&str; 8] =
    ["/login", "/auth/login", "/auth/token", "/token", "/authenticate", "/login/", "/auth/login/", "/token/"];
const USUAL_ROOT_PATHS: [&str; 4] = ["/api-token-auth/", "/api-auth/login/", "/accounts/login/", "/admin/login/"];
const PASSWORD: (&str, &str) = ("password", "{password}");
const MAX_FLOWS: usize = 4;

/// What is known about the name of the user.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum UserName {
    /// The application may know the user by the name or by the address.
    MadeUp,
    Plain,
    Address,
}

pub(crate) fn sign_ups(description: &ApiDescription) -> Vec<RequestTemplate> {
    let fillers = ["{login}", "{email}"].map(|name| CredentialFiller { name, login_of: None, scope: "" });
    filled(description, &ending_in(description, &SIGN_UP_ENDS), &fillers)
}

/// The logins that the file describes, as paths or as a `tokenUrl`.
pub(crate) fn declared_logins(description: &ApiDescription, user: UserName) -> Vec<RequestTemplate> {
    let flows = Vec::from_iter(description.token_flows.iter().take(MAX_FLOWS));
    let token_paths = Vec::from_iter(flows.iter().flat_map(|flow| flow_paths(description, flow)));
    let mut endpoints = Vec::from_iter(plain_posts(description).filter(|it| token_paths.contains(&it.path)));
    endpoints.extend(ending_in(description, &LOGIN_ENDS));
    let mut requests = listed_logins(description, &endpoints, user);
    // Few attempts may fail, so each flow gets its standard request before any gets its second.
    for variant in 0..3 {
        for flow in &flows {
            requests
                .extend(flow_paths(description, flow).iter().map(|path| flow_requests(flow, path)[variant].clone()));
        }
    }
    let has_login_word = |it: &&Endpoint| has_word(&it.path, &LOGIN_ENDS) || has_word(&it.summary, &LOGIN_ENDS);
    let others = plain_posts(description).filter(has_login_word).filter(|it| may_be_login(description, it));
    requests.extend(listed_logins(description, &Vec::from_iter(others), user));
    distinct(requests)
}

/// Further guesses, for an API that refuses anonymous users. `pages` are the paths to which it redirects them.
pub(crate) fn guessed_logins(description: &ApiDescription, user: UserName, pages: &[String]) -> Vec<RequestTemplate> {
    let mut requests = Vec::new();
    let is_named_so = |it: &&Endpoint| parameters(&it.path).is_empty() && LOGIN_ENDS.contains(&&*last_word(&it.path));
    for endpoint in description.endpoints.iter().filter(is_named_so) {
        requests.extend(undescribed_logins(endpoint, user));
    }
    // A name, a password, and perhaps "remember me".
    let is_small = |it: &&Endpoint| it.body.as_ref().is_some_and(|(_, body)| body.children.len() <= 3);
    let small = plain_posts(description).filter(is_small).filter(|it| may_be_login(description, it));
    let harmless = small.filter(|it| !it.answers_created && SafetyPolicy::default().objection(it).is_none());
    requests.extend(listed_logins(description, &Vec::from_iter(harmless), user));
    let mut paths = pages.to_vec();
    for prefix in prefixes(description) {
        paths.extend(USUAL_PATHS.map(|path| format!("{prefix}{path}")));
    }
    paths.extend(USUAL_ROOT_PATHS.map(String::from));
    for path in paths.iter().filter(|path| !is_listed(description, path)) {
        requests.extend(usual_requests(path, user));
    }
    distinct(requests)
}

/// Whether a `POST` of the file has this path, perhaps as the value of a parameter.
pub(crate) fn is_listed(description: &ApiDescription, path: &str) -> bool {
    let fits = |listed: &str| {
        shape(listed).count() == shape(path).count()
            && shape(listed).zip(shape(path)).all(|(listed, segment)| listed == segment || listed == "{}")
    };
    description.endpoints.iter().any(|it| it.method == "POST" && fits(&it.path))
}

/// The same login with the server's default scopes, if it asks for others.
pub(crate) fn without_scope(request: &RequestTemplate) -> Option<RequestTemplate> {
    let body = match serde_json::from_str::<Map<String, Value>>(&request.body) {
        Ok(fields) => Value::from_iter(fields.into_iter().filter(|(name, _)| name != "scope")).to_string(),
        Err(_) => Vec::from_iter(request.body.split('&').filter(|field| !field.starts_with("scope="))).join("&"),
    };
    (body != request.body).then(|| RequestTemplate { body, ..request.clone() })
}

fn plain_posts(description: &ApiDescription) -> impl Iterator<Item = &Endpoint> {
    description.endpoints.iter().filter(|it| it.method == "POST" && parameters(&it.path).is_empty())
}

fn ending_in<'d>(description: &'d ApiDescription, ends: &[&str]) -> Vec<&'d Endpoint> {
    let found = ends.iter().flat_map(|end| plain_posts(description).filter(move |it| last_word(&it.path) == *end));
    let mut found = Vec::from_iter(found.filter(|it| !safety::changes_existing(it)));
    found.sort_by_key(|it| has_word(&it.path, &["admin"]));
    found
}

/// A login stores nothing, so its path has no other method.
fn may_be_login(description: &ApiDescription, endpoint: &Endpoint) -> bool {
    let is_stored =
        description.endpoints.iter().any(|it| it.path == endpoint.path && matches!(it.method, "GET" | "PUT"));
    let is_sign_up = SIGN_UP_ENDS.contains(&last_word(&endpoint.path).as_str());
    let has_other_purpose = has_word(&endpoint.path, &OTHER_PURPOSES) || has_word(&endpoint.summary, &OTHER_PURPOSES);
    !is_stored && !is_sign_up && !has_other_purpose && !safety::changes_existing(endpoint)
}

/// Where the tested server may have a `tokenUrl`. Files disagree on what a relative one is relative to,
/// and an absolute one often has the host of another installation.
fn flow_paths(description: &ApiDescription, flow: &TokenFlow) -> Vec<String> {
    let Some(path) = path_of(&flow.url) else { return Vec::new() };
    if flow.url.contains("//") {
        return vec![path];
    }
    let mut prefixes = prefixes(description);
    prefixes.retain(|prefix| prefix.is_empty() || !path.starts_with(&format!("{prefix}/")));
    let mut paths = Vec::from_iter(prefixes.iter().map(|prefix| format!("{prefix}{path}")));
    if flow.url.starts_with('/') {
        paths.reverse();
    }
    paths
}

/// The form of RFC 6749, and two common deviations.
fn flow_requests(flow: &TokenFlow, path: &str) -> [RequestTemplate; 3] {
    let scope = scope(flow);
    let mut grant = vec![("grant_type", flow.grant)];
    if !scope.is_empty() {
        grant.push(("scope", &scope));
    }
    if flow.grant == "password" {
        let user = [("username", "{login}"), PASSWORD];
        let all = [&grant[..], &user].concat();
        return [as_form(path, &all), as_json(path, &user), as_json(path, &all)];
    }
    let all = [&grant[..], &[("client_id", "{login}"), ("client_secret", "{password}")]].concat();
    [with_basic(as_form(path, &grant)), as_form(path, &all), as_json(path, &all)]
}

/// A brace from the file must not begin a placeholder.
fn scope(flow: &TokenFlow) -> String {
    Vec::from_iter(flow.scopes.iter().map(String::as_str).filter(|scope| !scope.contains('{'))).join(" ")
}

/// For a login whose credentials the file does not show in JSON or in a form.
fn undescribed_logins(endpoint: &Endpoint, user: UserName) -> Vec<RequestTemplate> {
    let query = Vec::from_iter(endpoint.parameters.iter().filter(|it| it.0 == "query").map(|it| it.1.clone()));
    let bare = RequestTemplate::new(endpoint.method, &endpoint.path);
    if let ("GET" | "POST", Some(name), Some(password)) = (endpoint.method, name_field(&query), password_field(&query))
    {
        let query = form_text(&[(&name.name, "{login}"), (&password.name, "{password}")]);
        return vec![RequestTemplate { path: format!("{}?{query}", endpoint.path), ..bare }];
    }
    let usual = usual_requests(&endpoint.path, user);
    match (endpoint.method, &endpoint.body) {
        ("GET", _) if !endpoint.path.trim_end_matches('/').ends_with('s') => vec![with_basic(bare)],
        ("POST", None) => [with_basic(bare)].into_iter().chain(usual).collect(),
        ("POST", Some((media_type, body))) if body.children.is_empty() || media_type.starts_with("multipart") => {
            usual.into()
        }
        _ => Vec::new(),
    }
}

fn usual_requests(path: &str, user: UserName) -> [RequestTemplate; 3] {
    let name = if user == UserName::Address { "email" } else { "username" };
    // Only a strict server minds the fields that it does not know.
    let mut all = Vec::from(["username", "email", "login", "user", "identifier"].map(|name| (name, "{login}")));
    all.push(PASSWORD);
    [as_json(path, &[(name, "{login}"), PASSWORD]), as_form(path, &all), as_json(path, &all)]
}

fn as_json(path: &str, fields: &[(&str, &str)]) -> RequestTemplate {
    RequestTemplate { body: Value::from_iter(fields.iter().copied()).to_string(), ..RequestTemplate::new("POST", path) }
}

fn as_form(path: &str, fields: &[(&str, &str)]) -> RequestTemplate {
    let headers = vec![format!("Content-Type: {FORM}")];
    RequestTemplate { headers, body: form_text(fields), ..RequestTemplate::new("POST", path) }
}

/// Sorted like the form of a listed request, so that no login is proposed twice.
fn form_text(fields: &[(&str, &str)]) -> String {
    let pair = |(name, value): &(&str, &str)| format!("{}={}", url_escaped(name), url_escaped_template(value));
    let mut pairs = Vec::from_iter(fields.iter().map(pair));
    pairs.sort();
    pairs.join("&")
}

fn with_basic(mut request: RequestTemplate) -> RequestTemplate {
    request.headers.push(LoginMethod::BASIC.into());
    request
}

fn listed_logins(description: &ApiDescription, endpoints: &[&Endpoint], user: UserName) -> Vec<RequestTemplate> {
    let scope = description.token_flows.first().map(scope).unwrap_or_default();
    let filler = |name| CredentialFiller { name, login_of: Some(user), scope: &scope };
    let mut fillers = vec![filler("{login}")];
    fillers.extend((user == UserName::MadeUp).then(|| filler("{email}")));
    let mut requests = filled(description, endpoints, &fillers);
    if user == UserName::Plain {
        // A field called `email` may take a name too.
        let with_name =
            |it: &RequestTemplate| RequestTemplate { body: it.body.replace("{email}", "{login}"), ..it.clone() };
        requests = requests.into_iter().flat_map(|request| [with_name(&request), request]).collect();
    }
    requests
}

fn filled(
    description: &ApiDescription,
    endpoints: &[&Endpoint],
    fillers: &[CredentialFiller<'_>],
) -> Vec<RequestTemplate> {
    let map = PathMap::new(&description.endpoints, SafetyPolicy::UNRESTRICTED.clone());
    let api = ApiFile::default();
    let maker = BodyMaker::new(&api, &map);
    let mut requests = Vec::new();
    for endpoint in endpoints {
        let bodies = fillers.iter().filter_map(|filler| filler.object(&maker, &endpoint.body.as_ref()?.1));
        requests.extend(bodies.flat_map(|body| maker.request(endpoint, &[], Some(&body))));
    }
    // Without a name, it may as well set a password.
    let is_complete =
        |it: &RequestTemplate| it.has("login") || it.has("email") || LOGIN_ENDS.contains(&&*last_word(it.bare_path()));
    distinct(requests.into_iter().filter(|request| request.has("password") && is_complete(request)))
}

/// Puts credentials into a body that the file describes.
struct CredentialFiller<'a> {
    /// The placeholder for the user's name.
    name: &'a str,
    /// `None` for a sign-up.
    login_of: Option<UserName>,
    scope: &'a str,
}

impl CredentialFiller<'_> {
    fn object(&self, maker: &BodyMaker<'_>, object: &InputField) -> Option<Value> {
        let sent = object.children.iter().filter(|field| !self.is_other_name(field, &object.children));
        let fields = sent.filter_map(|it| Some((it.name.clone(), self.value(maker, it, &object.children)?)));
        Some(Map::from_iter(fields)).filter(|fields| !fields.is_empty()).map(Value::from)
    }

    fn value(&self, maker: &BodyMaker<'_>, field: &InputField, siblings: &[InputField]) -> Option<Value> {
        let is_field = |other: Option<&InputField>| other.is_some_and(|other| other.name == field.name);
        let is_client = password_field(siblings).is_some_and(|it| has_word(&it.name, &["client"]));
        match words(&field.name).concat().as_str() {
            _ if field.kind == "object" => self.object(maker, field),
            "granttype" if is_client => Some("client_credentials".into()),
            "granttype" => Some("password".into()),
            "scope" if is_text(field) && !self.scope.is_empty() => Some(self.scope.into()),
            _ if is_password(field) || is_field(password_field(siblings)) => Some("{password}".into()),
            _ if is_address(field) => Some("{email}".into()),
            _ if is_name(field) || is_field(name_field(siblings)) => Some(self.name.into()),
            _ if field.is_required => Some(maker.value(field, Fullness::Required)).filter(|it| !it.is_null()),
            // Such as the provider that checks the password. Many files mark nothing as required.
            _ if self.login_of.is_some() && !siblings.iter().any(|it| it.is_required) => {
                field.choices.first().filter(|choice| !choice.to_string().contains('{')).cloned()
            }
            _ => None,
        }
    }

    /// Where a login takes a name or an address, only the one that the user has given is right.
    fn is_other_name(&self, field: &InputField, siblings: &[InputField]) -> bool {
        match self.login_of {
            _ if field.is_required => false,
            Some(UserName::Plain) => is_address(field) && siblings.iter().any(is_name),
            Some(UserName::Address) => is_name(field) && siblings.iter().any(is_address),
            Some(UserName::MadeUp) | None => false,
        }
    }
}

fn password_field(fields: &[InputField]) -> Option<&InputField> {
    let is_secret = |field: &&InputField| {
        is_text(field)
            && (field.format == "password" || has_word(&field.name, &["secret", "passphrase", "passcode", "pin"]))
    };
    fields.iter().find(|field| is_password(field)).or_else(|| fields.iter().find(is_secret))
}

/// By its name, or else the likeliest text beside a password.
fn name_field(fields: &[InputField]) -> Option<&InputField> {
    let password = password_field(fields)?;
    let is_other = |it: &InputField| is_password(it) || has_word(&it.name, &["grant", "scope", "token", "code"]);
    let texts = fields.iter().filter(|it| is_text(it) && it.name != password.name && !is_other(it));
    texts.min_by_key(|it| {
        let has_name_word = has_word(&it.name, &NAME_FIELDS) || has_word(&it.name, &["account", "id"]);
        (!is_name(it) && !is_address(it), !it.is_required, !has_name_word)
    })
}

fn is_password(field: &InputField) -> bool {
    is_text(field) && (words(&field.name).concat().contains("passw") || has_word(&field.name, &["pass", "pwd", "pw"]))
}

fn is_name(field: &InputField) -> bool {
    is_text(field) && NAME_FIELDS.contains(&words(&field.name).concat().as_str())
}

fn is_address(field: &InputField) -> bool {
    is_text(field) && matches!(words(&field.name).concat().as_str(), "email" | "emailaddress" | "mail")
}

fn is_text(field: &InputField) -> bool {
    matches!(field.kind.as_str(), "string" | "") && field.choices.is_empty()
}
