//! Expands `{env.NAME}` in a plan from environment variables, and replaces literal credentials by
//! such placeholders. The values are never part of the stored plan.

use crate::cascade::{ErrorSubject, is_within};
use crate::diagnostic::Severity;
use crate::document::{Document, element, join};
use crate::secret::{REDACTED, Secrets, is_secret_name};
use crate::template::{DoubledBraces, Template, variables};
use crate::tree::{Item, TableNode, Value};
use std::collections::BTreeMap;

/// The hint for a placeholder in a setting that does not support one.
pub(crate) const USE_SET: &str =
    "`{env.NAME}` is for commands, addresses, requests and files; set anything else with `--set KEY=\"$NAME\"`";

/// The variables that a plan uses.
#[derive(Default)]
pub(crate) struct Environment {
    /// The settings and sections that may use them.
    paths: Vec<String>,
    pub values: BTreeMap<String, String>,
}

impl std::fmt::Debug for Environment {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_set().entries(self.values.keys()).finish()
    }
}

impl Environment {
    fn applies_to(&self, path: &str) -> bool {
        self.paths.iter().any(|allowed| is_within(path, allowed))
    }

    /// The text with the value of each known variable, written by `escape`.
    pub fn expand(&self, text: &str, escape: crate::escape::Escape) -> String {
        let template =
            Template::parse(text, DoubledBraces::Literal, |placeholder| self.values.get(placeholder.variable()?));
        let mut out = String::new();
        template.render(&mut out, |out, value| escape.write(out, value));
        out
    }

    /// The value of the setting at `path` with its variables expanded; `None` if it has none.
    pub fn expand_item(&self, path: &str, item: &Item) -> Option<Item> {
        if self.values.is_empty() || !self.applies_to(path) || !has_variables(item) {
            return None;
        }
        let mut item = item.clone();
        edit_texts(&mut item, "", &mut |_, text| *text = self.expand(text, crate::escape::Escape::None));
        Some(item)
    }
}

impl Document {
    /// Looks up every `{env.NAME}` in the settings and sections at `paths`. A variable that is not
    /// set is an error. Without this call, placeholders are not expanded.
    pub fn read_environment(&mut self, paths: &[&str], lookup: &dyn Fn(&str) -> Option<String>) {
        let paths = paths.iter().map(|path| path.to_string()).collect();
        let mut environment = Environment { paths, values: BTreeMap::new() };
        for (path, item) in texts(&self.root, "") {
            let report = |severity, message, help| self.report(severity, ErrorSubject::Text, item.span, message, help);
            for (_, name) in variables(item.as_str().unwrap_or_default()) {
                if !environment.applies_to(&path) {
                    // In lower case it is a column of a data file called `env`.
                    if !name.contains(char::is_lowercase) {
                        report(Severity::Warning, format!("`{path}` does not take `{{env.{name}}}`"), USE_SET.into());
                    }
                    continue;
                }
                let Some(value) = lookup(name) else {
                    let message = format!("the environment variable `{name}` is not set");
                    report(Severity::Error, message, format!("set it before the run: `export {name}=...`"));
                    continue;
                };
                if value.is_empty() {
                    let message = format!("the environment variable `{name}` is empty");
                    report(Severity::Warning, message, "give it a value, unless that is meant".into());
                }
                self.secrets.borrow_mut().add_with_items(&value, &format!("{{env.{name}}}"));
                environment.values.insert(name.to_string(), value);
            }
        }
        self.environment = environment;
    }

    /// Replaces credentials that are written out in `headers`, `basic_auth` or a client's `password` and keys by
    /// placeholders, so that the [effective](Document::effective) plan can be stored:
    /// `Authorization: Bearer abc` becomes `Authorization: Bearer {env.ASSIZE_AUTHORIZATION}`. Call
    /// it when all sections are read.
    pub fn hide_credentials(&mut self) {
        let secrets = self.secrets.get_mut();
        for entry in &mut self.root.entries {
            edit_texts(&mut entry.item, &entry.key, &mut |key, text| {
                if key == "headers" {
                    hide_header(text, secrets);
                } else if matches!(
                    (entry.key.as_str(), key),
                    ("client", "password" | "secret_key" | "session_token") | ("api", "password" | "token")
                ) && !text.contains("{init.")
                    && !text.is_empty()
                    && variables(text).next().is_none()
                {
                    *text = variable_for(key, text, secrets);
                }
            });
        }
        let mut secrets = self.secrets.take();
        self.edit_strings(&mut |setting, _, text| {
            if setting.ends_with(".basic_auth.password") {
                *text = hide("password", text, &mut secrets);
            }
        });
        self.secrets.replace(secrets);
    }

    /// Removes and returns the secrets found so far.
    pub fn take_secrets(&mut self) -> Secrets {
        self.secrets.take()
    }
}

fn hide_header(line: &mut String, secrets: &mut Secrets) {
    let Some((name, value)) = line.split_once([':', ' ']).filter(|(name, _)| is_secret_name(name)) else { return };
    let (name, value) = (name.trim(), value.trim());
    let hidden = if name.eq_ignore_ascii_case("cookie") {
        let pairs = value.split(';').map(str::trim).filter(|pair| !pair.is_empty());
        let pairs = pairs.map(|pair| match pair.split_once('=') {
            Some((cookie, value)) => format!("{cookie}={}", hide(&format!("cookie_{cookie}"), value, secrets)),
            None => hide(name, pair, secrets),
        });
        pairs.collect::<Vec<_>>().join("; ")
    } else {
        match value.split_once(' ').filter(|_| name.to_ascii_lowercase().ends_with("authorization")) {
            Some((scheme, credential)) => format!("{scheme} {}", hide(name, credential.trim(), secrets)),
            None => hide(name, value, secrets),
        }
    };
    if hidden != value {
        *line = format!("{name}: {hidden}");
    }
}

/// Replaces a credential by a placeholder. Empty values and values with placeholders are kept.
fn hide(name: &str, value: &str, secrets: &mut Secrets) -> String {
    let has_placeholder =
        value.split('{').skip(1).any(|rest| rest.starts_with(|c: char| c.is_alphabetic() || c == '_'));
    if value.is_empty() || has_placeholder {
        return value.to_string();
    }
    variable_for(name, value, secrets)
}

/// Registers a credential, and returns the `{env.NAME}` that stands for it.
fn variable_for(name: &str, value: &str, secrets: &mut Secrets) -> String {
    let name = name.to_ascii_uppercase().replace(|c: char| !c.is_ascii_alphanumeric(), "_");
    let (mut variable, mut number) = (format!("ASSIZE_{name}"), 1);
    while secrets.credentials.get(&variable).is_some_and(|taken| taken != value) {
        number += 1;
        variable = format!("ASSIZE_{name}_{number}");
    }
    secrets.add(value, REDACTED);
    secrets.credentials.insert(variable.clone(), value.to_string());
    format!("{{env.{variable}}}")
}

pub(crate) fn has_variables(item: &Item) -> bool {
    texts_of(item, String::new()).iter().any(|(_, text)| variables(text.as_str().unwrap_or_default()).next().is_some())
}

/// Every string in a table and below it, with its path.
pub(crate) fn texts<'d>(branch: &'d TableNode, path: &str) -> Vec<(String, &'d Item)> {
    branch.entries.iter().flat_map(|entry| texts_of(&entry.item, join(path, &entry.key))).collect()
}

fn texts_of(item: &Item, path: String) -> Vec<(String, &Item)> {
    match &item.value {
        Value::Text(_) => vec![(path, item)],
        Value::Table(branch) => texts(branch, &path),
        Value::Array(items) => items.iter().enumerate().flat_map(|(at, it)| texts_of(it, element(&path, at))).collect(),
        _ => Vec::new(),
    }
}

/// Calls `edit` with every string and the key of its setting.
fn edit_texts(item: &mut Item, key: &str, edit: &mut dyn FnMut(&str, &mut String)) {
    match &mut item.value {
        Value::Text(text) => edit(key, text),
        Value::Array(items) => items.iter_mut().for_each(|item| edit_texts(item, key, edit)),
        Value::Table(table) => table.entries.iter_mut().for_each(|it| edit_texts(&mut it.item, &it.key, edit)),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn document(text: &str) -> Document {
        let mut document = Document::parse("my.toml", text).expect("TOML");
        document.read_environment(&["client"], &|name| (name == "KEY").then(|| "a {env.KEY}".to_string()));
        document
    }

    #[test]
    fn readers_get_values_and_the_stored_plan_keeps_placeholders() {
        let document = document("[client]\nwords = ['x{env.KEY}', '{{env.OTHER}}']");
        let client = document.root().section("client");
        assert_eq!(client.get::<Vec<String>>("words").unwrap(), ["xa {env.KEY}", "{{env.OTHER}}"]);
        assert_eq!(client.unexpanded().get::<Vec<String>>("words").unwrap()[0], "x{env.KEY}");
        assert_eq!(document.finish(), Ok(()));
        assert!(document.effective().contains("\"x{env.KEY}\""));
    }

    #[test]
    fn missing_variables_and_settings_that_are_no_text_are_errors() {
        let document = document("[client]\nname = '{env.GONE}'\ntimeout = '{env.KEY}'");
        let client = document.root().section("client");
        let _ = (client.get::<String>("name"), client.get::<Duration>("timeout"));
        let errors = document.finish().unwrap_err().list;
        assert_eq!(errors[0].message, "the environment variable `GONE` is not set");
        assert_eq!(errors[1].help, USE_SET);
    }

    #[test]
    fn written_credentials_become_placeholders() {
        let mut document = document(
            "a.headers = ['Authorization: Bearer first', 'Cookie: id=1; b={b}', 'Accept: */*', 'X-Token: {token}']\n\
             b.headers = ['authorization: Bearer second', 'Authorization: Bearer first']",
        );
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
