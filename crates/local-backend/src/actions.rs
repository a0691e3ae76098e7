//! The mechanism of `action`. Each target has a thread, so that the fault scheduler does not wait.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::thread::JoinHandle;

use base::{NodeId, Time};
use runner::{Cluster as _, FaultEvidence, FaultMechanism, HealResult, ResolvedFault};
use sut::NodeCall;

use crate::cluster::LocalCluster;

/// The actions in progress, by the ids of their faults.
#[derive(Default)]
pub(crate) struct Actions(BTreeMap<u32, Vec<RunningAction>>);

struct RunningAction {
    node: NodeId,
    name: String,
    /// Whether it was sent to a node that was running.
    has_reached_node: bool,
    thread: JoinHandle<FaultEvidence>,
    /// It may go on until then even if its fault is over.
    deadline: Time,
    /// The thread stops its call when this is dropped.
    _keeps_running: Arc<()>,
}

impl FaultMechanism<LocalCluster<'_>> for Actions {
    fn inject(&mut self, cluster: &mut LocalCluster<'_>, fault: &ResolvedFault) -> Option<Vec<FaultEvidence>> {
        let name = fault.operator_action(cluster.system)?;
        let deadline = cluster.now() + NodeCall::TIMEOUT;
        let start = |node| {
            let call = cluster.system.action(&name, node, cluster.deployed.site());
            let clients = cluster.deployed.clients();
            let own_name = name.clone();
            let has_reached_node = cluster.deployed.is_running(node);
            let keeps_running = Arc::new(());
            let owner = Arc::downgrade(&keeps_running);
            let thread = base::thread::spawn(move || {
                let entered = clients.enter().map_err(|error| error.to_string());
                let run = |call: NodeCall| call.run_within(NodeCall::NO_TIMEOUT, &mut || owner.strong_count() == 0);
                FaultEvidence::action(node, &own_name, entered.and(call).and_then(run))
            });
            RunningAction {
                node,
                name: name.clone(),
                has_reached_node,
                thread,
                deadline,
                _keeps_running: keeps_running,
            }
        };
        self.0.insert(fault.id, fault.named().into_iter().map(start).collect());
        Some(Vec::new())
    }

    /// A short fault waits for its action, which may have several steps.
    fn heal(&mut self, cluster: &mut LocalCluster<'_>, fault: &ResolvedFault) -> HealResult {
        let may_go_on = |action: &RunningAction| !action.thread.is_finished() && cluster.now() < action.deadline;
        if self.0.get(&fault.id).into_iter().flatten().any(may_go_on) {
            return Ok(None);
        }
        let join = |RunningAction { node, name, has_reached_node, thread, .. }| {
            if !thread.is_finished() {
                return FaultEvidence::cut_off_action(node, &name);
            }
            let evidence = thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
            let has_ended = !cluster.deployed.is_running(node) && cluster.deployed.node_exit(node).is_some();
            if has_reached_node && has_ended && !evidence.holds {
                return FaultEvidence::exit_during_action(node, &name);
            }
            evidence
        };
        Ok(Some(self.0.remove(&fault.id).into_iter().flatten().map(join).collect()))
    }
}
