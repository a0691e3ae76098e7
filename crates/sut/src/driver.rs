//! The [`Driver`] interface: how operations are sent to a system.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use base::NodeId;
use history::{Function, Invocation};
use plan::Table;
use proto::Target;
use proto::client::Client;
use proto::padding::Padding;

use crate::deployment::{CLIENT_PORT, Deployment, DeploymentInfo, MissingDependency, Site};
use crate::further_host::FurtherHost;
use crate::router::StdioProtocol;

/// Turns operations into requests, and responses into outcomes. Only `client` is required.
///
/// Callers get the properties and capabilities from the [`System`](crate::System), which fills in
/// the defaults.
pub trait Driver: Send + Sync {
    /// A sans-IO client for the logical processes of one connection group.
    fn client(&self, group: u32, servers: &Servers<'_>) -> Box<dyn Client>;

    /// The functions that its clients can invoke.
    fn functions(&self) -> Vec<Function> {
        Function::OF_REGISTERS.to_vec()
    }

    /// The driver's fixed properties.
    fn properties(&self) -> DriverProperties {
        DriverProperties::default()
    }

    // The workload.

    /// For a [user-defined](DriverProperties::is_user_defined) driver: reports the settings that a
    /// workload needs and `[client]` lacks. The runner checks other drivers by their `functions`.
    fn check_client(&self, _client: &Table<'_>, _needs: &WorkloadNeeds<'_>) {}

    /// Returns a driver specialized for the workload, if requests depend on the workload. Reports
    /// missing settings to `[client]`.
    fn for_workload(&self, _client: &Table<'_>, _needs: &WorkloadNeeds<'_>) -> Option<Arc<dyn Driver>> {
        None
    }

    /// The processes of a closed loop for a plan without `[load]`, given the number of nodes that
    /// serve clients. `None`: the plan must have a load profile.
    fn default_processes(&self, _nodes: usize) -> Option<usize> {
        None
    }

    /// Examines the clients' files in the run folder, like [`Deployment::review`].
    ///
    /// # Errors
    /// If a file cannot be read or written.
    fn review(&self, _run_folder: &Path) -> std::io::Result<()> {
        Ok(())
    }

    // The servers that clients talk to.

    /// The addresses of services that clients consult, such as Redis Sentinels. Clients number them
    /// after the nodes: see [`Client::extra_endpoints`].
    fn extra_endpoints(&self, _servers: &Servers<'_>) -> Vec<SocketAddr> {
        Vec::new()
    }

    /// Where a final read goes. A read goes to every node, so that a node cannot hide a loss. A
    /// mutation (the last `drain` of a queue) goes once, to the leader.
    fn final_targets(&self, invocation: &Invocation, nodes: usize) -> Vec<Target> {
        if invocation.request.function.is_mutation() {
            return vec![Target::Leader];
        }
        NodeId::all(nodes).map(Target::Only).collect()
    }

    // Capabilities.

    /// Whether clients use TLS.
    fn uses_tls(&self) -> bool {
        false
    }

    /// Its TLS settings, if it can use TLS.
    fn as_tls(&self) -> Option<&dyn ClientTls> {
        None
    }

    /// Its programs, if its clients use any.
    fn as_programs(&self) -> Option<&dyn ClientPrograms> {
        None
    }

    /// The protocol of nodes that have no sockets and use standard input and output.
    fn stdio_protocol(&self) -> Option<&dyn StdioProtocol> {
        None
    }
}

/// The fixed properties of a [`Driver`]. Start from the default.
#[derive(Clone, Debug, Default)]
pub struct DriverProperties {
    /// If it supports only one workload: that workload, and the driver's own name for it.
    pub only_workload: Option<(&'static str, &'static str)>,
    /// Whether the plan defines the requests. A value that is never read may then be a mistake in
    /// the plan, and keys may have initial values.
    pub is_user_defined: bool,
    /// Whether a client gets an operation on [`SETUP`](proto::client::SETUP) before the load, to
    /// log in and create tables. It is retried until it succeeds, except that the errors `other`
    /// and `malformed` end the run at once.
    pub needs_setup: bool,
    /// Whether its clients record the server's text of every error, for the report.
    pub keeps_error_texts: bool,
    /// Whether its operations are batch jobs. The workload's first operation, the baseline, then
    /// replaces the warm-up and must succeed, and the load phase waits for its last job.
    pub runs_jobs: bool,
    /// Whether a script decides its operations, so that the load has no steady rate or fixed length.
    pub has_script: bool,
    /// The default of `client.target`, if it is not the leader.
    pub default_target: Option<&'static str>,
    /// Whether a node that must not answer a request passes it on, so that `client.target` changes no guarantee.
    pub is_any_target_safe: bool,
    /// The default of `client.timeout`, if its operations take longer than requests do.
    pub default_timeout: Option<Duration>,
    /// Whether it pads values of every size, and never sends a bare number.
    pub pads_small_values: bool,
    /// Set if it sends bare numbers whatever `workload.value_size` is: what the user can do.
    pub bare_values_hint: Option<&'static str>,
    /// Whether its clients delete a register when they get a write of nil.
    pub can_delete: bool,
    /// Whether its clients serve the workload `watch`.
    pub can_watch: bool,
    /// How reports name its requests: a template like `SET {key} {value}` for each function.
    pub request_templates: Vec<(&'static str, String)>,
}

/// The capability of a [`Driver`] whose clients can use TLS.
pub trait ClientTls {
    /// How clients verify the servers, if they use TLS.
    fn settings(&self, servers: &Servers<'_>) -> Option<TlsSettings>;

    /// The certificate with which clients identify themselves, if they have one.
    fn certificate(&self, _servers: &Servers<'_>) -> Option<ClientCertificate> {
        None
    }

    /// If the protocol negotiates TLS in plain text: the client's request, and the byte with which
    /// a server agrees.
    fn preamble(&self) -> Option<(&'static [u8], u8)> {
        None
    }

    /// The protocol that nodes must agree to in the TLS handshake (ALPN), such as `h2`.
    fn protocol(&self) -> Option<&'static str> {
        None
    }
}

/// The capability of a [`Driver`] whose clients write to a program instead of a socket.
pub trait ClientPrograms {
    /// The shell command of the program that talks to this node for this process.
    fn command(&self, process: u32, node: NodeId, servers: &Servers<'_>) -> Option<String>;

    /// The files that client programs need, by their paths below `clients/` in the run folder.
    fn files(&self) -> Vec<(PathBuf, String)> {
        Vec::new()
    }

    /// A shell command that creates what the clients need, such as a table. It runs once all nodes
    /// are ready, and is retried while it exits with 75 (`EX_TEMPFAIL`).
    fn prepare_command(&self, _servers: &Servers<'_>) -> Option<String> {
        None
    }

    /// A shell command that removes what the clients have created in a system that outlives the run.
    fn teardown_command(&self, _servers: &Servers<'_>) -> Option<String> {
        None
    }

    /// The folders that clients create outside the run folder. They are removed after the run.
    fn created_folders(&self, _servers: &Servers<'_>) -> Vec<PathBuf> {
        Vec::new()
    }

    /// The dependencies of its clients that are not installed.
    fn missing_dependencies(&self) -> Vec<MissingDependency> {
        Vec::new()
    }

    /// The program with the user's own model and rules, for the workload `custom`.
    fn model(&self) -> Option<ModelCommand> {
        None
    }
}

/// How to start the program that has a user's model and rules. It runs on this machine, by the wall clock.
#[derive(Clone, Debug, Hash)]
pub struct ModelCommand {
    /// A shell command. `$1` is a folder with the `files`, until the program's first reply.
    pub command: String,
    /// The files that it needs, by their relative paths.
    pub files: Vec<(PathBuf, String)>,
}

impl ModelCommand {
    /// A command that needs no files of ours.
    pub fn new(command: impl Into<String>) -> ModelCommand {
        ModelCommand { command: command.into(), files: Vec::new() }
    }
}

/// Builds the client program that talks to a node for a process.
pub type MakeProgram = Box<dyn Fn(u32, NodeId) -> Command + Send>;

/// The nodes of one run, as clients reach them.
pub struct Servers<'a> {
    /// The run's folders, key prefix and seed.
    pub site: &'a Site,
    /// The address of each node.
    pub endpoints: Vec<SocketAddr>,
    /// The `host:port` by which requests name each node.
    pub hosts: Vec<String>,
    /// The properties of the deployment.
    pub info: &'a DeploymentInfo,
    /// The other servers that scenarios may contact.
    pub further_hosts: &'a [FurtherHost],
    /// Set in a trial. A client of a binary protocol reports its messages here.
    pub transcript: Option<Transcript>,
    /// In virtual time, what the nodes' clocks show at the start of the run.
    pub start_date: Option<std::time::SystemTime>,
    /// How clients pad and verify values.
    pub padding: Padding,
}

/// A callback that receives a node, whether the message is a request, and the message as text.
pub type Transcript = Arc<dyn Fn(NodeId, bool, &[u8]) + Send + Sync>;

impl<'a> Servers<'a> {
    /// The nodes of a deployment at a site.
    pub fn new(deployment: &'a dyn Deployment, site: &'a Site) -> Servers<'a> {
        let endpoints = deployment.endpoints(site);
        let hosts = deployment.hosts(site);
        Servers {
            site,
            endpoints,
            hosts,
            info: deployment.info(),
            further_hosts: &[],
            transcript: None,
            start_date: None,
            padding: Padding::default(),
        }
    }

    /// Where a node listens, by the name of the port.
    pub fn address(&self, node: NodeId, port: &str) -> Option<SocketAddr> {
        let endpoint = self.endpoints.get(node.index()).filter(|_| port == CLIENT_PORT);
        endpoint.copied().or_else(|| self.site.layout.address(node, port))
    }
}

/// A workload's requirements on a driver.
pub struct WorkloadNeeds<'a> {
    /// The kind of object that it uses.
    pub object: &'a str,
    /// The functions that it invokes.
    pub functions: &'a [Function],
    /// Whether it uses a single key.
    pub one_key: bool,
    /// Its name; empty if that is not known.
    pub workload: &'a str,
    /// How many accounts a bank has.
    pub accounts: usize,
    /// Whether the system runs already, and so may hold other people's data.
    pub attached: bool,
    /// Whether each element of a set is read by itself.
    pub by_element: bool,
}

impl<'a> WorkloadNeeds<'a> {
    /// The needs of one workload.
    pub fn new(object: &'a str, functions: &'a [Function], one_key: bool) -> Self {
        WorkloadNeeds { object, functions, one_key, workload: "", accounts: 0, attached: false, by_element: false }
    }
}

/// How clients verify the certificates of the nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsSettings {
    /// The name that the certificate of each node must have.
    pub names: Vec<String>,
    /// A PEM file with the trusted certificates; by default those of this machine.
    pub ca: Option<PathBuf>,
    /// Accept any certificate.
    pub insecure: bool,
}

/// The PEM files with which a client identifies itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientCertificate {
    /// The certificate, and after it any intermediate ones.
    pub cert: PathBuf,
    /// The private key.
    pub key: PathBuf,
}

impl ClientCertificate {
    /// A certificate and its key, which may be in one file.
    pub fn new(cert: PathBuf, key: PathBuf) -> ClientCertificate {
        ClientCertificate { cert, key }
    }
}
