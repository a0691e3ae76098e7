//! Carries out what hooks have requested. A requested fault becomes a transition like any other.

use base::Time;
use fault::Injection;
use sut::RunError;

use super::{FaultScheduler, FaultTransition};
use crate::backend::interface::{Cluster, ResolvedFault};
use crate::backend::journal::Journal;
use crate::extension::fault_control::FaultState;
use crate::run_folder::record::FaultRecord;

impl FaultScheduler {
    pub(super) fn carry_out_requests(
        &mut self,
        cluster: &mut dyn Cluster,
        journal: &mut Journal<'_>,
    ) -> Result<(), RunError> {
        for injection in std::mem::take(&mut self.control.new_requests) {
            self.admit(injection, cluster, journal)?;
        }
        for id in self.control.requests_in(FaultState::Healing) {
            self.end_early(id, cluster, journal)?;
        }
        if !self.control.is_pausing {
            return Ok(());
        }
        for id in self.scheduled_in_force() {
            // A rolling restart that was cut short would leave the run `unknown`.
            if !self.healing.contains(&id) && self.open[&id].restart.is_none() {
                journal.make_optional(id)?;
                self.end_early(id, cluster, journal)?;
            }
        }
        Ok(())
    }

    /// Notices the starts, heals and pauses that have taken effect.
    pub(super) fn follow_requests(&mut self, cluster: &mut dyn Cluster) -> Result<(), RunError> {
        self.guard_against_probes(cluster)?;
        for id in self.control.requests_in(FaultState::Starting) {
            if self.probe_guard.is_lifted(id) {
                continue;
            }
            let Some(open) = self.open.get(&id) else { continue };
            let Some(is_in_force) = cluster.is_in_force(&open.fault) else { continue };
            let goes_on = (is_in_force && open.confirmed) || open.fault.spec.optional;
            self.control.set_state(id, if goes_on { FaultState::Active } else { FaultState::Healing });
        }
        self.recovering.poll(&self.down_nodes(), cluster);
        if self.probe_guard.must_restore(&self.recovering.awaited_nodes()) {
            return Ok(());
        }
        for (id, not_ready) in self.recovering.take_finished_requests() {
            self.control.set_healed(id, not_ready);
        }
        if self.control.is_pausing
            && self.scheduled_in_force().is_empty()
            && let Some(not_ready) = self.recovering.await_schedule(cluster.now())
        {
            self.control.is_pausing = false;
            self.control.not_ready = not_ready;
        }
        Ok(())
    }

    fn guard_against_probes(&mut self, cluster: &mut dyn Cluster) -> Result<(), RunError> {
        self.probe_guard.retain(|id| self.control.is_requested(id), cluster);
        let probed = &self.recovering.awaited_nodes() - &self.down_nodes();
        for open in self.open.values_mut() {
            for evidence in self.probe_guard.lift_or_restore(&open.fault, &probed, cluster)? {
                open.confirmed &= evidence.holds;
                open.record.evidence.push(evidence.text);
            }
        }
        Ok(())
    }

    pub(super) fn note_healed(&mut self, fault: &ResolvedFault, record: &FaultRecord, now: Time) {
        if self.control.is_requested(fault.id) {
            self.transitions.retain(|transition| transition.injection.id != fault.id);
            self.control.update(record, FaultState::Healing);
            self.recovering.add_requested(fault, now);
        } else {
            self.control.update(record, FaultState::Healed);
            self.recovering.add_scheduled(fault);
        }
    }

    fn admit(
        &mut self,
        mut injection: Injection,
        cluster: &mut dyn Cluster,
        journal: &mut Journal<'_>,
    ) -> Result<(), RunError> {
        let support = self.support.as_ref().expect("only a plan has hooks");
        if let Some(obstacle) = support.obstacle(&injection, || cluster.prepare_fault(&injection)) {
            let record = FaultRecord::missed(&injection, cluster.now(), &obstacle.to_string());
            self.control.update(&record, FaultState::Refused);
            return Ok(());
        }
        if injection.spec.optional {
            journal.make_optional(injection.id)?;
        }
        injection.at = cluster.now().since(Time::ZERO);
        self.schedule(FaultTransition::beginning(injection));
        Ok(())
    }

    fn end_early(&mut self, id: u32, cluster: &mut dyn Cluster, journal: &mut Journal<'_>) -> Result<(), RunError> {
        let start = self.transitions.iter().find(|it| it.begins && it.injection.id == id).cloned();
        self.transitions.retain(|transition| transition.injection.id != id);
        match start {
            Some(start) => {
                self.record_missed(&start.injection, "it was healed before it began", cluster.now(), journal)
            }
            None => self.end_fault(id, cluster, journal),
        }
    }

    fn scheduled_in_force(&self) -> Vec<u32> {
        self.open.keys().copied().filter(|id| !self.control.is_requested(*id)).collect()
    }
}
