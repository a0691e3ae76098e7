//! The rules for a load that `objectives.stop_early` has ended. Its history is checked as usual, but
//! its figures cover only a part of the plan.

use measure::{Measurement, Objective, ObjectiveResult, ObjectiveStatus, RecoveryOutcome};
use report::{FindingKind, RunResults};

use super::StoredRun;

const UNDECIDED: &str = "the load was stopped early";
const DECIDED: &str = "whatever the rest of the load had done";

impl StoredRun {
    /// Takes out of the plan what the stop has prevented.
    pub(super) fn excuse_early_stop(&mut self) {
        let Some(stop) = &self.early_stop else { return };
        self.plan.schedule.admin.truncate(self.admin.len());
        let had_its_time = |id: &u32| self.faults.iter().any(|fault| fault.id == *id && fault.end_ns < stop.at_ns);
        self.plan.schedule.failovers.retain(had_its_time);
    }

    /// A system that had not recovered at the stop might have done so in the rest of the load.
    pub(super) fn excuse_unobserved_recoveries(&self, measured: &mut Measurement) {
        if self.early_stop.is_none() {
            return;
        }
        for recovery in &mut measured.recoveries {
            if let RecoveryOutcome::NotWithin(watched) = recovery.recovered {
                recovery.recovered = RecoveryOutcome::CutShort(watched);
            }
        }
    }

    /// Says when and why the load ended: among the reasons, and with each missed objective.
    pub(super) fn add_early_stop(&self, results: &mut RunResults) {
        let Some(stop) = &self.early_stop else { return };
        results.reasons.push(stop.reason.clone());
        let missed = results.findings.iter_mut().filter(|finding| finding.kind == FindingKind::ObjectiveMissed);
        for summary in missed.filter_map(|finding| finding.summary.as_mut()) {
            summary.circumstances += &format!(" {}.", report::capitalize(&stop.reason));
        }
    }

    /// Makes a performance objective `unknown` if the rest of the load could have changed it.
    pub(super) fn unless_stopped_early(&self, result: ObjectiveResult) -> ObjectiveResult {
        let Some(stop) = &self.early_stop else { return result };
        let is_lost = stop.objectives.contains(&result.name);
        let is_recovery = self
            .plan
            .checks
            .objectives
            .iter()
            .any(|it| matches!(it, Objective::Recovery(_)) && it.name() == result.name);
        let (standing, reason) = match result.standing {
            // Under a falling load, the rate so far may still be high enough.
            ObjectiveStatus::Met if is_lost => (ObjectiveStatus::Missed, DECIDED),
            ObjectiveStatus::Missed if is_recovery => return result,
            _ if is_lost => return result,
            _ => (ObjectiveStatus::Unknown, UNDECIDED),
        };
        result.overruled(standing, reason)
    }
}
