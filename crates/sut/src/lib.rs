//! The system under test, as the runner and the backends see it.
//!
//! A [`System`] has two halves, which do not know each other:
//!
//! - its [`Deployment`]: its programs, how they start, when they are ready, which node leads;
//! - its [`Driver`]: how operations are sent to it.
//!
//! Each has a few required methods. Optional capabilities are separate traits:
//! [`Lifecycle`], [`Instrumentation`], [`Administration`], [`ClientTls`], [`ClientPrograms`] and
//! [`StdioProtocol`].
//!
//! Both return descriptions (command lines, [`Probe`]s, sans-IO clients) that a backend executes
//! with its own processes, sockets and clock. Nodes without sockets also bring a [`MessageRouter`].
//! [`SystemKind`] and [`DriverKind`] are the entries of the registry.
//!
//! [`tls`] reads the TLS settings of drivers, and [`log_scan`] finds crashes in the logs of nodes.
//! [`memo`] caches results that every run of a search would otherwise compute again. [`outside`]
//! deals with hosts and files that do not belong to the run, [`spawning`] starts commands in its
//! sandbox, and [`dotenv`] reads `.env` files.

#![forbid(unsafe_code)]

mod child;
mod deployment;
pub mod dotenv;
mod driver;
mod error;
mod fixture;
mod further_host;
mod init_output;
mod layout;
mod links;
mod log_probe;
mod log_probe_command;
pub mod log_scan;
pub mod memo;
mod node_call;
mod node_start;
pub mod outside;
mod probe;
mod process_group;
pub mod proto_files;
mod requirement;
mod restart_policy;
mod router;
mod run_folders;
pub mod shell;
mod shell_runner;
pub mod spawning;
pub mod stack_trace;
mod system;
mod template;
pub mod tls;
pub mod words;

pub use child::{ends_within, wait_for_child};
pub use deployment::{
    Administration, CLIENT_PORT, Deployment, DeploymentInfo, Instrumentation, Launch, Lifecycle, MemberStep,
    MissingDependency, Role, Site, find_program,
};
pub use driver::{
    ClientCertificate, ClientPrograms, ClientTls, Driver, DriverProperties, MakeProgram, ModelCommand, Servers,
    TlsSettings, Transcript, WorkloadNeeds,
};
pub use error::RunError;
pub use fixture::Fixture;
pub use further_host::FurtherHost;
pub use init_output::{InitOutput, find_init_value};
pub use layout::{Layout, NodeAddress, PortSpec};
pub use links::LinkCounters;
pub use log_probe::LogProbe;
pub use node_call::NodeCall;
pub use node_start::{NodeProgram, NodeSetup, NodeSpec, StartContext};
pub use probe::{
    LEADER_COMMAND_TIMEOUT, LeaderProbe, NodeStatus, Probe, ProbeError, ReadinessProbe, run_command, run_command_in,
    run_command_until,
};
pub use process_group::ProcessGroup;
pub use requirement::{REQUIREMENT_FIELDS, Requirement};
pub use restart_policy::{RestartBackoff, RestartPolicy};
pub use router::{LogSettings, MessageRecord, MessageRouter, MessageTrace, SentOperation, StdioProtocol};
pub use run_folders::holds_runs;
pub use shell_runner::{ShellOutput, run_shell};
pub use system::{DriverKind, SYSTEM_SECTION, System, SystemKind, Transport};
pub use template::{NodeTemplates, TemplateError, tls_file};
