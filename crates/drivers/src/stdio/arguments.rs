//! The arguments that a Python script and a shared program get. Other users can read a command line, so
//! options with secrets are passed in the environment.

use std::collections::BTreeMap;
use std::time::Duration;

use plan::{Scalar, Table};
use sut::shell;

#[derive(Clone)]
pub(crate) struct ClientArguments {
    options: BTreeMap<String, String>,
    secret_options: BTreeMap<String, String>,
    timeout: Duration,
}

impl ClientArguments {
    pub(crate) fn from_plan(client: &Table<'_>) -> ClientArguments {
        let all: BTreeMap<String, Scalar> = client.unexpanded().get("options").unwrap_or_default();
        let mut options = BTreeMap::new();
        let mut secret_options = BTreeMap::new();
        for (name, Scalar(value)) in all {
            match client.secret_template(&format!("options.{}", name.replace('.', "_")), &value) {
                Some(template) => secret_options.insert(name, template),
                None => options.insert(name, value),
            };
        }
        let timeout = client.or_declared(&[proto::client::TIMEOUT_FIELD], "timeout");
        ClientArguments { options, secret_options, timeout }
    }

    /// The start of a command's template, which sets `ASSIZE_OPTION_1=NAME=VALUE` and so on.
    pub(crate) fn exports(&self) -> String {
        let export = |((name, value), number): ((&String, &String), usize)| {
            format!("export ASSIZE_OPTION_{number}={}; ", quoted_option(name, value))
        };
        self.secret_options.iter().zip(1..).map(export).collect()
    }

    /// `--timeout` and each `--option`, as a template of a command.
    pub(crate) fn template(&self) -> String {
        let mut arguments = format!("--timeout={}", self.timeout.as_secs_f64());
        for (name, value) in &self.options {
            arguments += &format!(" --option={}", quoted_option(name, value));
        }
        arguments
    }
}

fn quoted_option(name: &str, value: &str) -> String {
    format!("'{}'", shell::quote_after("'", &format!("{name}={value}")))
}
