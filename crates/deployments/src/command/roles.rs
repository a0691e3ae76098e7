//! Reads what a plan says about each node: the settings of `[system]`, and those of
//! `[system.roles.NAME]` that override them.

use std::collections::BTreeMap;
use std::path::{Component, Path};

use base::NodeId;
use plan::{Scalar, Table};
use sut::{DeploymentInfo, NodeTemplates, RestartPolicy, Role, shell};

use crate::command::probes::NodeProbes;

/// More nodes than this are a mistake.
const MAX_NODES: usize = 255;
const RESTART_POLICIES: [(&str, RestartPolicy); 3] =
    [("no", RestartPolicy::No), ("on-failure", RestartPolicy::OnFailure), ("always", RestartPolicy::Always)];

/// How the nodes of one role are set up and started. All texts are templates.
#[derive(Clone, Default)]
pub(crate) struct NodeSettings {
    /// Each program's name, if there are several, and its command.
    pub programs: Vec<(Option<String>, String)>,
    pub first_start: Option<String>,
    pub setup: Option<String>,
    pub after_start: Option<String>,
    pub stop: Option<String>,
    /// The contents by path.
    pub files: BTreeMap<String, String>,
    pub env: Vec<(String, String)>,
    pub probes: NodeProbes,
    restart: Option<RestartPolicy>,
    vars: BTreeMap<String, String>,
}

/// Sets the nodes and roles of `info`, and returns the settings of each role. A plan without roles
/// has one without a name.
pub(crate) fn read(system: &Table<'_>, info: &mut DeploymentInfo) -> Vec<NodeSettings> {
    let general = NodeSettings::from_plan(system);
    let roles = system.table("roles").filter(|roles| !roles.keys().is_empty());
    let named = |roles: Table<'_>| -> Vec<String> { roles.keys().into_iter().map(String::from).collect() };
    let names = roles.clone().map_or_else(|| vec![String::new()], named);
    let mut role_settings = Vec::new();
    info.nodes = 0;
    for name in names {
        let table = roles.as_ref().map_or_else(|| system.clone(), |roles| roles.section(&name));
        let count = node_count(&table);
        let settings = if roles.is_some() { NodeSettings::from_plan(&table).or(&general) } else { general.clone() };
        if settings.programs.is_empty() && !table.is_nested("start") {
            table.need::<String>("start");
        }
        if roles.is_some() {
            read_role(&table, &name, count, info);
        }
        let role = Role {
            name,
            nodes: info.nodes..info.nodes + count,
            vars: settings.vars.clone(),
            restart: settings.restart.unwrap_or_default(),
        };
        info.nodes += count;
        info.roles.push(role);
        role_settings.push(settings);
    }
    if roles.is_some() && system.get::<usize>("nodes").is_some_and(|nodes| nodes != info.nodes) {
        let help = "take it out, and set `nodes` of each role";
        system.error("nodes", format!("the roles have {} nodes together", info.nodes), help);
    }
    role_settings
}

fn node_count(table: &Table<'_>) -> usize {
    let count: usize = table.or_declared(crate::command::reference::ROLE.fields, "nodes");
    match count {
        0 => table.error("nodes", "a cluster of 0 nodes", "write 1 or more"),
        1..=MAX_NODES => {}
        _ => table.error("nodes", format!("{count} nodes are too many"), format!("write at most {MAX_NODES}")),
    }
    count.clamp(1, MAX_NODES)
}

/// Checks a role's name, and reads whether it serves clients.
fn read_role(table: &Table<'_>, name: &str, count: usize, info: &mut DeploymentInfo) {
    let is_taken =
        ["all", "others", "self", "vars", "env", "port", "addr"].contains(&name) || name.parse::<NodeId>().is_ok();
    if is_taken || !plan::template::is_name(name) {
        table.error("", format!("`{name}` cannot be the name of a role"), "choose a word like `primary`");
    }
    match table.or_declared::<bool>(crate::command::reference::ROLE.fields, "clients") {
        false if info.nodes > 0 => info.auxiliary_nodes += count,
        true if info.auxiliary_nodes == 0 => {}
        _ => table.error("clients", "the roles that serve clients must come first", "reorder the roles"),
    }
}

impl NodeSettings {
    fn from_plan(table: &Table<'_>) -> NodeSettings {
        let unexpanded = table.unexpanded();
        let vars: BTreeMap<String, Scalar> = unexpanded.get("vars").unwrap_or_default();
        NodeSettings {
            programs: read_programs(&unexpanded),
            first_start: unexpanded.get("first_start"),
            setup: unexpanded.get("setup"),
            after_start: unexpanded.get("after_start"),
            stop: unexpanded.get("stop"),
            files: unexpanded.table("files").map(|files| read_files(&files)).unwrap_or_default(),
            env: shell::read_environment(&unexpanded),
            probes: NodeProbes::from_plan(table),
            restart: table.choice("restart", &RESTART_POLICIES),
            vars: vars.into_iter().map(|(name, value)| (name, value.0)).collect(),
        }
    }

    /// Fills unset settings from `general`, and merges `files`, `env` and `vars` with it.
    fn or(self, general: &NodeSettings) -> NodeSettings {
        let general = general.clone();
        NodeSettings {
            programs: if self.programs.is_empty() { general.programs } else { self.programs },
            first_start: self.first_start.or(general.first_start),
            setup: self.setup.or(general.setup),
            after_start: self.after_start.or(general.after_start),
            stop: self.stop.or(general.stop),
            files: general.files.into_iter().chain(self.files).collect(),
            env: [general.env, self.env].concat(),
            probes: self.probes.or(&general.probes),
            restart: self.restart.or(general.restart),
            vars: general.vars.into_iter().chain(self.vars).collect(),
        }
    }

    /// Whether a start command or a variable contains this placeholder.
    pub fn starts_with(&self, placeholder: &str) -> bool {
        let commands = self.programs.iter().map(|(_, command)| command);
        commands.chain(self.vars.values()).any(|text| text.contains(placeholder))
    }

    /// Each template, with the key of its setting.
    pub fn templates(&self) -> impl Iterator<Item = (&'static str, &String)> {
        let programs = self.programs.iter().map(|(_, command)| ("start", command));
        let files = self.files.values().map(|text| ("files", text));
        let env = self.env.iter().map(|(_, value)| ("env", value));
        let others = [("first_start", &self.first_start), ("setup", &self.setup), ("stop", &self.stop)];
        let others = others.into_iter().chain([("after_start", &self.after_start)]);
        let others = others.filter_map(|(key, text)| Some((key, text.as_ref()?)));
        programs.chain(files).chain(env).chain(others).chain(self.probes.templates())
    }

    /// Reports mistakes in the templates of this node. Each is reported where it is written: in the
    /// role's table if that has the setting.
    pub fn check_templates(&self, system: &Table<'_>, role: &Table<'_>, info: &DeploymentInfo, node: NodeId) {
        for (key, template) in self.templates() {
            if let Err(error) = NodeTemplates::check(template, info, node) {
                (if role.keys().contains(&key) { role } else { system }).error(key, error.message, error.help);
            }
        }
        if self.first_start.is_some() && !self.programs.iter().any(|(_, command)| command.contains("{first_start}")) {
            let table = if role.keys().contains(&"first_start") { role } else { system };
            table.error("first_start", "`start` does not use it", "write `{first_start}` where the arguments belong");
        }
    }
}

/// `start` is a command, or a table of commands by the names of the programs.
fn read_programs(table: &Table<'_>) -> Vec<(Option<String>, String)> {
    if !table.is_nested("start") {
        return table.get("start").map(|command| (None, command)).into_iter().collect();
    }
    let programs = table.section("start");
    if programs.is_present() && programs.keys().is_empty() {
        table.error("start", "`start` names no program", "write `start = { server = \"./server {addr}\" }`");
    }
    for name in programs.keys().into_iter().filter(|name| !plan::template::is_name(name)) {
        programs.error(name, format!("`{name}` cannot be the name of a program"), "choose a word like `server`");
    }
    programs.keys().into_iter().filter_map(|name| Some((Some(name.to_string()), programs.get(name)?))).collect()
}

/// Each file is a text, or `{ template = "path" }`.
fn read_files(files: &Table<'_>) -> BTreeMap<String, String> {
    let read = |name: &str| {
        if name.is_empty() || !Path::new(name).components().all(|part| matches!(part, Component::Normal(_))) {
            files.error(name, format!("`{name}` is not a path inside the node's folder"), "write it like `conf/a.cfg`");
        }
        if !files.is_nested(name) {
            return Some((name.to_string(), files.get(name)?));
        }
        let file = files.section(name);
        if !file.keys().contains(&"template") {
            let help = "put a name with a dot in quotes, `\"zoo.cfg\" = ...`, or write `{ template = \"FILE\" }`";
            files.error(name, format!("the file `{name}` has no content"), help);
            file.give_up();
        }
        file.get::<String>("template")?;
        let text =
            file.attached("template")?.map_err(|reason| file.error("template", reason, "name a file beside the plan"));
        Some((name.to_string(), text.ok()?.to_string()))
    };
    files.keys().into_iter().filter_map(read).collect()
}
