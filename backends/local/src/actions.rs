//! The mechanism of `action`. Each target has a thread, so that the fault scheduler does not wait.

use std::collections::BTreeMap;
use std::thread::JoinHandle;

use base::NodeId;
use runner::{FaultEvidence, FaultMechanism, HealResult, ResolvedFault};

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
}

impl FaultMechanism<LocalCluster<'_>> for Actions {
    fn inject(&mut self, cluster: &mut LocalCluster<'_>, fault: &ResolvedFault) -> Option<Vec<FaultEvidence>> {
        let name = fault.operator_action(cluster.system)?;
        let start = |node| {
            let call = cluster.system.action(&name, node, cluster.deployed.site());
            let (clients, own_name) = (cluster.deployed.clients(), name.clone());
            let has_reached_node = cluster.deployed.is_running(node);
            let thread = base::thread::spawn(move || {
                let entered = clients.enter().map_err(|error| error.to_string());
                FaultEvidence::action(node, &own_name, entered.and(call).and_then(|call| call.run(&mut || false)))
            });
            RunningAction { node, name: name.clone(), has_reached_node, thread }
        };
        self.0.insert(fault.id, fault.named().into_iter().map(start).collect());
        Some(Vec::new())
    }

    /// An action of several steps must not be cut short.
    fn heal(&mut self, cluster: &mut LocalCluster<'_>, fault: &ResolvedFault) -> HealResult {
        if !self.0.get(&fault.id).into_iter().flatten().all(|action| action.thread.is_finished()) {
            return Ok(None);
        }
        let join = |RunningAction { node, name, has_reached_node, thread }| {
            let evidence = thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
            let has_ended = !cluster.deployed.is_running(node) && cluster.deployed.unexpected_exit(node).is_some();
            if has_reached_node && has_ended && !evidence.holds {
                return FaultEvidence::exit_during_action(node, &name);
            }
            evidence
        };
        Ok(Some(self.0.remove(&fault.id).into_iter().flatten().map(join).collect()))
    }
}
