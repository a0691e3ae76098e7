//! Which writes are never sent. Beyond this, a write must name an object that the run has created.
//! These rules go by names, so they are a guess.

use openapi::{Endpoint, InputField, has_word, words};

use super::paths::{noun, singular};

const CALLS_OUT: &[&str] = &[
    "automation",
    "hook",
    "webhook",
    "callback",
    "mirror",
    "migrate",
    "migration",
    "mail",
    "email",
    "smtp",
    "sms",
    "invite",
    "invitation",
    "notify",
    "notifier",
    "notification",
    "send",
    "resend",
    "import",
    "sync",
    "scrape",
    "crawl",
    "remote",
    "federation",
    "url",
];
/// The same for a summary, in which the other words are mostly harmless.
const SAYS_IT_CALLS_OUT: &[&str] = &["hook", "webhook", "callback", "mirror", "mail", "sms", "notify"];
const GLOBAL: &[&str] = &[
    "spawn",
    "server",
    "bulk",
    "batch",
    "all",
    "purge",
    "backup",
    "shutdown",
    "restart",
    "reboot",
    "cron",
    "maintenance",
    "default",
    "primary",
    "exec",
];
const OF_LOGIN: &[&str] = &["login", "logout", "signin", "signup", "token", "password", "impersonate", "totp"];
const OWN_USER: &[&str] = &["register", "me", "self", "myself"];
/// These leave objects at paths that the run does not know.
const MOVES: &[&str] = &["rename", "transfer", "move", "fork", "clone", "copy", "duplicate", "generate", "export"];
const ADDRESSES: &[&str] = &["uri", "link", "website", "homepage", "host", "hostname", "endpoint", "avatar", "phone"];
/// Fields that may lock the run out of its object, or take something from another object.
const PRIVILEGES: &[&str] =
    &["owner", "permission", "admin", "superuser", "staff", "role", "default", "primary", "global", "command"];

/// Why this write must not be sent.
pub(super) fn objection(endpoint: &Endpoint, is_attached: bool) -> Option<&'static str> {
    let literals = Vec::from_iter(endpoint.path.split('/').filter(|segment| !segment.contains('{')));
    let path = literals.join(" ");
    let last = literals.iter().rfind(|segment| !segment.is_empty()).copied().unwrap_or_default();
    let inputs = endpoint.body.iter().map(|(_, body)| body).chain(endpoint.parameters.iter().map(|(_, field)| field));
    let sends_mail = has_any(&endpoint.summary, &["send"]) && has_any(&endpoint.summary, &["email"]);
    let is_named_so = has_any(&path, CALLS_OUT) || has_any(&endpoint.summary, SAYS_IT_CALLS_OUT) || sends_mail;
    let is_below_object = endpoint.path.contains('{');
    let mut fields = endpoint.body.iter().flat_map(|(_, body)| &body.children);
    let is_message = is_below_object && endpoint.method == "POST" && fields.any(|it| it.is_required && is_contact(it));
    if is_named_so
        || is_message
        || endpoint.has_callbacks
        || inputs.into_iter().any(|field| requires_address(field, is_attached))
    {
        Some("it may make the server call out")
    } else if has_any(last, GLOBAL) {
        Some("it may be a bulk or global write")
    } else if has_any(&path, OF_LOGIN) || (!is_below_object && has_any(last, OWN_USER)) {
        Some("it concerns the login")
    } else if words(last).iter().any(|word| MOVES.contains(&word.as_str())) || last == "forks" {
        Some("it may leave an object that cannot be found again")
    } else {
        None
    }
}

/// Whether a write that names a user may change that user, and not only a membership.
pub(super) fn may_harm_user(endpoint: &Endpoint) -> bool {
    has_any(&noun(&endpoint.path), &["user", "account", "block", "ban"])
}

/// Whether a field may be sent although it is not required.
pub(super) fn is_harmless(field: &InputField) -> bool {
    let is_risky = [CALLS_OUT, ADDRESSES, PRIVILEGES].iter().any(|list| has_any(&field.name, list));
    !is_risky && !is_address(field) && !is_contact(field) && !plan::secret::is_secret_name(&field.name)
}

/// A server that the run has started may get an address that leads nowhere, as for a bookmark.
fn requires_address(field: &InputField, is_attached: bool) -> bool {
    let is_called = is_attached || has_any(&field.name, SAYS_IT_CALLS_OUT);
    let is_sent = field.is_required || field.name.is_empty();
    is_sent
        && ((is_address(field) && is_called) || field.children.iter().any(|child| requires_address(child, is_attached)))
}

/// Whether a write to a collection says that it changes what is there, and so creates nothing new.
pub(super) fn changes_existing(endpoint: &Endpoint) -> bool {
    let is_singleton = ["setting", "config", "configuration", "preference"].contains(&noun(&endpoint.path).as_str());
    is_singleton || has_word(&endpoint.summary, &["update", "replace", "replaces", "overwrite", "change", "all", "my"])
}

pub(super) fn is_contact(field: &InputField) -> bool {
    field.format == "email" || has_any(&field.name, &["email", "phone", "mobile", "recipient"])
}

fn is_address(field: &InputField) -> bool {
    ["uri", "url", "uri-reference", "hostname", "ipv4", "ipv6"].contains(&field.format.as_str())
}

fn has_any(text: &str, list: &[&str]) -> bool {
    words(text).iter().any(|word| list.contains(&word.as_str()) || list.contains(&singular(word).as_str()))
}
