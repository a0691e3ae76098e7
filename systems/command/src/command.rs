//! The deployment of a system whose nodes are started, probed and stopped by the plan's shell
//! commands.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use base::NodeId;
use plan::Table;
use sut::{
    CLIENT_PORT, Deployment, DeploymentInfo, DriverKind, Launch, LeaderProbe, MissingDependency, NodeSpec, PortSpec,
    Probe, ReadinessProbe, Site, System, shell,
};
use testbed::{User, is_root};

use crate::leader::{LeaderCheck, http_probe};

const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

struct CommandSystem {
    info: DeploymentInfo,
    /// The program that stands for `{bin}` in the commands.
    bin: Option<String>,
    /// Sets the variables of `env` before each command.
    exports: String,
    start: String,
    stop: Option<String>,
    ready: Option<ReadyCheck>,
    leader: Option<LeaderCheck>,
}

/// The setting `ready`.
enum ReadyCheck {
    Http { method: String, path: String },
    Command(String),
}

/// Reads every setting before it gives up, so that all errors are reported at once.
pub(crate) fn read(system: &Table<'_>, client: Option<&Table<'_>>, drivers: &[DriverKind]) -> Option<System> {
    let bin: Option<String> = system.get("bin");
    let fill_bin = |command: String| match &bin {
        Some(bin) => shell::fill(&command, &[("{bin}", bin.clone())]),
        None => command,
    };
    let start: Option<String> = system.unexpanded().need("start");
    check_bin(system, bin.as_deref(), start.as_deref());
    check_placeholders(system, client, start.as_deref());
    let start = start.map(fill_bin);
    let launch = Launch::Processes { ports: vec![PortSpec::client(CLIENT_PORT)], relayed: false };
    let mut info = DeploymentInfo::new("command", 1, launch);
    info.user = system.get("user");
    let stop = system.unexpanded().get("stop").map(fill_bin);
    let ready = system.unexpanded().get("ready").map(|text: String| match http_probe(&text, system) {
        Some((method, path)) => ReadyCheck::Http { method, path },
        None => ReadyCheck::Command(fill_bin(text)),
    });
    let exports = shell::exports(&shell::read_environment(&system.unexpanded()));
    let leader = LeaderCheck::from_plan(system, fill_bin);
    info.reports_leader = leader.is_some();
    info.start_timeout = system.or("start_limit", info.start_timeout);
    info.nodes = system.or("nodes", info.nodes);
    if info.nodes == 0 {
        system.error("nodes", "a cluster of 0 nodes", "write 1 or more");
    }
    info.settle = system.or("settle", info.settle);
    let driver = crate::read_driver(system, client, drivers, false)?;
    let deployment = CommandSystem { info, bin, exports, start: start?, stop, ready, leader };
    if driver.uses_tls() {
        deployment.refuse_plain_probes(system);
    }
    Some(System::new(Arc::new(deployment), driver))
}

impl CommandSystem {
    fn refuse_plain_probes(&self, system: &Table<'_>) {
        if let Some(ReadyCheck::Http { path, .. }) = &self.ready {
            let help = format!("use a command: `ready = \"curl --fail --insecure https://{{addr}}{path}\"`");
            system.error("ready", "`ready` sends plain HTTP, and the nodes speak TLS", help);
        }
        if let Some(LeaderCheck::Http { path, .. }) = &self.leader {
            let help = format!("use a command: `leader = \"curl --fail --insecure https://{{addr}}{path}\"`");
            system.error("leader", "`leader` sends plain HTTP, and the nodes speak TLS", help);
        }
    }

    fn fill_command(&self, command: &str, node: NodeId, site: &Site) -> String {
        shell::fill(&format!("{}{command}", self.exports), &shell::placeholders(node, &self.endpoints(site), site))
    }

    fn fill_path(&self, path: &str, node: NodeId, site: &Site) -> String {
        let values = shell::placeholders(node, &self.endpoints(site), site);
        values.iter().fold(path.to_string(), |path, (name, value)| path.replace(name, value))
    }

    fn shell_args(&self, command: &str, node: NodeId, site: &Site) -> Vec<String> {
        vec!["-c".to_string(), shell::with_exec(&self.fill_command(command, node, site))]
    }
}

impl Deployment for CommandSystem {
    fn info(&self) -> &DeploymentInfo {
        &self.info
    }

    fn missing(&self) -> Vec<MissingDependency> {
        let user = self.info.user.iter().filter(|name| is_root() && User::find(name).is_none());
        let user = user.map(|name| MissingDependency {
            what: format!("the user `{name}` of `system.user`"),
            way_out: "install the package that makes it, or name another (`nobody` is everywhere)".to_string(),
        });
        user.chain(self.bin.as_deref().and_then(MissingDependency::for_bin)).collect()
    }

    fn start_command(&self, node: NodeId, site: &Site) -> NodeSpec {
        NodeSpec::new("/bin/sh".into(), self.shell_args(&self.start, node, site), &site.node_folder(node))
    }

    fn stop_command(&self, node: NodeId, site: &Site) -> Option<(PathBuf, Vec<String>)> {
        Some(("/bin/sh".into(), self.shell_args(self.stop.as_ref()?, node, site)))
    }

    fn readiness_probe(&self, node: NodeId, site: &Site) -> Option<ReadinessProbe> {
        let address = site.address(node, CLIENT_PORT);
        Some(match &self.ready {
            None => ReadinessProbe::Request(Probe::open_port(address, PROBE_TIMEOUT)),
            Some(ReadyCheck::Http { method, path }) => {
                let path = self.fill_path(path, node, site);
                let read = move |response: http_driver::http::Response| match response.status {
                    ..300 => Ok(()),
                    status => Err(format!("{address} answers with status {status}")),
                };
                ReadinessProbe::Request(http_driver::probe::request(address, method, &path, b"", PROBE_TIMEOUT, read))
            }
            Some(ReadyCheck::Command(command)) => ReadinessProbe::Command(self.fill_command(command, node, site)),
        })
    }

    fn leader_probe(&self, node: NodeId, site: &Site) -> Option<LeaderProbe> {
        match self.leader.as_ref()? {
            LeaderCheck::Command(command) => Some(LeaderProbe::Command(self.fill_command(command, node, site))),
            check => {
                let address = site.address(node, CLIENT_PORT);
                check.request(address, |path| self.fill_path(path, node, site)).map(LeaderProbe::Request)
            }
        }
    }
}

/// `{bin}` and `system.bin` make sense only together.
fn check_bin(system: &Table<'_>, bin: Option<&str>, start: Option<&str>) {
    let used = start.is_none_or(|start| start.contains("{bin}"));
    match bin {
        Some(_) if !used => system.error("bin", "`start` does not use it", "write `start = \"{bin} ...\"`"),
        None if used && start.is_some() => {
            system.error("start", "nothing says what `{bin}` is", "add `bin = \"./server\"`, or name the program here");
        }
        _ => {}
    }
}

/// Warns of a command that cannot tell a node where to listen.
fn check_placeholders(system: &Table<'_>, client: Option<&Table<'_>>, start: Option<&str>) {
    const PLACEHOLDERS: [&str; 7] = ["{addr}", "{port}", "{peers}", "{ip}", "{node}", "{dir}", "{bin}"];
    let Some(start) = start else { return };
    let uses_client_program =
        client.and_then(|client| client.get::<String>("kind")).is_some_and(|kind| kind == "stdio");
    // `${dir}` is the shell's.
    let places = start.match_indices('{').filter(|(at, _)| !start[..*at].ends_with('$'));
    let words = places.filter_map(|(at, _)| Some(&start[at..=at + start[at..].find('}')?]));
    let mut unknown = words.filter(|word| !PLACEHOLDERS.contains(word));
    let meant = unknown.find_map(|word| Some((plan::nearest(word, PLACEHOLDERS)?, word)));
    if let Some((near, word)) = meant {
        let message = format!("`{word}` is not a placeholder, so the shell gets it as it is");
        system.warning("start", message, format!("did you mean `{near}`?"));
    } else if !uses_client_program && !PLACEHOLDERS[..3].iter().any(|place| start.contains(place)) {
        let message = "`start` has no `{addr}`, so a node is not told where to listen";
        system.warning("start", message, "write it like `./server --listen {addr}`");
    }
}
