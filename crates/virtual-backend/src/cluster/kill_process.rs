//! The mechanism of `kill-process`. A node may answer it by exiting, and is then started again.

use std::time::Duration;

use base::NodeId;
use runner::{Cluster as _, FaultEvidence, FaultMechanism, ResolvedFault};
use sut::RunError;

use super::VirtualCluster;

/// A node may finish its other work before it exits.
const MAX_EXIT_DELAY: Duration = Duration::from_secs(60);
/// After another fault has begun, a later exit is taken for the result of that one.
const MAX_DELAY_WITH_OTHER_FAULT: Duration = Duration::from_secs(3);

pub(super) struct ProcessKills;

impl FaultMechanism<VirtualCluster<'_>> for ProcessKills {
    fn inject(&mut self, cluster: &mut VirtualCluster<'_>, fault: &ResolvedFault) -> Option<Vec<FaultEvidence>> {
        if fault.spec.kind.name != fault::KILL_PROCESS.name {
            let latest = cluster.now() + MAX_DELAY_WITH_OTHER_FAULT;
            cluster.may_exit_until.values_mut().for_each(|until| *until = latest.min(*until));
            return None;
        }
        let evidence = |node| match cluster.kill_worker(node) {
            Some(name) => FaultEvidence::new(true, format!("{node} has lost a process of `{name}`")),
            None => FaultEvidence::new(false, format!("{node} has no worker process")),
        };
        Some(fault.named().into_iter().map(evidence).collect())
    }
}

impl VirtualCluster<'_> {
    fn kill_worker(&mut self, node: NodeId) -> Option<String> {
        if self.exit(node).is_some() {
            return None;
        }
        let programs = Vec::from_iter(self.running[node.index()].programs.iter().map(|(_, program)| *program));
        let name = self.shared.borrow_mut().world.world_mut()?.kill_worker(&programs)?;
        self.may_exit_until.insert(node, self.now() + MAX_EXIT_DELAY);
        Some(name)
    }

    /// Starts the nodes again that have exited after the loss of a worker, and returns them.
    pub(crate) fn restart_after_lost_workers(&mut self) -> Result<Vec<NodeId>, RunError> {
        let now = self.now();
        self.may_exit_until.retain(|_, until| now < *until);
        let exited =
            Vec::from_iter(self.may_exit_until.keys().copied().filter(|node| self.unexpected_exit(*node).is_some()));
        exited.iter().try_for_each(|node| self.start(*node))?;
        Ok(exited)
    }
}
