//! Ends the schedule when an objective can no longer be met (`objectives.stop_early`), and the load
//! when the moves are over.

use history::Phase;
use sut::RunError;

use super::FaultScheduler;
use crate::backend::interface::Cluster;
use crate::backend::journal::Journal;

impl FaultScheduler {
    /// If the moves are over, or `objectives.stop_early` finds that an objective can no longer be met: records
    /// that, and returns true, once. The caller then stops the load, and calls
    /// [`drop_schedule`](Self::drop_schedule).
    ///
    /// # Errors
    /// If the journal cannot be written.
    pub fn stops_early(&mut self, tick: &load::Tick, journal: &mut Journal<'_>) -> Result<bool, RunError> {
        if tick.phase != Phase::Load || !journal.is_in_load(tick.at) {
            return Ok(false);
        }
        if let Some(reason) = self.moves.as_mut().and_then(|moves| moves.take_reason_to_end_load(tick.at)) {
            journal.load_ends_early(reason)?;
            return Ok(true);
        }
        let mut names = Vec::new();
        let mut reasons = Vec::new();
        for budget in &self.budgets {
            let Some(why) = budget.why_exceeded(&tick.counts) else { continue };
            let name = budget.objective.name();
            reasons.push(format!("the {name} could no longer be {}: {why}", budget.objective.target()));
            names.push(name);
        }
        let Some(reason) = reasons.first() else { return Ok(false) };
        self.budgets.clear();
        journal.objectives_lost(tick.at, names, reason)?;
        Ok(true)
    }

    /// As [`end_faults`](Self::end_faults), but the run needs no evidence of the faults that this
    /// cuts short or leaves out. No further admin operation begins.
    ///
    /// # Errors
    /// If the journal cannot be written.
    pub fn drop_schedule(&mut self, cluster: &mut dyn Cluster, journal: &mut Journal<'_>) -> Result<(), RunError> {
        self.admin.clear();
        // Each fault that is not over has its start, its deadline or its end here.
        for id in self.transitions.iter().map(|transition| transition.injection.id) {
            if self.control.is_requested(id) {
                continue;
            }
            journal.make_optional(id)?;
            if let Some(open) = self.open.get_mut(&id) {
                open.fault.spec.optional = true;
            }
        }
        if let Some(end) = self.stop_moves(cluster) {
            end.missed.iter().try_for_each(|injection| journal.make_optional(injection.id))?;
            self.end_move(end, cluster, journal)?;
        }
        self.end_faults(cluster, journal)
    }
}
