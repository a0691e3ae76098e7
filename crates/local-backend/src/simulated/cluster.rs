//! Implements [`Cluster`] for the simulator: injects fault actions into a [`sim::World`] and reads
//! back their effect.

use std::collections::BTreeMap;

use base::{ByzantineModes, NodeId, Time};
use fault::{FaultAction, MachineRule};
use history::{AdminAction, AdminOperation};
use proto::Target;
use report::{Finding, FindingKind};
use runner::record::LeaderRecord;
use runner::{
    ByzantineFaults, ByzantineNodes, Cluster, FaultEvidence, FaultMechanisms, HealResult, ResolvedFault, Traffic,
    describe_byzantine,
};
use sut::LinkCounters;

/// The nodes of a simulated run.
pub(crate) struct SimulatedCluster {
    pub(crate) world: sim::World,
    nodes: usize,
    /// The simulated client that sends admin operations.
    admin_client: u32,
    pending_admin: Option<AdminAction>,
    /// The last leader that was reported, and its epoch.
    leader: Option<(NodeId, u64)>,
    mechanisms: FaultMechanisms<Self>,
}

impl SimulatedCluster {
    pub(crate) fn new(mut world: sim::World, nodes: usize) -> SimulatedCluster {
        let admin_client = world.add_client();
        let mechanisms = FaultMechanisms::new(vec![Box::new(ByzantineFaults::default())]);
        SimulatedCluster { world, nodes, admin_client, pending_admin: None, leader: None, mechanisms }
    }

    /// The leader as a client could see it: a paused node answers nobody.
    fn leader_now(&self) -> Option<(NodeId, u64)> {
        let unpaused = NodeId::all(self.nodes).filter(|node| !self.world.is_paused(*node));
        let leaders = unpaused.filter_map(|node| Some((node, self.world.leads(node)?)));
        leaders.max_by_key(|(node, epoch)| (*epoch, std::cmp::Reverse(*node)))
    }

    /// The evidence for an action. For a link it comes from the counters when the fault ends.
    fn observe(&self, action: &FaultAction) -> Option<FaultEvidence> {
        let (node, holds, text) = match *action {
            FaultAction::Kill(node) => (node, !self.world.is_up(node), "is down"),
            FaultAction::Start(node) => (node, self.world.is_up(node), "is up"),
            FaultAction::Pause(node) => (node, self.world.is_paused(node), "stands still"),
            FaultAction::Resume(node) => (node, !self.world.is_paused(node), "goes on"),
            FaultAction::Link { .. } => return None,
            FaultAction::Wipe(node) => {
                let wiped = !self.world.is_up(node) && self.world.is_empty_disk(node);
                (node, wiped, "is down, its disk empty")
            }
            FaultAction::Machine { node, rule } => return Some(self.machine(node, rule)),
            _ => return Some(FaultEvidence::new(false, format!("`{action}` is not possible here"))),
        };
        Some(FaultEvidence::new(holds, format!("{node} {}{text}", if holds { "" } else { "not as it should be: it " })))
    }

    fn machine(&self, node: NodeId, rule: MachineRule) -> FaultEvidence {
        let actual = self.world.machine(node);
        if actual == rule {
            FaultEvidence::new(true, format!("{node}: {rule}"))
        } else {
            FaultEvidence::new(false, format!("{node} not as it should be: {actual} instead of {rule}"))
        }
    }

    /// The nodes that halted without a fault.
    pub(crate) fn findings(&self) -> Vec<Finding> {
        let halted = NodeId::all(self.nodes).filter_map(|node| Some((node, self.world.halted(node)?)));
        halted.map(|(node, why)| Finding::new(FindingKind::NodeExit).with("node", node).with("reason", why)).collect()
    }
}

impl Cluster for SimulatedCluster {
    fn now(&self) -> Time {
        self.world.now()
    }

    fn nodes(&self) -> usize {
        self.nodes
    }

    fn apply(&mut self, actions: &[FaultAction]) -> Vec<FaultEvidence> {
        actions.iter().for_each(|action| log::debug!(target: "simulated_backend", "applying {action:?}"));
        actions.iter().for_each(|action| self.world.inject(action));
        actions.iter().filter_map(|action| self.observe(action)).collect()
    }

    fn inject_fault(&mut self, fault: &ResolvedFault) -> Option<Vec<FaultEvidence>> {
        self.mechanisms.handle().inject(self, fault)
    }

    fn heal_fault(&mut self, fault: &ResolvedFault) -> HealResult {
        self.mechanisms.handle().heal(self, fault)
    }

    fn traffic(&mut self) -> Traffic {
        let counted = |(from, to)| {
            let (dropped, delayed) = self.world.dropped_and_delayed(from, to);
            ((from, to), LinkCounters { dropped, delayed, ..LinkCounters::default() })
        };
        NodeId::pairs(self.nodes).map(counted).collect()
    }

    fn leader(&mut self) -> Option<NodeId> {
        self.leader_now().map(|(node, _)| node)
    }

    /// Not every protocol has leaders.
    fn expects_leader(&self) -> bool {
        self.leader.is_some()
    }

    fn leader_changes(&mut self) -> Vec<LeaderRecord> {
        let Some((node, epoch)) = self.leader_now().filter(|leads| self.leader != Some(*leads)) else {
            return Vec::new();
        };
        self.leader = Some((node, epoch));
        vec![LeaderRecord { at_ns: self.world.now().nanos(), node: node.to_string(), epoch }]
    }

    /// The simulator has its own timeout for admin operations.
    fn administer(&mut self, action: AdminAction, _limit: Time) {
        self.pending_admin = Some(action);
        self.world.administer(self.admin_client, action, Target::Leader);
    }

    fn take_admin_result(&mut self) -> Option<AdminOperation> {
        if self.world.is_waiting(self.admin_client) {
            return None;
        }
        let pending_admin = self.pending_admin.take()?;
        self.world.admin_history().pop().filter(|done| done.action == pending_admin)
    }
}

impl ByzantineNodes for SimulatedCluster {
    fn set_modes(&mut self, byzantine: &BTreeMap<NodeId, ByzantineModes>) -> Vec<FaultEvidence> {
        let mut evidence = Vec::new();
        for node in NodeId::all(self.nodes) {
            let modes = byzantine.get(&node).copied().unwrap_or_default();
            if self.world.byzantine_modes(node) == modes {
                continue;
            }
            self.world.set_byzantine(node, modes);
            evidence
                .push(FaultEvidence::new(self.world.byzantine_modes(node) == modes, describe_byzantine(node, modes)));
        }
        evidence
    }

    fn message_counts(&mut self) -> (u64, u64) {
        self.world.tampered_counts()
    }
}
