//! The mechanism of `action`: sends an operator's command or request to a node.

use base::{NodeId, Time};
use runner::{Cluster as _, FaultEvidence, FaultMechanism, HealResult, ResolvedFault};
use sut::NodeCall;

use super::VirtualCluster;
use crate::probes::PendingCall;

pub(super) struct Actions;

/// An action on one node, from the start of its fault to the end.
pub(super) struct RunningAction {
    fault: u32,
    node: NodeId,
    name: String,
    /// The call, until there is evidence.
    state: Result<PendingCall, FaultEvidence>,
    /// Whether it was sent to a node that was running.
    has_reached_node: bool,
    /// It may go on until then even if its fault is over.
    deadline: Time,
}

impl FaultMechanism<VirtualCluster<'_>> for Actions {
    fn inject(&mut self, cluster: &mut VirtualCluster<'_>, fault: &ResolvedFault) -> Option<Vec<FaultEvidence>> {
        let name = fault.operator_action(cluster.system)?;
        let deadline = cluster.now() + NodeCall::TIMEOUT;
        for node in fault.named() {
            let state = match cluster.system.action(&name, node, cluster.site) {
                _ if cluster.leaders.is_down(node) => Err("it is down".into()),
                call => call.map(|call| PendingCall::within(cluster, call, NodeCall::NO_TIMEOUT)),
            };
            let state = state.map_err(|why| FaultEvidence::action(node, &name, Err(why)));
            let has_reached_node = state.is_ok() && cluster.exit(node).is_none();
            cluster.actions.push(RunningAction {
                fault: fault.id,
                node,
                name: name.clone(),
                state,
                has_reached_node,
                deadline,
            });
        }
        Some(Vec::new())
    }

    /// A short fault waits for its action, which may have several steps.
    fn heal(&mut self, cluster: &mut VirtualCluster<'_>, fault: &ResolvedFault) -> HealResult {
        let may_go_on = |action: &RunningAction| action.state.is_ok() && cluster.now() < action.deadline;
        if cluster.actions.iter().any(|action| action.fault == fault.id && may_go_on(action)) {
            return Ok(None);
        }
        let ended = cluster.actions.extract_if(.., |action| action.fault == fault.id);
        let evidence = |RunningAction { node, name, state, .. }| {
            state.err().unwrap_or_else(|| FaultEvidence::cut_off_action(node, &name))
        };
        Ok(Some(ended.map(evidence).collect()))
    }
}

impl VirtualCluster<'_> {
    /// Advances the calls of the actions.
    pub(crate) fn poll_actions(&mut self) {
        let mut actions = std::mem::take(&mut self.actions);
        for RunningAction { node, name, state, has_reached_node, .. } in &mut actions {
            let has_exited = self.exit(*node).is_some() && !self.leaders.is_down(*node);
            // The connection may break a little before the node's last process ends.
            if *has_reached_node && has_exited && state.as_ref().is_err_and(|it| !it.holds) {
                *state = Err(FaultEvidence::exit_during_action(*node, name));
            }
            let Ok(call) = state else { continue };
            if let Some(result) = call.poll(self).filter(|result| result.is_ok() || !self.leaders.is_down(*node)) {
                *state = Err(FaultEvidence::action(*node, name, result));
            } else if self.leaders.is_down(*node) {
                *state = Err(FaultEvidence::new(true, format!("{node} went down during `{name}`")));
            }
        }
        self.actions = actions;
    }
}
