//! Checks the settings of faults against the system, and reads those of a fault that is requested
//! during a run.

use std::time::Duration;

use base::Seed;
use fault::{CommandFault, FaultKind, FaultSpec, Injection, Schedule};
use plan::{Diagnostics, Document, Table, toml_text};
use serde_json::Value;
use sut::System;

/// The settings of `[[faults.at]]` that have a meaning only in a schedule.
const SCHEDULE_KEYS: [&str; 3] = ["at", "from_start", "failover"];

/// A fault that a hook wants.
#[derive(Clone, Debug)]
pub struct FaultRequest {
    /// The fault.
    pub spec: FaultSpec,
    /// [`Duration::MAX`] if it lasts until it is healed.
    pub lasts: Duration,
}

/// What a plan allows a request to name.
#[derive(Clone)]
pub(crate) struct FaultCatalog {
    kinds: Vec<&'static FaultKind>,
    commands: Vec<CommandFault>,
    /// The programs and images of the plan's upgrades. A request may start no other.
    versions: Vec<String>,
    /// The highest id in the schedule.
    last_id: u32,
    seed: Seed,
}

impl FaultCatalog {
    pub fn new(kinds: Vec<&'static FaultKind>, faults: &Table<'_>, schedule: &[Injection], seed: Seed) -> Self {
        FaultCatalog {
            kinds,
            commands: CommandFault::all_from_plan(faults),
            versions: new_versions(schedule).collect(),
            last_id: schedule.iter().map(|injection| injection.id).max().unwrap_or(0),
            seed: seed.derive("requested faults"),
        }
    }

    pub fn read(&self, settings: &Value, system: &System) -> Result<FaultRequest, String> {
        let fields = settings.as_object().ok_or(r#"a fault is an object like {"kind": "kill", "target": "db"}"#)?;
        if let Some(key) = SCHEDULE_KEYS.into_iter().find(|key| fields.contains_key(*key)) {
            return Err(format!("`{key}` is only for the faults of a plan; take it out"));
        }
        let document = Document::parse("request", &format!("fault = {}", to_toml(settings)?)).map_err(describe)?;
        let entry = document.root().section("fault");
        let lasts = entry.get("lasts").unwrap_or(Duration::MAX);
        if lasts.is_zero() {
            entry.error("lasts", "`lasts` is 0: nothing would happen", "write it like `2s`, or take it out");
        }
        let fault = Schedule::read_fault(&self.kinds, &self.commands, &entry, &system.info().topology());
        let request = fault.map(|spec| FaultRequest { spec, lasts });
        let injection = request.clone().map(|request| self.injection(request, 0));
        if let Some(bin) = new_versions(injection.as_slice()).find(|bin| !self.versions.contains(bin)) {
            return Err(format!("no fault of the plan upgrades to `{bin}`, and a request cannot name another program"));
        }
        check_options(&entry, system, injection.as_slice());
        document.finish().map_err(describe)?;
        request.ok_or_else(|| "these settings describe no fault".into())
    }

    /// `number` counts the run's requests from 1. The seed does not depend on the schedule, so the
    /// fault hits the same nodes while a search removes other faults.
    pub fn injection(&self, request: FaultRequest, number: u32) -> Injection {
        Injection {
            id: self.last_id + number,
            at: Duration::ZERO,
            lasts: request.lasts,
            spec: request.spec,
            seed: self.seed.nth(number.into()),
        }
    }
}

/// Reports unknown placeholders in the commands of faults, and options that the system lacks.
pub(crate) fn check_faults(section: &Table<'_>, system: &System, faults: &[Injection]) {
    for fault in CommandFault::all_from_plan(section) {
        for (key, template) in [("inject", &fault.inject), ("heal", &fault.heal), ("prove", &fault.prove)] {
            if let Err(error) = sut::NodeTemplates::check(template, system.info(), base::NodeId(0)) {
                section.section("commands").section(&fault.name).error(key, error.message, error.help);
            }
        }
    }
    check_options(section, system, faults);
}

/// Reports unknown ports and actions, and the upgrade of a system without a binary.
fn check_options(section: &Table<'_>, system: &System, faults: &[Injection]) {
    if let sut::Launch::Processes { ports, .. } = &system.info().launch {
        let names = Vec::from_iter(ports.iter().map(|port| port.name.as_str()));
        let named = faults.iter().filter_map(|injection| injection.spec.flows()?.port.clone());
        for port in named.filter(|port| port.parse::<u16>().is_err() && !names.contains(&port.as_str())) {
            section.error("", format!("there is no port `{port}`"), format!("write a number, or {}", names.join(", ")));
        }
    }
    let actions = system.actions();
    for spec in faults.iter().map(|injection| &injection.spec).filter(|_| !actions.is_empty()) {
        let action = spec.effect.mechanism().and_then(|it| it.downcast_ref::<fault::OperatorAction>());
        if let Some(name) = action.and_then(|action| action.name.as_ref()).filter(|name| !actions.contains(name)) {
            section.error("", format!("the system has no action `{name}`"), format!("known: {}", actions.join(", ")));
        }
    }
    let has_containers = system.transport() == sut::Transport::Containers;
    let has_image = |fault: &Injection| fault.spec.effect.rolling_restart().is_some_and(|it| it.image.is_some());
    if !has_containers && faults.iter().any(has_image) {
        section.error("at", "only a Compose service has an `image` to replace", "name the new program in `bin`");
    }
    if upgrade_binaries(faults).next().is_some() && !system.info().supports_upgrade {
        let help = if has_containers {
            "for a Compose service, write `image` in place of `bin`"
        } else {
            "name the program in `system.bin`, and write `{bin}` in `system.start`"
        };
        section.error("at", "an upgrade needs a `system.bin` to replace", help);
    }
}

/// The binaries onto which rolling restarts upgrade the nodes.
pub(crate) fn upgrade_binaries(faults: &[Injection]) -> impl Iterator<Item = String> {
    faults.iter().filter_map(|injection| injection.spec.effect.rolling_restart()?.bin.clone())
}

/// The binaries and images of all upgrades.
fn new_versions(faults: &[Injection]) -> impl Iterator<Item = String> {
    faults.iter().filter_map(|injection| injection.spec.effect.rolling_restart()?.new_version().map(String::from))
}

fn to_toml(value: &Value) -> Result<String, String> {
    match value {
        Value::Null => Err("no setting takes `null`; leave it out".into()),
        Value::Bool(_) | Value::Number(_) => Ok(value.to_string()),
        Value::String(text) => Ok(toml_text::string(text)),
        Value::Array(items) => {
            let items: Result<Vec<String>, String> = items.iter().map(to_toml).collect();
            Ok(format!("[{}]", items?.join(", ")))
        }
        Value::Object(fields) => {
            let mut pairs = Vec::new();
            for (key, value) in fields {
                pairs.push(format!("{} = {}", toml_text::key(key), to_toml(value)?));
            }
            Ok(format!("{{ {} }}", pairs.join(", ")))
        }
    }
}

fn describe(errors: Diagnostics) -> String {
    Vec::from_iter(errors.list.iter().map(|error| format!("{}; {}", error.message, error.help))).join("\n")
}
