//! A fault, which is a kind with its options and a target, and the trait that each kind implements.

use crate::action::FaultAction;
use crate::flow::FlowFault;
use crate::kinds::damage::FileDamage;
use crate::link::LinkRule;
use crate::machine::MachineRule;
use crate::packet::PacketRule;
use crate::registry::FaultKind;
use crate::target::{ClusterView, FaultTarget};
use crate::trigger::Trigger;
use base::{ByzantineModes, NodeId, Rng, Seed};
use std::any::Any;
use std::fmt;
use std::sync::Arc;

/// One fault: what happens, to which nodes, and at which event.
#[derive(Clone, Debug)]
pub struct FaultSpec {
    /// Its entry in the registry.
    pub kind: &'static FaultKind,
    /// The kind with its options.
    pub effect: Arc<dyn FaultEffect>,
    /// The nodes that it affects.
    pub target: FaultTarget,
    /// The event at which it begins, if it does not begin at a fixed time.
    pub trigger: Option<Trigger>,
    /// The seed of the choices that the backend makes for it, if that is not the run's.
    pub seed: Option<Seed>,
    /// Whether it is dropped if it has no effect, as all faults are with `faults.optional`.
    pub optional: bool,
    /// The nodes that it hits only if its target names them.
    pub(crate) spared: Vec<NodeId>,
}

/// A kind of fault together with its options. It is pure data that resolves to [`FaultAction`]s.
pub trait FaultEffect: fmt::Debug + fmt::Display + Send + Sync {
    /// The actions that inject the fault into `context.targets`.
    fn actions(&self, context: &mut FaultContext<'_>) -> Vec<FaultAction>;

    /// Its options in words, without the kind's name: `20 %`. Summaries of failures quote them.
    fn options(&self) -> String {
        String::new()
    }

    /// Set if its actions are not enough, and a mechanism of the backend must inject it. The
    /// mechanism recognises the value by its type, and finds the fault's options in it.
    fn mechanism(&self) -> Option<&dyn Any> {
        None
    }

    /// Whether it counts nodes to form majorities, so that spared nodes are left out.
    fn divides_quorum(&self) -> bool {
        false
    }

    /// Whether the nodes that it kills lose their unsynced writes. A backend in which every kill
    /// does that can ignore this.
    fn cuts_power(&self) -> bool {
        false
    }

    /// Whether the affected nodes' disks return errors, instead of following the machine rules in
    /// its actions.
    fn fails_disks(&self) -> bool {
        false
    }

    /// The damage to a file of each node that it kills.
    fn damages_file(&self) -> Option<&FileDamage> {
        None
    }

    /// Set if the nodes that it kills are to be restarted one after another instead.
    fn rolling_restart(&self) -> Option<&crate::RollingRestart> {
        None
    }

    /// Set if it changes the members of the cluster. Its actions only name its targets.
    fn member_change(&self) -> Option<crate::MemberChange> {
        None
    }

    /// Set if commands of the plan inject and heal it, instead of its actions.
    fn commands(&self) -> Option<&crate::CommandFault> {
        None
    }

    /// The ways in which the affected nodes are Byzantine while the fault lasts.
    fn lies(&self) -> ByzantineModes {
        ByzantineModes::NONE
    }
}

/// The inputs from which a [`FaultEffect`] computes its actions.
#[derive(Debug)]
pub struct FaultContext<'a> {
    /// The system as it is now.
    pub cluster: &'a ClusterView,
    /// The affected nodes, in ascending order.
    pub targets: &'a [NodeId],
    /// Randomness, for choices that the options leave open.
    pub rng: &'a mut Rng,
}

impl FaultSpec {
    /// A fault that begins at a fixed time.
    pub fn new(kind: &'static FaultKind, effect: Arc<dyn FaultEffect>, target: FaultTarget) -> FaultSpec {
        FaultSpec { kind, effect, target, trigger: None, seed: None, optional: false, spared: Vec::new() }
    }

    /// Lets it hit these nodes only if its target names them.
    pub fn spare(&mut self, nodes: impl Iterator<Item = NodeId>) {
        self.spared.extend(nodes);
    }

    /// The name of its kind in the plan.
    pub fn kind_name(&self) -> &str {
        self.effect.commands().map_or(self.kind.name, |commands| &commands.name)
    }

    /// Set if it affects only the traffic between certain hosts.
    pub fn flows(&self) -> Option<&FlowFault> {
        self.effect.mechanism()?.downcast_ref()
    }

    /// The actions that inject this fault into the current cluster. The list is empty if no node
    /// matches the target.
    pub fn actions(&self, cluster: &ClusterView, rng: &mut Rng) -> Vec<FaultAction> {
        let members = &ClusterView { nodes: cluster.others(&self.spared), leader: cluster.leader };
        let targets =
            self.target.pick(if matches!(self.target, FaultTarget::Node(_)) { cluster } else { members }, rng);
        let cluster = if self.effect.divides_quorum() { members } else { cluster };
        self.effect.actions(&mut FaultContext { cluster, targets: &targets, rng })
    }

    /// Whether the fault has no effect on a cluster of this size, such as a ring of three nodes.
    /// Returns `false` for large clusters without checking: links grow quadratically, and only
    /// small clusters have such cases.
    pub fn is_idle(&self, nodes: usize) -> bool {
        if nodes > 64 {
            return false;
        }
        let actions = self.actions(&ClusterView::new(nodes, Some(NodeId(0))), &mut Seed(0).rng());
        actions.iter().all(|action| match action {
            FaultAction::Machine { rule, .. } => rule.is_clear(),
            _ => action.link_faults().is_some_and(|(_, faults)| faults.is_clear()),
        })
    }
}

impl PartialEq for FaultSpec {
    /// Effects are trait objects, so they are compared by their debug output, which has all options.
    fn eq(&self, other: &Self) -> bool {
        format!("{self:?}") == format!("{other:?}")
    }
}

impl fmt::Display for FaultSpec {
    /// `kill leader`, `partition isolate leader`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.effect, self.target)
    }
}

impl FaultContext<'_> {
    /// Actions that only name the targets, for a fault that a mechanism injects. Resuming a node
    /// that is not paused does nothing.
    pub fn mechanism_actions(&self) -> Vec<FaultAction> {
        self.targets.iter().map(|node| FaultAction::Resume(*node)).collect()
    }

    /// The same rule for the machine of every target.
    pub fn machine_actions(&self, rule: MachineRule) -> Vec<FaultAction> {
        self.targets.iter().map(|node| FaultAction::Machine { node: *node, rule }).collect()
    }

    /// The same rule on every link that begins or ends at a target.
    pub fn link_actions(&self, rule: LinkRule) -> Vec<FaultAction> {
        self.links().map(|(from, to)| FaultAction::Link { from, to, rule }).collect()
    }

    /// The same packet rule on every link that begins or ends at a target.
    pub fn packet_actions(&self, rule: PacketRule) -> Vec<FaultAction> {
        self.links().map(|(from, to)| FaultAction::Packets { from, to, rule }).collect()
    }

    fn links(&self) -> impl Iterator<Item = (NodeId, NodeId)> {
        let nodes = &self.cluster.nodes;
        let links = nodes.iter().flat_map(move |from| nodes.iter().map(move |to| (*from, *to)));
        links.filter(|(from, to)| from != to && (self.targets.contains(from) || self.targets.contains(to)))
    }
}
