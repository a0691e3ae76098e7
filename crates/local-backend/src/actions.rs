//! The mechanism of `action`. Each target has a thread, so that the fault scheduler does not wait.

use std::collections::BTreeMap;

use base::{NodeId, Time};
use runner::{Cluster as _, FaultEvidence, FaultMechanism, HealResult, ResolvedFault};
use sut::NodeCall;

use crate::call_thread::CallThread;
use crate::cluster::LocalCluster;

/// The actions in progress, by the ids of their faults.
#[derive(Default)]
pub(crate) struct Actions(BTreeMap<u32, Vec<RunningAction>>);

struct RunningAction {
    node: NodeId,
    name: String,
    /// Whether it was sent to a node that was running.
    has_reached_node: bool,
    call: CallThread,
    /// It may go on until then even if its fault is over.
    deadline: Time,
}

impl FaultMechanism<LocalCluster<'_>> for Actions {
    fn inject(&mut self, cluster: &mut LocalCluster<'_>, fault: &ResolvedFault) -> Option<Vec<FaultEvidence>> {
        let name = fault.operator_action(cluster.system)?;
        let deadline = cluster.now() + NodeCall::TIMEOUT;
        let start = |node| {
            let call = cluster.system.action(&name, node, cluster.deployed.site());
            let has_reached_node = cluster.deployed.is_running(node);
            let call = CallThread::start(call, NodeCall::NO_TIMEOUT, cluster.deployed);
            RunningAction { node, name: name.clone(), has_reached_node, call, deadline }
        };
        self.0.insert(fault.id, fault.named().into_iter().map(start).collect());
        Some(Vec::new())
    }

    /// A short fault waits for its action, which may have several steps.
    fn heal(&mut self, cluster: &mut LocalCluster<'_>, fault: &ResolvedFault) -> HealResult {
        let may_go_on = |action: &RunningAction| !action.call.is_finished() && cluster.now() < action.deadline;
        if self.0.get(&fault.id).into_iter().flatten().any(may_go_on) {
            return Ok(None);
        }
        let join = |RunningAction { node, name, has_reached_node, call, .. }| {
            if !call.is_finished() {
                return FaultEvidence::cut_off_action(node, &name);
            }
            let evidence = FaultEvidence::action(node, &name, call.finish());
            let has_ended = !cluster.deployed.is_running(node) && cluster.deployed.node_exit(node).is_some();
            if has_reached_node && has_ended && !evidence.holds {
                return FaultEvidence::exit_during_action(node, &name);
            }
            evidence
        };
        Ok(Some(self.0.remove(&fault.id).into_iter().flatten().map(join).collect()))
    }
}
