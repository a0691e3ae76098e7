//! Reads `[build]`, `[fixture]`, `[data]` and `[coverage]`.

use std::path::{Path, PathBuf};

use crate::coverage::CoverageSettings;
use base::NodeId;
use plan::Table;
use sut::{Launch, NodeTemplates, System, Transport};
use workload::records::Dataset;

use super::reference::FIXTURE;
use crate::plan::FixtureSettings;
use crate::plan::build::Build;
use crate::plan::test_commands::texts;
use crate::registry::BackendKind;

/// Sets the system's fixture, and returns the runner's part of it.
pub(super) fn read(root: &Table<'_>, system: Option<&mut System>, backend: &BackendKind) -> FixtureSettings {
    let mut fixture = sut::Fixture::default();
    let mut settings = FixtureSettings::default();
    let datasets = Dataset::all_from_plan(root);
    let table = root.table("fixture");
    if let Some(table) = &table {
        [fixture.setup, fixture.teardown] = ["setup", "teardown"].map(|key| texts(&table.unexpanded(), key));
        fixture.service = table.get("service");
        fixture.timeout = table.or_declared(FIXTURE.fields, "timeout");
        settings.snapshots = table.get::<String>("snapshots").map(PathBuf::from);
    }
    settings.coverage = root.table("coverage").and_then(|table| CoverageSettings::from_plan(&table));
    fixture.path_variables.extend(settings.coverage.as_ref().map(CoverageSettings::variable));
    fixture.files = datasets.iter().map(|it| (it.placeholder(), Path::new("data").join(it.file_name()))).collect();
    settings.datasets = datasets;
    settings.build = root.table("build").and_then(|table| Build::from_plan(&table));
    if settings.build.is_some() && (backend.is_remote || root.section("load").keys().contains(&"agents")) {
        root.error("build", "other hosts do not get the result of a build", "install it there, and take this out");
    }
    let Some(system) = system else { return settings };
    system.fixture = fixture;
    let is_simulated = backend.simulates_nodes;
    let is_local = matches!(system.info().launch, Launch::Processes { .. }) && system.transport() == Transport::Sockets;
    let help = "take it out, or let the run start the nodes as processes";
    if (is_simulated || !is_local) && settings.coverage.is_some() {
        root.error("coverage", "the coverage of these nodes cannot be collected", help);
    }
    match &table {
        Some(table) if is_simulated => table.error("", "no command can reach simulated nodes", help),
        Some(table) if !is_local && settings.snapshots.is_some() => {
            table.error("snapshots", "these nodes have no data folders in the run folder", help);
        }
        Some(table) => {
            check_templates(table, system);
            check_service(table, system);
        }
        None => {}
    }
    settings
}

fn check_service(table: &Table<'_>, system: &System) {
    let fixture = &system.fixture;
    let Some(service) = &fixture.service else { return };
    let known = &system.info().services;
    let uses_data = |step: &String| fixture.files.iter().any(|(placeholder, _)| step.contains(placeholder));
    if system.transport() != Transport::Containers {
        table.error("service", "only a system of the kind `compose` has services", "take it out");
    } else if !known.is_empty() && !known.contains(service) {
        let help = format!("write one of `{}`", known.join("`, `"));
        table.error("service", format!("`{service}` is not one of the services that keep running"), help);
    } else if fixture.setup.iter().chain(&fixture.teardown).any(uses_data) {
        let help = "write the file with `assize data`, and mount it into the service";
        table.error("service", "a service cannot read the file of `{data.NAME}`", help);
    }
}

fn check_templates(table: &Table<'_>, system: &System) {
    let fixture = &system.fixture;
    let steps = [("setup", &fixture.setup), ("teardown", &fixture.teardown)];
    for (key, step) in steps.into_iter().flat_map(|(key, steps)| steps.iter().map(move |step| (key, step))) {
        if let Err(error) = NodeTemplates::check(step, system.info(), NodeId(0)) {
            table.error(key, error.message, error.help);
        }
        let is_known = |placeholder: &str| fixture.files.iter().any(|(known, _)| known == placeholder);
        for unknown in
            plan::template::placeholders(step).filter(|it| it.name().starts_with("data.") && !is_known(it.as_str()))
        {
            table.error(
                key,
                format!("there is no `{}`", unknown.name()),
                format!("describe it in `[{}]`", unknown.name()),
            );
        }
    }
}
