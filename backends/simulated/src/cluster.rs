//! The servers of the simulated world, and what can be done to them.

use std::collections::BTreeMap;

use base::{Lies, NodeId, Time};
use fault::{FaultAction, MachineRule};
use history::{Action, AdminOperation};
use proto::Target;
use sut::LinkCounters;

use runner::record::{LeaderRecord, NodeProblem};
use runner::{Cluster, FaultEvidence, Traffic, describe_lies};

/// A simulated world as the place of a run.
pub(crate) struct SimulatedCluster {
    pub(crate) world: sim::World,
    count: usize,
    /// The client that asks for what operators want.
    operator: u32,
    asked: Option<Action>,
    /// Who was last seen to lead.
    leader: Option<(NodeId, u64)>,
}

impl SimulatedCluster {
    pub(crate) fn new(mut world: sim::World, count: usize) -> SimulatedCluster {
        let operator = world.add_client();
        SimulatedCluster { world, count, operator, asked: None, leader: None }
    }

    /// Who leads and can be seen to: a node that stands still answers nobody.
    fn leader_now(&self) -> Option<(NodeId, u64)> {
        let awake = NodeId::all(self.count).filter(|node| !self.world.is_paused(*node));
        let leads = awake.filter_map(|node| Some((node, self.world.leads(node)?)));
        leads.max_by_key(|(node, epoch)| (*epoch, std::cmp::Reverse(*node)))
    }

    /// What can be seen of a change, and whether it is as it should be. Links show it when they are
    /// mended.
    fn seen(&self, change: &FaultAction) -> Option<FaultEvidence> {
        let (node, holds, text) = match *change {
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
            _ => return Some(FaultEvidence { text: format!("`{change}` is not possible here"), holds: false }),
        };
        Some(FaultEvidence {
            text: format!("{node} {}{text}", if holds { "" } else { "not as it should be: it " }),
            holds,
        })
    }

    fn machine(&self, node: NodeId, rule: MachineRule) -> FaultEvidence {
        let is = self.world.machine(node);
        match is == rule {
            true => FaultEvidence { text: format!("{node}: {rule}"), holds: true },
            false => {
                FaultEvidence { text: format!("{node} not as it should be: {is} instead of {rule}"), holds: false }
            }
        }
    }

    /// Nodes that ended although no fault ended them.
    pub(crate) fn problems(&self) -> Vec<NodeProblem> {
        let halted = NodeId::all(self.count).filter_map(|node| Some((node, self.world.halted(node)?)));
        let problem = |(node, why): (NodeId, &str)| NodeProblem {
            node: node.to_string(),
            text: format!("ended by itself: {why}"),
            ..NodeProblem::default()
        };
        halted.map(problem).collect()
    }
}

impl Cluster for SimulatedCluster {
    fn now(&self) -> Time {
        self.world.now()
    }

    fn nodes(&self) -> usize {
        self.count
    }

    fn change(&mut self, changes: &[FaultAction]) -> Vec<FaultEvidence> {
        changes.iter().for_each(|change| self.world.inject(change));
        changes.iter().filter_map(|change| self.seen(change)).collect()
    }

    fn lie(&mut self, liars: &BTreeMap<NodeId, Lies>) -> Vec<FaultEvidence> {
        let mut seen = Vec::new();
        for node in NodeId::all(self.count) {
            let lies = liars.get(&node).copied().unwrap_or_default();
            if self.world.lies(node) == lies {
                continue;
            }
            self.world.lie(node, lies);
            seen.push(FaultEvidence { text: describe_lies(node, lies), holds: self.world.lies(node) == lies });
        }
        seen
    }

    fn lies(&mut self) -> (u64, u64) {
        self.world.lies_so_far()
    }

    fn traffic(&mut self) -> Traffic {
        let links = NodeId::all(self.count).flat_map(|from| NodeId::all(self.count).map(move |to| (from, to)));
        let counted = |(from, to)| {
            let (dropped, delayed) = self.world.bitten(from, to);
            ((from, to), LinkCounters { dropped, delayed, ..LinkCounters::default() })
        };
        links.filter(|(from, to)| from != to).map(counted).collect()
    }

    fn leader(&mut self) -> Option<NodeId> {
        self.leader_now().map(|(node, _)| node)
    }

    /// Not every protocol has leaders.
    fn expects_leader(&self) -> bool {
        self.leader.is_some()
    }

    fn elected(&mut self) -> Vec<LeaderRecord> {
        let Some((node, epoch)) = self.leader_now().filter(|leads| self.leader != Some(*leads)) else {
            return Vec::new();
        };
        self.leader = Some((node, epoch));
        vec![LeaderRecord { at_ns: self.world.now().nanos(), node: node.to_string(), epoch }]
    }

    /// The world gives operators a patience of its own.
    fn administer(&mut self, action: Action, _limit: Time) {
        self.asked = Some(action);
        self.world.administer(self.operator, action, Target::Leader);
    }

    fn administered(&mut self) -> Option<AdminOperation> {
        if self.world.is_waiting(self.operator) {
            return None;
        }
        let asked = self.asked.take()?;
        self.world.admin_history().pop().filter(|done| done.action == asked)
    }
}
