//! Carries out a rolling restart: stops a node, starts it, waits until it is ready, and goes on to
//! the next.

use std::collections::VecDeque;
use std::time::Duration;

use base::units::show_duration;
use base::{NodeId, Time};
use fault::RollingRestart;

use crate::backend::interface::{Cluster, FaultEvidence, Restartable};

/// The pause between two readiness probes.
const PROBE_INTERVAL: Duration = Duration::from_millis(200);

/// A rolling restart in progress.
pub(super) struct RestartProgress {
    settings: RollingRestart,
    /// The nodes still to restart. `step` applies to the first.
    nodes: VecDeque<NodeId>,
    step: RestartStep,
    evidence: Vec<FaultEvidence>,
}

enum RestartStep {
    Waiting { until: Time },
    Stopping { since: Time },
    Starting { since: Time, next_probe: Time, reason: String },
}

impl RestartProgress {
    pub(super) fn new(settings: RollingRestart, nodes: Vec<NodeId>) -> RestartProgress {
        let step = RestartStep::Waiting { until: Time::ZERO };
        RestartProgress { settings, nodes: nodes.into(), step, evidence: Vec::new() }
    }

    /// The node that is being restarted; `None` when all are done.
    pub(super) fn current(&self) -> Option<NodeId> {
        self.nodes.front().copied()
    }

    /// Whether the current node has not been stopped yet.
    pub(super) fn is_waiting(&self) -> bool {
        matches!(self.step, RestartStep::Waiting { .. })
    }

    pub(super) fn has_begun(&self) -> bool {
        !self.evidence.is_empty()
    }

    /// Takes the next step, if it is due.
    pub(super) fn advance(&mut self, cluster: &mut dyn Cluster) {
        let (Some(node), now) = (self.current(), cluster.now()) else { return };
        match self.step {
            RestartStep::Waiting { until } if now >= until => {
                self.evidence.extend(cluster.begin_stop(node));
                self.step = RestartStep::Stopping { since: now };
            }
            RestartStep::Stopping { since } if now >= since + self.settings.grace || !cluster.has_process(node) => {
                self.restart(node, cluster);
            }
            RestartStep::Starting { since, next_probe, .. } if now >= next_probe => {
                match cluster.poll_readiness(node) {
                    Some(Ok(())) => {
                        let text = format!("{node} is ready after {}", show_duration(now.since(since)));
                        self.evidence.push(FaultEvidence::new(true, text));
                        self.nodes.pop_front();
                        self.step = RestartStep::Waiting { until: now + self.settings.pause };
                    }
                    Some(Err(why)) => {
                        self.step =
                            RestartStep::Starting { since, next_probe: now + PROBE_INTERVAL, reason: why.reason };
                    }
                    None => {}
                }
            }
            _ => {}
        }
    }

    fn restart(&mut self, node: NodeId, cluster: &mut dyn Cluster) {
        if cluster.has_process(node) {
            self.evidence.push(FaultEvidence::new(true, format!("{node} did not stop in time, and was killed")));
        }
        let bin = self.settings.bin.as_deref();
        self.evidence.extend(cluster.start_again(node, bin));
        self.evidence.extend(bin.map(|bin| FaultEvidence::new(true, format!("{node} now runs `{bin}`"))));
        let now = cluster.now();
        self.step = RestartStep::Starting { since: now, next_probe: now, reason: "it has not answered yet".into() };
    }

    /// Ends the restart, complete or not, and returns the evidence. No node stays stopped. For an
    /// optional fault, a part of it is enough.
    pub(super) fn finish(mut self, cluster: &mut dyn Cluster, is_optional: bool) -> Vec<FaultEvidence> {
        let Some(node) = self.current() else { return self.evidence };
        if let RestartStep::Stopping { .. } = self.step {
            self.restart(node, cluster);
        }
        let state = match &self.step {
            RestartStep::Starting { reason, .. } => format!("{node} is not ready: {reason}"),
            _ => format!("{node} was not restarted"),
        };
        self.evidence
            .push(FaultEvidence::new(is_optional && self.has_begun(), format!("not done within `lasts`; {state}")));
        self.evidence
    }
}
