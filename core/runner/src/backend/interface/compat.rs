//! The released methods of [`Cluster`] that capabilities and fault mechanisms have replaced. The
//! scheduler falls back on them, so a backend that overrides them works as before.

use base::NodeId;
use fault::{Trigger, TriggerHit};

use super::{Cluster, EventSource, FaultEvidence, Restartable};
use crate::backend::startup::NotReady;

macro_rules! released_cluster_methods {
    () => {
        #[doc(hidden)]
        fn terminate(&mut self, node: NodeId) -> Vec<FaultEvidence> {
            self.apply(&[FaultAction::Kill(node)])
        }

        #[doc(hidden)]
        fn is_stopping(&mut self, _node: NodeId) -> bool {
            false
        }

        #[doc(hidden)]
        fn restart(&mut self, node: NodeId, bin: Option<&str>) -> Vec<FaultEvidence> {
            let mut evidence = self.apply(&[FaultAction::Start(node)]);
            evidence.extend(
                bin.map(|_| FaultEvidence::new(false, format!("the binary of {node} cannot be replaced here"))),
            );
            evidence
        }

        #[doc(hidden)]
        fn poll_ready(&mut self, _node: NodeId) -> Option<Result<(), NotReady>> {
            Some(Ok(()))
        }

        #[doc(hidden)]
        fn inject_by_commands(&mut self, _id: u32, _fault: &fault::CommandFault, _nodes: &[NodeId]) {}

        #[doc(hidden)]
        fn heal_by_commands(&mut self, _id: u32) -> Result<Option<Vec<FaultEvidence>>, RunError> {
            Ok(Some(vec![FaultEvidence::new(false, "no command can reach these nodes")]))
        }

        #[doc(hidden)]
        fn cut_power(&mut self, _nodes: &[NodeId]) -> Vec<FaultEvidence> {
            Vec::new()
        }

        #[doc(hidden)]
        fn damage_file(&mut self, node: NodeId, _damage: &fault::FileDamage) -> FaultEvidence {
            FaultEvidence::new(false, format!("the files of {node} cannot be damaged here"))
        }

        #[doc(hidden)]
        fn fail_disks(&mut self, _nodes: &std::collections::BTreeSet<NodeId>) -> Vec<FaultEvidence> {
            Vec::new()
        }

        #[doc(hidden)]
        fn disk_errors(&self, _node: NodeId) -> u64 {
            0
        }

        #[doc(hidden)]
        fn set_byzantine(&mut self, _nodes: &BTreeMap<NodeId, ByzantineModes>) -> Vec<FaultEvidence> {
            vec![FaultEvidence::new(false, "nodes cannot be made to lie here")]
        }

        #[doc(hidden)]
        fn byzantine_counts(&mut self) -> (u64, u64) {
            (0, 0)
        }

        #[doc(hidden)]
        fn arm(&mut self, _id: u32, _trigger: &Trigger) -> bool {
            false
        }

        #[doc(hidden)]
        fn disarm(&mut self, _id: u32) {}

        #[doc(hidden)]
        fn take_trigger_hit(&mut self) -> Option<TriggerHit> {
            None
        }
    };
}
pub(super) use released_cluster_methods;

/// Uses the cluster's capability, or else its released methods.
impl Restartable for dyn Cluster + '_ {
    fn begin_stop(&mut self, node: NodeId) -> Vec<FaultEvidence> {
        match self.as_restartable() {
            Some(cluster) => cluster.begin_stop(node),
            None => self.terminate(node),
        }
    }

    fn has_process(&mut self, node: NodeId) -> bool {
        match self.as_restartable() {
            Some(cluster) => cluster.has_process(node),
            None => self.is_stopping(node),
        }
    }

    fn start_again(&mut self, node: NodeId, bin: Option<&str>) -> Vec<FaultEvidence> {
        match self.as_restartable() {
            Some(cluster) => cluster.start_again(node, bin),
            None => self.restart(node, bin),
        }
    }

    fn poll_readiness(&mut self, node: NodeId) -> Option<Result<(), NotReady>> {
        match self.as_restartable() {
            Some(cluster) => cluster.poll_readiness(node),
            None => self.poll_ready(node),
        }
    }
}

/// Uses the cluster's capability, or else its released methods.
impl EventSource for dyn Cluster + '_ {
    fn watch(&mut self, id: u32, trigger: &Trigger) -> bool {
        match self.as_event_source() {
            Some(cluster) => cluster.watch(id, trigger),
            None => self.arm(id, trigger),
        }
    }

    fn unwatch(&mut self, id: u32) {
        match self.as_event_source() {
            Some(cluster) => cluster.unwatch(id),
            None => self.disarm(id),
        }
    }

    fn take_event(&mut self) -> Option<TriggerHit> {
        match self.as_event_source() {
            Some(cluster) => cluster.take_event(),
            None => self.take_trigger_hit(),
        }
    }
}
