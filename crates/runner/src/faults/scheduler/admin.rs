//! Sends the admin operations one after another: those of `[[admin.at]]`, and the changes of `members` faults.

use std::collections::VecDeque;
use std::time::Duration;

use base::{NodeSet, Time};
use history::{AdminAction, AdminOperation, Outcome};

use super::member_change::PendingChange;
use crate::backend::interface::Cluster;
use crate::plan::{AdminStep, RunPlan};
use crate::run_folder::record::AdminRecord;

/// The timeout of an admin operation. Servers may have to catch up or elect a leader first.
pub(super) const ADMIN_TIMEOUT: Duration = Duration::from_secs(8);

#[derive(Default)]
pub(super) struct AdminQueue {
    /// Each waits for its time and for the previous one to complete.
    planned: VecDeque<AdminStep>,
    pending: Option<PendingOperation>,
    /// `None` unless the system has `system.members`.
    membership: Option<Membership>,
}

enum PendingOperation {
    /// With the time at which it was first sent. It is retried after a definite failure.
    Plain(AdminAction, Time),
    Members(PendingChange),
}

/// Who the members are, and how they are changed.
#[derive(Clone, Copy)]
pub(super) struct Membership {
    pub members: NodeSet,
    /// Whether nodes join and leave one by one, with the deployment's calls. Otherwise its client sets all at once.
    pub has_calls: bool,
    /// How long a change may take while no fault is in force.
    pub timeout: Duration,
    /// False after a change that was given up.
    pub is_known: bool,
}

impl AdminQueue {
    pub fn from_steps(steps: &[AdminStep]) -> AdminQueue {
        AdminQueue { planned: steps.to_vec().into(), ..AdminQueue::default() }
    }

    pub fn from_plan(plan: &RunPlan) -> AdminQueue {
        let info = plan.system.info();
        let membership = info.members.map(|count| Membership {
            members: NodeSet::first(count),
            has_calls: plan.system.deployment.as_administered().is_some(),
            timeout: plan.checks.recovery.timeout.max(info.start_timeout),
            is_known: true,
        });
        AdminQueue { membership, ..AdminQueue::from_steps(&plan.schedule.admin) }
    }

    pub fn is_over(&self) -> bool {
        self.planned.is_empty() && self.pending.is_none()
    }

    pub fn is_busy(&self) -> bool {
        self.pending.is_some()
    }

    pub fn clear(&mut self) {
        self.planned.clear();
        self.pending = None;
    }

    pub fn membership(&self) -> Option<Membership> {
        self.membership
    }

    /// The change of members that is going on.
    pub fn change(&self) -> Option<&PendingChange> {
        match &self.pending {
            Some(PendingOperation::Members(change)) => Some(change),
            _ => None,
        }
    }

    /// The members, and during a change also the new ones. Empty if all nodes are members for good.
    pub fn member_sets(&self) -> Vec<NodeSet> {
        self.membership.map(|it| it.members).into_iter().chain(self.change().map(|change| change.goal)).collect()
    }

    /// Begins the change of a fault. Nothing else may be pending.
    pub fn begin_change(&mut self, goal: NodeSet, fault: u32, now: Time) {
        self.pending = Some(PendingOperation::Members(PendingChange::new(goal, Some(fault), now)));
    }

    /// Advances the pending operation, or begins the next. Returns the record of one that has ended, with the id of its
    /// fault. `is_disturbed` says that some other fault is in force.
    pub fn poll(
        &mut self,
        start: Time,
        is_disturbed: bool,
        cluster: &mut dyn Cluster,
    ) -> Option<(AdminRecord, Option<u32>)> {
        let now = cluster.now();
        let ended = match &mut self.pending {
            Some(PendingOperation::Members(change)) => {
                (change.advance(self.membership.as_mut()?, is_disturbed, cluster)?, change.fault)
            }
            Some(PendingOperation::Plain(action, since)) => {
                let operation = cluster.take_admin_result()?;
                if operation.completion.outcome == Outcome::Fail && now < *since + ADMIN_TIMEOUT {
                    cluster.administer(*action, *since + ADMIN_TIMEOUT);
                    return None;
                }
                (AdminRecord::from_operation(&AdminOperation { sent: *since, ..operation }), None)
            }
            None => {
                self.begin_next(start, cluster);
                return None;
            }
        };
        self.pending = None;
        Some(ended)
    }

    fn begin_next(&mut self, start: Time, cluster: &mut dyn Cluster) {
        let now = cluster.now();
        let Some(planned) = self.planned.front().copied().filter(|planned| start + planned.at <= now) else { return };
        self.planned.pop_front();
        self.pending = Some(match planned.action {
            AdminAction::Members(goal) if self.membership.is_some() => {
                PendingOperation::Members(PendingChange::new(goal, None, now))
            }
            action => {
                cluster.administer(action, now + ADMIN_TIMEOUT);
                PendingOperation::Plain(action, now)
            }
        });
    }
}
