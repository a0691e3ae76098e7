//! Measures the records of a workload on logs, and notes what the rules of logs allow.

use check::LogRemarks;
use measure::logs::LogMeasurement;
use plan::Size;
use report::{NoteKind, RunResults};

use super::StoredRun;

impl StoredRun {
    pub(super) fn add_log_traffic(&self, results: &mut RunResults) {
        if !self.checker.is_of_logs() {
            return;
        }
        let Ok(events) = self.events() else { return };
        let Ok(history) = history::object::from_events(events) else { return };
        let has_transactions = events.functions().any(|function| function == "txn");
        results.add_notes(NoteKind::Figure.notes(LogRemarks::from_history(&history).sentences(has_transactions)));
        // Moves skip operations, so their rates measure nothing.
        if !self.plan.schedule.moves.is_empty() || self.span().length().is_zero() {
            return;
        }
        let size = self.plan.settings.only(&["workload"]).root().section("workload").get("record_size");
        results.add_log_traffic(&LogMeasurement::from_history(&history, self.span()), size.map(|Size(bytes)| bytes));
    }
}
