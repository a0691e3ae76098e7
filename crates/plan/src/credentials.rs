//! Replaces credentials that are written out, in a plan or in `--set`, by `{env.NAME}`, so that they
//! are no part of what is stored.

use std::collections::BTreeMap;

use crate::cascade::is_within;
use crate::document::{Document, join};
use crate::secret::fields::{replace_fields, secret_fields};
use crate::secret::names::{Secrecy, is_path, variable_holds_secret};
use crate::secret::variables::secrets_in;
use crate::secret::{REDACTED, Secrets, is_secret_name};
use crate::table::Table;
use crate::template::{placeholders, variables};
use crate::tree::{Item, Value};

/// The tables whose keys the user chooses, and whose values are templates.
const FREE_TABLES: [&str; 7] = ["env", "files", "form", "json", "options", "query", "vars"];

impl Document {
    /// Replaces the credentials in `headers`, `basic_auth`, `[client]`, `[api]` and the `env` tables by
    /// placeholders, so that the [effective](Document::effective) plan can be stored:
    /// `Authorization: Bearer abc` becomes `Authorization: Bearer {env.ASSIZE_AUTHORIZATION}`. Call it
    /// when all sections are read.
    pub fn hide_credentials(&mut self) {
        let plan_name = self.root.find("name").and_then(|name| name.item.as_str()).unwrap_or_default().to_string();
        let mut variables = CredentialVariables { secrets: self.secrets.get_mut(), taken: &self.environment.values };
        for entry in &mut self.root.entries {
            let is_of_client = matches!(entry.key.as_str(), "client" | "api");
            edit_values(&mut entry.item, &entry.key, &mut |setting, value| {
                let Value::Text(text) = value else { return };
                if last_key(setting) == "headers" {
                    variables.hide_header(text);
                } else if setting.ends_with(".basic_auth.password") {
                    *text = variables.hide("password", text);
                } else if is_of_client && is_credential(setting, text) {
                    *text = variables.placeholder(last_key(setting), text);
                } else if is_within(setting, "system") && parent_key(setting) == "env" {
                    variables.hide_in_variable(last_key(setting), text, &plan_name);
                }
            });
        }
    }

    /// Removes and returns the secrets found so far.
    pub fn take_secrets(&mut self) -> Secrets {
        self.secrets.take()
    }
}

impl Table<'_> {
    /// If the template in `setting` holds a secret, a form of it that can be part of a command line:
    /// a secret that is written out is replaced by one of the
    /// [`hidden_credentials`](crate::secret::hidden_credentials).
    pub fn secret_template(&self, setting: &str, template: &str) -> Option<String> {
        let mut secrets = self.document.secrets.borrow_mut();
        let setting = format!("{}.{setting}", self.path());
        let name = last_key(&setting);
        let has_secret = is_credential(&setting, template)
            || secrets.redact(template) != template
            || variables(template).next().is_some()
            || !secret_fields(template).is_empty();
        let mut variables = CredentialVariables { secrets: &mut secrets, taken: &self.document.environment.values };
        has_secret.then(|| variables.hide(name, template))
    }
}

/// Takes the secrets out of `--set` options.
pub struct OverrideSecrets {
    /// The settings and sections that may use `{env.NAME}`.
    paths: Vec<String>,
    environment: BTreeMap<String, String>,
    secrets: Secrets,
}

impl OverrideSecrets {
    /// Only settings at `paths` are changed. No variable of `environment` gets another value.
    pub fn new(paths: &[&str], environment: BTreeMap<String, String>) -> OverrideSecrets {
        let paths = paths.iter().map(|path| path.to_string()).collect();
        OverrideSecrets { paths, environment, secrets: Secrets::default() }
    }

    /// The value of `--set key=value` with placeholders for its secrets; `None` if it has none.
    pub fn hide(&mut self, key: &str, value: &str) -> Option<String> {
        let mut item = Document::parse_override(key, value)?;
        let before = crate::effective::inline(&item);
        let mut variables = CredentialVariables { secrets: &mut self.secrets, taken: &self.environment };
        edit_values(&mut item, key, &mut |setting, value| {
            if self.paths.iter().any(|allowed| is_within(setting, allowed)) {
                variables.hide_in_override(setting, value);
            }
        });
        Some(crate::effective::inline(&item)).filter(|after| *after != before)
    }

    /// The variables of the placeholders, with their values.
    pub fn into_variables(self) -> BTreeMap<String, String> {
        self.secrets.credentials
    }
}

/// Chooses the variables that stand for credentials.
struct CredentialVariables<'a> {
    secrets: &'a mut Secrets,
    /// The variables that have a value already.
    taken: &'a BTreeMap<String, String>,
}

impl CredentialVariables<'_> {
    fn hide_in_override(&mut self, setting: &str, value: &mut Value) {
        const MIN_PIN_DIGITS: usize = 4;
        let key = last_key(setting);
        match value {
            Value::Integer { written, .. }
                if is_in_free_table(setting) && written.len() >= MIN_PIN_DIGITS && is_credential(setting, written) =>
            {
                *value = Value::Text(self.placeholder(key, written));
            }
            Value::Text(text) if key == "headers" => self.hide_header(text),
            Value::Text(text) if is_credential(setting, text) => *text = self.placeholder(key, text),
            Value::Text(text) => {
                // A request or a command would escape the value of a variable once more.
                let is_verbatim = matches!(parent_key(setting), "env" | "options");
                *text = replace_fields(text, &mut |name, value| {
                    let needs_escape =
                        value.contains(|c: char| !c.is_ascii_alphanumeric() && !"-_.~!@#*=/".contains(c));
                    if needs_escape && !is_verbatim { value.into() } else { self.hide(name, value) }
                });
                if parent_key(setting) == "env" {
                    self.hide_in_variable(key, text, "");
                }
            }
            _ => {}
        }
    }

    /// Replaces only the secret parts of the value, so that the rest of a URL stays readable.
    fn hide_in_variable(&mut self, name: &str, value: &mut String, public: &str) {
        let mut spans = secrets_in(name, value, public);
        for placeholder in placeholders(value) {
            let start = placeholder.before().len();
            spans.retain(|span| span.end <= start || span.start >= start + placeholder.as_str().len());
        }
        // A placeholder would be text there.
        spans.retain(|span| !value[..span.start].ends_with(['{', '$']));
        spans.sort_by_key(|span| (span.start, std::cmp::Reverse(span.end)));
        let mut hidden = String::new();
        let mut done = 0;
        for span in spans {
            self.secrets.add_with_items(&value[span.clone()], REDACTED);
            if span.start >= done {
                hidden += &value[done..span.start];
                hidden += &self.placeholder(name, &value[span.clone()]);
                done = span.end;
            }
        }
        *value = hidden + &value[done..];
    }

    fn hide_header(&mut self, line: &mut String) {
        let Some((name, value)) = line.split_once([':', ' ']).filter(|(name, _)| is_secret_name(name)) else { return };
        let name = name.trim();
        let value = value.trim();
        let hidden = if name.eq_ignore_ascii_case("cookie") {
            let pairs = value.split(';').map(str::trim).filter(|pair| !pair.is_empty());
            let pairs = pairs.map(|pair| match pair.split_once('=') {
                Some((cookie, value)) => format!("{cookie}={}", self.hide(&format!("cookie_{cookie}"), value)),
                None => self.hide(name, pair),
            });
            pairs.collect::<Vec<_>>().join("; ")
        } else {
            match value.split_once(' ').filter(|_| name.to_ascii_lowercase().ends_with("authorization")) {
                Some((scheme, credential)) => format!("{scheme} {}", self.hide(name, credential.trim())),
                None => self.hide(name, value),
            }
        };
        if hidden != value {
            *line = format!("{name}: {hidden}");
        }
    }

    /// Replaces a credential by a placeholder. Empty values and values with placeholders are kept.
    fn hide(&mut self, name: &str, value: &str) -> String {
        if value.is_empty() || has_placeholder(value) { value.to_string() } else { self.placeholder(name, value) }
    }

    /// Registers a credential, and returns the `{env.NAME}` that stands for it.
    fn placeholder(&mut self, name: &str, value: &str) -> String {
        let name = name.to_ascii_uppercase().replace(|c: char| !c.is_ascii_alphanumeric(), "_");
        let mut variable = format!("ASSIZE_{name}");
        let mut number = 1;
        while self.secrets.credentials.get(&variable).or(self.taken.get(&variable)).is_some_and(|taken| taken != value)
        {
            number += 1;
            variable = format!("ASSIZE_{name}_{number}");
        }
        self.secrets.add(value, REDACTED);
        self.secrets.credentials.insert(variable.clone(), value.to_string());
        format!("{{env.{variable}}}")
    }
}

/// Whether the whole text of a setting is a credential that is written out.
fn is_credential(setting: &str, text: &str) -> bool {
    // These name a value that is found elsewhere: `take.token = "cookie sid"`, `data.users.secret = ["pin"]`.
    let is_reference = setting.split('.').any(|key| key == "take") || is_within(setting, "workload.data");
    if text.is_empty() || is_reference {
        return false;
    }
    let key = last_key(setting);
    let is_named_so = Secrecy::from_name(key) == Secrecy::Certain;
    if !is_in_free_table(setting) {
        return is_named_so && !["{env.", "{init.", "{secret."].iter().any(|origin| text.contains(origin));
    }
    let is_plain = matches!(text, "true" | "false") || is_path(text) || has_placeholder(text);
    // An option may be a connection string.
    let has_secret_field = parent_key(setting) == "options" && !secret_fields(text).is_empty();
    !is_plain && (is_named_so || has_secret_field || variable_holds_secret(key, text))
}

fn has_placeholder(text: &str) -> bool {
    text.split('{').skip(1).any(|rest| rest.starts_with(|c: char| c.is_alphabetic() || c == '_'))
}

fn is_in_free_table(setting: &str) -> bool {
    FREE_TABLES.contains(&parent_key(setting))
}

/// The keys of a setting from the last to the first, without the indexes of `--set`.
fn keys_backwards(setting: &str) -> impl Iterator<Item = &str> {
    setting.rsplit('.').map(|key| key.trim_matches(['"', ' '])).filter(|key| key.parse::<usize>().is_err())
}

fn last_key(setting: &str) -> &str {
    keys_backwards(setting).next().unwrap_or_default()
}

fn parent_key(setting: &str) -> &str {
    keys_backwards(setting).nth(1).unwrap_or_default()
}

/// Calls `edit` with every single value and its setting. The items of a list have the list's setting.
pub(crate) fn edit_values(item: &mut Item, setting: &str, edit: &mut dyn FnMut(&str, &mut Value)) {
    match &mut item.value {
        Value::Array(items) => items.iter_mut().for_each(|item| edit_values(item, setting, edit)),
        Value::Table(table) => {
            table.entries.iter_mut().for_each(|entry| edit_values(&mut entry.item, &join(setting, &entry.key), edit));
        }
        value => edit(setting, value),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(option: &str, expected: &str) {
        let environment = BTreeMap::from([("ASSIZE_TOKEN".to_string(), "another".to_string())]);
        let mut secrets =
            OverrideSecrets::new(&["system", "client", "workload.scenario", "workload.headers"], environment);
        let (key, value) = option.split_once('=').expect("a setting");
        let hidden = secrets.hide(key, value).unwrap_or_else(|| "unchanged".into());
        let variables = secrets.into_variables().into_iter().map(|(name, value)| format!(" {name}={value}"));
        assert_eq!(hidden + &String::from_iter(variables), expected);
    }

    #[test]
    fn secrets_of_the_command_line_become_variables() {
        check("system.env.DB_PASSWORD=test", r#""{env.ASSIZE_DB_PASSWORD}" ASSIZE_DB_PASSWORD=test"#);
        check("system.env.PIN=4711", r#""{env.ASSIZE_PIN}" ASSIZE_PIN=4711"#);
        check("client.password=a{b}", r#""{env.ASSIZE_PASSWORD}" ASSIZE_PASSWORD=a{b}"#);
        check("system.env={TOKEN='t', A=1}", r#"{TOKEN = "{env.ASSIZE_TOKEN_2}", A = 1} ASSIZE_TOKEN_2=t"#);
        check("system.env.DB=pg://a:p%20w@db", r#""pg://a:{env.ASSIZE_PASSWORD}@db" ASSIZE_PASSWORD=p%20w"#);
        check(
            "system.start=a --api-key k3y9 {port}",
            r#""a --api-key {env.ASSIZE_API_KEY} {port}" ASSIZE_API_KEY=k3y9"#,
        );
        check(
            "system.env.CHAT=https://a.test/Xq7Lm2Vb9Tn4Rk8W",
            r#""https://a.test/{env.ASSIZE_CHAT}" ASSIZE_CHAT=Xq7Lm2Vb9Tn4Rk8W"#,
        );
        check("workload.headers=['X-Auth: abc']", r#"["X-Auth: {env.ASSIZE_X_AUTH}"] ASSIZE_X_AUTH=abc"#);
    }

    #[test]
    fn settings_that_only_resemble_secrets_stay() {
        for option in [
            "system.env.PWD=/tmp",
            "system.env.USE_TOKEN=true",
            "system.env.DB_PASSWORD_FILE=passwords/production",
            "system.env.DB_PASSWORD='{env.OTHER}'",
            "system.vars.auth=scram-sha-256",
            "client.options.session_timeout_ms=60000",
            "client.options.max_tokens=4096",
            "workload.scenario.0.step.0.take.token=cookie sid",
            "name=password=Zq81xK4vB7",
        ] {
            check(option, "unchanged");
        }
    }

    #[test]
    fn the_secrets_of_an_env_table_become_placeholders() {
        for (variable, stored) in [
            ("DB_PASSWORD = 'hunter2'", "{env.ASSIZE_DB_PASSWORD}"),
            ("DB = 'pg://shop:hunter2@{db.addr}/shop'", "pg://shop:{env.ASSIZE_DB}@{db.addr}/shop"),
            ("CHAT = 'https://a.test/Xq7Lm2Vb9Tn4Rk8W'", "https://a.test/{env.ASSIZE_CHAT}"),
            ("API_TOKEN = '{vars.token_of_node_1}'", "{vars.token_of_node_1}"),
            ("POSTGRES_PASSWORD = 'postgres'", "postgres"),
            ("KAFKA_CLUSTER_ID = 'MkU3OEVBNTcwNTJENDM2Qk'", "MkU3OEVBNTcwNTJENDM2Qk"),
        ] {
            let mut document = Document::parse("my.toml", &format!("system.roles.app.env.{variable}")).expect("TOML");
            document.hide_credentials();
            assert!(document.effective().ends_with(&format!(" = \"{stored}\"\n")), "{}", document.effective());
        }
    }

    #[test]
    fn written_credentials_become_placeholders() {
        let mut document = Document::parse(
            "my.toml",
            "a.headers = ['Authorization: Bearer first', 'Cookie: id=1; b={b}', 'Accept: */*', 'X-Token: {token}']\n\
             b.headers = ['authorization: Bearer second', 'Authorization: Bearer first']",
        )
        .expect("TOML");
        document.hide_credentials();
        expect_test::expect![[r#"
            format = 1

            [a]
            headers = ["Authorization: Bearer {env.ASSIZE_AUTHORIZATION}", "Cookie: id={env.ASSIZE_COOKIE_ID}; b={b}", "Accept: */*", "X-Token: {token}"]

            [b]
            headers = ["authorization: Bearer {env.ASSIZE_AUTHORIZATION_2}", "Authorization: Bearer {env.ASSIZE_AUTHORIZATION}"]
        "#]]
        .assert_eq(&document.effective());
        assert_eq!(document.take_secrets().redact("the second"), "the [redacted]");
    }
}
