//! Begins and ends the faults of the kind `members`, and keeps other faults to the current members.

use std::collections::BTreeSet;

use base::{NodeId, NodeSet};
use fault::{ClusterView, FaultAction, FaultTarget, Injection};
use sut::RunError;

use super::{FaultScheduler, links};
use crate::backend::interface::{Cluster, FaultEvidence};
use crate::backend::journal::Journal;

impl FaultScheduler {
    /// The actions of a fault, which hit a spare node only if its target names that. A node that is joining is none.
    pub(super) fn actions_on_members(&self, injection: &Injection, cluster: &ClusterView) -> Vec<FaultAction> {
        // The fault may be put off and resolved again, when other nodes are spare.
        let mut injection = injection.clone();
        if let Some(members) = self.admin.member_sets().into_iter().reduce(NodeSet::or) {
            injection.spec.spare(cluster.nodes.iter().copied().filter(|node| !members.contains(*node)));
        }
        injection.actions(cluster)
    }

    /// Whether this fault must not begin now, because only one operator works on the members at a time.
    pub(super) fn awaits_operator(&self, injection: &Injection) -> bool {
        let effect = &injection.spec.effect;
        let has_rolling_restart = self.open.values().any(|open| open.restart.is_some());
        (effect.member_change().is_some() && (self.admin.is_busy() || has_rolling_restart))
            || (effect.rolling_restart().is_some() && self.admin.change().is_some())
    }

    /// The members after a fault of this kind, or why it is skipped. `None` for any other kind.
    pub(super) fn new_members(
        &self,
        injection: &Injection,
        actions: &[FaultAction],
        cluster: &mut dyn Cluster,
    ) -> Option<Result<NodeSet, &'static str>> {
        let change = injection.spec.effect.member_change()?;
        let Some(membership) = self.admin.membership().filter(|membership| membership.is_known) else {
            return Some(Err("it was skipped, because the members are unknown"));
        };
        let mut targets = Vec::from_iter(actions.iter().filter_map(FaultAction::node));
        // An operator replaces the members that have failed.
        if matches!(injection.spec.target, FaultTarget::Random | FaultTarget::Minority | FaultTarget::Majority) {
            let count = targets.len();
            let away = self.out_of_reach(cluster.leader());
            targets.retain(|node| !away.contains(node));
            targets.splice(..0, away.into_iter().filter(|node| membership.members.contains(*node)));
            targets.truncate(count);
        }
        let rng = &mut injection.seed.derive("members").rng();
        Some(match change.new_members(membership.members, cluster.nodes(), &targets, rng) {
            None => Err("it was skipped, because no such node could join or leave"),
            Some(goal) if self.down_limit.lacks_quorum(goal, self.down_nodes()) => {
                Err("it was skipped, because too many of the new members were down")
            }
            Some(goal) => Ok(goal),
        })
    }

    /// The nodes that are down, or cut off from the leader.
    fn out_of_reach(&self, leader: Option<NodeId>) -> BTreeSet<NodeId> {
        let links = self.open.values().flat_map(|open| links(&open.fault.actions));
        let cut_off = links.filter(|((from, _), rule)| rule.cut && Some(*from) == leader).map(|((_, to), _)| to);
        cut_off.chain(self.down_nodes()).collect()
    }

    /// Begins the change of a fault, and returns the nodes that join or leave.
    pub(super) fn begin_member_change(&mut self, id: u32, goal: NodeSet, cluster: &dyn Cluster) -> Vec<NodeId> {
        let members = self.admin.membership().map_or(goal, |membership| membership.members);
        self.admin.begin_change(goal, id, cluster.now());
        self.down_limit.set_members(self.admin.member_sets());
        members.or(goal).without(members.and(goal)).iter().collect()
    }

    /// Advances the admin operations. The end of a change is that of its fault.
    pub(super) fn administer(&mut self, cluster: &mut dyn Cluster, journal: &mut Journal<'_>) -> Result<(), RunError> {
        let Some(start) = self.start else { return Ok(()) };
        let is_disturbed = self.open.values().any(|open| open.fault.spec.effect.member_change().is_none());
        let ended = self.admin.poll(start, is_disturbed, cluster);
        self.down_limit.set_members(self.admin.member_sets());
        let Some((record, fault)) = ended else { return Ok(()) };
        journal.admin_completed(&record)?;
        let Some((id, open)) = fault.and_then(|id| Some((id, self.open.get_mut(&id)?))) else { return Ok(()) };
        open.confirmed = true;
        open.end_evidence.push(FaultEvidence::new(record.is_ok(), record.describe()));
        self.transitions.retain(|transition| transition.injection.id != id);
        self.end_fault(id, cluster, journal)
    }
}
