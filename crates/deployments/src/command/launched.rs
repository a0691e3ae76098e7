//! The deployment of a system whose nodes are set up, started, probed and stopped by the plan's
//! shell commands.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use base::NodeId;
use plan::Table;
use sut::outside::OutsideStore;
use sut::{
    Administration, CLIENT_PORT, Deployment, DeploymentInfo, DriverKind, Launch, LeaderProbe, Lifecycle, MemberStep,
    MissingDependency, NodeCall, NodeProgram, NodeSetup, NodeSpec, NodeTemplates, PortSpec, ReadinessProbe, Servers,
    Site, StartContext, System, shell,
};
use testbed::{User, is_root};

use crate::command::reference::COMMAND;
use crate::command::roles::{self, NodeSettings};
use crate::command::software::Software;
use crate::command::spelling;
use crate::command::tls::TlsFiles;

struct CommandSystem {
    info: DeploymentInfo,
    /// The program that stands for `{bin}` in the commands.
    bin: Option<String>,
    /// The settings of each role of `info`.
    roles: Vec<NodeSettings>,
    init: Option<String>,
    /// The commands by which a node joins and leaves.
    join: Option<String>,
    leave: Option<String>,
    software: Software,
    tls: Option<TlsFiles>,
}

/// Reads every setting before it gives up, so that all errors are reported at once.
pub(crate) fn read(system: &Table<'_>, client: Option<&Table<'_>>, drivers: &[DriverKind]) -> Option<System> {
    let ports = read_ports(system);
    let name: String = system.get_or_declared(COMMAND.fields, "name");
    let mut info = DeploymentInfo::new(&name, 1, Launch::Processes { ports: ports.clone(), relayed: false });
    let roles = roles::read(system, &mut info);
    let bin: Option<String> = system.get("bin");
    info.user = system.get("user");
    info.read_outside(system);
    info.reports_leader = roles.iter().any(|role| role.probes.has_leader());
    info.supports_upgrade = bin.is_some();
    info.start_timeout = system.or_declared(COMMAND.fields, "start_limit");
    info.settle = system.or_declared(COMMAND.fields, "settle");
    info.starts_sequentially = system.choice("start_order", &[("parallel", false), ("sequential", true)]) == Some(true);
    info.read_members(system);
    let [init, join, leave] = ["init", "join", "leave"].map(|key| system.unexpanded().get(key));
    let software = Software::from_plan(system);
    let files: Vec<&str> = roles.iter().flat_map(|role| &role.files).map(|(_, text)| text.as_str()).collect();
    let tls = TlsFiles::from_plan(system, client, &files);
    let deployment = CommandSystem { info, bin, roles, init, join, leave, software, tls };
    deployment.check_members(system);
    deployment.check_bin(system);
    deployment.check_start(system, client);
    let driver = crate::command::read_driver(system, client, drivers, false);
    deployment.check_templates(system, &ports, driver.as_ref().is_some_and(|driver| driver.uses_tls()));
    let is_complete = deployment.roles.iter().all(|role| !role.programs.is_empty());
    Some(System::new(Arc::new(deployment), driver.filter(|_| is_complete)?))
}

/// Reads `ports`. The client port comes first, and is there even if the plan does not name it.
fn read_ports(system: &Table<'_>) -> Vec<PortSpec> {
    let mut ports = vec![PortSpec::client(CLIENT_PORT)];
    let Some(table) = system.table("ports") else { return ports };
    for name in table.keys() {
        let usual: Option<u16> = table.get(name);
        if usual == Some(0) || (usual.is_some() && ports.iter().any(|port| port.usual == usual)) {
            table.error(
                name,
                format!("the port `{name}` has no number of its own"),
                "write the one that it is known by",
            );
        }
        match name {
            CLIENT_PORT => ports[0].usual = usual,
            _ => ports.push(PortSpec { usual, ..PortSpec::client(name) }),
        }
    }
    ports
}

impl CommandSystem {
    fn settings(&self, node: NodeId) -> &NodeSettings {
        &self.roles[self.info.roles.partition_point(|role| role.nodes.end <= node.index())]
    }

    /// A command for a node, with the variables of `env` and `path` set before it.
    fn fill(&self, command: &str, node: NodeId, site: &Site, bin: Option<&String>) -> String {
        let mut templates = NodeTemplates::new(&Servers::new(self, site), node);
        if let Some(bin) = bin.or(self.bin.as_ref()) {
            templates = templates.with("{bin}", bin.clone());
        }
        let exports = shell::exports(&self.settings(node).env);
        self.software.export_path() + &templates.command(&format!("{exports}{command}"))
    }

    fn spec(&self, command: &str, node: NodeId, site: &Site, bin: Option<&String>) -> NodeSpec {
        let args = vec!["-c".to_string(), shell::with_exec(&self.fill(command, node, site, bin))];
        NodeSpec::new("/bin/sh".into(), args, &site.node_folder(node))
    }

    fn call(&self, action: Option<&str>, node: NodeId, site: &Site) -> Option<NodeCall> {
        let fill = |command: &str| self.fill(command, node, site, None);
        self.settings(node).probes.call(action, &Servers::new(self, site), node, &fill)
    }

    fn check_templates(&self, system: &Table<'_>, ports: &[PortSpec], uses_tls: bool) {
        let ports: Vec<&str> = ports.iter().map(|port| port.name.as_str()).collect();
        for (role, settings) in self.info.roles.iter().zip(&self.roles) {
            let table = if role.name.is_empty() { system.clone() } else { system.section("roles").section(&role.name) };
            settings.check_templates(system, &table, &self.info, NodeId(role.nodes.start as u16));
            settings.probes.check_ports(&table, &ports, uses_tls);
        }
        for (key, command) in [("init", &self.init), ("join", &self.join), ("leave", &self.leave)] {
            if let Some(Err(error)) = command.as_ref().map(|it| NodeTemplates::check(it, &self.info, NodeId(0))) {
                system.error(key, error.message, error.help);
            }
        }
    }

    fn check_members(&self, system: &Table<'_>) {
        let keys = ["members", "join", "leave"];
        let (written, missing): (Vec<_>, Vec<_>) = keys.into_iter().partition(|key| system.keys().contains(key));
        if let (Some(written), Some(missing)) = (written.first(), missing.first()) {
            let help = "to change the members, write `members`, `join` and `leave`";
            system.error(written, format!("`system.{written}` needs `system.{missing}`"), help);
        } else if self.info.members.is_some() && self.roles.len() > 1 {
            system.error(
                "members",
                "only the members of a cluster without roles can change",
                "take out `roles` or `members`",
            );
        }
    }

    /// Reports `{bin}` without `system.bin`, and the reverse.
    fn check_bin(&self, system: &Table<'_>) {
        let is_used = self.roles.iter().any(|role| role.starts_with("{bin}"));
        match self.bin {
            Some(_) if !is_used && self.roles.iter().all(|role| !role.programs.is_empty()) => {
                system.error("bin", "`start` does not use it", "write `start = \"{bin} ...\"`");
            }
            None if is_used => {
                let help = "add `bin = \"./server\"`, or name the program here";
                system.error("start", "nothing says what `{bin}` is", help);
            }
            _ => {}
        }
    }

    /// Warns of misspelt placeholders, and of a plan that cannot tell a node where to listen.
    fn check_start(&self, system: &Table<'_>, client: Option<&Table<'_>>) {
        let commands: Vec<&String> = self.roles.iter().flat_map(|role| &role.programs).map(|(_, it)| it).collect();
        let init = self.init.iter().map(|init| ("init", init));
        let templates = BTreeSet::from_iter(self.roles.iter().flat_map(NodeSettings::templates).chain(init));
        let mut is_misspelt = false;
        for (key, template) in templates {
            is_misspelt |= spelling::warn(system, key, template);
        }
        let kind = client.and_then(|client| client.get::<String>("kind"));
        let has_address =
            |command: &&String| ["{addr", "{port", "{peers}"].iter().any(|placeholder| command.contains(placeholder));
        let can_listen = kind.as_deref() == Some("stdio") || self.has_config() || commands.iter().any(has_address);
        if !is_misspelt && !can_listen && !commands.is_empty() {
            let message = "`start` has no `{addr}`, so a node is not told where to listen";
            system.warning("start", message, "write it like `./server --listen {addr}`");
        }
    }

    /// Whether nodes may learn their address from something other than the start command.
    fn has_config(&self) -> bool {
        self.roles.iter().any(|role| !role.files.is_empty() || !role.env.is_empty() || role.starts_with("{vars."))
    }
}

impl Deployment for CommandSystem {
    fn outside_stores(&self) -> Vec<OutsideStore> {
        crate::command::outside::stores(&self.roles)
    }

    fn info(&self) -> &DeploymentInfo {
        &self.info
    }

    fn missing(&self) -> Vec<MissingDependency> {
        let mut missing = self.software.missing();
        // The missing package would create the user too.
        let user = self.info.user.iter().filter(|name| missing.is_empty() && is_root() && User::find(name).is_none());
        let user: Vec<_> = user
            .map(|name| MissingDependency {
                what: format!("the user `{name}` of `system.user`"),
                hint: "install the package that makes it, or name another (`nobody` is everywhere)".to_string(),
            })
            .collect();
        let bin = self.bin.as_deref().filter(|bin| missing.is_empty() && !self.software.has_program(bin));
        missing.extend(user.into_iter().chain(bin.and_then(MissingDependency::for_bin)));
        missing
    }

    fn versions(&self) -> Vec<(String, String)> {
        self.software
            .version(self.bin.as_deref(), &self.info)
            .map(|version| (self.info.name.clone(), version))
            .into_iter()
            .collect()
    }

    fn start_command(&self, node: NodeId, site: &Site) -> NodeSpec {
        self.programs(node, site, &StartContext::default()).swap_remove(0).spec
    }

    fn programs(&self, node: NodeId, site: &Site, context: &StartContext) -> Vec<NodeProgram> {
        let settings = self.settings(node);
        let first_start = settings.first_start.as_deref().filter(|_| !context.is_restart).unwrap_or_default();
        let program = |(index, (name, command)): (usize, &(Option<String>, String))| {
            let mut spec = self.spec(&command.replace("{first_start}", first_start), node, site, context.bin.as_ref());
            let Some(name) = name else { return NodeProgram::only(spec) };
            if index > 0 {
                spec.log.set_file_name(format!("logs/{name}.log"));
            }
            NodeProgram::named(name, spec)
        };
        settings.programs.iter().enumerate().map(program).collect()
    }

    fn readiness_probe(&self, node: NodeId, site: &Site) -> Option<ReadinessProbe> {
        let fill = |command: &str| self.fill(command, node, site, None);
        self.settings(node).probes.readiness(&Servers::new(self, site), node, &fill)
    }

    fn leader_probe(&self, node: NodeId, site: &Site) -> Option<LeaderProbe> {
        let fill = |command: &str| self.fill(command, node, site, None);
        self.settings(node).probes.leader(&Servers::new(self, site), node, &fill)
    }

    fn as_lifecycle(&self) -> Option<&dyn Lifecycle> {
        Some(self)
    }

    fn as_administered(&self) -> Option<&dyn Administration> {
        Some(self)
    }
}

impl Administration for CommandSystem {
    fn actions(&self) -> Vec<String> {
        let names: BTreeSet<&String> = self.roles.iter().flat_map(|role| role.probes.actions()).collect();
        names.into_iter().cloned().collect()
    }

    fn actions_of(&self, node: NodeId) -> Vec<String> {
        self.settings(node).probes.actions().cloned().collect()
    }

    fn action(&self, name: &str, node: NodeId, site: &Site) -> Option<NodeCall> {
        self.call(Some(name), node, site)
    }

    fn change_member(&self, step: MemberStep, site: &Site) -> Option<NodeCall> {
        let command = if step.joins { &self.join } else { &self.leave };
        let command = command.as_ref()?.replace("{member}", &format!("{{n{}.addr}}", step.contact.index() + 1));
        Some(NodeCall::Command(self.fill(&format!("set -e; {command}"), step.node, site, None)))
    }

    fn read_replica(&self, node: NodeId, site: &Site) -> Option<NodeCall> {
        self.call(None, node, site)
    }

    fn read_replica_log(&self, node: NodeId, site: &Site) -> Option<NodeCall> {
        let fill = |command: &str| self.fill(command, node, site, None);
        self.settings(node).probes.log_call(&Servers::new(self, site), node, &fill)
    }
}

impl Lifecycle for CommandSystem {
    fn node_setup(&self, node: NodeId, site: &Site) -> NodeSetup {
        let settings = self.settings(node);
        let templates = NodeTemplates::new(&Servers::new(self, site), node);
        let mut setup = NodeSetup {
            files: settings.files.iter().map(|(path, text)| (path.into(), templates.text(text))).collect(),
            ..NodeSetup::default()
        };
        setup.files.extend(self.tls.iter().flat_map(|tls| tls.for_node(&node.to_string(), &templates.text("{ip}"))));
        // With `set -e`, a failure in any line fails the setup.
        let args = |command| vec!["-ec".to_string(), self.fill(command, node, site, None)];
        setup.command =
            settings.setup.as_deref().map(|it| NodeSpec::new("/bin/sh".into(), args(it), &site.node_folder(node)));
        setup
    }

    fn node_files(&self, node: NodeId) -> Vec<PathBuf> {
        let certificates = self.tls.iter().flat_map(TlsFiles::paths);
        self.settings(node).files.keys().map(PathBuf::from).chain(certificates).collect()
    }

    fn cluster_init(&self, site: &Site) -> Option<String> {
        Some(self.fill(&format!("set -e; {}", self.init.as_ref()?), NodeId(0), site, None))
    }

    fn after_start(&self, node: NodeId, site: &Site) -> Option<String> {
        Some(self.fill(&format!("set -e; {}", self.settings(node).after_start.as_ref()?), node, site, None))
    }

    fn node_stop(&self, node: NodeId, site: &Site) -> Option<(PathBuf, Vec<String>)> {
        let spec = self.spec(self.settings(node).stop.as_ref()?, node, site, None);
        Some((spec.program, spec.args))
    }
}
