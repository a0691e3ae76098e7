//! Takes a cluster to other members. Faults may break any step, so each is repeated until it succeeds: the change is
//! given up only after a long time without a fault.

use std::time::Duration;

use base::{NodeId, NodeSet, Time};
use history::{AdminAction, AdminOperation, Completion, ErrorKind, Outcome};
use sut::MemberStep;

use super::admin::{ADMIN_TIMEOUT, Membership};
use crate::backend::interface::{Cluster, Restartable};
use crate::run_folder::node_text::error_excerpt;
use crate::run_folder::record::AdminRecord;

/// The pause after a failed call or probe, which may start a program. It doubles up to the longest.
const FIRST_PAUSE: Duration = Duration::from_millis(50);
const MAX_PAUSE: Duration = Duration::from_secs(1);

pub(super) struct PendingChange {
    pub goal: NodeSet,
    /// The id of the fault that has asked for it.
    pub fault: Option<u32>,
    since: Time,
    /// When a fault was last in force, or a step has succeeded.
    last_excuse: Time,
    state: ChangeState,
    /// Of the current step.
    failures: u32,
    last_error: String,
}

#[derive(Clone, Copy)]
enum ChangeState {
    /// The next attempt begins at this time.
    Pausing(Time),
    /// The system's client is setting all members at once.
    Administering,
    Calling(MemberStep),
    /// The cluster has accepted this node. It is probed again at this time.
    AwaitingNode(NodeId, Time),
}

impl PendingChange {
    pub fn new(goal: NodeSet, fault: Option<u32>, now: Time) -> PendingChange {
        let state = ChangeState::Pausing(now);
        PendingChange { goal, fault, since: now, last_excuse: now, state, failures: 0, last_error: "no answer".into() }
    }

    /// Returns the record of the change once it is done or given up.
    pub fn advance(
        &mut self,
        membership: &mut Membership,
        is_disturbed: bool,
        cluster: &mut dyn Cluster,
    ) -> Option<AdminRecord> {
        let now = cluster.now();
        let before = membership.members;
        if let Some(Err(why)) = self.poll_step(membership, cluster) {
            self.last_error = error_excerpt(&why);
            let next = now + MAX_PAUSE.min(FIRST_PAUSE.saturating_mul(1 << self.failures.min(16)));
            self.failures += 1;
            self.state = match self.state {
                ChangeState::AwaitingNode(node, _) => ChangeState::AwaitingNode(node, next),
                _ => ChangeState::Pausing(next),
            };
        }
        if membership.members != before {
            self.state = ChangeState::Pausing(now);
            self.failures = 0;
        }
        if is_disturbed || membership.members != before {
            self.last_excuse = now;
        }
        let mut operation = AdminOperation::invoked(AdminAction::Members(self.goal), self.since);
        if membership.members == self.goal {
            operation.complete(Completion::ok(0), now);
            return Some(AdminRecord::from_operation(&operation));
        }
        // The answer to an operation that is still pending would be taken for that of the next.
        if now < self.last_excuse + membership.timeout || matches!(self.state, ChangeState::Administering) {
            return None;
        }
        membership.is_known = false;
        operation.complete(Completion::info(ErrorKind::Timeout), now);
        Some(AdminRecord { error: self.last_error.clone(), ..AdminRecord::from_operation(&operation) })
    }

    /// `None` while an attempt is pending. One that succeeds changes the members.
    fn poll_step(&mut self, membership: &mut Membership, cluster: &mut dyn Cluster) -> Option<Result<(), String>> {
        let now = cluster.now();
        match self.state {
            ChangeState::Pausing(until) | ChangeState::AwaitingNode(_, until) if now < until => None,
            ChangeState::Pausing(_) if membership.has_calls => {
                let step = self.next_step(membership.members, cluster.leader())?;
                let Some(caller) = cluster.as_member_caller() else {
                    return Some(Err("this testbed cannot change the members".into()));
                };
                caller.begin_member_call(step);
                self.state = ChangeState::Calling(step);
                None
            }
            ChangeState::Pausing(_) if membership.members == self.goal => None,
            ChangeState::Pausing(_) => {
                cluster.administer(AdminAction::Members(self.goal), now + ADMIN_TIMEOUT);
                self.state = ChangeState::Administering;
                None
            }
            ChangeState::Administering => {
                let completion = cluster.take_admin_result()?.completion;
                if completion.outcome != Outcome::Ok {
                    return Some(Err(completion.error.to_string()));
                }
                membership.members = self.goal;
                Some(Ok(()))
            }
            ChangeState::Calling(MemberStep { node, joins, .. }) => {
                if let Err(why) = cluster.as_member_caller()?.poll_member_call()? {
                    return Some(Err(format!("{node} cannot {}: {why}", if joins { "join" } else { "leave" })));
                }
                if joins {
                    self.state = ChangeState::AwaitingNode(node, now);
                } else {
                    membership.members = membership.members.without(NodeSet::only(node));
                }
                Some(Ok(()))
            }
            ChangeState::AwaitingNode(node, _) => {
                if let Err(failure) = cluster.poll_readiness(node)? {
                    return Some(Err(format!("{node} has joined, but is not ready: {}", failure.reason)));
                }
                membership.members.insert(node);
                Some(Ok(()))
            }
        }
    }

    /// Nodes join before others leave. The leader is asked first, and after a failure each other member in turn.
    fn next_step(&self, members: NodeSet, leader: Option<NodeId>) -> Option<MemberStep> {
        let joining = self.goal.without(members).iter().next();
        let node = joining.or_else(|| members.without(self.goal).iter().next())?;
        let mut contacts = Vec::from_iter(members.iter().filter(|member| *member != node));
        contacts.sort_by_key(|member| Some(*member) != leader);
        let contact = contacts.iter().cycle().nth(self.failures as usize).copied()?;
        Some(MemberStep { node, joins: joining.is_some(), contact })
    }
}
