//! The user's own system, described in the plan: started by commands, or already running at
//! endpoints.
//!
//! ```toml
//! [system]
//! kind = "command"
//! nodes = 3
//! start = "python3 store.py --listen {addr} --peers {peers} --data {dir}"
//! ready = "GET /health"           # or a command; without it, an open port is enough
//!
//! [client]
//! kind = "http"
//! get = { request = "GET /kv/{key}", missing = [404] }
//! put = { request = "PUT /kv/{key}", body = "{value}" }
//! ```
//!
//! In commands, `{bin}` is the program that `bin` names, `{node}` is the node's name (`n1`),
//! `{addr}` its `ip:port` (`{ip}` and `{port}` alone), `{dir}` its data folder and `{peers}` the
//! addresses of all nodes, comma-separated, in order. A command runs in the folder where assize was
//! started, as in a shell (see `shell`), and dies with the run.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;

use base::NodeId;
use history::Function;
use plan::Table;
use plan::escape::Escape;
use proto::client::Client;
use testbed::{NodeSpec, PortSpec, User, is_root};

use crate::contract::{CLIENT_PORT, Deployment, MakeProgram, Missing, Observed, Site, System, no_program, node_spec};
use crate::endpoint::Endpoint;
use crate::http_client::HttpClient;
use crate::http_template::{TemplateExchange, Templates};
use crate::question::{Question, Readiness};
use crate::secured::{Secured, Trust};
use crate::shell;
use crate::stdio_client::StdioClient;
use crate::steps::{self, StepExchange};

mod exchange;
mod leader;

use exchange::OwnExchange;
use leader::LeaderProbe;

/// A system that the plan describes.
pub struct Own {
    nodes: usize,
    running: Running,
    client: OwnClient,
    /// How it is made sure whom clients speak to, if they speak TLS.
    trust: Option<Trust>,
    settle: Duration,
}

/// How it is asked.
enum OwnClient {
    Http(Box<Templates>),
    /// By a program for each process: see [`StdioClient`].
    Stdio(String),
}

enum Running {
    Commands {
        /// The program that stands for `{bin}` in the commands.
        bin: Option<String>,
        start: String,
        user: Option<String>,
        stop: Option<String>,
        ready: Option<Ready>,
        leader: Option<Box<LeaderProbe>>,
        start_limit: Duration,
    },
    Attached(Vec<Endpoint>),
}

enum Ready {
    Http { method: String, path: String },
    Command(String),
}

impl Own {
    /// Reads `[system]` with `kind = "command"` and the templates of `[client]`.
    pub fn command(system: &Table<'_>, client: Option<&Table<'_>>) -> Option<Box<dyn System>> {
        let bin: Option<String> = system.get("bin");
        let filled = |command: String| match &bin {
            Some(bin) => shell::fill(&command, &[("{bin}", bin.clone())]),
            None => command,
        };
        let start: Option<String> = system.unexpanded().need("start");
        check_bin(system, bin.as_deref(), start.as_deref());
        check_places(system, client, start.as_deref());
        let start = start.map(filled);
        let user = system.get("user");
        let stop = system.unexpanded().get("stop").map(filled);
        let ready = system.unexpanded().get("ready").map(|text| Ready::parse(text, system, filled));
        let leader = LeaderProbe::from_plan(system, filled).map(Box::new);
        let start_limit = system.or("start_limit", Duration::from_secs(20));
        let nodes = system.or("nodes", 1);
        if nodes == 0 {
            system.error("nodes", "a cluster of 0 nodes", "write 1 or more");
        }
        let running = start.map(|start| Running::Commands { bin, start, user, stop, ready, leader, start_limit });
        Own::finish(nodes, running, system, client)
    }

    /// Reads `[system]` with `endpoints = [...]` and the templates of `[client]`.
    pub fn attached(system: &Table<'_>, client: Option<&Table<'_>>) -> Option<Box<dyn System>> {
        let endpoints = system.need("endpoints").and_then(|endpoints| endpoints_of(system, endpoints));
        let nodes = endpoints.as_ref().map_or(1, Vec::len);
        Own::finish(nodes, endpoints.map(Running::Attached), system, client)
    }

    /// Reads what both have. Everything is read before anything is given up, so that all that is
    /// wrong is told, and nothing else.
    fn finish(
        nodes: usize,
        running: Option<Running>,
        system: &Table<'_>,
        client: Option<&Table<'_>>,
    ) -> Option<Box<dyn System>> {
        let settle = system.or("settle", Duration::from_secs(1));
        let Some(client) = client else {
            system.error("kind", NO_CLIENT, CLIENT_HELP);
            return None;
        };
        let section = client;
        let client = match client.choice_or("kind", &[("http", false), ("stdio", true)], "http") {
            false => OwnClient::Http(Box::new(Templates::from_plan(client))),
            true => OwnClient::Stdio(client.unexpanded().need("command")?),
        };
        let trust = match &client {
            OwnClient::Http(_) => trust_of(section, system, running.as_ref()),
            OwnClient::Stdio(_) => None,
        };
        Some(Box::new(Own { nodes, running: running?, client, trust, settle }))
    }

    fn places(&self, node: NodeId, site: &Site) -> [(&'static str, String); 6] {
        let endpoints = self.endpoints(site);
        let peers: Vec<String> = endpoints.iter().map(SocketAddr::to_string).collect();
        let address = endpoints[node.index()];
        [
            ("{node}", node.to_string()),
            ("{addr}", address.to_string()),
            ("{ip}", address.ip().to_string()),
            ("{port}", address.port().to_string()),
            ("{dir}", site.node_folder(node).join("data").display().to_string()),
            ("{peers}", peers.join(",")),
        ]
    }

    /// What each node is called in requests: `host:port`.
    fn hosts(&self, site: &Site) -> Vec<String> {
        match &self.running {
            Running::Attached(endpoints) => endpoints.iter().map(|endpoint| endpoint.host.clone()).collect(),
            Running::Commands { .. } => self.endpoints(site).iter().map(SocketAddr::to_string).collect(),
        }
    }

    fn fill_path(&self, path: &str, node: NodeId, site: &Site) -> String {
        self.places(node, site).iter().fold(path.to_string(), |path, (name, value)| path.replace(name, value))
    }

    fn leader_probe(&self) -> Option<&LeaderProbe> {
        let Running::Commands { leader, .. } = &self.running else { return None };
        leader.as_deref()
    }

    fn shell(&self, command: &str, node: NodeId, site: &Site) -> Vec<String> {
        vec!["-c".to_string(), shell::replacing_itself(&shell::fill(command, &self.places(node, site)))]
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
fn check_places(system: &Table<'_>, client: Option<&Table<'_>>, start: Option<&str>) {
    const PLACES: [&str; 7] = ["{addr}", "{port}", "{peers}", "{ip}", "{node}", "{dir}", "{bin}"];
    let Some(start) = start else { return };
    let asked_by_program = client.and_then(|client| client.get::<String>("kind")).is_some_and(|kind| kind == "stdio");
    // `${dir}` is the shell's.
    let places = start.match_indices('{').filter(|(at, _)| !start[..*at].ends_with('$'));
    let words = places.filter_map(|(at, _)| Some(&start[at..=at + start[at..].find('}')?]));
    let mut unknown = words.filter(|word| !PLACES.contains(word));
    let meant = unknown.find_map(|word| Some((plan::nearest(word, PLACES)?, word)));
    if let Some((near, word)) = meant {
        let message = format!("nothing is known that could stand for `{word}`, so the shell gets it as it is");
        system.warning("start", message, format!("did you mean `{near}`?"));
    } else if !asked_by_program && !PLACES[..3].iter().any(|place| start.contains(place)) {
        let message = "`start` has no `{addr}`, so a node is not told where to listen";
        system.warning("start", message, "write it like `./server --listen {addr}`");
    }
}

/// The line of the shell that starts the program which asks a node for a process.
fn client_line(command: &str, places: &[(&'static str, String)], process: u32) -> String {
    let places = [places, &[("{process}", process.to_string())]].concat();
    shell::replacing_itself(&shell::fill(command, &places))
}

/// How clients make sure whom they speak to, if they speak TLS; tells what does not fit together.
fn trust_of(client: &Table<'_>, system: &Table<'_>, running: Option<&Running>) -> Option<Trust> {
    let secure = match running {
        Some(Running::Attached(endpoints)) => endpoints.iter().filter(|endpoint| endpoint.secure).count(),
        _ => 0,
    };
    if let Some(Running::Attached(endpoints)) = running
        && endpoints.iter().all(|endpoint| plan::variables(&endpoint.host).next().is_none())
        && !(secure == 0 || secure == endpoints.len())
    {
        system.error(
            "endpoints",
            "some endpoints are asked over TLS and others are not",
            "write `https://` before all of them, or before none",
        );
    }
    let trust = Trust::from_plan(client, secure > 0)?;
    if let Some(Running::Commands { ready: Some(Ready::Http { path, .. }), .. }) = running {
        let help = format!("ask with a command: `ready = \"curl --fail --insecure https://{{addr}}{path}\"`");
        system.error("ready", "`ready` asks in the clear, and the nodes speak TLS", help);
    }
    if let Some(Running::Commands { leader: Some(probe), .. }) = running
        && let LeaderProbe::Http { path, .. } = &**probe
    {
        let help = format!("use a command: `leader = \"curl --fail --insecure https://{{addr}}{path}\"`");
        system.error("leader", "`leader` sends plain HTTP, and the nodes speak TLS", help);
    }
    Some(trust)
}

fn endpoints_of(system: &Table<'_>, endpoints: Vec<String>) -> Option<Vec<Endpoint>> {
    if endpoints.is_empty() {
        system.error("endpoints", "no endpoint is given", "write it like `[\"127.0.0.1:8080\"]`");
        return None;
    }
    let read = endpoints.iter().map(|endpoint| {
        Endpoint::parse(endpoint).map_err(|(message, help)| system.error("endpoints", message, help)).ok()
    });
    // Every one is looked at, so that all wrong ones are told.
    let read: Vec<Option<Endpoint>> = read.collect();
    read.into_iter().collect()
}

impl Ready {
    fn parse(text: String, system: &Table<'_>, filled: impl Fn(String) -> String) -> Ready {
        http_probe(&text, system)
            .map_or_else(|| Ready::Command(filled(text)), |(method, path)| Ready::Http { method, path })
    }
}

/// The method and path of `GET /health`; `None` for a shell command.
fn http_probe(text: &str, system: &Table<'_>) -> Option<(String, String)> {
    let (method, path) = text.split_once(' ')?;
    (matches!(method, "GET" | "HEAD" | "POST") && path.starts_with('/'))
        .then(|| (method.into(), system.expand(path, Escape::Url)))
}

/// What is said of a plan without `[client]`, if the workload needs one.
const NO_CLIENT: &str = "a system of one's own needs a client";
const CLIENT_HELP: &str = "add `[client]` with `kind = \"http\"` and templates for `get` and `put`";

const PROBE_LIMIT: Duration = Duration::from_secs(1);

impl System for Own {
    fn name(&self) -> &str {
        match self.running {
            Running::Commands { .. } => "command",
            Running::Attached(_) => "endpoints",
        }
    }

    fn nodes(&self) -> usize {
        self.nodes
    }

    fn deployment(&self) -> Deployment {
        match &self.running {
            Running::Commands { .. } => {
                Deployment::Processes { ports: vec![PortSpec::client(CLIENT_PORT)], relayed: false }
            }
            Running::Attached(endpoints) => Deployment::Attached(endpoints.iter().map(Endpoint::address).collect()),
        }
    }

    fn missing(&self) -> Vec<Missing> {
        let is_missing = |name: &&str| is_root() && User::find(name).is_none();
        let missing = |name| Missing {
            what: format!("the user `{name}` of `system.user`"),
            way_out: "install the package that makes it, or name another (`nobody` is everywhere)".to_string(),
        };
        let bin = match &self.running {
            Running::Commands { bin: Some(bin), .. } => no_program(bin),
            _ => None,
        };
        self.user().filter(is_missing).map(missing).into_iter().chain(bin).collect()
    }

    fn user(&self) -> Option<&str> {
        match &self.running {
            Running::Commands { user, .. } => user.as_deref(),
            Running::Attached(_) => None,
        }
    }

    fn spec(&self, node: NodeId, site: &Site) -> NodeSpec {
        let folder = site.node_folder(node);
        let Running::Commands { start, .. } = &self.running else {
            unreachable!("the conductor starts no node of an attached system")
        };
        node_spec(PathBuf::from("/bin/sh"), self.shell(start, node, site), &folder)
    }

    fn stop(&self, node: NodeId, site: &Site) -> Option<(PathBuf, Vec<String>)> {
        match &self.running {
            Running::Commands { stop: Some(stop), .. } => Some(("/bin/sh".into(), self.shell(stop, node, site))),
            _ => None,
        }
    }

    fn ready(&self, node: NodeId, site: &Site) -> Result<(), String> {
        match &self.running {
            Running::Attached(endpoints) => endpoints[node.index()].find(PROBE_LIMIT),
            Running::Commands { .. } => self.readiness(node, site).ask(),
        }
    }

    fn readiness(&self, node: NodeId, site: &Site) -> Readiness {
        // The name of an endpoint may have several addresses, and a question has one.
        let Running::Commands { ready, .. } = &self.running else { return Readiness::Unknown };
        let address = site.address(node, CLIENT_PORT);
        match ready {
            None => Readiness::Ask(Question::open_port(address, PROBE_LIMIT)),
            Some(Ready::Http { method, path }) => {
                let path = self.fill_path(path, node, site);
                Readiness::Ask(Question::http(address, method, &path, b"", PROBE_LIMIT, move |answer| {
                    match answer.status {
                        ..300 => Ok(()),
                        status => Err(format!("{address} answers with status {status}")),
                    }
                }))
            }
            Some(Ready::Command(command)) => Readiness::Command(shell::fill(command, &self.places(node, site))),
        }
    }

    fn reports_leader(&self) -> bool {
        self.leader_probe().is_some()
    }

    fn identity(&self, node: NodeId, site: &Site) -> Option<Question<Observed>> {
        self.leader_probe()?.request(site.address(node, CLIENT_PORT), |path| self.fill_path(path, node, site))
    }

    fn leader_command(&self, node: NodeId, site: &Site) -> Option<String> {
        let LeaderProbe::Command(command) = self.leader_probe()? else { return None };
        Some(shell::fill(command, &self.places(node, site)))
    }

    fn start_limit(&self) -> Duration {
        match self.running {
            Running::Commands { start_limit, .. } => start_limit,
            Running::Attached(_) => Duration::from_secs(5),
        }
    }

    fn settle(&self) -> Duration {
        self.settle
    }

    fn functions(&self) -> Vec<Function> {
        match &self.client {
            OwnClient::Http(templates) => templates.functions(),
            // It says so itself if it cannot.
            OwnClient::Stdio(_) => Function::ALL.to_vec(),
        }
    }

    fn check_client(&self, client: &Table<'_>, object: &str, functions: &[Function], one_key: bool) {
        // The steps of scenarios say themselves how they are asked.
        let needs_templates = !functions.iter().all(|function| steps::is_step(*function));
        if let OwnClient::Http(templates) = &self.client
            && needs_templates
        {
            if !client.is_present() {
                return client.error("kind", NO_CLIENT, CLIENT_HELP);
            }
            templates.check(client, object, functions, one_key);
        }
    }

    fn secured(&self, site: &Site) -> Option<Secured> {
        Some(self.trust.as_ref()?.of(self.hosts(site)))
    }

    fn client(&self, group: u32, site: &Site) -> Box<dyn Client> {
        let OwnClient::Http(templates) = &self.client else { return Box::new(StdioClient::new(group, self.nodes)) };
        let hosts = self.hosts(site);
        let steps = StepExchange::at_site(Vec::clone(&hosts), site);
        let templates =
            TemplateExchange::new(Templates::clone(templates), hosts, site.prefix.clone()).of_process(group);
        let exchange = OwnExchange { templates, steps };
        Box::new(HttpClient::new(self.nodes, exchange))
    }

    fn client_programs(&self, site: &Site) -> Option<MakeProgram> {
        let OwnClient::Stdio(command) = &self.client else { return None };
        let places: Vec<_> = NodeId::all(self.nodes).map(|node| self.places(node, site)).collect();
        let (command, folder) = (command.clone(), site.folder.join("clients"));
        Some(Box::new(move |process, node| {
            let mut program = Command::new("/bin/sh");
            program.args(["-c", &client_line(&command, &places[node.index()], process)]);
            let log = folder.join(format!("p{process}-{node}.log"));
            let log = std::fs::create_dir_all(&folder)
                .and_then(|()| std::fs::OpenOptions::new().create(true).append(true).open(log));
            program.stderr(log.map_or_else(|_| Stdio::null(), Stdio::from));
            program
        }))
    }

    fn client_command(&self, process: u32, node: NodeId, site: &Site) -> Option<String> {
        let OwnClient::Stdio(command) = &self.client else { return None };
        Some(client_line(command, &self.places(node, site), process))
    }

    fn endpoints(&self, site: &Site) -> Vec<SocketAddr> {
        match &self.running {
            Running::Attached(endpoints) => endpoints.iter().map(Endpoint::address).collect(),
            Running::Commands { .. } => NodeId::all(self.nodes).map(|node| site.address(node, CLIENT_PORT)).collect(),
        }
    }
}
