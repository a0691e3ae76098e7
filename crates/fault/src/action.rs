//! The primitive actions that inject and heal faults. A fault resolves to a list of them, and each
//! backend applies them in its own way.

use crate::active::ActiveFaults;
use crate::link::{Link, LinkFaults, LinkRule};
use crate::machine::MachineRule;
use crate::packet::PacketRule;
use base::NodeId;
use std::fmt;

/// One step that a testbed takes to inject or heal a fault. Every action is idempotent.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum FaultAction {
    /// The node's processes die at once (SIGKILL); nothing is flushed.
    Kill(NodeId),
    /// A killed node is started again with the command it was first started with.
    Start(NodeId),
    /// The node's processes are stopped (SIGSTOP); their sockets stay open.
    Pause(NodeId),
    /// A paused node continues (SIGCONT).
    Resume(NodeId),
    /// From now on, this rule applies to the directed link, replacing the previous one.
    Link {
        /// The sender.
        from: NodeId,
        /// The receiver.
        to: NodeId,
        /// The new rule; [`LinkRule::CLEAR`] heals.
        rule: LinkRule,
    },
    /// The node's processes die at once, and its disk is emptied.
    Wipe(NodeId),
    /// From now on, this rule applies to the node's clock and disk, replacing the previous one.
    Machine {
        /// The affected node.
        node: NodeId,
        /// The new rule; [`MachineRule::CLEAR`] heals.
        rule: MachineRule,
    },
    /// From now on, this rule applies to the packets on the directed link, replacing the previous
    /// one.
    Packets {
        /// The sender.
        from: NodeId,
        /// The receiver.
        to: NodeId,
        /// The new rule; [`PacketRule::CLEAR`] heals.
        rule: PacketRule,
    },
}

impl FaultAction {
    /// The link that it changes, and the faults that it puts there.
    pub fn link_faults(&self) -> Option<(Link, LinkFaults)> {
        let clear = LinkFaults::default();
        match *self {
            FaultAction::Link { from, to, rule } => Some((Link { from, to }, LinkFaults { messages: rule, ..clear })),
            FaultAction::Packets { from, to, rule } => Some((Link { from, to }, LinkFaults { packets: rule, ..clear })),
            _ => None,
        }
    }

    /// The node whose processes or machine it changes.
    pub fn node(&self) -> Option<NodeId> {
        match *self {
            Self::Kill(node) | Self::Start(node) | Self::Pause(node) | Self::Resume(node) => Some(node),
            Self::Wipe(node) | Self::Machine { node, .. } => Some(node),
            Self::Link { .. } | Self::Packets { .. } => None,
        }
    }
}

/// The actions that heal a system to which `actions` were applied.
pub fn undo_actions(actions: &[FaultAction]) -> Vec<FaultAction> {
    let mut active_faults = ActiveFaults::default();
    active_faults.begin(0, actions);
    active_faults.end(0)
}

impl fmt::Display for FaultAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            FaultAction::Kill(node) => write!(f, "kill {node}"),
            FaultAction::Start(node) => write!(f, "start {node}"),
            FaultAction::Pause(node) => write!(f, "pause {node}"),
            FaultAction::Resume(node) => write!(f, "resume {node}"),
            FaultAction::Link { from, to, rule } => write!(f, "{from} -> {to}: {rule}"),
            FaultAction::Packets { from, to, rule } => write!(f, "{from} -> {to}: {rule}"),
            FaultAction::Wipe(node) => write!(f, "wipe {node}"),
            FaultAction::Machine { node, rule } => write!(f, "{node}: {rule}"),
        }
    }
}
