//! The mechanism of `action`. Each target has a thread, so that the fault scheduler does not wait.

use std::collections::BTreeMap;
use std::thread::JoinHandle;

use runner::{FaultEvidence, FaultMechanism, HealResult, ResolvedFault};

use crate::cluster::LocalCluster;

/// The actions in progress, by the ids of their faults.
#[derive(Default)]
pub(crate) struct Actions(BTreeMap<u32, Vec<JoinHandle<FaultEvidence>>>);

impl FaultMechanism<LocalCluster<'_>> for Actions {
    fn inject(&mut self, cluster: &mut LocalCluster<'_>, fault: &ResolvedFault) -> Option<Vec<FaultEvidence>> {
        let name = fault.operator_action(cluster.system)?;
        let start = |node| {
            let call = cluster.system.action(&name, node, cluster.deployed.site());
            let (clients, name) = (cluster.deployed.clients(), name.clone());
            base::thread::spawn(move || {
                let entered = clients.enter().map_err(|error| error.to_string());
                FaultEvidence::action(node, &name, entered.and(call).and_then(|call| call.run(&mut || false)))
            })
        };
        self.0.insert(fault.id, fault.named().into_iter().map(start).collect());
        Some(Vec::new())
    }

    /// An action of several steps must not be cut short.
    fn heal(&mut self, _: &mut LocalCluster<'_>, fault: &ResolvedFault) -> HealResult {
        if !self.0.get(&fault.id).into_iter().flatten().all(JoinHandle::is_finished) {
            return Ok(None);
        }
        let join = |thread: JoinHandle<_>| thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        Ok(Some(self.0.remove(&fault.id).into_iter().flatten().map(join).collect()))
    }
}
