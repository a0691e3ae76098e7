//! Writes the plan for `FILE -- COMMAND`: the system of a Compose file or of a plan, with the command
//! as its only test.

use std::path::Path;

use plan::toml_text::{list, string};
use run::RunError;
use terminal::exit::CliResult;

/// The command's usual table in `[tests]`.
pub(crate) const TEST_NAME: &str = "command";

/// It names no file, so paths count from the current folder.
const SOURCE_NAME: &str = "(command line)";

/// The command takes the place of these parts of a plan.
const REPLACED: [&str; 11] = [
    "load",
    "workload",
    "objectives",
    "phases",
    "tests",
    "tasks",
    "admin",
    "faults.at",
    "faults.moves",
    "faults.random",
    "faults.only",
];

/// Other braces, such as those of `{port}`, are more likely a part of a script.
const PLACEHOLDERS: [&str; 2] = ["{addr}", "{junit}"];

/// Name and text of a plan that runs `command` once against a Compose file or the system of a plan.
pub(crate) fn plan_for(target: &str, test_name: &str, command: &[String]) -> CliResult<(String, String)> {
    let system = if is_compose_file(target) { from_compose_file(target)? } else { from_plan(target)? };
    let line = string(&shell_line(command));
    // The run waits for the command, however short the load is.
    let phases = "[phases]\nload = \"1s\"\nsettle = \"1s\"\n";
    let test = format!("[tests.{test_name}]\ncommand = {line}\nrepeat = false\naddresses = true\n");
    Ok((SOURCE_NAME.into(), format!("{system}\n{phases}\n{test}")))
}

pub(crate) fn is_compose_file(target: &str) -> bool {
    let is_yaml = Path::new(target).extension().is_some_and(|extension| extension == "yaml" || extension == "yml");
    is_yaml && !crate::new_kubernetes::names_manifests(target)
}

/// As in Compose, the project has the name of its folder.
pub(crate) fn from_compose_file(file: &str) -> CliResult<String> {
    let system = crate::new_compose::draft_with(file, deployments::compose::draft_system)?;
    let path = Path::new(file).canonicalize().unwrap_or_default();
    let name = path.parent().and_then(Path::file_name).and_then(|name| name.to_str()).unwrap_or("compose");
    Ok(format!("name = {}\n\n{system}", string(name)))
}

fn from_plan(plan: &str) -> CliResult<String> {
    let (name, text) = crate::run::plan_text(plan)?;
    let document = run::REGISTRY.parse_document(&name, &text).map_err(RunError::Plan)?;
    if crate::new_kubernetes::names_manifests(plan) {
        // A draft has no file that could be extended.
        return Ok(text.split("[client]").next().unwrap_or_default().into());
    }
    let replaced = Vec::from_iter(REPLACED.into_iter().filter(|part| document.has(part)));
    if !replaced.is_empty() {
        eprintln!("note: the command takes the place of the plan's `{}`", replaced.join("`, `"));
    }
    Ok(format!("extends = {}\nremove = {}\n", string(plan), list(&replaced)))
}

/// A command of a plan that passes these words on as they are.
pub(crate) fn shell_line(command: &[String]) -> String {
    Vec::from_iter(command.iter().map(|word| quote(word))).join(" ")
}

fn quote(word: &str) -> String {
    if !word.contains('{') {
        return base::escape::shell_word(word);
    }
    let mut quoted = String::new();
    for (index, character) in word.char_indices() {
        match character {
            '\'' => quoted += r"'\''",
            // The shell drops the empty quotes, and no template matches them.
            '{' if !PLACEHOLDERS.iter().any(|it| word[index..].starts_with(it)) => quoted += "{''",
            _ => quoted.push(character),
        }
    }
    format!("'{quoted}'")
}
