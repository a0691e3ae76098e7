//! Combines overlapping faults, and computes the actions to apply when one of them starts or ends.

use crate::action::FaultAction;
use crate::link::LinkRule;
use crate::machine::MachineRule;
use base::NodeId;
use std::collections::{BTreeMap, BTreeSet};

/// The faults that are currently active, and their combined effect.
///
/// Faults may overlap. A node that two faults killed restarts when the second one ends, and a link
/// that two faults affect gets both rules. Call `begin` and `end` for each fault, and apply the
/// actions that they return.
#[derive(Clone, Debug, Default)]
pub struct ActiveFaults {
    faults: BTreeMap<u32, Vec<FaultAction>>,
}

/// The state that the active faults require of the system.
#[derive(Default)]
struct DesiredState {
    down: BTreeSet<NodeId>,
    /// Down too, with nothing on their disks.
    wiped: BTreeSet<NodeId>,
    /// Invariant: no node that is down is in it.
    paused: BTreeSet<NodeId>,
    links: BTreeMap<(NodeId, NodeId), LinkRule>,
    machines: BTreeMap<NodeId, MachineRule>,
}

impl ActiveFaults {
    /// A fault begins: the actions to make now. Its id must not be in force.
    pub fn begin(&mut self, id: u32, actions: &[FaultAction]) -> Vec<FaultAction> {
        let before = self.state();
        self.faults.insert(id, actions.to_vec());
        difference(&before, &self.state())
    }

    /// A fault ends: the actions to make now. None when it was not in force.
    pub fn end(&mut self, id: u32) -> Vec<FaultAction> {
        let before = self.state();
        self.faults.remove(&id);
        difference(&before, &self.state())
    }

    /// Every fault ends: the actions that heal the system.
    pub fn end_all(&mut self) -> Vec<FaultAction> {
        let before = self.state();
        self.faults.clear();
        difference(&before, &self.state())
    }

    /// The ids of the faults in force.
    pub fn ids(&self) -> impl Iterator<Item = u32> {
        self.faults.keys().copied()
    }

    fn state(&self) -> DesiredState {
        let mut state = DesiredState::default();
        for action in self.faults.values().flatten() {
            match *action {
                FaultAction::Kill(node) => drop(state.down.insert(node)),
                FaultAction::Pause(node) => drop(state.paused.insert(node)),
                FaultAction::Link { from, to, rule } => {
                    let sum = state.links.get(&(from, to)).map_or(rule, |other| other.and(rule));
                    state.links.insert((from, to), sum);
                }
                FaultAction::Wipe(node) => {
                    state.down.insert(node);
                    state.wiped.insert(node);
                }
                FaultAction::Machine { node, rule } => {
                    let sum = state.machines.get(&node).map_or(rule, |other| other.and(rule));
                    state.machines.insert(node, sum);
                }
                FaultAction::Start(_) | FaultAction::Resume(_) => {}
            }
        }
        state.paused.retain(|node| !state.down.contains(node));
        state
    }
}

/// Links and machines are healed before nodes start, so that a node comes up in the network and on
/// the machine it will live with.
fn difference(before: &DesiredState, after: &DesiredState) -> Vec<FaultAction> {
    let rule = |state: &DesiredState, link| state.links.get(link).copied().unwrap_or(LinkRule::CLEAR);
    let links: BTreeSet<&(NodeId, NodeId)> = before.links.keys().chain(after.links.keys()).collect();
    let changed = links.into_iter().filter(|link| rule(before, link) != rule(after, link));
    let mut actions: Vec<FaultAction> =
        changed.map(|link| FaultAction::Link { from: link.0, to: link.1, rule: rule(after, link) }).collect();
    actions.extend(machines(before, after));
    let wiped: BTreeSet<NodeId> = after.wiped.difference(&before.wiped).copied().collect();
    let killed = after.down.difference(&before.down).filter(|node| !wiped.contains(node));
    actions.extend(killed.map(|node| FaultAction::Kill(*node)));
    actions.extend(wiped.iter().map(|node| FaultAction::Wipe(*node)));
    actions.extend(before.down.difference(&after.down).map(|node| FaultAction::Start(*node)));
    let resumed = before.paused.difference(&after.paused).filter(|node| !after.down.contains(node));
    actions.extend(resumed.map(|node| FaultAction::Resume(*node)));
    actions.extend(after.paused.difference(&before.paused).map(|node| FaultAction::Pause(*node)));
    actions
}

fn machines(before: &DesiredState, after: &DesiredState) -> Vec<FaultAction> {
    let rule = |state: &DesiredState, node| state.machines.get(node).copied().unwrap_or(MachineRule::CLEAR);
    let nodes: BTreeSet<&NodeId> = before.machines.keys().chain(after.machines.keys()).collect();
    let changed = nodes.into_iter().filter(|node| rule(before, node) != rule(after, node));
    changed.map(|node| FaultAction::Machine { node: *node, rule: rule(after, node) }).collect()
}
