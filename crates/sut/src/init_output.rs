//! The values of `{init.NAME}`: secrets that the cluster's `init` command prints, such as a token.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex};

use base::thread::lock;
use plan::secret::Secrets;

/// The values by their placeholders. All copies share them. Until `init` has run, each placeholder
/// stands for itself.
#[derive(Clone, Default)]
pub struct InitOutput(Arc<Mutex<BTreeMap<String, String>>>);

impl InitOutput {
    /// The start of the placeholders.
    pub const PREFIX: &str = "{init.";

    /// Notes that the plan uses a placeholder.
    pub fn require(&self, placeholder: &str) {
        lock(&self.0).insert(placeholder.into(), placeholder.into());
    }

    /// Takes the values from the command's standard output, and registers them as secrets.
    ///
    /// # Errors
    /// Which value the output lacks. The output is not quoted, because it may have other secrets.
    pub fn set(&self, output: &str) -> Result<(), String> {
        let mut secrets = Secrets::default();
        for (placeholder, value) in lock(&self.0).iter_mut() {
            let name = &placeholder[InitOutput::PREFIX.len()..placeholder.len() - 1];
            *value = find_init_value(output, name).filter(|it| !it.is_empty() && !it.contains(char::is_control)).ok_or(format!(
                "prints no value for `{placeholder}`: it must be one line, and the output JSON or lines like `{name}=VALUE`"
            ))?;
            secrets.add_with_items(value, placeholder);
        }
        plan::secret::register(secrets);
        Ok(())
    }

    /// Each placeholder with its value.
    pub fn values(&self) -> Vec<(String, String)> {
        lock(&self.0).clone().into_iter().collect()
    }

    /// Replaces the placeholders in a text.
    pub fn fill(&self, text: &str) -> String {
        lock(&self.0).iter().fold(text.to_string(), |text, (placeholder, value)| text.replace(placeholder, value))
    }
}

impl fmt::Debug for InitOutput {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(lock(&self.0).keys()).finish()
    }
}

/// The value at a dotted path of JSON, or of a line `NAME=VALUE`. The name `output` means all of it.
pub fn find_init_value(output: &str, name: &str) -> Option<String> {
    let json = serde_json::from_str::<serde_json::Value>(output).unwrap_or_default();
    let in_json = json.pointer(&format!("/{}", name.replace('.', "/")));
    let in_lines = || output.lines().rev().find_map(|line| line.strip_prefix(name)?.strip_prefix('='));
    let value = in_json.map(|value| value.as_str().map_or_else(|| value.to_string(), String::from));
    value.or_else(|| Some(in_lines().or((name == "output").then_some(output))?.trim().into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_comes_from_json_a_line_or_the_whole_output() {
        let json = r#"{"keys": ["k1", "k2"], "auth": {"id": 7}}"#;
        for (output, name, value) in [
            (json, "keys.1", Some("k2")),
            (json, "auth.id", Some("7")),
            (json, "token", None),
            ("joined\r\ntoken=a=b\r\ntokens=c\r\n", "token", Some("a=b")),
            (" abc\n", "output", Some("abc")),
        ] {
            assert_eq!(find_init_value(output, name).as_deref(), value, "{name}");
        }
    }
}
