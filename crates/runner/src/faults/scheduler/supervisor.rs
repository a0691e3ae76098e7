//! Starts the nodes again that end by themselves, as the plan's `system.restart` says.

use std::collections::BTreeMap;
use std::time::Duration;

use base::{NodeId, Time};
use sut::{RestartBackoff, RestartPolicy};

use crate::backend::interface::Restartable;
use crate::plan::RunPlan;
use crate::run_folder::output_line::OutputLine;

#[derive(Default)]
pub(super) struct NodeSupervisor {
    /// Those with a policy.
    nodes: BTreeMap<NodeId, SupervisedNode>,
    /// For so long after a heal, a node may keep exiting.
    recovery_timeout: Duration,
    /// Since when no fault has been in force.
    healed_since: Option<Time>,
}

#[derive(Default)]
struct SupervisedNode {
    policy: RestartPolicy,
    state: NodeState,
    backoff: RestartBackoff,
}

#[derive(Clone, Copy, Default, PartialEq)]
enum NodeState {
    #[default]
    Stable,
    /// It starts again at this time.
    Exited(Time),
    /// It was started again at this time.
    Restarted(Time),
    GivenUp,
}

impl NodeSupervisor {
    pub(super) fn from_plan(plan: &RunPlan) -> NodeSupervisor {
        let info = plan.system.info();
        let policies = NodeId::all(info.nodes).map(|node| (node, info.restart_policy(node)));
        let supervised = policies.filter(|(_, policy)| *policy != RestartPolicy::No);
        NodeSupervisor {
            nodes: supervised.map(|(node, policy)| (node, SupervisedNode { policy, ..Default::default() })).collect(),
            recovery_timeout: plan.checks.recovery.timeout,
            healed_since: None,
        }
    }

    /// Whether each restart has shown its outcome.
    pub(super) fn is_idle(&self) -> bool {
        self.nodes.values().all(|node| matches!(node.state, NodeState::Stable | NodeState::GivenUp))
    }

    /// Returns a line for each new exit.
    pub(super) fn poll(&mut self, now: Time, is_healed: bool, cluster: &mut dyn Restartable) -> Vec<OutputLine> {
        if is_healed && self.healed_since.is_none() {
            self.nodes.values_mut().for_each(|node| node.forget_delay(now));
        }
        self.healed_since = is_healed.then(|| self.healed_since.unwrap_or(now));
        let is_late = self.healed_since.is_some_and(|healed| now.since(healed) >= self.recovery_timeout);
        self.nodes.iter_mut().filter_map(|(id, node)| node.poll(*id, now, is_late, cluster)).collect()
    }
}

impl SupervisedNode {
    /// Otherwise the delay that a long fault has built up would count against the recovery.
    fn forget_delay(&mut self, now: Time) {
        self.backoff = RestartBackoff::default();
        if let NodeState::Exited(due) = &mut self.state {
            *due = now;
        }
    }

    fn poll(&mut self, node: NodeId, now: Time, is_late: bool, cluster: &mut dyn Restartable) -> Option<OutputLine> {
        let exit = cluster.own_exit(node).filter(|exit| self.policy.covers(exit.is_success));
        let Some(exit) = exit else {
            // A fault may have taken the node over.
            if !matches!(self.state, NodeState::Restarted(at) if now.since(at) < RestartBackoff::STABLE_AFTER) {
                self.state = NodeState::Stable;
            }
            return None;
        };
        let started = match self.state {
            NodeState::Exited(due) if now >= due => {
                cluster.start_again(node, None);
                self.state = NodeState::Restarted(now);
                return None;
            }
            NodeState::Exited(_) | NodeState::GivenUp => return None,
            NodeState::Restarted(at) => at,
            NodeState::Stable => {
                self.backoff = RestartBackoff::default();
                now
            }
        };
        let due = self.backoff.after_exit(started, now);
        if is_late && self.backoff.keeps_exiting() {
            self.state = NodeState::GivenUp;
            return Some(OutputLine::last_exit(now, node.to_string(), exit.description));
        }
        self.state = NodeState::Exited(due);
        Some(if exit.is_success {
            OutputLine::policy_restart(now, node.to_string(), Some(format!("with {}", exit.description)))
        } else {
            OutputLine::restart_after_failure(now, node.to_string(), exit.description)
        })
    }
}
