//! Keeps assize's own probes out of the faults that tests request. Probes come from the clients'
//! address, so they would use up a `limit`, or count as evidence.
//!
//! Periodic probes are suspended while such a fault covers their node. A heal cannot do without its
//! readiness probes, so for those the fault is lifted.

use std::collections::{BTreeMap, BTreeSet};

use base::NodeId;
use fault::{EventKind, FaultAction, FaultSpec, FlowEffect, FlowFault, Trigger};
use sut::RunError;

use crate::backend::interface::{Cluster, FaultEvidence, HealResult, ResolvedFault};

/// The requested faults that probes could meet, by their ids.
#[derive(Default)]
pub(super) struct ProbeGuard(BTreeMap<u32, GuardedFault>);

#[derive(Default)]
struct GuardedFault {
    nodes: BTreeSet<NodeId>,
    /// Whether no probe of these nodes was pending at the last poll.
    was_quiet: bool,
    state: LiftState,
    /// Of its last period in force that had an effect, or else of the last one.
    evidence: Vec<FaultEvidence>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum LiftState {
    #[default]
    InForce,
    Lifted,
    /// It stays lifted, because its `limit` would begin anew.
    UsedUp,
}

impl ProbeGuard {
    /// Suspends the probes that a fault would hit. Call it at each poll until the fault may begin.
    pub fn may_begin(&mut self, id: u32, spec: &FaultSpec, actions: &[FaultAction], cluster: &mut dyn Cluster) -> bool {
        if !spec.flows().is_some_and(FlowFault::includes_clients) {
            self.retain(|other| other != id, cluster);
            return true;
        }
        self.suspend(id, actions.iter().filter_map(FaultAction::node).collect(), cluster)
    }

    /// The same for a fault that is to wait for an event, which a probe may cause.
    pub fn may_arm(&mut self, id: u32, trigger: &Trigger, cluster: &mut dyn Cluster) -> bool {
        let is_traffic = matches!(trigger.event, EventKind::Send | EventKind::Call);
        !is_traffic || self.suspend(id, NodeId::all(cluster.nodes()).collect(), cluster)
    }

    /// Forgets the other faults, and resumes their probes.
    pub fn retain(&mut self, is_kept: impl Fn(u32) -> bool, cluster: &mut dyn Cluster) {
        let count = self.0.len();
        self.0.retain(|id, _| is_kept(*id));
        if self.0.len() < count {
            cluster.suspend_probes(&self.nodes());
        }
    }

    /// Lifts a fault while one of its nodes is `probed`, and injects it again afterwards.
    pub fn lift_or_restore(
        &mut self,
        fault: &ResolvedFault,
        probed: &BTreeSet<NodeId>,
        cluster: &mut dyn Cluster,
    ) -> Result<Vec<FaultEvidence>, RunError> {
        // A reset happens only once.
        let flows = fault.spec.flows().filter(|flows| flows.effect != FlowEffect::Reset);
        let (Some(guarded), Some(flows)) = (self.0.get_mut(&fault.id), flows) else { return Ok(Vec::new()) };
        let is_probed = !guarded.nodes.is_disjoint(probed);
        if guarded.state == LiftState::InForce && is_probed {
            guarded.add_period(cluster.heal_fault(fault)?.unwrap_or_default());
            let is_used_up = flows.has_limit() && shows_effect(&guarded.evidence);
            guarded.state = if is_used_up { LiftState::UsedUp } else { LiftState::Lifted };
        } else if guarded.state == LiftState::Lifted && !is_probed {
            guarded.state = LiftState::InForce;
            return Ok(cluster.inject_fault(fault).unwrap_or_default());
        }
        Ok(Vec::new())
    }

    pub fn is_lifted(&self, id: u32) -> bool {
        self.0.get(&id).is_some_and(|guarded| guarded.state == LiftState::Lifted)
    }

    /// Whether a fault is still lifted, although none of its nodes is `probed`.
    pub fn must_restore(&self, probed: &BTreeSet<NodeId>) -> bool {
        self.0.values().any(|guarded| guarded.state == LiftState::Lifted && guarded.nodes.is_disjoint(probed))
    }

    /// As [`Cluster::heal_fault`], for a fault that may have been lifted.
    pub fn heal(&mut self, fault: &ResolvedFault, cluster: &mut dyn Cluster) -> HealResult {
        let Some(guarded) = self.0.get_mut(&fault.id) else { return cluster.heal_fault(fault) };
        if guarded.state == LiftState::InForce {
            let Some(evidence) = cluster.heal_fault(fault)? else { return Ok(None) };
            guarded.add_period(evidence);
        }
        let evidence = std::mem::take(&mut guarded.evidence);
        self.retain(|id| id != fault.id, cluster);
        Ok(Some(evidence))
    }

    fn suspend(&mut self, id: u32, nodes: BTreeSet<NodeId>, cluster: &mut dyn Cluster) -> bool {
        self.0.entry(id).or_default().nodes = nodes;
        let is_quiet = cluster.suspend_probes(&self.nodes());
        // The packets that close a probe's connection need a further poll.
        let was_quiet = std::mem::replace(&mut self.0.entry(id).or_default().was_quiet, is_quiet);
        is_quiet && (was_quiet || !cluster.expects_leader())
    }

    fn nodes(&self) -> BTreeSet<NodeId> {
        self.0.values().flat_map(|guarded| &guarded.nodes).copied().collect()
    }
}

impl GuardedFault {
    fn add_period(&mut self, evidence: Vec<FaultEvidence>) {
        if shows_effect(&evidence) || !shows_effect(&self.evidence) {
            self.evidence = evidence;
        }
    }
}

fn shows_effect(evidence: &[FaultEvidence]) -> bool {
    evidence.iter().any(|line| line.holds)
}
