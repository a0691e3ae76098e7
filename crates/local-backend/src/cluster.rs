//! Implements [`Cluster`] for nodes on this machine: passes fault actions on to them, and forwards
//! admin operations to the admin thread.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::sync::mpsc::{Receiver, Sender};
use std::thread::JoinHandle;
use std::time::Instant;

use base::thread::lock;
use base::{ByzantineModes, NodeId, Time};
use fault::{CallFilter, FaultAction, Flow, Injection};
use history::{AdminAction, AdminOperation};
use runner::leader::LeaderTracker;
use runner::logs::NodeExit;
use runner::record::LeaderRecord;
use runner::startup::NotReady;
use runner::{
    ByzantineFaults, ByzantineNodes, Cluster, CommandHost, FaultEvidence, FaultMechanisms, FlowFaults, FlowNetwork,
    HealResult, MemberCaller, PacketTraffic, ResolvedFault, Restartable, ScrapeResult, ScrapeSender, Traffic,
    Unsupported, describe_byzantine,
};
use sut::System;
use sut::{MemberStep, NodeCall};

use crate::actions::Actions;
use crate::call_thread::CallThread;
use crate::command_faults::CommandFaults;
use crate::commands::ChildCommands;
use crate::dns::DnsFaults;
use crate::nodes::LocalNodes;
use crate::orchestration::OrchestratedFaults;
use crate::pressure::PressureFaults;
use crate::processes::failed;
use crate::readiness::PendingReadiness;

/// Real processes or containers.
pub(crate) struct LocalCluster<'a> {
    pub(crate) system: &'a System,
    pub(crate) deployed: &'a dyn LocalNodes,
    pub(crate) leaders: &'a LeaderTracker,
    pub(crate) epoch: Instant,
    /// The channels to and from the admin thread.
    pub(crate) admin_requests: Sender<(AdminAction, Time)>,
    pub(crate) admin_results: Receiver<AdminOperation>,
    /// The nodes that are Byzantine now.
    pub(crate) byzantine: BTreeMap<NodeId, ByzantineModes>,
    /// The pending readiness probes.
    pub(crate) readiness: BTreeMap<NodeId, PendingReadiness>,
    /// The pending scrapes of the nodes' metrics.
    pub(crate) scrapes: BTreeMap<NodeId, JoinHandle<ScrapeResult>>,
    pub(crate) member_call: Option<CallThread>,
    pub(crate) mechanisms: FaultMechanisms<Self>,
    pub(crate) commands: ChildCommands,
    /// How often faults have started each node again.
    pub(crate) restarts: BTreeMap<NodeId, u64>,
    /// Whether a test has requested a fault.
    pub(crate) has_requests: bool,
    pub(crate) hidden_exits: &'a Mutex<BTreeMap<NodeId, NodeExit>>,
}

/// The fault mechanisms of all backends that run by the wall clock.
pub(crate) fn mechanisms<'a>(deployed: &dyn LocalNodes, nodes: usize) -> FaultMechanisms<LocalCluster<'a>> {
    FaultMechanisms::new(vec![
        // It comes first, because a mechanism is asked again while a later one is still healing.
        Box::new(OrchestratedFaults),
        Box::new(Actions::default()),
        Box::new(FlowFaults::default()),
        Box::new(DnsFaults),
        Box::new(CommandFaults::default()),
        Box::new(ByzantineFaults::default()),
        Box::new(PressureFaults::new(deployed, nodes)),
    ])
}

impl Cluster for LocalCluster<'_> {
    fn now(&self) -> Time {
        Time(self.epoch.elapsed().as_nanos() as u64)
    }

    fn nodes(&self) -> usize {
        self.system.nodes()
    }

    fn apply(&mut self, actions: &[FaultAction]) -> Vec<FaultEvidence> {
        actions.iter().for_each(|action| log::debug!("applying {action:?}"));
        for action in actions {
            if let FaultAction::Kill(node) | FaultAction::Pause(node) = action {
                self.record_earlier_exit(*node);
                self.leaders.set_down(*node, true);
            }
        }
        let evidence = self.deployed.apply(self.system, actions);
        for action in actions {
            if let FaultAction::Start(node) | FaultAction::Resume(node) = action {
                *self.restarts.entry(*node).or_default() += u64::from(matches!(action, FaultAction::Start(_)));
                // A node may be started and paused in one step.
                self.leaders.set_down(*node, actions.contains(&FaultAction::Pause(*node)));
            }
        }
        evidence
    }

    fn prepare_fault(&mut self, injection: &Injection) -> Option<Unsupported> {
        self.has_requests = true;
        self.deployed.prepare_fault(self.system, injection)
    }

    fn inject_fault(&mut self, fault: &ResolvedFault) -> Option<Vec<FaultEvidence>> {
        self.mechanisms.handle().inject(self, fault)
    }

    fn is_in_force(&self, fault: &ResolvedFault) -> Option<bool> {
        self.mechanisms.is_in_force(fault)
    }

    fn heal_fault(&mut self, fault: &ResolvedFault) -> HealResult {
        self.mechanisms.handle().heal(self, fault)
    }

    fn as_restartable(&mut self) -> Option<&mut dyn Restartable> {
        Some(self)
    }

    fn as_member_caller(&mut self) -> Option<&mut dyn MemberCaller> {
        Some(self)
    }

    fn as_scrape_sender(&mut self) -> Option<&mut dyn ScrapeSender> {
        Some(self)
    }

    fn as_command_host(&mut self) -> Option<&mut dyn CommandHost> {
        Some(self)
    }

    fn traffic(&mut self) -> Traffic {
        self.deployed.as_link_traffic().map(|links| links.traffic()).unwrap_or_default()
    }

    fn packet_traffic(&mut self) -> PacketTraffic {
        self.deployed.as_link_traffic().map(|links| links.packet_traffic()).unwrap_or_default()
    }

    fn leader(&mut self) -> Option<NodeId> {
        self.leaders.leader()
    }

    fn expects_leader(&self) -> bool {
        self.system.info().reports_leader
    }

    fn leader_changes(&mut self) -> Vec<LeaderRecord> {
        self.leaders.take_changes()
    }

    fn suspend_probes(&mut self, nodes: &BTreeSet<NodeId>) -> bool {
        self.leaders.suspend_probes(nodes)
    }

    fn administer(&mut self, action: AdminAction, deadline: Time) {
        // The admin thread lives as long as the run.
        let _ = self.admin_requests.send((action, deadline));
    }

    fn take_admin_result(&mut self) -> Option<AdminOperation> {
        self.admin_results.try_recv().ok()
    }
}

impl Restartable for LocalCluster<'_> {
    fn begin_stop(&mut self, node: NodeId) -> Vec<FaultEvidence> {
        log::debug!("stopping {node}");
        self.record_earlier_exit(node);
        self.leaders.set_down(node, true);
        vec![self.deployed.terminate(node)]
    }

    fn has_process(&mut self, node: NodeId) -> bool {
        self.deployed.is_running(node)
    }

    fn start_again(&mut self, node: NodeId, bin: Option<&str>) -> Vec<FaultEvidence> {
        log::debug!("starting {node} again");
        let evidence = self.deployed.restart(self.system, node, bin);
        *self.restarts.entry(node).or_default() += 1;
        self.leaders.set_down(node, false);
        evidence
    }

    fn poll_readiness(&mut self, node: NodeId) -> Option<Result<(), NotReady>> {
        let start = || PendingReadiness::start(node, self.system, self.deployed);
        if !self.readiness.entry(node).or_insert_with(start).is_finished() {
            return None;
        }
        Some(self.readiness.remove(&node)?.finish(self.deployed))
    }

    fn own_exit(&mut self, node: NodeId) -> Option<NodeExit> {
        if self.leaders.is_down(node) { None } else { self.deployed.node_exit(node) }
    }
}

impl MemberCaller for LocalCluster<'_> {
    fn begin_member_call(&mut self, step: MemberStep) {
        let call = self.system.change_member(step, self.deployed.site());
        self.member_call = Some(CallThread::start(call, NodeCall::TIMEOUT, self.deployed));
    }

    fn poll_member_call(&mut self) -> Option<Result<String, String>> {
        self.member_call.take_if(|call| call.is_finished()).map(CallThread::finish)
    }
}

impl FlowNetwork for LocalCluster<'_> {
    fn port(&self, node: NodeId, name: &str) -> Option<u16> {
        self.deployed.port(node, name)
    }

    fn begin_flow(&mut self, fault: u32, flow: &Flow) -> Result<(), String> {
        log::debug!("fault #{fault} applies {flow:?}");
        self.deployed.as_flow_control().ok_or("a fault on one link is not possible here")?.begin_flow(fault, flow)
    }

    fn end_flow(&mut self, fault: u32, flow: &Flow) -> Result<u64, String> {
        self.deployed.as_flow_control().map_or(Ok(0), |nodes| nodes.end_flow(fault, flow))
    }

    fn end_call_flow(&mut self, fault: u32, flow: &Flow) -> Result<CallFilter, String> {
        let filter = match self.deployed.as_flow_control() {
            Some(nodes) => nodes.end_call_flow(fault, flow)?,
            None => None,
        };
        filter.ok_or_else(|| "its calls were not decoded".into())
    }
}

impl ByzantineNodes for LocalCluster<'_> {
    fn set_modes(&mut self, byzantine: &BTreeMap<NodeId, ByzantineModes>) -> Vec<FaultEvidence> {
        let before = std::mem::replace(&mut self.byzantine, byzantine.clone());
        let changed = NodeId::all(self.system.nodes()).filter(|node| before.get(node) != byzantine.get(node));
        changed.map(|node| self.set_node_byzantine(node, byzantine.get(&node).copied().unwrap_or_default())).collect()
    }

    fn message_counts(&mut self) -> (u64, u64) {
        let system = self.system;
        let site = self.deployed.site();
        let observe = || {
            NodeId::all(system.nodes()).filter_map(|node| system.deployment.poll_status(node, site)).collect::<Vec<_>>()
        };
        let statuses = self.deployed.clients().run_inside(observe);
        let gauges: Vec<(String, u64)> = statuses.into_iter().flat_map(|status| status.gauges).collect();
        let sum = |name: &str| gauges.iter().filter(|(gauge, _)| gauge == name).map(|(_, count)| count).sum();
        (sum("lies_told"), sum("lies_believed"))
    }
}

impl LocalCluster<'_> {
    /// The heal of a fault starts its node again, and would hide a crash during an earlier test. The look
    /// at the node takes time, which a schedule without requests is spared.
    fn record_earlier_exit(&self, node: NodeId) {
        if self.has_requests
            && !self.leaders.is_down(node)
            && !self.deployed.is_running(node)
            && let Some(exit) = self.deployed.node_exit(node)
            && !self.system.info().restart_policy(node).covers(exit.is_success)
        {
            lock(self.hidden_exits).entry(node).or_insert(exit);
        }
    }

    fn set_node_byzantine(&self, node: NodeId, modes: ByzantineModes) -> FaultEvidence {
        let request = self.system.instrumentation().byzantine_switch(node, self.deployed.site(), modes);
        match request.map(|request| self.deployed.clients().run_inside(move || request.send())) {
            Some(Ok(())) => FaultEvidence::new(true, describe_byzantine(node, modes)),
            // A node that was killed restarts honest.
            Some(Err(_)) if modes.is_empty() => {
                FaultEvidence::new(true, format!("{node} is not there to be made honest"))
            }
            Some(Err(error)) => failed(format!("{node} cannot be made to lie: {error}")),
            None => failed(format!("{} cannot be made to lie", self.system.info().name)),
        }
    }
}
