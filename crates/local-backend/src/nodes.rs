//! The [`LocalNodes`] trait: what the run loop needs of nodes that run by the wall clock, be they
//! processes or containers.

use std::time::Instant;

use base::NodeId;
use fault::{FaultAction, Injection};
use runner::logs::NodeExit;
use runner::{FaultEvidence, Stop, Unsupported};
use sut::{RunError, Site, System};
use testbed::{ClientNamespace, RunTag};

pub use self::capabilities::{
    ClientPlacement, DelayedLogs, DnsControl, FlowControl, HealthChecks, HostProcesses, LimitControl, LinkTraffic,
    Orchestrator, ResourceMeter, Services, TappedNetwork,
};

mod capabilities;

/// The nodes of one run on this machine. Several threads of [`run_nodes`](crate::run_nodes) use
/// them at once.
pub trait LocalNodes: Sync {
    /// Their addresses and folders.
    fn site(&self) -> &Site;

    /// The tag that marks client programs, so that their processes are found after a `kill -9`.
    fn run_tag(&self) -> Option<RunTag> {
        None
    }

    /// Whether they were running before the run, and cannot be observed.
    fn is_attached(&self) -> bool {
        false
    }

    /// Starts all of them, and returns when the system serves. The run's clock began at `epoch`.
    ///
    /// # Errors
    /// Which node does not come up, why, and the end of its log.
    fn start_all(&self, system: &System, stop: &Stop, epoch: Instant) -> Result<(), RunError>;

    /// As [`Cluster::apply`](runner::Cluster::apply).
    fn apply(&self, system: &System, actions: &[FaultAction]) -> Vec<FaultEvidence>;

    /// As [`Restartable::begin_stop`](runner::Restartable::begin_stop).
    fn terminate(&self, node: NodeId) -> FaultEvidence;

    /// Whether a node has a process, paused or not.
    fn is_running(&self, node: NodeId) -> bool;

    /// As [`Restartable::start_again`](runner::Restartable::start_again).
    fn restart(&self, system: &System, node: NodeId, bin: Option<&str>) -> Vec<FaultEvidence>;

    /// Called after the last phase. Brings each node's log in the run folder up to date.
    fn finish(&self);

    /// How a node has ended without a fault. It is called after [`finish`](Self::finish), once
    /// [`is_running`](Self::is_running) has returned false, or at any time for a node with `system.restart`.
    fn node_exit(&self, node: NodeId) -> Option<NodeExit>;

    // Capabilities.

    /// As [`Cluster::prepare_fault`](runner::Cluster::prepare_fault). The default allows the faults
    /// that need only the required methods.
    fn prepare_fault(&self, _system: &System, injection: &Injection) -> Option<Unsupported> {
        let needs_more = injection.spec.kind.needs.iter().any(|need| *need != fault::Requirement::ProcessControl);
        let reason = "on this testbed a test can request only faults of processes";
        needs_more.then(|| Unsupported::new(reason, "put the fault into the plan, or choose another `testbed`"))
    }

    /// See [`ClientPlacement`].
    fn as_client_placement(&self) -> Option<&dyn ClientPlacement> {
        None
    }

    /// See [`LinkTraffic`].
    fn as_link_traffic(&self) -> Option<&dyn LinkTraffic> {
        None
    }

    /// See [`FlowControl`].
    fn as_flow_control(&self) -> Option<&dyn FlowControl> {
        None
    }

    /// See [`DnsControl`].
    fn as_dns_control(&self) -> Option<&dyn DnsControl> {
        None
    }

    /// See [`LimitControl`].
    fn as_limit_control(&self) -> Option<&dyn LimitControl> {
        None
    }

    /// See [`DelayedLogs`].
    fn as_delayed_logs(&self) -> Option<&dyn DelayedLogs> {
        None
    }

    /// See [`HostProcesses`].
    fn as_host_processes(&self) -> Option<&dyn HostProcesses> {
        None
    }

    /// See [`ResourceMeter`].
    fn as_resource_meter(&self) -> Option<&dyn ResourceMeter> {
        None
    }

    /// See [`TappedNetwork`].
    fn as_tapped_network(&self) -> Option<&dyn TappedNetwork> {
        None
    }

    /// See [`HealthChecks`].
    fn as_health_checks(&self) -> Option<&dyn HealthChecks> {
        None
    }

    /// See [`Orchestrator`].
    fn as_orchestrator(&self) -> Option<&dyn Orchestrator> {
        None
    }

    /// Their services, if they are containers.
    fn as_services(&self) -> Option<&dyn Services> {
        None
    }
}

/// Shortcuts for the capabilities that have many callers.
impl dyn LocalNodes + '_ {
    /// The network namespace of the clients. Without [`ClientPlacement`] it is assize's own.
    pub fn clients(&self) -> ClientNamespace {
        self.as_client_placement().map(ClientPlacement::clients).unwrap_or_default()
    }

    /// The network namespace of the load. Without [`ClientPlacement`] it is assize's own.
    pub fn load_namespace(&self) -> ClientNamespace {
        self.as_client_placement().map(ClientPlacement::load_namespace).unwrap_or_default()
    }

    /// The addresses that load agents use. Without an [`Orchestrator`] they are the controller's.
    pub fn agents_site(&self) -> &Site {
        self.as_orchestrator().map_or(self.site(), Orchestrator::inner_site)
    }

    /// The port of this name on a node. Without [`FlowControl`] it is that of the layout.
    pub fn port(&self, node: NodeId, name: &str) -> Option<u16> {
        match self.as_flow_control() {
            Some(nodes) => nodes.port(node, name),
            None => Some(self.site().layout.address(node, name)?.port()),
        }
    }

    /// The ids of a node's processes. Without [`HostProcesses`] there are none.
    pub fn process_ids(&self, node: NodeId) -> Vec<u32> {
        self.as_host_processes().map(|nodes| nodes.process_ids(node)).unwrap_or_default()
    }
}
