//! Reads the replicas during the load until they agree. Only the end of the run decides that their data does not.
//! Logs that differ never come to agree.

use std::collections::BTreeSet;
use std::time::Duration;

use base::{NodeId, Time};

use crate::backend::interface::Cluster;
use crate::backend::replicas::{LogComparison, ReplicaComparison, parse};
use crate::run_folder::end_record::LogDivergence;

/// The pause before the second round. It doubles after each.
const FIRST_PAUSE: Duration = Duration::from_millis(100);

/// The logs are remembered from one wait to the next.
#[derive(Default)]
pub(super) struct ReplicaWait {
    logs: LogComparison,
    divergence: Option<LogDivergence>,
    comparison: ReplicaComparison,
    reading: Option<ReplicaPart>,
    pause: Duration,
    next_round: Time,
}

#[derive(Clone, Copy)]
enum ReplicaPart {
    Data,
    /// It follows the data, which shows that the nodes have caught up. With whether that has agreed.
    Log(bool),
}

impl ReplicaWait {
    pub(super) fn begin(&mut self) {
        *self = ReplicaWait { logs: std::mem::take(&mut self.logs), ..ReplicaWait::default() };
    }

    /// Advances the reads. It is also true if there is nothing to compare.
    pub(super) fn have_agreed(&mut self, away: &BTreeSet<NodeId>, cluster: &mut dyn Cluster) -> bool {
        let now = cluster.now();
        let Some(reader) = cluster.as_replica_reader() else { return true };
        if now < self.next_round {
            return false;
        }
        let part = *self.reading.get_or_insert_with(|| {
            reader.begin_replica_reads();
            ReplicaPart::Data
        });
        let Some(mut results) = reader.poll_replica_reads() else { return false };
        results.retain(|(node, _)| !away.contains(node));
        let has_agreed = match part {
            ReplicaPart::Data => {
                let has_agreed = self.add_data(results);
                if reader.begin_log_reads() {
                    self.reading = Some(ReplicaPart::Log(has_agreed));
                    return false;
                }
                has_agreed
            }
            ReplicaPart::Log(has_agreed) => {
                results.iter().for_each(|(node, text)| text.iter().for_each(|text| self.logs.add(*node, text)));
                self.divergence = self.logs.divergence();
                has_agreed && !self.has_divergence()
            }
        };
        self.reading = None;
        self.pause = FIRST_PAUSE.max(self.pause.saturating_mul(2));
        self.next_round = now + self.pause;
        has_agreed
    }

    /// Returns whether the copies have agreed.
    fn add_data(&mut self, results: Vec<(NodeId, Result<String, String>)>) -> bool {
        let copies = results.into_iter().map(|(node, text)| Some((node, parse(&text.ok()?))));
        let Some(copies) = copies.collect() else { return false };
        self.comparison.add_round(copies);
        !self.differ()
    }

    pub(super) fn divergence(&self) -> Option<LogDivergence> {
        self.divergence.clone()
    }

    pub(super) fn has_divergence(&self) -> bool {
        self.divergence.is_some()
    }

    pub(super) fn differ(&self) -> bool {
        !self.comparison.differing.is_empty()
    }
}
