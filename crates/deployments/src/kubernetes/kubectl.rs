//! Command lines for the user's `kubectl`, so that their contexts and login plugins work.

use std::process::{Command, Stdio};

use base::escape::shell_word;
use serde_json::Value;
use sut::MissingDependency;

/// `kubectl` with one context. The current context of the user's config is never used.
#[derive(Clone, Debug)]
pub struct Kubectl {
    context: String,
}

impl Kubectl {
    /// The hint for a plan without a context.
    pub const NAME_THE_CONTEXT: &str = "add `--context NAME` to `assize run`, or set `kubernetes.context`; \
                                        `kubectl config get-contexts` lists the names";

    /// For the cluster of this context.
    pub fn new(context: &str) -> Kubectl {
        Kubectl { context: context.into() }
    }

    /// The missing dependency, if `kubectl` is not installed.
    pub fn missing() -> Option<MissingDependency> {
        sut::find_program("kubectl").is_none().then(|| MissingDependency {
            what: "the program `kubectl`".into(),
            hint: "install it, in a version that is at most one apart from the cluster's".into(),
        })
    }

    /// The name of the context.
    pub fn context(&self) -> &str {
        &self.context
    }

    /// The command with these arguments.
    pub fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new("kubectl");
        command.arg(format!("--context={}", self.context)).args(arguments);
        command
    }

    /// The same as a line for a shell, which may run later, in another folder and environment.
    pub fn shell_line(&self, arguments: &[&str]) -> String {
        let files = std::env::var_os("KUBECONFIG").unwrap_or_default();
        let files = std::env::split_paths(&files).filter_map(|file| std::path::absolute(file).ok());
        let files = Vec::from_iter(files.map(|file| file.display().to_string())).join(":");
        let config = if files.is_empty() { String::new() } else { format!("KUBECONFIG={} ", shell_word(&files)) };
        let arguments = Vec::from_iter(arguments.iter().map(|word| shell_word(word))).join(" ");
        format!("{config}kubectl --context {} {arguments}", shell_word(&self.context))
    }
}

/// Runs a command of `kubectl` that prints JSON, and returns the objects. Lists are replaced by their items.
pub(super) fn read_objects(command: &mut Command) -> Result<Vec<Value>, String> {
    let output = command.stdin(Stdio::null()).output().map_err(|error| format!("`kubectl` does not start: {error}"))?;
    if !output.status.success() {
        let printed = String::from_utf8_lossy(&output.stderr);
        let last_line = printed.lines().rfind(|line| !line.trim().is_empty()).unwrap_or_default();
        return Err(plan::secret::redact(&without_quoted_object(last_line.trim_start_matches("error: "))));
    }
    let mut objects = Vec::new();
    for value in serde_json::Deserializer::from_slice(&output.stdout).into_iter::<Value>() {
        let mut value = value.map_err(|error| format!("`kubectl` has printed no JSON: {error}"))?;
        let is_list = value["kind"] == "List";
        match value.get_mut("items") {
            Some(Value::Array(items)) if is_list => objects.append(items),
            _ => objects.push(value),
        }
    }
    Ok(objects)
}

/// An error may quote a manifest that could not be read, whose secrets are therefore not registered.
fn without_quoted_object(error: &str) -> String {
    match ["{", "map["].into_iter().filter_map(|start| error.find(start)).min() {
        Some(start) => format!("{}...", &error[..start]),
        None => error.into(),
    }
}
