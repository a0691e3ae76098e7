//! The backend that runs nodes as processes on this machine, in real time. The crate `testbed`
//! provides the processes, links and network namespaces.
//!
//! - `preparation` creates the testbed and its sandbox, and `deploy` starts a system there.
//! - `run` coordinates the threads of a run.
//! - `cluster` and `stages` implement the runner's traits.
//! - `load_agents` distributes the load over agents.
//!
//! The other backends that run in real time reuse [`run_nodes`] and [`claim`].
//!
//! [`simulated`] is the backend that runs the reference protocols in the simulator.

#![forbid(unsafe_code)]

use plan::Table;
use plan::reference::{Field, field};
use runner::{Backend, BackendKind, Journal, RunPlan, Stop};
use sut::RunError;
use testbed::Guard;

mod actions;
mod activity;
mod admin;
mod assertion_terminals;
mod call_thread;
mod cluster;
mod command_faults;
mod commands;
mod deploy;
mod dns;
mod launcher;
mod load_agents;
mod node_users;
mod nodes;
mod orchestration;
mod pending_heals;
mod preparation;
mod pressure;
mod processes;
mod readiness;
mod run;
mod sampler;
mod scrapes;
mod shared_network;
pub mod simulated;
mod stages;
mod support;
mod usage;

pub use launcher::{exit_hint, node_exit};
pub use load_agents::{AGENT_KIND, serve_as_agent};
pub use nodes::{
    ClientPlacement, DelayedLogs, DnsControl, FlowControl, HealthChecks, HostProcesses, LimitControl, LinkTraffic,
    LocalNodes, Orchestrator, ResourceMeter, Services, TappedNetwork,
};
pub use pending_heals::{HealCommand, PendingHeal};
pub use pressure::planned_controllers;
pub use run::run_nodes;
pub use sampler::folder_size;

/// The declaration of `relays`.
pub const RELAYS: Field =
    field("relays", "true or false", "`true`", "whether links on loopback run through relays, which can break them");

/// The registry entry of `testbed = "loopback"`.
pub const LOOPBACK: BackendKind = {
    let about = "real processes on 127.0.0.1; links of our own systems can be broken";
    let mut kind = BackendKind::new("loopback", about, |plan, _| read(Network::Loopback, plan));
    kind.faults = FLOW_AND_MECHANISM_FAULTS;
    kind
};

/// [`BackendKind::faults`] of the backends that share [`run_nodes`] and implement [`LimitControl`].
pub const MECHANISM_FAULTS: &[&fault::FaultKind] = &[&fault::ACTION, &fault::SLOW_CPU, &fault::LOW_MEMORY];

/// The same for those that also implement [`FlowControl`].
pub const FLOW_AND_MECHANISM_FAULTS: &[&fault::FaultKind] =
    &[&fault::ACTION, &fault::RESET, &fault::LOST_REPLY, &fault::HTTP_ERROR, &fault::SLOW_CPU, &fault::LOW_MEMORY];

/// The registry entry of `testbed = "namespaces"`.
pub const NAMESPACES: BackendKind = with_regions(BackendKind::new(
    "namespaces",
    "real processes in network namespaces; every network fault for any program; needs root or user namespaces",
    |plan, _| read(Network::Namespaces, plan),
));

/// The registry entry of `testbed = "auto"`.
pub const AUTO: BackendKind = {
    let about = "namespaces if they can be had, else loopback";
    let mut kind = with_regions(BackendKind::new("auto", about, |plan, _| read(Network::Auto, plan)));
    kind.offers = Some(support::namespaces_offer);
    kind
};

const fn with_regions(mut kind: BackendKind) -> BackendKind {
    kind.supports_regions = true;
    kind.faults = FLOW_AND_MECHANISM_FAULTS;
    kind
}

fn read(network: Network, plan: &Table<'_>) -> Box<dyn Backend> {
    Box::new(LocalBackend::new(network, plan.or_declared(&[RELAYS], "relays")))
}

/// How the nodes are connected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Network {
    /// On 127.0.0.1, through relays if the system's frames are known.
    Loopback,
    /// In a network namespace each; needs root or user namespaces.
    Namespaces,
    /// In namespaces if they can be created, else on loopback.
    Auto,
}

/// Processes on this machine.
pub struct LocalBackend {
    network: Network,
    relays: bool,
}

impl LocalBackend {
    /// `relays`: links on loopback run through relays, which can break them.
    pub fn new(network: Network, relays: bool) -> LocalBackend {
        LocalBackend { network, relays }
    }

    /// Prepares the testbed, and lets `work` call [`run_nodes`]. The nodes run until it returns.
    ///
    /// # Errors
    /// If the testbed cannot be made, and those of `work`.
    pub fn with_nodes(
        &self,
        plan: &mut RunPlan,
        journal: &mut Journal<'_>,
        work: NodeWork<'_>,
    ) -> Result<(), RunError> {
        run::run(self, plan, &claim(journal)?, journal, work)
    }
}

/// A callback that runs the nodes of a prepared testbed.
pub type NodeWork<'a> = &'a dyn Fn(&dyn LocalNodes, &mut RunPlan, &mut Journal<'_>) -> Result<(), RunError>;

impl Backend for LocalBackend {
    fn run(&self, plan: &mut RunPlan, stop: &Stop, journal: &mut Journal<'_>) -> Result<(), RunError> {
        self.with_nodes(plan, journal, &|nodes, plan, journal| run_nodes(nodes, plan, stop, journal))
    }
}

/// Calls [`testbed::claim`] for the run of this journal.
///
/// # Errors
/// If the registry of runs cannot be read or written.
pub fn claim(journal: &mut Journal<'_>) -> Result<Guard, RunError> {
    testbed::claim(journal.folder().path().to_owned(), |text| journal.note(report::NoteKind::Setup.note(text)))
}
