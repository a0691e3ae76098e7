//! The one policy on what may be sent. It has two levels.
//!
//! A *disposable* system was started by the run and has no route out, so only a write that would lock
//! the run out is skipped. Any other system is *shared*. There a write needs evidence that it is
//! harmless: it names an object of the run or carries a fresh name, and none of its values can name
//! another object. Names can forbid a write, but never replace that evidence.

use base::names::{is_id, words};
use import::openapi::paths::{noun, singular};
use import::openapi::{Endpoint, InputField, has_word};
use serde_json::Value;

use super::drafts::RequestDraft;
use crate::engine::file::template::plain_text;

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
/// As the last segment, these try a connection to another system.
const CONNECTS: &[&str] = &["test", "ping", "connect", "probe", "verify", "validate", "check"];
/// A server checks such a setting with its own credentials.
const CLOUDS: &[&str] = &["s3", "aws", "gcs", "gcp", "azure", "ldap"];
const GLOBAL: &[&str] =
    &["spawn", "server", "bulk", "batch", "all", "purge", "backup", "cron", "default", "primary", "exec"];
const STOPS_SERVER: &[&str] = &["shutdown", "restart", "reboot", "maintenance", "seal"];
/// While such a rule exists, it may apply to all clients.
const THROTTLES: &[&str] = &["quota", "limit", "ratelimit", "throttle", "firewall"];
const OF_LOGIN: &[&str] = &["login", "logout", "signin", "signup", "token", "password", "impersonate", "totp"];
const OWN_USER: &[&str] = &["register", "me", "self", "myself"];
/// These leave objects at paths that the run does not know.
const MOVES: &[&str] = &["rename", "transfer", "move", "fork", "clone", "copy", "duplicate", "generate", "export"];
const ADDRESSES: &[&str] = &["uri", "link", "website", "homepage", "host", "hostname", "endpoint", "avatar", "phone"];
/// Fields that may lock the run out of its object, or take something from another object.
const PRIVILEGES: &[&str] =
    &["owner", "permission", "admin", "superuser", "staff", "role", "default", "primary", "global", "command"];

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum SafetyLevel {
    Disposable,
    #[default]
    Shared,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct SafetyPolicy {
    pub level: SafetyLevel,
    /// Whether the server outlives the run, so that each object must be found again and removed.
    pub is_attached: bool,
    /// The first page of each list, as it was before the first write.
    pub existing: Vec<Vec<Value>>,
}

impl SafetyPolicy {
    /// For reads, whose values can do no harm.
    pub const UNRESTRICTED: &'static SafetyPolicy =
        &SafetyPolicy { level: SafetyLevel::Disposable, is_attached: false, existing: Vec::new() };

    pub fn is_disposable(&self) -> bool {
        self.level == SafetyLevel::Disposable
    }

    /// Why this write must not be sent.
    pub fn objection(&self, endpoint: &Endpoint) -> Option<&'static str> {
        let (path, last) = literals(endpoint);
        let is_below_object = endpoint.path.contains('{');
        if has_any(&path, OF_LOGIN) || (!is_below_object && has_any(last, OWN_USER)) {
            Some("it concerns the login")
        } else if has_any(last, STOPS_SERVER) {
            Some("it may stop the server")
        } else if self.is_disposable() {
            None
        } else if self.may_call_out(endpoint) {
            Some("it may make the server call out")
        } else if may_be_global(endpoint) || has_any(&path, THROTTLES) {
            Some("it may be a bulk or global write")
        } else if words(last).iter().any(|word| MOVES.contains(&word.as_str())) || last == "forks" {
            Some("it may leave an object that cannot be found again")
        } else {
            None
        }
    }

    fn may_call_out(&self, endpoint: &Endpoint) -> bool {
        let (path, last) = literals(endpoint);
        let sends_mail = has_any(&endpoint.summary, &["send"]) && has_any(&endpoint.summary, &["email"]);
        let is_named_so = has_any(&path, CALLS_OUT) || has_any(&endpoint.summary, SAYS_IT_CALLS_OUT) || sends_mail;
        let fields = || endpoint.body.iter().flat_map(|(_, body)| &body.children);
        let is_below_object = endpoint.path.contains('{');
        let is_message =
            is_below_object && endpoint.method == "POST" && fields().any(|it| it.is_required && is_contact(it));
        let is_of_cloud = has_any(&path, CLOUDS) || fields().any(|field| has_any(&field.name, CLOUDS));
        // Without them, the server connects to a default address.
        let is_connection = ["host", "port"].iter().all(|name| fields().any(|field| field.name == *name));
        let body = endpoint.body.iter().map(|(_, body)| body);
        let mut inputs = body.chain(endpoint.parameters.iter().map(|(_, field)| field));
        is_named_so
            || is_message
            || is_of_cloud
            || is_connection
            || has_word(last, CONNECTS)
            || endpoint.has_callbacks
            || inputs.any(|field| self.requires_address(field))
    }

    /// A server that the run has started may get an address that leads nowhere, as for a bookmark.
    fn requires_address(&self, field: &InputField) -> bool {
        let is_called = self.is_attached || has_any(&field.name, SAYS_IT_CALLS_OUT);
        let is_sent = field.is_required || field.name.is_empty();
        is_sent && ((is_address(field) && is_called) || field.children.iter().any(|it| self.requires_address(it)))
    }

    /// Whether a write to a collection says that it changes what is there, and so may create nothing new.
    pub fn may_overwrite(&self, endpoint: &Endpoint) -> bool {
        let upserts = has_word(&endpoint.summary, &["upsert", "upserts"]) || has_word(&endpoint.path, &["upsert"]);
        changes_existing(endpoint) || (upserts && !self.is_disposable())
    }

    /// Whether an update or an action may set a field that is not required.
    pub fn allows_field(&self, field: &InputField) -> bool {
        if self.is_disposable() { !plan::secret::is_secret_name(&field.name) } else { is_harmless(field) }
    }

    /// Whether a repair may put this value into a field that the server has complained about.
    pub fn allows_repair(&self, draft: &RequestDraft<'_>, field: &InputField, value: &Value) -> bool {
        if self.is_disposable() {
            return true;
        }
        let text = plain_text(value);
        let is_new_account = draft.creates && draft.path.is_empty();
        let is_of_account = is_contact(field) || has_word(&field.name, &["password"]);
        let is_allowed_field = field.is_required || is_harmless(field) || (is_new_account && is_of_account);
        let may_be_called =
            text.contains(".invalid") || text.contains("://") || (text.contains('@') && !is_new_account);
        is_allowed_field && !may_be_called && !has_any(&field.name, CLOUDS)
    }

    /// Whether a made-up or an example value may be sent. `is_quantity` says that the field counts something.
    pub fn allows_value(&self, field: &InputField, value: &Value, is_quantity: bool) -> bool {
        if self.is_disposable() {
            return true;
        }
        match value {
            // A foreign key may be called anything, but it has no bounds and no object has the id 0.
            Value::Number(_) if field.choices.is_empty() => {
                field.kind == "number" || field.has_bounds || is_quantity || *value == 0
            }
            Value::String(text) if field.choices.is_empty() => !self.names_existing(text),
            Value::Bool(false) => true,
            _ => field.choices.len() == 1 || !self.is_held_by_one(&field.name, value),
        }
    }

    fn names_existing(&self, text: &str) -> bool {
        let is_key = |name: &str| is_id(name) || has_word(name, &["name", "slug", "key", "code", "username", "login"]);
        let mut fields = self.existing.iter().flatten().filter_map(Value::as_object).flatten();
        fields.any(|(name, value)| is_key(name) && plain_text(value) == text)
    }

    /// Whether one object has this value and no two share one, as with a default or a natural key.
    fn is_held_by_one(&self, name: &str, value: &Value) -> bool {
        self.existing.iter().any(|list| {
            let values = Vec::from_iter(list.iter().filter_map(|entry| entry.get(name)).filter(|it| **it != false));
            let are_distinct = values.iter().enumerate().all(|(index, it)| !values[..index].contains(it));
            are_distinct && values.contains(&value)
        })
    }
}

/// The literal segments of the path, and the last of them.
fn literals(endpoint: &Endpoint) -> (String, &str) {
    let literals = Vec::from_iter(endpoint.path.split('/').filter(|it| !it.contains('{') && !it.is_empty()));
    (literals.join(" "), literals.last().copied().unwrap_or_default())
}

/// Whether its name suggests that it changes more objects than it names.
pub(super) fn may_be_global(endpoint: &Endpoint) -> bool {
    has_any(literals(endpoint).1, GLOBAL)
}

/// Whether a write that names a user may change that user, and not only a membership.
pub(super) fn may_harm_user(endpoint: &Endpoint) -> bool {
    has_any(&noun(&endpoint.path), &["user", "account", "block", "ban"])
}

/// Whether a field that is not required is unlikely to have an effect beyond its object.
pub(super) fn is_harmless(field: &InputField) -> bool {
    let is_risky = [CALLS_OUT, ADDRESSES, PRIVILEGES].iter().any(|list| has_any(&field.name, list));
    !is_risky && !is_address(field) && !is_contact(field) && !plan::secret::is_secret_name(&field.name)
}

pub(super) fn changes_existing(endpoint: &Endpoint) -> bool {
    let is_singleton = ["setting", "config", "configuration", "preference"].contains(&noun(&endpoint.path).as_str());
    is_singleton || has_word(&endpoint.summary, &["update", "replace", "replaces", "overwrite", "change", "all", "my"])
}

pub(super) fn is_contact(field: &InputField) -> bool {
    field.format == "email" || has_any(&field.name, &["email", "mail", "phone", "mobile", "recipient"])
}

fn is_address(field: &InputField) -> bool {
    ["uri", "url", "uri-reference", "hostname", "ipv4", "ipv6"].contains(&field.format.as_str())
}

fn has_any(text: &str, list: &[&str]) -> bool {
    words(text).iter().any(|word| list.contains(&word.as_str()) || list.contains(&singular(word).as_str()))
}
