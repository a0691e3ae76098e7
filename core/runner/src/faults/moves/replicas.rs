//! Reads the replicas during the load until they agree. Only the end of the run decides that they do not.

use std::collections::BTreeSet;
use std::time::Duration;

use base::{NodeId, Time};

use crate::backend::interface::Cluster;
use crate::backend::replicas::{ReplicaComparison, parse};

/// The pause before the second round. It doubles after each.
const FIRST_PAUSE: Duration = Duration::from_millis(100);

#[derive(Default)]
pub(super) struct ReplicaWait {
    comparison: ReplicaComparison,
    is_reading: bool,
    pause: Duration,
    next_round: Time,
}

impl ReplicaWait {
    /// Advances the reads. It is also true if there is nothing to compare.
    pub(super) fn have_agreed(&mut self, away: &BTreeSet<NodeId>, cluster: &mut dyn Cluster) -> bool {
        let now = cluster.now();
        let Some(reader) = cluster.as_replica_reader() else { return true };
        if now < self.next_round {
            return false;
        }
        if !std::mem::replace(&mut self.is_reading, true) {
            reader.begin_replica_reads();
        }
        let Some(mut results) = reader.poll_replica_reads() else { return false };
        results.retain(|(node, _)| !away.contains(node));
        self.is_reading = false;
        self.pause = FIRST_PAUSE.max(self.pause.saturating_mul(2));
        self.next_round = now + self.pause;
        let copies = results.into_iter().map(|(node, text)| Some((node, parse(&text.ok()?))));
        let Some(copies) = copies.collect() else { return false };
        self.comparison.add_round(copies);
        !self.differ()
    }

    pub(super) fn differ(&self) -> bool {
        !self.comparison.differing.is_empty()
    }
}
