//! Reads the replicas while the load goes on.

use base::NodeId;
use runner::ReplicaReader;
use sut::{NodeCall, Site, System};

use super::VirtualCluster;
use crate::probes::PendingCall;

impl ReplicaReader for VirtualCluster<'_> {
    fn begin_replica_reads(&mut self) {
        self.begin_reads(System::read_replica);
    }

    fn begin_log_reads(&mut self) -> bool {
        self.begin_reads(System::read_replica_log);
        !self.replica_reads.is_empty()
    }

    fn poll_replica_reads(&mut self) -> Option<Vec<(NodeId, Result<String, String>)>> {
        let mut reads = std::mem::take(&mut self.replica_reads);
        let mut results = Vec::new();
        for (node, call) in &mut reads {
            if let Some(result) = call.poll(self) {
                *call = PendingCall::Done(result.clone());
                results.push((*node, result));
            }
        }
        self.replica_reads = reads;
        (results.len() == self.replica_reads.len()).then_some(results)
    }
}

impl VirtualCluster<'_> {
    fn begin_reads(&mut self, read: fn(&System, NodeId, &Site) -> Option<NodeCall>) {
        let running = NodeId::all(self.system.info().first_members()).filter(|node| !self.leaders.is_down(*node));
        let calls = running.filter_map(|node| Some((node, read(self.system, node, self.site)?)));
        self.replica_reads = calls.map(|(node, call)| (node, PendingCall::new(self, call))).collect();
    }
}
