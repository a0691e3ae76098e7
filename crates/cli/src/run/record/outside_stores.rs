//! Warns of the stores outside the run that the system is set to use. What is recorded would change them.

use std::collections::BTreeMap;
use std::io::{self, IsTerminal as _};

use base::escape::printable;
use compose_system::{ComposeSystem, store_hosts};
use run::RunPlan;

use crate::exit::{CliResult, Exit};

/// Names those stores. At a terminal it also asks whether to go on.
pub(super) fn confirm(plan: &RunPlan) -> CliResult<()> {
    let stores = match ComposeSystem::from_deployment(&*plan.system.deployment) {
        Some(system) => system.project.as_ref().map(|project| project.outside_stores()).unwrap_or_default(),
        None => of_commands(plan),
    };
    if stores.is_empty() {
        return Ok(());
    }
    eprintln!("warning: stores outside the project get no fresh data, and keep what is written while you record:");
    stores.iter().for_each(|store| eprintln!("  {}", String::from_iter(store.chars().map(printable))));
    if !io::stdin().is_terminal() || !io::stderr().is_terminal() {
        return Ok(());
    }
    eprint!("record all the same? [y/N] ");
    let mut answer = String::new();
    if io::stdin().read_line(&mut answer).is_ok() && matches!(answer.trim().to_lowercase().as_str(), "y" | "yes") {
        return Ok(());
    }
    Err(Exit::Interrupted.error("nothing was started; let these settings name a service of the project"))
}

/// Nodes that are processes also inherit our variables. They find each other by placeholders, so any
/// host that is written out may be another's.
fn of_commands(plan: &RunPlan) -> Vec<String> {
    let text = |text: std::ffi::OsString| text.to_string_lossy().into_owned();
    let mut settings = BTreeMap::from_iter(std::env::vars_os().map(|(name, value)| (text(name), text(value))));
    for (path, value) in plan.settings.texts().into_iter().filter(|(path, _)| path.starts_with("system.")) {
        settings.insert(path.rsplit_once(".env.").map_or(path.as_str(), |(_, name)| name).into(), value);
    }
    let sentences = |(name, value): (&String, &String)| {
        // The name of a role or a program says nothing about its command.
        let hosts = store_hosts(if name.starts_with("system.") { "" } else { name }, value);
        Vec::from_iter(hosts.iter().map(|host| format!("the nodes are set to use `{host}`, by `{name}`")))
    };
    settings.iter().flat_map(sentences).collect()
}
