//! `system.kind = "library"`: an embedded store as a system of one node.
//!
//! The node runs `library/host.py`, which serves the stdio protocol on the client port. The host
//! calls the functions of the plan's script, or starts the plan's program for each connection. So
//! every process that has the store open belongs to the node, and a kill or a power cut ends it.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use base::NodeId;
use history::{Datum, Function};
use plan::{Scalar, Table};
use proto::client::Client;
use sut::{
    Administration, CLIENT_PORT, ClientPrograms, Deployment, DeploymentInfo, Driver, DriverKind, DriverProperties,
    Launch, MissingDependency, NodeCall, NodeSpec, NodeTemplates, PortSpec, Probe, ReadinessProbe, Requirement, Role,
    Servers, Site, System, SystemKind, WorkloadNeeds, find_program, shell,
};

use self::reference::SECTION;
use self::script::ScriptFunctions;
use crate::stdio::StdioClient;
use crate::stdio::interpreter::PythonLookup;

mod reference;
mod script;

/// The registry entry of `kind = "library"`.
pub const LIBRARY: SystemKind = {
    let mut kind = SystemKind::new("library", "an embedded store, through a script or a program", read);
    kind.sections = || vec![SECTION];
    kind.implied_by = Some("script");
    kind
};

const HOST_SOURCE: &str = include_str!("library/host.py");
/// Below `clients/` in the run folder, where no fault of the node's disk reaches it.
const HOST_FILE: &str = "library/host.py";

/// The values of `concurrency`, which the host takes as they are.
const CONCURRENCY: [&str; 4] = ["shared", "serial", "threads", "processes"];
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

struct LibrarySystem {
    info: DeploymentInfo,
    adapter: LibraryAdapter,
    /// `None` for a program, and in the plan of a finished run, which is read without its files.
    functions: Option<ScriptFunctions>,
    actions: Vec<String>,
    env: Vec<(String, String)>,
    python: PythonLookup,
    version_command: Option<String>,
    /// The programs and files of `requires`.
    requirements: Vec<Requirement>,
    takes_padding: bool,
    can_delete: bool,
}

/// The user's code that calls the library.
enum LibraryAdapter {
    Script { path: String, concurrency: &'static str },
    Command(String),
}

/// Reads every setting before it gives up, so that all errors are reported at once.
fn read(system: &Table<'_>, _: Option<&Table<'_>>, _: &[DriverKind]) -> Option<System> {
    let info = read_info(system);
    let adapter = read_adapter(system, &info);
    let is_script = matches!(adapter, Some(LibraryAdapter::Script { .. }));
    let functions = ScriptFunctions::from_plan(system);
    let listed_actions: Option<Vec<String>> = system.get("actions");
    let env = shell::read_environment(&system.unexpanded());
    for (_, value) in &env {
        check_template(system, "env", value, &info);
    }
    let required = Requirement::from_plan(system, &["module", "program", "file"]);
    let (modules, requirements): (Vec<_>, Vec<_>) = required.into_iter().partition(|it| it.kind == "module");
    let has_delete = is_script && functions.as_ref().is_none_or(|functions| functions.has("delete"));
    let library = Arc::new(LibrarySystem {
        info,
        actions: listed_actions.or_else(|| functions.as_ref().map(ScriptFunctions::actions)).unwrap_or_default(),
        functions,
        env,
        python: PythonLookup::new(system.get("python"), modules),
        version_command: system.unexpanded().get("version"),
        requirements,
        takes_padding: system.get("padded").unwrap_or(is_script),
        can_delete: system.get("deletes").unwrap_or(has_delete),
        adapter: adapter?,
    });
    Some(System::new(library.clone(), library))
}

fn read_info(system: &Table<'_>) -> DeploymentInfo {
    let name: String = system.get_or_declared(SECTION.fields, "name");
    let launch = Launch::Processes { ports: vec![PortSpec::client(CLIENT_PORT)], relayed: false };
    let mut info = DeploymentInfo::new(&name, 1, launch);
    info.start_timeout = system.or_declared(SECTION.fields, "start_limit");
    if system.get::<usize>("nodes").is_some_and(|nodes| nodes != 1) {
        system.error("nodes", "a library has one node", "take it out");
    }
    let vars: BTreeMap<String, Scalar> = system.unexpanded().get("vars").unwrap_or_default();
    let role =
        Role { nodes: 0..1, vars: vars.into_iter().map(|(name, value)| (name, value.0)).collect(), ..Role::default() };
    info.roles.push(role);
    info
}

fn read_adapter(system: &Table<'_>, info: &DeploymentInfo) -> Option<LibraryAdapter> {
    let script: Option<String> = system.get("script");
    let command: Option<String> = system.unexpanded().get("command");
    let concurrency = system.choice("concurrency", &CONCURRENCY.map(|name| (name, name)));
    match (script, command) {
        (Some(path), None) => Some(LibraryAdapter::Script { path, concurrency: concurrency.unwrap_or("shared") }),
        (None, Some(command)) => {
            if concurrency.is_some_and(|concurrency| concurrency != "processes") {
                system.error("concurrency", "a `command` runs as one process for each client", "take it out");
            }
            check_template(system, "command", &command, info);
            Some(LibraryAdapter::Command(command))
        }
        _ => {
            let help = "write one of them; `assize new library NAME` writes a plan with a script";
            system.error("script", "a library needs either `script` or `command`", help);
            None
        }
    }
}

fn check_template(system: &Table<'_>, key: &str, template: &str, info: &DeploymentInfo) {
    if let Err(error) = NodeTemplates::check(template, info, NodeId(0)) {
        system.error(key, error.message, error.help);
    }
}

impl Deployment for LibrarySystem {
    fn info(&self) -> &DeploymentInfo {
        &self.info
    }

    fn versions(&self) -> Vec<(String, String)> {
        let version = self.version_command.as_deref().map(shell::printed_version);
        Vec::from_iter(version.map(|version| (self.info.name.clone(), version)))
    }

    fn start_command(&self, node: NodeId, site: &Site) -> NodeSpec {
        let templates = NodeTemplates::new(&Servers::new(self, site), node);
        let (mode, target) = match &self.adapter {
            LibraryAdapter::Script { path, concurrency } => (*concurrency, path.clone()),
            LibraryAdapter::Command(command) => ("command", shell::with_exec(&templates.command(command))),
        };
        let host = site.folder.join("clients").join(HOST_FILE).display().to_string();
        let mut arguments =
            vec!["-Bu".to_string(), host, templates.text("{addr}"), templates.text("{dir}"), mode.to_string(), target];
        arguments.extend_from_slice(self.python.module_folders());
        let folder = site.node_folder(node);
        if self.env.is_empty() {
            return NodeSpec::new(self.python.program().into(), arguments, &folder);
        }
        // A shell fills in `{env.NAME}`, so that no command line holds a secret.
        let line = templates.command(&shell::exports(&self.env)) + r#"exec "$0" "$@""#;
        let shell_arguments = vec!["-c".to_string(), line, self.python.program().to_string()];
        NodeSpec::new("/bin/sh".into(), [shell_arguments, arguments].concat(), &folder)
    }

    /// The host listens only after it has opened the store.
    fn readiness_probe(&self, node: NodeId, site: &Site) -> Option<ReadinessProbe> {
        Some(ReadinessProbe::Request(Probe::open_port(site.address(node, CLIENT_PORT), PROBE_TIMEOUT)))
    }

    fn missing(&self) -> Vec<MissingDependency> {
        let is_installed = |required: &Requirement| match required.kind {
            "program" => find_program(&required.name).is_some(),
            _ => Path::new(&required.name).exists(),
        };
        let mut missing = self.python.missing();
        missing.extend(Requirement::describe_missing(self.requirements.iter().filter(|it| !is_installed(it))));
        missing
    }

    fn as_administered(&self) -> Option<&dyn Administration> {
        Some(self)
    }
}

impl Administration for LibrarySystem {
    fn actions(&self) -> Vec<String> {
        self.actions.clone()
    }

    fn action(&self, name: &str, node: NodeId, site: &Site) -> Option<NodeCall> {
        let name = self.actions.iter().find(|action| *action == name)?;
        let request = serde_json::json!({ "process": 0, "f": name, "value": null });
        let line = format!("{request}\n").into_bytes();
        let address = site.address(node, CLIENT_PORT);
        Some(NodeCall::Request(Probe::new(address, line, NodeCall::TIMEOUT, |bytes, _| read_action_reply(bytes))))
    }

    fn read_replica(&self, _: NodeId, _: &Site) -> Option<NodeCall> {
        None
    }
}

/// `None` until a whole line has come.
fn read_action_reply(bytes: &[u8]) -> Option<Result<NodeCall, String>> {
    let text = String::from_utf8_lossy(bytes);
    let (line, _) = text.trim_start().split_once('\n')?;
    let reply = Datum::parse(line).unwrap_or_default();
    Some(match reply.get("outcome").and_then(Datum::text) {
        Some("ok") => Ok(NodeCall::Done(String::new())),
        _ => Err(reply.get("error").and_then(Datum::text).unwrap_or(line).to_string()),
    })
}

impl Driver for LibrarySystem {
    fn client(&self, group: u32, servers: &Servers<'_>) -> Box<dyn Client> {
        let client = StdioClient::new(group, servers.endpoints.len());
        Box::new(if self.takes_padding { client.with_padding(servers.padding.clone()) } else { client })
    }

    /// `check_client` reports what a script lacks.
    fn functions(&self) -> Vec<Function> {
        Function::ALL.to_vec()
    }

    fn properties(&self) -> DriverProperties {
        let mut properties = DriverProperties {
            is_user_defined: true,
            default_target: Some("fixed"),
            can_delete: self.can_delete,
            ..DriverProperties::default()
        };
        if !self.takes_padding {
            properties.bare_values_hint = Some("set `system.padded = true` if the library can store values as text");
        }
        properties
    }

    fn check_client(&self, client: &Table<'_>, needs: &WorkloadNeeds<'_>) {
        let Some(functions) = &self.functions else { return };
        for name in needs.functions.iter().filter_map(|function| functions.missing_name(*function, needs.object)) {
            let message = format!("the workload needs a function `{name}`, which `system.script` does not define");
            client.error("", message, format!("add `def {name}(db, ...)`, or choose another workload"));
        }
    }

    fn as_programs(&self) -> Option<&dyn ClientPrograms> {
        Some(self)
    }
}

/// Only puts the host into the run folder. The clients use sockets.
impl ClientPrograms for LibrarySystem {
    fn command(&self, _: u32, _: NodeId, _: &Servers<'_>) -> Option<String> {
        None
    }

    fn files(&self) -> Vec<(PathBuf, String)> {
        vec![(HOST_FILE.into(), HOST_SOURCE.to_string())]
    }
}
