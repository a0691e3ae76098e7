//! The recorder's ports on the loopback device, and the nodes to which they lead.
//!
//! It takes the published ports of a Compose file itself, because applications often know their own
//! URL. An endpoint without such a port gets any free one.

use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};
use std::process::Command;

use base::NodeId;
use deployments::compose::{ComposeSystem, PublishedPort};
use import::recorder::{Recording, Upstream};
use run::{RunError, RunPlan};
use terminal::exit::{CliResult, Exit};

use crate::arguments::Setting;

/// Media servers publish thousands.
const MAX_PORTS_OF_SERVICE: usize = 32;
const ANY_PORT: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0);

#[derive(Default)]
pub(super) struct RecorderPorts {
    /// Not empty. The first is `{addr}`.
    routes: Vec<RecordedRoute>,
    /// The ports that the container engine must not publish.
    withheld: Vec<u16>,
    /// The published ports that cannot be had, with the reasons.
    conflicts: Vec<String>,
}

struct RecordedRoute {
    node: String,
    container_port: Option<u16>,
    /// Whether it is the port of the node's variable `ASSIZE_NODE_PORT`.
    is_main_port: bool,
    address: SocketAddr,
    listeners: Vec<TcpListener>,
}

impl RecorderPorts {
    pub fn bind(plan: &RunPlan) -> CliResult<RecorderPorts> {
        let mut ports = RecorderPorts::default();
        match ComposeSystem::from_deployment(&*plan.system.deployment) {
            Some(system) => ports.add_services(system, &system.localhost_ports(&plan.settings)),
            None => ports.add_nodes(plan.system.info()),
        }
        .map_err(RunError::Io)?;
        if ports.routes.is_empty() {
            return Err(Exit::BadData.error("no service has a port to record; add `ports`, or set `system.endpoints`"));
        }
        Ok(ports)
    }

    fn add_nodes(&mut self, info: &sut::DeploymentInfo) -> io::Result<()> {
        for node in NodeId::all(info.serving_nodes()) {
            let name = info.node_names.get(node.index()).cloned().unwrap_or_else(|| node.to_string());
            self.routes.push(RecordedRoute::bind(&name, None, ANY_PORT)?);
        }
        Ok(())
    }

    fn add_services(&mut self, system: &ComposeSystem, published: &[PublishedPort]) -> io::Result<()> {
        self.withheld.clone_from(&system.foreign_ports);
        let Some(project) = &system.project else { return self.add_nodes(sut::Deployment::info(system)) };
        for (index, node) in system.selection.nodes.iter().enumerate() {
            let endpoint = system.selection.endpoints.get(index).map(|endpoint| endpoint.port);
            let named = system.ports_of(NodeId(index as u16)).into_values().next_back();
            let listed = project.services[node].ports().into_iter().max_by_key(u16::to_string);
            let main_port = endpoint.or(named).or(listed);
            let mut routes = Vec::new();
            let own = published.iter().filter(|port| !port.is_udp && port.service == project.network_owner(node));
            for port in own.take(MAX_PORTS_OF_SERVICE) {
                if !self.withheld.contains(&port.port) {
                    routes.push(self.take_published(node, port)?);
                }
            }
            if endpoint.is_some() && !routes.iter().any(|route| route.container_port == endpoint) {
                routes.push(RecordedRoute::bind(node, endpoint, ANY_PORT)?);
            }
            routes.iter_mut().for_each(|route| route.is_main_port = route.container_port == main_port);
            routes.sort_by_key(|route| !route.is_main_port);
            self.routes.append(&mut routes);
        }
        Ok(())
    }

    fn take_published(&mut self, node: &str, port: &PublishedPort) -> io::Result<RecordedRoute> {
        self.withheld.push(port.port);
        RecordedRoute::bind(node, Some(port.target), (port.ip, port.port).into()).or_else(|error| {
            let reason = if error.kind() == ErrorKind::PermissionDenied { "needs root" } else { "is in use" };
            self.conflicts.push(format!("the port {} {reason}, so it does not lead to this run's `{node}`", port.port));
            RecordedRoute::bind(node, Some(port.target), ANY_PORT)
        })
    }

    /// A command that counts on such a port would send its writes to another program.
    pub fn refuse_conflicts(&self) -> CliResult<()> {
        if self.conflicts.is_empty() {
            return Ok(());
        }
        Err(Exit::Unavailable.error(format!(
            "{}\nfree it (your own copy of the project: `docker compose stop`), or pass `{{addr}}` to the command; \
             if the command does not use the port, list it in `system.foreign_ports`",
            self.conflicts.join("\n")
        )))
    }

    /// Keeps the backend off the recorder's ports.
    pub fn setting(&self) -> Option<Setting> {
        (!self.withheld.is_empty()).then(|| ("system.foreign_ports".into(), format!("{:?}", self.withheld)))
    }

    pub fn main_address(&self) -> SocketAddr {
        self.routes[0].address
    }

    pub fn main_url(&self) -> String {
        format!("http://{}", self.routes[0].authority())
    }

    /// Starts to forward and prints the addresses. The command's variables say where the nodes are,
    /// and lead to the recorder afterwards. Call it in the clients' network namespace.
    pub fn open(&self, command: &mut Command, recording: &Recording) -> io::Result<()> {
        self.conflicts.iter().for_each(|conflict| eprintln!("warning: {conflict}"));
        // A value of the user's would lead past the recorder, perhaps to a server that others use.
        command.env("BASE_URL", self.main_url());
        let upstreams = Vec::from_iter(self.routes.iter().map(|route| route.upstream(command)));
        for (index, (route, upstream)) in self.routes.iter().zip(upstreams).enumerate() {
            let Some(upstream) = upstream else {
                eprintln!("warning: `{}` cannot be reached through {}", route.service(), route.authority());
                continue;
            };
            route.forward(upstream, index == 0, recording)?;
            if route.is_main_port {
                command.env(route.variable("HOST"), route.address.ip().to_string());
                command.env(route.variable("PORT"), route.address.port().to_string());
            }
            match index {
                0 => eprintln!("recording `{}` at {}", route.node, self.main_url()),
                _ => eprintln!("  and any HTTP of `{}` at {}", route.node, route.authority()),
            }
        }
        Ok(())
    }
}

impl RecordedRoute {
    fn bind(node: &str, container_port: Option<u16>, address: SocketAddr) -> io::Result<RecordedRoute> {
        let listeners = listen(address)?;
        let address = listeners[0].local_addr()?;
        Ok(RecordedRoute { node: node.into(), container_port, is_main_port: true, address, listeners })
    }

    fn upstream(&self, command: &Command) -> Option<SocketAddr> {
        let value = |suffix| command.get_envs().find(|(name, _)| **name == *self.variable(suffix))?.1?.to_str();
        let ip: IpAddr = value("HOST")?.parse().ok()?;
        // On loopback, the engine has published the container's ports under other numbers.
        let port = match self.container_port {
            Some(port) if !ip.is_loopback() => port,
            _ if self.is_main_port => value("PORT")?.parse().ok()?,
            _ => return None,
        };
        Some(SocketAddr::new(ip, port))
    }

    fn forward(&self, address: SocketAddr, is_application: bool, recording: &Recording) -> io::Result<()> {
        let mut upstream = Upstream::new(self.service(), address);
        upstream.is_application = is_application;
        // The address is free only if the clients have a network namespace of their own.
        let beside_clients = listen(self.address).unwrap_or_default();
        for listener in self.listeners.iter().chain(&beside_clients) {
            import::recorder::forward(listener.try_clone()?, upstream.clone(), recording.clone());
        }
        Ok(())
    }

    /// As in `system.endpoints`.
    fn service(&self) -> String {
        self.container_port.map_or_else(|| self.node.clone(), |port| format!("{}:{port}", self.node))
    }

    fn authority(&self) -> String {
        self.address.to_string().replace("127.0.0.1:", "localhost:")
    }

    fn variable(&self, suffix: &str) -> String {
        let name = self.node.to_uppercase().replace(|it: char| !it.is_ascii_alphanumeric(), "_");
        format!("ASSIZE_{name}_{suffix}")
    }
}

/// Clients take `localhost` for either of two addresses, if the machine has IPv6.
fn listen(address: SocketAddr) -> io::Result<Vec<TcpListener>> {
    let first = TcpListener::bind(address)?;
    if address.ip() != Ipv4Addr::LOCALHOST {
        return Ok(vec![first]);
    }
    match TcpListener::bind((Ipv6Addr::LOCALHOST, first.local_addr()?.port())) {
        Ok(second) => Ok(vec![first, second]),
        Err(error) if error.kind() == ErrorKind::AddrInUse => Err(error),
        Err(_) => Ok(vec![first]),
    }
}
