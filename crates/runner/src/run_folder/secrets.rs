//! Keeps secrets out of a run's output, and decides where a plan may use `{env.NAME}`.
//!
//! [`plan::secret`] redacts each file as it is written. This module registers the secrets of a plan,
//! and redacts the errors that the library returns. `late` handles secrets that appear during a run.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, RandomState};
use std::path::{Path, PathBuf};
use std::sync::{LazyLock, OnceLock};

use plan::secret::{Secrets, redact};
use plan::{Diagnostics, Document, EffectivePlan, OverrideSecrets};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use sut::{MessageRecord, RunError};

mod late;
#[cfg(test)]
mod tests;

pub use late::may_learn_secrets;
pub(crate) use late::{logs_have_secret, redact_folder};

/// The settings and sections that may use `{env.NAME}`.
const VARIABLE_SETTINGS: [&str; 6] =
    ["system", "client", "fixture", "faults.commands", "workload.file", "workload.data"];
/// Those of scenarios, whose placeholders may also name columns.
const SCENARIO_SETTINGS: [&str; 7] = [
    "workload.scenario",
    "workload.audit",
    "workload.setup",
    "workload.hosts",
    "workload.headers",
    "workload.basic_auth",
    "workload.vars",
];

/// Resolves `{env.NAME}` in a plan, also in `extra_sections`. Settings that affect checking may not
/// use variables: a run must be checkable later without them.
pub(crate) fn read_environment(
    document: &mut Document,
    extra_sections: &[&str],
    lookup: &dyn Fn(&str) -> Option<String>,
) {
    let mut paths = [&VARIABLE_SETTINGS[..], extra_sections].concat();
    // If a data file is named `env`, `{env.COLUMN}` refers to its columns.
    if !document.has("workload.data.env") {
        paths.extend(SCENARIO_SETTINGS);
    }
    document.read_environment(&paths, lookup);
}

/// Takes the credentials out of a plan whose sections are all read, and registers its secrets.
pub(crate) fn register(document: &mut Document) {
    document.hide_credentials();
    plan::secret::register(document.take_secrets());
}

/// Registers the secrets in our environment, which the programs of a run inherit.
pub(crate) fn register_inherited(plan_text: &str) {
    register_variables(&Vec::from_iter(inherited_variables()), plan_text);
}

/// Registers the secrets of the `.env` files that the programs of a run may read by themselves.
pub(crate) fn register_dotenv(plan_file: &str, settings: &EffectivePlan, plan_text: &str) {
    let places = dotenv_places(plan_file, settings);
    register_variables(&Vec::from_iter(places.iter().flat_map(|place| sut::dotenv::variables_at(place))), plan_text);
}

fn register_variables(variables: &[(String, String)], plan_text: &str) {
    let mut secrets = Secrets::default();
    secrets.add_variables(variables, plan_text);
    plan::secret::register_undeclared(secrets);
}

/// The current folder, that of the plan, and the paths that `[system]` mentions, with the folders of its
/// files. Only the last remain of a project when a search runs its stored plans.
fn dotenv_places(plan_file: &str, settings: &EffectivePlan) -> BTreeSet<PathBuf> {
    const SYSTEM_FOLDERS: [&str; 6] = ["/bin", "/dev", "/proc", "/sbin", "/usr/bin", "/usr/sbin"];
    let mut texts = settings.texts();
    texts.retain(|(setting, _)| setting.starts_with("system.") && !setting.contains(".files."));
    // A quoted path may have spaces.
    let quoted = texts.iter().flat_map(|(_, text)| text.split(['\'', '"']));
    let words = quoted.clone().flat_map(|text| text.split([' ', '\n', '=', ';', ':']));
    let mut places = BTreeSet::new();
    for path in BTreeSet::from_iter(quoted.chain(words).chain([".", plan_file])).into_iter().map(Path::new) {
        let Ok(metadata) = path.metadata() else { continue };
        if metadata.is_file() {
            places.extend(path.parent().map(Path::to_path_buf));
        }
        places.insert(path.into());
    }
    places.retain(|place| !SYSTEM_FOLDERS.iter().any(|folder| place.starts_with(folder)));
    places
}

fn inherited_variables() -> BTreeMap<String, String> {
    std::env::vars_os().filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok())).collect()
}

/// Takes the secrets out of `--set`, in the settings that may use `{env.NAME}` and in `extra_sections`.
pub(crate) fn override_secrets(extra_sections: &[&str]) -> OverrideSecrets {
    OverrideSecrets::new(&[&VARIABLE_SETTINGS[..], &SCENARIO_SETTINGS, extra_sections].concat(), inherited_variables())
}

/// In a load agent: the controller's values of `{secret.NAME}`.
static ADOPTED: OnceLock<BTreeMap<String, String>> = OnceLock::new();

pub(crate) fn adopt_generated_secrets(secrets: BTreeMap<String, String>) {
    let _ = ADOPTED.set(secrets);
}

/// The value of `{secret.NAME}` in this process: 32 random hexadecimal digits.
pub fn generated_secret(name: &str) -> String {
    static KEY: LazyLock<RandomState> = LazyLock::new(RandomState::new);
    let adopted = ADOPTED.get().and_then(|secrets| secrets.get(name).cloned());
    adopted.unwrap_or_else(|| format!("{:016x}{:016x}", KEY.hash_one((name, 0)), KEY.hash_one((name, 1))))
}

/// Whether a text has a private key or a registered secret.
pub fn is_private(text: &str) -> bool {
    text.contains("PRIVATE KEY-----") || redact(text) != text
}

/// Whether the nodes of a stored plan get secrets or keys, which their logs and data may then hold.
/// A template that is not built in counts, because the plan has only its path.
/// So does a plan that cannot be parsed.
pub fn has_secrets(plan: &str) -> bool {
    let Some(settings) = stored_settings(plan) else { return true };
    let is_own_template = |(setting, path): &(String, String)| setting.ends_with(".template") && path.starts_with('/');
    has_placeholder(&settings, &["env", "secret", "tls", "init"])
        || settings.texts().iter().any(is_own_template)
        // The passwords of the identities that an audit creates are not in the stored plan.
        || settings.has("security.access")
}

fn stored_settings(plan: &str) -> Option<EffectivePlan> {
    Some(Document::parse("plan.toml", plan).ok()?.effective_plan())
}

/// Whether a setting has a placeholder `{ORIGIN.NAME}` with one of these origins.
pub fn has_placeholder(settings: &EffectivePlan, origins: &[&str]) -> bool {
    // A key can be a template too, such as the name of a form's field.
    let values = settings.values();
    let texts = values.iter().flat_map(|(setting, value)| [setting, value]);
    let mut names = texts.flat_map(|text| plan::template::placeholders(text)).map(|placeholder| placeholder.name());
    names.any(|name| name.split_once('.').is_some_and(|(origin, _)| origins.contains(&origin)))
}

/// Redacts the literal values of the settings that are passwords.
pub(crate) fn redact_passwords(document: &mut Document, is_password: &dyn Fn(&str) -> bool) {
    document.edit_strings(&mut |setting, _, text| {
        if is_password(setting) && plan::template::placeholders(text).next().is_none() {
            *text = "[redacted]".into();
        }
    });
}

/// The variables that a command line of the plan needs: `{env.NAME}` is `${NAME?}` in it. Programs
/// in virtual time do not inherit our environment.
pub fn required_variables(args: &[String]) -> Vec<(String, String)> {
    let names = args.iter().flat_map(|arg| arg.split("${").skip(1)).filter_map(|rest| Some(rest.split_once("?}")?.0));
    let hidden = plan::secret::hidden_credentials();
    let value = |name: &str| hidden.get(name).cloned().or_else(|| std::env::var(name).ok());
    names.filter_map(|name| Some((name.to_string(), value(name)?))).collect()
}

/// A record as a file of the run folder has it: without secrets.
pub(crate) fn as_stored<T: Serialize + DeserializeOwned>(record: T) -> T {
    let json = serde_json::to_string(&record).unwrap_or_default();
    let redacted = plan::secret::redact_output(&json);
    if redacted == json { record } else { serde_json::from_str(&redacted).unwrap_or(record) }
}

/// A value that contains free text.
pub trait Redact {
    /// Returns the value with every registered secret redacted.
    fn redacted(self) -> Self;
}

fn redact_all<'t>(texts: impl IntoIterator<Item = &'t mut String>) {
    texts.into_iter().for_each(|text| *text = redact(text));
}

impl Redact for Diagnostics {
    fn redacted(mut self) -> Self {
        redact_all(self.list.iter_mut().flat_map(|it| [&mut it.message, &mut it.help, &mut it.place.excerpt]));
        self
    }
}

impl Redact for RunError {
    fn redacted(self) -> Self {
        match self {
            RunError::Plan(diagnostics) => RunError::Plan(diagnostics.redacted()),
            RunError::NotFound(text) => RunError::NotFound(redact(&text)),
            RunError::Unavailable(text) => RunError::Unavailable(redact(&text)),
            RunError::History(text) => RunError::History(redact(&text)),
            RunError::Io(error) => match redact(&error.to_string()) {
                text if text == error.to_string() => RunError::Io(error),
                text => RunError::Io(std::io::Error::new(error.kind(), text)),
            },
            RunError::Interrupted { .. } => self,
        }
    }
}

impl Redact for MessageRecord {
    fn redacted(mut self) -> Self {
        redact_json(&mut self.body);
        self
    }
}

fn redact_json(value: &mut Value) {
    match value {
        Value::String(text) => *text = redact(text),
        Value::Array(items) => items.iter_mut().for_each(redact_json),
        Value::Object(fields) => fields.values_mut().for_each(redact_json),
        _ => {}
    }
}
