//! Expands `{env.NAME}` in a plan from environment variables. The values are never part of the stored plan.

use crate::cascade::{ErrorSubject, is_within};
use crate::credentials::edit_values;
use crate::diagnostic::Severity;
use crate::document::{Document, element, join};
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
        edit_values(&mut item, path, &mut |_, value| {
            if let Value::Text(text) = value {
                *text = self.expand(text, crate::escape::Escape::None);
            }
        });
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
}
