//! The arguments that a Python script and a shared program get.

use std::collections::BTreeMap;
use std::time::Duration;

use plan::{Scalar, Table};
use sut::shell;

#[derive(Clone)]
pub(crate) struct ClientArguments {
    options: BTreeMap<String, Scalar>,
    timeout: Duration,
}

impl ClientArguments {
    pub(crate) fn from_plan(client: &Table<'_>) -> ClientArguments {
        ClientArguments {
            options: client.unexpanded().get("options").unwrap_or_default(),
            timeout: client.or_declared(&[proto::client::TIMEOUT_FIELD], "timeout"),
        }
    }

    /// `--timeout` and each `--option`, as a template of a command.
    pub(crate) fn template(&self) -> String {
        let mut arguments = format!("--timeout={}", self.timeout.as_secs_f64());
        for (name, Scalar(value)) in &self.options {
            arguments += &format!(" --option='{}'", shell::quote_after("'", &format!("{name}={value}")));
        }
        arguments
    }
}
