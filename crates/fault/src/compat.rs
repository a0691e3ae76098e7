//! Released names and signatures, kept so that existing programs compile.
//!
//! [`Change`] is the frozen predecessor of [`FaultAction`]. The functions here that return it panic
//! when a fault needs an action that was added later, because they have no way to report an error.

pub use crate::{
    Byzantine as Lying, ClusterView as Cluster, Delivery as Fate, FaultContext as Context, FaultEffect as Action,
    FaultKind as Kind, PartitionShape as Shape, Requirement as Need,
};

use crate::{
    ActiveFaults, ClusterView, CommandFault, FaultAction, FaultContext, FaultEffect, FaultKind, FaultSpec, FaultTarget,
    FileDamage, Injection, LinkRule, MachineRule, PacketRule, RollingRestart, Trigger,
};
use base::{ByzantineModes, NodeId, Rng};
use plan::{FromValue, Item, ValueError};
use std::any::Any;
use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

/// The released subset of [`FaultAction`], which documents the variants. It never gains a variant.
#[derive(Clone, Copy, Debug, PartialEq)]
#[allow(missing_docs)]
pub enum Change {
    Kill(NodeId),
    Start(NodeId),
    Pause(NodeId),
    Resume(NodeId),
    Link { from: NodeId, to: NodeId, rule: LinkRule },
    Wipe(NodeId),
    Machine { node: NodeId, rule: MachineRule },
}

impl From<Change> for FaultAction {
    fn from(change: Change) -> Self {
        match change {
            Change::Kill(node) => Self::Kill(node),
            Change::Start(node) => Self::Start(node),
            Change::Pause(node) => Self::Pause(node),
            Change::Resume(node) => Self::Resume(node),
            Change::Link { from, to, rule } => Self::Link { from, to, rule },
            Change::Wipe(node) => Self::Wipe(node),
            Change::Machine { node, rule } => Self::Machine { node, rule },
        }
    }
}

impl TryFrom<FaultAction> for Change {
    /// The action that has no counterpart.
    type Error = FaultAction;

    fn try_from(action: FaultAction) -> Result<Self, FaultAction> {
        match action {
            FaultAction::Kill(node) => Ok(Self::Kill(node)),
            FaultAction::Start(node) => Ok(Self::Start(node)),
            FaultAction::Pause(node) => Ok(Self::Pause(node)),
            FaultAction::Resume(node) => Ok(Self::Resume(node)),
            FaultAction::Link { from, to, rule } => Ok(Self::Link { from, to, rule }),
            FaultAction::Wipe(node) => Ok(Self::Wipe(node)),
            FaultAction::Machine { node, rule } => Ok(Self::Machine { node, rule }),
            FaultAction::Packets { .. } => Err(action),
        }
    }
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        FaultAction::from(*self).fmt(f)
    }
}

pub(crate) fn to_actions(changes: &[Change]) -> Vec<FaultAction> {
    changes.iter().copied().map(FaultAction::from).collect()
}

pub(crate) fn to_changes(actions: Vec<FaultAction>) -> Vec<Change> {
    let refuse = |action| panic!("`Change` cannot represent `{action}`: use `FaultAction`");
    actions.into_iter().map(|action| Change::try_from(action).unwrap_or_else(refuse)).collect()
}

/// See [`undo_actions`](crate::undo_actions).
pub fn undo(changes: &[Change]) -> Vec<Change> {
    to_changes(crate::undo_actions(&to_actions(changes)))
}

/// [`ActiveFaults`] in terms of [`Change`].
#[derive(Clone, Debug, Default)]
pub struct InForce(ActiveFaults);

#[allow(missing_docs)]
impl InForce {
    pub fn begin(&mut self, id: u32, changes: &[Change]) -> Vec<Change> {
        to_changes(self.0.begin(id, &to_actions(changes)))
    }

    pub fn end(&mut self, id: u32) -> Vec<Change> {
        to_changes(self.0.end(id))
    }

    pub fn end_all(&mut self) -> Vec<Change> {
        to_changes(self.0.end_all())
    }

    pub fn ids(&self) -> impl Iterator<Item = u32> {
        self.0.ids()
    }
}

#[doc(hidden)]
impl Fault {
    pub fn kind_name(&self) -> &str {
        self.action.commands().map_or(self.kind.name, |commands| &commands.name)
    }

    pub fn actions(&self, cluster: &ClusterView, rng: &mut Rng) -> Vec<FaultAction> {
        FaultSpec::from(self).actions(cluster, rng)
    }

    pub fn is_idle(&self, nodes: usize) -> bool {
        FaultSpec::from(self).is_idle(nodes)
    }

    pub fn resolve(&self, cluster: &ClusterView, rng: &mut Rng) -> Vec<Change> {
        to_changes(self.actions(cluster, rng))
    }
}

#[doc(hidden)]
impl Injection {
    pub fn resolve(&self, cluster: &ClusterView) -> Vec<Change> {
        to_changes(self.actions(cluster))
    }

    pub fn packet_rule(&self, nodes: usize) -> PacketRule {
        self.link_faults(nodes).packets
    }
}

#[doc(hidden)]
impl FaultContext<'_> {
    pub fn on_machines(&self, rule: MachineRule) -> Vec<Change> {
        to_changes(self.machine_actions(rule))
    }

    pub fn on_links(&self, rule: LinkRule) -> Vec<Change> {
        to_changes(self.link_actions(rule))
    }
}

/// The hidden methods of [`FaultEffect`].
macro_rules! released_effect_methods {
    () => {
        #[doc(hidden)]
        fn changes(&self, context: &mut FaultContext<'_>) -> Vec<compat::Change> {
            compat::to_changes(self.actions(context))
        }

        #[doc(hidden)]
        fn trigger(&self) -> Option<&Trigger> {
            self.carried_spec()?.trigger.as_ref()
        }

        #[doc(hidden)]
        fn carried_spec(&self) -> Option<&FaultSpec> {
            None
        }
    };
}
pub(crate) use released_effect_methods;

/// The frozen predecessor of [`FaultSpec`]. One that is made from a spec carries all of it in
/// `action`, so converting there and back loses nothing.
#[derive(Clone)]
#[allow(missing_docs)]
pub struct Fault {
    pub kind: &'static FaultKind,
    pub action: Arc<dyn FaultEffect>,
    pub target: Selector,
}

impl From<FaultSpec> for Fault {
    fn from(mut spec: FaultSpec) -> Fault {
        spec.trigger = spec.trigger.take().or_else(|| spec.effect.trigger().cloned());
        Fault { kind: spec.kind, target: Selector::nearest(&spec.target), action: Arc::new(SpecCarrier(spec)) }
    }
}

impl From<&Fault> for FaultSpec {
    /// A program may have changed `kind` or `target` since the fault was made from a spec.
    fn from(fault: &Fault) -> FaultSpec {
        let (kind, target) = (fault.kind, fault.target.into());
        match fault.action.carried_spec().cloned() {
            Some(spec) if Selector::nearest(&spec.target) == fault.target => FaultSpec { kind, ..spec },
            Some(spec) => FaultSpec { kind, target, ..spec },
            None => FaultSpec {
                trigger: fault.action.trigger().cloned(),
                ..FaultSpec::new(kind, fault.action.clone(), target)
            },
        }
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        FaultSpec::from(self).fmt(f)
    }
}

impl fmt::Debug for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Fault({self})")
    }
}

impl PartialEq for Fault {
    fn eq(&self, other: &Self) -> bool {
        let describe = |fault| format!("{:?}", FaultSpec::from(fault));
        std::ptr::eq(self.kind, other.kind) && describe(self) == describe(other)
    }
}

/// Behaves as the effect of its spec.
struct SpecCarrier(FaultSpec);

impl FaultEffect for SpecCarrier {
    fn actions(&self, context: &mut FaultContext<'_>) -> Vec<FaultAction> {
        self.0.effect.actions(context)
    }

    fn options(&self) -> String {
        self.0.effect.options()
    }

    fn mechanism(&self) -> Option<&dyn Any> {
        self.0.effect.mechanism()
    }

    fn cuts_power(&self) -> bool {
        self.0.effect.cuts_power()
    }

    fn fails_disks(&self) -> bool {
        self.0.effect.fails_disks()
    }

    fn damages_file(&self) -> Option<&FileDamage> {
        self.0.effect.damages_file()
    }

    fn rolling_restart(&self) -> Option<&RollingRestart> {
        self.0.effect.rolling_restart()
    }

    fn commands(&self) -> Option<&CommandFault> {
        self.0.effect.commands()
    }

    fn lies(&self) -> ByzantineModes {
        self.0.effect.lies()
    }

    fn trigger(&self) -> Option<&Trigger> {
        self.0.trigger.as_ref()
    }

    fn carried_spec(&self) -> Option<&FaultSpec> {
        Some(&self.0)
    }
}

impl fmt::Display for SpecCarrier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.0.effect, f)
    }
}

impl fmt::Debug for SpecCarrier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.0.effect, f)
    }
}

/// The frozen predecessor of [`FaultTarget`], which documents the variants.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[allow(missing_docs)]
pub enum Selector {
    Leader,
    Follower,
    Random,
    Node(NodeId),
    Minority,
    Majority,
    All,
}

#[allow(missing_docs)]
impl Selector {
    pub fn pick(self, cluster: &ClusterView, rng: &mut Rng) -> Vec<NodeId> {
        FaultTarget::from(self).pick(cluster, rng)
    }

    pub fn most(self, count: usize) -> usize {
        FaultTarget::from(self).max_nodes(count)
    }

    /// What released programs see of a target.
    fn nearest(target: &FaultTarget) -> Selector {
        match *target {
            FaultTarget::Leader => Self::Leader,
            FaultTarget::Follower => Self::Follower,
            FaultTarget::Random | FaultTarget::Role { .. } => Self::Random,
            FaultTarget::Node(node) => Self::Node(node),
            FaultTarget::Minority => Self::Minority,
            FaultTarget::Majority => Self::Majority,
            FaultTarget::All => Self::All,
        }
    }
}

impl From<Selector> for FaultTarget {
    fn from(selector: Selector) -> FaultTarget {
        match selector {
            Selector::Leader => Self::Leader,
            Selector::Follower => Self::Follower,
            Selector::Random => Self::Random,
            Selector::Node(node) => Self::Node(node),
            Selector::Minority => Self::Minority,
            Selector::Majority => Self::Majority,
            Selector::All => Self::All,
        }
    }
}

impl fmt::Display for Selector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        FaultTarget::from(*self).fmt(f)
    }
}

impl FromStr for Selector {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        Ok(Selector::nearest(&text.parse()?))
    }
}

impl FromValue for Selector {
    fn kind() -> String {
        FaultTarget::kind()
    }

    fn from_value(item: &Item) -> Result<Self, ValueError> {
        Ok(Selector::nearest(&FaultTarget::from_value(item)?))
    }

    fn literal(&self) -> String {
        FaultTarget::from(*self).literal()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::{POWER_CUT, PowerCut, Schedule};

    #[test]
    fn a_released_fault_shows_its_spec_and_can_be_changed() {
        let text = "at = [{ after = 'fsync', lasts = '1s', kind = 'power-cut', target = 'leader' }]";
        let plan = plan::Document::parse("plan.toml", text).unwrap();
        let mut injection =
            Schedule::from_plan(&plan.root(), base::Seed(1), Duration::from_secs(9), 3).injections.remove(0);
        assert!(injection.fault.action.cuts_power() && injection.fault.action.trigger().is_some());
        injection.fault.target = Selector::All;
        assert_eq!(injection.spec().target, FaultTarget::All);
        assert!(injection.spec().trigger.is_some());

        let by_hand = Fault { kind: &POWER_CUT, action: Arc::new(PowerCut), target: Selector::All };
        assert_ne!(by_hand, injection.fault, "it has no trigger");
        assert_eq!(by_hand, Fault::from(FaultSpec::from(&by_hand)));
    }
}
