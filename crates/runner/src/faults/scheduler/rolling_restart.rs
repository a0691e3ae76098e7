//! Carries out a rolling restart: stops a node, starts it, waits until it is ready, and goes on to
//! the next.

use std::collections::VecDeque;
use std::time::Duration;

use base::units::show_duration;
use base::{NodeId, Time};
use fault::RollingRestart;
use report::{Finding, FindingKind};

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
    /// By node; empty if that of the settings applies.
    grace_periods: Vec<Duration>,
    /// About the nodes that had to be killed.
    pub(super) warnings: Vec<Finding>,
}

enum RestartStep {
    Waiting { until: Time },
    Stopping { deadline: Time },
    Starting { since: Time, next_probe: Time, reason: String },
}

impl RestartProgress {
    pub(super) fn new(settings: RollingRestart, nodes: Vec<NodeId>, grace_periods: &[Duration]) -> RestartProgress {
        let step = RestartStep::Waiting { until: Time::ZERO };
        let grace_periods = if settings.has_grace { Vec::new() } else { grace_periods.to_vec() };
        RestartProgress {
            settings,
            nodes: nodes.into(),
            step,
            evidence: Vec::new(),
            grace_periods,
            warnings: Vec::new(),
        }
    }

    /// The node that is being restarted; `None` when all are done.
    pub(super) fn current(&self) -> Option<NodeId> {
        self.nodes.front().copied()
    }

    /// Whether the current node has not been stopped yet.
    pub(super) fn is_waiting(&self) -> bool {
        matches!(self.step, RestartStep::Waiting { .. })
    }

    /// The node that has been stopped, and is not ready again.
    pub(super) fn down_node(&self) -> Option<NodeId> {
        if self.is_waiting() { None } else { self.current() }
    }

    /// Whether a node is still within its grace period.
    pub(super) fn is_stopping(&self, now: Time) -> bool {
        matches!(self.step, RestartStep::Stopping { deadline } if now < deadline)
    }

    fn grace_period(&self, node: NodeId) -> Duration {
        self.grace_periods.get(node.index()).copied().unwrap_or(self.settings.grace)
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
                self.step = RestartStep::Stopping { deadline: now + self.grace_period(node) };
            }
            RestartStep::Stopping { deadline } if now >= deadline || !cluster.has_process(node) => {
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
            if !self.is_stopping(cluster.now()) {
                let grace = show_duration(self.grace_period(node));
                self.warnings.push(Finding::new(FindingKind::StopTimeout).with("node", node).with("grace", grace));
            }
        }
        let bin = self.settings.new_version();
        self.evidence.extend(cluster.start_again(node, bin));
        if self.evidence.last().is_none_or(|start| start.holds) {
            self.evidence.extend(bin.map(|bin| FaultEvidence::new(true, format!("{node} now runs `{bin}`"))));
        }
        let now = cluster.now();
        self.step = RestartStep::Starting { since: now, next_probe: now, reason: "it has not answered yet".into() };
    }

    /// Ends the restart, complete or not, and returns the evidence. No node stays stopped. For an
    /// optional fault, a part of it is enough.
    pub(super) fn finish(&mut self, cluster: &mut dyn Cluster, is_optional: bool) -> Vec<FaultEvidence> {
        let Some(node) = self.current() else { return std::mem::take(&mut self.evidence) };
        if let RestartStep::Stopping { .. } = self.step {
            self.restart(node, cluster);
        }
        let state = match &self.step {
            RestartStep::Starting { reason, .. } => format!("{node} is not ready: {reason}"),
            _ => format!("{node} was not restarted"),
        };
        self.evidence
            .push(FaultEvidence::new(is_optional && self.has_begun(), format!("not done within `lasts`; {state}")));
        std::mem::take(&mut self.evidence)
    }
}
